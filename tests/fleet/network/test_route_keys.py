# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Keys of routes from the description to the real HAProxy, with curl, nginx and Engine.IO as clients and services.

Everything is on the loopback. Free ports stand for 80 and 443.
"""

import asyncio
import contextlib
import os
import re
import socket
import ssl
import subprocess
import sys
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest
from network_views import view
from support import debian
from support.etcd import free_port
from support.haproxy import running_haproxy
from support.nginx import running_nginx
from support.wait import wait

from flotilla.common.network import ApplicationNetwork, certificate_file
from flotilla.messages.releases import certificates_group
from flotilla.plan.render import proxy as render
from flotilla.spec import proxy as spec
from flotilla.spec.deployment import read_descriptions
from flotilla.store.services import Announcement
from flotilla.supervisor.network import haproxy, proxy

CLIENT, FRIEND, BALANCER, TCP_BALANCER = "127.0.0.1", "127.0.0.2", "127.0.0.3", "127.0.0.4"
SHOP, OWN = "shop.example", {"certificate": "is made below"}
PORTS = dict.fromkeys(
    ("http", "https", "web", "other", "secure", "h2", "proxied", "ends_tls", "passes_tls", "tcp", "limited", "both"), 0
)
SERVICES = ("web", "other", "secure", "h2", "proxied")
BEHIND = {"trusted_proxies": [BALANCER]}
SAID = "$http_x_forwarded_proto $http_x_forwarded_for"
ENGINE_IO = """
import engineio, sys, aiohttp.web as web
server, application = engineio.AsyncServer(async_mode="aiohttp"), web.Application()
async def answer(session, text): await server.send(session, sys.argv[1])
server.on("message", answer); server.attach(application)
web.run_app(application, host="127.0.0.1", port=int(sys.argv[1]))
"""
CHAT = """
import engineio, os, queue, sys
for _session in range(6):
    client, answers = engineio.Client(), queue.Queue()
    client.on("message", answers.put)
    client.connect(sys.argv[1], transports=["polling"])
    print(*{client.send("hello") or answers.get(timeout=20) for _message in range(4)}, flush=True)
os._exit(0)
"""


def make_certificate(file: Path, host: str, kind: str) -> None:
    key = ["ec", "-pkeyopt", "ec_paramgen_curve:P-256"] if kind == "ec" else [kind]
    command = ["openssl", "req", "-x509", "-nodes", "-subj", f"/CN={host}", "-keyout", "-", "-newkey", *key]
    file.parent.mkdir(parents=True, exist_ok=True)
    file.write_bytes(subprocess.run(command, capture_output=True, check=True).stdout)


@dataclass
class Machine:
    """The proxy of one machine, for the entries of ``service_proxies`` of some applications."""

    folder: Path
    proxies: Mapping[str, Mapping[str, Any]]

    def configure(self, servers: Sequence[tuple[str, int]]) -> tuple[haproxy.Configuration, dict[str, str]]:
        """Return HAProxy's configuration and lists of certificates, with these services at these ports."""
        networks = {}
        for name, keys in self.proxies.items():
            listen = [{"address": "127.0.0.1", "service": "web", **entry} for entry in keys["listen"]]
            (described,) = read_descriptions(spec.Proxy, [{"name": name, **keys, "listen": listen}], [])
            networks[name] = ApplicationNetwork(routes=tuple(render.routes(described, ())))
        announced = (Announcement(name, f"{port}.service", "a", "127.0.0.1", port) for name, port in servers)
        seen = view(applications=networks, announced=tuple(announced))
        served, errors = haproxy.select(seen, lambda _application, _route: "")
        assert errors == {}
        return haproxy.configuration(seen, served, False, "secret"), proxy.Proxy()._certificates(served)

    @contextlib.contextmanager
    def run(self, servers: Sequence[tuple[str, int]], port: int) -> Iterator[None]:
        configuration, lists = self.configure(servers)
        for name, text in lists.items():
            Path(name).write_text(text)
        text = re.sub(r"(?m)^(user|group) .*\n", "", configuration.text("1"))  # these need a machine of the cluster
        (file := self.folder / f"{port}.cfg").write_text(text.replace(haproxy.ADMIN_SOCKET, f"{self.folder}/{port}"))
        with running_haproxy(file, port):
            yield


def curl(url: str, *options: str, client: str = CLIENT) -> str:
    """Return the status, and the body or the place of a redirect. Each host name leads to the loopback."""
    command = ["curl", "-sk", "--noproxy", "*", "-m", "20", "--interface", client, "--connect-to", "::127.0.0.1:"]
    command += ["-w", "%{redirect_url} %{http_code}", *options, url.format(**PORTS)]
    body, _space, status = subprocess.run(command, capture_output=True, text=True, check=False).stdout.rpartition(" ")
    return f"{status} {body}".strip()


