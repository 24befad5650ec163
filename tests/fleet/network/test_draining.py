# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""For how long a replica is drained, by the reports of machines in etcd."""

import asyncio
from collections.abc import AsyncIterator
from dataclasses import replace
from pathlib import Path

import pytest
from network_views import SETTINGS, view
from support.wait import wait_async

from flotilla import etcd as e
from flotilla.common.config import Config
from flotilla.common.network import READY, STARTING, STOPPING, ApplicationNetwork, DrainReport, Endpoint, NetworkService
from flotilla.runtime.tasks import cancel_and_wait
from flotilla.store.model import Target, Unit, encode_record, encode_target, encode_unit
from flotilla.supervisor import draining, host
from flotilla.supervisor.containers import Containers
from flotilla.supervisor.engine import Engine
from flotilla.supervisor.guests import Guests
from flotilla.supervisor.inspection import JOINS_LABEL, Inspection
from flotilla.supervisor.network import leases, proxy
from flotilla.supervisor.network.awaited import AwaitedReplicas
from flotilla.supervisor.network.registry import Registry
from flotilla.supervisor.network.view import View

LEASE = leases.Lease("10.68.0.2", "web", "web@1.service", container="c1", pid=7, up=True)
BUSY, IDLE, EARLIER = DrainReport(busy=(LEASE.run,)), DrainReport(idle=(LEASE.run,)), DrainReport(idle=("c1/6",))
SERVICE = NetworkService("web", 256, announce=(80, 81))
SECONDS = 30


@pytest.mark.parametrize(
    ("of_b", "changes", "limit"),
    [
        (IDLE, {}, 0),
        (BUSY, {}, 30),
        (BUSY, {"applications": {"shop": ApplicationNetwork((NetworkService("web", 256, drain_timeout=7),))}}, 7),
        (EARLIER, {}, draining.SILENCE_SECONDS),
        (BUSY, {"present": frozenset("ac")}, 0),
        (BUSY, {"cut_off": frozenset("b")}, 0),
        (BUSY, {"cut_off": frozenset("a")}, 0),
    ],
)
def test_the_limit_follows_the_machines_that_can_send_requests(
    of_b: DrainReport, changes: dict[str, object], limit: float
) -> None:
    assert draining.find_limit(replace(view(), **changes), {"a": IDLE, "b": of_b, "c": IDLE}, LEASE) == limit


def test_a_replica_in_its_machines_network_is_known_by_its_ports() -> None:
    seen = view(applications={"shop": ApplicationNetwork((NetworkService("web", 256, announce=(80,)),))})
    own = Endpoint("10.68.0.1", "web")
    assert [draining.is_busy(seen, own, {f"10.68.0.1:{port}"}) for port in (80, 81)] == [True, False]


class Machine:
    """The machine "a" with one replica. ``busy`` are the servers at which its proxy has requests."""

    def __init__(self, url: str, folder: Path) -> None:
        config = Config(etcd_servers=(url,), etcd_key_prefix=f"/{folder.name}/")
        self.registry, self.busy = Registry(lambda: config, "a", lambda: None, lambda _name: None), set[str]()
        self.engine = Engine()
        self.containers = Containers(SETTINGS, self.engine, folder, lambda: self.drains.note_change(), lambda: None)
        self.containers.leases[LEASE.key] = LEASE
        awaited = AwaitedReplicas(self.registry, "a", folder / "awaited", lambda: None)
        steps = draining.Steps(self.view, lambda: asyncio.sleep(0), ())
        self.awaited, self.guests = awaited, Guests(self.containers, self.view, lambda: None)
        self.drains: draining.Drains = draining.Drains(self.registry, self.containers, awaited, self.guests, steps)

    def view(self) -> View:
        own = leases.endpoints(self.containers.leases.values(), "")
        known = view(*own, present=frozenset("ab"), applications={"shop": ApplicationNetwork((SERVICE,))})
        return self.guests.delay(known, self.awaited.own)

    async def list_busy(self) -> set[str]:
        return self.busy

    async def report_for_b(self, report: DrainReport) -> None:
        await self.registry.etcd().txn([], [e.op_put(self.registry.keys.requests("b"), encode_record(report))])

    async def await_own_report(self, report: DrainReport | None) -> None:
        await wait_async("its report", SECONDS, lambda: self.registry.list_reports().get("a") == report)


