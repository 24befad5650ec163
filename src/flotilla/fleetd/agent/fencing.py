# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Stopping units with ``OnPartition=stop`` before another machine may start them: by the agent, or without it."""

from __future__ import annotations

import asyncio
import logging
import subprocess
import time
from collections.abc import Callable, Sequence
from typing import Any

from ... import etcd as e
from ..model import LAUNCHED, LOADED
from ..presence import now, trusted_until
from ..state_files import StateFiles
from ..systemd import Systemd
from .states import Publisher

log = logging.getLogger(__name__)

LATER = "later"
"""Instead of a service's result, when :func:`fence_later` asks."""


class Fence:
    """Knows whether the machine may have been taken for dead, so that its fenced units must not run (``is_up``).

    ``on_change`` is called with the reason when that changes.
    """

    def __init__(self, state_files: StateFiles, publisher: Publisher, on_change: Callable[[str], None]) -> None:
        self.is_up = False
        self._state_files = state_files
        self._publisher = publisher
        self._on_change = on_change

    async def run(self) -> None:
        """Up when the machine's lease may have ended, down when there is one and etcd was read again."""
        while True:
            lease = self._publisher.lease
            left = (trusted_until(self._state_files) if lease is None else lease.deadline) - now()
            if not self.is_up:
                if left > 0:
                    await asyncio.sleep(min(left, 1.0))
                    continue
                self.is_up = True
                self._on_change("the machine may be declared dead, stopping its OnPartition=stop units")
            elif left > 0 and lease is not None:
                try:
                    await self._publisher.assignments.read()
                except e.EtcdError as exc:
                    log.info("still fenced: %s", exc)
                else:
                    self.is_up = False
                    self._on_change("the machine is present again")
                    continue
            await asyncio.sleep(0.2)


async def stop_in_time(systemd: Systemd, name: str, grace: float) -> None:
    """Stop a fenced unit before another machine may start it, with SIGKILL when it takes half of the ``grace``."""
    stop = asyncio.ensure_future(systemd.stop(name))
    done, _pending = await asyncio.wait([stop], timeout=grace / 2)
    if not done:
        log.warning("%s does not stop, killing it", name)
        await systemd.kill(name)
    await stop


def must_fence(service_result: str, deadline: float, moment: float) -> bool:
    """Whether a fleetd that ended this way leaves its ``OnPartition=stop`` units to nobody.

    ``deadline`` is until when its lease surely lived and ``moment`` is now, both in seconds since boot. One that ended
    otherwise than by its watchdog is started again at once and looks after its units itself, unless it cannot start:
    :func:`fence_later`.
    """
    if service_result in ("", "success"):
        return False
    return service_result == "watchdog" or deadline <= moment


def fence_later(seconds: float, command: Sequence[str]) -> None:
    """Have systemd decide again when the lease is over: the fleetd that is started now may hang before it is ready."""
    timer = [f"--on-active={max(seconds, 0.1):.1f}s", "--timer-property=AccuracySec=100ms"]
    subprocess.run(
        ["systemd-run", "--quiet", "--collect", *timer, f"--setenv=SERVICE_RESULT={LATER}", "--", *command],
        check=False,
        timeout=10,
    )


def _service_of(record: dict[str, Any]) -> str:
    """What systemd calls the unit of a record."""
    return str([*record.get("services", ()), record.get("name")][0])


def fence(state_files: StateFiles, grace: float) -> None:
    """Stop what must not run beside a copy elsewhere: fleetd hangs, and nobody else on this machine will do it.

    What does not stop within half of the ``grace`` (seconds) is killed.
    """
    records = {name: state_files.read(name) for name in state_files.names("unit-")}
    fenced = {name: r for name, r in records.items() if r.get("fenced") is True and r.get("job") == LAUNCHED}
    stops = {}
    for record_name, record in fenced.items():
        unit = _service_of(record)
        log.warning("stopping %s, because fleetd does not look after it", unit)
        stops[record_name] = subprocess.Popen(["systemctl", "stop", "--", unit])
    end = time.monotonic() + grace / 2
    for record_name, process in stops.items():
        unit = _service_of(fenced[record_name])
        try:
            process.wait(max(0.0, end - time.monotonic()))
        except subprocess.TimeoutExpired:
            log.warning("%s does not stop, killing it", unit)
            subprocess.run(["systemctl", "kill", "-s", "KILL", "--", unit], check=False, timeout=grace / 2)
            process.wait(grace / 2)
        state_files.write(record_name, {**fenced[record_name], "job": LOADED})