def describe_sites() -> dict[str, dict[str, Any]]:
    login = {"ada": subprocess.check_output(["openssl", "passwd", "-6", "secret"], text=True).strip()}
    through = {"accept_proxy": [TCP_BALANCER]}
    shop = [
        {"host": SHOP, "tls": OWN},
        {"host": SHOP, "tls": OWN, "path": "/admin", "allow": [FRIEND]},
        {"host": f"*.{SHOP}", "tls": OWN},
        {"host": "paths.example", "tls": OWN, "path": "/a"},
        {"host": "limited.example", "rate_limit": "3/h"},
        {"host": "quick.example", "rate_limit": "2/s"},
        {"host": "login.example", "rate_limit": "2/h", "basic_auth": login},
        {"host": "secure.example", "service": "secure", "backend_tls": True},
        {"host": "grpc.example", "service": "h2", "backend_tls": True, "mode": "grpc"},
        {"host": "proxied.example", "service": "proxied", "send_proxy": True},
        {"port": PORTS["limited"], "mode": "tcp", "rate_limit": "2/h"},
        {"port": PORTS["tcp"], "mode": "tcp", "service": "proxied", "send_proxy": True, **through},
        {"host": "through.example", "tls": OWN, **through},
        {"host": "through.example", "tls": OWN, "path": "/admin", "allow": [FRIEND], **through},
    ]
    blog = [
        {"host": SHOP, "tls": "shared", "path": "/blog", "service": "other"},
        {"host": f"staff.{SHOP}", "tls": OWN, "allow": [FRIEND]},
        {"host": f"plain.{SHOP}", "service": "other"},
    ]
    return {"shop": {"listen": shop, **BEHIND}, "blog": {"listen": blog}}


def describe_nginx(certificate: Path) -> tuple[str, str]:
    """Return the blocks http and stream: the services, and balancers that end TLS or pass it on."""
    at = {name: f"127.0.0.1:{port}" for name, port in PORTS.items()}
    http = f"""ssl_certificate {certificate}; ssl_certificate_key {certificate};
        server {{ listen {at["web"]}; return 200 "web {SAID}"; }}
        server {{ listen {at["other"]}; return 200 "other"; }}
        server {{ listen {at["secure"]} ssl; return 200 "$scheme $ssl_server_name"; }}
        server {{ listen {at["h2"]} ssl http2; return 200 "$scheme $server_protocol"; }}
        server {{ listen {at["proxied"]} proxy_protocol; return 200 "$proxy_protocol_addr"; }}
        server {{ listen {at["ends_tls"]} ssl; location / {{
            proxy_pass http://{at["http"]}; proxy_bind {BALANCER}; proxy_set_header Host $host;
            proxy_set_header X-Forwarded-Proto $scheme; proxy_set_header X-Forwarded-For $proxy_add_x_forwarded_for;
        }} }}"""
    stream = f"""proxy_protocol on; proxy_bind {TCP_BALANCER};
        server {{ listen {at["passes_tls"]}; proxy_pass {at["https"]}; }}
        server {{ listen {at["both"]}; proxy_pass {at["tcp"]}; }}"""
    return http, stream


@pytest.fixture(scope="module")
def sites(tmp_path_factory: pytest.TempPathFactory) -> Iterator[None]:
    folder = tmp_path_factory.mktemp("sites")
    while len(set(PORTS.values())) < len(PORTS):
        PORTS.update({name: free_port() for name in PORTS})
    hosts = [("shop", one, "ec") for one in (SHOP, f"*.{SHOP}", "through.example", "paths.example")]
    for application, host, kind in (*hosts, ("blog", f"staff.{SHOP}", "rsa:2048")):
        make_certificate(folder / certificates_group(application) / certificate_file(host), host, kind)
    make_certificate(folder / "nginx.pem", "nginx", "ec")
    with pytest.MonkeyPatch.context() as patch:
        for module in (spec, haproxy):
            patch.setattr(module, "HTTP", PORTS["http"])
            patch.setattr(module, "HTTPS", PORTS["https"])
        patch.setattr(haproxy, "DIRECTORY", str(folder))
        patch.setattr(proxy, "CERTIFICATES", str(folder))
        servers = [(name, PORTS[name]) for name in SERVICES]
        with (
            running_nginx(folder, *describe_nginx(folder / "nginx.pem")),
            Machine(folder, describe_sites()).run(servers, PORTS["http"]),
        ):
            yield


