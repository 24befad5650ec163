# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The life of one replica: its container runs for as long as the main process of its unit waits, and no longer."""

from __future__ import annotations

import asyncio
import logging
import time
from contextlib import suppress

from ..common.layout import WORKER_ENDS
from ..spec.replica import ReplicaSpec
from . import host, update
from .calls import Call
from .containers import is_alive
from .engine import RefusalError
from .factory import Factory, read_spec
from .inspection import NAME_LABEL, Inspection
from .readiness import Readiness
from .unit_containers import Record, UnitContainers

log = logging.getLogger(__name__)
#: Exit codes that are no failure, or that a stop causes.
STOPPED = (0, 137, 143)
#: A container that fails within so many seconds of its start waits before the next one, at most the second number.
SHORT_RUN, LONGEST_BACKOFF = 10.0, 30.0
#: Seconds between two signs of life to a unit that is being stopped, and in which the engine has to give one.
HEARTBEAT, PING_SECONDS = 1.0, 4.0
#: Seconds that a stop may take beyond the grace, until the unit ends the container by itself.
STOP_SECONDS = 15.0


class Replica:
    """Serves the calls of one unit. systemd makes them one after the other, but for an update during a run."""

    def __init__(self, unit: str, factory: Factory) -> None:
        self.own = UnitContainers(unit, factory)
        self.lock = asyncio.Lock()
        """Held by whoever works on the unit's containers."""
        self._factory, self._containers = factory, factory.containers
        self._main: Call | None = None
        self._update: Call | None = None
        self._failures: tuple[list[str], int] = [], 0
        """The arguments of the last run, and how many such runs in a row have failed at once."""

    @property
    def is_wanted(self) -> bool:
        """Whether its unit is running."""
        return self._main is not None and not self._main.ended.is_set()

    @property
    def is_running_service(self) -> bool:
        """Whether its container has come up, and is no job."""
        try:
            return self.is_wanted and bool(self.own.record.pid) and not read_spec(self.own.record.spec).is_job
        except OSError:
            return False

    def take(self, call: Call) -> None:
        """Begin to serve a call."""
        if call.action == "run":
            self._main, task = call, self.own.spawn("run", call.id, lambda: self._run(call))
            call.on_end = lambda: self._end_run(task)
        elif call.action == "stop":
            self.own.spawn("end", call.id, lambda: self._stop(call))
        elif self.is_wanted:
            self._update = call
            self._containers.wake(self.own.unit)
        else:
            call.exit(1)

    def _end_run(self, task: asyncio.Task[None]) -> None:
        task.cancel()
        if self._update:
            self._update.exit(1)
            self._update = None

    # running

    async def _run(self, call: Call) -> None:
        failures = self._failures[1] if self._failures[0] == call.arguments else 0
        self._failures = [], 0  # a stop ends the back-off
        # while a database is away, starting all that cannot be without it would keep the machine busy
        await asyncio.sleep(min(2 ** min(failures, 8) - 2, LONGEST_BACKOFF))
        async with self.lock:
            begun, status = time.monotonic(), await self._supervise(call)
        self._note_end(call.unit, status == 0 and self._is_worker_that_was_up(call))
        if status not in STOPPED and time.monotonic() - begun < SHORT_RUN:
            self._failures = call.arguments, failures + 1
        call.exit(status)

    def _note_end(self, unit: str, is_planned: bool) -> None:
        """Tell fleetd, which sees only that systemd restarts the unit, whether that follows a planned end."""
        path = host.STATE / WORKER_ENDS / unit
        with suppress(OSError):  # the end then counts as a crash
            path.unlink(missing_ok=True)
            if is_planned:
                path.parent.mkdir(exist_ok=True)
                path.write_text(f"{time.monotonic_ns()}\n", "ascii")

    def _is_worker_that_was_up(self, call: Call) -> bool:
        """Return whether the container of a call has come up, and serves nobody who would miss it until its restart."""
        if self.own.record.call != call.id or not self.own.record.pid:
            return False
        try:
            spec = read_spec(self.own.record.spec)
        except OSError:
            return False
        return not (spec.ready_ports or self._factory.network.is_routed(spec.service))

    async def _supervise(self, call: Call) -> int:
        """Start the container unless an earlier supervisor has, and return its exit code when it has ended."""
        try:
            if self.own.record.call != call.id:
                await self._start(call)
            elif not self.own.record.pid:
                await self._resume_start(call)
            return await self._follow(call)
        except OSError as error:
            problem = str(error)
        except Exception as error:  # the unit would wait for ever
            log.exception("unit %s: unexpected error", call.unit)
            problem = f"the supervisor has an internal error ({error!r}): see 'journalctl -u flotilla-supervisor'"
        call.say(f"container does not run: {problem}")
        await call.notify(problem, is_error=True)
        return 1

    async def _start(self, call: Call) -> None:
        await self._containers.may_start.wait()
        resolved_at, wanted = time.time(), await self._factory.resolve(read_spec(call.arguments[0]), call.unit)
        await self._clean_up()
        container, spec = await self._factory.provide(wanted), wanted.spec
        await self.own.deliver_files(spec, call, may_go_back=True)
        self.own.record = Record(call.id, container.id, container.started_at, 0, spec.config.env_file, resolved_at)
        self.own.save(spec=call.arguments[0])
        try:
            started = await self.own.start(container, call)
        except RefusalError as error:
            # its files may be somebody's data, so only a person discards it
            hint = f"; if the container is damaged, discard it with 'docker rm {container.name}'"
            raise OSError(f"{error}{hint * container.has_run}") from None
        await self._await_up(call, spec, started)

    async def _resume_start(self, call: Call) -> None:
        await self._containers.is_listed.wait()
        wanted = await self._factory.resolve(read_spec(call.arguments[0]), call.unit)
        container = await self._containers.refresh(self.own.record.container)
        if container and not container.pid and container.started_at == self.own.record.started_before:
            await self.own.start(container, call)
        await self._await_up(call, wanted.spec, self.own.adopt(self.own.record.container))

    async def _await_up(self, call: Call, spec: ReplicaSpec, container: Inspection) -> None:
        """Tell the network and systemd when a started container is up, unless it ends before."""

        async def report(problem: str, is_error: bool) -> None:
            call.say(f"container {container.name} {problem}")
            await call.notify(f"the container {problem}", is_error=is_error)

        if not spec.is_job:
            await Readiness(self._factory.engine, self._containers, container).await_start(spec.ready_ports, report)
        if is_alive(container.pid, container.id):
            self._note_end(call.unit, is_planned=False)
            await self._factory.network.set_up(container.id)
            await call.notify(_describe_up(spec, container), is_ready=True)
            self.own.save(pid=container.pid)

    async def _follow(self, call: Call) -> int:
        """Serve updates until the container ends; returns its exit code."""
        own, is_adopted = self.own, False
        while True:
            is_listed, pending = self._containers.is_listed.is_set(), own.record.update
            if is_listed and not is_adopted and own.record.pid and own.find(own.record.container):
                is_adopted = bool(own.adopt(own.record.container))
            elif is_listed and pending and not (self._update and self._update.id == pending.call):
                await update.take_back(own, call)
            elif is_listed and self._update:
                await self._serve_update(call, self._update)
            elif (status := self._find_exit_code()) is not None:
                return await self._report_end(call, status)
            else:
                if is_listed:
                    update.retire_others(own)  # what an interrupted update has left
                await self._containers.await_change(own.unit)

    async def _serve_update(self, main: Call, call: Call) -> None:
        """Update until that is done or systemd gives it up; what is left pending then is taken back."""
        work = asyncio.create_task(update.update(self.own, main, call))
        given_up = asyncio.create_task(call.ended.wait())
        try:
            await asyncio.wait([work, given_up], return_when=asyncio.FIRST_COMPLETED)
        finally:
            given_up.cancel()
            work.cancel()
            await asyncio.wait([work])
            self._update = None if self._update is call else self._update
        if not work.cancelled():
            if error := work.exception():  # the old container must not end for it
                log.error("unit %s: unexpected error in an update", call.unit, exc_info=error)
            call.exit(1 if error else work.result())

    def _find_exit_code(self) -> int | None:
        """Return how the unit's container has ended; None while it runs, or the engine has yet to tell."""
        record, known = self.own.record, self.own.find(self.own.record.container)
        if is_alive(record.pid, record.container):
            return None
        if not self._containers.is_listed.is_set():  # an update may have stopped it
            return 1 if self._containers.has_no_engine else None
        if known and not known.pid:
            return known.exit_code
        is_restarted = known and is_alive(known.pid, known.id)  # by hand: it has to come up as at any start
        return 1 if is_restarted or not known or self._containers.has_no_engine else None

    async def _report_end(self, call: Call, status: int) -> int:
        known = self.own.find(self.own.record.container)
        if known and not known.pid:
            await self.own.note_end(known.id)
        if status:
            call.say(f"container {known.name} ended with {status}" if known else "container was removed")
        elif not self.own.record.pid:
            await call.notify("container has ended well", is_ready=True)
        return status

    # stopping

    async def _clean_up(self) -> None:
        await self.own.stop_all()
        if self.own.record.update:
            await update.discard(self.own)
            self.own.save(update=None)

    def end_unwanted(self) -> asyncio.Task[None]:
        """Stop the unit's containers in the background, unless the unit runs; returns the task."""

        async def end() -> None:
            async with self.lock:
                if not self.is_wanted:
                    await self._clean_up()

        return self.own.spawn("clean up", "", end)

    async def _stop(self, call: Call) -> None:
        """Answer 0 once nothing runs, and 1 if the unit has to stop its containers without the engine."""
        work, seconds = self.end_unwanted(), int(call.arguments[0]) + STOP_SECONDS
        end = time.monotonic() + seconds
        with suppress(OSError):  # the engine does not answer
            while not (await asyncio.wait([work], timeout=HEARTBEAT))[0] and time.monotonic() < end:
                if self._containers.has_no_engine or not call.keep_waiting():
                    break
                if self.own.is_draining:
                    end = time.monotonic() + seconds
                    await call.extend(seconds + STOP_SECONDS)
                await self._factory.engine.ping(PING_SECONDS)
        call.exit(int(any((self.own.folder / "running").iterdir())))


def _describe_up(spec: ReplicaSpec, container: Inspection) -> str:
    """Return the status of a unit whose container has come up."""
    parts = [f"container is {'started' if spec.is_job else 'healthy' if container.health else 'up'}"]
    if spec.config.container_name not in (None, container.labels[NAME_LABEL]):
        parts.append(f"it is called {container.name}, as another container is called {spec.config.container_name}")
    with suppress(FileNotFoundError):  # a restore of its volumes leaves this note
        parts.append((host.STATE / f"restored-{spec.name}").read_text("utf-8"))
    return "; ".join(parts)
