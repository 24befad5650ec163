# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""What a check of etcd has found on all hosts together."""

from __future__ import annotations

import dataclasses

from .hosts import Cluster, Controller, Host, Values


@dataclasses.dataclass(frozen=True)
class EtcdCheckPlan:
    """What etcd_check.yml has found, one sentence each."""

    problems: list[str]


def plan_etcd_check(
    _host: Host, cluster: Cluster, _controller: Controller, gathered: Values, etcd: Values
) -> EtcdCheckPlan:
    """A host that has not answered is a finding, too.

    :arg gathered: what each host has seen of itself
    :arg etcd: what ``flotilla.cluster.etcd_cluster_info`` has seen of the cluster
    """
    findings = list(etcd["findings"])
    for name, own in gathered.items():
        seen = own["__etcd_seen"]["findings"] if name in cluster.playing else ["it cannot be inspected, see above"]
        findings += [f"{name}: {finding}" for finding in seen]
    return EtcdCheckPlan(findings)