pytestmark = pytest.mark.usefixtures("sites")


def test_a_host_with_tls_is_served_behind_a_balancer_that_has_ended_it() -> None:
    for host in (SHOP, f"any.{SHOP}"):
        assert curl(f"https://{host}:{{ends_tls}}/") == f"200 web https {CLIENT}, {BALANCER}"
    assert curl("https://shop.example:{ends_tls}/blog") == "200 other"
    assert curl("https://paths.example:{ends_tls}/b").startswith("404")


def test_plain_http_is_still_redirected_whatever_a_stranger_claims() -> None:
    for client, claim in ((CLIENT, "https"), (BALANCER, "http"), (BALANCER, "https, http")):
        answer = curl("http://shop.example:{http}/a", "-H", f"X-Forwarded-Proto: {claim}", client=client)
        assert answer == "308 https://shop.example/a"


def test_only_a_trusted_proxy_says_which_protocol_the_client_has_used() -> None:
    answers = [
        curl("https://shop.example:{https}/", "-H", "X-Forwarded-Proto: http", client=one) for one in (CLIENT, BALANCER)
    ]
    assert answers == [f"200 web https {CLIENT}", f"200 web http {BALANCER}"]


def test_guards_hold_behind_a_balancer() -> None:
    url, forged = "https://shop.example:{ends_tls}", ("-H", f"X-Forwarded-For: {FRIEND}")
    assert [curl(url + path, *forged)[:3] for path in ("/admin", "/%61dmin", "/Admin")] == ["403"] * 3
    assert curl(f"{url}/a/../admin", "--path-as-is")[:3] == "400"
    assert curl(f"{url}/admin", client=FRIEND) == f"200 web https {FRIEND}, {BALANCER}"


def test_a_wildcard_takes_no_other_name_behind_a_balancer() -> None:
    assert curl("https://staff.shop.example:{ends_tls}/") == "308 https://staff.shop.example/"
    assert curl("https://plain.shop.example:{ends_tls}/") == "200 other"


def test_a_balancer_s_health_check_by_address_succeeds() -> None:
    url, old = "http://127.0.0.1:{http}/up", ("--http1.0", "-H", "Host:", "-X", "OPTIONS")
    assert [curl(url, *options, client=BALANCER)[:3] for options in ((), old)] == ["200", "200"]
    assert curl(url, "--haproxy-protocol", client=TCP_BALANCER)[:3] == "200"
    assert [curl(url, *options)[:3] for options in ((), old)] == ["404", "400"]
    assert curl("http://unknown.example:{http}/up", client=BALANCER)[:3] == "404"


def test_a_proxy_header_names_the_client() -> None:
    url = "https://through.example:{passes_tls}"
    assert curl(f"{url}/admin", client=FRIEND) == f"200 web https {FRIEND}"
    assert curl(f"{url}/admin", "-H", f"X-Forwarded-For: {FRIEND}")[:3] == "403"
    assert curl("https://through.example:{https}/") == f"200 web https {CLIENT}"


def send(port: str, text: str, client: str = CLIENT) -> bytes:
    """Return all that answers a text at a port."""
    with socket.create_connection(("127.0.0.1", PORTS[port]), 20, (client, 0)) as connection:
        connection.sendall(text.encode())
        with contextlib.suppress(ConnectionResetError), connection.makefile("rb") as answer:
            return answer.read()
    return b""


@pytest.mark.parametrize("port", ["http", "tcp"])
def test_a_stranger_s_proxy_header_is_refused(port: str) -> None:
    request = "PROXY TCP4 192.0.2.9 127.0.0.1 1 2\r\nGET / HTTP/1.0\r\nHost: proxied.example\r\n\r\n"
    assert send(port, request, TCP_BALANCER).endswith(b"\r\n192.0.2.9")
    for client in (CLIENT, BALANCER):
        assert re.match(rb"HTTP/1.[01] 400 ", send(port, request, client))


def test_a_service_gets_the_client_in_a_proxy_header() -> None:
    for url in (
        "http://a:{tcp}/",
        "http://a:{both}/",
        "http://proxied.example:{http}/",
        "https://proxied.example:{ends_tls}/",
    ):
        assert [curl(url, client=one) for one in (CLIENT, FRIEND)] == [f"200 {CLIENT}", f"200 {FRIEND}"]


def test_a_service_is_spoken_to_with_https() -> None:
    assert curl("http://secure.example:{http}/") == "200 https secure.example"
    assert curl("http://grpc.example:{http}/") == "200 https HTTP/2.0"


