# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Counts the runs of units that may run only so often, over all machines.

A migration begins once for each revision of its unit. What has the mark ``Retries`` is restarted that many times. A
replica's last failure does not count if a fault of its machine may have caused it.
"""

from __future__ import annotations

import asyncio
import logging
import math
import time
from collections.abc import Callable, Mapping
from dataclasses import dataclass, replace

from ... import etcd as e
from ...store.jobs import JobRecord, Tally, combine_tallies
from ...store.model import LAUNCHED, Assignment, Unit, decode_all, encode_record
from ..host.systemd import ActiveState
from .assignments import Assignments
from .local import Local, Step

log = logging.getLogger(__name__)

#: Seconds after a failure in which a fault of the machine explains it: the supervisor reports only one that lasts.
FAULT_SECONDS = 90.0
#: Seconds in which a replica is excused once at most, as it may be what makes the machine sick.
EXCUSE_SECONDS = 86400.0


@dataclass
class _Count:
    """What this machine knows of the runs of one revision of a unit. Times are monotonic."""

    revision: int
    stored: Tally | None = None
    """As etcd has it; None until that is read."""
    failures: int = 0
    """Those that etcd does not have yet."""
    is_reset: bool = False
    """Whether the failures that etcd has no longer count."""
    is_unused: bool = False
    """Whether this process has recorded a migration's run, and has not started it yet."""
    ended_at: float = -math.inf
    """When it has failed for good."""
    is_excused: bool = False

    @property
    def tally(self) -> Tally:
        stored = self.stored or Tally(self.revision)
        if self.is_reset:
            stored = replace(stored, resets=stored.resets + 1, failures=0)
        return replace(stored, failures=stored.failures + self.failures)


