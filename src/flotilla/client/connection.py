# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""``http.client`` on a socket that the caller opens, with bodies that are read as they come."""

from __future__ import annotations

import contextlib
import socket
from collections.abc import Callable, Iterator, Mapping
from http.client import BadStatusLine, HTTPConnection, HTTPException, HTTPResponse, IncompleteRead, RemoteDisconnected

PIECE_BYTES = 65536
BROKE_OFF = "the answer broke off"


class Connection(HTTPConnection):
    """A connection that is opened by its first request and kept for the next ones.

    Its methods, and the functions that read its answers, raise OSError or HTTPException.

    :param headers: go with each request
    """

    def __init__(
        self, open_socket: Callable[[], socket.socket], host: str, headers: Mapping[str, str] | None = None
    ) -> None:
        super().__init__("localhost")
        self._open_socket = open_socket
        self._headers = {"Host": host, **(headers or {})}
        self._timeout: float | None = 0  # 0 leaves a socket the one that it was opened with
        # http.client forgets these two once it has an answer that ends with the connection
        self._socket: socket.socket | None = None
        self._response: HTTPResponse | None = None

    def connect(self) -> None:
        self.sock = self._socket = self._open_socket()
        if self._timeout != 0:
            self.sock.settimeout(self._timeout)

    def ask(
        self, method: str, path: str, body: bytes | None = None, headers: Mapping[str, str] | None = None
    ) -> HTTPResponse:
        """Send a request and return the answer, whose body must be read before the next request."""
        self.request(method, path, body, {**self._headers, **(headers or {})})
        try:
            self._response = self.getresponse()
        except RemoteDisconnected:
            raise ConnectionResetError("the connection was closed without an answer") from None
        except BadStatusLine as error:
            raise HTTPException(f"it begins with {error.args[0].strip()[:40]!r}") from None
        return self._response

    def set_timeout(self, seconds: float | None) -> None:
        """Wait so long for each answer from now on, also on a socket that is opened later; None waits forever."""
        self._timeout = seconds
        if self._socket is not None and self._socket.fileno() >= 0:
            self._socket.settimeout(seconds)

    def interrupt(self) -> None:
        """Wake a thread that reads from this connection: it finds that the answer has ended."""
        if self._socket is not None:
            with contextlib.suppress(OSError):  # it is closed already
                self._socket.shutdown(socket.SHUT_RDWR)

    def close(self) -> None:
        if self._response is not None:
            self._response.close()
        super().close()


def read_pieces(response: HTTPResponse) -> Iterator[bytes]:
    """Yield the body as it comes. Unlike ``response.read()``, this reserves no memory for a size that is only named."""
    with response:
        try:
            while piece := response.read1(PIECE_BYTES):
                yield piece
        except IncompleteRead:
            raise HTTPException(BROKE_OFF) from None
        if response.length:
            raise HTTPException(BROKE_OFF)


def read_body(response: HTTPResponse) -> bytes:
    """Return the whole body."""
    body = b"".join(read_pieces(response))
    # http.client takes headers that break off for an empty answer, which would read as "there is nothing"
    if response.status == 200 and not body and response.length is None and not response.chunked:
        raise HTTPException(BROKE_OFF)
    return body


def read_lines(response: HTTPResponse) -> Iterator[bytes]:
    """Yield the body's complete lines as they come, without their ends."""
    rest = b""
    for piece in read_pieces(response):
        *lines, rest = (rest + piece).split(b"\n")
        yield from lines
