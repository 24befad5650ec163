# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Requests that wait for an awaited service, and those that keep a replica busy: the real HAProxy on the loopback."""

import asyncio
import csv
import os
import signal
import socket
import subprocess
import tempfile
from collections.abc import AsyncIterator
from contextlib import closing, suppress
from dataclasses import replace
from pathlib import Path

import pytest
from network_views import SETTINGS, replica
from support.etcd import free_port
from support.haproxy import start_haproxy
from support.wait import wait_async

from flotilla.common.network import ApplicationNetwork, NetworkService, Route, RouteOptions
from flotilla.runtime.tasks import cancel_and_wait
from flotilla.supervisor.network import haproxy, holding, proxy
from flotilla.supervisor.network.resolver import Resolver
from flotilla.supervisor.network.view import View

LOOPBACK = replace(SETTINGS, container_range="127.68.0.0/14", service_range="127.0.0.0/16")
OLD, NEW, BLOG, OTHER = "127.68.0.2", "127.68.0.3", "127.68.0.4", "127.68.0.9"
MOST, SECONDS = 3, 20
# the example of RFC 6455
UPGRADE = "Connection: upgrade\r\nUpgrade: websocket\r\n"
KEY, ACCEPT = "Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==", "Sec-WebSocket-Accept: s3pPLMBiTxaQ9kYGzzhZRbK+xOo="


class Machine:
    """A proxy and a resolver, with one server that plays the replicas of the services web and blog."""

    def __init__(self) -> None:
        self.port, self.target, self.view = free_port(), free_port(), View(LOOPBACK, "a")
        self.proxy, self.changed, self.may_answer = proxy.Proxy(), asyncio.Event(), asyncio.Event()
        self.applying, self.has_refused = asyncio.Lock(), False
        self.process: subprocess.Popen[bytes] | None = None

    async def run(self, *words: str) -> str:
        """Play systemctl."""
        if words[1] == "reload-or-restart" and self.process:
            self.process.send_signal(signal.SIGUSR2)
        elif words[1] == "reload-or-restart":
            self.process = start_haproxy("-W", "-S", proxy.MASTER_SOCKET, "-f", proxy.FILE)
        return ""

    async def update_proxy(self) -> None:
        async with self.applying:
            await self.proxy.apply(self.view)

    async def set(self, *addresses: str, is_awaited: bool = False, host: str = "blog") -> None:
        """Give web these replicas. Another ``host`` of blog needs a reload."""
        routes = tuple(
            Route("front", self.port, name, name, self.target, "127.0.0.1", own, options=RouteOptions(sticky=True))
            for name, own in (("web", "web"), ("blog", host))
        )
        services = NetworkService("web", 256, is_single=True), NetworkService("blog", 257)
        self.view = replace(
            self.view,
            applications={"shop": ApplicationNetwork(services, routes)},
            endpoints={"a": (*(replica("web", one) for one in addresses), replica("blog", BLOG))},
            awaited=frozenset(["web"] * is_awaited),
        )
        self.changed.set()
        self.changed.clear()
        await self.update_proxy()

    async def serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        """Answer with the replica's address and the size of the body; /again only at the second try."""
        with closing(writer), suppress(OSError, asyncio.IncompleteReadError):
            while head := (await reader.readuntil(b"\r\n\r\n")).decode().lower():
                size = len(await reader.readexactly(int(head.partition("content-length:")[2].split()[0])))
                if "/slow" in head:
                    await self.may_answer.wait()
                body = f"{writer.get_extra_info('sockname')[0]} {size}\n"
                answer = f"200 OK\r\nContent-Length: {len(body)}"
                answer = f"101 Switching\r\n{UPGRADE}{ACCEPT}" if "websocket" in head else answer
                if "/again" in head and not self.has_refused:
                    self.has_refused = True
                    return
                writer.write(f"HTTP/1.1 {answer}\r\n\r\n{body}".encode())

    async def ask(self, host: str = "web", path: str = "/", size: int = 0, more: str = "") -> str:
        """Return the status and the first line of an answer. With ``more`` headers it lasts until it is cancelled."""
        reader, writer = await asyncio.open_connection("127.0.0.1", self.port)
        with closing(writer):
            head = f"{'POST' if size else 'GET'} {path} HTTP/1.1\r\nHost: {host}\r\nContent-Length: {size}\r\n{more}"
            writer.write(f"{head}\r\n".encode() + b"x" * size)
            status = (await reader.readuntil(b"\r\n\r\n")).split()[1].decode()
            if more:
                await reader.read()
            return f"200 {(await reader.readline()).decode().strip()}" if status == "200" else status

    async def await_counted(self, count: int) -> None:
        """Return when so many requests wait, or so many WebSockets are open."""

        async def is_counted() -> bool:
            return f"conn_cur={count}" in await proxy.ask(f"show table {holding.TABLE}")

        await wait_async("HAProxy's count", SECONDS, is_counted)


