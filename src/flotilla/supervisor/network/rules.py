# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The nftables rules of the network: the addresses of services, and who may reach whom. Pure.

Each machine judges the connections that its own containers open. What comes through a tunnel has been judged.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence, Set
from typing import NamedTuple

from ...common.network import (
    BRIDGE,
    CLOUD_METADATA,
    ETCD_GATEWAY_PORT,
    INTERFACES,
    MESH,
    PORTS_LINK,
    PORTS_LINK_PORT,
    RELAY_ADDRESS,
    RESOLVER_PORT,
    Endpoint,
    Route,
)
from . import queries
from .checks import is_route
from .leases import derive_mac
from .view import View

#: Tables of their own, as docker rewrites its tables and the host may have a firewall.
TABLE = "flotilla-network"
_BRIDGE, _MESH, _OURS = f'"{BRIDGE}"', f'"{MESH}"', f'{{ "{BRIDGE}", "{MESH}" }}'
_PORTS_LINK, _ALL_OURS = f'"{PORTS_LINK}"', f'{{ "{BRIDGE}", "{MESH}", "{PORTS_LINK}" }}'
#: What arrives by these interfaces is the machine's or the network's own, or has passed a host's firewall.
INSIDE = "{ " + ", ".join(f'"{name}"' for name in ("lo", *INTERFACES)) + " }"
#: The mark of this process's packets that belong to no connection which the kernel is to follow.
UNTRACKED_MARK = 0x47000000
SYN = "tcp flags & (syn | ack | rst) == syn"
_DNS = "meta l4proto { tcp, udp } th dport"
# br_netfilter shows the other chains no frame with a VLAN tag, which a container's kernel takes all the same.
_PLAIN_FRAMES = (
    "ether type != { ip, arp } drop",
    "ip hdrlength != 5 drop",  # options, such as a route of the sender's choice
    "arp htype 1 arp ptype ip arp hlen 6 arp plen 4 return",
    "ether type arp drop",
)
# Containers of all applications share the bridge, so none may send with another one's addresses.
_PORTS = (
    "iif @interfaces jump plain_frames",
    "iif . ether saddr . ip saddr @owners accept",
    "iif . ether saddr . arp saddr ip @owners iif . arp saddr ether . arp saddr ip @owners accept",
    "iif @interfaces drop",
    # from a container that has just started, and is not among the ports yet
    "ether saddr @macs drop",
    "ip saddr @addresses drop",
    "arp saddr ip @addresses drop",
)
_TO_CONTAINER = ("jump plain_frames", "ip saddr != @senders drop", "arp saddr ip != @senders drop")
# To a group, with a tag that names no VLAN. A container's kernel takes no other tagged frame.
_TAGGED_TO_ALL = 'meta oifkind "veth" meta iifkind "veth" @ll,7,1 1 ether type { 8021q, 8021ad } @ll,116,12 0'
_SET_TYPES = {
    "interfaces": "iface_index",
    "owners": "iface_index . ether_addr . ipv4_addr",
    "macs": "ether_addr",
    "addresses": "ipv4_addr",
    "senders": "ipv4_addr",
    "receivers": "ether_addr",
}
# The translations come before the engine's, of which a connection gets only the first.
_HOOKS = {
    "prerouting": "type nat hook prerouting priority -110;",
    "output": "type nat hook output priority -110;",
    "postrouting": "type nat hook postrouting priority 90;",
    "arrived": "type nat hook input priority 90;",
    "untracked": "type filter hook output priority -300;",
    "input": "type filter hook input priority -15;",
    "forward": "type filter hook forward priority -15;",
    "leaving": "type filter hook output priority -15;",
    "ports": "type filter hook prerouting priority -300;",
    "between_ports": "type filter hook forward priority -300;",
}


class BridgePort(NamedTuple):
    """The machine's end of a container's link, by the index of its interface, with the container's addresses."""

    interface: int
    mac: str
    address: str


def format_set(elements: Iterable[object]) -> str:
    """Return an anonymous set of nftables, or a map if each element is "KEY : VALUE"."""
    return f"{{ {', '.join(sorted({str(one) for one in elements}))} }}"


class Table(NamedTuple):
    """Our table of one family: the rules of its chains and the elements of its named sets, by name.

    :ivar hooks: the type, hook and priority of each base chain, by name
    """

    family: str
    chains: Mapping[str, Sequence[str]]
    sets: Mapping[str, Set[str]]
    hooks: Mapping[str, str] = _HOOKS


