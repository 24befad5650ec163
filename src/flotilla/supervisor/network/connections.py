# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Ends the kernel's records of connections that lead nowhere any more, and has those who still wait on them told."""

from __future__ import annotations

import re
import socket
import struct
from collections.abc import Iterable, Iterator, Sequence, Set
from contextlib import suppress
from ipaddress import ip_address
from typing import NamedTuple

from ...common.network import Route
from . import rules
from .checks import is_within
from .system import CommandError, run
from .view import View

_DIRECTION = r"src=(\S+) dst=(\S+) sport=(\d+) dport=(\d+)"
_LINE = re.compile(rf"^(?:tcp|udp) +\d+ +(?:\d+ +)?([A-Z_]*) *{_DIRECTION}.*?{_DIRECTION}", re.MULTILINE)
#: The states of TCP in which one side may wait for the other for ever.
_OPEN = ("ESTABLISHED", "FIN_WAIT", "CLOSE_WAIT")
_ACK = 0x5010  # with the length of a header without options

Place = tuple[str, int]


class Connection(NamedTuple):
    """A record of conntrack.

    :ivar state: of TCP; "" for UDP
    :ivar asked: what the client has connected to
    :ivar seen: where the server sees it come from
    """

    state: str
    client: Place
    asked: Place
    server: Place
    seen: Place


def parse_connections(text: str) -> list[Connection]:
    """Return the connections of TCP and UDP in the output of ``conntrack``."""
    return [
        Connection(state, (a, int(a_port)), (b, int(b_port)), (c, int(c_port)), (d, int(d_port)))
        for state, a, b, a_port, b_port, c, d, c_port, d_port in _LINE.findall(text)
    ]


async def _call(*words: str) -> list[Connection]:
    """Return the connections that conntrack has listed or deleted. Raises OSError if there is no such program."""
    with suppress(CommandError):  # it fails when there is none
        return parse_connections(await run("conntrack", "--family", "ipv4", *words))
    return []


async def _find_connected(addresses: Set[str]) -> Set[str]:
    """Return those of these addresses that may have connections. Raises OSError."""
    if addresses:
        with suppress(CommandError):
            listed = await run("conntrack", "--family", "ipv4", "-L")  # too long to parse on a busy machine
            return {address for address in addresses if f"src={address} " in listed}
    return addresses


def list_survivors(ended: Iterable[Connection], gone: Set[str], view: View) -> Iterator[tuple[Place, Place]]:
    """Yield each side that this machine has connected to a container which is gone, and what it takes that for."""
    for one in (one for one in ended if one.state in _OPEN):
        if one.client[0] not in gone and (one.client[0] in view.local or one.asked != one.server):
            yield one.client, one.asked
        elif one.server[0] not in gone and one.server[0] in view.local:
            yield one.server, one.seen


def _build_acknowledgement(source: Place, target: Place) -> bytes:
    """Return an IPv4 packet with an empty segment of TCP. The kernel fills in the length and checksum of IP."""
    addresses = socket.inet_aton(source[0]) + socket.inet_aton(target[0])
    head = struct.pack("!HHIIHH", source[1], target[1], 0, 0, _ACK, 0)
    checksum = -sum(struct.unpack("!14H", addresses + struct.pack("!HH", socket.IPPROTO_TCP, 20) + head)) % 0xFFFF
    return (
        struct.pack("!BBHIBBH", 0x45, 0, 0, 0, 64, socket.IPPROTO_TCP, 0)
        + addresses
        + head
        + struct.pack("!HH", checksum, 0)
    )


def _provoke_resets(survivors: Iterable[tuple[Place, Place]]) -> None:
    """Make each side send a segment, which is answered with a reset. Raises OSError.

    It would ignore a reset from here, as only it knows the sequence number. But it answers a wrong one (RFC 9293).
    """
    if pairs := list(survivors):
        with socket.socket(socket.AF_INET, socket.SOCK_RAW | socket.SOCK_NONBLOCK, socket.IPPROTO_RAW) as raw:
            raw.setsockopt(socket.SOL_SOCKET, socket.SO_MARK, rules.UNTRACKED_MARK)
            for survivor, other in pairs:
                with suppress(OSError):  # it cannot be reached either
                    raw.sendto(_build_acknowledgement(other, survivor), (survivor[0], 0))


