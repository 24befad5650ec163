# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Plans which data a clone begins with, and on which machines. Pure."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace

from ..common.network import has_metadata
from ..common.unit.name import APPLICATION_NAME, expand
from ..messages.machine_calls import ListResources
from ..messages.protection import RestoredVolume, RestorePlan
from ..messages.releases import UPDATE, Change, Clone, ClusterState
from ..messages.volumes import BACKUP, Volume
from ..spec.deployment import Deployment
from ..spec.protection import PERMISSIONS
from ..spec.request import Deploy
from ..spec.service import Service
from .data import own_data
from .errors import PlanError
from .isolation import isolate, name_for_clone, name_service
from .release import Known, ReleasePlan
from .render.replica import build_spec
from .validation import validate

LONGEST = 366 * 86400


def find_errors(application: str, clone: Clone) -> Iterator[str]:
    """Yield what is wrong with a client's request for a clone, by itself."""
    if not APPLICATION_NAME.fullmatch(clone.source):
        yield f"{clone.source!r} is not the name of an application: see 'flotilla ls'"
    if clone.source.lower() == application.lower():
        yield f"a clone of {clone.source} needs a name of its own: give one with -p, such as preview"
    if not 0 <= clone.seconds <= LONGEST:
        yield f"a clone cannot last for {clone.seconds} s: give at most a year, or no limit"
    if not 0 <= clone.time < 2**37:
        yield f"the time of a clone is {clone.time}: give seconds since the epoch"
    if clone.time and clone.copy not in ("", BACKUP):
        yield f"{clone.copy} is of one moment: leave out the time, or that copy"
    if clone.verification:
        yield "verification is set by the cluster: leave it out"


def require_own_networks(deployment: Deployment, clone: Clone, state: ClusterState) -> None:
    """Raise PlanError if another application is in a network of a new clone that is isolated already."""
    networks = {net for one in deployment.services for net in one.networks}.difference(clone.allow)
    used = (net for other in state.other_networks.values() for one in other.services for net in one.networks)
    if not state.application.clone and (shared := networks.intersection(used)):
        raise PlanError(f"the name {state.application.name} is in use, by the network {min(shared)}: choose another")


def prepare(deploy: Deploy, state: ClusterState, now: float) -> Deploy:
    """Return what a clone deploys in place of a description; any other as it is. Raises PlanError.

    :param now: seconds since the epoch, at which certificates must be valid
    """
    name, stored = state.application.name, state.application.clone
    if (clone := deploy.clone or stored) is None:
        return deploy
    is_same = stored and (stored.source, stored.verification) == (clone.source, clone.verification)
    if (state.application.releases and not is_same) or (clone.verification and not deploy.clone):
        raise PlanError(
            f"the name {name} is in use, by an application that is no such clone of {clone.source}: choose another"
        )
    if stored and state.own_units:
        if clone.names_data and (clone.copy, clone.time) != (stored.copy, stored.time):
            raise PlanError(f"{name} has begun with other data, and keeps them: first run 'flotilla -p {name} down'")
        clone = replace(clone, copy=stored.copy, time=stored.time)
    deployment, unused = isolate(deploy.deployment, name, clone)
    if deploy.clone and unused:
        kinds = f"{', '.join(PERMISSIONS)}, a path, or the name of a volume, network or service"
        raise PlanError(f"no service has {unused[0]}, which the clone is allowed: give {kinds}")
    require_own_networks(deployment, clone, state)
    if not clone.verification and (errors := validate(deployment, now)):
        raise PlanError(*errors)
    return replace(deploy, deployment=deployment, clone=clone)


def _list_units(service: Service) -> dict[str, str]:
    """Map the number of each replica, or "" for a service without any, to its unit."""
    numbers = [""] if service.alone else map(str, range(1, (1 if service.replicas is None else service.replicas) + 1))
    return {number: service.unit(number) for number in numbers}


def inherit_hostnames(deployment: Deployment, source: Deployment) -> Deployment:
    """Return a clone with the host names of its source's replicas, by which programs such as RabbitMQ find data."""
    names = {}
    for one in (one for one in source.services if not one.is_global):
        spec, units = build_spec(one), _list_units(one)
        own = {number: expand(spec.config.hostname or "", unit) for number, unit in units.items()} | {**spec.hostnames}
        for owner in (source.name, deployment.name):  # service_list has the source's names
            names[name_service(one.name, owner, deployment.name)] = own if spec.config.hostname and one.data else {}
    services = [replace(one, adopted_hostnames=names.get(one.name, {})) for one in deployment.services]
    return replace(deployment, services=services)


