# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""The leader's part of a backup, and of the check of a repository. Both begin anew under the next leader."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Collection, Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from typing import TypeVar

from ...messages.data_calls import CheckRepository, CommitBackup, Dump, ListBackups, SaveRelease, SaveVolumes
from ...messages.machine_requests import Call, MachineRequest
from ...messages.protection import CHECK, LIVE, SNAPSHOT, STOP, Backup, BackupList, Protection
from ...messages.times import time_text
from ...messages.volume_calls import FreezeVolumes, PrepareFreeze
from ...messages.volumes import Volume, advise_on_loss, size_text
from ...plan.backups import choose_method, digest_settings, list_dumps
from ...store.model import Unit
from ..data.inventory import list_global_data
from ..data.log_archive import is_archived, spool_log
from ..data.migrations import list_applied
from ..data.users import Users
from ..data.volume_store import VolumeStore
from ..data.work import WorkError, run_together
from ..leader.conflicts import Activity, judge
from ..releases.observe import stored_units
from . import clusters
from .backup_pause import choose_paused, mounts, order_machines
from .requests import rank_readers
from .restore_plan import find_newest
from .run import Run

T = TypeVar("T")
#: Seconds for which a first backup waits for volumes that no service has used yet.
CONFIRMATION_SECONDS = 15.0
DISCARD_SECONDS = 30.0
#: Seconds for which a first backup waits for a database that is starting, so that its log continues that backup.
START_SECONDS = 20
_AWAITS_MOVE = "Waiting for the end of the move"


def compute_keep_from(record: Protection, seconds: int, now: float) -> float:
    """Return the earliest time that has to stay restorable; 0 for all. A restore may have taken the wrong backup."""
    return 0 if not seconds or record.restored > now - seconds else now - seconds


def _list_dumps(run: Run, machine: str) -> tuple[Dump, ...]:
    """Of replicas that share their volumes, the first one makes the dump."""
    dumps: dict[str, Dump] = {}
    for unit in sorted(run.list_units(), key=lambda one: one.name):
        if (machine, unit.name) in run.records.assigns and (service := run.deployment.service(unit.mark("Service"))):
            for dump in list_dumps(service, unit.name):
                dumps.setdefault(repr(replace(dump, unit=service.name)), dump)
    return tuple(dumps.values())


async def _find_global_data(run: Run) -> None:
    """Have the machines report the volumes of global services, which have no records."""
    worker = run.worker
    if any(
        one.is_global and list_global_data(run.records).intersection(one.claims.volumes) for one in run.list_units()
    ):
        if failures := [
            *filter(None, (await VolumeStore(worker.etcd, run.records.keys, worker.ask).take_inventory()).values())
        ]:
            raise WorkError(failures[0])
        await run.note()  # the leader then knows what was written before


def _list_calls(run: Run) -> dict[str, SaveVolumes]:
    """Return what each machine has to save, by its id."""
    users, calls = Users(run.records), {}
    if not (data := users.list_data(run.name)):
        raise WorkError("none of its services has data yet: see 'flotilla ps'")
    for machine in sorted({one.machine for one in data}):
        own = [one for one in data if one.machine == machine]
        if run.records.is_gone(machine):
            hint = f"switch it on, or {advise_on_loss(own[0].name, run.name)}"
            raise WorkError(f"{run.records.host_name(machine)} is not present: {hint}")
        method, volumes = choose_method(run.deployment), tuple(replace(one.identity, used=one.used) for one in own)
        calls[machine] = SaveVolumes(
            run.deployment.backup_settings, run.name, run.token, method, volumes, _list_dumps(run, machine)
        )
    return calls


def _find_move(run: Run, volumes: Sequence[Volume]) -> str:
    now = ((one, run.records.volumes.get(one.key)) for one in volumes if one.used)
    moved = (
        one.name for one, record in now if record is None or record.is_stopped or record.generation != one.generation
    )
    return next((f"{name} has moved meanwhile: back it up again" for name in moved), "")


