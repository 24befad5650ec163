# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The cluster's network: what applications ask of it, and what machines record and report (with :mod:`.codec`).

Each machine has a subnet for its containers, and a tunnel to every other machine. Each service has one address that
never changes, which the kernel of a client's machine translates to that of a replica. ``docs/network.md`` has more.
"""

from __future__ import annotations

import hashlib
from collections.abc import Iterable, Mapping
from dataclasses import field
from functools import cached_property
from ipaddress import IPv4Address, IPv4Network, IPv6Address, ip_network

from . import codec
from .lazy_dataclass import dataclass

#: The interface between machines, the bridge of a machine's containers, and what the engine calls that bridge.
MESH, BRIDGE, ENGINE_NETWORK = "flotilla-mesh", "flotilla0", "flotilla"
#: Carries connections to published ports between machines, inside the tunnels, which admit no client's address.
PORTS_LINK = "flotilla-ports"
#: The two ends of the link by which the first packet of such a connection, once the host's firewall has let it in,
#: comes back to be forwarded.
ADMIT_OUT, ADMIT_IN = "flotilla-admit0", "flotilla-admit1"
INTERFACES = (MESH, BRIDGE, PORTS_LINK, ADMIT_OUT, ADMIT_IN)
#: The option of that network by which docker 28 and newer let other machines reach its containers.
GATEWAY_MODE = "com.docker.network.bridge.gateway_mode_ipv4"
SETTINGS_FILE = "/etc/flotilla/network.json"
#: Holds the machine's private key. AppArmor's profile of ``wg`` (Ubuntu since 25.04) allows only /etc/wireguard.
KEY_DIRECTORY = "/etc/wireguard/flotilla"
CONTROL_SOCKET = "/run/flotilla-supervisor.sock"
#: Holds ``APPLICATION-tls/HOST.pem`` for each certificate that the machine's proxy serves.
CERTIFICATES = "/run/flotilla-network/certificates"
#: Holds 1 while the machine must not have a floating address, else 0. keepalived makes it, and watches it.
PROXY_DOWN = "/run/flotilla-network/proxy-down"
#: Queries to port 53 of the resolver arrive here, so that port 53 stays free for the machine and its containers.
RESOLVER_PORT = 61953
#: The UDP port of ``PORTS_LINK``, at the machines' addresses in the network.
PORTS_LINK_PORT = 61954
#: Services see this in place of a client whose address cannot be kept, as that of an IPv6 client. It is of the retired
#: range for 6to4 relays (RFC 7526), which nobody has and no program takes for private.
RELAY_ADDRESS = "192.88.99.6"
#: Connections to port 2379 of the resolver's address arrive here, at the gateway to the applications' keys in etcd.
ETCD_GATEWAY_PORT = 61979
#: Where clouds tell a machine its user-data and credentials: most at link-local addresses; Alibaba, Azure and Oracle's
#: first cloud at the others.
CLOUD_METADATA = ("169.254.0.0/16", "100.100.100.200", "168.63.129.16", "192.0.0.192")
ETCD_NAME = "etcd.flotilla.internal"
ETCD_ENDPOINT = f"http://{ETCD_NAME}:2379"
#: Each application has its keys below this, its name and a slash.
APPLICATION_KEYS = "/flotilla/applications/"
#: The numbers that services can have. A service's address is the beginning of the services' range plus its number.
SERVICE_NUMBERS = range(256, 65535)
#: Seconds for which a replica is awaited at most, from when it gets no new connections.
AWAIT_SECONDS = 120
#: Seconds for which a replica that is to stop may finish its requests, unless its service has ``drain_timeout``.
DRAIN_SECONDS = 30
_ACCESS_LOG = "flotilla-proxy@"

JOINING, STARTING, READY, UNHEALTHY, STOPPING = "joining", "starting", "ready", "unhealthy", "stopping"


@dataclass(frozen=True)
class NetworkSettings:
    """The content of ``SETTINGS_FILE``, which role network writes.

    :ivar subnet_size: prefix length of each machine's part of ``container_range``
    :ivar address: at which other machines reach this one's UDP ``port``
    :ivar private_ports: TCP ports of the cluster's hosts that containers must not reach
    """

    container_range: str
    service_range: str
    subnet_size: int
    address: str
    port: int
    encryption: bool = True
    private_ports: tuple[int, ...] = ()

    def service_address(self, number: int) -> str:
        return str(IPv4Network(self.service_range)[number])

    @property
    def resolver(self) -> str:
        """The address at which containers ask for names, the same on all machines."""
        return self.service_address(1)

    @property
    def placeholder(self) -> str:
        """An address that nothing has, for packets that only need a route."""
        return self.service_address(2)


@dataclass(frozen=True)
class Peer:
    """A machine of the network, as it has recorded itself. ``public_key`` is "" without encryption."""

    name: str
    subnet: str
    address: str
    port: int
    public_key: str = ""

    @cached_property
    def gateway(self) -> str:
        """The machine's own address in the network."""
        return str(IPv4Network(self.subnet)[1])


