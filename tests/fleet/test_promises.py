# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A unit with a standby runs on without etcd for as long as the standby's machine promises: whole fleetds in memory."""

import asyncio
import time
from collections.abc import AsyncIterator
from dataclasses import replace
from pathlib import Path

import pytest
from fakes import SLEEP, FakeMachine, put
from proxy import Proxy
from support.wait import wait_async

from flotilla.common.network import Peer
from flotilla.etcd import op_delete, op_put
from flotilla.fleetd.agent.promises import LOOK_SECONDS, Giver, Holder
from flotilla.fleetd.cluster.promise_rule import KEPT_SECONDS, PROMISE_SECONDS, RETURN_SECONDS
from flotilla.fleetd.cluster.remote_exec import Executor
from flotilla.fleetd.data.users import RefusedError
from flotilla.fleetd.data.work import Worker, WorkError
from flotilla.fleetd.protection.restore_plan import Copy, plan_restore
from flotilla.messages.protection import OperationRequest, RestorePlan, SavedVolume
from flotilla.messages.volumes import BACKUP, StoredSnapshot, Volume
from flotilla.runtime.tasks import cancel_and_wait
from flotilla.spec.deployment import Deployment
from flotilla.store.model import encode_record

TTL, GRACE = 5, 10
DB, SINGLE = "db.service", "single.service"
FENCED = f"{SLEEP}[X-Flotilla]\nGroup=shop\n[X-Fleet]\nOnPartition=stop\nMachineMetadata=first=yes\n"
#: From a cut to the start elsewhere, without any promise.
FAILOVER = TTL + GRACE + 1


class Node(FakeMachine):
    """A machine that is wired as in fleetd, and sees etcd through a proxy of its own."""

    def __init__(self, letter: str, proxy: Proxy, folder: Path, reachable: dict[str, Node]) -> None:
        self.proxy, self.reachable = proxy, reachable
        super().__init__(letter, [proxy.url], folder / letter, ttl=TTL, prefix=f"/{folder.name}/", patience=1)
        self.peer = Peer(letter, f"10.0.{ord(letter)}.0/24", self.ip, 1)
        reachable[self.peer.gateway] = self

    def build(self) -> None:
        super().build()
        self.agent.stops.grace = self.leader.grace = GRACE
        self.holder = Holder(self.agent, self.state_files, "certificate", TTL, self.ask)
        self.giver, self.executor = Giver(self.agent, self.state_files, TTL), Executor(self.etcd, self.keys, self.id)
        self.executor.read_promise, self.leader.promises.ask = self.giver.count_left, self.registry.ask
        self.presence.list_running = self.agent.fence.list_spared

    async def ask(self, contact, applications) -> list[str]:
        if not (other := self.reachable.get(contact.address)) or not other.tasks:
            raise OSError("no connection")
        return other.giver.promise(self.id, applications)

    async def start(self) -> None:
        await super().start()
        jobs = self.holder.follow_standbys(), self.holder.keep_asking(), self.giver.follow_askers(), self.executor.run()
        self.tasks += map(asyncio.create_task, jobs)

    def runs(self, unit: str = DB) -> bool:
        return unit in self.systemd.active


class Trio:
    """``home`` runs the database, ``standby`` has its copy, and ``third`` leads. The database may run on any."""

    def __init__(self, nodes: list[Node]) -> None:
        self.nodes = self.third, self.home, self.standby = nodes
        self.ran_twice = False

    async def watch(self) -> None:
        while True:
            self.ran_twice |= sum(node.runs() for node in self.nodes) > 1
            await asyncio.sleep(0.1)

    async def copy_to(self, node: Node, name: str = "1") -> None:
        copy = StoredSnapshot("shop", node.id, name, source=self.home.id)
        await self.third.etcd.txn([], [op_put(node.keys.snapshot(*copy.key), encode_record(copy))])

    def list_promisers(self) -> set[str]:
        return {promiser.machine for promiser in self.home.agent.fence.held.promisers.values()}

    def cut(self, *nodes: Node) -> None:
        for node in nodes or self.nodes:
            node.proxy.cut()

    async def time_failover(self, seconds: float) -> float:
        begun = time.monotonic()
        await wait_async("a failover", seconds, lambda: self.third.runs() or self.standby.runs())
        return time.monotonic() - begun


