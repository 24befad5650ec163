# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Moves the applications of version 2 into the cluster's network, from the descriptions that their releases have."""

from __future__ import annotations

import graphlib
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace

from ..client.applications import Cluster
from ..common.releases import ClusterState, ReleaseStatus
from . import network, ports
from .claims import docker_options
from .errors import RefusedError
from .follow import Observer, check_unlocked, follow, local_author, submit, until_ended
from .plan import Policy, ReleasePlan, keep_finished, plan_units
from .render import replica, units
from .spec.deployment import Deployment
from .spec.service import Service
from .stored import all_claims, claims_of, has_joined


@dataclass(frozen=True)
class Move:
    """What moving one application does.

    :ivar lines: for a person: the containers that restart, and the connections that close
    :ivar is_possible: whether its release has a description
    """

    application: str
    lines: Sequence[str]
    is_possible: bool = True


def _in_network(service: Service, application: str) -> Service:
    """Version 2 gave a container its own names by ``--add-host``. They become aliases, with its short name."""
    own = [
        value
        for name, value in docker_options(service.arguments)
        if name == "--add-host" and value.endswith(":0.0.0.0")
    ]
    names = [service.name.removeprefix(f"{application.lower()}-"), *(value.partition(":")[0] for value in own)]
    aliases = [name for name in dict.fromkeys(names) if name != service.name]
    has_address = network.mode_of(service) == "bridge"
    return replace(
        service,
        arguments=[word for word in service.arguments if word.removeprefix("--add-host=") not in own],
        networks={f"{application}_default": aliases} if has_address and aliases else {},
        adopted=service.once,
    )


def _in_order(needs: Mapping[str, Sequence[str]], fixed: Mapping[str, Sequence[str]]) -> dict[str, list[str]]:
    """Map each name to what it waits for: all that is ``fixed``, and what it ``needs`` unless that makes a cycle."""
    waits = {name: list(fixed.get(name, ())) for name in needs}
    for name, others in needs.items():
        for other in (other for other in others if other in needs and other not in waits[name]):
            # of two that use each other, one has to be first
            with suppress(graphlib.CycleError):
                graphlib.TopologicalSorter({**waits, name: [*waits[name], other]}).prepare()
                waits[name].append(other)
    return waits


def _servers_first(deployment: Deployment) -> Deployment:
    """An old container reaches a new one, by its announcement. A new one reaches only new ones."""
    services = deployment.services
    running = {one.name for one in services if not one.schedule}
    needs = {one.name: [name for name in network.uses_of(one).values() if name in running] for one in services}
    waits = _in_order(needs, {one.name: one.waits_for for one in services})
    return replace(deployment, services=[replace(one, after=waits[one.name]) for one in services])


def plan_move(described: Deployment, state: ClusterState) -> ReleasePlan:
    """Plan the release that runs what runs now, in the network. Replicas that a person has stopped stay so."""
    name = described.name
    deployment = replace(described, services=[_in_network(service, name) for service in described.services])
    deployment = replace(deployment, services=network.with_affinities(deployment, state))
    stopped = {unit.name for unit in state.own_units if unit.state == "loaded"}
    wanted = [
        replace(unit, state="loaded") if unit.name in stopped else unit
        for unit in keep_finished(units.units_of(_servers_first(deployment)), deployment, state)
    ]
    errors = network.errors(deployment.services)
    base = replace(
        state.release,
        units=tuple(wanted),
        description=deployment.to_json(),
        network=network.network_of(deployment, state) if not errors else state.release.network,
        timeout=state.release.timeout or Policy.timeout,
    )
    plan = plan_units(base, state, rollback=True)
    return replace(plan, errors=(*errors, *plan.errors, *ports.clashes_with_others(deployment, state)))


def _lines(deployment: Deployment, plan: ReleasePlan, state: ClusterState) -> Iterator[str]:
    services = {one.name: one for one in deployment.services}
    for name in sorted({unit.service for unit in plan.release.units if unit.name in plan.release.replaced}):
        one = services[name]
        has_gap = replica.claims_of(one).is_exclusive or one.constraints.single or one.namespaces or one.joined_by
        yield (
            f"service {name} restarts:"
            f" {'it is down until it is up again' if has_gap else 'the new container is up first'}"
        )
    for one in deployment.services:
        if servers := sorted({*network.uses_of(one).values()}):
            yield f"the connections of {one.name} to {', '.join(servers)} close"
    for port in sorted({route.port for route in plan.release.network.routes}):
        yield f"connections to port {port} that last longer than 15 s close; no request fails"
    known = {*services, *(unit.service for unit in state.other_units if claims_of(unit.content).container)}
    for one in deployment.services:
        for used in sorted({*network.uses_of(one).values()} - known):
            yield f"service {one.name} no longer reaches {used}, which is no service of an application"
    yield from (f"it cannot be moved: {error}" for error in plan.errors)


def _needs_moving(state: ClusterState) -> bool:
    """One with nothing but proxies with templates runs on as it is."""
    if state.application.name in state.networks:
        return False
    held = all_claims(state.own_units)
    has_old = any(claims_of(unit.content).container and not has_joined(unit.content) for unit in state.own_units)
    return has_old or any(one.backends or one.https_hosts for one in held)


def moves(cluster: Cluster) -> list[Move]:
    """Return the applications that are not in the network, those first that others use. Raises CtlError."""
    states = [cluster.state(summary.name) for summary in cluster.applications()]
    found, needs = dict[str, Move](), dict[str, list[str]]()
    for state in filter(_needs_moving, states):
        name, deployment = state.application.name, Deployment.from_json(state.release.description)
        if deployment is None:
            line = "it runs on as it is, as the cluster has no description of it: deploy it once more to move it"
            found[name], needs[name] = Move(name, [line], is_possible=False), []
            continue
        owners = {unit.service: unit.application for unit in state.other_units}
        found[name] = Move(name, list(_lines(deployment, plan_move(deployment, state), state)))
        needs[name] = [
            owners[used] for one in deployment.services for used in network.uses_of(one).values() if used in owners
        ]
    return [found[name] for name in graphlib.TopologicalSorter(_in_order(needs, {})).static_order()]


def finish_releases(cluster: Cluster, observer: Observer) -> None:
    """Wait for the releases that are changing units, such as that of a run that was killed. Raises CtlError."""
    for summary in cluster.applications():
        history = cluster.state(summary.name).application
        if holder := history.lock_holder:
            until_ended(cluster, history, holder.number, observer, wait=True)


def move(cluster: Cluster, application: str, observer: Observer) -> None:
    """Move one application, and return when it is up. If it fails, it is rolled back. Raises CtlError."""
    state = cluster.state(application)
    check_unlocked(state.application)
    deployment = Deployment.from_json(state.release.description)
    plan = plan_move(deployment, state) if deployment else ReleasePlan()
    if errors := [*network.missing_network(state), *plan.errors]:
        raise RefusedError(errors)
    follow(cluster, *submit(cluster, state, plan, ReleaseStatus(author=local_author())), observer, wait=False)
