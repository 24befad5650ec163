# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Which replicas are awaited, and for how long."""

import asyncio
from collections.abc import AsyncIterator
from dataclasses import replace
from pathlib import Path

import pytest
from network_views import API, PEERS, SETTINGS, WEB, replica, view
from support.wait import wait_async

from flotilla import etcd as e
from flotilla.common.config import Config
from flotilla.common.network import STARTING, STOPPING, AwaitedReplica, Endpoints
from flotilla.common.unit.records import MOVING
from flotilla.messages.protection import Operation, Protection
from flotilla.runtime.tasks import cancel_and_wait
from flotilla.store.model import Target, Unit, UnitState, encode_record, encode_state, encode_target, encode_unit
from flotilla.supervisor.network import awaited
from flotilla.supervisor.network.leases import Lease
from flotilla.supervisor.network.registry import Registry
from flotilla.supervisor.network.view import View

LEASE = Lease(WEB.address, "web", WEB.unit, container="c1", pid=7, up=True)
LAUNCHED, STOPPED = (encode_unit(Unit(WEB.unit, (), state)) for state in ("launched", "loaded"))
STATE = UnitState(WEB.unit, "a", "", "loaded", "activating", "start", crashes=4)
UNIT_KEY, TARGET_KEY, STATE_KEY = f"unit/{WEB.unit}", f"target/{WEB.unit}", f"state/a/{WEB.unit}"
OF_API = AwaitedReplica("api", API.unit, "c2/8")


class Machine:
    """The machine "a", whose replica of web is stopping."""

    def __init__(self, url: str, folder: Path) -> None:
        config = Config(etcd_servers=(url,), etcd_key_prefix=f"/{folder.name}/")
        self.registry, self.file = Registry(lambda: config, "a", lambda: None, lambda _name: None), folder / "awaited"
        self.changed, self.endpoint = asyncio.Event(), replace(WEB, state=STOPPING)
        self.restart()

    def restart(self) -> None:
        self.awaited = awaited.AwaitedReplicas(self.registry, "a", self.file, self.changed.set)

    async def put(self, records: dict[str, str]) -> None:
        prefix = self.registry.keys.prefix
        await self.registry.etcd().txn([], [e.op_put(prefix + key, text) for key, text in records.items()])
        await self.registry.read()

    def list_awaited(self) -> set[str]:
        own = View(SETTINGS, "a", endpoints={"a": (self.endpoint,)})
        return set(self.awaited.complete(self.registry.complete(own)).awaited)


@pytest.fixture
async def machine(etcd_url: str, tmp_path: Path) -> AsyncIterator[Machine]:
    made, others = Machine(etcd_url, tmp_path), asyncio.all_tasks()
    following = asyncio.create_task(made.registry.run())
    await wait_async("it follows etcd", 30, made.registry.is_current.is_set)
    await made.put({UNIT_KEY: LAUNCHED, TARGET_KEY: encode_target(Target("a")), STATE_KEY: encode_state(STATE)})
    yield made
    await cancel_and_wait(following, *(asyncio.all_tasks() - others - {asyncio.current_task()}))
    await made.registry.etcd().close()


async def test_a_replica_is_awaited_through_its_move_until_it_is_up(machine: Machine) -> None:
    await machine.awaited.add_if_wanted(LEASE)
    for target in (Target("", "leaves machine a, which hands its volumes over"), Target("", MOVING), Target("b")):
        await machine.put({TARGET_KEY: encode_target(target)})
        assert (await awaited.read_placement(machine.registry, WEB.unit)).is_wanted
    machine.restart()
    there = replica("web", "10.68.1.9", STARTING)
    records = {"peer/b": encode_record(PEERS["b"]), "presence/b": "{}"}
    await machine.put({**records, "endpoints/b": encode_record(Endpoints((there,)))})
    assert machine.list_awaited() == {"web"}
    await machine.put({"endpoints/b": encode_record(Endpoints((replace(there, state=WEB.state),)))})
    assert (machine.list_awaited(), machine.awaited.own) == (set(), ())


async def test_a_replica_that_a_backup_has_paused_is_awaited(machine: Machine) -> None:
    operation = Operation("", "backup", "token", 0, stopped=(WEB.unit,))
    await machine.put({UNIT_KEY: STOPPED, "protection/": encode_record(Protection("", operation=operation))})
    await machine.awaited.add_if_wanted(LEASE)
    assert machine.list_awaited() == {"web"}


async def test_a_replica_that_a_user_has_stopped_is_not_awaited(machine: Machine) -> None:
    await machine.put({UNIT_KEY: STOPPED})
    await machine.awaited.add_if_wanted(LEASE)
    assert machine.list_awaited() == set()


@pytest.mark.parametrize(
    ("key", "text"),
    [
        (UNIT_KEY, STOPPED),
        (TARGET_KEY, encode_target(Target("a", "sticks to machine a, which is being drained"))),
        (TARGET_KEY, encode_target(Target("", "none of 3 machines fits"))),
        (STATE_KEY, encode_state(replace(STATE, active="failed"))),
        (STATE_KEY, encode_state(replace(STATE, crashes=STATE.crashes + awaited.MOST_CRASHES))),
    ],
    ids=["stopped", "sticks", "no machine", "failed", "crashes"],
)
async def test_a_replica_that_does_not_come_is_given_up(machine: Machine, key: str, text: str) -> None:
    await machine.awaited.add_if_wanted(LEASE)
    assert machine.list_awaited() == {"web"}
    await asyncio.sleep(0.1)
    await machine.put({STATE_KEY: encode_state(replace(STATE, crashes=STATE.crashes + 1))})
    await asyncio.sleep(0.1)
    assert machine.list_awaited() == {"web"}
    await machine.put({key: text})
    await wait_async("it is given up", 30, machine.changed.is_set)
    assert machine.list_awaited() == set()


async def test_another_machines_word_holds_while_it_is_present_and_for_a_time(
    machine: Machine, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(awaited, "AWAIT_SECONDS", 0.2)
    await machine.put({"peer/b": encode_record(PEERS["b"]), "endpoints/b": encode_record(Endpoints(awaited=(OF_API,)))})
    assert machine.list_awaited() == set()
    await machine.put({"presence/b": "{}"})
    assert machine.list_awaited() == {"api"}
    await wait_async("its time is up", 30, machine.changed.is_set)
    assert machine.list_awaited() == set()


def test_a_service_is_awaited_only_without_a_healthy_replica() -> None:
    assert awaited.with_awaited(view(replica("api", "10.68.2.2", number=2)), (OF_API,)).awaited == set()
    # this is what a machine has left behind that died long ago
    assert awaited.with_awaited(view(API, present=frozenset("ac")), (OF_API,)).awaited == {"api"}
