# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What a deployment asks of the cluster's network: its services' names, and who may reach whom. Pure."""

from __future__ import annotations

import re
import zlib
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace
from ipaddress import ip_address

from ..common.network import SERVICE_NUMBERS, ApplicationNetwork, NetworkService, title
from ..messages.releases import ClusterState
from ..spec.deployment import Deployment
from ..spec.replica import classify_network
from ..spec.service import Service
from . import openings
from .render import proxy

_USE = re.compile(r"(?:(?P<name>[A-Za-z0-9][\w.-]{0,252})=)?(?P<service>[a-z0-9][a-z0-9_.-]{0,47})", re.ASCII)
_NAME = re.compile(r"\w[\w.-]{0,252}", re.ASCII)


def uses_of(service: Service) -> dict[str, str]:
    """Map the name of each valid entry of a service's ``uses`` to the service that it stands for."""
    return {
        match["name"] or match["service"]: match["service"] for text in service.uses if (match := _USE.fullmatch(text))
    }


def mode_of(service: Service) -> str:
    """Return "bridge" if its containers get an address of their own, "host" in the machine's network, else "none"."""
    return classify_network(service.config, "network" in service.namespaces)


def networks_of(service: Service, application: str) -> dict[str, tuple[str, ...]]:
    """Map each network that a valid service is in to its further names there."""
    if mode_of(service) != "bridge":
        return {}
    given = service.networks or {f"{application}_default": ()}
    return {name: tuple(map(str, names)) if isinstance(names, (list, tuple)) else () for name, names in given.items()}


def _name_errors(service: Service) -> Iterator[str]:
    for text in service.uses:
        if not _USE.fullmatch(text):
            yield f'uses holds "{text}": give SERVICE or NAME=SERVICE'
    for network, names in service.networks.items():
        if not isinstance(names, (list, tuple, type(None))):
            yield f"networks.{network} is not a list: give the service's further names there, or []"
            continue
        for name in (network, *(names or ())):
            if not _NAME.fullmatch(str(name)):
                yield f'networks holds "{name}": use letters, digits, ".", "_" and "-" for networks and names'


def _service_errors(service: Service) -> Iterator[str]:
    yield from _name_errors(service)
    for server in service.config.dns:
        try:
            ip_address(server)
        except ValueError:
            yield f'its DNS server is "{server}": give an IP address'
    has_needs = service.announce or service.networks or service.uses or service.internal
    if mode_of(service) == "none" and has_needs and "network" not in service.namespaces:
        yield (
            "--network in arguments takes it out of the cluster's network: remove that, or announce, networks and uses"
        )
    if service.etcd and mode_of(service) != "bridge":
        yield "etcd knows a container by its own address in the cluster's network: remove etcd, or its network mode"
    if service.cloud_metadata and mode_of(service) != "bridge":
        yield "cloud_metadata is for a container with its own address in the cluster's network: remove the key"
    if service.cloud_metadata and service.internal:
        yield "it is internal, and so reaches nothing but other services: remove cloud_metadata, or internal"
    if mode_of(service) == "host" and (service.networks or service.internal):
        yield "it is in the network of its machine, which has no names and no isolation: remove networks and internal"


def errors(services: Sequence[Service]) -> list[str]:
    """Return the errors in what services say of the network, a sentence each."""
    return [f"service {service.name}: {error}" for service in services for error in _service_errors(service)]


def _described(service: Service, application: str, state: ClusterState) -> NetworkService:
    servers, search, options = service.config.dns, service.config.dns_search, service.config.dns_opt
    lines = [f"{word} {' '.join(values)}" for word, values in (("search", search), ("options", options)) if values]
    sees_one_machine = service.config.reads_socket and not (service.is_global or service.ends)
    is_one, is_dnsrr = not service.is_global and (service.replicas or 1) == 1, service.endpoint_mode == "dnsrr"
    return NetworkService(
        service.name,
        0,
        networks_of(service, application),
        uses_of(service),
        service.internal,
        mode_of(service) == "host",
        tuple(service.announce),
        # the resolver is not in the container, and would ask another program at 127.0.0.1
        tuple(server for server in servers if not ip_address(server).is_loopback),
        tuple(lines),
        service.unit("1") if sees_one_machine else "",
        service.etcd,
        service.cloud_metadata,
        is_single=is_one and not is_dnsrr and mode_of(service) == "bridge",
        dnsrr=is_dnsrr,
        drain_timeout=service.drain_timeout,
        firewalled=openings.list_firewalled_ports(service, state),
    )


def numbered(network: ApplicationNetwork, state: ClusterState) -> ApplicationNetwork:
    """Return the network with a number for each service: the one that it has, else one that no service has."""
    stored = state.own_network
    taken = {service.number for other in state.networks.values() for service in other.services}
    services = []
    for service in network.services:
        # by a hash, so that a new service hardly gets the address of one that has just gone
        start = zlib.crc32(service.name.encode())
        candidates = (SERVICE_NUMBERS[(start + step) % len(SERVICE_NUMBERS)] for step in range(len(SERVICE_NUMBERS)))
        number = had.number if (had := stored.service(service.name)) else next(n for n in candidates if n not in taken)
        taken.add(number)
        services.append(replace(service, number=number))
    return replace(network, services=tuple(services))


def network_of(deployment: Deployment, state: ClusterState) -> ApplicationNetwork:
    """Return the names and routes of a valid deployment."""
    services = tuple(_described(service, deployment.name, state) for service in deployment.services)
    routes = tuple(route for one in deployment.proxies for route in proxy.routes(one, deployment.services))
    return numbered(ApplicationNetwork(services, routes), state)


