# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The client's end of a stream, which :mod:`..messages.stream_calls` describes."""

from __future__ import annotations

import os
import select
import signal
import socket
import ssl
from collections.abc import Callable, Iterator, Mapping
from contextlib import ExitStack, closing, contextmanager, suppress
from types import MappingProxyType
from typing import TYPE_CHECKING

from ..common import protocol
from ..common.unit.api import PREFIX
from ..messages import stream_calls as calls
from ..messages.errors import CtlError, UnreachableError
from .api import Client

if TYPE_CHECKING:
    from wsproto.events import Event

Write = Callable[[bytes], None]
#: By the number of a signal, what gives the kind and the content of the message that is sent for it.
Signals = Mapping[int, Callable[[], tuple[int, bytes]]]
WOULD_BLOCK = (BlockingIOError, ssl.SSLWantReadError, ssl.SSLWantWriteError)


def write_to(descriptor: int) -> Write:
    """Return the function that writes all that it gets to a file descriptor."""

    def write(data: bytes) -> None:
        rest = memoryview(data)
        while rest:
            select.select([], [descriptor], [])  # another program may have made it non-blocking
            rest = rest[os.write(descriptor, rest) :]

    return write


@contextmanager
def _catch(signals: Signals) -> Iterator[socket.socket]:
    """Give a socket from which the numbers of these signals can be read, in place of their usual effect."""
    with ExitStack() as stack:
        reading, writing = (stack.enter_context(one) for one in socket.socketpair())
        writing.setblocking(False)
        if signals:  # only the main thread may
            stack.callback(signal.set_wakeup_fd, signal.set_wakeup_fd(writing.fileno()))
        for number in signals:
            stack.callback(signal.signal, number, signal.signal(number, lambda *_: None))
        yield reading


class _WebSocket:
    """One connection, which never blocks. Its methods raise OSError, and CtlError for a refusal."""

    def __init__(self, client: Client) -> None:
        try:
            import wsproto
        except ImportError:
            raise CtlError("this needs the Python package wsproto: install the command with its dependencies") from None
        self._client, self._state = client, wsproto.WSConnection(wsproto.ConnectionType.CLIENT)
        self.socket = client.endpoint.open_socket(client.timeout or None)
        self.socket.setblocking(False)
        self.is_open, self._status, self._partial = False, 0, b""
        given = {**client.endpoint.headers, protocol.HEADER: protocol.OURS.text}
        headers = [(name.encode(), value.encode()) for name, value in given.items()]
        self.unsent = self._state.send(wsproto.events.Request("fleetd", f"{PREFIX}/streams", extra_headers=headers))

    def close(self) -> None:
        self.socket.close()

    def send(self, kind: int, content: bytes = b"") -> None:
        from wsproto.events import BytesMessage

        self.unsent += self._state.send(BytesMessage(bytes([kind]) + content))

    def flush(self) -> None:
        """Write as much as the socket takes."""
        try:
            with suppress(*WOULD_BLOCK):
                self.unsent = self.unsent[self.socket.send(self.unsent) :]
        except OSError:  # what is still to be read says why
            self.unsent = b""

    def receive(self) -> list[bytes]:
        """Return the messages that have arrived whole."""
        from wsproto.utilities import RemoteProtocolError

        data = None
        with suppress(*WOULD_BLOCK):
            data = self.socket.recv(calls.CHUNK)  # more than a record of TLS has, so that none stays half read
        if data == b"":
            raise ConnectionResetError("the connection was closed")
        try:
            self._state.receive_data(data or b"")
            return [message for event in self._state.events() if (message := self._take(event))]
        except RemoteProtocolError as error:
            raise ConnectionError(str(error)) from None

    def _take(self, event: Event) -> bytes:
        from wsproto import events

        if isinstance(event, events.AcceptConnection):
            self.is_open = True
        elif isinstance(event, events.RejectConnection):
            self._status = event.status_code
        elif isinstance(event, events.RejectData):
            self._partial += event.data
            if event.body_finished:
                raise self._client.explain_refusal(self._status, self._partial)
        elif isinstance(event, events.BytesMessage):
            self._partial += event.data
            if event.message_finished:
                whole, self._partial = self._partial, b""
                return whole
        return b""


class Stream:
    """One call. It is sent when :meth:`run` is called.

    :param source: the file descriptor of its input; None for no input
    :param on_input: is told the size of each part of the input
    """

    def __init__(
        self,
        call: calls.StreamCall,
        target: calls.Target,
        source: int | None = None,
        on_input: Callable[[int], None] = lambda _size: None,
    ) -> None:
        self._request, self._source, self._on_input = calls.StreamRequest.of(call, target), source, on_input

    def run(
        self, client: Client, output: Write, errors: Write | None = None, signals: Signals = MappingProxyType({})
    ) -> int:
        """Pass input and output on until the end, and return the exit status. Raises CtlError.

        :param errors: gets the standard error; by default that of this process does
        """
        with self._explaining(client):
            link = _WebSocket(client)
        with closing(link):
            while not link.is_open:
                with self._explaining(client):
                    self._exchange(link, [], client.timeout or calls.SILENCE)
            link.send(calls.CALL, calls.encode_message(self._request))
            if self._source is None:
                link.send(calls.INPUT)
            writers = {calls.OUTPUT: output, calls.ERRORS: errors or write_to(2)}
            with _catch(signals) as caught:
                end = self._pump(link, writers, caught, signals)
        if end.error:
            raise CtlError(end.error)
        return end.status

    @staticmethod
    @contextmanager
    def _explaining(client: Client) -> Iterator[None]:
        try:
            yield
        except OSError as error:
            raise client.endpoint.explain(error, client.timeout) from None

    @staticmethod
    def _exchange(link: _WebSocket, others: list[int], seconds: float) -> tuple[list[bytes], list[int]]:
        """Wait for anything to do; returns the messages that have come, and those of ``others`` that can be read."""
        own = link.socket.fileno()
        readable, writable, _unused = select.select([own, *others], [own] if link.unsent else [], [], seconds)
        if not readable and not writable:
            raise TimeoutError(f"nothing has come for {seconds:g} s")
        if writable:
            link.flush()
        return link.receive() if own in readable else [], readable

    def _pump(
        self, link: _WebSocket, writers: Mapping[int, Write], caught: socket.socket, signals: Signals
    ) -> calls.End:
        while True:
            sources = [] if self._source is None or link.unsent else [self._source]
            try:
                messages, readable = self._exchange(link, [caught.fileno(), *sources], calls.SILENCE)
            except OSError as error:
                raise UnreachableError(f"the connection to the cluster has broken before the end: {error}") from None
            for message in messages:
                if message[0] == calls.END:
                    return calls.decode_message(calls.End, message[1:])
                if message[0] in writers:
                    writers[message[0]](message[1:])
            if caught.fileno() in readable:
                for number in set(caught.recv(64)) & signals.keys():
                    link.send(*signals[number]())
            if sources and sources[0] in readable:
                self._pass_input(link, sources[0])

    def _pass_input(self, link: _WebSocket, source: int) -> None:
        with suppress(BlockingIOError):  # another reader was quicker
            try:
                data = os.read(source, calls.CHUNK)
            except ConnectionError:  # a socket's other end has gone
                data = b""
            link.send(calls.INPUT, data)
            self._on_input(len(data))
            self._source = source if data else None
