# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Keeps the standby copies of applications up to date, and begins failovers. ``docs/standby.md`` has the rules."""

from __future__ import annotations

import asyncio
import logging
import time
from collections.abc import Iterator, Mapping
from dataclasses import replace

from ...common.unit.faults import DISK, KINDS, MEMORY, NETWORK, SYSTEMD
from ...common.unit.file import requirements, runs_once
from ...messages.volume_calls import CheckVolumes, DropSnapshots, EnterPool
from ...messages.volumes import UNCHECKED, MoveKind, MovePlan, StoredSnapshot
from ...store.model import LAUNCHED
from ..leader.conflicts import Activity, judge
from ..leader.healing import widespread
from ..leader.host import counted
from ..leader.records import ClusterRecords
from .log_records import list_lossless
from .migrations import list_applied
from .standby_checks import Readiness
from .standby_verdict import is_displaced, is_outdated, judge_standby, permits_failover, shares_zone
from .users import Protected, RefusedError, Users
from .volume_store import aborted, begin_move, write_records
from .work import Worker, WorkError, generations

log = logging.getLogger(__name__)

#: Seconds for which a standby machine may be away or drained, as for a reboot, before another one gets a whole copy.
PATIENCE = 300.0
#: Seconds beyond two intervals after which a copy is overdue, and for which the leader has to see it so.
OVERDUE = 30.0
#: Failed copies to a machine after which another one is tried, and how many machines are asked whether they fit.
TRIES, CANDIDATES = 4, 5
#: Seconds for which a copy waits for a machine that removes an earlier one.
CLEANUP_SECONDS = 60.0
#: Seconds until units are stopped once more for a move into the pool that has failed.
POOL_RETRY = 3600.0
#: The least seconds that a machine whose disk or tunnel fails has for a last copy.
LAST_COPY_SECONDS = 45.0


def may_fail_over(own: Protected, users: Users, records: ClusterRecords) -> bool:
    """Whether the cluster may start an application from its standby copy without asking anybody."""
    if not records.is_gone(own.machine) or own.machine in records.draining or not permits_failover(own, users, records):
        return False
    # what counts is what the machine was told
    told = ((name, records.assigns.get((own.machine, name))) for name in users.of(own.volumes))
    return all(requirements(name, one.options).on_partition == "stop" for name, one in told if one)


def fault_of(own: Protected, users: Users, records: ClusterRecords) -> str:
    """Return the kind of the fault for which an application leaves its machine although that is present, or ""."""
    machine = records.presence.get(own.machine)
    if not machine or not machine.faults or own.machine in records.draining:
        return ""
    if judge(records, Activity.FAULT_FAILOVER, [own.application]).obstacle:
        return ""
    kinds = machine.faults.keys() - widespread(records.presence) - {SYSTEMD, *machine.recovering}
    services = (name for name in users.of(own.volumes) if not runs_once(users.units[name].options))
    states = [records.states.get((own.machine, name)) for name in services]
    if any(state and state.is_culprit for state in states):  # it would use up the standby's machine too
        kinds -= {DISK, MEMORY}
    is_down = any(one and one.job == LAUNCHED and one.active in ("activating", "failed") for one in states)
    # a container runs on without its engine, and so do its standby copies
    harmful = kinds if is_down else kinds & {NETWORK, DISK}
    return next((kind for kind in KINDS if kind in harmful and own.copy and not own.error), "")


def is_overdue(own: Protected, now: float) -> bool:
    """Whether a copy is too old for a failover. It does not age while the services are stopped for a move."""
    is_aging = not any(one.is_stopped for one in own.volumes)
    return own.copy is not None and not own.copy.late and is_aging and now > own.copy.time + 2 * own.seconds + OVERDUE


