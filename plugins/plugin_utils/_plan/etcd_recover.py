# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Whether one survivor becomes a cluster of etcd when the quorum is lost for good."""

from __future__ import annotations

import dataclasses
import typing as t

from .etcd import BOOTSTRAP_FILE
from .etcd_start import Seen
from .etcd_values import choice_problems, unconfirmed
from .hosts import Cluster, Controller, Host


@dataclasses.dataclass(frozen=True)
class EtcdRecoverPlan:
    """Decisions about all members.

    :ivar resumes: whether a killed run has made the survivor lead already, alone or with hosts that have joined it
    :ivar marker: what the survivor notes until all others have joined it
    :ivar alone: what its service gets besides, for the start as a cluster of one
    """

    problems: list[str]
    resumes: bool = False
    marker: str = ""
    alone: dict[str, t.Any] = dataclasses.field(default_factory=dict)


def _problems(survivor: str, has_data: bool, quorum: bool) -> t.Iterator[str]:
    if quorum:
        yield (
            "the cluster has quorum: there is nothing to recover; replace members with etcd_replace.yml, and"
            " add or remove them with etcd_scale.yml"
        )
    elif not has_data:
        yield f"{survivor} has no data of a member: name another survivor"


def plan_etcd_recover(
    host: Host, cluster: Cluster, controller: Controller, gathered: t.Mapping[str, t.Mapping[str, Seen]]
) -> EtcdRecoverPlan:
    """Only a cluster without a leader is recovered, and only from a host with data.

    :arg gathered: by host what ``flotilla.cluster.etcd_cluster_info`` returned
    """
    if problems := choice_problems(host, cluster, "etcd_recover_survivor", "the host whose data is to be kept"):
        return EtcdRecoverPlan(problems)
    survivor, token = host.values["etcd_recover_survivor"], host.values["etcd_token"]
    local = gathered[survivor]["__etcd_seen"]["local"]
    quorum = any(member["leader"] for member in gathered[host.name]["__etcd_seen"]["members"])
    marker = f"etcd_recover.yml -e etcd_recover_survivor={survivor}"
    resumes = quorum and local["unfinished"] == marker
    problems = [] if resumes else list(_problems(survivor, local["data"], quorum))
    loss = f"this makes a cluster of {survivor} alone, and all other members of {token} lose their data"
    # The unit removes the file when the member has started.
    option = {"path": BOOTSTRAP_FILE, "content": 'FLOTILLA_ETCD_BOOTSTRAP="--force-new-cluster"\n', "restart": False}
    return EtcdRecoverPlan(problems or unconfirmed(host, loss), resumes, marker, {"restart": "auto", "files": [option]})
