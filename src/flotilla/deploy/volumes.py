# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Sends a new service to the machine that has its data already, as from docker compose. Pure.

Once a service has run, fleet itself remembers where.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import replace

from ..common.machine_requests import MachineReport
from ..common.releases import ClusterState
from .claims import docker_options, mount_fields
from .spec.service import Service
from .stored import placement_of

_REMOTE = (("volume-opt", "type=nfs"), ("volume-opt", "type=nfs4"), ("volume-opt", "type=cifs"))


def local_volumes(services: Iterable[Service]) -> set[str]:
    """Return the names of the services' volumes that lie on a machine's disk; folders of machines are left out."""
    names = set[str]()
    for service in services:
        names.update(volume.partition(":")[0].replace("%i", "1") for volume in service.volumes)
        # a volume with options of its driver stands among the arguments
        for fields in (mount_fields(value) for name, value in docker_options(service.arguments) if name == "--mount"):
            if ("volume-driver", "local") in fields and not any(field in fields for field in _REMOTE):
                names.add(dict(fields).get("source", "/"))
    return {name for name in names if "/" not in name}


def stored_content(service: Service, stored: Mapping[str, str]) -> str:
    """Return the content of the service's first unit among these contents by name; "" if it is new."""
    return stored.get(f"{service.name}@1.service") or stored.get(f"{service.name}.service", "")


def unprotected(services: Iterable[Service], stored: Mapping[str, str]) -> list[str]:
    """Return warnings about new services whose data would stay behind when they move."""
    return [
        f"service {service.name} leaves its data ({', '.join(sorted(volumes))}) behind when its machine is lost: set"
        " constraints.sticky to true to have it wait there, to false if they may go, or backup to have them restored"
        for service in services
        if not (service.backup or service.is_global or stored_content(service, stored))
        and service.constraints.sticky is None
        and not (service.constraints.machine_id or service.constraints.machine_of)
        and (volumes := local_volumes([service]))
    ]


def _deciding_volumes(service: Service, services: Iterable[Service]) -> set[str]:
    """Return the volumes that decide where the only replica of a service goes, with those of what runs beside it."""
    constraints = service.constraints
    if constraints.sticky is False or service.is_global or (service.replicas or 1) > 1:
        return set()
    if constraints.machine_id or constraints.machine_of:
        return set()
    return local_volumes([service, *(one for one in services if one.constraints.machine_of == service.unit("1"))])


def _machine_with(volumes: set[str], reports: Sequence[MachineReport], missing: Iterable[str]) -> tuple[str, str]:
    """Return the id of the machine that has the volumes, or "", and why that cannot be known, or ""."""
    having = [report for report in reports if not volumes.isdisjoint(report.volumes)]
    silent = sorted([*missing, *(report.name for report in reports if report.unreachable)])
    if len(having) > 1:
        hint = "remove volumes that you do not need with docker volume rm, or set constraints.machine_id"
        return "", f"has data on several machines already, {' and '.join(one.name for one in having)}: {hint}"
    if silent and not having:
        hint = "deploy when all machines are there, or begin without data (--new-volumes, service_new_volumes)"
        return "", f"may have data ({', '.join(sorted(volumes))}) on {', '.join(silent)}, which did not answer: {hint}"
    return having[0].machine if having else "", ""


def pin_to_data(
    services: Sequence[Service], state: ClusterState, reports: Sequence[MachineReport] | None, new_volumes: bool
) -> tuple[list[Service], list[str]]:
    """Return the services with the machines that have their data, and errors where that is not clear.

    :param reports: with the machines' volumes; None before they were asked
    :param new_volumes: whether services may begin without data where it is not clear who has them
    """
    stored = {unit.name: unit.content for unit in state.own_units}
    placed, errors = [], []
    for service in services:
        volumes, machine, error = _deciding_volumes(service, services), "", ""
        if volumes and (before := stored_content(service, stored)):
            machine = placement_of(service.unit("1"), before).data_on
        elif volumes and reports is not None:
            machine, error = _machine_with(volumes, reports, state.missing)
        if error and service.sticks and not new_volumes:
            errors.append(f"service {service.name} {error}")
        # without begins_anew, fleet would wait for the machine where it ran before
        placed.append(replace(service, data_on=machine, begins_anew=bool(error and new_volumes)))
    return placed, errors
