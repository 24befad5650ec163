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
from .gateway import METHODS, NOT_OFFERED, REQUEST_BYTES, UNIMPLEMENTED, Method, Tenant
from .namespace import RefusalError
from .protobuf import Message

_BY_PATH = {f"/etcdserverpb.{one.grpc}": one for one in METHODS}


@dataclass
class _Stream:
    """``parts`` has what has arrived and was not read yet, and None at the end."""

    parts: asyncio.Queue[events.DataReceived | None] = field(default_factory=asyncio.Queue)
    sending: asyncio.Lock = field(default_factory=asyncio.Lock)
    task: asyncio.Task[None] | None = None


class Connection:
    """Serves one client, which belongs to this tenant."""

    def __init__(self, tenant: Tenant, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self._tenant, self._reader, self._writer = tenant, reader, writer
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
            with suppress(H2Error, OSError):  # each is the end of the connection
                while data := await self._reader.read(65536):
                    for event in self._h2.receive_data(data):
                        self._on_event(event)
                    self._flush()
                    await self._writer.drain()
        finally:
            for stream in self._streams.values():
                if stream.task:
                    stream.task.cancel()
            self._writer.close()

    def _on_event(self, event: Any) -> None:
        stream = self._streams.get(getattr(event, "stream_id", 0))
        if isinstance(event, events.RequestReceived):
            headers: dict[Any, Any] = dict(event.headers)
            self._streams[event.stream_id] = stream = _Stream()
            stream.task = asyncio.create_task(self._call(event.stream_id, _BY_PATH.get(headers[":path"])))
        elif isinstance(event, events.DataReceived):
            # the stream's own window opens only when the data are read
            if event.flow_controlled_length:
                self._h2.increment_flow_control_window(event.flow_controlled_length)
            if stream:
                stream.parts.put_nowait(event)
        elif isinstance(event, events.StreamEnded) and stream:
            stream.parts.put_nowait(None)
        elif isinstance(event, events.StreamReset) and stream and stream.task:
            stream.task.cancel()
            del self._streams[event.stream_id]
        elif isinstance(event, (events.WindowUpdated, events.RemoteSettingsChanged)):
            self._window.set()

    async def _requests(self, number: int, kind: str) -> AsyncIterator[Message]:
        data, parts = b"", self._streams[number].parts
        while part := await parts.get():
            data += part.data
            with suppress(H2Error, KeyError, ValueError):  # the client has ended the stream, or sent nothing
                self._h2.increment_flow_control_window(part.flow_controlled_length, number)
            self._flush()
            while len(data) >= 5:
                end = 5 + int.from_bytes(data[1:5], "big")
                if data[0] or end > REQUEST_BYTES:
                    raise RefusalError(e.INVALID, "etcdserver: request is too large" if not data[0] else "compressed")
                if len(data) < end:
                    break
                yield protobuf.decode(kind, data[5:end])
                data = data[end:]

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
                await self._tenant.serve(method, requests, lambda one: self._send(number, protobuf.encode(kind, one)))
            except (RefusalError, ValueError) as error:
                code, text = error.code if isinstance(error, RefusalError) else e.INVALID, str(error)
            self._h2.send_headers(number, [("grpc-status", str(code)), ("grpc-message", quote(text))], end_stream=True)
            self._flush()
        self._streams.pop(number, None)
