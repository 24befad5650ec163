# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Answers containers' queries for names, each by who asks, and passes those for other names on (RFC 1035)."""

from __future__ import annotations

import asyncio
import logging
import socket
import time
from collections import defaultdict
from collections.abc import Callable, Coroutine, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from ipaddress import IPv4Network, ip_address, ip_network
from pathlib import Path

import dns.exception
import dns.flags
import dns.message
import dns.rcode
import dns.rdatatype
import dns.reversename
import dns.rrset

from ...common.network import Endpoint, NetworkService
from ...runtime.rate_limit import RateLimit
from . import names, queries
from .holding import HeldQueries
from .view import View

log = logging.getLogger(__name__)

#: Seconds for which an answer may be kept. The address of a service lasts, that of a container does not.
TTL = 5
UPSTREAM_PORT, UPSTREAM_SECONDS = 53, 2.0
IDLE_SECONDS = 10.0
#: Datagrams and connections of one container at a time, which bounds the sockets and the memory that it takes.
MOST_OPEN, MOST_CONNECTIONS = 256, 64
_RESOLV_CONF = Path("/etc/resolv.conf")


def machine_settings(keyword: str) -> list[str]:
    """Return the values of a keyword in the machine's /etc/resolv.conf."""
    lines = _RESOLV_CONF.read_text("utf-8", "replace").splitlines() if _RESOLV_CONF.exists() else []
    return [value for words in map(str.split, lines) if words[:1] == [keyword] for value in words[1:]]


def _records(view: View, client: Endpoint, question: dns.rrset.RRset) -> list[str] | None:
    """Return the data that answer a question about one of the cluster's names; None for a foreign name."""
    name = question.name.to_text(omit_final_dot=True).lower()
    if question.rdtype == dns.rdatatype.PTR and name.endswith(".in-addr.arpa"):
        found = names.name_of(view, client, ".".join(reversed(name.split(".")[:-2])))
        return [f"{found}."] if found else None
    addresses = names.addresses(view, client, name)
    if addresses is None:
        return None
    # a replica in the network of its machine may have an IPv6 address
    return [one for one in addresses if question.rdtype == dns.rdatatype.A and ":" not in one]


def _is_private(view: View, question: dns.rrset.RRset) -> bool:
    """Whether it asks for the name of one of the network's addresses, which no other server knows."""
    try:
        address = ip_address(dns.reversename.to_address(question.name))
    except (dns.exception.DNSException, ValueError):
        return False
    return view.is_container(str(address)) or address in IPv4Network(view.settings.service_range)


def _list_servers(view: View, service: NetworkService) -> list[str]:
    """Return a service's own DNS servers, but for those in the cluster's network that it may not connect to."""
    ranges = view.settings.container_range, view.settings.service_range
    inner = {one for one in service.dns if any(ip_address(one) in ip_network(some) for some in ranges)}
    allowed = {*map(view.address_of, view.reachable(service.name))} if inner else set()
    return [one for one in service.dns if one not in inner - allowed]


def answer(view: View, source: str, query: dns.message.Message) -> dns.message.Message | Sequence[str]:
    """Return the response to a container's query, or else the addresses of the servers to ask. Raises DNSException."""
    response, client = dns.message.make_response(query, recursion_available=True), view.local.get(source)
    service = view.services.get(client.service) if client else None
    if client is None or service is None:
        response.set_rcode(dns.rcode.REFUSED)
        return response
    question = query.question[0]
    if (records := _records(view, client, question)) is not None:
        kind = question.rdtype
        # one by one, as dnspython shuffles the records of a set, and a container's own address has to be the first
        response.answer += [dns.rrset.from_text(question.name, TTL, "IN", kind, record) for record in records]
    elif service.internal or _is_private(view, question):
        response.set_rcode(dns.rcode.NXDOMAIN)
    else:
        return _list_servers(view, service) or machine_settings("nameserver") or ["127.0.0.1"]
    response.flags |= dns.flags.AA
    return response


def _answer_proxy(query: dns.message.Message, address: str | None) -> bytes:
    if address is None:
        return b""
    response = dns.message.make_response(query)
    response.answer.append(dns.rrset.from_text(query.question[0].name, 0, "IN", "A", address))
    return response.to_wire()


async def _ask(server: str, data: bytes, over_tcp: bool) -> bytes:
    if over_tcp:
        reader, writer = await asyncio.open_connection(server, UPSTREAM_PORT)
        try:
            writer.write(len(data).to_bytes(2, "big") + data)
            return await reader.readexactly(int.from_bytes(await reader.readexactly(2), "big"))
        finally:
            writer.close()
    loop = asyncio.get_running_loop()
    with socket.socket(socket.AF_INET6 if ":" in server else socket.AF_INET, socket.SOCK_DGRAM) as upstream:
        upstream.setblocking(False)
        await loop.sock_connect(upstream, (server, UPSTREAM_PORT))
        upstream.send(data)
        return await loop.sock_recv(upstream, 65535)


