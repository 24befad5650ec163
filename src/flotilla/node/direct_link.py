# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Connects two machines for a copy while their tunnel has failed: with mutual TLS, by their fleetds' certificates.

All functions raise OSError.
"""

from __future__ import annotations

import contextlib
import os
import socket
import ssl
import threading
import time
from collections.abc import Iterator, Sequence
from pathlib import Path

from ..common.config import Config
from ..runtime.certificate import make_peer_context

#: Where fleetd has this machine's key and certificate.
IDENTITY = Path(Config.state_directory)
#: Seconds for one try at one address.
TRY_SECONDS = 3.0
_CHUNK = 256 << 10


def connect(addresses: Sequence[str], port: int, certificate: str, seconds: float) -> ssl.SSLSocket:
    """Return a connection to the machine with a certificate, at the first of its addresses that answers in time."""
    context, end = make_peer_context(IDENTITY, certificate, is_server=False), time.monotonic() + seconds
    while True:
        failures = []
        for address in addresses:
            try:
                with socket.create_connection((address, port), TRY_SECONDS) as plain:
                    connection = context.wrap_socket(plain)
            except OSError as error:
                failures.append(f"{address} ({error})")
            else:
                connection.settimeout(seconds)
                return connection
        if time.monotonic() > end:
            raise OSError(f"no connection to TCP port {port} of {' or '.join(failures)}: open it between the machines")
        time.sleep(0.05)


def listen(port: int) -> socket.socket:
    """Return a socket that listens at all addresses. The cluster's firewall opens the port to its machines only."""
    if socket.has_dualstack_ipv6():
        return socket.create_server(("", port), family=socket.AF_INET6, dualstack_ipv6=True)
    return socket.create_server(("", port))


def secure(connection: socket.socket, certificate: str) -> ssl.SSLSocket:
    """Return an accepted connection with TLS, once the other side has shown that it has this certificate."""
    return make_peer_context(IDENTITY, certificate, is_server=True).wrap_socket(connection, server_side=True)


def _pump(connection: ssl.SSLSocket, descriptor: int, is_sending: bool) -> None:
    # the program at the other end of the pipe fails when it is closed early, and says so
    with contextlib.suppress(OSError, ValueError), open(descriptor, "rb" if is_sending else "wb") as pipe:
        if is_sending:
            while data := os.read(descriptor, _CHUNK):
                connection.sendall(data)
        else:
            while data := connection.recv(_CHUNK):
                pipe.write(data)
                pipe.flush()


@contextlib.contextmanager
def open_descriptor(connection: socket.socket, is_sending: bool) -> Iterator[int]:
    """Yield a file descriptor by which a program sends or receives on a connection; with TLS that of a pipe."""
    if not isinstance(connection, ssl.SSLSocket):
        yield connection.fileno()
        return
    reading, writing = os.pipe()
    ours, theirs = (reading, writing) if is_sending else (writing, reading)
    (pump := threading.Thread(target=_pump, args=(connection, ours, is_sending), daemon=True)).start()
    try:
        yield theirs
    finally:
        os.close(theirs)
    if is_sending:
        pump.join()