def _render_reset(table: Table) -> Iterator[str]:
    """Yield commands that leave a table's chains and sets empty. The chains stay, so that no packet is dropped."""
    place = f"{table.family} {TABLE}"
    yield f"table {place} {{"
    yield from (f" set {name} {{ type {_SET_TYPES[name]}; }}" for name in table.sets)
    yield from (f" chain {name} {{ {table.hooks.get(name, '')} }}" for name in table.chains)
    yield f"}}\nflush table {place}"
    yield from (f"flush set {place} {name}" for name in table.sets)


def _render_changes(table: Table, old: Table) -> Iterator[str]:
    place = f"{table.family} {TABLE}"
    for name, elements in table.sets.items():
        had = old.sets.get(name, frozenset())
        changes = {"delete": had - elements, "add": elements - had}
        yield from (f"{verb} element {place} {name} {format_set(some)}" for verb, some in changes.items() if some)
    for name, rules in table.chains.items():
        if rules != old.chains.get(name):
            if name in old.chains:
                yield f"flush chain {place} {name}"
            yield from (f"add rule {place} {name} {rule}" for rule in rules)


def render(tables: Sequence[Table], loaded: Sequence[Table] = ()) -> str:
    """Return the input of ``nft --file`` that gives the kernel these tables in one transaction; "" if it has them.

    :param loaded: what the kernel has, so that only differences are written; without it all is replaced
    """
    lines = [] if loaded else [line for table in tables for line in _render_reset(table)]
    for table, old in zip(tables, loaded or [Table(one.family, {}, {}) for one in tables], strict=True):
        lines += _render_changes(table, old)
    return "".join(f"{line}\n" for line in lines)


def translations(view: View) -> dict[str, list[str]]:
    """Map the address of each service that is used on this machine to the addresses of its replicas."""
    clients = {one.service for one in view.local.values()}
    clients |= {name for name, service in view.services.items() if service.host_network and service.uses}
    return {
        view.address_of(name): sorted({one.address for one in view.targets(name)})
        for name in sorted(view.published.union(*map(view.reachable, clients)))
    }


def format_choice(targets: Sequence[str], chooser: str = "numgen inc mod {}") -> str:
    """Return the expression that gives a connection one of these addresses; ``chooser`` gets their number."""
    choices = ", ".join(f"{number} : {target}" for number, target in enumerate(targets))
    return f"{chooser.format(len(targets))} map {{ {choices} }}"


def list_forwardings(
    route: Route, ports: range, replicas: Iterable[Endpoint], chooser: str = "numgen inc mod {}"
) -> Iterator[str]:
    """Yield the ends of the rules that share connections to these ports among replicas, each at its own ports.

    There is one rule for each version's port. All but the last take only their share of what gets to them.
    """
    versions: dict[int, set[str]] = {}
    for replica in replicas:
        versions.setdefault(route.choose_target(replica), set()).add(replica.address)
    left = sum(map(len, versions.values()))
    for first, addresses in sorted(versions.items()):
        share = f"{chooser.format(left)} < {len(addresses)} " if len(addresses) < left else ""
        pairs = (f"{port} : {first + step}" for step, port in enumerate(ports))
        target = "" if first == ports[0] else f" : {route.protocol} dport map {format_set(pairs)}"
        yield f"{share}dnat ip to {format_choice(sorted(addresses), chooser)}{target}"
        left -= len(addresses)


def _changing_ports(view: View) -> Iterator[str]:
    """Yield the rules by which the relays of published ports reach both versions of a service that changes its port."""
    routes = (route for network in view.applications.values() for route in network.routes)
    for route in (one for one in routes if one.other_target and one.is_forwarded and one.service in view.services):
        replicas = [one for one in view.ready(route.service) if view.is_container(one.address)]
        ports = f"{route.target}-{route.targets[-1]}" if route.count > 1 else route.target
        match = f"ip daddr {view.address_of(route.service)} {route.protocol} dport {ports}"
        if is_route(route):
            yield from (f"{match} {end}" for end in list_forwardings(route, route.targets, replicas))


def _services(view: View) -> Iterator[str]:
    yield from _changing_ports(view)
    for address, found in translations(view).items():
        if targets := [target for target in found if ":" not in target]:
            yield f"ip daddr {address} dnat ip to {format_choice(targets)}"


