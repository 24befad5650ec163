# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The calls to a machine about the life of a database: its saves, its password and its major version."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import field
from types import MappingProxyType
from typing import Any

from ..common.lazy_dataclass import dataclass
from .machine_requests import COPY_SECONDS, LOOK_SECONDS, SLOW_SECONDS, Call
from .protection import RestorePlan

_NOTHING: Mapping[str, Any] = MappingProxyType({})


@dataclass(frozen=True)
class SaveDatabases(Call[Mapping[str, str]]):
    """Have the servers in these volumes write what they have only in memory, for a snapshot that follows.

    It never fails. For each volume whose server has not, it returns a sentence with the fix.
    """

    name = "save-databases"
    seconds = 2 * LOOK_SECONDS
    empty = _NOTHING
    blocking_faults = ()

    volumes: tuple[str, ...]


@dataclass(frozen=True)
class SetPassword(Call[None]):
    """Give the PostgreSQL server of a unit the password that its container has.

    :ivar file: the cluster's file with the application's secrets; "" if it has none
    :ivar secrets: the names of those of which a value may be the password that it has now
    """

    name = "set-password"
    seconds = SLOW_SECONDS

    unit: str
    file: str = ""
    secrets: tuple[str, ...] = ()

    @property
    def files(self) -> tuple[str, ...]:
        return (self.file,) if self.file else ()


@dataclass(frozen=True)
class ServerImage:
    """The major version of PostgreSQL that an image runs, and the data directory that it has by default."""

    major: int
    data: str


@dataclass(frozen=True)
class Majors:
    """The result of :class:`ReadMajors`.

    :ivar images: by name, those that the machine has and that say so
    :ivar data: by volume, the version of each data directory, by its relative path
    """

    images: Mapping[str, ServerImage] = field(default_factory=dict)
    data: Mapping[str, Mapping[str, int]] = field(default_factory=dict)


@dataclass(frozen=True)
class ReadMajors(Call[Majors]):
    """Tell the major versions of PostgreSQL in these images and volumes.

    :ivar staged: a plan of whose volumes the staged data are read, under the names that they are going to have
    """

    name = "read-majors"
    seconds = LOOK_SECONDS
    empty = Majors()

    images: tuple[str, ...]
    volumes: tuple[str, ...]
    staged: RestorePlan | None = None


@dataclass(frozen=True)
class Major:
    """One side of an upgrade. ``folder`` is its data directory in the volume, and ``command`` is its service's."""

    number: int
    image: str
    folder: str
    command: tuple[str, ...] = ()


@dataclass(frozen=True)
class Upgrade:
    """A database that a release takes to a later major version.

    :ivar machine: the id of the one with its volume
    :ivar stops: the other units that are stopped meanwhile
    """

    unit: str
    machine: str
    volume: str
    old: Major
    new: Major
    stops: tuple[str, ...] = ()


@dataclass(frozen=True)
class _OfUpgrade:
    """Each such call may be repeated. The old data are going to be the volume ``VOLUME.LABEL``."""

    application: str
    upgrade: Upgrade
    label: str

    @property
    def aside(self) -> str:
        return f"{self.upgrade.volume}.{self.label}"


@dataclass(frozen=True)
class CheckUpgrade(_OfUpgrade, Call[None]):
    """Fail for what is known to rule an upgrade out, while the database still runs."""

    name = "check-upgrade"
    seconds = SLOW_SECONDS


@dataclass(frozen=True)
class ConvertData(_OfUpgrade, Call[None]):
    """Make the data of the new version beside those of a stopped database, which are only read."""

    name = "convert-data"
    seconds = COPY_SECONDS


@dataclass(frozen=True)
class InstallUpgrade(_OfUpgrade, Call[None]):
    """Exchange the data for the converted ones."""

    name = "install-upgrade"
    seconds = SLOW_SECONDS


@dataclass(frozen=True)
class UndoUpgrade(_OfUpgrade, Call[None]):
    """End an upgrade at any step, and give the volume its old data."""

    name = "undo-upgrade"
    seconds = SLOW_SECONDS
