# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""The leader's job that carries out operations, begins those whose time has come, and removes expired clones."""

from __future__ import annotations

import asyncio
import logging
import math
import secrets
import time
from collections.abc import Awaitable, Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from functools import partial
from typing import NamedTuple

from ... import etcd as e
from ...messages.machine_requests import MachineReport, MachineRequest
from ...messages.protection import CHECK, LIVE, MIGRATE, RESTORE, SNAPSHOT, STOP, VERIFY, Operation, Protection
from ...messages.releases import DEPLOYING, FAILED, Application, ReleaseStatus
from ...messages.volumes import BACKUP, STANDBY
from ...plan.backups import choose_method, digest_settings
from ...runtime.tasks import cancel_and_wait
from ...spec.deployment import Deployment
from ...spec.protection import NEVER
from ..data.migrations import has_stopped_service, list_pending
from ..data.passwords import list_waiting
from ..data.users import Users
from ..data.volume_store import Ask
from ..data.work import Worker, WorkError, read_current
from ..host import calendar
from ..leader.conflicts import judge_operation
from ..leader.loop import LeaderLoop
from ..leader.records import ClusterRecords
from ..leader.verifications import find_unasked_time, find_untried
from ..releases.admission import Admission
from ..releases.history import with_status
from ..releases.store import ReleaseStore
from . import backup, restore, verify
from .requests import begin, write_protection
from .restore_plan import is_lost
from .returning_secrets import ReturningSecrets
from .run import InterruptedOperationError, Run

log = logging.getLogger(__name__)
LOOK_SECONDS = 1.0  # least time between two looks at what is due
CHECK_SECONDS = 30 * 86400.0
#: Seconds after which an operation that has failed is tried again; for STOP, a backup that has stopped services.
RETRY = {BACKUP: 300.0, STOP: 3600.0, CHECK: 86400.0, MIGRATE: 300.0}
REMOVAL_RETRY = 60.0
#: Seconds after a first release, or a change of the leader as in an upgrade, without an unasked verification.
SETTLE_SECONDS = 3600.0
#: A backup follows a new log at once; after so many of them in an hour, so many seconds after the last backup.
LOG_BACKUPS, LOG_BACKUP_SECONDS = 3, 900.0
#: ``Protection.tried`` before the first backup.
UNTRIED = "-"


class Schedule(NamedTuple):
    """What a release asks for: a calendar event for each kind of operation that applies, "" if only on request."""

    events: Mapping[str, str]
    settings: str = ""
    """The digest of the backups' target and dumps."""
    target: str = ""
    """The address of the repository."""
    verifies_unasked: bool = False
    method: str = ""
    """That of the backups."""


def read_schedule(deployment: Deployment) -> Schedule:
    """Return the operations that apply to a deployment."""
    asked = deployment.verify.times if deployment.verify else ""
    times = "" if asked == NEVER else asked
    events = {BACKUP: deployment.backup.times, CHECK: "", VERIFY[BACKUP]: times} if deployment.backup else {}
    events |= {VERIFY[STANDBY]: times} if any(one.standby for one in deployment.services) else {}
    address = deployment.backup.locate_repository(deployment.name) if deployment.backup else ""
    return Schedule(events, digest_settings(deployment), address, not asked, choose_method(deployment))


def awaits_data(records: ClusterRecords, application: str) -> bool:
    """Whether a volume that an application's services use is lost, or moving."""
    return any(is_lost(one, records) or one.is_stopped for one in Users(records).list_data(application))


def needs_first_backup(records: ClusterRecords, record: Protection, schedule: Schedule) -> bool:
    """Whether no backup has tried the target and the dumps of an application, and one could now."""
    if record.tried == schedule.settings or awaits_data(records, record.application):
        return False
    users = Users(records)
    own = users.protected.get(record.application)
    if own and not (own.copy and own.copy.is_of(own.volumes)):  # its volumes may be entering the pool
        return False
    return any(one.used or one.key in records.found for one in users.list_data(record.application))


def needs_backup_for_log(records: ClusterRecords, record: Protection, schedule: Schedule) -> bool:
    """Whether a log continues no backup, as after a move of its database, and one would pause nothing."""
    if not (record.log and (last := record.backup)) or record.log == last.log:
        return False
    # a restore takes the newest backup, which must not be one of data that have begun anew
    is_known = record.tried == schedule.settings and all(map(last.has, Users(records).list_data(record.application)))
    pauses_nothing = schedule.method == LIVE or schedule.method == last.method == SNAPSHOT
    return is_known and pauses_nothing and not awaits_data(records, record.application)