def missing_network(state: ClusterState) -> list[str]:
    """Return the error for machines that are not in the network, if there are any."""
    names = [machine.name for machine in state.machines if not machine.subnet]
    if names and len(names) == len(state.machines):
        return ["the cluster has no network, which deployments need: run site.yml without network_enabled: false"]
    hint = "run site.yml for all machines, or see 'journalctl -u flotilla-supervisor' there"
    return [f"{', '.join(names)} has not joined the cluster's network: {hint}"] if names else []


def _announced_by_others(state: ClusterState) -> set[str]:
    return {
        title(service.name, service.announce, port)
        for network in state.other_networks.values()
        for service in network.services
        for port in service.announce
    }


def unreachable_uses(deployment: Deployment, state: ClusterState) -> tuple[list[str], list[str]]:
    """Return errors and warnings about entries of ``uses`` whose name would not resolve."""
    known = {one.name for network in state.other_networks.values() for one in network.services}
    known.update(service.name for service in deployment.services)
    outside = {*state.announced, *_announced_by_others(state)}
    refused, warnings = [], []
    for service in deployment.services:
        for used in sorted({*uses_of(service).values()} - known):
            if used in outside:
                hint = "deploy it as a service"
                refused.append(f"service {service.name} uses {used}, which is not in the cluster's network: {hint}")
            else:
                warnings.append(
                    f"service {service.name} uses {used}, which no application has: deploy it, or correct it"
                )
    return refused, warnings


def unresolved_backends(deployment: Deployment, state: ClusterState) -> tuple[list[str], list[str]]:
    """Return errors and warnings about services that proxies listen for, and that nothing announces."""
    here = {one.name: [title(one.name, one.announce, port) for port in one.announce] for one in deployment.services}
    before: Iterable[NetworkService] = state.own_network.services
    going = {title(one.name, one.announce, port) for one in before for port in one.announce}
    known = ({*state.announced} - going).union(_announced_by_others(state), *here.values())
    asked = {
        (one.name, entry.service)
        for one in deployment.proxies
        for entry in one.listen
        if entry.service and not entry.target
    }
    refused, warnings = [], []
    for name_of_proxy, name in sorted(pair for pair in asked if pair[1] not in known):
        titles = here.get(name, here.get(re.sub(r"\.[0-9]+$", "", name)))
        who = f'proxy {name_of_proxy}: listen holds service "{name}"'
        if titles:
            refused.append(f"{who}, which is not announced: give {' or '.join(titles)}")
        elif titles is not None:
            refused.append(f"{who}, which announces no port: give it announce, or expose in a compose file")
        else:  # another deployment may bring it later
            hint = f"deploy it, or give one of {', '.join(here)}" if here else "deploy it, or correct the name"
            warnings.append(
                f'proxy {name_of_proxy} answers with an error for service "{name}", which no unit announces: {hint}'
            )
    return refused, warnings


def socket_readers(networks: Iterable[str], state: ClusterState) -> list[tuple[str, str]]:
    """Return application and unit of other applications' services in these networks that read the engine's socket."""
    wanted = set(networks)
    return [
        (application, service.socket_unit)
        for application, network in sorted(state.other_networks.items())
        for service in network.services
        if service.socket_unit and wanted.intersection(service.networks)
    ]


def with_affinities(deployment: Deployment, state: ClusterState) -> list[Service]:
    """Return the services so that those with one replica prefer one machine.

    That is the machine of another application's proxy, such as traefik, if it has to find them by the engine's socket.
    """
    readers = socket_readers((name for one in deployment.services for name in one.networks), state)
    word = readers[0][0] if readers else deployment.name
    return [replace(service, affinity=word) for service in deployment.services]


def out_of_sight(deployment: Deployment, state: ClusterState) -> list[str]:
    """Return warnings about services that a reader of the engine's socket does not see, as they are elsewhere."""
    machines = {unit.name: {replica.machine for replica in unit.replicas} for unit in state.units}
    own = [one.socket_unit for one in network_of(deployment, state).services if one.socket_unit]
    warnings = []
    for service in deployment.services:
        recorded = {one.machine for one in state.volumes if one.name in service.data}
        here = machines.get(service.unit("1")) or recorded
        for unit in [*own, *(unit for _application, unit in socket_readers(service.networks, state))]:
            if service.sticks and here and machines.get(unit) and here != machines[unit]:
                warnings.append(
                    f"service {service.name} stays with its data on {state.machine_name(min(here))}, where {unit} does"
                    " not find it by the engine's socket: give that service its name as the address"
                )
    return warnings


def limits(deployment: Deployment, state: ClusterState) -> Iterator[str]:
    """Yield warnings about what a service does on one docker host, and cannot do here."""
    machines = {unit.name: {replica.machine for replica in unit.replicas} for unit in state.units}
    for service in deployment.services:
        for server in (one for one in service.config.dns if ip_address(one).is_loopback):
            yield f"service {service.name}: its DNS server {server} is not asked: give one outside of its container"
        if not service.config.reads_socket or service.ends:
            continue
        names = {one.name for network in state.other_networks.values() for one in _members(network, service)}
        here = machines.get(service.unit("1"))
        away = {
            unit.service
            for unit in state.other_units
            if unit.service in names and machines[unit.name] - (here or set())
        }
        if service.is_global and service.ports and any(not one.is_global for one in deployment.services):
            yield (
                f"service {service.name} finds by the engine's socket only the containers of each machine: if it is a"
                " proxy, run one replica of it"
            )
        elif away and not service.is_global:
            yield (
                f"service {service.name} finds by the engine's socket only the containers of its machine: deploy the"
                f" applications of {', '.join(sorted(away))} again, which moves them there"
            )


def _members(network: ApplicationNetwork, service: Service) -> list[NetworkService]:
    """Return the services of an application that are in one of this service's networks."""
    return [one for one in network.services if one.networks.keys() & service.networks.keys()]
