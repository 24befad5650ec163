# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What passes the network's rules: real frames between network namespaces that have no way out."""

import asyncio
import itertools
import os
import re
import socket
import struct
import subprocess
from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing
from dataclasses import replace
from pathlib import Path

import pytest
from network_views import APPLICATIONS, BLOG, DB, SETTINGS, WEB, replica, view
from support import debian
from support.namespaces import Namespace

from flotilla.common.network import BRIDGE, RESOLVER_PORT
from flotilla.supervisor.network import kernel, namespace, queries, rules
from flotilla.supervisor.network.view import View

pytestmark = pytest.mark.root

ALL_TYPES = 3
GATEWAY, OUTSIDE = "10.68.0.1", "198.51.100.2"
METADATA = ["169.254.169.254", "169.254.170.2", "100.100.100.200", "168.63.129.16", "192.0.0.192"]
#: WEB may reach PEER and STARTING, whose port is not known yet. BLOG is of another application.
PEER, STARTING = replica("web", "10.68.0.5", number=2), replica("web", "10.68.0.6", number=3)
#: Of another application, and its port is not known yet either.
NEWCOMER = replica("blog", "10.68.0.7", number=2)
SEEN = view(WEB, DB, BLOG, PEER, STARTING, NEWCOMER)
#: Of two namespaces on a bridge that is not ours.
FOREIGN = ("172.17.0.2", "172.17.0.3")
IPV4, ARP, IPV6, TAG, OUTER_TAG = b"\x08\x00", b"\x08\x06", b"\x86\xdd", b"\x81\x00\0\0", b"\x88\xa8\0\0"
MARK = b"marked"


def mac(address: str) -> bytes:
    return b"\x02\x42" + socket.inet_aton(address)


class Machine:
    """A machine with containers on our bridge and on another one, and an uplink to what stands in for a cloud."""

    def __init__(self, stack: ExitStack) -> None:
        ours = [one.address for one in (WEB, BLOG, PEER, STARTING, NEWCOMER)]
        self.at = {name: Namespace() for name in (GATEWAY, OUTSIDE, *ours, *FOREIGN)}
        for one in self.at.values():
            stack.callback(one.close)
        self.host = self.at[GATEWAY]
        lines = [
            f"link add {BRIDGE} address {mac(GATEWAY).hex(':')} up type bridge",
            "link add other up type bridge",
            f"link add uplink up type veth peer eth0 netns {self.at[OUTSIDE].path}",
            f"address add {GATEWAY}/24 dev {BRIDGE}",
            f"address add fe80::1/64 dev {BRIDGE} nodad",
            "address add 198.51.100.1/24 dev uplink",
            "link set lo up",
            f"route add default via {OUTSIDE}",
            f"route add local {SETTINGS.resolver} dev lo",
        ]
        for number, address in enumerate([*ours, *FOREIGN], 100):
            end = f"peer eth0 address {mac(address).hex(':')} netns {self.at[address].path}"
            bridge = BRIDGE if address in ours else "other"
            lines.append(f"link add veth{number} index {number} master {bridge} up type veth {end}")
        self.host.run("ip", *lines)
        for name in ("ipv4/ip_forward", "bridge/bridge-nf-call-iptables"):
            self.host.call(lambda name=name: Path("/proc/sys/net", name).write_text("1"))
        for address in (OUTSIDE, *ours, *FOREIGN):
            more = [f"route add default via {GATEWAY}"] if address in ours else []
            more += [f"address add {one} dev eth0" for one in METADATA if address == OUTSIDE]
            self.at[address].run("ip", "link set eth0 up", f"address add {address}/24 dev eth0", *more)
        known = [
            (number, one) for number, one in enumerate(ours, 100) if one not in (STARTING.address, NEWCOMER.address)
        ]
        self._ports = [rules.BridgePort(number, mac(one).hex(":"), one) for number, one in known]
        self.kernel = kernel.Kernel(SETTINGS)
        # so that all tests judge rules that were reached by changes, from a port that had another owner
        self.load(view(DB), [rules.BridgePort(100, mac(WEB.address).hex(":"), BLOG.address)])

    def load(self, seen: View, ports: list[rules.BridgePort] | None = None) -> bool:
        return self.host.call(lambda: asyncio.run(self.kernel.load(seen, self._ports if ports is None else ports)))

    def list_rules(self) -> list[list[str]]:
        """Return the sorted words of each chain and set in the kernel, as the elements of a set have no order."""
        text = self.host.call(lambda: subprocess.check_output(["nft", "list", "ruleset"], text=True))
        return sorted(sorted(part.replace(",", "").split()) for part in re.split(r"\n\n|\n}\n", text))

    def passes(self, sender: str, receiver: str, content: bytes, to: bytes = b"") -> bool:
        """Return whether a frame arrives. ``content`` follows its addresses; a frame that must pass follows it."""
        raw, frames = (socket.AF_PACKET, socket.SOCK_RAW), []
        with self.at[sender].open(*raw) as out, self.at[receiver].open(*raw, socket.htons(ALL_TYPES)) as tap:
            out.bind(("eth0", 0))
            out.send((to or mac(receiver)) + mac(sender) + content + MARK)
            out.send(mac(receiver) + mac(sender) + arp(sender, receiver) + b"the end")
            while b"the end" not in (frame := tap.recv(2000)):
                frames.append(frame)
        return any(MARK in frame for frame in frames)

    def connects(self, sender: str, server: str, address: str) -> bool:
        """Return whether a connection to an address is accepted in the namespace ``server``, and not refused."""
        with self.at[server].open() as listener, self.at[sender].open() as client:
            listener.listen()
            try:
                client.connect((address, listener.getsockname()[1]))
            except ConnectionRefusedError:
                return False
        return True


