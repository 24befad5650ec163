# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Which host saves a snapshot of etcd, and under which name."""

from __future__ import annotations

import dataclasses

from .hosts import Cluster, Controller, Host, Values


@dataclasses.dataclass(frozen=True)
class Plan:
    """The host that saves a snapshot, and the name of its file."""

    problems: list[str]
    host: str
    name: str


def plan(host: Host, cluster: Cluster, controller: Controller, gathered: Values, time: str, before: str = "") -> Plan:
    """The first host that can be reached will do: a backup counts most while another one is down.

    :arg time: the present one, as it stands in names
    :arg before: the version that members are about to get
    """
    if wrong := [text for text in host.errors.get("etcd", ()) if text.startswith("etcd_backup_")]:
        return Plan(wrong, "", "")
    reached = [name for name in cluster.playing if not gathered[name]["__etcd_reached"].get("unreachable")]
    if not reached:
        return Plan([f"none of {', '.join(cluster.playing)} can be reached: see above for why"], "", "")
    occasion = f"before-{before}" if before else host.values["etcd_token"]
    return Plan([], reached[0], f"{occasion}-{time}.snapshot")
