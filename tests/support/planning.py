# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Runs the real ``apply`` and the real planner on a cluster that only answers and records."""

import dataclasses
import json
import time
from collections.abc import Mapping, Sequence
from typing import Any, TypeVar

from flotilla.client.applications import Cluster, FileContent, Json
from flotilla.common import codec
from flotilla.common.network import ApplicationNetwork
from flotilla.common.unit.claim import NO_CLAIMS
from flotilla.common.unit.file import parse_unit, serialize
from flotilla.common.unit.records import FILES
from flotilla.compose.config import Config
from flotilla.deploy.application import Application
from flotilla.deploy.apply import Options, apply
from flotilla.deploy.errors import RefusedError
from flotilla.deploy.follow import Observer
from flotilla.deploy.sources import Sources
from flotilla.messages import releases
from flotilla.messages.image_names import is_kept_name
from flotilla.messages.machine_calls import (
    CheckLego,
    FindUnknownHosts,
    IdentifyEngine,
    InspectImages,
    ListResources,
    ReportNetwork,
    Resources,
)
from flotilla.messages.machine_requests import Image, MachineReport, MachineRequest
from flotilla.messages.releases import ClusterMachine, ClusterState, Release, ReleaseStatus, StoredUnit
from flotilla.messages.volumes import Volume, VolumeStatus
from flotilla.plan import planner
from flotilla.plan.losses import list_losses
from flotilla.plan.release import Known, ReleasePlan, list_served_certificates, plan_rollback
from flotilla.plan.render.files import files_of
from flotilla.spec.project_files import unpack
from flotilla.spec.replica import ReplicaSpec
from flotilla.spec.request import Policy, ReleaseRequest, RollBack

#: A real version is a hash with the cluster's key.
VERSION = "0" * 16
SUBNET = "198.18.1.0/24"
T = TypeVar("T")
Unit = Mapping[str, Any]
_CALLS = {
    "engine": IdentifyEngine.name,
    "images": InspectImages.name,
    "network": ReportNetwork.name,
    "unknown_hosts": FindUnknownHosts.name,
    "refusals": CheckLego.name,
}


def report(name: str, **fields: Any) -> MachineReport:
    """Return what the machine of this name says; its id is its name.

    :param fields: those of a report or of ``Resources``, or keys of ``_CALLS``
    """
    resources = Resources(**{key: fields.pop(key) for key in vars(Resources()) if key in fields})
    results = {call: fields.pop(key) for key, call in _CALLS.items() if key in fields}
    return MachineReport(
        **{"machine": name, "name": name, **fields}, results={ListResources.name: resources, **results}
    )


def stored_unit(unit: Unit) -> StoredUnit:
    """A unit that is up, of a dictionary with ``name``, ``content`` and maybe ``state``, ``machine``, ``claims``."""
    options = tuple(parse_unit(unit["content"]))
    marks = {option.name: option.value for option in options if option.section == releases.SECTION}
    state = unit.get("state", "launched")
    return StoredUnit(
        unit["name"],
        state,
        options,
        marks.get("Group", ""),
        marks.get("Service", ""),
        up=True,
        last_machine=unit.get("machine", ""),
        claims=unit.get("claims", NO_CLAIMS),
    )