async def _ask_all(run: Run, calls: Mapping[str, Call[T]], volumes: Sequence[Volume]) -> dict[str, T]:
    """Return the result of each machine's call, unless one of the volumes moves meanwhile."""
    work = run_together(*(run.worker.call(machine, call) for machine, call in calls.items()))
    return dict(zip(calls, await run.worker.watching(work, lambda: _find_move(run, volumes)), strict=True))


def _list_volumes(calls: Mapping[str, SaveVolumes]) -> list[Volume]:
    return [one for call in calls.values() for one in call.volumes]


def _list_writers(run: Run, volume: Volume) -> list[Unit]:
    return [one for one in run.list_units() if mounts(run.deployment, one, volume.name, only_writable=True)]


def _plan_copies(run: Run, volumes: Sequence[Volume]) -> PrepareFreeze:
    """A standby brings its volumes into the pool by itself, and those that others have too stay where they are."""
    users = Users(run.records)
    own = (
        one.name
        for one in volumes
        if one.name not in run.deployment.external
        and users.protection(one) is None
        and all(users.units[name].application == run.name for name in users.list_all_users(one))
    )
    return PrepareFreeze(
        run.name, tuple(volumes), tuple(one.name for one in volumes if _list_writers(run, one)), tuple(own)
    )


async def _pause(
    run: Run, calls: Mapping[str, SaveVolumes], method: str, at_rest: Collection[str]
) -> dict[str, Mapping[str, bool]]:
    """Have machines copy what no snapshot has, and then stop its writers. Returns what each one has prepared."""
    await run.note(progress="Preparing the snapshots")
    plans = {machine: _plan_copies(run, call.volumes) for machine, call in calls.items()}
    prepared = await _ask_all(run, plans, _list_volumes(calls))
    copied = {pair for own in prepared.values() for pair in own.items()} | {(name, False) for name in at_rest}

    def choose() -> list[Unit]:
        return run.list_units() if method == STOP else choose_paused(run.deployment, run.list_units(), copied)

    if choose():
        await run.await_jobs(choose)
        await run.await_release()
        run.were_down = {one.name for one in stored_units(run.records, [run.name]) if not one.up}
        await run.stop_services(choose)
        await run.note(progress="Copying what has changed meanwhile", has_paused=True)
    return prepared


async def _freeze(run: Run, calls: Mapping[str, SaveVolumes], prepared: Mapping[str, Mapping[str, bool]]) -> bool:
    """Have the machines take their snapshots and last copies, and return whether these have all data."""
    writers = {one: [unit for own in call.volumes for unit in _list_writers(run, own)] for one, call in calls.items()}
    left: list[str] = []
    for step in [list(calls)] if run.operation.stopped else order_machines(run.deployment, writers):
        own = {one: FreezeVolumes(run.name, run.token, calls[one].volumes, prepared.get(one, {})) for one in step}
        for names in (await _ask_all(run, own, _list_volumes(calls))).values():
            left += names
    return not left


async def _resume(run: Run) -> None:
    try:
        if run.operation.stopped:
            await run.start_services()
    except WorkError as error:  # the backup does not depend on it
        await run.note(error=str(error))


async def _save_databases(run: Run, calls: Mapping[str, SaveVolumes]) -> dict[tuple[str, str], str]:
    """Have databases write what they have only in memory. Returns by machine and volume why some have not."""
    saves = {machine: save for machine, call in calls.items() for save in run.worker.list_saves(machine, call.volumes)}
    answers = await _ask_all(run, saves, _list_volumes(calls))
    unsaved = {(machine, name): why for machine, own in answers.items() for name, why in own.items()}
    if (warnings := tuple(f"warning: {why}" for why in unsaved.values())) != run.operation.result:
        await run.note(result=warnings)
    return unsaved


