# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Tells the cluster of jobs that were stopped in the middle of a run."""

from __future__ import annotations

import asyncio
import logging
import time

from ... import etcd as e
from ...messages.times import time_text
from .assignments import Assignments

log = logging.getLogger(__name__)

KEPT_SECONDS = 86400


class CutRuns:
    """Each record has a lease of its own, as the unit leaves the machine, and the machine may reboot."""

    def __init__(self, assignments: Assignments) -> None:
        self._assignments = assignments
        self._unwritten: asyncio.Queue[tuple[str, str]] = asyncio.Queue()

    def add(self, name: str) -> None:
        """Note that a job's run is cut now. It does not wait for etcd, which a fenced machine cannot reach."""
        log.warning("unit %s is stopped before its run has finished", name)
        self._unwritten.put_nowait((name, time_text(time.time())))

    async def run(self) -> None:
        """Write the records, for ever."""
        assigned, delay = self._assignments, 0.2
        while True:
            name, moment = await self._unwritten.get()
            try:
                lease = await assigned.etcd.lease_grant(KEPT_SECONDS)
                await assigned.etcd.txn([], [e.op_put(assigned.keys.cut(assigned.machine_id, name), moment, lease)])
                delay = 0.2
            except e.EtcdError as error:
                log.info("cannot record the cut run of %s yet: %s", name, error)
                self._unwritten.put_nowait((name, moment))
                delay = await e.backoff(delay)
