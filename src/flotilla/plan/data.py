# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Which data each service has, and which services have to be on one machine for them. Pure.

Placement, moves, standby copies and backups all take a service's data from :func:`data_mounts`.
It depends on the description alone, so a unit's text is the same wherever its volumes are.
"""

from __future__ import annotations

import itertools
import posixpath
import re
import zlib
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import replace

from ..common.network import allowed_values
from ..common.unit.records import SYSTEM_FOLDERS
from ..messages.machine_requests import Image
from ..messages.volumes import is_folder, outermost, overlaps
from ..spec import standby
from ..spec.container import Mount
from ..spec.deployment import Deployment
from ..spec.service import Service

#: Folders whose content programs make again.
SCRATCH = re.compile(
    r"((/var)?/(run|log|tmp|cache)|.*/(\.(tmp|temp|cache|next)|\.?venv|node_modules|__pycache__))(/.*)?"
    r"|.*/(tmp|temp|cache|next)"  # below an application's own folder of such a name anything may lie
)


def word_of(path: str) -> str:
    """Return a path as part of a volume's name. A hash stands for the letters that a name cannot have."""
    word = re.sub("[^A-Za-z0-9]+", "-", path).strip("-") or "folder"
    return word if path.isascii() else f"{word}-{zlib.crc32(path.strip('./').encode(errors='replace')):08x}"


def machine_mounts(mounts: Iterable[Mount]) -> list[Mount]:
    """Return a container's mounts of volumes that only its machine has, and of folders that are not the system's."""
    found = (
        replace(one, source=posixpath.normpath(one.source)) if is_folder(one.source) else one
        for one in mounts
        if one.source and one.is_on_machine
    )
    return [one for one in found if not re.fullmatch(SYSTEM_FOLDERS, one.source)]


def local_mounts(service: Service) -> list[Mount]:
    """Return those of a service's :func:`machine_mounts` that are on a disk."""
    return [one for one in machine_mounts(service.config.volumes) if one.is_local]


def holds_data(mount: Mount) -> bool:
    """Whether a mount is a volume, or a folder that is written to."""
    return not (mount.read_only and is_folder(mount.source))


def data_mounts(service: Service) -> list[Mount]:
    """Return the mounts with a service's data."""
    return [one for one in local_mounts(service) if holds_data(one) and one.source not in service.unwritten_volumes]


def own_data(service: Service) -> list[str]:
    """Return the names of the volumes and folders with a service's data."""
    return [one.source for one in data_mounts(service)]


def with_image_volumes(deployment: Deployment, images: Mapping[str, Image]) -> tuple[Deployment, list[str]]:
    """Return the deployment with a name for each anonymous volume, and warnings where there can be none.

    These are each ``VOLUME`` of its images, and each entry of ``volumes`` that is only a folder. docker compose
    hands such a volume on to the next container. Without a name it would go with the first one.
    """
    services, warnings = [], []
    for service in deployment.services:
        mounted = {one.target for one in service.config.mounts} | {one.target for one in service.project_files}
        borrows = service.config.volumes_from
        folders = [one.rstrip("/") for one in images.get(service.image, Image("")).volumes]
        nameless = {one.rstrip("/").replace("%%", "%"): one for one in service.volumes if re.fullmatch("/[^:]+", one)}
        folders = [*(one for one in folders if one not in mounted and not borrows), *nameless]
        folders = [one for one in folders if not SCRATCH.fullmatch(one)]
        if service.ends:
            folders = []
        elif service.is_global or (service.replicas or 1) > 1:
            hint = "mount a volume there if it is to last"
            warnings += [
                f"service {service.name} loses what it writes to {one} at each update or move: {hint}"
                for one in folders
            ]
            folders = []
        prefix = f"{deployment.name}_{service.name.removeprefix(f'{deployment.name.lower()}-')}"
        added = [f"{prefix}_{word_of(one)}:{one.replace('%', '%%')}" for one in folders]
        others = [one for one in service.volumes if one not in map(nameless.get, folders)]
        services.append(replace(service, volumes=[*others, *added]) if added else service)
    return replace(deployment, services=services), warnings


def _belong_together(one: Service, other: Service) -> bool:
    if one.unit("1") == other.constraints.machine_of or one.name == other.joins:
        return True
    pins = sorted((one.constraints.machine_id, other.constraints.machine_id), key=len)
    shared = (
        overlaps(name.replace("%i", "1"), mount.source.replace("%i", "1"))
        for name in own_data(one)
        for mount in local_mounts(other)
    )
    return pins[1].startswith(pins[0]) and any(shared)


