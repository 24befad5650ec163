# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The virtual clock skips waits, keeps their order, and skips nothing while something works."""

import asyncio
import queue
import socket
import subprocess
import threading
import time

import pytest
from support.virtual_time import virtual_time  # noqa: F401

from flotilla.runtime.clock import now

pytestmark = pytest.mark.usefixtures("virtual_time")
DAY = 86400


async def test_all_clocks_skip_what_an_event_loop_waits() -> None:
    clocks = (time.monotonic, time.time, now)
    before = [clock() for clock in clocks]
    await asyncio.sleep(DAY)
    assert [clock() - begun for clock, begun in zip(clocks, before, strict=True)] == pytest.approx([DAY] * 3, abs=60)


def test_threads_wake_in_the_order_of_their_waits() -> None:
    ours, theirs = socket.socketpair()
    with ours, theirs, ours.makefile("rb") as file:
        ours.settimeout(2 * DAY)
        timers = [threading.Timer(days * DAY, theirs.send, [b"%d" % days]) for days in (2, 1, 9)]
        for timer in timers:
            timer.start()
        assert file.read(2) == b"12"
        with pytest.raises(TimeoutError):
            file.read(1)
        timers[-1].cancel()


def test_a_queue_is_waited_for_no_longer_than_asked() -> None:
    begun = time.monotonic()
    with pytest.raises(queue.Empty):
        queue.SimpleQueue().get(timeout=1)
    assert time.monotonic() - begun < 60


async def test_nothing_is_skipped_while_a_thread_or_a_process_works() -> None:
    held = threading.Lock()
    held.acquire()
    async with asyncio.timeout(600):
        assert await asyncio.to_thread(held.acquire, timeout=0.05) is False
        process = await asyncio.create_subprocess_exec("sleep", "0.05", stdin=subprocess.DEVNULL)
        assert await process.wait() == 0
