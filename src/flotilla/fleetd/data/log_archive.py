# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The leader's work on the logs at backup targets: it has machines send theirs, and records how far they lead."""

from __future__ import annotations

import time
from collections.abc import Hashable, Iterator, Sequence
from dataclasses import dataclass, field, replace
from functools import partial

from ...messages.commit_logs import LogPhase
from ...messages.data_calls import ArchiveLogs
from ...messages.log_archive import LogPiece
from ...messages.protection import Protection
from ...messages.recovery_windows import RecoveryWindow
from ...messages.volumes import BACKUP
from ...spec.deployment import Deployment
from ..leader.records import ClusterRecords
from .commit_logs import Work
from .log_records import get_log
from .window_upkeep import change_protection
from .work import Worker, WorkError, read_current

#: Seconds between two uploads, which leaves the rest of a minute for them.
UPLOAD_SECONDS = 30.0
#: Seconds between two listings, with their removals; and while the log leads nowhere from the newest backup.
LISTING_SECONDS, EARLY_LISTING_SECONDS = 3600.0, 300.0


def is_archived(deployment: Deployment) -> bool:
    """Whether a log goes to the backup target. One that removes nothing would get a million snapshots a year."""
    return bool(deployment.backup and deployment.backup.keep_seconds and not deployment.backup.stop)


def find_continuing_log(records: ClusterRecords, deployment: Deployment) -> int:
    """Return the number of the log that is to continue a backup which is made now; else 0."""
    log = get_log(records, deployment.name)
    return log.number * (log.phase is LogPhase.SYNCHRONOUS and is_archived(deployment))


def _note(windows: Sequence[RecoveryWindow], error: str, record: Protection) -> Protection:
    others = {place: own for place, own in record.windows.items() if place != BACKUP}
    return replace(record, windows=others | ({BACKUP: tuple(windows)} if windows else {}), log_error=error)


@dataclass
class _Known:
    """What the last listing of an application's repositories has shown, and the uploads since.

    :ivar facts: what the records said then
    :ivar expires: when the next listing is due (monotonic)
    :ivar pieces: the newest ones, by the ids of the machines that send them
    """

    facts: Hashable = None
    expires: float = 0.0
    windows: Sequence[RecoveryWindow] = ()
    pieces: dict[str, tuple[LogPiece, ...]] = field(default_factory=dict)

    def extend(self, pieces: Sequence[LogPiece]) -> None:
        """Lengthen each window that one of the pieces joins without a gap."""
        for piece in pieces:
            self.windows = [
                replace(one, last=max(one.last, int(piece.until) - 1))
                if one.archived == piece.log and int(piece.since) <= one.last + 1
                else one
                for one in self.windows
            ]

    def list_windows(self, growing: int) -> list[RecoveryWindow]:
        """Return the windows. The one that ends with the log of that number reaches until now."""
        ends = {(piece.log, int(piece.until) - 1) for own in self.pieces.values() for piece in own}
        return [
            replace(one, last=0) if one.archived == growing and (growing, one.last) in ends else one
            for one in self.windows
        ]


class LogArchives:
    """The pieces of work raise EtcdError."""

    def __init__(self, worker: Worker) -> None:
        self._worker, self._leader = worker, worker.leader
        self._known: dict[str, _Known] = {}

    def list_work(self) -> Iterator[tuple[Hashable, Hashable, float, Work]]:
        """Yield each piece of work as the upkeep takes it."""
        for name, record in self._leader.records.protections.items():
            if (record.backup and record.backup.log) or BACKUP in record.windows or record.log_error:
                made = record.backup and record.backup.time
                yield ("archive", name), ("archive", name, made), UPLOAD_SECONDS, partial(self._archive, name)

    async def _archive(self, name: str) -> None:
        stored = self._leader.records.get_protection(name).windows.get(BACKUP, ())
        known, growing, failure = self._known.setdefault(name, _Known(windows=[v for v in stored if v.last])), 0, ""
        try:
            growing = await self._send(name, known)
        except WorkError as error:
            known.facts, failure = None, f"the log of its database does not get to its backup target: {error}"
        await change_protection(self._worker, name, partial(_note, known.list_windows(growing), failure))

    async def _send(self, name: str, known: _Known) -> int:
        """Return the number of the log with which the target is up to date, or 0. Raises WorkError."""
        deployment = (await read_current(self._worker.etcd, self._leader.records, name))[1]
        records, growing = self._leader.records, 0
        record, log = records.get_protection(name), get_log(records, name)
        having = {*record.windows, *[log.machine] * log.is_open}
        machines = sorted(one for one in having if (one, name) in records.snapshots and not records.is_gone(one))
        if not (machines and record.backup and is_archived(deployment)) or record.has_new_target:
            known.facts, known.windows = None, ()
            return 0
        facts = (record.backup.time, deployment.backup_settings, *machines)
        is_listed = known.facts == facts and time.monotonic() < known.expires
        for machine in machines:  # one at a time, as a removal locks the repository
            now, growing = time.time(), find_continuing_log(self._leader.records, deployment)
            pieces = known.pieces[machine] if is_listed else None
            report = await self._worker.call(
                machine, ArchiveLogs(deployment.backup_settings, name, growing, now, pieces)
            )
            known.pieces[machine] = report.pieces
            known.windows = known.windows if report.windows is None else report.windows
            known.extend(report.pieces)
        if not is_listed:
            leads = any(one.archived == record.backup.log for one in known.windows) or not record.backup.log
            known.facts, known.expires = facts, time.monotonic() + (LISTING_SECONDS if leads else EARLY_LISTING_SECONDS)
        return growing
