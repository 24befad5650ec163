# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The resolver on loopback, with a stand-in for the servers of all other names."""

import asyncio
import socket
from collections.abc import AsyncIterator
from contextlib import closing
from dataclasses import replace
from typing import Any

import dns.asyncquery
import dns.edns
import dns.flags
import dns.message
import dns.name
import dns.opcode
import dns.rcode
import dns.rrset
import dns.update
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st
from network_views import API, APPLICATIONS, BLOG, DB, SETTINGS, WEB, replica, view
from support.etcd import free_port

from flotilla.common.network import ApplicationNetwork, Endpoint
from flotilla.supervisor.network import queries, resolver
from flotilla.supervisor.network.view import View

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


def query(name: str = "example.org", kind: str = "A", **more: Any) -> bytes:
    return dns.message.make_query(name, kind, id=7, **more).to_wire()


def with_section(section: str) -> bytes:
    message = dns.message.make_query("example.org", "A")
    getattr(message, section).append(dns.rrset.from_text("example.com.", 0, "IN", "A", "192.0.2.1"))
    return message.to_wire()


def test_a_service_asks_no_server_that_it_may_not_connect_to() -> None:
    api, db = map(SETTINGS.service_address, (257, 258))
    blog = replace(APPLICATIONS["blog"].services[0], dns=(db, DB.address, api, "192.0.2.53"))
    seen = view(applications={**APPLICATIONS, "blog": ApplicationNetwork((blog,))})
    assert resolver.answer(seen, BLOG.address, dns.message.make_query("example.org", "A")) == [api, "192.0.2.53"]


NO_PLAIN_QUERIES = {
    "update": (dns.update.Update("example.org").to_wire(), "NOTIMP"),
    "notify": (query(flags=dns.opcode.to_flags(dns.opcode.NOTIFY)), "NOTIMP"),
    "transfer": (query(kind="AXFR"), "NOTIMP"),
    "another class": (query(rdclass="CH"), "NOTIMP"),
    **{section: (with_section(section), "FORMERR") for section in ("question", "answer", "authority", "additional")},
    "large": (query(use_edns=0, options=[dns.edns.GenericOption(12, bytes(600))]), "FORMERR"),
    "compressed": (query()[:12] + b"\xc0\x04\0\1\0\1", "FORMERR"),
    "longer": (query() + b"\0", "FORMERR"),
    "cut off": (query()[:-1], "FORMERR"),
}


