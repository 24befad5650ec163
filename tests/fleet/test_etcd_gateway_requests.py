# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""What the gateway to etcd takes from containers, with a stand-in for etcd that notes what reaches it."""

import asyncio
import base64
import json
import socket
from collections.abc import AsyncIterator, Callable
from contextlib import AsyncExitStack, suppress
from typing import Any, cast

import pytest
from h2 import events
from h2.connection import H2Connection
from hypothesis import given, settings
from hypothesis import strategies as st

from flotilla import etcd as e
from flotilla.fleetd.etcd_gateway import budget, checks, gateway, protobuf
from flotilla.fleetd.etcd_gateway.namespace import RefusalError
from flotilla.fleetd.etcd_gateway.protobuf import ENUMS, FIELDS, Message
from flotilla.fleetd.etcd_gateway.server import Server

PREFIX = b"/flotilla/applications/shop/"
KEY = {"key": b"a"}


class StandIn:
    def __init__(self) -> None:
        self.got: list[tuple[str, e.Json]] = []
        self.answer: e.Json = {"header": {}}

    async def call(self, path: str, body: e.Json) -> e.Json:
        self.got.append((path, body))
        return self.answer

    async def watch_answers(self, body: e.Json, _meter: object) -> AsyncIterator[e.Json]:
        yield await self.call(gateway.WATCH.path, body)


async def serve(method: gateway.Method, request: Message) -> tuple[int, list[tuple[str, e.Json]]]:
    """Return the status of a call with one request, and what has reached etcd."""

    async def requests() -> AsyncIterator[Message]:
        yield request

    etcd, spent = StandIn(), budget.Budget()
    try:
        await gateway.Tenant("shop", lambda: cast("e.Etcd", etcd)).serve(
            method, requests(), lambda _response: asyncio.sleep(0), spent
        )
    except RefusalError as error:
        return error.code, etcd.got
    finally:
        assert spent.held == 0
    return 0, etcd.got


@pytest.mark.parametrize(
    ("method", "message"),
    [
        (gateway.RANGE, {**KEY, "sort_order": 3}),
        (gateway.RANGE, {**KEY, "sort_target": 5}),
        (gateway.RANGE, {**KEY, "limit": -1}),
        (gateway.PUT, {"key": bytes(checks.LONGEST_KEY + 1)}),
        (gateway.TXN, {"compare": [{**KEY, "result": 4}]}),
        (gateway.TXN, {"compare": [{**KEY, "version": 1, "value": b""}]}),
        (gateway.TXN, {"success": [{}]}),
        (gateway.TXN, {"success": [{"request_range": KEY, "request_put": KEY}]}),
        (gateway.TXN, {"failure": [{"request_txn": {"success": [{"request_range": {**KEY, "sort_target": 9}}]}}]}),
        (gateway.TXN, {"success": [{"request_txn": {}}] * 129}),
        (gateway.WATCH, {"create_request": {**KEY, "filters": [0, 2]}}),
        (gateway.WATCH, {"create_request": {**KEY, "start_revision": -1}}),
        (gateway.GRANT, {"TTL": -1}),
        (gateway.GRANT, {"TTL": 5, "ID": 1}),
    ],
)
async def test_a_value_without_meaning_never_reaches_etcd(method: gateway.Method, message: Message) -> None:
    assert await serve(method, message) == (e.INVALID, [])


def test_each_field_of_each_request_has_a_rule_and_one_without_is_refused(monkeypatch: pytest.MonkeyPatch) -> None:
    kinds = [method.request for method in gateway.METHODS]
    for kind in kinds:
        assert checks.RULES[kind].keys() == {field.name for field in FIELDS[kind]}
        kinds += {field.kind for field in FIELDS[kind] if field.kind in FIELDS} - {*kinds}
    monkeypatch.delitem(checks.RULES["RangeRequest"], "limit")
    with pytest.raises(RefusalError, match="limit"):
        checks.check_request("RangeRequest", {"limit": 1})


@pytest.mark.parametrize(
    "body",
    [{"limit": 2**63}, {"limit": 1.5}, {"limit": True}, {"limit": "1_0"}, {"keys_only": "false"}, {"key": "a*b="}],
    ids=json.dumps,
)
def test_json_is_not_guessed_at(body: Any) -> None:
    with pytest.raises(ValueError, match=r"wrong type|base64"):
        protobuf.decode_json("RangeRequest", json.dumps(body).encode())


