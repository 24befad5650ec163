# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Whether the plays of a playbook will find the hosts that they are meant for."""

from __future__ import annotations

import dataclasses
import typing as t

from .hosts import Cluster, Controller, Host
from .preflight import group_problems

#: The groups that an inventory may lack, as a cluster without machines does.
DEFAULTS = {"etcd_group": "etcd", "fleet_group": "machines", "netboot_group": "bare"}


@dataclasses.dataclass(frozen=True)
class GroupsPlan:
    """What is wrong with the groups, one sentence each."""

    problems: list[str]


def plan_groups(
    _host: Host,
    cluster: Cluster,
    _controller: Controller,
    named: t.Sequence[t.Mapping[str, str]],
    required: t.Collection[str],
) -> GroupsPlan:
    """Check the groups of a playbook against the inventory and ``--limit``.

    :arg named: for each variable (``key``) the group (``value``) that it names on a host. ``cluster.pattern`` begins
        with the groups that the same variables name for a play, which does not see the inventory's variables.
    :arg required: the variables of which at least one must name a group with a host in the play
    """
    meant = {item["key"]: item["value"] for item in named}
    used = dict(zip(meant, cluster.pattern, strict=False))
    found = {name for group in used.values() for name in cluster.group(group)}
    strangers = (found & {*cluster.playing}) - {name for group in meant.values() for name in cluster.group(group)}
    # the play would skip hosts of the cluster, or give others its certificates
    if unseen := [
        f"-e {variable}={group}"
        for variable, group in meant.items()
        if {*cluster.group(group)} - found or strangers & {*cluster.group(used.get(variable, group))}
    ]:
        reason = "Ansible chooses the hosts of a play before it reads the inventory's variables"
        return GroupsPlan([f"{reason}: add {' '.join(unseen)} to the command."])
    if misspelt := list(group_problems(used.values(), cluster.groups)):
        return GroupsPlan(misspelt)
    wanted = " or ".join(f"{used[variable]!r} ({variable})" for variable in required)
    hosts = [name for variable in required for name in cluster.group(used[variable])]
    if not hosts:
        others = ", ".join(sorted(name for name, members in cluster.groups.items() if members)) or "none"
        fix = "give the right inventory with -i, or name the group with -e"
        return GroupsPlan(
            [f"The inventory has no host in the group {wanted}; groups with hosts: {others}. To run it, {fix}."]
        )
    if not {*hosts} & {*cluster.playing}:
        return GroupsPlan(
            [f"--limit leaves out every host of the group {wanted}: include one of them, such as {hosts[0]}."]
        )
    return GroupsPlan(
        [
            f"{variable} is {group!r}, but the inventory has no such group: correct it, or add the group."
            for variable, group in used.items()
            if group not in cluster.groups and group != DEFAULTS.get(variable)
        ]
    )
