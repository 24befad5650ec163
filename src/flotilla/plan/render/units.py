# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""All units of a deployment: replicas, their timers, and what proxies need."""

from __future__ import annotations

import dataclasses
from collections.abc import Mapping, Sequence

from ...common.unit.claim import NO_CLAIMS
from ...common.unit.records import FILES
from ...messages.releases import ReleaseUnit
from ...spec import namespaces, order
from ...spec.deployment import Deployment
from ...spec.replica import PlacedFile
from ...spec.service import Service
from .. import project_files, schedules
from ..claims import compute_claims
from ..data import share_metadata, with_data
from . import files, floating, proxy
from .replica import beside, render
from .unit_file import ON_CALENDAR, Sections, list_options, own_section


def _sidekicks(service: Service) -> dict[str, Sections]:
    """Return the units that run beside each replica, by names with ``%i`` for its number."""
    if not service.schedule:
        return {}
    timer = [(ON_CALENDAR, schedules.write_event(service)), ("AccuracySec", "1s")]
    return {f"{service.name}.timer": {"Unit": [("Description", f"Times of {service.name}")], "Timer": timer}}


def service_units(service: Service, application: str, services: Sequence[Service] = ()) -> list[ReleaseUnit]:
    """Return the units of a service that :func:`resolve` has completed; ``services`` are all of the application's."""
    contents = {service.unit("%i"): render(service, application, order.find_needed(service, services))}
    for name, sections in _sidekicks(service).items():
        contents[name] = {**sections, **beside(service), **own_section(application, service.name)}
    numbers = range(1, (1 if service.replicas is None else service.replicas) + 1)
    units: list[ReleaseUnit] = []
    for name, content in contents.items():
        has_timer = name.endswith(".service") and f"{name.removesuffix('.service')}.timer" in contents
        state = "loaded" if has_timer else "launched"
        # The templates are there for people: "fleetctl start web@4" adds a replica.
        states = {"": state} if service.alone else {"": "inactive", **{str(number): state for number in numbers}}
        options, claims = list_options(content), compute_claims(service) if name == service.unit("%i") else NO_CLAIMS
        units += [
            ReleaseUnit(name.replace("%i", one), states[one], options, service=service.name, claims=claims)
            for one in states
        ]
    return units


def resolve(deployment: Deployment, versions: Mapping[str, str]) -> Deployment:
    """Return the deployment with the files, the namespaces and the data of each service.

    :param versions: the name of each file in the cluster with its version, by its name without
    """

    def path(name: str) -> str:
        return f"{FILES}/{versions.get(name, name)}"

    parts = {tree: tuple(path(one.name) for one in files.pack_tree(deployment, tree)) for tree in deployment.trees}
    for tree, pieces in deployment.pieces.items():
        parts[tree] = tuple(path(files.name_piece(deployment.name, tree, piece.name)) for piece in pieces)

    def resolved(service: Service) -> Service:
        placed = [
            PlacedFile(file.path, [path(one.name) for one in files.parts_of(deployment.name, service, file)])
            for file in files.container_files(service)
        ]
        variables = [file.parts[0] for file in placed if file.path == files.ENVIRONMENT]
        return dataclasses.replace(
            namespaces.resolve(service, deployment.services),
            # the clone of a verification comes with the paths of its source's files
            placed_files=[*service.placed_files, *(file for file in placed if file.path != files.ENVIRONMENT)],
            project_files=tuple(
                project_files.complete(one, service, deployment, parts.get(one.tree, one.parts))
                for one in service.project_files
            ),
            environment_files=[*service.environment_files, *variables],
        )

    proxies = [
        dataclasses.replace(
            one, secret_files={kind: path(file.name) for kind, file in files.proxy_files(deployment.name, one).items()}
        )
        for one in deployment.proxies
    ]
    services = with_data(share_metadata([resolved(one) for one in deployment.services]))
    settings = path(files.build_backup_file(deployment.name, deployment.backup).name) if deployment.backup else ""
    return dataclasses.replace(deployment, services=services, proxies=proxies, backup_file=settings)


def units_of(deployment: Deployment) -> list[ReleaseUnit]:
    """Return all units of a deployment that :func:`resolve` has completed, in the order in which they are stored."""
    application, services = deployment.name, deployment.services
    units: list[ReleaseUnit] = []
    launched: dict[str, list[str]] = {}
    for service in order.in_order(services):
        after = tuple(name for other in service.waits_for for name in launched[other])
        own = service_units(service, application, services)
        units += [dataclasses.replace(unit, after=after) for unit in own]
        launched[service.name] = [unit.name for unit in own if unit.state == "launched"]
    for one in deployment.proxies:
        own_part = own_section(application, one.name)
        units += [
            ReleaseUnit(name, "launched", list_options({**sections, **own_part}), service=one.name)
            for name, sections in {**proxy.sections(one, application), **floating.sections(one)}.items()
        ]
    return units