@pytest.fixture
async def unnamed(etcd_url: str, tmp_path: Path) -> AsyncIterator[Trio]:
    """The database runs, and has no copy yet."""
    nodes, reachable = [], {}
    for letter in "abc":
        await (proxy := Proxy(etcd_url)).start()
        nodes.append(node := Node(letter, proxy, tmp_path, reachable))
        await node.start()
        await wait_async("a leader", 15, lambda node=node: nodes[0].leader.leading and node.presence.lease)
        await node.etcd.txn([], [op_put(node.keys.peer(node.id), encode_record(node.peer))])
    trio = Trio(nodes)
    await trio.third.registry.patch_metadata([(trio.home.id, "first", "yes")])
    await put(trio.third, DB, f"{FENCED}StandbySec=60\n")
    await put(trio.third, SINGLE, FENCED)
    await wait_async("the units", 15, lambda: trio.home.runs() and trio.home.runs(SINGLE))
    await trio.third.registry.patch_metadata([(node.id, "first", "yes") for node in nodes])
    watch = asyncio.create_task(trio.watch())
    yield trio
    await cancel_and_wait(watch)
    for node in nodes:
        await node.crash()
        node.proxy.heal()
    await asyncio.sleep(1)
    for node in nodes:
        await node.proxy.stop()
    assert not trio.ran_twice


@pytest.fixture
async def trio(unnamed: Trio) -> Trio:
    await unnamed.copy_to(unnamed.standby)
    await wait_async("its promiser", 10, unnamed.list_promisers)
    await asyncio.sleep(KEPT_SECONDS)  # what machines assume after a boot
    return unnamed


async def test_it_outlasts_a_lost_quorum_restarts_of_both_fleetds_and_the_end_of_all_leases(trio: Trio) -> None:
    trio.cut()
    await asyncio.sleep(2 * TTL)
    assert (trio.home.runs(), trio.home.runs(SINGLE)) == (True, False)
    for node in (trio.home, trio.standby):
        await node.restart()
        await asyncio.sleep(PROMISE_SECONDS + 1)
    for node in (trio.third, trio.standby, trio.home):  # the holder comes last
        node.proxy.heal()
        await asyncio.sleep(3)
    await asyncio.sleep(FAILOVER + KEPT_SECONDS)
    assert (trio.home.runs(), [node.systemd.starts[DB] for node in trio.nodes]) == (True, [0, 1, 0])


@pytest.mark.parametrize("is_restarted", [False, True])
async def test_it_stops_when_the_promises_end_and_a_later_one_does_not_start_it(trio: Trio, is_restarted: bool) -> None:
    trio.cut()
    await asyncio.sleep(2 * TTL)
    if is_restarted:  # so that it knows no assignments
        await trio.home.restart()
    await trio.standby.crash()
    await wait_async("the stop", PROMISE_SECONDS + 0.5, lambda: not trio.home.runs())
    await trio.standby.boot_again()
    await asyncio.sleep(TTL)
    assert trio.home.agent.fence.stops(DB)
    trio.home.proxy.heal()
    await wait_async("its start", 30, trio.home.runs)


@pytest.mark.parametrize("how", ["cut", "dead"])
async def test_a_standby_with_a_quorum_takes_over_as_soon_as_without_promises(trio: Trio, how: str) -> None:
    await trio.home.die() if how == "dead" else trio.cut(trio.home)
    await trio.time_failover(FAILOVER)


async def test_a_quorum_that_returns_to_the_standby_alone_waits_out_the_promise(trio: Trio) -> None:
    trio.cut(trio.home, trio.standby)
    await asyncio.sleep(2 * FAILOVER)
    trio.standby.proxy.heal()
    assert await trio.time_failover(RETURN_SECONDS + KEPT_SECONDS + GRACE + TTL) > PROMISE_SECONDS


async def test_nothing_takes_over_while_both_are_away_until_the_holder_is_forgotten(trio: Trio) -> None:
    """The standby that the leader has chosen meanwhile makes no difference."""
    third, home = trio.third, trio.home
    trio.cut(home, trio.standby)
    await trio.copy_to(third, "2")
    await asyncio.sleep(2 * FAILOVER)
    assert (home.runs(), third.runs(), third.runs(SINGLE)) == (True, False, True)
    assert "may still be writing" in third.leader.records.targets[DB].reason
    worker = Worker(third.leader, third.etcd, third.registry.ask)
    await worker.await_fence(home.id, ["blog"])
    with pytest.raises(WorkError, match="take both out of the inventory"):
        await worker.await_fence(home.id, ["shop"])
    await third.registry.volumes.record(Volume("data", home.id, "shop"))
    with pytest.raises(RefusedError, match="take both out of the inventory"):
        await third.registry.volumes.remove(home.id, "data")
    await home.die()
    await third.etcd.txn([], [op_delete(third.keys.promisers(home.id))])
    await trio.time_failover(2)
    await third.registry.volumes.remove(home.id, "data")


