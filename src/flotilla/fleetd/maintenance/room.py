# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Warns of what is filling up on this machine: its disks, their inodes, and the kernel's table of connections."""

from __future__ import annotations

import asyncio
import math
import os
import time
from collections import deque
from collections.abc import Callable, Iterable, Iterator
from contextlib import suppress
from pathlib import Path

from ...common.limits import Limits, disk_findings, read_disk
from ...messages.volumes import POOL_FOLDER

LOOK_SECONDS = 60.0
# under ostree, as on Fedora CoreOS, / is an image and always full
_ROOT = "/etc" if os.path.exists("/run/ostree-booted") else "/"
DISKS = (_ROOT, "/var", "/var/lib/docker", "/var/lib/containers", "/var/lib/etcd", "/var/lib/flotilla", POOL_FOLDER)
LIMITS = Limits()
NETFILTER = Path("/proc/sys/net/netfilter")
#: The greatest share of the table of connections that may be in use.
CONNECTIONS = 0.8
_HOUR, _HOURS_SEEN, _HOURS_AHEAD = 3600.0, 3, 24


class Forecast:
    """Says whether a disk will be full within a day. Pure.

    It goes by the slowest of the last three hours, so that one import or one image is no trend.
    """

    def __init__(self) -> None:
        self._hourly: deque[int] = deque(maxlen=_HOURS_SEEN + 1)
        self._due = -math.inf

    def is_filling(self, free: int, moment: float) -> bool:
        if moment >= self._due:
            self._due = moment + _HOUR
            self._hourly.append(free)
        losses = [self._hourly[hour - 1] - self._hourly[hour] for hour in range(1, len(self._hourly))]
        return len(losses) == _HOURS_SEEN and free < _HOURS_AHEAD * min(losses)


def warn_of_connections() -> Iterator[str]:
    with suppress(FileNotFoundError):  # the kernel follows no connections
        count, most = (int((NETFILTER / f"nf_conntrack_{name}").read_bytes()) for name in ("count", "max"))
        if most and count >= CONNECTIONS * most:
            yield (
                f"its table of connections is {count / most:.0%} full, and a full one drops new connections:"
                " raise net.netfilter.nf_conntrack_max, or find with 'conntrack -L' who opens them"
            )


class RoomCheck:
    """Looks every minute. ``engine_root`` is the folder of the engine's data, once the supervisor has told it."""

    def __init__(self, tell: Callable[[tuple[str, ...]], None], folders: Iterable[str] = DISKS) -> None:
        self.engine_root = ""
        self._tell, self._folders = tell, tuple(folders)
        self._forecasts: dict[str, Forecast] = {}

    def _warn_of_disk(self, folder: str) -> Iterator[str]:
        if not (disk := read_disk(folder)):
            return
        is_filling = self._forecasts.setdefault(folder, Forecast()).is_filling(disk.free, time.monotonic())
        if findings := disk_findings(disk, LIMITS):
            yield from findings
        elif is_filling:
            yield f"the disk of {folder} will be full within a day: see what grows with 'docker system df --verbose'"
        usage = os.statvfs(folder)
        if usage.f_files and (used := 1 - usage.f_favail / usage.f_files) >= LIMITS.disk:
            yield f"the inodes of {folder} are {used:.0%} used: find the many files with 'du --inodes', and remove some"

    def look(self) -> tuple[str, ...]:
        """Return the warnings. It blocks; each disk is judged once, by the first of the folders on it."""
        folders = reversed([*self._folders, self.engine_root])
        disks = {os.stat(folder).st_dev: folder for folder in folders if os.path.isdir(folder)}
        return *(
            text for folder in sorted(disks.values()) for text in self._warn_of_disk(folder)
        ), *warn_of_connections()

    async def run(self) -> None:
        while True:
            with suppress(OSError):  # a disk that fails is a fault, of which the supervisor tells
                self._tell(await asyncio.to_thread(self.look))
            await asyncio.sleep(LOOK_SECONDS)
