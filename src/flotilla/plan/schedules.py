# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Gives each job's schedule a time zone, so that its runs stay at their times on any machine. Pure."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import replace

from ..messages.releases import ClusterState
from ..spec.deployment import Deployment
from ..spec.service import Service

#: On a machine that calls its winter time like one of these zones, systemd finds no time in summer: see findings/.
#: The time zone database has each as a link to the city.
_CITIES = {"CET": "Europe/Brussels", "MET": "Europe/Brussels", "EET": "Europe/Athens", "WET": "Europe/Lisbon"}


def _split_zone(schedule: str) -> tuple[str, str]:
    """Return the times of a calendar event, and its zone or ""."""
    times, _space, last = schedule.strip().rpartition(" ")
    return (times, last) if times and last[0].isalpha() else (schedule, "")


def find_zone(job: Service) -> str:
    """Return the zone of a job's times; "" for each machine's own."""
    zone = _split_zone(job.schedule or "")[1] or job.time_zone
    return _CITIES.get(zone.upper(), zone)


def write_event(job: Service) -> str:
    """Return the calendar event of a job's timer."""
    schedule, zone = job.schedule or "", find_zone(job)
    times, written = _split_zone(schedule)
    return schedule if zone == written else f"{times.strip()} {zone}"


def _list_zones(state: ClusterState) -> list[str]:
    return sorted({machine.time_zone for machine in state.machines})


def _choose_zone(job: Service, old: Service | None, state: ClusterState) -> str | None:
    """Return the zone for a schedule that names none: "" for each machine's own, None if the user has to choose."""
    zones = _list_zones(state)
    if old and old.time_zone and (old.schedule == job.schedule or len(zones) != 1):
        return old.time_zone
    if len(zones) == 1:
        return zones[0]
    if job.is_global or len({*zones} - {""}) < 2:
        return ""
    if old and old.schedule and not _split_zone(old.schedule)[1]:  # it keeps the times that it has now
        places = {unit.last_machine for unit in state.own_units if unit.service == job.name}
        return next((machine.time_zone for machine in state.machines if machine.id in places), "")
    return None


def with_zones(services: Iterable[Service], state: ClusterState) -> tuple[list[Service], list[str]]:
    """Return the services with the zones of their schedules, and an error for each that can have none."""
    before = Deployment.from_json(state.release.description) or Deployment("")
    found, errors = [], []
    for service in services:
        zone: str | None = ""
        if service.schedule and not _split_zone(service.schedule)[1]:
            zone = _choose_zone(service, before.service(service.name), state)
        if zone is None:
            zones = [name for name in _list_zones(state) if name]
            errors.append(
                f"service {service.name}: its schedule names no time zone, and the machines have {' and '.join(zones)}:"
                f" write one, as in '{service.schedule} {zones[0]}'"
            )
        found.append(replace(service, time_zone=zone) if zone else service)
    return found, errors