@dataclass(frozen=True)
class Endpoint:
    """A container in the network.

    :ivar address: its own, or its machine's ``gateway`` if it has ``network_mode: host``
    :ivar unit: "" for a container of ``flotilla run``, which gets no connections for its service
    :ivar names: of this container alone: the one in the engine, and its host name
    :ivar state: joining (it does not run yet), starting, ready, unhealthy or stopping
    :ivar draining: while it is stopping after it was healthy, the word by which machines report on it
    :ivar ports: at which it listened when it came up
    """

    address: str
    service: str
    unit: str = ""
    names: tuple[str, ...] = ()
    state: str = JOINING
    draining: str = ""
    ports: tuple[int, ...] = ()


@dataclass(frozen=True)
class AwaitedReplica:
    """A replica that was healthy when it was stopped for an update, a restart or a move, and is not up again yet.

    :ivar run: tells this stop from others of the unit
    :ivar ports: the TCP ports that have to be open again, if other containers share its network
    """

    service: str
    unit: str
    run: str
    is_global: bool = False
    ports: tuple[int, ...] = ()


@dataclass(frozen=True)
class Endpoints:
    """All of one machine, with the kernel's id of the boot in which they run.

    :ivar awaited: the replicas that it has stopped, and that are to come back there or elsewhere
    """

    endpoints: tuple[Endpoint, ...] = ()
    boot_id: str = ""
    awaited: tuple[AwaitedReplica, ...] = ()


@dataclass(frozen=True)
class DrainReport:
    """The draining containers to which a machine sends no new connections, by whether its proxy has requests there."""

    busy: tuple[str, ...] = ()
    idle: tuple[str, ...] = ()


@dataclass(frozen=True)
class MachinePort:
    """Ports of a container that the engine publishes on its own machine.

    :ivar port: the machine's first one; 0 if the engine chooses it
    :ivar address: to listen at; "" for all
    :ivar count: how many consecutive ports there are, from ``port`` and ``target`` on
    """

    protocol: str
    target: int
    port: int = 0
    address: str = ""
    count: int = 1

    @property
    def targets(self) -> range:
        return range(self.target, self.target + self.count)


