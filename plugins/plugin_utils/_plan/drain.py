# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Which machines playbooks drain.yml and undrain.yml are meant for."""

from __future__ import annotations

import dataclasses
import json
import typing as t

from .._variables import validated
from .hosts import Cluster, Controller, Host, Values, address


@dataclasses.dataclass(frozen=True)
class DrainPlan:
    """Names of the hosts that are meant."""

    problems: list[str]
    hosts: list[str]


def plan_drain(
    _host: Host,
    cluster: Cluster,
    _controller: Controller,
    hosts: t.Any,
    machines: t.Sequence[Values] | None = None,
    timeout: t.Any = 0,
) -> DrainPlan:
    """Decide for all hosts.

    :arg hosts: ``drain_hosts``, a list or names with commas
    :arg machines: those of the fleet, of which one has to stay in use; None where that does not matter
    :arg timeout: ``drain_timeout``
    """
    if wrong := validated({"drain_timeout": {"type": "float"}}, {"drain_timeout": timeout})[1]:
        return DrainPlan(wrong, [])
    names = [str(name).strip() for name in (hosts if isinstance(hosts, list) else str(hosts).split(","))]
    chosen = [name for name in names if name]
    if not chosen or not set(chosen) <= set(cluster.playing):
        return DrainPlan([f"drain_hosts is {json.dumps(hosts)}: give one or more of {', '.join(cluster.playing)}"], [])
    if machines is not None:
        leaving = {address(cluster.hosts[name], "fleet_public_ip") for name in chosen}
        if all(machine["draining"] or machine["primary_ip"] in leaving for machine in machines):
            hint = "undrain another one first, or add one"
            return DrainPlan([f"no machine would be left for units besides {', '.join(chosen)}: {hint}"], [])
    return DrainPlan([], chosen)
