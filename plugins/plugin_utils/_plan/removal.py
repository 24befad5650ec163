# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""How a host loses a service that a role has brought, and gets back what that replaced."""

from __future__ import annotations

import typing as t

Service = t.Mapping[str, t.Any]
# Longer than systemd waits before it kills a unit that does not stop.
STOP_SECONDS = 450


def stopped(service: Service) -> dict[str, t.Any]:
    """A service that no longer runs, unless it did before its role came. Its files stay."""
    sockets = list(service.get("sockets", ()))
    return {"name": service["name"], "state": "restored", "sockets": sockets, "ready_timeout": STOP_SECONDS}


def removed(service: Service, also: t.Sequence[str] = ()) -> dict[str, t.Any]:
    """Return the service stopped, with its files and the paths in ``also`` removed recursively."""
    written = [item["path"] for item in (*service.get("files", ()), *service.get("links", ()))]
    absent = dict.fromkeys([*service.get("absent", ()), *(item["root"] for item in service.get("trees", ())), *also])
    return {**stopped(service), "restore": written, "absent": [path for path in absent if path not in written]}
