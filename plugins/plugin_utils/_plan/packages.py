# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""What entry point C(packages) of role P(flotilla.cluster.bootstrap#role) installs."""

from __future__ import annotations

import dataclasses

from .hosts import Cluster, Controller, Host
from .settings import Bootstrap


@dataclasses.dataclass(frozen=True)
class Plan:
    """The packages that a host lacks, by the names of its distribution."""

    problems: list[str]
    missing: list[str]


def plan(host: Host, _cluster: Cluster, _controller: Controller) -> Plan:
    """Decide about one host."""
    asked = Bootstrap.of(host.values)
    return Plan([], host.missing(asked.packages + asked.extra_packages))
