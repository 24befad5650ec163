# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The calls about single volumes, their moves, and the snapshots of an application. Each may be repeated.

A volume's name may be that of a folder. A call about several ends at the first that fails. ``peer`` is the other
machine's address in the cluster's network, and a ``final`` copy is the last one, made while nothing uses the volumes.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import field
from types import MappingProxyType
from typing import Any

from ..common.lazy_dataclass import dataclass
from ..common.unit.faults import ENGINE
from .machine_requests import COPY_SECONDS, LOOK_SECONDS, SLOW_SECONDS, Call
from .recovery_windows import RecoveryWindow
from .volumes import Marker, StoredSnapshot, Volume

_NOTHING: Mapping[str, Any] = MappingProxyType({})


@dataclass(frozen=True)
class VolumeReport:
    """What a machine has under a volume's name.

    :ivar writers: names of the running containers that have mounted it writable
    """

    exists: bool = False
    empty: bool = True
    size: int = 0
    writers: tuple[str, ...] = ()


@dataclass(frozen=True)
class InspectVolume(Call[VolumeReport]):
    """Say what is there."""

    name = "inspect-volume"
    seconds = LOOK_SECONDS
    empty = VolumeReport()

    volume: str


@dataclass(frozen=True)
class MarkVolumes(Call[Mapping[str, VolumeReport]]):
    """Write a marker beside each of these volumes that exists, and say what is there, without its writers."""

    name = "mark-volumes"
    seconds = LOOK_SECONDS
    empty = _NOTHING

    markers: Mapping[str, Marker]


@dataclass(frozen=True)
class CheckVolumes(Call[None]):
    """Fail unless the data are there, and not older than their records; note those records beside them.

    :ivar records: each as its :attr:`~.volumes.Volume.identity`
    :ivar unit: that must not start without them from now on
    """

    name = "check-volumes"
    seconds = LOOK_SECONDS

    records: tuple[Volume, ...]
    unit: str = ""


@dataclass(frozen=True)
class RunCommand(Call[bool]):
    """Run a command in a shell in a unit's container, and return whether it has one. ``command`` is a JSON string."""

    name = "run-command"
    seconds = SLOW_SECONDS
    empty = False

    unit: str
    command: str


@dataclass(frozen=True)
class ServedVolume:
    """A volume that the source of a move serves at a port.

    :ivar size: in bytes; 0 for the final copy
    :ivar since: when, by the source's clock, this copy began, in seconds since the epoch; 0 for the final one
    """

    name: str
    port: int
    size: int = 0
    since: int = 0


@dataclass(frozen=True)
class ServeVolumes(Call[tuple[ServedVolume, ...]]):
    """Let the target of a move read those of these volumes that exist. For the final copy nothing may write to them.

    :ivar generations: of their records, by name; 0 for one that nothing has used yet
    """

    name = "serve-volumes"
    seconds = SLOW_SECONDS
    empty = ()

    generations: Mapping[str, int]
    token: str
    peer: str
    password: str = field(repr=False)
    final: bool = False


@dataclass(frozen=True)
class ReceiveVolumes(Call[None]):
    """Copy what the source of a move serves. The final copies become the volumes, with these ``generations``.

    :ivar old_copies: those of earlier moves that the machine may remove to make room, the oldest first
    :ivar pooled: the application of each volume that goes into the pool if it can, for the snapshots of backups
    """

    name = "receive-volumes"
    seconds = COPY_SECONDS

    served: tuple[ServedVolume, ...]
    generations: Mapping[str, int]
    token: str
    peer: str
    password: str = field(repr=False)
    final: bool = False
    old_copies: tuple[str, ...] = ()
    pooled: Mapping[str, str] = field(default_factory=dict)


@dataclass(frozen=True)
class CopyVolumes(Call[Mapping[str, int]]):
    """Make volumes of copies of what the machine has, and return their sizes by name.

    :ivar sources: for each new volume the volume, folder or file to copy, to which nothing may write
    """

    name = "copy-volumes"
    seconds = COPY_SECONDS
    empty = _NOTHING

    sources: Mapping[str, str]
    generation: int = 1
    token: str = ""


@dataclass(frozen=True)
class DiscardMove(Call[Mapping[str, int]]):
    """End a volume's move on this machine, and remove what it has left. Returns the size of what is kept, by name.

    :ivar generation: that of the record on another machine; with it, the volume itself goes if it has the token
    :ivar keep_as: the name under which that volume is kept instead, if there is room
    """

    name = "discard-move"
    seconds = SLOW_SECONDS
    empty = _NOTHING

    volume: str
    token: str
    generation: int = 0
    keep_as: str = ""


@dataclass(frozen=True)
class KeepAside(Call[Mapping[str, int]]):
    """Rename a volume that has failed over to ``VOLUME.LABEL``. Returns the size of what is kept, by name.

    :ivar generation: that of the record on the other machine; newer data stay, as etcd has gone back in time then
    """

    name = "keep-aside"
    seconds = SLOW_SECONDS
    empty = _NOTHING

    volume: str
    generation: int
    label: str
    application: str = ""


