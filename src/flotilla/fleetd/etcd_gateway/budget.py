# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""How much of the gateway's time and memory one container gets."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager

from ... import etcd as e
from ...runtime.rate_limit import RateLimit
from .namespace import RefusalError
from .protobuf import MOST_FIELDS

#: Steps at once, and then a second. A step is a connection, a frame, a message, or STEP_BYTES of their content.
BURST, RATE, STEP_BYTES = 10_000, 2000, 4096
#: Bytes of open calls, of requests that are not answered yet, and of answers that the container has not read.
MOST_HELD = 16 << 20
#: What an open call counts for, beside its messages.
CALL_BYTES = 16 << 10
#: What a message inside another one counts for, beside its content.
_MESSAGE_BYTES = 64
_FIELDS_IN_A_STEP = 256


def weigh(value: object) -> int:
    """Return the bytes that a decoded message counts for."""
    if isinstance(value, dict):
        return _MESSAGE_BYTES + sum(map(weigh, value.values()))
    if isinstance(value, list):
        return sum(map(weigh, value))
    return len(value) if isinstance(value, bytes) else 8


class Budget:
    """One container's. Work beyond it waits, and memory beyond it is refused."""

    def __init__(self) -> None:
        self._rate = RateLimit(BURST, RATE)
        self.held = 0

    async def spend(self, size: int = 0, steps: int = 1) -> None:
        """Count steps and ``size`` bytes, and return when the container has its turn again."""
        self._rate.take(steps + size / STEP_BYTES, now := time.monotonic())
        await asyncio.sleep(self._rate.wait(now))

    async def spend_on_parsing(self, size: int) -> None:
        """As :meth:`spend`, for a request of this size: it may consist of small fields, and be refused at the last."""
        await self.spend(size, min(size, MOST_FIELDS) // _FIELDS_IN_A_STEP)

    def take(self, size: int) -> None:
        """Count bytes as held until :meth:`release`. Raises RefusalError if that would be too many."""
        if self.held + size > MOST_HELD:
            raise RefusalError(e.EXHAUSTED, "etcdserver: too many requests")
        self.held += size

    def release(self, size: int) -> None:
        self.held -= size

    @contextmanager
    def hold(self, size: int) -> Iterator[None]:
        """Count bytes as held while the block runs. Raises RefusalError."""
        self.take(size)
        try:
            yield
        finally:
            self.release(size)

    @contextmanager
    def meter(self) -> Iterator[Callable[[int], None]]:
        """Yield a function that sets how many bytes the block holds now, and raises RefusalError for too many."""
        held = 0

        def set_held(size: int) -> None:
            nonlocal held
            self.take(size - held)
            held = size

        try:
            yield set_held
        finally:
            self.release(held)
