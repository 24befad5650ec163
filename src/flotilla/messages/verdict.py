# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What is known of a release, a backup, a verification or a standby: proved, failed or unknown, and on what evidence.

fleetd makes each verdict in one place. Failovers, exit statuses, commands, modules and the page read it.
"""

from __future__ import annotations

from enum import StrEnum

from ..common.lazy_dataclass import dataclass
from .times import format_iso_time


class Finding(StrEnum):
    """Only an observation gives PROVED or FAILED. UNKNOWN is never shown as success, and causes no rollback."""

    PROVED = "proved"
    FAILED = "failed"
    UNKNOWN = "unknown"


@dataclass(frozen=True)
class Verdict:
    """A finding with its evidence.

    :ivar evidence: what was observed, or what could not be, in words for people; with the fix unless it is proved
    :ivar time: of the observation, in seconds since the epoch; 0 without one
    """

    finding: Finding = Finding.UNKNOWN
    evidence: str = ""
    time: float = 0.0

    @property
    def is_proved(self) -> bool:
        return self.finding is Finding.PROVED

    @property
    def has_failed(self) -> bool:
        return self.finding is Finding.FAILED

    def describe(self) -> dict[str, str]:
        """Return it as ``--format json`` and modules give it."""
        return {"finding": self.finding.value, "evidence": self.evidence, "time": format_iso_time(self.time)}
