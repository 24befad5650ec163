# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Services that run to their end, and those that others have to wait for when they are deployed.

Pure, as all that makes units of descriptions.
"""

from __future__ import annotations

import graphlib
import typing as t

Description = t.Mapping[str, t.Any]


def ends(service: Description) -> bool:
    """Whether its containers run to their end, and are well then."""
    return bool(service.get("schedule") or service.get("once"))


def once_problems(service: Description) -> list[str]:
    """What does not go together with C(once), in sentences."""
    if not service.get("once"):
        return []
    sentences = [
        f"once and {key} are mutually exclusive: what runs once is well when it ends with 0"
        for key in ("schedule", "replicas", "health", "announce")
        if service.get(key)
    ]
    if service.get("restart") == "always":
        sentences.append("once and restart: always are mutually exclusive: use on-failure")
    return sentences


def _waits(services: t.Sequence[Description]) -> dict[str, list[str]]:
    """Names of services with those that they wait for."""
    names = {str(service["name"]) for service in services}
    return {str(service["name"]): [x for x in service.get("after") or [] if x in names] for service in services}


def problems(services: t.Sequence[Description]) -> list[str]:
    """Why there is no such order, in sentences."""
    kinds = {str(service["name"]): service for service in services}
    sentences = [
        f'service {service["name"]}: after holds "{other}", '
        + ("which runs at its times only" if other in kinds else "which is no service of this deployment")
        + ": remove it"
        for service in services
        for other in service.get("after") or []
        if other not in kinds or kinds[other].get("schedule")
    ]
    try:
        graphlib.TopologicalSorter(_waits(services)).prepare()
    except graphlib.CycleError as error:
        path = " -> ".join(reversed(error.args[1]))
        sentences.append(f"services wait for one another: {path}: remove one of these from after")
    return sentences


def levels(services: t.Sequence[Description]) -> dict[str, int]:
    """How many others in a row each service waits for. Raises CycleError where :func:`problems` has one."""
    sorter = graphlib.TopologicalSorter(_waits(services))
    sorter.prepare()
    level_of: dict[str, int] = {}
    level = 0
    while sorter.is_active():
        ready = sorter.get_ready()
        level_of.update(dict.fromkeys(ready, level))
        sorter.done(*ready)
        level += 1
    return level_of


def in_order(services: t.Sequence[Description]) -> list[Description]:
    """The services, none before one that it waits for."""
    level_of = levels(services)
    return sorted(services, key=lambda service: level_of[str(service["name"])])