@dataclass(frozen=True)
class NetworkService:
    """What the network knows of a service.

    :ivar number: one of ``SERVICE_NUMBERS``, which no other service of the cluster has
    :ivar networks: for each network that it is in, its names there beside ``name``
    :ivar uses: further names that it resolves, each with the service that it may then connect to
    :ivar internal: whether its containers reach nothing outside of these
    :ivar announce: ports that are announced, for ``fleetctl follow`` and other applications' proxies
    :ivar dns: the servers that are asked for all other names; empty for those of the machine
    :ivar resolver_lines: further lines of its ``/etc/resolv.conf``, ``search`` and ``options``
    :ivar socket_unit: its unit, if it reads the engine's socket and so sees the containers of one machine only
    :ivar etcd: whether it reaches its application's keys in etcd
    :ivar cloud_metadata: whether it reaches the metadata service of its machine's cloud
    :ivar is_single: whether it has one replica, which calls others from the service's address
    :ivar dnsrr: whether its names resolve to the addresses of its replicas, in place of the service's
    :ivar drain_timeout: seconds for which a replica that is to stop may finish its requests
    :ivar firewalled: those of its machines' ports for which their firewalls decide; the engine opens any other to all
    :ivar old_port: during a release that changes the first port of ``announce``, the one before; else 0
    """

    name: str
    number: int
    networks: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    uses: Mapping[str, str] = field(default_factory=dict)
    internal: bool = False
    host_network: bool = False
    announce: tuple[int, ...] = ()
    dns: tuple[str, ...] = ()
    resolver_lines: tuple[str, ...] = ()
    socket_unit: str = ""
    etcd: bool = False
    cloud_metadata: bool = False
    is_single: bool = False
    dnsrr: bool = False
    drain_timeout: int = DRAIN_SECONDS
    firewalled: tuple[MachinePort, ...] = ()
    old_port: int = 0


@dataclass(frozen=True)
class RouteOptions:
    """What the proxy does with the requests of a route beside passing them on, by the keys of ``listen``."""

    strip_path: bool = False
    timeout: int = 0
    grpc: bool = False
    allow: tuple[str, ...] = ()
    basic_auth: Mapping[str, str] = field(default_factory=dict, hash=False)
    maintenance: str = ""
    access_log: bool = False
    sticky: bool = False
    rate_limit: str = ""
    backend_tls: bool = False
    send_proxy: bool = False
    accept_proxy: tuple[str, ...] = ()

    @property
    def guards(self) -> bool:
        """Whether it turns some clients away."""
        return bool(self.allow or self.basic_auth)

    @property
    def admits_everybody(self) -> bool:
        """Whether its only guard names all addresses, which is how a user says that a route is meant to be open."""
        return not self.basic_auth and {"0.0.0.0/0", "::/0"} <= set(self.allow)

    def allows(self, client: IPv4Address | IPv6Address) -> bool:
        """Return whether ``allow`` lets a client's address in. Without ``allow``, every address gets in."""
        return not self.allow or any(client in ip_network(one) for one in self.allow)


NO_OPTIONS = RouteOptions()
#: What stands for all addresses of a machine, for those of IPv4, and for those of IPv6.
ALL_ADDRESSES = ("", "0.0.0.0", "::")


