# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""flotilla web: who may use its server, and what that passes on. ``tests/page`` looks at the page in a browser."""

import http.client
import http.server
import json
import stat
import subprocess
import sys
import threading
import webbrowser
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

import pytest
from api_server import Server
from memory_etcd import MemoryEtcd
from memory_etcd import Server as Store
from simulated import SimulatedCluster, machine
from support.wait import wait

from flotilla.cli.flotilla import web
from flotilla.cli.flotilla.main import main
from flotilla.store.keys import Keys

HOST, ORIGIN = {"host": "127.0.0.1:80"}, {"origin": "http://127.0.0.1:80"}
SECRET = {"authorization": "Bearer s"}
API = "/fleet/v1"
A, B = machine(1), machine(2)


@pytest.mark.parametrize(
    ("status", "request_line", "headers", "write"),
    [
        (None, "GET /", HOST, False),
        (None, "GET /page.js", {"host": "localhost:80"}, False),
        (403, "GET /", {"host": "evil.example:80"}, False),
        (403, "GET /", {}, False),
        (403, "GET /", HOST | {"origin": "http://127.0.0.1:81"}, False),
        (401, f"GET {API}/records", HOST, False),
        (401, f"GET {API}/records", HOST | {"authorization": "Bearer "}, False),
        (401, "GET /session", HOST | ORIGIN, False),
        (None, f"GET {API}/records", HOST | SECRET, False),
        (None, f"GET {API}/units/web%401.service/journal", HOST | SECRET | ORIGIN, False),
        (403, f"GET {API}/records", HOST | SECRET | {"origin": "https://evil.example"}, True),
        (403, f"POST {API}/units/a.service/restart", HOST | SECRET | ORIGIN, False),
        (None, f"POST {API}/units/a.service/restart", HOST | SECRET | ORIGIN, True),
        (403, "POST /restart", HOST | SECRET | ORIGIN, False),
        (404, f"DELETE {API}/volumes", HOST | SECRET | ORIGIN, True),
        (401, f"POST {API}/units/a.service/restart", HOST | ORIGIN, True),
        (None, f"DELETE {API}/machines/f1/drain", HOST | SECRET | ORIGIN, True),
        (404, f"DELETE {API}/units/a.service", HOST | SECRET | ORIGIN, True),
        (404, f"GET {API}/files", HOST | SECRET, True),
        (404, f"POST {API}/machines/a/b/drain", HOST | SECRET | ORIGIN, True),
    ],
)
def test_who_may_ask_for_what(status: int | None, request_line: str, headers: dict[str, str], write: bool) -> None:
    refused = web.refusal(*request_line.split(), headers, 80, "s", write)
    assert (refused and refused.status) == status


class Page:
    """``flotilla web`` as a process, on a simulated cluster of two machines with one unit on the first."""

    def __init__(self, cluster: SimulatedCluster, server: Server, address: str) -> None:
        self.cluster = cluster
        self.server = server
        parts = urlsplit(address)
        self.host, self.secret = parts.netloc, parts.fragment

    def ask(self, method: str, path: str, **headers: str) -> http.client.HTTPResponse:
        connection = http.client.HTTPConnection(self.host, timeout=10)
        connection.request(method, path, headers={"Authorization": f"Bearer {self.secret}", **headers})
        return connection.getresponse()


@pytest.fixture
def start(tmp_path: Path) -> Iterator[Callable[..., Page]]:
    cluster = SimulatedCluster(MemoryEtcd(Store()), Keys("/t/"))
    processes = []
    with Server(cluster, tmp_path / "s") as server:
        for task in (cluster.add_machines(A, B), cluster.put("web@1.service", A.id)):
            server.wait(task)

        def run(*flags: str) -> Page:
            command = [sys.executable, "-m", "flotilla.cli.flotilla.main", f"--endpoint=unix://{server.path}", "web"]
            folder = Path(web.__file__).parents[3]
            process = subprocess.Popen(
                [*command, "--no-browser", *flags], cwd=folder, stdout=subprocess.PIPE, text=True
            )
            processes.append(process)
            assert process.stdout is not None
            return Page(cluster, server, process.stdout.readline().strip())

        yield run
        for process in processes:
            process.kill()
            process.communicate()