def is_suspect(record: Protection) -> bool:
    """Whether a repository has failed its last check, or since then a restore has not got its data from it."""
    check, last = record.ended.get(CHECK), record.ended.get(RESTORE)
    is_unfetched = last and last.error and last.plan.origin == BACKUP and not last.stage
    failed_at = last.ended if last and is_unfetched else 0
    return bool(record.get_error(CHECK)) or failed_at > (check.begun if check else 0)


def find_base(record: Protection, kind: str, now: float) -> float:
    """Return the time after which the next operation of a kind is counted. One from a wrong clock does not count."""
    last = record.ended.get(kind)
    times = [record.since, last.ended if last and not (last.error and kind in RETRY) else 0]
    times += [record.backup.time] if record.backup and kind == BACKUP else []
    return max((one for one in times if one <= now), default=0)


def delay_retry(record: Protection, kind: str, due: float) -> float:
    """Return when an operation begins that is due at a time: not soon after it has failed."""
    last = record.ended.get(kind)
    pause = RETRY.get(STOP if last and last.has_paused else kind, 0)
    return max(due, last.ended + pause) if last and last.error else due


class Operations:
    """``ask`` has a machine answer a request."""

    def __init__(self, leader: LeaderLoop, store: ReleaseStore, ask: Ask) -> None:
        self._leader, self._worker = leader, Worker(leader, store.etcd, ask)
        self._store, self._admission = store, Admission(store, self._ask_machines)
        self._schedules: dict[str, tuple[str, Schedule]] = {}
        """By application, with the token of the release that each is of."""
        self._log_backups: dict[str, list[float]] = {}
        """By application, when the backups of the last hour were begun that new logs have brought about."""
        self._leads_since = 0.0
        self._works: Mapping[str, Callable[[Run], Awaitable[None]]] = {
            BACKUP: backup.make_backup,
            CHECK: backup.check_repository,
            RESTORE: partial(restore.restore, secrets=ReturningSecrets(store.files, self._ask_machines)),
            MIGRATE: restore.repeat_migrations,
            **{kind: partial(verify.verify, admission=self._admission, origin=copy) for copy, kind in VERIFY.items()},
        }

    async def _ask_machines(self, request: MachineRequest) -> Sequence[MachineReport]:
        records, machines = self._leader.records, sorted(self._leader.records.presence)
        reports = await asyncio.gather(*(self._worker.ask(one, request) for one in machines))
        return [
            replace(report, machine=one, name=records.host_name(one))
            for one, report in zip(machines, reports, strict=True)
        ]

    async def run(self) -> None:
        """Work until it is cancelled, which the leader does when it stops leading."""
        self._leads_since = time.time()
        running, scheduler = dict[str, asyncio.Task[None]](), asyncio.create_task(self._keep_schedules())
        try:
            while True:
                revision = self._leader.revision
                wanted = {
                    one.operation.token: one.operation
                    for one in self._leader.records.protections.values()
                    if one.operation
                }
                await cancel_and_wait(*(running.pop(token) for token in running.keys() - wanted))
                running |= {
                    token: asyncio.create_task(self._carry_out(wanted[token])) for token in wanted.keys() - running
                }
                await self._leader.changed_since(revision)
        finally:
            await cancel_and_wait(scheduler, *running.values())

    async def _attempt(self, run: Run, work: Callable[[Run], Awaitable[None]]) -> str:
        """Return why a piece of work has failed, or ""."""
        try:
            await work(run)
        except WorkError as error:
            return str(error)
        except (e.EtcdError, InterruptedOperationError):
            raise
        except Exception as error:  # a bug must not leave services stopped
            log.exception("operation on %s", run.name)
            return f"the leader has an internal error ({error!r}): see 'journalctl -u fleet' there"
        return ""

    async def _finish(self, run: Run) -> None:
        errors = [
            await self._attempt(run, Run.read_release) or await self._attempt(run, self._works[run.operation.kind])
        ]
        errors += [await self._attempt(run, Run.start_services)] if run.operation.stopped and run.may_start else []
        if not run.may_start:
            await run.stop_timers()
        error = "; ".join(filter(None, (run.operation.error, *errors)))
        done = replace(
            run.operation, ended=time.time(), error=error, progress="", plan=replace(run.operation.plan, lines=())
        )
        log.log(logging.WARNING if error else logging.INFO, "%s of %s: %s", done.kind, run.name, error or "done")
        await run.change(lambda record: replace(record, operation=None, ended={**record.ended, done.kind: done}))

    async def _carry_out(self, operation: Operation) -> None:
        delay = 0.2
        with suppress(InterruptedOperationError):  # the new one starts what this one has stopped
            while True:
                try:
                    return await self._finish(Run(self._worker, operation))
                except e.EtcdError as error:
                    log.warning("%s of %s: %s", operation.kind, operation.application, error)
                    delay = await e.backoff(delay)

    # what is due

    async def _keep_schedules(self) -> None:
        while True:
            revision, records, wake_at = self._leader.revision, self._leader.records, math.inf
            self._schedules = {name: one for name, one in self._schedules.items() if name in records.applications}
            for name in sorted({*records.applications, *records.protections}):
                try:
                    wake_at = min(wake_at, await self._look(name))
                except Exception as error:  # one application must not end the backups of all others
                    log.warning(
                        "schedule of %s: %s", name, error, exc_info=not isinstance(error, (e.EtcdError, WorkError))
                    )
                    wake_at = min(wake_at, time.time() + REMOVAL_RETRY)
            await asyncio.sleep(LOOK_SECONDS)
            with suppress(TimeoutError):  # something is due, or the clock may have been set
                async with asyncio.timeout(min(wake_at - time.time(), 600) if wake_at < math.inf else None):
                    await self._leader.changed_since(revision)

    async def _look(self, name: str) -> float:
        """Do what is due for an application, and return when to look again, in seconds since the epoch."""
        history = self._leader.records.applications.get(name)
        if history and history.lock_holder:
            await self._cut_short(history, history.lock_holder)
            return math.inf
        if history is None:
            return await self._forget(name)
        wake_at = await self._expire(history) if history.clone else math.inf
        token = history.current.token if history.current else ""
        if self._schedules.get(name, (None,))[0] != token:
            self._schedules[name] = (
                token,
                read_schedule((await read_current(self._worker.etcd, self._leader.records, name))[1]),
            )
        return min(wake_at, await self._begin_due(name, self._schedules[name][1]))

    def _is_abandoned(self, application: Application) -> bool:
        """Whether it is the clone of a verification that has ended."""
        if not (application.clone and application.clone.verification):
            return False
        operation = self._leader.records.get_protection(application.clone.source).operation
        return not (operation and operation.kind in VERIFY.values())

    async def _cut_short(self, application: Application, release: ReleaseStatus) -> None:
        """End the start of an abandoned clone, so that it can be removed. Without units it is getting its data."""
        is_starting = release.state == DEPLOYING and len(application.releases) == 1 and self._is_abandoned(application)
        if is_starting and any(unit.application == application.name for unit in self._leader.records.units.values()):
            ended = replace(release, state=FAILED, message="its verification has ended")
            await self._store.write(with_status(application, ended), guards=[self._leader.guard])

    async def _expire(self, clone: Application) -> float:
        end = 0 if self._is_abandoned(clone) else clone.expires or math.inf
        removal = clone.latest if len(clone.releases) > 1 and end < math.inf else None
        if removal and removal.author == verify.AUTHOR and (removal.has_failed or clone.active):
            end = removal.created + REMOVAL_RETRY
        if end > time.time():
            return end
        await verify.remove_clone(self._admission, clone)
        return math.inf

    async def _forget(self, name: str) -> float:
        """Keep the record of an application that is gone for as long as it has volumes, or a client may read it."""
        records, record = self._leader.records, self._leader.records.get_protection(name)
        key, end = (
            records.keys.protection(name),
            max((one.ended for one in record.ended.values()), default=0) + REMOVAL_RETRY,
        )
        if record.since:
            idle = replace(
                record, since=0, backup_due=0, ended={k: one for k, one in record.ended.items() if not one.error}
            )
            await write_protection(self._worker.etcd, records, idle, [self._leader.guard])
        elif not record.operation and not any(one.application == name for one in records.volumes.values()):
            if end > time.time():
                if record.backup:  # a global service's volume has no id, so a new one would count as being in it
                    await write_protection(
                        self._worker.etcd, records, replace(record, backup=None, tried=""), [self._leader.guard]
                    )
                return end
            await self._worker.etcd.txn([self._leader.guard, e.if_mod(key, record.revision)], [e.op_delete(key)])
        return math.inf

    async def _list_due(self, record: Protection, schedule: Schedule, now: float) -> dict[str, float]:
        """Return when each kind of operation is due next, the most urgent kind first."""
        records, name = self._leader.records, record.application
        can_migrate = list_pending(records, name) and not (
            has_stopped_service(records, name) or awaits_data(records, name) or any(list_waiting(records, name))
        )
        due = {MIGRATE: 0.0} if can_migrate else {}
        for kind, event in schedule.events.items():
            if kind in (CHECK, VERIFY[BACKUP]) and (not record.backup or record.has_new_target):
                continue
            if kind == CHECK:
                due[kind] = 0 if is_suspect(record) else find_base(record, kind, now) + CHECK_SECONDS
            elif kind == VERIFY[BACKUP] and schedule.verifies_unasked:
                settled = max((one for one in (record.since, self._leads_since) if one <= now), default=0)
                due[kind] = max(find_unasked_time(record, now), settled + SETTLE_SECONDS)
            elif event:
                # a backup whose event has no further time is due daily
                base = find_base(record, kind, now)
                due[kind] = await calendar.find_next(event, base) or base + 86400
        return due

    async def _begin_due(self, name: str, schedule: Schedule) -> float:
        records, now = self._leader.records, time.time()
        if not (schedule.events or name in records.protections or list_pending(records, name)):
            return math.inf
        stored = records.get_protection(name)
        # a repetition that the loss of a machine has ended begins again as soon as the data are back
        is_cut = stored.get_error(MIGRATE) and list_pending(records, name) and awaits_data(records, name)
        kinds = {*schedule.events, RESTORE, *([] if is_cut else [MIGRATE])}
        ended = {
            kind: one
            for kind, one in stored.ended.items()
            if kind in kinds and (schedule.verifies_unasked or not one.unasked_since)
        }
        is_new = BACKUP in schedule.events and not stored.backup_due
        record = replace(stored, ended=ended, since=(now if is_new else stored.since or now) if schedule.events else 0)
        # Release 5.0.0 has noted nothing. An upgrade begins no backup, which may stop services.
        record = replace(
            record, target=schedule.target, tried=stored.tried or (UNTRIED if is_new else schedule.settings)
        )
        due = await self._list_due(record, schedule, now)
        record = replace(record, backup_due=due.get(BACKUP, 0))
        is_first = due.get(BACKUP, 0) > now and needs_first_backup(records, record, schedule)
        due |= {BACKUP: 0.0} if is_first else {}
        recent = [begun for begun in self._log_backups.get(name, ()) if now - 3600 < begun <= now]
        if is_for_log := BACKUP in due and needs_backup_for_log(records, record, schedule):
            pause = LOG_BACKUP_SECONDS * (len(recent) >= LOG_BACKUPS)
            due[BACKUP] = min(due[BACKUP], find_base(record, BACKUP, now) + pause)
        releases = records.applications[name].releases if name in records.applications else ()
        times = {kind: delay_retry(record, kind, moment) for kind, moment in due.items()}
        # the release may have mended what has made the last one fail
        if is_first and BACKUP in ended and any(one.created > ended[BACKUP].begun - 1 for one in releases):
            times[BACKUP] = 0
        if kind := next((kind for kind, moment in times.items() if moment <= now), ""):
            operation = Operation(name, kind, secrets.token_hex(8), now, is_first=is_first and kind == BACKUP)
            if kind == VERIFY[BACKUP] and schedule.verifies_unasked:
                untried = find_untried(record, BACKUP)
                operation = replace(operation, unasked_since=(untried.unasked_since if untried else 0) or now)
            record = record if judge_operation(records, operation).obstacle else begin(record, operation)
        if record != stored and stored == records.get_protection(name):
            # the next application is judged with this operation
            write = write_protection(self._worker.etcd, records, record, [self._leader.guard])
            is_begun = await self._leader.await_write(write) and record.operation != stored.operation
            if is_begun and is_for_log and kind == BACKUP:
                self._log_backups[name] = [*recent, now]
        return min((moment for moment in times.values() if moment > now), default=math.inf)
