# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""What the cluster knows of data: one record for each volume, or writable folder, on each machine.

A name that begins with "/" is a folder of a machine; any other is a volume of docker or podman. ``docs/volumes.md``
describes what users see.
"""

from __future__ import annotations

import re
import time
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import field, replace
from enum import StrEnum
from typing import NamedTuple

from ..common.lazy_dataclass import dataclass
from ..common.unit.records import CANNOT
from .recovery_windows import RecoveryWindow
from .verdict import Verdict

#: What the engines allow for a volume, or an absolute path without control characters.
VOLUME_NAME = re.compile(r"[A-Za-z0-9][A-Za-z0-9_.-]{0,254}|(/[^/\x00-\x1f]+)+")
#: Bytes a second for the estimate of a move's pause: a slow disk, and a link of one gigabit.
_SLOW_COPY = 50e6
#: The two kinds of copies that protect data.
STANDBY, BACKUP = "standby", "backup"
#: Seconds after which the leader tries a standby copy again.
STANDBY_RETRY = 15.0
#: The beginning of a token in ``Volume.leftovers`` for data that are kept, under their name and that token.
ASIDE = "aside-"
#: The beginnings of the labels of kept snapshots: from before a migration, and of a volume that was emptied, or again.
BEFORE, FULL, FULL_AGAIN = "before-", "full-", "refilled-"
#: The beginning of a token there for the source of a move, which keeps its old copy for so many seconds.
OLD, OLD_COPY_SECONDS = "old-", 86400
#: Where a machine has the volumes with snapshots, and the unit that mounts a file there if no disk is.
POOL_FOLDER, POOL_UNIT = "/var/lib/flotilla/pool", "flotilla-pool.service"
#: The file beside a volume's data by which a machine knows that the cluster has a record of it.
MARKER = "flotilla.json"
#: Has a file for each volume of a machine that has got files of a project, and of which the cluster has no record.
UNRECORDED = "/var/lib/flotilla/volumes/unrecorded"
#: The label of a volume with the application that it was made for. It lasts as long as the volume, which a record
#: does not: one that has stayed empty has none, nor has that of a global service. No description can set it.
OWNER_LABEL = "flotilla.application"
#: What a row of ``volume ls`` is, unless it is STANDBY: data with a record, of a global service, or of nobody known.
RECORDED, GLOBAL, UNMANAGED = "volume", "global", "unmanaged"
#: In ``StoredSnapshot.ids``, for data that the volume of that name no longer continues.
ORPHANED = "orphaned"
#: ``StoredSnapshot.obstacle`` until the machine has answered the first check.
UNCHECKED = "has not been checked yet"


class MoveKind(StrEnum):
    """Why volumes move."""

    REQUESTED = "requested"
    DRAIN = "drain"
    """If it fails, the units run on where they are, and the drain fails."""
    SWITCHOVER = "switchover"
    """To the standby, before a planned reboot."""
    SHUTDOWN = "shutdown"
    """To the standby, with a last copy from a machine that is shutting down."""
    POOL = "pool"
    """Within their machine, into the file system with snapshots."""
    FAULT = "fault"
    """To the standby, with a last copy from a machine that has a fault."""
    FAULT_FAILOVER = "fault-failover"
    """To the standby copy as it is: their machine is present, and has a fault that allows no last copy."""
    FAILOVER = "failover"
    """To the standby copy as it is, as their machine is gone. It ends if that machine returns in time."""

    @property
    def uses_standby_copy(self) -> bool:
        """Whether nothing is copied from the volumes' machine, so that their last changes are lost."""
        return self in (MoveKind.FAULT_FAILOVER, MoveKind.FAILOVER)


class MovePhase(StrEnum):
    """How far a move has got. When it ends, the record has no move, and is that of the target or of the source."""

    PREPARING = "preparing"
    """The units keep their place while the first copies are made, or while a failover awaits the fence."""
    STOPPED = "stopped"
    """The units have to stop, and none may start."""


@dataclass(frozen=True)
class MoveState:
    """A move that is under way. All volumes that move together have the same.

    :ivar target: the id of the machine that they are moving to
    :ivar token: names the move, also on the machines' disks
    """

    kind: MoveKind
    phase: MovePhase
    target: str
    token: str

    @classmethod
    def begin(cls, kind: MoveKind, target: str, token: str) -> MoveState:
        """Return a move in the first phase of its kind."""
        is_prepared = kind in (MoveKind.REQUESTED, MoveKind.DRAIN, MoveKind.SWITCHOVER, MoveKind.FAILOVER)
        return cls(kind, MovePhase.PREPARING if is_prepared else MovePhase.STOPPED, target, token)