def test_a_rate_limit_counts_each_client_whichever_way_it_comes() -> None:
    direct, behind = "http://limited.example:{http}/", "https://limited.example:{ends_tls}/"
    asked = [curl(url, "-H", f"X-Forwarded-For: 192.0.2.{n}") for n, url in enumerate([direct, behind] * 3)]
    assert [answer[:3] for answer in asked] == ["200"] * 3 + ["429"] * 3
    assert "retry-after: 3600" in curl(direct, "-i")
    assert curl(behind, client=FRIEND)[:3] == "200"


def test_a_rate_limit_counts_an_ipv6_network_as_one_client() -> None:
    clients = [*(f"2001:db8::{number}" for number in range(1, 5)), "2001:db8:0:1::1"]
    asked = [
        curl("http://limited.example:{http}/", "-H", f"X-Forwarded-For: {one}", client=BALANCER) for one in clients
    ]
    assert [answer[:3] for answer in asked] == ["200", "200", "200", "429", "200"]


def test_a_client_that_keeps_asking_is_served_again() -> None:
    wait("a refusal", 20, lambda: "too many" in curl("http://quick.example:{http}/[1-9]"), pause=0.05)
    wait("an answer", 20, lambda: "web" in curl("http://quick.example:{http}/[1-9]"), pause=0.05)


def test_a_rate_limit_counts_wrong_passwords_and_connections() -> None:
    assert [curl("http://login.example:{http}/", "-u", f"ada:{guess}")[:3] for guess in "abc"] == ["401", "401", "429"]
    assert [curl("http://a:{limited}/", client=one)[:3] for one in [CLIENT] * 3 + [FRIEND]] == [
        "200",
        "200",
        "000",
        "200",
    ]


def test_a_host_s_own_certificate_wins_over_a_wildcard_with_another_kind_of_key() -> None:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    for host, name in ((f"staff.{SHOP}", f"staff.{SHOP}"), (f"any.{SHOP}", f"*.{SHOP}"), (SHOP, SHOP)):
        with context.wrap_socket(socket.create_connection(("127.0.0.1", PORTS["https"])), server_hostname=host) as tls:
            assert f"{len(name):c}{name}".encode() in (tls.getpeercert(True) or b"")


def test_a_path_of_a_shared_host_has_the_owner_s_certificate() -> None:
    assert curl("https://shop.example:{https}/blog/a") == "200 other"
    assert curl("http://shop.example:{http}/blog/a") == "308 https://shop.example/blog/a"


def test_engine_io_keeps_its_sessions_across_machines(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """One machine has both replicas from its start, the other gets them later. nginx takes the machines in turns."""
    library = debian.unpack("python3-engineio") / "usr/lib/python3/dist-packages"
    environment = {**os.environ, "PYTHONPATH": str(library), "NO_PROXY": "*", "no_proxy": "*"}
    front, first, second, *replicas = (free_port() for _port in range(5))
    servers = [("web", port) for port in replicas]
    early, late = (
        Machine(tmp_path, {"chat": {"listen": [{"port": one, "sticky_sessions": True}]}}) for one in (first, second)
    )
    balancer = f"""upstream machines {{ server 127.0.0.1:{first}; server 127.0.0.1:{second}; }}
        server {{ listen 127.0.0.1:{front}; location / {{ proxy_pass http://machines; }} }}"""
    with contextlib.ExitStack() as stack:
        for port in replicas:
            command = [sys.executable, "-c", ENGINE_IO, str(port)]
            stack.callback(stack.enter_context(subprocess.Popen(command, env=environment)).kill)
        wait("the replicas", 60, lambda: all(curl(f"http://a:{port}/")[:3] == "404" for port in replicas), pause=0.1)
        for one in (early.run(servers, first), late.run([], second), running_nginx(tmp_path, balancer)):
            stack.enter_context(one)
        monkeypatch.setattr(proxy, "ADMIN_SOCKET", f"{tmp_path}/{second}")
        asyncio.run(proxy.Proxy()._set_servers(view(), late.configure(servers)[0], frozenset()))
        cookies = [
            {re.findall(r"(?i)set-cookie: (.*)", curl(f"http://a:{port}/", "-i"))[0] for _replica in replicas}
            for port in (first, second)
        ]
        assert cookies[0] == cookies[1]
        assert [bool(re.fullmatch(r"flotilla-\w{8}=\w{16}; path=/; HttpOnly", one)) for one in cookies[0]] == [True] * 2
        command = [sys.executable, "-c", CHAT, f"http://127.0.0.1:{front}"]
        sessions = subprocess.check_output(command, env=environment, text=True, timeout=120).splitlines()
    assert (len(sessions), set(sessions)) == (6, set(map(str, replicas)))
