# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""When and how the agent stops a unit."""

from __future__ import annotations

import asyncio
import logging
import time
from collections.abc import Callable
from contextlib import suppress
from dataclasses import replace

from ... import etcd as e
from ...common.unit.name import name_timer
from ...common.unit.quadlet import triggered
from ...messages.releases import JOB_FINISH_SECONDS
from ...store.model import LAUNCHED, LOADED, Assignment
from .cut_runs import CutRuns
from .fencing import Fence, stop_in_time
from .holds import find_owner
from .local import LocalUnits
from .states import AT_REST, Publisher, UnitStates

log = logging.getLogger(__name__)

#: Seconds after which a fenced unit is looked at again: when it has stopped, and when that has failed.
RECHECK_SECONDS, RETRY_SECONDS = 0.1, 0.5
#: Seconds for which a unit that leaves waits for a dependant that is still assigned here: assignments arrive one by
#: one, and on a drained machine a dependant leaves only when it is up elsewhere.
GATHER_SECONDS, DRAINED_SECONDS = 0.5, 60.0
#: Seconds after which it stops whatever its dependants do; units of two releases may even depend on each other.
ORDER_SECONDS = 600.0
#: Seconds for which a migration that has just finished stays, so that the leader sees it and does not run it again.
REPORT_SECONDS = 3.0


