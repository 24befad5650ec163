# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Whether and how the members of etcd go to another version."""

from __future__ import annotations

import dataclasses
import typing as t

from ...module_utils._common.etcd_versions import flush_needed, parse, upgrade_problems
from .hosts import Cluster, Controller, Host


@dataclasses.dataclass(frozen=True)
class EtcdUpgradePlan:
    """Decisions about all members.

    :ivar flush: whether all of them have to write a raft snapshot on their present version first, because the new one
        cannot read what may still be in their logs
    :ivar due: names of those that run another version
    """

    problems: list[str]
    flush: bool
    due: list[str]


def plan_etcd_upgrade(
    host: Host,
    cluster: Cluster,
    controller: Controller,
    running: t.Sequence[t.Mapping[str, t.Any]],
    target: str,
    flushes: bool,
) -> EtcdUpgradePlan:
    """etcd goes up one minor version at a time, from certain patch versions on, and never down.

    :arg running: the members, from ``flotilla.cluster.etcd_cluster_info``
    :arg flushes: whether the play has members write a raft snapshot where that is needed
    """
    # one that was added and waits for its host has no version
    present = {str(one["name"] or one["id"]): str(one["version"]) for one in running if one["joined"]}
    problems = upgrade_problems(present, target)
    flush = not problems and flush_needed(present.values(), target)
    if flush and not flushes:
        problems = [
            f"members of etcd {', '.join(sorted(set(present.values())))} may hold log entries that {target} cannot"
            " read: use the playbook etcd_upgrade.yml, which has them write a raft snapshot first"
        ]
    return EtcdUpgradePlan(
        problems, flush, [name for name, version in present.items() if parse(version) != parse(target)]
    )
