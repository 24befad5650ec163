# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Published ports and the addresses of callers: real connections between two machines in network namespaces."""

import asyncio
import os
import socket
import subprocess
import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest
from network_views import PEERS, SETTINGS, replica, view
from support import debian
from support.haproxy import PACKAGES, running_haproxy
from support.namespaces import Namespace

from flotilla.common.network import (
    BRIDGE,
    MESH,
    PORTS_LINK_PORT,
    RELAY_ADDRESS,
    STARTING,
    ApplicationNetwork,
    Endpoint,
    MachinePort,
    NetworkService,
    Route,
    RouteOptions,
)
from flotilla.supervisor.network import haproxy, kernel, port_links
from flotilla.supervisor.network.connections import Connections
from flotilla.supervisor.network.forwarder import Forwarder
from flotilla.supervisor.network.udp_relay import UdpRelay
from flotilla.supervisor.network.view import View

pytestmark = pytest.mark.root

A, B, CLIENT, SECOND = "192.0.2.1", "192.0.2.2", "192.0.2.77", "192.0.2.78"
A6, CLIENT6 = "2001:db8::1", "2001:db8::77"
NEAR, FAR, CALLER = replica("db", "10.68.0.2"), replica("db", "10.68.1.2", number=2), replica("web", "10.68.0.3")
DB, WEB = NetworkService("db", 256, {"own": ()}), NetworkService("web", 257, {"own": ()}, is_single=True)
DB_ADDRESS, WEB_ADDRESS = SETTINGS.service_address(256), SETTINGS.service_address(257)
TCP = Route("ports", 8080, "db", "db", 7000, mode="tcp", is_forwarded=True)
UDP = replace(TCP, mode="udp")
KINDS = {"tcp": socket.SOCK_STREAM, "udp": socket.SOCK_DGRAM}
MTU = 1420


def _set_sysctls(**values: int) -> None:
    for name, value in values.items():
        Path("/proc/sys/net", name).write_text(str(value))


