# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Sets up the network namespace of a container that has started, and opens sockets in it."""

from __future__ import annotations

import asyncio
import ctypes
import os
import socket
import struct
import subprocess
from collections.abc import Iterator
from pathlib import Path

from .kernel import split_messages
from .rules import BridgePort
from .system import COMMAND_SECONDS, CommandError, ThreadPerCall

_LIBC, _CLONE_NEWNET = ctypes.CDLL(None, use_errno=True), 0x40000000
# see rtnetlink(7)
_NLMSG_DONE, _RTM_NEWLINK, _RTM_GETLINK, _DUMP_REQUEST = 3, 16, 18, 0x301
_IFLA_ADDRESS, _IFLA_LINK, _IFLA_LINK_NETNSID, _ARPHRD_ETHER = 1, 5, 37, 1


def _split_attributes(link: bytes) -> Iterator[tuple[int, bytes]]:
    at = 16
    while len(link) >= at + 4:
        length, kind = struct.unpack_from("=HH", link, at)
        yield kind, link[at + 4 : at + length]
        at += max(4, (length + 3) & ~3)


def _list_links() -> Iterator[bytes]:
    """Yield the kernel's message about each interface of this thread's namespace. Raises OSError."""
    with socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, socket.NETLINK_ROUTE) as route:
        route.settimeout(COMMAND_SECONDS)
        route.connect((0, 0))  # so that only the kernel can answer, and no process of the container
        route.send(struct.pack("=IHH24x", 32, _RTM_GETLINK, _DUMP_REQUEST))
        while True:
            for kind, link in split_messages(route.recv(2**16)):
                if kind == _NLMSG_DONE:
                    return
                if kind != _RTM_NEWLINK:
                    raise OSError("the kernel does not list its interfaces")
                yield link


def _find_port(address: str) -> BridgePort | None:
    for link in _list_links():
        found = dict(_split_attributes(link))
        if struct.unpack_from("=2xH", link)[0] == _ARPHRD_ETHER and found.keys() >= {_IFLA_LINK, _IFLA_LINK_NETNSID}:
            return BridgePort(struct.unpack("=I", found[_IFLA_LINK])[0], found[_IFLA_ADDRESS].hex(":"), address)
    return None


def _enter(path: str) -> None:
    with open(path, "rb", buffering=0) as namespace:
        if _LIBC.setns(namespace.fileno(), _CLONE_NEWNET):
            raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()), path)


def _enter_and_open(path: str, family: int, kind: int) -> socket.socket:
    _enter(path)
    return socket.socket(family, kind)


async def open_socket(path: str, family: int, kind: int) -> socket.socket:
    """Return a socket of the namespace at a path, to which it belongs in any thread. Raises OSError."""
    return await asyncio.wrap_future(ThreadPerCall().submit(_enter_and_open, path, family, kind))


def _enter_and_set_up(path: str, address: str, ruleset: str) -> BridgePort | None:
    _enter(path)
    port, words = _find_port(address), ["nft", "--file", "-"]
    try:
        subprocess.run(words, input=ruleset, capture_output=True, text=True, timeout=COMMAND_SECONDS, check=True)
    except subprocess.TimeoutExpired as error:
        raise CommandError(str(error)) from None
    except subprocess.CalledProcessError as error:
        raise CommandError(f"nft failed: {error.stderr.strip()}") from None
    # only now, as one of the rules keeps neighbours from 127.0.0.1
    Path("/proc/sys/net/ipv4/conf/all/route_localnet").write_text("1", "ascii")
    return port


async def set_up(path: str, address: str, ruleset: str) -> BridgePort | None:
    """Load rules into the namespace at a path, and return the machine's end of its link, if any. Raises OSError.

    The kernel is asked in the namespace: what a container has at /sys is its own to choose.
    """
    # the thread stays in the namespace, so it must get no other work
    return await asyncio.wrap_future(ThreadPerCall().submit(_enter_and_set_up, path, address, ruleset))
