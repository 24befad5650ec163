# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Begins a shutdown with a drain, so that replicas are up elsewhere before they stop here.

At a shutdown systemd stops all units at once. Replicas are ordered to stop after ``fleet-drain.service``, whose stop
waits for fleetd's word, but never beyond the machine's lease. The drain is a mark in the machine's presence: it ends
with that lease or the next boot, and a person's drain is another record, which stays.
"""

from __future__ import annotations

import asyncio
import logging

from ... import etcd as e
from ...common.unit.file import requirements
from ...runtime.state_files import StateFiles
from ...store.presence import Presence
from ..agent.agent import Agent
from ..api.registry import Registry
from ..host.systemd import SystemdError

log = logging.getLogger(__name__)

UNIT = "fleet-drain.service"
#: The state file for which that unit waits.
DONE = "drained"
#: Seconds for which a drain may delay a shutdown.
LIMIT_SECONDS = 120.0
LOOK_SECONDS = 0.2


class ShutdownDrain:
    """The drain of one fleetd; :meth:`run` is for when that is stopped, for whatever reason."""

    def __init__(self, agent: Agent, presence: Presence, registry: Registry, state_files: StateFiles) -> None:
        self._agent, self._presence, self._registry, self._state_files = agent, presence, registry, state_files
        state_files.remove(DONE)  # of a fleetd that was stopped in this boot

    def _has_lease(self) -> bool:
        return self._presence.lease is not None and self._presence.lease.left > 0

    def _list_serving(self) -> list[str]:
        """Return the units that run here, and that a drain leaves here until they are up on another machine."""
        states = self._agent.states
        return sorted(
            name
            for name, want in self._agent.assignments.wanted.items()
            if name in states and states[name].active == "active" and requirements(name, want.options).start_first
        )

    async def _is_worthwhile(self) -> bool:
        """Return whether the machine is shutting down with replicas that another one could take."""
        if not self._list_serving() or not self._has_lease():
            return False
        if await self._agent.systemd.queued_job_type(UNIT) != "stop":  # only fleetd is stopped or restarted
            return False
        others = [machine for machine in await self._registry.machines() if machine.id != self._agent.machine_id]
        return any(not machine.draining for machine in others)

    async def run(self) -> None:
        """Return when the replicas have moved, or cannot; systemd then stops them. Raises nothing."""
        try:
            async with asyncio.timeout(LIMIT_SECONDS):
                if await self._is_worthwhile():
                    log.info("the shutdown waits until these run elsewhere: %s", ", ".join(self._list_serving()))
                    self._presence.tell_draining()
                    # assignments, states and the lease have no common event
                    while self._list_serving() and self._has_lease():  # noqa: ASYNC110
                        await asyncio.sleep(LOOK_SECONDS)
        except (e.EtcdError, SystemdError, TimeoutError) as error:
            log.warning("replicas stop before they run elsewhere: %s", str(error) or "that takes too long")
        finally:
            self._state_files.keep(DONE, {})
