# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The journal of any unit as journalctl prints it, for ``fleetctl journal`` and the report on a failed release."""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import aclosing, closing

from ... import etcd as e
from ...common import codec
from ...common.lazy_dataclass import dataclass
from ...messages import stream_calls as calls
from ...runtime.link import Channel, GoneError, MachineCall, Open
from ..cluster.remote_exec import Answer, Request, command, run


@dataclass(frozen=True)
class ReadJournal(calls.StreamCall):
    """Give the answer to a request for a journal as ``OUTPUT``."""

    name = "read-journal"
    request: Request


async def send_journal(channel: Channel, request: Request, service: str) -> int:
    """Answer the call, and return journalctl's exit status. ``service`` is what systemd calls the unit."""
    if request.what != "journal":
        raise ValueError(f"{request.what!r} is no request for a journal")
    status = 1
    async with aclosing(run(request, service)) as answers:
        async for one in answers:
            await channel.send(calls.OUTPUT, one.text.encode())
            status = one.code or 0
    return status


async def read_journal(open_stream: Open, machine: str, request: Request) -> AsyncIterator[Answer]:
    """Yield the pieces of a machine's answer, with the errors of ``remote_exec.execute``. The first is empty."""
    command(request)
    try:
        with closing(
            await open_stream(machine, MachineCall(ReadJournal.name, codec.encode(ReadJournal(request))))
        ) as link:
            yield Answer("")
            while (message := await link.receive(calls.SILENCE))[0] != calls.END:
                if message[1]:
                    yield Answer(message[1].decode())
    except (OSError, GoneError) as error:
        raise e.Unreachable(f"machine {machine} did not answer: {error}") from None
    end = calls.decode_message(calls.End, message[1])
    yield Answer(f"{end.error}\n", 2) if end.error else Answer("", end.status)
