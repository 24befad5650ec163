# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""The leader's part of a backup, and of the check of a repository. Both begin anew under the next leader."""

from __future__ import annotations

import time
from collections.abc import Mapping, Sequence
from dataclasses import replace

from ...messages.data_calls import CheckRepository, CommitBackup, Dump, ListBackups, SaveVolumes
from ...messages.machine_requests import MachineRequest
from ...messages.protection import CHECK, LIVE, SNAPSHOT, STOP, Backup, Protection
from ...messages.verdict import time_text
from ...messages.volumes import Volume, advise_on_loss, size_text
from ...plan.backups import choose_method, has_snapshots, list_dumps
from ..data.inventory import list_global_data
from ..data.migrations import list_applied
from ..data.users import Users
from ..data.volume_store import VolumeStore
from ..data.work import WorkError, run_together
from ..releases.observe import stored_units
from .requests import rank_readers
from .run import Run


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
        # the services of other applications go on writing
        alone = (one.name for one in own if all(users.units[name].application == run.name for name in users.of([one])))
        method, volumes = choose_method(run.deployment), tuple(replace(one.identity, used=one.used) for one in own)
        method = SNAPSHOT if method == LIVE and has_snapshots(run.deployment) else method  # for the files beside a dump
        call = SaveVolumes(
            run.deployment.backup_settings, run.name, run.token, method, volumes, _list_dumps(run, machine)
        )
        calls[machine] = replace(call, at_rest=tuple(alone)) if method == STOP else call
    return calls


def _find_move(run: Run, volumes: Sequence[Volume]) -> str:
    now = ((one, run.records.volumes.get(one.key)) for one in volumes if one.used)
    moved = (
        one.name for one, record in now if record is None or record.is_stopped or record.generation != one.generation
    )
    return next((f"{name} has moved meanwhile: back it up again" for name in moved), "")


async def _save(run: Run, calls: Mapping[str, SaveVolumes]) -> list[Backup]:
    volumes = [one for call in calls.values() for one in call.volumes]
    work = run_together(*(run.worker.call(machine, call) for machine, call in calls.items()))
    return await run.worker.watching(work, lambda: _find_move(run, volumes))


async def _save_parts(run: Run, calls: Mapping[str, SaveVolumes], method: str) -> Backup:
    """Have the machines save their data. For a stop they first save all while it runs, so that little is left."""
    await run.note(progress="Saving the data")
    first: list[Backup] = []
    if method == STOP:
        first = await _save(run, {machine: replace(call, method=LIVE, at_rest=()) for machine, call in calls.items()})
        begun = {machine: part.time for machine, part in zip(calls, first, strict=True)}
        run.were_down = {one.name for one in stored_units(run.records, [run.name]) if not one.up}
        await run.stop_services()
        # a release may have added volumes meanwhile
        calls = {one: replace(call, since=begun.get(one, 0)) for one, call in _list_calls(run).items()}
        await run.note(progress="Saving what has changed meanwhile")
    history = run.records.applications.get(run.name)
    backup = Backup(time.time(), method, (), history.base[1] if history else 0, list_applied(run.records, run.name))
    parts = await _save(run, calls)
    sizes = {(one.machine, one.name): one.size for part in first for one in part.volumes}
    volumes = tuple(
        replace(v, size=v.size or sizes.get((v.machine, v.name), 0)) for part in parts for v in part.volumes
    )
    if not volumes:
        raise WorkError("none of its volumes exists yet: see 'flotilla ps'")
    return replace(backup, volumes=volumes, local_to=max(part.local_to for part in parts))


async def _open_repository(run: Run, machine: str, call: ListBackups) -> str:
    """Return the address of a repository that takes a backup, and record whether the earlier ones can be read."""
    try:
        listing = await run.worker.call(machine, call)
    except WorkError:
        if call.known and not run.worker.lost(machine):  # it may only be full
            report = await run.worker.ask(machine, MachineRequest.of(replace(call, prepare=False)))
            await run.change(lambda record: replace(record, unreadable="; ".join(report.errors)))
        raise
    await run.change(lambda record: replace(record, unreadable=""))
    return listing.address


async def make_backup(run: Run) -> None:
    """Back up all data of an application, and remove the backups that have expired."""
    await run.start_services()  # an earlier leader may have stopped them
    await run.await_release()
    if (settings := run.deployment.backup) is None:
        raise WorkError("it no longer asks for backups")
    await _find_global_data(run)
    calls, file = _list_calls(run), run.deployment.backup_settings
    known = run.record.get_repository_in_use(one for call in calls.values() for one in call.volumes)
    address = await _open_repository(run, min(calls), ListBackups(file, prepare=True, known=known))
    backup = await _save_parts(run, calls, choose_method(run.deployment))
    try:
        await run.start_services()
    except WorkError as error:  # the backup is good all the same
        await run.note(error=str(error))
    keep_from = compute_keep_from(run.record, settings.keep_seconds or 0, backup.time)
    warning = await run.worker.call(min(calls), CommitBackup(file, run.token, backup, keep_from))
    ended = {kind: one for kind, one in run.record.ended.items() if kind != CHECK or address == run.record.repository}
    await run.change(
        lambda record: replace(record, backup=backup, repository=address, warning=warning, ended=ended, rewound={})
    )
    names = ", ".join(sorted({one.name for one in backup.volumes}))
    result = [f"The backup of {time_text(backup.time)} is in {address}: {names} ({size_text(backup.size)})."]
    result += [f"warning: it is on the disk of {run.records.host_name(backup.local_to)}, and lost with it"] * bool(
        backup.local_to
    )
    await run.note(result=(*result, *[f"warning: {warning}"] * bool(warning)))


async def check_repository(run: Run) -> None:
    """Have a machine read all of an application's repository."""
    await run.note(progress="Reading all of the repository")
    await run.worker.call(rank_readers(run.records, run.name)[0], CheckRepository(run.deployment.backup_settings))
    await run.change(lambda record: replace(record, unreadable=""))