@dataclasses.dataclass
class StillCluster(Cluster):
    """Machines that have every image under its name alone, unless ``images`` or their reports say more.

    :ivar outside: names of the machines that have not joined the network
    """

    units: Sequence[Unit] = ()
    reports: Sequence[MachineReport] = (report("core-01"),)
    images: Mapping[str, Image] = dataclasses.field(default_factory=dict)
    missing: tuple[str, ...] = ()
    address: str = "192.0.2.1"
    current: Release = dataclasses.field(default_factory=Release)
    networks: Mapping[str, ApplicationNetwork] = dataclasses.field(default_factory=dict)
    outside: tuple[str, ...] = ()
    announced: tuple[str, ...] = ()
    volumes: Sequence[Volume] = ()
    pending: Mapping[str, Sequence[Release]] = dataclasses.field(default_factory=dict)
    requests: list[MachineRequest] = dataclasses.field(default_factory=list)
    files: list[FileContent] = dataclasses.field(default_factory=list)
    labels: dict[str, Sequence[str]] = dataclasses.field(default_factory=dict)

    def list_secrets(self, application: str) -> tuple[()]:
        return ()

    def state(self, application: str) -> ClusterState:
        machines = tuple(
            ClusterMachine(one.machine, one.name, self.address, subnet="" if one.name in self.outside else SUBNET)
            for one in self.reports
        )
        units = tuple(stored_unit(unit) for unit in self.units if unit.get("state") != "absent")
        history = releases.Application(application)
        return ClusterState(
            history, self.current, units, machines, self.missing, self.announced, self.networks, tuple(self.volumes)
        )

    def network(self, application: str) -> tuple[ClusterState, Sequence[MachineReport]]:
        return self.state(application), self.reports

    def read(self, application: str, request: MachineRequest) -> tuple[ClusterState, Sequence[MachineReport]]:
        call = request.find(InspectImages)
        assert call
        images = {name: self.images.get(name, Image("", content="built" * is_kept_name(name))) for name in call.images}
        reports = [
            one if one.unreachable else one.with_result(InspectImages, one.get(InspectImages) or images)
            for one in self.reports
        ]
        return self.state(application), reports

    def ask(self, *requests: MachineRequest) -> list[MachineReport]:
        self.requests += requests
        calls = filter(None, (request.find(InspectImages) for request in requests))
        built = {name: Image("") for call in calls for name in call.images if name.endswith("-built")}
        reports = [one.with_result(InspectImages, built) if built else one for one in self.reports]
        return [one for request in requests for one in reports if one.machine in (request.machines or [one.machine])]

    def volume_statuses(self) -> Sequence[VolumeStatus]:
        return ()

    def store_files(self, application: str, files: Sequence[FileContent]) -> None:
        self.files += [file for file in files if file not in self.files]

    def label(self, labels: Mapping[str, Sequence[str]]) -> None:
        self.labels.update(labels)

    def plan(self, application: str, request: Json, kind: type[T]) -> T:
        wanted = codec.decode(ReleaseRequest, json.loads(json.dumps(request)))
        assert wanted.deploy
        assert planner.validate_request(application, wanted, time.time()) == [], "the client has accepted it"
        files = files_of(wanted.deploy.deployment)
        versions = {one.name: f"{one.name}@{VERSION}" if one.versioned else one.name for one in files}
        known = Known(self.state(application), versions, tuple(versions), self.pending)
        plan = planner.plan_request(wanted, known)
        if question := planner.choose_preflight(wanted, plan, known.state):
            plan = planner.plan_request(wanted, dataclasses.replace(known, reports=self.ask(question)))
        served = list_served_certificates(known.state)
        self._planned_files = [*(one for one in files if one.name not in served), *plan.specs]
        return codec.decode(kind, codec.encode(plan))

    def submit(self, application: str, request: Json) -> releases.Application:
        self.store_files(application, self._planned_files)
        return releases.Application(application, (ReleaseStatus(1, releases.DEPLOYED, request["token"]),))