def _callers(view: View) -> list[str]:
    """Return the rule by which a single replica calls from its service's address.

    The machine of the called container applies it, as a tunnel admits only the addresses of its own machine.
    """
    containers = (one for service in view.callers for one in view.containers(service.name))
    sources = {one.address: source for one in containers if (source := view.source_of(one)) != one.address}
    pairs = format_set(f"{address} : {source}" for address, source in sources.items())
    return [f"snat ip to ip saddr map {pairs}"] if sources else []


def _delays(view: View) -> Iterator[str]:
    """Yield the rules that drop attempts to connect to an awaited service in place of refusing them: TCP repeats them.

    A replica that is starting gets them, as it may need its peers. Its refusals are dropped until it listens.
    """
    if awaited := [view.address_of(name) for name in view.awaited & view.services.keys()]:
        yield f"ip daddr {format_set(awaited)} {SYN} drop"
        is_refusal = "tcp flags rst ct direction reply ct status & assured == 0"
        yield f"ct original ip daddr {format_set(awaited)} {is_refusal} drop"


def _leaving(view: View) -> Iterator[str]:
    settings = view.settings
    yield "jump delays"
    # the relay of published ports, which unlike a name lead to no replica that is starting
    for name in sorted(name for name in view.published if not view.ready(name)):
        verdict = "drop" if name in view.awaited else "goto refuse"
        yield f"ip saddr {RELAY_ADDRESS} ct state new ct original ip daddr {view.address_of(name)} {verdict}"
    yield f'ip daddr {settings.service_range} oif != "lo" ct state new goto refuse'  # a service that has no replica
    yield f'ip daddr {settings.container_range} oifname != {_ALL_OURS} oif != "lo" goto no_tunnel'


def _permissions(view: View) -> Iterator[str]:
    """One rule for all local containers that may reach the same services."""
    sources: dict[tuple[str, ...], list[str]] = {}
    reachable = {name: tuple(sorted(view.reachable(name))) for name in {one.service for one in view.local.values()}}
    for address, endpoint in view.local.items():
        sources.setdefault(reachable[endpoint.service], []).append(address)
    for services, addresses in sorted(sources.items()):
        found = (one.address for service in services for one in view.containers(service))
        if targets := [address for address in found if view.is_container(address) or address in view.gateways]:
            yield f"ip saddr {format_set(addresses)} ip daddr {format_set(targets)} accept"


def _strangers(view: View) -> list[str]:
    return [f"ip saddr != {format_set(view.local)} drop"] if view.local else ["drop"]


def _internal(view: View) -> list[str]:
    """A container whose service is not known reaches nothing."""
    known = view.services
    closed = [address for address, one in view.local.items() if one.service not in known or known[one.service].internal]
    return [f"ip saddr {format_set(closed)} goto refuse"] if closed else []


def _cloud_metadata(view: View) -> list[str]:
    """Return the rule that keeps containers from the cloud's metadata, unless their service has asked for them."""
    asking = {name for name, service in view.services.items() if service.cloud_metadata}
    closed = [address for address, one in view.local.items() if one.service not in asking]
    # by the original address, as a machine may lead it to an agent of its own
    return (
        [f"ip saddr {format_set(closed)} ct original ip daddr {format_set(CLOUD_METADATA)} goto refuse"]
        if closed
        else []
    )


def _hosts(view: View) -> dict[str, list[str]]:
    """The addresses of the cluster's hosts, by nftables' word for their family."""
    addresses = {view.settings.address, *view.etcd_hosts, *(peer.address for peer in view.peers.values())}
    families = {"ip": [one for one in addresses if ":" not in one], "ip6": [one for one in addresses if ":" in one]}
    return {family: some for family, some in families.items() if some}


def _from_container(view: View) -> Iterator[str]:
    settings, hosts = view.settings, _hosts(view)
    yield from _strangers(view)
    yield f"ip daddr {settings.service_range} goto refuse"  # a service that has no replica
    if settings.private_ports and view.gateways:
        yield f"ip daddr {format_set(view.gateways)} tcp dport {format_set(settings.private_ports)} goto refuse"
    yield from _permissions(view)
    yield from _internal(view)
    yield from _cloud_metadata(view)
    # a port that the engine has published, by an address of the machine
    yield f"ct status dnat ct original ip daddr != {settings.service_range} oifname {_BRIDGE} accept"
    yield f"ip daddr {settings.container_range} goto refuse"
    yield f"oifname {_BRIDGE} drop"  # broadcast and multicast, which the containers of all applications would get
    if settings.private_ports and "ip" in hosts:
        yield f"ip daddr {format_set(hosts['ip'])} tcp dport {format_set(settings.private_ports)} goto refuse"


