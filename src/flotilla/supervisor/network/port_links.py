# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The interfaces and the policy routing that :mod:`.port_rules` needs. They outlive this process."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from pathlib import Path

from ...common.network import (
    ADMIT_IN,
    ADMIT_OUT,
    BRIDGE,
    PORTS_LINK,
    PORTS_LINK_PORT,
    RELAY_ADDRESS,
    NetworkSettings,
    Peer,
)
from .mesh import derive_mac, set_destinations
from .port_rules import MARK, MARK_MASK, derive_mark
from .system import ask_ip, succeeds, tell_ip

#: Of the first routing rule. Tailscale's begin at 5210, and its subnet routes may cover the network's addresses.
PRIORITY = 4600
_PRIORITIES = range(PRIORITY, PRIORITY + 7)
#: Leads the packets of clients, which have no address of the network, to the containers of other machines.
_CLIENTS_TABLE = MARK - 1
# With one source port, each machine costs one record of conntrack, and not each connection another.
_VXLAN = f"id 4712 dstport {PORTS_LINK_PORT} srcport {PORTS_LINK_PORT} {PORTS_LINK_PORT + 1} nolearning"
# Neither end asks for the other's address, so both have the same. A datagram has been reassembled when it is copied.
_ADMIT = "address 02:46:00:00:00:01 mtu 65535"
#: Packets come from any address, also from one of this machine, and not by the way that leads there.
_SYSCTLS = {
    PORTS_LINK: {"rp_filter": 2, "accept_local": 1, "src_valid_mark": 1},
    ADMIT_IN: {"rp_filter": 2},
}

RuleKey = tuple[int, str]
"""The priority of a routing rule, and its table or ""."""


def plan_rules(settings: NetworkSettings, peers: Iterable[Peer]) -> dict[RuleKey, str]:
    """Return the selectors, and any action but a table, of each routing rule, in the words of ``ip rule``. Pure."""
    containers, marks = settings.container_range, [derive_mark(settings, peer) for peer in peers]
    return {
        (PRIORITY, "main"): f"from {containers} to {containers}",
        (PRIORITY + 1, "main"): f"from 0.0.0.0/32 to {containers}",  # of a socket that has yet to get an address
        (PRIORITY + 2, str(_CLIENTS_TABLE)): f"to {containers}",
        (PRIORITY + 3, "main"): f"to {containers}",
        (PRIORITY + 6, "main"): f"to {settings.service_range}",
        # other packets skip the rules of hundreds of machines
        (PRIORITY + 4, ""): f"not fwmark {MARK:#x}/{MARK_MASK:#x} goto {PRIORITY + 6}",
        # the packets of the tunnel inherit the mark, and would loop but for the interface
        **{(PRIORITY + 5, str(mark)): f"fwmark {mark:#x} iif {BRIDGE}" for mark in marks},
    }


async def _set_rules(wanted: Mapping[RuleKey, str]) -> None:
    def name(key: RuleKey) -> str:
        return f"priority {key[0]}" + f" table {key[1]}" * bool(key[1])

    rules = await ask_ip("-4", "-details", "rule")
    own = (one for one in rules if int(one["priority"]) in _PRIORITIES and one.get("protocol") == "kernel")
    present = {(int(one["priority"]), one.get("table", "")) for one in own}
    lines = [f"rule delete {name(key)} protocol kernel" for key in present - wanted.keys()]
    # systemd-networkd removes all rules of others but the kernel's
    lines += [f"rule add {name(key)} {text} protocol kernel" for key, text in wanted.items() if key not in present]
    await tell_ip(lines)


async def _make_links(own: Peer) -> None:
    names = {one["ifname"] for one in await ask_ip("-brief", "link")}
    # Each gets its MAC address at once, as udev replaces a random one.
    mac, lines = f"address {derive_mac(own)}", []
    if PORTS_LINK not in names:
        # It takes packets of full size, which the tunnel fragments. Only UDP has them, as TCP is told a smaller size.
        lines.append(f"link add {PORTS_LINK} {mac} mtu 1500 type vxlan {_VXLAN}")
    if ADMIT_OUT not in names:
        lines.append(f"link add {ADMIT_OUT} {_ADMIT} type veth peer name {ADMIT_IN} {_ADMIT}")
    lines += [f"link set {PORTS_LINK} {mac} up", *(f"link set {one} arp off up" for one in (ADMIT_OUT, ADMIT_IN))]
    # the loose check of source addresses passes nothing at an interface that has no address
    lines += [f"address replace {RELAY_ADDRESS}/32 dev {one} scope host" for one in _SYSCTLS]
    await tell_ip(lines)
    for link, values in _SYSCTLS.items():
        for key, value in values.items():
            Path("/proc/sys/net/ipv4/conf", link, key).write_text(str(value), "ascii")


async def apply(settings: NetworkSettings, own: Peer, peers: Sequence[Peer]) -> None:
    """Have the interfaces, and a way to each other machine and back. Raises OSError."""
    await _make_links(own)
    await set_destinations(PORTS_LINK, {derive_mac(peer): peer.gateway for peer in peers})
    lines, wanted = [f"route replace {settings.placeholder} dev {ADMIT_OUT}"], {}
    for peer in peers:
        lines.append(f"neighbour replace {peer.gateway} lladdr {derive_mac(peer)} dev {PORTS_LINK} nud permanent")
        wanted[peer.subnet, str(_CLIENTS_TABLE)] = wanted["default", str(derive_mark(settings, peer))] = peer.gateway
    for (network, table), gateway in wanted.items():
        lines.append(f"route replace {network} via {gateway} dev {PORTS_LINK} onlink mtu lock 1500 table {table}")
    routes = await ask_ip("-4", "route", "show", "table", "all", "type", "unicast", "dev", PORTS_LINK)
    present = {(one["dst"], one.get("table", "main")) for one in routes}
    lines += [f"route delete {network} dev {PORTS_LINK} table {table}" for network, table in present - wanted.keys()]
    await tell_ip(lines)
    await _set_rules(plan_rules(settings, peers))


async def remove() -> None:
    """Remove the interfaces and routing rules, as far as they are there. Raises OSError."""
    await _set_rules({})
    for link in (PORTS_LINK, ADMIT_OUT):
        await succeeds("ip", "link", "delete", link)
