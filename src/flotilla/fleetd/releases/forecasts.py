# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Computes forecasts so that they harm nothing: neither the request that they are part of, nor the machine's lease."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable
from typing import TypeVar

log = logging.getLogger(__name__)

#: For which a request waits for its forecast; well below the patience of clients.
SECONDS = 15.0

T = TypeVar("T")


class ForecastError(Exception):
    """The text says why a forecast is not known."""


class Forecaster:
    """Has one thread work at a time: each further one would take the interpreter from the event loop for longer."""

    def __init__(self) -> None:
        self._turn = asyncio.Lock()

    async def compute(self, predict: Callable[[], T]) -> T:
        """Return the result of a pure function. Raises ForecastError, and nothing else."""
        try:
            async with asyncio.timeout(SECONDS):
                await self._turn.acquire()
                job = asyncio.get_running_loop().run_in_executor(None, predict)
                job.add_done_callback(lambda _job: self._turn.release())  # a thread outlasts a request that has ended
                return await asyncio.shield(job)
        except TimeoutError:
            raise ForecastError(f"fleetd has not worked that out within {SECONDS:g} s") from None
        except Exception as error:
            log.exception("a forecast has failed")
            raise ForecastError("fleetd has failed to work that out, and its log says why") from error
