# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Unit files of every size that the API takes, on a real etcd, which has a limit of its own for a request."""

import json
from collections.abc import AsyncIterator, Iterator
from pathlib import Path

import pytest
from fakes import FakeMachine, active
from support.etcd import EtcdProcess, running_etcd
from support.wait import wait_async

from flotilla.common.unit.option import UnitOption
from flotilla.etcd import MAX_TXN_BYTES, MAX_TXN_OPS, op_put
from flotilla.fleetd.api.handlers import BODY_MAX
from flotilla.fleetd.leader.records import ClusterRecords
from flotilla.fleetd.leader.scheduler_input import Change
from flotilla.fleetd.leader.transactions import Write, batches, writes_of
from flotilla.store.keys import Keys
from flotilla.store.model import Assignment, Target, Unit, encode_unit

LINE = UnitOption("Service", "Environment", "X" * 1000)


def sized(size: int) -> tuple[UnitOption, ...]:
    """Options that take about so many bytes in etcd."""
    return (UnitOption("Service", "ExecStart", "/bin/sleep 1"), *[LINE] * (size // 1027))


@pytest.fixture
def own_etcd(tmp_path: Path) -> Iterator[EtcdProcess]:
    yield from running_etcd(tmp_path / "etcd")


@pytest.fixture
async def machine(own_etcd: EtcdProcess, tmp_path: Path) -> AsyncIterator[FakeMachine]:
    made = FakeMachine("a", [own_etcd.url], tmp_path / "a", ttl=10)
    yield made
    await made.stop()


async def store(machine: FakeMachine, *units: Unit) -> None:
    for unit in units:
        await machine.etcd.txn([], [op_put(machine.keys.unit(unit.name), encode_unit(unit))])


async def test_units_that_are_too_large_together_are_placed_all_the_same(machine: FakeMachine) -> None:
    """As when a full machine is lost: all that was there is to be placed at once."""
    await store(machine, *(Unit(f"u{number}.service", sized(40_000), "launched") for number in range(50)))
    await store(machine, Unit("tiny.service", sized(0), "launched"))
    await machine.registry.set_drain(machine.id, True)
    await machine.start()
    await wait_async("a machine at work", 15, lambda: machine.leader.leading and not machine.agent.fence.is_up)
    await machine.registry.set_drain(machine.id, False)
    await wait_async("51 units running", 15, lambda: len(active(machine)) == 51)


async def test_the_largest_unit_that_the_api_takes_can_be_started_stopped_and_destroyed(machine: FakeMachine) -> None:
    options = sized(BODY_MAX - 50_000)
    body = {"desiredState": "launched", "options": [option._asdict() for option in options]}
    assert BODY_MAX * 0.97 < len(json.dumps(body, separators=(",", ":"))) <= BODY_MAX
    await machine.start()
    for name in ("x.service", "y.service"):
        assert await machine.registry.put_unit(name, options, "launched", None)
    await wait_async("running", 15, lambda: len(active(machine)) == 2)
    for name in ("x.service", "y.service"):
        view = await machine.registry.unit_view(name)
        assert view is not None
        assert await machine.registry.put_unit(name, None, "loaded", view.unit)
    await wait_async("stopped", 15, lambda: not active(machine))
    await machine.registry.delete_unit("x.service")
    await wait_async("removed", 15, lambda: list(machine.agent.local) == ["y.service"])


async def test_a_unit_that_etcd_refuses_holds_up_no_other_and_says_why(
    machine: FakeMachine, own_etcd: EtcdProcess
) -> None:
    small = Unit("small.service", sized(0), "launched")
    await store(machine, Unit("a-large.service", sized(200_000), "launched"), small)
    own_etcd.stop()
    own_etcd.flags = ("--max-request-bytes", "100000")
    own_etcd.start()
    await machine.start()
    await wait_async("the small one running", 15, lambda: active(machine) == ["small.service"])
    view = await machine.registry.unit_view("a-large.service")
    assert view is not None
    assert "request is too large" in view.target.reason
    assert await machine.registry.put_unit("a-large.service", sized(0), "launched", view.unit)
    await wait_async("running since it is smaller", 15, lambda: len(active(machine)) == 2)


@pytest.mark.parametrize("size", [10, 12_000, 300_000])
def test_a_global_unit_reaches_many_machines_in_transactions_that_etcd_takes(size: int) -> None:
    copy = Assignment("g.service", sized(size), "launched")
    machines = [f"{number:032x}" for number in range(150)]
    gone = tuple(f"{number:032x}" for number in range(1000, 1150))
    change = Change(
        "g.service", Target("", "why"), assign=tuple((machine, copy) for machine in machines), unassign=gone
    )
    image, most = ClusterRecords(Keys()), MAX_TXN_OPS - 1
    writes = writes_of(change, image)
    for batch in batches(writes):
        assert sum(write.size for write in batch) <= MAX_TXN_BYTES or len(batch[0].operations) == 1
        assert max(sum(len(write.compares) for write in batch), sum(len(w.operations) for w in batch)) <= most
    assert [machine for write in writes for machine, _copy in write.change.assign] == machines
    assert tuple(machine for write in writes for machine in write.change.unassign) == gone
    assert writes[-1].change.target == change.target


def test_small_writes_share_transactions() -> None:
    image = ClusterRecords(Keys())
    writes: list[Write] = []
    for number in range(100):
        copy = Assignment(f"u{number}.service", sized(10), "launched")
        writes += writes_of(Change(copy.name, Target("a"), assign=(("a", copy),)), image)
    assert len(batches(writes)) == 3
