# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Asks this machine's supervisor for its report, and follows what it says of the machine's health."""

from __future__ import annotations

import asyncio
import json
import os
import time
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager, closing, suppress

from ...common import codec
from ...common.layout import RUNTIME
from ...common.network import CONTROL_SOCKET, NetworkReport
from ...common.unit.faults import NETWORK, Health
from ...messages.machine_calls import decode_report, encode_request
from ...messages.machine_requests import MachineReport, MachineRequest
from ...messages.overview import Figures

SECONDS, RELEASE_SECONDS, QUICK_SECONDS = 30.0, 10.0, 3.0
#: Seconds after which the supervisor's silence is a fault.
SILENCE = 45.0
SILENT = "has a supervisor that does not answer: see 'journalctl -u flotilla-supervisor'"
_LINE_MAX = 2**24


@asynccontextmanager
async def _send(path: str, **request: object) -> AsyncIterator[asyncio.StreamReader]:
    """Send a request to the socket at this path, and give the stream of its answers. Raises OSError."""
    reader, writer = await asyncio.open_unix_connection(path, limit=_LINE_MAX)
    with closing(writer):
        writer.write(json.dumps(request).encode() + b"\n")
        yield reader


async def _read_answer(reader: asyncio.StreamReader) -> dict[str, object]:
    """Return the next answer. Raises ValueError for a refusal, which would be decoded as a report of nothing wrong."""
    answer = json.loads(await reader.readline())
    if not isinstance(answer, dict) or "error" in answer:
        raise ValueError(f"the supervisor answers {answer}")
    return answer


async def read_figures() -> Figures:
    """Return the figures of this machine's services; none if the supervisor does not tell them at once."""
    try:
        async with asyncio.timeout(QUICK_SECONDS), _send(CONTROL_SOCKET, action="figures") as reader:
            return codec.decode(Figures, await _read_answer(reader))
    except (OSError, ValueError):  # that is a fault, and has a metric of its own
        return Figures()


async def report(path: str = CONTROL_SOCKET) -> NetworkReport:
    """Return the report once the service has applied what etcd holds now; if it does not answer, that is its error."""
    try:
        async with asyncio.timeout(SECONDS), _send(path, action="report") as reader:
            return codec.decode(NetworkReport, await _read_answer(reader))
    except (OSError, ValueError) as error:
        why = getattr(error, "strerror", None) or "no answer"
        hint = "see 'journalctl -u flotilla-supervisor' there, or run site.yml"
        return NetworkReport(errors=(f"has no supervisor that answers ({why}): {hint}",))


async def pass_on(request: MachineRequest, path: str = CONTROL_SOCKET) -> MachineReport:
    """Return the supervisor's report on a request, or one with the reason for which it gives none."""
    try:
        async with (
            asyncio.timeout(request.seconds),
            _send(path, action="call", request=encode_request(request)) as reader,
        ):
            return decode_report(await _read_answer(reader))
    except OSError:
        return MachineReport(errors=(SILENT,))
    except ValueError as error:
        return MachineReport(errors=(str(error),))


async def try_passing_on(request: MachineRequest) -> MachineReport | None:
    """Return the supervisor's report on a request; None unless it gives one soon, and without an error."""
    with suppress(TimeoutError):  # the caller has another way, which also says what is wrong
        async with asyncio.timeout(QUICK_SECONDS):
            report = await pass_on(request, CONTROL_SOCKET)
            return None if report.errors else report
    return None


async def read_health() -> Health | None:
    """Return the machine's health as it is now; None if the supervisor stays silent for ``SECONDS``.

    It is the first line of a new stream: the last line of the followed one may be from before the supervisor hung.
    """
    # the caller reports the silence
    with suppress(TimeoutError):
        async with asyncio.timeout(SECONDS):
            while True:
                # it restarts
                with suppress(OSError, ValueError):
                    async with _send(CONTROL_SOCKET, action="health") as reader:
                        return codec.decode(Health, await _read_answer(reader))
                await asyncio.sleep(0.2)
    return None


async def follow_health(tell: Callable[[Health], None], path: str = CONTROL_SOCKET) -> None:
    """Tell the machine's health at each change, for ever. A machine without the service has no faults."""
    heard = time.monotonic()
    while True:
        # it restarts or hangs
        with suppress(OSError, ValueError):
            async with _send(path, action="health") as reader:
                while True:
                    async with asyncio.timeout(SILENCE):
                        health = codec.decode(Health, await _read_answer(reader))
                    heard = time.monotonic()
                    tell(health)
        if not os.path.exists(path):  # noqa: ASYNC240 (in memory)
            heard = time.monotonic()
            tell(Health())
        elif time.monotonic() > heard + SILENCE:
            tell(Health({NETWORK: SILENT}))
        await asyncio.sleep(2.0)


async def release(unit: str) -> None:
    """Have the container removed that was kept for a unit which is no longer installed, if the unit has left."""
    if os.path.exists(f"{RUNTIME}/replicas/{unit}"):  # noqa: ASYNC240 (in memory)
        with suppress(OSError):  # the supervisor finds it by itself, a little later
            async with asyncio.timeout(RELEASE_SECONDS), _send(CONTROL_SOCKET, action="release", unit=unit) as reader:
                await reader.readline()
