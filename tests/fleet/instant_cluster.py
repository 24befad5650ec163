# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A cluster whose releases are up at once: fleetd's admission and store are real, the leader and machines are played.

Each container writes to all that it may. ``release_cluster.py`` has the real leader and agents, and takes longer.
"""

import asyncio
import hashlib
import json
import re
from dataclasses import replace
from pathlib import Path

from fleet.memory_etcd import file_store
from support.recordings import INSPECTED

from flotilla import __version__, etcd
from flotilla.client.applications import Cluster
from flotilla.common import codec
from flotilla.common.network import NO_NETWORK, Peer
from flotilla.common.unit.file import serialize
from flotilla.common.unit.name import expand
from flotilla.common.unit.records import FILES
from flotilla.fleetd.releases import history, pieces, removal
from flotilla.fleetd.releases.admission import Admission
from flotilla.fleetd.releases.store import ReleaseStore
from flotilla.messages.errors import RejectedError
from flotilla.messages.machine_calls import InspectImages, ListResources, Resources
from flotilla.messages.machine_requests import Image, MachineReport
from flotilla.messages.releases import DEPLOYED
from flotilla.messages.verdict import Finding, Verdict
from flotilla.messages.volumes import Volume
from flotilla.plan.errors import PlanError
from flotilla.spec.project_files import encode_content
from flotilla.spec.replica import ReplicaSpec
from flotilla.spec.request import PieceUpload, ReleaseRequest
from flotilla.store import model

MACHINES = tuple(letter * 32 for letter in "abc")
#: The paths with files that all machines have of their own.
SYSTEM = re.compile(r"/|/etc/.*|/(var/)?run/.*|/var/log(/.*)?")
BY_REPOSITORY = {name.partition(":")[0]: image for name, image in INSPECTED.items()}


def describe_image(name: str) -> Image:
    """Return an image whose content follows from its name, with the ports and volumes of its repository."""
    content = hashlib.sha256(name.encode()).hexdigest()
    return replace(BY_REPOSITORY.get(name.partition(":")[0], Image("")), id=f"sha256:{content}", content=content)


class InstantCluster(Cluster):
    """The cluster as a client sees it. Close it after use.

    :ivar disks: the volumes and folders that have been written to, by machine
    :ivar last_request: the newest one that a client has asked a plan for
    """

    def __init__(self, folder: Path) -> None:
        self.store = ReleaseStore(file_store(folder))
        self.keys = self.store.keys
        self.disks = {machine: set() for machine in MACHINES}
        self.last_request = {}
        self._runner = asyncio.Runner()
        self._admission = Admission(self.store, self._answer_all)
        for number, machine in enumerate(MACHINES, 1):
            name, address = f"core-{number}", f"192.0.2.{number}"
            presence = model.Machine(machine, address, version=__version__, name=name, time_zone="UTC")
            peer = Peer(name, f"198.18.{number}.0/24", address, 51820)
            self.put({self.keys.presence(machine): model.encode_machine(presence)})
            self.put({self.keys.peer(machine): model.encode_record(peer)})

    def close(self) -> None:
        self._runner.close()

    def put(self, records: dict[str, str]) -> None:
        self._write([etcd.op_put(key, value) for key, value in records.items()])

    def _write(self, operations) -> None:
        self._runner.run(etcd.write(self.store.etcd, operations))

    def read_specs(self, units) -> dict[str, ReplicaSpec]:
        """Return what supervisors would run for these stored units, by service."""
        commands = (option.value for unit in units for option in unit.options if option.name == "ExecStart")
        names = {match[1] for command in commands if (match := re.search(rf"{FILES}/(\S+-spec@\w+)", command))}
        specs = (
            ReplicaSpec.from_json(file.content.decode()) for file in self._runner.run(self.store.files.read(names))
        )
        return {spec.service: spec for spec in specs}

    # the machines

    def _answer(self, machine: str, request) -> MachineReport:
        report = MachineReport(machine=machine, name=f"core-{MACHINES.index(machine) + 1}")
        if call := request.find(InspectImages):
            report = report.with_result(InspectImages, {name: describe_image(name) for name in call.images})
        if call := request.find(ListResources):
            own = tuple(filter(SYSTEM.fullmatch, call.folders))
            written = sorted(name for name in self.disks[machine] if "/" not in name or name in call.folders)
            existing = tuple(name for name in call.folders if name in (*own, *written))
            report = report.with_result(
                ListResources, Resources(volumes=(*written, *own), existing=existing, system=own)
            )
        return report

    async def _answer_all(self, request) -> list[MachineReport]:
        return self.ask(request)

    def run_units(self, application: str) -> None:
        """Place an application's units, have them up, and record their data.

        All are on the first machine, but for global ones and replicas whose data are apart.
        """
        records = self._runner.run(self.store.read_records())
        units = [
            unit for unit in records.units.values() if unit.application == application and unit.desired != "inactive"
        ]
        specs, stored = self.read_specs(units), {}
        for unit in units:
            number = int(match[1]) if (match := re.search(r"@(\d+)\.", unit.name)) else 1
            home = MACHINES[(number - 1) % len(MACHINES) if unit.needs.separate_data else 0]
            if not unit.is_global:
                stored[self.keys.target(unit.name)] = model.encode_target(model.Target(home))
            for machine in MACHINES if unit.is_global else [home]:
                stored[self.keys.state(machine, unit.name)] = model.encode_state(_describe_up(unit, machine))
                if spec := specs.get(unit.mark("Service")):
                    self.disks[machine].update(list_written(spec, unit.name).values())
            for name in () if unit.is_global else (*unit.needs.data, *unit.data_if_written):
                volume = Volume(name, home, application, used=name in self.disks[home])
                stored[self.keys.volume(home, name)] = model.encode_record(volume)
        self.put(stored)

    # the leader

    def _roll_out(self, application):
        name, status = application.name, application.latest
        release = self._runner.run(self.store.release(name, status.number))
        for unit in release.units:
            keys = [self.keys.target(unit.name), *(self.keys.state(machine, unit.name) for machine in MACHINES)]
            wanted = model.encode_unit(model.Unit(unit.name, unit.options, unit.state, claims=unit.claims))
            key = self.keys.unit(unit.name)
            own = etcd.op_delete(key) if unit.state == "absent" else etcd.op_put(key, wanted)
            self._write([own, *map(etcd.op_delete, keys)])
        key = self.keys.network(name)
        is_empty = release.network == NO_NETWORK
        self._write([etcd.op_delete(key) if is_empty else etcd.op_put(key, model.encode_record(release.network))])
        self.run_units(name)
        ended = history.with_status(application, replace(status, state=DEPLOYED, verdict=Verdict(Finding.PROVED, "Up")))
        assert self._runner.run(self._remove(application, release) if release.removes else self.store.write(ended))
        return ended

    async def _remove(self, application, release):
        async def write(operations) -> None:
            await etcd.write(self.store.etcd, operations)

        for machine, names in release.remove_volumes.items():
            self.disks[machine].difference_update(names)
            await write([etcd.op_delete(self.keys.volume(machine, name)) for name in names])
        last = await removal.clear(self.store, application, application.latest, not release.remove_history, write)
        return await self.store.write(replace(application, releases=()), last)

    # the API

    def state(self, application):
        return self._runner.run(self.store.state(application))

    def list_other_units(self, application):
        return self.state(application).other_units

    def read(self, application, request):
        return self._runner.run(self.store.read_own_state(application)), self.ask(request)

    def ask(self, *requests):
        return [self._answer(machine, request) for request in requests for machine in request.machines or MACHINES]

    def plan(self, application, request, kind):
        self.last_request = request
        return self._runner.run(self._admission.plan(application, _receive(request)))

    def submit(self, application, request):
        try:
            return self._roll_out(self._runner.run(self._admission.release(application, _receive(request))))
        except PlanError as error:
            raise RejectedError("; ".join(error.args)) from None

    def list_secrets(self, application):
        return ()

    def volume_statuses(self):
        return ()

    def store_files(self, application, files):
        """Only machines would read them, to try a repository; the release stores its own."""

    def store_pieces(self, application, contents):
        for tree, name, content in contents:
            upload = PieceUpload(tree, name, encode_content(content))
            self._runner.run(pieces.receive(self.store.files, application, upload))

    def label(self, labels):
        """No unit is placed by its labels."""


def list_written(spec: ReplicaSpec, unit: str) -> dict[str, str]:
    """Map each folder of a replica to the named volume or the machine's folder to which it writes there."""
    mounts = (mount for mount in spec.config.volumes if mount.source and not mount.read_only)
    return {mount.target: expand(mount.source, unit) for mount in mounts if not SYSTEM.fullmatch(mount.source)}


def _describe_up(unit: model.Unit, machine: str) -> model.UnitState:
    active = ("inactive", "dead") if unit.is_job or unit.desired == "loaded" else ("active", "running")
    done = unit.revision if unit.is_job and unit.desired == "launched" else 0
    digest = model.digest_of(serialize(unit.options))
    return model.UnitState(unit.name, machine, unit.hash, "loaded", *active, unit.desired, done, digest=digest)


def _receive(request) -> ReleaseRequest:
    return codec.decode(ReleaseRequest, json.loads(json.dumps(request)))
