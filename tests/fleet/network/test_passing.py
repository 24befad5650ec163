# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Our configuration on the real HAProxy: without a guard, a route passes on what a published port would, and once.

Each request is sent to the service itself and through the proxy. Everything is on the loopback.
"""

import contextlib
import random
import re
import socket
import socketserver
import threading
import time
from dataclasses import dataclass, replace
from types import SimpleNamespace

import h2.connection
import h2.events
import pytest
from network_views import view
from support.etcd import free_port
from support.haproxy import running_haproxy

from flotilla.common.network import Route, RouteOptions
from flotilla.store.services import Announcement
from flotilla.supervisor.network import haproxy, strictness

SEED, COUNT = 7, 400
PLAIN, FILES = "plain.example", "files.example"
GUARD = RouteOptions(allow=("127.0.0.2",))
NAMES = (
    "a",
    "A.txt",
    "a;b",
    "a%3Bb",
    "a%5Cb",
    "a\\b",
    "a%2Fb",
    "%C3%A4",
    "a%20b",
    "100%",
    "",
    ".",
    "..a",
    "a+b",
    "@a:b",
)
#: A route with a path refuses these, as they may lead out of it.
CLIMBING = ("..", "%2e%2E", "..;a", "..%5Ca", "a\\..", ".%09.", "a%00")
STATUSES = (200, 201, 301, 400, 401, 404, 408, 425, 429, 500, 501, 502, 503, 504)
UPGRADES = ("websocket", "tcp", "DERP", "SPDY/3.1", "tailscale-control-protocol")
# the example of RFC 6455
KEY, ACCEPT = "dGhlIHNhbXBsZSBub25jZQ==", "s3pPLMBiTxaQ9kYGzzhZRbK+xOo="
#: These belong to one connection, or are added by the proxy.
OF_THE_WAY = ("connection", "x-forwarded-for")


@dataclass(frozen=True)
class Message:
    """A request or an answer. The names of its headers are in lower case."""

    line: str
    headers: dict[str, str]
    body: bytes = b""

    def encode(self):
        lines = [self.line, *(f"{name}: {value}" for name, value in self.headers.items()), "", ""]
        return "\r\n".join(lines).encode() + self.body


def read_message(file):
    line, headers = file.readline().decode().strip(), {}
    while header := file.readline().decode().strip():
        name, _colon, value = header.partition(": ")
        headers |= {} if name.lower() in OF_THE_WAY else {name.lower(): value}
    return Message(line, headers, file.read(int(headers.get("content-length", 0))))


class Handler(socketserver.StreamRequestHandler):
    """Notes a request and gives the answer that the test has chosen. After an upgrade it repeats a line."""

    def handle(self):
        with contextlib.suppress(ConnectionError):  # health checks end so
            if (request := read_message(self.rfile)).line:
                self.server.arrived.append(request)
                self.wfile.write(self.server.answer.encode())
                if "upgrade" in self.server.answer.headers:
                    self.wfile.write(self.rfile.readline())


class Service(socketserver.ThreadingTCPServer):
    def __init__(self):
        super().__init__(("127.0.0.1", 0), Handler)
        self.own_port, self.port, self.balanced_port = self.server_address[1], free_port(), free_port()
        self.arrived, self.answer = [], None

    def exchange(self, port, request, answer):
        """Return what the service has got, what the client has got, and what came back through an upgrade."""
        self.arrived, self.answer = [], answer
        with socket.create_connection(("127.0.0.1", port), 60) as connection, connection.makefile("rb") as file:
            connection.sendall(request.encode())
            got, echo = read_message(file), b""
            if " 101 " in got.line:
                connection.sendall(b"hello\n")
                echo = file.readline()
        return self.arrived, got, echo


def make_answer(status=200, headers=None, body=b""):
    own = {"connection": "close", "content-length": str(len(body))}
    return Message(f"HTTP/1.1 {status} Status", own | (headers or {}), body)


def make_request(target, host=FILES, **headers):
    return Message(f"GET {target} HTTP/1.1", {"host": host, **headers})


@pytest.fixture(scope="module")
def service(tmp_path_factory):
    """Another service has guards at the same port, also for all other host names."""
    with Service() as made:
        web = Route("front", made.port, "web", address="127.0.0.1")
        routes = [
            *(replace(web, host=host, path=path) for host, path in ((PLAIN, ""), (FILES, ""), (FILES, "/api"))),
            *(replace(web, announced="staff", host=host, path="/admin", options=GUARD) for host in ("*.example", "")),
            replace(web, port=made.balanced_port, announced="behind", trusted_proxies=("127.0.0.1",)),
        ]
        announced = (
            Announcement(name, f"{name}.service", "a", "127.0.0.1", made.own_port) for name in ("web", "behind")
        )
        served = [("shop", route) for route in routes]
        text = haproxy.configuration(view(announced=tuple(announced)), served, False).text("1")
        text = re.sub(r"(?m)^(user|group|stats) .*\n", "", text)  # these need a machine of the cluster
        # the time of clients runs 20 times as fast
        text = re.sub(r"(timeout (client|http-\S+)) (\d+)s", lambda found: f"{found[1]} {int(found[3]) * 50}ms", text)
        (file := tmp_path_factory.mktemp("haproxy") / "haproxy.cfg").write_text(text)
        threading.Thread(target=made.serve_forever, args=(0.05,), daemon=True).start()
        with running_haproxy(file, made.port):
            yield made
        made.shutdown()


def generate_headers(chance):
    """Return few or many, with up to all the bytes that the manual promises, but for those of the other lines."""
    count, size = chance.choice([1, 5, 120, 240]), chance.choice([4000, 20_000, 32_400])
    return {f"x-{number:03}": "v" * (size // count - len("x-000: \r\n")) for number in range(count)}


def generate_exchange(chance):
    host, prefix = chance.choice([(PLAIN, ""), (FILES, ""), (FILES, "/api")])
    names = chance.choices(NAMES if prefix else (*NAMES, *CLIMBING), k=chance.randint(1, 4))
    target = f"{prefix}/{'/'.join(names)}{chance.choice(['', '?a=/../b;c%0A'])}"
    headers = {"host": host, **generate_headers(chance)}
    if chance.random() < 0.2:
        upgrade = {"connection": "upgrade", "upgrade": chance.choice(UPGRADES)}
        answer = Message("HTTP/1.1 101 Switching Protocols", {**upgrade, "sec-websocket-accept": ACCEPT})
        return Message(f"GET {target} HTTP/1.1", {**headers, **upgrade, "sec-websocket-key": KEY}), answer
    method = chance.choice(["GET", "GET", "OPTIONS", "POST", "PUT", "PROPFIND"])
    sent, answered = (chance.randbytes(chance.choice([1, 40_000, 200_000])) for _way in range(2))
    body = sent if method.startswith("P") else b""
    request = Message(f"{method} {target} HTTP/1.1", {**headers, "content-length": str(len(body))}, body)
    return request, make_answer(chance.choice(STATUSES), generate_headers(chance), answered)


def test_a_route_passes_on_what_a_published_port_would(service):
    chance = random.Random(SEED)
    for _request in range(COUNT):
        request, answer = generate_exchange(chance)
        direct, routed = (service.exchange(port, request, answer) for port in (service.own_port, service.port))
        assert [one.line for one in direct[0]] == [request.line]
        is_same = routed == direct  # pytest would take minutes to show the difference
        assert is_same, f"{request.line} arrived {len(routed[0])} times, and {answer.line} as {routed[1].line}"


def test_large_heads_pass_with_http2(service):
    cookie = "; ".join(f"part{number}={'v' * 4000}" for number in range(8))
    service.arrived, service.answer = [], make_answer(headers={"set-cookie": cookie})
    client, answers = h2.connection.H2Connection(), []
    client.initiate_connection()
    head = {":method": "GET", ":scheme": "http", ":path": "/", ":authority": PLAIN, "cookie": cookie}
    client.send_headers(1, list(head.items()), end_stream=True)
    with socket.create_connection(("127.0.0.1", service.port), 60) as connection:
        connection.sendall(client.data_to_send())
        while not answers and (data := connection.recv(65536)):
            answers = [
                dict(one.headers) for one in client.receive_data(data) if type(one) is h2.events.ResponseReceived
            ]
    assert [one.headers["cookie"] for one in service.arrived] == [cookie]
    assert [one.get(b"set-cookie") for one in answers] == [cookie.encode()]


def test_no_request_climbs_out_of_the_path_of_a_route(service):
    for target in (f"/api/{name}/{rest}" for name in CLIMBING for rest in ("secret", "100%")):
        arrived, answer, _echo = service.exchange(service.port, make_request(target), make_answer())
        assert (arrived, answer.line[9:12]) == ([], "400"), target
    assert service.exchange(service.port, make_request("//api/a"), make_answer())[0] == [make_request("/api/a")]


@pytest.mark.parametrize("upgrade", ["h2c", "other, H2C", "HTTP/2.0", "TLS/1.2"])
def test_no_upgrade_carries_requests_past_the_proxy(service, upgrade):
    request = make_request("/", connection="upgrade", upgrade=upgrade)
    (arrived,) = service.exchange(service.port, request, make_answer())[0]
    assert "upgrade" not in arrived.headers


def test_only_a_request_that_changes_nothing_is_sent_again_and_only_without_an_answer(service):
    silence, junk = (SimpleNamespace(encode=lambda text=text: text, headers={}) for text in (b"", b"junk\r\n\r\n"))
    for method, answer, count in (("GET", silence, 4), ("POST", silence, 1), ("GET", junk, 1)):
        request = Message(f"{method} / HTTP/1.1", {"host": PLAIN, "content-length": "0"})
        assert len(service.exchange(service.port, request, answer)[0]) == count


def test_an_idle_connection_stays_for_a_minute_and_a_load_balancers_for_longer(service):
    service.answer = make_answer()
    for port, seconds in ((service.port, 15), (service.balanced_port, 70)):
        with socket.create_connection(("127.0.0.1", port), 60) as connection, connection.makefile("rb") as file:
            for pause in (0, seconds / 20):
                time.sleep(pause)
                connection.sendall(make_request("/").encode())
                assert read_message(file).line == service.answer.line


@pytest.mark.parametrize(
    ("other", "level"),
    [
        ({"host": PLAIN, "announced": "staff", "options": GUARD}, "NOTHING"),
        ({"host": PLAIN, "options": GUARD}, "GUARD_AMONG_PATHS"),
        ({"host": "*.example", "announced": "staff", "options": GUARD}, "GUARD_AMONG_PATHS"),
        ({"path": "/login", "announced": "staff", "options": RouteOptions(rate_limit="1/s")}, "GUARD_AMONG_PATHS"),
        ({"path": "/shop", "announced": "staff", "options": RouteOptions(maintenance="later")}, "GUARD_AMONG_PATHS"),
    ],
)
def test_a_host_is_strict_if_its_requests_can_reach_a_guard_or_a_guarded_service(other, level):
    route = Route("front", 80, "web", host=FILES, path="/api")
    routes = [route, replace(route, **{"path": "", **other})]
    assert strictness.judge_host(FILES, strictness.group_by_host(routes), strictness.list_guarded(routes)).name == level
