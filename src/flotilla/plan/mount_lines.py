# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Says of each new or changed mount what becomes of its files: whether they are kept, shared and saved. Pure."""

from __future__ import annotations

import re

from ..common.unit.records import EMPTIED_AT_BOOT
from ..messages.releases import Change, ClusterState
from ..messages.volumes import is_folder, overlaps
from ..spec.container import Mount
from ..spec.deployment import Deployment
from ..spec.service import PathKind, Service
from . import data

MOUNT = "mount"


def _describe_sharing(mount: Mount, service: Service, deployment: Deployment) -> list[str]:
    others = sorted(
        other.name
        for other in deployment.services
        if other.name != service.name and any(overlaps(mount.source, one.source) for one in data.local_mounts(other))
    )
    words = [f"shared with {', '.join(others)}"] if others else []
    is_copy = mount.source in service.unwritten_volumes
    if service.is_global:
        return [*words, "each machine has its own"]
    if (service.replicas or 1) < 2:
        return words
    if "%i" in mount.source:
        return [*words, "each replica has its own"]
    if service.separate_data or (is_copy and not (service.shares_copies or service.data)):
        return [*words, "not shared by replicas on different machines"]
    return [*words, "shared by its replicas, which run on one machine" + (" (:ro spreads them)" if is_copy else "")]


def _describe_path(mount: Mount, service: Service) -> str:
    """Return the words for a path of the machine that is none of a service's data."""
    kind = service.paths.get(mount.source)
    if kind is PathKind.DATA:
        return "read where another service writes it"
    words = "read from its machine" if mount.read_only else "the machine's own, not moved, not backed up"
    if kind is PathKind.SOUGHT and not service.machines:
        return f"{words}, empty where that lacks it"
    return f"{words}, so it runs on {' or '.join(service.machines)}" if kind is PathKind.SOUGHT else words


def _describe(mount: Mount, service: Service, deployment: Deployment) -> str:
    if not mount.is_on_machine:
        return "on a file server, shared by all machines, not backed up"
    if not mount.is_local:
        return "in memory, not kept"
    if not mount.source:
        if service.ends or re.fullmatch(EMPTIED_AT_BOOT, mount.target):
            return "not kept"
        return "kept through updates unless the image fills it, not moved, not backed up"
    if mount.source in service.unwritten_volumes:
        return ", ".join(["kept once it is written to", *_describe_sharing(mount, service, deployment)])
    if is_folder(mount.source) and mount not in data.data_mounts(service):
        return _describe_path(mount, service)
    words = ["kept until its machine is lost" if service.may_leave_data else "kept"]
    words += _describe_sharing(mount, service, deployment)
    words += ["copied to a standby"] if service.standby_seconds else []
    is_saved = deployment.backup and not (mount.read_only and mount.source in deployment.external)
    return ", ".join([*words, "backed up" if is_saved else "not backed up"])


def _describe_all(deployment: Deployment) -> list[Change]:
    lines = []
    for service in deployment.services:
        sources = {files.volume: files.source for files in service.project_files if files.volume}
        of_image = (Mount("", target) for target in service.image_volumes)
        for mount in map(data.normalize, (*service.config.volumes, *of_image)):
            source = sources.get(mount.source, mount.source)
            place = f"{source}:{mount.target}" if source else mount.target
            lines.append(Change(service.name, MOUNT, f"{place}  {_describe(mount, service, deployment)}"))
    return lines


def list_mount_lines(deployment: Deployment, before: Deployment, state: ClusterState) -> tuple[Change, ...]:
    """Return a line for each mount of a completed deployment that the one before lacks, or treats otherwise."""
    had = set(_describe_all(before))
    new = (line for line in _describe_all(deployment) if line not in had)
    return tuple(Change(line.service, MOUNT, state.with_names(line.detail)) for line in new)
