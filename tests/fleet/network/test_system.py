# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Programs that the supervisor runs, and work that it repeats."""

import asyncio
from collections.abc import AsyncIterator

import pytest
from support.wait import wait_async

from flotilla.supervisor.network import system

pytestmark = pytest.mark.usefixtures("virtual_time")


class Work:
    def __init__(self) -> None:
        self.runs = 0
        self.error: Exception | None = None
        self.may_end = asyncio.Event()
        self.may_end.set()
        self.job = system.Job("work", self._do)

    async def _do(self) -> None:
        self.runs += 1
        await self.may_end.wait()
        if self.error:
            raise self.error


@pytest.fixture
async def work() -> AsyncIterator[Work]:
    one = Work()
    task = asyncio.create_task(one.job.run())
    yield one
    task.cancel()
    await asyncio.gather(task, return_exceptions=True)


async def test_all_who_ask_during_a_run_share_the_next_one(work: Work) -> None:
    async def ask() -> int:
        await work.job.done()
        return work.runs

    work.may_end.clear()
    work.job.kick()
    await wait_async("it runs", 5, lambda: work.runs)
    asking = asyncio.gather(ask(), ask(), ask())
    await asyncio.sleep(0)
    work.may_end.set()
    assert list(await asking) == [2, 2, 2]


async def test_a_failure_is_told_and_tried_again(work: Work) -> None:
    work.error = KeyError("x")
    assert await work.job.done() == "cannot work: 'x'"
    work.error = None
    await wait_async("it has healed", 5, lambda: not work.job.error)


async def test_requests_during_a_failure_leave_no_attempts_behind(work: Work) -> None:
    work.error = OSError("down")
    await work.job.done()
    work.error = None
    await work.job.done()
    runs = work.runs
    await asyncio.sleep(2 * system.RETRY_FIRST)
    assert work.runs == runs


async def test_programs() -> None:
    assert await system.run("cat", text="said") == "said"
    assert (await system.succeeds("true"), await system.succeeds("false")) == (True, False)
    with pytest.raises(system.CommandError, match="failed: two lines"):
        await system.run("sh", "-c", "printf 'two\nlines' >&2; false")


async def test_after_a_burst_changes_keep_the_interval_unless_they_are_urgent() -> None:
    async def change() -> bool:
        return True

    job = system.Job("change", change, 60)
    running = asyncio.create_task(job.run())
    async with asyncio.timeout(30):
        for _ in range(system.BURST + 1):
            await job.done()
    with pytest.raises(TimeoutError):
        await asyncio.wait_for(job.done(), 0.3)
    await asyncio.wait_for(job.done(is_urgent=True), 30)
    with pytest.raises(TimeoutError):
        await asyncio.wait_for(job.done(), 0.3)
    running.cancel()
