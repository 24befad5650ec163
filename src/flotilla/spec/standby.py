# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""The key ``standby``, which one service sets for its whole deployment. Pure."""

from __future__ import annotations

from collections.abc import Iterable

from .protection import parse_duration
from .service import Service

SHORTEST, LONGEST = 10, 86400


def seconds_of(text: str) -> int:
    """Return the seconds of an interval such as 1m; 0 if it is none, or out of range."""
    seconds = parse_duration(text, "smh") or 0
    return seconds if SHORTEST <= seconds <= LONGEST else 0


def interval(services: Iterable[Service]) -> int:
    """Return the seconds between two standby copies of a deployment; 0 if it has none."""
    return min(filter(None, (seconds_of(one.standby) for one in services)), default=0)
