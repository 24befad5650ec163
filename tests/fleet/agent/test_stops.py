# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""How a machine stops the units of applications, with the texts that deployments give them."""

import asyncio
from dataclasses import replace
from pathlib import Path
from unittest.mock import AsyncMock

import pytest
from fakes import Rig
from support.wait import wait_async

from flotilla.fleetd.fence_command import fence
from flotilla.fleetd.host.systemd import ActiveState
from flotilla.plan.render.units import units_of
from flotilla.spec.deployment import Deployment
from flotilla.spec.service import Service
from flotilla.store.files import FileStore
from flotilla.store.model import Assignment

pytestmark = pytest.mark.usefixtures("virtual_time")
DB = Service(name="db", image="db", data=("data",), standby_seconds=30)
JOB = Service(name="job", image="job", schedule="daily", standby_seconds=30)
API = Service(name="api", image="api", after=("db",), replicas=0)
WORKER = Service(name="worker", image="worker", after=("api",))


@pytest.fixture(autouse=True)
def _without_specs(monkeypatch: pytest.MonkeyPatch) -> None:
    """No supervisor reads the specs that the units name."""
    monkeypatch.setattr(FileStore, "read", AsyncMock(return_value=[]))


def assign(*services: Service) -> list[Assignment]:
    units = (one for one in units_of(Deployment("shop", services)) if one.state != "inactive")
    return [Assignment(one.name, one.options, one.state, revision=1) for one in units]


async def deploy(folder: Path, *services: Service) -> Rig:
    rig = Rig(folder)
    await rig.list(*assign(*services))
    assert rig.agent.errors == {}
    return rig


def begin_run(rig: Rig) -> None:
    rig.systemd.active["job.service"] = ""
    rig.systemd.on_state("job.service", ActiveState("", "activating", "start"))


def raise_fence(rig: Rig) -> None:
    rig.agent.fence.is_up = True
    rig.agent._on_fence("cut off")


async def await_running(rig: Rig, *names: str) -> None:
    await wait_async(f"only {names} run", 10, lambda: set(rig.systemd.active) == set(names))


async def test_a_fence_ends_a_job_and_its_timer(tmp_path: Path) -> None:
    rig = await deploy(tmp_path, DB, JOB)
    begin_run(rig)
    raise_fence(rig)
    await await_running(rig)
    begin_run(rig)  # the timer's last moment
    await await_running(rig)
    rig.agent.fence.is_up = False
    rig.agent._on_fence("back")
    await await_running(rig, "db@1.service", "job.timer")


async def test_a_fence_kills_what_was_stopping_already(tmp_path: Path) -> None:
    rig = await deploy(tmp_path, DB)
    rig.systemd.slow.add("db@1.service")
    rig.systemd.let_stop.clear()
    await rig.list()
    raise_fence(rig)
    await await_running(rig)


@pytest.mark.parametrize("is_leaving", [False, True])
async def test_a_fence_does_not_wait_for_the_order_of_systemd(tmp_path: Path, is_leaving: bool) -> None:
    """At a shutdown a database stops after its dependants, and the drain may have told it to leave before."""
    rig = await deploy(tmp_path, DB)
    rig.systemd.held["db@1.service"] = asyncio.Event()
    if is_leaving:
        await rig.list()
    assert "db@1.service" in rig.systemd.active
    raise_fence(rig)
    await await_running(rig)
    assert not rig.systemd.calls["kill"]


async def test_a_job_is_fenced_without_fleetd(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capfd: pytest.CaptureFixture[str]
) -> None:
    rig = await deploy(tmp_path, JOB)
    (tmp_path / "systemctl").symlink_to("/bin/echo")
    monkeypatch.setenv("PATH", str(tmp_path))
    fence(rig.state_files, grace=20)
    assert "stop -- job.timer job.service" in capfd.readouterr().out.splitlines()


@pytest.mark.parametrize("fenced", [False, True])
async def test_a_unit_waits_for_its_dependants_unless_it_is_fenced(tmp_path: Path, fenced: bool) -> None:
    rig = await deploy(tmp_path, DB, API, WORKER)
    rig.build()  # the order outlasts a restart of fleetd
    await rig.agent.refresh()
    rig.systemd.slow.add("worker@1.service")
    rig.systemd.let_stop.clear()
    await rig.list()
    assert not rig.systemd.stops
    if fenced:
        raise_fence(rig)
        await await_running(rig, "worker@1.service")
    rig.systemd.let_stop.set()
    await await_running(rig)


@pytest.mark.parametrize("drained", [False, True])
async def test_only_a_drained_machine_waits_for_a_dependant_that_is_still_assigned(
    tmp_path: Path, drained: bool
) -> None:
    rig = await deploy(tmp_path, DB, API, WORKER)
    rig.etcd.get = AsyncMock(return_value="{}" if drained else None)
    await rig.list(assign(DB, API, WORKER)[-1])
    await await_running(rig, "worker@1.service", *["db@1.service"] * drained)
    await rig.list()
    await await_running(rig)


def test_systemd_knows_the_order_for_a_shutdown() -> None:
    db, worker = ({option[1:] for option in one.options} for one in assign(DB, API, WORKER))
    (between,) = (value for name, value in db if name == "Before")
    assert ("Wants", between) in db
    assert ("After", between) in worker


async def test_another_order_restarts_nothing(tmp_path: Path) -> None:
    rig = await deploy(tmp_path, DB, API, WORKER)
    await rig.list(*assign(DB, replace(WORKER, after=())))
    assert (rig.systemd.stops, rig.systemd.calls["reload_unit"]) == ([], 0)


@pytest.mark.parametrize("reason", ["fence", "shutdown", "fault"])
async def test_a_job_holds_its_application_until_there_is_no_time_left(tmp_path: Path, reason: str) -> None:
    rig = await deploy(tmp_path, DB, JOB)
    begin_run(rig)
    await rig.list()
    assert rig.systemd.stops == ["job.timer"]
    rig.agent.stops.note_faults(reason == "fault")
    if reason == "fence":
        raise_fence(rig)
    elif reason == "shutdown":
        assert await rig.agent.drain(10)
    await await_running(rig)