def udp(source: str, target: str, options: bytes = b"") -> bytes:
    """Return the type and the headers of a datagram that holds MARK."""
    size, addresses = 20 + len(options), socket.inet_aton(source) + socket.inet_aton(target)
    head = struct.pack("!BBHIBBH", 0x40 | size // 4, 0, size + 8 + len(MARK), 0, 64, 17, 0) + addresses + options
    checksum = -sum(struct.unpack(f"!{size // 2}H", head)) % 0xFFFF
    return IPV4 + head[:10] + checksum.to_bytes(2) + head[12:] + struct.pack("!4H", 7000, 7000, 8 + len(MARK), 0)


def udp6() -> bytes:
    """The same, from a link-local address to the machine's."""
    addresses = b"".join(socket.inet_pton(socket.AF_INET6, one) for one in ("fe80::2", "fe80::1"))
    head, size = struct.pack("!3H", 7000, 7000, 8 + len(MARK)), 8 + len(MARK)
    covered = addresses + struct.pack("!HH", size, 17) + head + MARK
    checksum = -sum(struct.unpack(f"!{len(covered) // 2}H", covered)) % 0xFFFF
    return IPV6 + struct.pack("!IHBB", 6 << 28, size, 17, 64) + addresses + head + checksum.to_bytes(2)


def arp(source: str, target: str, owner: str = "", hardware: int = 1) -> bytes:
    """Return the type and content of a reply that says that ``source`` is at the interface of ``owner``."""
    sender = mac(owner or source) + socket.inet_aton(source)
    return ARP + struct.pack("!HHBBH", hardware, 0x800, 6, 4, 2) + sender + mac(target) + socket.inet_aton(target)


@pytest.fixture(scope="module")
def made() -> Iterator[Machine]:
    debian.install("nftables")
    debian.install("iproute2")
    with ExitStack() as stack, pytest.MonkeyPatch.context() as patch:
        patch.setenv("PATH", f"{os.environ['PATH']}:/usr/sbin")
        yield Machine(stack)


@pytest.fixture
def machine(made: Machine) -> Machine:
    made.load(SEEN)
    return made


ODD: dict[str, Callable[[str, str], bytes]] = {
    "tagged": lambda source, target: TAG + udp(source, target),
    "outer tag": lambda source, target: OUTER_TAG + udp(source, target),
    "two tags": lambda source, target: TAG + TAG + udp(source, target),
    "tagged ARP": lambda source, target: TAG + arp(source, target),
    "IPv6": lambda _source, _target: udp6(),
    "another type": lambda _source, _target: b"\x88\xb5",
    "options": lambda source, target: udp(source, target, b"\1\1\1\0"),
    "ARP of other hardware": lambda source, target: arp(source, target, hardware=6),
}
PAIRS = [(WEB.address, PEER.address), (STARTING.address, PEER.address), (WEB.address, STARTING.address)]


@pytest.mark.parametrize(("sender", "receiver"), PAIRS, ids=["known", "new sender", "new receiver"])
def test_only_plain_ipv4_and_arp_pass(machine: Machine, sender: str, receiver: str) -> None:
    assert machine.passes(sender, receiver, udp(sender, receiver))
    assert machine.passes(sender, receiver, arp(sender, receiver))
    assert [name for name, frame in ODD.items() if machine.passes(sender, receiver, frame(sender, receiver))] == []


def test_two_containers_that_have_just_started_are_kept_apart(machine: Machine) -> None:
    pair, to_all = (NEWCOMER.address, STARTING.address), b"\xff" * 6
    frames = {name: frame(*pair) for name, frame in ODD.items()}
    frames |= {"plain": udp(*pair), "as the gateway": arp(GATEWAY, pair[1], owner=pair[0])}
    assert [name for name, frame in frames.items() if machine.passes(*pair, frame)] == []
    # only a program that has asked for this type gets such a frame
    assert [name for name, frame in frames.items() if machine.passes(*pair, frame, to_all)] == ["another type"]


def test_other_bridges_are_left_alone(machine: Machine) -> None:
    assert [name for name, frame in ODD.items() if not machine.passes(*FOREIGN, frame(*FOREIGN))] == []
    assert machine.passes(*FOREIGN, b"\x81\x00\0\x07" + arp(*FOREIGN), b"\xff" * 6), "a broadcast in a VLAN"


@pytest.mark.parametrize("target", [BLOG.address, "10.68.0.255", "255.255.255.255", "224.0.0.1", OUTSIDE])
def test_no_address_leads_to_another_application(machine: Machine, target: str) -> None:
    for to in (mac(BLOG.address), b"\xff" * 6):
        assert not machine.passes(WEB.address, BLOG.address, udp(WEB.address, target), to)


@pytest.mark.parametrize("sender", [WEB.address, STARTING.address])
@pytest.mark.parametrize("claimed", [GATEWAY, BLOG.address])
def test_no_container_claims_another_address(machine: Machine, sender: str, claimed: str) -> None:
    assert not machine.passes(sender, PEER.address, arp(claimed, PEER.address, owner=sender))


def test_no_container_leads_its_address_to_another_one(machine: Machine) -> None:
    assert not machine.passes(WEB.address, PEER.address, arp(WEB.address, PEER.address, owner=BLOG.address))


def test_a_new_container_does_not_reach_its_machine_by_ipv6(machine: Machine) -> None:
    sender = machine.at[STARTING.address]
    with machine.host.open(socket.AF_INET6, socket.SOCK_DGRAM) as listener:
        listener.bind(("::", 7000))
        with sender.open(socket.AF_PACKET, socket.SOCK_RAW) as out:
            for content in (udp6(), udp(STARTING.address, GATEWAY)):
                out.sendto(mac(GATEWAY) + mac(STARTING.address) + content + MARK, ("eth0", 0))
        assert listener.recvfrom(100)[1][0] == f"::ffff:{STARTING.address}"


@pytest.mark.parametrize("address", METADATA)
def test_only_a_service_that_asks_reaches_the_clouds_metadata(machine: Machine, address: str) -> None:
    (blog,) = APPLICATIONS["blog"].services
    asking = replace(APPLICATIONS["blog"], services=(replace(blog, cloud_metadata=True),))
    machine.load(replace(SEEN, applications={**APPLICATIONS, "blog": asking}))
    assert machine.connects(WEB.address, OUTSIDE, OUTSIDE)
    assert not machine.connects(WEB.address, OUTSIDE, address)
    assert machine.connects(BLOG.address, OUTSIDE, address)
    assert machine.connects(GATEWAY, OUTSIDE, address)


def test_nor_does_it_reach_an_agent_to_which_the_machine_leads_that_address(machine: Machine) -> None:
    redirect = f"type nat hook prerouting priority -100; ip daddr {METADATA[0]} dnat to {GATEWAY};"
    machine.host.run("nft", f"table ip agent {{ chain prerouting {{ {redirect} }}; }}")
    kind = socket.AF_INET, socket.SOCK_DGRAM
    try:
        with machine.host.open(*kind) as agent, machine.at[WEB.address].open(*kind) as client:
            agent.bind((GATEWAY, 80))
            for address in (METADATA[0], GATEWAY):
                client.sendto(address.encode(), (address, 80))
            assert agent.recv(100).decode() == GATEWAY
    finally:
        machine.host.run("nft", "delete table ip agent")


def test_a_flood_of_queries_ends_before_the_resolvers_socket(machine: Machine, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(queries, "BURST", 5)
    monkeypatch.setattr(queries, "RATE", 1)
    machine.load(SEEN)
    kind = socket.AF_INET, socket.SOCK_DGRAM
    with machine.host.open(*kind) as resolver:
        resolver.bind((SETTINGS.resolver, RESOLVER_PORT))
        for one, count in ((WEB, 100), (BLOG, 1)):
            with machine.at[one.address].open(*kind) as client:
                for _ in range(count):
                    client.sendto(one.service.encode(), (SETTINGS.resolver, 53))
        assert 5 <= len([*iter(lambda: resolver.recv(100), b"blog")]) < 50


def test_changes_lead_to_the_same_rules_as_a_whole_load(machine: Machine) -> None:
    # its interface is gone, as that of a container which has ended
    ended = rules.BridgePort(999, mac(DB.address).hex(":"), DB.address)
    states = [rules.build_tables(*one) for one in ((SEEN, [ended]), (view(BLOG), []), (view(DB), [ended]))]
    machine.kernel.forget()
    for before, after in itertools.permutations(states, 2):
        machine.host.run("nft", rules.render(after))
        whole = machine.list_rules()
        machine.host.run("nft", rules.render(before))
        assert machine.list_rules() != whole
        machine.host.run("nft", rules.render(after, before))
        assert machine.list_rules() == whole


def test_a_change_brings_all_rules_back_after_a_flush(machine: Machine) -> None:
    whole = machine.list_rules()
    assert not machine.load(SEEN)
    machine.load(view(BLOG), [])
    machine.host.run("nft", "flush ruleset")
    assert machine.load(SEEN)
    assert machine.list_rules() == whole


async def test_a_namespace_gets_its_rules_and_tells_its_port_and_no_other_is_touched(machine: Machine) -> None:
    text, setting = rules.container_ruleset(SETTINGS.resolver), Path("/proc/sys/net/ipv4/conf/all/route_localnet")
    own, inside = await asyncio.to_thread(setting.read_text), machine.at[PEER.address]
    assert await namespace.set_up(inside.path, PEER.address, text) == (102, mac(PEER.address).hex(":"), PEER.address)
    kind = socket.AF_INET, socket.SOCK_DGRAM
    inside.run("ip", "link set lo up")
    with machine.host.open(*kind) as resolver, inside.open(*kind) as client:
        resolver.bind((SETTINGS.resolver, RESOLVER_PORT))
        client.sendto(MARK, ("127.0.0.11", 53))
        assert resolver.recv(100) == MARK
    with closing(Namespace()) as without_link:
        assert await namespace.set_up(without_link.path, PEER.address, text) is None
    with pytest.raises(OSError, match="Invalid argument"):
        await namespace.set_up(os.devnull, PEER.address, "")
    assert await asyncio.to_thread(setting.read_text) == own
