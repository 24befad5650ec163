# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""The calls to a machine about all of its data, standby copies, backups and restores.

``settings`` is always the name of the cluster's file with a repository's address and password.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import field
from types import MappingProxyType
from typing import Any

from ..common.lazy_dataclass import dataclass
from ..common.unit.claim import Claim
from .commit_logs import Server, Survey
from .log_archive import ArchiveReport, LogPiece
from .machine_requests import COPY_SECONDS, LOOK_SECONDS, QUICK_SECONDS, SLOW_SECONDS, Call
from .protection import Backup, BackupList, RestorePlan
from .recovery_windows import RecoveryWindow
from .volumes import Marker, StoredSnapshot, Volume

#: The value of ``dump`` for which the machine knows folder and command.
POSTGRES = "postgres"
_NOTHING: Mapping[str, Any] = MappingProxyType({})


@dataclass(frozen=True)
class FoundVolume:
    """A volume or folder that a machine has.

    :ivar size: in bytes, and 0 if it was not measured
    :ivar application: that it was made for, if it says so
    """

    name: str
    marker: Marker | None = None
    is_empty: bool = False
    size: int = 0
    application: str = ""


@dataclass(frozen=True)
class AwaitedLog:
    """A log for which a database's commits wait."""

    application: str
    number: int


@dataclass(frozen=True)
class Inventory:
    """All data of a machine. Its snapshots are the whole ones, the oldest first.

    :ivar awaited: by the names of volumes
    """

    volumes: tuple[FoundVolume, ...] = ()
    snapshots: tuple[StoredSnapshot, ...] = ()
    awaited: Mapping[str, AwaitedLog] = field(default_factory=dict)


@dataclass(frozen=True)
class ListData(Call[Inventory]):
    """List all named volumes, the folders with a marker, those of ``folders`` that exist, and the snapshots."""

    name = "list-data"
    seconds = LOOK_SECONDS
    empty = Inventory()
    folders: tuple[str, ...] = ()
    measure: bool = False


@dataclass(frozen=True)
class StandbyNeeds:
    """What a machine must have, and have free, to run an application's services with data.

    :ivar snapshot: the name of its copy; "" for a machine that has none yet
    :ivar paths: devices, files and folders of the machine
    :ivar other_images: of services that may come there too, and for which a failover does not wait
    """

    application: str
    snapshot: str = ""
    volumes: tuple[str, ...] = ()
    images: tuple[str, ...] = ()
    paths: tuple[str, ...] = ()
    containers: tuple[str, ...] = ()
    ports: tuple[Claim, ...] = ()
    other_images: tuple[str, ...] = ()


@dataclass(frozen=True)
class StandbyReport:
    """What a machine lacks of :class:`StandbyNeeds`. ``obstacle`` follows its name, and is "" if only images lack."""

    has_copy: bool = True
    missing_images: tuple[str, ...] = ()
    obstacle: str = ""
    missing_other_images: tuple[str, ...] = ()


@dataclass(frozen=True)
class CheckStandbys(Call[Mapping[str, StandbyReport]]):
    """Report, by application, whether the machine could take a failover now."""

    name = "check-standbys"
    seconds = 25
    empty = _NOTHING
    needs: tuple[StandbyNeeds, ...]


@dataclass(frozen=True)
class HashSnapshot(Call[Mapping[str, str]]):
    """Return a hash of the files of each volume in a snapshot; nothing if the machine lacks that snapshot."""

    name = "hash-snapshot"
    seconds = COPY_SECONDS
    empty = _NOTHING
    application: str
    snapshot: str


@dataclass(frozen=True)
class FindOlderFiles(Call[tuple[str, ...]]):
    """Return those of these volumes that have a file from before a time, which a copy of then must have too."""

    name = "find-older-files"
    seconds = SLOW_SECONDS
    empty = ()
    volumes: tuple[str, ...]
    before: float


@dataclass(frozen=True)
class MemoryReport:
    """The bytes that new programs could take on a machine, and those that containers use there, by their units."""

    available: int = 0
    used: Mapping[str, int] = field(default_factory=dict)


@dataclass(frozen=True)
class MeasureMemory(Call[MemoryReport]):
    """Report the machine's free memory, and what the containers of these units use."""

    name = "measure-memory"
    seconds = LOOK_SECONDS
    empty = MemoryReport()
    units: tuple[str, ...]


