# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""This machine's work on an application's backups: a function for each call. All raise CtlError and OSError."""

from __future__ import annotations

import contextlib
import io
import os
import posixpath
import socket
import subprocess
import tarfile
import tempfile
import time
from collections.abc import Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from pathlib import Path
from typing import NamedTuple

from ..client.session import local_machine_id
from ..messages.data_calls import POSTGRES, CheckRepository, CommitBackup, Dump, ListBackups, SaveVolumes
from ..messages.errors import CtlError
from ..messages.machine_requests import COPY_SECONDS
from ..messages.protection import SNAPSHOT, Backup, BackupList, SavedVolume, describe_unreadable
from ..messages.verdict import time_text
from ..messages.volumes import covers, outermost
from . import pool, restic, volume_tasks
from .dumps import Contents, copy_archive, escape_glob
from .programs import output, run
from .restic import Listing, Repository
from .storage import Storage

# The variables are those of the official image.
_AS_POSTGRES = """set -e
[ -z "${POSTGRES_USER_FILE:-}" ] || POSTGRES_USER=$(cat "$POSTGRES_USER_FILE")
[ -z "${POSTGRES_PASSWORD_FILE:-}" ] || POSTGRES_PASSWORD=$(cat "$POSTGRES_PASSWORD_FILE")
export PGUSER="${PGUSER:-${POSTGRES_USER:-postgres}}" PGPASSWORD="${PGPASSWORD:-${POSTGRES_PASSWORD:-}}"
sql() { psql --no-psqlrc --no-password -qAt --set=ON_ERROR_STOP=1 --dbname=postgres "$@"; }
"""
_FIND_POSTGRES = (
    _AS_POSTGRES + 'folder=$(sql -c "SHOW data_directory"); cd "$folder" 2>/dev/null && pwd -P || echo "$folder"'
)
# An archive on standard output gets its log at the end. The slot keeps that log until then, and ends with the session.
_DUMP_POSTGRES = (
    _AS_POSTGRES
    + """sql -c "SELECT pg_create_physical_replication_slot('flotilla_' || pg_backend_pid(), true, true)" \\
    -c "\\copy (SELECT 1 WHERE false) TO PROGRAM 'pg_basebackup -w -D - -Ft -X fetch -c fast >&3'" 3>&1 >/dev/null"""
)


def list_backups(repository: Repository, call: ListBackups) -> BackupList:
    """Return a repository's backups. One that has lost them all is an error: its disk may only be unmounted."""
    address, is_known = repository.address, repository.address == call.known
    hint = "bring it back, or give backup another target" if is_known else "check backup.target and backup.environment"
    try:
        listing = repository.read(create=call.prepare and not is_known)
        if call.prepare:
            repository.check_writable()
    except CtlError as error:
        if restic.is_wrong_password(error):
            raise CtlError(
                f"backup.password does not open {address}: use the password that it has, or first add the new one with"
                f" 'restic --repo {address} key add'"
            ) from None
        raise CtlError(f"cannot use the repository {address} ({error}): {hint}") from None
    if is_known and not (listing.backups or listing.unreadable):
        raise CtlError(f"the repository {address} has had backups, and is empty: {hint}")
    return BackupList(
        tuple(listing.backups), address, local_machine_id() * repository.is_on_own_disk, listing.unreadable
    )


def locate_folder(folder: str, mounts: Mapping[str, Sequence[str]], names: Sequence[str]) -> tuple[str, str]:
    """Return which of these volumes has a container's folder, and the path in it. Raises CtlError."""
    target = max((one for one in mounts if covers(one, folder)), key=len, default="")
    source, subfolder = mounts.get(target, ("", ""))
    if not (name := next((one for one in names if covers(one, source)), "")):
        raise CtlError(f"{folder} is in no volume: mount one there")
    if below := [one for one in mounts if one != folder and covers(folder, one)]:
        raise CtlError(f"{folder} has another volume at {below[0]}: use one volume for all of it")
    return name, posixpath.normpath(f"/./{source.removeprefix(name)}/{subfolder}/{folder.removeprefix(target)}")[1:]


class _SavedDump(NamedTuple):
    """The volume that a dump is of, the path in it, the id of its snapshot, and what it has."""

    volume: str
    path: str
    snapshot: str
    contents: Contents

    @property
    def patterns(self) -> list[str]:
        """Globs for the files that it replaces, relative to the volume."""
        return [posixpath.join(escape_glob(self.path), one) for one in self.contents.replaces]


def _store_archive(repository: Repository, source: io.BufferedIOBase, token: str) -> tuple[str, Contents]:
    """Save a tar archive, and return the snapshot's id and the contents. Also raises tarfile.TarError."""
    reading, writing = os.pipe()

    def save() -> str:
        with open(reading, "rb") as pipe:  # once it is closed, nothing waits to write to a restic that has failed
            return repository.save_dump(pipe.fileno(), token)

    with ThreadPoolExecutor(1) as executor:
        saved = executor.submit(save)
        try:
            with open(writing, "wb") as pipe:
                contents = copy_archive(source, pipe.write)
        except BrokenPipeError:
            saved.result()
            raise
        return saved.result(), contents