@dataclass(frozen=True)
class Route:
    """What the machines do with a port or a range of ports, or with one host name and path at a port.

    :ivar proxy: the name of the application's entry in ``service_proxies`` that it comes from
    :ivar announced: the name under which its replicas are announced; "" if it only redirects
    :ivar service: the service behind that name if it is the application's own, with the containers' port ``target``
    :ivar address: to listen at; "" for all
    :ivar host: "" for all requests that no other route of the port takes; ``*.`` stands for one label
    :ivar path: with which requests begin, without a slash at its end; "" for all
    :ivar redirect: the beginning of the URL to which requests are sent instead; a wildcard is the request's host
    :ivar challenges: the announced name of what answers a certificate authority for this host
    :ivar metadata: ``KEY=VALUE`` of the machines that serve it; empty for all
    :ivar mode: http, tcp or udp
    :ivar count: how many consecutive ports it has, from ``port`` and ``target`` on
    :ivar is_forwarded: whether the kernel forwards it, with the client's address; the proxy serves all other routes
    :ivar shared_with: the other applications that may have routes for ``host``
    :ivar other_target: during a release that changes the containers' port, that of the other version; else 0
    """

    proxy: str
    port: int
    announced: str = ""
    service: str = ""
    target: int = 0
    address: str = ""
    host: str = ""
    mode: str = "http"
    tls: bool = False
    redirect: str = ""
    challenges: str = ""
    metadata: tuple[str, ...] = ()
    trusted_proxies: tuple[str, ...] = ()
    path: str = ""
    options: RouteOptions = NO_OPTIONS
    count: int = 1
    is_forwarded: bool = False
    shared_with: tuple[str, ...] = ()
    other_target: int = 0

    def choose_target(self, replica: Endpoint) -> int:
        """Return the first port of a replica's own version."""
        is_other = self.other_target in replica.ports and self.target not in replica.ports
        return self.other_target if is_other else self.target

    @property
    def key(self) -> tuple[str, int, str, str, str]:
        """What only one route of a machine can have."""
        return self.address, self.port, self.host, self.path, self.protocol

    @property
    def protocol(self) -> str:
        return "udp" if self.mode == "udp" else "tcp"

    @property
    def ports(self) -> range:
        return range(self.port, self.port + self.count)

    @property
    def ports_text(self) -> str:
        """Its port or range, such as "80" or "30000-30009"."""
        return f"{self.port}-{self.ports[-1]}" if self.count > 1 else str(self.port)

    @property
    def targets(self) -> range:
        return range(self.target, self.target + self.count)

    @property
    def precedence(self) -> tuple[bool, bool, int, bool]:
        """Of the routes that fit a request the lowest one takes it: a name, a wildcard, any host; the longest path.

        A guarded path also fits in other letter case, and so comes behind one that is spelt just so.
        """
        return not self.host, "*" in self.host, -len(self.path), self.options.guards

    @property
    def is_bound(self) -> bool:
        """Whether it listens at one address, and not at all addresses of one or both versions of IP."""
        return self.address not in ALL_ADDRESSES

    def listens_at(self, address: str) -> bool:
        """Return whether an IP address is among its own."""
        return self.address in ("", address, "::" if ":" in address else "0.0.0.0")

    def takes_host(self, host: str) -> bool:
        """Return whether it fits all requests of another route's ``host``."""
        return self.host in list_taking_hosts(host)

    def conflict(self, other: Route) -> str:
        """Return what both routes want and only one can have, such as "port 80"; "" if they can share a machine."""
        first = max(self.port, other.port)
        if first >= min(self.port + self.count, other.port + other.count) or self.protocol != other.protocol:
            return ""
        if not (self.listens_at(other.address) or other.listens_at(self.address)):
            return ""
        if (self.host or self.path) and (self.host, self.path) == (other.host, other.path):
            return f"the path {self.host}{self.path}" if self.path else f"the host name {self.host}"
        shares = self.mode == other.mode == "http" and (self.address, self.tls) == (other.address, other.tls)
        port = f"port {first}{'/udp' * (self.mode == 'udp')}"
        return "" if shares and (self.host, self.path) != (other.host, other.path) else port


def list_taking_hosts(host: str) -> set[str]:
    """Return each ``host`` with which a route fits all requests of this one: itself, its wildcard, and "" for all."""
    return {host, f"*.{host.partition('.')[2]}", ""} if host else {""}


@codec.exact
@dataclass(frozen=True)
class ApplicationNetwork:
    """The services and routes of one application."""

    services: tuple[NetworkService, ...] = ()
    routes: tuple[Route, ...] = ()

    def service(self, name: str) -> NetworkService | None:
        return next((service for service in self.services if service.name == name), None)


#: Of an application without services and routes.
NO_NETWORK = ApplicationNetwork()


@dataclass(frozen=True)
class Link:
    """The way from one machine to another. ``mtu`` is the largest packet that was answered, 0 if none was.

    :ivar reaches_containers: whether one of the other machine's containers answers a ping; None if none was tried
    """

    machine: str
    name: str
    mtu: int = 0
    milliseconds: float = 0.0
    reaches_containers: bool | None = None

    @property
    def problem(self) -> str:
        """What to say, after the name of the first machine, if the link is down."""
        hint = (
            "open the UDP port of the tunnels (network_port) between them, or see 'journalctl -u flotilla-supervisor'"
        )
        return f"does not reach {self.name} through the network: {hint}"


