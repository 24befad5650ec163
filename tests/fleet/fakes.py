# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A systemd in memory with the calls that the agent makes, and whole machines on it."""

import asyncio
from collections import Counter
from collections.abc import Callable, Sequence
from contextlib import suppress
from pathlib import Path

from memory_etcd import RemoteEtcd, Server

from flotilla.common.unit.file import parse_unit
from flotilla.common.unit.name import UNIT_TYPES
from flotilla.etcd import KV, Etcd, EtcdError, Json, RangeResult, TxnResult
from flotilla.fleetd.agent.agent import Agent
from flotilla.fleetd.api.registry import Registry
from flotilla.fleetd.cluster.cluster_guard import ClusterGuard
from flotilla.fleetd.host.systemd import ActiveState, Ended, SystemdError
from flotilla.fleetd.leader.loop import LeaderLoop
from flotilla.runtime.clock import now
from flotilla.runtime.state_files import StateFiles
from flotilla.store.keys import Keys
from flotilla.store.model import Assignment, JobState, Machine, encode_assignment
from flotilla.store.presence import Lease, Presence

ME = "a" * 32
SLEEP = "[Service]\nExecStart=/bin/sleep infinity\n"
TTL = 2
#: The URLs of a real etcd, or one in memory.
type Endpoints = list[str] | Server