@dataclass(frozen=True)
class _UsesRepository:
    settings: str

    @property
    def files(self) -> tuple[str, ...]:
        return (self.settings,)


@dataclass(frozen=True)
class ListBackups(_UsesRepository, Call[BackupList]):
    """List the backups of a repository.

    :ivar prepare: whether to create it if it is missing, and to try a write
    :ivar known: the address of a repository that has had backups, and is never created anew
    """

    name = "list-backups"
    seconds = SLOW_SECONDS
    empty = BackupList()
    prepare: bool = False
    known: str = ""


@dataclass(frozen=True)
class Dump:
    """A command in a unit's container that prints a tar archive, which replaces its files in a folder.

    :ivar folder: in the container; "" if ``command`` is POSTGRES
    :ivar mounts: by the container's folders, the volume there and the subfolder of it
    """

    unit: str
    command: str
    folder: str = ""
    mounts: Mapping[str, tuple[str, ...]] = field(default_factory=dict)


@dataclass(frozen=True)
class SaveVolumes(_UsesRepository, Call[Backup]):
    """Save this machine's part of a backup, and return that part.

    :ivar token: of the operation
    :ivar method: unless it is LIVE, ``FreezeVolumes`` has gone before
    """

    name = "save-volumes"
    seconds = COPY_SECONDS
    empty = Backup(0)
    application: str
    token: str
    method: str
    volumes: tuple[Volume, ...]
    dumps: tuple[Dump, ...] = ()


@dataclass(frozen=True)
class SaveRelease(_UsesRepository, Call[str]):
    """Save the release with this number and its secrets as a part of a backup, and return the id of that snapshot."""

    name = "save-release"
    seconds = SLOW_SECONDS
    empty = ""
    application: str
    token: str
    number: int


@dataclass(frozen=True)
class ReadSecrets(_UsesRepository, Call[str]):
    """Return the secrets in such a snapshot, encrypted with the cluster's key."""

    name = "read-secrets"
    seconds = SLOW_SECONDS
    empty = ""
    application: str
    snapshot: str

    @property
    def file_name(self) -> str:
        """The name under which they are encrypted. No file of the cluster can have it."""
        return f"{self.application}/secrets of {self.snapshot}"


@dataclass(frozen=True)
class CommitBackup(_UsesRepository, Call[str]):
    """Store a backup's record, and remove what no restore to a time after ``keep_from`` needs; nothing for 0.

    Returns why old backups could not be removed, or "".
    """

    name = "commit-backup"
    seconds = COPY_SECONDS
    empty = ""
    token: str
    backup: Backup
    keep_from: float = 0.0


@dataclass(frozen=True)
class CheckRepository(_UsesRepository, Call[None]):
    """Read all of a repository, and fail if any of it is damaged or missing."""

    name = "check-repository"
    seconds = COPY_SECONDS


@dataclass(frozen=True)
class SpoolLog(Call[int]):
    """Have the log of the databases in these volumes received on their own machine; without any, remove all spools.

    Returns the number of the log once it has all earlier commits; 0 if no database runs that can stream.

    :ivar number: the least for a new log
    :ivar patience: seconds to wait for a database that does not answer yet
    :ivar oldest: the least number of a log that may go on
    """

    name = "spool-log"
    seconds = SLOW_SECONDS
    empty = 0
    blocking_faults = ()
    application: str
    volumes: tuple[str, ...] = ()
    number: int = 0
    patience: int = 0
    oldest: int = 0


@dataclass(frozen=True)
class ArchiveLogs(_UsesRepository, Call[ArchiveReport]):
    """Bring the backup target up to date with those of an application's logs on this machine that a backup names.

    :ivar current: the number of the log that has every commit from before ``now``; 0 if none has
    :ivar known: the pieces of the last report; None to list the repositories, and remove what no backup needs
    :ivar is_urgent: whether a restore waits for the current log, which is then sent even if it has got nothing
    """

    name = "archive-logs"
    seconds = COPY_SECONDS
    empty = ArchiveReport()
    application: str
    current: int
    now: float
    known: tuple[LogPiece, ...] | None = None
    is_urgent: bool = False


