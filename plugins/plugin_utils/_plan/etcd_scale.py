# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Which hosts join a cluster of etcd that runs, and which members leave it."""

from __future__ import annotations

import dataclasses
import typing as t

from .etcd import members_of
from .etcd_start import Member, Running, member_of, moved, peer_url, strangers
from .firewall import admission
from .hosts import Cluster, Controller, Host
from .member import removed as without_member
from .pki import without_issuers
from .settings import Pki


@dataclasses.dataclass(frozen=True)
class EtcdScalePlan:
    """Decisions about all members.

    :ivar first: members that leave before any host joins: they do not answer, and only a whole cluster takes new ones
    :ivar join: hosts of the group that have no vote yet
    :ivar admit: ``host`` of a member that leaves, and ``argv`` that lets one that joins through its firewall
    :ivar remove: members that leave when all have joined
    :ivar stop: hosts outside of the group whose member leaves, or has left
    :ivar services: what these hosts lose, as ``flotilla.cluster.host_service`` takes it
    """

    problems: list[str]
    warnings: list[str]
    first: list[str]
    join: list[str]
    admit: list[dict[str, t.Any]]
    remove: list[str]
    stop: list[str]
    services: list[dict[str, t.Any]]


def problems_of(
    members: t.Sequence[Member], running: t.Sequence[Running], peer_port: int, remove: t.Collection[str], group: str
) -> t.Iterator[str]:
    """What an operator has to say before members change."""
    if not running:
        yield "no member of the cluster answers: bring it up with site.yml first"
    yield from strangers(members, running, group, remove)
    for member in members:
        host, url = member["host"], peer_url(member, peer_port)
        present = member_of(member, running, peer_port)
        if member["name"] in remove:
            yield (
                f"etcd_scale_remove names {member['name']}, which is a host of the group {group}: take it out of the"
                f" group first; if {host} is a new machine in the place of one that is gone, run etcd_replace.yml -e"
                f" etcd_replace_host={host}"
            )
        elif present is not None and url not in present["peer_urls"]:
            yield moved(member, present, peer_port)


def plan_etcd_scale(
    host: Host, cluster: Cluster, controller: Controller, members: t.Sequence[Member], running: t.Sequence[Running]
) -> EtcdScalePlan:
    """Compare the inventory with the cluster that runs.

    A host is a member by its peer URL; by its name alone it is a machine that came in the place of another one.

    :arg members: those that the inventory names, from ``cluster_plan``
    :arg running: those of the cluster, from ``flotilla.cluster.etcd_cluster_info``
    """
    group, port, remove = (host.values[f"etcd_{name}"] for name in ("group", "peer_port", "scale_remove"))
    others = members_of(cluster, [name for name in cluster.group("all") if name not in cluster.group(group)], port)
    voting = {url for item in running if item["joined"] and not item["learner"] for url in item["peer_urls"]}
    leaving = [item for item in running if item["joined"] and item["name"] in remove]
    left = {url for item in leaving for url in item["peer_urls"]}
    names = sorted(item["name"] for item in running if item["joined"])
    joining = [member for member in members if peer_url(member, port) not in voting]
    answering = {url for item in leaving if item["version"] for url in item["peer_urls"]}
    guarded = [other for other in others if host.values["firewall_enabled"] and peer_url(other, port) in answering]
    problems = list(problems_of(members, running, port, remove, group))
    # No problem by itself: a run before this one may have removed it. A refusal shows no warnings.
    unknown = [
        f"etcd_scale_remove names {name}, which is not a member; the members are {', '.join(names)}"
        for name in remove
        if names and name not in names
    ]
    return EtcdScalePlan(
        problems=problems + unknown if problems else [],
        warnings=[] if problems else unknown,
        first=[item["name"] for item in leaving if not item["version"]],
        join=[member["host"] for member in joining],
        admit=[
            {"host": other["host"], "argv": admission(new["host"], [new["address"]])}
            for other in guarded
            for new in joining
        ],
        remove=remove,
        # the name is all that is left of one that a run which was killed has removed
        stop=[other["host"] for other in others if other["host"] in remove or peer_url(other, port) in left],
        services=[
            {"name": "etcd.service", "state": "stopped", "enabled": False},
            without_issuers(Pki.of(host.values)),
            without_member(host),
        ],
    )
