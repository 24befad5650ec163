# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What the cluster remembers of backups: fleetd stores it, and ``node volumes`` reads and writes it."""

from __future__ import annotations

from dataclasses import dataclass, field, fields
from datetime import datetime

from .volumes import covers


@dataclass(frozen=True)
class BackupState:
    """What the cluster remembers of the backups of one replica.

    ``node volumes`` writes it, and it outlives the unit.
    """

    repository: str = ""
    """Address of the repository that has the newest backup, without credentials; "" before the first backup."""
    time: str = ""
    """When the newest backup was made, in ISO 8601."""
    saved_by: str = ""
    """Id of the machine that made it."""
    volumes: str = ""
    """Names of the volumes and folders that are in it as a whole, one on each line."""
    unsaved_on: str = ""
    """Id of the machine on which the replica has run since its last final backup, or ""."""
    error: str = ""
    """Why the final backup on that machine has not succeeded. It is set before the backup begins."""
    warning: str = ""
    """What the last scheduled backup or start has found that needs attention."""
    revision: int = field(default=0, compare=False)
    """The revision of etcd at which it was written; 0: there is no record."""

    def time_of(self, volume: str) -> str:
        """Return ``time`` if the newest backup has a volume or folder, else ""."""
        return self.time if any(covers(name, volume) for name in self.volumes.splitlines()) else ""

    @property
    def failure(self) -> str:
        """Why the data on ``unsaved_on`` are in no backup, once the replica has stopped there."""
        return f"its final backup failed: {self.error}" if self.error else "it was stopped without a final backup"


BACKUP_FIELDS = tuple(one.name for one in fields(BackupState) if one.name != "revision")


def parse_moment(text: str) -> datetime:
    """Return a time in ISO 8601, or as backups are listed (``UTC``, ``UTC+01:00``); without a zone it is local.

    Raises ValueError.
    """
    moment, utc, offset = text.partition(" UTC")
    return datetime.fromisoformat(moment + (offset or "+00:00") if utc else text).astimezone()
