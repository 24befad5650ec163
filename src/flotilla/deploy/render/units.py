# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""All units of a deployment: replicas, their sidekicks, and proxies."""

from __future__ import annotations

import dataclasses
from collections.abc import Mapping

from ...common.releases import ReleaseUnit
from ...common.unit.records import FILES
from ..claims import Claims
from ..spec import namespaces, order
from ..spec.deployment import Deployment
from ..spec.service import PlacedFile, Service
from . import backup, files, names, proxy
from .replica import beside, render, sidekick_of
from .unit_file import FLEETCTL, NO_START_LIMIT, Sections, own_section, serialize

#: What stands for the service in the units of the proxy for names.
NAMES = "names"


def _announcer(service: Service, port: int) -> Sections:
    """Return the sidekick that announces a port of a replica.

    It stops before its replica does, so that others hear of the end before it comes, and is started with it again.
    While there is no container it waits for one.
    """
    unit, announced = service.unit("%i"), names.title(service.name, service.announce, port)
    command = f"{FLEETCTL} announce --container={service.container} --port={port} {announced} {unit}"
    return {
        "Unit": [
            ("Description", f"Announce {unit}"),
            ("PartOf", unit),
            ("After", f"{unit} docker.service fleet.service"),
            NO_START_LIMIT,
        ],
        "Service": [("ExecStart", command), ("Restart", "always"), ("RestartSec", "1")],
    }


def _sidekicks(service: Service) -> dict[str, tuple[Sections, Claims]]:
    """Return the units that run beside each replica, by names with ``%i`` for its number."""
    others = backup.sidekicks(service)
    if service.schedule:
        others[f"{service.name}.timer"] = {
            "Unit": [("Description", f"Times of {service.name}")],
            "Timer": [("OnCalendar", service.schedule), ("AccuracySec", "1s")],
        }
    titles = {port: names.title(service.name, service.announce, port) for port in service.announce}
    return {
        **{
            sidekick_of(service, port): (_announcer(service, port), Claims(announces=(title,)))
            for port, title in titles.items()
        },
        **{name: (sections, Claims()) for name, sections in others.items()},
    }


def service_units(service: Service, application: str) -> list[ReleaseUnit]:
    """Return the units of a service that :func:`resolve` has completed."""
    contents = {service.unit("%i"): render(service, application)}
    for name, (sections, held) in _sidekicks(service).items():
        contents[name] = serialize({**sections, **beside(service), **own_section(application, service.name, held)})
    numbers = range(1, (1 if service.replicas is None else service.replicas) + 1)
    units: list[ReleaseUnit] = []
    for name, content in contents.items():
        has_timer = name.endswith(".service") and f"{name.removesuffix('.service')}.timer" in contents
        state = "loaded" if has_timer else "launched"
        # The templates are there for people: "fleetctl start web@4" adds a replica.
        states = {"": state} if service.alone else {"": "inactive", **{str(number): state for number in numbers}}
        units += [ReleaseUnit(name.replace("%i", one), states[one], content, service=service.name) for one in states]
    return units


def resolve(deployment: Deployment, block: str, versions: Mapping[str, str]) -> Deployment:
    """Return the deployment with the addresses of the services that each one uses, its files and its namespaces.

    :param block: the first three numbers of the application's addresses
    :param versions: the name of each file in the cluster with its version, by its name without
    """
    addresses = names.addresses(deployment.services, block)

    def path(name: str) -> str:
        return f"{FILES}/{versions.get(name, name)}"

    def resolved(service: Service) -> Service:
        placed = [
            PlacedFile(
                file.path, [path(one.name) for one in files.parts_of(deployment.name, service, file)], file.writable
            )
            for file in files.container_files(service)
        ]
        variables = [file.parts[0] for file in placed if file.path == files.ENVIRONMENT]
        settings = files.backup_file(deployment.name, service)
        return dataclasses.replace(
            namespaces.resolve(service, deployment.services),
            hosts=names.hosts(service, addresses),
            placed_files=[file for file in placed if file.path != files.ENVIRONMENT],
            environment_files=[*service.environment_files, *variables],
            backup_file=path(settings.name) if settings else "",
        )

    return dataclasses.replace(deployment, services=[resolved(service) for service in deployment.services])


def _proxy_units(application: str, owner: str, units: Mapping[str, Sections], held: Claims) -> list[ReleaseUnit]:
    """The first of a proxy's units is HAProxy, which has the claims."""
    return [
        ReleaseUnit(
            name,
            "launched",
            serialize({**sections, **own_section(application, owner, Claims() if number else held)}),
            service=owner,
        )
        for number, (name, sections) in enumerate(units.items())
    ]


def units_of(deployment: Deployment, block: str) -> list[ReleaseUnit]:
    """Return all units of a deployment that :func:`resolve` has completed, in the order in which they are stored."""
    application, services = deployment.name, deployment.services
    # first, as a service that waits for another may need to reach it at once
    of_names = names.sections(services, application, names.addresses(services, block))
    units = _proxy_units(application, NAMES, of_names, Claims(address_block=block))
    launched: dict[str, list[str]] = {}
    for service in order.in_order(services):
        after = tuple(name for other in service.waits_for for name in launched[other])
        own = service_units(service, application)
        units += [dataclasses.replace(unit, after=after) for unit in own]
        launched[service.name] = [unit.name for unit in own if unit.state == "launched"]
    # last, as a service may have had the port until now
    for one in deployment.proxies:
        units += _proxy_units(application, one.name, proxy.sections(one, application), proxy.claims_of(one))
    return units
