# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Where a host without Python gets one from."""

from __future__ import annotations

import dataclasses
import os

from .hosts import Cluster, Controller, Host
from .preflight import PYTHON


@dataclasses.dataclass(frozen=True)
class Plan:
    """Decisions for M(flotilla.cluster.python_push).

    :ivar archive: on the controller, "" for none
    :ivar download: whether it has to be fetched first
    """

    problems: list[str]
    archive: str
    download: bool
    minimum: str = PYTHON


def plan(host: Host, _cluster: Cluster, _controller: Controller) -> Plan:
    """Decide about a host that may have no Python."""
    url, sha256 = host.values["bootstrap_python_release_url"], host.values["bootstrap_python_release_sha256"]
    if url.startswith(("http://", "https://")):
        return Plan([], os.path.expanduser(f"~/.cache/flotilla/python-{sha256[:12]}.tar.gz"), download=True)
    return Plan([], url, download=False)
