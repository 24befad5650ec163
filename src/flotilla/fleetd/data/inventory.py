# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Corrects the records of volumes and standby copies by what a machine has. Pure, but for new ids.

Records go wrong when etcd is restored, a machine is reinstalled, or somebody removes a volume with docker. Each machine
keeps a copy of the record beside the data, so the newest data of a volume can always be told from older ones.
"""

from __future__ import annotations

import re
import secrets
from collections.abc import Collection
from dataclasses import dataclass, field, replace
from typing import NamedTuple

from ...common.unit.records import SYSTEM_FOLDERS
from ...messages.data_calls import FoundVolume, Inventory
from ...messages.protection import RESTORE
from ...messages.volumes import UNCHECKED, VOLUME_NAME, StoredSnapshot, Volume, format_aside_label, is_folder
from ..leader.records import ClusterRecords
from .users import Users

#: Seconds for which what a failover has lost is a notice.
LOSS_SECONDS = 86400.0


@dataclass
class Corrections:
    """What has to be written for one machine's inventory.

    :ivar unmarked: records that the machine has yet to note beside their data
    :ivar found: all of the machine's data without a record
    :ivar is_complete: whether nothing had to be left for later, as during a move
    """

    new: list[Volume] = field(default_factory=list)
    gone: list[Volume] = field(default_factory=list)
    snapshots: list[StoredSnapshot] = field(default_factory=list)
    unmarked: list[Volume] = field(default_factory=list)
    found: list[Volume] = field(default_factory=list)
    is_complete: bool = True


def list_global_data(records: ClusterRecords) -> set[str]:
    """Return the names of the volumes and folders that global services write to."""
    names = (
        name for one in records.units.values() if one.claims.volumes and one.is_global for name in one.claims.volumes
    )
    return {name.rstrip("/") for name in names if not re.fullmatch(SYSTEM_FOLDERS, name)}


def list_folders(records: ClusterRecords, machine: str) -> tuple[str, ...]:
    """Return the folders that a machine is asked about."""
    names = {*list_global_data(records), *(name for one, name in (*records.volumes, *records.found) if one == machine)}
    return tuple(sorted(name for name in names if is_folder(name) and VOLUME_NAME.fullmatch(name) and ".." not in name))


class Change(NamedTuple):
    """Data of which a machine's report may be out of date.

    :ivar name: of a volume, or of an application for its standby copy
    :ivar scope: the id of a machine or of a volume; "" for all data of that name
    """

    name: str
    scope: str = ""


def _list_affected(record: Volume) -> set[Change]:
    """Return the data that a record is about: those with its id, and those of its name on the machines it names."""
    scopes = (record.id, record.machine, record.move.target if record.move else "", *record.leftovers)
    return {Change(record.name, scope) for scope in scopes if scope}


def list_changed(before: ClusterRecords, after: ClusterRecords) -> set[Change]:
    """Return the data whose records differ between two images."""

    def index(records: ClusterRecords) -> dict[tuple[object, ...], Volume]:
        return {
            (*v.key, v.id, v.generation, v.used, v.move and v.move.token, *v.leftovers): v
            for v in records.volumes.values()
        }

    def list_snapshots(records: ClusterRecords) -> set[tuple[str, str, str]]:
        return {(one.application, one.machine, one.name) for one in records.snapshots.values()}

    old, new = index(before), index(after)
    return {
        *(change for key in old.keys() ^ new.keys() for change in _list_affected(old.get(key) or new[key])),
        *(Change(name, machine) for machine, name in before.found.keys() - after.found),
        *(Change(application) for application, *_rest in list_snapshots(before) ^ list_snapshots(after)),
        *map(Change, _list_restored(before) ^ _list_restored(after)),
    }


def _list_restored(records: ClusterRecords) -> set[str]:
    operations = (one.operation for one in records.protections.values() if one.operation)
    return {one.volume.name for operation in operations if operation.kind == RESTORE for one in operation.plan.volumes}


def _correct_record(record: Volume, found: FoundVolume | None) -> Volume:
    """Return a used record as its own machine has the data."""
    if found is None or (found.marker is None and found.is_empty):
        return replace(record, missing=True)
    marker, record = found.marker, replace(record, size=found.size or record.size)
    if marker and marker.complete and marker.record and marker.record.id not in ("", record.id):
        return replace(
            marker.record,
            machine=record.machine,
            name=record.name,
            size=record.size,
            leftovers=record.leftovers,
            recovered=True,
        )
    if marker and (marker.generation < record.generation or not marker.complete):
        return replace(record, missing=True)
    generation = marker.generation if marker else record.generation
    return replace(record, missing=False, generation=generation, id=record.id or secrets.token_hex(8))


class _Reconciler:
    def __init__(
        self, records: ClusterRecords, users: Users, machine: str, changed: Collection[Change], now: float
    ) -> None:
        self._records, self._users, self._machine, self._changed, self._now = records, users, machine, changed, now
        moving = (one.name for one in records.volumes.values() if one.move or machine in one.leftovers)
        self._busy = {*changed, *map(Change, (*moving, *_list_restored(records)))}
        self.result = Corrections()

    def _is_busy(self, name: str, found: FoundVolume | None) -> bool:
        """Return whether this machine's data of a name have to be left for a later inventory."""
        noted = found.marker.record if found and found.marker else None
        return any(Change(name, scope) in self._busy for scope in ("", self._machine, noted.id if noted else ""))

    def check_record(self, record: Volume, found: FoundVolume | None) -> None:
        if not record.used or self._is_busy(record.name, found):
            return
        new = _correct_record(record, found)
        if new.loss and new.loss_time < self._now - LOSS_SECONDS:
            new = replace(new, loss="", loss_time=0)
        if found is None and record.copy_of and not self._users.of([record]):
            self.result.gone.append(record)
        elif new != record:
            self.result.new.append(new)
        if found and not new.missing and not (found.marker and found.marker.record == new.identity):
            self.result.unmarked.append(new)

    def _supersede(self, record: Volume, own: Volume) -> None:
        """Have the record follow data that have moved here. What its machine has is set aside."""
        label, records = format_aside_label(self._now), self._records
        loss = (
            f"has its newest data on {records.host_name(own.machine)}, and runs there again; if it has written"
            f" on {records.host_name(record.machine)} since etcd was restored, that is set aside there, and"
            " 'flotilla volume ls' lists it"
        )
        previous = tuple(sorted({*own.previous, *record.previous, record.machine} - {own.machine}))
        leftovers = {**record.leftovers, record.machine: label}
        self.result.gone.append(record)
        self.result.new.append(
            replace(own, previous=previous, leftovers=leftovers, loss=loss, loss_time=int(self._now))
        )

    def _claim(self, noted: Volume, size: int) -> bool:
        """Return whether the records take care of data that have this copy of a record beside them."""
        records, own = self._records, replace(noted, machine=self._machine, size=size)
        namesakes = [one for one in records.volumes.values() if one.name == own.name]
        if (record := next((one for one in namesakes if one.id == own.id), None)) is None:
            # a service that has gone on without these data must not be drawn back to them
            is_given_up = own.key in records.found and not own.copy_of  # a copy may be found before it has its marker
            is_free = not (self._users.of(namesakes) or is_given_up)
            self.result.new += [replace(own, recovered=True)] * is_free
            return is_free
        has_new_id = noted.machine == record.machine and records.is_gone(record.machine)  # its disk was kept
        if own.generation > record.generation or (own.generation == record.generation and has_new_id):
            self._supersede(record, own)
        else:
            leftovers = {**record.leftovers, own.machine: format_aside_label(self._now)}
            self.result.new.append(replace(record, leftovers=leftovers))
        return True

    def check_unrecorded(self, found: FoundVolume) -> None:
        noted = found.marker.record if found.marker and found.marker.complete else None
        known = self._records.found.get((self._machine, found.name))
        if self._is_busy(found.name, found):
            self.result.found += [known] if known else []
            self.result.is_complete &= noted is None
        elif not (noted and noted.id and noted.name == found.name and self._claim(noted, found.size)):
            volume = known or Volume(found.name, self._machine, noted.application if noted else "")
            owners = (self._users.units[name].application for name in self._users.list_global_users(volume))
            owner = next(owners, volume.application or ("" if noted else found.application))
            backup = self._records.get_protection(owner).backup
            if not (known or found.marker) and backup and backup.has(volume):  # it has only what was found before
                volume = replace(volume, newer_than=backup.time)
            self.result.found.append(replace(volume, application=owner, size=found.size or volume.size))

    def check_snapshots(self, snapshots: Collection[StoredSnapshot]) -> None:
        """A snapshot that the cluster has forgotten is listed again. Only a person starts from it."""
        stored = {one.application: one for one in self._records.snapshots.values() if one.machine == self._machine}
        for application in {*stored, *(one.application for one in snapshots)}:
            if Change(application) in self._changed:
                continue
            record = stored.get(application)
            having = {one.name: one for one in snapshots if one.application == application}
            newest = replace(having[max(having)], machine=self._machine, obstacle=UNCHECKED) if having else None
            if newest and any(map(newest.is_ahead_of, self._records.volumes.values())):
                having = {newest.name: newest}
            if newest and not (record and record.name in having):
                self.result.snapshots.append(replace(newest, late=newest.is_copy))
            elif not having and record and record.name:
                self.result.snapshots.append(StoredSnapshot(application, self._machine, error=record.error))


def reconcile(
    records: ClusterRecords, users: Users, machine: str, inventory: Inventory, changed: Collection[Change], now: float
) -> Corrections:
    """Return how the records have to change for what a machine has. No data are ever removed for it.

    :param changed: as :func:`list_changed` returns it
    :param now: seconds since the epoch
    """
    reconciler, having = (
        _Reconciler(records, users, machine, changed, now),
        {one.name: one for one in inventory.volumes},
    )
    for record in (one for one in records.volumes.values() if one.machine == machine):
        reconciler.check_record(record, having.pop(record.name, None))
    for found in having.values():
        reconciler.check_unrecorded(found)
    reconciler.check_snapshots(inventory.snapshots)
    return reconciler.result
