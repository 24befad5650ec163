# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Finds out which machines answer through their tunnels, and up to which size, by ICMP echo (RFC 792).

The packets also keep the way open to a machine behind NAT.
"""

from __future__ import annotations

import asyncio
import os
import socket
import struct
import time
from collections.abc import Iterable, Mapping
from contextlib import suppress
from dataclasses import replace

from ...common.network import READY, Link, NetworkReport, Peer
from ...runtime.tasks import cancel_and_wait
from .view import View

#: Sizes of packets that are tried below that of the interface. Each is that of a common link, less a tunnel or two.
SIZES = (1400, 1380, 1360, 1340, 1320, 1280, 1240, 1200, 1100, 1000, 576)
SECONDS = 2.0
#: So many containers of a machine are tried, as one may ignore pings, or have just ended.
CONTAINERS = 3
_HEADERS = 28  # of IPv4 and ICMP
_IP_MTU_DISCOVER, _IP_PMTUDISC_PROBE = 10, 3  # do not fragment, and ignore the MTU of the route


def _request(identifier: int, size: int) -> bytes:
    """Return an echo request that makes a packet of this size, which is also its sequence number."""
    total = 0x0800 + identifier + size
    checksum = ~((total & 0xFFFF) + (total >> 16)) & 0xFFFF
    return struct.pack("!BBHHH", 8, 0, checksum, identifier, size) + bytes(size - _HEADERS)


async def ping(packets: Iterable[tuple[str, int]], seconds: float = SECONDS) -> dict[tuple[str, int], float]:
    """Send a packet for each address and size; returns the round trips in seconds of those that were answered."""
    loop, identifier = asyncio.get_running_loop(), int.from_bytes(os.urandom(2), "big")
    sent: dict[tuple[str, int], float] = {}
    answered: dict[tuple[str, int], float] = {}
    with socket.socket(socket.AF_INET, socket.SOCK_RAW | socket.SOCK_NONBLOCK, socket.IPPROTO_ICMP) as probe:
        probe.setsockopt(socket.IPPROTO_IP, _IP_MTU_DISCOVER, _IP_PMTUDISC_PROBE)
        probe.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 2**22)

        async def receive() -> None:
            while True:
                data = await loop.sock_recv(probe, 64)
                kind, _code, _checksum, theirs, size = struct.unpack_from("!BBHHH", data, (data[0] & 15) * 4)
                if (kind, theirs) == (0, identifier) and (packet := (socket.inet_ntoa(data[12:16]), size)) in sent:
                    answered[packet] = time.monotonic() - sent.pop(packet)
                    if not sent and is_sent:
                        return

        is_sent, receiver = False, asyncio.create_task(receive())
        for packet in packets:
            # a packet that cannot be sent is one that gets no answer
            with suppress(OSError):
                probe.sendto(_request(identifier, packet[1]), (packet[0], 0))
                sent[packet] = time.monotonic()
            await asyncio.sleep(0)  # answers are read meanwhile, or the socket would overflow
        is_sent = True
        await asyncio.wait([receiver], timeout=seconds if sent else 0)
        await cancel_and_wait(receiver)
    return answered


async def measure(peers: Mapping[str, Peer], mtu: int) -> dict[str, Link]:
    """Return the link to each of these machines, by id. ``mtu`` is that of the interface."""
    answered = await ping((peer.gateway, mtu) for peer in peers.values())
    silent = [peer.gateway for peer in peers.values() if (peer.gateway, mtu) not in answered]
    answered |= await ping((one, size) for one in silent for size in (mtu, *(size for size in SIZES if size < mtu)))
    largest = {address: (size, seconds) for (address, size), seconds in sorted(answered.items())}
    found = {machine: largest.get(peer.gateway, (0, 0.0)) for machine, peer in peers.items()}
    return {
        machine: Link(machine, peers[machine].name, size, round(seconds * 1000, 1))
        for machine, (size, seconds) in found.items()
    }


def _choose_containers(view: View, machine: str) -> list[str]:
    """Return the addresses of some healthy containers of a machine; all machines choose the same."""
    ready = (one.address for one in view.endpoints.get(machine, ()) if one.state == READY)
    return sorted(filter(view.is_container, ready))[:CONTAINERS]


async def try_containers(report: NetworkReport, view: View) -> NetworkReport:
    """Return the report with whether containers answer: the machine's own, and those behind each link that is up.

    It is only told to people. A machine whose tunnels answer is not cut off, whatever its containers do.
    """
    machines = (view.machine, *(link.machine for link in report.links if link.mtu))
    chosen = {machine: some for machine in machines if (some := _choose_containers(view, machine))}
    reached = dict.fromkeys(chosen, False)
    # the first container mostly answers at once; a second round also makes up for a lost packet
    for count, seconds in ((1, SECONDS / 4), (CONTAINERS, SECONDS)):
        asked = {one: machine for machine, some in chosen.items() if not reached[machine] for one in some[:count]}
        answered = await ping(((address, _HEADERS) for address in asked), seconds) if asked else {}
        reached |= {asked[address]: True for address, _size in answered}
    links = tuple(replace(link, reaches_containers=reached.get(link.machine)) for link in report.links)
    return replace(report, links=links, reaches_containers=reached.get(view.machine, False))