class Attempts:
    """Tells the agent which units must not run again, and which get another run.

    :param kick: has the agent look at a unit
    :param changed: is called with a unit of which there is something else to tell
    """

    def __init__(
        self,
        assignments: Assignments,
        local: Mapping[str, Local],
        kick: Callable[[str], None],
        changed: Callable[[str], None],
    ) -> None:
        self._assigned, self._local, self._kick, self._changed = assignments, local, kick, changed
        self._counts: dict[str, _Count] = {}
        self._up_since: dict[str, float] = {}
        """When this process has first seen each unit up since its last failure."""
        self._excused_at: dict[str, float] = {}
        self._unwritten: set[str] = set()
        """Units whose last write has failed."""
        self._has_faults = False
        self._has_news, self._writing = asyncio.Event(), asyncio.Lock()

    def _find(self, name: str) -> tuple[Unit, _Count] | None:
        """Return a launched unit of an application with its count."""
        want = self._assigned.wanted.get(name)
        if want is None or want.desired != LAUNCHED or not (unit := Unit(name, want.options)).application:
            return None
        if name not in self._counts or self._counts[name].revision != want.revision:
            self._counts[name] = _Count(want.revision)
        return unit, self._counts[name]

    def forget(self, name: str) -> None:
        self._counts.pop(name, None)
        self._up_since.pop(name, None)

    def _is_spent(self, name: str) -> bool:
        found = self._find(name)
        return found is not None and 0 < found[0].retries < found[1].tally.failures

    def is_excused(self, name: str) -> bool:
        """Whether a replica is down by a fault of this machine, and is to run again."""
        return (found := self._find(name)) is not None and found[1].is_excused

    def amend(self, step: Step, want: Assignment | None, have: Local | None) -> Step:
        """Return the agent's next step: a stop after the last retry, and a start when a fault is over."""
        if step is not Step.NOTHING or want is None or have is None or have.job != LAUNCHED:
            return step
        if self.is_excused(want.name):
            # the leader may have recorded its end before the fault showed, and takes that back
            return step if self._has_faults or want.done else Step.START
        return Step.STOP if self._is_spent(want.name) and not have.done else step

    async def may_start(self, name: str) -> bool:
        """Return whether a unit has a run left, and record that of a migration. Raises EtcdError."""
        if (found := self._find(name)) is None or not (found[0].is_job or found[0].retries):
            return True
        unit, count = found
        async with self._writing:
            if count.stored is None or name not in self._unwritten:
                count.stored = await self._read(unit, count.revision)
            if unit.is_job and not count.is_unused:
                if count.stored.has_begun:
                    return False
                count.is_unused = True  # before the write, which may arrive although it fails
            await self._write(name, count, has_begun=unit.is_job)
        return not self._is_spent(name)

    def note_start(self, name: str) -> None:
        """Note that systemd was told to start a unit."""
        if count := self._counts.get(name):
            count.is_unused = count.is_excused = False

    def begin_anew(self, name: str) -> None:
        """Give a unit all of its retries again."""
        if (found := self._find(name)) and found[0].retries:
            found[1].is_reset, found[1].failures = True, 0
            self._has_news.set()

    def on_state(self, name: str, old: ActiveState, new: ActiveState) -> None:
        found, local, moment = self._find(name), self._local.get(name), time.monotonic()
        # also before a new process has read its assignments
        if new.sub in ("start", "running"):
            self._up_since.setdefault(name, moment)
        if found is None or local is None or not local.is_copy_of(self._assigned.wanted[name]):
            return
        unit, count = found
        if new.sub.startswith("auto-restart"):
            if unit.retries and not old.sub.startswith("auto-restart"):
                if moment > self._up_since.pop(name, moment) + unit.retry_window:
                    self.begin_anew(name)
                count.failures += 1
                self._has_news.set()
                self._stop_if_spent(name)
        elif new.active in ("activating", "active"):
            count.ended_at, count.is_excused = -math.inf, False
        elif new.active == "failed" and old.active not in ("failed", "inactive") and unit.is_never_restarted:
            count.ended_at = moment
            self._excuse(name)

    def _stop_if_spent(self, name: str) -> None:
        if self._is_spent(name):
            self._kick(name)

    def note_end(self, name: str) -> None:
        """Note that a unit is left down, as it has no run left."""
        log.warning("unit %s is not started again, as it has had all of its runs", name)
        if count := self._counts.get(name):
            count.ended_at, count.is_excused = time.monotonic(), False
            self._excuse(name)

    def note_faults(self, has_faults: bool) -> None:
        """Note whether the machine is sick."""
        had_faults, self._has_faults = self._has_faults, has_faults
        for name in list(self._counts) if has_faults != had_faults else ():
            self._excuse(name)
            if self.is_excused(name):
                self._kick(name)

    def _excuse(self, name: str) -> None:
        """Take back the end of a replica that has failed with its machine. A migration may have done its work."""
        if not self._has_faults or (found := self._find(name)) is None or found[0].is_job:
            return
        count, moment = found[1], time.monotonic()
        if count.ended_at + FAULT_SECONDS > moment > self._excused_at.get(name, -math.inf) + EXCUSE_SECONDS:
            log.warning("unit %s has failed with its machine, and is started again where there is no fault", name)
            count.is_excused, self._excused_at[name] = True, moment
            self.begin_anew(name)
            self._changed(name)

    async def _read(self, unit: Unit, revision: int) -> Tally:
        keys = self._assigned.keys
        prefix = keys.job(self._assigned.machine_id, unit.name) if unit.is_global else keys.all("job")
        kvs = [kv for kv in (await self._assigned.etcd.prefix(prefix)).kvs if keys.split(kv.key)[2] == unit.name]
        return combine_tallies(decode_all(JobRecord, keys.all("job"), kvs).values(), revision)

    async def _write(self, name: str, count: _Count, has_begun: bool = False) -> None:
        """Bring a count that has been read up to date in etcd."""
        before, tally = count.stored, count.tally
        count.stored = replace(tally, has_begun=tally.has_begun or has_begun)
        count.failures, count.is_reset = 0, False
        if count.stored != before or name in self._unwritten:
            self._unwritten.add(name)
            key = self._assigned.keys.job(self._assigned.machine_id, name)
            await self._assigned.etcd.txn([], [e.op_put(key, encode_record(JobRecord(tally=count.stored)))])
            self._unwritten.discard(name)

    async def _save(self, name: str) -> None:
        async with self._writing:
            if (found := self._find(name)) and (found[1].failures or found[1].is_reset or name in self._unwritten):
                unit, count = found
                count.stored = count.stored or await self._read(unit, count.revision)
                self._stop_if_spent(name)
                await self._write(name, count)

    async def run(self) -> None:
        """Write failures to etcd, for ever. systemd does not wait for that, so replicas restart without a quorum."""
        delay = 0.2
        while True:
            await self._has_news.wait()
            self._has_news.clear()
            try:
                for name in list(self._counts):
                    await self._save(name)
                delay = 0.2
            except e.EtcdError as error:
                log.info("cannot record the failures of replicas yet: %s", error)
                self._has_news.set()
                delay = await e.backoff(delay)
