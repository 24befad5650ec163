# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Jobs of compose files: services that run at times.

Tried with made-up models only: docker compose 2.26.1, 2.40.1 and 5.5.1 refuse the key.
"""

from __future__ import annotations

import re
import typing as t

from .report import Report

#: Key of a service for the calendar event of systemd at which it runs.
SCHEDULE = "x-schedule"
_DAYS = ("Sun", "Mon", "Tue", "Wed", "Thu", "Fri", "Sat", "Sun")
_WORDS = ("hourly", "daily", "weekly", "monthly", "yearly")


def _numbers(text: str, first: int) -> str:
    """A field of cron in systemd's words: ``*/5`` is ``0/5``, and ``1-3`` is ``1..3``."""
    if not re.fullmatch(r"(\*|\d+(-\d+)?)(/\d+)?(,(\*|\d+(-\d+)?)(/\d+)?)*", text):
        raise ValueError(text)
    return re.sub(r"\*(?=/)", str(first), text).replace("-", "..")


def _weekdays(text: str) -> str:
    """Days of the week, by number or name."""
    if not re.fullmatch(r"([0-7]|[a-z]{3})(-([0-7]|[a-z]{3}))?(,([0-7]|[a-z]{3})(-([0-7]|[a-z]{3}))?)*", text.lower()):
        raise ValueError(text)
    return re.sub(r"[0-7]", lambda number: _DAYS[int(number[0])], text.title()).replace("-", "..")


def calendar(cron: str, timezone: str = "") -> str:
    """Return a schedule of cron as a calendar event of systemd.time(7). Raises ValueError if there is none."""
    zone = f" {timezone}" if timezone else ""
    if cron.removeprefix("@") in _WORDS:
        return cron.removeprefix("@") + zone
    minute, hour, day, month, weekday = cron.split()
    if "*" not in (day, weekday):
        raise ValueError("cron runs on both days")
    days = "" if weekday == "*" else f"{_weekdays(weekday)} "
    date = f"*-{_numbers(month, 1)}-{_numbers(day, 1)}"
    return f"{days}{date} {_numbers(hour, 0)}:{_numbers(minute, 0)}:00{zone}"


def with_services(model: t.Mapping[str, t.Any], report: Report) -> dict[str, t.Any]:
    """Return the model with each entry of ``jobs`` added to ``services``."""
    services = dict(model["services"])
    for name, job in (model.get("jobs") or {}).items():
        times = (job.get("triggers") or {}).get("schedule") or []
        try:
            (event,) = [calendar(str(one["cron"]), one.get("timezone") or "") for one in times]
        except ValueError:
            hint = "use one schedule with days of the month or of the week, not both, or set schedule under x-flotilla"
            report.refuse(f"jobs.{name}.triggers", f"cannot be converted to a systemd timer: {hint}")
            continue
        services[name] = {**{key: value for key, value in job.items() if key != "triggers"}, SCHEDULE: event}
    return {**{key: value for key, value in model.items() if key != "jobs"}, "services": services}
