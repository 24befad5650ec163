# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Times on the command line, in the forms that journalctl and ``docker logs`` take."""

from __future__ import annotations

import re
from datetime import datetime, time, timedelta

from ...messages.errors import UsageError

_SECONDS = {
    **dict.fromkeys(("s", "sec", "second", "seconds"), 1),
    **dict.fromkeys(("m", "min", "minute", "minutes"), 60),
    **dict.fromkeys(("h", "hr", "hour", "hours"), 3600),
    **dict.fromkeys(("d", "day", "days"), 86400),
    **dict.fromkeys(("w", "week", "weeks"), 7 * 86400),
}
_SPAN = r"(\d+(?:\.\d+)?) ?([a-z]+) ?"


def _seconds(text: str, now: datetime) -> float:
    """Raises KeyError, ValueError or OverflowError for what is no time."""
    if text == "now":
        return now.timestamp()
    if text in ("today", "yesterday"):
        return (datetime.combine(now, time()) - timedelta(days=text == "yesterday")).timestamp()
    if re.fullmatch(r"@\d+|\d{9,10}", text):
        return float(text.removeprefix("@"))
    span = text.removeprefix("-").removesuffix(" ago")
    if re.fullmatch(f"(?:{_SPAN})+", span):
        return now.timestamp() - sum(float(count) * _SECONDS[unit] for count, unit in re.findall(_SPAN, span))
    if re.fullmatch(r"\d\d?(:\d\d){1,2}", text):
        hour, minute, second = map(int, f"{text}:0".split(":")[:3])
        return now.replace(hour=hour, minute=minute, second=second).timestamp()
    return datetime.fromisoformat(text.replace(" UTC", "Z")).timestamp()


def parse_time(flag: str, text: str, now: datetime) -> int:
    """Seconds since the epoch, at least 1. A time without a zone is local; raises :class:`UsageError` for no time."""
    try:
        return max(int(_seconds(text.strip(), now)), 1)
    except (KeyError, ValueError, OverflowError):
        forms = "10m, '2 hours ago', today, yesterday, 14:30 or '2026-03-01 14:30'"
        raise UsageError(f"{flag} is {text!r}, not a time such as {forms}") from None


def parse_until(text: str, now: datetime) -> int:
    """Return the time of ``--time`` in seconds since the epoch; a day stands for its end. Raises UsageError."""
    seconds = parse_time("--time", text, now)
    if not re.fullmatch(r"today|yesterday|[12]\d{3}-\d\d-\d\d", text.strip()):
        return seconds
    return int((datetime.fromtimestamp(seconds) + timedelta(days=1)).timestamp()) - 1
