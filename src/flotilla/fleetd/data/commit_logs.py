# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The leader's work on the logs that databases stream to their standby machines. :mod:`.log_rule` has the rule."""

from __future__ import annotations

import asyncio
import logging
import secrets
import time
from collections.abc import Callable, Coroutine, Hashable, Iterator
from dataclasses import replace
from functools import partial
from typing import Any

from ...common.reserved_ports import REPLICA_PORTS
from ...messages.commit_logs import BROKEN, NO_STANDBY, CommitLog, LogPhase, Server, Survey
from ...messages.data_calls import (
    AwaitLogBreak,
    MeasureLog,
    ReceiveLog,
    ReleaseLog,
    RequireLog,
    ServeLog,
    SurveyDatabases,
)
from ...messages.machine_requests import MachineRequest
from .log_records import describe_situation, ended, get_log, write_log
from .log_rule import Situation, Step, choose_step, find_end
from .standby_checks import CHECK_SECONDS
from .users import Users
from .work import Worker, WorkError, read_current, run_together

log = logging.getLogger(__name__)

Work = Callable[[], Coroutine[Any, Any, bool | None]]
#: Seconds that one call waits for a stream to break.
WATCH_SECONDS = 120
#: Bytes of log after which the next snapshot is made early. They take room, and a failover has to recover them.
LONG_LOG = 512 << 20
#: The most seconds between two tries to begin a log: if a database was found that may stream, and if none was.
RETRY_SECONDS, IDLE_SECONDS = 60.0, 600.0
# below the ports of snapshots
_FIRST_PORT = (REPLICA_PORTS[0] + REPLICA_PORTS[1]) // 2


def _note_findings(record: CommitLog, survey: Survey) -> CommitLog:
    return replace(record, partial=survey.partial, notes=survey.notes, warnings=survey.warnings)


