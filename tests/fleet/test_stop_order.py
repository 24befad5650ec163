# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The order in which commands stop and start services that are on different machines."""

import asyncio
from typing import Any

import pytest
from fakes import FakeSystemd
from shop import Shop
from support.wait import wait

from flotilla.etcd import op_put
from flotilla.fleetd.maintenance.reboot import OWN_DRAIN

APART = f"""
name: shop
services:
  db: {{image: db}}
  worker: {{image: worker, depends_on: [db]}}
x-flotilla:
  db: {{constraints: {{machine_id: {"a" * 32}}}}}
  worker: {{constraints: {{machine_id: {"b" * 32}}}}}
"""
DB, WORKER = "shop-db@1.service", "shop-worker@1.service"


@pytest.mark.parametrize(
    ("command", "call", "order"),
    [("stop", "stop", [WORKER, DB]), ("down", "stop", [WORKER, DB]), ("start", "start", [DB, WORKER])],
)
def test_dependants_stop_first_and_start_last(
    shop: Shop, monkeypatch: pytest.MonkeyPatch, command: str, call: str, order: list[str]
) -> None:
    (shop.folder / "compose.yaml").write_text(APART)
    shop.ok("up")
    if command == "start":
        shop.ok("stop")
    done, act = [], getattr(FakeSystemd, call)

    async def delay_first(systemd: FakeSystemd, name: str) -> Any:
        await asyncio.sleep(1 if name == order[0] else 0)
        done.append(name)
        return await act(systemd, name)

    monkeypatch.setattr(FakeSystemd, call, delay_first)
    shop.ok(command)
    assert done == order


TOGETHER = """
name: shop
services:
  db: {image: db, volumes: ["data:/data"]}
  worker: {image: worker, depends_on: [db], volumes: ["data:/data:ro"], restart: "%s"}
volumes:
  data:
x-flotilla:
  db: {standby: 1m}
"""


@pytest.mark.parametrize(
    ("restart", "fails_over", "order"),
    [("no", False, [DB, WORKER]), ("on-failure:3", True, [DB, WORKER]), ("always", True, [WORKER, DB])],
)
def test_a_service_with_limited_runs_follows_its_database_to_another_machine(
    shop: Shop, monkeypatch: pytest.MonkeyPatch, restart: str, fails_over: bool, order: list[str]
) -> None:
    (shop.folder / "compose.yaml").write_text(TOGETHER % restart)
    shop.cluster.volumes["a"].add("shop_data")
    shop.ok("up")
    done, start = [], FakeSystemd.start

    async def delay_database(systemd: FakeSystemd, name: str) -> Any:
        await asyncio.sleep(3 if name == DB else 0)
        done.append(name)
        return await start(systemd, name)

    monkeypatch.setattr(FakeSystemd, "start", delay_database)
    if fails_over:
        shop.cluster.run(shop.cluster.machines[0].die())
    else:
        shop.ok("volume", "move", "shop_data", "core-b")
    wait("both starts", 120, lambda: len(done) >= 2, pause=1)
    assert done == order


def test_a_drain_ends_although_the_database_of_a_running_service_is_down(shop: Shop) -> None:
    """That database may be waiting for the very end of the drain, as in a reboot."""
    file = "name: shop\nservices:\n  db: {image: db}\n"
    file += '  worker: {image: worker, depends_on: [db], expose: ["80"], restart: "on-failure:3"}\n'
    (shop.folder / "compose.yaml").write_text(f"{file}x-flotilla:\n  db: {{constraints: {{machine_id: {'a' * 32}}}}}\n")
    shop.ok("up")
    cluster = shop.cluster

    def drain(machine: Any, unit: str) -> None:
        cluster.run(machine.etcd.txn([], [op_put(machine.keys.drain(machine.id), OWN_DRAIN)]))
        wait(f"the stop of {unit}", 60, lambda: unit not in machine.systemd.active, pause=1)

    drain(cluster.machines[0], DB)
    (machine,) = wait("its machine", 60, lambda: [one for one in cluster.machines[1:] if WORKER in one.systemd.active])
    drain(machine, WORKER)
    assert any(WORKER in one.systemd.active for one in cluster.machines)
