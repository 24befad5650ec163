# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""What all operations need: their record in etcd, and stopping and starting an application's services in order."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Awaitable, Callable, Collection, Iterable, Sequence
from dataclasses import replace
from functools import partial
from typing import Any

from ... import etcd as e
from ...common.unit.actions import Observation, StepWait, WantedUnit, plan_actions
from ...messages.protection import Operation, Protection
from ...messages.releases import JOB_FINISH_SECONDS, Release
from ...messages.service_names import name_replica
from ...runtime.tasks import wait_at_most
from ...spec import order
from ...spec.deployment import Deployment
from ...store.model import INACTIVE, LAUNCHED, LOADED, JobState, Unit, encode_unit
from ..data.migrations import has_stopped_service, list_pending
from ..data.work import Worker, WorkError, read_current
from ..leader.conflicts import Activity, Clearance, judge
from ..leader.exits import find_end
from ..leader.records import ClusterRecords
from ..releases.observe import observe, with_names
from .requests import write_protection

#: Seconds that services may take to stop, beside their own grace.
STOP_SECONDS = 120.0
WRITE_UNITS = 32  # in one transaction


class InterruptedOperationError(Exception):
    """Another operation has taken this one's place."""


def sort_into_steps(units: Iterable[Unit], deployment: Deployment) -> list[list[str]]:
    """Return the names of units in the order in which they start, those of one step together; timers come last."""
    levels, steps = order.levels(deployment.services), dict[tuple[bool, int], list[str]]()
    for unit in units:
        steps.setdefault((unit.name.endswith(".timer"), levels.get(unit.mark("Service"), 0)), []).append(unit.name)
    return [sorted(steps[key]) for key in sorted(steps)]


def _judge_copies(records: ClusterRecords, names: Collection[str]) -> dict[tuple[str, str], bool]:
    """Return by machine and name whether each copy of these units has ended for good."""
    snapshot, machines = records.to_scheduler_input(), {name: set[str]() for name in names if name in records.units}
    for machine, name in (key for key in (*records.assigns, *records.states) if key[1] in machines):
        machines[name].add(machine)
    return {
        (machine, name): bool(
            find_end(snapshot, records.units[name], [machine] if records.units[name].is_global else own)
        )
        for name, own in machines.items()
        for machine in own or [""]  # one without a machine has the record of its end
    }


def list_ended_copies(records: ClusterRecords, names: Collection[str]) -> set[tuple[str, str]]:
    """Return machine and name of each copy of these units that has ended for good."""
    return {key for key, has_ended in _judge_copies(records, names).items() if has_ended}


def list_ended(records: ClusterRecords, names: Collection[str]) -> set[str]:
    """Return those of these units that have ended for good on all their machines. An operation leaves them alone."""
    copies = _judge_copies(records, names)
    return {name for _machine, name in copies} - {name for (_machine, name), ended in copies.items() if not ended}


def list_running(records: ClusterRecords, names: Collection[str]) -> list[str]:
    """Return those of these units that a present machine runs, or is still told to run.

    One that has ended counts until its machine is told so: the stop of another unit could wipe out the only trace.
    """
    told = {key for key, one in records.assigns.items() if one.desired == LAUNCHED and not records.is_gone(key[0])}
    active = {key for key, one in records.states.items() if one.active not in ("inactive", "failed")}
    known = {key for key in list_ended_copies(records, names) if key not in told or records.assigns[key].done}
    return sorted({name for _machine, name in (told | active) - known if name in names})


