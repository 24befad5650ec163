# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The options of a unit file, and what all units of an application have in common."""

from __future__ import annotations

from ...common.layout import USR
from ...common.unit.option import UnitOption
from ...messages.releases import SECTION

#: The options of a unit file, as names and values, by their sections.
Sections = dict[str, list[tuple[str, str]]]

NODE = USR.node
#: systemd gives up on a unit that has ended five times in ten seconds, as it does while a database is away.
NO_START_LIMIT = ("StartLimitIntervalSec", "0")
#: The options that limit where, how often and when a unit runs, and say nothing of what it runs.
LIMITS = ON_PARTITION, RETRIES, RETRY_WINDOW, ON_CALENDAR = "OnPartition", "Retries", "RetryWindowSec", "OnCalendar"


def list_options(sections: Sections) -> tuple[UnitOption, ...]:
    """Return the options of a unit as fleet stores them."""
    return tuple(UnitOption(section, name, value.strip()) for section, own in sections.items() for name, value in own)


def own_section(application: str, service: str, *more: tuple[str, str]) -> Sections:
    """Return the section that says which application and service a unit belongs to."""
    return {SECTION: [("Group", application), ("Service", service), *more]}
