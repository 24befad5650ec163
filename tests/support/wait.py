# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The one way in which tests wait for a condition, and its twin for asyncio."""

import asyncio
import inspect
import time
from collections.abc import Callable
from typing import Any

from ansible_collections.flotilla.cluster.extensions.fixtures import give_up_after, wait

__all__ = ["wait", "wait_async"]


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
        give_up_after(end, what, seconds, last)
        await asyncio.sleep(pause)
