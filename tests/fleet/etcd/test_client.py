# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The client of etcd: tokens, members that are silent or die, and an etcd without space."""

import asyncio
import contextlib
import json
import socket
import time
from collections.abc import AsyncIterator
from pathlib import Path
from types import SimpleNamespace

import pytest
from aiohttp import web
from aiohttp.test_utils import TestServer
from fakes import TTL, FakeMachine, active, put
from proxy import Proxy
from support.etcd import EtcdProcess
from support.wait import wait_async

from flotilla.etcd import Etcd, EtcdError, ForeignCluster, Unreachable, follow, nearest_first, op_put, probe_watches
from flotilla.etcd.messages import event_of, key_range
from flotilla.etcd.streams import keep_tcp_alive


async def revision_of(url: str) -> int:
    client = Etcd([url])
    try:
        return (await client.range("/x")).revision
    finally:
        await client.close()


@pytest.mark.parametrize(("code", "status"), [(14, 503), (9, 400)], ids=["etcd 3.5", "etcd 3.6"])
async def test_what_a_learner_refuses_goes_to_the_next_member(
    etcd_process: EtcdProcess, code: int, status: int
) -> None:
    async def refuse(_request: web.Request) -> web.Response:
        return web.json_response({"code": code, "message": "etcdserver: rpc not supported for learner"}, status=status)

    (application := web.Application()).router.add_post("/{path:.*}", refuse)
    async with TestServer(application) as learner:
        client = Etcd([str(learner.make_url("")), etcd_process.url])
        try:
            assert (await client.txn([], [op_put("/x", "y")])).succeeded
        finally:
            await client.close()


async def test_one_stale_answer_is_no_reason_to_freeze(etcd_process: EtcdProcess) -> None:
    client = Etcd([etcd_process.url])
    known = await revision_of(etcd_process.url)
    client.cluster.revision = known + 1
    with pytest.raises(ForeignCluster):
        await client.get("/x")
    client.cluster.revision = known
    await client.txn([], [op_put("/x", "y")])
    assert client.cluster.refusal == ""
    await client.close()


@pytest.mark.parametrize(
    ("reason", "kept"),
    [
        ("rpc error: code = PermissionDenied desc = etcdserver: permission denied", ""),
        ("rpc error: code = Unauthenticated desc = etcdserver: invalid auth token", ""),
        ("no reason given", "old"),
    ],
)
async def test_a_watch_that_a_restarted_member_refuses_asks_for_another_token(
    monkeypatch: pytest.MonkeyPatch, reason: str, kept: str
) -> None:
    """Nothing else of the client may ever be refused: one that only watches would be refused for ever."""
    client = Etcd(["http://192.0.2.1:2379"], None, 1.0, "root", "secret")
    client._token = "old"

    async def opened(_endpoint: str, _body: object) -> contextlib.AsyncExitStack:
        return contextlib.AsyncExitStack()

    async def refused(_endpoint: str, _response: object, _meter: object) -> AsyncIterator[dict[str, bool]]:
        yield {"created": True}
        raise EtcdError(f"the watch was cancelled: {reason}")

    monkeypatch.setattr(client, "_open_stream", opened)
    monkeypatch.setattr(client, "_results", refused)
    with pytest.raises(EtcdError, match="cancelled"):
        async for _batch in client.watch("/a", 1):
            pass
    assert client._token == kept


@pytest.mark.parametrize("reason", ["user name is empty", "invalid auth token", "revision of auth store is old"])
@pytest.mark.parametrize("accepted", ["new", "none"])
async def test_a_watch_that_is_refused_for_its_token_is_tried_once_with_a_new_one(reason: str, accepted: str) -> None:
    """A token expires, and a call that is answered late drops it also for a watch that is just being opened."""
    tokens = []

    async def answer(request: web.Request) -> web.Response:
        if request.path == "/v3/auth/authenticate":
            return web.json_response({"token": "new"})
        tokens.append(request.headers["Authorization"])
        refusal = {} if tokens[-1] == accepted else {"canceled": True, "cancel_reason": f"etcdserver: {reason}"}
        return web.Response(
            text=json.dumps({"result": {"header": {"revision": "2"}, "created": True, **refusal}}) + "\n"
        )

    (application := web.Application()).router.add_post("/{path:.*}", answer)
    async with TestServer(application) as server:
        client = Etcd([str(server.make_url("")).rstrip("/")], None, 30, "machine", "secret")
        client._token = "old"
        outcome = contextlib.nullcontext() if accepted == "new" else pytest.raises(EtcdError, match=reason)
        try:
            async with contextlib.aclosing(client.watch("/a", 1)) as batches:
                with outcome:
                    assert await anext(batches) == ()
        finally:
            await client.close()
    assert tokens == ["old", "new"]


