# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Fills volumes from a copy, for restores and clones: a function for each call. All raise CtlError and OSError.

The data are first staged beside their places, while services run on. Only when all are there do they take these
places, and what was there is set aside.
"""

from __future__ import annotations

import contextlib
import os
import shutil
from collections.abc import Mapping
from pathlib import Path

from ..messages.data_calls import DiscardStaged, InstallVolumes, StageVolumes
from ..messages.database_calls import SaveDatabases
from ..messages.errors import CtlError
from ..messages.protection import ARRIVED_EMPTY, LOG, SNAPSHOT, UPLOAD, VOLUME, RestoredVolume, RestorePlan
from ..messages.volumes import BACKUP, BEFORE, STANDBY, Marker
from . import database_tasks, log_archive, pool, received_logs, recovery_windows, volume_tasks
from .backups import find_subvolume
from .owners import adopt_owners, has_files
from .programs import output
from .restic import ProgramError, Repository
from .storage import Storage, digest


def _name_subject(plan: RestorePlan) -> str:
    """Return what a later plan has in common with one that it replaces: one restore runs for each application."""
    first = plan.volumes[0].volume
    return f"staging of {plan.upload or (first.name if first.copy_of else first.application or first.name)}"


def _locate_subvolume(plan: RestorePlan) -> Path:
    """Return where those of a plan's volumes are staged that go into the pool."""
    folder = pool.folder_of(plan.volumes[0].volume.application or plan.application)
    return folder / f"staged-{digest(_name_subject(plan))}"


def _discard(plan: RestorePlan) -> None:
    if any(one.in_pool for one in plan.volumes) and pool.POOL.exists() and _locate_subvolume(plan).exists():
        pool.delete(_locate_subvolume(plan))
        pool.trim()
    for name in (one.volume.name for one in plan.volumes if not one.in_pool):
        with (volume_tasks.locked if plan.upload else volume_tasks.take_over)(name) as storage:
            storage.incoming(plan.upload).remove()


def discard_staged(call: DiscardStaged) -> None:
    """Remove what was staged for a plan."""
    with volume_tasks.supersede(_name_subject(call.plan)):
        _discard(call.plan)


def _copy_subvolume(plan: RestorePlan, staged: Path) -> Mapping[str, str]:
    """Make a writable snapshot with a plan's data, and return the folder of each volume in it."""

    def copy(source: Path) -> None:
        output("btrfs", "--quiet", "subvolume", "snapshot", str(source), str(staged))

    if plan.origin == STANDBY:
        copy((snapshot := pool.find_snapshot(plan.application, plan.snapshot)).path)
        if plan.with_log:
            received_logs.stop(plan.application)
            received_logs.add_to_copy(snapshot, staged, ())
        return snapshot.folders
    if plan.origin == LOG:
        copy((base := recovery_windows.find_base(plan.application, plan.snapshot)).path)
        recovery_windows.roll_forward(base, staged, int(plan.time))
        return base.folders
    storages = [Storage(one.source.name) for one in plan.volumes]
    for storage in storages:
        volume_tasks.require_current(storage, 0, plan.application)
    # the application's standby or backup names a database that does not save
    database_tasks.save(SaveDatabases(tuple(storage.name for storage in storages)))
    copy(find_subvolume(storages))
    return {one.name: one.folder.name for one in storages}


def _stage_snapshot(plan: RestorePlan) -> None:
    """Make a writable snapshot that has the plan's volumes under their new names, and nothing else."""
    folders = _copy_subvolume(plan, staged := _locate_subvolume(plan))
    entries, unused = [*staged.iterdir()], staged / "-unused"
    unused.mkdir()
    for entry in entries:
        entry.rename(unused / entry.name)
    for one in plan.volumes:
        if one.source.name in folders:
            (unused / folders[one.source.name]).rename(staged / one.volume.name)
        else:  # nothing had used it when the copy was made
            (staged / one.volume.name).mkdir()
    shutil.rmtree(unused)


