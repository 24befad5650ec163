# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Since when playbook rotate_certs.yml replaces certificates, and why it does not begin."""

from __future__ import annotations

import dataclasses
import typing as t

from .._variables import validated
from . import authorities, pki, secrets
from .hosts import Cluster, Controller, Host, Values
from .settings import Pki

TYPES = {"rotate_certs_authorities": {"type": "bool"}, "rotate_certs_keep_old": {"type": "bool"}}


@dataclasses.dataclass(frozen=True)
class RotationPlan:
    """Decisions about the cluster.

    :ivar since: what was issued before this time is replaced
    :ivar note: the file that keeps that time, so that the next run finishes one that was killed; "" where none can
    :ivar authorities: whether they are replaced, too
    :ivar ends: whether this run ends the rotation, after which only new authorities are trusted
    """

    problems: list[str]
    since: str
    note: str
    authorities: bool
    ends: bool


def partial_problems(host: Host, cluster: Cluster, why: str) -> t.Iterator[str]:
    """Yield a problem if hosts of the cluster are not in the play. ``why`` says what would go wrong."""
    groups = [host.values["etcd_group"], host.values["fleet_group"]]
    left_out = dict.fromkeys(name for group in groups for name in cluster.group(group) if name not in cluster.playing)
    if left_out:
        yield (
            f"{', '.join(left_out)} of the groups {' and '.join(groups)} are not in this play: run it without --limit,"
            f" as {why}"
        )


def plan_rotation(
    host: Host, cluster: Cluster, controller: Controller, before: str, now: str, variables: Values
) -> RotationPlan:
    """Decide for all hosts.

    :arg before: ``rotate_certs_before``, "" to begin now or to go on with what was begun
    :arg variables: those of ``TYPES``
    """
    asked, problems = validated(TYPES, variables)
    note, replaces = f"{host.values['pki_directory']}/.rotation", bool(asked.get("rotate_certs_authorities"))
    # read first, as what a host gets depends on the others
    hosts = [cluster.hosts[name] for name in cluster.playing]
    plans = {one.name: pki.plan_pki(one, cluster, controller, {}) for one in hosts}
    mismatches = pki.mismatches(plans, cluster, controller, needs_keys=not replaces)
    mismatches += secrets.of_root(host, cluster, controller) if host.values["etcd_username"] is None else []
    keys = [f"{host.values['pki_directory']}/{name}.key" for name in plans[host.name].authorities]
    return RotationPlan(
        problems=[
            *problems,
            *partial_problems(host, cluster, "all hosts must trust one another throughout"),
            *authorities.passphrase_problems(Pki.of(host.values), controller, plans[host.name].authorities),
            *secrets.problems(mismatches),
            *controller.unkept(keys if replaces else ()),
        ],
        since=before or controller.text(note).strip() or now,
        note=note if controller.takes_note(note) else "",
        authorities=replaces,
        ends=not asked.get("rotate_certs_keep_old"),
    )
