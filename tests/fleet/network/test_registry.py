# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A machine's copy of the network's records, and its own ones, against a real etcd."""

import asyncio
from collections.abc import AsyncIterator
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest
from network_views import API, APPLICATIONS, PEERS, SETTINGS, WEB
from support.etcd import EtcdProcess
from support.wait import wait_async

from flotilla import etcd as e
from flotilla.common.config import Config
from flotilla.common.network import ApplicationNetwork, Endpoints, NetworkService, Peer
from flotilla.store.model import Machine, encode_machine, encode_record
from flotilla.supervisor.network import rules
from flotilla.supervisor.network.registry import Registry, free_subnet
from flotilla.supervisor.network.view import View

NEW = replace(PEERS["a"], subnet="")
OWN = View(SETTINGS, "a", endpoints={"a": (WEB,)})


class Machines:
    """Registries that follow one etcd, below a prefix of their own."""

    def __init__(self, server: EtcdProcess, prefix: str) -> None:
        self.server = server
        self.config = lambda: Config(etcd_servers=(server.url,), etcd_key_prefix=prefix)
        self.running: dict[Registry, asyncio.Task[None]] = {}

    async def start(self, machine: str = "a") -> Registry:
        registry = Registry(self.config, machine, lambda: None, lambda _name: None)
        self.running[registry] = asyncio.create_task(registry.run())
        await wait_async("it follows etcd", 30, registry.is_current.is_set)
        return registry

    async def stop_etcd(self) -> None:
        self.server.kill()
        await wait_async("all notice", 30, lambda: not any(one.is_current.is_set() for one in self.running))

    async def empty_etcd(self) -> None:
        """As a restore: its revision is an earlier one."""
        await self.stop_etcd()
        self.server.directory /= "restored"
        await asyncio.to_thread(self.server.start)
        await wait_async("all follow again", 30, lambda: all(one.is_current.is_set() for one in self.running))


@pytest.fixture
async def machines(etcd_process: EtcdProcess, tmp_path: Path) -> AsyncIterator[Machines]:
    if etcd_process.process is None:
        etcd_process.start()
    found = Machines(etcd_process, f"/{tmp_path.name}/")
    yield found
    for registry, task in found.running.items():
        task.cancel()
        await asyncio.gather(task, return_exceptions=True)
        if registry.client:
            await registry.client.close()


async def put(registry: Registry, records: dict[str, Any]) -> None:
    texts = {key: one if isinstance(one, str) else encode_record(one) for key, one in records.items()}
    await registry.etcd().txn([], [e.op_put(registry.keys.prefix + key, text) for key, text in texts.items()])
    await registry.read()


SHOP = {"peer/b": PEERS["b"], "endpoints/b": Endpoints((API,)), "network/shop": APPLICATIONS["shop"]}


def test_a_machine_keeps_its_subnet_if_that_is_free() -> None:
    small = replace(SETTINGS, container_range="10.68.0.0/23")
    assert free_subnet(small, [], "10.68.1.0/24") == "10.68.1.0/24"
    assert free_subnet(small, ["10.68.1.0/24"], "10.68.1.0/24") == "10.68.0.0/24"
    with pytest.raises(OSError, match="all 2 subnets"):
        free_subnet(small, ["10.68.0.0/24", "10.68.1.0/24"], "")


async def test_machines_that_register_at_once_get_different_subnets(machines: Machines) -> None:
    registries = [await machines.start(name) for name in "abcde"]
    peers = await asyncio.gather(*(one.register(SETTINGS, NEW) for one in registries))
    assert sorted(one.subnet for one in peers) == [f"10.68.{number}.0/24" for number in range(5)]
    await wait_async(
        "all are known", 10, lambda: registries[0].peers(SETTINGS) == dict(zip("abcde", peers, strict=True))
    )
    # also one that has lost its disk gets the same again
    assert await registries[3].register(SETTINGS, NEW) == peers[3]


