# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Real connections of the supervisor, and which firewall it finds."""

import asyncio
import json
import socket
import subprocess
from collections.abc import Awaitable
from contextlib import closing
from dataclasses import replace
from pathlib import Path

import pytest
from support import debian
from support.haproxy import running_haproxy
from support.namespaces import Namespace

from flotilla.common.network import NetworkSettings, Route
from flotilla.messages import connections as c
from flotilla.messages.connections import Attempt, Firewall, Result
from flotilla.supervisor.figures import Counts
from flotilla.supervisor.network import attempts, firewall, floating, haproxy
from flotilla.supervisor.network.view import View

HERE = "127.0.0.1"


def find_free_port() -> int:
    with socket.create_server((HERE, 0)) as server:
        return int(server.getsockname()[1])


@pytest.mark.parametrize(
    ("protocol", "is_relayed", "reply", "expected"),
    [
        ("tcp", False, b"", Result(0, c.ANSWERED)),
        ("tcp", True, b"", Result(0, c.CLOSED)),
        ("tcp", True, b"220 hello\r\n", Result(0, c.ANSWERED)),
        ("tcp", True, None, Result(0, c.ANSWERED)),
        ("http", False, b"HTTP/1.0 404 Not Found\r\n\r\n", Result(0, c.ANSWERED, 404)),
        ("http", False, b"HTTP/1.0 503 -\r\nflotilla-probe: 200\r\n\r\n", Result(0, c.ANSWERED, 503)),
        ("http", False, b"x" * 2**17, Result(0, c.CLOSED)),
        ("http", False, None, Result(0, c.SILENT)),
        ("https", False, b"no TLS at all\r\n\r\n", Result(0, c.NO_TLS)),
    ],
    ids=lambda value: str(value)[:12],
)
async def test_what_a_server_does_is_told(
    protocol: str, is_relayed: bool, reply: bytes | None, expected: Result, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with closing(writer):
            if protocol != "tcp":
                await reader.read(4096)
            writer.write(await reader.read() if reply is None else reply)

    if expected.outcome == c.SILENT:
        monkeypatch.setattr(attempts, "RESPONSE_SECONDS", 0.1)
    async with await asyncio.start_server(serve, HERE, 0) as server:
        port = server.sockets[0].getsockname()[1]
        assert await attempts.make(Attempt("", HERE, port, protocol, "a.example", is_relayed=is_relayed), 0) == expected


async def test_closed_ports_silent_datagrams_and_nonsense() -> None:
    async def make(*fields: object) -> str:
        return (await attempts.make(Attempt("", *fields), 0)).outcome  # type: ignore[arg-type]

    port = find_free_port()
    assert [await make(HERE, port), await make(HERE, port, "udp")] == [c.REFUSED] * 2
    with socket.socket(type=socket.SOCK_DGRAM) as silent:
        silent.bind((HERE, 0))
        assert await make(HERE, silent.getsockname()[1], "udp") == c.SILENT
    assert [await make("no address", 80), await make(HERE, 70000)] == [c.FAILED] * 2


async def test_the_proxys_own_responses_are_recognized(tmp_path: Path) -> None:
    route = Route("front", port := find_free_port(), "web", address=HERE, host="shop.example")
    view = View(NetworkSettings("198.18.0.0/16", "198.19.0.0/16", 24, HERE, 1), "a")
    lines = haproxy.configuration(view, [("shop", route)], False).text("test").splitlines()
    own = (line for line in lines if not line.startswith(("user ", "group ", "stats socket")))
    (file := tmp_path / "haproxy.cfg").write_text("".join(f"{line}\n" for line in own))
    with running_haproxy(file, port):
        results = [await attempts.make(Attempt("", HERE, port, "http", host), 0) for host in (route.host, "other")]
    assert results == [Result(0, c.ANSWERED, 503), Result(0, c.ANSWERED, 404, is_proxy_error=True)]


async def test_only_probes_are_not_among_a_services_figures(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Many small servers answer OPTIONS with 501. One that passed a probe's header on to a route would get 999."""
    monkeypatch.setattr(attempts, "read_secret", lambda: "secret")
    heads: list[bytes] = []

    async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with closing(writer):
            heads.append(head := await reader.read(4096))
            status = 501 if head.startswith(b"OPTIONS") else 200
            writer.write(b"HTTP/1.0 %d -\r\nContent-Length: 0\r\n\r\n" % status)

    async def ask(opening: Awaitable[tuple[asyncio.StreamReader, asyncio.StreamWriter]], text: str) -> str:
        reader, writer = await opening
        with closing(writer):
            writer.write(text.encode())
            return (await reader.read()).decode()

    port = find_free_port()
    served = [("shop", Route("front", port, name, address=HERE, host=name)) for name in ("up", "down")]
    view = View(NetworkSettings("198.18.0.0/16", "198.19.0.0/16", 24, HERE, 1), "a")
    backends, counts = haproxy.map_backends(served), Counts()
    async with await asyncio.start_server(serve, HERE, 0) as server:
        made = haproxy.configuration(view, served, False, "secret")
        (up,) = (name for name in backends if ":up:" in name)
        backend = (*made.backends[up], f"server own {HERE}:{server.sockets[0].getsockname()[1]}")
        text = replace(made, backends={**made.backends, up: backend}).text("test")
        lines = text.replace(haproxy.ADMIN_SOCKET, str(tmp_path / "admin")).splitlines()
        own = (line for line in lines if not line.startswith(("user ", "group ")))
        (file := tmp_path / "haproxy.cfg").write_text("".join(f"{line}\n" for line in own))
        with running_haproxy(file, port):
            counts.take("1", "", backends)
            results = [await attempts.make(Attempt("", HERE, port, "http", host), 0) for host in ("up", "down")]
            for method, status in (("GET", "200"), ("OPTIONS", "501")):  # of users, whatever headers they send
                text = f"{method} / HTTP/1.0\r\nHost: up\r\n{c.PROBE_HEADER}: 1\r\n\r\n"
                assert (await ask(asyncio.open_connection(HERE, port), text)).split()[1] == status
            table = await ask(asyncio.open_unix_connection(tmp_path / "admin"), "show stat -1 2 -1\n")
    assert [one.status for one in results] == [501, 503]
    assert c.PROBE_HEADER.encode() not in b"".join(heads)
    assert [(one.requests, one.errors) for one in counts.take("1", table, backends).values()] == [(2, 1)]


@pytest.mark.root
@pytest.mark.parametrize(
    ("table", "rules", "is_found"),
    [
        ("filter", "policy drop;", True),
        ("filter", "tcp dport 22 accept; counter reject;", True),
        ("filter", "", False),
        ("f2b-table", "tcp dport 22 ip saddr 192.0.2.9 reject;", False),
        ("flotilla", "policy drop;", False),
    ],
)
def test_only_a_chain_that_closes_ports_is_a_firewall(table: str, rules: str, is_found: bool) -> None:
    debian.install("nftables")
    with closing(Namespace()) as host:
        host.run("nft", f"table inet {table} {{ chain in {{ type filter hook input priority 0; {rules} }}; }}")
        listed = host.call(lambda: subprocess.check_output(["nft", "--json", "--terse", "list", "ruleset"]))
    found = firewall.find_closing_chain(json.loads(listed)["nftables"])
    assert found == (Firewall(c.NFTABLES, f"inet {table} in") if is_found else Firewall())


@pytest.mark.root
def test_floating_addresses_are_known_by_their_label() -> None:
    debian.install("iproute2")
    with closing(Namespace()) as host:
        host.run("ip", "link set lo up", "address add 192.0.2.1/24 dev lo")
        assert host.call(floating.list_held) == ()
        host.run("ip", "address add 192.0.2.100/32 dev lo label lo:float")
        assert host.call(floating.list_held) == ("192.0.2.100",)
