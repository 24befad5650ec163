# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Takes an application over from docker compose on one of the machines, with its data.

:func:`plan_takeover` is pure. The containers of docker compose are stopped and renamed, and removed only once the
release is up. Their folders and anonymous volumes are copied and stay as they are; named volumes are used where they
are.
"""

from __future__ import annotations

import contextlib
import os
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from typing import Any

from ..client.applications import Cluster
from ..client.errors import CtlError, UnreachableError
from ..common.machine_calls import ListResources, RemoveContainers, RestoreContainers, RunVolumeTasks, StopContainers
from ..common.machine_requests import COPY, Call, MachineReport, MachineRequest, VolumeTask
from ..common.releases import ROLLED_BACK, ClusterState
from ..common.volumes import is_folder
from ..compose.report import service_name
from ..plan.data import local_mounts
from ..spec.deployment import Deployment
from .errors import RefusedError, ReleaseFailedError


@dataclass(frozen=True)
class Takeover:
    """What happens on the machine with this id and name before the release.

    :ivar containers: names of those that docker compose has made
    :ivar running: those of them that run now
    :ivar copies: pairs of a volume or folder that they use, and the volume that takes its place
    """

    machine: str
    host: str
    containers: tuple[str, ...]
    running: tuple[str, ...]
    copies: tuple[tuple[str, str], ...]

    def lines(self) -> list[str]:
        """Return what it does, for a person."""
        copies = (f"{source} is copied to the volume {name} on {self.host}" for source, name in self.copies)
        return [f"docker compose's containers on {self.host} are replaced: {', '.join(self.containers)}", *copies]

    def after(self, reports: Sequence[MachineReport]) -> list[MachineReport]:
        """Return the reports as they will be once the containers have stopped and the copies are made."""
        return [self._predict(one) if one.machine == self.machine else one for one in reports]

    def _predict(self, report: MachineReport) -> MachineReport:
        now = report.get(ListResources)
        later = replace(
            now,
            containers=tuple(other for other in now.containers if other.name not in self.containers),
            listeners=tuple(other for other in now.listeners if other.container not in self.containers),
            volumes=(*now.volumes, *(name for _source, name in self.copies)),
        )
        return report.with_result(ListResources, later)


def _copies(deployment: Deployment, report: MachineReport) -> Iterator[tuple[str, str]]:
    for container in report.get(ListResources).containers:
        service = deployment.service(service_name(deployment.name, container.service))
        mounts = local_mounts(service) if service and container.project == deployment.name else []
        for mount in mounts:
            source = container.mounts.get(mount.target, mount.source)
            # a folder inside a volume comes with that
            if source != mount.source and not (is_folder(mount.source) or mount.subfolder or mount.has_device):
                yield source, mount.source


def keep_hostnames(deployment: Deployment, state: ClusterState, reports: Sequence[MachineReport] = ()) -> Deployment:
    """Return the deployment with the host names of the containers that it takes over now, or has taken over.

    Programs such as RabbitMQ find their data by it.
    """
    before = Deployment.from_json(state.release.description) or Deployment("")
    names = {one.name: dict(one.adopted_hostnames) for one in before.services}
    for one in (container for report in reports for container in report.get(ListResources).containers):
        if one.project == deployment.name and one.service and one.hostname:
            names.setdefault(service_name(deployment.name, one.service), {})[one.number] = one.hostname
    services = [replace(one, adopted_hostnames=names.get(one.name, {})) for one in deployment.services]
    return replace(deployment, services=services)


def plan_takeover(
    deployment: Deployment, state: ClusterState, reports: Sequence[MachineReport], adopt: bool
) -> Takeover | None:
    """Return how to take the application over; None if docker compose has it on no machine. Raises RefusedError."""
    name = deployment.name
    having = [one for one in reports if any(other.project == name for other in one.get(ListResources).containers)]
    if state.own_units or not (having or adopt):
        return None
    if not having:
        hint = "give the project's name with -p; if it is down, bring its folders with 'flotilla volume cp'"
        raise RefusedError([f"no machine has containers that docker compose has made for {name}: {hint}"])
    hosts = " and ".join(one.name for one in having)
    if having[1:]:
        raise RefusedError([f"docker compose has {name} on {hosts}: run 'docker compose down' on all but one"])
    if not adopt:
        hint = "take it over with its data by --adopt (service_adopt), or give this application another name"
        raise RefusedError([f"docker compose has containers of {name} on {hosts}: {hint}"])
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
        raise RefusedError(errors)
    own = [one for one in report.get(ListResources).containers if one.project == name]
    running = tuple(one.name for one in own if one.running)
    return Takeover(report.machine, report.name, tuple(one.name for one in own), running, copies)


def _ask(cluster: Cluster, takeover: Takeover, *calls: Call[Any]) -> str:
    """Return why the machine has not done it, or ""."""
    reports = cluster.ask(MachineRequest(calls, (takeover.machine,)))
    return reports[0].failure if reports else "it is not present"


@contextlib.contextmanager
def taking_over(cluster: Cluster, takeover: Takeover) -> Iterator[None]:
    """Stop and copy, run the block, and remove the containers; if the release fails, bring them back.

    Raises CtlError. When the outcome of the release is not known, they stay stopped: it may be using their volumes.
    """
    token = os.urandom(8).hex()
    tasks = tuple(VolumeTask(COPY, name, 1, token, source=source) for source, name in takeover.copies)
    try:
        if why := _ask(cluster, takeover, StopContainers(takeover.containers), RunVolumeTasks(tasks)):
            raise CtlError(f"{takeover.host}: {why}")
    except (CtlError, KeyboardInterrupt) as error:
        raise CtlError(f"{str(error) or 'Interrupted.'}\n{_bring_back(cluster, takeover, error)}") from None
    try:
        yield
    except (RefusedError, ReleaseFailedError) as error:
        raise CtlError(f"{error}\n{_bring_back(cluster, takeover, error)}") from None
    except UnreachableError as error:
        raise UnreachableError(f"{error}\ndocker compose's containers on {takeover.host} may be stopped.") from None
    except (CtlError, KeyboardInterrupt) as error:
        hint = "run the same command again; 'flotilla history' tells whether the cluster has the release"
        stay = f"docker compose's containers on {takeover.host} stay stopped, as NAME.replaced: {hint}"
        raise CtlError(f"{str(error) or 'Interrupted.'}\n{stay}") from None
    if why := _ask(cluster, takeover, RemoveContainers(takeover.containers)):
        raise CtlError(f"The release is up, but docker compose's stopped containers are left on {takeover.host}: {why}")


def _bring_back(cluster: Cluster, takeover: Takeover, error: BaseException) -> str:
    """Return what has become of docker compose's containers after a failure."""
    if isinstance(error, ReleaseFailedError) and error.status.state != ROLLED_BACK:
        return (
            f"docker compose's containers on {takeover.host} stay stopped: run 'flotilla down' before you start them."
        )
    try:
        for _source, name in takeover.copies:
            cluster.remove_volume(takeover.machine, name)
        why = _ask(cluster, takeover, RestoreContainers(takeover.containers, tuple(takeover.running)))
    except CtlError as second:
        why = str(second)
    return f"docker compose's containers on {takeover.host} {f'stay stopped: {why}' if why else 'run as before.'}"
