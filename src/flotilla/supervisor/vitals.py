# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Finds out whether this machine can do its work: its engine, disks, memory and tunnels."""

from __future__ import annotations

import asyncio
import errno
import logging
import math
import os
import time
from collections.abc import Awaitable, Callable, Mapping
from pathlib import Path

from ..common.unit.faults import DISK, ENGINE, MEMORY, NETWORK
from ..messages.volumes import POOL_FOLDER, size_text
from ..runtime.docker_api import SOCKET, is_podman
from . import host, pool_repair
from .disk_guard import STATE
from .engine import Engine

log = logging.getLogger(__name__)

LOOK_SECONDS = 3.0
#: Seconds for which a problem has to last to be a fault. A restart of the engine takes less.
LASTS = 12.0
#: Seconds after this service's start in which nothing counts, as the machine may be booting.
START_SECONDS = 20.0
#: Seconds for which a fault has to be gone. They double whenever it comes back within the last of these.
RECOVERY_FIRST, RECOVERY_MOST, RELAPSE = 20.0, 600.0, 3600.0
#: Seconds for which a disk may take no write.
DISK_SECONDS = 30.0
#: Free bytes below which a disk is full, and above which it is no longer.
FULL, ROOMY = 32 << 20, 128 << 20


class Faults:
    """Turns what each look finds into faults that neither come nor go for a moment. Pure."""

    def __init__(self) -> None:
        self.current: dict[str, str] = {}
        self._since: dict[str, float] = {}
        """Since when each kind is seen otherwise than ``current`` has it."""
        self._recovery: dict[str, tuple[float, float]] = {}
        """For each kind the seconds that it has to be gone, and when it ended last."""

    @property
    def recovering(self) -> tuple[str, ...]:
        return tuple(sorted(self.current.keys() & self._since))

    def see(self, kind: str, problem: str, begun: float, moment: float) -> None:
        """Enter a look that began and ended at these moments; ``problem`` is "" if all was well."""
        seconds, ended = self._recovery.get(kind, (0.0, -math.inf))
        if bool(problem) == (kind in self.current):
            self._since.pop(kind, None)
            self.current |= {kind: problem} if problem else {}  # one cause may have left another behind
        elif problem and moment - self._since.setdefault(kind, begun) >= LASTS:
            seconds = min(2 * seconds, RECOVERY_MOST) if moment - ended < RELAPSE else RECOVERY_FIRST
            self.current[kind], self._recovery[kind] = problem, (seconds, ended)
            del self._since[kind]
        elif not problem and moment - self._since.setdefault(kind, moment) >= seconds:
            self._recovery[kind] = seconds, moment
            del self.current[kind], self._since[kind]


def disk_problem(folder: str, least: int, root: str = host.ROOT) -> str:
    """Return why a folder takes no files, or "". It blocks for as long as the disk does.

    :param root: of the machine's own view, as this service has /usr read-only and no /home
    """
    hint = f"see 'journalctl -k', and check the file system of {folder}"
    try:
        usage = os.statvfs(path := root + folder)
        if usage.f_bavail * usage.f_frsize < least or (usage.f_files and usage.f_favail < 100):
            return f"has a full disk at {folder}: make {size_text(ROOMY)} free, as by 'docker image prune --all'"
        # after an error ext4 refuses writes, and may still call itself writable
        os.close(os.open(path, os.O_TMPFILE | os.O_WRONLY, 0o600))
    except OSError as error:
        # others say that this service may not look there, or that the file system has no files without a name
        if error.errno in (errno.EROFS, errno.EIO):
            return f"has a {'read-only' if error.errno == errno.EROFS else 'failing'} disk at {folder}: {hint}"
    return ""


def _probe_disks(engine_root: str, least: int, count_lent: Callable[[str], int]) -> str:
    """Return the first problem of the machine's disks, or "". It blocks for as long as one, or the pool, does."""
    if os.path.ismount(POOL_FOLDER):
        disk_problem(POOL_FOLDER, 0)  # one that is read-only is repaired first, and judged then
    problems = (disk_problem(folder, least + count_lent(folder)) for folder in (engine_root, STATE) if folder)
    return next(filter(None, problems), "")


