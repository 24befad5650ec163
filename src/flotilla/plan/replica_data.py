# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Decides whether the replicas of a service share their data. Pure.

They do, on one machine, as under docker compose. They have them apart if their description keeps them on several
machines, or if they are apart already: bringing them together would leave data behind.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from ..messages.machine_calls import ListResources
from ..messages.machine_requests import MachineReport
from ..messages.releases import ClusterState
from ..messages.volumes import VolumeIndex
from ..spec.deployment import Deployment
from ..spec.service import Service
from . import data
from .render.replica import build_spec


def keeps_containers(service: Service, old: Service | None) -> bool:
    """Return whether a completed service has the containers that it has in the current release."""
    return old is not None and build_spec(service).to_json() == build_spec(old).to_json()


def _is_apart(service: Service, old: Service | None, state: ClusterState, reports: Sequence[MachineReport]) -> bool:
    """Return whether a service's replicas have, or have had, data of one name on several machines."""
    names = {name for name in data.own_data(service) if "%i" not in name}
    if old and names.intersection(mount.source for mount in data.list_disk_mounts(old)):
        if old.separate_data:
            return True
        if (old.replicas or 1) > 1:
            return not (old.shares_copies or names.intersection(old.data))
    index = VolumeIndex(state.volumes)
    for name in names:
        records = index.named(name)
        recorded = {volume.machine for volume in records if volume.application == state.application.name}
        found = {report.machine for report in reports if name in report.get(ListResources).volumes}
        if len(recorded if records else found) > 1:
            return True
    return False


def _shares_copies(service: Service, old: Service | None) -> bool:
    """Return whether replicas are to be on one machine for the project's files that they may write to."""
    if old and (old.replicas or 1) > 1 and not old.shares_copies and keeps_containers(service, old):
        return False  # they run apart, and nothing of them changes
    is_free = service.data or service.constraints.sticky is False or data.count_machines(service) > 1
    return bool(service.unwritten_volumes) and (service.replicas or 1) > 1 and not is_free


def settle(
    services: Sequence[Service], before: Deployment, state: ClusterState, reports: Sequence[MachineReport] = ()
) -> list[Service]:
    """Return completed services with their ``data``, ``separate_data`` and ``shares_copies``."""
    marked = [
        replace(service, separate_data=True)
        if (service.replicas or 1) > 1 and _is_apart(service, before.service(service.name), state, reports)
        else service
        for service in services
    ]
    return [
        replace(service, shares_copies=_shares_copies(service, before.service(service.name)))
        for service in data.with_data(marked)
    ]


def find_scale_errors(service: Service, application: str) -> list[str]:
    """Return an error if more replicas would share a volume of which docker compose gives each its own."""
    anonymous = [
        mount.target
        for mount in data.data_mounts(service)
        if mount.source == data.name_anonymous_volume(application, service.name, mount.target)
    ]
    if not anonymous or (service.replicas or 0) < 2 or service.separate_data:
        return []
    return [
        f"service {service.name} has data in the anonymous volume at {anonymous[0]}, which is for one replica: mount a"
        " volume there by its name, and set the replicas in its description"
    ]
