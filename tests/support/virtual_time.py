# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A clock that skips the time in which all threads of a test only wait.

A thread waits while it is in ``time.sleep``, an idle event loop, the file of a socket or a ``threading.Condition``,
which is also behind events, timers, queues and futures. Nothing is skipped while a thread does anything else, or a
child process runs. The monotonic clock stands still while no thread waits, so a test that is one event loop takes the
same course under any load.

Servers that were started before the clock, such as the fixture ``etcd_process``, are unknown to it: requests to them
would time out at once.
"""

from __future__ import annotations

import asyncio
import math
import os
import queue
import select
import selectors
import socket
import ssl
import subprocess
import threading
import time
from collections.abc import Collection, Iterator
from contextlib import suppress
from dataclasses import dataclass
from time import clock_gettime, monotonic
from types import SimpleNamespace
from typing import Any

import pytest

#: Seconds that pass with each look at the clock, so that a deadline that is reached is also over.
_TICK = 1e-6
#: Seconds between two looks whether the last thread that worked has ended.
_LOOK = 0.1


@dataclass(frozen=True)
class _Waiter:
    """A thread that waits until ``end``, or for input on one of ``inputs``. The eventfd ``alarm`` wakes it."""

    end: float
    inputs: tuple[int, ...]
    alarm: int


def _poll(descriptors: Collection[int], seconds: float | None) -> set[int]:
    """Return the descriptors that can be read, as soon as there is one."""
    poll = select.poll()
    for descriptor in descriptors:
        poll.register(descriptor, select.POLLIN)
    return {descriptor for descriptor, _event in poll.poll(None if seconds is None else seconds * 1000)}


class VirtualTime:
    """The clock. ``skipped`` is the number of seconds that it has skipped."""

    def __init__(self) -> None:
        self.skipped = 0.0
        self._lock = threading.RLock()
        self._now = self._looked = monotonic()
        self._waiters: dict[threading.Thread, _Waiter] = {}
        self._strangers = set(threading.enumerate()) - {threading.current_thread()}
        """Threads that are none of the test's. They wait in real time."""
        self._children: list[subprocess.Popen[Any]] = []
        self._jobs: set[asyncio.Future[Any]] = set()
        self._handing_over = 0
        """How many loops are giving a job to a pool. They may wait for a new thread, while an old one has the job."""

    def monotonic(self) -> float:
        with self._lock:
            looked, self._looked = self._looked, monotonic()
            self._now += self._looked - looked if self._waiters else _TICK
            return self._now

    def wait(self, seconds: float | None, *inputs: int) -> bool:
        """Wait for input on one of these descriptors; return False if the seconds are over first."""
        if (thread := threading.current_thread()) in self._strangers:
            return bool(_poll(inputs, seconds))
        alarm = os.eventfd(0)
        try:
            with self._lock:
                end = self.monotonic() + (math.inf if seconds is None else seconds)
                self._waiters[thread] = _Waiter(end, inputs, alarm)
                self._skip()
            while (left := end - self.monotonic()) > 0:
                ready = _poll((alarm, *inputs), min(left, _LOOK))
                if ready - {alarm}:
                    return True
                if ready:
                    os.eventfd_read(alarm)
                else:
                    with self._lock:
                        self._skip()
            return bool(_poll(inputs, 0))
        finally:
            with self._lock:
                self.monotonic()
                self._waiters.pop(thread, None)
                os.close(alarm)

    def await_notification(self, condition: Any, timeout: float | None = None) -> bool:
        """Do what ``threading.Condition.wait`` does."""
        notified = os.eventfd(0)
        waiter = SimpleNamespace(release=lambda: os.eventfd_write(notified, 1))
        condition._waiters.append(waiter)
        held = condition._release_save()
        try:
            return self.wait(None if timeout is None else max(timeout, 0), notified)
        finally:
            condition._acquire_restore(held)
            with suppress(ValueError):  # notify() has removed it
                condition._waiters.remove(waiter)
            os.close(notified)

    def _is_idle(self) -> bool:
        threads = set(threading.enumerate()) - self._strangers
        pool = {thread for thread in threads if thread.name.startswith("asyncio_")}  # they live on between their jobs
        self._children = [child for child in self._children if child.returncode is None]
        if self._children or self._handing_over or threads - pool - self._waiters.keys():
            return False
        if len(pool & self._waiters.keys()) != len(self._jobs):
            return False
        return not _poll([descriptor for waiter in self._waiters.values() for descriptor in waiter.inputs], 0)

    def _skip(self) -> None:
        """Go to the end of the first wait, if nothing can happen before."""
        first = min(waiter.end for waiter in self._waiters.values())
        if first < math.inf and self._is_idle() and (left := first - self.monotonic()) > 0:
            self._now += left
            self.skipped += left
            for waiter in self._waiters.values():
                os.eventfd_write(waiter.alarm, 1)

    def install(self, monkeypatch: pytest.MonkeyPatch) -> None:
        """Have this process tell the time and wait by this clock."""
        select_events, read, start = selectors.EpollSelector.select, socket.SocketIO.readinto, subprocess.Popen.__init__
        run_in_executor = asyncio.BaseEventLoop.run_in_executor
        suspended = clock_gettime(time.CLOCK_BOOTTIME) - monotonic()

        def tell(clock: int) -> float:
            return self.monotonic() + suspended if clock == time.CLOCK_BOOTTIME else clock_gettime(clock)

        def idle(selector: selectors.EpollSelector, timeout: float | None = None) -> Any:
            if timeout is None or timeout > 0:
                self.wait(timeout, selector.fileno())
            return select_events(selector, 0)

        def read_socket(stream: Any, buffer: Any) -> int | None:
            own = stream._sock
            has_input = isinstance(own, ssl.SSLSocket) and own.pending()
            if own.getblocking() and not has_input and not self.wait(own.gettimeout(), own.fileno()):
                raise TimeoutError("timed out")
            return read(stream, buffer)

        def start_child(child: subprocess.Popen[Any], *arguments: Any, **options: Any) -> None:
            start(child, *arguments, **options)
            with self._lock:
                self._children.append(child)

        def start_job(*arguments: Any) -> asyncio.Future[Any]:
            self._handing_over += 1
            try:
                self._jobs.add(job := run_in_executor(*arguments))
            finally:
                self._handing_over -= 1
            job.add_done_callback(self._jobs.remove)
            return job

        for name in ("time.monotonic", "queue.time", "threading._time"):
            monkeypatch.setattr(name, self.monotonic)
        monkeypatch.setattr(time, "clock_gettime", tell)
        # never behind the dates of files and certificates
        monkeypatch.setattr(time, "time", lambda: clock_gettime(time.CLOCK_REALTIME) + self.skipped)
        monkeypatch.setattr(time, "sleep", self.wait)
        monkeypatch.setattr(threading.Condition, "wait", lambda *given, **more: self.await_notification(*given, **more))
        # SimpleQueue waits in C. Pools keep it, or a thread without a job would count as a job that waits.
        monkeypatch.setattr("concurrent.futures.thread.queue", SimpleNamespace(**vars(queue)))
        monkeypatch.setattr(queue, "SimpleQueue", queue.Queue)
        monkeypatch.setattr(selectors.EpollSelector, "select", idle)
        monkeypatch.setattr(socket.SocketIO, "readinto", read_socket)
        monkeypatch.setattr(subprocess.Popen, "__init__", start_child)
        monkeypatch.setattr(asyncio.BaseEventLoop, "run_in_executor", start_job)


@pytest.fixture
def virtual_time(request: pytest.FixtureRequest) -> Iterator[VirtualTime | None]:
    """Skip the time in which the test only waits, unless it has a real etcd."""
    if "etcd_process" in request.fixturenames:
        yield None
        return
    with pytest.MonkeyPatch.context() as monkeypatch:
        clock = VirtualTime()
        clock.install(monkeypatch)
        yield clock
