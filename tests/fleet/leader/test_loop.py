# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The engine alone: when it plans, how it ends, and machines that vanish all at once."""

import asyncio
import time
from collections import Counter
from pathlib import Path

import pytest
from fakes import SLEEP
from memory_etcd import MemoryEtcd, Server
from support.wait import wait_async
from world import A, B, C

from flotilla.common.unit.file import parse_unit
from flotilla.etcd import op_put, prefix_end
from flotilla.fleetd.api.registry import Registry
from flotilla.fleetd.cluster.cluster_guard import ClusterGuard, accept
from flotilla.fleetd.leader import loop as engines
from flotilla.fleetd.leader.loop import (
    PAUSE,
    PAUSE_MOST,
    RETURN_SECONDS,
    TAKEOVER_LEAST,
    boot_wait,
    next_pause,
    return_wait,
    takeover_limit,
)
from flotilla.runtime.state_files import StateFiles
from flotilla.store.keys import Keys
from flotilla.store.model import Machine, Target, encode_machine, encode_target


@pytest.mark.parametrize(
    ("known", "lost", "copies", "expected"),
    [
        (3, 0, 200, 0),
        (3, 1, 200, 0),
        (2, 1, 200, 0),  # half is not most
        (3, 2, 200, 134),
        (3, 2, 6, TAKEOVER_LEAST),
        (10, 5, 100, 0),
        (10, 6, 100, 20),
        (1, 1, 5, TAKEOVER_LEAST),
    ],
)
def test_the_takeover_limit(known: int, lost: int, copies: int, expected: int) -> None:
    assert takeover_limit(known, lost, copies) == expected


@pytest.mark.parametrize(
    ("booted", "missing", "expected"),
    [
        ([990.0, 980.0], 0.0, 40.0),  # power came back
        ([990.0, 980.0], 50.0, 40.0),
        ([990.0, 100.0], 0.0, 1.0),  # one was up before, or its lease from before the cut is about to end
        ([990.0, 100.0], 2.0, -1.0),
        ([100.0, 200.0], 0.0, 0.0),
        ([990.0, 0.0], 2.0, -1.0),  # one does not tell
        ([990.0, 9999.0], 2.0, -1.0),  # a clock that is wrong
        ([], 0.0, 0.0),
    ],
)
def test_machines_that_may_still_be_booting(booted: list[float], missing: float, expected: float) -> None:
    assert boot_wait(booted, 1000.0, missing) == expected


