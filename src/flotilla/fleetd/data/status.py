# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""What is shown of all data in the cluster, and of their protection. Pure.

Nothing here comes from a setting: machines have reported the data, checked the standby, and made the backups.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import replace

from ...messages.protection import CHECK, Protection
from ...messages.times import time_text
from ...messages.verdict import Verdict
from ...messages.volumes import (
    BACKUP,
    GLOBAL,
    RECORDED,
    STANDBY,
    UNMANAGED,
    MovePhase,
    StandbyStatus,
    Volume,
    VolumeStatus,
    advise_on_loss,
)
from ..leader.conflicts import awaits_backup
from ..leader.notices import LATER, Notice
from ..leader.records import ClusterRecords
from ..leader.verifications import judge_verification
from .kept_copies import list_emptied_notices
from .log_records import list_windows
from .standby_verdict import describe_standby, list_standby_notices
from .users import Users


def _judge_backup(volume: Volume, record: Protection, verified: Mapping[str, Verdict]) -> tuple[float, str]:
    """Return the time of the backup that would be left of a volume without its machine, or 0; and what is wrong."""
    failure = record.get_error(BACKUP) and f"its last backup has failed: {record.get_error(BACKUP)}"
    if record.backup is None or (saved := record.backup.find(volume)) is None:
        return 0, failure
    if record.backup.time <= volume.newer_than:
        return 0, failure
    if record.has_new_target:
        return 0, failure or f"{record.target} has got no backup yet: run 'flotilla -p {record.application} backup'"
    if record.unreadable or verified.get(BACKUP, Verdict()).has_failed:
        return 0, failure or record.unreadable
    if record.get_error(CHECK):
        return 0, record.get_error(CHECK)
    if saved.doubt:
        return 0, failure or f"its last backup is not proved, as {saved.doubt}"
    if record.backup.local_to == volume.machine:
        return 0, failure or "its backups are on its own machine: give backup a target elsewhere"
    saved_at = min(record.rewound.get(volume.id, record.backup.time), record.backup.time)
    return saved_at, failure or record.warning or record.log_error


def _describe_risk(status: VolumeStatus) -> str:
    """Return what would be lost with a volume's machine, in a few words."""
    standby = status.standby or StandbyStatus()
    if status.volume.kept_until:
        return "nothing"
    if status.kind == STANDBY:
        return "this copy"
    if standby.verdict.is_proved and status.volume.name in standby.lossless:
        return f"no commit (standby on {standby.host})"
    since = "its database's last save" if status.volume.name in standby.unsaved else time_text(standby.time)
    if standby.verdict.is_proved:
        return f"changes since {since} (standby on {standby.host})"
    if standby.time > status.backup and not status.verified.get(STANDBY, Verdict()).has_failed:
        is_open = standby.verdict.evidence and not standby.verdict.has_failed
        failover = "failover not proved" if is_open else "no failover"
        return f"changes since {since} (copy on {standby.host}, {failover})"
    return f"changes since {time_text(status.backup)} (backup)" if status.backup else "everything"


def _list_problems(status: VolumeStatus) -> Iterator[str]:
    """Yield what is wrong with a volume or its copies, a sentence each, and some empty texts."""
    volume, standby = status.volume, status.standby or StandbyStatus()
    if volume.missing:
        yield f"it is gone from its machine: {advise_on_loss(volume.name, volume.application)}"
    yield from (volume.error, standby.error)
    if standby.verdict.has_failed or not (standby.verdict.is_proved or standby.is_pending):
        yield standby.verdict.evidence
    yield from (standby.warning, status.backup_error)
    for kind, verification in status.verified.items():
        if verification.has_failed:
            yield f"the verification of its {kind} has failed: {verification.evidence}"


def _conclude(status: VolumeStatus) -> VolumeStatus:
    problems = tuple(dict.fromkeys(filter(None, _list_problems(status))))
    return replace(status, at_risk=_describe_risk(status), problems=problems)


