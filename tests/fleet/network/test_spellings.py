# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Our configuration on the real HAProxy: no spelling of a request brings a stranger to what a guard keeps.

Everything is on the loopback. The guards admit 127.0.0.2, and requests come from 127.0.0.1 unless they say otherwise.
"""

import contextlib
import http.client
import itertools
import posixpath
import random
import re
import socket
import socketserver
import threading
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field
from urllib.parse import unquote, urlsplit

import h2.config
import h2.connection
import h2.events
import pytest
from network_views import view
from support.etcd import free_port
from support.haproxy import running_haproxy

from flotilla.common.network import Route, RouteOptions
from flotilla.store.services import Announcement
from flotilla.supervisor.network import haproxy

SEED, COUNT = 5, 1500
SHOP, STAFF, FRIEND = "shop.example", "staff.example", "127.0.0.2"
GUARD = RouteOptions(allow=(FRIEND,))
# the example of RFC 6455
KEY, ACCEPT = ("Sec-WebSocket-Key", "dGhlIHNhbXBsZSBub25jZQ=="), "Sec-WebSocket-Accept: s3pPLMBiTxaQ9kYGzzhZRbK+xOo="
Headers = Sequence[tuple[str, str]]


@dataclass(frozen=True)
class Arrived:
    """A request as the service has got it."""

    target: str
    headers: http.client.HTTPMessage


class Service(socketserver.StreamRequestHandler):
    """Notes each request. It agrees to any upgrade that it is asked for."""

    server: Proxied

    def handle(self) -> None:
        with contextlib.suppress(ConnectionError):  # health checks end so
            if line := self.rfile.readline().decode("latin-1"):
                arrived = Arrived(line.split(" ")[1], http.client.parse_headers(self.rfile))
                self.server.arrived.append(arrived)
                upgrade = arrived.headers["upgrade"]
                switch = f"101 Switching Protocols\r\nConnection: upgrade\r\nUpgrade: {upgrade}\r\n{ACCEPT}"
                answer = switch if upgrade else "200 OK\r\nContent-Length: 0\r\nConnection: close"
                self.wfile.write(f"HTTP/1.1 {answer}\r\n\r\n".encode())


@dataclass
class Proxied(socketserver.ThreadingTCPServer):
    """The service, and the port of the proxy before it."""

    port: int
    arrived: list[Arrived] = field(default_factory=list)

    def __post_init__(self) -> None:
        super().__init__(("127.0.0.1", 0), Service)

    def _connect(self, client: str = "127.0.0.1") -> socket.socket:
        self.arrived.clear()
        return socket.create_connection(("127.0.0.1", self.port), 60, (client, 0))

    def ask(
        self,
        target: str,
        hosts: Sequence[str] = (SHOP,),
        more: Headers = (),
        client: str = "127.0.0.1",
        verb: str = "GET",
    ) -> int:
        """Send a request just as it is spelt, and return the status of the answer; 0 for none."""
        headers = "".join(f"{name}: {value}\r\n" for name, value in (*(("Host", host) for host in hosts), *more))
        with self._connect(client) as connection, connection.makefile("rb") as answer:
            connection.sendall(f"{verb} {target} HTTP/1.1\r\n{headers}\r\n".encode("latin-1"))
            return int(answer.readline()[9:12] or 0)

    def ask_http2(self, target: str, hosts: Sequence[str]) -> int:
        """The same with HTTP/2, where the first host is the authority."""
        unchecked = h2.config.H2Configuration(validate_outbound_headers=False, normalize_outbound_headers=False)
        client = h2.connection.H2Connection(unchecked)
        client.initiate_connection()
        names = zip((":authority", "host"), hosts, strict=False)
        client.send_headers(1, [(":method", "GET"), (":scheme", "http"), (":path", target), *names], end_stream=True)
        with self._connect() as connection, contextlib.suppress(ConnectionError):
            connection.sendall(client.data_to_send())
            while data := connection.recv(65536):
                for event in client.receive_data(data):
                    if isinstance(event, h2.events.ResponseReceived):
                        return int(event.headers[0][1])
                    if isinstance(event, (h2.events.StreamReset, h2.events.ConnectionTerminated)):
                        return 0
        return 0


@pytest.fixture(scope="module")
def proxy(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Proxied]:
    """One service plays all: by the host and path that arrive it would choose a site and a page."""
    entries = [
        (SHOP, "", RouteOptions()),
        (SHOP, "/admin", GUARD),
        (SHOP, "/admin/public", RouteOptions()),
        (STAFF, "", GUARD),
        ("api.example", "/v1", RouteOptions(strip_path=True)),
        ("*.example", "", RouteOptions()),
        ("", "", RouteOptions()),
    ]
    with Proxied(free_port()) as service:
        routes = [
            Route("front", service.port, "web", address="127.0.0.1", host=host, path=path, options=options)
            for host, path, options in entries
        ]
        seen = view(announced=(Announcement("web", "web.service", "a", "127.0.0.1", service.server_address[1]),))
        text = haproxy.configuration(seen, [("shop", route) for route in routes], False).text("1")
        file = tmp_path_factory.mktemp("haproxy") / "haproxy.cfg"
        file.write_text(re.sub(r"(?m)^(user|group|stats) .*\n", "", text))  # these need a machine of the cluster
        threading.Thread(target=service.serve_forever, args=(0.05,), daemon=True).start()
        with running_haproxy(file, service.port):
            yield service
        service.shutdown()


#: What servers and frameworks do to a path before they choose a page, in the order in which they do it.
STEPS: Sequence[Callable[[str], str]] = (
    lambda path: re.sub(r"^//[^/]*", "", path),
    lambda path: re.sub(r";[^/]*", "", path),
    lambda path: unquote(path, "latin-1"),
    lambda path: re.split(r"[?#\0]", path)[0].rstrip(" \t\r\n"),
    lambda path: path.replace("\\", "/"),
    lambda path: posixpath.normpath(re.sub("/+", "/", path)),
    str.lower,
)


def readings(path: str) -> set[str]:
    """Return what a path becomes by each choice of those steps."""
    found = {path}
    for step in STEPS:
        found |= set(map(step, found))
    return found


def is_guarded(arrived: Arrived) -> bool:
    """Return whether some service would take a request for one that only friends may make."""
    authority, path = re.findall(r"(?is)^(?:https?://([^/?]*))?([^?]*)", arrived.target)[0]
    texts = [authority, *arrived.headers.get_all("host", [])]
    hosts = {word.rstrip(".") for text in texts for word in re.split(r"[\s,:@/]", text.lower())}
    is_admin = any(re.match("/?admin(?!/public(/|$))(/|$)", one) for one in readings(path))
    return STAFF in hosts or (SHOP in hosts and is_admin)


def spell_path(chance: random.Random) -> str:
    def spell(word: str) -> str:
        letters = (chance.choices([one, one.upper(), f"%{ord(one):02x}"], [30, 1, 1])[0] for one in word)
        ends = ["", ";x", "%20", "%0a", "%09", "%00", "%3f", "%23", "#", "%7F", "%"]
        return "".join(letters) + chance.choices(ends, [30, *[1] * 10])[0]

    words = chance.choice(
        [["admin"], ["admin", "x"], ["admin", "public"], ["admin", "public", "x"], ["x", "admin"], ["x"]]
    )
    for _extra in range(chance.choice([0, 0, 0, 1, 2])):
        words.insert(chance.randrange(len(words)), chance.choice([".", "..", "x", ""]))
    return "".join(chance.choices(["/", "//", "%2f", "\\", "%5C"], [20, 3, 2, 1, 1])[0] + spell(word) for word in words)


def spell_hosts(chance: random.Random) -> list[str]:
    def spell() -> str:
        name = chance.choice([SHOP, SHOP, SHOP, STAFF, "other.example"])
        odd = [
            "{}.",
            "{}:80",
            "{}.:80",
            "{}..",
            "{}:",
            "{}:x",
            "{}, x",
            "x, {}",
            "x,{}",
            "x@{}",
            "x:1@{}",
            "{} x",
            "{}/",
        ]
        return chance.choices(["{}", *odd], [25, *[1] * len(odd)])[0].format(chance.choice([name, name, name.upper()]))

    return [spell() for _host in range(chance.choices([1, 2, 0], [20, 2, 1])[0])]


@pytest.mark.parametrize("version", ["HTTP/1.1", "HTTP/2"])
def test_no_spelling_passes_a_guard(proxy: Proxied, version: str) -> None:
    chance, statuses, passed = random.Random(SEED), [], []
    for _request in range(COUNT):
        target, hosts = spell_path(chance), spell_hosts(chance)
        if version == "HTTP/1.1" and chance.random() < 0.15:
            target = f"http://{chance.choice([*hosts, *hosts, STAFF, f'{STAFF}@{SHOP}'])}{target}"
        statuses.append(proxy.ask(target, hosts) if version == "HTTP/1.1" else proxy.ask_http2(target, hosts))
        passed += [(hosts, target, one.target) for one in proxy.arrived if is_guarded(one)]
    assert passed == []
    assert min(map(statuses.count, (200, 400, 403))) > COUNT / 20


@pytest.mark.parametrize(
    ("given", "passed_on"),
    [
        ("Shop.Example", SHOP),
        ("shop.example.", SHOP),
        ("SHOP.example.:8080", f"{SHOP}:8080"),
        ("192.0.2.1:81", "192.0.2.1:81"),
        ("[2001:db8::1]:81", "[2001:db8::1]:81"),
        ("my_host", "my_host"),
    ],
)
def test_the_service_gets_the_host_that_was_judged(proxy: Proxied, given: str, passed_on: str) -> None:
    for target in ("/a", f"http://{given}/a"):
        assert proxy.ask(target, [given]) == 200
        (arrived,) = proxy.arrived
        assert arrived.headers.get_all("host") == [passed_on]
        assert urlsplit(arrived.target).netloc in ("", passed_on)


@pytest.mark.parametrize("hosts", [[], [""], ["a, b"], ["a b"], ["a:b"], ["a..b"], ["a@b"], ["a", "b"]], ids=repr)
def test_only_one_plain_host_name_is_accepted(proxy: Proxied, hosts: list[str]) -> None:
    assert (proxy.ask("/", hosts), proxy.arrived) == (400, [])


def test_control_characters_are_refused_in_paths_of_all_hosts_and_not_in_queries(proxy: Proxied) -> None:
    for host, code in itertools.product((SHOP, "other.example"), (*range(32), 127)):
        assert (proxy.ask(f"/a%{code:02X}b", [host]), proxy.arrived) == (400, [])
    assert proxy.ask("/a?text=one%0Atwo") == 200


def test_a_request_names_a_path_and_opens_no_tunnel(proxy: Proxied) -> None:
    for verb, target in (("GET", "admin"), ("GET", f"http://{SHOP}?/a"), ("CONNECT", f"{SHOP}:80"), ("CONNECT", "/")):
        assert (proxy.ask(target, verb=verb), proxy.arrived) == (400, [])


def test_ordinary_requests_arrive_as_they_are(proxy: Proxied) -> None:
    for target in ("/", "/a%20b/%C3%A4?c=/../d", "/a//b", "/a%2Fb", "/a;b", "/administer", "/admin/public/a", "/.well"):
        assert (proxy.ask(target), proxy.arrived[0].target) == (200, target)
    for target, host in (("/admin", SHOP), ("/Admin/a;b", SHOP), ("/a/../b", STAFF)):
        assert proxy.ask(target, [host]) == 403
        assert (proxy.ask(target, [host], client=FRIEND), proxy.arrived[0].target) == (200, target)


def test_a_path_is_stripped_or_the_request_refused(proxy: Proxied) -> None:
    for target, passed_on in (("/v1", "/"), ("/v1/a?b", "/a?b"), ("//v1//a", "/a")):
        assert (proxy.ask(target, ["api.example"]), proxy.arrived[0].target) == (200, passed_on)
    for target in ("/%761/a", "/v1%2fa", "/v1;a"):
        assert (proxy.ask(target, ["api.example"]), proxy.arrived) == (400, [])


def test_no_header_names_another_path(proxy: Proxied) -> None:
    assert proxy.ask("/", more=[("X-Original-URL", "/admin"), ("X_Rewrite_Url", "/admin")]) == 200
    assert "/admin" not in proxy.arrived[0].headers.values()


@pytest.mark.parametrize(
    ("upgrades", "status"),
    [
        (["websocket"], 101),
        (["WebSocket"], 101),
        (["h2c"], 200),
        (["other"], 200),
        (["websocket, other"], 200),
        (["other", "websocket"], 200),
    ],
    ids=str,
)
def test_no_upgrade_but_websocket_is_passed_on(proxy: Proxied, upgrades: list[str], status: int) -> None:
    more = [("Connection", "Upgrade"), KEY, *(("Upgrade", one) for one in upgrades)]
    assert proxy.ask("/", more=more) == status
