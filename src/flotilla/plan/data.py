# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Which data each service has, and which services have to be on one machine for them. Pure.

Placement, moves, standby copies and backups all take a service's data from :func:`data_mounts`.
It depends on the description alone, to which ``paths.py`` and ``replica_data.py`` add what machines have. So a unit's
text is the same wherever its volumes are.
"""

from __future__ import annotations

import itertools
import math
import posixpath
import re
import zlib
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import replace

from ..common.network import allowed_values
from ..common.unit.glob import glob_match
from ..common.unit.records import BUILT, SYSTEM_FOLDERS
from ..messages.machine_requests import Image
from ..messages.volumes import is_folder, outermost, overlaps
from ..spec import standby
from ..spec.container import Mount
from ..spec.deployment import Deployment
from ..spec.service import PathKind, Service

#: Folders whose anonymous volumes tie no service to a machine. They are handed on there, and get no name.
SCRATCH = re.compile(
    r"((/var)?/(run|log|tmp|cache)|.*/(\.(tmp|temp|cache|next)|\.?venv|node_modules|__pycache__))(/.*)?"
    r"|.*/(tmp|temp|cache|next)"  # below an application's own folder of such a name anything may lie
)


def word_of(path: str) -> str:
    """Return a path as part of a volume's name. A hash stands for the letters that a name cannot have."""
    word = re.sub("[^A-Za-z0-9]+", "-", path).strip("-") or "folder"
    return word if path.isascii() else f"{word}-{zlib.crc32(path.strip('./').encode(errors='replace')):08x}"


def name_anonymous_volume(application: str, service: str, folder: str) -> str:
    """Return the name of the volume that a single replica gets for an anonymous one."""
    return f"{application}_{service.removeprefix(f'{application.lower()}-')}_{word_of(folder)}"


def is_in_system(name: str) -> bool:
    """Return whether a name is a path where machines have files of their own, so that they have to be asked."""
    return bool(re.fullmatch(SYSTEM_FOLDERS, name))


def normalize(mount: Mount) -> Mount:
    """Return a mount with its path as records have it."""
    return replace(mount, source=posixpath.normpath(mount.source)) if is_folder(mount.source) else mount


def list_disk_mounts(service: Service) -> list[Mount]:
    """Return a service's mounts of named volumes and of paths on its machine's disks."""
    return [normalize(one) for one in service.config.volumes if one.source and one.is_local]


def machine_mounts(mounts: Iterable[Mount], data_paths: Collection[str] = ()) -> list[Mount]:
    """Return a container's mounts of volumes that only its machine has, and of folders that are not the system's.

    :param data_paths: those in the system's folders that are a service's
    """
    found = (normalize(one) for one in mounts if one.source and one.is_on_machine)
    return [one for one in found if one.source in data_paths or not is_in_system(one.source)]


def local_mounts(service: Service) -> list[Mount]:
    """Return those of a service's :func:`machine_mounts` that are on a disk."""
    data_paths = [path for path, kind in service.paths.items() if kind is PathKind.DATA]
    return [one for one in machine_mounts(service.config.volumes, data_paths) if one.is_local]


def holds_data(mount: Mount) -> bool:
    """Whether a mount is a volume, or a folder that is written to."""
    return not (mount.read_only and is_folder(mount.source))


def data_mounts(service: Service) -> list[Mount]:
    """Return the mounts with a service's data."""
    return [one for one in local_mounts(service) if holds_data(one) and one.source not in service.unwritten_volumes]


def own_data(service: Service) -> list[str]:
    """Return the names of the volumes and folders with a service's data."""
    return [one.source for one in data_mounts(service)]


def find_user(services: Sequence[Service], service: Service, name: str) -> Service:
    """Return the service to name beside a volume of this one's ``data``, which are those of its whole group."""
    for other in (service, *services):
        if any(re.fullmatch(re.escape(source).replace("%i", r"\d+"), name) for source in own_data(other)):
            return other
    return service


def with_image_volumes(deployment: Deployment, images: Mapping[str, Image]) -> Deployment:
    """Return the deployment with a name for each anonymous volume of a single replica, which makes it data.

    These are each ``VOLUME`` of its images, and each entry of ``volumes`` that is only a folder. Those of an image that
    get no name are its service's ``image_volumes``.
    """
    services = []
    for service in deployment.services:
        mounted = {one.target for one in service.config.mounts} | {one.target for one in service.project_files}
        declared = [one.rstrip("/") for one in images.get(service.image, Image("")).volumes]
        of_image = [one for one in declared if one not in mounted and not service.config.volumes_from]
        nameless = {one.rstrip("/").replace("%%", "%"): one for one in service.volumes if re.fullmatch("/[^:]+", one)}
        is_single = not service.alone and (service.replicas or 1) == 1
        folders = [one for one in (*of_image, *nameless) if is_single and not SCRATCH.fullmatch(one)]
        added = [
            f"{name_anonymous_volume(deployment.name, service.name, one)}:{one.replace('%', '%%')}" for one in folders
        ]
        others = [one for one in service.volumes if one not in map(nameless.get, folders)]
        service = replace(service, volumes=[*others, *added]) if added else service
        services.append(replace(service, image_volumes=tuple(one for one in of_image if one not in folders)))
    return replace(deployment, services=services)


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


def _read_metadata(service: Service) -> dict[str, set[str]]:
    """Return the values that a service allows by key of metadata, without that for its built image."""
    return allowed_values(text for text in service.constraints.metadata if not text.startswith(BUILT))


def _intersect_metadata(group: Iterable[Service]) -> dict[str, set[str]]:
    """Map each key of metadata that a service of a group asks for to the values that suit all of them."""
    common: dict[str, set[str]] = {}
    for service in (one for one in group if one.replicas != 0):
        for key, values in _read_metadata(service).items():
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
            if _read_metadata(one) != common:
                of_image = (text for text in one.constraints.metadata if text.startswith(BUILT))
                found[one.name] = replace(one, constraints=replace(one.constraints, metadata=(*metadata, *of_image)))
    return [found.get(service.name, service) for service in services]


def _list_needed(own: Sequence[str], of_group: Iterable[Sequence[str]]) -> tuple[str, ...]:
    """Return the data beside which a service's replica runs, given those of each service in its group.

    It follows the first replica of another service, or that of its own number if they share a numbered volume.
    """
    numbered = {name for name in own if "%i" in name}
    others = {name.replace("%i", "%i" if numbered & {*names} else "1") for names in of_group for name in names}
    return outermost([*own, *(others - {name.replace("%i", "1") for name in numbered})])


def count_machines(service: Service) -> int:
    """Return how many machines the replicas of a service need at least."""
    replicas, limits = service.replicas or 1, service.constraints
    if service.host_ports or any(glob_match(pattern, service.unit("1")) for pattern in limits.conflicts):
        return replicas
    return math.ceil(replicas / limits.max_per_machine) if limits.max_per_machine else 1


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
            is_apart = (service.replicas or 1) > 1 and (service.separate_data or count_machines(service) > 1)
            is_separate = is_alone and is_apart and any("%i" not in name for name in data)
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