class Stops:
    """Stops the units of this machine.

    :param grace: that of the fence, in seconds
    :param wanted: returns what this machine is to make of a unit
    :param kick: has the agent look at a unit
    :ivar paused_timers: those that must start no further run until their job has its new content
    """

    def __init__(
        self,
        local: LocalUnits,
        states: UnitStates,
        publisher: Publisher,
        fence: Fence,
        grace: float,
        wanted: Callable[[str], Assignment | None],
        kick: Callable[[str], None],
    ) -> None:
        self._local, self._states, self._publisher, self._fence = local, states, publisher, fence
        self._wanted, self._kick = wanted, kick
        self.grace = grace
        self._has_faults = self.shuts_down = False
        self.paused_timers: set[str] = set()
        self.cuts = CutRuns(publisher.assignments)
        self._cut: set[str] = set()
        """The jobs whose present run has been reported as cut."""
        self._ended: dict[str, float] = {}
        """When migrations have ended (monotonic)."""
        self._fencing: dict[str, asyncio.Task[None]] = {}
        self._stopping: set[str] = set()
        self._changed = asyncio.Event()

    def wake(self) -> None:
        """Have the stops that wait look again: a state, an assignment, the fence or a fault has changed."""
        self._changed.set()
        self._changed.clear()

    def note_faults(self, has_faults: bool) -> None:
        """Note whether the machine is sick, so that what leaves it has no time to lose."""
        self._has_faults = has_faults
        self.wake()

    async def _await_change(self, until: float) -> None:
        with suppress(TimeoutError):  # the caller looks at the clock
            async with asyncio.timeout(until - time.monotonic()):
                await self._changed.wait()

    async def await_turn(self, name: str) -> bool:
        """Wait until a unit may be stopped. Returns False if something else is wanted of it by then."""
        want = self._wanted(name)
        if self._is_running_job(name) and not self._local[name].is_copy_of(want):
            await self._await_run(name, want)
        elif want is None and self._find_dependants(name):
            await self._await_dependants(name)
        if want is None and name in self._ended and self._states.is_inactive(name):
            await asyncio.sleep(self._ended[name] + REPORT_SECONDS - time.monotonic())
        return self._wanted(name) == want

    def on_state(self, name: str) -> None:
        """Take note of a signal of systemd about a local unit."""
        if self._local[name].is_job and self._local[name].job == LAUNCHED and self._states.is_inactive(name):
            self._ended.setdefault(name, time.monotonic())
        else:
            self._ended.pop(name, None)
        if not self._is_running_job(name):
            self._cut.discard(name)
        self.enforce_fence(name)

    def _is_running_job(self, name: str) -> bool:
        return self._local[name].is_job and self._states.get(name, AT_REST).sub in ("start-pre", "start")

    async def _await_run(self, name: str, want: Assignment | None) -> None:
        """Let a job finish its run, up to the limit."""
        log.info("unit %s may finish its run for up to %.0f s", name, JOB_FINISH_SECONDS)
        if (timer := name_timer(name)) in self._local:
            self.paused_timers.add(timer)
            self._kick(timer)
        end = time.monotonic() + JOB_FINISH_SECONDS
        while self._may_wait(name, want) and not self.shuts_down and time.monotonic() < end:
            if self._states.is_at_rest(name) or self._states[name].sub.startswith("auto-restart"):
                return
            await self._await_change(end)

    def resume_timer(self, name: str) -> None:
        """Let the timer of a job run again, if it was paused."""
        if (timer := name_timer(name)) in self.paused_timers:
            self.paused_timers.remove(timer)
            self._kick(timer)

    def note_cut(self, name: str) -> None:
        """Tell the cluster once if a unit that is about to be stopped, by whomever, is a job in the middle of a run."""
        if name in self._local and self._is_running_job(name) and name not in self._cut:
            self._cut.add(name)
            self.cuts.add(name)

    def _may_wait(self, name: str, want: Assignment | None) -> bool:
        """Whether a unit's stop may be put off any longer; ``want`` is what it is stopped for."""
        is_urgent = self.is_fenced(name) or (want is None and (self._fence.was_just_up or self._has_faults))
        return not is_urgent and self._wanted(name) == want

    def _find_dependants(self, name: str) -> list[str]:
        """Return the running units of this machine that should stop before this one.

        All jobs of its application count: a move waits for them, and the service would be down meanwhile.
        """
        own = self._local[name]
        if not own.application or not name.endswith(".service") or own.once or self._states.is_at_rest(name):
            return []
        return [
            other
            for other, one in self._local.items()
            if one.application == own.application
            and (one.is_job or own.service in one.needs.split())
            and not self._states.is_at_rest(other)
        ]

    async def _await_dependants(self, name: str) -> None:
        # beside the loop, which must see a fence while etcd is silent
        begun, drained = time.monotonic(), asyncio.create_task(self._is_drained())
        try:
            while self._may_wait(name, None) and (dependants := self._find_dependants(name)):
                limit = DRAINED_SECONDS if drained.done() and drained.result() else GATHER_SECONDS
                if any(self._wanted(one) is None for one in dependants):
                    limit = ORDER_SECONDS
                if time.monotonic() > begun + limit:
                    return
                await self._await_change(begun + limit)
        finally:
            drained.cancel()

    async def _is_drained(self) -> bool:
        assigned = self._publisher.assignments
        try:
            return await assigned.etcd.get(assigned.keys.drain(assigned.machine_id)) is not None
        except e.EtcdError:  # then no dependant will be told to leave either
            return False

    async def stop(self, name: str) -> None:
        """Stop a unit now, within the fence's time if that applies. Raises SystemdError."""
        if self.is_fenced(name):
            await asyncio.shield(self._begin_fencing(name))
        else:
            self.note_cut(name)
            self._stopping.add(name)
            try:
                await self._states.systemd.stop(self._local.service_of(name))
            finally:
                self._stopping.discard(name)
        self._ended.pop(name, None)

    async def fence_if_unknown(self, name: str) -> None:
        """Stop a fenced unit whose assignment is not known, as after a restart without etcd. Raises SystemdError."""
        assigned = self._publisher.assignments
        is_unknown = name in assigned.unusable or not assigned.known
        if is_unknown and self.is_fenced(name) and self._local[name].job == LAUNCHED:
            await self.stop(name)
            self._local.keep(name, self._local[name].stop())
            self._publisher.changed(name)

    def has_failed_by_stop(self, name: str) -> bool:
        """Whether a replica has failed as it is being stopped, by fleetd or with the owner of its namespaces.

        That is no end by itself, so the leader must not keep it from starting again.
        """
        local, want = self._local[name], self._publisher.assignments.wanted.get(name)
        if self._states.get(name, AT_REST).active != "failed" or not local.application or local.once:
            return False
        owner = find_owner(want) if want and not want.done else ""
        is_owner_down = bool(owner) and self._states.get(owner, AT_REST).active != "active"
        return name in self._stopping or name in self._fencing or is_owner_down

    async def stop_job_of(self, name: str) -> None:
        """End the run of a scheduled job if this is its timer, and a user has stopped that. Raises SystemdError."""
        assigned, job = self._publisher.assignments.wanted.get(name), triggered(name, ())
        if assigned and assigned.desired == LOADED and job in self._local and self._is_running_job(job):
            await self.stop(job)

    def enforce_fence(self, name: str) -> None:
        """End a fenced unit that its worker would not end in time.

        A worker does nothing about a job that a timer has started, nor while it waits for a stop or a reload. A unit
        whose stop waits for those of others is still "active".
        """
        self._note_exit(name)
        is_busy = name in self._stopping or self._states.get(name, AT_REST).active in ("deactivating", "reloading")
        if self.is_fenced(name) and not self._states.is_at_rest(name) and (is_busy or self._local[name].is_job):
            self._begin_fencing(name)

    def _note_exit(self, name: str) -> None:
        """Remember the exit of a replica that the fence is about to stop, as systemd forgets it then."""
        local, sub = self._local.get(name), self._states.get(name, AT_REST).sub
        if local and local.application and not local.exited and sub == "exited" and self.is_fenced(name):
            self._local.keep(name, replace(local, exited=True))
        elif local and local.exited and sub in ("start", "running"):
            self._local.keep(name, replace(local, exited=False))

    def is_fenced(self, name: str) -> bool:
        """Whether the fence forbids a unit to run."""
        return name in self._local and self._local[name].fenced and self._fence.stops(name)

    def _begin_fencing(self, name: str) -> asyncio.Task[None]:
        """Return the task that stops a unit and kills it if need be; there is one at a time."""
        if name not in self._fencing:
            self.note_cut(name)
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
        asyncio.get_running_loop().call_later(RETRY_SECONDS if error else RECHECK_SECONDS, self.enforce_fence, name)
