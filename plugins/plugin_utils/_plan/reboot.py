# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Whether playbook reboot.yml takes a machine, and with which lock."""

from __future__ import annotations

import dataclasses
import typing as t

from .._variables import validated
from .hosts import Cluster, Controller, Host, Values, address

#: In etcd: who reboots or updates a machine; fleetd takes the same lock.
LOCK = "/flotilla/reboot/lock"
#: Followed by a host's name: the playbook has drained it, and not yet let it be used again.
DRAINED = "/flotilla/reboot/drained/"
TYPES = {"reboot_always": "bool", "reboot_upgrade": "bool", "reboot_timeout": "int", "drain_timeout": "int"}


@dataclasses.dataclass(frozen=True)
class RebootPlan:
    """Decisions about one host.

    :ivar due: whether it has its turn, also without packages to upgrade
    :ivar member: whether it is a member of etcd
    :ivar machine: whether it is a machine of the fleet
    :ivar machines: how many machines the fleet has when it is whole
    :ivar addresses: of those of them whose address the inventory tells
    :ivar lock: as ``flotilla.cluster.etcd_kv`` takes it
    :ivar mark: key of the note that this playbook has drained it
    :ivar marked: whether an earlier run has left that note
    """

    problems: list[str]
    always: bool = False
    upgrade: bool = False
    timeout: int = 0
    due: bool = False
    member: bool = False
    machine: bool = False
    machines: int = 0
    addresses: list[str] = dataclasses.field(default_factory=list)
    lock: dict[str, t.Any] = dataclasses.field(default_factory=dict)
    mark: str = ""
    marked: bool = False


def lock(held: Values | None, owner: str, ended: t.Collection[str], seconds: int) -> dict[str, t.Any]:
    """It must not exist, or still be that of the run with this very name, or of one that has ended for sure."""
    revision = held["mod_revision"] if held and held["value"] in (owner, *ended) else 0
    return {"key": LOCK, "value": owner, "ttl": seconds, "if_revision": revision}


def plan_reboot(
    host: Host,
    cluster: Cluster,
    _controller: Controller,
    variables: Values,
    seen: Values,
    notes: t.Sequence[Values],
    owner: str,
    ended: t.Collection[str],
) -> RebootPlan:
    """Decide about one host.

    :arg variables: those of ``TYPES``
    :arg seen: what ``flotilla.cluster.host_info`` says of it, with the path ``reboot_required``
    :arg notes: keys in etcd, the lock and those below ``DRAINED``
    :arg ended: names of runs that were killed on this controller
    """
    asked, problems = validated({name: {"type": kind} for name, kind in TYPES.items()}, variables)
    host = dataclasses.replace(host, facts=seen)
    if asked.get("reboot_upgrade") and not host.has_apt:
        problems.append(
            f"reboot_upgrade works with apt only, and {host.name} has {seen['os']['pretty_name']}: upgrade its packages"
            " yourself, and run reboot.yml with -e reboot_always=true instead"
        )
    if problems:
        return RebootPlan(problems)
    by_key, mark = {note["key"]: note for note in notes}, DRAINED + host.name
    machines = cluster.group(host.values["fleet_group"])
    return RebootPlan(
        problems=[],
        always=asked["reboot_always"],
        upgrade=asked["reboot_upgrade"],
        timeout=asked["reboot_timeout"],
        due=asked["reboot_always"] or host.path("reboot_required")["kind"] != "absent" or mark in by_key,
        member=host.name in cluster.group(host.values["etcd_group"]),
        machine=host.name in machines,
        machines=len(machines),
        addresses=[known for name in machines if (known := address(cluster.hosts[name], "fleet_public_ip"))],
        lock=lock(by_key.get(LOCK), owner, ended, (asked["reboot_timeout"] + asked["drain_timeout"]) * 2),
        mark=mark,
        marked=mark in by_key,
    )
