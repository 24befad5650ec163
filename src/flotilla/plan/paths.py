# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Decides by what machines have what each mounted path of theirs is, and where its service may run. Pure.

Outside the system's folders a writable path is data. Inside them it is data too, unless the machines have it for
themselves: all of them have files there, or it belongs to a package, or is no plain folder. So /etc/pihole is data and
/var/log is not. A service runs only on the machines that have the other paths which it needs.

The release keeps each answer. A service whose containers stay gets no new ones, so nothing moves without a change.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass, field, replace

from ..common.network import has_metadata
from ..common.unit.name import expand
from ..common.unit.records import BUILT, EMPTIED_AT_BOOT
from ..messages.machine_calls import ListResources
from ..messages.machine_requests import MachineReport
from ..messages.releases import ClusterState
from ..messages.volumes import VOLUME_NAME, VolumeIndex, covers, is_folder, overlaps
from ..spec.deployment import Deployment
from ..spec.service import PathKind, Service
from . import data, replica_data

#: What is no file system of data or is the engine's or the journal's, and files that an engine may make folders of.
_FREE = re.compile(rf"{EMPTIED_AT_BOOT}|/(dev|proc|sys|var/lib/docker|var/log/journal)(/.*)?|/etc/(localtime|timezone)")


@dataclass
class PathPlan:
    """:ivar asked: the paths that machines have to be asked about"""

    services: list[Service] = field(default_factory=list)
    asked: set[str] = field(default_factory=set)
    errors: list[str] = field(default_factory=list)


def _list_paths(service: Service) -> dict[str, bool]:
    """Map each path of its machine that a service mounts, and that can be asked about, to whether it may write."""
    paths: dict[str, bool] = {}
    for mount in data.list_disk_mounts(service):
        path = mount.source
        is_free = data.is_in_system(path) and _FREE.fullmatch(path) and path not in service.required_paths
        if is_folder(path) and VOLUME_NAME.fullmatch(path) and "%" not in path and not is_free:
            paths[path] = paths.get(path, False) or not mount.read_only
    return paths


def _may_have_files(service: Service) -> bool:
    """Return whether a service may have files on its machine that are not known as data."""
    written = (path for path, is_writable in _list_paths(service).items() if is_writable)
    return bool(service.constraints.sticky) or any(path not in service.paths for path in written)


