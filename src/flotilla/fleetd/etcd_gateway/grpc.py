# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""gRPC over one HTTP/2 connection without TLS, as its PROTOCOL-HTTP2.md describes it."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Any
from urllib.parse import quote

from h2 import events
from h2.config import H2Configuration
from h2.connection import H2Connection
from h2.exceptions import H2Error

from ... import etcd as e
from . import protobuf
from .budget import CALL_BYTES, Budget
from .gateway import METHODS, NOT_OFFERED, UNIMPLEMENTED, Method, Tenant
from .namespace import RefusalError
from .protobuf import Message

_BY_PATH = {f"/etcdserverpb.{one.grpc}": one for one in METHODS}
#: Bytes that h2 gets at a time, so that its work is counted before it gets more.
PIECE = 4096


@dataclass
class _Stream:
    """One call.

    :ivar data: what has arrived, and is not answered yet
    :ivar held: bytes that it has taken of the container's budget
    :ivar window_used: bytes that have arrived since its window was last opened
    """

    task: asyncio.Task[None]
    data: bytearray = field(default_factory=bytearray)
    held: int = CALL_BYTES
    window_used: int = 0
    has_ended: bool = False
    changed: asyncio.Event = field(default_factory=asyncio.Event)
    sending: asyncio.Lock = field(default_factory=asyncio.Lock)

    def add(self, event: events.DataReceived) -> None:
        self.data += event.data
        self.held += len(event.data)
        self.window_used += event.flow_controlled_length
        self.changed.set()


class Connection:
    """Serves one client, which belongs to this tenant and has this budget."""

    def __init__(
        self, tenant: Tenant, budget: Budget, reader: asyncio.StreamReader, writer: asyncio.StreamWriter
    ) -> None:
        self._tenant, self._budget, self._reader, self._writer = tenant, budget, reader, writer
        self._h2 = H2Connection(H2Configuration(client_side=False, header_encoding="latin-1"))
        self._streams: dict[int, _Stream] = {}
        self._window = asyncio.Event()

    def _flush(self) -> None:
        if (data := self._h2.data_to_send()) and not self._writer.is_closing():
            self._writer.write(data)

    async def serve(self) -> None:
        """Return when the connection has ended."""
        self._h2.initiate_connection()
        try:
            with suppress(H2Error, OSError, RefusalError):  # each is the end of the connection
                while data := await self._reader.read(PIECE):
                    for event in (arrived := self._h2.receive_data(data)):
                        self._on_event(event)
                    self._flush()
                    await self._writer.drain()
                    await self._budget.spend(len(data), len(arrived))
        finally:
            for stream in self._streams.values():
                stream.task.cancel()
            self._writer.transport.abort()  # close() would keep what a client does not read

    def _on_event(self, event: Any) -> None:
        """Raises RefusalError if the container has no budget for it."""
        number = getattr(event, "stream_id", 0)
        stream = self._streams.get(number)
        if isinstance(event, events.RequestReceived):
            headers: dict[Any, Any] = dict(event.headers)
            self._budget.take(CALL_BYTES)
            task = asyncio.create_task(self._call(number, _BY_PATH.get(headers.get(":path", ""))))
            task.add_done_callback(lambda _task: self._budget.release(self._streams.pop(number).held))
            self._streams[number] = _Stream(task)
        elif isinstance(event, events.DataReceived):
            # the stream's own window opens only when the data are read
            if event.flow_controlled_length:
                self._h2.increment_flow_control_window(event.flow_controlled_length)
            if stream:
                self._budget.take(len(event.data))
                stream.add(event)
        elif isinstance(event, events.StreamEnded) and stream:
            stream.has_ended = True
            stream.changed.set()
        elif isinstance(event, events.StreamReset) and stream:
            stream.task.cancel()
        elif isinstance(event, (events.WindowUpdated, events.RemoteSettingsChanged)):
            self._window.set()

    async def _await_bytes(self, number: int, size: int) -> bool:
        """Wait until a stream has so many bytes. Returns False if it ends before."""
        stream = self._streams[number]
        while len(stream.data) < size and not stream.has_ended:
            with suppress(H2Error, KeyError, ValueError):  # the client has ended the stream, or sent nothing
                self._h2.increment_flow_control_window(stream.window_used, number)
            stream.window_used = 0
            self._flush()
            stream.changed.clear()
            await stream.changed.wait()
        return len(stream.data) >= size

    async def _requests(self, number: int, kind: str) -> AsyncIterator[Message]:
        stream = self._streams[number]
        while await self._await_bytes(number, 5):
            size = int.from_bytes(stream.data[1:5], "big")
            if stream.data[0] or size > protobuf.MOST_BYTES:
                raise RefusalError(e.INVALID, "compressed" if stream.data[0] else protobuf.TOO_LARGE)
            if not await self._await_bytes(number, 5 + size):
                break
            await self._budget.spend_on_parsing(size)
            yield protobuf.decode(kind, bytes(stream.data[5 : 5 + size]))
            del stream.data[: 5 + size]
            stream.held -= 5 + size
            self._budget.release(5 + size)
        if stream.data:
            raise RefusalError(e.INVALID, "a request is cut off")

    async def _send(self, number: int, message: bytes) -> None:
        data = memoryview(b"\0" + len(message).to_bytes(4, "big") + message)
        async with self._streams[number].sending:
            while data:
                if (room := min(self._h2.local_flow_control_window(number), self._h2.max_outbound_frame_size)) <= 0:
                    self._window.clear()
                    await self._window.wait()
                    continue
                self._h2.send_data(number, bytes(data[:room]))
                data = data[room:]
                self._flush()
                await self._writer.drain()

    async def _call(self, number: int, method: Method | None) -> None:
        code, text = 0, ""
        with suppress(H2Error, OSError):  # the client has gone
            self._h2.send_headers(number, [(":status", "200"), ("content-type", "application/grpc")])
            try:
                if method is None:
                    raise RefusalError(UNIMPLEMENTED, NOT_OFFERED)
                requests, kind = self._requests(number, method.request), method.response
                await self._tenant.serve(
                    method, requests, lambda one: self._send(number, protobuf.encode(kind, one)), self._budget
                )
            except (RefusalError, ValueError) as error:
                code, text = error.code if isinstance(error, RefusalError) else e.INVALID, str(error)
            self._h2.send_headers(number, [("grpc-status", str(code)), ("grpc-message", quote(text))], end_stream=True)
            self._flush()