class FakeSystemd:
    """Units of one machine. ``ExecStart=/bin/false`` fails; ``X-Stop=slow`` in [Service] stops when told so."""

    def __init__(self) -> None:
        self.paths: dict[str, Path] = {}
        self.enabled: set[str] = set()
        self.active: dict[str, str] = {}
        """What runs: unit name -> the text it was started with."""
        self.failed: set[str] = set()
        self.exited: set[str] = set()
        """Those of ``active`` whose process has ended with 0."""
        self.starting: set[str] = set()
        self.reasons: dict[str, str] = {}
        """What services say of their ends."""
        self.statuses: dict[str, str] = {}
        self.in_memory: dict[str, str] = {}
        self.calls: Counter[str] = Counter()
        self.starts: Counter[str] = Counter()
        self.stops: list[str] = []
        self.let_stop = asyncio.Event()
        self.let_stop.set()
        self.let_reload = asyncio.Event()
        self.let_reload.set()
        self.failing: set[str] = set()
        """Texts, such as names of images, with which a unit fails at its start or reload."""
        self.slow: set[str] = set()
        self.held: dict[str, asyncio.Event] = {}
        """Units whose stop job waits for those of others, as at a shutdown, with the event that ends the wait."""
        self.broken: set[str] = set()
        """Names whose start is refused."""
        self.ends: dict[str, Ended] = {}
        """How starts end before anything of the unit has run; ``"waits"``: not yet."""
        self.waiting: dict[str, asyncio.Future[Ended]] = {}
        self.on_state: Callable[[str, ActiveState], None] = lambda _name, _state: None
        self.on_reloaded: Callable[[], None] = lambda: None
        self.on_job: Callable[[str, Ended], None] = lambda _name, _ended: None

    async def stop_by_hand(self, name: str) -> None:
        """``systemctl stop``: a job of somebody else, whose end systemd tells after the unit's new state."""
        await self.stop(name)
        self.on_job(name, Ended("done"))

    def end(self, name: str, is_well: bool = True) -> None:
        """End the process of a unit with RemainAfterExit that is not restarted."""
        if is_well:
            self.exited.add(name)
        else:
            del self.active[name]
            self.failed.add(name)
        self.on_state(name, self._state(name))

    def _fails(self, text: str) -> bool:
        return any(word in text for word in self.failing)

    def _load(self, name: str) -> None:
        if name in self.in_memory:
            return
        if name not in self.paths:
            raise SystemdError(f"Unit {name} not found.", "org.freedesktop.systemd1.NoSuchUnit")
        self.in_memory[name] = self.paths[name].read_text(encoding="utf-8")

    def _list_guests(self, name: str) -> list[str]:
        """Return the replicas in the namespaces of this one: it ``Wants`` them, and they are ``PartOf`` it."""
        text = self.in_memory.get(name, "")
        return [one for one in self.paths if "[X-Flotilla]" in text and f"\nWants={one}\n" in text]

    async def start(self, name: str) -> asyncio.Future[Ended]:
        self.calls["start"] += 1
        future = self._start(name)
        for guest in self._list_guests(name):
            self._start(guest)
        return future

    def _start(self, name: str) -> asyncio.Future[Ended]:
        if name in self.broken:
            raise SystemdError(f"Unit {name} has a bad unit file setting.", "org.freedesktop.systemd1.BadUnitSetting")
        self._load(name)
        future: asyncio.Future[Ended] = asyncio.get_running_loop().create_future()
        if name in self.active:
            future.set_result(Ended("done"))
            return future
        if "\nConditionPathExists=!/\n" in self.in_memory[name]:
            future.set_result(Ended("condition"))
            return future
        self.starts[name] += 1
        self.failed.discard(name)
        if name in self.ends:
            if self.ends[name].result == "waits":
                self.waiting[name] = future
            else:
                future.set_result(self.ends[name])
            return future
        text = self.in_memory[name]
        if self._fails(text) or any(o.name == "ExecStart" and o.value == "/bin/false" for o in parse_unit(text)):
            self.failed.add(name)
            self.on_state(name, ActiveState("", "failed", "failed"))
            future.set_result(Ended("failed"))
            return future
        self.active[name] = text
        self.on_state(name, ActiveState("", "activating", "start"))
        if "\nType=oneshot\n" in text and "[X-Flotilla]" in text:  # a migration
            del self.active[name]
            self.on_state(name, ActiveState("", "inactive", "dead"))
        else:
            self.on_state(name, ActiveState("", "active", "running"))
        future.set_result(Ended("done"))
        return future

    async def stop(self, name: str, mode: str = "replace") -> None:
        self.calls["stop"] += 1
        if mode == "ignore-dependencies":
            self.held.pop(name, asyncio.Event()).set()
        elif name in self.held:
            await self.held[name].wait()
        for guest in (one for one in self._list_guests(name) if one in self.active):
            await self.stop_by_hand(guest)
        self.exited.discard(name)
        if name in self.slow:
            self.on_state(name, ActiveState("", "deactivating", "stop"))
            await self.let_stop.wait()
        if self.active.pop(name, None) is not None:
            self.stops.append(name)
            self.on_state(name, ActiveState("", "inactive", "dead"))

    async def reload(self) -> None:
        """As systemd does it: it loads all units anew and tells when it has; what runs, runs on."""
        self.calls["reload"] += 1
        for name in list(self.in_memory):
            if name in self.paths and self.paths[name].exists():
                self.in_memory[name] = self.paths[name].read_text(encoding="utf-8")
        self.on_reloaded()

    async def reload_unit(self, name: str) -> Ended:
        """``ExecReload=/bin/false`` says no; anything else runs with the file of now."""
        self.calls["reload_unit"] += 1
        text = self.in_memory[name]
        await self.let_reload.wait()
        if self._fails(text) or any(one.name == "ExecReload" and one.value == "/bin/false" for one in parse_unit(text)):
            self.statuses[name] = "/bin/false says no"
            return Ended("failed")
        self.active[name] = text
        return Ended("done")

    async def reload_failure(self, name: str) -> str:
        return "harmless"

    async def reload_or_restart(self, name: str) -> None:
        self.calls["reload_or_restart"] += 1

    async def is_loaded(self, name: str) -> bool:
        return name in self.in_memory

    def _state(self, name: str) -> ActiveState:
        with suppress(SystemdError):
            self._load(name)
        load = "bad-setting" if name in self.broken else "loaded" if name in self.in_memory else "not-found"
        if name in self.active:
            return ActiveState(load, "active", "exited" if name in self.exited else "running")
        if name in self.starting:
            return ActiveState(load, "activating", "start")
        if name in self.failed:
            return ActiveState(load, "failed", "failed")
        return ActiveState(load, "inactive", "dead")

    async def states(self, names: list[str]) -> dict[str, ActiveState]:
        self.calls["states"] += 1
        for name in names:  # systemd answers for all names or for none
            stem, _dot, suffix = name.rpartition(".")
            if not stem or stem.endswith("@") or suffix not in UNIT_TYPES:
                raise SystemdError(f"Unit name {name} is neither a valid invocation ID nor unit name.")
        return {name: self._state(name) for name in names}

    async def reason(self, name: str) -> str:
        return self.reasons.get(name, "")

    async def status(self, name: str) -> str:
        return self.statuses.get(name, "")

    async def link(self, paths: list[str]) -> None:
        self.calls["link"] += 1
        for path in map(Path, paths):
            if not path.is_file():
                raise SystemdError(f"{path} does not exist")
            self.paths[path.name] = path

    async def enable(self, paths: list[str]) -> None:
        self.calls["enable"] += 1
        self.enabled.update(Path(path).name for path in paths)

    async def disable(self, names: list[str]) -> None:
        self.calls["disable"] += 1
        for name in names:
            self.paths.pop(name, None)
            self.enabled.discard(name)

    async def kill(self, name: str) -> None:
        self.calls["kill"] += 1
        # a replica's container ends only with the commands of its stop
        if name not in self.held and self.active.pop(name, None) is not None:
            self.stops.append(name)
            self.on_state(name, ActiveState("", "failed", "failed"))

    async def reset_failed(self, name: str) -> None:
        self.failed.discard(name)
        if name not in self.active:
            self.in_memory.pop(name, None)


class Consenting(Etcd):
    """An etcd that agrees to every transaction, or refuses them."""

    agrees = True
    listing = RangeResult(2, ())

    async def prefix(self, prefix: str, keys_only: bool = False) -> RangeResult:
        return self.listing

    async def get(self, key: str) -> KV | None:
        return None

    async def txn(self, compares: Sequence[Json], success: Sequence[Json]) -> TxnResult:
        return TxnResult(self.agrees, 1, (), 0)