def _firewalled(view: View) -> Iterator[str]:
    """Yield the rules that drop what the engine leads to a container past the host's firewall.

    They hold from before it starts. Only after that are the machine's ports known, and led through the firewall.
    """
    for address in sorted(view.local):
        for port in view.list_firewalled(address):
            ports = f"{port.target}-{port.targets[-1]}" if port.count > 1 else port.target
            yield f"iifname != {INSIDE} ip daddr {address} {port.protocol} dport {ports} drop"


def _guarded_ports(view: View) -> list[str]:
    """Return the rule that keeps strangers from the ports behind guards, of services in this machine's own network."""
    running = {endpoint.service for endpoint in view.endpoints.get(view.machine, ())}
    services = {name for name in running & view.services.keys() if view.services[name].host_network}
    routes = (route for network in view.applications.values() for route in network.routes) if services else ()
    guarded = (view.resolve(route) for route in routes if route.options.guards and not route.options.admits_everybody)
    own = (route for route in guarded if route.service in services and is_route(route))
    ports = {port for route in own for port in (route.target, route.other_target) if port}
    return [f"iifname != {_OURS} tcp dport {format_set(ports)} goto only_machines"] if ports else []


def _forward(view: View) -> Iterator[str]:
    settings = view.settings
    # The tunnel takes smaller packets than the bridge, and ICMP that says so is often lost.
    for side in ("iifname", "oifname"):
        yield f"{side} {_MESH} tcp flags & (syn | rst) == syn tcp option maxseg size set rt mtu"
    yield f"ip daddr {settings.container_range} oifname != {_ALL_OURS} goto no_tunnel"
    if not settings.encryption:  # other machines would take a container's packets for this one's
        yield from (
            f"{kind} daddr {format_set(some)} udp dport {settings.port} drop" for kind, some in _hosts(view).items()
        )
    yield f"iifname != {_ALL_OURS} oifname != {_ALL_OURS} accept"
    yield "meta nfproto != ipv4 drop"  # no rule below judges it
    yield "jump delays"
    yield "ct state established,related accept"
    yield "ct state invalid drop"
    yield "ct original ip daddr 127.0.0.0/8 drop"  # the engine translates it whoever has sent it
    yield f"iifname {_BRIDGE} goto from_container"
    yield f"iifname {{ {_MESH}, {_PORTS_LINK} }} oifname {_BRIDGE} accept"
    yield "ct status & confirmed == 0 jump firewalled"  # a flow that gets no answer stays new, as that of syslog does
    # a published port
    yield f"oifname {{ {_BRIDGE}, {_PORTS_LINK} }} ct status dnat ip saddr != {settings.container_range} accept"
    yield "goto refuse"


def _input(view: View) -> Iterator[str]:
    settings = view.settings
    # what is inside may have any source address, so only machines may send it
    if view.gateways:
        yield f"udp dport {PORTS_LINK_PORT} iifname {_MESH} ip saddr {format_set(view.gateways)} accept"
    yield f"udp dport {PORTS_LINK_PORT} drop"
    yield "jump delays"
    yield 'iif "lo" accept'
    yield f"iifname {_BRIDGE} meta nfproto != ipv4 drop"  # no rule below judges it
    yield f"iifname {_BRIDGE} ip daddr {settings.resolver} udp dport {RESOLVER_PORT} jump queries"
    if not settings.encryption:
        for family, some in _hosts(view).items():
            yield f"{family} saddr {format_set(some)} udp dport {settings.port} accept"
        yield f"udp dport {settings.port} drop"
    yield "ct state established,related accept"
    yield f"iifname != {_OURS} ip daddr {{ {settings.container_range}, {settings.service_range} }} drop"
    yield from _guarded_ports(view)
    yield f"iifname != {_BRIDGE} accept"
    yield from _strangers(view)
    yield f"ip daddr {settings.resolver} {_DNS} {RESOLVER_PORT} accept"
    if users := view.etcd_users:
        yield f"ip saddr {format_set(users)} ip daddr {settings.resolver} tcp dport {ETCD_GATEWAY_PORT} accept"
    if settings.private_ports:
        yield f"tcp dport {format_set(settings.private_ports)} goto refuse"
    yield from _permissions(view)  # for services in this machine's own network
    yield from _internal(view)
    yield from _cloud_metadata(view)
    yield f"ip daddr {settings.service_range} goto refuse"