@dataclass(frozen=True)
class EnterPool(Call[bool]):
    """Copy an application's volumes into its subvolume, and return whether all are there: after the final copy.

    :ivar generations: of their records, by name; 0 for one that nothing has used yet
    """

    name = "enter-pool"
    seconds = COPY_SECONDS
    empty = False

    application: str
    generations: Mapping[str, int]
    final: bool = False

    @property
    def blocking_faults(self) -> tuple[str, ...]:
        # each standby copy may begin with this call, and those go on without the engine
        return (ENGINE,) if self.final else ()


@dataclass(frozen=True)
class DirectPeer:
    """The other machine of a copy while a tunnel has failed: its own address, and its fleetd's certificate."""

    address: str
    certificate: str


@dataclass(frozen=True)
class SendSnapshot(Call[Mapping[str, int]]):
    """Make a snapshot of an application's volumes, and send what the other machine lacks of it.

    Returns :attr:`~.volumes.StoredSnapshot.files`.

    :ivar content: what the cluster knows of it, with its name and application; both machines keep that beside it
    :ivar generations: as for :class:`EnterPool`
    :ivar keep: names of older snapshots that have to stay
    :ivar token: of the move for which this is the final copy, or ""
    """

    name = "send-snapshot"
    seconds = COPY_SECONDS
    blocking_faults = ()
    empty = _NOTHING

    content: StoredSnapshot
    generations: Mapping[str, int]
    peer: str
    port: int
    password: str = field(repr=False)
    keep: tuple[str, ...] = ()
    token: str = ""
    direct: DirectPeer | None = None

    @property
    def final(self) -> bool:
        return bool(self.token)


@dataclass(frozen=True)
class ReceiveSnapshot(Call[None]):
    """Take the snapshot of a :class:`SendSnapshot`, and have it on the disk. What arrives in part is removed."""

    name = "receive-snapshot"
    seconds = COPY_SECONDS

    content: StoredSnapshot
    peer: str
    port: int
    password: str = field(repr=False)
    keep: tuple[str, ...] = ()
    final: bool = False
    direct: DirectPeer | None = None


@dataclass(frozen=True)
class PromoteSnapshot(Call[None]):
    """Make volumes of a snapshot, for the move with this token. Volumes that have their names are set aside.

    :ivar generations: that they get, by name
    :ivar ids: of their records, by name
    :ivar lossless: the volumes for which it fails without the whole log that continues the snapshot
    """

    name = "promote"
    seconds = SLOW_SECONDS

    application: str
    token: str
    generations: Mapping[str, int]
    ids: Mapping[str, str] = field(default_factory=dict)
    snapshot: str = ""
    lossless: tuple[str, ...] = ()


@dataclass(frozen=True)
class DropSnapshots(Call[None]):
    """Remove all snapshots and logs of an application, and copies that never became volumes.

    :ivar keeps_windows: whether the logs stay, with the bases from which they give earlier times
    """

    name = "drop-snapshots"
    seconds = SLOW_SECONDS

    application: str
    keeps_windows: bool = False


@dataclass(frozen=True)
class WindowReport:
    """The times that an application's logs on a machine give, the earliest first.

    :ivar base: the snapshot from which a log leads to the second that was asked for, if one does
    :ivar volumes: the names of the volumes that this log is of
    """

    windows: tuple[RecoveryWindow, ...] = ()
    base: StoredSnapshot | None = None
    volumes: tuple[str, ...] = ()


@dataclass(frozen=True)
class SurveyWindows(Call[WindowReport]):
    """Report an application's recovery windows, after removing what is too old or beyond the budget.

    :ivar ids: of its volumes
    :ivar synchronous: the number of the log that has every acknowledged commit from before ``now``; 0 if none has
    :ivar second: for which to find the base; 0 for none
    """

    name = "survey-windows"
    seconds = SLOW_SECONDS
    empty = WindowReport()
    blocking_faults = ()

    application: str
    ids: tuple[str, ...]
    synchronous: int
    now: float
    second: int = 0


@dataclass(frozen=True)
class MeasureRoom(Call[int]):
    """Say how many bytes the pool can take; less than 0 if the reserve of the machine's own services is in use."""

    name = "measure-room"
    seconds = LOOK_SECONDS
    empty = 0


@dataclass(frozen=True)
class PrepareFreeze(Call[Mapping[str, bool]]):
    """Copy those of a backup's volumes that no snapshot has, while they are in use.

    Returns for each one that has got a copy whether that is in the pool, where it is going to replace the volume.

    :ivar volumes: none to remove what a backup has left
    :ivar written: names of the volumes whose writers can be paused; others are not copied
    :ivar may_enter: names of those that may enter the pool
    """

    name = "prepare-freeze"
    seconds = COPY_SECONDS
    empty = _NOTHING

    application: str
    volumes: tuple[Volume, ...]
    written: tuple[str, ...] = ()
    may_enter: tuple[str, ...] = ()


@dataclass(frozen=True)
class FreezeVolumes(Call[tuple[str, ...]]):
    """Take a backup's snapshot, and complete the copies, to whose volumes nothing writes now.

    Returns the names of the volumes that have neither.

    :ivar prepared: the result of :class:`PrepareFreeze`
    """

    name = "freeze-volumes"
    seconds = COPY_SECONDS
    empty = ()

    application: str
    token: str
    volumes: tuple[Volume, ...]
    prepared: Mapping[str, bool] = field(default_factory=dict)
