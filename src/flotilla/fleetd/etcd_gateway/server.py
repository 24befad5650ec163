# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Accepts the connections of containers at one port for gRPC and JSON, as etcd does."""

from __future__ import annotations

import asyncio
import json
import socket
from collections import Counter, defaultdict
from collections.abc import AsyncIterator, Callable
from contextlib import suppress

from aiohttp import web

from ... import etcd as e
from . import protobuf
from .budget import CALL_BYTES, Budget
from .gateway import METHODS, NOT_OFFERED, STATUS, UNAVAILABLE, UNIMPLEMENTED, Method, Tenant
from .grpc import PIECE, Connection
from .namespace import RefusalError
from .protobuf import Message

#: Of one application, so that it cannot use up this process's sockets.
MOST_CONNECTIONS = 500
#: Bytes of an HTTP request beside its body, and requests that a client may send ahead of their answers.
HEAD_BYTES, MOST_PIPELINED = 64 << 10, 8
#: What one read of a socket can bring.
_SOCKET_BYTES = 16 << 10
_BY_PATH = {path: one for one in METHODS for path in (one.path, one.path.replace("/lease/", "/kv/lease/"))}
_HTTP_STATUS = {e.NOT_FOUND: 404, e.EXHAUSTED: 429, UNIMPLEMENTED: 501, UNAVAILABLE: 503}


async def _requests(request: web.BaseRequest, method: Method, budget: Budget) -> AsyncIterator[Message]:
    if (request.content_length or 0) > protobuf.MOST_BYTES:
        raise RefusalError(e.INVALID, protobuf.TOO_LARGE)
    data = await request.content.read()  # _Http ends a connection that sends more than a request may have
    await budget.spend_on_parsing(len(data))
    yield protobuf.decode_json(method.request, data)


async def _version(tenant: Tenant, budget: Budget) -> web.Response:
    """Clients ask it to choose their paths."""
    said: Message = {}

    async def nothing() -> AsyncIterator[Message]:
        yield {}

    async def keep(response: Message) -> None:
        said.update(response)

    await tenant.serve(STATUS, nothing(), keep, budget)
    return web.json_response({"etcdserver": said["version"], "etcdcluster": f"{said['version'].rpartition('.')[0]}.0"})


async def answer_json(tenant: Tenant, budget: Budget, request: web.BaseRequest) -> web.StreamResponse:
    """Answer as etcd's own JSON gateway does, where a stream has one request and a line for each response."""
    method, stream = _BY_PATH.get(request.path), web.StreamResponse(headers={"Content-Type": "application/json"})

    async def send(response: Message) -> None:
        assert method is not None
        body = protobuf.to_json(method.response, response)
        await stream.prepare(request)
        await stream.write(json.dumps({"result": body} if method.streams else body).encode() + b"\n")

    try:
        if request.path == "/version":
            return await _version(tenant, budget)
        if method is None:
            raise RefusalError(UNIMPLEMENTED, NOT_OFFERED)
        with budget.hold(CALL_BYTES):
            await tenant.serve(method, _requests(request, method, budget), send, budget)
    except (RefusalError, ValueError) as error:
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
        self._budgets = defaultdict[str, Budget](Budget)
        self._open = Counter[str]()

    def list_refused(self, since: float) -> list[str]:
        """Return the applications that have wanted to write too much since a monotonic moment."""
        return sorted(name for name, tenant in self._tenants.items() if tenant.refused_at > since)

    async def serve(self, connection: socket.socket, address: str) -> None:
        """Serve a connection until it ends."""
        application = self._application_of(address)
        self._open[application] += 1
        try:
            # a container that is killed says nothing
            connection.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
            connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_KEEPIDLE, 30)
            connection.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, _SOCKET_BYTES)
            if application and self._open[application] <= MOST_CONNECTIONS:
                tenant = self._tenants.setdefault(application, Tenant(application, self._client))
                with suppress(OSError):  # the end of the connection
                    await self._serve(tenant, self._budgets[address], connection)
        finally:
            self._open[application] -= 1
            connection.close()

    async def _serve(self, tenant: Tenant, budget: Budget, connection: socket.socket) -> None:
        await budget.spend()
        loop, readable = asyncio.get_running_loop(), asyncio.Event()
        loop.add_reader(connection, readable.set)
        try:
            await readable.wait()
        finally:
            loop.remove_reader(connection)
        if connection.recv(3, socket.MSG_PEEK) == b"PRI":  # how HTTP/2 begins
            await Connection(tenant, budget, *await asyncio.open_connection(sock=connection, limit=PIECE)).serve()
        else:
            await _serve_json(tenant, budget, connection)


class _Http(web.RequestHandler):  # type: ignore[type-arg, unused-ignore]
    """One connection. aiohttp parses and keeps whatever arrives, so that is counted before aiohttp gets it."""

    def __init__(self, tenant: Tenant, budget: Budget) -> None:
        server, loop = web.Server(self._answer), asyncio.get_running_loop()
        super().__init__(server, loop=loop, access_log=None, auto_decompress=False)  # type: ignore[arg-type]
        self.ended = asyncio.Event()
        self._tenant, self._budget = tenant, budget
        self._running: asyncio.Task[object] | None = None
        self._held = 0

    def data_received(self, data: bytes) -> None:
        if not self._admit(len(data)):
            self.abort()
            return
        super().data_received(data)
        if len(self._messages) > MOST_PIPELINED:
            self.abort()

    def _admit(self, size: int) -> bool:
        """Count bytes as held until the next answer has been sent. Returns False if they are too many."""
        try:
            self._budget.take(size)
        except RefusalError:
            return False
        self._held += size
        return self._held <= protobuf.MOST_BYTES + HEAD_BYTES

    def abort(self) -> None:
        if self.transport:
            self.transport.abort()

    def _release(self) -> None:
        self._budget.release(self._held)
        self._held = 0

    async def _answer(self, request: web.BaseRequest) -> web.StreamResponse:
        self._running = asyncio.current_task()
        try:
            await self._budget.spend(self._held)
            return await answer_json(self._tenant, self._budget, request)
        finally:
            self._running = None
            self._release()

    def connection_lost(self, exc: BaseException | None) -> None:
        super().connection_lost(exc)
        if self._running:  # a watch would go on until its next event
            self._running.cancel()
        self._release()
        self.ended.set()


async def _serve_json(tenant: Tenant, budget: Budget, connection: socket.socket) -> None:
    protocol = _Http(tenant, budget)
    await asyncio.get_running_loop().connect_accepted_socket(lambda: protocol, connection)
    try:
        await protocol.ended.wait()
    finally:
        protocol.abort()
