# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The one way in which tests wait for a condition, and its twin for asyncio."""

from __future__ import annotations

import asyncio
import inspect
import time
from collections.abc import Callable
from typing import Any, TypeVar

T = TypeVar("T")


def wait(what: str, seconds: float, ready: Callable[[], T], pause: float = 0.2) -> T:
    """Call ``ready`` every ``pause`` seconds until it returns something true, and return that.

    An exception counts as "not yet", since what is waited for often refuses connections until it is there. After
    ``seconds`` this raises an AssertionError that names ``what`` and the last answer or exception. To end the wait
    at once, ``ready`` calls ``pytest.fail``.
    """
    end = time.monotonic() + seconds
    while True:
        last: object
        try:
            if last := ready():
                return last
        except Exception as error:
            last = error
        _give_up_after(end, what, seconds, last)
        time.sleep(pause)


async def wait_async(what: str, seconds: float, ready: Callable[[], Any], pause: float = 0.01) -> Any:
    """Like ``wait``, but other tasks run during the pauses, and ``ready`` may be a coroutine function."""
    end = time.monotonic() + seconds
    while True:
        try:
            last = ready()
            if inspect.isawaitable(last):
                last = await last
            if last:
                return last
        except Exception as error:
            last = error
        _give_up_after(end, what, seconds, last)
        await asyncio.sleep(pause)


def _give_up_after(end: float, what: str, seconds: float, last: object) -> None:
    if time.monotonic() <= end:
        return
    if isinstance(last, Exception):
        raise AssertionError(f"not within {seconds:g} s: {what}: {type(last).__name__}: {last}") from last
    raise AssertionError(f"not within {seconds:g} s: {what}; the last answer was {last!r}")