@dataclass(frozen=True)
class FindLogWindows(_UsesRepository, Call[Mapping[str, RecoveryWindow]]):
    """Return, by the ids of backups, the seconds to which the logs at the target lead from each."""

    name = "find-log-windows"
    seconds = SLOW_SECONDS
    empty = _NOTHING


@dataclass(frozen=True)
class StageVolumes(Call[None]):
    """Put the data of a plan's volumes, which are all of this machine, beside their places. No volume changes."""

    name = "stage-volumes"
    seconds = COPY_SECONDS
    plan: RestorePlan

    @property
    def files(self) -> tuple[str, ...]:
        return (self.plan.settings,) if self.plan.settings else ()


@dataclass(frozen=True)
class InstallVolumes(Call[None]):
    """Put staged data in their places, and set aside with this label what is there. It may be repeated.

    :ivar dry_run: whether only to fail for what would keep it from that
    """

    name = "install-volumes"
    seconds = COPY_SECONDS
    plan: RestorePlan
    token: str
    label: str
    dry_run: bool = False


@dataclass(frozen=True)
class DiscardStaged(Call[None]):
    """End the staging of a plan's volumes, and remove what it has made."""

    name = "discard-staged"
    seconds = SLOW_SECONDS
    plan: RestorePlan


@dataclass(frozen=True)
class ReadPromise(Call[float]):
    """Tell for how many seconds the machine's last promise not to take over holds; less than 0 if it is over."""

    name = "read-promise"
    seconds = QUICK_SECONDS
    empty = 1.0  # no answer ends a promise
    by_fleetd = True
    blocking_faults = ()
    application: str


@dataclass(frozen=True)
class SurveyDatabases(Call[Survey]):
    """Find the databases in an application's volumes, and say which of them can stream their log."""

    name = "survey-databases"
    seconds = LOOK_SECONDS
    empty = Survey()
    application: str
    volumes: tuple[str, ...]


@dataclass(frozen=True)
class ServeLog(Call[None]):
    """Join each server's socket to one connection from the machine at ``peer``, for as long as both stay open."""

    name = "serve-log"
    seconds = 2 * LOOK_SECONDS
    application: str
    number: int
    servers: tuple[Server, ...]
    peer: str
    port: int
    password: str = field(repr=False)


@dataclass(frozen=True)
class ReceiveLog(Call[None]):
    """Start a receiver for each server of a :class:`ServeLog`, and return when the logs have begun."""

    name = "receive-log"
    seconds = 2 * LOOK_SECONDS
    application: str
    number: int
    servers: tuple[Server, ...]
    peer: str
    port: int
    password: str = field(repr=False)


@dataclass(frozen=True)
class RequireLog(Call[None]):
    """Return when commits wait for a log's receivers, also after a restart, and these have all earlier ones."""

    name = "require-log"
    seconds = SLOW_SECONDS
    application: str
    number: int
    servers: tuple[Server, ...]


@dataclass(frozen=True)
class AwaitLogBreak(Call[bool]):
    """Return whether the stream of one of these volumes breaks within ``patience`` seconds, as soon as it does."""

    name = "await-log-break"
    empty = False
    blocking_faults = ()
    application: str
    number: int
    volumes: tuple[str, ...]
    patience: int

    @property
    def seconds(self) -> int:
        return self.patience + LOOK_SECONDS


@dataclass(frozen=True)
class ResumeLogs(Call[None]):
    """For ``patience`` seconds, connect again each stream that has broken. A machine asks itself, without etcd."""

    name = "resume-logs"
    patience: int

    @property
    def seconds(self) -> int:
        return self.patience + 2 * LOOK_SECONDS


@dataclass(frozen=True)
class ReleaseLog(Call[None]):
    """End the streams of the logs up to a number, and acknowledge the commits that wait for them."""

    name = "release-log"
    seconds = LOOK_SECONDS
    blocking_faults = ()
    application: str
    number: int


@dataclass(frozen=True)
class MeasureLog(Call[int]):
    """Say how many bytes of a log have arrived since the newest snapshot. Fail if the pool lacks room for more."""

    name = "measure-log"
    seconds = LOOK_SECONDS
    empty = 0
    blocking_faults = ()
    application: str
    number: int
