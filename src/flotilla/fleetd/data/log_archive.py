# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The leader's work on the logs at backup targets: it has machines spool and send them, and records their reach."""

from __future__ import annotations

import time
from collections.abc import Hashable, Iterator, Sequence
from dataclasses import dataclass, field, replace
from functools import partial

from ...messages.data_calls import ArchiveLogs, SpoolLog
from ...messages.log_archive import LogPiece
from ...messages.protection import Backup, Protection
from ...messages.recovery_windows import RecoveryWindow
from ...messages.volumes import BACKUP, is_folder
from ...spec.deployment import Deployment
from ..leader.records import ClusterRecords
from .commit_logs import Work
from .users import Users
from .window_upkeep import change_protection
from .work import Worker, WorkError, read_current

#: Seconds between two uploads, which leaves the rest of a minute for them.
UPLOAD_SECONDS = 30.0
#: Seconds between two listings, with their removals; and while the log leads nowhere from the newest backup.
LISTING_SECONDS, EARLY_LISTING_SECONDS = 3600.0, 300.0
#: Seconds between two looks for a database in an application that has no log, and is older than that.
SEARCH_SECONDS = 600.0
#: The first protocol whose machines have spools.
_SINCE = 6


def is_archived(deployment: Deployment) -> bool:
    """Whether a log goes to the backup target. One that removes nothing would get a million snapshots a year."""
    return bool(deployment.backup and deployment.backup.keep_seconds)


def _list_holders(records: ClusterRecords, application: str) -> dict[str, tuple[str, ...]]:
    """Return the names of an application's volumes that could have a spool, by the ids of the present machines."""
    if any(one.protocol < _SINCE for one in records.presence.values()):  # it would refuse a backup that names a log
        return {}
    own = [one for one in Users(records).list_data(application) if one.key in records.volumes]
    own = [one for one in own if not (is_folder(one.name) or one.missing or records.is_gone(one.machine))]
    machines = sorted({one.machine for one in own})
    return {machine: tuple(one.name for one in own if one.machine == machine) for machine in machines}


def list_spool_calls(records: ClusterRecords, application: str, patience: int = 0) -> Iterator[tuple[str, SpoolLog]]:
    """Yield the id of each machine that could have an application's log, with its call.

    No log goes on across a restore, as the records have the second at which it ends for the restored data.
    """
    oldest = int(records.get_protection(application).restored)
    for machine, volumes in _list_holders(records, application).items():
        yield machine, SpoolLog(application, volumes, int(time.time()), patience, oldest)


async def spool_log(worker: Worker, application: str, patience: int = 0) -> tuple[str, int]:
    """Return the id of the machine and the number of a log that has all commits until now, or ("", 0).

    Raises WorkError.
    """
    for machine, call in list_spool_calls(worker.leader.records, application, patience):
        if number := await worker.call(machine, call):
            return machine, number
    return "", 0


def _note(windows: Sequence[RecoveryWindow], log: int, error: str, record: Protection) -> Protection:
    others = {place: own for place, own in record.windows.items() if place != BACKUP}
    return replace(record, windows=others | ({BACKUP: tuple(windows)} if windows else {}), log=log, log_error=error)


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
            has_log = record.log or record.log_error or BACKUP in record.windows
            if has_log or (record.backup and record.backup_due):
                is_new = abs(time.time() - record.since) < SEARCH_SECONDS  # its database may be starting
                rest = UPLOAD_SECONDS if has_log or is_new or (record.backup and record.backup.log) else SEARCH_SECONDS
                made = record.backup and record.backup.time
                yield ("archive", name), ("archive", name, made, rest), rest, partial(self._archive, name)

    async def _archive(self, name: str) -> None:
        stored = self._leader.records.get_protection(name).windows.get(BACKUP, ())
        known = self._known.setdefault(name, _Known(windows=[one for one in stored if one.last]))
        now, holder, number, failure = time.time(), "", 0, ""
        try:
            deployment = (await read_current(self._worker.etcd, self._leader.records, name))[1]
            record = self._leader.records.get_protection(name)
            if not (record.backup and is_archived(deployment)) or record.backup.local_to or record.has_new_target:
                await self._end(name, known, deployment, record)
                return
            unspooled = None
            try:
                holder, number = await spool_log(self._worker, name)
            except WorkError as error:  # what has been received goes to the target all the same
                unspooled = error
            if record.backup.log or BACKUP in record.windows:
                await self._send(deployment, record.backup, known, holder, number, now)
            if unspooled:
                raise unspooled
        except WorkError as error:
            known.facts, failure = None, f"the log of its database does not get to its backup target: {error}"
        windows = known.list_windows(0 if failure else number)
        await change_protection(self._worker, name, partial(_note, windows, number, failure))

    async def _end(self, name: str, known: _Known, deployment: Deployment, record: Protection) -> None:
        """Send no more. The spools stay for a new target, and for an application that may be deployed again."""
        if record.log and deployment.services and not record.has_new_target:
            for machine in _list_holders(self._leader.records, name):
                await self._worker.call(machine, SpoolLog(name))
        known.facts, known.windows = None, ()
        await change_protection(self._worker, name, partial(_note, (), 0, ""))

    async def _send(
        self, deployment: Deployment, backup: Backup, known: _Known, holder: str, number: int, now: float
    ) -> None:
        """Have the machines send their spools, also one that the data have left. Raises WorkError."""
        records, name, settings = self._leader.records, deployment.name, deployment.backup_settings
        having = {machine for machine, pieces in known.pieces.items() if pieces and not records.is_gone(machine)}
        machines = sorted(having.union([holder] if holder else _list_holders(records, name)))
        is_listed = known.facts == (backup.time, settings) and time.monotonic() < known.expires
        is_listed = is_listed and known.pieces.keys() >= {*machines}
        for machine in machines:  # one at a time, as a removal locks the repository
            call = ArchiveLogs(settings, name, number, now, known.pieces[machine] if is_listed else None)
            report = await self._worker.call(machine, call)
            known.pieces[machine] = report.pieces
            known.windows = known.windows if report.windows is None else report.windows
            known.extend(report.pieces)
        if machines and not is_listed:
            leads = any(one.archived == backup.log for one in known.windows) or backup.log != number or not number
            known.facts = backup.time, settings
            known.expires = time.monotonic() + (LISTING_SECONDS if leads else EARLY_LISTING_SECONDS)
