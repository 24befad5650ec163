# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The wait for a proxy, whose admin socket is played by a thread."""

from __future__ import annotations

import socketserver
import threading
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

import pytest

from flotilla.common.machine_requests import Route
from flotilla.node import routes

WEB = {"service": "web", "unit": "web@1.service", "machine": "a", "address": "192.0.2.1", "port": 62101}


@pytest.fixture
def route(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Route]:
    """Its proxy has the replica's port before twice, and then the port 62101."""
    ports = [62101, 62100, 62100]

    class Proxy(socketserver.StreamRequestHandler):
        def handle(self) -> None:
            self.rfile.readline()
            self.wfile.write(f"# pxname,svname,addr\nweb-80,web-1,192.0.2.1:{ports[-1]}\n\n".encode())
            del ports[max(1, len(ports) - 1) :]

    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(routes, "SECONDS", 2)
    with socketserver.UnixStreamServer("admin.sock", Proxy) as server:
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        yield Route("admin.sock", "web-80", "web")
        server.shutdown()


def test_it_returns_when_the_proxy_has_reloaded(route: Route) -> None:
    assert routes.await_routes([route, Route("none.sock", "api-80", "api")], lambda: [WEB]) == []
    assert routes.servers(route.socket) == {"web-80": {"192.0.2.1:62101"}}


@pytest.mark.parametrize(
    ("announced", "error"),
    [([], "has no replica of web"), ([{**WEB, "port": 1}], "has not taken up the replicas of web")],
)
def test_a_route_that_leads_nowhere_is_an_error(route: Route, announced: list[dict[str, object]], error: str) -> None:
    assert error in "".join(routes.await_routes([route], lambda: announced))


def test_a_replica_that_has_restarted_is_waited_for_although_another_one_serves(route: Route) -> None:
    assert routes.await_routes([replace(route, unit="web@1.service")], lambda: [WEB]) == []
    assert routes.await_routes([replace(route, unit="web@2.service")], lambda: [WEB])