async def forward(servers: Sequence[str], data: bytes, over_tcp: bool) -> bytes:
    """Return the first useful response of these servers, else the last one; b"" if none answers."""
    response = b""
    for server in servers:
        # the next one may answer
        with suppress(OSError, TimeoutError, asyncio.IncompleteReadError):
            async with asyncio.timeout(UPSTREAM_SECONDS):
                response = await _ask(server, data, over_tcp)
            if len(response) > 3 and response[3] & 15 not in (dns.rcode.SERVFAIL, dns.rcode.REFUSED):
                break
    return response


async def _receive(connection: socket.socket, size: int) -> bytes:
    """Return so many bytes, and read no more: the rest waits in the kernel. Raises OSError if the client has gone."""
    data = b""
    while len(data) < size:
        if not (part := await asyncio.get_running_loop().sock_recv(connection, size - len(data))):
            raise ConnectionResetError
        data += part
    return data


@dataclass
class _Budget:
    """What one container uses of the resolver."""

    rate: RateLimit = field(default_factory=lambda: RateLimit(queries.BURST, queries.RATE))
    datagrams: set[asyncio.Task[None]] = field(default_factory=set)
    connections: set[asyncio.Task[None]] = field(default_factory=set)

    def take_query(self) -> bool:
        """Count a query, and return True, unless there have been too many."""
        if self.rate.wait(now := time.monotonic()):
            return False
        self.rate.take(1, now)
        return True


def _start(work: Coroutine[None, None, None], tasks: set[asyncio.Task[None]]) -> None:
    tasks.add(task := asyncio.create_task(work))
    task.add_done_callback(tasks.discard)


class Resolver:
    """``view`` returns what is known now."""

    def __init__(self, view: Callable[[], View], held: HeldQueries | None = None) -> None:
        self._view, self._held = view, held
        self._budgets = defaultdict[str, _Budget](_Budget)

    def _find_budget(self, source: str) -> _Budget:
        """Return the budget of a container. All other senders share one, as they may have any number of addresses."""
        return self._budgets[source if source in self._view().local else ""]

    async def respond(self, source: str, data: bytes, over_tcp: bool) -> bytes:
        """Return the response to a message; b"" if it gets none."""
        try:
            data = queries.clean_query(data)
        except queries.NoQueryError as error:
            return error.response
        try:
            query = dns.message.from_wire(data)
            if self._held and (held := self._held.read(source, str(query.question[0].name))):
                return _answer_proxy(query, await self._held.await_replica(held))
            response = answer(self._view(), source, query)
            if not isinstance(response, dns.message.Message):
                if forwarded := await forward(response, data, over_tcp):
                    return forwarded
                response = dns.message.make_response(query, recursion_available=True)
                response.set_rcode(dns.rcode.SERVFAIL)
            wire = response.to_wire(max_size=65535)
            if over_tcp or len(wire) <= max(query.payload, 512):
                return wire
            response.answer.clear()
            response.flags |= dns.flags.TC
            return response.to_wire()
        except (dns.exception.DNSException, ValueError):
            return b""

    async def _reply(self, listener: socket.socket, data: bytes, client: tuple[str, int]) -> None:
        with suppress(OSError):  # the client asks again
            if response := await self.respond(client[0], data, over_tcp=False):
                listener.sendto(response, client)

    async def serve_udp(self, listener: socket.socket) -> None:
        """Answer datagrams for ever. Those beyond a container's budget are dropped unread."""
        while True:
            data, client = await asyncio.get_running_loop().sock_recvfrom(listener, queries.MOST_BYTES + 1)
            budget = self._find_budget(client[0])
            if len(budget.datagrams) < MOST_OPEN and budget.take_query():
                _start(self._reply(listener, data, client), budget.datagrams)
            await asyncio.sleep(0)  # a flood of queries must leave time for all else

    async def _serve_connection(self, connection: socket.socket, source: str, budget: _Budget) -> None:
        # each of these is the end of the connection
        with connection, suppress(OSError, TimeoutError):
            while True:
                async with asyncio.timeout(IDLE_SECONDS):
                    size = int.from_bytes(await _receive(connection, 2), "big")
                    if size > queries.MOST_BYTES or not budget.take_query():
                        return
                    if not (response := await self.respond(source, await _receive(connection, size), over_tcp=True)):
                        return
                    await asyncio.get_running_loop().sock_sendall(connection, len(response).to_bytes(2) + response)
                await asyncio.sleep(0)  # nothing above waits while more queries are there

    async def serve_tcp(self, listener: socket.socket) -> None:
        """Answer connections for ever. Those beyond a container's budget are closed."""
        while True:
            try:
                connection, (source, _port) = await asyncio.get_running_loop().sock_accept(listener)
            except OSError as error:
                log.warning("cannot accept a connection to the resolver: %s", error)
                await asyncio.sleep(1)
                continue
            budget = self._find_budget(source)
            if len(budget.connections) < MOST_CONNECTIONS and budget.take_query():
                _start(self._serve_connection(connection, source, budget), budget.connections)
            else:
                connection.close()
            await asyncio.sleep(0)