async def _save_parts(run: Run, calls: Mapping[str, SaveVolumes], at_rest: Collection[str] = ()) -> Backup:
    """Have the machines save their data. What was paused runs again before that, unless it has to be read at rest.

    :param at_rest: names of volumes whose writers pause, also if there is no copy
    """
    method = choose_method(run.deployment)
    prepared = {} if method == LIVE else await _pause(run, calls, method, at_rest)
    calls = _list_calls(run)  # a release may have added volumes meanwhile
    calls = {machine: replace(call, method=method) for machine, call in calls.items()}
    rests = method == STOP or bool(at_rest)
    history, is_paused = run.records.applications.get(run.name), bool(run.operation.stopped)
    backup = Backup(time.time(), method, (), history.base[1] if history else 0, list_applied(run.records, run.name))
    unsaved = await _save_databases(run, calls)
    if method != LIVE and (await _freeze(run, calls, prepared) or not rests):
        await _resume(run)
    await run.note(progress="Saving the data")
    parts = (await _ask_all(run, calls, _list_volumes(calls))).values()
    await _resume(run)
    if not (volumes := tuple(one for part in parts for one in part.volumes)):
        raise WorkError("none of its volumes exists yet: see 'flotilla ps'")
    volumes = tuple(
        replace(one, verdict=replace(one.verdict, evidence=f"{one.verdict.evidence}; {why}"))
        if one.verdict and (why := unsaved.get((one.machine, one.name)))
        else one
        for one in volumes
    )
    is_live = not rests and any(part.method == LIVE for part in parts)
    method = LIVE if is_live else STOP if is_paused or rests else SNAPSHOT
    return replace(backup, method=method, volumes=volumes, local_to=max(part.local_to for part in parts))


async def _save(run: Run, calls: Mapping[str, SaveVolumes]) -> Backup:
    """Have the machines save their data, and once more at rest if files had no room for a copy and kept changing."""
    backup = await _save_parts(run, calls)
    doubted = (Volume(saved.name, saved.machine) for saved in backup.volumes if saved.doubt)
    written = [volume.name for volume in doubted if _list_writers(run, volume)]
    if written and choose_method(run.deployment) == SNAPSHOT:
        return await _save_parts(run, calls, written)  # only what has changed since is uploaded
    return backup


async def _open_repository(run: Run, machine: str, call: ListBackups) -> BackupList:
    """Return what a repository has that takes a backup, and record whether the earlier ones can be read."""
    try:
        listing = await run.worker.call(machine, call)
    except WorkError:
        if call.known and not run.worker.lost(machine):  # it may only be full
            report = await run.worker.ask(machine, MachineRequest.of(replace(call, prepare=False)))
            await run.change(lambda record: replace(record, unreadable="; ".join(report.errors)))
        raise
    await run.change(lambda record: replace(record, unreadable=""))
    return listing


def _list_recorded(run: Run) -> list[Volume]:
    return [one for one in Users(run.records).list_data(run.name) if one.key in run.records.volumes]


def _is_of_other_data(newest: Backup, volumes: Sequence[Volume], is_known: bool) -> bool:
    """Whether a backup has data that these volumes may be waiting for: as on a new cluster, or after a loss.

    :param is_known: whether the cluster has made a backup of one of them in that repository
    """
    ids, names = {one.id for one in volumes if one.id}, {one.name for one in volumes}
    has_earlier_volume = any(one.id and one.id not in ids and one.name in names for one in newest.volumes)
    return has_earlier_volume or not (is_known or any(one.id in ids for one in newest.volumes))


async def _discard_copies(run: Run, machines: Iterable[str]) -> None:
    """Have machines end their work on a backup that has failed, and remove its snapshots and copies."""
    request = MachineRequest.of(PrepareFreeze(run.name, ()))
    with suppress(TimeoutError):  # a machine removes them by itself after some time
        async with asyncio.timeout(DISCARD_SECONDS):
            await asyncio.gather(*(run.worker.ask(one, request) for one in machines if not run.worker.lost(one)))


async def _save_release(run: Run, machine: str, backup: Backup, settings: str) -> tuple[Backup, str]:
    """Return a backup with its release and secrets, or without them and a warning: the data are worth having anyway."""
    try:
        snapshot = await run.worker.call(machine, SaveRelease(settings, run.name, run.token, backup.release))
    except WorkError as error:
        return backup, f"the backup lacks the release and its secrets: {error}"
    return replace(backup, saved_release=snapshot), ""


