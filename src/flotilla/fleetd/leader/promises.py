# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Waits out the promises on which a missing machine may still run units. :mod:`..cluster.promise_rule` has the rule."""

from __future__ import annotations

import asyncio
import logging
import math
from collections.abc import Awaitable, Callable, Collection

from ...messages.data_calls import ReadPromise
from ...messages.machine_requests import MachineReport, MachineRequest
from ...runtime.clock import now
from ...store.promises import Promiser, Promisers
from ..cluster import promise_rule as rule
from .records import ClusterRecords

log = logging.getLogger(__name__)

#: The least seconds between two questions to a promiser.
RETRY_SECONDS = 0.5
#: Stands for the promisers in a record that cannot be read: it is never present.
_UNKNOWN = Promiser("", "")


def list_promisers(
    records: ClusterRecords, holder: str, units: Collection[str] = (), applications: Collection[str] = ()
) -> set[Promiser]:
    """Return the promisers that a machine has named for these units and applications."""
    if records.keys.promisers(holder) in records.broken:
        return {_UNKNOWN}
    named = records.promisers.get(holder, Promisers()).by_unit
    return {promiser for unit, promiser in named.items() if unit in units or promiser.application in applications}


def list_written_off(records: ClusterRecords, holder: str, promisers: Collection[Promiser]) -> set[Promiser]:
    """Return the promisers of which an operator has said that they and their holder are switched off, by draining both.

    Nothing that the cluster observes tells two dead machines from two that are cut off together. Only a restore, which
    a person asks for, takes this word: a drain alone starts nothing.
    """

    def is_off(machine: str) -> bool:
        return records.is_gone(machine) and records.is_vacated(machine)

    return {promiser for promiser in promisers if is_off(holder) and is_off(promiser.machine)}


def explain_silence(records: ClusterRecords, holder: str, promisers: Collection[Promiser]) -> str:
    """Return why nobody can know whether a missing machine has stopped, and what to do; "" if it can be known."""
    silent = sorted(promiser.machine for promiser in promisers if records.is_gone(promiser.machine))
    if not silent or not records.is_gone(holder):
        return ""
    host = records.host_name(holder)
    # site.yml forgets no machine while it misses one of the inventory
    return (
        f"{host} may still be writing, as its standby machine {records.host_name(silent[0])} is away too and may have"
        f" promised not to take over: bring one of them back, or switch both off. Then say so with 'fleetctl drain"
        f" --no-block {holder} {silent[0]}' and restore, or take both out of the inventory and run site.yml"
    )


class PromiseWaits:
    """Asks the promisers of missing machines until their promises are over.

    :param on_answer: is called when it has learnt when a machine has stopped
    :ivar ask: has a machine answer a request; while it is None no promise ends
    """

    def __init__(self, on_answer: Callable[[], None]) -> None:
        self.ask: Callable[[str, MachineRequest], Awaitable[MachineReport]] | None = None
        self._on_answer = on_answer
        self._stop_times: dict[tuple[str, Promiser], asyncio.Task[float]] = {}
        """By when each holder has begun to stop."""

    def count_left(self, records: ClusterRecords, holder: str, promisers: Collection[Promiser], grace: float) -> float:
        """Return the seconds until a missing machine has stopped what it ran on promises; infinity while not known."""
        left = 0.0
        for promiser in promisers:
            if (task := self._stop_times.get((holder, promiser))) is None:
                task = self._stop_times[holder, promiser] = asyncio.create_task(self._learn(records, promiser))
                task.add_done_callback(lambda _task: self._on_answer())
            left = max(left, rule.find_stop_time(0.0, grace, task.result()) - now() if task.done() else math.inf)
        return left

    async def _learn(self, records: ClusterRecords, promiser: Promiser) -> float:
        while True:
            if self.ask and not records.is_gone(promiser.machine):
                report = await self.ask(promiser.machine, MachineRequest.of(ReadPromise(promiser.application)))
                if report.failure:
                    log.info("machine %s does not say what it has promised: %s", promiser.machine, report.failure)
                elif (stop_time := rule.find_stop_time(report.get(ReadPromise), 0.0, now())) < math.inf:
                    return stop_time
            await asyncio.sleep(RETRY_SECONDS)

    def forget(self, holder: str | None = None) -> None:
        """Drop what is known of a machine, or of all: one that has been present may have got new promises."""
        for key in [key for key in self._stop_times if holder in (None, key[0])]:
            self._stop_times.pop(key).cancel()