@dataclass(frozen=True)
class Volume:
    """The record of data on one machine.

    :ivar application: that has made it; "" for units of no application, and for external volumes
    :ivar generation: grows by one whenever the data change machines, so that an older copy is known as such
    :ivar used: whether the machine has confirmed that it exists; from then on nothing starts without it
    :ivar size: bytes on the disk when it was last measured
    :ivar previous: ids of the machines that it was on before
    :ivar move: the one that is under way
    :ivar error: why its last move failed
    :ivar fails_drain: whether a drain had begun that move, so that the units run on and the drain fails
    :ivar leftovers: ids of the machines that may still have a copy from a move, each with that move's token
    :ivar loss: what its last failover has lost, for a day
    :ivar loss_time: when that was, in seconds since the epoch
    :ivar kept_until: when a copy from before a move, a migration or a loss goes, in seconds since the epoch; else 0
    :ivar id: stays the same through moves and restores, and differs from that of any other volume of this name
    :ivar missing: whether its machine has reported that it lacks these data
    :ivar copy_of: for data that were set aside, and for an old copy, the volume that they were
    :ivar label: what such a copy shares with the others of the same moment, such as ``aside-TIME``
    :ivar restored: the title of the copy that it was last restored from, or ""
    :ivar undone: the migrations that these data lack as they went back in time, each with its unit's revision then
    :ivar recovered: whether the record was made again from its machine's note, so that the data may be newer than
        what etcd knows of their application
    :ivar disposable: whether a verification has made it for its clone
    :ivar newer_than: for data without an id, the time of the last backup of earlier data of their name; else 0
    """

    name: str
    machine: str
    application: str = ""
    generation: int = 1
    used: bool = False
    size: int = 0
    previous: tuple[str, ...] = ()
    move: MoveState | None = None
    error: str = ""
    leftovers: Mapping[str, str] = field(default_factory=dict)
    loss: str = ""
    loss_time: int = 0
    fails_drain: bool = False
    kept_until: int = 0
    id: str = ""
    missing: bool = False
    copy_of: str = ""
    label: str = ""
    restored: str = ""
    undone: Mapping[str, int] = field(default_factory=dict)
    recovered: bool = False
    disposable: bool = False
    newer_than: float = 0.0

    @property
    def key(self) -> tuple[str, str]:
        return self.machine, self.name

    @property
    def is_stopped(self) -> bool:
        """Whether a move keeps its units from running."""
        return self.move is not None and self.move.phase is MovePhase.STOPPED

    def is_in_move(self, token: str) -> bool:
        return self.move is not None and self.move.token == token

    @property
    def identity(self) -> Volume:
        """The part of the record that its machine keeps beside the data, and from which it can be made again."""
        lasting = (
            "application",
            "generation",
            "previous",
            "kept_until",
            "id",
            "copy_of",
            "label",
            "restored",
            "disposable",
        )
        return Volume(self.name, self.machine, used=True, **{name: getattr(self, name) for name in lasting})


@dataclass(frozen=True)
class Marker:
    """What a machine has noted beside data.

    :ivar generation: as in the cluster's record
    :ivar token: of the move or copy that they are part of
    :ivar complete: false until a copy that takes their place is on the disk, and in a folder that has moved away
    :ivar mount_point: of the file system that a folder was on
    :ivar record: its :attr:`Volume.identity`; None while the cluster has not confirmed that these data count
    """

    generation: int
    token: str = ""
    complete: bool = True
    mount_point: str = ""
    record: Volume | None = None