@pytest.fixture
async def machine(etcd_url: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> AsyncIterator[Machine]:
    made = Machine(etcd_url, tmp_path)
    monkeypatch.setattr(proxy, "list_busy_servers", made.list_busy)
    monkeypatch.setattr(draining, "SILENCE_SECONDS", 600)
    tasks = [asyncio.create_task(work) for work in (made.registry.run(), made.drains.job.run(), made.guests.job.run())]
    await wait_async("it follows etcd", SECONDS, made.registry.is_current.is_set)
    yield made
    await cancel_and_wait(*tasks)
    await made.registry.etcd().close()
    await made.engine.close()


async def test_a_replica_stops_once_all_machines_report_it_as_idle(machine: Machine) -> None:
    machine.busy = {f"{LEASE.key}:80"}
    leaving = asyncio.create_task(machine.drains.leave("c1"))
    await machine.await_own_report(BUSY)
    machine.busy = set()
    await machine.await_own_report(IDLE)
    assert not (await asyncio.wait([leaving], timeout=0.1))[0]
    await machine.report_for_b(IDLE)
    await asyncio.wait_for(leaving, SECONDS / 2)
    machine.containers.leases[LEASE.key] = replace(LEASE, pid=0, pending=True)
    machine.drains.note_change()
    await machine.await_own_report(None)


@pytest.mark.parametrize("is_early", [False, True])
async def test_a_fence_ends_the_draining_and_no_later_one(machine: Machine, is_early: bool) -> None:
    await machine.report_for_b(BUSY)
    leaving = asyncio.create_task(machine.drains.leave("c1"))
    if not is_early:
        await machine.await_own_report(IDLE)
    machine.drains.fence(LEASE.unit)
    await asyncio.wait_for(leaving, SECONDS / 2)
    machine.containers.leases[LEASE.key] = replace(LEASE, pid=8)
    with pytest.raises(TimeoutError):
        await asyncio.wait_for(machine.drains.leave("c1"), 0.2)


async def test_an_unhealthy_replica_is_not_drained(machine: Machine) -> None:
    await machine.report_for_b(BUSY)
    machine.containers.leases[LEASE.key] = replace(LEASE, unhealthy=True)
    await asyncio.wait_for(machine.drains.leave("c1"), SECONDS / 2)


GUEST = leases.Lease("none/1", "app", "app@1.service", container="c2", pid=8, up=True)


def open_ports(*ports: int) -> None:
    """Have sockets listen in the network of LEASE; the inode of each is its port."""
    rows = (f"0: 00000000:{port:04X} 00000000:0000 0A 0:0 0:0 0 0 0 {port}\n" for port in ports)
    (host.PROCESSES / f"{LEASE.pid}/net/tcp").write_text("".join(rows))


async def add_guest(machine: Machine, port: int, state: str) -> None:
    """Add a container that has opened this port in the network of LEASE, and whose unit is to be in this state."""
    for folder in (f"{LEASE.pid}/net", f"{GUEST.pid}/fd"):
        (host.PROCESSES / folder).mkdir(parents=True)
    (host.PROCESSES / f"{GUEST.pid}/cgroup").write_text(GUEST.container)
    (host.PROCESSES / f"{GUEST.pid}/fd/3").symlink_to(f"socket:[{port}]")
    open_ports(80, 81, 9100)
    machine.containers.leases[GUEST.key] = GUEST
    machine.containers.known["c2"] = Inspection("c2", "app-1", {JOINS_LABEL: LEASE.container}, GUEST.pid)
    keys = machine.registry.keys
    for unit, desired in ((LEASE.unit, "launched"), (GUEST.unit, state)):
        records = {keys.unit(unit): encode_unit(Unit(unit, (), desired)), keys.target(unit): encode_target(Target("a"))}
        await machine.registry.etcd().txn([], [e.op_put(*pair) for pair in records.items()])


@pytest.mark.parametrize(("state", "awaited"), [("launched", (80, 81)), ("loaded", (81,))])
async def test_a_network_is_drained_for_the_guest_that_listens_and_awaited_until_its_ports_are_open(
    machine: Machine, state: str, awaited: tuple[int, ...], tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(host, "PROCESSES", tmp_path / "proc")
    await add_guest(machine, 80, state)
    machine.busy = {f"{LEASE.key}:80"}
    leaving = asyncio.create_task(machine.drains.leave("c2"))
    await machine.await_own_report(DrainReport(busy=(GUEST.run,)))
    assert machine.view().local[LEASE.key].state == STOPPING
    assert [(one.unit, one.ports) for one in machine.awaited.own] == [(LEASE.unit, awaited)]
    machine.busy = set()
    await machine.report_for_b(DrainReport(idle=(GUEST.run,)))
    await asyncio.wait_for(leaving, SECONDS / 2)
    open_ports()
    del machine.containers.leases[GUEST.key]
    for _look in range(3):
        assert machine.view().local[LEASE.key].state == STARTING
        await asyncio.sleep(0.1)
    open_ports(*awaited)
    await wait_async("it is up again", SECONDS, lambda: machine.view().local[LEASE.key].state == READY)


async def test_a_guest_to_which_no_route_leads_stops_at_once(
    machine: Machine, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(host, "PROCESSES", tmp_path / "proc")
    await add_guest(machine, 9100, "launched")
    await asyncio.wait_for(machine.drains.leave("c2"), SECONDS / 2)
    assert (machine.view().local[LEASE.key].state, machine.awaited.own) == (READY, ())
