# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The times to which a database can go back with its log. All are whole seconds since the epoch.

The data of a second have every commit until its end.
"""

from __future__ import annotations

from ..common.lazy_dataclass import dataclass
from .times import format_iso_time, time_text


@dataclass(frozen=True)
class RecoveryWindow:
    """The seconds that one run of a log gives, with the snapshots that it continues.

    :ivar last: 0 while the log goes on, so that it reaches until now
    :ivar volumes: the names of those with the databases
    :ivar archived: the number of the log if it is at the backup target; 0 if it is on a standby machine
    """

    first: int
    last: int = 0
    volumes: tuple[str, ...] = ()
    archived: int = 0

    @property
    def text(self) -> str:
        place = " in its backups" if self.archived else ""
        return f"{time_text(self.first)} to {time_text(self.last) if self.last else 'now'}{place}"

    def describe(self) -> dict[str, str]:
        """Return it as programs get it; the module ``volume_info`` documents the keys."""
        copy = "backup" if self.archived else "standby"
        return {"first": format_iso_time(self.first), "last": format_iso_time(self.last), "copy": copy}
