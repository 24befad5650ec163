# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Computes forecasts so that they harm nothing: neither the request that they are part of, nor the machine's lease."""

from __future__ import annotations

import asyncio
import logging
import threading
from collections.abc import Callable, Iterable
from itertools import takewhile

from ...messages.what_if import MachineLoss

log = logging.getLogger(__name__)

#: For which a request waits for its forecast; well below the patience of clients.
SECONDS = 15.0


class ForecastError(Exception):
    """The text says why a forecast is not known."""


class Forecaster:
    """Has one thread work at a time: each further one would take the interpreter from the event loop for longer."""

    def __init__(self) -> None:
        self._turn = asyncio.Lock()
        self._last: tuple[object, list[MachineLoss]] = None, []

    async def _run(self, predict: Callable[[], Iterable[MachineLoss]], state: object) -> list[MachineLoss]:
        await self._turn.acquire()
        if state is not None and state == self._last[0]:
            self._turn.release()
            return self._last[1]
        has_ended = threading.Event()
        job = asyncio.get_running_loop().run_in_executor(
            None, lambda: list(takewhile(lambda _loss: not has_ended.is_set(), predict()))
        )
        try:
            losses = await asyncio.shield(job)
        finally:
            has_ended.set()
            job.add_done_callback(lambda _job: self._turn.release())  # the thread finishes the machine that it is at
        if state is not None:
            self._last = state, losses
        return losses

    async def compute(self, predict: Callable[[], Iterable[MachineLoss]], state: object = None) -> list[MachineLoss]:
        """Return what a pure function yields. Raises ForecastError, and nothing else.

        :param state: all that the result depends on; while that is equal, the last result is returned again
        """
        try:
            async with asyncio.timeout(SECONDS):
                return await self._run(predict, state)
        except TimeoutError:
            raise ForecastError(f"fleetd has not worked that out within {SECONDS:g} s") from None
        except Exception as error:
            log.exception("a forecast has failed")
            raise ForecastError("fleetd has failed to work that out, and its log says why") from error
