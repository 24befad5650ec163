# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What one machine knows of the network at one moment, and what follows from it. Pure."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from functools import cached_property

from ...common.network import (
    READY,
    STARTING,
    ApplicationNetwork,
    AwaitedReplica,
    Endpoint,
    MachinePort,
    NetworkService,
    NetworkSettings,
    Peer,
    Route,
    names_for,
    title,
)
from ...store.services import Announcement
from .checks import is_machine_port, is_within


@dataclass(frozen=True)
class View:
    """The records of etcd, with this machine's own endpoints as they are now.

    :ivar machine: the id of this machine
    :ivar peers: by machine id, this machine among them
    :ivar present: ids of the machines that fleet counts as alive
    :ivar cut_off: those of them that say that they reach no other machine
    :ivar silent: ids of machines that do not answer this one, as far as it watches them
    :ivar endpoints: by machine id
    :ivar metadata: of this machine
    :ivar etcd_hosts: addresses of etcd's members, which need not be machines
    :ivar awaited_replicas: of this machine and of those that are present
    :ivar awaited: those of their services that have no healthy replica
    """

    settings: NetworkSettings
    machine: str
    peers: Mapping[str, Peer] = field(default_factory=dict)
    present: frozenset[str] = frozenset()
    applications: Mapping[str, ApplicationNetwork] = field(default_factory=dict)
    endpoints: Mapping[str, tuple[Endpoint, ...]] = field(default_factory=dict)
    announced: tuple[Announcement, ...] = ()
    metadata: Mapping[str, str] = field(default_factory=dict)
    etcd_hosts: tuple[str, ...] = ()
    cut_off: frozenset[str] = frozenset()
    silent: frozenset[str] = frozenset()
    awaited: frozenset[str] = frozenset()
    awaited_replicas: tuple[AwaitedReplica, ...] = ()
    _names: dict[str, dict[str, list[NetworkService]]] = field(default_factory=dict, compare=False, init=False)

    @cached_property
    def services(self) -> dict[str, NetworkService]:
        return {service.name: service for network in self.applications.values() for service in network.services}

    @cached_property
    def announced_by_name(self) -> dict[str, list[Announcement]]:
        by_name: dict[str, list[Announcement]] = {}
        for one in self.announced:
            by_name.setdefault(one.service, []).append(one)
        return by_name

    @cached_property
    def gateways(self) -> frozenset[str]:
        """The machines' own addresses in the network, at which services with ``network_mode: host`` are reached."""
        return frozenset(peer.gateway for peer in self.peers.values())

    def is_container(self, address: str) -> bool:
        """Whether an address is a container's own, and not that of a machine."""
        return is_within(address, self.settings.container_range) and address not in self.gateways

    @cached_property
    def local(self) -> dict[str, Endpoint]:
        """The containers on this machine's bridge, by address."""
        return {one.address: one for one in self.endpoints.get(self.machine, ()) if self.is_container(one.address)}

    @cached_property
    def _by_service(self) -> dict[str, list[tuple[bool, Endpoint]]]:
        """All containers of each service, each with whether its machine is present.

        That a machine is absent may be etcd's fault alone. So its replicas count until they run elsewhere, or it is
        silent too.
        """
        reached, dead = self.present - self.cut_off - self.silent, self.silent - self.present
        found = [
            (machine == self.machine or machine in reached, endpoint)
            for machine, endpoints in sorted(self.endpoints.items())
            if (machine in self.peers and machine not in dead) or machine == self.machine
            for endpoint in endpoints
        ]
        placed = {endpoint.unit for is_present, endpoint in found if is_present}
        placed.update(one.unit for one in self.awaited_replicas)
        by_service: dict[str, list[tuple[bool, Endpoint]]] = {}
        for is_present, endpoint in found:
            if is_present or endpoint.unit not in placed:
                by_service.setdefault(endpoint.service, []).append((is_present, endpoint))
        return by_service

    def containers(self, service: str) -> list[Endpoint]:
        """Return the containers of a service that may have connections, whatever their state."""
        return [endpoint for _is_present, endpoint in self._by_service.get(service, ())]

    def _replicas(self, service: str, state: str) -> list[Endpoint]:
        found = [pair for pair in self._by_service.get(service, ()) if pair[1].unit and pair[1].state == state]
        return [one for is_present, one in found if is_present] or [one for _is_present, one in found]

    def ready(self, service: str) -> list[Endpoint]:
        """Return the healthy replicas of a service: those on present machines, if there are any."""
        return self._replicas(service, READY)

    def targets(self, service: str) -> list[Endpoint]:
        """Return the replicas that get new connections to a service's address.

        While none is healthy, those that have not been yet do: members of a cluster get healthy by finding each other.
        """
        return self.ready(service) or self._replicas(service, STARTING)

    @cached_property
    def published(self) -> frozenset[str]:
        """The services that have ports which the kernel forwards."""
        routes = (route for network in self.applications.values() for route in network.routes)
        return frozenset(route.service for route in routes if route.is_forwarded and route.service in self.services)

    def resolve(self, route: Route) -> Route:
        """Return a route to another application's service with that service. Its announcements end when etcd stalls."""
        name = route.announced
        for service in () if route.service else filter(None, map(self.services.get, (name, name.rpartition(".")[0]))):
            for port in service.announce:
                if title(service.name, service.announce, port) == name:
                    other = service.old_port if name == service.name else 0
                    return replace(route, service=service.name, target=port, other_target=other)
        return route

    def list_firewalled(self, address: str) -> list[MachinePort]:
        """Return the ports of the local container at an address for which the host's firewall decides."""
        service = self.services.get(self.local[address].service) if address in self.local else None
        return list(filter(is_machine_port, service.firewalled)) if service else []

    @cached_property
    def callers(self) -> list[NetworkService]:
        """The services that may connect to a container of this machine."""
        own = {one.service for one in self.endpoints.get(self.machine, ())} & self.services.keys()
        networks = {network for name in own for network in self.services[name].networks}
        return [one for one in self.services.values() if one.networks.keys() & networks or {*one.uses.values()} & own]

    def address_of(self, service: str) -> str:
        """Return the address of a service that is known."""
        return self.settings.service_address(self.services[service].number)

    def source_of(self, container: Endpoint) -> str:
        """Return the address from which other containers see a container call."""
        service = self.services.get(container.service)
        return self.address_of(service.name) if service and service.is_single and container.unit else container.address

    @cached_property
    def etcd_users(self) -> dict[str, str]:
        """The application of each local container whose service has ``etcd``, by the container's address."""
        owners = {one.name: name for name, network in self.applications.items() for one in network.services if one.etcd}
        return {address: owners[one.service] for address, one in self.local.items() if one.service in owners}

    def names(self, client: str) -> dict[str, list[NetworkService]]:
        """Map each name that a service resolves to the services behind it."""
        if client not in self._names:
            self._names[client] = names_for(client, self._list_neighbours(client))
        return self._names[client]

    @cached_property
    def _members(self) -> dict[tuple[str, str], list[str]]:
        """The applications that have a "service" or are in a "network", by that word and its name."""
        members: dict[tuple[str, str], list[str]] = {}
        for application, network in self.applications.items():
            for service in network.services:
                for key in (("service", service.name), *(("network", name) for name in service.networks)):
                    members.setdefault(key, []).append(application)
        return members

    def _list_neighbours(self, client: str) -> dict[str, ApplicationNetwork]:
        """Return the applications in which a service may find a name, its own first."""
        names = self._members.get(("service", client), [])[:1]
        if asking := self.applications[names[0]].service(client) if names else None:
            keys = (*(("network", one) for one in asking.networks), *(("service", one) for one in asking.uses.values()))
            names += (application for key in keys for application in self._members.get(key, ()))
        return {name: self.applications[name] for name in names}

    def reachable(self, client: str) -> set[str]:
        """Return the names of the services that a service may connect to."""
        return {service.name for services in self.names(client).values() for service in services}