def list_data_notices(records: ClusterRecords) -> Iterator[Notice]:
    """Yield the notices about copies of data."""
    yield from list_standby_notices(records)
    yield from list_emptied_notices(records)
    for name, record in records.protections.items():
        if record.log_error and record.backup_due:
            yield Notice("release", f"{name} backup log", f"{name}: {record.log_error}", lasts=LATER)


class Statuses:
    """Describes the data of a registry."""

    def __init__(self, records: ClusterRecords) -> None:
        self._records, self._users = records, Users(records)
        self._standbys = {
            name: describe_standby(own, self._users, records) for name, own in self._users.protected.items()
        }

    def _find_standby(self, volume: Volume) -> tuple[StandbyStatus | None, str]:
        """Return a volume's standby, with the id of its machine."""
        if own := self._users.protection(volume):
            status = self._standbys[own.application]
            if own.copy and not own.copy.lacks([volume]):
                return status, own.copy.machine
            verdict = Verdict(evidence="it is in no standby copy yet") if status.verdict.is_proved else status.verdict
            return replace(status, host="", time=0, verdict=verdict), ""
        copies = (one for one in self._records.snapshots.values() if one.is_copy and not one.lacks([volume]))
        copy = max(copies, key=lambda one: one.name, default=None)
        return (StandbyStatus(self._records.host_name(copy.machine), copy.time), copy.machine) if copy else (None, "")

    def _begin(self, volume: Volume, kind: str) -> VolumeStatus:
        return VolumeStatus(
            volume, self._records.host_name(volume.machine), not self._records.is_gone(volume.machine), kind=kind
        )

    def describe(self, volume: Volume) -> VolumeStatus:
        """Return what is shown of a volume, with or without a record."""
        users, is_recorded = self._users, volume.key in self._records.volumes
        units = users.list_all_users(volume)
        status = replace(self._begin(volume, RECORDED if is_recorded else GLOBAL if units else UNMANAGED), units=units)
        if volume.move and volume.move.phase is MovePhase.PREPARING:
            status = replace(status, awaits_backup=awaits_backup(self._records, users.of([volume])))
        if volume.copy_of and not units:
            return status
        standby, machine = self._find_standby(volume) if is_recorded else (None, "")
        protections = map(
            self._records.get_protection, [volume.application, *(users.units[name].application for name in units)]
        )
        record = max(protections, key=lambda one: one.backup.time if one.backup and one.backup.has(volume) else 0)
        places = {STANDBY: machine, BACKUP: record.repository if record.backup and record.backup.has(volume) else ""}
        verdicts = {kind: judge_verification(record, kind, [place], [volume.id]) for kind, place in places.items()}
        verified = {kind: verdict for kind, verdict in verdicts.items() if verdict}
        backup, error = _judge_backup(volume, record, verified)
        may_be_left = bool(units) and all(users.units[name].needs.may_leave_data for name in units)
        owner = own.application if (own := users.protection(volume)) else volume.application
        windows = (one for one in list_windows(self._records, owner) if is_recorded and volume.name in one.volumes)
        status = replace(status, windows=tuple(windows))
        return replace(
            status, standby=standby, verified=verified, backup=backup, backup_error=error, may_be_left=may_be_left
        )

    def _describe_copies(self) -> Iterator[VolumeStatus]:
        records = self._records
        for copy in (one for one in records.snapshots.values() if one.is_copy):
            for name in copy.generations:
                size = records.volumes.get((copy.source, name), Volume("", "")).size
                volume = Volume(f"{name}.{STANDBY}", copy.machine, copy.application, size=size, copy_of=name)
                yield replace(self._begin(volume, STANDBY), standby=StandbyStatus(time=copy.time))

    def list_all(self) -> list[VolumeStatus]:
        """Return all data, by name and machine; the old copies that moves have left come last."""
        volumes = (self._records.found | self._records.volumes).values()
        rows = map(_conclude, [*map(self.describe, volumes), *self._describe_copies()])
        return sorted(rows, key=lambda one: (bool(one.volume.kept_until), one.volume.name, one.host))
