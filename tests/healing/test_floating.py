# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Floating addresses: by the real keepalived, and by examples/floating's commands against a stand-in for a hoster."""

import json
import threading
import time
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any

import pytest
import yaml
from support.commands import ROOT
from support.lab import Lab, unchanged
from support.peers import Application
from support.sick_machines import app, free_address, get, requesting
from support.wait import wait


def deploy(shop: Application, floating: dict[str, Any], fails: bool = False) -> str:
    ours = {"listen": [{"port": 80}], "floating": floating}
    return shop.deploy({"web": app("web", deploy={"replicas": 3})}, ours={"web": ours}, fails=fails)


def holders(lab: Lab, address: str) -> list[str]:
    return [host for host in lab.hosts if lab.is_on(host) and lab.on(host, f"ip address show to {address}/32")]


def test_an_address_in_the_machines_network(shop: Application, lab: Lab) -> None:
    assert "is in none of its networks" in deploy(shop, {"address": "192.0.2.100"}, fails=True)
    assert "is in use by" in deploy(shop, {"address": lab.gateway}, fails=True)
    address = free_address(lab)
    assert address in deploy(shop, {"address": address})
    assert get(address, seconds=1)[0] == 200
    (first,) = holders(lab, address)
    assert unchanged(lab.play("site.yml"))
    with requesting(lambda: get(address)[0] == 200) as drained:
        lab.fleetctl(f"drain {first}")
        lab.fleetctl(f"undrain {first}")
        time.sleep(5)
    (second,) = holders(lab, address)
    assert (second != first, drained.failures) == (True, [])

    with requesting(lambda: get(address, seconds=0.3)[0] == 200) as cut:
        lab.kill(second)
        time.sleep(8)
    print(f"no answer for {cut.gap:.1f} s after a power cut; {drained.gap:.1f} s at a drain, and no request failed")
    assert time.monotonic() - cut.answered[-1] < 3
    lab.revive()
    (third,) = holders(lab, address)
    lab.on(third, "systemctl kill -s STOP flotilla-proxy")
    try:
        wait("a machine with a proxy", 20, lambda: holders(lab, address) not in ([], [third]), pause=0.5)
    finally:
        lab.on(third, "systemctl kill -s CONT flotilla-proxy")
    wait("one holder", 10, lambda: len(holders(lab, address)) == 1 and get(address)[0] == 200)
    shop.flotilla("down")
    assert holders(lab, address) == []


@pytest.fixture
def hoster(lab: Lab) -> Iterator[tuple[str, list[dict[str, str]]]]:
    """A stand-in for a hoster's API, with its URL and the bodies of the requests that it has taken."""
    taken: list[dict[str, str]] = []

    class Handler(BaseHTTPRequestHandler):
        def do_PUT(self) -> None:
            body = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
            is_known = self.headers["Authorization"] == "Bearer first-token"
            taken.extend([body] * is_known)
            self.send_response(204 if is_known else 401)
            self.end_headers()

    with ThreadingHTTPServer((lab.gateway, 0), Handler) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield f"http://{lab.gateway}:{server.server_port}", taken
        server.shutdown()


@pytest.mark.parametrize("example", ["address", "records"])
def test_a_hosters_command(shop: Application, lab: Lab, hoster: tuple[str, list[dict[str, str]]], example: str) -> None:
    url, taken = hoster
    floating = yaml.safe_load((ROOT / f"examples/floating/{example}.yaml").read_text())["x-flotilla"]["web"]["floating"]
    if example == "address":
        said = deploy(shop, {**floating, "environment": {"API": url, "TOKEN": "wrong-token"}}, fails=True)
        assert ("floating.command has ended with 22" in said, "wrong-token" in said) == (True, False)
    deploy(shop, {**floating, "environment": {"API": url, "TOKEN": "first-token"}})

    def pointed() -> str:
        return next(host for host in lab.hosts if {host, lab.address(host)} & {*taken[-1].values()})

    first = pointed()
    assert [first] == lab.active("shop-web-sites-floating.service")
    assert "first-token" not in lab.fleetctl("cat shop-web-sites-floating")
    assert holders(lab, "203.0.113.10") == [first] * (example == "address")
    if example == "address":
        lab.fleetctl(f"drain {first}")
        lab.fleetctl(f"undrain {first}")
        assert holders(lab, "203.0.113.10") == [pointed()] != [first]
    else:
        lab.kill(first)
        wait("another machine", 60, lambda: pointed() != first)
