# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Sends a machine's spools to the backup target, and adds them to a backup. All raise CtlError and OSError.

They have a repository of their own: the locks of so many uploads would fail the removal of old backups, and its check.
Each upload supersedes the one before, until a piece is an hour long. So the repository stays quick to list.
"""

from __future__ import annotations

import contextlib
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
from ..common.atomic_file import write_atomic
from ..messages.data_calls import ArchiveLogs, FindLogWindows
from ..messages.errors import CtlError
from ..messages.log_archive import (
    IDLE_SECONDS,
    SUFFIX,
    WITHOUT_LOG,
    ArchiveReport,
    Extent,
    LogPiece,
    find_window,
    join_windows,
    list_current,
)
from ..messages.protection import Backup, RestorePlan
from ..messages.recovery_windows import RecoveryWindow
from . import pool, received_logs, recovery_windows, restic, spools, volume_tasks
from .databases import postgres_wal
from .programs import output
from .restic import Repository

#: Seconds of a log after which a new piece begins.
PIECE_SECONDS = 3600
#: Bytes after which a new piece begins too: the spool keeps all segments of the newest one.
PIECE_BYTES = 128 << 20
#: A backup needs its log from its last checkpoint on, which is at most so many seconds older.
CHECKPOINT_SECONDS = 86400
# Files in a spool: the piece that was last sent, from whose start on it has every commit; its state then.
_PIECE, _SENT = ".piece", ".sent"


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


def _read_piece(spool: Path) -> LogPiece:
    try:
        return codec.decode(LogPiece, json.loads((spool / _PIECE).read_bytes()))
    except (FileNotFoundError, ValueError):  # none was sent, or a power cut has taken the note before any segment went
        return LogPiece(int(spool.name))


def _make_piece(spool: Path, last: LogPiece, until: float, outgoing: Path) -> LogPiece:
    """Return the piece that follows or supersedes another, after putting its segments into a folder."""
    is_long = any(one.last - one.first >= PIECE_BYTES for one in last.extents.values())
    is_full = is_long or last.until - last.since > PIECE_SECONDS
    wanted = {volume: one.last if is_full else one.first for volume, one in last.extents.items()}
    extents = {}
    for volume, origin in received_logs.read_origins(spool).items():
        first, end, digest = _export(spool / volume, wanted.get(volume, 0), outgoing / volume)
        extents[volume] = Extent(origin.folder, first, first, end, digest)
    if wanted == {volume: one.first for volume, one in extents.items()}:
        extents = {volume: replace(one, origin=last.extents[volume].origin) for volume, one in extents.items()}
        return LogPiece(last.log, last.until if is_full else last.since, until, extents)
    # it is the first, or the target lacks those whose segments have left the spool
    return LogPiece(last.log, _read_piece(spool).since, until, extents)


def _send(logs: Callable[[], Repository], spool: Path, last: LogPiece, call: ArchiveLogs) -> LogPiece:
    """Return the newest piece of a spool, after sending what the last one lacks, and remove the segments before it."""
    if call.known is not None:  # the caller knows nothing of an urgent upload
        last = max(last, _read_piece(spool), key=lambda piece: piece.until)
    written = max((moment for moment, _size in received_logs.measure_segments(spool)), default=0.0)
    state = f"{written} {last.log == call.current}"
    is_sent = last.id and (note := spool / _SENT).exists() and note.read_text() == state
    if last.log == call.current:
        until = call.now
        # a piece gives only whole seconds, so another follows one from the second of a commit
        if is_sent and written < int(last.until) and until < last.until + IDLE_SECONDS and not call.is_urgent:
            return last
    elif is_sent:
        return last
    else:
        volumes = received_logs.read_origins(spool)
        until = min((postgres_wal.find_last_commit(spool / volume) for volume in volumes), default=0.0)
    if until > last.until:
        shutil.rmtree(outgoing := spool / ".outgoing", ignore_errors=True)  # of an upload that was killed
        outgoing.mkdir()
        try:
            piece = _make_piece(spool, last, until, outgoing)
            tag = restic.format_tag(restic.PIECE, json.dumps(codec.encode(piece)).encode())
            last = replace(piece, id=logs().save_tagged({one: outgoing / one for one in piece.extents}, tag, last.id))
        finally:
            shutil.rmtree(outgoing)
        write_atomic(spool / _PIECE, json.dumps(codec.encode(last)))
        output("sync", str(spool / _PIECE), str(spool))
        for volume, extent in last.extents.items():
            postgres_wal.trim_before(spool / volume, extent.first)
    write_atomic(spool / _SENT, state)
    return last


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
    subject = f"archive of {received_logs.check_name(call.application)}"
    with contextlib.nullcontext() if call.is_urgent else volume_tasks.supersede(subject), received_logs.locked(subject):
        listing, known = None, list(call.known or ())
        if call.known is None:
            listing = repository.read()
            known = [*(LogPiece(one.log) for one in listing.backups if one.log), *_tidy(logs(), listing)]
        newest, own = {piece.log: piece for piece in known}, spools.list_spools(call.application)
        sent = [_send(logs, spool, newest[int(spool.name)], call) for spool in own if int(spool.name) in newest]
        for spool in (one for one in own[:-1] if int(one.name) in newest.keys() - {call.current}):
            spools.remove(spool)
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


def roll_forward(
    repository: Repository, plan: RestorePlan, folders: Mapping[str, Path], readings: int = recovery_windows.READINGS
) -> None:
    """Give the restored volumes of a backup the commits until a plan's second.

    It takes no lock, so a piece may be superseded and removed meanwhile. Then it reads the rest anew.

    :param folders: by the volumes' names in the backup
    """
    left = dict(folders)
    try:
        logs = open_logs(repository)
        own = [one for one in list_current(logs.read().pieces) if one.log == plan.log]
        if (count := len([*takewhile(lambda one: one.until < plan.until + 1, own)])) == len(own):
            raise CtlError("its log does not reach that time")
        for volume in sorted(own[count].extents.keys() & folders.keys()):
            _fetch(logs, own[: count + 1], volume, folders[volume], plan.until)
            del left[volume]
    except (CtlError, FileNotFoundError) as error:
        if readings == 1:
            raise CtlError(f"cannot read {plan.title} ({error}): {WITHOUT_LOG}") from None
        roll_forward(repository, plan, left, readings - 1)
