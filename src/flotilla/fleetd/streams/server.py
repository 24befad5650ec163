# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Answers the streams that are opened to this machine."""

from __future__ import annotations

import asyncio
import json
from collections.abc import Callable, Mapping
from contextlib import closing
from functools import partial

from ...common import codec
from ...common.network import CONTROL_SOCKET
from ...common.unit.quadlet import service_of
from ...messages import stream_calls as calls
from ...messages.figures import ReadFigures
from ...runtime.link import Link, MachineCall, answer, discard_input, finish, relay, run_beside
from ..host.supervisor_client import SILENT
from .journal import ReadLogs, send_logs
from .processes import run_node
from .unit_journal import ReadJournal, send_journal

#: Streams that a machine serves at one time.
MOST = 256


_CALLS = {**calls.CALLS, **{kind.name: kind for kind in (ReadLogs, ReadJournal, ReadFigures)}}


class StreamServer:
    """``services`` gives what systemd calls the units that are here."""

    def __init__(self, services: Callable[[], Mapping[str, str]] = dict, supervisor: str = CONTROL_SOCKET) -> None:
        self._services, self._supervisor = services, supervisor
        self._open = 0

    async def serve(self, link: Link, wanted: MachineCall) -> None:
        """Answer a call up to the end of its stream."""
        self._open += 1
        try:
            if self._open > MOST:
                await finish(link, calls.End(error=f"the machine serves {MOST} streams already: end some of them"))
            elif issubclass(_CALLS.get(wanted.name, object), (calls.ReplicaCall, ReadFigures)):
                await self._pass_to_supervisor(link, wanted)
            else:
                await answer(link, partial(self._work, link, wanted))
        finally:
            self._open -= 1

    async def _pass_to_supervisor(self, link: Link, wanted: MachineCall) -> None:
        try:
            reader, writer = await asyncio.open_unix_connection(self._supervisor)
        except OSError:
            await finish(link, calls.End(error=f"the machine {SILENT}"))
            return
        with closing(Link(reader, writer)) as supervisor:
            writer.write(json.dumps({"action": "stream", "call": codec.encode(wanted)}).encode() + b"\n")
            await relay(link, supervisor, "the machine's supervisor")

    async def _work(self, link: Link, wanted: MachineCall) -> int:
        match call := calls.decode_call(wanted.name, wanted.arguments, _CALLS):
            case ReadLogs():
                return await run_beside(send_logs(link, call), discard_input(link))
            case ReadJournal(request):
                service = self._services().get(request.unit) or service_of(request.unit)  # parts are not among them
                return await run_beside(send_journal(link, request, service), discard_input(link))
            case calls.BuildImage():  # not among the arguments, which every user of the machine can see
                return await run_node(link, ["build"], calls.encode_message(call) + b"\n")
            case calls.ImportVolume(volume, token):
                return await run_node(link, ["volume-archive", "--", "import", volume, token])
            case calls.ExportVolume(volume, ""):
                return await run_node(link, ["volume-archive", "--", "export", volume])
        return await run_node(link, ["volume-archive", "--", "export-standby", call.volume, call.standby_of])