def test_sizes_and_counts_are_checked_before_parsing(monkeypatch: pytest.MonkeyPatch) -> None:
    many = protobuf.MOST_FIELDS + 1
    # each ends in a damaged field, which is not reached
    for kind, data in (
        ("TxnRequest", b"\x0a\0" * many),
        ("Empty", b"\x08\0" * many),
        ("WatchCreate", protobuf.encode("PutRequest", {"key": bytes(many)}).replace(b"\x0a", b"\x2a", 1)),
    ):
        with pytest.raises(ValueError, match="fields"):
            protobuf.decode(kind, data + b"\xff")
    with pytest.raises(ValueError, match="nested"):
        protobuf.decode_json("Empty", b"[" * protobuf.MOST_FIELDS + b"]" * protobuf.MOST_FIELDS)
    monkeypatch.delattr(protobuf, "json")
    with pytest.raises(ValueError, match="fields"):
        protobuf.decode_json("TxnRequest", json.dumps({"compare": [{}] * many}).encode())
    for decode in (protobuf.decode, protobuf.decode_json):
        with pytest.raises(ValueError, match="too large"):
            decode("Empty", bytes(protobuf.MOST_BYTES + 1))


def messages(kind: str, depth: int = 0) -> st.SearchStrategy[Any]:
    """Return messages of a type with any values that its fields can carry."""
    if kind not in FIELDS:
        numbers = st.integers(0, 5) if kind in ENUMS else st.integers(-1, 3) | st.sampled_from([-(2**63), 2**63 - 1])
        return {"bytes": st.sampled_from([b"", b"\0", b"a", b"\xff"]), "bool": st.booleans()}.get(kind, numbers)
    if depth > 4:
        return st.builds(dict)
    fields = {one.name: messages(one.kind, depth + 1) for one in FIELDS[kind]}
    fields |= {one.name: st.lists(fields[one.name], min_size=1, max_size=2) for one in FIELDS[kind] if one.is_list}
    one_field = st.one_of(st.fixed_dictionaries({name: values}) for name, values in fields.items())
    return one_field | st.fixed_dictionaries({}, optional=fields)


CALLS = st.one_of(st.tuples(st.just(method), messages(method.request)) for method in gateway.METHODS)


def assert_confined(value: Any, name: str = "") -> None:
    """Assert that a request in etcd's JSON names only the application's keys, and only choices that etcd has."""
    if isinstance(value, (dict, list)):
        for key, inner in value.items() if isinstance(value, dict) else ((name, one) for one in value):
            assert_confined(inner, key)
    elif name == "key" or (name == "range_end" and value):
        assert PREFIX <= base64.b64decode(value) <= e.prefix_end(PREFIX.decode())
    elif name in ("sort_order", "sort_target", "result", "target", "filters"):
        assert str(value).isupper()


@settings(derandomize=True, max_examples=300)
@given(CALLS)
def test_any_request_is_read_alike_in_both_protocols_and_refused_or_confined(call: Any) -> None:
    method, message = call
    assert protobuf.decode(method.request, protobuf.encode(method.request, message)) == message
    text = json.dumps(protobuf.to_json(method.request, message)).encode()
    assert protobuf.decode_json(method.request, text) == message
    for _path, body in asyncio.run(serve(method, message))[1]:
        assert_confined(body)


@settings(derandomize=True, max_examples=300)
@given(CALLS, st.integers(0, 30), st.binary(max_size=4), st.booleans())
def test_damaged_bytes_are_a_message_or_refused(call: Any, at: int, noise: bytes, in_json: bool) -> None:
    kind, message = call[0].request, call[1]
    data = json.dumps(protobuf.to_json(kind, message)).encode() if in_json else protobuf.encode(kind, message)
    try:
        found = (protobuf.decode_json if in_json else protobuf.decode)(kind, data[:at] + noise + data[at + 1 :])
        checks.check_request(kind, found)
    except ValueError, RefusalError:
        return
    assert protobuf.from_json(kind, protobuf.to_json(kind, found)) == found


NAMES = st.sampled_from(sorted({field.name for fields in FIELDS.values() for field in fields}))
JSON = st.recursive(
    st.none() | st.booleans() | st.integers() | st.floats() | st.text(max_size=4),
    lambda inner: st.lists(inner, max_size=2) | st.dictionaries(NAMES, inner, max_size=4),
    max_leaves=8,
)


@settings(derandomize=True, max_examples=100)
@given(st.sampled_from([(kind, field.name) for kind in checks.RULES for field in FIELDS[kind]]), JSON)
def test_any_json_value_in_any_field_is_taken_or_refused(place: tuple[str, str], value: Any) -> None:
    kind, name = place
    try:
        found = protobuf.decode_json(kind, json.dumps({name: value}).encode())
        checks.check_request(kind, found)
    except ValueError, RefusalError:
        return
    assert protobuf.decode(kind, protobuf.encode(kind, found)) == {key: one for key, one in found.items() if one != []}


