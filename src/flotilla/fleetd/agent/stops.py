# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""When and how the agent stops a unit."""

from __future__ import annotations

import asyncio
import logging

from .fencing import Fence, stop_in_time
from .local import LocalUnits
from .states import AT_REST, UnitStates

log = logging.getLogger(__name__)

POLL_SECONDS = 0.1
RETRY_SECONDS = 0.5


class Stops:
    """Stops the units of this machine. ``grace`` is the fence's, in seconds."""

    def __init__(self, local: LocalUnits, states: UnitStates, fence: Fence, grace: float) -> None:
        self._local, self._states, self._fence, self.grace = local, states, fence, grace
        self._fencing: dict[str, asyncio.Task[None]] = {}

    async def stop(self, name: str) -> None:
        """Stop a unit now, within the fence's time if that applies. Raises SystemdError."""
        if self._is_fenced(name):
            await asyncio.shield(self._begin_fencing(name))
        else:
            await self._states.systemd.stop(self._local.service_of(name))

    def enforce_fence(self, name: str) -> None:
        """End a fenced unit that its worker would not end in time.

        A worker does nothing about a job that a timer has started, nor while it waits for a stop or a reload.
        """
        is_busy = self._states.get(name, AT_REST).active in ("deactivating", "reloading")
        if self._is_fenced(name) and not self._states.is_at_rest(name) and (is_busy or self._local[name].is_job):
            self._begin_fencing(name)

    def _is_fenced(self, name: str) -> bool:
        return self._fence.is_up and name in self._local and self._local[name].fenced

    def _begin_fencing(self, name: str) -> asyncio.Task[None]:
        """Return the task that stops a unit and kills it if need be; there is one at a time."""
        if name not in self._fencing:
            work = stop_in_time(self._states.systemd, self._local.service_of(name), self.grace)
            self._fencing[name] = asyncio.create_task(work)
            self._fencing[name].add_done_callback(lambda _task: self._end_fencing(name))
        return self._fencing[name]

    def _end_fencing(self, name: str) -> None:
        task = self._fencing.pop(name)
        if task.cancelled():
            return
        if error := task.exception():
            log.warning("unit %s is not fenced yet: %s", name, error)
        # its timer may have started it once more meanwhile
        asyncio.get_running_loop().call_later(RETRY_SECONDS if error else POLL_SECONDS, self.enforce_fence, name)
