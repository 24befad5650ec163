# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Holds the published UDP ports, and relays the clients that the kernel does not forward: IPv6, and local ones.

HAProxy does this for TCP, and knows no UDP.
"""

from __future__ import annotations

import asyncio
import os
import socket
import struct
import time
from collections import OrderedDict
from collections.abc import Mapping
from contextlib import ExitStack, suppress
from ipaddress import IPv6Address, ip_address
from typing import Any

from ...common.network import RELAY_ADDRESS, Route

HAS_IPV6 = "/proc/net/if_inet6"  # there unless the kernel was started without
#: For each route: the clients that are remembered, and the datagrams a second. This process has other work too.
CLIENTS, RATE = 512, 5000
#: Seconds after which a silent client is forgotten, as the kernel does it.
IDLE_SECONDS = 120.0
_LARGEST, _IP_PKTINFO = 65535, 8

Ancillary = list[tuple[int, int, bytes]]


def _listen(address: str, port: int) -> socket.socket:
    """Return a socket that tells to which of the machine's addresses each datagram was sent. Raises OSError."""
    is_ipv6 = ":" in address or (not address and os.path.exists(HAS_IPV6))
    with ExitStack() as stack:
        made = stack.enter_context(socket.socket(socket.AF_INET6 if is_ipv6 else socket.AF_INET, socket.SOCK_DGRAM))
        made.setblocking(False)
        if is_ipv6:
            made.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_V6ONLY, bool(address))
            made.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_RECVPKTINFO, 1)
        else:
            made.setsockopt(socket.IPPROTO_IP, _IP_PKTINFO, 1)
        made.bind((address, port))
        stack.pop_all()
    return made


def _clear_interface(received: Ancillary) -> Ancillary:
    """Return what makes an answer come from the address that was asked, by whichever interface."""
    none = struct.pack("i", 0)
    return [
        (level, kind, data[:16] + none if level == socket.IPPROTO_IPV6 else none + data[4:])
        for level, kind, data in received
    ]


class _Relay:
    """Of one route. Raises OSError if a port is taken."""

    def __init__(self, route: Route, service_address: str) -> None:
        self.route, self.service_address = route, service_address
        self._loop = asyncio.get_running_loop()
        self._clients: OrderedDict[object, tuple[socket.socket, float]] = OrderedDict()
        """The socket towards the service, and when it was last used; the longest unused first."""
        self._count, self._second = 0, 0.0
        self._paused: dict[socket.socket, asyncio.TimerHandle] = {}
        with ExitStack() as stack:
            self._listeners = [stack.enter_context(_listen(route.address, port)) for port in route.ports]
            stack.pop_all()
        for number, listener in enumerate(self._listeners):
            self._loop.add_reader(listener, self._pass_on, listener, number)

    def _close(self, one: socket.socket) -> None:
        if pause := self._paused.pop(one, None):
            pause.cancel()
        self._loop.remove_reader(one)
        one.close()

    def close(self) -> None:
        for one in (*self._listeners, *(upstream for upstream, _used in self._clients.values())):
            self._close(one)

    def _is_within_rate(self, one: socket.socket, *reader: Any) -> bool:
        """Count a datagram. Beyond the rate a socket is not read until the next second, and the kernel drops."""
        if (now := time.monotonic()) >= self._second + 1:
            self._count, self._second = 0, now
        self._count += 1
        if self._count > RATE:
            self._loop.remove_reader(one)
            self._paused[one] = self._loop.call_later(self._second + 1 - now, self._loop.add_reader, one, *reader)
        return self._count <= RATE

    def _pass_on(self, listener: socket.socket, number: int) -> None:
        if self._is_within_rate(listener, self._pass_on, listener, number):
            with suppress(OSError):  # UDP may lose a datagram
                data, received, _flags, client = listener.recvmsg(_LARGEST, 64)
                if upstream := self._find_upstream(number, client, _clear_interface(received)):
                    upstream.send(data)

    def _find_upstream(self, number: int, client: Any, source: Ancillary) -> socket.socket | None:
        """Return the socket for a client of the port with this number; None if it is not allowed. Raises OSError."""
        address = ip_address(client[0])
        address = (address.ipv4_mapped or address) if isinstance(address, IPv6Address) else address
        if not self.route.options.allows(address):
            return None
        key, now = (number, client, *source), time.monotonic()
        if key not in self._clients:
            self._forget_oldest(now)
            with ExitStack() as stack:
                upstream = stack.enter_context(socket.socket(type=socket.SOCK_DGRAM | socket.SOCK_NONBLOCK))
                upstream.bind(("" if address.is_loopback else RELAY_ADDRESS, 0))
                upstream.connect((self.service_address, self.route.target + number))
                stack.pop_all()
            self._loop.add_reader(upstream, self._pass_back, upstream, number, client, source)
            self._clients[key] = upstream, now
        return self._note_use(key)

    def _note_use(self, key: object) -> socket.socket:
        upstream, _used = self._clients.pop(key)
        self._clients[key] = upstream, time.monotonic()
        return upstream

    def _forget_oldest(self, now: float) -> None:
        while self._clients:
            key, (upstream, used) = next(iter(self._clients.items()))
            if len(self._clients) < CLIENTS and now - used < IDLE_SECONDS:
                return
            del self._clients[key]
            self._close(upstream)

    def _pass_back(self, upstream: socket.socket, number: int, client: Any, source: Ancillary) -> None:
        if self._is_within_rate(upstream, self._pass_back, upstream, number, client, source):
            with suppress(OSError):  # the service has refused a datagram, or the client is gone
                self._listeners[number].sendmsg([upstream.recv(_LARGEST)], source, 0, client)
                self._note_use((number, client, *source))


class UdpRelay:
    """Serves routes with the mode udp."""

    def __init__(self) -> None:
        self._relays: dict[Route, _Relay] = {}

    @property
    def routes(self) -> list[Route]:
        return list(self._relays)

    def serve(self, wanted: Mapping[Route, str]) -> dict[Route, str]:
        """Relay these routes, each to the address of its service; returns why for those whose port is taken."""
        for route in [route for route, one in self._relays.items() if wanted.get(route) != one.service_address]:
            self._relays.pop(route).close()
        errors = {}
        for route in wanted.keys() - self._relays.keys():
            try:
                self._relays[route] = _Relay(route, wanted[route])
            except OSError as error:
                errors[route] = str(error.strerror)
        return errors
