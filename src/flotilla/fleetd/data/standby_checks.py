# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Checks on standby machines that a failover would work now, and brings them the images that they lack."""

from __future__ import annotations

import logging
from collections.abc import Mapping, Sequence
from dataclasses import replace
from functools import partial

from ...common.unit.name import expand
from ...messages.data_calls import CheckStandbys, StandbyNeeds, StandbyReport
from ...messages.machine_calls import ProvideImages
from ...messages.volumes import UNCHECKED, StoredSnapshot
from ...plan.standby import list_machine_paths
from ...spec.deployment import Deployment
from .standby_verdict import find_zone_warning
from .users import Protected, Users
from .work import Worker, WorkError, read_current

log = logging.getLogger(__name__)
#: Seconds between two checks of a machine. With the call's time-out, damage is known within a minute.
CHECK_SECONDS = 25.0


def list_needs(own: Protected, users: Users, deployment: Deployment, snapshot: str) -> StandbyNeeds:
    """Return what a machine needs for an application's failover. Other services may die with the data's machine too."""
    units = [users.units[name] for name in users.of(own.volumes)]
    services = [(one.name, service) for one in units if (service := deployment.service(one.mark("Service")))]
    paths = {expand(path, name) for name, one in services for path in list_machine_paths(one, required_only=True)}
    images = {one.pinned_image or one.image for _name, one in services if not one.schedule}
    free = (one for one in deployment.services if not (one.is_global or one.constraints.machine_id))
    others = {one.pinned_image or one.image for one in free if one.replicas != 0}
    return StandbyNeeds(
        own.application,
        snapshot,
        volumes=tuple(one.name for one in own.volumes),
        images=tuple(sorted(images)),
        other_images=tuple(sorted(others - images)),
        paths=tuple(sorted(path for path in paths if "%" not in path)),
        containers=tuple(expand(one.claims.container, one.name) for one in units),
        ports=tuple(port for one in units for port in one.claims.ports),
    )


def apply_report(
    checked: StoredSnapshot, report: StandbyReport, warning: str, record: StoredSnapshot
) -> StoredSnapshot:
    """Return the record of a copy after a check that began when it was ``checked``."""
    if (record.source, record.release) != (checked.source, checked.release):
        return record
    if not report.has_copy and record.name == checked.name:
        return StoredSnapshot(record.application, record.machine)
    return replace(record, obstacle=report.obstacle, warning=warning)


class Readiness:
    """The methods raise EtcdError.

    :ivar missing_images: by the ids of standby machines, those that the last check has missed
    """

    def __init__(self, worker: Worker) -> None:
        self._worker = worker
        self.missing_images: dict[str, tuple[str, ...]] = {}
        self._image_errors: dict[tuple[str, str], str] = {}

    async def ask(self, machine: str, protected: Sequence[Protected], users: Users) -> Mapping[str, StandbyReport]:
        """Return by application what a machine lacks. One that does not answer is an obstacle."""
        worker, needs = self._worker, []
        try:
            for own in protected:
                _release, deployment = await read_current(worker.etcd, worker.leader.records, own.application)
                needs.append(list_needs(own, users, deployment, worker.snapshot(machine, own.application).name))
            return await worker.call(machine, CheckStandbys(tuple(needs)))
        except WorkError as error:
            return {own.application: StandbyReport(obstacle=f"cannot be checked: {error}") for own in protected}

    def _explain_images(self, machine: str, names: Sequence[str]) -> str:
        errors = ((name, self._image_errors.get((machine, name))) for name in names)
        return next((f"lacks the image {name} ({why}): deploy again" for name, why in errors if why), "")

    def find_obstacle(self, machine: str, report: StandbyReport) -> str:
        """Return why a machine could not take a failover, or ""; UNCHECKED until it has tried to get its images."""
        if report.obstacle or not report.missing_images:
            return report.obstacle
        return self._explain_images(machine, report.missing_images) or UNCHECKED

    async def check(self, machine: str) -> None:
        """Record for each standby copy on a machine whether it could take a failover."""
        records = self._worker.leader.records
        users = Users(records)
        copies = [(own, own.copy) for own in users.protected.values() if own.copy and own.copy.machine == machine]
        if not (copies := [(own, copy) for own, copy in copies if not own.volumes[0].move]):
            return
        reports = await self.ask(machine, [own for own, _copy in copies], users)
        self.missing_images[machine] = tuple(
            sorted({name for one in reports.values() for name in (*one.missing_images, *one.missing_other_images)})
        )
        for own, copy in copies:
            report = replace(reports[own.application], obstacle=self.find_obstacle(machine, reports[own.application]))
            lack = self._explain_images(machine, report.missing_other_images)
            lack = lack and f"its standby machine {records.host_name(machine)} {lack}"
            warning = find_zone_warning(own, copy, records) or lack
            await self._worker.amend(copy.key, partial(apply_report, copy, report, warning))

    async def provide_images(self, machine: str) -> None:
        """Bring a standby machine the images that it lacks, so that a failover needs no registry, and check again."""
        for name in self.missing_images.get(machine, ()):
            try:
                await self._worker.call(machine, ProvideImages((name,)))
                self._image_errors.pop((machine, name), None)
            except WorkError as error:
                log.warning("the standby machine %s", error)
                self._image_errors[machine, name] = str(error)
        self.missing_images.pop(machine, None)
        await self.check(machine)
