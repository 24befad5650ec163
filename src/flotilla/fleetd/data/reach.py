# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Which services and migrations it concerns when some of an application's volumes get other data. Pure."""

from __future__ import annotations

from collections.abc import Collection, Iterable

from ...common.unit.name import expand
from ...messages.volumes import overlaps
from ...plan.data import own_data
from ...spec import order
from ...spec.deployment import Deployment
from ...spec.service import Service
from ...store.model import Unit


def mounts(unit: Unit, volumes: Collection[str]) -> bool:
    """Whether a unit mounts one of these volumes, or may have it of another container."""
    names = (*unit.claims.volumes, *unit.claims.read_volumes, *unit.data_if_written)
    is_mounted = any(overlaps(expand(name, unit.name), volume) for name in names for volume in volumes)
    return is_mounted or bool(unit.claims.volumes_from)


def list_mounting(units: Iterable[Unit], volumes: Collection[str]) -> set[str]:
    """Return the services of those units that :func:`mounts` holds for."""
    return {unit.mark("Service") for unit in units if mounts(unit, volumes)}


def add_dependants(deployment: Deployment, services: Iterable[str]) -> set[str]:
    """Return these services and all that wait for them, also by way of others."""
    found = set(services)
    for service in order.in_order(deployment.services):
        if found.intersection(service.waits_for):
            found.add(service.name)
    return found


def add_guests(deployment: Deployment, services: Iterable[str]) -> set[str]:
    """Return these services and those in their namespaces, which stop and start with them."""
    found = set(services)
    for service in order.in_order(deployment.services):
        if service.joins in found:
            found.add(service.name)
    return found


def list_unaffected(
    deployment: Deployment, units: Collection[Unit], kept: Collection[str], earlier: Collection[str]
) -> set[str]:
    """Return the names of the jobs whose work is all there when some volumes are kept and others get earlier data.

    A job is taken to reach only the kept ones by way of a service that has both, such as a database with its dumps.
    """
    mounting = list_mounting(units, earlier)
    reached = mounting - list_mounting(units, kept)
    jobs = ((unit.name, deployment.service(unit.mark("Service"))) for unit in units if unit.is_job)
    return {
        name for name, job in jobs if job and job.name not in mounting and not may_migrate(deployment, job, reached)
    }


def may_migrate(deployment: Deployment, migration: Service, mounting: Collection[str]) -> bool:
    """Whether a migration may work on the volumes of these services.

    It works on what it mounts, and on the data of the services that it waits for. One that names no data in either way
    may reach any service that runs before it.
    """
    reached = [migration.name, *order.find_needed(migration, deployment.services)]
    if any(own_data(service) for service in deployment.services if service.name in reached):
        return any(name in mounting for name in reached)
    return bool({*mounting} - add_dependants(deployment, [migration.name])) or migration.name in mounting
