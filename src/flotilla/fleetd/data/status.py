# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""What is shown of all data in the cluster, and of their protection. Pure.

Nothing here comes from a setting: machines have reported the data, checked the standby, and made the backups.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import replace
from urllib.parse import urlsplit

from ...messages.protection import CHECK, Protection
from ...messages.volumes import (
    BACKUP,
    GLOBAL,
    RECORDED,
    STANDBY,
    UNMANAGED,
    StandbyStatus,
    StoredSnapshot,
    Verification,
    Volume,
    VolumeStatus,
)
from ...store.model import Machine
from ..leader.records import ClusterRecords
from .migrations import find_settled_release
from .users import Protected, Users

#: The keys of metadata that name a machine's zone; the second is usual with fleet.
ZONE_KEYS = ("zone", "az")


def list_zones(records: ClusterRecords) -> dict[str, str]:
    """Return the zone of each present machine that has one, by its id."""
    zones = {one.id: next(filter(None, map(one.metadata.get, ZONE_KEYS)), "") for one in records.machines().values()}
    return {machine: zone for machine, zone in zones.items() if zone}


def shares_zone(records: ClusterRecords, machine: str, other: str) -> bool:
    """Whether two machines are not known to be in different zones, although the first has one and there are more."""
    zones = list_zones(records)
    return machine in zones and len({*zones.values()}) > 1 and zones.get(other, zones[machine]) == zones[machine]


def judge_quorum(records: ClusterRecords, machine: str) -> str:
    """Return why etcd would have no quorum without a machine, or ""."""
    hosts = {urlsplit(url).hostname: answers for url, answers in records.etcd_members.items()}

    def is_member(one: Machine) -> bool:
        return bool(hosts.get(one.ip) or hosts.get(one.name))

    # where etcd has other addresses than fleet, any machine may be a member
    is_needed = machine in records.presence and (
        is_member(records.presence[machine]) or not any(map(is_member, records.presence.values()))
    )
    left, total = sum(records.etcd_members.values()) - is_needed, len(records.etcd_members)
    if not total or 2 * left > total:
        return ""
    hint = "add members with etcd_scale.yml" if total < 3 else "bring the missing members back"
    return f"without {records.host_name(machine)} etcd would have no quorum, and make no failover: {hint}"


def judge_placement(own: Protected, copy: StoredSnapshot, users: Users, records: ClusterRecords) -> str:
    """Return why the cluster would not start an application on the machine with its copy, or ""."""
    said = f"its standby machine {records.host_name(copy.machine)}"
    if records.is_gone(copy.machine):
        return f"{said} is not present: bring it back"
    if drained := records.draining.keys() & {copy.machine, own.machine}:
        return f"{records.host_name(min(drained))} is drained, so the cluster can take no failover: undrain it"
    why = users.refusals(own.volumes).get(copy.machine)
    return f"{said} {why}" if why else ""


def judge_surroundings(own: Protected, copy: StoredSnapshot, records: ClusterRecords) -> str:
    """Return what makes a standby worth less although its machine is fit, or ""."""
    zone = f"its standby is in no other zone than {records.host_name(own.machine)}: let a machine of another one fit it"
    return judge_quorum(records, own.machine) or zone * shares_zone(records, own.machine, copy.machine)


def _describe_standby(own: Protected, users: Users, records: ClusterRecords) -> StandbyStatus:
    here, copy = records.snapshots.get((own.machine, own.application)), own.copy
    failure = own.error or (here.error if here else "")
    if copy is None:
        return StandbyStatus(error=failure)
    host, refusal = records.host_name(copy.machine), judge_placement(own, copy, users, records)
    obstacle = f"its standby machine {host} {copy.obstacle}" if copy.has_failed_check else ""
    return StandbyStatus(
        host,
        copy.time,
        copy.late,
        failure or refusal or obstacle,
        judge_surroundings(own, copy, records),
        ready=copy.is_fit and not (own.error or refusal or judge_quorum(records, own.machine)),
        settled=not copy.obstacle and copy.release == find_settled_release(records, own.application),
    )


def _judge_backup(volume: Volume, record: Protection, verified: Mapping[str, Verification]) -> tuple[float, str]:
    """Return the time of the backup that would be left of a volume without its machine, or 0; and what is wrong."""
    failure = record.get_error(BACKUP) and f"its last backup has failed: {record.get_error(BACKUP)}"
    if record.backup is None or not record.backup.has(volume):
        return 0, failure
    if record.has_new_target:
        return 0, failure or f"{record.target} has got no backup yet: run 'flotilla -p {record.application} backup'"
    if record.unreadable or verified.get(BACKUP, Verification()).error:
        return 0, failure or record.unreadable
    if record.get_error(CHECK):
        return 0, record.get_error(CHECK)
    if record.backup.local_to == volume.machine:
        return 0, failure or "its backups are on its own machine: give backup a target elsewhere"
    return record.rewound.get(volume.id, record.backup.time), failure or record.warning


class Statuses:
    """Describes the data of a registry."""

    def __init__(self, records: ClusterRecords) -> None:
        self._records, self._users = records, Users(records)
        self._standbys = {
            name: _describe_standby(own, self._users, records) for name, own in self._users.protected.items()
        }

    def _find_standby(self, volume: Volume) -> tuple[StandbyStatus | None, str]:
        """Return a volume's standby, with the id of its machine."""
        if own := self._users.protection(volume):
            status = self._standbys[own.application]
            has_it = own.copy and not own.copy.lacks([volume])
            return (status, own.copy.machine) if own.copy and has_it else (StandbyStatus(error=status.error), "")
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
        if volume.copy_of and not units:
            return status
        standby, machine = self._find_standby(volume) if is_recorded else (None, "")
        protections = map(
            self._records.get_protection, [volume.application, *(users.units[name].application for name in units)]
        )
        record = max(protections, key=lambda one: one.backup.time if one.backup and one.backup.has(volume) else 0)
        places = {STANDBY: machine, BACKUP: record.repository if record.backup and record.backup.has(volume) else ""}
        verified = {
            kind: one for kind, one in record.verified.items() if one.place == places[kind] and volume.id in one.ids
        }
        if standby and verified.get(STANDBY, Verification()).error:
            standby = replace(standby, ready=False)
        backup, error = _judge_backup(volume, record, verified)
        may_be_left = bool(units) and all(users.units[name].needs.may_leave_data for name in units)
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
        rows = [*map(self.describe, volumes), *self._describe_copies()]
        return sorted(rows, key=lambda one: (bool(one.volume.kept_until), one.volume.name, one.host))
