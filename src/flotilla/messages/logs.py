# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The logs of an application: what ``GET /applications/NAME/logs`` takes and gives.

Each line of the answer is a JSON object: ``lines``, a list of :data:`Line`; or ``problem``, a sentence about a machine
whose lines are missing; or ``end``, after which nothing follows. An empty line is a sign of life.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple
from urllib.parse import urlencode

#: Its time in microseconds since the epoch, its service, the number or machine of its replica or "", and its text.
Line = tuple[int, str, str, str]

#: The most lines of each service that ``tail`` can ask for.
TAIL_MAX = 10_000
#: What the lines of an access log have as their service.
PROXY = "proxy"


class LogQuery(NamedTuple):
    """Which lines are wanted.

    :ivar services: none for all
    :ivar since: like ``until`` in microseconds since the epoch; 0 is no limit
    :ivar tail: how many of the last lines of each service; None for all
    :ivar grep: a regular expression (PCRE2) that they match
    """

    services: Sequence[str] = ()
    since: int = 0
    until: int = 0
    tail: int | None = None
    grep: str = ""
    follow: bool = False

    def to_query(self) -> str:
        """Return the query of a request."""
        fields = {"since": self.since, "until": self.until, "grep": self.grep, "follow": int(self.follow)}
        pairs = [*(("service", one) for one in self.services), *(one for one in fields.items() if one[1])]
        return urlencode([*pairs, *([] if self.tail is None else [("tail", self.tail)])], errors="replace")