@dataclass(frozen=True)
class NetworkReport:
    """How one machine sees the network, once it has applied all that etcd held when it was asked.

    :ivar errors: what it cannot do, a sentence each
    :ivar route_errors: for each application, why routes of it are not served
    :ivar links: to the other machines that are present
    :ivar reaches_containers: whether one of its own answers a ping, of those that the other machines try
    """

    errors: tuple[str, ...] = ()
    route_errors: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    subnet: str = ""
    service_range: str = ""
    encrypted: bool = False
    links: tuple[Link, ...] = ()
    endpoints: tuple[Endpoint, ...] = ()
    reaches_containers: bool = False

    def problems(self) -> list[str]:
        """Return what is wrong with the machine's part of the network, each as the words that follow its name."""
        if self.errors or not self.subnet:
            return list(self.errors) or ["has not joined the network yet"]
        return [link.problem for link in self.links if not link.mtu]


#: Of a machine that was not asked, or has not answered.
NO_REPORT = NetworkReport()


def title(service: str, ports: Iterable[int], port: int) -> str:
    """Return the name under which a port is announced: ``SERVICE`` for the first one, else ``SERVICE.PORT``."""
    return service if port == next(iter(ports), 0) else f"{service}.{port}"


def derive_lease_tag(application: str) -> int:
    """Return the upper half of the ids of an application's leases in etcd, which says whose they are."""
    return int.from_bytes(hashlib.sha256(f"{APPLICATION_KEYS}{application}/".encode()).digest()[:4], "big") >> 1 or 1


def certificate_file(host: str) -> str:
    """Return the name of the file with a host's certificate and key, among those of its application."""
    return f"{host.replace('*', 'wildcard_')}.pem"


def access_log(application: str) -> str:
    """Return the identifier of an application's access log in the journal, which clients ask for like a unit."""
    return f"{_ACCESS_LOG}{application}.service"


def allowed_values(metadata: Iterable[str]) -> dict[str, set[str]]:
    """Map each key of ``KEY=VALUE`` constraints to its allowed values."""
    values: dict[str, set[str]] = {}
    for text in metadata:
        key, _equals, value = text.partition("=")
        values.setdefault(key, set()).add(value)
    return values


def has_metadata(machine: Mapping[str, str], wanted: Iterable[str]) -> bool:
    """Whether the metadata of a machine meet ``KEY=VALUE`` constraints."""
    return all(machine.get(key) in values for key, values in allowed_values(wanted).items())


def names_for(client: str, applications: Mapping[str, ApplicationNetwork]) -> dict[str, list[NetworkService]]:
    """Map each name that a service resolves, in lower case, to the services behind it.

    Where services of several applications have one name in a shared network, the client's own application wins.
    """
    owner = next((name for name, network in applications.items() if network.service(client)), "")
    asking = applications[owner].service(client) if owner else None
    if asking is None:
        return {}
    own: dict[str, list[NetworkService]] = {}
    others: dict[str, list[NetworkService]] = {}
    used = {}
    for application, network in sorted(applications.items()):
        for service in network.services:
            shared = asking.networks.keys() & service.networks.keys()
            pairs = ((alias, one) for one in shared for alias in (service.name, *service.networks[one]))
            for name in {text.lower() for alias, one in pairs for text in (alias, f"{alias}.{one}")}:
                (own if application == owner else others).setdefault(name, []).append(service)
            used.update({name.lower(): [service] for name, target in asking.uses.items() if target == service.name})
    # no alias takes the name that a service has in the whole cluster
    others = {name: [one for one in some if one.name == name] or some for name, some in others.items()}
    return {**others, **own, **used}
