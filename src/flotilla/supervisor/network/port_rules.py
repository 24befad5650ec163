# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The nftables rules by which the kernel forwards published ports to replicas on any machine. Pure.

A connection's first packet arrives as one for a program of the machine, so the host's firewall judges it. If it passes,
a copy goes round through ``ADMIT_OUT`` and is translated. The kernel then translates all others at once. They reach
another machine by ``PORTS_LINK``, which marks the connection there so that the answers take the same way back.

The first packet for a port that the engine publishes takes the same round, and only its copy meets the engine's rules.

A replica remembers each source port for a minute. So one client that opens thousands of connections a second to it
through several machines has some of them delayed.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from ipaddress import IPv4Network, ip_address

from ...common.network import ADMIT_IN, BRIDGE, PORTS_LINK, Endpoint, MachinePort, NetworkSettings, Peer, Route
from .checks import is_address
from .mesh import derive_mac
from .rules import INSIDE, SYN, Table, format_set, list_forwardings
from .view import View

#: Connections from other machines have this mark, plus the number of the machine's subnet. Tailscale, netavark and
#: Kubernetes use other bits.
MARK, MARK_MASK = 0x46000000, 0xFFFF0000
#: Bytes that VXLAN adds to a packet, and those of the headers of IPv4 and TCP.
_VXLAN, _HEADERS = 50, 40
_IS_ANSWER = f"ct mark & {MARK_MASK:#x} == {MARK:#x} ct direction reply"
_HOOKS = {
    "arriving": "type filter hook prerouting priority -300;",
    "admitted": "type nat hook prerouting priority -110;",
    "marking": "type filter hook prerouting priority -90;",
    "input": "type filter hook input priority 1000;",  # after every firewall
    "output": "type nat hook output priority -110;",
    "forward": "type filter hook forward priority -20;",
    "answering": "type filter hook postrouting priority 200;",
}


def derive_mark(settings: NetworkSettings, peer: Peer) -> int:
    """Return the mark of the connections that a machine forwards, which is also the routing table of their answers."""
    first, own = (int(IPv4Network(one).network_address) for one in (settings.container_range, peer.subnet))
    return MARK + ((own - first) >> (32 - settings.subnet_size))


def _is_for_others(route: Route) -> bool:
    """Return whether IPv4 clients on other hosts can reach a route. The relay serves all other clients."""
    return not route.address or (":" not in route.address and not ip_address(route.address).is_loopback)


def _match(route: Route) -> str:
    address = f"ip daddr {route.address} " if route.is_bound else ""
    return f"{address}{route.protocol} dport {route.ports_text}"


def _list_replicas(view: View, route: Route) -> list[Endpoint]:
    return [one for one in view.ready(route.service) if view.is_container(one.address)]


def _translate(view: View, routes: Sequence[Route]) -> Iterator[str]:
    # the ports of a range mostly belong to one session, as with passive FTP
    with_ranges = {route.service for route in routes if route.count > 1}
    for route in routes:
        chooser = "jhash ip saddr mod {} seed 0" if route.service in with_ranges else "numgen inc mod {}"
        for end in list_forwardings(route, route.ports, _list_replicas(view, route), chooser):
            yield f"{_match(route)} {end}"


def _match_firewalled(view: View, published: Mapping[str, Sequence[MachinePort]]) -> list[str]:
    """Return the matches for those of the engine's ports for which the host's firewall decides."""
    ports: dict[str, set[int]] = {}
    for container, bindings in published.items():
        targets = {(port.protocol, target) for port in view.list_firewalled(container) for target in port.targets}
        for binding in (binding for binding in bindings if (binding.protocol, binding.target) in targets):
            if binding.address in ("", "0.0.0.0"):
                ports.setdefault(binding.protocol, set()).add(binding.port)
            elif is_address(binding.address) and ":" not in binding.address:  # a program of the engine serves IPv6
                ports.setdefault(f"ip daddr {binding.address} {binding.protocol}", set()).add(binding.port)
    return [f"{place} dport {format_set(numbers)}" for place, numbers in sorted(ports.items())]


