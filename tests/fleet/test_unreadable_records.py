# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Garbage in etcd: affected units are left alone, and the component that owns the record rewrites it."""

import asyncio
import json

import pytest
from fakes import FakeMachine, active, put
from support.wait import wait_async

from flotilla.etcd import op_delete, op_put
from flotilla.store.model import RecordError

GARBAGE = "\x00\x01not a record{"


async def write(machine: FakeMachine, key: str) -> None:
    await machine.etcd.txn([], [op_put(key, GARBAGE)])


async def test_a_garbled_presence_moves_nothing_and_is_mended(pair: list[FakeMachine]) -> None:
    for number in range(4):
        await put(pair[0], f"u{number}.service")
    await wait_async("running", 15, lambda: len(active(*pair)) == 4)
    for machine in pair:
        await write(machine, machine.keys.presence(machine.id))
    etcd = pair[0].etcd

    async def mended() -> bool:
        found = [await etcd.get(m.keys.presence(m.id)) for m in pair]
        return all(kv is not None and kv.lease and b"nonce" in kv.value for kv in found)

    await wait_async("both presences are written again", 15, mended, 0.1)
    for machine in pair:
        assert not machine.systemd.stops
        assert all(count == 1 for count in machine.systemd.starts.values())


async def test_a_removed_presence_and_removed_states_come_back(pair: list[FakeMachine]) -> None:
    await put(pair[0], "u.service")
    await wait_async("running", 15, lambda: active(*pair) == ["u.service"])
    place = next(m for m in pair if m.systemd.active)
    await wait_async("its state", 15, lambda: place.registry.states(unit="u.service"))
    await write(place, place.keys.state(place.id, "u.service"))

    async def is_active() -> bool:
        return (await pair[0].registry.states(unit="u.service"))[0].active == "active"

    await wait_async("the state is written again", 15, is_active, 0.05)
    assert place.systemd.starts["u.service"] == 1
    assert not place.systemd.stops


async def test_a_garbled_leader_is_written_over(pair: list[FakeMachine]) -> None:
    await wait_async("a leader", 15, lambda: any(m.leader.leading for m in pair))
    await write(pair[0], pair[0].keys.leader)
    await put(pair[0], "u.service")
    await wait_async("somebody leads again", 15, lambda: active(*pair) == ["u.service"])


async def test_a_garbled_unit_stays_and_the_api_says_so(pair: list[FakeMachine]) -> None:
    for name in ("u.service", "v.service"):
        await put(pair[0], name)
    await wait_async("running", 15, lambda: active(*pair) == ["u.service", "v.service"])
    keys, registry = pair[0].keys, pair[0].registry
    await write(pair[0], keys.unit("u.service"))
    await put(pair[0], "w.service")
    await wait_async("others are served", 15, lambda: "w.service" in active(*pair))
    with pytest.raises(RecordError, match="destroyed and submitted again"):
        await registry.unit_view("u.service")
    assert [view.unit.name for view in await registry.unit_views()] == ["v.service", "w.service"]
    assert "u.service" in active(*pair)
    assert await registry.delete_unit("u.service") == ""
    await wait_async("destroyed", 15, lambda: "u.service" not in active(*pair))


async def test_a_garbled_target_and_assignment_change_nothing(pair: list[FakeMachine]) -> None:
    await put(pair[0], "u.service")
    await wait_async("running", 15, lambda: active(*pair) == ["u.service"])
    place = next(m for m in pair if m.systemd.active)
    await write(place, place.keys.target("u.service"))
    await write(place, place.keys.assign(place.id, "u.service"))
    await asyncio.sleep(1)
    assert place.systemd.starts["u.service"] == 1
    assert not place.systemd.stops
    await place.restart()
    await asyncio.sleep(1)
    assert not place.systemd.stops
    (state,) = await place.registry.states(unit="u.service")
    assert "not usable" in state.error
    assert state.active == "active"
    # The operator mends the one and removes the other, which the engine then writes anew.
    options = [["Service", "ExecStart", "/bin/sleep infinity"]]
    good = json.dumps({"desired": "launched", "options": options})
    await place.etcd.txn([], [op_put(place.keys.assign(place.id, "u.service"), good)])
    await place.etcd.txn([], [op_delete(place.keys.target("u.service"))])

    async def has_target() -> bool:
        view = await place.registry.unit_view("u.service")
        return view is not None and view.target.machine == place.id

    await wait_async("the target is written again", 15, has_target)
    assert not place.systemd.stops
    assert active(*pair) == ["u.service"]


async def test_a_unit_that_cannot_be_installed_tells_why(pair: list[FakeMachine]) -> None:
    for machine in pair:
        (machine.directory / "units" / "u.service").mkdir()
        await machine.restart()
    await put(pair[0], "u.service")
    states = await wait_async("its state", 15, lambda: pair[0].registry.states(unit="u.service"))
    assert [(state.load, state.active, state.job) for state in states] == [("error", "failed", "inactive")]
    assert "u.service" in states[0].error
    await pair[0].registry.delete_unit("u.service")

    async def is_gone() -> bool:
        return not await pair[0].registry.states(unit="u.service")

    await wait_async("its state is removed", 15, is_gone)
