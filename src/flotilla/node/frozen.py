# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Holds an application's data as of one moment, for a backup to read while its services run.

Volumes in the application's subvolume of the pool get a snapshot. Others are copied: first while they are in use, and
then what has changed, while the leader has paused their writers. One that can enters the pool with that copy, and
needs none again. All functions raise CtlError and OSError.
"""

from __future__ import annotations

import contextlib
import json
import shutil
import time
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path

from ..messages.errors import CtlError
from ..messages.machine_requests import COPY_SECONDS
from ..messages.volume_calls import EnterPool, FreezeVolumes, PrepareFreeze
from ..messages.volumes import Volume, is_folder, outermost
from . import pool, snapshot_tasks, volume_tasks
from .programs import output
from .storage import Storage, digest

#: Has a folder for each application whose data are being backed up, with the copies and a note.
COPIES = Path("/var/lib/flotilla/backup-copies")
_NOTE, _SNAPSHOT = "frozen.json", "frozen"


def work_alone(application: str) -> contextlib.AbstractContextManager[int]:
    """End an earlier request about an application's backup."""
    return volume_tasks.supersede(f"backup of {application}")


def list_current(application: str, records: Sequence[Volume]) -> list[Storage]:
    """Return the outermost volumes that exist. None may have lost its data: it would become the newest backup."""
    storages = [Storage(one.name) for one in records]
    for record, storage in zip(records, storages, strict=True):
        if record.used:
            volume_tasks.require_current(storage, record.generation, application)
        if storage.path:
            storage.require_one_file_system()
    return [one for one in storages if one.path and one.name in outermost(record.name for record in records)]


def list_pooled(application: str, storages: Sequence[Storage]) -> list[Storage]:
    """Return the most of these volumes that one snapshot of an application's subvolumes has."""
    own = sorted(one.subvolume for one in storages if one.subvolume and one.subvolume.parent.name == application)
    return [one for one in storages if own and one.subvolume == max(own, key=own.count)]


def _provide_folder(application: str) -> Path:
    (folder := COPIES / application).mkdir(mode=0o700, parents=True, exist_ok=True)
    folder.touch()  # for reclaim()
    return folder


def _remove_tree(folder: Path) -> None:
    if folder.exists():
        shutil.rmtree(folder)


def _enter_pool(application: str, pooled: Sequence[Storage], entering: Sequence[Storage], final: bool) -> bool:
    """Copy volumes into the pool, and return whether that has worked. If not, nothing of the copies is left."""
    call = EnterPool(application, dict.fromkeys((one.name for one in (*pooled, *entering)), 0), final)
    with contextlib.suppress(CtlError, OSError):  # they are copied elsewhere instead
        if final or pool.can_take(sum(one.size() for one in entering)):
            snapshot_tasks.enter_pool(call)
            return True
    for storage in entering:
        pool.remove_entering(storage.name)
    return False


def _copy(application: str, storage: Storage, final: bool) -> Path | None:
    """Bring a volume's copy up to date, and return it; None if it does not fit, or if a final one is not whole."""
    copy, source, since = (
        _provide_folder(application) / digest(storage.name),
        storage.find_files(),
        int(time.time()) - 2,
    )
    try:
        pool.require_room(copy.parent, 0 if copy.exists() else Storage(storage.bound or storage.name).size())
        copy.mkdir(exist_ok=True)
        if final:
            volume_tasks.require_unwritten(storage)
            volume_tasks.rsync(storage.name, f"{source}/", f"{copy}/")
            volume_tasks.require_unwritten(storage)
        else:
            output("sync", "--file-system", str(source))
            volume_tasks.rsync(storage.name, f"{source}/", f"{copy}/", allowed=(0, volume_tasks.VANISHED))
            pool.require_room(copy, volume_tasks.expect_changes(copy, since))
    except CtlError:  # the backup reads the volume itself, and its verdict tells if that was not at rest
        _remove_tree(copy)
        return None
    return copy


def prepare(call: PrepareFreeze) -> dict[str, bool]:
    """Make the first copies of the volumes that no snapshot has."""
    with work_alone(application := call.application):
        if not call.volumes:
            _discard(application)
        storages = list_current(application, call.volumes)
        pooled = list_pooled(application, storages)
        loose = [one for one in storages if one not in pooled and one.name in call.written]
        plain = (one for one in loose if one.name in call.may_enter and one.is_plain and not is_folder(one.name))
        entering = [one for one in plain if not one.list_foreign_containers()]
        for storage in loose:
            with volume_tasks.take_over(storage.name):  # ends the copy of a backup that an earlier leader has begun
                pass
        if entering and not _enter_pool(application, pooled, entering, final=False):
            entering = []
        return {one.name: one in entering for one in loose if one in entering or _copy(application, one, final=False)}


def _freeze(application: str, records: Sequence[Volume], prepared: Mapping[str, bool]) -> dict[str, Path]:
    """Return the folders that change no more, by the names of their volumes."""
    storages, folders = list_current(application, records), {}
    # a container that only reads would keep the folder that is replaced
    if entering := [one for one in storages if prepared.get(one.name) and not one.containers(writable=False)]:
        _enter_pool(application, list_pooled(application, storages), entering, final=True)
        storages = list_current(application, records)
    _provide_folder(application)
    if pooled := list_pooled(application, storages):
        snapshot = pool.take_snapshot(pooled[0].folder.parent, _SNAPSHOT).resolve()
        folders = {one.name: snapshot / one.folder.name for one in pooled}
    for storage in (one for one in storages if one.name in prepared and one not in pooled):
        if copy := _copy(application, storage, final=True):
            folders[storage.name] = copy.resolve()
    return folders


def freeze(call: FreezeVolumes) -> tuple[str, ...]:
    """Take the snapshot, make the last copies, and note them for :func:`open_frozen`."""
    with work_alone(call.application):
        folders = _freeze(call.application, call.volumes, call.prepared)
        note = {call.token: {name: str(path) for name, path in folders.items()}}
        (COPIES / call.application / _NOTE).write_text(json.dumps(note))
    return tuple(name for name in outermost(one.name for one in call.volumes) if name not in folders)


@contextlib.contextmanager
def open_frozen(application: str, records: Sequence[Volume], token: str) -> Iterator[dict[str, Path]]:
    """Yield by volume what :func:`freeze` has made for a token, or for "" a new snapshot; then remove it."""
    try:
        if not token:
            yield _freeze(application, records, {})
            return
        note = COPIES / application / _NOTE
        if (folders := json.loads(note.read_bytes()).get(token) if note.exists() else None) is None:
            raise CtlError("has lost the snapshot that it had taken for this backup: back it up again")
        yield {name: Path(path) for name, path in folders.items()}
    finally:
        _discard(application)


def _discard(application: str) -> None:
    pool.delete(pool.POOL / application / _SNAPSHOT)
    _remove_tree(COPIES / application)


def reclaim() -> None:
    """Remove what backups have left that broke off, and were not repeated."""
    for folder in COPIES.glob("*"):
        with contextlib.suppress(FileNotFoundError):  # its backup has just ended
            if folder.stat().st_mtime < time.time() - COPY_SECONDS:
                _discard(folder.name)