class Client:
    """One connection of a container."""

    def __init__(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter, served: asyncio.Task[None]) -> None:
        self.reader, self.writer, self.served, self.h2 = reader, writer, served, H2Connection()
        self.h2.initiate_connection()

    async def read(self) -> bytes:
        """Return what arrives next; b"" at the end of the connection."""
        with suppress(ConnectionError):
            return await asyncio.wait_for(self.reader.read(1 << 16), 30)
        return b""

    async def post(self, body: bytes = b'{"key": "YQ=="}', size: int = 0, times: int = 1) -> bytes:
        """Send a range request in JSON, and return the status of the answer; b"" if the connection ends."""
        head = b"POST /v3/kv/range HTTP/1.1\r\nHost: etcd\r\nContent-Length: %d\r\n\r\n" % (size or len(body))
        self.writer.write((head + body) * times)
        answer = b""
        while not answer.endswith((b"\r\n0\r\n\r\n", b"}")) and (part := await self.read()):
            answer += part
        return answer[9:12]

    async def begin_call(self, data: bytes) -> list[Any]:
        """Send the beginning of a range request in gRPC. Returns the events until it has been read; [] at the end."""
        number, found = self.h2.get_next_available_stream_id(), list[Any]()
        head = {":method": "POST", ":scheme": "http", ":authority": "etcd", ":path": "/etcdserverpb.KV/Range"}
        self.h2.send_headers(number, [*head.items()])
        self.h2.send_data(number, data)
        for _ in range(2):  # the call has had its turn before the second answer
            self.h2.ping(bytes(8))
            self.writer.write(self.h2.data_to_send())
            had = len(found)
            while not any(isinstance(one, events.PingAckReceived) for one in found[had:]):
                if not (arrived := await self.read()):
                    return []
                found += self.h2.receive_data(arrived)
        return found


Connect = Callable[[str], Any]


@pytest.fixture
def etcd() -> StandIn:
    return StandIn()


@pytest.fixture
async def connect(etcd: StandIn) -> AsyncIterator[Connect]:
    """Opens a connection for the container with an address. All are of one application."""
    server = Server(lambda _address: "shop", lambda: cast("e.Etcd", etcd))
    async with asyncio.TaskGroup() as group, AsyncExitStack() as stack:
        listener = stack.enter_context(socket.create_server(("127.0.0.1", 0)))
        listener.setblocking(False)

        async def open_one(address: str) -> Client:
            reader, writer = await asyncio.open_connection(*listener.getsockname())
            stack.callback(writer.close)
            connection = (await asyncio.get_running_loop().sock_accept(listener))[0]
            stack.callback((served := group.create_task(server.serve(connection, address))).cancel)
            return Client(reader, writer, served)

        yield open_one


async def test_a_request_that_says_it_is_large_is_refused_before_it_arrives(connect: Connect) -> None:
    size = protobuf.MOST_BYTES + 1
    assert await (await connect("one")).post(b"{", size) == b"400"
    found = await (await connect("one")).begin_call(b"\0" + size.to_bytes(4))
    (trailers,) = (dict(one.headers) for one in found if isinstance(one, events.TrailersReceived))
    assert trailers[b"grpc-status"] == b"%d" % e.INVALID


async def test_requests_cannot_pile_up_on_a_connection(connect: Connect, etcd: StandIn) -> None:
    assert await (await connect("one")).post(times=100) == b""
    assert etcd.got == []


async def test_unfinished_requests_use_up_the_memory_of_their_container_alone(
    connect: Connect, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(budget, "MOST_HELD", 100_000)
    unfinished = b"\0" + (100_000).to_bytes(4) + bytes(14_000)
    holders = [await connect("one") for _ in range(4)]
    assert [bool(await one.begin_call(unfinished)) for one in holders] == [True, True, True, False]
    assert [await (await connect(one)).post() for one in ("one", "other")] == [b"429", b"200"]
    for one in holders:
        one.writer.close()
        await one.served
    again = await connect("one")
    for _ in range(10):  # each gives back what it took
        assert await again.post(b'{"key": "YQ=="}' + b" " * 60_000) == b"200"


async def test_answers_that_are_not_read_use_it_up_too(
    connect: Connect, etcd: StandIn, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(budget, "MOST_HELD", 300_000)
    etcd.answer = {"kvs": [{"value": base64.b64encode(bytes(200_000)).decode()}]}
    silent, request = await connect("one"), protobuf.encode("RangeRequest", KEY)
    found = await silent.begin_call(b"\0" + len(request).to_bytes(4) + request)  # it never opens its window
    while not any(isinstance(one, events.DataReceived) for one in found):
        found = silent.h2.receive_data(await silent.read())
    assert [await (await connect(one)).post() for one in ("one", "other")] == [b"429", b"200"]


async def test_a_container_that_has_had_its_share_of_work_waits_and_no_other(
    connect: Connect, etcd: StandIn, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(budget, "BURST", 12)
    monkeypatch.setattr(budget, "RATE", 0.001)
    busy = await connect("one")
    waiting = asyncio.create_task(busy.post(times=8))
    for number in range(8):
        assert await (await connect(f"other-{number}")).post() == b"200"
    assert 8 < len(etcd.got) <= 8 + 4
    await waiting