@dataclasses.dataclass
class Planned(Observer):
    """What a deployment has planned, and the cluster that it has asked."""

    cluster: StillCluster
    name: str = ""
    config: Config | None = None
    plan: ReleasePlan = dataclasses.field(default_factory=ReleasePlan)
    errors: list[str] = dataclasses.field(default_factory=list)

    def planned(self, plan: ReleasePlan) -> None:
        self.plan = plan

    @property
    def units(self) -> list[dict[str, Any]]:
        return [as_dict(unit) for unit in self.plan.release.units]

    @property
    def undo(self) -> list[dict[str, Any]]:
        return [as_dict(unit) for unit in self.plan.release.undo]

    @property
    def network(self) -> ApplicationNetwork:
        return self.plan.release.network

    @property
    def files(self) -> list[dict[str, Any]]:
        """Those that were stored, but for the specs."""
        files = (file for file in self.cluster.files if file not in self.plan.specs)
        return [{key: value for key, value in vars(file).items() if value is not True} for file in files]

    @property
    def specs(self) -> dict[str, ReplicaSpec]:
        """By service, as a supervisor reads them."""
        assert self.errors == []
        return {spec.service: spec for spec in (ReplicaSpec.from_json(file.content) for file in self.plan.specs)}

    def read_project_files(self, service: str) -> dict[str, tuple[bytes, int, int]]:
        """Return content, mode and owner of what a service gets of its project, by path in the container or volume."""
        stored = {f"{FILES}/{one.name}@{VERSION}": one.content for one in self.cluster.files}
        found = {}
        for files in (one for one in self.specs[service].project_files if one.parts):
            listing, contents = unpack("".join(stored[part] for part in files.parts).encode("utf-8", "surrogateescape"))
            for path in [files.file] if files.file else listing:
                name = f"{files.target or files.volume}/{'' if files.file else path}".rstrip("/")
                found[name] = bytes(contents[path]), listing[path].mode, listing[path].uid
        return found

    @property
    def public_text(self) -> str:
        """All that must hold no secret: the release with its units and description, and the specs."""
        return f"{self.plan.release} {self.specs}"

    @property
    def warnings(self) -> list[str]:
        return list(self.plan.warnings)

    @property
    def inspection(self) -> MachineRequest | None:
        """What machines were asked about their resources."""
        return next((request for request in self.cluster.requests if request.find(ListResources)), None)


def as_dict(unit: releases.ReleaseUnit) -> dict[str, Any]:
    """Name and state of a unit, and its content, ``after`` and claims if it has them."""
    more: dict[str, Any] = {"content": serialize(unit.options), "after": list(unit.after)}
    more |= {"claims": unit.claims} if unit.claims != NO_CLAIMS else {}
    return {"name": unit.name, "state": unit.state, **{key: value for key, value in more.items() if value}}


def after(*plans: Planned) -> dict[str, Any]:
    """What a cluster has once these are deployed, as the keyword arguments ``stored`` and ``networks``."""
    assert [plan.errors for plan in plans] == [[]] * len(plans)
    units = [unit for plan in plans for unit in plan.units if unit["name"] not in plan.plan.release.removed_units]
    return {"stored": units, "networks": {plan.name: plan.network for plan in plans}}


def plan_sources(sources: Sources, cluster: StillCluster, **options: Any) -> Planned:
    """Deploy; ``options`` are those of ``apply``."""
    planned = Planned(cluster)
    try:
        planned.config = sources.read_compose() if sources.compose else None
        application = Application(sources, planned.config)
        planned.name = application.name
        apply(application, cluster, Options(**{"author": "test", "commit": "none", **options}), planned)
    except RefusedError as error:
        planned.errors = error.errors
    return planned


def list_rollback_losses(target: Release, state: ClusterState) -> list[str]:
    """Return a sentence for each loss of a rollback."""
    request = ReleaseRequest(state.application.base, "token", roll_back=RollBack())
    return [loss.text for loss in list_losses(request, Known(state), plan_rollback(target, state))]


def service_plan(
    services: Sequence[Any],
    stored: Sequence[Unit] = (),
    name: str = "shop",
    proxies: Sequence[Any] = (),
    new_volumes: bool = False,
    **cluster: Any,
) -> Planned:
    """Deploy descriptions as users write them, to a cluster with these stored units and further fields."""
    sources = Sources(name, services=services, proxies=proxies)
    return plan_sources(sources, StillCluster(stored, **cluster), policy=Policy(new_volumes=new_volumes))
