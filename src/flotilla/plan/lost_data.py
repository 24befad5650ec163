# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Lists the folders that would start without their files. Pure; :mod:`.losses` is its only caller."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence

from ..common.unit.name import expand
from ..messages.losses import Loss, LossKind
from ..messages.machine_calls import ListResources
from ..messages.machine_requests import MachineReport
from ..messages.releases import ClusterState
from ..messages.volumes import VolumeIndex, is_folder, overlaps
from ..spec.container import Mount
from ..spec.deployment import Deployment
from ..spec.service import Service
from . import data


def find_repository(image: str) -> str:
    """Return the name of an image without its tag and digest."""
    name = image.partition("@")[0]
    return name if "/" in name.rpartition(":")[2] or ":" not in name else name.rpartition(":")[0]


def _may_be_renamed(old: Service, new: Service) -> bool:
    """Return whether two services have the same image, or each one that is named after it, as a built one is."""
    old_image, new_image = find_repository(old.image), find_repository(new.image)
    return old_image == new_image or (old_image, new_image) == (old.name, new.name)


def _name_source(mount: Mount, service: Service) -> str:
    return expand(mount.source, service.unit("1"))


class DataComparison:
    """Compares where the services of two descriptions, as releases store them, have their data.

    :param reports: what machines have said of their volumes; none if they were not asked
    """

    def __init__(
        self, before: Deployment, after: Deployment, state: ClusterState, reports: Sequence[MachineReport]
    ) -> None:
        self._before, self._after, self._state, self._reports = before, after, state, reports
        self._index = VolumeIndex(state.volumes)
        self._filled = {volume.name for volume in state.volumes if volume.used}
        self._reported = {name for report in reports for name in report.get(ListResources).volumes}
        self._mounted = {
            _name_source(mount, service) for service in after.services for mount in data.local_mounts(service)
        }
        own = {volume.name for volume in state.volumes if volume.application == after.name and volume.used}
        self._used = {
            _name_source(mount, service) for service in before.services for mount in data.local_mounts(service)
        }
        self._left = own - self._used

    def _is_new(self, name: str) -> bool:
        return not self._index.named(name) and name not in self._reported

    def _is_mounted(self, name: str) -> bool:
        return any(overlaps(name, other) for other in self._mounted)

    def _has_data(self, name: str, service: Service) -> bool:
        if name in self._filled or not service.is_global:
            return name in self._filled
        # The volumes of global services have no records, so only machines can tell that one is not there.
        if name in service.unwritten_volumes:
            return False
        is_known = self._reports and not is_folder(name) and not any(report.failure for report in self._reports)
        return name in self._reported or not is_known

    def _map_data(self, service: Service) -> dict[str, str]:
        """Map each folder at which an earlier service has data to the volume with them."""
        return {
            mount.target: name
            for mount in data.local_mounts(service)
            if not (mount.read_only or service.may_leave_data)
            if self._has_data(name := _name_source(mount, service), service)
        }

    def list_abandoned(self, service: Service) -> list[str]:
        """Return the volumes with data of an earlier service that has no successor, and that none would mount."""
        new = (other for other in self._after.services if not self._before.service(other.name))
        inherited = {name for other in new for name in self._map_earlier_data(other).values()}
        return sorted({name for name in self._map_data(service).values() if not self._is_mounted(name)} - inherited)

    def _map_earlier_data(self, service: Service) -> dict[str, str]:
        """Map folders to the volumes with the data that a service has had, also under another name."""
        if same := self._before.service(service.name):
            return self._map_data(same)
        return {
            folder: name
            for old in self._before.services
            if not self._after.service(old.name) and _may_be_renamed(old, service)
            for folder, name in self._map_data(old).items()
            if not self._is_mounted(name)
        }

    def _describe_start(self, service: Service, folder: str, old_name: str) -> tuple[str, str] | None:
        """Return what a service would have at a folder in place of its data, and the remedy; None if it has them."""
        mount = next((mount for mount in service.config.mounts if mount.target == folder), None)
        if mount is None or not mount.source:
            same = self._before.service(service.name)
            # a dry run does not know the VOLUME of an image that has yet to be pulled or built
            is_known = service.pinned_image or (same and same.image == service.image)
            is_covered = mount or any(files.target == folder for files in service.project_files)
            may_return = not (is_known or is_covered) and old_name.endswith(f"_{data.word_of(folder)}")
            return None if may_return else ("no volume", "mount that there by its name")
        name = _name_source(mount, service)
        if overlaps(name.rstrip("/"), old_name):
            return None
        if name in self._used:
            return f"the files of another folder, in {name},", "keep that name"
        if not (self._is_new(name) or name in self._left):
            return None  # somebody has filled it for this
        remedy = f"keep that name, or stop it and run 'flotilla volume cp {old_name}: {name}:'"
        return f"{'the older' if name in self._left else 'an empty'} {name}", remedy

    def list_replaced(self) -> Iterator[Loss]:
        """Yield a loss for each folder that has data, and would have no volume, an empty or older one, or another's."""
        for service in self._after.services:
            for folder, old_name in self._map_earlier_data(service).items():
                if start := self._describe_start(service, folder, old_name):
                    text = f"service {service.name} would start with {start[0]} at {folder}, and leave its data in"
                    yield Loss(LossKind.DATA, old_name, f"{text} {old_name}", start[1])

    def list_unreachable(self) -> Iterator[Loss]:
        """Yield a loss for each new volume of which a machine that does not answer may have data."""
        silent = sorted([*self._state.missing, *(report.name for report in self._reports if report.unreachable)])
        for service in self._after.services if silent and self._reports else ():
            pin = service.constraints.machine_id
            if service.may_leave_data or any(pin and machine.id.startswith(pin) for machine in self._state.machines):
                continue
            count = 1 if service.alone or service.replicas is None else service.replicas
            names = {expand(name, service.unit(str(index + 1))) for name in service.data for index in range(count)}
            for name in sorted(filter(self._is_new, names)):
                user = data.find_user(self._after.services, service, name)
                text = f"service {user.name} may have data ({name}) on {', '.join(silent)}, which did not answer"
                yield Loss(LossKind.DATA, name, text, "deploy when all machines are there")

    def list_uncopied(self, uncopied: Mapping[str, str]) -> Iterator[Loss]:
        """Yield a loss for each volume that would lack the project's files, or no longer get edits.

        :param uncopied: as in the request's deployment
        """
        had = {
            files.volume: files
            for service in self._before.services
            for files in service.project_files
            if files.volume and files.tree
        }
        needed = {name for service in self._after.services for name in service.data}
        for name, error in uncopied.items():
            if name in had or (self._reports and name in needed and self._is_new(name)):
                text, _colon, remedy = error.partition(": bring it")
                yield Loss(LossKind.DATA, name, text, f"bring it{remedy}")
        for service in self._after.services:
            for files in service.project_files:
                if files.volume in had and had[files.volume].file and not files.tree and not files.file:
                    text = f"service {service.name}: the file {files.source} is missing, and would become a folder"
                    yield Loss(LossKind.DATA, files.volume, text, "create it")
