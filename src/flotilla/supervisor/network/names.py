# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What the resolver answers a container. Pure."""

from __future__ import annotations

from ...common.network import ETCD_NAME, JOINING, Endpoint, NetworkService
from .view import View


def _neighbours(view: View, client: Endpoint) -> list[Endpoint]:
    return [one for service in sorted(view.reachable(client.service)) for one in view.containers(service)]


def _own_addresses(view: View, client: Endpoint, service: NetworkService) -> list[str]:
    """A program that is told its own name listens at the address, or looks for the other replicas."""
    if service.name != client.service or not client.unit:
        return [one.address for one in view.targets(service.name)] if service.dnsrr else [view.address_of(service.name)]
    others = [one.address for one in view.targets(service.name) if one.unit != client.unit]
    return [client.address, *others] if others else [client.address]


def addresses(view: View, client: Endpoint, name: str) -> list[str] | None:
    """Return the IPv4 addresses of a name, given in lower case and without the last dot; None for a foreign name.

    As in Swarm, ``tasks.SERVICE`` stands for the addresses of all replicas.
    """
    if name == ETCD_NAME:
        return [view.settings.resolver]
    names = view.names(client.service)
    if name in names:
        return [address for service in names[name] for address in _own_addresses(view, client, service)]
    if name.startswith("tasks.") and (services := names.get(name.removeprefix("tasks."))):
        return [one.address for service in services for one in view.targets(service.name)]
    found = [one for one in (client, *_neighbours(view, client)) if name in one.names]
    # during an update two containers have one name
    named = min(found, key=lambda one: (one != client, one.state == JOINING), default=None)
    if named is None:
        return None
    return [named.address if named == client else view.source_of(named)]


def name_of(view: View, client: Endpoint, address: str) -> str:
    """Return the name of a container or service that the client can reach at this address, or ""."""
    for service in sorted(view.reachable(client.service)):
        if address == view.address_of(service):
            return service
    return next((one.names[0] for one in _neighbours(view, client) if one.address == address and one.names), "")
