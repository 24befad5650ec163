# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What drains and releases do to a job in the middle of its run."""

import asyncio

import pytest
from fakes import FakeMachine, FakeSystemd, put
from release_cluster import SECONDS
from shop import Shop
from support.wait import wait, wait_async
from test_stale_states import JOB, deploy_job

from flotilla.etcd import op_put
from flotilla.fleetd.agent import stops
from flotilla.fleetd.host.systemd import ActiveState, Ended
from flotilla.fleetd.leader.notices import list_cut_runs

TIMER = "shop-job.timer"
RUNNING, OVER = ActiveState("", "activating", "start"), ActiveState("", "inactive", "dead")


def begin_run(shop: Shop) -> FakeSystemd:
    """Returns that of the machine on which the job has begun a run."""
    (own,) = (one.systemd for one in shop.cluster.machines if JOB in one.agent.local)
    own.starting.add(JOB)
    shop.cluster.call(lambda: own.on_state(JOB, RUNNING))
    wait("the run", SECONDS, lambda: shop.cluster.run(shop.cluster.api.states(unit=JOB))[0].sub == "start")
    return own


@pytest.fixture
def systemd(shop: Shop) -> FakeSystemd:
    """As ``begin_run`` returns it, of a job with a volume that ``deploy_job`` takes from it."""
    job = "{image: 'job:1', volumes: ['reports:/reports']}\nvolumes: {reports: }"
    text = f"name: shop\nservices:\n  job: {job}\nx-flotilla: {{job: {{schedule: daily}}}}"
    (shop.folder / "compose.yaml").write_text(text)
    shop.ok("up")
    return begin_run(shop)


def read_notices(shop: Shop) -> list[str]:
    (engine,) = (one.leader for one in shop.cluster.machines if one.leader.leading)
    return shop.cluster.call(lambda: [one.text for one in list_cut_runs(engine.records)])


def test_a_release_neither_cuts_a_run_nor_waits_for_it(shop: Shop) -> None:
    deploy_job(shop, 1)
    systemd = begin_run(shop)
    (agent,) = (one.agent for one in shop.cluster.machines if one.systemd is systemd)

    def list_specs() -> set[str]:
        return {path.name for path in agent.files.directory.glob("shop/*-spec@*")}

    (first,), stops_before = list_specs(), systemd.calls["stop"]
    deploy_job(shop, 2, "--wait-timeout=2")
    assert "job:2" in (agent.units_directory / JOB).read_text()
    assert (len(list_specs()), first in list_specs()) == (2, True)
    deploy_job(shop, 3, "--wait-timeout=2")
    assert len(list_specs()) == 2
    assert shop.cluster.run(shop.cluster.api.states(unit=JOB))[0].sub == "start"
    assert (systemd.calls["stop"], TIMER in systemd.active, read_notices(shop)) == (stops_before, True, [])


def test_a_release_that_takes_its_volume_waits_for_a_run_beyond_its_timeout(shop: Shop, systemd: FakeSystemd) -> None:
    at_the_end = []

    def finish() -> None:
        at_the_end.append(TIMER in systemd.active)
        systemd.starting.clear()
        systemd.on_state(JOB, OVER)

    shop.cluster.call(lambda: shop.cluster.loop.call_later(6, finish))
    deploy_job(shop, 2, "--wait-timeout=2")
    assert at_the_end == [False]
    wait("the timer", SECONDS, lambda: TIMER in systemd.active)
    assert read_notices(shop) == []


@pytest.mark.usefixtures("systemd")
def test_a_run_that_takes_too_long_is_a_notice(shop: Shop, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(stops, "JOB_FINISH_SECONDS", 0.5)
    deploy_job(shop, 2)
    (notice,) = wait("the notice", SECONDS, lambda: read_notices(shop))
    assert notice.startswith("job job of shop was stopped")


async def test_a_migration_that_finishes_during_a_drain_does_not_run_again(pair: list[FakeMachine]) -> None:
    first, second = pair
    first.systemd.ends[JOB] = Ended("waits")
    await put(first, JOB, "[Service]\nType=oneshot\nExecStart=/bin/migrate\n[X-Flotilla]\nGroup=shop\nJob=true\n")
    await wait_async("its start", SECONDS, lambda: JOB in first.systemd.waiting)
    first.systemd.starting.add(JOB)
    first.systemd.on_state(JOB, RUNNING)
    await wait_async("no fence", SECONDS, lambda: not first.agent.fence.was_just_up)
    await first.etcd.txn([], [op_put(first.keys.drain(first.id), "{}")])
    await wait_async("the drain", SECONDS, lambda: first.agent.wanted(JOB) is None)
    await asyncio.sleep(0.5)
    assert not first.systemd.calls["stop"]
    first.systemd.on_state(JOB, OVER)
    first.systemd.waiting[JOB].set_result(Ended("done"))
    await wait_async("it has left", SECONDS, lambda: JOB not in first.agent.local)
    assert (await first.registry.unit_view(JOB)).target.done
    assert not second.systemd.starts
