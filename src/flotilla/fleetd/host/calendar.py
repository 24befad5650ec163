# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Asks systemd when a calendar event is next, so that backups have the same grammar as scheduled jobs."""

from __future__ import annotations

import asyncio
import os
import re
import subprocess
from datetime import datetime
from functools import lru_cache


@lru_cache(1024)
def _ask(event: str, after: int, is_local: bool = False) -> float:
    done = subprocess.run(
        ["systemd-analyze", "calendar", f"--base-time=@{after}", "--", event],
        # any machine may lead, and all have to agree
        env={**os.environ, **({} if is_local else {"TZ": "UTC"}), "LC_ALL": "C"},
        capture_output=True,
        text=True,
        timeout=60,
        check=False,  # it fails for what is no event
    )
    match = re.search(r"(?:Next elapse|\(in UTC\)): \w+ (\S+ \S+) UTC", done.stdout)
    return datetime.fromisoformat(f"{match[1]}+00:00").timestamp() if match else 0.0


async def find_next(event: str, after: float) -> float:
    """Return an event's first time after another, in seconds since the epoch; 0 if it is invalid, or has none."""
    return await asyncio.to_thread(_ask, event, int(after))


async def find_next_local(event: str, after: float) -> float:
    """Do the same in this machine's time zone, as its timers do."""
    return await asyncio.to_thread(_ask, event, int(after), True)
