# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Answers clients: lists backups, and plans and stores operations. Any fleetd does this for its own clients."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Iterable
from contextlib import aclosing, suppress
from dataclasses import replace

from ... import etcd as e
from ...common.protocol import PROTOCOL
from ...messages.data_calls import ListBackups, ReadSecrets
from ...messages.machine_requests import MachineRequest
from ...messages.protection import (
    LOG,
    RESTORE,
    VERIFY,
    VOLUME,
    BackupList,
    Operation,
    OperationRequest,
    Protection,
    RestoredVolume,
    RestorePlan,
)
from ...messages.releases import Application, Clone, Release
from ...messages.verdict import Verdict
from ...messages.volumes import BACKUP, STANDBY, Volume
from ...plan import saved_secrets
from ...plan.errors import PlanError
from ...plan.saved_secrets import Choice, SavedSecrets
from ...spec.deployment import Deployment
from ...store.files import FileError, FileStore
from ...store.keys import Keys
from ...store.model import RecordError, encode_record
from ..data.users import RefusedError
from ..data.volume_store import Ask, VolumeStore
from ..data.window_upkeep import make_survey
from ..data.work import WorkError, read_current
from ..leader.conflicts import judge_operation
from ..leader.records import ClusterRecords
from ..releases.secrets import SecretStore
from ..releases.store import ReleaseStore
from . import clusters, points_in_time, restore_plan, returning_secrets, rewinds
from .changed_secrets import judge_secrets
from .restore_plan import Copy
from .restored_databases import find_passwords, list_saved_passwords

#: How many machines try to read a repository before that counts as impossible.
READERS = 2


def put_protection(keys: Keys, record: Protection) -> e.Json:
    """Return the operation of etcd that stores a record."""
    return e.op_put(keys.protection(record.application), encode_record(replace(record, revision=0)))


async def write_protection(
    client: e.Etcd, records: ClusterRecords, record: Protection, guards: Iterable[e.Json] = ()
) -> int:
    """Store a record unless it has changed since the image was read. Returns etcd's revision, or 0."""
    key = records.keys.protection(record.application)
    result = await client.txn([e.if_mod(key, records.mod(key)), *guards], [put_protection(records.keys, record)])
    return result.revision if result.succeeded else 0


def begin(record: Protection, operation: Operation) -> Protection:
    """Return the record with a new operation. It starts what an interrupted one, or a broken restore, has stopped."""
    earlier = (record.operation, record.ended.get(RESTORE) if operation.kind == RESTORE else None)
    stopped = sorted({name for one in earlier if one for name in one.stopped})
    if (running := record.operation) and running.unasked_since:  # else it would begin again at once, without end
        error = f"the operation {operation.kind} has taken its place: set verify.times to a time without backups"
        ended = replace(running, ended=operation.begun, error=error, progress="")
        record = replace(record, ended={**record.ended, ended.kind: ended})
    return replace(record, operation=replace(operation, stopped=tuple(stopped)))


def rank_readers(records: ClusterRecords, application: str) -> list[str]:
    """Return the ids of the present machines, first those that are most likely to reach an application's backups."""
    backup = records.get_protection(application).backup
    writers = {one.machine for one in backup.volumes} if backup else set()
    having = {one.machine for one in records.volumes.values() if one.application == application and not one.copy_of}
    return sorted(
        records.presence,
        key=lambda one: (bool(records.presence[one].faults), one not in writers, one not in having, one),
    )


def _list_readers(records: ClusterRecords, application: str, first: str) -> list[str]:
    return sorted(rank_readers(records, application), key=first.__ne__)[:READERS]


def _require_copy(kind: str, deployment: Deployment) -> None:
    name = deployment.name
    if not deployment.services:
        raise RefusedError(
            f"the cluster has no application {name}: see 'flotilla ls', or run this beside its compose file"
        )
    if kind == VERIFY[STANDBY] and not any(one.standby for one in deployment.services):
        raise RefusedError(f"{name} has no standby: deploy it with one, such as x-flotilla: {{db: {{standby: 1m}}}}")
    if kind != VERIFY[STANDBY] and not deployment.backup:
        raise RefusedError(
            f"{name} has no backups: deploy it with x-flotilla: {{backup: {{target: ..., password: ...}}}}"
        )


