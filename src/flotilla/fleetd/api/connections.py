# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""How many clients the API takes at one time, and how long one may be silent.

aiohttp bounds neither. Each listener counts its own connections, so that nobody on TCP keeps the users of the machine's
own socket out.
"""

from __future__ import annotations

import asyncio
import contextlib
import functools
import inspect
import logging
import math
import socket
import ssl
from collections.abc import Callable, Coroutine, Iterator
from contextvars import ContextVar
from dataclasses import dataclass
from typing import Any, cast

from aiohttp import web

from .access import Client, Role, client_of

log = logging.getLogger(__name__)

MOST = 512  # connections of one listener
SILENCE = 60.0  # seconds in which a client must have sent the whole head of a request, its first or another
HANDSHAKES = 128
"""Clients of a listener with TLS that may be in the middle of their handshakes; more wait in the kernel's queue."""
HANDSHAKE = 10.0  # seconds that a handshake may take
LOOK = 5.0  # seconds between two looks at who is silent
SHUTDOWN = 2.0  # seconds for which a server that ends waits for open requests
IS_SHUTDOWN_BY_RUNNER = "shutdown_timeout" in inspect.signature(web.BaseRunner.__init__).parameters
#: What every site needs. Before aiohttp 3.9 it has that limit in place of the runner, and would wait for a minute.
SITE_OPTIONS: dict[str, Any] = {} if IS_SHUTDOWN_BY_RUNNER else {"shutdown_timeout": SHUTDOWN}

_FULL = (
    b"HTTP/1.1 503 Service Unavailable\r\nContent-Type: application/json\r\nConnection: close\r\n"
    b"Content-Length: %d\r\n\r\n%s"
)


def refusal(most: int) -> bytes:
    """The answer to who is one too many."""
    text = b'{"error":{"code":503,"message":"fleetd has %d connections on this address, try again later"}}' % most
    return _FULL % (len(text), text)


@dataclass
class EntryDraft:
    """What the audit log gets of a request. Its handler fills it in.

    :ivar action: "" for the method and the resource
    :ivar is_change: whether it is recorded although it is not refused; None for all methods that write
    """

    action: str = ""
    application: str = ""
    detail: str = ""
    is_change: bool | None = None


class Connections:
    """All connections of the API."""

    def __init__(self, most: int = MOST, silence: float = SILENCE) -> None:
        self.most = most
        self.silence = silence
        self._open: set[Connection] = set()
        self._look: asyncio.TimerHandle | None = None

    def enter(self, connection: Connection) -> None:
        self._open.add(connection)
        if self._look is None:
            self._look = asyncio.get_running_loop().call_later(min(LOOK, self.silence), self._end_silent)

    def abort(self) -> None:
        """Break what is still open; over TLS a connection is not closed before the other end agrees."""
        for connection in list(self._open):
            connection.abort()

    def leave(self, connection: Connection) -> None:
        self._open.discard(connection)
        if not self._open and self._look is not None:
            self._look.cancel()
            self._look = None

    def _end_silent(self) -> None:
        loop = asyncio.get_running_loop()
        self._look = loop.call_later(min(LOOK, self.silence), self._end_silent)
        for connection in list(self._open):
            if loop.time() - connection.silent_since >= self.silence:
                connection.abort()


class Listener:
    """The server as one listener knows it: what asyncio asks for a protocol at each new connection."""

    def __init__(self, connections: Connections, server: Any) -> None:
        self.connections = connections
        self.open = 0
        self.unknown: dict[Connection, None] = {}
        """Those whose clients have shown no key or certificate yet, the oldest first. They make room for others."""
        self._server = server

    def __call__(self) -> asyncio.Protocol:
        return Connection(self, self._server())

    def __getattr__(self, name: str) -> Any:
        return getattr(self._server, name)


