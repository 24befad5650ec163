# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Makes connections, from this machine or from a container's namespace, to find out whether something answers."""

from __future__ import annotations

import asyncio
import errno
import re
import socket
import ssl
from contextlib import closing
from ipaddress import ip_address

import dns.exception
import dns.message
import dns.rdatatype

from ...messages import connections as c
from ...messages.connections import Attempt, Result
from . import namespace
from .proxy import read_secret
from .route_rules import derive_probe_token

#: Seconds for a connection, in which a lost SYN is sent again, and then for a response.
CONNECT_SECONDS, RESPONSE_SECONDS = 2.5, 2.0
#: Seconds to wait for what may never come: the reply to a datagram, or the end of a connection.
QUIET_SECONDS = 0.2
_STATUS_LINE = re.compile(rb"HTTP/1\.[01] (\d{3})")
_TRUE_STATUS = re.compile(rf"HTTP/1\.[01] {c.UNCOUNTED}.*\r\n{c.PROBE_HEADER}: (\d{{3}})\r\n".encode(), re.DOTALL)
_REJECTIONS = (errno.EHOSTUNREACH, errno.ENETUNREACH, errno.EACCES, errno.EPERM)


async def _open_socket(path: str, address: str, kind: int) -> socket.socket:
    family = socket.AF_INET6 if ip_address(address).version == 6 else socket.AF_INET
    opened = await namespace.open_socket(path, family, kind) if path else socket.socket(family, kind)
    opened.setblocking(False)
    return opened


async def _resolve(path: str, resolver: str, name: str) -> str:
    """Return the first address that the container with this namespace gets for a name, or ""."""
    loop = asyncio.get_running_loop()
    with await _open_socket(path, resolver, socket.SOCK_DGRAM) as asking:
        try:
            async with asyncio.timeout(RESPONSE_SECONDS):
                await loop.sock_connect(asking, (resolver, 53))
                await loop.sock_sendall(asking, dns.message.make_query(name, "A").to_wire())
                answer = dns.message.from_wire(await loop.sock_recv(asking, 4096)).answer
        except (OSError, dns.exception.DNSException):
            return ""
    return next((record.to_text() for records in answer if records.rdtype == dns.rdatatype.A for record in records), "")


def _make_tls_context() -> ssl.SSLContext:
    """Return one that takes any certificate: a private CA is as good as any, and the token opens nothing."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    return context


async def _send_request(connection: socket.socket, attempt: Attempt, index: int) -> Result:
    """Send OPTIONS, for which a service does no work. Raises OSError."""
    tls = _make_tls_context() if attempt.protocol == "https" else None
    try:
        reader, writer = await asyncio.open_connection(
            sock=connection, ssl=tls, server_hostname=attempt.host if tls else None
        )
    except (ssl.SSLError, ConnectionError):
        return Result(index, c.NO_TLS)
    with closing(writer):
        token = derive_probe_token(read_secret())
        headers = f"Host: {attempt.host}\r\nUser-Agent: flotilla\r\n{c.PROBE_HEADER}: {token}\r\nConnection: close\r\n"
        writer.write(f"OPTIONS {attempt.path or '/'} HTTP/1.1\r\n{headers}\r\n".encode())
        try:
            head = await reader.readuntil(b"\r\n\r\n")
        except (asyncio.IncompleteReadError, asyncio.LimitOverrunError):
            head = b""
        finally:
            writer.transport.abort()
    if not (match := _TRUE_STATUS.match(head) or _STATUS_LINE.match(head)):
        return Result(index, c.CLOSED)
    return Result(index, c.ANSWERED, int(match[1]), ": ".join(c.PROXY_STATUS).encode() in head.lower())


async def _converse(connection: socket.socket, attempt: Attempt, index: int) -> Result:
    """Return what a connected socket gets for an answer. Raises OSError."""
    loop, is_http = asyncio.get_running_loop(), attempt.protocol in ("http", "https")
    try:
        async with asyncio.timeout(RESPONSE_SECONDS if is_http else QUIET_SECONDS):
            if is_http:
                return await _send_request(connection, attempt, index)
            if attempt.protocol == "udp":
                connection.send(b"")
                await loop.sock_recv(connection, 1)
            elif attempt.is_relayed and not await loop.sock_recv(connection, 1):
                return Result(index, c.CLOSED)
    except TimeoutError:
        return Result(index, c.ANSWERED if attempt.protocol == "tcp" else c.SILENT)
    return Result(index, c.ANSWERED)


def _classify(error: OSError) -> str:
    if isinstance(error, TimeoutError):
        return c.TIMED_OUT
    if isinstance(error, ConnectionError):
        return c.REFUSED if isinstance(error, ConnectionRefusedError) else c.CLOSED
    return c.REJECTED if error.errno in _REJECTIONS else c.FAILED


async def _connect(attempt: Attempt, index: int, path: str, address: str) -> Result:
    kind = socket.SOCK_DGRAM if attempt.protocol == "udp" else socket.SOCK_STREAM
    with await _open_socket(path, address, kind) as connection:
        try:
            async with asyncio.timeout(CONNECT_SECONDS):
                await asyncio.get_running_loop().sock_connect(connection, (address, attempt.port))
            return await _converse(connection, attempt, index)
        except OSError as error:
            if (outcome := _classify(error)) == c.FAILED:
                raise
            return Result(index, outcome)


async def make(attempt: Attempt, index: int, path: str = "", resolver: str = "") -> Result:
    """Make an attempt, and return what came of it.

    :param path: of the network namespace to make it in, where ``resolver`` is asked for the address; "" for our own
    """
    try:
        address = await _resolve(path, resolver, attempt.address) if path else attempt.address
        return await _connect(attempt, index, path, address) if address else Result(index, c.UNRESOLVED)
    except (OSError, ValueError, OverflowError) as error:
        return Result(index, c.FAILED, error=str(error))
