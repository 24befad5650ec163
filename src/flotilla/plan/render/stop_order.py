# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The options by which systemd stops dependants first when a machine shuts down. Pure.

Each service has an empty slice that stands between its replicas and their dependants. A slice needs no file, and stays
active until the shutdown. ``After=`` with the replicas themselves would also hold up a fence and every restart, and
change with their number.
"""

from __future__ import annotations

from collections.abc import Iterable

from ...messages.releases import ORDER_SLICE
from ...spec.service import Service


def _name_slice(service: str) -> str:
    # a dash would nest it in another service's slice, and no service has a colon in its name
    return f"{ORDER_SLICE}{service.replace('-', ':')}.slice"


def render_order(service: Service, needed: Iterable[str]) -> list[tuple[str, str]]:
    """Return the options for ``[Unit]`` of a service that depends on the ``needed`` ones."""
    own = [] if service.ends else [(option, _name_slice(service.name)) for option in ("Wants", "Before")]
    return [*own, *(("After", _name_slice(name)) for name in needed)]
