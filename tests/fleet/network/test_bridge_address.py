# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Containers keep their way to the machine while others come and go, on a bridge that is made as podman makes it."""

import asyncio
import os
import socket
from contextlib import closing

import pytest
from network_views import SETTINGS, WEB, view
from support import debian
from support.namespaces import Namespace

from flotilla.common.network import BRIDGE, RESOLVER_PORT
from flotilla.supervisor.network import kernel, system
from flotilla.supervisor.network.leases import derive_mac

pytestmark = pytest.mark.root

GATEWAY = "10.68.0.1"
#: A bridge that was given no address takes the lowest one of its ports.
ADD_LOWER_PORT = f"link add other address 02:00:00:00:00:01 master {BRIDGE} up type veth peer name unused"


class Machine:
    def __init__(self, host, container):
        self.host, self._container, self._kernel = host, container, kernel.Kernel(SETTINGS)
        host.run("ip", "link set lo up", f"route add local {SETTINGS.resolver} dev lo")

    def start_first_container(self):
        end = f"peer eth0 address {derive_mac(WEB.address)} netns {self._container.path}"
        self.host.run(
            "ip",
            f"link add {BRIDGE} up type bridge",
            f"address add {GATEWAY}/24 dev {BRIDGE}",
            f"link add first address fe:00:00:00:00:01 master {BRIDGE} up type veth {end}",
        )
        lines = ("link set eth0 up", f"address add {WEB.address}/24 dev eth0", f"route add default via {GATEWAY}")
        self._container.run("ip", *lines)

    def load(self):
        self.host.call(lambda: asyncio.run(self._kernel.load(view(WEB), [])))

    def send_query(self):
        """Have the container reach the resolver, by which it learns the bridge's address."""
        kind = socket.AF_INET, socket.SOCK_DGRAM
        with self.host.open(*kind) as resolver, self._container.open(*kind) as client:
            resolver.bind((SETTINGS.resolver, RESOLVER_PORT))
            client.sendto(b"query", resolver.getsockname())
            assert resolver.recv(100) == b"query"

    def read_address(self):
        return self.host.call(lambda: asyncio.run(system.ask_ip("link", "show", BRIDGE)))[0]["address"]

    def read_learned_address(self):
        return self._container.call(lambda: asyncio.run(system.ask_ip("neighbour", "show", GATEWAY)))[0]["lladdr"]


@pytest.fixture
def machine(monkeypatch):
    debian.install("nftables")
    debian.install("iproute2")
    monkeypatch.setenv("PATH", f"{os.environ['PATH']}:/usr/sbin")
    with closing(Namespace()) as host, closing(Namespace()) as container:
        yield Machine(host, container)


def test_the_address_stays_while_other_containers_come_and_go(machine):
    # podman removes the bridge with its last container
    for _round in range(2):
        machine.load()
        machine.start_first_container()
        machine.load()
        machine.send_query()
        for change in (ADD_LOWER_PORT, "link delete other"):
            machine.host.run("ip", change)
            assert machine.read_address() == machine.read_learned_address()
            machine.send_query()
        machine.host.run("ip", "link delete first", f"link delete {BRIDGE}")


def test_a_container_learns_of_a_change_from_before_the_address_was_fixed(machine):
    machine.start_first_container()
    machine.send_query()
    machine.host.run("ip", ADD_LOWER_PORT)
    assert machine.read_address() != machine.read_learned_address()
    machine.load()
    assert machine.read_address() == machine.read_learned_address()
    machine.send_query()
