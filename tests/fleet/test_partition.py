# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A machine that is cut off from etcd: what it keeps running, what it stops, and what is left after healing."""

import asyncio
import time
from collections.abc import AsyncIterator
from pathlib import Path
from unittest.mock import AsyncMock

import pytest
from fakes import FakeMachine
from proxy import Proxy
from support.etcd import EtcdProcess
from support.wait import wait_async

from flotilla.common.unit.file import parse_unit
from flotilla.fleetd.leader import alarms, notifier
from flotilla.runtime.tasks import cancel_and_wait

TTL = 2
SLEEP = "[Service]\nExecStart=/bin/sleep infinity\n"


class Pair:
    """Machine a sees etcd through a proxy, b directly; b leads."""

    def __init__(self, a: FakeMachine, b: FakeMachine, proxy: Proxy) -> None:
        self.a, self.b, self.proxy = a, b, proxy

    async def put(self, name: str, text: str) -> None:
        view = await self.b.registry.unit_view(name)
        assert await self.b.registry.put_unit(name, parse_unit(text), "launched", view.unit if view else None)


@pytest.fixture
async def pair(etcd_url: str, tmp_path: Path) -> AsyncIterator[Pair]:
    proxy = Proxy(etcd_url)
    await proxy.start()
    prefix = f"/{tmp_path.name}/"
    b = FakeMachine("b", [etcd_url], tmp_path / "b", ttl=TTL, prefix=prefix)
    await b.start()
    made = Pair(FakeMachine("a", [proxy.url], tmp_path / "a", ttl=TTL, prefix=prefix, patience=1), b, proxy)
    await wait_async("b leads", 15, lambda: b.leader.leading)
    await made.a.start()
    await wait_async("a is present", 15, lambda: made.a.presence.lease is not None)
    yield made
    proxy.heal()
    await made.a.stop()
    await b.stop()
    await proxy.stop()


async def on_a(pair: Pair, name: str, extra: str = "") -> None:
    """Start a unit on machine a that may run on b too."""
    for machine in (pair.a, pair.b):
        await pair.b.registry.patch_metadata([(machine.id, "first", "yes" if machine is pair.a else "")])
    await pair.put(name, f"{SLEEP}[X-Fleet]\nMachineMetadata=first=yes\n{extra}")
    await wait_async(f"{name} runs on a", 15, lambda: name in pair.a.systemd.active)
    await pair.b.registry.patch_metadata([(pair.b.id, "first", "yes")])


async def test_a_leader_sends_no_heartbeat_while_etcd_is_silent(pair: Pair, monkeypatch: pytest.MonkeyPatch) -> None:
    send, a = AsyncMock(return_value=""), pair.a
    monkeypatch.setattr(alarms, "send_heartbeat", send)
    monkeypatch.setattr(alarms, "HEARTBEAT_SECONDS", 0.0)
    monkeypatch.setattr(notifier, "LOOK_SECONDS", 0.05)
    await pair.b.leader.resign()
    sender = alarms.Sender("", "a", a.state_files, is_member=False)
    own = notifier.Notifier(a.leader, a.presence, AsyncMock(), a.directory / "motd", sender, heartbeat="url")
    tasks = [asyncio.create_task(job) for job in (own.run(), own.beat())]
    try:
        await wait_async("a heartbeat", 15, lambda: send.called)
        pair.proxy.cut()
        await asyncio.sleep(TTL + 0.2)
        send.reset_mock()
        await asyncio.sleep(0.5)
        assert not send.called
        pair.proxy.heal()
        await wait_async("the next heartbeat", 30, lambda: send.called)
    finally:
        await cancel_and_wait(*tasks)