def groups(services: Iterable[Service]) -> list[list[Service]]:
    """Return the services in groups that run on one machine; global ones are left out."""
    singles = [one for one in services if not one.is_global]
    group_of = {one.name: [one] for one in singles}
    linked = [one for one in singles if local_mounts(one) or one.constraints.machine_of or one.joins]
    for one, other in itertools.product(singles, linked):
        if group_of[one.name] is not group_of[other.name] and _belong_together(one, other):
            merged = group_of[one.name] + group_of[other.name]
            group_of |= {member.name: merged for member in merged}
    if standby.interval(singles):  # one snapshot has all data, from one moment
        with_own = {id(group_of[one.name]): group_of[one.name] for one in singles if own_data(one)}
        merged = [member for group in with_own.values() for member in group]
        group_of |= {member.name: merged for member in merged}
    return list({id(group): group for group in group_of.values()}.values())


def _intersect_metadata(group: Iterable[Service]) -> dict[str, set[str]]:
    """Map each key of metadata that a service of a group asks for to the values that suit all of them."""
    common: dict[str, set[str]] = {}
    for service in (one for one in group if one.replicas != 0):
        for key, values in allowed_values(service.constraints.metadata).items():
            common[key] = common.get(key, values) & values
    return common


def find_metadata_errors(services: Iterable[Service]) -> list[str]:
    """Return an error for each group that no machine can suit."""
    return [
        f"services {', '.join(sorted(one.name for one in group))} run on one machine, as they share data or follow one"
        f" another, and their constraints ask for different values of {key}: give them the same"
        for group in groups(services)
        for key, values in _intersect_metadata(group).items()
        if not values
    ]


def share_metadata(services: Sequence[Service]) -> list[Service]:
    """Return the services with the metadata that their group asks for, as whichever comes first chooses its machine."""
    found = {}
    for group in groups(services):
        common = _intersect_metadata(group)
        metadata = tuple(sorted(f"{key}={value}" for key, values in common.items() for value in values))
        # of several replicas without data, only the first one is followed
        for one in (one for one in group if one.replicas in (None, 1) or (one.replicas and own_data(one))):
            if allowed_values(one.constraints.metadata) != common:
                found[one.name] = replace(one, constraints=replace(one.constraints, metadata=metadata))
    return [found.get(service.name, service) for service in services]


def _list_needed(own: Sequence[str], of_group: Iterable[Sequence[str]]) -> tuple[str, ...]:
    """Return the data beside which a service's replica runs, given those of each service in its group.

    It follows the first replica of another service, or that of its own number if they share a numbered volume.
    """
    numbered = {name for name in own if "%i" in name}
    others = {name.replace("%i", "%i" if numbered & {*names} else "1") for names in of_group for name in names}
    return outermost([*own, *(others - {name.replace("%i", "1") for name in numbered})])


def with_data(services: Sequence[Service]) -> list[Service]:
    """Return the services with the data that decide their machine.

    Each one of a group names all of the group's data, so that whichever comes first goes where they are.
    """
    found, seconds = {}, standby.interval(one for one in services if not one.is_global)
    for group in groups(services):
        own = {one.name: own_data(one) for one in group}
        given_up = {name for one in group if one.constraints.sticky is False for name in own[one.name]}
        may_leave = all(given_up.issuperset(names) for names in own.values())
        of_singles = [name.replace("%i", "1") for one in group if one.constraints.single for name in own[one.name]]
        for service in group:
            data = _list_needed(own[service.name], own.values())
            is_alone = len(group) == 1 and not (
                seconds or service.constraints.machine_id or service.constraints.machine_of
            )
            is_separate = is_alone and (service.replicas or 1) > 1 and any("%i" not in name for name in data)
            # replicas that may share their volumes do, as under docker compose
            is_separate = is_separate and not {*data} <= {*map(posixpath.normpath, service.concurrent_volumes)}
            if data:
                found[service.name] = replace(
                    service,
                    data=data,
                    separate_data=is_separate,
                    may_leave_data=may_leave,
                    standby_seconds=seconds,
                    has_single_data=any(overlaps(*pair) for pair in itertools.product(own[service.name], of_singles)),
                )
    return [found.get(service.name, service) for service in services]


def warn_of_separate_data(services: Iterable[Service]) -> list[str]:
    """Return a warning for replicas that have one volume under docker compose, and are placed with one each here."""
    return [
        f"service {one.name}: its {one.replicas} replicas have separate data in {', '.join(one.data)} on each machine:"
        " run one replica, share the data on one machine with concurrent_volumes, or use an nfs volume"
        for one in services
        if one.separate_data and one.compose_config
    ]
