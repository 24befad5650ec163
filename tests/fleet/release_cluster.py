# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Three machines that roll out releases: real engine, agents and API, with systemd and docker in memory."""

import asyncio
import json
import ssl
import threading
from collections.abc import AsyncIterator, Callable, Coroutine, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import replace
from pathlib import Path
from typing import Any, TypeVar, cast

import pytest
from aiohttp import web
from fakes import Endpoints, FakeMachine
from support.wait import wait

from flotilla import __version__
from flotilla.common import codec
from flotilla.common.network import ApplicationNetwork, NetworkReport, Peer
from flotilla.etcd import op_put
from flotilla.fleetd.api.app import make_app, make_runner
from flotilla.fleetd.api.connections import TlsSite
from flotilla.fleetd.api.registry import Registry
from flotilla.fleetd.cluster.remote_exec import Answer, Request, ask_machine, machine_request
from flotilla.fleetd.data.upkeep import VolumeUpkeep
from flotilla.fleetd.host.systemd import ActiveState
from flotilla.fleetd.protection.operations import Operations
from flotilla.fleetd.releases import images, rollout
from flotilla.fleetd.releases.observe import FailureDetector
from flotilla.fleetd.releases.recovery import Recovery
from flotilla.fleetd.releases.store import ReleaseStore
from flotilla.fleetd.streams.peers import Identity, Peers, Serve
from flotilla.fleetd.streams.server import StreamServer
from flotilla.messages import data_calls as data
from flotilla.messages import volume_calls
from flotilla.messages.connections import ANSWERED, UFW, Firewall, Result
from flotilla.messages.image_names import is_kept_name, kept_name
from flotilla.messages.machine_calls import (
    Connect,
    FetchImages,
    IdentifyFirewall,
    InspectImages,
    ListPorts,
    ListResources,
    ListUnhealthyUnits,
    PullImages,
    RemoveVolume,
    ReportNetwork,
    Resources,
)
from flotilla.messages.machine_requests import Call, Image, MachineReport, MachineRequest
from flotilla.messages.protection import Backup, BackupList, SavedVolume
from flotilla.messages.releases import Application, Release
from flotilla.messages.verdict import Finding, Verdict
from flotilla.messages.volumes import StoredSnapshot
from flotilla.node import saved_release
from flotilla.runtime.link import Link, MachineCall
from flotilla.store.files import Cipher, File, FileStore
from flotilla.store.model import UnitState, encode_record

T = TypeVar("T")
SECONDS = 60
Task = tuple[str, str, bool]