async def _take_turn(run: Run) -> None:
    """Return when the moves of the application's data have ended, and later ones wait for this backup."""
    while not run.operation.is_saving:
        revision = run.worker.leader.revision
        clearance = judge(run.records, Activity.SAVE, [run.name], _list_recorded(run))
        if clearance.obstacle:
            if run.operation.progress != _AWAITS_MOVE:
                await run.note(progress=_AWAITS_MOVE)
            await run.worker.leader.changed_since(revision)
        else:
            operation = replace(run.operation, is_saving=True, progress="")
            await run.try_write(replace(run.record, operation=operation), *clearance.guards)


async def make_backup(run: Run) -> None:
    """Back up all data of an application, and remove the backups that have expired."""
    await run.start_services()  # an earlier leader may have stopped them
    if run.operation.is_first:  # a volume has its id once it is confirmed
        await run.worker.wait_until(lambda: all(one.used for one in _list_recorded(run)), CONFIRMATION_SECONDS)
    await _take_turn(run)
    await run.await_release()
    if (settings := run.deployment.backup) is None:
        raise WorkError("it no longer asks for backups")
    await _find_global_data(run)
    calls, file = _list_calls(run), run.deployment.backup_settings
    known, tried = run.record.get_repository_in_use(_list_volumes(calls)), digest_settings(run.deployment)
    listing = await _open_repository(run, min(calls), ListBackups(file, prepare=True, known=known))
    cluster = await clusters.ensure_id(run.worker.etcd, run.records.keys)
    listing = clusters.mark_owners(listing, cluster, run.records.volumes.values())
    address, newest = listing.address, find_newest(listing.backups) if listing.backups else None
    sharing = listing.describe_sharing(newest.time if newest and newest.is_own else 0)
    if run.operation.is_first and newest and _is_of_other_data(newest, _list_volumes(calls), address == known):
        # a restore takes the newest backup, which must not be one of empty volumes
        await run.change(lambda record: replace(record, tried=tried))
        await run.note(result=(f"{address} has backups of other data, so the first backup waits for its time.",))
        return
    log = 0
    if is_archived(run.deployment) and not listing.local_to:  # it would fill the disk of the data, and be lost with it
        with suppress(WorkError):  # the backup is worth having anyway, and the upkeep of the log says what is wrong
            log = (await spool_log(run.worker, run.name, START_SECONDS * run.operation.is_first))[1]
    try:
        backup = await _save(run, calls)
    except WorkError:
        await _resume(run)
        await _discard_copies(run, calls)
        if not _find_move(run, _list_volumes(calls)):
            raise
        await run.note(is_saving=False)  # it takes its turn again, after a move that could not wait
        await make_backup(run)
        return
    keep_from = compute_keep_from(run.record, settings.keep_seconds or 0, backup.time)
    backup = replace(backup, cluster=cluster, host=run.records.host_name(min(calls)), log=log)
    backup, lack = await _save_release(run, min(calls), backup, file)
    unpruned = await run.worker.call(min(calls), CommitBackup(file, run.token, backup, keep_from))
    warning = "; ".join(filter(None, (lack, unpruned)))
    ended = {kind: one for kind, one in run.record.ended.items() if kind != CHECK or address == run.record.repository}

    def note(record: Protection) -> Protection:
        """A record that still had the log from before would bring about another backup."""
        record = replace(record, backup=backup, repository=address, warning=warning, log=log or record.log)
        return replace(record, ended=ended, rewound={}, rewinds={}, tried=tried)

    await run.change(note)
    names = ", ".join(sorted({one.name for one in backup.volumes}))
    result = [f"The backup of {time_text(backup.time)} is in {address}: {names} ({size_text(backup.size)})."]
    result += [f"warning: it is on the disk of {run.records.host_name(backup.local_to)}, and lost with it"] * bool(
        backup.local_to
    )
    await run.note(
        result=(*result, *run.operation.result, *(f"warning: {text}" for text in (warning, sharing) if text)),
        verdict=backup.verdict,
    )


async def check_repository(run: Run) -> None:
    """Have a machine read all of an application's repository."""
    await run.note(progress="Reading all of the repository")
    await run.worker.call(rank_readers(run.records, run.name)[0], CheckRepository(run.deployment.backup_settings))
    await run.change(lambda record: replace(record, unreadable=""))