class _PathPlanner:
    def __init__(
        self, deployment: Deployment, before: Deployment, state: ClusterState, reports: Sequence[MachineReport]
    ) -> None:
        self._deployment, self._before, self._state = deployment, before, state
        self._answers = {report.machine: report.get(ListResources) for report in reports if not report.failure}
        self._is_complete = bool(self._answers) and len(self._answers) == len(reports) and not state.missing
        self._index = VolumeIndex(state.volumes)
        self._has_standby = any(service.standby for service in deployment.services)
        self.plan = PathPlan()

    def _list_filled(self, path: str) -> set[str]:
        return {machine for machine, answer in self._answers.items() if path in answer.volumes}

    def _is_common(self, path: str) -> bool:
        """Return whether all machines have files at a path. A single one says nothing of those that join later."""
        return self._is_complete and len(self._answers) > 1 and self._list_filled(path) == self._answers.keys()

    def _list_machines(self, services: Collection[str]) -> set[str]:
        """Return the machines on which the services of these names run, or have run last."""
        return {unit.last_machine for unit in self._state.own_units if unit.service in services} - {""}

    def _may_become_data(self, path: str) -> bool:
        """Return whether a folder that running services have can be their data, with none of them moving for it.

        Replicas on several machines have never seen the same files there, and would only lose their failover.
        """
        services = self._before.services
        users = {service.name for service in services if any(covers(path, other) for other in _list_paths(service))}
        machines, filled = self._list_machines(users), self._list_filled(path)
        is_in_place = len(machines) < 2 and (not filled or machines <= filled)
        return not users or (is_in_place and self._is_complete and not self._index.named(path))

    def _judge_writable(self, path: str, service: Service) -> PathKind | None:
        """Return what a writable path is; None if that cannot be told now."""
        if not data.is_in_system(path):
            return PathKind.DATA
        # a standby copy has no folders, and a global service is the machines' agent
        if service.is_global or self._has_standby or _FREE.fullmatch(path):
            return PathKind.COMMON
        if any(covers(one.name, path) and one.application == self._deployment.name for one in self._index.named(path)):
            return PathKind.DATA
        self.plan.asked.add(path)
        if not self._answers:
            return None
        if self._list_filled(path) == self._answers.keys():
            return PathKind.COMMON if self._is_common(path) else None
        if any(path in answer.system for answer in self._answers.values()):
            return PathKind.SOUGHT
        return PathKind.DATA if self._may_become_data(path) else None

    def _judge_read_only(self, path: str, service: Service) -> PathKind:
        if service.is_global or self._has_standby:  # the checks of a standby look for its paths
            return PathKind.COMMON
        self.plan.asked.add(path)
        return PathKind.COMMON if self._is_common(path) else PathKind.SOUGHT

    def judge(self, service: Service) -> Service:
        """Return a service with the kinds of its paths."""
        old = self._before.service(service.name)
        known, was_writable = (old.paths, _list_paths(old)) if old else ({}, {})
        if old and {*service.required_paths} - {*known, *old.required_paths}:
            earlier = replace(service, required_paths=old.required_paths)
            service = earlier if replica_data.keeps_containers(earlier, old) else service
        is_kept, kinds = replica_data.keeps_containers(service, old), {}
        if old and is_kept:  # a description that differs could have a migration run again
            service = replace(service, image_volumes=old.image_volumes)
        for path, is_writable in _list_paths(service).items():
            kind = known.get(path) if was_writable.get(path) == is_writable else None
            is_final = kind is PathKind.COMMON or (kind is PathKind.DATA and is_writable)
            if not is_final and (kind or not is_kept):
                kind = self._judge_writable(path, service) if is_writable else self._judge_read_only(path, service)
            if kind:
                kinds[path] = kind
        return replace(service, paths=kinds, machines=())

    def _list_needs(self, service: Service) -> Iterator[tuple[str, bool, set[str]]]:
        """Yield each path that decides where a service runs, whether it must exist, and the machines that have it."""
        old = self._before.service(service.name)
        unheard = {*old.machines} - self._answers.keys() if old else set()
        for path in _list_paths(service):
            is_required, is_sought = path in service.required_paths, service.paths.get(path) is PathKind.SOUGHT
            is_open = is_required and (not old or bool(old.machines) or path not in old.required_paths)
            if not (is_sought or is_open):
                continue
            self.plan.asked.add(path)
            having = self._list_filled(path) if is_sought else set()
            if is_required and not having:
                having = {machine for machine, answer in self._answers.items() if path in answer.existing}
            if (unheard or self._answers) and (unheard or having != self._answers.keys()):
                yield path, is_required, having | unheard

    def _fits(self, group: Sequence[Service], machines: Collection[str]) -> bool:
        """Return whether a group of services can run on these machines, with the data that it has."""
        names = {expand(name, service.unit("1")) for service in group for name in service.data}
        homes = {volume.machine for name in names for volume in self._index.named(name)}
        if homes := homes or {machine for name in names for machine in self._list_filled(name)}:
            return homes.issubset(machines)
        limits = [service.constraints for service in group]
        metadata = [text for limit in limits for text in limit.metadata if not text.startswith(BUILT)]
        present = {machine.id: machine.metadata for machine in self._state.machines}
        suitable = [
            machine
            for machine in machines
            if all(machine.startswith(limit.machine_id) for limit in limits)
            if machine not in present or has_metadata(present[machine], metadata)
        ]
        return len(suitable) >= max(map(data.count_machines, group))

    def restrict(self, group: Sequence[Service]) -> list[Service]:
        """Return a group of services with the machines that have their paths, if some do not."""
        units = {service.unit("1") for service in group}
        follows_other = any(service.constraints.machine_of not in ("", *units) for service in group)
        needs = [(service.name, *need) for service in group for need in self._list_needs(service)]
        staying = self._list_machines([service.name for service in group if _may_have_files(service)])
        allowed: set[str] | None = None
        for name, path, is_required, having in sorted(needs, key=lambda need: not need[2]):
            narrowed = having if allowed is None else allowed & having
            if self._fits(group, narrowed) and (is_required or (staying <= narrowed and not follows_other)):
                allowed = narrowed
            elif is_required:
                where = f"exists only on {', '.join(sorted(having))}" if having else "is on no machine that answered"
                self.plan.errors.append(
                    f"service {name} needs {path}, which is not to be created and {where}: create it where the service"
                    " is to run"
                )
        # whichever comes first chooses the machine; of several replicas without data only the first is followed
        needing = {need[0] for need in needs}
        return [
            replace(service, machines=tuple(sorted(allowed)))
            if allowed and (service.name in needing or service.data or (service.replicas or 1) == 1)
            else service
            for service in group
        ]


def _follow_data(service: Service, written: Collection[str]) -> Service:
    """Return a service whose paths in the data of others are data too, so that it runs beside these."""

    def is_shared(path: str) -> bool:
        # who reads /var/log is an agent of the machine, whatever a service keeps below it
        if data.is_in_system(path):
            return any(covers(name, path) for name in written)
        return path in service.paths and any(overlaps(name, path) for name in written)

    shared = () if service.is_global else filter(is_shared, _list_paths(service))
    return replace(service, paths={**service.paths, **dict.fromkeys(shared, PathKind.DATA)})


def plan_paths(
    deployment: Deployment, before: Deployment, state: ClusterState, reports: Sequence[MachineReport]
) -> PathPlan:
    """Return the completed services of a deployment with their ``paths``, their data and their ``machines``.

    :param reports: none before machines were asked
    """
    planner = _PathPlanner(deployment, before, state, reports)
    services = [planner.judge(service) for service in deployment.services]
    written = [name for service in services if not service.is_global for name in data.own_data(service)]
    services = data.share_metadata([_follow_data(service, written) for service in services])
    services = replica_data.settle(services, before, state, reports)
    groups = (*data.groups(services), *([service] for service in services if service.is_global))
    restricted = {service.name: service for group in groups for service in planner.restrict(group)}
    errors = [state.with_names(text) for text in planner.plan.errors]
    return replace(planner.plan, services=[restricted[service.name] for service in services], errors=errors)