class Rig:
    """An agent whose etcd only gives permits: listings are handed to it."""

    def __init__(self, directory: Path) -> None:
        self.directory = directory
        self.systemd = FakeSystemd()
        self.build()

    def build(self) -> None:
        self.state_files = StateFiles(self.directory / "state")
        self.etcd = Consenting(["http://127.0.0.1:1"])
        self.agent = Agent(ME, self.etcd, Keys("/t/"), self.systemd, self.directory / "units", self.state_files, 0.2)
        self.agent.publisher.lease = Lease(self.etcd, 1, 60, now())
        self.systemd.on_state = self.agent.on_state
        self.systemd.on_reloaded = self.agent.on_reloaded
        self.systemd.on_job = self.agent.on_job
        self.agent.systemd_is_up(True)

    async def list(self, *assignments: Assignment, **raw: bytes) -> None:
        kvs = [KV(f"/t/assign/{ME}/{a.name}", encode_assignment(a).encode(), 1, 1) for a in assignments]
        kvs += [KV(f"/t/assign/{ME}/{name}", value, 1, 1) for name, value in raw.items()]
        self.agent.assignments.take_listing(RangeResult(1, tuple(kvs)))
        await self.rest()

    async def rest(self) -> None:
        for _ in range(200):
            await asyncio.sleep(0.005)
            if not self.agent._workers and self.agent._starts.keys() <= self.systemd.waiting.keys():
                return


def connect(endpoints: Endpoints, patience: float = 10.0, *user: str) -> Etcd:
    """Return a new client."""
    return RemoteEtcd(endpoints) if isinstance(endpoints, Server) else Etcd(endpoints, None, patience, *user)


class FakeMachine:
    """One machine with agent, presence and engine; ``crash`` is power loss, ``restart`` a new fleetd."""

    def __init__(
        self,
        letter: str,
        endpoints: Endpoints,
        directory: Path,
        ttl: int = 2,
        prefix: str = "/t/",
        users: dict[str, tuple[str, str]] | None = None,
        patience: float = 10.0,
    ) -> None:
        """``users``: name and password of the etcd users of machine, engine and api; None: nobody.

        ``patience``: seconds for an answer of etcd. Tests in which etcd hangs give fewer.
        """
        self.patience = patience
        self.users = users or {}
        self.id = letter * 32
        self.ip = f"192.0.2.{ord(letter)}"
        self.boot = f"boot-{letter}"
        self.endpoints = endpoints
        self.directory = directory
        self.ttl = ttl
        self.keys = Keys(prefix)
        self.systemd = FakeSystemd()
        self.metadata: dict[str, str] = {}
        self.tasks: list[asyncio.Task[None]] = []
        self.build()

    def build(self) -> None:
        self.etcd = connect(self.endpoints, self.patience, *self.users.get("machine", ()))
        self.etcd.probe = self.keys.leader
        state_files = self.state_files = StateFiles(self.directory / "state")
        self.cluster_guard = ClusterGuard(self.etcd, state_files, self.keys.prefix)
        self.registry = Registry(self._as("api"), self.keys)
        self.agent = Agent(self.id, self.etcd, self.keys, self.systemd, self.directory / "units", state_files, 1.0)
        self.systemd.on_state = self.agent.on_state
        self.systemd.on_reloaded = self.agent.on_reloaded
        self.systemd.on_job = self.agent.on_job
        self.leader = LeaderLoop(self._as("engine"), self.keys, self.id, self.ttl, state_files, grace=1.0)
        machine = Machine(self.id, self.ip, self.metadata, self.boot, version="test")
        self.presence = Presence(
            self.etcd, self.keys, machine, self.ttl, state_files, self.agent.on_lease, self.agent.mend
        )

    def _as(self, part: str) -> Etcd:
        return self.etcd.as_user(*self.users[part]) if part in self.users else self.etcd

    async def start(self) -> None:
        await self.agent.refresh()
        self.agent.systemd_is_up(True)
        jobs = (
            self.presence.run(),
            *self.agent.jobs(),
            self.leader.run(),
            self.cluster_guard.run(),
        )
        self.tasks = [asyncio.create_task(job) for job in jobs]

    async def crash(self) -> None:
        """fleetd is killed: nothing is said to anybody."""
        tasks = [*self.tasks, *self.agent._workers.values()]
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)
        self.tasks = []
        await self.etcd.close()

    async def die(self) -> None:
        """The machine loses power: units are gone, /run is empty."""
        await self.crash()
        self.systemd = FakeSystemd()
        for path in sorted(self.directory.rglob("*")):
            if path.is_file():
                path.unlink()
        self.boot += "+"

    async def restart(self) -> None:
        await self.crash()
        self.build()
        await self.start()

    async def boot_again(self) -> None:
        self.build()
        await self.start()

    async def stop(self) -> None:
        with suppress(EtcdError):
            await self.leader.resign()
        await self.crash()


async def put(machine: FakeMachine, name: str, text: str = SLEEP, desired: JobState = "launched") -> None:
    view = await machine.registry.unit_view(name)
    assert await machine.registry.put_unit(name, parse_unit(text), desired, view.unit if view else None)


def active(*machines: FakeMachine) -> list[str]:
    return sorted(name for machine in machines for name in machine.systemd.active)