class Cluster:
    """The machines "a" and "b" and a client on one switch. Their tunnel admits what WireGuard would."""

    def __init__(self, stack: ExitStack) -> None:
        self.at = {name: Namespace() for name in (A, B, CLIENT, NEAR.address, FAR.address, CALLER.address)}
        for one in self.at.values():
            stack.callback(one.close)
            one.run("ip", "link set lo up")
        self.at[CLIENT].run(
            "ip",
            "link add switch up type bridge",
            *(f"address add {one}/24 dev switch" for one in (CLIENT, SECOND)),
            f"address add {CLIENT6}/64 dev switch nodad",
            *(
                f"link add to{one[-1]} master switch up type veth peer uplink netns {self.at[one].path}"
                for one in (A, B)
            ),
        )
        self.at[A].run("ip", f"link add {MESH} type veth peer {MESH} netns {self.at[B].path}")
        self._parts = {name: (kernel.Kernel(SETTINGS), Forwarder(), Connections()) for name in "ab"}
        for name, other in ("ab", "ba"):
            self._set_up(name, other)
        self.at[A].run("ip", f"address add {A6}/64 dev uplink nodad")

    def _set_up(self, name: str, other: str) -> None:
        own, peer, host = PEERS[name], PEERS[other], self.at[PEERS[name].address]
        host.run(
            "ip",
            "link set uplink up",
            f"address add {own.address}/24 dev uplink",
            f"link set {MESH} mtu {MTU} up",
            f"address add {own.gateway}/32 dev {MESH}",
            *(f"route add {one} via {peer.gateway} dev {MESH} onlink" for one in ("10.68.0.0/14", "10.67.0.0/16")),
            f"link add {BRIDGE} up type bridge",
            f"address add {own.gateway}/24 dev {BRIDGE}",
        )
        only_peer = f"iifname {MESH} ip saddr != {peer.subnet} drop"
        host.run(
            "nft", f"table ip tunnel {{ chain in {{ type filter hook prerouting priority -500; {only_peer}; }}; }}"
        )
        # the strictest check of source addresses, and no default route
        host.call(lambda: _set_sysctls(**{"ipv4/conf/all/rp_filter": 1}))
        host.call(lambda: asyncio.run(self._parts[name][0].prepare()))
        for address in (one for one in self.at if one.startswith(own.gateway[:-1])):
            host.run(
                "ip", f"link add veth{address[-1]} master {BRIDGE} up type veth peer eth0 netns {self.at[address].path}"
            )
            self.at[address].run(
                "ip", "link set eth0 up", f"address add {address}/24 dev eth0", f"route add default via {own.gateway}"
            )

    def show(
        self,
        *endpoints: Endpoint,
        routes: tuple[Route, ...] = (TCP, UDP),
        on: str = "ab",
        db: NetworkService = DB,
        published: tuple[MachinePort, ...] = (),
        **more: Any,
    ) -> View:
        """Have these machines apply a view, and return that of "a". ``published`` is what the engine says of NEAR."""
        applications = {"shop": ApplicationNetwork((db, WEB), routes)}
        seen = view(CALLER, *endpoints, applications=applications, **more)

        async def apply(name: str) -> None:
            own, (rules, forwarder, connections) = replace(seen, machine=name), self._parts[name]
            await rules.load(own, [])
            await forwarder.apply(own, routes, {NEAR.address: published}, MTU)
            await connections.end_stale(own)

        for name in on:
            self.at[PEERS[name].address].call(lambda name=name: asyncio.run(apply(name)))
        return seen

    def listen(self, container: Endpoint, kind: str = "tcp", port: int = 7000) -> socket.socket:
        made = self.at[container.address].open(socket.AF_INET, KINDS[kind])
        made.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        made.bind(("", port))
        if kind == "tcp":
            made.listen()
        return made

    def connect(
        self, sender: str, address: str, port: int = 8080, kind: str = "tcp", source: Any = None
    ) -> socket.socket:
        with ExitStack() as stack:
            made = self.at[sender].open(socket.AF_INET6 if ":" in address else socket.AF_INET, KINDS[kind])
            stack.enter_context(made).setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            if source:
                made.setsockopt(socket.SOL_IP, socket.IP_TRANSPARENT, 1)
                made.bind(source)
            made.connect((address, port))
            stack.pop_all()
        return made

    def ask(self, server: Endpoint, sender: str, address: str, port: int = 8080, kind: str = "tcp", **more: Any) -> str:
        """Exchange more than a packet holds in both directions; returns the client's address as the server sees it."""
        data = os.urandom(5000)
        with (
            self.listen(server, kind, more.pop("target", 7000)) as listener,
            self.connect(sender, address, port, kind, **more) as client,
        ):
            client.send(data)
            if kind == "udp":
                received, seen = listener.recvfrom(9000)
                listener.sendto(received, seen)
                assert client.recv(9000) == data
            else:
                connection, seen = listener.accept()
                with connection, connection.makefile("rb") as incoming, client.makefile("rb") as answer:
                    connection.sendall(incoming.read(len(data)))
                    assert answer.read(len(data)) == data
        return str(seen[0])

    @contextmanager
    def firewall(self, host: str, rule: str) -> Iterator[None]:
        self.at[host].run("nft", f"table inet own {{ chain in {{ type filter hook input priority 10; {rule}; }}; }}")
        try:
            yield
        finally:
            self.at[host].run("nft", "delete table inet own")


@pytest.fixture(scope="module")
def cluster() -> Iterator[Cluster]:
    for package in ("nftables", "iproute2", "iptables", "conntrack"):
        debian.install(package)
    with ExitStack() as stack, pytest.MonkeyPatch.context() as patch:
        patch.setenv("PATH", f"{os.environ['PATH']}:/usr/sbin")
        yield Cluster(stack)


@pytest.mark.parametrize("server", [NEAR, FAR], ids=["near", "far"])
def test_a_service_sees_the_address_of_each_client_at_each_machine(cluster: Cluster, server: Endpoint) -> None:
    cluster.show(server)
    for kind in KINDS:
        for machine in (A, B):
            assert [cluster.ask(server, one, machine, kind=kind) for one in (CLIENT, A, B)] == [CLIENT, A, B]


def test_a_container_reaches_a_port_of_another_machine_that_leads_back_to_its_own(cluster: Cluster) -> None:
    cluster.show(NEAR)
    assert cluster.ask(NEAR, CALLER.address, B) == A