async def test_members_are_probed_without_a_token_that_may_have_expired() -> None:
    tokens = []

    async def refuse(request: web.Request) -> web.Response:
        tokens.append(request.headers.get("Authorization"))
        return web.json_response({"code": 3, "message": "etcdserver: user name is empty"}, status=400)

    (application := web.Application()).router.add_post("/{path:.*}", refuse)
    async with TestServer(application) as server:
        client = Etcd([str(server.make_url("/"))], None, 30, "engine", "secret")
        client._token = "expired"
        try:
            assert ([*(await client.answering()).values()], tokens) == ([True], [None])
        finally:
            await client.close()


async def answer_after_restart(request: web.Request) -> web.Response:
    """Answer as a member of etcd 3.6.14 does that has restarted at revision 2, and so has forgotten its tokens."""
    header = {"cluster_id": "1", "revision": "2"}
    if request.path == "/v3/auth/authenticate":
        return web.json_response({"header": header, "token": "new"})
    if request.headers.get("Authorization") != "new":
        return web.json_response({"error": {"code": 16, "message": "etcdserver: invalid auth token"}}, status=401)
    return web.json_response({"result": {"header": header, "ID": "7", "TTL": "5"}})


@pytest.mark.parametrize(("seen", "refusal"), [(2, ""), (9, "etcd went back in time")], ids=["restarted", "restored"])
async def test_a_lease_is_renewed_at_a_member_that_has_forgotten_the_token(seen: int, refusal: str) -> None:
    application = web.Application()
    application.router.add_post("/{path:.*}", answer_after_restart)
    async with TestServer(application) as server:
        client = Etcd([str(server.make_url("/"))], None, 30, "machine", "secret")
        client._token, client.cluster.revision, client.cluster.refusal = "old", seen, refusal
        try:
            assert await client.lease_keepalive(7) == 5
        finally:
            await client.close()


class Behind:
    """An etcd that was emptied: it holds back what comes with the token of its past, and gives new ones."""

    def __init__(self) -> None:
        self.asked: list[str] = []
        self.silent = False
        self.end = asyncio.Event()

    async def answer(self, request: web.Request) -> web.Response:
        self.asked.append(f"{request.path} {request.headers.get('Authorization', '')}".strip())
        if self.silent or request.headers.get("Authorization") == "past":
            await self.end.wait()
        return web.json_response({"header": {"cluster_id": "1", "revision": "2"}, "token": "new"})


@pytest.fixture
async def behind(virtual_time: object) -> AsyncIterator[tuple[Behind, Etcd]]:
    etcd = Behind()
    application = web.Application()
    application.router.add_route("*", "/{path:.*}", etcd.answer)
    async with TestServer(application) as server:
        client = Etcd([str(server.make_url("/"))] * 2, None, 0.3, "machine", "secret")
        yield etcd, client
        etcd.end.set()
        await client.close()


async def test_a_token_that_an_emptied_etcd_holds_back_is_replaced(behind: tuple[Behind, Etcd]) -> None:
    """It would be refused only when that etcd has written as much as the one before it."""
    etcd, client = behind
    client._token = "past"
    with pytest.raises(Unreachable):
        await client.range("/a")
    assert etcd.asked == ["/v3/kv/range past"] * 2
    task = asyncio.current_task()
    assert task is not None
    assert task.cancelling() == 0
    await client.range("/a")
    assert etcd.asked[2:] == ["/v3/auth/authenticate", "/v3/kv/range new"]
    client._token = "past"
    with pytest.raises(Unreachable):
        await anext(client.watch("/a", 1))
    assert client._token == ""


async def test_no_user_keeps_a_token_from_before_a_registry_was_accepted(behind: tuple[Behind, Etcd]) -> None:
    etcd, client = behind
    twin = client.as_user("api", "secret")
    twin._token = "past"
    client.accept()
    await twin.range("/a")
    await twin.range("/a")
    assert etcd.asked == ["/v3/auth/authenticate", "/v3/kv/range new", "/v3/kv/range new"]