async def test_after_a_power_cut_units_wait_for_their_machine(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    server, keys = Server(), Keys("/t/")
    for machine in (Machine(machine, booted=int(time.time())) for machine in (A, B)):
        server.txn([], [op_put(keys.presence(machine.id), encode_machine(machine), server.grant(1000))], [])
    registry = Registry(MemoryEtcd(server), keys)  # type: ignore[arg-type]
    assert await registry.put_unit("u.service", parse_unit(SLEEP), "launched", None)
    server.txn([], [op_put(keys.target("u.service"), encode_target(Target(C)), 0)], [])
    engine = lonely_engine(server, tmp_path)
    assert await engine._campaign()
    await engine._begin()
    await engine._apply(engine._plan())
    target = engine.records.targets["u.service"]
    assert (target.machine, target.reason[:9]) == (C, "waits for")
    monkeypatch.setattr(engines, "BOOT_SECONDS", 0.0)
    await engine._apply(engine._plan())
    assert engine.records.targets["u.service"].machine in (A, B)


def test_a_stream_of_changes_is_planned_in_larger_and_larger_parts() -> None:
    pauses = [PAUSE]
    while len(pauses) < 6:
        pauses.append(next_pause(pauses[-1], left=0.01))
    assert pauses[1] == 2 * PAUSE
    assert pauses[-1] == PAUSE_MOST
    assert next_pause(PAUSE_MOST, left=-0.01) == PAUSE


async def test_machines_whose_leases_end_one_after_the_other_are_lost_together(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """When the second is lost, the first one's units have left it, and it counts all the same."""
    server, keys = Server(), Keys("/t/")
    monkeypatch.setattr(engines, "now", lambda: server.clock)
    for machine in (A, B, C):
        server.txn([], [op_put(keys.presence(machine), encode_machine(Machine(machine)), server.grant(1000))], [])
    registry = Registry(MemoryEtcd(server), keys)  # type: ignore[arg-type]
    for number in range(60):
        assert await registry.put_unit(f"u{number:02d}.service", parse_unit(SLEEP), "launched", None)
    engine = engines.LeaderLoop(MemoryEtcd(server), keys, "e", 1000, StateFiles(tmp_path), 5)  # type: ignore[arg-type]
    assert await engine._campaign()
    heard = await engine._begin()

    async def decide() -> dict[str, int]:
        nonlocal heard
        for event in server.events(keys.prefix, heard + 1):
            engine._enter(event)
        heard = server.revision
        await engine._apply(engine._plan())
        listing = server.select("/t/assign/", prefix_end("/t/assign/"))
        return Counter(keys.split(kv.key)[1] for kv in listing)

    assert await decide() == {A: 20, B: 20, C: 20}
    server.revoke(server.keys[keys.presence(A)].lease)
    assert await decide() == {B: 30, C: 30}
    server.tick(2)
    server.revoke(server.keys[keys.presence(B)].lease)
    assert await decide() == {B: 20, C: takeover_limit(3, 2, 60)}
    server.tick(engines.TAKEOVER_SECONDS)
    assert await decide() == {C: 60}


def lonely_engine(server: Server, tmp_path: Path) -> engines.LeaderLoop:
    return engines.LeaderLoop(MemoryEtcd(server), Keys("/t/"), "e", 1000, StateFiles(tmp_path), 5)  # type: ignore[arg-type]


async def test_a_unit_without_a_place_is_on_no_lost_machine(tmp_path: Path) -> None:
    engine = lonely_engine(Server(), tmp_path)
    engine.records.targets["u.service"] = Target("", "no machine fits")
    engine._note_lost(0.0)
    assert engine._lost == {}


async def test_an_engine_ends_although_a_machine_goes_in_that_moment(tmp_path: Path) -> None:
    """``wait_for`` of Python 3.11 would swallow the cancellation, and fleetd would never end."""
    engine = lonely_engine(Server(), tmp_path)
    deciding = asyncio.create_task(engine._decide())
    engine._changed.set()
    await asyncio.sleep(0.01)  # it waits now for more that is to be planned together
    engine._replan_now.set()
    await asyncio.sleep(0)  # what waits is done, and nobody has been told
    deciding.cancel()
    done, _pending = await asyncio.wait({deciding}, timeout=5)
    assert done


async def test_an_engine_that_has_resigned_does_not_lead_again(tmp_path: Path) -> None:
    server = Server()
    engine = lonely_engine(server, tmp_path)
    running = asyncio.create_task(engine.run())
    await wait_async("the engine leads", 5, lambda: engine.leading)
    await engine.resign()
    async with asyncio.timeout(5):
        await running
    assert engine.keys.leader not in server.keys
    assert not engine.leading


async def test_leadership_that_comes_after_the_resignation_is_given_back(tmp_path: Path) -> None:
    server = Server()
    engine = lonely_engine(server, tmp_path)
    assert await engine._campaign()
    lease = server.keys[engine.keys.leader].lease
    await engine.resign()
    assert lease not in server.leases
    assert engine.keys.leader not in server.keys


async def test_who_follows_another_registry_leads_when_others_had_time_to_come(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(engines, "HOLD_SECONDS", 0.5)
    server, state_files = Server(), StateFiles(tmp_path / "accepted")
    engine = lonely_engine(server, tmp_path)
    guard = ClusterGuard(engine.etcd, state_files, engine.keys.prefix, accepted=engine.hold)
    accept(state_files)
    reading = asyncio.create_task(guard.run())
    await asyncio.sleep(0)
    assert not state_files.read("accept")
    begun = time.monotonic()
    assert await engine._campaign()
    assert time.monotonic() - begun > 0.4
    await engine.resign()
    reading.cancel()


def test_lost_machines_are_waited_for_when_the_engines_own_was_lost_with_them() -> None:
    assert return_wait(steady=3600, missing=0) == 0, "a machine has died"
    assert return_wait(steady=0, missing=0) == RETURN_SECONDS
    assert return_wait(steady=4, missing=3) == RETURN_SECONDS - 3, "its own was back first"
    assert return_wait(steady=0, missing=RETURN_SECONDS) == 0, "its own never registers"