def test_one_client_may_use_one_port_towards_two_machines(cluster: Cluster) -> None:
    cluster.show(FAR)
    with cluster.listen(FAR) as listener, ExitStack() as stack:
        clients = [stack.enter_context(cluster.connect(CLIENT, one, source=(CLIENT, 20000))) for one in (A, B)]
        for word in (b"a", b"b"):
            stack.enter_context(listener.accept()[0]).send(word)
        assert [one.recv(1) for one in clients] == [b"a", b"b"]


def test_a_range_leads_to_its_own_ports_and_a_client_stays_with_one_replica(cluster: Cluster) -> None:
    routes = (TCP, replace(TCP, port=30000, target=31000, count=1000), replace(UDP, port=9000, target=9000, count=3))
    cluster.show(FAR, routes=routes)
    assert cluster.ask(FAR, CLIENT, A, 30999, target=31999) == cluster.ask(FAR, CLIENT, A, 9002, "udp", target=9002)
    with pytest.raises(ConnectionRefusedError):
        cluster.connect(CLIENT, A, 31000)
    cluster.show(NEAR, FAR, routes=routes)
    with cluster.listen(FAR), cluster.listen(FAR, port=31005):
        answers = [is_accepted(cluster, port) for port in (8080, 30005) * 3]
    assert len(set(answers)) == 1


def is_accepted(cluster: Cluster, port: int = 8080, **more: Any) -> bool:
    try:
        cluster.connect(CLIENT, A, port, **more).close()
    except ConnectionRefusedError:
        return False
    return True


def test_connections_go_to_healthy_replicas_in_turn_and_avoid_a_silent_machine(cluster: Cluster) -> None:
    with cluster.listen(FAR):
        cluster.show(NEAR, FAR)
        assert sorted(is_accepted(cluster) for _try in range(4)) == [False, False, True, True]
        cluster.show(NEAR, FAR, silent=frozenset("b"))
        assert not any(is_accepted(cluster) for _try in range(4))
        cluster.show(replace(FAR, state=STARTING))
        assert not is_accepted(cluster)


@pytest.mark.parametrize("count", [1, 3])
def test_a_port_and_its_relay_lead_to_each_replica_at_the_port_of_its_version(cluster: Cluster, count: int) -> None:
    routes = tuple(replace(one, other_target=7100, count=count) for one in (TCP, UDP))
    old, new = replace(NEAR, ports=(7000,)), replace(FAR, ports=(7100,))
    cluster.show(new, routes=routes)
    for kind in KINDS:
        assert cluster.ask(new, CLIENT, A, 8079 + count, kind, target=7099 + count) == CLIENT
        assert cluster.ask(new, A, DB_ADDRESS, 7000, kind, target=7100), "the way of the relays"
    cluster.show(old, new, routes=routes)
    with cluster.listen(old), cluster.listen(new, port=7100):
        assert all(is_accepted(cluster) for _try in range(4))
    if count == 1:
        with cluster.listen(new, port=7100):
            assert sorted(is_accepted(cluster) for _try in range(4)) == [False, False, True, True]


def test_the_hosts_firewall_and_allow_close_a_port(cluster: Cluster) -> None:
    cluster.show(FAR)
    with cluster.listen(FAR):
        with cluster.firewall(A, f"ip saddr {SECOND} tcp dport 8080 reject with tcp reset"):
            assert [is_accepted(cluster, source=(one, 0)) for one in (CLIENT, SECOND)] == [True, False]
        cluster.show(FAR, routes=(replace(TCP, options=RouteOptions(allow=(f"{SECOND}/32", "::/0"))),))
        assert [is_accepted(cluster, source=(one, 0)) for one in (CLIENT, SECOND)] == [False, True]
        cluster.show(FAR, routes=(replace(TCP, address="127.0.0.1"),))
        assert not is_accepted(cluster)


