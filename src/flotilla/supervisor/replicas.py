# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""All replicas of this machine: hands them their calls, and removes the containers of those that have left."""

from __future__ import annotations

import asyncio
import logging
import os
import shutil
import time
from collections.abc import Awaitable, Callable
from contextlib import suppress
from pathlib import Path

from .. import etcd as e
from ..common.layout import UNIT_FILES
from ..common.unit.records import FILES
from ..store.model import INACTIVE, Target, Unit
from . import calls, files, host
from .factory import Factory
from .replica import Replica

log = logging.getLogger(__name__)
UNITS = Path(UNIT_FILES)
#: Seconds between two looks for what no event tells of: a unit that was stopped here has been placed elsewhere.
SWEEP_SECONDS = 10.0
#: Seconds for which a global unit may be off a running machine, as during a drain, and keep its container.
GLOBAL_SECONDS = 3600.0
#: Returns the record of a unit in etcd, None if there is none, and where it is placed. Raises EtcdError.
ReadPlacement = Callable[[str], Awaitable[tuple[Unit | None, Target]]]


def has_left(unit: Unit | None, target: Target, machine: str, seconds_away: float) -> bool:
    """Whether a unit that is not installed on a machine has left it. One that has no machine may come back."""
    if unit is None or unit.desired == INACTIVE:
        return True
    return seconds_away > GLOBAL_SECONDS if unit.is_global else target.machine not in ("", machine)


def _has_changed(path: str, since: float) -> bool:
    with suppress(OSError):  # a restart would fail without it
        return not path.startswith(FILES) and host.locate(path).stat().st_ctime > since
    return False


def _is_installed(replica: Replica) -> bool:
    return replica.is_wanted or os.path.exists(UNITS / replica.own.unit)


class Replicas:
    """The replicas of the machine with this id."""

    def __init__(self, factory: Factory, machine: str, read_placement: ReadPlacement) -> None:
        self._factory, self._machine, self._read_placement = factory, machine, read_placement
        self._replicas: dict[str, Replica] = {}
        self._away_since: dict[str, float] = {}

    def list_services(self) -> list[str]:
        """Return the units whose containers are to run all the time, and have come up."""
        return [unit for unit, replica in self._replicas.items() if replica.is_running_service]

    def _find(self, unit: str) -> Replica:
        if unit not in self._replicas:
            self._replicas[unit] = Replica(unit, self._factory)
        return self._replicas[unit]

    async def run(self) -> None:
        """Serve calls and remove leftovers, for ever."""
        containers = self._factory.containers
        calls.listen(host.STATE, lambda call: self._find(call.unit).take(call))
        containers.on_running = self._stop_if_unwanted  # only now is it known which units run
        await containers.is_listed.wait()
        while True:
            for unit in {one.unit for one in containers.known.values() if one.pid} - {""}:
                self._stop_if_unwanted(unit)
            for unit in {*self._replicas, *(one.unit for one in containers.known.values())} - {""}:
                if not self._find(unit).lock.locked():
                    await self.release(unit)
            await containers.retry_damaged()
            files.remove_unused_joined()
            await asyncio.sleep(SWEEP_SECONDS)

    def _stop_if_unwanted(self, unit: str) -> None:
        """Stop a container that runs without its unit: it would write beside the replica on another machine."""
        if not (replica := self._find(unit)).is_wanted:
            replica.end_unwanted()

    async def release(self, unit: str) -> None:
        """Remove the containers of a unit if it has left this machine. What fails is tried again later."""
        replica = self._find(unit)
        if _is_installed(replica):
            self._away_since.pop(unit, None)
            return
        if self._factory.containers.has_no_engine:
            return
        away = time.monotonic() - self._away_since.setdefault(unit, time.monotonic())
        try:
            # a stop may still hold the lock; a unit that comes back would hold it for as long as it runs
            async with asyncio.timeout(SWEEP_SECONDS) as waiting, replica.lock:
                waiting.reschedule(None)
                if self._replicas.get(unit) is not replica or _is_installed(replica):
                    return
                if has_left(*await self._read_placement(unit), self._machine, away):
                    await self._remove(replica)
        except (e.EtcdError, TimeoutError) as error:
            log.debug("the container of %s stays for now: %s", unit, error)
        except (OSError, ValueError) as error:
            log.warning("cannot remove the container of %s: %s", unit, error)

    async def _remove(self, replica: Replica) -> None:
        await replica.own.stop_all()
        for container in replica.own.list_all():
            await self._factory.remove(container)
        files.remove_unused_joined()
        await self._factory.files.remove_unused_copies()
        if not replica.is_wanted:
            shutil.rmtree(replica.own.folder)
            del self._replicas[replica.own.unit]
            self._away_since.pop(replica.own.unit, None)

    async def list_outdated(self) -> list[str]:
        """Return the running units of which a file with variables has changed since it was read."""
        records = {unit: one.own.record for unit, one in self._replicas.items() if one.is_wanted}
        changed = (
            unit for unit, one in records.items() if any(_has_changed(path, one.resolved_at) for path in one.env_files)
        )
        return await asyncio.to_thread(lambda: sorted(changed))
