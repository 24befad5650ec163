# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Backups, restores and verifications, as etcd stores them and the API transfers them.

A client asks for an :class:`Operation`, and the leader carries it out, whatever becomes of that client. All times are
in seconds since the epoch. ``docs/backups.md`` describes what users see.
"""

from __future__ import annotations

import calendar
import re
import time
from collections.abc import Iterable, Mapping
from dataclasses import field, replace
from typing import Any

from ..common.lazy_dataclass import dataclass
from .recovery_windows import RecoveryWindow
from .times import format_iso_time, time_text
from .verdict import Finding, Verdict
from .volumes import ASIDE, BACKUP, STANDBY, Volume, covers

#: The kinds of operations beside BACKUP. CHECK reads a repository; MIGRATE repeats the migrations that data lack.
RESTORE, CHECK, MIGRATE = "restore", "check", "migrate"
#: The kind of the operation that verifies each kind of copy.
VERIFY = {STANDBY: "verify-standby", BACKUP: "verify-backup"}
#: How a backup gets its data: from a snapshot, with a pause of services, or from files that may change.
SNAPSHOT, STOP, LIVE = "snapshot", "stop", "live"
#: What volumes are filled from, beside BACKUP, STANDBY and a new SNAPSHOT: other volumes, or a client's files.
VOLUME, UPLOAD = "volume", "upload"
#: And from an earlier snapshot of a standby machine, with its databases' log until a second.
LOG = "log"
#: How far a restore has come: its data lie beside the volumes; the records are those of the new data.
STAGED, COMMITTED = "staged", "committed"
#: In a machine's error for a volume with ``needs_files``, after its name.
ARRIVED_EMPTY = "is empty in that copy, although it had files when the copy was made"
#: In the refusal of a request while a backup pauses services, after the application's name. Clients wait for its end.
IS_PAUSED = "is stopped for a backup"


@dataclass(frozen=True)
class SavedVolume:
    """A volume or folder in a backup.

    :ivar id: as in its record; "" for that of a global service
    :ivar size: bytes of its files on the disk, and of its dumps
    :ivar snapshot: restic's id of the snapshot with its files
    :ivar dumps: by a path in it ("" for its top), the id of the snapshot with the tar archive to unpack there
    :ivar verdict: whether it is whole, and from one moment; None in the backups of release 5.0.0
    """

    name: str
    machine: str
    id: str = ""
    size: int = 0
    snapshot: str = ""
    dumps: Mapping[str, str] = field(default_factory=dict)
    verdict: Verdict | None = None

    @property
    def doubt(self) -> str:
        """Why it may be of no use, or ""."""
        return self.verdict.evidence if self.verdict and not self.verdict.is_proved else ""


@dataclass(frozen=True)
class Backup:
    """All data of an application at one time. It is stored last, so a backup that broke off is never listed.

    :ivar method: SNAPSHOT, STOP or LIVE
    :ivar release: the number of the one that was running
    :ivar migrations: those that had run: the hash of each unit, by its name
    :ivar number: gives the order of a repository's backups, whatever clocks have said
    :ivar local_to: the id of the machine on whose own disk the repository is, or ""
    :ivar id: restic's, of the snapshot that has this record
    :ivar saved_release: restic's id of the snapshot with that release and its secrets; "" in older backups
    :ivar cluster: the id of the one that has made it; "" in older backups
    :ivar host: the name of one of that cluster's machines, by which people know it
    :ivar is_own: in answers of the API, whether that is the cluster that answers; None if it is not known
    :ivar log: the number of the log that continues it at its target; 0 if none does
    """

    time: float
    method: str = LIVE
    volumes: tuple[SavedVolume, ...] = ()
    release: int = 0
    migrations: Mapping[str, str] = field(default_factory=dict)
    number: int = 0
    local_to: str = ""
    id: str = ""
    saved_release: str = ""
    cluster: str = ""
    host: str = ""
    is_own: bool | None = None
    log: int = 0

    @property
    def size(self) -> int:
        return sum(one.size for one in self.volumes)

    @property
    def verdict(self) -> Verdict | None:
        """That of its first volume in doubt, else what is proved of all; None if they have none."""
        verdicts = [one.verdict for one in self.volumes if one.verdict]
        if doubted := [one for one in verdicts if not one.is_proved]:
            return doubted[0]
        evidence = "; ".join(sorted({one.evidence for one in verdicts}))
        return Verdict(Finding.PROVED, evidence, max(one.time for one in verdicts)) if verdicts else None

    def find(self, volume: Volume) -> SavedVolume | None:
        """Return its part with the data of this record, and not with those of an earlier volume of its name."""
        own = (
            one
            for one in self.volumes
            if covers(one.name, volume.name)
            and (one.id == volume.id if one.id and one.name == volume.name else one.machine == volume.machine)
        )
        return next(own, None)

    def has(self, volume: Volume) -> bool:
        return self.find(volume) is not None

    def describe(self) -> dict[str, Any]:
        """Return it as programs get it; the module ``backup`` documents the keys."""
        return {
            "time": format_iso_time(self.time),
            "method": self.method,
            "release": self.release,
            "size": self.size,
            "volumes": sorted({one.name for one in self.volumes}),
            "verdict": self.verdict and self.verdict.describe(),
        }


@dataclass(frozen=True)
class BackupList:
    """The backups of a repository, the oldest first, and its address without credentials.

    :ivar local_to: the id of the machine that has read it, if it is on that one's own disk
    :ivar unreadable: the ids of the snapshots that restic could not read; each may be a backup that is not listed
    """

    backups: tuple[Backup, ...] = ()
    address: str = ""
    local_to: str = ""
    unreadable: tuple[str, ...] = ()

    @property
    def warning(self) -> str:
        """Why backups may be missing from the list, or ""."""
        return describe_unreadable(self.address, self.unreadable) if self.unreadable else ""

    def describe_sharing(self, since: float = 0) -> str:
        """Return a sentence if another cluster has made one of them after a time, else ""."""
        if not (foreign := [backup for backup in self.backups if backup.is_own is False and backup.time > since]):
            return ""
        return (
            f"another cluster, with {foreign[-1].host}, has made a backup in {self.address} at"
            f" {time_text(foreign[-1].time)}: if it still runs, give each cluster a target of its own"
        )


def describe_unreadable(address: str, snapshots: Iterable[str]) -> str:
    """Return a sentence about snapshots that restic cannot read, with what to do."""
    return (
        f"restic cannot read these snapshots in {address}: {', '.join(snapshots)}. If that lasts, repair their files in"
        " its folder snapshots, or remove them"
    )


@dataclass(frozen=True)
class RestoredVolume:
    """A volume that gets the data of a copy.

    :ivar volume: its record from then on
    :ivar source: name and size in the copy, and for a backup where the files are
    :ivar replaces: the id of the machine that has data of this name now, or ""
    :ivar is_global: whether it is of a global service, and so gets no record
    :ivar in_pool: whether it goes into the pool, for the snapshots of a standby
    :ivar is_foreign: whether the data come from elsewhere, so that their owners mean nothing to its services
    :ivar user: then the ``user`` of the services that write to it, if they agree on one
    :ivar needs_files: for a verification, whether the volume is known to have had files when the copy was made
    """

    volume: Volume
    source: SavedVolume
    replaces: str = ""
    is_global: bool = False
    in_pool: bool = False
    is_foreign: bool = False
    user: str = ""
    needs_files: bool = False


@dataclass(frozen=True)
class RestorePlan:
    """Which volumes get their data from which copy: for a restore, for ``volume cp``, or for a clone.

    :ivar origin: BACKUP, STANDBY, LOG, SNAPSHOT, VOLUME or UPLOAD
    :ivar application: whose copy it is
    :ivar time: of the copy; 0 if it is not known, or now
    :ivar settings: for BACKUP, the name of the cluster's file with the repository and its password
    :ivar snapshot: for STANDBY, its name, or "" for the newest; for LOG, that of the one to begin with
    :ivar upload: for UPLOAD, the token under which the machine has the files
    :ivar left: names of lost volumes that the copy lacks, and for which services go on waiting
    :ivar lines: what it does and loses, a sentence each
    :ivar pauses: the services that stop for it; None for all
    :ivar warnings: what a person may have to do after it; ``lines`` has them too
    :ivar saved_release: as in its :class:`Backup`
    :ivar secrets: the names of those that get the values of that backup
    :ivar kept_secrets: and of those that get them as their previous values
    :ivar is_foreign: whether it is a backup of another cluster
    :ivar with_log: for STANDBY, whether its databases also get the commits that were streamed after the snapshot
    :ivar log: for BACKUP, the number of the log at the target that continues it, or 0
    :ivar until: the second until which its databases get the commits of that log; 0 if they get none
    :ivar passwords: by volume, the secrets of a database's password that the data may have another value of
    """

    origin: str = ""
    application: str = ""
    volumes: tuple[RestoredVolume, ...] = ()
    time: float = 0.0
    settings: str = ""
    snapshot: str = ""
    upload: str = ""
    left: tuple[str, ...] = ()
    lines: tuple[str, ...] = ()
    pauses: tuple[str, ...] | None = None
    warnings: tuple[str, ...] = ()
    saved_release: str = ""
    secrets: tuple[str, ...] = ()
    kept_secrets: tuple[str, ...] = ()
    is_foreign: bool = False
    with_log: bool = False
    log: int = 0
    until: int = 0
    passwords: Mapping[str, tuple[str, ...]] = field(default_factory=dict)

    @property
    def machines(self) -> list[str]:
        """The ids of those that get data."""
        return sorted({one.volume.machine for one in self.volumes})

    @property
    def applications(self) -> set[str]:
        """The names of those whose volumes it fills."""
        return {self.application, *(restored.volume.application for restored in self.volumes)}

    @property
    def second(self) -> int:
        """That of its data, also if they were set aside; 0 if it is not known."""
        label = re.search(rf"\.{ASIDE}([0-9]{{8}}T[0-9]{{6}})$", self.volumes[0].source.name)
        try:
            return (
                self.until
                or int(self.time)
                or (calendar.timegm(time.strptime(label[1], "%Y%m%dT%H%M%S")) if label else 0)
            )
        except ValueError:  # a person has named a volume so
            return 0

    def select(self, machine: str) -> RestorePlan:
        """Return the part that concerns the machine with this id."""
        own = tuple(restored for restored in self.volumes if restored.volume.machine == machine)
        plan = RestorePlan(self.origin, self.application, own, self.time, self.settings, self.snapshot, self.upload)
        return replace(plan, with_log=self.with_log, log=self.log, until=self.until)

    @property
    def title(self) -> str:
        """What people call the copy, such as "the backup of 2026-12-20 03:30:00 UTC"."""
        if self.until:
            return f"the backup of {time_text(self.time)} and its log until {time_text(self.until)}"
        if self.origin in (BACKUP, STANDBY):
            return f"the {'backup' if self.origin == BACKUP else 'standby copy'} of {time_text(self.time)}"
        if self.origin == LOG:
            return f"the standby's log until {time_text(self.time)}"
        titles = {SNAPSHOT: "a new snapshot", UPLOAD: "the files of this computer"}
        return titles.get(self.origin) or ", ".join(one.source.name for one in self.volumes)


@dataclass(frozen=True)
class OperationRequest:
    """The body of ``POST /operations``. All after ``dry_run`` is for RESTORE.

    :ivar application: "" for a copy to a ``destination``, whose application the cluster knows
    :ivar token: chosen by the client, so that a request that is sent twice is carried out once
    :ivar origin: BACKUP, STANDBY, LOG, UPLOAD, or VOLUME with a ``source``; "" for the backup, for the standby copy if
        the data are lost and it is newer, or with ``until`` for the log if the application has one
    :ivar source: a name from ``volume ls``
    :ivar until: the second to which the log leads, or the time of the newest backup to take; 0 for any
    :ivar volumes: the only ones to restore; empty for all
    :ivar destination: the one volume that gets the source or the upload
    :ivar machine: the id of the source's machine, or of the one for data whose own is away; "" for any
    :ivar settings: as in :class:`RestorePlan`, for an application that is not deployed
    :ivar log_until: for BACKUP, the second until which its log is added; 0 for none
    """

    application: str
    kind: str
    token: str
    dry_run: bool = False
    origin: str = ""
    source: str = ""
    until: float = 0.0
    volumes: tuple[str, ...] = ()
    destination: str = ""
    machine: str = ""
    settings: str = ""
    log_until: int = 0

    def pin(self, plan: RestorePlan) -> OperationRequest:
        """Return the request that carries out what a dry run has planned, although a newer copy has been made."""
        until = 0 if self.destination else plan.time
        return replace(self, dry_run=False, origin=self.origin or plan.origin, until=until, log_until=plan.until)


@dataclass(frozen=True)
class Operation:
    """Work of the leader on an application's data. The next leader goes on from what this says.

    :ivar progress: what it does now, for people
    :ivar stopped: the units that it has stopped, or is about to, and has to start again
    :ivar stage: "", STAGED or COMMITTED
    :ivar result: what it has done, a sentence each
    :ivar unasked_since: for a verification that nobody has asked for, when the cluster first tried to make it; else 0
    :ivar is_first: whether it is a backup that a release has brought about, before its time
    :ivar is_saving: whether it is a backup that has got its turn, so that later moves wait for its end
    :ivar has_paused: whether it is a backup that has stopped services
    :ivar verdict: of the backup that it has made
    """

    application: str
    kind: str
    token: str
    begun: float
    plan: RestorePlan = RestorePlan()
    progress: str = ""
    stopped: tuple[str, ...] = ()
    stage: str = ""
    ended: float = 0.0
    error: str = ""
    result: tuple[str, ...] = ()
    unasked_since: float = 0.0
    is_first: bool = False
    is_saving: bool = False
    has_paused: bool = False
    verdict: Verdict | None = None


@dataclass(frozen=True)
class Trial:
    """What was observed when a copy was last started as a clone. ``fleetd/leader/verifications.py`` judges it.

    :ivar error: why it has failed
    :ivar place: the id of the standby machine, or the address of the repository
    :ivar ids: of the volumes that were in the copy
    :ivar checked: the services whose checks have passed; release 5.0.0 has noted none
    """

    time: float = 0.0
    error: str = ""
    place: str = ""
    ids: tuple[str, ...] = ()
    checked: tuple[str, ...] = ()


@dataclass(frozen=True)
class Rewind:
    """A restore of a volume: when it took effect, and the volume's ``Protection.rewound`` from then on, or 0."""

    time: float
    to: float = 0.0


