# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Keeps an application within its memory, processors and replicas, whoever deploys it."""

from __future__ import annotations

import math
from collections.abc import Callable, Collection, Iterator, Mapping
from dataclasses import asdict, replace
from fnmatch import fnmatchcase
from typing import Any

from ...messages.access import Limits
from ...messages.releases import ClusterState
from ...messages.volumes import size_text
from ...spec.container import ContainerConfig, merge_configs
from ...spec.deployment import Deployment
from ...spec.run_options import parse_size
from ...spec.service import Service

#: For each resource its key in a container's settings, the step of a share, and the smallest share that engines take.
_RESOURCES: Mapping[str, tuple[str, float, float]] = {
    "memory": ("mem_limit", 2**20, 6 * 2**20),
    "cpus": ("cpus", 0.01, 0.01),
}
_PARSERS: Mapping[str, Callable[[str], float]] = {
    "memory": parse_size,
    "cpus": float,
    "replicas": int,
    "applications": int,
}


def parse_limits(words: Mapping[str, object], before: Limits) -> Limits:
    """Return limits with these values, such as "2g" for memory; 0 removes one. Raises ValueError."""
    values: dict[str, Any] = {}
    for name, value in words.items():
        if name not in _PARSERS:
            raise ValueError(f"{name!r} is no limit: give one of {', '.join(_PARSERS)}")
        try:
            values[name] = _PARSERS[name](str(value))
        except ValueError:
            values[name] = -1
        if not 0 <= values[name] < 2**62:
            raise ValueError(f"{name} is {value!r}: give a value such as memory=2g, cpus=1.5 or replicas=6; 0 for none")
    return replace(before, **values)


def _format(name: str, value: float) -> str:
    return size_text(int(value)) if name == "memory" else f"{value:g}"


def describe_limits(limits: Limits) -> list[str]:
    """Return each limit that is set, as ``NAME=VALUE``."""
    return [f"{name}={_format(name, value)}" for name, value in asdict(limits).items() if value]


def _find_lowest(limits: Mapping[str, Limits], name: str) -> float:
    return min(filter(None, (getattr(one, name) for one in limits.values())), default=0)


def _count(service: Service, state: ClusterState) -> int:
    return len(state.machines) if service.is_global else 1 if service.replicas is None else service.replicas


def _read_use(service: Service, name: str) -> tuple[float, float]:
    """Return what each replica may take of a resource, 0 for any amount, and what is reserved for it."""
    resources = service.resources
    reserved = parse_size(resources.memory or "0") if name == "memory" else resources.cpus or 0
    key, _step, least = _RESOURCES[name]
    own = getattr(service.config, key) or 0
    return own if own >= least else 0, reserved  # less may be rounded to 0, which engines take for no limit


def _share(deployment: Deployment, name: str, most: float, state: ClusterState, fixed: Collection[str]) -> Deployment:
    _key, step, least = _RESOURCES[name]
    open_ended = {one.name for one in deployment.services if not _read_use(one, name)[0] and one.name not in fixed}
    taken = sum(max(_read_use(one, name)) * _count(one, state) for one in deployment.services)
    count = sum(_count(one, state) for one in deployment.services if one.name in open_ended)
    share = max(math.floor((most - taken) / max(count, 1) / step + 1e-9) * step, least)

    def limit(service: Service) -> Service:
        amount = share + _read_use(service, name)[1]
        own = ContainerConfig(mem_limit=int(amount)) if name == "memory" else ContainerConfig(cpus=round(amount, 2))
        return replace(service, compose_config=merge_configs(service.compose_config or ContainerConfig(), own))

    return replace(deployment, services=[limit(one) if one.name in open_ended else one for one in deployment.services])


def share_limits(
    deployment: Deployment, limits: Mapping[str, Limits], state: ClusterState, fixed: Collection[str] = ()
) -> Deployment:
    """Return a deployment in which the replicas without a limit of their own get equal shares of what is left.

    :param limits: by the patterns that match the application
    :param fixed: the names of the services that have to stay as they are
    """
    for name in _RESOURCES:
        if most := _find_lowest(limits, name):
            deployment = _share(deployment, name, most, state, fixed)
    return deployment


def find_excess(deployment: Deployment, limits: Mapping[str, Limits], state: ClusterState) -> Iterator[str]:
    """Yield an error for each limit that a deployment exceeds."""
    application, services = deployment.name, deployment.services
    ask = "or ask an administrator to raise it with 'flotilla access limit'"
    for name, (key, _step, _least) in _RESOURCES.items():
        if not (most := _find_lowest(limits, name)):
            continue
        own = f"{application} is limited to {name}={_format(name, most)}"
        if unlimited := [one.name for one in services if not _read_use(one, name)[0]]:
            yield f"{own}, and service {unlimited[0]} has no {key}: deploy all services with 'flotilla up'"
        elif (total := sum(max(_read_use(one, name)) * _count(one, state) for one in services)) > most + 1e-9:
            yield f"{own}, and its replicas would have {_format(name, total)}: lower their {key} or their number, {ask}"
    if (most := _find_lowest(limits, "replicas")) and (count := sum(_count(one, state) for one in services)) > most:
        yield f"{application} is limited to replicas={most}, and would have {count}: run fewer, {ask}"
    # the cluster makes the clones of verifications by itself
    others = state.other_networks.keys() - {f"{other[:57]}-verify" for other in state.other_networks}
    for pattern, one in limits.items() if not state.own_units else ():
        if 0 < one.applications <= sum(fnmatchcase(other, pattern) for other in others):
            yield f"{pattern} is limited to applications={one.applications}, which it has: remove one, {ask}"