@dataclass(frozen=True)
class StoredSnapshot:
    """The newest snapshot of an application's volumes that a machine has. On any but ``source`` it is a standby copy.

    :ivar name: begins with a number that grows; "" until the first one has arrived
    :ivar time: when it was asked for, in seconds since the epoch
    :ivar source: the id of the machine on which it was made
    :ivar generations: of the volumes in it, by name
    :ivar late: whether they have been in use for much longer than their interval since, so that no failover is made
    :ivar error: on the volumes' machine, why the last copy has failed
    :ivar ids: of the volumes in it, by name
    :ivar release: the token of the release that was up when it was made; "" while one was being deployed
    :ivar migrations: those that had run by then: the hash of each unit, by its name
    :ivar obstacle: why the machine has said that it could not take a failover
    :ivar warning: what else the last check has found, for a notice
    :ivar files: how many each volume has in it, by name; they are counted up to a thousand
    :ivar emptied: when each volume has last lost most of its files, if it ever has, in seconds since the epoch
    :ivar log: the number of the commit log that continues it on the standby machine; 0 if none does
    :ivar unsaved: by name, the volumes whose database had newer data in memory, each with a sentence and the fix
    """

    application: str
    machine: str
    name: str = ""
    time: float = 0.0
    source: str = ""
    generations: Mapping[str, int] = field(default_factory=dict)
    late: bool = False
    error: str = ""
    ids: Mapping[str, str] = field(default_factory=dict)
    release: str = ""
    migrations: Mapping[str, str] = field(default_factory=dict)
    obstacle: str = ""
    warning: str = ""
    files: Mapping[str, int] = field(default_factory=dict)
    emptied: Mapping[str, float] = field(default_factory=dict)
    log: int = 0
    unsaved: Mapping[str, str] = field(default_factory=dict)

    @property
    def key(self) -> tuple[str, str]:
        return self.machine, self.application

    @property
    def has_failed_check(self) -> bool:
        return self.obstacle not in ("", UNCHECKED)

    @property
    def is_copy(self) -> bool:
        """Whether it is a standby copy: it has arrived from another machine."""
        return bool(self.name) and self.machine != self.source

    def is_of(self, group: Sequence[Volume]) -> bool:
        """Whether it was made of just these volumes, since they have come to their machine."""
        return len(self.generations) == len(group) and not self.lacks(group)

    def without(self, name: str) -> StoredSnapshot:
        """Return the record once a volume has been removed."""
        return replace(self, generations={key: one for key, one in self.generations.items() if key != name})

    def lacks(self, group: Sequence[Volume]) -> list[Volume]:
        """Return those of these volumes that are not in it as they are now. Releases add and remove some."""
        return [
            one
            for one in group
            if (self.source, self.generations.get(one.name)) != (one.machine, one.generation)
            or self.ids.get(one.name, "") not in ("", one.id)
        ]

    def orphan(self, names: Iterable[str]) -> StoredSnapshot:
        """Return the record once these volumes go on with other data, so that this may be the last copy of theirs."""
        return replace(self, ids={**self.ids, **dict.fromkeys(names, ORPHANED)})

    def list_orphans(self, volumes: Iterable[Volume]) -> list[str]:
        """Return the names of the volumes in a standby copy that none of these records continues."""
        ids = {"", *(one.id for one in volumes if not self.is_ahead_of(one))}
        return sorted(name for name in self.generations if self.is_copy and self.ids.get(name, "") not in ids)

    def is_ahead_of(self, volume: Volume) -> bool:
        """Whether it has a volume from after a move of which the record does not know, as etcd has gone back."""
        is_same = bool(volume.id) and self.ids.get(volume.name) == volume.id
        return is_same and self.generations.get(volume.name, 0) + (self.source != volume.machine) > volume.generation

    def can_replace(self, group: Sequence[Volume]) -> bool:
        """Whether it has all of these volumes that have had data."""
        lacking = self.lacks(group)
        return len(lacking) < len(group) and not any(one.used for one in lacking)


@dataclass(frozen=True)
class StandbyStatus:
    """The standby copy of a volume. ``host`` is "" and ``time`` 0 while there is none.

    :ivar verdict: whether a failover would work now; empty if its application asks for no standby
    :ivar error: why no new copy is made. The one that is there may still do
    :ivar warning: what makes it worth less, such as a standby in the same zone
    :ivar is_pending: whether a copy, a check or a move is due, for which a client may wait
    :ivar lossless: the volumes of which a failover would lose no acknowledged commit
    :ivar unsaved: those whose data in the copy are older than ``time``
    """

    host: str = ""
    time: float = 0.0
    verdict: Verdict = field(default_factory=Verdict)
    error: str = ""
    warning: str = ""
    is_pending: bool = False
    lossless: tuple[str, ...] = ()
    unsaved: tuple[str, ...] = ()


