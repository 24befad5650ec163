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


def once_problems(service: Service) -> list[str]:
    """What does not go together with C(once), in sentences."""
    if not service.once:
        return []
    others = {
        "schedule": service.schedule,
        "replicas": service.replicas,
        "health": service.health,
        "announce": service.announce,
    }
    sentences = [
        f"once and {key} are mutually exclusive: what runs once succeeds when it exits with 0"
        for key, value in others.items()
        if value
    ]
    if service.restart == "always":
        sentences.append("once and restart: always are mutually exclusive: use on-failure")
    return sentences


def _waits(services: t.Sequence[Service]) -> dict[str, list[str]]:
    """Names of services with those that they wait for."""
    names = {service.name for service in services}
    return {service.name: [x for x in service.waits_for if x in names] for service in services}


def problems(services: t.Sequence[Service]) -> list[str]:
    """Why there is no such order, in sentences."""
    kinds = {service.name: service for service in services}
    sentences = [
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
        sentences.append(f"services wait for one another: {path}: remove one of these from after")
    return sentences


def levels(services: t.Sequence[Service]) -> dict[str, int]:
    """How many others in a row each service waits for. Raises CycleError where :func:`problems` has one."""
    waits, level_of = _waits(services), dict[str, int]()
    for name in graphlib.TopologicalSorter(waits).static_order():
        level_of[name] = max((level_of[other] + 1 for other in waits[name]), default=0)
    return level_of


def in_order(services: t.Sequence[Service]) -> list[Service]:
    """The services, none before one that it waits for."""
    level_of = levels(services)
    return sorted(services, key=lambda service: level_of[service.name])
