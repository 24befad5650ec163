# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""This machine's work on an application's backups: a function for each call. All raise CtlError and OSError."""

from __future__ import annotations

import contextlib
import io
import math
import os
import posixpath
import socket
import subprocess
import tarfile
import tempfile
import time
from collections.abc import Collection, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from pathlib import Path
from typing import NamedTuple

from ..client.session import local_machine_id
from ..messages.data_calls import POSTGRES, CheckRepository, CommitBackup, Dump, ListBackups, SaveVolumes
from ..messages.errors import CtlError
from ..messages.machine_requests import COPY_SECONDS
from ..messages.protection import LIVE, SNAPSHOT, Backup, BackupList, SavedVolume, describe_unreadable
from ..messages.times import time_text
from ..messages.verdict import Finding, Verdict
from ..messages.volumes import covers, outermost
from . import changed_files, frozen, restic, volume_tasks
from .databases import postgres
from .dumps import Contents, copy_archive
from .programs import escape_glob, output
from .restic import Listing, Repository
from .sftp import LoginError
from .storage import Storage

#: How often files are read at most, while they change.
READINGS = 3


def list_backups(repository: Repository, call: ListBackups) -> BackupList:
    """Return a repository's backups. One that has lost them all is an error: its disk may only be unmounted."""
    address, is_known = repository.address, repository.address == call.known
    hint = "bring it back, or give backup another target" if is_known else "check backup.target and backup.environment"
    try:
        listing = repository.read(create=call.prepare and not is_known)
        if call.prepare:
            repository.check_writable()
    except LoginError:
        raise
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


def _has_snapshot(dump: Dump, folders: Sequence[str], pooled: Collection[str]) -> bool:
    """Whether the snapshot of these volumes has all data of a dump's container, and so these folders."""
    is_mounted = all(any(covers(target, one) for target in dump.mounts) for one in folders)
    return is_mounted and all(source in pooled for source, _subfolder in dump.mounts.values())


def _save_dump(
    repository: Repository, dump: Dump, call: SaveVolumes, container: str, pooled: Collection[str]
) -> _SavedDump | None:
    """Save a dump; or none, if the snapshot of the ``pooled`` volumes has to stand for it."""
    folder, command, tablespaces = dump.folder, dump.command, list[str]()
    try:
        if command == POSTGRES:
            said = restic.run(["docker", "exec", container, "sh", "-c", postgres.LIST_FOLDERS]).stdout
            (folder, *tablespaces), command = said.splitlines(), postgres.DUMP
        # pg_basebackup prints no archive of a server with tablespaces
        if tablespaces and _has_snapshot(dump, [folder, *tablespaces], pooled):
            return None
        if tablespaces:
            raise CtlError(f"it cannot hold the tablespace {tablespaces[0]}: have that in a volume, and remove dump")
        place = locate_folder(posixpath.normpath(folder), dump.mounts, outermost(one.name for one in call.volumes))
        return _SavedDump(*place, *_save_archive(repository, container, command, call.token))
    except CtlError as error:
        raise CtlError(f"the dump of {dump.unit} has failed: {error}") from None


def _find_container(unit: str) -> str:
    return next(iter(output("docker", "ps", "--quiet", f"--filter=label=flotilla.unit={unit}").split()), "")


def find_subvolume(storages: Sequence[Storage]) -> Path:
    """Return the subvolume of the pool that has all of these volumes. Raises CtlError."""
    subvolume, *others = {one.subvolume for one in storages}
    if subvolume is None or others:
        raise CtlError("its volumes have no snapshots yet: wait until 'flotilla volume ls' shows their standby")
    return subvolume


def _measure(storage: Storage, dumps: Sequence[_SavedDump]) -> int:
    """Return the bytes that a backup holds of a volume: its dumps, and the files that these do not replace."""
    without = [pattern for one in dumps for pattern in one.patterns]
    files = Storage(storage.bound or storage.name).size(volume_tasks.MEASURE_SECONDS, without)
    return files + sum(one.contents.size for one in dumps)