@pytest.fixture
async def machine(monkeypatch: pytest.MonkeyPatch) -> AsyncIterator[Machine]:
    made = Machine()
    # the path of a socket has to be short
    with tempfile.TemporaryDirectory() as folder, socket.socket(type=socket.SOCK_DGRAM | socket.SOCK_NONBLOCK) as udp:
        udp.bind((LOOPBACK.resolver, 0))
        head = (one.replace(haproxy.DIRECTORY, folder) for one in haproxy._HEAD if not one.endswith(" haproxy"))
        monkeypatch.setattr(haproxy, "_HEAD", tuple(head))
        for name in ("ADMIN_SOCKET", "MASTER_SOCKET"):
            monkeypatch.setattr(proxy, name, getattr(proxy, name).replace(haproxy.DIRECTORY, folder))
        monkeypatch.setattr(proxy, "FILE", Path(folder, "haproxy.cfg"))
        monkeypatch.setattr(proxy, "run", made.run)
        monkeypatch.setattr(proxy, "read_secret", lambda: "secret")
        monkeypatch.setattr(holding, "RESOLVER_PORT", udp.getsockname()[1])
        monkeypatch.setattr(holding, "MOST_WAITING", MOST)
        monkeypatch.setattr(holding, "BATCH", 1)
        resolver = Resolver(
            lambda: made.view, holding.HeldQueries(lambda: made.view, made.changed.wait, made.update_proxy)
        )
        resolving = asyncio.create_task(resolver.serve_udp(udp))
        with closing(await asyncio.start_server(made.serve, [OLD, NEW, BLOG], made.target)):
            try:
                await made.set(OLD)
                yield made
            finally:
                await cancel_and_wait(resolving)
                assert made.process
                made.process.terminate()
                await asyncio.to_thread(made.process.wait)


@pytest.mark.parametrize("host", ["blog", "reloaded"])
async def test_requests_wait_for_the_next_replica_and_others_do_not_notice(machine: Machine, host: str) -> None:
    await machine.set(is_awaited=True)
    sizes = (0, 1, 5_000_000)
    waiting = asyncio.gather(*(machine.ask(path="/" if size else "/again", size=size) for size in sizes))
    await machine.await_counted(MOST)
    assert await machine.ask() == "503"
    await machine.set(is_awaited=True, host=host)
    assert (await machine.ask(host), waiting.done()) == (f"200 {BLOG} 0", False)
    await machine.set(NEW, host=host)
    assert await asyncio.wait_for(waiting, SECONDS) == [f"200 {NEW} {size}" for size in sizes]
    assert await machine.ask() == f"200 {NEW} 0"


async def test_the_only_replica_stays_up_while_its_queue_of_connections_is_full(machine: Machine) -> None:
    with socket.create_server((OTHER, machine.target), backlog=0) as listener:
        with socket.create_connection((OTHER, machine.target)):  # fills the queue
            await machine.set(is_awaited=True)
            await machine.set(OTHER)
            await asyncio.sleep(4)  # the check of one among several replicas gives up after 3.25 s
            asked = asyncio.create_task(machine.ask())
            assert not (await asyncio.wait([asked], timeout=0.5))[0]
        with closing(await asyncio.start_server(machine.serve, sock=listener)):
            assert await asyncio.wait_for(asked, SECONDS) == f"200 {OTHER} 0"