class Requests:
    """Every call may raise ``EtcdError``, ``WorkError`` and ``RefusedError``. Without ``files`` it knows no secrets."""

    def __init__(self, client: e.Etcd, keys: Keys, ask: Ask, files: FileStore | None = None) -> None:
        self._etcd, self._keys, self._ask, self._files = client, keys, ask, files
        self._volumes = VolumeStore(client, keys, ask)

    async def wait(self, application: str, revision: int, seconds: float) -> Protection:
        """Return an application's record as soon as its revision is not this one, or as it is after some seconds."""
        listing = await self._etcd.range(key := self._keys.protection(application))
        records = ClusterRecords(self._keys, listing.kvs)
        if revision and records.mod(key) == revision:
            with suppress(TimeoutError):  # the client asks again
                async with asyncio.timeout(seconds), aclosing(self._etcd.watch(key, listing.revision + 1)) as batches:
                    while records.mod(key) == revision:
                        for change in await anext(batches):
                            records.apply(change)
        return records.get_protection(application)

    async def _list(
        self, records: ClusterRecords, deployment: Deployment, settings: str, first: str = ""
    ) -> BackupList:
        if not settings:
            _require_copy(BACKUP, deployment)
        failures, known = [], records.get_protection(deployment.name).get_repository_in_use(records.volumes.values())
        for machine in _list_readers(records, deployment.name, first):
            if not (report := await self._ask(machine, MachineRequest.of(ListBackups(settings, known=known)))).failure:
                cluster = await clusters.read_id(self._etcd, self._keys)
                return clusters.mark_owners(report.get(ListBackups), cluster, records.volumes.values())
            failures.append(f"{records.host_name(machine)}: {report.failure}")
        raise RefusedError(next(iter(failures), "no machine is present"))

    async def list_backups(self, application: str, settings: str) -> BackupList:
        """Return what an application's repository has. ``settings`` is as in an ``OperationRequest``."""
        records = await self._volumes.read_records()
        _release, deployment = await read_current(self._etcd, records, application)
        return await self._list(records, deployment, settings or deployment.backup_settings)

    async def _find_second(
        self, records: ClusterRecords, request: OperationRequest, deployment: Deployment, settings: str
    ) -> Copy | None:
        """Return the copy that gives the very second of a request; None if a backup was made in that second."""
        name, second = deployment.name, int(request.until)
        may_be_backup, newest = settings and not request.origin, records.get_protection(name).backup
        if may_be_backup and newest and int(newest.time) == second:
            return None
        await asyncio.sleep(min(max(second + 1 - time.time(), 0), 1))  # the present second has to be over
        now, records = time.time(), await self._volumes.read_records()
        search = points_in_time.Search(self._ask, records, name)
        copy = await search.ask_standbys(make_survey(records, name, now, second))
        # the log has only the database, so a backup after that snapshot has more of the other files
        if copy and not (may_be_backup and newest and newest.time > search.taken):
            return copy
        if not may_be_backup:
            raise RefusedError(search.explain(second))
        try:
            return await self._find_at_target(search, request, deployment, settings) or copy
        except RefusedError:
            if not copy:
                raise
            return copy

    async def _find_at_target(
        self, search: points_in_time.Search, request: OperationRequest, deployment: Deployment, settings: str
    ) -> Copy | None:
        """Return that copy from the backups which are later than what the search has found. Raises RefusedError."""
        records, name, second = search.records, deployment.name, int(request.until)
        newest = records.get_protection(name).backup
        try:
            listing = await self._list(records, deployment, settings, request.machine)
        except RefusedError as error:
            search.failures.append(str(error))
            raise RefusedError(search.explain(second)) from None
        if second in (int(one.time) for one in listing.backups):
            return None
        own = [one for one in listing.backups if one.is_own is not False]
        backups = own if own and own[0].time < second else listing.backups
        backups = [one for one in backups if one.time > search.taken]
        if backups and (not request.settings or request.settings == deployment.backup_settings):
            await search.send_log(settings, second)
        for backup, window in reversed(
            await search.ask_target(_list_readers(records, name, request.machine), settings, backups)
        ):
            if window.first <= second <= window.last:
                copy = restore_plan.choose_backup(listing, replace(request, until=backup.time), settings, newest)
                return points_in_time.add_log(copy, backup, second, window.volumes)
        raise RefusedError(f"{search.explain(second)}, or take the last backup before it with --from backup")

    async def _find_backup(
        self, records: ClusterRecords, request: OperationRequest, deployment: Deployment, settings: str
    ) -> Copy:
        """Lost data come back with their log, as far as no restore has undone it.

        Who replaces sound ones wants an earlier state.
        """
        name, listing = deployment.name, await self._list(records, deployment, settings, request.machine)
        until = request.until or rewinds.choose_time(records, name, listing)
        newest = records.get_protection(name).backup
        copy = restore_plan.choose_backup(listing, replace(request, until=until), settings, newest)
        backup = next(one for one in reversed(listing.backups) if one.time == copy.plan.time)
        if request.log_until:
            return points_in_time.add_log(copy, backup, request.log_until)
        if request.origin or not backup.log or int(until) == int(backup.time):
            return copy
        if request.until:  # as on a new cluster, which knows of no log
            return await self._find_second(records, request, deployment, settings) or copy
        own = [one for one in records.volumes.values() if one.application == name and not one.copy_of]
        if own and not any(restore_plan.is_lost(one, records) for one in own):
            return copy
        search = points_in_time.Search(self._ask, records, name)
        # a second from while that backup was made comes from the one before
        earlier = [one for one in listing.backups if until and one.log == backup.log and one.time < backup.time]
        for found, window in reversed(
            await search.ask_target(_list_readers(records, name, request.machine), settings, [*earlier[-1:], backup])
        ):
            if window.first <= (second := min(int(until) or window.last, window.last)):
                copy = restore_plan.choose_backup(listing, replace(request, until=found.time), settings, newest)
                return points_in_time.add_log(copy, found, second, window.volumes)
        warnings = tuple(f"the commits since that backup stay lost, as {text}" for text in search.failures)
        return replace(copy, plan=replace(copy.plan, warnings=warnings))

    async def _find_copy(self, records: ClusterRecords, request: OperationRequest, deployment: Deployment) -> Copy:
        settings = request.settings or deployment.backup_settings
        is_exact = request.until and not request.origin and points_in_time.has_log(records, deployment.name)
        if (is_exact or request.origin == LOG) and (
            exact := await self._find_second(records, request, deployment, settings)
        ):
            return exact
        origin = request.origin or (
            BACKUP if request.until else restore_plan.choose_origin(records, deployment.name, bool(settings))
        )
        lost = [
            one.name
            for one in records.volumes.values()
            if one.application == deployment.name and restore_plan.is_lost(one, records)
        ]
        if origin == BACKUP and lost and deployment.services and not settings:
            raise RefusedError(
                f"{deployment.name} has neither backups nor a standby copy of {lost[0]}: bring its files with 'flotilla"
                f" volume cp FOLDER {lost[0]}:', or begin without them: 'flotilla volume rm {lost[0]}'"
            )
        if origin == BACKUP:
            copy = await self._find_backup(records, request, deployment, settings)
        else:
            copy = restore_plan.find_copy(records, replace(request, origin=origin))
        if copy.plan.origin == STANDBY and request.until and int(copy.plan.time) > request.until:
            raise RefusedError(f"there is only {copy.plan.title}, and nothing is replaced: run this again to take that")
        return copy

    async def find_for_clone(self, clone: Clone) -> tuple[RestorePlan, bool]:
        """Return the copy that a clone names, and whether only one machine can read it. Raises PlanError."""
        records, name = await self._volumes.read_records(), clone.source
        request = OperationRequest(name, RESTORE, "", origin=clone.copy, until=clone.time)
        if clone.copy not in ("", BACKUP, STANDBY):
            # the grant for a clone is one for that application's data
            own = (one for one in records.volumes.values() if one.application == name and one.copy_of)
            if not (machines := sorted(one.machine for one in own if one.name == clone.copy)):
                raise PlanError(f"{name} has no copy called {clone.copy}: give one from 'flotilla volume ls'")
            request = replace(request, origin=VOLUME, source=clone.copy, machine=min(machines, key=records.is_gone))
        try:
            copy = await self._find_copy(records, request, (await read_current(self._etcd, records, name))[1])
        except (RefusedError, WorkError) as error:
            raise PlanError(str(error)) from None
        if copy.machine and records.is_gone(copy.machine):
            raise PlanError(f"that copy is on {records.host_name(copy.machine)}, which is not present: bring it back")
        if copy.plan.origin == STANDBY:  # to add the log would stop its receiver, for which production may wait
            copy = replace(copy, plan=replace(copy.plan, with_log=False, lines=()))
        is_snapshot = copy.plan.origin in (STANDBY, LOG)
        volumes = (
            RestoredVolume(
                Volume(volume, source.machine if request.origin == VOLUME else copy.machine or source.machine),
                source,
                in_pool=is_snapshot,
            )
            for volume, source in copy.volumes
        )
        return replace(copy.plan, volumes=tuple(volumes)), bool(copy.machine)

    async def _read_saved(self, files: FileStore, plan: RestorePlan) -> SavedSecrets:
        """Return the secrets of a plan's copy; none unless it is a backup that has them. Raises FileError."""
        if not plan.saved_release:
            return SavedSecrets()
        report = await self._ask(plan.machines[0], MachineRequest.of(returning_secrets.make_call(plan)))
        if report.failure:
            raise FileError(report.failure)
        return returning_secrets.open_secrets(files, plan, report.get(ReadSecrets))

    async def _add_secrets(self, records: ClusterRecords, release: Release, restore: Operation) -> Operation:
        """Return a restore with the secrets that it sets, and with warnings of the passwords that may not fit.

        Its verdict is then unknown. Nothing that the cluster observes shows a refused login: such an application may be
        healthy, and answer with 500.
        """
        if not (files := self._files):
            return restore
        plan, choice, doubt = restore.plan, Choice(), ""
        is_mixed = any(machine.protocol != PROTOCOL for machine in records.presence.values())
        history = records.applications.get(plan.application, Application(plan.application))
        try:
            saved = await self._read_saved(files, plan)
            undeployed = {} if release.description else list_saved_passwords(saved, plan)
            if saved.secrets:
                known = (await SecretStore(files).read(plan.application))[0]
                # the log has the change of a password that was set after the backup
                newer = {name for name, secret in known.secrets.items() if plan.time < secret.time <= plan.until}
                saved = replace(saved, secrets={name: one for name, one in saved.secrets.items() if name not in newer})
                volumes = [restored.volume.name for restored in plan.volumes]
                choice = saved_secrets.choose(saved, known, release, volumes, plan.is_foreign)
            passwords = await find_passwords(SecretStore(files), release, replace(plan, secrets=choice.returning))
            plan = replace(plan, passwords=passwords or undeployed)
            cured = {name for names in passwords.values() for name in names if not is_mixed}  # older leaders set none
            choice = replace(
                choice,
                staying=tuple(name for name in choice.staying if name not in cured),
                doubted=tuple(name for name in choice.doubted if name not in cured),
            )
            warnings, doubted = await judge_secrets(ReleaseStore(files), history, release, plan, saved.secrets, cured)
            if names := ", ".join(sorted({*doubted, *choice.doubted})):
                doubt = f"it is unknown whether services can log in to them with {names}"
        except (FileError, RecordError) as error:  # that must not keep the data from coming back
            warnings = [f"it is not known whether passwords have changed since these data were saved: {error}"]
            doubt = "their secrets could not be read" if plan.saved_release else ""
        if choice.returning and is_mixed:
            raise RefusedError(
                f"{choice.returning[0]} has to go back too, and not all machines can do that yet: finish site.yml"
            )
        warnings += (*plan.warnings, *returning_secrets.list_warnings(plan, choice))
        plan = replace(
            plan,
            secrets=(*choice.missing, *choice.returning),
            kept_secrets=choice.kept,
            warnings=tuple(warnings),
            lines=(*plan.lines, *returning_secrets.explain(plan, choice), *(f"warning: {text}" for text in warnings)),
        )
        return replace(
            restore, plan=plan, verdict=Verdict(evidence=f"the data are back, but {doubt}") if doubt else None
        )

    async def submit(self, request: OperationRequest) -> Operation:
        """Store an operation for the leader and return it; or return the one that has to end first."""
        while True:
            records, now = await self._volumes.read_records(), time.time()
            if request.destination:
                request = replace(request, application=restore_plan.find_owner(records, request.destination))
            record = records.get_protection(request.application)
            if known := record.find(request.token):
                return known
            operation = Operation(request.application, request.kind, request.token, now)
            if record.operation and not request.dry_run and judge_operation(records, operation).waits:
                return record.operation
            release, deployment = await read_current(self._etcd, records, request.application)
            if request.kind == RESTORE:
                copy = await self._find_copy(records, request, deployment)
                plan = restore_plan.plan_restore(records, request, copy, now, deployment)
                operation = await self._add_secrets(records, release, replace(operation, plan=plan))
            elif (own := records.applications.get(request.application)) and own.clone:
                raise RefusedError(f"a clone has neither backups nor a standby: give -p {own.clone.source}")
            else:
                _require_copy(request.kind, deployment)
            clearance = judge_operation(records, operation)  # only its plan tells which volumes it is about
            if clearance.obstacle and not clearance.waits:
                raise RefusedError(clearance.obstacle)
            if request.dry_run or await write_protection(
                self._etcd, records, begin(record, operation), clearance.guards
            ):
                return operation