def rank_standbys(own: Protected, users: Users, records: ClusterRecords, now: float, drained: float) -> list[str]:
    """Return the ids of the machines that may get the next copy, the best first. Raises :class:`~.leader.WorkError`.

    :param drained: seconds for which the machine with the copy has been drained
    """
    may_return = own.copy and not records.is_vacated(own.copy.machine)
    if own.copy and may_return and records.is_gone(own.copy.machine) and now < own.copy.time + own.seconds + PATIENCE:
        raise WorkError(f"its standby machine {records.host_name(own.copy.machine)} is not present: bring it back")
    refusals = users.refusals(own.volumes)
    fitting = [machine for machine, why in refusals.items() if not why]
    stays = (may_return and drained < PATIENCE) or not fitting
    if own.copy and own.copy.machine in records.draining.keys() & refusals and stays:
        return [own.copy.machine]
    if not fitting:
        raise WorkError(f"no other machine could run it: {counted(refusals.values()) or 'add one'}")
    # one that has a snapshot needs only what has changed since
    having = {one.machine: one.name for one in records.snapshots.values() if one.application == own.application}
    ranks = {one: (not shares_zone(records, own.machine, one), one in having, having.get(one, "")) for one in fitting}
    return sorted(fitting, key=ranks.__getitem__, reverse=True)


def is_waiting_for_cleanup(users: Users, own: Protected | None, records: ClusterRecords) -> bool:
    """Whether no machine can take a copy now, and a present one has yet to remove what the volumes have left there."""
    if own is None or records.is_gone(own.machine):
        return False
    is_left = any(not records.is_gone(machine) for volume in own.volumes for machine in volume.leftovers)
    return is_left and all(users.refusals(own.volumes).values())


def _asks_for_standby(application: str, users: Users) -> bool:
    return any(one.needs.standby for one in users.units.values() if one.application == application)


def needless(users: Users, records: ClusterRecords) -> Iterator[StoredSnapshot]:
    """Yield the snapshots on present machines that can go. They outlive their application, as volumes do."""
    for one in records.snapshots.values() if not records.broken else ():
        own, application = users.protected.get(one.application), records.applications.get(one.application)
        volumes = [volume for volume in records.volumes.values() if volume.application == one.application]
        if records.is_gone(one.machine) or judge(records, Activity.DROP_SNAPSHOTS, [one.application], volumes).obstacle:
            continue
        if own is None:
            copies = (other for other in records.snapshots.values() if other.application == one.application)
            is_given_up = application and application.current and not _asks_for_standby(one.application, users)
            is_empty = not one.generations or not any(other.is_copy and other.generations for other in copies)
            if is_empty or (is_given_up and not records.is_gone(one.source)):
                yield one
            continue
        needed = (own.machine, own.copy.machine) if own.copy else ()
        is_spare = one.machine not in needed and not any(map(records.is_gone, needed))
        if is_spare and permits_failover(own, users, records):
            yield one