async def test_the_only_replica_is_down_as_soon_as_it_has_refused_a_request(machine: Machine) -> None:
    await machine.set(is_awaited=True)
    with closing(await asyncio.start_server(machine.serve, OTHER, machine.target)):
        await machine.set(OTHER)
        await asyncio.sleep(1)  # its first check has passed, and the next is 4 s away
    assert await machine.ask() == "503"
    rows = csv.DictReader((await proxy.ask("show stat -1 4 -1")).splitlines())
    assert [row["status"] for row in rows if row["addr"].startswith(f"{OTHER}:")] == ["DOWN"]


async def test_requests_go_on_in_batches_by_their_arrival(machine: Machine, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(holding, "BATCH_SECONDS", 0.6)  # the second answer comes after HAProxy has asked again
    await machine.set(is_awaited=True)
    first = asyncio.create_task(machine.ask())
    await machine.await_counted(1)
    second = asyncio.create_task(machine.ask())
    await machine.await_counted(2)
    await machine.set(NEW)
    assert await first == f"200 {NEW} 0"
    assert not (await asyncio.wait([second], timeout=0.1))[0]
    assert await asyncio.wait_for(second, SECONDS) == f"200 {NEW} 0"


@pytest.mark.parametrize("host", ["blog", "reloaded"])
async def test_requests_fail_once_the_service_is_not_awaited_any_more(machine: Machine, host: str) -> None:
    await machine.set(is_awaited=True)
    waiting = asyncio.create_task(machine.ask())
    await machine.await_counted(1)
    await machine.set(host=host)
    assert await asyncio.wait_for(asyncio.gather(waiting, machine.ask()), SECONDS) == ["503", "503"]


async def test_a_replica_is_busy_with_requests_alone_also_with_those_of_a_replaced_process(machine: Machine) -> None:
    async def is_busy() -> bool:
        return await proxy.list_busy_servers() == {f"{OLD}:{machine.target}"}

    websocket = asyncio.create_task(machine.ask(more=f"{UPGRADE}{KEY}\r\nSec-WebSocket-Version: 13\r\n"))
    await machine.await_counted(1)
    assert await machine.ask() == f"200 {OLD} 0"  # its connection to the replica stays open
    assert await proxy.list_busy_servers() == set()
    slow = asyncio.create_task(machine.ask(path="/slow"))
    await wait_async("the request", SECONDS, is_busy)
    await machine.set(NEW, host="reloaded")
    assert await is_busy()
    machine.may_answer.set()
    assert await slow == f"200 {OLD} 0"
    assert (await proxy.list_busy_servers(), websocket.done()) == (set(), False)
    await cancel_and_wait(websocket)


def test_only_the_proxy_may_ask_for_an_awaited_service() -> None:
    view = View(SETTINGS, "a", applications={"shop": ApplicationNetwork((NetworkService("web", 256),))})
    held, name = (
        holding.HeldQueries(lambda: view, asyncio.Event().wait, asyncio.Event().wait),
        "3.256.awaited.flotilla.internal.",
    )
    assert [held.read(source, name) for source in (SETTINGS.resolver, "10.68.0.2")] == [("web", 3), None]


async def test_requests_reach_each_replica_at_the_port_of_its_version(machine: Machine) -> None:
    shop, port = machine.view.applications["shop"], free_port()
    routes = (replace(shop.routes[0], other_target=port, options=RouteOptions()),)
    replicas = replace(replica("web", OLD), ports=(machine.target,)), replace(replica("web", OTHER), ports=(port,))
    machine.view = replace(machine.view, applications={"shop": replace(shop, routes=routes)})
    with closing(await asyncio.start_server(machine.serve, OTHER, port)):
        for running in (replicas, replicas[1:]):
            machine.view = replace(machine.view, endpoints={"a": running})
            await machine.update_proxy()
            assert {await machine.ask() for _try in range(4)} == {f"200 {one.address} 0" for one in running}


async def test_an_update_of_haproxy_reloads_it_once(machine: Machine, tmp_path: Path, monkeypatch) -> None:
    async def repair() -> str:
        machine.proxy.forget()
        await machine.update_proxy()
        return next(line for line in (await proxy.ask("show info")).splitlines() if line.startswith("Pid: "))

    (program := tmp_path / "haproxy").touch(0o755)
    monkeypatch.setenv("PATH", str(tmp_path))
    before = await repair()
    os.utime(program, (1, 1))
    assert before != await repair() == await repair()
    assert await machine.ask() == f"200 {OLD} 0"