@contextmanager
def engine_publishes(cluster: Cluster, kind: str) -> Iterator[None]:
    """Give the machine "a" the rule by which docker leads its port 8080 to NEAR."""
    rule = (
        f"PREROUTING -m addrtype --dst-type LOCAL ! -i {BRIDGE} -p {kind} --dport 8080 -j DNAT --to {NEAR.address}:7000"
    )
    cluster.at[A].call(lambda: subprocess.check_call(["iptables", "-t", "nat", "-A", *rule.split()]))
    try:
        yield
    finally:
        cluster.at[A].call(lambda: subprocess.check_call(["iptables", "-t", "nat", "-D", *rule.split()]))


@pytest.mark.parametrize(("kind", "address"), [("tcp", "0.0.0.0"), ("udp", ""), ("tcp", A)])
def test_the_hosts_firewall_decides_for_a_port_of_the_engine(cluster: Cluster, kind: str, address: str) -> None:
    db, published = replace(DB, firewalled=(MachinePort(kind, 7000),)), (MachinePort(kind, 7000, 8080, address),)
    closing = f"ct status dnat accept; ip saddr {SECOND} {kind} dport 8080 reject"  # the first rule is firewalld's
    with engine_publishes(cluster, kind), cluster.firewall(A, closing):
        cluster.show(NEAR, routes=(), db=db, published=published)
        assert [cluster.ask(NEAR, sender, A, kind=kind) for sender in (CLIENT, B)] == [CLIENT, B]
        with cluster.listen(NEAR, kind), pytest.raises(ConnectionRefusedError):  # noqa: PT012, SIM117
            with cluster.connect(CLIENT, A, kind=kind, source=(SECOND, 0)) as client:
                client.send(b"x")
                client.recv(1)
        cluster.show(NEAR, routes=(), published=published)
        assert cluster.ask(NEAR, CLIENT, A, kind=kind, source=(SECOND, 0)) == SECOND, "as an earlier version left it"


def test_all_datagrams_reach_a_port_of_the_engine_that_never_answers(cluster: Cluster) -> None:
    db = replace(DB, firewalled=(MachinePort("udp", 7000),))
    cluster.show(NEAR, routes=(), db=db, published=(MachinePort("udp", 7000, 8080),))
    with (
        engine_publishes(cluster, "udp"),
        cluster.listen(NEAR, "udp") as server,
        cluster.connect(CLIENT, A, kind="udp") as client,
    ):
        for line in (b"first", b"second", b"third"):
            client.send(line)
            assert server.recv(99) == line


def test_a_port_answers_a_container_in_another_network_of_docker(cluster: Cluster) -> None:
    def iptables(words: str) -> str:
        return cluster.at[A].call(lambda: subprocess.check_output(["iptables", *words.split()], text=True))

    db = replace(DB, firewalled=(MachinePort("tcp", 7000),))
    cluster.show(NEAR, routes=(), db=db, published=(MachinePort("tcp", 7000, 8080),))
    with engine_publishes(cluster, "tcp"), ExitStack() as stack:
        iptables("-N DOCKER-ISOLATION")  # as before docker 28, with the uplink for docker0
        iptables(f"-A DOCKER-ISOLATION -i {BRIDGE} -o uplink -j DROP")
        iptables("-I FORWARD -j DOCKER-ISOLATION")
        stack.callback(iptables, "-D FORWARD -j DOCKER-ISOLATION")
        cluster.at[A].call(lambda: asyncio.run(kernel.Kernel(SETTINGS).prepare()))
        rules = iptables("-S")
        assert cluster.ask(NEAR, CLIENT, A) == CLIENT
        cluster.at[A].call(lambda: asyncio.run(kernel.Kernel(SETTINGS).prepare()))
        assert iptables("-S") == rules


def test_a_port_of_the_engine_is_closed_until_it_is_known(cluster: Cluster) -> None:
    db = replace(DB, firewalled=(MachinePort("udp", 6999, count=2),))
    with engine_publishes(cluster, "udp"), cluster.listen(NEAR, "udp") as server:
        for word, published in ((b"early", ()), (b"known", (MachinePort("udp", 7000, 8080),))):
            cluster.show(NEAR, routes=(), db=db, published=published)
            with cluster.connect(CLIENT, A, kind="udp") as client:
                client.send(word)
        assert server.recv(99) == b"known"