def _queries(view: View) -> Iterator[str]:
    """Drop what is beyond a container's budget before it fills the resolver's socket, which all containers share."""
    for address in sorted(view.local):
        yield f"ip saddr {address} limit rate over {queries.RATE}/second burst {queries.BURST} packets drop"


def _between_ports(view: View) -> Iterator[str]:
    """Yield the rules that judge frames by their receiver, as a sender that has just started is not among the ports.

    The receiver may not be either. The rules see all bridges of the machine, and not every kernel can tell them which
    one a frame is on, so they know such a frame by its addresses.
    """
    ours = view.settings.container_range
    for match in ("oif @interfaces", "ether daddr @receivers", f"arp saddr ip {ours}", f"arp daddr ip {ours}"):
        yield f"{match} goto to_container"
    yield f"{_TAGGED_TO_ALL} drop"


def _build_bridge_table(view: View, ports: Sequence[BridgePort]) -> Table:
    addresses = {port.address for port in ports}
    sets = {
        "interfaces": {str(port.interface) for port in ports},
        "owners": {f"{port.interface} . {port.mac} . {port.address}" for port in ports},
        "macs": {port.mac for port in ports},
        "addresses": addresses,
        "senders": addresses.union(view.local),
        "receivers": set(map(derive_mac, view.local)),
    }
    chains = {"plain_frames": _PLAIN_FRAMES, "to_container": _TO_CONTAINER, "ports": _PORTS}
    return Table("bridge", {**chains, "between_ports": list(_between_ports(view))}, sets)


def build_tables(view: View, ports: Sequence[BridgePort]) -> list[Table]:
    """Return all rules of a machine."""
    settings = view.settings
    containers, services, resolver = settings.container_range, settings.service_range, settings.resolver
    chains: dict[str, Iterable[str]] = {
        "refuse": ["meta l4proto tcp reject with tcp reset", "reject"],
        # Nothing leaves in clear. Open connections wait, as the tunnel may only be restarting.
        "no_tunnel": ["ct state established drop", "goto refuse"],
        "services": _services(view),
        "callers": _callers(view),
        "delays": _delays(view),
        "queries": _queries(view),
        "firewalled": _firewalled(view),
        "only_machines": [
            *(f"{family} saddr {format_set(addresses)} accept" for family, addresses in _hosts(view).items()),
            "goto refuse",
        ],
        "from_container": _from_container(view),
        "prerouting": [
            f"iifname {_BRIDGE} ip daddr {resolver} {_DNS} 53 dnat ip to {resolver}:{RESOLVER_PORT}",
            f"iifname {_BRIDGE} ip daddr {resolver} tcp dport 2379 dnat ip to {resolver}:{ETCD_GATEWAY_PORT}",
            f"iifname {_BRIDGE} ip daddr {services} jump services",
        ],
        "output": [f"ip daddr {services} jump services"],
        "postrouting": [
            f"oifname {_BRIDGE} jump callers",
            # keeps the address, and with that the engine's masquerade away
            f"ip saddr {containers} ip daddr {containers} snat ip to ip saddr",
            f'ip saddr {containers} oifname != {_OURS} oif != "lo" masquerade',
        ],
        "arrived": [f"ip daddr {containers} jump callers"],  # at a service in this machine's own network
        "untracked": [f"meta mark {UNTRACKED_MARK:#x} notrack"],
        "input": _input(view),
        "forward": _forward(view),
        "leaving": _leaving(view),
    }
    of_packets = Table("inet", {name: list(rules) for name, rules in chains.items()}, {})
    return [of_packets, _build_bridge_table(view, ports)]


def container_ruleset(resolver: str) -> str:
    """Return the rules for a container's own namespace, which lead queries for 127.0.0.11 to the resolver.

    podman has nothing at that address, and docker's resolver knows the host names of other applications' containers.
    """
    chains = {
        "output": [f"ip daddr 127.0.0.11 {_DNS} 53 dnat to {resolver}:53"],
        "postrouting": [f"ip saddr 127.0.0.0/8 ip daddr {resolver} masquerade"],
        # route_localnet, which the first rule needs, would let neighbours reach what listens at 127.0.0.1
        "ports": ['iif != "lo" ip daddr 127.0.0.0/8 drop'],
    }
    return render([Table("ip", chains, {})])
