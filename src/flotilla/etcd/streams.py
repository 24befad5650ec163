# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Responses of etcd that stay open, as those of watches do."""

from __future__ import annotations

import socket
from collections.abc import AsyncIterator

import aiohttp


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


async def lines(response: aiohttp.ClientResponse) -> AsyncIterator[bytes]:
    """Lines of any length: ``StreamReader.readline`` refuses lines longer than its buffer."""
    parts: list[bytes] = []
    async for chunk in response.content.iter_any():
        head, newline, rest = chunk.partition(b"\n")
        while newline:
            parts.append(head)
            yield b"".join(parts)
            parts = []
            head, newline, rest = rest.partition(b"\n")
        parts.append(head)