def _make_folders(plan: RestorePlan) -> dict[str, Path]:
    """Return an empty folder for each volume, by its new name, on disks that have room for the data."""
    if any(one.in_pool for one in plan.volumes):
        output("btrfs", "--quiet", "subvolume", "create", str(_locate_subvolume(plan)))
    folders, needed = {}, dict[int, int]()
    for one in plan.volumes:
        name = one.volume.name
        size = Storage(one.source.name).size() if plan.origin == VOLUME else one.source.size
        if one.in_pool:
            (folder := _locate_subvolume(plan) / name).mkdir()
        else:  # what returns from its own application's backup is going to be backed up again; a clone is not
            is_own = plan.origin == BACKUP and one.volume.application == plan.application
            incoming = Storage(name).provide_incoming(application=plan.application if is_own else "", size=size)
            folder = incoming.folder.resolve()
        folders[name], disk = folder, folder.stat().st_dev
        needed[disk] = needed.get(disk, 0) + size
        pool.require_room(folder, needed[disk])
    return folders


def _stage_backup(plan: RestorePlan, repository: Repository) -> None:
    folders = _make_folders(plan)

    def require_room() -> None:
        for folder in folders.values():
            pool.require_room(folder)

    repository.guard = require_room
    try:
        for snapshot in sorted({one.source.snapshot for one in plan.volumes}):
            own = (one for one in plan.volumes if one.source.snapshot == snapshot)
            repository.restore_files(snapshot, {one.source.name: folders[one.volume.name].resolve() for one in own})
        for one in plan.volumes:
            for path, snapshot in sorted(one.source.dumps.items()):
                repository.restore_dump(snapshot, folders[one.volume.name].resolve(), path)
    except ProgramError as error:
        raise CtlError(
            f"cannot read {plan.title} from {repository.address} ({error}): repair the repository, or take an earlier"
            " backup from 'flotilla backup ls'"
        ) from None
    if plan.until:
        restored = {one.source.name: folders[one.volume.name].resolve() for one in plan.volumes}
        log_archive.roll_forward(repository, plan, restored)


def _stage_copies(plan: RestorePlan) -> None:
    folders = _make_folders(plan)
    for one in plan.volumes:
        source = volume_tasks.name_source(Storage(one.source.name))
        volume_tasks.rsync(one.volume.name, source, f"{folders[one.volume.name]}/")


def locate_staged(plan: RestorePlan, restored: RestoredVolume) -> Path:
    """Return the folder with the staged data of one of a plan's volumes."""
    name = restored.volume.name
    return _locate_subvolume(plan) / name if restored.in_pool else Storage(name).incoming(plan.upload).folder


def _inspect_staged(plan: RestorePlan) -> None:
    """Give foreign files their owners, and fail for a volume that has arrived empty and should not have."""
    for restored in (volume for volume in plan.volumes if volume.is_foreign or volume.needs_files):
        storage, staged = Storage(restored.volume.name), locate_staged(plan, restored)
        if restored.needs_files and not has_files(staged):
            raise CtlError(f"{restored.source.name} {ARRIVED_EMPTY}")
        if restored.is_foreign:
            is_there = storage.path and not storage.has_lost_its_disk()
            adopt_owners(staged, storage.find_files() if is_there else None, restored.user)


def stage_volumes(files: Mapping[str, str], call: StageVolumes) -> None:
    """Put a plan's data beside their places. After a failure nothing of them is left.

    :param files: the texts of the cluster's files, by name
    """
    if (plan := call.plan).origin == UPLOAD:  # "node volume-archive import" has brought the files
        _inspect_staged(plan)
        return
    if any(one.in_pool for one in plan.volumes):
        pool.mount(create=True)
    # a clone will write, and without room a copy from before a migration would go at once
    new = (one.volume for one in plan.volumes if one.in_pool and not one.replaces)
    if any(not one.copy_of or one.label.startswith(BEFORE) for one in new):
        pool.require_room(pool.POOL)
    with volume_tasks.supersede(_name_subject(plan)), contextlib.ExitStack() as on_failure:
        _discard(plan)
        on_failure.callback(_discard, plan)
        if plan.origin in (SNAPSHOT, STANDBY, LOG):
            _stage_snapshot(plan)
        elif plan.origin == BACKUP:
            _stage_backup(plan, Repository.from_settings(files[plan.settings]))
        else:
            _stage_copies(plan)
        _inspect_staged(plan)
        on_failure.pop_all()
    if any(one.replaces for one in plan.volumes):
        os.sync()  # now, and not while the services are stopped