async def test_a_run_unit_goes_on_and_after_healing_there_is_one(pair: Pair) -> None:
    await on_a(pair, "u.service")
    pair.proxy.cut()
    await wait_async("moved to b", TTL + 3, lambda: "u.service" in pair.b.systemd.active)
    assert "u.service" in pair.a.systemd.active, "a unit that may run twice was stopped"
    pair.proxy.heal()
    await wait_async("the old copy is stopped", 20, lambda: "u.service" not in pair.a.systemd.active)
    assert "u.service" in pair.b.systemd.active
    assert pair.b.systemd.starts["u.service"] == 1


@pytest.mark.parametrize("meanwhile", ["nothing", "drained", "written again"])
async def test_a_stop_unit_never_runs_on_both(pair: Pair, meanwhile: str) -> None:
    """Whatever its owner does about it while the machine is cut off, and though the unit does not stop by itself."""
    await on_a(pair, "u.service", "OnPartition=stop\n")
    pair.a.agent.stops.grace = pair.b.leader.grace = 4
    pair.a.systemd.slow.add("u.service")
    pair.a.systemd.let_stop.clear()
    both = 0
    pair.proxy.cut()
    if meanwhile == "drained":
        await pair.b.registry.set_drain(pair.a.id, True)
    elif meanwhile == "written again":
        await pair.b.registry.delete_unit("u.service")
        await asyncio.sleep(0.3)
        await pair.put("u.service", f"{SLEEP}[X-Fleet]\nOnPartition=stop\n")
    end = time.monotonic() + TTL * 4 + 5
    while "u.service" not in pair.b.systemd.active:
        assert time.monotonic() < end, "never moved"
        await asyncio.sleep(0.005)
        both += "u.service" in pair.a.systemd.active and "u.service" in pair.b.systemd.active
    both += "u.service" in pair.a.systemd.active
    assert both == 0
    pair.a.systemd.let_stop.set()
    pair.proxy.heal()
    await wait_async("a is back", 20, lambda: pair.a.presence.lease is not None and not pair.a.agent.fence.is_up)
    await asyncio.sleep(0.5)
    assert pair.a.systemd.starts["u.service"] == 1
    assert "u.service" in pair.b.systemd.active


async def test_a_short_cut_moves_and_stops_nothing(pair: Pair) -> None:
    await on_a(pair, "u.service")
    await on_a(pair, "s.service", "OnPartition=stop\n")
    for _ in range(4):
        pair.proxy.cut()
        await asyncio.sleep(TTL / 4)
        pair.proxy.heal()
        await asyncio.sleep(TTL / 2)
    assert not pair.a.systemd.stops
    assert not pair.b.systemd.active


async def test_with_etcd_gone_for_all_nothing_happens_and_nothing_is_forgotten(
    tmp_path: Path, etcd_process: EtcdProcess
) -> None:
    gone = EtcdProcess(etcd_process.program, tmp_path / "own")
    gone.start()
    machines = [FakeMachine(letter, [gone.url], tmp_path / letter, ttl=TTL) for letter in "ab"]
    try:
        for machine in machines:
            await machine.start()
        pair = Pair(machines[0], machines[1], Proxy(gone.url))
        await wait_async("present", 15, lambda: all(m.presence.lease for m in machines))
        for number in range(4):
            await pair.put(f"u{number}.service", SLEEP)
        await wait_async("running", 15, lambda: sum(len(m.systemd.active) for m in machines) == 4)
        before = [dict(m.systemd.active) for m in machines]
        gone.kill()
        await asyncio.sleep(TTL * 2)
        assert [m.systemd.active for m in machines] == before
        gone.start()
        await asyncio.sleep(TTL * 2)
        await pair.put("new.service", SLEEP)
        await wait_async("new unit", 20, lambda: any("new.service" in m.systemd.active for m in machines))
        for machine, held in zip(machines, before, strict=True):
            assert held.items() <= machine.systemd.active.items()
            assert not machine.systemd.stops
            assert all(count == 1 for count in machine.systemd.starts.values())
    finally:
        for machine in machines:
            await machine.stop()
        gone.stop()
