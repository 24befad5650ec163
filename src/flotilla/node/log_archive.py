# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Sends a standby machine's logs to the backup target, and adds them to a backup. All raise CtlError and OSError.

They have a repository of their own: the locks of so many uploads would fail the removal of old backups, and its check.
Each upload supersedes the one before, until a piece is an hour long. So the repository stays quick to list.
"""

from __future__ import annotations

import functools
import hashlib
import json
import os
import shutil
import tempfile
from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from itertools import takewhile
from pathlib import Path

from ..common import codec
from ..messages.data_calls import ArchiveLogs, FindLogWindows
from ..messages.errors import CtlError
from ..messages.log_archive import SUFFIX, ArchiveReport, Extent, LogPiece, find_window, join_windows, list_current
from ..messages.protection import Backup, RestorePlan
from ..messages.recovery_windows import RecoveryWindow
from . import pool, received_logs, recovery_windows, restic, volume_tasks
from .databases import postgres_wal
from .restic import Repository

#: Seconds of a log after which a new piece begins, and after which one that has got nothing is sent to say so.
PIECE_SECONDS, IDLE_SECONDS = 3600, 600
#: A backup needs its log from its last checkpoint on, which is at most so many seconds older.
CHECKPOINT_SECONDS = 86400


def open_logs(backups: Repository) -> Repository:
    """Return the repository with the logs. Its password comes from the backups' key, and so outlasts a new password."""
    key = json.loads(backups.restic("cat", "masterkey", "--no-lock", "--quiet"))["encrypt"]
    environment = {**backups.environment, "RESTIC_PASSWORD": hashlib.sha256(key.encode()).hexdigest()}
    return replace(backups, location=backups.location + SUFFIX, environment=environment)


def choose_expired(pieces: Sequence[LogPiece], backups: Sequence[Backup]) -> list[LogPiece]:
    """Return the pieces that are superseded, or from before all backups that their log continues. Pure."""
    current = list_current(pieces)
    return [
        piece
        for piece in pieces
        if piece not in current
        or not any(one.log == piece.log and one.time - CHECKPOINT_SECONDS < piece.until for one in backups)
    ]


def _export(log: Path, first: int, folder: Path, readings: int = recovery_windows.READINGS) -> tuple[int, int, str]:
    """Return the positions of the first and the last segment that are put into a folder, and the last one's digest."""
    try:
        segments = postgres_wal.export(log, first, folder)
    except FileNotFoundError:
        if readings == 1:
            raise
        shutil.rmtree(folder)
        return _export(log, first, folder, readings - 1)
    if not segments:
        raise CtlError(f"the log of {log.name} has lost its end")
    return segments[0].start, segments[-1].start, hashlib.sha256(segments[-1].path.read_bytes()).hexdigest()[:16]


def _send(logs: Callable[[], Repository], bases: Sequence[pool.Base], last: LogPiece, call: ArchiveLogs) -> LogPiece:
    """Return the newest piece of a log, after sending what the last one lacks."""
    reach = recovery_windows.update_reach(bases[-1], call.synchronous, call.now)
    if reach.until <= last.until:
        return last
    is_full = last.until - last.since > PIECE_SECONDS
    wanted = {volume: one.last if is_full else one.first for volume, one in last.extents.items()}
    if (outgoing := received_logs.locate(call.application, last.log) / ".outgoing").exists():
        shutil.rmtree(outgoing)
    outgoing.mkdir()
    try:
        extents = {
            log.name: Extent(origin.folder, origin.start, *_export(log, wanted.get(log.name, 0), outgoing / log.name))
            for log, origin, _data in received_logs.list_logs(bases[-1], bases[-1].path)
        }
        if extents == last.extents and reach.until < last.until + IDLE_SECONDS and not reach.is_final:
            return last
        # else it is the first piece, or this machine has removed segments since the last one began
        is_joined = wanted == {volume: one.first for volume, one in extents.items()}
        since = (last.until if is_full else last.since) if is_joined else bases[0].taken
        piece = LogPiece(last.log, since, reach.until, extents)
        tag = restic.format_tag(restic.PIECE, json.dumps(codec.encode(piece)).encode())
        return replace(piece, id=logs().save_tagged({one: outgoing / one for one in extents}, tag, last.id))
    finally:
        shutil.rmtree(outgoing)


