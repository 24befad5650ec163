# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Mounts the pool anew when it has turned read-only, as btrfs does for good once the disk below it was full."""

from __future__ import annotations

import asyncio
import logging
import os
import time
from collections.abc import Callable, Collection

from ..messages.volumes import POOL_FOLDER, POOL_UNIT
from . import host
from .containers import Containers
from .network.system import succeeds

log = logging.getLogger(__name__)

#: Seconds in which replicas have to let go of the pool.
STOP_SECONDS = 120.0
#: The least seconds between two tries, and between two that restart replicas.
RETRY_SECONDS, RESTART_SECONDS = 30.0, 600.0


def is_read_only() -> bool:
    return os.path.ismount(POOL_FOLDER) and bool(os.statvfs(POOL_FOLDER).f_flag & os.ST_RDONLY)


def _read_mounts(process: int | str) -> dict[str, str]:
    """Return the device at each mount point of a process; nothing if it has ended."""
    try:
        lines = (host.PROCESSES / f"{process}/mountinfo").read_text("utf-8", "replace").splitlines()
    except OSError:
        return {}
    return {fields[4]: fields[2] for fields in (line.split(" ") for line in lines)}


class PoolRepair:
    """Restarts the replicas that use the pool around its mount, which fails while a container has a folder of it.

    :param list_services: returns the units that run all the time; a job would run twice, and is waited for
    """

    def __init__(self, containers: Containers, list_services: Callable[[], Collection[str]]) -> None:
        self._containers, self._list_services = containers, list_services
        self._next_try = self._next_restart = 0.0

    def _list_holders(self) -> set[str]:
        """Return the units whose containers have a folder of the pool."""
        device = _read_mounts("self").get(POOL_FOLDER)
        running = (lease for lease in self._containers.leases.values() if lease.pid and lease.unit)
        return {lease.unit for lease in running if device in _read_mounts(lease.pid).values()}

    async def attempt(self) -> None:
        """Try to make the pool writable, unless that was tried a moment ago."""
        if not is_read_only() or time.monotonic() < self._next_try:
            return
        self._next_try = time.monotonic() + RETRY_SECONDS
        # a disk that the machine's owner has mounted there has no unit
        has_unit = await succeeds("systemctl", "restart", POOL_UNIT)
        units = sorted(self._list_holders().intersection(self._list_services()))
        if has_unit and units and is_read_only() and time.monotonic() >= self._next_restart:
            self._next_restart = time.monotonic() + RESTART_SECONDS
            await self._restart_around_mount(units)

    async def _restart_around_mount(self, units: Collection[str]) -> None:
        log.warning("restarting %s to mount %s anew", ", ".join(units), POOL_FOLDER)
        self._containers.may_start.clear()
        try:
            for unit in units:
                # this starts none that fleetd has stopped, and displaces no stop that it has asked for
                await succeeds("systemctl", "try-restart", "--no-block", "--job-mode=fail", "--", unit)
            end = time.monotonic() + STOP_SECONDS
            while is_read_only() and time.monotonic() < end:
                await asyncio.sleep(1)
                if not self._list_holders():
                    await succeeds("systemctl", "restart", POOL_UNIT)
        finally:
            self._containers.may_start.set()