class Standbys:
    """Each method is a piece of the leader's work, which looks at the registry anew. They raise EtcdError."""

    def __init__(self, worker: Worker, readiness: Readiness, outgrown: Mapping[str, str]) -> None:
        """:param outgrown: by application, the name of a copy that is to be replaced early"""
        self._outgrown = outgrown
        self._worker, self._leader, self._readiness = worker, worker.leader, readiness
        self._chosen_at: dict[str, float] = {}
        """When the standby machine of each application was last chosen, in seconds since the epoch."""
        self._failed: dict[tuple[str, str], int] = {}
        """How many copies in a row have failed, by machine and application."""
        self._took: dict[str, float] = {}
        """Seconds that the last copy of each application has taken."""
        self._stopped_at: dict[str, float] = {}
        """When each was last stopped to enter the pool (monotonic)."""
        self._attempts: dict[tuple[str, str], dict[MoveKind, float]] = {}
        """When a move from a fault was begun (monotonic), by application and machine, and then by its kind."""
        self._refused_at: dict[tuple[str, str], float] = {}
        """When such a move was first refused (monotonic)."""
        self._drained_at: dict[str, float] = {}
        """When the standby machine of each was first seen drained (monotonic)."""

    def due_at(self, own: Protected, users: Users) -> float:
        """When the next copy has to begin, so that it arrives within the interval; in seconds since the epoch."""
        name, copy, records = own.application, own.copy, self._leader.records
        # one that is ahead was made by an earlier leader's clock
        if copy is None or copy.time > time.time() or is_outdated(own, copy, records):
            return 0.0
        if is_displaced(own, users, records) or self._outgrown.get(name) == copy.name:
            return 0.0
        # a failover would repeat a migration that works on other volumes too, on rows that have had it
        if list_lossless(own, users, records) and not list_applied(records, name).items() <= copy.migrations.items():
            return 0.0
        due = copy.time + own.seconds - min(1.5 * self._took.get(name, 0.0), own.seconds / 2)
        retry = self._chosen_at.get(name, 0.0) + PATIENCE
        return retry if retry < due and (copy.warning or not judge_standby(own, users, records).is_proved) else due

    def _drained(self, own: Protected) -> float:
        if not own.copy or own.copy.machine not in self._leader.records.draining:
            self._drained_at.pop(own.application, None)
            return 0.0
        return time.monotonic() - self._drained_at.setdefault(own.application, time.monotonic())

    def _look(self, application: str) -> tuple[Users, Protected | None]:
        users = Users(self._leader.records)
        own = users.protected.get(application)
        return users, own if own and not any(one.move for one in own.volumes) else None

    async def _choose(self, own: Protected, users: Users) -> str:
        """Return the best machine that passes its check. If none does, the data are at least copied to the first."""
        name, copy = own.application, own.copy
        self._chosen_at[name] = time.time()
        ranked = rank_standbys(own, users, self._leader.records, time.time(), self._drained(own))
        ranked.sort(key=lambda one: self._failed.get((one, name), 0) // TRIES)
        for machine in ranked[:CANDIDATES] if ranked[1:] else ():
            if copy and machine == copy.machine and not copy.has_failed_check:
                return machine
            report = (await self._readiness.ask(machine, [own], users))[name]
            if self._readiness.find_obstacle(machine, report) in ("", UNCHECKED):
                return machine
        return ranked[0]

    async def copy(self, application: str) -> bool:
        """Bring an application's standby copy up to date, or record why not. Returns whether it has not failed."""
        users, own = self._look(application)
        if is_waiting_for_cleanup(users, own, self._leader.records):
            await self._worker.wait_until(  # after that time the copy fails, and says why
                lambda: not is_waiting_for_cleanup(*self._look(application), self._leader.records), CLEANUP_SECONDS
            )
            users, own = self._look(application)
        if own is None:
            return True
        here, begun = self._worker.snapshot(own.machine, application), time.monotonic()
        try:
            await self._worker.store([replace(here, error="")])
            if own.error:
                raise WorkError(own.error)
            target = await self._choose(own, users)
            is_in_pool = (here.is_of(own.volumes) and not here.error) or await self._enter_pool(own)
            if is_in_pool:
                self._failed[target, application] = self._failed.get((target, application), 0) + 1
                work = self._worker.send_snapshot(own, target)
                await self._worker.watching(work, lambda: self._objection(own, target))
                del self._failed[target, application]
                self._took[application] = time.monotonic() - begun
        except WorkError as error:
            if not self._objection(own):
                log.warning("standby of %s: %s", application, error)
                failure = f"its standby copy fails: {error}"
                await self._worker.store([replace(self._worker.snapshot(own.machine, application), error=failure)])
                return False
        return True

    def _objection(self, own: Protected, *machines: str) -> str:
        now = (self._leader.records.volumes.get(one.key) for one in own.volumes)
        return "it moves" if any(one is None or one.move for one in now) else self._worker.lost(own.machine, *machines)

    async def _enter_pool(self, own: Protected) -> bool:
        """Return whether all volumes have snapshots. If not, it copies them once, and begins their move."""
        name = own.application
        call = EnterPool(name, generations(own.volumes))
        if await self._worker.watching(self._worker.call(own.machine, call), lambda: self._objection(own)):
            return True
        failure = next((one.error for one in own.volumes if one.error), "")
        if failure and time.monotonic() < self._stopped_at.get(name, -POOL_RETRY) + POOL_RETRY:
            raise WorkError(failure)
        users, now = self._look(name)
        if now and await self._begin(MovePlan(now.volumes, users.of(now.volumes), now.machine), MoveKind.POOL):
            self._stopped_at[name] = time.monotonic()
        return False

    async def _begin(self, plan: MovePlan, kind: MoveKind) -> bool:
        leader = self._leader
        if revision := (await begin_move(self._worker.etcd, leader.records, plan, kind, [leader.guard]))[0]:
            await leader.changed_since(revision - 1)
        return bool(revision)

    async def fail_over(self, application: str) -> None:
        """Begin the move of an application whose machine is lost, or record why it has to wait."""
        users, own = self._look(application)
        if own and may_fail_over(own, users, self._leader.records):
            try:
                await self._begin(users.plan_move(own.volumes[0], "", MoveKind.FAILOVER), MoveKind.FAILOVER)
            except RefusedError as error:
                here = self._worker.snapshot(own.machine, application)
                await self._worker.store([replace(here, error=f"its failover waits: {error}")])

    def forget_ended_faults(self) -> None:
        present = self._leader.records.presence
        self._attempts = {
            key: one for key, one in self._attempts.items() if key[1] in present and present[key[1]].faults
        }
        self._refused_at = {key: since for key, since in self._refused_at.items() if key in self._attempts}

    async def leave_fault(self, application: str) -> None:
        """Begin the move of an application whose machine has a fault: with a last copy if one can be made."""
        users, own = self._look(application)
        if not own or not own.copy or not (fault := fault_of(own, users, self._leader.records)):
            return
        # an attempt has failed if the volumes are still here
        tried = self._attempts.setdefault((application, own.machine), {})
        kind = MoveKind.FAULT_FAILOVER if MoveKind.FAULT in tried else MoveKind.FAULT
        is_too_soon = time.monotonic() < tried.get(kind, -PATIENCE) + PATIENCE
        if kind.uses_standby_copy and (is_too_soon or not permits_failover(own, users, self._leader.records)):
            return
        try:
            if await self._begin(users.plan_move(own.volumes[0], own.copy.machine, kind), kind):
                tried[kind] = time.monotonic()
        except RefusedError as error:
            # A long backup holds up a move, but no failover. Without its tunnel the application is down meanwhile.
            since = self._refused_at.setdefault((application, own.machine), time.monotonic())
            if fault == NETWORK and time.monotonic() > since + LAST_COPY_SECONDS:
                tried.setdefault(MoveKind.FAULT, since)
            here = self._worker.snapshot(own.machine, application)
            await self._worker.store([replace(here, error=f"it stays on a machine with a fault: {error}")])

    async def limit_last_copy(self, application: str, token: str) -> None:
        """End the move with this token if a disk or a tunnel holds it up, so that the standby copy is used."""
        await asyncio.sleep(max(LAST_COPY_SECONDS, 3 * self._took.get(application, 0.0)))
        records = self._leader.records
        if group := [one for one in records.volumes.values() if one.is_in_move(token)]:
            self._attempts.setdefault((application, group[0].machine), {})[MoveKind.FAULT] = time.monotonic()
            changed = aborted(group, "its machine has given no last copy")
            await write_records(self._worker.etcd, records, changed, guards=[self._leader.guard])

    async def mark_late(self, application: str) -> None:
        """After a power cut or a loss of quorum any copy is overdue for a moment, although nothing was written."""
        await asyncio.sleep(OVERDUE)
        own = Users(self._leader.records).protected.get(application)
        if own and own.copy and is_overdue(own, time.time()) and not self._leader.records.is_gone(own.machine):
            name = own.copy.name
            await self._worker.amend(own.copy.key, lambda one: replace(one, late=True) if one.name == name else one)

    async def drop(self, snapshot: StoredSnapshot) -> None:
        """Remove a snapshot, unless its volumes have lost their data meanwhile, as only their machine can tell."""
        records = self._leader.records
        volumes = filter(None, (records.volumes.get((snapshot.source, name)) for name in snapshot.generations))
        if used := tuple(one.identity for one in volumes if one.used):
            await self._worker.call(snapshot.source, CheckVolumes(used))
        if snapshot in needless(Users(self._leader.records), self._leader.records):
            await self._worker.rescue(snapshot)
            await self._worker.call(snapshot.machine, DropSnapshots(snapshot.application))
            await self._worker.store(gone=[snapshot])