def _save_archive(repository: Repository, container: str, command: str, token: str) -> tuple[str, Contents]:
    """Save what a command prints in a container, and return the snapshot's id and the archive's contents."""
    ours, theirs = socket.socketpair()  # unlike a pipe, it can be looked into
    words, saved = ["docker", "exec", container, "sh", "-c", command], None
    problem = "its command has printed no tar archive with files: end it with 'tar -C FOLDER -c FILE'"
    with tempfile.TemporaryFile("w+", errors="replace") as problems:
        with (
            subprocess.Popen(words, stdin=subprocess.DEVNULL, stdout=theirs.fileno(), stderr=problems) as dump,
            contextlib.closing(ours),
            ours.makefile("rb") as source,
        ):
            theirs.close()
            header = ours.recv(512, socket.MSG_PEEK | socket.MSG_WAITALL)
            if is_archive := header[257:262] == b"ustar":
                try:
                    saved = _store_archive(repository, source, token)
                except tarfile.TarError as error:
                    problem = f"its archive is cut short or damaged ({error}): try its command with 'flotilla exec'"
        problems.seek(0)
        if dump.returncode and (is_archive or len(header) < 512):
            raise restic.ProgramError("its command", dump.returncode, problems.read())
    if saved is None:
        raise CtlError(problem)
    return saved


def _save_dump(repository: Repository, dump: Dump, call: SaveVolumes, container: str) -> _SavedDump:
    folder, command = dump.folder, dump.command
    try:
        if command == POSTGRES:
            folder = restic.run(["docker", "exec", container, "sh", "-c", _FIND_POSTGRES]).stdout.strip()
            command = _DUMP_POSTGRES
        place = locate_folder(posixpath.normpath(folder), dump.mounts, outermost(one.name for one in call.volumes))
        return _SavedDump(*place, *_save_archive(repository, container, command, call.token))
    except CtlError as error:
        raise CtlError(f"the dump of {dump.unit} has failed: {error}") from None


def _find_container(unit: str) -> str:
    return next(iter(output("docker", "ps", "--quiet", f"--filter=label=flotilla.unit={unit}").split()), "")


@contextlib.contextmanager
def _open_folders(call: SaveVolumes, storages: Sequence[Storage]) -> Iterator[dict[str, Path]]:
    """Yield the folder to read for each volume, by its name."""
    if call.method == SNAPSHOT:
        with pool.hold(find_subvolume(storages)) as held:
            yield {one.name: held.resolve() / one.folder.name for one in storages}
        return
    folders, at_rest = {one.name: one.find_files() for one in storages}, [s for s in storages if s.name in call.at_rest]
    for storage in at_rest:
        volume_tasks.require_unwritten(storage)
    if call.since:
        # A file that a database has mapped changes without a new time. restic reads it again for its new ctime.
        changed = ("-type", "f", "-newermt", f"@{int(call.since) - 2}", "-execdir", "touch", "-ach", "{}", "+")
        (output if len(at_rest) == len(storages) else run)("find", *map(str, folders.values()), *changed)
    else:
        output("sync", "--file-system", *map(str, folders.values()))
    yield folders
    for storage in at_rest:
        volume_tasks.require_unwritten(storage)


def find_subvolume(storages: Sequence[Storage]) -> Path:
    """Return the subvolume of the pool that has all of these volumes. Raises CtlError."""
    subvolume, *others = {one.subvolume for one in storages}
    if subvolume is None or others:
        raise CtlError("its volumes have no snapshots yet: wait until 'flotilla volume ls' shows their standby")
    return subvolume


def _list_current(call: SaveVolumes) -> list[Storage]:
    """Return the outermost volumes that exist. None may have lost its data: it would become the newest backup."""
    storages = [Storage(one.name) for one in call.volumes]
    for record, storage in zip(call.volumes, storages, strict=True):
        if record.used:
            volume_tasks.require_current(storage, record.generation, call.application)
        if storage.path:
            storage.require_one_file_system()
    return [one for one in storages if one.path and one.name in outermost(record.name for record in call.volumes)]


def _measure(storage: Storage, dumps: Sequence[_SavedDump]) -> int:
    """Return the bytes that a backup holds of a volume: its dumps, and the files that these do not replace."""
    without = [pattern for one in dumps for pattern in one.patterns]
    files = Storage(storage.bound or storage.name).size(volume_tasks.MEASURE_SECONDS, without)
    return files + sum(one.contents.size for one in dumps)


