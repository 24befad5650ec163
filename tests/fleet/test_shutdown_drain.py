# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The drain with which a shutdown begins, and the unit that keeps replicas running for it."""

import asyncio
import subprocess
import time
from unittest.mock import AsyncMock

import pytest
from fakes import FakeMachine, put
from support.commands import ROOT
from support.wait import wait, wait_async
from test_standby import status, write

from flotilla.fleetd.host.systemd import Ended
from flotilla.fleetd.maintenance import shutdown_drain
from flotilla.fleetd.maintenance.shutdown_drain import DONE, ShutdownDrain
from flotilla.runtime.clock import now
from flotilla.runtime.state_files import StateFiles

WEB = "web.service"
SECONDS = 30


async def run_web(pair: list[FakeMachine], job: str = "stop") -> ShutdownDrain:
    """Run a unit on the first machine, and return that machine's drain. ``job`` is queued for the unit of the drain."""
    first = pair[0]
    await put(first, WEB, "[Service]\nExecStart=/bin/web\n[X-Fleet]\nStartFirst=true\n")
    await wait_async("its start", SECONDS, lambda: WEB in first.systemd.active)
    first.systemd.queued_job_type = AsyncMock(return_value=job)
    return ShutdownDrain(first.agent, first.presence, first.registry, first.state_files)


def is_released(machine: FakeMachine) -> bool:
    return (machine.state_files.directory / f"{DONE}.json").exists()


async def list_draining(machine: FakeMachine) -> list[str]:
    return [other.id for other in await machine.registry.machines() if other.draining]


async def test_replicas_are_up_elsewhere_first_and_the_next_boot_is_not_drained(pair):
    first, second = pair
    drain = await run_web(pair)
    assert not is_released(first)
    await drain.run()
    assert WEB in second.systemd.active
    assert is_released(first)
    assert await list_draining(second) == [first.id]
    await first.die()  # and is back before its lease ends
    first.build()
    await first.start()
    await wait_async("its presence", SECONDS, lambda: first.presence.lease)
    assert await list_draining(second) == []


async def test_a_drain_of_a_person_stays(pair):
    first, second = pair
    drain = await run_web(pair)
    await first.registry.set_drain(first.id, True)
    await drain.run()
    await first.die()
    first.build()
    await first.start()
    await wait_async("its presence", SECONDS, lambda: first.presence.lease)
    assert await list_draining(second) == [first.id]


@pytest.mark.parametrize("case", ["no shutdown", "alone", "the last one"])
async def test_nothing_is_drained_in_vain(pair, case):
    first, second = pair
    drain = await run_web(pair, "" if case == "no shutdown" else "stop")
    if case == "alone":
        await second.die()
    elif case == "the last one":
        second.presence.tell_draining()
    await asyncio.sleep(3 * first.ttl)
    await drain.run()
    assert is_released(first)
    assert not first.presence.machine.draining


@pytest.mark.parametrize(("case", "least", "most"), [("slow", 119, 121), ("both shut down", 5, 10), ("no lease", 5, 6)])
async def test_a_replica_that_does_not_come_up_elsewhere_holds_it_for_a_limited_time(pair, case, least, most):
    first, second = pair
    second.systemd.ends[WEB] = Ended("waits")
    drain, begun = await run_web(pair), time.monotonic()
    running = asyncio.create_task(drain.run())
    await asyncio.sleep(5)
    assert WEB in first.systemd.active
    assert not is_released(first)
    if case == "both shut down":
        second.presence.tell_draining()
    elif case == "no lease":
        first.presence.lease = None
    await running
    assert least <= time.monotonic() - begun < most
    assert is_released(first)


def test_a_database_that_the_drain_has_stopped_still_gives_its_last_copy(shop):
    shop.cluster.volumes["a"] = {"shop_data"}
    write(shop)
    shop.ok("up", "--monitor=0")
    second = status(shop).standby.host[-1]
    first = shop.cluster.machines[0]
    shop.cluster.call(first.presence.tell_draining)
    wait("its stop", SECONDS, lambda: not first.agent.local)
    shop.cluster.run(shop.cluster.api.volumes.hand_over(first.id))
    volume = status(shop).volume
    assert (volume.machine[0], volume.loss) == (second, "")


@pytest.mark.parametrize(
    ("system", "lease", "is_done", "waits"),
    [
        ("stopping", 60, False, True),
        ("stopping", 60, True, False),
        ("stopping", 0, False, False),
        ("running", 60, False, False),
    ],
)
def test_the_unit_waits_for_fleetd_at_a_shutdown_but_not_beyond_the_lease(tmp_path, system, lease, is_done, waits):
    unit = (ROOT / "roles/fleet/templates" / f"{shutdown_drain.UNIT}.j2").read_text()
    script = unit.split("ExecStop=/bin/sh -c '")[1].split("'")[0].replace("$$", "$")
    stubs = f"systemctl() {{ echo {system}; }}; sleep() {{ exit 7; }}; "
    state_files = StateFiles(tmp_path)
    state_files.keep("deadline", {"boottime": now() + lease})
    if is_done:
        state_files.keep(DONE, {})
    done = subprocess.run(["sh", "-c", stubs + script.replace("/run/fleet/agent", str(tmp_path))], check=False)
    assert done.returncode == (7 if waits else 0)