def _save_files(
    repository: Repository,
    token: str,
    folders: Mapping[str, Path],
    live: Collection[str],
    dumps: Collection[_SavedDump],
) -> tuple[str, dict[str, list[str]]]:
    """Save the files, and again while some change in place. Returns the snapshot's id, and those that still do.

    :param live: the names of the volumes whose folders may change
    """
    replaced = {name: [pattern for one in dumps if one.volume == name for pattern in one.patterns] for name in folders}
    without = [f"{restic.format_path(name)}/{pattern}" for name in folders for pattern in replaced[name]]
    begun, snapshot, changed = math.inf, "", dict[str, list[str]]()
    for _reading in range(READINGS):
        since = changed_files.begin_watching(folders[name] for name in live)
        begun, snapshot = min(begun, since), repository.save_files(folders, token, without)
        changed = {name: changed_files.list_changed(folders[name], since, begun, replaced[name]) for name in live}
        if not any(changed.values()):
            break
    return snapshot, changed


def judge_volume(name: str, method: str, has_dump: bool, changed: Sequence[str] | None, now: float) -> Verdict:
    """Return what is known of a volume's part of a backup. Pure.

    :param changed: the files that changed in place while they were last read; None if a snapshot or a copy was read
    """
    if not changed:
        files = "the files are from one moment" if changed is None else "no file changed while it was read"
        return Verdict(Finding.PROVED, f"the dump is whole, and {files}" if has_dump else files, now)
    fix = "give its service a dump, or set backup's stop: true in place of all dumps"
    if method != LIVE:
        fix = f"make room for a copy in {frozen.COPIES}, or stop what else writes to it"
    evidence = f"{changed[0]} in {name} changed each time that it was read, so a database there may not start: {fix}"
    return Verdict(Finding.UNKNOWN, evidence, now)


def save_volumes(repository: Repository, call: SaveVolumes) -> Backup:
    """Save the dumps, and then the files; return this machine's part of the backup."""
    with frozen.work_alone(call.application):
        begun = time.time()
        if not (storages := frozen.list_current(call.application, call.volumes)):
            return Backup(begun, SNAPSHOT)
        os.nice(10)
        containers = {one.unit: _find_container(one.unit) for one in call.dumps}
        pooled = [one.name for one in frozen.list_pooled(call.application, storages)]
        running = (one for one in call.dumps if containers[one.unit])
        saved = filter(None, (_save_dump(repository, one, call, containers[one.unit], pooled) for one in running))
        dumps = {(one.volume, one.path): one for one in saved}.values()
        with frozen.open_frozen(call.application, call.volumes, "" if call.method == LIVE else call.token) as held:
            live = {one.name: one.find_files() for one in storages if one.name not in held}
            snapshot, changed = _save_files(repository, call.token, held | live, live, dumps)
    records = {one.name: one for one in call.volumes}
    volumes = []
    for one in storages:
        record, own = records[one.name], [dump for dump in dumps if dump.volume == one.name]
        verdict = judge_volume(one.name, call.method, bool(own), changed.get(one.name), time.time())
        parts = {dump.path: dump.snapshot for dump in own}
        volumes.append(SavedVolume(one.name, record.machine, record.id, _measure(one, own), snapshot, parts, verdict))
    method = LIVE if dumps or live else SNAPSHOT
    return Backup(begun, method, tuple(volumes), local_to=volumes[0].machine * repository.is_on_own_disk)


def _list_parts(backups: Sequence[Backup]) -> set[str]:
    data = {part for backup in backups for one in backup.volumes for part in (one.snapshot, *one.dumps.values())}
    return data | {backup.saved_release for backup in backups if backup.saved_release}


def choose_expired(backups: Sequence[Backup], keep_from: float) -> list[Backup]:
    """Return those of the backups, the oldest first, that no restore to a time after ``keep_from`` needs.

    The last backup of each volume stays, and its last one without a doubt. So do all that share no volume with the
    newest: they are of data that the application has lost, or of another cluster.
    """

    def identify(backup: Backup) -> dict[object, bool]:
        return {one.id or (one.machine, one.name): bool(one.doubt) for one in backup.volumes}

    own = [backup for backup in backups if identify(backup).keys() & identify(backups[-1])]
    last = {key: one.number for one in own for key in identify(one)}
    last |= {(key,): one.number for one in own for key, has_doubt in identify(one).items() if not has_doubt}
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
