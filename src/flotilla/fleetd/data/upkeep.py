# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""The leader's work on volumes: moves, standby copies, inventories, and removing what is left."""

from __future__ import annotations

import asyncio
import logging
import math
import secrets
import time
from collections.abc import Callable, Coroutine, Hashable, Iterator
from dataclasses import replace
from functools import partial
from typing import Any, TypeVar

from ... import etcd as e
from ...common.unit.faults import DISK, NETWORK
from ...messages.machine_calls import RemoveVolume
from ...messages.machine_requests import Call, MachineRequest
from ...messages.volume_calls import InspectVolume, MarkVolumes, MeasureRoom
from ...messages.volumes import STANDBY_RETRY, UNCHECKED, VOLUME_NAME, Marker, Volume
from ...runtime.tasks import cancel_and_wait
from ..leader.conflicts import Activity, judge
from ..leader.loop import LeaderLoop
from . import passwords, window_upkeep
from .commit_logs import CommitLogs
from .inventory import list_global_data
from .kept_copies import is_snapshot
from .log_archive import LogArchives
from .moves import Move
from .standby import OVERDUE, Standbys, fault_of, is_overdue, may_fail_over, needless
from .standby_checks import CHECK_SECONDS, Readiness
from .standby_verdict import permits_failover
from .users import Key, Protected, Users
from .volume_store import Ask, VolumeStore, clear_leftover, write_records
from .work import Worker, WorkError

log = logging.getLogger(__name__)

T = TypeVar("T")
GATHER = 0.05  # least seconds between two looks at the registry
RETRY_SECONDS = 30.0
MEASURE_SECONDS = 3600.0
ROOM_SECONDS = 60.0  # between two looks at a pool in which kept snapshots grow
SETTLE_SECONDS = 10.0  # from a change to the inventory that follows it, which must not slow a start down
Work = Callable[[], Coroutine[Any, Any, bool | None]]


