# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""How the agent stops units with ``OnPartition=stop`` before another machine may start them."""

from __future__ import annotations

import asyncio
import logging
import math
from collections.abc import Callable

from ... import etcd as e
from ...runtime.clock import now, trusted_until
from ...runtime.state_files import StateFiles
from ..host.supervisor_fence import skip_draining
from ..host.systemd import Systemd
from .states import Publisher

log = logging.getLogger(__name__)

JUST_SECONDS = 1.0  # in which the agent acts on the assignments that it has read after a fence


class Fence:
    """Knows whether the machine may have been taken for dead, so that its fenced units must not run (``is_up``).

    ``on_change`` is called with the reason when that changes.
    """

    def __init__(self, state_files: StateFiles, publisher: Publisher, on_change: Callable[[str], None]) -> None:
        self.is_up = False
        self._state_files = state_files
        self._publisher = publisher
        self._on_change = on_change
        self._lowered_at = -math.inf

    @property
    def was_just_up(self) -> bool:
        """Whether it is up or was a moment ago, so that units which are taken away may run elsewhere already."""
        return self.is_up or now() < self._lowered_at + JUST_SECONDS

    async def run(self) -> None:
        """Up when the machine's lease may have ended, down when there is one and etcd was read again."""
        while True:
            lease = self._publisher.lease
            left = (trusted_until(self._state_files) if lease is None else lease.deadline) - now()
            if not self.is_up:
                if left > 0:
                    await asyncio.sleep(min(left, 1.0))
                    continue
                self.is_up = True
                self._on_change("the machine may be declared dead, stopping its OnPartition=stop units")
            elif left > 0 and lease is not None:
                try:
                    await self._publisher.assignments.read()
                except e.EtcdError as exc:
                    log.info("still fenced: %s", exc)
                else:
                    self.is_up, self._lowered_at = False, now()
                    self._on_change("the machine is present again")
                    continue
            await asyncio.sleep(0.2)


async def stop_in_time(systemd: Systemd, name: str, grace: float) -> None:
    """Stop a fenced unit before another machine may start it, with SIGKILL when it takes half of the ``grace``."""
    skip_draining(name)
    stop = asyncio.ensure_future(systemd.stop(name))
    done, _pending = await asyncio.wait([stop], timeout=grace / 2)
    if not done:
        log.warning("%s does not stop, killing it", name)
        await systemd.kill(name)
    await stop
