# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The steps of a release that change a database's password or its major version. Each may be repeated."""

from __future__ import annotations

import logging
from collections.abc import Awaitable, Callable, Collection, Iterable, Sequence
from dataclasses import dataclass, replace

from ...common.unit.actions import Action, Failure
from ...messages import database_calls as calls
from ...messages.machine_calls import ProvideImages
from ...messages.releases import DEPLOYING, Release, ReleaseStatus, ReleaseUnit, ServiceProgress
from ...messages.service_names import name_replica
from ...messages.volumes import format_aside_label
from ...store.files import name_secrets_file
from ...store.model import LAUNCHED, LOADED
from ..data.volume_store import VolumeStore
from ..data.work import Worker, WorkError

log = logging.getLogger(__name__)

STAYS_UPGRADED = "All is rolled back but the database, which keeps its new version, as clients may have written to it"


@dataclass(frozen=True)
class DatabaseSteps:
    """All methods raise EtcdError.

    :ivar converge: stores units, and waits until they are as wanted
    :ivar update: changes fields of the release's status
    """

    worker: Worker
    application: str
    release: Release
    status: ReleaseStatus
    converge: Callable[[Sequence[ReleaseUnit]], Awaitable[Failure | None]]
    update: Callable[..., Awaitable[None]]

    @property
    def _label(self) -> str:
        return format_aside_label(self.status.created)

    def _find_unit(self, upgrade: calls.Upgrade) -> ReleaseUnit:
        return next(unit for unit in self.release.units if unit.name == upgrade.unit)

    def _has_new_unit(self, upgrade: calls.Upgrade) -> bool:
        stored = self.worker.leader.records.units.get(upgrade.unit)
        return stored is not None and tuple(stored.options) == self._find_unit(upgrade).options

    async def _stop(self, *steps: Iterable[str]) -> Failure | None:
        for names in steps:
            stored = filter(None, map(self.worker.leader.records.units.get, names))
            units = [ReleaseUnit(unit.name, LOADED, unit.options, claims=unit.claims) for unit in stored]
            if failure := await self.converge(units):
                return failure
        return None

    async def _take_inventory(self, machine: str) -> None:
        """Have the cluster record what is set aside. If that fails, ``volume ls`` does."""
        await VolumeStore(self.worker.etcd, self.worker.leader.keys, self.worker.ask).take_inventory([machine])

    async def upgrade(self) -> Failure | None:
        """Stop each database that gets a later version, and give it converted data. The release then starts it."""
        upgrades = [upgrade for upgrade in self.release.upgrades if not self._has_new_unit(upgrade)]
        try:
            for upgrade in upgrades:
                await self.worker.call(upgrade.machine, ProvideImages((upgrade.old.image, upgrade.new.image)))
                await self.worker.call(upgrade.machine, calls.CheckUpgrade(self.application, upgrade, self._label))
            for upgrade in upgrades:
                if failure := await self._stop(upgrade.stops, [upgrade.unit]):
                    return failure
                detail = f"its data are converted to PostgreSQL {upgrade.new.number}"
                await self.update(progress=(ServiceProgress(self._find_unit(upgrade).service, detail=detail),))
                await self.worker.call(upgrade.machine, calls.ConvertData(self.application, upgrade, self._label))
                await self.worker.call(upgrade.machine, calls.InstallUpgrade(self.application, upgrade, self._label))
                await self._take_inventory(upgrade.machine)
        except WorkError as error:
            return Failure(f"The data of PostgreSQL cannot be converted: {error}")
        return None

    async def prepare_rollback(self) -> Release:
        """Give each database its old data, unless it was up with the new ones. Return the release to roll back.

        The rollback goes on after any failure: no version opens the data of the other.
        """
        kept = [upgrade for upgrade in self.release.upgrades if upgrade.unit in self.status.upgraded]
        for upgrade in (upgrade for upgrade in self.release.upgrades if upgrade not in kept):
            if self._has_new_unit(upgrade):
                await self._stop([upgrade.unit])
            try:
                await self.worker.call(upgrade.machine, calls.UndoUpgrade(self.application, upgrade, self._label))
            except WorkError as error:
                log.warning("the upgrade of %s is not undone: %s", upgrade.volume, error)
        services = {self._find_unit(upgrade).service for upgrade in kept}
        return replace(self.release, undo=tuple(unit for unit in self.release.undo if unit.service not in services))

    async def follow(self, step: Iterable[Action]) -> Failure | None:
        """Do what is due once the units of a step are up, before any client's turn."""
        started = {action.name for action in step if action.state == LAUNCHED}
        upgraded = started.intersection(upgrade.unit for upgrade in self.release.upgrades)
        if upgraded and self.status.state == DEPLOYING and not self.release.seed.volumes:  # a new clone goes whole
            await self.update(upgraded=tuple(sorted(upgraded.union(self.status.upgraded))))
        return await self._set_passwords(units) if (units := started.intersection(self.release.passwords)) else None

    async def _set_passwords(self, units: Collection[str]) -> Failure | None:
        """Give databases the passwords that they were started with; in a rollback those are the earlier ones."""
        records = self.worker.leader.records
        places = sorted(key for key in records.assigns if key[1] in units)
        if unplaced := {*units} - {unit for _machine, unit in places}:
            name = name_replica(self.application, min(unplaced))
            return Failure(f"The database {name} has no machine, and cannot take its password: see 'flotilla ps'")
        file = name_secrets_file(self.application)
        file = file if await self.worker.etcd.get(records.keys.file(file)) else ""
        for machine, unit in places:
            try:
                await self.worker.call(machine, calls.SetPassword(unit, file, self.release.passwords[unit]))
            except WorkError as error:
                name = name_replica(self.application, unit)
                return Failure(f"The database {name} does not take its password: {error}", unit, machine)
        return None