class ReleaseCluster:
    """It runs in a thread of its own, so that tests call commands and plays as users do.

    :ivar images: what each machine has, by name; a name that is not here is an image whose id is made of that name
    :ivar registry: what a pull brings
    :ivar pulls: letter and image of each pull
    :ivar built: the built images and the tags of releases on each machine, by its letter
    :ivar holders: letters of the machines that find a release's image among their own
    :ivar volumes: those on each machine, by its letter
    :ivar tasks: the work on volumes that machines were asked for, as letter, action and whether it is the last copy;
        for the calls about data, as letter, name and whether it is the last step of its kind
    :ivar snapshots: the newest one on each machine, by its letter and the application
    :ivar obstacles: why machines could take no failover, by their letters
    :ivar backups: those in the one repository
    :ivar failures: what machines say instead of doing such a task
    :ivar held: tasks that do not end while they are in this set
    :ivar network: what each machine says of the network, by its letter
    """

    def __init__(self, endpoints: Endpoints, folder: Path) -> None:
        self.socket = folder / "fleet.sock"
        self.loop = asyncio.new_event_loop()
        self.images: dict[str, Image | None] = {}
        self.registry: dict[str, Image] = {}
        self.pulls: list[tuple[str, str]] = []
        self.holders = "abc"
        self.volumes: dict[str, set[str]] = {letter: set() for letter in "abc"}
        self.owners: dict[str, str] = {}
        self.tasks: list[Task] = []
        self.snapshots: dict[tuple[str, str], StoredSnapshot] = {}
        self.files: dict[str, int] = {}
        """How many each volume has, by its name."""
        self.obstacles: dict[str, str] = {}
        self.restored_into_pool: set[str] = set()
        self.backups: list[Backup] = []
        self.archives: dict[str, dict[str, bytes]] = {}
        """The files of each release that a backup has saved."""
        self.unpooled: set[str] = set()
        """The volumes that can have no snapshot."""
        self.verdict = Verdict(Finding.PROVED, "the files are from one moment")
        """Of each volume in a backup."""
        self.failures: dict[Task, str] = {}
        self.lacks_room = False
        """Whether a machine that receives a volume removes its old copies, and each pool is down to its reserve."""
        self.held: set[Task] = set()
        self.health_errors: tuple[str, ...] = ()
        self.unhealthy: tuple[str, ...] = ()
        self.built: dict[str, set[str]] = {letter: set() for letter in "abc"}
        self.network = {
            letter: NetworkReport(subnet=f"198.18.{number}.0/24", service_range="198.19.0.0/16")
            for number, letter in enumerate("abc", 1)
        }
        self.outcomes: dict[int, str] = {}
        """Of connections to these ports; all others are answered."""
        self.ports: dict[str, tuple[int, ...]] = {}
        """At which services listen."""
        self.watches: dict[str, int] = {}
        """The release of each application that the leader has last begun to monitor."""
        self.counted: dict[str, int] = {}
        """The crashes of each replica that it has counted."""
        self.journal = "it says why\n"
        self.streams: list[tuple[str, MachineCall]] = []
        """Those that were opened, each with the letter of its machine."""
        self.silent = ""
        """The letters of the machines that take none."""
        self.serve: Serve | None = None
        """What answers them in place of fleetd's own."""
        self.sites: dict[str, TlsSite] = {}
        self._peers: list[Peers] = []
        self.machines: list[FakeMachine] = []
        self._endpoints, self._folder = endpoints, folder
        (folder / "key").write_text("of the files")
        self._cipher = Cipher(folder / "key")

    def run(self, work: Coroutine[Any, Any, T]) -> T:
        return asyncio.run_coroutine_threadsafe(work, self.loop).result(SECONDS)

    def call(self, function: Callable[[], T]) -> T:
        """Call a function in the cluster's thread."""

        async def called() -> T:
            return function()

        return self.run(called())

    async def _boot(self, machine: FakeMachine) -> None:
        files = FileStore(machine.etcd, machine.keys, self._cipher)
        machine.agent.files.store = files
        machine.presence.machine = replace(machine.presence.machine, name=f"core-{machine.id[0]}", version=__version__)
        machine.leader.leader_jobs.append(rollout.Rollouts(machine.leader, ReleaseStore(files), self).run)
        machine.leader.leader_jobs.append(Recovery(machine.leader, ReleaseStore(files), self).run)
        machine.leader.leader_jobs.append(images.ImageCopies(machine.leader, machine.etcd, machine.keys).run)
        machine.leader.leader_jobs.append(VolumeUpkeep(machine.leader, machine.etcd, self._ask).run)
        machine.leader.leader_jobs.append(Operations(machine.leader, ReleaseStore(files), self._ask).run)
        machine.agent.volumes.ask = lambda request: self._ask(machine.id, request)
        peer = Peer(f"core-{machine.id[0]}", self.network[machine.id[0]].subnet, "192.0.2.1", 51820)
        await machine.etcd.txn([], [op_put(machine.keys.peer(machine.id), encode_record(peer))])
        await machine.start()

    async def start(self) -> None:
        prefix = f"/{self._folder.name}/"
        ttl = 30 if isinstance(self._endpoints, list) else 3  # a real etcd also counts the time of a busy machine
        self.machines = [FakeMachine(one, self._endpoints, self._folder / one, ttl, prefix) for one in "abc"]
        for machine in self.machines:
            await self._boot(machine)
        # the API has a connection of its own, which outlives any machine
        self._api = FakeMachine("f", self._endpoints, self._folder / "f", prefix=prefix)
        self.store = ReleaseStore(FileStore(self._api.etcd, self._api.keys, self._cipher))
        self.api: Registry = self._api.registry
        self.api.execute = self.execute  # type: ignore[method-assign]
        self.api.open_stream = self.open_stream  # type: ignore[method-assign]
        self._runner = make_runner(
            make_app(self.api, self._api.id, files=self.store.files, authority=str(self._folder / "ca.crt")),
            shutdown_timeout=0.1,
        )
        await self._runner.setup()
        await web.UnixSite(self._runner, str(self.socket)).start()

    def open_api(self, context: ssl.SSLContext) -> None:
        """Have the machines name a port of this one, at which the API listens with TLS. Its CA is ``ca.crt``."""

        async def listen() -> None:
            for machine in self.machines:
                self.sites[machine.id[0]] = site = TlsSite(self._runner, "127.0.0.1", 0, context)
                await site.start()
                address = f"127.0.0.1:{self._runner.addresses[-1][1]}"
                machine.presence.machine = replace(machine.presence.machine, api_address=address)
                machine.presence.tell_podman(address)  # any news has it write its record

        self.run(listen())
        wait(
            "the addresses", SECONDS, lambda: all(one.api_address for one in self.run(self.api.machines())), pause=0.02
        )

    async def stop(self) -> None:
        await self._runner.cleanup()
        # Streams end with their clients. One that is cancelled while it does would leave its process unreaped.
        if streams := {task for one in self._peers for task in one._tasks}:
            await asyncio.wait(streams, timeout=5)
        for machine in (*self.machines, self._api):
            await machine.crash()
        others = asyncio.all_tasks() - {asyncio.current_task()}
        for task in others:
            task.cancel()
        await asyncio.gather(*others, return_exceptions=True)

    def _inspect_images(self, letter: str, names: Sequence[str]) -> dict[str, Image]:
        made = {name: Image(f"sha256:{name.encode().hex()}", content=name.encode().hex()) for name in names}
        found = {name: self.images.get(name, image) for name, image in made.items()}
        ours = (name for name in found if name.startswith("shop-") or is_kept_name(name))
        found |= {name: None for name in ours if name not in self.built[letter]}
        return {name: image for name, image in found.items() if image}

    def _answer(self, letter: str, call: object, report: MachineReport) -> MachineReport:
        """Return the report with what one more call adds to it."""
        match call:
            case PullImages(names):
                self.images |= {name: self.registry[name] for name in names if name in self.registry}
                self.pulls += [(letter, name) for name in names]
                errors = tuple(f"cannot pull {name}: no such image" for name in names if name not in self.registry)
                return replace(report, errors=errors)
            case FetchImages(fetches):
                for one in fetches:
                    is_at_source = any(kept_name(one.name) in self.built[at[0]] for at in one.sources)
                    if is_at_source or (letter in self.holders and not one.sources):
                        self.built[letter].add(kept_name(one.name))
            case RemoveVolume(name):
                self.volumes[letter].discard(name)
            case InspectImages(names):
                return report.with_result(InspectImages, self._inspect_images(letter, names))
            case ListUnhealthyUnits():
                return replace(report, errors=self.health_errors).with_result(ListUnhealthyUnits, self.unhealthy)
            case ListResources():
                found = Resources(volumes=tuple(sorted(self.volumes[letter])), owners=self.owners)
                return report.with_result(ListResources, found)
        return self._answer_about_network(letter, call, report)

    def _answer_about_network(self, letter: str, call: object, report: MachineReport) -> MachineReport:
        match call:
            case ReportNetwork():
                return report.with_result(ReportNetwork, self.network[letter])
            case Connect(attempts):
                own = ((index, one) for index, one in enumerate(attempts) if one.machine[0] == letter)
                results = (Result(index, self.outcomes.get(one.port, ANSWERED)) for index, one in own)
                return report.with_result(Connect, tuple(results))
            case ListPorts():
                return report.with_result(ListPorts, self.ports)
            case IdentifyFirewall():
                return report.with_result(IdentifyFirewall, Firewall(UFW))
        return report

    async def _ask(self, machine: str, request: MachineRequest) -> MachineReport:
        return await ask_machine(self.execute, machine, request)

    async def _begin(self, kind: Task) -> None:
        self.tasks.append(kind)
        while kind in self.held:  # noqa: ASYNC110 (tests change it from another thread)
            await asyncio.sleep(0.02)

    def _pretend(self, letter: str, call: Call[Any]) -> object:
        """Return the result of a call about data."""
        here = self.volumes[letter]
        match call:
            case data.ListData():
                snapshots = tuple(one for key, one in self.snapshots.items() if key[0] == letter)
                found = (
                    data.FoundVolume(one, size=2**20, application=self.owners.get(one, "")) for one in sorted(here)
                )
                return data.Inventory(tuple(found), snapshots)
            case data.CheckStandbys(needs):
                names, obstacle = (one.application for one in needs), self.obstacles.get(letter, "")
                return {name: data.StandbyReport((letter, name) in self.snapshots, (), obstacle) for name in names}
            case data.HashSnapshot():
                return {"any": "same"}
            case data.ListBackups():
                return BackupList(tuple(self.backups), "sftp:b:/b/shop")
            case data.SaveVolumes():
                saved = (SavedVolume(one.name, one.machine, one.id, verdict=self.verdict) for one in call.volumes)
                return Backup(1, "snapshot", tuple(saved))
            case volume_calls.PrepareFreeze():
                return dict.fromkeys(self.unpooled.intersection(call.written), False)
            case data.ReadSecrets():
                return self._cipher.seal(File(call.file_name, self.archives[call.snapshot][saved_release.SECRETS]))
            case data.CommitBackup():
                self.backups.append(call.backup)
            case data.InstallVolumes(plan, dry_run=False):
                here.update(one.volume.name for one in plan.volumes)
                self.restored_into_pool.update(letter for one in plan.volumes if one.in_pool)
        return call.empty

    async def _answer_about_data(self, letter: str, call: Call[Any], report: MachineReport) -> MachineReport:
        is_last = not getattr(call, "dry_run", True)
        await self._begin(kind := (letter, call.name, is_last))
        if kind in self.failures or report.errors:
            return replace(report, errors=report.errors or (self.failures[kind],))
        if isinstance(call, data.SaveRelease):
            members = saved_release.read_members(self.store.files, call.application, call.number)
            self.archives[call.token] = {path: content async for path, content in members}
            return report.with_result(data.SaveRelease, call.token)
        return report.with_result(type(call), self._pretend(letter, call))

    async def _work_on(self, letter: str, call: Call[Any], report: MachineReport) -> MachineReport:
        if report.errors:
            return report
        await self._begin(kind := (letter, call.name.removesuffix("-volumes"), getattr(call, "final", False)))
        checked = call.records if isinstance(call, volume_calls.CheckVolumes) else ()
        gone = [f"{one.name} is gone" for one in checked if one.name not in self.volumes[letter]]
        if kind in self.failures or gone:
            return replace(report, errors=(self.failures.get(kind) or gone[0],))
        return report.with_result(type(call), self._with_volumes(letter, call))

    def _with_volumes(self, letter: str, call: Call[Any]) -> object:
        here = self.volumes[letter]
        match call:
            case volume_calls.InspectVolume(name):
                return volume_calls.VolumeReport(name in here, name not in here, 2**20)
            case volume_calls.MarkVolumes(markers):
                here.update(markers)
                return dict.fromkeys(markers, volume_calls.VolumeReport(exists=True, empty=False, size=2**20))
            case volume_calls.ServeVolumes(names):
                return tuple(volume_calls.ServedVolume(name, 0, 2**20) for name in names if name in here)
            case volume_calls.ReceiveVolumes():
                here.difference_update(call.old_copies if self.lacks_room else ())
                here.update(one.name for one in call.served if call.final)
            case volume_calls.CopyVolumes(sources):
                return dict.fromkeys(sources, 2**20)
            case volume_calls.DiscardMove(name, keep_as=kept) if kept:
                here ^= {name, kept} if name in here else set()
                return {kept: 0}
            case volume_calls.DiscardMove(name, generation=generation) if generation:
                here.discard(name)
            case volume_calls.KeepAside(name, label=label):
                here ^= {name, f"{name}.{label}"} if name in here else set()
                return {f"{name}.{label}": 0}
        return self._with_snapshots(letter, call)

    def _with_snapshots(self, letter: str, call: Call[Any]) -> object:
        match call:
            case volume_calls.RunCommand():
                return True
            case volume_calls.EnterPool():
                done = {(letter, "promote", False), (letter, "enter-pool", True)}
                return letter in self.restored_into_pool or bool(done.intersection(self.tasks))
            case volume_calls.PromoteSnapshot():
                self.volumes[letter].update(call.generations)
            case volume_calls.SendSnapshot(content) | volume_calls.ReceiveSnapshot(content):
                self.snapshots[letter, content.application] = content
                return dict(self.files) if isinstance(call, volume_calls.SendSnapshot) else None
            case volume_calls.MeasureRoom():
                return -1 if self.lacks_room else 2**30
            case volume_calls.DropSnapshots(application):
                self.snapshots.pop((letter, application), None)
        return call.empty

    async def execute(self, machine: str, request: Request) -> AsyncIterator[Answer]:
        """What the machines answer."""
        if request.what == "machine":
            asked, letter = machine_request(request), machine[0]
            report = MachineReport()
            for call in asked.calls:
                if call.__module__ == data.__name__ or "freeze" in call.name:
                    report = await self._answer_about_data(letter, call, report)
                elif call.__module__ == volume_calls.__name__:
                    report = await self._work_on(letter, call, report)
                report = self._answer(letter, call, report)
            yield Answer(json.dumps(codec.encode(report)), 0)
        else:
            yield Answer(self.journal if request.what == "journal" else "", 0)

    async def open_stream(self, machine: str, call: MachineCall) -> Link:
        """Have this process answer as that machine, with the programs in PATH and the socket ``supervisor``."""
        if machine[0] in self.silent:
            raise OSError("no connection")
        self.streams.append((machine[0], call))
        serve = self.serve or StreamServer(supervisor=str(self._folder / "supervisor")).serve
        self._peers.append(Peers(self._api.etcd, self._api.keys, machine, cast(Identity, None), serve))
        return await self._peers[-1].open(machine, call)

    def fail(self, image: str) -> None:
        """Have containers of this image fail at their start."""
        for machine in self.machines:
            machine.systemd.failing.add(f"\nImage={image}\n")

    def hold_updates(self, held: bool = True) -> None:
        """Have every update of a running replica wait, or go on."""
        for machine in self.machines:
            self.call(machine.systemd.let_reload.clear if held else machine.systemd.let_reload.set)

    def crash(self, unit: str) -> None:
        """End a replica of a monitored release as a crash does, and return when the leader has counted that.

        systemd has started it again before its machine has written its state.
        """
        (machine,) = (one for one in self.machines if unit in one.systemd.active)

        def crash_and_count() -> int:
            machine.systemd.on_state(unit, ActiveState("", "activating", "auto-restart"))
            machine.systemd.on_state(unit, ActiveState("", "active", "running"))
            return machine.agent.state_of(unit).crashes

        # what happens before the leader begins to watch does not count
        wait(
            "the leader's watch", SECONDS, lambda: self.watches.get("shop") == self.history().active.number, pause=0.02
        )
        count = self.call(crash_and_count)
        wait("the leader's count", SECONDS, lambda: self.counted.get(unit) == count, pause=0.02)

    def spy_on_monitoring(self, monkeypatch: pytest.MonkeyPatch) -> None:
        """Keep ``watches`` and ``counted`` up to date."""
        monitor, detect = rollout.Phase._monitor, FailureDetector.detect

        async def note_watch(phase: rollout.Phase, release: Release) -> None:
            self.watches[phase._name] = phase._status.number
            await monitor(phase, release)

        def note_counts(detector: FailureDetector, states: Iterable[UnitState]) -> list[tuple[UnitState, int]]:
            found = detect(detector, states)
            self.counted |= {state.name: state.crashes for state, _count in found}
            return found

        monkeypatch.setattr(rollout.Phase, "_monitor", note_watch)
        monkeypatch.setattr(FailureDetector, "detect", note_counts)

    def kill_leader(self) -> None:
        (leader,) = (machine for machine in self.machines if machine.leader.leading)
        self.run(leader.die())

    def running(self) -> dict[str, str]:
        """The image that each replica runs, as its user has named it, by unit."""
        texts = self.call(lambda: {name: text for one in self.machines for name, text in one.systemd.active.items()})
        return {name: text.split("\nImage=")[1].split()[0] for name, text in texts.items() if "\nImage=" in text}

    def units(self) -> dict[str, str]:
        """The desired state of each stored unit."""
        return {view.unit.name: view.unit.desired for view in self.run(self.api.unit_views())}

    def history(self, name: str = "shop") -> Application:
        return self.run(self.store.application(name))

    def networks(self) -> Mapping[str, ApplicationNetwork]:
        """The stored names and routes, by application."""
        return self.run(self.store.state("shop")).networks

    def states(self, name: str = "shop") -> list[str]:
        return [release.state for release in self.history(name).releases]

    def until(self, *states: str) -> None:
        """Wait until the releases of the application shop have these states."""
        wait(f"releases {states}", SECONDS, lambda: self.states() == list(states), pause=0.05)


@contextmanager
def release_cluster(endpoints: Endpoints, folder: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[ReleaseCluster]:
    cluster = ReleaseCluster(endpoints, folder)
    cluster.spy_on_monitoring(monkeypatch)
    monkeypatch.setattr(images, "execute", lambda _etcd, _keys, machine, request: cluster.execute(machine, request))
    thread = threading.Thread(target=cluster.loop.run_forever, daemon=True)
    thread.start()
    cluster.run(cluster.start())
    try:
        wait("all machines", SECONDS, lambda: all(machine.presence.lease for machine in cluster.machines), pause=0.02)
        yield cluster
    finally:
        cluster.run(cluster.stop())
        cluster.loop.call_soon_threadsafe(cluster.loop.stop)
        thread.join(SECONDS)
        cluster.loop.close()
