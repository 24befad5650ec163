# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Since when playbook rotate_certs.yml replaces certificates, and why it does not begin."""

from __future__ import annotations

import dataclasses

from .._variables import validated
from .hosts import Cluster, Controller, Host, Values
from .pki import lost_problems
from .preflight import together
from .settings import Pki

TYPES = {"rotate_certs_authorities": {"type": "bool"}, "rotate_certs_keep_old": {"type": "bool"}}


@dataclasses.dataclass(frozen=True)
class Plan:
    """Decisions about the cluster.

    :ivar since: what was issued before this time is replaced
    :ivar note: the file that keeps that time, so that the next run finishes one that was killed
    :ivar authorities: whether they are replaced, too
    :ivar ends: whether this run ends the rotation, after which only new authorities are trusted
    """

    problems: list[str]
    since: str
    note: str
    authorities: bool
    ends: bool


def plan(host: Host, cluster: Cluster, controller: Controller, before: str, now: str, variables: Values) -> Plan:
    """Decide for all hosts.

    :arg before: C(rotate_certs_before), "" to begin now or to go on with what was begun
    :arg variables: those of M(TYPES)
    """
    asked, problems = validated(TYPES, variables)
    groups = [host.values["etcd_group"], host.values["fleet_group"]]
    left_out = dict.fromkeys(name for group in groups for name in cluster.group(group) if name not in cluster.playing)
    partial = (
        f"{', '.join(left_out)} of the groups {' and '.join(groups)} are not in this play: run it without --limit,"
        " as all hosts must trust one another throughout"
    )
    note = f"{host.values['pki_directory']}/.rotation"
    settings = Pki.of(host.values)
    lost = (
        (name, text) for name in cluster.playing for text in lost_problems(cluster.hosts[name], settings, controller)
    )
    return Plan(
        problems=[*problems, *([partial] if left_out else []), *together(lost)],
        since=before or controller.text(note).strip() or now,
        note=note,
        authorities=bool(asked.get("rotate_certs_authorities")),
        ends=not asked.get("rotate_certs_keep_old"),
    )