async def test_after_a_restore_machines_write_their_records_again(machines: Machines) -> None:
    first, second = await machines.start("b"), await machines.start("a")
    await first.register(SETTINGS, NEW)
    own = await second.register(SETTINGS, NEW)
    await second.publish(Endpoints((API,)))
    await put(second, {"network/shop": APPLICATIONS["shop"]})
    before = second.complete(OWN)
    await machines.empty_etcd()
    assert second.peers(SETTINGS) == {}
    assert second.complete(replace(OWN, applications=before.applications)).services == before.services != {}
    await put(second, {"peer/a": replace(own, subnet="10.68.9.0/24")})  # from before the machine was reset
    assert await second.register(SETTINGS, own) == own
    await second.publish(Endpoints((API,)))
    await wait_async("the other one hears of it", 10, lambda: first.complete(View(SETTINGS, "b")).ready("api") == [API])


async def test_a_lost_machine_of_a_restored_etcd_gets_no_route_to_the_own_subnet(machines: Machines) -> None:
    registry = await machines.start()
    await put(registry, {"peer/b": PEERS["b"], "peer/lost": replace(PEERS["c"], subnet=PEERS["a"].subnet)})
    view = registry.complete(View(SETTINGS, "a", {"a": PEERS["a"]}))
    assert view.peers == {"a": PEERS["a"], "b": PEERS["b"]}


async def test_without_etcd_what_is_known_stays_and_outlasts_a_restart(machines: Machines, tmp_path: Path) -> None:
    registry = await machines.start()
    await put(registry, SHOP)
    before = registry.complete(OWN)
    await machines.stop_etcd()
    with pytest.raises(e.EtcdError):
        await registry.publish(Endpoints())
    registry.save(tmp_path / "records.json")
    restarted = Registry(machines.config, "a", lambda: None, lambda _name: None)
    restarted.restore(tmp_path / "records.json")
    assert restarted.complete(OWN) == registry.complete(OWN) == before
    assert before.ready("api") == [API]


async def test_endpoints_that_somebody_has_changed_are_written_again(machines: Machines) -> None:
    registry, own = await machines.start(), Endpoints((WEB,))
    await registry.publish(own)
    await registry.read()
    await registry.publish(own)
    await put(registry, {"endpoints/a": Endpoints()})
    await registry.publish(own)
    stored = await registry.etcd().get(registry.keys.endpoints("a"))
    assert stored
    assert stored.value.decode() == encode_record(own)


async def test_only_containers_of_a_machines_present_boot_count(machines: Machines) -> None:
    registry = await machines.start()
    await put(registry, {**SHOP, "endpoints/b": Endpoints((API,), "first")})
    for boot, expected in (("first", [API]), ("second", [])):
        await put(registry, {"presence/b": encode_machine(Machine("b", boot_id=boot))})
        assert registry.complete(OWN).containers("api") == expected


def third(**changes: Any) -> dict[str, Peer]:
    return {"peer/c": replace(PEERS["c"], **changes)}


def at(address: str) -> dict[str, Endpoints]:
    return {"endpoints/b": Endpoints((API, replace(API, address=address)))}


DAMAGED: list[dict[str, Any]] = [
    {"peer/c": "{", "endpoints/c": "[]", "network/blog": '{"services": 1}'},
    third(subnet="10.68.2.0/24 dev lo\nnetns exec x reboot"),
    third(subnet="0.0.0.0/0"),
    third(subnet="10.68.0.0/14"),
    third(address="192.0.2.3 } accept"),
    third(address="fe80::1%x\nflush ruleset"),
    third(port=65536),
    third(public_key="remove"),
    at("nonsense"),
    at("10.68.0.3"),
    at("8.8.8.8"),
    {"network/blog": ApplicationNetwork((NetworkService("blog", 65536, {"front": ()}),))},
    {"network/../blog": APPLICATIONS["blog"]},
    {"announce/b/api/old.service": '{"address": "::1%x; shutdown frontend", "port": 80}'},
]


@pytest.mark.parametrize("records", DAMAGED, ids=range(len(DAMAGED)))
async def test_a_damaged_record_is_left_out_and_changes_nothing(machines: Machines, records: dict[str, Any]) -> None:
    registry = await machines.start()
    await put(registry, SHOP)
    before = registry.complete(OWN)
    await put(registry, records)
    after = registry.complete(OWN)
    assert rules.build_tables(after, []) == rules.build_tables(before, [])
    assert (after.peers, after.services, after.announced) == (before.peers, before.services, ())
    assert (await registry.register(SETTINGS, NEW)).subnet == "10.68.0.0/24"
