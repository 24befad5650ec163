# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The steps of a release that change a database's password or its major version. Each may be repeated."""

from __future__ import annotations

import json
import logging
from collections.abc import Awaitable, Callable, Collection, Iterable, Sequence
from dataclasses import dataclass, replace
from functools import partial

from ...common.unit.actions import Action, Failure
from ...messages import database_calls as calls
from ...messages.machine_calls import ProvideImages
from ...messages.machine_requests import MachineRequest
from ...messages.releases import DEPLOYING, Release, ReleaseStatus, ReleaseUnit, ServiceProgress
from ...messages.service_names import name_replica
from ...messages.volume_calls import RunCommand
from ...messages.volumes import Volume, format_aside_label
from ...store.files import name_secrets_file
from ...store.model import LAUNCHED, LOADED
from ..data.migrations import find_settled_release
from ..data.passwords import list_servers, set_passwords
from ..data.users import Users
from ..data.volume_store import VolumeStore
from ..data.work import Worker, WorkError

log = logging.getLogger(__name__)

STAYS_UPGRADED = "All is rolled back but the database, which keeps its new version, as clients may have written to it"
# pg_isready ends with 1 while the server replays its log. One that stays silent for 10 s has its socket elsewhere.
AWAIT_RECOVERY = """[ -e "${PGDATA:-}/PG_VERSION" ] && command -v pg_isready >/dev/null || exit 0
silent=0
until pg_isready --quiet --username="${POSTGRES_USER:-postgres}" --dbname=postgres; do
    [ $? = 1 ] || [ $((silent += 1)) -lt 100 ] || exit 0
    sleep 0.1
done
"""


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

    def _find_volume(self, upgrade: calls.Upgrade) -> Volume | None:
        """Return the record of an upgrade's volume, also after a failover."""
        named = (volume for volume in self.worker.leader.records.volumes.values() if volume.name == upgrade.volume)
        return next((volume for volume in named if upgrade.machine in (volume.machine, *volume.previous)), None)

    def _is_failing_over(self, upgrade: calls.Upgrade) -> bool:
        records, volume = self.worker.leader.records, self._find_volume(upgrade)
        own = volume and (volume.move or records.is_gone(volume.machine)) and Users(records).protection(volume)
        return bool(own and own.copy)

    def _awaits_standby_copy(self, upgrade: calls.Upgrade) -> bool:
        """Whether the standby copy is of the old version, and the next one has not failed."""
        records, volume = self.worker.leader.records, self._find_volume(upgrade)
        own = Users(records).protection(volume) if volume and volume.machine == upgrade.machine else None
        if not (own and own.copy) or own.error or self.worker.snapshot(own.machine, own.application).error:
            return False
        is_old = own.copy.release != find_settled_release(records, own.application)
        return is_old and not self.worker.lost(own.machine, own.copy.machine)

    async def _read_version_elsewhere(self, upgrade: calls.Upgrade) -> int:
        """Return the version of the data to which a database has failed over; 0 if it has not, or that is unknown."""
        await self.worker.wait_until(lambda: not self._is_failing_over(upgrade), self.release.timeout)
        if (volume := self._find_volume(upgrade)) is None or volume.machine == upgrade.machine:
            return 0
        report = await self.worker.ask(volume.machine, MachineRequest.of(calls.ReadMajors((), (volume.name,))))
        found = report.get(calls.ReadMajors).data.get(volume.name, {})
        return next((side.number for side in (upgrade.new, upgrade.old) if found.get(side.folder) == side.number), 0)

    async def prepare_rollback(self) -> Release:
        """Give each database its old data, unless it was up with the new ones. Return the release to roll back.

        After a failover it gets the version of the data that it has then. The rollback goes on after any failure: no
        version opens the data of the other.
        """
        kept, undone = [], []
        for upgrade in self.release.upgrades:
            version = await self._read_version_elsewhere(upgrade)
            if version == upgrade.new.number or (not version and upgrade.unit in self.status.upgraded):
                kept.append(upgrade)
            elif not version:
                undone.append(upgrade)
        if (upgraded := tuple(sorted(upgrade.unit for upgrade in kept))) != self.status.upgraded:
            await self.update(upgraded=upgraded)
        for upgrade in (upgrade for upgrade in kept if not self._has_new_unit(upgrade)):
            await self.converge([replace(self._find_unit(upgrade), after=())])
        for upgrade in undone:
            if self._has_new_unit(upgrade):
                await self._stop([upgrade.unit])
            try:
                await self.worker.call(upgrade.machine, calls.UndoUpgrade(self.application, upgrade, self._label))
            except WorkError as error:
                log.warning("the upgrade of %s is not undone: %s", upgrade.volume, error)
        services = {self._find_unit(upgrade).service for upgrade in kept}
        return replace(self.release, undo=tuple(unit for unit in self.release.undo if unit.service not in services))

    def _knows_of(self, upgraded: set[str]) -> bool:
        """Whether the leader's copy of the records has these units as upgraded, or the release is over."""
        holder = self.worker.leader.records.applications[self.application].lock_holder
        return not holder or upgraded <= {*holder.upgraded}

    async def _await_standby_copy(self, upgrade: calls.Upgrade) -> Failure | None:
        """Keep the clients waiting while a failover would lose what they write, and lead to the old version."""
        await self.worker.wait_until(lambda: not self._awaits_standby_copy(upgrade), self.release.timeout)
        if await self._read_version_elsewhere(upgrade) != upgrade.old.number:
            return None
        name = name_replica(self.application, upgrade.unit)
        return Failure(f"The database {name} has failed over to its standby copy of version {upgrade.old.number}")

    async def _await_recovery(self, started: Collection[str]) -> None:
        """Wait until the databases of a new clone take connections. They listen while they still replay their logs."""
        servers = (
            one for seeded in self.release.seed.volumes for one in list_servers(self.release, seeded.volume.name)
        )
        unchecked = {server.name for server in servers if not server.health}
        units = {unit.name for unit in self.release.units if unit.service in unchecked}.intersection(started)
        for machine, unit in sorted(key for key in self.worker.leader.records.assigns if key[1] in units):
            try:
                await self.worker.call(machine, RunCommand(unit, json.dumps(AWAIT_RECOVERY)))
            except WorkError as error:  # an image without a shell, or a very long log, is no reason to remove the clone
                log.warning("it is not known whether %s has recovered: %s", unit, error)

    async def follow(self, step: Collection[Action]) -> Failure | None:
        """Do what is due once the units of a step are up, before any client's turn."""
        started = {action.name for action in step if action.state == LAUNCHED}
        if self.status.state == DEPLOYING:
            await self._await_recovery(started)
        upgraded = started.intersection(upgrade.unit for upgrade in self.release.upgrades)
        if upgraded and self.status.state == DEPLOYING and not self.release.seed.volumes:  # a new clone goes whole
            await self.update(upgraded=tuple(sorted(upgraded.union(self.status.upgraded))))
            await self.worker.wait_until(partial(self._knows_of, upgraded))
            for upgrade in (upgrade for upgrade in self.release.upgrades if upgrade.unit in upgraded):
                if failure := await self._await_standby_copy(upgrade):
                    return failure
        try:  # one that runs on is left to the upkeep, so that its failure blocks no release of other services
            changed = {action.name for action in step if action.kind != "none" and self.status.state == DEPLOYING}
            await set_passwords(self.worker, self.application, self.release, changed)
        except WorkError as error:
            return Failure(f"After its restore, {error}")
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