def _judge(view: View, routes: Sequence[Route], firewalled: Sequence[str]) -> Iterator[str]:
    """Yield the rules for the first packets that the host's firewall has let in."""
    yield "ct state != new accept"
    yield f"iifname {INSIDE} accept"
    yield "ct status dnat accept"  # somebody else's rule has led it here, and would lead the others too
    yield "fib daddr type != local accept"
    yield from (f"{match} goto admit" for match in firewalled)
    for route in routes:
        first = f"{_match(route)} {SYN}" if route.protocol == "tcp" else _match(route)
        if route.options.allow:
            allowed = [one for one in route.options.allow if ":" not in one]
            yield f"{first} {f'ip saddr != {format_set(allowed)} ' if allowed else ''}goto refuse"
        verdict = "drop" if route.service in view.awaited else "goto refuse"
        yield f"{first} {'goto admit' if _list_replicas(view, route) else verdict}"


def _mark_arrivals(view: View) -> Iterator[str]:
    marks = {derive_mac(peer): derive_mark(view.settings, peer) for peer in view.peers.values()}
    if marks:
        by_machine = format_set(f"{mac} : {mark:#x}" for mac, mark in marks.items())
        # One client may use the same port towards two machines. With a zone for each, the kernel keeps them apart.
        zones = format_set(f"{mac} : {mark - MARK + 1}" for mac, mark in marks.items())
        yield (
            f'iifname "{PORTS_LINK}" ip saddr != {view.settings.container_range}'
            f" meta mark set ether saddr map {by_machine} ct original zone set ether saddr map {zones}"
        )


def build_table(view: View, routes: Sequence[Route], published: Mapping[str, Sequence[MachinePort]], mtu: int) -> Table:
    """Return the rules for the forwarded routes that this machine serves, and for what other machines forward to it.

    :param published: the ports that the engine has published, by the addresses of their containers
    :param mtu: of the narrowest tunnel
    """
    settings, link = view.settings, f'"{PORTS_LINK}"'
    routes = list(filter(_is_for_others, routes))
    unguarded = [route for route in routes if not route.options.allow]
    firewalled = _match_firewalled(view, published)
    # a connection gets only one translation, so one that changes nothing keeps the engine's away
    held = [f"iifname != {INSIDE} {match} fib daddr type local dnat ip to ip daddr" for match in firewalled]
    copy = [f"dup to {settings.placeholder}"] if routes or firewalled else []
    clamp = f"tcp flags & (syn | rst) == syn tcp option maxseg size set {mtu - _VXLAN - _HEADERS}"
    chains = {
        "refuse": ["meta l4proto tcp reject with tcp reset", "reject"],
        "admit": [f"ip saddr {{ {settings.container_range}, {settings.service_range} }} drop", *copy, "drop"],
        # the copy has "do not fragment" set, whatever its size
        "arriving": [*_mark_arrivals(view), f'iifname "{ADMIT_IN}" meta l4proto udp ip frag-off set 0'],
        "admitted": [*held, f'iifname != "{ADMIT_IN}" accept', *_translate(view, routes)],
        "marking": [
            f"iifname {link} ct state new ct mark set meta mark",
            f'iifname "{BRIDGE}" {_IS_ANSWER} meta mark set ct mark'
            # The client is this machine itself. No mark keeps a packet for its own address from staying here.
            f" fib daddr type local ip daddr set {settings.placeholder}",
        ],
        "input": list(_judge(view, routes, firewalled)),
        "output": [
            "ip saddr 127.0.0.0/8 accept",
            "ip daddr 127.0.0.0/8 accept",
            "fib daddr type != local accept",
            *_translate(view, unguarded),
        ],
        "forward": [
            f"{_IS_ANSWER} oifname != {link} drop",  # nothing leaves in clear while the link is being repaired
            f"iifname {link} {clamp}",
            f"oifname {link} {clamp}",
        ],
        "answering": [f"oifname {link} ip daddr {settings.placeholder} ip daddr set ct original ip saddr"],
    }
    return Table("ip", chains, {}, _HOOKS)
