# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Finds out when a container that has started is up: by its health check, else by its ports."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Awaitable, Callable, Collection
from contextlib import suppress

from . import host
from .containers import Containers
from .engine import Engine
from .inspection import Inspection

#: Seconds between health checks until one has passed. A database that is being made answers for a moment before others
#: can use it: so the first check comes no sooner than with docker 25 and later, but for an update, which has its data.
CHECK_SECONDS, CHECK_SECONDS_AT_UPDATE = 5.0, 0.5
#: Seconds for which a new container may be unhealthy until whoever waits for its unit hears of it: some programs need
#: longer at their first start than their health check gives them.
LATE = 60.0
#: Seconds for which a container without a health check and without ports has to run to be up.
SETTLE = 1.0
#: Seconds after which people are told that a container does not listen yet.
SLOW = 5.0
#: Seconds that a new version which listens on one port has for the others: it may have given them up.
OTHER_PORTS = 10.0
#: From here on Linux chooses ports for programs that ask for any, and so another one at each start.
FIRST_EPHEMERAL_PORT = 32768
MOST_PORTS = 32
# In the kernel's tables: the state of a socket that waits for clients, and what precedes an IPv4 address in IPv6.
_WAITING, _MAPPED = {"tcp": "0A", "udp": "07"}, "0000000000000000FFFF0000"

#: Is told why a container is not up yet, and whether that counts as an error by now.
Report = Callable[[str, bool], Awaitable[None]]


class NotUpError(OSError):
    """A new version has failed; the text can follow "the new version"."""


def _is_loopback(address: str) -> bool:
    plain = address.removeprefix(_MAPPED)
    return plain.endswith("7F") if len(plain) == 8 else plain == "00000000000000000000000001000000"


def read_listeners(pid: int, protocol: str) -> dict[str, int]:
    """Map the inode of each socket that listens in a process's network, other than on loopback, to its port."""
    rows: list[list[str]] = []
    for table in (protocol, f"{protocol}6"):
        with suppress(OSError):  # it has ended, or there is no IPv6
            rows += map(str.split, (host.PROCESSES / f"{pid}/net/{table}").read_text("ascii").splitlines())
    places = {row[9]: row[1].split(":") for row in rows if row[3] == _WAITING[protocol]}
    return {inode: int(port, 16) for inode, (address, port) in places.items() if not _is_loopback(address)}


async def list_ports(pid: int, protocol: str = "tcp") -> set[int]:
    """Return the ports on which the network namespace of a process listens, other than on loopback."""
    return {*(await asyncio.to_thread(read_listeners, pid, protocol)).values()}


async def list_open_ports(pid: int) -> tuple[int, ...]:
    """Return the lowest ports of TCP and UDP on which it listens, few enough for a record that all machines read."""
    return tuple(sorted({*await list_ports(pid), *await list_ports(pid, "udp")})[:MOST_PORTS])


def _explain_health(container: Inspection) -> str:
    said = container.last_check
    if "/bin/sh" in said and ("exec failed" in said or "executable file" in said):  # docker, podman
        return "has no /bin/sh for its health check: give its command as a list of words (CMD)"
    return f"is not healthy yet; its check exits with {said}"


class Readiness:
    """Waits for one started container. Each wait also ends when the container does."""

    def __init__(self, engine: Engine, containers: Containers, container: Inspection) -> None:
        self._engine, self._containers, self._started = engine, containers, container
        self.problem = "is not up yet"
        """What it is waiting for, in words that follow the container."""

    def _find_running(self) -> Inspection | None:
        now = self._containers.known.get(self._started.id)
        return now if now and now.pid and now.pid == self._started.pid else None

    async def _pause(self, seconds: float) -> None:
        await self._containers.await_change(self._started.unit, seconds)

    async def await_start(self, ports: Collection[int], report: Report) -> None:
        """Return when the container is healthy, or without a health check listens on one of the ports."""
        await (self._await_health(CHECK_SECONDS, report) if self._started.health else self._await_port(ports, report))

    async def await_update(self, ports: Collection[int], old_ports: Collection[int]) -> None:
        """As :meth:`await_start`, but it also has to listen as the old version does. Raises NotUpError."""
        if self._started.health:
            await self._await_health(CHECK_SECONDS_AT_UPDATE, None)
        else:
            await self._await_port(ports, None)
            await self._await_old_ports(set(old_ports))
        if not self._find_running():
            ended = self._containers.known.get(self._started.id)
            raise NotUpError(f"ended with {ended.exit_code}" if ended else "was removed")

    async def _check_until_passed(self, pause: float) -> None:
        """Run the health check: the engine first does after a whole interval, in which nobody would reach it."""
        while True:
            await asyncio.sleep(pause)
            pause, started = min(2 * pause, CHECK_SECONDS), self._started
            with suppress(OSError):  # it has not passed then
                if await self._engine.execute(started.id, started.health_command, started.health_timeout) == 0:
                    self._containers.wake(started.unit)
                    return

    async def _await_health(self, first_pause: float, report: Report | None) -> None:
        """Without ``report``, being unhealthy raises NotUpError."""
        self.problem = "has not passed its health check (if it needs longer, raise start_timeout)"
        check, due = asyncio.create_task(self._check_until_passed(first_pause)), 0.0
        try:
            while (now := self._find_running()) and now.health != "healthy":
                if now.health == "starting" and check.done():
                    return
                if now.health == "unhealthy" and time.monotonic() >= due:
                    if report is None:
                        raise NotUpError(_explain_health(now))
                    await report(_explain_health(now), bool(due))
                    due = time.monotonic() + LATE
                else:
                    await self._pause(CHECK_SECONDS)
        finally:
            check.cancel()

    async def _await_port(self, ports: Collection[int], report: Report | None) -> None:
        begun, pause = time.monotonic(), 0.02
        if not ports:  # a wrong command or a missing variable does not survive this
            while self._find_running() and (left := begun + SETTLE - time.monotonic()) > 0:
                await self._pause(left)
            return
        self.problem = (
            f"does not listen at 0.0.0.0:{min(ports)} (if it needs longer, raise start_timeout; if it shall not, give"
            " it a health check, or set wait_for_ports)"
        )
        # the kernel has no event for a new listener
        while self._find_running() and (await list_ports(self._started.pid)).isdisjoint(ports):
            if report and time.monotonic() > begun + SLOW:
                await report(f"does not listen at 0.0.0.0:{min(ports)} yet", False)
                report = None
            await self._pause(pause := min(pause * 1.3, 0.5))

    async def _await_old_ports(self, old: set[int]) -> None:
        end = float("inf")
        while old and self._find_running() and time.monotonic() < end:
            ports = {port for port in await list_ports(self._started.pid) if port < FIRST_EPHEMERAL_PORT}
            if old <= ports:
                return
            self.problem = (
                f"does not listen at 0.0.0.0:{min(old - ports)} as the old one did (if it needs longer, raise"
                " start_timeout; if it shall not, give it a health check)"
            )
            end = min(end, time.monotonic() + OTHER_PORTS) if ports else end
            await self._pause(0.2)