@pytest.mark.parametrize("changes", [{}, {"service": "", "target": 0}], ids=["own", "of another application"])
def test_only_machines_get_past_a_guard_to_a_service_in_its_machines_network(cluster: Cluster, changes: Any) -> None:
    def list_admitted(options: RouteOptions, *endpoints: Endpoint) -> list[tuple[str, str]]:
        route = replace(Route("front", 80, "db", "db", 7000, options=options), **changes)
        cluster.show(*endpoints, routes=(route,), db=replace(DB, host_network=True, announce=(7000,)))
        admitted = []
        for way in ways:
            with suppress(ConnectionRefusedError):
                cluster.connect(*way, 7000).close()
                admitted.append(way)
        return admitted

    own, guard = replica("db", PEERS["a"].gateway), RouteOptions(allow=("203.0.113.1/32",))
    ways = [(CLIENT, A), (CLIENT, A6), (A, "127.0.0.1"), (B, A), (B, own.address)]
    with cluster.at[A].open(socket.AF_INET6) as listener:
        listener.bind(("::", 7000))
        listener.listen()
        assert list_admitted(guard, own) == ways[2:]
        assert (
            list_admitted(RouteOptions(), own) == list_admitted(RouteOptions(allow=("0.0.0.0/0", "::/0")), own) == ways
        )
        assert list_admitted(guard, replica("db", PEERS["b"].gateway)) == ways, "another program has the port here"


@pytest.mark.parametrize("route", [TCP, UDP], ids=KINDS)
@pytest.mark.parametrize(
    "changes", [{"options": RouteOptions(allow=(SECOND,))}, {"address": "127.0.0.1"}, {"port": 81}]
)
def test_a_client_that_is_no_longer_admitted_loses_its_connection(
    cluster: Cluster, route: Route, changes: dict[str, Any]
) -> None:
    cluster.show(FAR, routes=(route,))
    with (
        cluster.listen(FAR, route.mode) as listener,
        cluster.connect(CLIENT, A, kind=route.mode) as client,
        listener.accept()[0] if route is TCP else listener as server,
    ):
        client.send(b"first")
        assert server.recv(99) == b"first"
        cluster.show(FAR, routes=(replace(route, options=RouteOptions(allow=(CLIENT,))),))
        client.send(b"second")
        assert server.recv(99) == b"second"
        cluster.show(FAR, routes=(replace(route, **changes),))
        client.send(b"third")
        with pytest.raises(ConnectionError):
            client.recv(99)


def test_a_service_that_is_being_removed_keeps_its_connections(cluster: Cluster) -> None:
    cluster.show(FAR)
    with cluster.listen(FAR) as listener, cluster.connect(CLIENT, A) as client, listener.accept()[0] as server:
        cluster.show(FAR, routes=())
        client.send(b"last")
        assert server.recv(99) == b"last"


def test_nobody_chooses_the_address_that_a_service_sees(cluster: Cluster) -> None:
    cluster.show(FAR)
    cluster.at[CLIENT].run("ip", f"route replace 10.68.0.0/14 via {A}")
    counted = f"udp dport {PORTS_LINK_PORT} counter"
    with cluster.listen(FAR, "udp") as server, cluster.firewall(B, counted):
        for sender, address, port, source in (
            (CLIENT, A, 8080, CALLER.address),
            (CLIENT, A, 8080, WEB_ADDRESS),
            (CLIENT, A, 8080, RELAY_ADDRESS),
            (CLIENT, FAR.address, 7000, CLIENT),
            (CALLER.address, B, 8080, CLIENT),
            # the link between the machines, which takes any address
            (CLIENT, B, PORTS_LINK_PORT, CLIENT),
            (CALLER.address, B, PORTS_LINK_PORT, CALLER.address),
            (FAR.address, PEERS["b"].gateway, PORTS_LINK_PORT, FAR.address),
        ):
            with cluster.connect(sender, address, port, "udp", (source, 0)) as forged:
                forged.send(b"forged")
        with cluster.connect(CLIENT, A, kind="udp") as honest:
            honest.send(b"honest")
        assert server.recv(99) == b"honest"
        assert "packets 1 " in cluster.at[B].call(
            lambda: subprocess.check_output(["nft", "list", "table", "inet", "own"], text=True)
        )