class Connection(asyncio.Protocol):
    """One connection: lets it in to aiohttp's handler, or refuses it.

    ``request`` is entered for each request on it.
    """

    def __init__(self, listener: Listener, handler: asyncio.Protocol) -> None:
        self.handler = handler
        self.silent_since = math.inf
        self.resource = self.what = ""
        """What the journal says of the request that is being answered."""
        self.entry = EntryDraft()
        self.warning = ""
        """What the answer tells the client's user."""
        self.gone = asyncio.Event()
        """Set when the client is gone; aiohttp tells a handler only when it writes."""
        self._listener = listener
        self._transport: asyncio.Transport | None = None
        self._inside = False

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = cast(asyncio.Transport, transport)
        self._listener.connections.enter(self)
        most = self._listener.connections.most
        if self._listener.open >= most and self._listener.unknown:
            next(iter(self._listener.unknown)).evict()
        elif self._listener.open >= most:
            self._transport.write(refusal(most))
            self._transport.close()
            return
        self._inside = True
        self._listener.open += 1
        self.peer = self.client = client_of(transport)
        """Who has made the connection, and who has sent the request that is being answered."""
        if self.peer.role is Role.NOBODY:
            self._listener.unknown[self] = None
        self.silent_since = asyncio.get_running_loop().time()
        CONNECTION.set(self)
        self.handler.connection_made(transport)

    @contextlib.contextmanager
    def request(self) -> Iterator[None]:
        """A request has come whole; how long its answer takes is not the client's doing."""
        self.silent_since, self.resource, self.what = math.inf, "unknown", ""
        self.client, self.entry, self.warning = self.peer, EntryDraft(), ""
        try:
            yield
        finally:
            self.silent_since = asyncio.get_running_loop().time()

    def admit(self, client: Client) -> None:
        """Note who has sent the request that is being answered."""
        self.client = client
        self._listener.unknown.pop(self, None)

    def evict(self) -> None:
        self._listener.unknown.pop(self, None)
        self.abort()

    def connection_lost(self, exc: Exception | None) -> None:
        self._listener.connections.leave(self)
        self._listener.unknown.pop(self, None)
        self.gone.set()
        if self._inside:
            self._inside = False
            self._listener.open -= 1
            self.handler.connection_lost(exc)

    def data_received(self, data: bytes) -> None:
        if self._inside:
            self.handler.data_received(data)

    def eof_received(self) -> bool | None:
        return self.handler.eof_received() if self._inside else None

    def pause_writing(self) -> None:
        if self._inside:
            self.handler.pause_writing()

    def resume_writing(self) -> None:
        if self._inside:
            self.handler.resume_writing()

    def abort(self) -> None:
        if self._transport is not None:
            self._transport.abort()


CONNECTION: ContextVar[Connection] = ContextVar("connection")
"""Where the request that the running task answers came in: aiohttp's tasks for a connection begin when it is made."""


class TlsSite(web.BaseSite):
    """A TCP address at which aiohttp's ``runner`` serves with TLS.

    asyncio's own server starts any number of handshakes and gives each a minute, and nobody who has not finished one
    is known to ``Connections``.
    """

    def __init__(
        self,
        runner: web.BaseRunner,
        host: str,
        port: int,
        context: ssl.SSLContext,
        most: int = HANDSHAKES,
        seconds: float = HANDSHAKE,
    ) -> None:
        super().__init__(runner, ssl_context=context, **SITE_OPTIONS)
        self._address = (host, port)
        self._most = most
        self._seconds = seconds

    @property
    def name(self) -> str:
        host, port = self._address
        return f"https://{f'[{host}]' if ':' in host else host}:{port}"

    async def start(self) -> None:
        """Listen. Raises OSError when the address cannot be had."""
        await super().start()
        family = socket.AF_INET6 if ":" in self._address[0] else socket.AF_INET
        listening = socket.create_server(self._address, family=family, backlog=self._backlog)
        listening.setblocking(False)
        # Asked for once, as it counts the connections of this listener.
        protocols = cast(Any, self._runner.server)

        async def greet(client: socket.socket) -> None:
            loop = asyncio.get_running_loop()
            with contextlib.suppress(OSError):  # no TLS, no certificate that counts, too slow, or gone
                await loop.connect_accepted_socket(
                    protocols, client, ssl=self._ssl_context, ssl_handshake_timeout=self._seconds
                )

        self._server = cast(asyncio.AbstractServer, _Acceptor(listening, greet, self._most))


class _Acceptor:
    """Takes clients of a listening socket as long as there is room for another handshake."""

    def __init__(
        self, listening: socket.socket, greet: Callable[[socket.socket], Coroutine[Any, Any, None]], most: int
    ) -> None:
        self.sockets = (listening,)
        self._listening = listening
        self._greet = greet
        self._most = most
        self._greetings: set[asyncio.Task[None]] = set()
        self._open = True
        self._listen()

    def _listen(self) -> None:
        if self._open:
            asyncio.get_running_loop().add_reader(self._listening, self._accept)

    def _pause(self) -> None:
        asyncio.get_running_loop().remove_reader(self._listening)

    def _accept(self) -> None:
        try:
            client, _address = self._listening.accept()
        except (BlockingIOError, InterruptedError, ConnectionAbortedError):  # gone again
            return
        except OSError as error:  # out of file descriptors, for example
            log.warning("cannot accept a connection at %s: %s", self._listening.getsockname(), error)
            self._pause()
            asyncio.get_running_loop().call_later(1, self._listen)
            return
        client.setblocking(False)
        greeting = asyncio.get_running_loop().create_task(self._greet(client))
        self._greetings.add(greeting)
        greeting.add_done_callback(functools.partial(self._greeted, client))
        if len(self._greetings) >= self._most:
            self._pause()

    def _greeted(self, client: socket.socket, greeting: asyncio.Task[None]) -> None:
        if greeting.cancelled():  # perhaps before it has begun
            client.close()
        self._greetings.discard(greeting)
        self._listen()

    def close(self) -> None:
        """Take nobody any more, and end handshakes. Who has been greeted stays."""
        self._open = False
        self._pause()
        self._listening.close()
        for greeting in self._greetings:
            greeting.cancel()

    async def wait_closed(self) -> None:
        """Wait for what `close` has ended."""
        await asyncio.gather(*self._greetings, return_exceptions=True)
