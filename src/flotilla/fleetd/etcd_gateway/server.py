# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Accepts the connections of containers at one port for gRPC and JSON, as etcd does."""

from __future__ import annotations

import asyncio
import json
import socket
from collections import Counter
from collections.abc import AsyncIterator, Callable
from contextlib import suppress

from aiohttp import web

from ... import etcd as e
from . import protobuf
from .gateway import METHODS, NOT_OFFERED, STATUS, UNAVAILABLE, UNIMPLEMENTED, Method, Tenant
from .grpc import Connection
from .namespace import RefusalError
from .protobuf import Message

#: Of one application, so that it cannot use up this process's sockets.
MOST_CONNECTIONS = 500
_BY_PATH = {path: one for one in METHODS for path in (one.path, one.path.replace("/lease/", "/kv/lease/"))}
_HTTP_STATUS = {e.NOT_FOUND: 404, e.EXHAUSTED: 429, UNIMPLEMENTED: 501, UNAVAILABLE: 503}


async def _requests(request: web.BaseRequest, method: Method) -> AsyncIterator[Message]:
    yield protobuf.from_json(method.request, json.loads(await request.read() or b"{}"))


async def _version(tenant: Tenant) -> web.Response:
    """Clients ask it to choose their paths."""
    said: Message = {}

    async def nothing() -> AsyncIterator[Message]:
        yield {}

    async def keep(response: Message) -> None:
        said.update(response)

    await tenant.serve(STATUS, nothing(), keep)
    return web.json_response({"etcdserver": said["version"], "etcdcluster": f"{said['version'].rpartition('.')[0]}.0"})


async def answer_json(tenant: Tenant, request: web.BaseRequest) -> web.StreamResponse:
    """Answer as etcd's own JSON gateway does, where a stream has one request and a line for each response."""
    method, stream = _BY_PATH.get(request.path), web.StreamResponse(headers={"Content-Type": "application/json"})

    async def send(response: Message) -> None:
        assert method is not None
        body = protobuf.to_json(method.response, response)
        await stream.prepare(request)
        await stream.write(json.dumps({"result": body} if method.streams else body).encode() + b"\n")

    try:
        if request.path == "/version":
            return await _version(tenant)
        if method is None:
            raise RefusalError(UNIMPLEMENTED, NOT_OFFERED)
        await tenant.serve(method, _requests(request, method), send)
    except (RefusalError, ValueError, RecursionError) as error:
        code = error.code if isinstance(error, RefusalError) else e.INVALID
        if not stream.prepared:
            body = {"error": str(error), "code": code, "message": str(error)}
            return web.json_response(body, status=_HTTP_STATUS.get(code, 400))
        with suppress(ConnectionError):  # the client has gone
            await stream.write(json.dumps({"error": {"grpc_code": code, "code": code, "message": str(error)}}).encode())
    except ConnectionError:  # the same
        return stream
    return stream


class Server:
    """``application_of`` returns whose container has an address; "" if it has not asked for etcd."""

    def __init__(self, application_of: Callable[[str], str], client: Callable[[], e.Etcd]) -> None:
        self._application_of, self._client = application_of, client
        self._tenants: dict[str, Tenant] = {}
        self._open = Counter[str]()

    async def serve(self, connection: socket.socket, address: str) -> None:
        """Serve a connection until it ends."""
        application = self._application_of(address)
        self._open[application] += 1
        try:
            # a container that is killed says nothing
            connection.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
            connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_KEEPIDLE, 30)
            if application and self._open[application] <= MOST_CONNECTIONS:
                tenant = self._tenants.setdefault(application, Tenant(application, self._client))
                with suppress(OSError):  # the end of the connection
                    await self._serve(tenant, connection)
        finally:
            self._open[application] -= 1
            connection.close()

    async def _serve(self, tenant: Tenant, connection: socket.socket) -> None:
        loop, readable = asyncio.get_running_loop(), asyncio.Event()
        loop.add_reader(connection, readable.set)
        try:
            await readable.wait()
        finally:
            loop.remove_reader(connection)
        if connection.recv(3, socket.MSG_PEEK) == b"PRI":  # how HTTP/2 begins
            await Connection(tenant, *await asyncio.open_connection(sock=connection)).serve()
        else:
            await _serve_json(tenant, connection)


class _Http(web.RequestHandler):  # type: ignore[type-arg, unused-ignore]
    """Tells when its connection has ended."""

    ended: asyncio.Event

    def connection_lost(self, exc: BaseException | None) -> None:
        super().connection_lost(exc)
        self.ended.set()


async def _serve_json(tenant: Tenant, connection: socket.socket) -> None:
    loop, running = asyncio.get_running_loop(), set[asyncio.Task[object]]()

    async def handle(request: web.BaseRequest) -> web.StreamResponse:
        running.update(filter(None, [task := asyncio.current_task()]))
        try:
            return await answer_json(tenant, request)
        finally:
            running.discard(task)

    protocol = _Http(web.Server(handle), loop=loop, access_log=None)  # type: ignore[arg-type]
    protocol.ended = asyncio.Event()
    await loop.connect_accepted_socket(lambda: protocol, connection)
    try:
        await protocol.ended.wait()
    finally:
        for task in running:  # a watch would go on until its next event
            task.cancel()
