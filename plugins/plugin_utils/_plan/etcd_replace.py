# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""How a host that has lost its data, or has another address, becomes a member of etcd again."""

from __future__ import annotations

import dataclasses
import typing as t

from .etcd_start import Member, Seen, member_of
from .etcd_values import choice_problems
from .hosts import Cluster, Controller, Host


@dataclasses.dataclass(frozen=True)
class EtcdReplacePlan:
    """Decisions about the host that is named.

    :ivar old_id: of the member that has its address or its name, "" for none
    :ivar moves: whether that member works, so that only its address changes
    :ivar removes: whether that member has to leave; one that a killed run has added is the new one already
    :ivar sets_aside: whether the host has data that the new member must not start with
    """

    problems: list[str]
    old_id: str = ""
    moves: bool = False
    removes: bool = False
    sets_aside: bool = False


def plan_etcd_replace(
    host: Host,
    cluster: Cluster,
    controller: Controller,
    members: t.Mapping[str, Member],
    gathered: t.Mapping[str, t.Mapping[str, Seen]],
) -> EtcdReplacePlan:
    """The old member is found by its name, too, as a new machine may have another address than the one that is gone.

    :arg members: those that the inventory names, by host, from ``cluster_plan``
    :arg gathered: by host what ``flotilla.cluster.etcd_cluster_info`` returned
    """
    if problems := choice_problems(host, cluster, "etcd_replace_host", "the host that needs a new member"):
        return EtcdReplacePlan(problems)
    name, running = host.values["etcd_replace_host"], gathered[host.name]["__etcd_seen"]["members"]
    if not running:
        problem = (
            "no member of etcd answers, so none can be replaced: start etcd on the hosts that have data, or, when"
            " quorum is lost for good, use etcd_recover.yml"
        )
        return EtcdReplacePlan([problem])
    has_data = gathered[name]["__etcd_seen"]["local"]["data"]
    old = member_of(members[name], running, host.values["etcd_peer_port"])
    if old is None:
        return EtcdReplacePlan([], sets_aside=has_data)
    if old["learner"]:
        return EtcdReplacePlan([], old["id"])
    if not old["version"]:
        return EtcdReplacePlan([], old["id"], removes=old["joined"], sets_aside=has_data)
    if members[name]["peer_url"] not in old["peer_urls"]:
        return EtcdReplacePlan([], old["id"], moves=True)
    problem = (
        f"{name} is a healthy member: there is nothing to replace. If its disk is to be changed, stop its etcd first"
        " (systemctl stop etcd)."
    )
    return EtcdReplacePlan([problem])
