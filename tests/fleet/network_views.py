# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Views of the network for tests: the machine "a" looks at two applications, shop and blog."""

from typing import Any

from flotilla.common.network import READY, ApplicationNetwork, Endpoint, NetworkService, NetworkSettings, Peer
from flotilla.supervisor.network.view import View

SETTINGS = NetworkSettings("10.68.0.0/14", "10.67.0.0/16", 24, "192.0.2.1", 51871, private_ports=(2379, 2380))
PEERS = {
    name: Peer(name, f"10.68.{number}.0/24", f"192.0.2.{number + 1}", 51871, f"{name * 42}A=")
    for number, name in enumerate("abc")
}
APPLICATIONS = {
    "shop": ApplicationNetwork(
        (
            NetworkService("web", 256, {"front": ("www",)}),
            NetworkService("api", 257, {"front": (), "back": ()}),
            NetworkService("db", 258, {"back": ("SQL",)}, internal=True),
        )
    ),
    "blog": ApplicationNetwork((NetworkService("blog", 259, {"blog": ()}, uses={"shop": "api"}),)),
}


def replica(service: str, address: str, state: str = READY, number: int = 1) -> Endpoint:
    return Endpoint(address, service, f"{service}@{number}.service", (f"{service}-{number}",), state)


WEB, DB, BLOG = replica("web", "10.68.0.2"), replica("db", "10.68.0.3"), replica("blog", "10.68.0.4")
API = replica("api", "10.68.1.2")


def view(*endpoints: Endpoint, **changes: Any) -> View:
    """Return a view in which each endpoint is on the machine that has its address."""
    by_machine = {
        name: tuple(
            one
            for one in endpoints or (WEB, DB, BLOG, API)
            if one.address == peer.address or one.address.startswith(peer.subnet.removesuffix("0/24"))
        )
        for name, peer in PEERS.items()
    }
    known = {"peers": PEERS, "present": frozenset(PEERS), "applications": APPLICATIONS, "endpoints": by_machine}
    return View(**{"settings": SETTINGS, "machine": "a", **known, **changes})