def _tidy(logs: Repository, backups: restic.Listing) -> list[LogPiece]:
    """Remove the pieces that nothing needs, and return the others. Where that fails, no more may pile up."""
    pieces = logs.read(create=True).pieces
    logs.restic("unlock")  # of uploads that were killed
    kept, is_complete = list_current(pieces), backups.backups and not backups.unreadable
    expired = choose_expired(pieces, backups.backups) if is_complete else [one for one in pieces if one not in kept]
    logs.remove([], [one.id for one in expired])
    return [one for one in kept if one not in expired]


def archive(repository: Repository, call: ArchiveLogs) -> ArchiveReport:
    os.nice(10)
    logs = functools.cache(lambda: open_logs(repository))
    with volume_tasks.supersede(f"archive of {received_logs.check_name(call.application)}"):
        listing, known = None, list(call.known or ())
        if call.known is None:
            listing = repository.read()
            known = [*(LogPiece(one.log) for one in listing.backups if one.log), *_tidy(logs(), listing)]
        bases, sent = pool.read_bases(call.application), []
        for last in {piece.log: piece for piece in known}.values():
            if own := [base for base in bases if base.content.log == last.log]:
                sent.append(_send(logs, own, last, call))
            elif last.log == call.synchronous and received_logs.locate(call.application, last.log).exists():
                raise CtlError(f"keeps no earlier times of it, as for lack of room in {pool.POOL}: make room")
    if listing is None:
        return ArchiveReport(tuple(sent))
    return ArchiveReport(tuple(sent), tuple(join_windows(find_window(one, [*known, *sent]) for one in listing.backups)))


def find_windows(repository: Repository, _call: FindLogWindows) -> dict[str, RecoveryWindow]:
    backups, pieces = repository.read().backups, open_logs(repository).read().pieces
    return {backup.id: window for backup in backups if (window := find_window(backup, pieces))}


def _fetch(logs: Repository, pieces: Sequence[LogPiece], volume: str, top: Path, second: int) -> None:
    """Give the database in a restored volume its commits until a second. The last of the pieces reaches that."""
    newest = pieces[-1].extents[volume]
    first = postgres_wal.find_first(newest.origin, data := top / newest.folder)
    begin = max((index for index, one in enumerate(pieces) if one.extents[volume].first <= first), default=0)
    with tempfile.TemporaryDirectory(dir=top) as name:  # so that it goes with what is staged, whatever happens
        (log := Path(name, volume)).mkdir()
        for piece in pieces[begin:]:
            logs.restore_files(piece.id, {volume: log})
        postgres_wal.drop_completed(log)
        segments = postgres_wal.list_segments(log)
        if not segments or segments[-1].start < newest.last:
            raise CtlError(f"the log of {volume} has lost its end")
        pool.require_room(top, sum(one.size for one in segments))
        recovery_windows.add_commits(log, newest.origin, data, second)


def roll_forward(repository: Repository, plan: RestorePlan, folders: Mapping[str, Path]) -> None:
    """Give the restored volumes of a backup the commits until a plan's second.

    :param folders: by the volumes' names in the backup
    """
    try:
        logs = open_logs(repository)
        own = [one for one in list_current(logs.read().pieces) if one.log == plan.log]
        if (count := len([*takewhile(lambda one: one.until < plan.until + 1, own)])) == len(own):
            raise CtlError("its log does not reach that time")
        for volume in sorted(own[count].extents.keys() & folders.keys()):
            _fetch(logs, own[: count + 1], volume, folders[volume], plan.until)
    except (CtlError, FileNotFoundError) as error:
        hint = "give another time, or take the backup alone with --from backup"
        raise CtlError(f"cannot read {plan.title} ({error}): {hint}") from None
