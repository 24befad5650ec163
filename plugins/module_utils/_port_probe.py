# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Both ends of the test whether one machine reaches a TCP or UDP port of another."""

from __future__ import annotations

import contextlib
import errno
import os
import select
import socket
import struct
import time
import typing as t
from concurrent.futures import ThreadPoolExecutor

from ._common.reserved_ports import NETWORK_PROBE

# An answer is no longer than its question, and is no question itself.
ASK, ANSWER = b"flotilla probe?", b"flotilla probe!"
PAUSE = 0.2
#: Seconds for one attempt to connect; the kernel repeats its first packet after one.
ATTEMPT = 2.0
MOST_AT_ONCE = 64


class Port(t.NamedTuple):
    """``protocol`` is "tcp" or "udp". To listen at all addresses, ``address`` is ""."""

    protocol: str
    address: str
    port: int


class Outcome(t.NamedTuple):
    """``source`` is the address from which a port was tried; ``error`` says why it was not reached, or is ""."""

    source: str
    error: str


def _create_socket(port: Port) -> socket.socket:
    is_six = ":" in port.address if port.address else socket.has_dualstack_ipv6()
    kind = socket.SOCK_STREAM if port.protocol == "tcp" else socket.SOCK_DGRAM
    return socket.socket(socket.AF_INET6 if is_six else socket.AF_INET, kind)


def _bind(port: Port) -> socket.socket:
    one = _create_socket(port)
    try:
        if one.family == socket.AF_INET6 and not port.address:
            one.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_V6ONLY, 0)
        if port.protocol == "tcp":
            one.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        one.bind((port.address, port.port))
        if port.protocol == "tcp":
            one.listen(socket.SOMAXCONN)
        one.setblocking(False)
    except BaseException:
        one.close()
        raise
    return one


def _name_control(port: Port) -> str:
    """Return the abstract Unix address at which the process that holds a port is told to end."""
    return f"\0{NETWORK_PROBE}-{port.protocol}-{port.port}"


def _answer(listeners: t.Sequence[socket.socket], controls: t.Sequence[socket.socket], seconds: float) -> None:
    """Answer probes for so many seconds, or until somebody connects to one of the controls."""
    end = time.monotonic() + seconds
    while (left := end - time.monotonic()) > 0:
        for ready in select.select([*listeners, *controls], [], [], left)[0]:
            if ready in controls:
                return
            with contextlib.suppress(OSError):  # the sender tries again
                if ready.type == socket.SOCK_STREAM:
                    ready.accept()[0].close()
                else:
                    data, sender = ready.recvfrom(64)
                    if data == ASK:
                        ready.sendto(ANSWER, sender)


def release(ports: t.Iterable[Port]) -> None:
    """End the processes that ``leave_listener`` has left at these ports, and return when the ports are free."""
    for port in ports:
        # the connection is never accepted, and breaks when the process ends
        with contextlib.suppress(OSError), socket.socket(socket.AF_UNIX) as control:
            control.settimeout(10)
            control.connect(_name_control(port))
            control.recv(1)


def leave_listener(ports: t.Sequence[Port], seconds: float) -> None:
    """Answer at these ports in a process that outlives this one. Raises OSError with the port as its ``filename``.

    A TCP port that a service has taken meanwhile is left to that, whose kernel answers as well.
    """
    release(ports)  # a run that was killed may have left one
    with contextlib.ExitStack() as stack:
        listeners, controls = [], []
        for port in ports:
            try:
                listeners.append(stack.enter_context(_bind(port)))
                controls.append(stack.enter_context(socket.socket(socket.AF_UNIX)))
                controls[-1].bind(_name_control(port))
                controls[-1].listen()
            except OSError as error:
                if (port.protocol, error.errno) != ("tcp", errno.EADDRINUSE):
                    raise OSError(error.errno, error.strerror, f"{port.protocol.upper()} port {port.port}") from None
        if not listeners or os.fork():
            return
        try:
            _detach([one.fileno() for one in (*listeners, *controls)])
            _answer(listeners, controls, seconds)
            for one in listeners:
                one.close()
        finally:
            os._exit(0)


def _detach(kept: t.Collection[int]) -> None:
    """Leave the session and close all other files, as ssh waits for whoever has its streams."""
    os.setsid()
    nothing = os.open(os.devnull, os.O_RDWR)
    for stream in range(3):
        os.dup2(nothing, stream)
    for number in set(range(3, 1024)) - set(kept):
        os.closerange(number, number + 1)
    with open("/proc/self/comm", "w", encoding="ascii") as name:
        name.write(NETWORK_PROBE)


def _try_once(port: Port) -> None:
    """Raises OSError unless the port answers."""
    with _create_socket(port) as one:
        if port.protocol == "tcp":
            # With the last packet of the handshake delayed, and a reset in its place, the service sees no connection:
            # etcd would log each, and the socket for renewals would start a process.
            one.setsockopt(socket.IPPROTO_TCP, socket.TCP_QUICKACK, 0)
            one.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
            one.settimeout(ATTEMPT)
            one.connect((port.address, port.port))
            return
        # not connected, as a machine with several addresses may answer from another one
        one.settimeout(ATTEMPT / 2)
        one.sendto(ASK, (port.address, port.port))
        if one.recv(64) != ANSWER:
            raise OSError("another program answers")


def _find_source(port: Port) -> str:
    """Return the address from which this host sends to a port; "" without a route. Nothing is sent."""
    with contextlib.suppress(OSError), _create_socket(port._replace(protocol="udp")) as one:
        one.connect((port.address, port.port))
        return str(one.getsockname()[0])
    return ""


def try_ports(ports: t.Sequence[Port], seconds: float) -> list[Outcome]:
    """Try each port until it answers or so many seconds are over, and at least once. Outcomes are in the same order."""
    end = time.monotonic() + seconds

    def try_port(port: Port) -> Outcome:
        while True:
            try:
                _try_once(port)
                return Outcome(_find_source(port), "")
            except OSError as error:
                if time.monotonic() + PAUSE >= end:
                    reason = "no answer" if isinstance(error, socket.timeout) else error.strerror or str(error)
                    return Outcome(_find_source(port), reason)
            time.sleep(PAUSE)

    with ThreadPoolExecutor(MOST_AT_ONCE) as pool:
        return list(pool.map(try_port, ports))