@dataclass(frozen=True)
class VolumeStatus:
    """Data on a machine, with what the rest of the cluster says of them.

    :ivar host: the name of its machine
    :ivar present: whether that machine is there
    :ivar units: that use it and are to run, or to stay loaded
    :ivar backup: when its newest backup was made, in seconds since the epoch; 0 without one that could be restored
        after the loss of its machine
    :ivar standby: None if it has no standby copy, and its application asks for none
    :ivar may_be_left: whether its units go on without its machine by themselves, with no data
    :ivar kind: RECORDED, GLOBAL, UNMANAGED or STANDBY
    :ivar backup_error: what is wrong with its backups
    :ivar verified: by STANDBY and BACKUP, of those that the cluster has tried to start as a clone. One that is unknown
        and has a time has started, with no check of its data
    :ivar at_risk: what would be lost with its machine, in a few words
    :ivar problems: what is wrong with it or its copies, a sentence each
    :ivar awaits_backup: whether its move begins only when a backup has ended
    :ivar windows: the times to which its database can go back, the earliest first
    """

    volume: Volume
    host: str = ""
    present: bool = True
    units: tuple[str, ...] = ()
    backup: float = 0.0
    standby: StandbyStatus | None = None
    may_be_left: bool = False
    kind: str = RECORDED
    backup_error: str = ""
    verified: Mapping[str, Verdict] = field(default_factory=dict)
    at_risk: str = ""
    problems: tuple[str, ...] = ()
    awaits_backup: bool = False
    windows: tuple[RecoveryWindow, ...] = ()

    @property
    def is_lost(self) -> bool:
        """Whether its machine is away, or lacks the data."""
        return not self.present or self.volume.missing

    @property
    def is_awaited(self) -> bool:
        """Whether it is lost, and services wait for it."""
        return self.kind == RECORDED and self.is_lost and bool(self.units) and not self.may_be_left


@dataclass(frozen=True)
class VolumeList:
    """``failures`` has a sentence for each machine that was asked what it has, and did not say."""

    volumes: tuple[VolumeStatus, ...] = ()
    failures: tuple[str, ...] = ()


@dataclass(frozen=True)
class MoveRequest:
    """Asks to move a volume, with all that have to stay beside it. ``target`` is a machine's id, or "" for any."""

    name: str
    machine: str
    target: str = ""
    dry_run: bool = False


@dataclass(frozen=True)
class MovePlan:
    """The volumes that move together, and the units that stop for it; ``host`` is the name of the target."""

    volumes: tuple[Volume, ...] = ()
    units: tuple[str, ...] = ()
    target: str = ""
    host: str = ""
    by_snapshots: bool = False
    awaits_backup: bool = False

    @property
    def longest_pause(self) -> int:
        """Seconds that the last copy takes if all files have changed since the first one."""
        return 2 + int(sum(one.size for one in self.volumes) / _SLOW_COPY)


def old_copy_name(name: str, token: str) -> str:
    """Return the name of the copy of a volume that the move with this token leaves on its source.

    It does not begin with the volume's name, which podman would take for an abbreviation of it.
    """
    return f"{OLD}{token[:8]}.{name}"[:255]


def format_aside_label(seconds: float) -> str:
    """Return the label of data that are set aside at a time since the epoch. They are called ``VOLUME.LABEL``."""
    return ASIDE + time.strftime("%Y%m%dT%H%M%S", time.gmtime(seconds))


def advise_on_loss(name: str, application: str = "") -> str:
    """Return what a user can do about a volume whose data are missing."""
    return (
        f"bring the data back with 'flotilla{f' -p {application}' * bool(application)} restore' or 'flotilla volume cp"
        f" FOLDER {name}:', or begin without them: 'flotilla volume rm {name}'"
    )


def is_old_copy(name: str) -> bool:
    """Whether a name is that of a copy which goes by itself: of :func:`old_copy_name`, or with a kept one's label."""
    kept = rf"\.({BEFORE}\d+-[0-9a-f]{{4}}|({FULL}|{FULL_AGAIN})\d{{8}}T\d{{6}})$"
    return bool(re.search(rf"^{OLD}[0-9a-f]{{8}}\.|{kept}", name))


def is_folder(name: str) -> bool:
    return name.startswith("/")


