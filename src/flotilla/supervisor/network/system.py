# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Runs the machine's programs, and repeats a piece of work whenever it is asked for."""

from __future__ import annotations

import asyncio
import json
import logging
import threading
import time
from collections.abc import Awaitable, Callable, Sequence
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import suppress
from typing import Any, TypeVar

from ...runtime.tasks import wait_at_most

log = logging.getLogger(__name__)
T = TypeVar("T")

COMMAND_SECONDS = 30.0
RETRY_FIRST, RETRY_MOST = 0.2, 5.0
#: So many changes in a row a job makes at once, before it keeps its interval.
BURST = 8


class CommandError(OSError):
    """A program has failed; the text has its name and its own words."""


class ThreadPerCall(ThreadPoolExecutor):
    """Runs each call in a thread that ends with it. A pool keeps as many threads as were ever busy at once.

    There is no limit, as a file server that hangs holds a thread for each start that has asked it.
    """

    def submit(self, work: Callable[..., T], /, *arguments: Any, **named: Any) -> Future[T]:
        future: Future[T] = Future()

        def call() -> None:
            try:
                future.set_result(work(*arguments, **named))
            except BaseException as error:  # whatever it is, the waiter has to get it
                future.set_exception(error)

        future.set_running_or_notify_cancel()
        threading.Thread(target=call, daemon=True).start()
        return future


async def run(*words: str, text: str = "", seconds: float = 0.0, name: str = "") -> str:
    """Run a program with this input, and return its output. Raises CommandError, or OSError if there is none.

    :param seconds: that it may take, if not ``COMMAND_SECONDS``
    :param name: what errors call it, if not by its first words
    """
    pipe = asyncio.subprocess.PIPE
    process = await asyncio.create_subprocess_exec(*words, stdin=pipe, stdout=pipe, stderr=pipe)
    try:
        async with asyncio.timeout(seconds := seconds or COMMAND_SECONDS):
            output, said = await process.communicate(text.encode())
    except TimeoutError:
        raise CommandError(f"{name or words[0]} did not end within {seconds:g} s") from None
    finally:
        if process.returncode is None:
            # it may have ended just now
            with suppress(ProcessLookupError):
                process.kill()
    if process.returncode:
        name = name or " ".join(words[:3])
        raise CommandError(f"{name} failed: {' '.join(said.decode(errors='replace').split())[:500]}")
    return output.decode(errors="replace")


async def succeeds(*words: str) -> bool:
    """Run a program whose exit status is the answer to a question."""
    try:
        await run(*words)
    except CommandError:
        return False
    return True


async def ask_ip(*words: str) -> list[dict[str, Any]]:
    """Return the links, addresses, routes or rules that ``ip`` lists for these words. Raises OSError."""
    return list(json.loads(await run("ip", "-json", *words) or "[]"))


async def tell_ip(lines: Sequence[str]) -> None:
    """Run these commands of ``ip`` for IPv4, up to the first that fails. Raises OSError."""
    if lines:
        await run("ip", "-4", "-batch", "-", text="".join(f"{line}\n" for line in lines))


class Job:
    """Work that brings a part of the machine in line with what is wanted now. One run serves all who asked before it.

    :ivar error: why the last run failed, "" if it did not; a failed run is repeated
    """

    def __init__(self, what: str, work: Callable[[], Awaitable[bool | None]], interval: float = 0.0) -> None:
        """:param what: the work in words that follow "cannot"
        :param work: returns True if it has made a change for which ``interval`` holds
        :param interval: seconds between such changes after a burst of them, as when many containers start
        """
        self.error = ""
        self._what, self._work, self._interval = what, work, interval
        self._due = 0.0
        """When the next change would be made if all had kept the interval."""
        self._wanted, self._urgent = asyncio.Event(), asyncio.Event()
        self._next_done = asyncio.Event()

    def kick(self) -> None:
        """Have it run soon."""
        self._wanted.set()

    async def done(self, is_urgent: bool = False) -> str:
        """Return, with its error or "", when a run has ended that began after this call.

        :param is_urgent: whether that run begins without regard to the interval
        """
        if is_urgent:
            self._urgent.set()
        ended = self._next_done
        self.kick()
        await ended.wait()
        return self.error

    async def run(self) -> None:
        """Serve for ever."""
        delay, retry = RETRY_FIRST, None
        while True:
            await self._wanted.wait()
            self._wanted.clear()
            self._urgent.clear()
            ended, self._next_done, begun = self._next_done, asyncio.Event(), time.monotonic()
            await self._attempt()
            ended.set()
            if retry:  # else each request during a failure would add a series of attempts
                retry.cancel()
            retry = asyncio.get_running_loop().call_later(delay, self.kick) if self.error else None
            delay = min(2 * delay, RETRY_MOST) if self.error else RETRY_FIRST
            # on a busy machine more changes come together
            pause = max(min(time.monotonic() - begun, 0.2), self._due - BURST * self._interval - time.monotonic())
            await wait_at_most(pause, self._urgent.wait())

    async def _attempt(self) -> None:
        before = self.error
        try:
            if await self._work():
                now = time.monotonic()
                # however many urgent runs there were, no other waits for more than one interval
                self._due = min(max(self._due, now), now + BURST * self._interval) + self._interval
            self.error = ""
        except Exception as error:  # whatever it is, the other parts have to go on, and this one is tried again
            self.error = f"cannot {self._what}: {str(error) or type(error).__name__}"
            if self.error != before:
                log.warning("%s", self.error, exc_info=isinstance(error, (LookupError, TypeError, AttributeError)))
        if before and not self.error:
            log.info("can %s again", self._what)