def test_the_page_follows_the_cluster(start: Callable[..., Page]) -> None:
    page = start()
    answer = page.ask("GET", "/")
    assert b"page.js" in answer.read()
    assert "script-src 'self'" in str(answer.getheader("Content-Security-Policy"))
    assert json.load(page.ask("GET", "/session"))["write"] is False
    lines = page.ask("GET", f"{API}/records")
    records: dict[tuple[str, ...], Any] = {}
    while (line := lines.readline()) != b"\n":
        for record in json.loads(line):
            records[tuple(record.get(key, "") for key in ("kind", "machine", "name"))] = record["record"]
    assert records["presence", A.id, ""]["primaryIP"] == A.ip
    assert records["unit", "", "web@1.service"] == {"desired": "launched"}
    assert records["target", "", "web@1.service"] == {"machine": A.id}
    assert records["state", A.id, "web@1.service"] == {"active": "active", "standing": "up", "sub": "running"}
    assert list(records["notices", "", ""]["machines"]) == [A.id, B.id]
    page.server.wait(page.cluster.move("web@1.service", A.id, B.id))
    changes = json.loads(lines.readline())
    assert {"kind": "state", "machine": A.id, "name": "web@1.service"} in changes
    assert {"kind": "target", "name": "web@1.service", "record": {"machine": B.id}} in changes


def test_without_write_nothing_can_be_changed(start: Callable[..., Page]) -> None:
    page, restart = start(), f"{API}/units/web%401.service/restart?machineID={A.id}"
    assert page.ask("POST", restart).status == 403
    assert page.ask("POST", f"{API}/machines/{A.id}/drain").status == 403
    assert page.cluster.asked == []
    assert not page.server.wait(page.cluster.machines())[0].draining
    page = start("--write")
    assert page.ask("POST", restart, Origin="http://evil.example").status == 403
    assert page.ask("POST", restart, Authorization="").status == 401
    assert page.cluster.asked == []
    answer = page.ask("POST", restart)
    assert (answer.status, answer.getheader("X-Exit-Status")) == (200, "0")
    assert [(machine, request.what) for machine, request in page.cluster.asked] == [(A.id, "restart")]


def test_a_journal_ends_with_the_browser(start: Callable[..., Page]) -> None:
    page = start()
    page.cluster.quiet = True
    answer = page.ask("GET", f"{API}/units/web%401.service/journal?follow=1")
    assert b"Started web@1.service" in answer.readline()
    assert page.cluster.asking == 1
    answer.close()
    wait("the request for the journal has ended", 5, lambda: not page.cluster.asking, 0.02)


def test_errors_of_fleetd_reach_the_page(start: Callable[..., Page]) -> None:
    page = start()
    page.cluster.etcd.down = True
    answer = page.ask("GET", f"{API}/records")
    assert (answer.status, json.load(answer)["error"]["message"]) == (503, "the endpoint did not answer")
    page.server.stop()
    answer = page.ask("GET", f"{API}/records")
    assert answer.status == 502
    assert "no socket" in json.load(answer)["error"]["message"]


def test_a_fleetd_without_records_ends_the_command(capfd: pytest.CaptureFixture[str]) -> None:
    with http.server.HTTPServer(("127.0.0.1", 0), http.server.BaseHTTPRequestHandler) as old:
        threading.Thread(target=old.handle_request, daemon=True).start()
        assert main([f"--endpoint=http://127.0.0.1:{old.server_port}", "web", "--no-browser"]) == 1
    assert "does not serve the page" in capfd.readouterr().err


@pytest.mark.parametrize(
    ("cluster", "name"),
    [("", ""), ("live", "live"), ("./a/live.conf", "live"), ("/srv/live/pki/fleetctl.conf", "live")],
)
def test_the_heading_names_the_cluster(cluster: str, name: str) -> None:
    assert web.name_cluster(cluster) == name


def test_the_address_is_in_no_command_line(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    monkeypatch.setenv("HOME", str(tmp_path))
    given, shown = [], threading.Event()

    def browser(url: str) -> None:
        path = Path(urlsplit(url).path)
        given.append((url, path.read_text(), stat.S_IMODE(path.stat().st_mode)))
        shown.set()

    monkeypatch.setattr(webbrowser, "open", browser)
    web.open_browser("http://127.0.0.1:1/#secret", shown)
    ((url, text, mode),) = given
    assert "secret" not in url
    assert "url=http://127.0.0.1:1/#secret" in text
    assert mode == 0o600
    assert list(tmp_path.iterdir()) == []