def _choose_machines(
    volumes: Sequence[RestoredVolume], users: Mapping[str, Sequence[Service]], state: ClusterState
) -> dict[str, str]:
    """Map each machine whose data are in a backup to the one that restores them: another one if possible."""
    chosen: dict[str, str] = {}
    for machine in sorted({one.volume.machine for one in volumes}):
        limits = [
            user.constraints for one in volumes if one.volume.machine == machine for user in users[one.volume.name]
        ]
        fitting = [
            one.id
            for one in state.machines
            if not (one.draining or one.faults)
            if all(
                one.id.startswith(limit.machine_id) and has_metadata(one.metadata, limit.metadata) for limit in limits
            )
        ]
        loads = {one: sum(unit.last_machine == one for unit in state.units) for one in fitting}
        ranks = {one: (one in chosen.values(), one == machine, loads[one]) for one in fitting}
        chosen[machine] = min(ranks, key=ranks.__getitem__, default=machine)
    return chosen


def plan_seed(deployment: Deployment, known: Known) -> RestorePlan:
    """Return the volumes that a new clone gets from its source's copy, with warnings as ``lines``. Raises PlanError."""
    name, copy, users = deployment.name, known.copy, dict[str, list[Service]]()
    for service in deployment.services:
        for volume in {expand(one, unit) for one in own_data(service) for unit in _list_units(service).values()}:
            users.setdefault(volume, []).append(service)
    users = {volume: some for volume, some in users.items() if volume not in deployment.external}
    existing = {one.name for one in known.state.volumes}
    existing.update(volume for report in known.reports or () for volume in report.get(ListResources).volumes)
    # all volumes of the application go with the clone
    left = (one.name for one in known.state.volumes if one.application == name)
    if taken := sorted(existing.intersection(users).union(left)):
        raise PlanError(
            f"the name {name} is in use, by the volume {taken[0]}: choose another, or see 'flotilla volume ls'"
        )
    volumes: list[RestoredVolume] = []
    for one in copy.volumes:
        own = name_for_clone(one.volume.name, name, copy.application)
        # replicas have a volume of one name on several machines, and the clone may have fewer
        if sum(other.volume.name == own for other in volumes) < max(
            (s.replicas or 1 for s in users.get(own, ())), default=0
        ):
            volumes.append(replace(one, volume=Volume(own, one.volume.machine, name, size=one.source.size)))
    if copy.volumes and not volumes:
        had = ", ".join(sorted({one.source.name for one in copy.volumes}))
        raise PlanError(f"no service has a volume of {copy.application} ({had}): deploy the clone with its files")
    if copy.origin == BACKUP and not known.is_copy_local:
        machines = _choose_machines(volumes, users, known.state)
        moved = (replace(one, volume=replace(one.volume, machine=machines[one.volume.machine])) for one in volumes)
        volumes = [*{one.volume.key: one for one in moved}.values()]
    delivered = {files.volume for service in deployment.services for files in service.project_files if files.tree}
    empty = sorted(users.keys() - {one.volume.name for one in volumes} - delivered)
    lines = [f"{volume} begins empty, as the copy of {copy.application} has no such volume" for volume in empty]
    return replace(copy, volumes=tuple(volumes), lines=(*copy.lines, *lines))


def complete_plan(plan: ReleasePlan, clone: Clone, seed: RestorePlan, state: ClusterState) -> ReleasePlan:
    """Return the plan of a clone's release with its first data, and with the change of its settings."""
    has_changed = bool(state.own_units) and clone != state.application.clone
    return replace(
        plan,
        release=replace(plan.release, seed=replace(seed, lines=())),
        volumes=(*(replace(one.volume, disposable=bool(clone.verification)) for one in seed.volumes), *plan.volumes),
        changes=(*plan.changes, *[Change("(clone)", UPDATE)] * has_changed),
        warnings=(*plan.warnings, *seed.lines),
        clone=clone,
    )