def is_bind(options: Iterable[str]) -> bool:
    """Whether a volume with these options of the driver ``local``, as ``KEY=VALUE``, is a folder of the machine."""
    return any(one.startswith("o=") and {"bind", "rbind"}.intersection(one[2:].split(",")) for one in options)


def covers(outer: str, inner: str) -> bool:
    """Whether the data of the second name are part of those of the first."""
    return outer == inner or (is_folder(outer) and inner.startswith(f"{outer}/"))


def overlaps(one: str, other: str) -> bool:
    return covers(one, other) or covers(other, one)


def outermost(names: Iterable[str]) -> tuple[str, ...]:
    """Return the names, sorted, without folders that lie in another one."""
    unique = set(names)
    return tuple(sorted(one for one in unique if not any(covers(other, one) for other in unique - {one})))


class Home(NamedTuple):
    """Where a unit's data are.

    :ivar machine: "" if none of them has a record yet, or if there is an ``error``
    :ivar volumes: their records on that machine
    :ivar error: why no machine is right; it begins with "cannot"
    """

    machine: str = ""
    volumes: tuple[Volume, ...] = ()
    error: str = ""


class VolumeIndex:
    """Finds records by the names that units use."""

    def __init__(self, volumes: Iterable[Volume]) -> None:
        self._by_name: dict[str, list[Volume]] = {}
        for volume in sorted(volumes, key=lambda one: one.key):
            self._by_name.setdefault(volume.name, []).append(volume)
        self._folders = [name for name in self._by_name if is_folder(name)]

    def named(self, name: str) -> list[Volume]:
        """Return the records of a name on all machines; for a folder also those above and below it."""
        names = [other for other in self._folders if overlaps(name, other)] if is_folder(name) else [name]
        return [volume for one in names for volume in self._by_name.get(one, ())]

    def _meant(self, name: str, own: str, pinned: str, application: str, own_only: bool) -> list[Volume]:
        found = self.named(name)
        had = [one for one in found if one.machine == own] or [one for one in found if own in one.previous]
        if had or own_only:
            return had
        if pinned:
            return [one for one in found if one.machine.startswith(pinned)]
        return [one for one in found if one.application == application] or found

    def locate(
        self, names: Sequence[str], own: str = "", pinned: str = "", application: str = "", own_only: bool = False
    ) -> Home:
        """Return where a unit with these volumes has to run.

        A name may stand for different data on several machines. A unit means those that it has had; else those on
        the machine that it asks for; else those of its application.

        :param own: the id of the machine that it has run on last, or ""
        :param pinned: the id of the machine that it asks for, or the beginning of that id, or ""
        :param own_only: whether it shares nothing with units on other machines, as one of several replicas
        """
        found = [some for name in names if (some := self._meant(name, own, pinned, application, own_only))]
        if not found:
            return Home()
        machines = set.intersection(*({one.machine for one in some} for some in found))
        if len(machines) != 1:
            return Home(error=_ambiguous(found[0][0].name, machines) if machines else _apart(found))
        (machine,) = machines
        volumes = tuple({one.key: one for some in found for one in some if one.machine == machine}.values())
        if not machine.startswith(pinned):
            return Home(
                error=f"{CANNOT}run on machine {pinned}, as {volumes[0].name} is on machine {machine}: first move it"
                f" there with 'flotilla volume move {volumes[0].name}', and ask for no machine until then"
            )
        return Home(machine, volumes)


def _ambiguous(name: str, machines: Iterable[str]) -> str:
    return (
        f"{CANNOT}tell which {name} it means, that on machine {' or '.join(sorted(machines))}: choose the machine"
        " (MachineID=, constraints.machine_id); the data on the others stay where they are"
    )


def _apart(found: Sequence[Sequence[Volume]]) -> str:
    first = found[0][0]
    other = next(some[0] for some in found if all(one.machine != first.machine for one in some))
    return (
        f"{CANNOT}have both {first.name}, which is on machine {first.machine}, and {other.name}, which is on machine"
        f" {other.machine}: bring them together with 'flotilla volume move'"
    )


def size_text(number: int) -> str:
    """Return a size for people, such as 512 MiB or 1.5 GiB."""
    size = float(number)
    for unit in ("B", "KiB", "MiB", "GiB"):
        if size < 1024:
            return f"{size:.4g} {unit}"
        size /= 1024
    return f"{size:.4g} TiB"
