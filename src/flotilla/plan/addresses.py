# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Where an application's services are published, and which connections would show that they answer there. Pure.

Each machine is tried from another one, at the address that ``fleetctl list-machines`` shows: behind 1:1 NAT its outer
one. A floating address is tried from two machines, a loopback address by each machine on itself, and a single machine
at 127.0.0.1. A port of a service's own machine is tried where the service runs, and not at all if docker chooses it.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from ipaddress import ip_address, ip_network
from typing import NamedTuple

from ..common.lazy_dataclass import dataclass
from ..common.network import ApplicationNetwork, Route, has_metadata
from ..messages.connections import Attempt
from ..messages.releases import ClusterMachine, Release, StoredUnit
from ..messages.route_syntax import is_network
from ..spec.deployment import Deployment
from ..spec.proxy import HTTP, HTTPS

#: Seconds for which the network and the addresses are tried again, as a cold start may fail requests.
ADDRESS_SECONDS = 10.0
#: At so many machines an address is tried; at fewer if all addresses together would take more attempts than the second.
SAMPLE, ATTEMPTS = 5, 200


class Probe(NamedTuple):
    """A connection from one machine to an IP address. ``target`` is the machine that has it; None if any may."""

    source: ClusterMachine
    address: str
    target: ClusterMachine | None = None

    @property
    def is_local(self) -> bool:
        """Whether it stays on one machine, and so passes no firewall."""
        return self.source == self.target


@dataclass(frozen=True)
class Address:
    """A route to a service.

    :ivar floating: the floating address at which it is served, or ""
    :ivar machines: those that serve it, in the order in which they are tried
    :ivar balancers: the networks that have to send a header of the PROXY protocol to its port
    """

    route: Route
    floating: str
    machines: tuple[ClusterMachine, ...]
    balancers: tuple[str, ...]

    @property
    def service(self) -> str:
        return self.route.service or self.route.announced

    @property
    def bound(self) -> str:
        """The only IP address at which machines listen for it; "" for all."""
        return self.route.address if self.route.is_bound else ""

    @property
    def is_loopback(self) -> bool:
        return bool(self.bound) and ip_address(self.bound).is_loopback

    @property
    def scheme(self) -> str:
        """What a client speaks: http, https, tcp or udp."""
        return "https" if self.route.tls else self.route.mode

    @property
    def host(self) -> str:
        """The name or IP address that a client is given."""
        listening = (one for one in self.machines if self.route.listens_at(one.address))
        first = min(listening, key=lambda one: one.name, default=None)
        return self.route.host or self.bound or self.floating or (first.address if first else "MACHINE")

    @property
    def url(self) -> str:
        """What a client is given, such as ``https://shop.example/api`` or ``192.0.2.1:5000-5009/udp``."""
        route, host = self.route, self.host
        place = f"{_bracket(host)}:{route.ports_text}"
        if route.mode != "http":
            return place + "/udp" * (route.mode == "udp")
        is_usual = route.host and route.port == (HTTPS if route.tls else HTTP)
        return f"{self.scheme}://{host if is_usual else place}{route.path}"

    def find_obstacle(self, probe: Probe) -> str:
        """Return why a connection from there would show nothing, or "". A guard of HTTP answers; others only refuse."""
        if not self.route.listens_at(probe.address):
            return f"it listens only at {self.route.address}, and the machines know no such address of one another"
        source = ip_address(probe.address if probe.is_local else probe.source.address)
        if self.route.mode != "http" and not self.route.options.allows(source):
            return "allow does not admit the machines"
        return "accept_proxy takes the machines for load balancers" * any(
            source in ip_network(one) for one in self.balancers
        )

    def build_attempt(self, probe: Probe) -> Attempt:
        """Return what the machine at the beginning of a probe has to do. Of a range it tries the first port."""
        route = self.route
        if route.mode == "http":
            host = route.host.replace("*", "flotilla") or _bracket(probe.address)
            return Attempt(probe.source.id, probe.address, route.port, self.scheme, host, route.path)
        is_relayed = not route.is_forwarded or probe.is_local or ":" in probe.address
        return Attempt(probe.source.id, probe.address, route.port, route.mode, is_relayed=is_relayed)


def _bracket(host: str) -> str:
    return f"[{host}]" if ":" in host else host


def _has_address(machine: ClusterMachine) -> bool:
    try:
        return bool(ip_address(machine.address))
    except ValueError:
        return False


