# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Waits for asyncio tasks, and ends them."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable
from contextlib import suppress
from typing import Any


async def cancel_and_wait(*tasks: asyncio.Future[Any]) -> None:
    """Cancel tasks, and wait until they have ended; what they raise is dropped."""
    for task in tasks:
        task.cancel()
    await asyncio.gather(*tasks, return_exceptions=True)


async def wait_at_most(seconds: float | None, work: Awaitable[object]) -> None:
    """Return when the work has ended, or cancel it after so many seconds."""
    # not wait_for: before Python 3.12 it swallows a cancellation in the moment in which the wait is over
    with suppress(TimeoutError):  # the caller looks at what has come of it
        async with asyncio.timeout(seconds):
            await work


async def run_until_first(*works: Awaitable[object], seconds: float | None = None) -> None:
    """Run works until one ends or fails, or for so many seconds, and then cancel the others."""
    tasks = [asyncio.ensure_future(work) for work in works]
    try:
        done, _pending = await asyncio.wait(tasks, timeout=seconds, return_when=asyncio.FIRST_COMPLETED)
        for task in done:
            task.result()
    finally:
        await cancel_and_wait(*tasks)
