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
from ...common import codec
from ...runtime.clock import now, trusted_until
from ...runtime.link import run_beside
from ...runtime.state_files import StateFiles
from ...store.presence import Lease
from ..cluster.promise_rule import Held
from ..host.supervisor_fence import skip_draining
from ..host.systemd import Systemd
from .states import Publisher

log = logging.getLogger(__name__)

JUST_SECONDS = 1.0  # in which the agent acts on the assignments that it has read after a fence


class Fence:
    """Knows whether the machine may have been taken for dead, so that its fenced units must not run (``is_up``).

    Units with a standby are spared while they have a promise (``held``). ``on_change`` is called with the reason when
    the fence goes up or down, and when a promise has run out.
    """

    def __init__(self, state_files: StateFiles, publisher: Publisher, on_change: Callable[[str], None]) -> None:
        self.is_up = False
        self._state_files = state_files
        self._publisher = publisher
        self._on_change = on_change
        self._lowered_at = -math.inf
        self.held = state_files.load("held", Held) or Held()

    def stops(self, name: str) -> bool:
        """Whether a unit with ``OnPartition=stop`` must not run now."""
        return self.is_up and not self.held.covers(name, now())

    def rely_on(self, held: Held) -> None:
        """Go by these promises, as do ``fleetd --fence`` and the next fleetd. Raises OSError."""
        if held != self.held:
            self._state_files.write("held", codec.encode(held))
            self.held = held

    def list_spared(self, lease: Lease) -> list[e.Json]:
        """Return the writes of the states of units that may have run on a promise while the fence is up."""
        return self._publisher.list_writes(self.held.until if self.is_up else (), lease)

    @property
    def lease_end(self) -> float:
        """Until when the lease lets units run. A new one does not count before the fence is down."""
        return -math.inf if self.is_up else self._deadline

    @property
    def _deadline(self) -> float:
        lease = self._publisher.lease
        return trusted_until(self._state_files) if lease is None else lease.deadline

    @property
    def was_just_up(self) -> bool:
        """Whether it is up or was a moment ago, so that units which are taken away may run elsewhere already."""
        return self.is_up or now() < self._lowered_at + JUST_SECONDS

    async def run(self) -> None:
        """Up when the machine's lease may have ended, down when there is one and etcd was read again."""
        while True:
            while (left := self._deadline - now()) > 0:  # noqa: ASYNC110 (a deadline)
                await asyncio.sleep(min(left, 1.0))
            self.is_up, spared = True, self._list_covered()
            self._on_change("the machine may be declared dead, stopping its OnPartition=stop units")
            # beside the reading of etcd, which may hang
            await run_beside(self._await_return(), self._watch_promises(spared))
            self.is_up, self._lowered_at = False, now()
            self._on_change("the machine is present again")

    async def _await_return(self) -> None:
        while True:
            await asyncio.sleep(0.2)
            if self._publisher.lease is not None and self._publisher.lease.left > 0:
                try:
                    await self._publisher.assignments.read()
                except e.EtcdError as exc:
                    log.info("still fenced: %s", exc)
                else:
                    return

    def _list_covered(self) -> set[str]:
        return {name for name in self.held.until if self.held.covers(name, now())}

    async def _watch_promises(self, spared: set[str]) -> None:
        if spared:
            log.warning("running on, as the standby machine promises not to take over: %s", ", ".join(sorted(spared)))
        while spared:
            await asyncio.sleep(0.1)
            if (covered := self._list_covered()) != spared:
                spared = covered
                self._on_change("a standby machine's promise has run out, stopping the OnPartition=stop units")


async def stop_in_time(systemd: Systemd, name: str, grace: float) -> None:
    """Stop a fenced unit before another machine may start it, with SIGKILL when it takes half of the ``grace``."""
    skip_draining(name)
    # The first also stops the units that are part of it. The second keeps it from waiting for them, or at a shutdown
    # for its dependants: a SIGKILL before its stop has begun would leave its container to a slow, orderly stop.
    stop = asyncio.gather(systemd.stop(name), systemd.stop(name, "ignore-dependencies"))
    done, _pending = await asyncio.wait([stop], timeout=grace / 2)
    if not done:
        log.warning("%s does not stop, killing it", name)
        await systemd.kill(name)
    await stop
