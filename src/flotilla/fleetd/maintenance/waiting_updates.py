# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Warns of security updates that apt knows of and that nothing installs, whatever the reason is."""

from __future__ import annotations

import asyncio
import logging
import re
import shutil
import subprocess
from collections.abc import Callable, Mapping

from ...runtime.clock import now
from ...runtime.state_files import StateFiles

log = logging.getLogger(__name__)

LOOK_SECONDS = 12 * 3600.0
TOLD_AFTER = 7 * 86400.0
SIMULATION = ("apt-get", "--simulate", "dist-upgrade")
WARNING = (
    "security updates have waited for over a week: 'apt list --upgradable' names them, and 'journalctl -u"
    " apt-daily-upgrade' may tell why; reboot.yml -e reboot_upgrade=true installs them"
)
_RECORD = "waiting-updates"
# Inst libssl3 [3.0.15-1] (3.0.17-1 Debian-Security:12/stable-security [amd64])
_SECURITY_UPDATE = re.compile(r"^Inst (\S+) \[(\S+)\] \([^)]*-security\b", re.MULTILINE)


def note_waiting(simulated: str, before: Mapping[str, float], moment: float) -> dict[str, float]:
    """Return since when each installed version has waited for a security update, by the output of ``SIMULATION``."""
    versions = map("=".join, _SECURITY_UPDATE.findall(simulated))
    return {version: before.get(version, moment) for version in versions}


async def watch_updates(state_files: StateFiles, tell: Callable[[tuple[str, ...]], None]) -> None:
    """Look twice a day, and every hour while people are warned, for ever."""
    waiting = state_files.read(_RECORD)
    while True:
        is_overdue = any(now() - since > TOLD_AFTER for since in waiting.values())
        tell((WARNING,) if is_overdue else ())
        await asyncio.sleep(3600.0 if is_overdue else LOOK_SECONDS)
        if not shutil.which(SIMULATION[0]):
            continue
        try:
            simulated = await asyncio.to_thread(subprocess.check_output, SIMULATION, errors="replace", timeout=120)
        except (OSError, subprocess.SubprocessError) as exc:
            log.warning("cannot tell whether security updates wait: %s", exc)
            continue
        waiting = note_waiting(simulated, waiting, now())
        state_files.keep(_RECORD, waiting)