@pytest.mark.parametrize(("data", "code"), NO_PLAIN_QUERIES.values(), ids=NO_PLAIN_QUERIES)
async def test_what_is_no_plain_query_is_refused_unparsed(
    data: bytes, code: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    with monkeypatch.context() as patch:
        patch.delattr(dns.message, "from_wire")
        response = await resolver.Resolver(view).respond(WEB.address, data, over_tcp=False)
    assert (response[:2], summary(dns.message.from_wire(response))) == (data[:2], [code])


def test_a_query_keeps_what_shapes_its_answer_and_loses_its_options() -> None:
    shape = {"use_edns": 0, "payload": 1232, "want_dnssec": True, "flags": dns.flags.RD | dns.flags.CD}
    assert queries.clean_query(query(options=[dns.edns.ECSOption("192.0.2.0", 24)], **shape)) == query(**shape)


def edited(data: bytes, edits: list[tuple[int, int, bytes]]) -> bytes:
    for at, removed, added in edits:
        data = data[:at] + added + data[at + removed :]
    return data


NAMES = st.lists(st.binary(min_size=1, max_size=60), max_size=4).map(lambda labels: dns.name.Name([*labels, b""]))
QUERIES = st.builds(
    query,
    NAMES | st.sampled_from(["api", "tasks.api", "1.1.67.10.in-addr.arpa", "x.in-addr.arpa", "1.ip6.arpa"]),
    st.sampled_from(["A", "AAAA", "PTR", "ANY", "HTTPS"]),
    use_edns=st.booleans(),
)
EDITS = st.lists(st.tuples(st.integers(0, 50), st.integers(0, 2), st.binary(max_size=2)), max_size=3)


@settings(derandomize=True, max_examples=300)
@given(st.builds(edited, QUERIES, EDITS) | st.binary(max_size=600))
def test_any_bytes_are_refused_or_become_a_plain_query_that_is_answered(data: bytes) -> None:
    try:
        clean, refusal = queries.clean_query(data), b""
    except queries.NoQueryError as error:
        clean, refusal = b"", error.response
    if not clean:
        assert len(refusal) <= min(12, len(data))
        return
    message = dns.message.from_wire(clean)
    assert (message.opcode(), [*map(len, message.sections)], [*message.options]) == (0, [1, 0, 0, 0], [])
    assert queries.clean_query(clean) == clean
    response = resolver.answer(view(), DB.address, message)  # it is internal, so that no other server is asked
    assert isinstance(response, dns.message.Message)
    assert message.is_response(dns.message.from_wire(response.to_wire()))


@settings(derandomize=True)
@given(QUERIES)
def test_every_plain_query_is_taken_as_it_is(data: bytes) -> None:
    assert queries.clean_query(data) == data


ONE, OTHER = "127.0.0.5", "127.0.0.6"


@pytest.fixture
async def port() -> AsyncIterator[int]:
    """Of a resolver on loopback, whose containers are ONE and OTHER."""
    here = replace(SETTINGS, container_range="127.0.0.0/8")
    seen = view(settings=here, endpoints={"a": (replica("web", ONE), replica("web", OTHER, number=2))})
    serving, address = resolver.Resolver(lambda: seen), ("127.0.0.1", free_port())
    with socket.socket(type=socket.SOCK_DGRAM | socket.SOCK_NONBLOCK) as udp, socket.create_server(address) as tcp:
        udp.bind(address)
        tcp.setblocking(False)
        tasks = [asyncio.create_task(serving.serve_udp(udp)), asyncio.create_task(serving.serve_tcp(tcp))]
        yield address[1]
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)


async def is_answered(port: int, source: str, send: Any = dns.asyncquery.tcp) -> bool:
    try:
        response = await send(dns.message.make_query("api", "A"), "127.0.0.1", 20, port, source)
    except EOFError, ConnectionError:
        return False
    return summary(response) == ["NOERROR", "10.67.1.1"]


async def test_more_queries_in_a_row_than_may_be_open_at_a_time(port: int, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(resolver, "MOST_OPEN", 2)
    monkeypatch.setattr(resolver, "MOST_CONNECTIONS", 2)
    for send in [dns.asyncquery.udp] * 4 + [dns.asyncquery.tcp] * 4:
        assert await is_answered(port, ONE, send)


async def test_a_container_that_has_used_up_its_budget_hinders_no_other(
    port: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(queries, "BURST", 4.5)
    monkeypatch.setattr(queries, "RATE", 0.0001)
    with socket.socket(type=socket.SOCK_DGRAM | socket.SOCK_NONBLOCK) as flood:
        flood.bind((ONE, 0))
        for _ in range(20):
            flood.sendto(query("api"), ("127.0.0.1", port))
        assert await is_answered(port, OTHER, dns.asyncquery.udp)  # and so all before it were read
        for _ in range(5):
            flood.recv(512)
        with pytest.raises(BlockingIOError):
            flood.recv(512)
    assert [await is_answered(port, one) for one in (ONE, OTHER)] == [False, True]


async def test_connections_are_bounded_in_number_and_in_what_they_send(
    port: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(resolver, "MOST_CONNECTIONS", 1)
    monkeypatch.setattr(resolver, "IDLE_SECONDS", 3600)
    reader, writer = await asyncio.open_connection("127.0.0.1", port, local_addr=(ONE, 0))
    with closing(writer):
        assert [await is_answered(port, one) for one in (ONE, OTHER)] == [False, True]
        writer.write((queries.MOST_BYTES + 1).to_bytes(2))
        assert await asyncio.wait_for(reader.read(), 20) == b""