async def test_a_watch_does_not_go_on_at_a_revision_from_before_a_registry_was_accepted(
    etcd_process: EtcdProcess, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A restored etcd takes such a watch, and tells it nothing until it has come as far again."""
    client = Etcd([etcd_process.url])

    async def restored_meanwhile(_prefix: str, _revision: int) -> AsyncIterator[tuple[object, ...]]:
        yield ()
        monkeypatch.undo()
        client.accept()
        raise Unreachable("the watch broke")

    monkeypatch.setattr(client, "watch", restored_meanwhile)
    batches = follow(client, "/a", await revision_of(etcd_process.url) + 1000)
    await anext(batches)
    with pytest.raises(ForeignCluster, match="accepted"):
        await anext(batches)
    await client.close()


async def test_who_waited_for_a_token_that_nobody_gives_does_not_wait_once_more(behind: tuple[Behind, Etcd]) -> None:
    etcd, client = behind
    etcd.silent = True
    begun = time.monotonic()
    failed = await asyncio.gather(*(client.range(f"/{number}") for number in range(6)), return_exceptions=True)
    assert [type(error) for error in failed] == [Unreachable] * 6
    assert time.monotonic() - begun < 1.2
    assert etcd.asked == ["/v3/auth/authenticate"] * 2
    etcd.silent = False
    await client.range("/a")
    assert client._token == "new"


async def test_which_members_answer(etcd_process: EtcdProcess) -> None:
    client = Etcd([etcd_process.url, "http://127.0.0.1:1"])
    assert await client.answering() == {etcd_process.url: True, "http://127.0.0.1:1": False}
    await client.close()


def test_a_member_of_ones_own_is_asked_first() -> None:
    servers = ["https://192.0.2.1:2379", "https://192.0.2.2:2379", "https://[2001:db8::3]:2379"]
    assert nearest_first(servers, "192.0.2.9") == servers
    assert nearest_first(servers, "192.0.2.2") == [servers[1], servers[0], servers[2]]
    assert nearest_first(servers, "2001:db8::3") == [servers[2], servers[0], servers[1]]
    assert nearest_first(["http://192.0.2.1:2379", "http://127.0.0.1:2379"], "") == [
        "http://127.0.0.1:2379",
        "http://192.0.2.1:2379",
    ]


def test_a_silent_stream_from_a_dead_machine_ends_before_any_lease_of_five_seconds() -> None:
    with socket.socket() as sock:
        transport = SimpleNamespace(get_extra_info=lambda _name: sock)
        keep_tcp_alive(SimpleNamespace(connection=SimpleNamespace(transport=transport)))  # type: ignore[arg-type]
        assert sock.getsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE) == 1
        idle, interval, count = (
            sock.getsockopt(socket.IPPROTO_TCP, option)
            for option in (socket.TCP_KEEPIDLE, socket.TCP_KEEPINTVL, socket.TCP_KEEPCNT)
        )
    assert idle + interval * count < 5


async def test_a_call_ends_in_time_however_many_members_are_silent(etcd_url: str) -> None:
    proxies = [Proxy(etcd_url) for _ in range(5)]
    for proxy in proxies:
        await proxy.start()
        proxy.cut()
    client = Etcd([proxy.url for proxy in proxies], timeout=0.5)
    begun = time.monotonic()
    with pytest.raises(Unreachable):
        await client.get("/x")
    assert time.monotonic() - begun < 1.5
    proxies[3].heal()
    await client.get("/x")
    await client.close()
    for proxy in proxies:
        await proxy.stop()


async def test_a_machine_returns_to_its_own_member_and_does_not_hang_on_another(
    etcd_url: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("flotilla.etcd.client.RETURN_SECONDS", 0.1)
    near, far = Proxy(etcd_url), Proxy(etcd_url)
    for proxy in (near, far):
        await proxy.start()
    near.cut()
    client, writer = Etcd([near.url, far.url], timeout=0.5), Etcd([etcd_url])
    prefix = f"/home-{time.monotonic_ns()}/"
    start = (await client.prefix(prefix)).revision + 1
    watch = client.watch(prefix, start)
    seen: list[str] = []
    for number in range(3):
        if number == 1:
            near.heal()
            # the answer of another client's request tells nothing, so nothing but time can be waited for
            await asyncio.sleep(1.0)
        if number == 2:
            far.cut()
        await writer.txn([], [op_put(f"{prefix}{number}", "")])
        async with asyncio.timeout(3):
            while len(seen) <= number:  # etcd decides which changes come together
                seen += [change.key for change in await anext(watch)]
    assert seen == [f"{prefix}{number}" for number in range(3)]
    await watch.aclose()
    for end in (client, writer):
        await end.close()
    for proxy in (near, far):
        await proxy.stop()


async def fill(client: Etcd) -> None:
    for number in range(100):
        await client.txn([], [op_put(f"/fill/{number}", "x" * 2**18)])


async def test_without_space_nothing_stops_and_the_api_names_the_cure(
    tmp_path: Path, etcd_process: EtcdProcess
) -> None:
    etcd = EtcdProcess(etcd_process.program, tmp_path / "small", "--quota-backend-bytes", str(16 * 2**20))
    etcd.start()
    machine = FakeMachine("a", [etcd.url], tmp_path / "a", ttl=TTL)
    client = Etcd([etcd.url])
    try:
        await machine.start()
        await put(machine, "u.service")
        await wait_async("running", 15, lambda: active(machine) == ["u.service"])
        lease = machine.presence.lease
        assert lease is not None
        with pytest.raises(Unreachable, match=r"^http\S+ says: .*etcdctl alarm disarm"):
            await fill(client)
        with pytest.raises(EtcdError, match="etcdctl alarm disarm"):
            await put(machine, "v.service")
        await asyncio.sleep(TTL * 1.5)
        for _ in range(2):
            await machine.restart()
            await wait_async("present", 15, lambda: machine.presence.lease is not None)
            assert machine.presence.lease is not None
            assert machine.presence.lease.id == lease.id, "the lease was not taken up"
        await asyncio.sleep(TTL * 1.5)
        assert machine.presence.lease is not None
        assert machine.systemd.starts["u.service"] == 1
        assert not machine.systemd.stops
    finally:
        await client.close()
        await machine.stop()
        etcd.stop()


@pytest.mark.parametrize("hanging", [0, 1])
async def test_an_idle_watch_leaves_a_member_that_hangs(etcd_url: str, monkeypatch, hanging: int) -> None:
    """The machine stayed present through another member, and never heard of the database that it was to take over."""
    monkeypatch.setattr("flotilla.etcd.client.RETURN_SECONDS", 0.1)
    proxies = [Proxy(etcd_url), Proxy(etcd_url)]
    for proxy in proxies:
        await proxy.start()
    client, prefix = Etcd([proxy.url for proxy in proxies], timeout=2), f"/hangs-{time.monotonic_ns()}/"
    client.cluster.first = hanging
    watch = client.watch(prefix, 0)
    assert await anext(watch) == ()
    proxies[hanging].cut()
    await client.txn([], [op_put(f"{prefix}unit", "")])
    async with asyncio.timeout(10):
        while not (batch := await anext(watch)):
            pass
    assert [change.key for change in batch] == [f"{prefix}unit"]
    await watch.aclose()
    await client.close()
    for proxy in proxies:
        await proxy.stop()


async def test_an_applications_watch_moves_unnoticed_although_it_makes_no_call(etcd_process, monkeypatch) -> None:
    etcd_url = etcd_process.url
    monkeypatch.setattr("flotilla.etcd.client.RETURN_SECONDS", 0.1)
    monkeypatch.setattr("flotilla.etcd.batches.PROBE_SECONDS", 0.1)
    proxy, writer, key = Proxy(etcd_url), Etcd([etcd_url], timeout=20), f"/lock-{time.monotonic_ns()}"
    await proxy.start()
    client = Etcd([proxy.url, etcd_url], timeout=2)
    probe = asyncio.create_task(probe_watches(lambda: client))
    answers = client.watch_answers({"create_request": key_range(key)})
    async with asyncio.timeout(30):
        assert (await anext(answers))["created"]
        for change, endpoint in ((proxy.cut, 1), (proxy.heal, 0)):
            change()
            await wait_async("another member", 20, lambda endpoint=endpoint: client.cluster.first == endpoint)
            await writer.txn([], [op_put(key, str(endpoint))])
            (event,) = (await anext(answers)).pop("events")  # as the gateway does
            assert (event_of(event).kv.value, [*client.cluster.watches.values()]) == (b"%d" % endpoint, [endpoint])
    probe.cancel()
    for close in (answers.aclose, client.close, writer.close, proxy.stop):
        await close()


@pytest.mark.parametrize("asked", [False, True])
async def test_a_silent_watch_goes_on_at_the_last_report_of_progress(monkeypatch, asked: bool) -> None:
    """Its first revision may be compacted by then, for which a lock would fail."""
    starts, created, progress = [], {"header": {"revision": "4"}, "created": True}, {"header": {"revision": "90"}}

    async def watch(body, _meter):
        starts.append((body["create_request"]["start_revision"], body["create_request"]["progress_notify"]))
        yield created
        yield {"canceled": True} if starts[1:] else progress

    monkeypatch.setattr(client := Etcd(["http://127.0.0.1:1"]), "_watch", watch)
    answers = [one async for one in client.watch_answers({"create_request": {"progress_notify": asked}})]
    assert starts == [("0", True), ("91", True)]
    assert answers == [created, *[progress] * asked, {"canceled": True}]