class VolumeUpkeep:
    """``ask`` has a machine answer a request."""

    def __init__(self, leader: LeaderLoop, client: e.Etcd, ask: Ask) -> None:
        self._leader, self._etcd, self._ask = leader, client, ask
        self._worker = Worker(leader, client, ask)
        self._readiness = Readiness(self._worker)
        self._logs, self._archives = CommitLogs(self._worker), LogArchives(self._worker)
        self._standbys = Standbys(self._worker, self._readiness, self._logs.outgrown)
        self._inventories: dict[str, set[object]] = {}
        """By machine, what the records said of it when it last told what it has."""
        self._next_look = math.inf
        """When a standby or an old copy needs attention although nothing has changed (monotonic)."""
        self._rests: dict[Hashable, float] = {}
        """For each piece of work that was done or has failed, when it may be done again (monotonic)."""

    async def run(self) -> None:
        """Work until it is cancelled, which the leader does when it stops leading."""
        running: dict[Hashable, asyncio.Task[None]] = {}
        self._inventories.clear()
        self._rests["measure"] = time.monotonic() + MEASURE_SECONDS
        try:
            while True:
                revision, now = self._leader.revision, time.monotonic()
                self._rests = {name: end for name, end in self._rests.items() if end > now}
                running = {subject: task for subject, task in running.items() if not task.done()}
                for subject, name, rest, work in self._due():
                    if subject not in running and name not in self._rests:
                        running[subject] = asyncio.create_task(self._do(name, rest, work))
                await asyncio.sleep(GATHER + 10 * (time.monotonic() - now))
                await self._pause(revision, [*running.values()])
        finally:
            await cancel_and_wait(*running.values())

    async def _pause(self, revision: int, tasks: list[asyncio.Task[None]]) -> None:
        change = asyncio.create_task(self._leader.changed_since(revision))
        end = min([self._next_look, *self._rests.values()])
        seconds = end - time.monotonic() if end < math.inf else None
        try:
            await asyncio.wait([change, *tasks], timeout=seconds, return_when=asyncio.FIRST_COMPLETED)
        finally:
            change.cancel()

    async def _do(self, name: Hashable, rest: float, work: Work) -> None:
        try:
            if await work() is False:
                rest = STANDBY_RETRY
        except (e.EtcdError, WorkError) as error:
            log.warning("cannot work on volumes: %s", error)
            rest = min(rest, RETRY_SECONDS)
        except Exception:  # a bug must not end the leadership again and again
            log.exception("work on volumes: %s", name)
            rest = RETRY_SECONDS
        self._rests[name] = time.monotonic() + rest

    def _due(self) -> Iterator[tuple[Hashable, Hashable, float, Work]]:
        """Yield each piece of work: what it is about, its name, the seconds until it may be repeated, and itself."""
        records = self._leader.records
        is_new = any(not one.used and not records.is_gone(one.machine) for one in records.volumes.values())
        has_standby = bool(records.snapshots or records.commit_logs) or any(
            one.needs.standby for one in records.units.values()
        )
        has_old_copy = any(one.kept_until for one in records.volumes.values())
        users, self._next_look = Users(records) if is_new or has_standby or has_old_copy else None, math.inf
        if users and has_standby:
            yield from self._standby_work(users)
            yield from self._logs.list_work(users)
            yield from window_upkeep.list_work(self._worker, users)
        yield from self._archives.list_work()
        yield from passwords.list_work(self._worker)
        yield from self._list_written_work()
        yield from self._list_inventory_work()
        for key, volume in list(records.volumes.items()):
            if move := volume.move:
                yield move.token, move.token, 1.0, partial(self._move, move.token)
                continue
            for machine, token in volume.leftovers.items():
                if not records.is_gone(machine):
                    yield key, (key, machine, token), RETRY_SECONDS, partial(self._discard, volume, machine)
            if records.is_gone(volume.machine):
                continue
            if volume.kept_until and users:
                yield from self._old_copy_work(volume, users)
            if users and not volume.used:
                yield from self._list_confirmation(volume, users)

    def _list_confirmation(self, volume: Volume, users: Users) -> Iterator[tuple[Hashable, Hashable, float, Work]]:
        """That of a new clone's volume waits: the data are only a copy, and their database is still recovering."""
        own = self._leader.records.applications.get(volume.application)
        left = own.releases[0].created + SETTLE_SECONDS - time.time() if own and own.clone and own.releases else 0
        if 0 < left <= SETTLE_SECONDS:
            self._next_look = min(self._next_look, time.monotonic() + left)
        elif (started := self._started(users, volume)) is not None:
            yield volume.key, (volume.key, started), RETRY_SECONDS, partial(self._confirm, volume, bool(started))

    def _list_changed_machines(self) -> dict[str, set[object]]:
        """Return the machines that have come, or whose records have changed, since their last inventory."""
        records, shared = self._leader.records, list_global_data(self._leader.records)
        known: dict[str, set[object]] = {
            one: {records.creates[records.keys.presence(one)], *shared} for one in records.presence
        }
        for volume in (one for one in records.volumes.values() if one.used and one.machine in known):
            token = volume.move and volume.move.token
            known[volume.machine].add((volume.name, volume.generation, token, volume.application))
        return {one: facts for one, facts in known.items() if self._inventories.get(one) != facts}

    def _list_inventory_work(self) -> Iterator[tuple[Hashable, Hashable, float, Work]]:
        """In a cluster without any data the machines are asked only by ``volume ls``."""
        records = self._leader.records
        if records.volumes or records.snapshots or records.found or list_global_data(records):
            yield "measure", "measure", MEASURE_SECONDS, self._measure
            if self._list_changed_machines():
                yield "inventory", "inventory", 0.0, self._take_inventory

    async def _measure(self) -> None:
        await VolumeStore(self._etcd, self._leader.keys, self._ask).take_inventory(measure=True)

    async def _take_inventory(self) -> bool:
        await asyncio.sleep(SETTLE_SECONDS)
        if not (machines := self._list_changed_machines()):
            return True
        again = await VolumeStore(self._etcd, self._leader.keys, self._ask).take_inventory(machines)
        self._inventories |= {one: facts for one, facts in machines.items() if one not in again}
        for failure in filter(None, again.values()):
            log.warning("no inventory of volumes from %s", failure)
        return not again

    def _list_written_work(self) -> Iterator[tuple[Hashable, Hashable, float, Work]]:
        """Yield the recording of each volume that a machine reports as written to."""
        records = self._leader.records
        for machine in list(records.presence.values()):
            for name, application in machine.written.items():
                if (key := (machine.id, name)) not in records.volumes and VOLUME_NAME.fullmatch(name):
                    volume = Volume(name, machine.id, application)
                    yield key, (key, "written"), 1.0, partial(self._record_written, volume)

    async def _record_written(self, volume: Volume) -> None:
        """Make the record of a volume, unless it has been moved or removed since its machine reported it."""
        leader, report = self._leader, await self._call(volume, InspectVolume(volume.name))
        if report and report.exists and volume.key not in leader.records.volumes:
            await write_records(self._etcd, leader.records, [volume], guards=[leader.guard])

    def _old_copy_work(self, volume: Volume, users: Users) -> Iterator[tuple[Hashable, Hashable, float, Work]]:
        """An old copy goes at its time, or when its machine's disk is full. One that a unit uses stays for good."""
        key, left = volume.key, volume.kept_until - time.time()
        machine = self._leader.records.presence.get(volume.machine)
        if users.of([volume]):
            yield key, (key, "used"), 1.0, partial(self._change, key, lambda known: replace(known, kept_until=0))
        elif left <= 0 or (machine and DISK in machine.faults):
            yield key, (key, "expired"), RETRY_SECONDS, partial(self._remove_old_copy, volume)
        else:
            self._next_look = min(self._next_look, time.monotonic() + left)
            if is_snapshot(volume):
                subject = "room", volume.machine
                yield subject, subject, ROOM_SECONDS, partial(self._make_room, volume.machine)

    async def _make_room(self, machine: str) -> None:
        """End the time of a machine's kept snapshots if its reserve is in use: a full disk would be an outage."""
        if await self._worker.call(machine, MeasureRoom()) < 0:
            here = (one for one in Users(self._leader.records).old_copies() if one.machine == machine)
            for copy in filter(is_snapshot, here):
                await self._change(copy.key, lambda known: replace(known, kept_until=min(known.kept_until, 1)))

    async def _remove_old_copy(self, volume: Volume) -> None:
        report = await self._ask(volume.machine, MachineRequest.of(RemoveVolume(volume.name)))
        if report.failure:
            raise WorkError(f"machine {volume.machine}: {report.failure}")
        await self._change(volume.key, lambda _known: None)

    def _standby_work(self, users: Users) -> Iterator[tuple[Hashable, Hashable, float, Work]]:
        records, standbys, now = self._leader.records, self._standbys, time.time()
        standbys.forget_ended_faults()
        for snapshot in needless(users, records):
            yield (
                ("standby", snapshot.application),
                ("drop", snapshot.key),
                RETRY_SECONDS,
                partial(standbys.drop, snapshot),
            )
        for name, own in users.protected.items():
            self._next_look = min(self._next_look, time.monotonic() + OVERDUE)
            if is_overdue(own, now) and not records.is_gone(own.machine):  # also during a move, which may take hours
                yield ("late", name), ("late", name), 0.0, partial(standbys.mark_late, name)
            if any(one.move for one in own.volumes):
                yield from self._list_deadlines(own, users)
                continue
            yield from self._list_checks(own)
            if records.is_gone(own.machine):
                if may_fail_over(own, users, records):
                    yield ("failover", name), ("failover", name), 5.0, partial(standbys.fail_over, name)
                continue
            if fault_of(own, users, records):
                yield ("failover", name), ("fault", name), 5.0, partial(standbys.leave_fault, name)
            yield from self._copying(own, users)

    def _list_deadlines(self, own: Protected, users: Users) -> Iterator[tuple[Hashable, Hashable, float, Work]]:
        first, machine = own.volumes[0], self._leader.records.presence.get(own.machine)
        if not first.move or not first.is_stopped or first.move.kind.uses_standby_copy:
            return
        is_failing = machine and machine.faults.keys() & {DISK, NETWORK}
        if is_failing and permits_failover(own, users, self._leader.records):
            subject = "deadline", first.move.token
            yield subject, subject, 0.0, partial(self._standbys.limit_last_copy, own.application, first.move.token)

    def _list_checks(self, own: Protected) -> Iterator[tuple[Hashable, Hashable, float, Work]]:
        if own.copy is None or self._leader.records.is_gone(machine := own.copy.machine):
            return
        check = partial(self._readiness.check, machine)
        if images := self._readiness.missing_images.get(machine):
            yield (
                ("images", machine),
                (machine, images),
                RETRY_SECONDS,
                partial(self._readiness.provide_images, machine),
            )
        elif own.copy.obstacle == UNCHECKED:
            yield ("check", machine), ("first check", own.copy.name), 5.0, check
        yield ("check", machine), ("check", machine), CHECK_SECONDS, check

    def _copying(self, own: Protected, users: Users) -> Iterator[tuple[Hashable, Hashable, float, Work]]:
        records, standbys, name, now = self._leader.records, self._standbys, own.application, time.time()
        if (left := standbys.due_at(own, users) - now) > 0:
            self._next_look = min(self._next_look, time.monotonic() + left)
        elif (own.copy and own.copy.is_of(own.volumes)) or not judge(records, Activity.FIRST_COPY, [name]).obstacle:
            yield ("standby", name), ("copy", name, own.machine), 0.5, partial(standbys.copy, name)

    def _started(self, users: Users, volume: Volume) -> frozenset[str] | None:
        """Return the units that may have written to a volume; None while its first unit has yet to come."""
        records, names = self._leader.records, users.of([volume])
        states = {name: records.states.get((volume.machine, name)) for name in names}
        started = frozenset(name for name, one in states.items() if one and (one.active == "active" or one.done))
        application = records.applications.get(volume.application)
        is_coming = any(one is None or one.active != "inactive" for one in states.values())
        return started if started or not (is_coming or (application and application.lock_holder)) else None

    async def _move(self, token: str) -> None:
        first = next((one for one in self._leader.records.volumes.values() if one.is_in_move(token)), None)
        if first and first.move:
            await Move(self._worker, first.machine, first.move).run()
            # its units are starting, and have just run on the machine that is their standby now
            self._rests.setdefault(("check", first.machine), time.monotonic() + SETTLE_SECONDS)

    async def _call(self, volume: Volume, call: Call[T]) -> T | None:
        """Return the result of a call to a volume's machine, or None after a failure."""
        report = await self._ask(volume.machine, MachineRequest.of(call))
        if report.failure:
            log.warning("machine %s, volume %s: %s", volume.machine, volume.name, report.failure)
            return None
        return report.get(type(call))

    async def _change(self, key: Key, change: Callable[[Volume], Volume | None]) -> None:
        """Change a record as it is now, or remove it for None; return when the leader knows of it."""
        leader = self._leader
        while (known := leader.records.volumes.get(key)) and (new := change(known)) != known:
            pair = ([new], []) if new else ([], [known])
            await leader.await_write(write_records(self._etcd, leader.records, *pair, guards=[leader.guard]))

    async def _confirm(self, volume: Volume, is_in_use: bool) -> None:
        """Mark a volume that has got data or is in use. The record of one that never came to be goes."""
        record = replace(volume.identity, id=volume.id or secrets.token_hex(8))
        if is_in_use:
            marked = await self._call(volume, MarkVolumes({volume.name: Marker(volume.generation, record=record)}))
            report = marked[volume.name] if marked else None
        else:
            report = await self._call(volume, InspectVolume(volume.name))
        if report and report.exists and not report.empty and not is_in_use:
            return await self._confirm(volume, is_in_use=True)
        if report and report.exists and is_in_use:
            size = report.size
            await self._change(volume.key, lambda known: replace(known, used=True, size=size, id=record.id))
        elif report and report.empty and not Users(self._leader.records).of([volume]):
            await self._change(volume.key, lambda known: None if known == volume else known)
        return None

    async def _discard(self, volume: Volume, machine: str) -> None:
        token = volume.leftovers[machine]
        if failure := await clear_leftover(self._etcd, self._leader.records, self._ask, volume, machine):
            log.warning("machine %s, volume %s: %s", machine, volume.name, failure)
            return
        await self._change(
            volume.key,
            lambda known: replace(
                known, leftovers={key: one for key, one in known.leftovers.items() if (key, one) != (machine, token)}
            ),
        )
