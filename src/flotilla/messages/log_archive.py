# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The logs of an application's databases at its backup target, and the times to which they lead from its backups."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import field, replace

from ..common.lazy_dataclass import dataclass
from .protection import Backup
from .recovery_windows import RecoveryWindow

#: Ends the address of the repository with the logs, after that of the backups. No application's name can have it.
SUFFIX = "~log"
#: Seconds after which a log that has got nothing is sent to say so.
IDLE_SECONDS = 600
#: Ends a machine's error for a log that it cannot add to a backup which it has fetched.
WITHOUT_LOG = "give another time, or take the backup alone with --from backup"


@dataclass(frozen=True)
class Extent:
    """The segments of one database's log that a piece has. The numbers are positions in that log.

    :ivar folder: of its data, relative to the volume
    :ivar origin: at which the whole log has begun
    :ivar first: like ``last`` the beginning of a segment
    :ivar digest: of the last one
    """

    folder: str
    origin: int
    first: int
    last: int
    digest: str = ""


@dataclass(frozen=True)
class LogPiece:
    """A snapshot of restic with what a log has got between two times. It supersedes a shorter one of the same start.

    :ivar log: the number of the commit log
    :ivar extents: by volume
    :ivar id: restic's; "" stands for a log that is yet to get its first piece
    """

    log: int
    since: float = 0.0
    until: float = 0.0
    extents: Mapping[str, Extent] = field(default_factory=dict)
    id: str = ""


@dataclass(frozen=True)
class ArchiveReport:
    """The newest piece of each log that a machine sends; if it has listed the repositories, also all windows."""

    pieces: tuple[LogPiece, ...] = ()
    windows: tuple[RecoveryWindow, ...] | None = None


def list_current(pieces: Iterable[LogPiece]) -> list[LogPiece]:
    """Return the pieces that no other supersedes, in the order of their logs and times."""
    ordered = sorted(pieces, key=lambda one: (one.log, one.since, one.until))
    return list({(one.log, one.since): one for one in ordered}.values())


def find_window(backup: Backup, pieces: Iterable[LogPiece]) -> RecoveryWindow | None:
    """Return the seconds to which the pieces lead from a backup without a gap, if there are any."""
    until, volumes = backup.time, tuple[str, ...]()
    for piece in list_current(pieces):
        if piece.log == backup.log and piece.since <= until < piece.until:
            until, volumes = piece.until, tuple(sorted(piece.extents))
    # a verdict's time is by the clock of the databases, from after their files were read
    times = [one.verdict.time for one in backup.volumes if one.name in volumes and one.verdict and not one.doubt]
    if not volumes or len(times) != len(volumes) or int(max(times)) >= int(until):
        return None
    return RecoveryWindow(int(max(times)), int(until) - 1, volumes, backup.log)


def join_windows(windows: Iterable[RecoveryWindow | None]) -> list[RecoveryWindow]:
    """Return one for all windows that differ only in their backups, the earliest first."""
    ordered = sorted(filter(None, windows), key=lambda one: one.first, reverse=True)
    return sorted({replace(one, first=0): one for one in ordered}.values(), key=lambda one: one.first)
