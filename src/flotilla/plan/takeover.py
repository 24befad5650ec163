# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Plans how an application is taken over from docker compose on one of the machines, with its data. Pure.

Folders and anonymous volumes are copied and stay as they are; named volumes are used where they are.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace

from ..messages.machine_calls import ListResources
from ..messages.machine_requests import MachineReport
from ..messages.releases import ClusterState
from ..messages.service_names import service_name
from ..messages.takeover import Takeover
from ..messages.volumes import is_folder
from ..spec.deployment import Deployment
from .data import local_mounts
from .errors import PlanError


def predict_reports(takeover: Takeover, reports: Sequence[MachineReport]) -> list[MachineReport]:
    """Return the reports as they will be once the containers have stopped and the copies are made."""

    def predict(report: MachineReport) -> MachineReport:
        now = report.get(ListResources)
        later = replace(
            now,
            containers=tuple(other for other in now.containers if other.name not in takeover.containers),
            listeners=tuple(other for other in now.listeners if other.container not in takeover.containers),
            volumes=(*now.volumes, *(name for _source, name in takeover.copies)),
        )
        return report.with_result(ListResources, later)

    return [predict(one) if one.machine == takeover.machine else one for one in reports]


def _copies(deployment: Deployment, report: MachineReport) -> Iterator[tuple[str, str]]:
    for container in report.get(ListResources).containers:
        service = deployment.service(service_name(deployment.name, container.service))
        mounts = local_mounts(service) if service and container.project == deployment.name else []
        files = {one.volume: one.file for one in service.project_files} if service else {}
        for mount in mounts:
            source = container.mounts.get(mount.target, mount.source)
            is_inside = mount.part != files.get(mount.source, "")  # then it comes with its volume
            if source != mount.source and not (is_folder(mount.source) or is_inside or mount.has_device):
                yield source, mount.source


def keep_hostnames(deployment: Deployment, state: ClusterState, reports: Sequence[MachineReport] = ()) -> Deployment:
    """Return the deployment with the host names of the containers that it takes over now, or has taken over.

    Programs such as RabbitMQ find their data by it, also after a ``down``.
    """
    before = Deployment.from_json(state.earlier.description) or Deployment("")
    names = {one.name: dict(one.adopted_hostnames) for one in before.services}
    for one in (container for report in reports for container in report.get(ListResources).containers):
        if one.project == deployment.name and one.service and one.hostname:
            names.setdefault(service_name(deployment.name, one.service), {})[one.number] = one.hostname
    services = [replace(one, adopted_hostnames=names.get(one.name, {})) for one in deployment.services]
    return replace(deployment, services=services)


def plan_takeover(
    deployment: Deployment, state: ClusterState, reports: Sequence[MachineReport], adopt: bool
) -> Takeover | None:
    """Return how to take the application over; None if docker compose has it on no machine. Raises PlanError."""
    name = deployment.name
    having = [one for one in reports if any(other.project == name for other in one.get(ListResources).containers)]
    if state.own_units or not (having or adopt):
        return None
    if not having:
        hint = "give the project's name with -p; if it is down, bring its folders with 'flotilla volume cp'"
        raise PlanError(f"no machine has containers that docker compose has made for {name}: {hint}")
    hosts = " and ".join(one.name for one in having)
    if having[1:]:
        raise PlanError(f"docker compose has {name} on {hosts}: run 'docker compose down' on all but one")
    if not adopt:
        hint = "take it over with its data by --adopt (service_adopt), or give this application another name"
        raise PlanError(f"docker compose has containers of {name} on {hosts}: {hint}")
    (report,) = having
    copies = tuple(sorted(set(_copies(deployment, report))))
    existing = {
        *(one.name for one in state.volumes),
        *(volume for one in reports for volume in one.get(ListResources).volumes),
    }
    targets = [target for _source, target in copies]
    if errors := [
        f"{source} would be copied to the volume {target}, which "
        + (
            "exists: remove it with 'flotilla volume rm' or 'docker volume rm'"
            if target in existing
            else "stands for another folder, too"
        )
        for source, target in copies
        if target in existing or targets.count(target) > 1
    ]:
        raise PlanError(*errors)
    own = [one for one in report.get(ListResources).containers if one.project == name]
    running = tuple(one.name for one in own if one.running)
    return Takeover(report.machine, report.name, tuple(one.name for one in own), running, copies)


def find_finished_takeover(application: str, machine: str, reports: Sequence[MachineReport]) -> Takeover:
    """Return what is left of a takeover that a client has carried out: stopped containers. Raises PlanError."""
    report = next((one for one in reports if one.machine == machine and not one.failure), None)
    if report is None:
        raise PlanError(f"the machine with docker compose's containers of {application} did not answer: try again")
    own = [one for one in report.get(ListResources).containers if one.project == application]
    if running := [one.name for one in own if one.running]:
        raise PlanError(f"docker compose's container {running[0]} runs again on {report.name}: stop what starts it")
    return Takeover(machine, report.name, tuple(one.name for one in own), (), ())