@dataclass(frozen=True)
class Protection:
    """What the cluster knows of the copies of an application's data. It lasts as long as the volumes do.

    :ivar application: "" for the volumes that have none
    :ivar since: when the leader first saw that it asks for backups or verifications; 0 while it does not
    :ivar repository: the address of the one that has ``backup``, the newest
    :ivar backup_due: when the backup after that one is due; 0 if it asks for none
    :ivar restored: when a backup was last restored
    :ivar ended: the last operation of each kind
    :ivar verified: by STANDBY and BACKUP
    :ivar warning: what the last backup has found that needs attention
    :ivar revision: of this record in etcd, in answers of the API
    :ivar target: the address of the repository that its release names; "" for none
    :ivar unreadable: why ``repository`` could not be read for the last backup
    :ivar rewound: by the ids of the volumes that have gone back before the end of the newest backup's log, that time
    :ivar rewinds: by the ids of volumes, their restores since the newest backup
    :ivar tried: the digest of the target and the dumps that the last backup has had
    :ivar windows: the times that its logs give, by the ids of their machines, and as BACKUP at the target
    :ivar log: the number of the one that its databases now write for the target; 0 if they write none
    :ivar log_error: why its log does not get to the target
    :ivar passwords: those of its restores, for as long as the databases have not got them
    """

    application: str
    since: float = 0.0
    repository: str = ""
    backup: Backup | None = None
    backup_due: float = 0.0
    restored: float = 0.0
    operation: Operation | None = None
    ended: Mapping[str, Operation] = field(default_factory=dict)
    verified: Mapping[str, Trial] = field(default_factory=dict)
    warning: str = ""
    revision: int = 0
    target: str = ""
    unreadable: str = ""
    rewound: Mapping[str, float] = field(default_factory=dict)
    rewinds: Mapping[str, tuple[Rewind, ...]] = field(default_factory=dict)
    tried: str = ""
    windows: Mapping[str, tuple[RecoveryWindow, ...]] = field(default_factory=dict)
    log: int = 0
    log_error: str = ""
    passwords: Mapping[str, tuple[str, ...]] = field(default_factory=dict)

    @property
    def has_new_target(self) -> bool:
        """Whether a restore would read another repository than that of the newest backup."""
        return self.target not in ("", self.repository)

    def find(self, token: str) -> Operation | None:
        """Return the operation with this token, running or ended."""
        return next((one for one in (self.operation, *self.ended.values()) if one and one.token == token), None)

    def get_error(self, kind: str) -> str:
        """Return why the last operation of a kind has failed, or ""."""
        return self.ended[kind].error if kind in self.ended else ""

    def get_repository_in_use(self, volumes: Iterable[Volume]) -> str:
        """Return ``repository`` if it has to exist, as it has a backup of one of these volumes; else ""."""
        return self.repository if self.backup and any(map(self.backup.has, volumes)) else ""


def without_credentials(text: str) -> str:
    """Return a text without the users and passwords in its URLs."""
    return re.sub(r"(?<=://)\S*@", "", text)