async def test_a_restore_takes_the_word_of_an_operator_who_has_drained_both(trio: Trio) -> None:
    third, home = trio.third, trio.home
    worker = Worker(third.leader, third.etcd, third.registry.ask)
    plan = RestorePlan(BACKUP, "shop", time=1)
    await third.registry.volumes.record(Volume("data", home.id, "shop", used=True))

    def plan_lines() -> str:
        copy, request = Copy(plan, [("data", SavedVolume("data", home.id))]), OperationRequest("shop", "restore", "")
        return " ".join(plan_restore(third.leader.records, request, copy, 2, Deployment("shop")).lines)

    await home.die()
    await trio.standby.die()
    await asyncio.sleep(FAILOVER)
    for machine, moves_volumes in ((home, True), (trio.standby, False)):  # the second as for a reboot
        await third.registry.set_drain(machine.id, True, moves_volumes)
        await asyncio.sleep(1)
        with pytest.raises(RefusedError, match=f"fleetctl drain --no-block {home.id} {trio.standby.id}"):
            plan_lines()
        await worker.write_off(home.id, ["shop"])
        with pytest.raises(WorkError, match="may still be writing"):
            await worker.await_fence(home.id, ["shop"])
    await third.registry.set_drain(trio.standby.id, True, True)
    await worker.write_off(home.id, ["blog"])
    await asyncio.sleep(FAILOVER)
    assert (third.runs(), "count as switched off" in plan_lines()) == (False, True), "a drain alone starts nothing"
    await worker.write_off(home.id, ["shop"])
    await worker.await_fence(home.id, ["shop"])
    await wait_async("its start", 5, third.runs)


async def test_a_holder_that_returns_is_never_present_without_the_state_of_what_ran_on(trio: Trio) -> None:
    """Else the leader would take the unit for stopped, and start it elsewhere."""
    trio.cut(trio.home, trio.standby)
    await asyncio.sleep(FAILOVER)
    trio.home.proxy.heal()
    records = trio.third.leader.records
    await wait_async("its return", 15, lambda: not records.is_gone(trio.home.id))
    assert records.creates[records.keys.state(trio.home.id, DB)] == records.creates[records.keys.presence(trio.home.id)]


async def test_the_promiser_follows_the_copy_and_a_dead_one_holds_nothing_up(trio: Trio) -> None:
    await trio.copy_to(trio.third, "2")
    await wait_async("the next promiser", LOOK_SECONDS + 1, lambda: trio.list_promisers() == {trio.third.id})
    await trio.copy_to(trio.standby, "3")
    await trio.third.etcd.txn([], [op_delete(trio.third.keys.snapshot(trio.third.id, "shop"))])
    await trio.standby.die()
    await asyncio.sleep(TTL + LOOK_SECONDS + 1)
    await trio.home.die()
    await trio.time_failover(FAILOVER)


async def test_a_machine_without_a_certificate_names_no_promiser(trio: Trio) -> None:
    trio.home.holder._certificate = ""
    records = trio.third.leader.records
    await wait_async("an empty record", LOOK_SECONDS + 1, lambda: not records.promisers[trio.home.id].by_unit)
    assert not trio.list_promisers()


async def test_a_frozen_machine_promises_nothing(trio: Trio) -> None:
    trio.standby.etcd.cluster.refusal = "etcd is another one"
    trio.cut()
    await wait_async("the stop", TTL + 1, lambda: not trio.home.runs())


@pytest.mark.parametrize("old_one", ["present", "away"])
async def test_no_promiser_is_named_while_an_older_fleetd_could_lead(unnamed: Trio, old_one: str) -> None:
    third, presence = unnamed.third, unnamed.third.presence
    if old_one == "present":
        presence._tell(replace(presence.machine, protocol=2))
    else:
        await third.etcd.txn([], [op_put(third.keys.peer("d" * 32), encode_record(third.peer))])
    await asyncio.sleep(1)
    await unnamed.copy_to(unnamed.standby)
    await asyncio.sleep(2 * LOOK_SECONDS)
    assert not unnamed.list_promisers()
    presence._tell(replace(presence.machine, protocol=3))
    await third.etcd.txn([], [op_delete(third.keys.peer("d" * 32))])
    await wait_async("its promiser", 2 * LOOK_SECONDS, unnamed.list_promisers)