def test_a_flow_of_udp_follows_its_service_also_if_it_began_before_the_port_was_published(cluster: Cluster) -> None:
    cluster.show(routes=())
    with (
        cluster.at[A].open(socket.AF_INET, socket.SOCK_DGRAM) as holder,
        cluster.connect(CLIENT, A, kind="udp") as client,
    ):
        holder.bind(("", 8080))
        client.send(b"early")
        assert holder.recv(99) == b"early"
        for server in (NEAR, FAR):
            cluster.show(server)
            with cluster.listen(server, "udp") as listener:
                client.send(b"line")
                assert listener.recvfrom(99)[1][0] == CLIENT


@pytest.mark.parametrize("server", [NEAR, FAR], ids=["near", "far"])
def test_a_single_replica_calls_from_its_services_address(cluster: Cluster, server: Endpoint) -> None:
    cluster.show(server)
    for kind in KINDS:
        for address in (DB_ADDRESS, server.address):
            assert cluster.ask(server, CALLER.address, address, 7000, kind) == WEB_ADDRESS
        assert cluster.ask(CALLER, server.address, WEB_ADDRESS, 7000, kind) == server.address


@pytest.mark.parametrize(("sender", "address", "port"), [(CLIENT, A, 8080), (CALLER.address, DB_ADDRESS, 7000)])
def test_a_connection_waits_for_an_awaited_service_and_is_refused_by_another(
    cluster: Cluster, sender: str, address: str, port: int
) -> None:
    cluster.show()
    with pytest.raises(ConnectionRefusedError):
        cluster.connect(sender, address, port)
    with ThreadPoolExecutor() as pool:
        waiting = []
        for endpoints in ((), (replace(FAR, state=STARTING),)):  # it does not listen yet
            cluster.show(*endpoints, awaited=frozenset({"db"}))
            waiting.append(pool.submit(cluster.connect, sender, address, port))
            time.sleep(0.2)
        assert not any(one.done() for one in waiting)
        with cluster.listen(FAR):
            cluster.show(FAR)
            for one in waiting:
                one.result().close()


@pytest.mark.parametrize(
    ("sender", "address", "port"),
    [(CLIENT, A, 8080), (CALLER.address, DB_ADDRESS, 7000), (CALLER.address, FAR.address, 7000)],
)
def test_a_client_that_only_waits_learns_that_its_servers_machine_has_died(
    cluster: Cluster, sender: str, address: str, port: int
) -> None:
    cluster.show(FAR)
    with cluster.listen(FAR), cluster.connect(sender, address, port) as client:
        # either alone may be a fault of etcd, or a gap in the network
        cluster.show(FAR, on="a", present=frozenset("a"))
        cluster.show(FAR, on="a", silent=frozenset("b"))
        assert client.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR) == 0
        cluster.show(FAR, on="a", present=frozenset("a"), silent=frozenset("b"))
        with pytest.raises(ConnectionResetError):
            client.recv(1)


def test_a_server_learns_that_its_clients_machine_has_died(cluster: Cluster) -> None:
    cluster.show(FAR)
    with (
        cluster.listen(FAR) as listener,
        cluster.connect(CALLER.address, DB_ADDRESS, 7000),
        listener.accept()[0] as held,
    ):
        held.settimeout(20)
        cluster.show(FAR, on="b", present=frozenset("b"), silent=frozenset("a"))
        with pytest.raises(ConnectionResetError):
            held.recv(1)


def test_a_half_closed_connection_is_remembered_for_a_day(cluster: Cluster) -> None:
    cluster.show(FAR)
    with cluster.listen(FAR) as listener, cluster.connect(CLIENT, A) as client, listener.accept()[0] as server:
        client.shutdown(socket.SHUT_WR)
        assert server.recv(1) == b""
        server.send(b"x")
        assert client.recv(1) == b"x"
        words = ["conntrack", "-L", "-p", "tcp", "--sport", str(client.getsockname()[1])]
        assert int(cluster.at[A].call(lambda: subprocess.check_output(words, text=True)).split()[2]) > 86000


