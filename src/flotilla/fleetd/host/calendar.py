# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Finds the times of calendar events. systemd reads them, so that backups have the same grammar as scheduled jobs.

systemd's timers skip a time that does not exist when the clock is put forward, and can meet one twice when it is put
back. Here an event at fixed hours is due once on both days, as with cron.
"""

from __future__ import annotations

import asyncio
import os
import re
import subprocess
from datetime import UTC, datetime, tzinfo
from functools import lru_cache
from typing import NamedTuple
from zoneinfo import ZoneInfo, ZoneInfoNotFoundError

LOCALTIME = "/etc/localtime"
#: Seconds after its time in which the run that a timer has started asks to begin.
_BEGIN_SECONDS = 120


class _Answer(NamedTuple):
    """An event's next time or 0, and its normalized form in parts."""

    next: float = 0.0
    times: str = ""
    hours: str = ""
    zone: str = ""


def read_zone() -> str:
    """Return the name of this machine's time zone, or "" if it has none."""
    return os.path.realpath(LOCALTIME).partition("/zoneinfo/")[2].replace("Etc/UTC", "UTC")


@lru_cache(1024)
def _ask(event: str, after: int, is_local: bool = False) -> _Answer:
    done = subprocess.run(
        ["systemd-analyze", "calendar", f"--base-time=@{after}", "--", event],
        # any machine may lead, and all have to agree
        env={**os.environ, **({} if is_local else {"TZ": "UTC"}), "LC_ALL": "C"},
        capture_output=True,
        text=True,
        timeout=60,
        check=False,  # it fails for what is no event
    )
    form = re.search(r"Normalized form: (.* ([^ :]+):\S+) ?(.*)", done.stdout)
    match = re.search(r"(?:Next elapse|\(in UTC\)): \w+ (\S+ \S+) UTC", done.stdout)
    if not (form and match):
        return _Answer()
    return _Answer(datetime.fromisoformat(f"{match[1]}+00:00").timestamp(), *form.groups())


def _choose_zone(answer: _Answer, is_local: bool) -> tzinfo | None:
    """Return the zone whose changes of the clock an event has to allow for: UTC for none, None for the machine's."""
    if not answer.next or answer.hours == "*" or not (answer.zone or is_local):
        return UTC
    try:
        return ZoneInfo(answer.zone) if answer.zone else None
    except ZoneInfoNotFoundError:  # such as CEST, whose offset is fixed
        return UTC


def _find_on_clock(times: str, after: int, zone: tzinfo | None) -> float:
    """Return when a zone's clock shows one of these times next, or passes it. Of two such moments it is the first."""
    shown = datetime.fromtimestamp(after, zone).replace(tzinfo=UTC)
    found = _ask(times, int(shown.timestamp())).next
    return found and datetime.fromtimestamp(found, UTC).replace(tzinfo=zone).timestamp()


def _find(event: str, after: int, is_local: bool) -> float:
    answer = _ask(event, after, is_local)
    if (zone := _choose_zone(answer, is_local)) is UTC:
        return answer.next
    while datetime.fromtimestamp(after + 1, zone).fold:  # the clock has shown these times before
        after += 1
    return _find_on_clock(answer.times, after, zone)


def _is_repeat(event: str, now: int) -> bool:
    answer = _ask(event, now - _BEGIN_SECONDS, True)
    shown = datetime.fromtimestamp(now, zone := _choose_zone(answer, True))
    first = int(shown.replace(fold=0).timestamp())
    return first < now and 0 < _find_on_clock(answer.times, first - _BEGIN_SECONDS, zone) <= first


async def find_next(event: str, after: float) -> float:
    """Return an event's first time after another, in seconds since the epoch; 0 if it is invalid, or has none."""
    return await asyncio.to_thread(_find, event, int(after), False)


async def find_next_local(event: str, after: float) -> float:
    """Do the same in this machine's time zone, as its timers do."""
    return await asyncio.to_thread(_find, event, int(after), True)


async def is_repeat(event: str, now: float) -> bool:
    """Return whether the clock has just shown a time of an event for the second time, as it was put back."""
    return await asyncio.to_thread(_is_repeat, event, int(now))