def memory_problem(meminfo: str, pressure: Callable[[], str]) -> str:
    """Return whether memory is exhausted, by /proc/meminfo and /proc/pressure/memory.

    Pressure alone may be that of one container at its own limit.
    """
    sizes = {words[0].rstrip(":"): int(words[1]) << 10 for words in map(str.split, meminfo.splitlines())}
    available = sizes["MemAvailable"]
    if available > sizes["MemTotal"] / 20:
        return ""
    stalled = float(pressure().partition("full avg10=")[2].partition(" ")[0] or 0)  # percent of the time
    is_exhausted = stalled >= 20 or available + sizes["SwapFree"] < FULL
    return "is out of memory: see 'fleetctl top', and give services a limit" if is_exhausted else ""


def _pressure() -> str:
    try:
        return Path("/proc/pressure/memory").read_text("ascii")
    except OSError:  # the kernel was built or started without it
        return ""


class Vitals:
    """Looks at the machine, and keeps its faults.

    :param network_problem: says why the engine lacks the containers' network, or ""
    :param is_cut_off: says whether no other machine answers through its tunnel
    :param repair_pool: tries to make a read-only pool writable
    :param changed: is called after changes
    """

    def __init__(
        self,
        engine: Engine,
        network_problem: Callable[[], str],
        is_cut_off: Callable[[], bool],
        repair_pool: Callable[[], Awaitable[None]],
        changed: Callable[[], None],
    ) -> None:
        self._engine, self._network_problem = engine, network_problem
        self._is_cut_off, self._changed = is_cut_off, changed
        self._faults, self.engine_root, self._repair_pool = Faults(), "", repair_pool
        self._is_engine_silent = False
        self.count_lent: Callable[[str], int] = lambda _folder: 0
        """Returns the free bytes at a folder that are those of its reserve."""

    @property
    def faults(self) -> Mapping[str, str]:
        return dict(self._faults.current)

    @property
    def recovering(self) -> tuple[str, ...]:
        return self._faults.recovering

    @property
    def has_no_engine(self) -> bool:
        return ENGINE in self._faults.current and self._is_engine_silent

    def _see(self, kind: str, problem: str, begun: float) -> None:
        had, recovering = self._faults.current.get(kind), self.recovering
        self._faults.see(kind, problem, begun, time.monotonic())
        if had != self._faults.current.get(kind):
            log.warning("this machine %s", problem or f"has no fault of its {kind} any more")
        if had != self._faults.current.get(kind) or recovering != self.recovering:
            self._changed()

    async def run(self) -> None:
        """Look for ever. What hangs holds up no other look."""
        await asyncio.sleep(START_SECONDS)
        await asyncio.gather(self._watch_engine(), self._watch_disks(), self._watch_others())

    async def _watch_engine(self) -> None:
        name = "podman" if is_podman() else "docker"
        while True:
            begun, problem = time.monotonic(), ""
            try:
                await self._engine.ping(LASTS)
            except OSError:
                problem = f"has a {name} that does not answer: see 'systemctl status {name}' there"
            has_socket = os.path.lexists(SOCKET)
            self._is_engine_silent = has_socket and bool(problem)
            self._see(ENGINE, (problem or self._network_problem()) if has_socket else "", begun)
            await asyncio.sleep(LOOK_SECONDS)

    async def _watch_disks(self) -> None:
        while True:
            self.engine_root = self.engine_root or await self._engine.root()
            begun, least = time.monotonic(), ROOMY if DISK in self._faults.current else FULL
            look = asyncio.ensure_future(asyncio.to_thread(_probe_disks, self.engine_root, least, self.count_lent))
            while not (await asyncio.wait([look], timeout=DISK_SECONDS))[0]:
                self._see(DISK, "has a disk that does not answer: see 'journalctl -k' there", begun)
            self._see(DISK, problem := look.result() or await self._pool_problem(), begun)
            await asyncio.sleep(LOOK_SECONDS if problem else 2 * LOOK_SECONDS)

    async def _pool_problem(self) -> str:
        """The pool is mounted anew only once this is a fault, for which applications with a standby begin to leave."""
        if DISK in self._faults.current:
            await self._repair_pool()
        return f"has a read-only disk at {POOL_FOLDER}: see 'journalctl -k', and reboot it" * pool_repair.is_read_only()

    async def _watch_others(self) -> None:
        hint = "open the UDP port of the tunnels (network_port), or see 'journalctl -u flotilla-supervisor' there"
        while True:
            now = time.monotonic()
            self._see(MEMORY, memory_problem(Path("/proc/meminfo").read_text("ascii"), _pressure), now)
            self._see(NETWORK, f"reaches no other machine through the network: {hint}" * self._is_cut_off(), now)
            await asyncio.sleep(LOOK_SECONDS)
