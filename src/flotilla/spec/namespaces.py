# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Services whose containers share the network, the processes or the shared memory of another one. Pure."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace

from .service import Service

KINDS = ("network", "pid", "ipc")


def _is_placed_otherwise(service: Service, owner: Service) -> bool:
    """Whether a service gets to the machine of its namespace's owner without following that."""
    return bool(owner.is_global or service.constraints.machine_of or owner.constraints.machine_of == service.unit("1"))


def _errors(service: Service, owner: Service | None) -> Iterator[str]:
    if unknown := sorted(map(str, service.namespaces.keys() - KINDS)):
        yield f"namespaces has the key {unknown[0]}: give {', '.join(KINDS)}"
    if len(named := sorted(set(map(str, service.namespaces.values())))) > 1:
        yield f"it shares namespaces with {' and '.join(named)}: choose one service for all"
    elif owner is None or owner.ends or owner.replicas == 0:
        yield f'it shares a namespace with "{service.joins}": name a service of this deployment that runs all the time'
    elif service.is_global and not owner.is_global:
        yield f"it runs on each machine, and {owner.name}, whose namespace it shares, does not: make both global"
    elif not _is_placed_otherwise(service, owner) and not owner.constraints.machine_id.startswith(
        service.constraints.machine_id
    ):
        yield f"it runs beside {owner.name}, whose namespace it shares: give constraints.machine_id to that service"
    if "network" in service.namespaces and (service.ports or service.announce or service.uses or service.networks):
        yield f"it shares the network of {service.joins}: give ports, announce, networks and uses to that service"


def errors(services: Sequence[Service]) -> list[str]:
    """Return what is wrong with the services' ``namespaces``, a sentence each."""
    by_name = {service.name: service for service in services}
    return [
        f"service {service.name}: {error}"
        for service in services
        if service.namespaces
        for error in _errors(service, by_name.get(service.joins))
    ]


def _running_units(service: Service) -> list[str]:
    numbers = range(1, (1 if service.replicas is None else service.replicas) + 1)
    return [] if service.ends else [service.unit(str(number)) for number in numbers]


def resolve(service: Service, services: Sequence[Service]) -> Service:
    """Return a valid service with the units on both ends of its shared namespaces, and on their machine."""
    joined_by = [unit for other in services if other.joins == service.name for unit in _running_units(other)]
    owner = next((other for other in services if other.name == service.joins), None)
    if owner is None:
        return replace(service, joined_by=joined_by or ())
    constraints = service.constraints
    if not _is_placed_otherwise(service, owner):
        constraints = replace(constraints, machine_of=owner.unit("1"), machine_id="", sticky=None)
    return replace(service, constraints=constraints, namespace_unit=owner.unit("1"), joined_by=joined_by or ())
