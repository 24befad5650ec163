# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Reads etcd's responses, which may be large, or stay open as those of watches do."""

from __future__ import annotations

import socket
from asyncio import sslproto
from collections.abc import AsyncIterator, Callable

import aiohttp

from .messages import TooLarge

#: Is told the bytes of an answer that have arrived so far, and may raise to end it.
Meter = Callable[[int], None]


def keep_tcp_alive(response: aiohttp.ClientResponse) -> None:
    """Let the kernel notice a dead peer of a silent stream in four seconds.

    That is less than any machine's lease, so that who watches through a machine that died hears of its end in time.
    """
    connection = response.connection
    transport = connection.transport if connection else None
    sock = transport.get_extra_info("socket") if transport else None
    if sock is None:
        return
    sock.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
    sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_KEEPIDLE, 1)
    sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_KEEPINTVL, 1)
    sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_KEEPCNT, 3)


async def read(response: aiohttp.ClientResponse, most: int) -> bytes:
    """Return the whole body. Raises TooLarge as soon as it has more than ``most`` bytes, unless that is 0."""
    parts, size = [], 0
    async for chunk in response.content.iter_any():
        parts.append(chunk)
        if 0 < most < (size := size + len(chunk)):
            raise TooLarge(f"an answer of etcd has more than {most} bytes")
    return b"".join(parts)


async def lines(response: aiohttp.ClientResponse, meter: Meter | None = None) -> AsyncIterator[bytes]:
    """Lines of any length: ``StreamReader.readline`` refuses lines longer than its buffer."""
    parts, size = list[bytes](), 0
    async for chunk in response.content.iter_any():
        if meter:
            meter(size + len(chunk))
        head, newline, rest = chunk.partition(b"\n")
        while newline:
            parts.append(head)
            yield b"".join(parts)
            parts, size = [], 0
            head, newline, rest = rest.partition(b"\n")
        parts.append(head)
        size += len(head)
        if meter:
            meter(size)


def shrink_tls_buffers() -> None:
    """Have asyncio keep a buffer of one TLS record for each new connection of this process, in place of 256 KiB.

    Each watch has a connection of its own, and asyncio has no parameter for this.
    """
    sslproto.SSLProtocol.max_size = 2**14
