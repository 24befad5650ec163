# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A release and a restart are not judged by a state from before them."""

import asyncio
from pathlib import Path

import pytest
from fakes import FakeMachine, FakeSystemd, active, put
from memory_etcd import MemoryEtcd, Server
from release_cluster import SECONDS
from shop import Shop
from support.wait import wait, wait_async

from flotilla.common.unit.file import parse_unit
from flotilla.common.unit.progress import GRACE, REFUSED
from flotilla.etcd import op_put
from flotilla.fleetd.api.registry import Registry
from flotilla.fleetd.cluster.remote_exec import Executor, Request, execute
from flotilla.fleetd.host.systemd import ActiveState
from flotilla.runtime.tasks import cancel_and_wait
from flotilla.store.keys import Keys
from flotilla.store.model import Assignment, UnitState, encode_assignment, encode_state

JOB = "shop-job.service"


def deploy_job(shop: Shop, version: int, *options: str) -> None:
    text = f"name: shop\nservices: {{job: {{image: 'job:{version}'}}}}\nx-flotilla: {{job: {{schedule: daily}}}}"
    (shop.folder / "compose.yaml").write_text(text)
    shop.ok("up", *options)


def fail_to_start_job(shop: Shop) -> None:
    cluster = shop.cluster
    (systemd,) = (one.systemd for one in cluster.machines if JOB in one.agent.local)
    systemd.failed.add(JOB)
    systemd.reasons[JOB] = "ecko: not found"
    cluster.call(lambda: systemd.on_state(JOB, ActiveState("", "failed", "failed")))
    wait("the reason", SECONDS, lambda: "ecko: not found" in shop("ps")[1], pause=0.3)


def test_a_job_that_could_not_start_fails_no_release_of_another_service(shop: Shop) -> None:
    def write(version: int) -> None:
        services = f"{{job: {{image: job}}, web: {{image: 'web:{version}'}}}}"
        text = f"name: shop\nservices: {services}\nx-flotilla: {{job: {{schedule: daily}}}}"
        (shop.folder / "compose.yaml").write_text(text)

    write(1)
    shop.ok("up")
    fail_to_start_job(shop)
    write(2)
    shop.ok("up")
    assert "ecko: not found" in shop("ps")[1]


def test_a_release_mends_a_job_on_a_busy_machine(shop: Shop, monkeypatch: pytest.MonkeyPatch) -> None:
    cluster = shop.cluster
    deploy_job(shop, 1)
    fail_to_start_job(shop)
    monkeypatch.setattr(FakeSystemd, "stop", lambda *_given: asyncio.sleep(GRACE[REFUSED] + 1))
    deploy_job(shop, 2)
    (state,) = cluster.run(cluster.api.states(unit=JOB))
    assert (state.active, state.error) == ("inactive", "")


async def test_a_restart_is_answered_when_its_state_is_written(
    pair: list[FakeMachine], tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    await put(pair[0], "u.service")
    await wait_async("the unit runs", SECONDS, lambda: active(*pair))
    (machine,) = filter(active, pair)
    (tmp_path / "systemctl").symlink_to("/bin/true")
    monkeypatch.setenv("PATH", str(tmp_path), prepend=":")
    executor = Executor(machine.etcd, machine.keys, machine.id)
    executor.after_restart = machine.agent.publish_now
    serving = asyncio.create_task(executor.run())
    # the new process has ended, and systemd's signal has yet to come
    machine.systemd.active.clear()
    machine.systemd.failed.add("u.service")
    answers = [one async for one in execute(machine.etcd, machine.keys, machine.id, Request("restart", "u.service"))]
    (state,) = await machine.registry.states(unit="u.service")
    await cancel_and_wait(serving)
    assert (answers[-1].code, state.active) == (0, "failed")


@pytest.mark.parametrize("query", [{}, {"machine": "m"}, {"machine": "m", "unit": "u.service"}])
async def test_clients_hear_of_an_update_that_a_machine_may_begin_any_time(query: dict[str, str]) -> None:
    """Who takes the change back just then must not be told that the old version runs."""
    api = Registry(etcd := MemoryEtcd(Server()), keys := Keys("/t/"))
    old, new = (Assignment("u.service", tuple(parse_unit(f"[Service]\nExecStart=/{x}")), "launched") for x in "ab")
    state = UnitState("u.service", "m", old.hash, "loaded", "active", "running", "launched")
    await etcd.txn([], [op_put(keys.state("m", "u.service"), encode_state(state))])
    for assigned, is_updating in ((old, False), (new, True)):
        await etcd.txn([], [op_put(keys.assign("m", "u.service"), encode_assignment(assigned))])
        assert [one.updating for one in await api.states(**query)] == [is_updating]