def order_machines(machines: Sequence[ClusterMachine], turn: int) -> list[ClusterMachine]:
    """Return the machines to try, those of this turn first. One that is drained or has a fault counts only alone."""
    known = sorted(filter(_has_address, machines), key=lambda one: one.name)
    usable = [one for one in known if not (one.draining or one.faults)] or known
    first = turn * SAMPLE % len(usable) if len(usable) > SAMPLE else 0
    return usable[first:] + usable[:first]


def _choose_floating(route: Route, by_proxy: Mapping[str, str]) -> str:
    """Return the floating address of a route's proxy. One that all machines serve is at any of its application's."""
    found = by_proxy.get(route.proxy) or ("" if route.metadata else min(filter(None, by_proxy.values()), default=""))
    return found if route.listens_at(found) else ""


def list_machine_ports(network: ApplicationNetwork) -> list[Route]:
    """Return the ports that only a service's own machines have, as routes, if their numbers are fixed."""
    return [
        Route(
            "",
            port.port,
            name,
            name,
            port.target,
            port.address,
            mode=port.protocol,
            count=port.count,
            is_forwarded=True,
        )
        for name, ports in ((service.name, service.firewalled) for service in network.services)
        for port in ports
        if port.port and port.protocol in ("tcp", "udp") and (not port.address or is_network(port.address))
    ]


def _list_hosting(
    service: str, machines: Sequence[ClusterMachine], units: Sequence[StoredUnit]
) -> tuple[ClusterMachine, ...]:
    ids = {replica.machine for unit in units if unit.service == service for replica in unit.replicas}
    return tuple(machine for machine in machines if machine.id in ids)


class Entrances(NamedTuple):
    """All that the addresses of a release depend on, beside the cluster. It is small enough to keep."""

    network: ApplicationNetwork
    floating: Mapping[str, str]
    jobs: frozenset[str]

    @classmethod
    def of(cls, release: Release) -> Entrances:
        deployment = Deployment.from_json(release.description) or Deployment("")
        floating = {one.name: one.floating.address for one in deployment.proxies if one.floating}
        return cls(release.network, floating, frozenset(one.name for one in deployment.services if one.ends))

    def list_addresses(self, machines: Sequence[ClusterMachine], units: Sequence[StoredUnit]) -> list[Address]:
        of_machines = [
            Address(route, "", _list_hosting(route.service, machines, units), ())
            for route in list_machine_ports(self.network)
            if route.service not in self.jobs
        ]
        balancers: dict[tuple[str, int], tuple[str, ...]] = {}
        for route in self.network.routes:
            port = route.protocol, route.port
            balancers[port] = (*balancers.get(port, ()), *route.options.accept_proxy)
        return [
            Address(route, _choose_floating(route, self.floating), serving, balancers[route.protocol, route.port])
            for route in self.network.routes
            if route.announced and not route.redirect
            for serving in [tuple(one for one in machines if has_metadata(one.metadata, route.metadata))]
        ] + of_machines


def list_addresses(
    release: Release, machines: Sequence[ClusterMachine], units: Sequence[StoredUnit] = ()
) -> list[Address]:
    """Return the routes of a release that lead to services, and then the ports of services' own machines.

    :param units: the application's, which tell what machines these are
    """
    return Entrances.of(release).list_addresses(machines, units)


def _list_probes(address: Address, machines: Sequence[ClusterMachine], count: int) -> Iterator[Probe]:
    # Two machines make all connections. Those that serve the route are most likely in the floating address's network.
    sources = [*address.machines[:2], *(one for one in machines[:4] if one not in address.machines[:2])][:2]
    if address.bound and not address.is_loopback:
        owner = next((one for one in address.machines if one.address == address.bound), None)
        yield from (Probe(one, address.bound, owner) for one in sources if one != owner or len(sources) == 1)
        return
    for target in address.machines[:count]:
        if source := next((one for one in sources if one != target and not address.is_loopback), None):
            yield Probe(source, target.address, target)
        else:  # behind NAT a machine may not reach its own outer address
            yield Probe(target, address.bound or "127.0.0.1", target)
    if address.floating and not address.bound:  # from both, as one of them may hold it
        yield from (Probe(one, address.floating) for one in sources)


def plan_probes(addresses: Sequence[Address], machines: Sequence[ClusterMachine]) -> list[list[Probe]]:
    """Return the probes of each address: to a sample of its machines, each from another machine if there is one."""
    count = max(1, min(SAMPLE, ATTEMPTS // max(1, len(addresses))))
    return [list(_list_probes(one, machines, count)) for one in addresses]