@contextmanager
def relays(cluster: Cluster, seen: View, folder: Path) -> Iterator[None]:
    """Run the relays of TCP and UDP on the machine "a"."""
    routes = seen.applications["shop"].routes
    text = haproxy.configuration(seen, [("shop", one) for one in routes if one.mode == "tcp"], True).text("1")
    lines = (line for line in text.splitlines() if not line.startswith(("user ", "group ", "stats ")))
    (folder / "haproxy.cfg").write_text("".join(f"{line}\n" for line in lines))
    is_up, is_done = threading.Event(), threading.Event()

    async def serve() -> None:
        relay = UdpRelay()
        with running_haproxy(folder / "haproxy.cfg", 8090):  # which passes no local client on to the server
            assert relay.serve({one: DB_ADDRESS for one in routes if one.mode == "udp"}) == {}
            is_up.set()
            await asyncio.to_thread(is_done.wait)
        relay.serve({})

    debian.unpack(*PACKAGES, suite="bookworm")  # the namespace has no way to the packages
    with ThreadPoolExecutor() as pool:
        serving = pool.submit(cluster.at[A].call, lambda: asyncio.run(serve()))
        serving.add_done_callback(lambda _done: is_up.set())
        try:
            is_up.wait()
            yield
        finally:
            is_done.set()
            serving.result()


@pytest.mark.parametrize("server", [NEAR, FAR], ids=["near", "far"])
def test_clients_with_ipv6_and_local_ones_are_relayed(cluster: Cluster, server: Endpoint, tmp_path: Path) -> None:
    guarded = (replace(one, port=8090, count=3, options=RouteOptions(allow=(CLIENT6,))) for one in (TCP, UDP))
    with relays(cluster, cluster.show(server, routes=(TCP, UDP, *guarded)), tmp_path):
        for kind in KINDS:
            assert cluster.ask(server, CLIENT, A, kind=kind) == CLIENT
            assert cluster.ask(server, CLIENT, A6, kind=kind) == RELAY_ADDRESS
            assert cluster.ask(server, CLIENT, A6, 8092, kind, target=7002) == RELAY_ADDRESS
            assert cluster.ask(server, CALLER.address, A, kind=kind) == RELAY_ADDRESS
            assert cluster.ask(server, A, "127.0.0.1", kind=kind) == PEERS["a"].gateway
        with cluster.listen(server, "udp") as listener:
            for port in (8090, 8080):
                with cluster.connect(A, "127.0.0.1", port, "udp") as client:
                    client.send(str(port).encode())
            assert listener.recv(99) == b"8080"


def test_a_port_for_one_version_of_ip_is_closed_for_the_other(cluster: Cluster, tmp_path: Path) -> None:
    def knock(address: str, port: int, kind: str) -> None:
        with cluster.connect(CLIENT, address, port, kind) as client:
            client.send(b"x")
            client.recv(1)

    ports = {8090: ("0.0.0.0", A, A6), 8091: ("::", A6, A)}
    guarded = (replace(one, options=RouteOptions(allow=(CLIENT, CLIENT6))) for one in (TCP, UDP))
    routes = tuple(replace(one, port=port, address=ports[port][0]) for one in guarded for port in ports)
    with relays(cluster, cluster.show(NEAR, routes=routes), tmp_path):
        for kind in KINDS:
            for port, (_address, opened, closed) in ports.items():
                assert cluster.ask(NEAR, CLIENT, opened, port, kind)
                with pytest.raises(ConnectionRefusedError):
                    knock(closed, port, kind)


def test_the_links_are_made_again_without_a_change_and_removed_without_a_trace() -> None:
    def describe() -> str:
        return subprocess.check_output("ip rule; ip -4 route show table all; ip -brief link", shell=True, text=True)

    def try_out() -> None:
        before = describe()
        asyncio.run(port_links.apply(SETTINGS, PEERS["a"], [PEERS["b"]]))
        with_one = describe()
        for peers in ([PEERS["b"], PEERS["c"]], [PEERS["b"]], [PEERS["b"]]):
            asyncio.run(port_links.apply(SETTINGS, PEERS["a"], peers))
        assert describe() == with_one
        asyncio.run(port_links.remove())
        assert describe() == before

    debian.install("iproute2")
    made = Namespace()
    try:
        made.run("ip", "link set lo up")
        made.call(try_out)
    finally:
        made.close()