class CommitLogs:
    """The methods raise EtcdError and WorkError.

    :ivar outgrown: by application, the name of a standby copy after which the log has got long
    """

    def __init__(self, worker: Worker) -> None:
        self._worker, self._leader = worker, worker.leader
        self.outgrown: dict[str, str] = {}
        self._tries: dict[str, tuple[Hashable, int]] = {}
        """By application, how often a log was begun in vain since its units or machines last changed."""

    def _look(self, application: str) -> tuple[CommitLog, Situation]:
        records = self._leader.records
        return get_log(records, application), describe_situation(application, Users(records), records)

    def list_work(self, users: Users) -> Iterator[tuple[Hashable, Hashable, float, Work]]:
        """Yield each piece of work as the upkeep takes it."""
        records = self._leader.records
        for name in sorted({*users.protected, *records.commit_logs}):
            record, situation = get_log(records, name), describe_situation(name, users, records)
            step = choose_step(record, situation)
            if step is Step.BEGIN:
                yield from self._list_beginning(name, record, situation, users)
            elif step is not Step.WAIT:
                yield ("log", name), (name, step, record.number), 1.0, partial(self._take, name, step)
            elif record.phase is LogPhase.RELEASED and name not in users.protected:
                yield ("log", name), ("forget log", name), 5.0, partial(self._forget, name)
            if record.is_open and not situation.is_frozen:
                yield ("watch log", name, record.number), ("watch log", name), 0.5, partial(self._watch, name, record)
                if record.phase is LogPhase.SYNCHRONOUS:
                    yield ("check log", name), ("check log", name), 1.0, partial(self._check, name, record)

    def _list_beginning(
        self, name: str, record: CommitLog, situation: Situation, users: Users
    ) -> Iterator[tuple[Hashable, Hashable, float, Work]]:
        """A try costs the machine a process, so they get rare until one of the application's units changes."""
        records, own = self._leader.records, users.protected[name]
        states = (records.mod(records.keys.state(own.machine, unit)) for unit in users.of(own.volumes))
        standby = own.copy.machine if own.copy and situation.has_ready_standby else ""
        facts = (own.machine, standby, *situation.generations.items(), *states)
        if self._tries.get(name, (None, 0))[0] != facts:
            self._tries[name] = facts, 0
        rest = min(2.0 ** (self._tries[name][1] + 1), RETRY_SECONDS if record.reason else IDLE_SECONDS)
        yield ("log", name), ("begin log", name, facts), rest, partial(self._begin, name)

    async def _write(self, name: str, known: CommitLog, new: CommitLog) -> bool:
        """Replace a record, unless it has changed or the rule forbids every step now."""
        while (now := self._look(name))[0] == known != new:
            if now[1].is_frozen:
                return False
            if await write_log(self._leader, self._worker.etcd, name, new):
                return True
        return now[0] == new

    async def _end(self, name: str, number: int, reason: str) -> None:
        while (now := self._look(name))[0].number == number and choose_step(*now, reason) is Step.END:
            log.warning("commits of %s stop waiting for its standby: %s", name, reason)
            await write_log(self._leader, self._worker.etcd, name, ended(now[0], reason))

    async def _forget(self, name: str) -> None:
        self._tries.pop(name, None)
        self.outgrown.pop(name, None)
        if get_log(self._leader.records, name).phase is LogPhase.RELEASED:
            await write_log(self._leader, self._worker.etcd, name, None)

    async def _take(self, name: str, step: Step) -> None:
        record, situation = self._look(name)
        if choose_step(record, situation) is not step:
            return
        if step is Step.END:
            await self._end(name, record.number, find_end(record, situation) or "its start was interrupted")
        elif step is Step.SYNCHRONIZE:
            await self._synchronize(name, record)
        else:
            if step is Step.RELEASE:
                await self._worker.call(record.source, ReleaseLog(name, record.number))
            await self._write(name, record, replace(record, phase=LogPhase.RELEASED))

    async def _survey(self, name: str, situation: Situation) -> Survey:
        return await self._worker.call(situation.holder, SurveyDatabases(name, tuple(sorted(situation.generations))))

    async def _begin(self, name: str) -> None:
        record, situation = self._look(name)
        if choose_step(record, situation) is not Step.BEGIN:
            return
        facts, count = self._tries.get(name, (None, 0))
        self._tries[name] = facts, min(count + 1, 10)
        idle = CommitLog(record.number, LogPhase.RELEASED, situation.holder, generations=situation.generations)
        try:
            survey = await self._survey(name, situation)
        except WorkError as error:
            await self._write(name, record, replace(idle, reason=str(error)))
            return
        volumes = tuple(server.volume for server in survey.servers)
        idle = _note_findings(replace(idle, volumes=volumes), survey)
        if survey.awaited:  # from before a restore, or a restore of etcd
            await self._write(name, record, ended(replace(idle, number=max(record.number, survey.awaited)), BROKEN))
        elif not survey.servers:
            await self._write(name, record, replace(idle, reason="a database does not answer" if survey.silent else ""))
        elif not (situation.copy and situation.has_ready_standby):
            await self._write(name, record, replace(idle, reason=NO_STANDBY))
        else:
            # the time keeps numbers growing after a restore of etcd
            number = max(record.number + 1, int(time.time()))
            new = replace(idle, number=number, phase=LogPhase.STARTING, machine=situation.copy.machine)
            if await self._write(name, record, new):
                await self._start(name, new, survey.servers)

    async def _name_images(self, name: str, servers: tuple[Server, ...]) -> tuple[Server, ...]:
        """Return servers with the images that the standby machine keeps for them."""
        records = self._leader.records
        _release, deployment = await read_current(self._worker.etcd, records, name)
        named = []
        for server in servers:
            if not (unit := records.units.get(server.unit)) or not (
                service := deployment.service(unit.mark("Service"))
            ):
                raise WorkError(f"the database in {server.volume} is of no service of its current release")
            named.append(replace(server, image=service.pinned_image or service.image))
        return tuple(named)

    async def _start(self, name: str, record: CommitLog, servers: tuple[Server, ...]) -> None:
        worker, password = self._worker, secrets.token_hex(16)
        port = _FIRST_PORT + sorted({name, *self._leader.records.commit_logs}).index(name)
        try:
            servers = await self._name_images(name, servers)
            here, there = await worker.address(record.source), await worker.address(record.machine)
            await run_together(
                worker.call(record.source, ServeLog(name, record.number, servers, there, port, password)),
                worker.call(record.machine, ReceiveLog(name, record.number, servers, here, port, password)),
            )
        except WorkError as error:
            await self._end(name, record.number, str(error))
        else:
            await self._write(name, record, replace(record, phase=LogPhase.RECEIVING))

    async def _synchronize(self, name: str, record: CommitLog) -> None:
        def object_to_it() -> str:
            now = self._look(name)
            return "" if now[0] == record and choose_step(*now) is Step.SYNCHRONIZE else "it was interrupted"

        async def require() -> None:
            servers = (await self._survey(name, self._look(name)[1])).servers
            if tuple(server.volume for server in servers) != record.volumes:
                raise WorkError("its databases have changed")
            await self._worker.call(record.source, RequireLog(name, record.number, servers))

        try:
            await self._worker.watching(require(), object_to_it)
        except WorkError as error:
            await self._end(name, record.number, str(error))
        else:
            await self._write(name, record, replace(record, phase=LogPhase.SYNCHRONOUS))

    async def _watch(self, name: str, record: CommitLog) -> None:
        """End a log as soon as its machine says that the stream has broken: commits stall from then on.

        A machine that does not answer ends nothing. If it has died, the log has all that it has acknowledged.
        """

        def object_to_it() -> str:
            now = get_log(self._leader.records, name)
            return "" if now.is_open and now.number == record.number else "it has ended"

        call = self._worker.call(record.source, AwaitLogBreak(name, record.number, record.volumes, WATCH_SECONDS))
        try:
            if await self._worker.watching(call, object_to_it):
                has_worked = get_log(self._leader.records, name).phase is LogPhase.SYNCHRONOUS
                await self._end(name, record.number, BROKEN if has_worked else f"{BROKEN} at its start")
        except WorkError:
            if not object_to_it():
                raise

    async def _check(self, name: str, record: CommitLog) -> None:
        """End a log whose machine lacks room or whose databases have changed, and keep its notes up to date."""
        await asyncio.sleep(CHECK_SECONDS)
        if (now := self._look(name))[0] != record:
            return
        situation = now[1]
        report = await self._worker.ask(record.machine, MachineRequest.of(MeasureLog(name, record.number)))
        if report.errors:
            await self._end(name, record.number, f"its standby machine {report.failure}")
            return
        if report.get(MeasureLog) > LONG_LOG and situation.copy:
            self.outgrown[name] = situation.copy.name
        survey = await self._survey(name, situation)
        volumes = tuple(server.volume for server in survey.servers)
        # one that is too busy to answer streams on
        if survey.awaited != record.number or {*volumes}.symmetric_difference(record.volumes) - {*survey.silent}:
            await self._end(name, record.number, "its databases have changed")
        elif volumes == record.volumes:
            self._tries.pop(name, None)
            await self._write(name, record, _note_findings(record, survey))
