# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Has this machine resume the streams of databases' logs while it misses etcd. With etcd the leader begins new ones."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Awaitable, Callable
from pathlib import Path

from ...messages.commit_logs import RECEIVED, SERVED, STREAMS_FOLDER
from ...messages.data_calls import ResumeLogs
from ...messages.machine_requests import MachineReport, MachineRequest
from ...runtime.clock import now
from ..cluster.promise_rule import count_until_asking
from .fencing import Fence

log = logging.getLogger(__name__)

STREAMS = Path(STREAMS_FOLDER)
#: Seconds that one process looks after the streams, and between two looks at the lease.
CALL_SECONDS, LOOK_SECONDS = 10, 0.5


def _has_streams() -> bool:
    return any(any(STREAMS.glob(f"*/{name}")) for name in (SERVED, RECEIVED))


async def keep_resuming(fence: Fence, ttl: float, ask: Callable[[MachineRequest], Awaitable[MachineReport]]) -> None:
    """Run for ever. ``ask`` has this machine answer a request."""
    while True:
        await asyncio.sleep(max(LOOK_SECONDS, min(count_until_asking(fence.lease_end - now(), ttl), ttl)))
        if count_until_asking(fence.lease_end - now(), ttl) <= 0 and _has_streams():
            report = await ask(MachineRequest.of(ResumeLogs(CALL_SECONDS)))
            if report.failure:
                log.info("a database's log is not resumed yet: %s", report.failure)