def _is_installed(storage: Storage, one: RestoredVolume, token: str) -> bool:
    """Whether a volume has its new data, or has gone on from them: an earlier leader or state of etcd asks again."""
    if storage.path is None or (marker := storage.marker()) is None or not marker.complete:
        return False
    is_same = marker.record is not None and marker.record.id == one.volume.id and not one.is_global
    return marker.token == token or (is_same and marker.generation >= one.volume.generation)


def _overwrite(storage: Storage, marker: Marker, call: InstallVolumes, application: str) -> None:
    """Replace the files of a mount point or a bound folder, after copying them aside."""
    folder, begun, label, incoming = (
        storage.find_files(),
        storage.marker(),
        call.label,
        storage.incoming(call.plan.upload),
    )
    if not (begun and begun.token == marker.token):
        aside = Storage(f"{storage.name if storage.bound else folder}.{label}")
        volume_tasks.rsync(storage.name, f"{folder}/", f"{aside.create(like=folder)}/")
        output("sync", "--file-system", str(aside.folder))
        aside.mark_as_copy(storage.name, label, application)
        storage.mark(Marker(marker.generation, marker.token, complete=False))
    volume_tasks.rsync(storage.name, "--ignore-times", f"{incoming.folder}/", f"{folder}/")
    output("sync", "--file-system", str(folder))
    storage.mark(marker)
    incoming.remove()


def _require_replaceable(storage: Storage, one: RestoredVolume, staged: Path | None) -> None:
    if staged is None or not staged.exists():
        raise CtlError(f"has lost the data that it had prepared for {storage.name}: try again")
    if storage.path is None:
        return
    storage.require_unmounted()
    storage.require_one_file_system()
    if foreign := storage.list_foreign_containers():
        raise CtlError(f"has the container {foreign[0]} with {storage.name}, which the cluster did not make: remove it")
    if not storage.can_be_renamed:
        if one.in_pool:
            raise CtlError(f"{storage.name} is no plain volume: copy to a new one")
        pool.require_room(staged, Storage(str(storage.find_files())).size())


def _install(storage: Storage, one: RestoredVolume, call: InstallVolumes, folder: Path) -> None:
    marker, application = Marker(one.volume.generation, call.token), one.volume.application
    if not storage.can_be_renamed:
        _overwrite(storage, marker, call, application)
        return
    if (begun := storage.marker()) is None or begun.token != call.token:
        # what a machine that is new to the volume has under its name is not of the moment that is set aside
        storage.set_aside(call.label if one.replaces == one.volume.machine else f"{call.label}-older", application)
    if not one.in_pool:
        storage.install(marker, call.plan.upload)
        return
    storage.create(like=folder)
    storage.mark(Marker(marker.generation, call.token, complete=False))
    if storage.path != folder:
        storage.link(folder)
    storage.mark(marker)


def install_volumes(call: InstallVolumes) -> None:
    """Put the staged data in their places. All volumes are checked before the first one changes."""
    plan = call.plan
    with contextlib.ExitStack() as locks:
        storages = {one.volume.name: locks.enter_context(volume_tasks.locked(one.volume.name)) for one in plan.volumes}
        pending = [one for one in plan.volumes if not _is_installed(storages[one.volume.name], one, call.token)]
        staged = live = Path()
        if any(one.in_pool for one in pending):
            live = _locate_subvolume(plan).with_name(f"live-{digest(call.token + _name_subject(plan))}")
            staged = live if live.exists() else _locate_subvolume(plan)
        for one in pending:
            storage = storages[one.volume.name]
            _require_replaceable(
                storage, one, staged / storage.name if one.in_pool else storage.incoming(plan.upload).path
            )
        if call.dry_run:
            return
        if staged != live:
            output("sync", str(staged.rename(live)), str(live.parent))
        for one in pending:
            _install(storages[one.volume.name], one, call, live / one.volume.name)