class Run:
    """One operation on the leader. All methods raise ``WorkError``, ``EtcdError`` and InterruptedOperationError."""

    def __init__(self, worker: Worker, operation: Operation) -> None:
        self.worker, self.name, self.token = worker, operation.application, operation.token
        self.release, self.deployment = Release(), Deployment(self.name)
        self.may_start = True
        """Whether services may be started; not on data of which only a part is restored."""
        self.were_down: Collection[str] = ()
        """Units that are started without waiting for them, as they were not up before."""

    @property
    def records(self) -> ClusterRecords:
        return self.worker.leader.records

    @property
    def record(self) -> Protection:
        return self.records.get_protection(self.name)

    @property
    def operation(self) -> Operation:
        """The operation as it is stored now."""
        if (operation := self.record.operation) is None or operation.token != self.token:
            raise InterruptedOperationError
        return operation

    @property
    def guards(self) -> list[e.Json]:
        """The conditions that this loop leads, and that this operation is the application's."""
        key = self.records.keys.protection(self.operation.application)
        return [self.worker.leader.guard, e.if_mod(key, self.records.mod(key))]

    async def read_release(self) -> None:
        """Bring ``release`` and ``deployment`` up to date."""
        self.release, self.deployment = await read_current(self.worker.etcd, self.records, self.name)

    async def try_write(self, record: Protection, *guards: e.Json) -> bool:
        """Store the record unless something has changed, and return when the leader knows more than before."""
        write = write_protection(self.worker.etcd, self.records, record, [*self.guards, *guards])
        return await self.worker.leader.await_write(write)

    async def change(self, change: Callable[[Protection], Protection]) -> None:
        """Change the application's record as it is now."""
        while not await self.try_write(change(self.record)):
            pass

    async def note(self, **fields: Any) -> None:
        """Change fields of the operation."""
        await self.change(lambda record: replace(record, operation=replace(self.operation, **fields)))

    def _judge_stop(self) -> Clearance:
        return judge(self.records, Activity.STOP, [self.name])

    async def await_release(self) -> None:
        """Return when no release is deployed or watched, which would take a stop for a failure."""
        if self._judge_stop().obstacle:
            await self.note(progress="Waiting for the end of the release")
            await self.worker.wait_until(lambda: not self._judge_stop().obstacle)
        await self.read_release()

    def list_units(self) -> list[Unit]:
        """Return the units of the application's services; those of proxies go on."""
        own = (one for one in self.records.units.values() if one.application == self.name and one.desired != INACTIVE)
        return [one for one in own if self.deployment.service(one.mark("Service"))]

    async def _write(self, guards: Sequence[e.Json], puts: Sequence[e.Json]) -> int:
        result = await self.worker.etcd.txn(guards, puts)
        return result.revision if result.succeeded else 0

    async def _set_state(self, names: Sequence[str], state: JobState) -> None:
        """Write units with a state. A migration that is written runs again."""
        leader, keys = self.worker.leader, self.records.keys
        while names:
            units = [self.records.units[name] for name in names[:WRITE_UNITS] if name in self.records.units]
            if units := [one for one in units if one.is_job or one.desired not in (state, INACTIVE)]:
                guards = [*self.guards, *(e.if_mod(keys.unit(one.name), one.revision) for one in units)]
                puts = [e.op_put(keys.unit(one.name), encode_unit(replace(one, desired=state))) for one in units]
                if not await leader.await_write(self._write(guards, puts)):
                    continue
            names = names[WRITE_UNITS:]

    def _list_steps(self, names: Iterable[str]) -> list[list[str]]:
        return sort_into_steps(
            (self.records.units[name] for name in names if name in self.records.units), self.deployment
        )

    def _list_running_jobs(self, units: Iterable[Unit]) -> list[str]:
        """A scheduled run is recorded before it begins, and so earlier than its unit's state."""
        records, jobs = self.records, {one.name for one in units if one.is_job}
        begun = (key for key, one in records.jobs.items() if one.is_running and key in records.states)
        active = (key for key, one in records.states.items() if one.active == "activating")
        return sorted({name for _machine, name in (*begun, *active) if name in jobs})

    async def await_jobs(self, choose: Callable[[], Iterable[Unit]]) -> None:
        """Return when none of the chosen units is a job in the middle of a run, however long that takes."""
        if running := self._list_running_jobs(choose()):
            await self.note(progress=f"Waiting for the end of the job {name_replica(self.name, running[0])}")
            await self.worker.wait_until(lambda: not self._list_running_jobs(choose()))

    async def stop_services(self, choose: Callable[[], Iterable[Unit]] | None = None) -> None:
        """Stop all services, or the chosen units, each before those that it depends on. Running jobs may finish.

        Timers run on, as a stop would cut their job's run and drop those that are due. Machines begin no run of a
        timer that the operation lists as stopped, and make it up afterwards.
        """
        while True:
            await self.await_release()
            clearance, units = self._judge_stop(), [*(choose or self.list_units)()]
            names = {
                *self.operation.stopped,
                *(one.name for one in units if one.desired == LAUNCHED and not one.is_job),
            }
            operation = replace(
                self.operation, stopped=tuple(sorted(names)), progress="Stopping the services" * bool(names)
            )
            if not clearance.obstacle and await self.try_write(
                replace(self.record, operation=operation), *clearance.guards
            ):
                break
        if not await self.worker.wait_until(lambda: not self._list_running_jobs(units), JOB_FINISH_SECONDS):
            job = name_replica(self.name, self._list_running_jobs(units)[0])
            raise WorkError(f"the job {job} is still running: try again when it has ended")
        for step in reversed(self._list_steps(name for name in names if not name.endswith(".timer"))):
            await self._stop(step)

    async def stop_timers(self) -> None:
        """Keep the paused jobs from running after the operation, which leaves their services stopped."""
        await self._set_state([name for name in self.operation.stopped if name.endswith(".timer")], LOADED)

    async def _stop(self, names: Sequence[str]) -> None:
        seconds = STOP_SECONDS + max(
            (one.drain_timeout + one.stop_timeout for one in self.deployment.services), default=0
        )
        await self._set_state(sorted({*names} - list_ended(self.records, names)), LOADED)
        if not await self.worker.wait_until(lambda: not list_running(self.records, names), seconds):
            name = name_replica(self.deployment.name, list_running(self.records, names)[0])
            raise WorkError(f"{name} has not stopped within {seconds:.0f} s: see 'flotilla ps'")

    def _observe(self, names: Collection[str], ended: Collection[tuple[str, str]]) -> Observation:
        """Return how units are doing. The ``ended`` copies, by machine and name, count as up."""
        seen = observe(self.records, names)
        states = (one._replace(active="active") if (one.machine_id, one.name) in ended else one for one in seen.states)
        return replace(seen, states=list(states))

    async def _await_up(self, names: Collection[str], ended: Collection[tuple[str, str]]) -> str:
        """Return why one of these units does not come up, or "" when all are, but for their ``ended`` copies."""
        leader, seen = self.worker.leader, observe(self.records, names)
        wanted = [WantedUnit(name, LAUNCHED, one.options, frozenset()) for name, one in seen.units.items()]
        wait = StepWait(
            plan_actions(wanted, seen.units),
            self.release.timeout,
            time.monotonic(),
            (),
            partial(name_replica, self.deployment.name),
        )
        while not (failure := wait.update(self._observe(names, ended), time.monotonic())) and wait.pending:
            # the wait looks at the clock
            await wait_at_most(wait.wake_at - time.monotonic(), leader.changed_since(leader.revision))
            await asyncio.sleep(0.02)  # changes that come together are judged together
        return with_names(self.records, failure.text) if failure else ""

    async def start_services(
        self, waits: bool = True, follow: Callable[[Sequence[str]], Awaitable[None]] | None = None
    ) -> None:
        """Start what was stopped, and the migrations that the data lack, each after what it depends on is up.

        After a failure the other services are started all the same, and no further migration is.

        :param waits: False if some are known to wait for their data
        :param follow: what to do with the units of a step once they are up
        """
        stopped, failure = self.operation.stopped, ""
        is_held = not waits or has_stopped_service(self.records, self.name, stopped)
        jobs = set() if is_held else list_pending(self.records, self.name)
        if not (stopped or jobs):
            return
        await self.note(progress="Starting the services")
        # after a failover the database has yet to come up
        running = [
            one.name
            for one in self.list_units()
            if jobs and one.desired == LAUNCHED and one.needs.data and not one.is_job
        ]
        for step in self._list_steps({*stopped, *jobs, *running}):
            awaited = {*step}.difference(self.were_down, list_ended(self.records, step))
            ended = list_ended_copies(self.records, step)
            await self._set_state([name for name in step if not (failure and name in jobs)], LAUNCHED)
            failure = failure or (await self._await_up(awaited, ended) if waits else "")
            if follow and waits and not failure:
                try:
                    await follow(step)
                except WorkError as error:
                    failure = str(error)
        await self.note(stopped=())
        if failure:
            raise WorkError(f"{failure.rstrip('.')}: see 'flotilla -p {self.name} logs'" if self.name else failure)