def save_volumes(repository: Repository, call: SaveVolumes) -> Backup:
    """Save the dumps, and then the files; return this machine's part of the backup."""
    with volume_tasks.supersede(f"backup of {call.application}"):
        begun = time.time()
        if not (storages := _list_current(call)):
            return Backup(begun)
        os.nice(0 if call.since else 10)  # services wait for the second pass
        containers = {one.unit: _find_container(one.unit) for one in call.dumps}
        saved = (_save_dump(repository, one, call, containers[one.unit]) for one in call.dumps if containers[one.unit])
        dumps = {(one.volume, one.path): one for one in saved}.values()
        for dump in (one for one in call.dumps if not containers[one.unit]):
            for source, _subfolder in dump.mounts.values():  # its files are read instead
                volume_tasks.require_unwritten(Storage(source))
        without = [f"{restic.format_path(one.volume)}/{pattern}" for one in dumps for pattern in one.patterns]
        with _open_folders(call, storages) as folders:
            snapshot = repository.save_files(folders, call.token, without)
        if started := [unit for unit, container in containers.items() if not container and _find_container(unit)]:
            raise CtlError(f"{started[0]} has started while its files were read in place of a dump: back it up again")
    records = {one.name: one for one in call.volumes}
    volumes = []
    for one in storages:
        record, own = records[one.name], [dump for dump in dumps if dump.volume == one.name]
        size, parts = 0 if call.since else _measure(one, own), {dump.path: dump.snapshot for dump in own}
        volumes.append(SavedVolume(one.name, record.machine, record.id, size, snapshot, parts))
    return Backup(begun, volumes=tuple(volumes), local_to=volumes[0].machine * repository.is_on_own_disk)


def _list_parts(backups: Sequence[Backup]) -> set[str]:
    return {part for backup in backups for one in backup.volumes for part in (one.snapshot, *one.dumps.values())}


def choose_expired(backups: Sequence[Backup], keep_from: float) -> list[Backup]:
    """Return those of the backups, the oldest first, that no restore to a time after ``keep_from`` needs.

    The last backup of each volume stays, and so do all that share no volume with the newest: they are of data that
    the application has lost, or of another cluster.
    """

    def identify(backup: Backup) -> set[object]:
        return {one.id or (one.machine, one.name) for one in backup.volumes}

    own = [one for one in backups if identify(one) & identify(backups[-1])]
    last = {key: one.number for one in own for key in identify(one)}
    return [one for one in [one for one in own if one.time <= keep_from][:-1] if one.number not in last.values()]


def _prune(repository: Repository, listing: Listing, call: CommitBackup) -> None:
    expired = choose_expired(listing.backups, call.keep_from)
    needed, freed = _list_parts([one for one in listing.backups if one not in expired]), _list_parts(expired)
    # others are of a first pass, or of a backup that broke off
    limit = time.time() - COPY_SECONDS
    parts = [one.id for one in listing.parts if one.id in freed or one.token == call.token or one.time < limit]
    repository.remove([one.id for one in expired], [one for one in parts if one not in needed])


def commit_backup(repository: Repository, call: CommitBackup) -> str:
    """Make a backup of its parts, and remove old ones. Returns why those stay, or "": the new one is good anyway."""
    listing = repository.read()
    lacking = _list_parts([call.backup]) - {one.id for one in listing.parts}
    if unreadable := sorted(lacking.intersection(listing.unreadable)):
        raise CtlError(describe_unreadable(repository.address, unreadable))
    if lacking:
        raise CtlError(
            f"{repository.address} lacks what other machines have saved there: give backup a target that is the same"
            " storage on all machines"
        )
    # the unreadable ones may be the newest backups, which this one has to follow
    last = max((one.number for one in listing.backups), default=0) + len(listing.unreadable)
    repository.save_record(backup := replace(call.backup, number=last + 1))
    if listing.unreadable:  # their parts would look like leftovers
        return f"no old backup is removed, as {describe_unreadable(repository.address, listing.unreadable)}"
    try:
        if call.keep_from:
            _prune(repository, Listing([*listing.backups, backup], listing.parts), call)
    except CtlError as error:
        return f"old backups cannot be removed (an append-only target needs keep: forever): {error}"
    return ""


def check_repository(repository: Repository, _call: CheckRepository) -> None:
    """Read all data of a repository. restic's own check misses a snapshot that is gone as a whole."""
    os.nice(10)
    try:
        # the cluster makes no backup meanwhile, and a lock that is left would keep the next ones out
        repository.restic("check", "--no-lock", "--read-data", "--quiet")
        if (listing := repository.read()).unreadable:
            raise CtlError(f"restic cannot read the snapshot {listing.unreadable[0]}")
        if broken := [one for one in listing.backups if _list_parts([one]) - {part.id for part in listing.parts}]:
            raise CtlError(f"the backup of {time_text(broken[-1].time)} lacks a snapshot")
    except CtlError as error:
        raise CtlError(
            f"the repository {repository.address} fails its check ({error}): repair it, or give backup another target"
        ) from None
