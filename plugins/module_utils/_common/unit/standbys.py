# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Waits for fleetd's verdicts on standbys, after a release, a restore or a drain. It judges nothing itself."""

from __future__ import annotations

import math
import time
from collections.abc import Callable, Collection, Sequence
from typing import Any, NamedTuple

#: Seconds after which the leader tries a standby copy again.
STANDBY_RETRY = 15.0

Row = dict[str, Any]
"""An entry of ``GET /volumes``, which leaves out what is empty or false."""


class Protection(NamedTuple):
    """How a wait has ended.

    :ivar failure: why an application has no standby, or ""
    :ivar warnings: a sentence for each standby that is there and not proved, or has a flaw
    """

    failure: str = ""
    warnings: Sequence[str] = ()


def _get_application(row: Row) -> str:
    return str(row["volume"].get("application", ""))


def find_standbys(rows: Sequence[Row], application: str = "", machines: Collection[str] = ()) -> dict[str, Row]:
    """Return by name the standby of an application, and of those with data or a copy on machines with these ids."""
    names = {application, *(_get_application(row) for row in rows if row["volume"]["machine"] in machines)}
    protected = (row for row in rows if row.get("units") and row.get("standby", {}).get("verdict"))
    return {_get_application(row): row["standby"] for row in protected if _get_application(row) in names}


def _list_warnings(name: str, standby: Row) -> list[str]:
    doubt = standby["verdict"]["evidence"] if standby["verdict"].get("finding") != "proved" else ""
    return [f"{name}: {text}" for text in (doubt, standby.get("error"), standby.get("warning")) if text]


def await_standbys(
    read: Callable[[], dict[str, Row]], note: Callable[[str], None], seconds: float = math.inf
) -> Protection:
    """Return once the leader has no more work on some standbys, or keeps failing at it.

    :param read: returns them as :func:`find_standbys` does
    :param note: is told that this waits
    """
    begun, pause, looks = time.monotonic(), 0.2, 0
    give_up_at: dict[str, float] = {}
    while True:
        standbys, now = read(), time.monotonic()
        failed = {name for name, one in standbys.items() if one["verdict"].get("finding") == "failed"}
        waiting = {name: one for name, one in standbys.items() if name in failed or one.get("is_pending")}
        if not waiting:
            return Protection(warnings=[text for pair in standbys.items() for text in _list_warnings(*pair)])
        earlier, give_up_at = give_up_at, {}
        for name, one in waiting.items():
            if problem := one.get("error") if one.get("is_pending") else one["verdict"]["evidence"]:
                # An error that comes while this waits is that of a new try. Any other may be from before a repair.
                is_fresh = looks and one.get("is_pending")
                give_up_at[name] = earlier.get(name, now if is_fresh else now + STANDBY_RETRY + 5)
                if now >= give_up_at[name]:
                    return Protection(f"{name} runs, but {problem}")
        if now > begun + seconds:
            return Protection(f"the standby copy of {min(waiting)} is still being made: raise timeout")
        if not looks:
            note("Waiting for the standby copy; the cluster goes on with it if you press Ctrl-C")
        looks += 1
        time.sleep(pause := min(1.5 * pause, 3.0))
