# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Services that run to their end, and those that others have to wait for when they are deployed.

Pure, as all that makes units of descriptions.
"""

from __future__ import annotations

import graphlib
import typing as t

from .service import Service


def once_errors(service: Service) -> list[str]:
    """Return an error for each key that cannot be combined with ``once``."""
    if not service.once:
        return []
    others = {
        "schedule": service.schedule,
        "replicas": service.replicas,
        "health": service.health,
        "announce": service.announce,
    }
    errors = [
        f"once and {key} are mutually exclusive: what runs once succeeds when it exits with 0"
        for key, value in others.items()
        if value
    ]
    if service.restart == "always":
        errors.append("once and restart: always are mutually exclusive: use on-failure")
    return errors


def _waits(services: t.Sequence[Service]) -> dict[str, list[str]]:
    """Names of services with those that they wait for."""
    names = {service.name for service in services}
    return {service.name: [x for x in service.waits_for if x in names] for service in services}


def errors(services: t.Sequence[Service]) -> list[str]:
    """Return the errors in the services' ``after``: unknown names, jobs, and cycles."""
    kinds = {service.name: service for service in services}
    errors = [
        f'service {service.name}: after holds "{other}", '
        + ("which runs at its times only" if other in kinds else "which is no service of this deployment")
        + ": remove it"
        for service in services
        for other in service.after
        if other not in kinds or kinds[other].schedule
    ]
    try:
        graphlib.TopologicalSorter(_waits(services)).prepare()
    except graphlib.CycleError as error:
        path = " -> ".join(reversed(error.args[1]))
        errors.append(f"services wait for one another: {path}: remove one of these from after")
    return errors


def levels(services: t.Sequence[Service]) -> dict[str, int]:
    """Map each service to the length of the longest chain that it waits for. Raises CycleError."""
    waits, level_of = _waits(services), dict[str, int]()
    for name in graphlib.TopologicalSorter(waits).static_order():
        level_of[name] = max((level_of[other] + 1 for other in waits[name]), default=0)
    return level_of


def in_order(services: t.Sequence[Service]) -> list[Service]:
    """Return the services so that each comes after those that it waits for."""
    level_of = levels(services)
    return sorted(services, key=lambda service: level_of[service.name])


def find_needed(service: Service, services: t.Sequence[Service]) -> list[str]:
    """Return the names of the long-running services that one waits for, also by way of others, sorted."""
    by_name = {one.name: one for one in services}
    found = [name for name in service.waits_for if name in by_name]
    for name in found:
        found += [other for other in by_name[name].waits_for if other not in found]
    return sorted(name for name in found if not by_name[name].ends)