async def end_untranslated(routes: Iterable[Route]) -> None:
    """End the flows of UDP that began before these routes were forwarded, and so never would be. Raises OSError."""
    if ports := {port for route in routes for port in route.ports}:
        flows = await _call("-L", "-p", "udp")
        for address, port in {
            one.asked for one in flows if one.asked == one.server and one.seen == one.client and one.asked[1] in ports
        }:
            await _call("-D", "-p", "udp", "--orig-dst", address, "--dport", str(port), "--reply-src", address)


def _admits(route: Route, client: str, asked: Place) -> bool:
    return asked[1] in route.ports and route.listens_at(asked[0]) and route.options.allows(ip_address(client))


async def end_unadmitted(former: Sequence[Route], view: View) -> None:
    """End the connections of these former routes that no route of a view admits. Raises OSError.

    A service that has no routes left may be about to stop, and so keeps its connections of TCP for its grace.
    """
    if not former:
        return
    routes = [route for network in view.applications.values() for route in network.routes]
    former = [one for one in former if one.mode == "udp" or any(one.service == other.service for other in routes)]
    for protocol in {route.protocol for route in former}:
        had, has = ([one for one in some if one.protocol == protocol] for some in (former, routes))
        for client, asked in {(one.client[0], one.asked) for one in await _call("-L", "-p", protocol, "--dst-nat")}:
            was, still = (any(_admits(one, client, asked) for one in some) for some in (had, has))
            if was and not still and not is_within(asked[0], view.settings.service_range):
                await _call("-D", "-p", protocol, "-s", client, "-d", asked[0], "--dport", str(asked[1]), "--dst-nat")


class Connections:
    """Follows which containers this machine's connections can be with. A connection keeps what its first packet got."""

    def __init__(self) -> None:
        self._targets: set[tuple[str, str]] = set()
        """The address of each service with that of each replica that gets its new connections."""
        self._running: dict[str, str] = {}
        """The service of each container that may have connections through this machine, by address."""

    def _note(self, view: View) -> tuple[set[str], set[str]]:
        """Return the addresses that get no new connections any more, and those whose containers have ended."""
        translations = rules.translations(view)
        before, self._targets = (
            self._targets,
            {(address, one) for address, some in translations.items() for one in some},
        )
        running = {one.address: one.service for name in {*self._running.values()} for one in view.containers(name)}
        gone = {address for address, service in self._running.items() if running.get(address) != service}
        self._running = {address: service for address, service in self._running.items() if address not in gone}
        used = {name for name in view.services if view.address_of(name) in translations}
        names = used.union(one.name for one in view.callers)
        self._running |= {one.address: name for name in names for one in view.containers(name)}
        return {replica for _address, replica in before - self._targets} - gone, gone

    async def end_stale(self, view: View) -> None:
        """End what is stale since the last call. Raises OSError.

        Flows of UDP and unanswered attempts turn to another replica as soon as theirs gets no new connections. All
        others end with the container at either end.
        """
        left, gone = self._note(view)
        connected, ended = await _find_connected(left | gone), []
        for address in sorted(left & connected):
            for kind in (("-p", "udp"), ("-p", "tcp", "--state", "SYN_SENT")):
                await _call("-D", *kind, "--reply-src", address, "--dst-nat")
        for address in sorted(gone & connected):
            if view.is_container(address):
                ended += [*await _call("-D", "--reply-src", address), *await _call("-D", "--orig-src", address)]
            else:  # a service in its machine's network shares the address with other programs
                ended += await _call("-D", "--reply-src", address, "--dst-nat")
        _provoke_resets(list_survivors(ended, gone, view))
