# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Keeps a service that nobody has changed from running again. Pure.

A release may give such a service a fence, a limit of retries or a time zone that its stored units lack, and a rollback
may take them away. A replica that runs follows without a restart. But other content is also what runs a migration or
an ended replica again, and cuts a job's run. Those keep their units until the service changes, or is at a better
moment.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable
from dataclasses import replace

from ..common.unit.file import runs_once
from ..common.unit.option import UnitOption
from ..messages.releases import ClusterState, Release, StoredUnit
from ..spec.deployment import Deployment
from ..spec.service import Service
from .render.unit_file import LIMITS


def _drop_limits(options: Iterable[UnitOption]) -> list[UnitOption]:
    return [option for option in options if option.name not in LIMITS]


def _is_same(old: Service | None, new: Service) -> bool:
    """Whether a service is as it was, but for the zone that the planner chose and retries that were not recorded."""
    return old is not None and new == replace(old, retries=old.retries or new.retries, time_zone=new.time_zone)


def _would_disturb(unit: StoredUnit) -> bool:
    """Whether other content would run a unit again or cut its run, or nobody knows."""
    if unit.state == "inactive":
        return False
    if not unit.replicas:
        return True
    if runs_once(unit.options):
        return unit.state == "launched" or any(one.active not in ("inactive", "failed") for one in unit.replicas)
    return any(one.has_ended for one in unit.replicas)


def keep_units(release: Release, state: ClusterState) -> Release:
    """Return a release in which such services have their stored units."""
    old, new = Deployment.from_json(state.release.description), Deployment.from_json(release.description)
    if old is None or new is None:
        return release
    stored = {unit.name: unit for unit in state.own_units}
    kept = {unit.service for unit in stored.values() if _would_disturb(unit)}
    kept &= {service.name for service in new.services if _is_same(old.service(service.name), service)}
    kept -= {
        unit.service
        for unit in release.units
        if unit.name not in stored or _drop_limits(unit.options) != _drop_limits(stored[unit.name].options)
    }
    units = (replace(one, options=stored[one.name].options) if one.service in kept else one for one in release.units)
    return replace(release, units=tuple(units))


def spare_units(release: Release, touched: Collection[str], asked: Collection[str]) -> Release:
    """Return a release that leaves alone what has limited runs, such as a task that sends mail and has failed.

    :param touched: the names of the units that it changes; those in their namespaces restart with them
    :param asked: the services that a deployment is to bring up, changed or not
    """
    spared = tuple(
        unit.name
        for unit in release.units
        if unit.has_limited_runs and unit.name not in touched and unit.service not in asked
        if not any(option.name == "PartOf" and option.value in touched for option in unit.options)
    )
    return replace(release, spared=spared, replaced=tuple(name for name in release.replaced if name not in spared))
