# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Both ends of the test whether datagrams get from one machine to another, and back."""

from __future__ import annotations

import contextlib
import os
import select
import socket
import time
import typing as t

from ._common.network import SETTINGS_FILE
from ._common.reserved_ports import NETWORK_PROBE

Place = tuple[str, int]

# An answer is no longer than its question, and is no question itself.
ASK, ANSWER, QUIT = b"flotilla probe? ", b"flotilla probe! ", b"flotilla probe ends"
PAUSE = 0.2


def _open(port: int) -> socket.socket:
    """Return a socket at all addresses, for IPv4 and, where the host has that, IPv6."""
    both = socket.has_dualstack_ipv6()
    one = socket.socket(socket.AF_INET6 if both else socket.AF_INET, socket.SOCK_DGRAM)
    try:
        if both:
            one.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_V6ONLY, 0)
        one.bind(("", port))
    except BaseException:
        one.close()
        raise
    return one


def _send(sender: socket.socket, data: bytes, place: Place) -> None:
    is_mapped = sender.family == socket.AF_INET6 and ":" not in place[0]
    # a datagram that cannot be sent is one that gets no answer
    with contextlib.suppress(OSError, OverflowError):
        sender.sendto(data, (f"::ffff:{place[0]}" if is_mapped else place[0], place[1]))


def answer(listener: socket.socket, seconds: float, ends: t.Callable[[], bool]) -> None:
    """Answer questions for so many seconds, until ``ends`` says so, or until a later listener wants the port."""
    end = time.monotonic() + seconds
    while time.monotonic() < end and not ends():
        if select.select([listener], [], [], PAUSE / 2)[0]:
            data, sender = listener.recvfrom(128)
            if data == QUIT and sender[0].endswith("127.0.0.1"):
                return
            if data.startswith(ASK):
                with contextlib.suppress(OSError):  # the sender asks again
                    listener.sendto(ANSWER + data[len(ASK) :], sender)


def leave_listener(port: int, seconds: float) -> None:
    """Listen in a process that outlives this one. Raises OSError if the port is taken."""
    try:
        listener = _open(port)
    except OSError:  # that of a run which was refused may still be there
        with _open(0) as sender:
            _send(sender, QUIT, ("127.0.0.1", port))
        time.sleep(PAUSE)
        listener = _open(port)
    if os.fork():
        listener.close()
        return
    try:
        os.setsid()
        # ssh waits for whoever has its streams
        nothing = os.open(os.devnull, os.O_RDWR)
        for stream in range(3):
            os.dup2(nothing, stream)
        os.closerange(3, listener.fileno())
        os.closerange(listener.fileno() + 1, 1024)
        with open("/proc/self/comm", "w", encoding="ascii") as name:
            name.write(NETWORK_PROBE)
        answer(listener, seconds, lambda: os.path.exists(SETTINGS_FILE))
    finally:
        os._exit(0)


def silent_targets(targets: t.Mapping[Place, str], seconds: float) -> dict[Place, str]:
    """Return those of the targets, each an address and port with a name, that do not answer within so many seconds."""
    waiting = {str(number).encode(): place for number, place in enumerate(targets)}
    end = time.monotonic() + seconds
    with _open(0) as sender:
        while waiting and time.monotonic() < end:
            for number, place in waiting.items():
                _send(sender, ASK + number, place)
            again = time.monotonic() + PAUSE
            while waiting and select.select([sender], [], [], max(0.0, again - time.monotonic()))[0]:
                waiting.pop(sender.recv(128).removeprefix(ANSWER), None)
    return {place: targets[place] for place in waiting.values()}
