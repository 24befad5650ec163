# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The resolver on loopback, with a stand-in for the servers of all other names."""

from __future__ import annotations

import asyncio
import socket
from collections.abc import AsyncIterator
from dataclasses import replace

import dns.asyncquery
import dns.flags
import dns.message
import dns.rcode
import dns.rrset
import pytest
from network_views import API, BLOG, DB, SETTINGS, WEB, replica, view
from support.etcd import free_port

from flotilla.common.network import Endpoint
from flotilla.fleetd.network import resolver
from flotilla.fleetd.network.view import View

GOOD, FAILING, ABSENT = "127.0.0.2", "127.0.0.3", "127.0.0.4"


def upstream_response(server: str, data: bytes, address: str) -> bytes:
    response = dns.message.make_response(dns.message.from_wire(data))
    if server == GOOD:
        response.answer.append(dns.rrset.from_text(response.question[0].name, 60, "IN", "A", address))
    else:
        response.set_rcode(dns.rcode.SERVFAIL)
    return response.to_wire()


@pytest.fixture(autouse=True)
async def servers(monkeypatch: pytest.MonkeyPatch) -> AsyncIterator[list[str]]:
    """The machine's servers, which a test may change. The good one's answer tells UDP from TCP."""
    port, loop, addresses = free_port(), asyncio.get_running_loop(), [GOOD]

    async def datagrams(server: str) -> None:
        with socket.socket(socket.AF_INET, socket.SOCK_DGRAM | socket.SOCK_NONBLOCK) as listener:
            listener.bind((server, port))
            while True:
                data, client = await loop.sock_recvfrom(listener, 4096)
                listener.sendto(upstream_response(server, data, "198.51.100.17"), client)

    async def connection(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        data = await reader.readexactly(int.from_bytes(await reader.readexactly(2), "big"))
        response = upstream_response(GOOD, data, "198.51.100.6")
        writer.write(len(response).to_bytes(2, "big") + response)
        writer.close()

    monkeypatch.setattr(resolver, "UPSTREAM_PORT", port)
    monkeypatch.setattr(resolver, "machine_settings", lambda _keyword: addresses)
    tasks = [asyncio.create_task(datagrams(server)) for server in (GOOD, FAILING)]
    async with await asyncio.start_server(connection, GOOD, port):
        yield addresses
    for task in tasks:
        task.cancel()
    await asyncio.gather(*tasks, return_exceptions=True)


def summary(response: dns.message.Message) -> list[str]:
    status = "TRUNCATED" if response.flags & dns.flags.TC else dns.rcode.to_text(response.rcode())
    return [status, *(str(record) for records in response.answer for record in records)]


async def ask(client: Endpoint, name: str, kind: str = "A", seen: View | None = None, tcp: bool = False) -> list[str]:
    query = dns.message.make_query(name, kind).to_wire()
    return summary(
        dns.message.from_wire(await resolver.Resolver(lambda: seen or view()).respond(client.address, query, tcp))
    )


@pytest.mark.parametrize(
    ("client", "name", "kind", "expected"),
    [
        (WEB, "API", "A", ["NOERROR", "10.67.1.1"]),
        (WEB, "api", "AAAA", ["NOERROR"]),
        (WEB, "1.1.67.10.in-addr.arpa", "PTR", ["NOERROR", "api."]),
        (WEB, "3.0.68.10.in-addr.arpa", "PTR", ["NXDOMAIN"]),
        (WEB, "example.org", "A", ["NOERROR", "198.51.100.17"]),
        (BLOG, "db", "A", ["NOERROR", "198.51.100.17"]),  # another application's name is a foreign one
        (DB, "example.org", "A", ["NXDOMAIN"]),  # internal
        (API, "web", "A", ["REFUSED"]),  # of another machine
    ],
)
async def test_answers(client: Endpoint, name: str, kind: str, expected: list[str]) -> None:
    assert await ask(client, name, kind) == expected


async def test_a_query_over_tcp_is_passed_on_over_tcp() -> None:
    assert await ask(WEB, "example.org", tcp=True) == ["NOERROR", "198.51.100.6"]


async def test_servers_that_fail_are_passed_over(servers: list[str]) -> None:
    servers[:] = [ABSENT, FAILING, GOOD]
    assert await ask(WEB, "example.org") == ["NOERROR", "198.51.100.17"]
    servers[:] = [ABSENT]
    assert await ask(WEB, "example.org") == ["SERVFAIL"]


async def test_a_long_answer_needs_tcp() -> None:
    many = view(WEB, *(replica("api", f"10.68.1.{number}", number=number) for number in range(2, 62)))
    assert await ask(WEB, "tasks.api", seen=many) == ["TRUNCATED"]
    assert len(await ask(WEB, "tasks.api", seen=many, tcp=True)) == 1 + 60


async def test_a_replica_at_an_ipv6_address_does_not_silence_the_name() -> None:
    both = view(endpoints={"a": (WEB,), "b": (API, replica("api", "2001:db8::2", number=2))})
    assert await ask(WEB, "tasks.api", seen=both) == ["NOERROR", API.address]


@pytest.mark.parametrize(
    "data",
    [b"", b"\xff" * 40, upstream_response(GOOD, dns.message.make_query("a", "A").to_wire(), "1.1.1.1")],
    ids=["empty", "noise", "response"],
)
async def test_what_is_no_query_gets_no_response(data: bytes) -> None:
    assert await resolver.Resolver(view).respond(WEB.address, data, over_tcp=False) == b""


async def test_more_queries_in_a_row_than_may_be_open_at_a_time(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(resolver, "MOST_OPEN", 2)
    here = replace(SETTINGS, container_range="127.0.0.0/8")
    seen = view(settings=here, endpoints={"a": (replica("web", "127.0.0.1"),)})
    serving, port = resolver.Resolver(lambda: seen), free_port()
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM | socket.SOCK_NONBLOCK) as listener:
        listener.bind(("127.0.0.1", port))
        task = asyncio.create_task(serving.serve_udp(listener))
        async with await asyncio.start_server(serving.serve_connection, "127.0.0.1", port):
            for send in [dns.asyncquery.udp] * 4 + [dns.asyncquery.tcp] * 4:
                response = await send(dns.message.make_query("api", "A"), "127.0.0.1", 10, port)
                assert summary(response) == ["NOERROR", "10.67.1.1"]
        task.cancel()
        await asyncio.gather(task, return_exceptions=True)
