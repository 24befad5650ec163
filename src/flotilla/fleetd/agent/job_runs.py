# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Records the runs of this machine's scheduled jobs, and makes up one that has never begun.

That is also how a job runs whose time the clock skips when summer time begins.

systemd's timers start them. A job's unit first asks :meth:`JobRuns.begin`, and is skipped unless etcd has the run.
"""

from __future__ import annotations

import asyncio
import logging
import time
from collections.abc import Awaitable, Callable
from contextlib import suppress
from dataclasses import replace
from pathlib import Path

from ... import etcd as e
from ...common.layout import JOB_ENDS
from ...common.unit.name import name_timer
from ...messages.overview import RUNNING, JobRun
from ...runtime.tasks import wait_at_most
from ...store.jobs import JobRecord, judge_end, take_over
from ...store.model import LAUNCHED, Assignment, Unit, decode_all, encode_record
from ...store.pauses import read_pause
from ..host import calendar
from ..host.systemd import SystemdError
from .agent import Agent

log = logging.getLogger(__name__)

#: Seconds after its time at which a run that the timer has not started is made up.
LATE_SECONDS = 10
#: Seconds between two looks at the clock, which may be set at any time.
LOOK_SECONDS = 20.0

FindNext = Callable[[str, float], Awaitable[float]]


def _read_schedule(timer: Assignment) -> str:
    return next((one.value for one in timer.options if one.name == "OnCalendar"), "")


class RefusedError(Exception):
    """A run must not begin; the text says why."""


class JobRuns:
    """``ends`` is the folder in which the units of jobs note how their runs have ended."""

    def __init__(self, agent: Agent, find_next: FindNext = calendar.find_next_local, ends: str = JOB_ENDS) -> None:
        self._agent, self._assigned, self._find_next, self._ends = agent, agent.assignments, find_next, Path(ends)
        self._records: dict[str, JobRecord] = {}
        """As etcd has them."""
        self._retry_at: dict[str, float] = {}
        """Of jobs that were made up. A start that is skipped changes the unit's state, which brings the next look."""
        self._changed, self._writing = asyncio.Event(), asyncio.Lock()

    def on_state(self, name: str) -> None:
        """Have the jobs looked at, if this unit is one or a timer."""
        if name.endswith(".timer") or name in self._records:
            self._changed.set()

    def list_running(self) -> dict[str, str]:
        """Return systemd's id of each run that is under way, by the name of its job."""
        running = ((name, one) for name, one in self._records.items() if one.is_running)
        return {name: one.invocation for name, one in running if not self._agent.states.is_at_rest(name)}

    def _find_timer(self, name: str) -> Assignment | None:
        """Return the timer of a job while it is to run here."""
        timer = self._agent.wanted(name_timer(name))
        return timer if timer and timer.desired == LAUNCHED else None

    async def _compute_due(self, timer: Assignment, after: float) -> int:
        return int(await self._find_next(_read_schedule(timer), after))

    async def _read(self, name: str) -> JobRecord:
        """Return a job's record; for one that has just come, that of all machines."""
        if name in self._records:
            return self._records[name]
        keys, machine, want = self._assigned.keys, self._assigned.machine_id, self._assigned.wanted.get(name)
        is_global = want is not None and Unit(name, want.options).is_global
        prefix = keys.job(machine, name) if is_global else keys.all("job")
        kvs = [kv for kv in (await self._assigned.etcd.prefix(prefix)).kvs if keys.split(kv.key)[2] == name]
        return take_over(decode_all(JobRecord, keys.all("job"), kvs).values(), machine, int(time.time()))

    async def _write(self, name: str, record: JobRecord, *guards: e.Json) -> bool:
        key = self._assigned.keys.job(self._assigned.machine_id, name)
        if record != self._records.get(name):
            if not (await self._assigned.etcd.txn(guards, [e.op_put(key, encode_record(record))])).succeeded:
                return False
            self._records[name] = record
        return True

    def _end_run(self, name: str, record: JobRecord) -> JobRecord:
        """Return the record of a job whose run is over, with how it has ended."""
        note = ""
        with suppress(OSError, ValueError):  # there is none after a boot, or a fence
            note = (self._ends / name).read_text("ascii")
        result, ended, status = judge_end(note, record.invocation)
        return record.end_run(result, ended or int(time.time()), status)

    async def begin(self, name: str, invocation: str) -> None:
        """Record that a job begins a run. Raises RefusedError, and EtcdError if that cannot be written."""
        assigned, lease = self._assigned, self._agent.publisher.lease
        if name not in assigned.wanted or lease is None or lease.left <= 0:
            raise RefusedError("this machine does not know that it still has the job")
        async with self._writing:
            record, now = await self._read(name), time.time()
            if record.invocation == invocation:  # a request that is repeated
                return
            application = Unit(name, assigned.wanted[name].options).application
            is_paused, still = await read_pause(assigned.etcd, assigned.keys, application, name_timer(name))
            if is_paused:  # the run stays due
                raise RefusedError("a backup or a restore has stopped its services; a scheduled run follows after that")
            record = self._end_run(name, record) if record.is_running else record
            record = replace(record, invocation=invocation, last=JobRun(RUNNING, int(now), machine=assigned.machine_id))
            if timer := self._find_timer(name):
                if not 0 < record.due <= now and await calendar.is_repeat(_read_schedule(timer), now):
                    raise RefusedError("the clock was put back, and shows the time of this run for the second time")
                record = replace(record, timer=timer.revision, due=await self._compute_due(timer, now))
            guard = e.if_mod(assigned.keys.assign(assigned.machine_id, name), assigned.revisions.get(name, 0))
            if not await self._write(name, record, guard, still):
                raise RefusedError("the job is being changed, moved or paused")

    async def _has_ended(self, name: str) -> bool:
        """Ask systemd: its signal of a start may come later than the unit's request."""
        return (await self._agent.systemd.states([name]))[name].active in ("inactive", "failed")

    async def _look(self, name: str) -> None:
        async with self._writing:
            record, now, timer = await self._read(name), time.time(), self._find_timer(name)
            if record.is_running and await self._has_ended(name):
                record = self._end_run(name, record)
            # a run that is due stays so, unless a person has stopped or changed the schedule
            if timer and (record.timer != timer.revision or not record.due):
                record = replace(record, timer=timer.revision, due=await self._compute_due(timer, now))
            await self._write(name, record)
            if name not in self._agent.local:
                del self._records[name]
        is_timer_up = not self._agent.states.is_at_rest(name_timer(name))
        self._retry_at = {job: at for job, at in self._retry_at.items() if at > time.monotonic()}
        is_late = 0 < record.due <= now - LATE_SECONDS and name not in self._retry_at
        if timer and is_timer_up and is_late and self._agent.states.is_at_rest(name):
            self._retry_at[name] = time.monotonic() + LOOK_SECONDS
            log.info("job %s has missed its run at %s, which is made up now", name, time.ctime(record.due))
            await self._agent.systemd.start(name)

    async def run(self) -> None:
        """Work for ever."""
        while True:
            self._changed.clear()
            local = self._agent.local
            for name in {*self._records, *(one for one in local if local[one].is_job and name_timer(one) in local)}:
                try:
                    await self._look(name)
                except (e.EtcdError, SystemdError, OSError) as error:
                    log.debug("cannot keep the record of job %s yet: %s", name, error)
            await wait_at_most(LOOK_SECONDS, self._changed.wait())  # a run may be due by now
