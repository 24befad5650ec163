# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""The leader's part of a move. All that it knows is in the records, so the next leader goes on with it.

The record on the source counts until one transaction replaces it with that on the target. Whatever fails before, the
data on the source are untouched, and their units start there again.

A failover is a move that takes the standby copy, and one within a machine brings volumes into its pool: see
:class:`~...messages.volumes.MoveKind`.
"""

from __future__ import annotations

import asyncio
import logging
import math
import secrets
import time
from collections.abc import Awaitable, Callable, Sequence
from contextlib import suppress
from dataclasses import replace
from typing import Any, TypeVar

from ... import etcd as e
from ...messages.machine_requests import Call
from ...messages.times import time_text
from ...messages.volume_calls import (
    EnterPool,
    MarkVolumes,
    PromoteSnapshot,
    ReceiveVolumes,
    RunCommand,
    ServedVolume,
    ServeVolumes,
)
from ...messages.volumes import Marker, MoveKind, MovePhase, MoveState, StoredSnapshot, Volume, covers, outermost
from ..leader.conflicts import awaits_backup
from .log_records import list_lossless
from .log_rule import SHORT_GRACE, list_cut_off
from .migrations import list_applied, list_undone
from .reach import list_unaffected, mounts
from .users import Protected, Users
from .volume_store import aborted, moved, write_records
from .work import Worker, WorkError, generations, read_current

log = logging.getLogger(__name__)

T = TypeVar("T")
#: Seconds that units may take to stop.
STOP_SECONDS = 3900.0
#: Seconds of a copy after which so little has changed that another one would not shorten the pause.
SHORT_COPY = 3.0


class Move:
    """A move from the machine with the id ``source``."""

    def __init__(self, worker: Worker, source: str, state: MoveState) -> None:
        self._worker, self._leader, self._state = worker, worker.leader, state
        self._source, self._target, self._token = source, state.target, state.token
        self._is_failover = state.kind is MoveKind.FAILOVER

    def _group(self) -> list[Volume]:
        return [one for _key, one in sorted(self._leader.records.volumes.items()) if one.is_in_move(self._token)]

    async def run(self) -> None:
        """Carry it out or end it. Raises EtcdError, after which it can be run again."""
        try:
            if self._state.kind is MoveKind.POOL:
                await self._enter_pool()
            else:
                await (self._recover() if self._state.kind.uses_standby_copy else self._move())
            log.info("move %s: the volumes are on machine %s", self._token, self._target)
        except WorkError as error:
            log.warning("move %s: %s", self._token, error)
            reason = "" if self._is_failover and not self._leader.records.is_gone(self._source) else str(error)
            await self._write(lambda group: aborted(group, reason))

    async def _move(self) -> None:
        if self._state.phase is MovePhase.PREPARING:
            units = Users(self._leader.records).of(self._group())
            await self._watching(self._worker.wait_until(lambda: not awaits_backup(self._leader.records, units)))
            sizes = {one.name: one.size for one in await self._catch_up()}
            if await self._run_before_move():
                await self._catch_up()
            stopped = replace(self._state, phase=MovePhase.STOPPED)
            await self._write(
                lambda group: [replace(one, move=stopped, size=sizes.get(one.name, one.size)) for one in group]
            )
        await self._watching(self._until_stopped())
        await self._copy(final=True)
        self._check_group()
        # the last snapshot is on both machines, so the source is the standby from the first moment
        group, stored = self._group(), self._leader.records.snapshots.values()
        next_generations = {one.name: one.generation + 1 for one in group}
        last = [one for one in stored if group and one.machine in (self._source, self._target) and one.is_of(group)]
        turned = [replace(one, source=self._target, generations=next_generations, obstacle="") for one in last]
        await self._write(lambda group: moved(group, keeps_copy=not turned), remove=True, snapshots=turned)

    async def _catch_up(self) -> Sequence[ServedVolume]:
        """Copy while the units run, for as long as that makes the last copy much shorter."""
        before = math.inf
        while True:
            begun = time.monotonic()
            reports, seconds = await self._copy(final=False), time.monotonic() - begun
            if seconds < SHORT_COPY or seconds > 0.7 * before:
                return reports
            before = seconds

    async def _run_before_move(self) -> bool:
        """Run the units' ``before_move``, and return whether they have any."""
        users = Users(self._leader.records)
        commands = {name: text for name in users.of(self._group()) if (text := users.units[name].mark("BeforeMove"))}
        for name, command in commands.items():
            try:
                await self._do(self._source, RunCommand(name, command))
            except WorkError as error:  # a machine that is lost ends the next copy, too
                log.warning("move %s: before_move of %s has failed: %s", self._token, name, error)
        return bool(commands)

    async def _enter_pool(self) -> None:
        await self._watching(self._until_stopped())
        own = self._protected()
        await self._do(self._source, EnterPool(own.application, generations(own.volumes), final=True))
        await self._write(lambda group: [replace(one, move=None) for one in group])

    async def _recover(self) -> None:
        """The target is made ready while the source's fence takes its time."""
        records, own = self._leader.records, self._protected()
        copy = self._worker.snapshot(self._target, own.application)
        if not copy.can_replace(own.volumes):
            raise WorkError("its standby copy has other volumes")
        lossless = list_lossless(replace(own, copy=copy), users := Users(records), records)
        key = records.keys.commit_log(own.application)
        log_revision = records.mod(key)
        promotion = self._do(self._target, replace(self._promotion(own), snapshot=copy.name, lossless=lossless))
        _done, is_silent = await asyncio.gather(promotion, self._is_source_silent())
        units = [users.units[name] for name in users.of(own.volumes)]
        mounting = {one.name: [unit.name for unit in units if mounts(unit, [one.name])] for one in own.volumes}
        early = list_cut_off(mounting, lossless) if is_silent else set()
        loss = (
            f"has started on {records.host_name(self._target)} with its standby copy of {time_text(copy.time)};"
            f" what it has written on {records.host_name(self._source)} since is set aside there,"
            " and 'flotilla volume ls' lists it when that machine is back"
        )
        kept = f"has started on {records.host_name(self._target)} with every acknowledged commit"
        await self._watching(self._until_stopped())
        grace = SHORT_GRACE if early else math.inf
        await self._watching(self._worker.await_fence(self._source, [own.application], grace))
        self._check_group()
        is_absent = [e.if_create(records.keys.presence(self._source), 0)] * self._is_failover
        logged = await self._list_logged_migrations(own, lossless) if lossless else {}

        def take_over(group: list[Volume]) -> list[Volume]:
            # The leader is the record's only writer, and its writes compare the volumes' records, which this replaces.
            whole = lossless if self._leader.records.mod(key) == log_revision else ()
            if early and not whole:
                raise WorkError("its log has ended meanwhile")
            applied = {**copy.migrations, **logged} if whole else copy.migrations
            undone = list_undone(self._leader.records, own.application, applied)
            arrived = moved(group, time.time(), loss)
            texts = {name: f"{loss}; {why}" for name, why in copy.unsaved.items()} | dict.fromkeys(whole, kept)
            return [replace(one, undone=undone, loss=texts.get(one.name, loss)) for one in arrived]

        await self._write(take_over, remove=True, guards=is_absent)
        self._leader.note_cut_off(self._source, early)

    async def _is_source_silent(self) -> bool:
        ask = self._leader.is_silent
        with suppress(e.EtcdError):  # the fence then gets all of its time
            return self._is_failover and ask is not None and await ask(self._source, SHORT_GRACE)
        return False

    async def _list_logged_migrations(self, own: Protected, lossless: Sequence[str]) -> dict[str, str]:
        """Return the hash of each migration that has run, and of which the logs of these volumes have all."""
        records, name = self._leader.records, own.application
        with suppress(WorkError):  # without a release that can be read they run again, and the failover is made
            _release, deployment = await read_current(self._worker.etcd, records, name)
            units = [unit for unit in records.units.values() if unit.application == name]
            jobs = list_unaffected(deployment, units, lossless, {one.name for one in own.volumes} - {*lossless})
            return {job: hashed for job, hashed in list_applied(records, name).items() if job in jobs}
        return {}

    def _protected(self) -> Protected:
        group = self._group()
        if (
            not group
            or (own := Users(self._leader.records).protection(group[0])) is None
            or own.volumes != tuple(group)
        ):
            raise WorkError("its application has changed meanwhile: try again")
        return own

    def _promotion(self, own: Protected) -> PromoteSnapshot:
        volumes = {one.name: one.generation + 1 for one in own.volumes}
        return PromoteSnapshot(own.application, self._token, volumes, {one.name: one.id for one in own.volumes})

    async def _write(
        self,
        change: Callable[[list[Volume]], list[Volume]],
        remove: bool = False,
        guards: Sequence[e.Json] = (),
        snapshots: Sequence[StoredSnapshot] = (),
    ) -> None:
        """Replace the records, unless the move has ended, and return when the leader knows of it."""
        leader = self._leader
        while group := self._group():
            if guards and (why := self._objection()):
                raise WorkError(why)
            all_guards = [leader.guard, *guards]
            write = write_records(
                self._worker.etcd, leader.records, change(group), group * remove, all_guards, snapshots
            )
            if await leader.await_write(write):
                return
        if remove:
            raise WorkError("the move was cancelled")

    def _objection(self) -> str:
        """Why the move cannot go on, or ""."""
        if self._is_failover and not self._leader.records.is_gone(self._source):
            return "its machine is back"
        needed = [self._target] if self._state.kind.uses_standby_copy else [self._source, self._target]
        lost = self._worker.lost(*needed)
        return lost or ("" if self._group() else "the move was cancelled")

    async def _watching(self, work: Awaitable[T]) -> T:
        return await self._worker.watching(work, self._objection)

    async def _do(self, machine: str, *calls: Call[Any]) -> None:
        await self._watching(self._worker.request(machine, *calls))

    def _running(self, names: Sequence[str]) -> list[str]:
        """A job that has run to completion keeps its assignment, and runs no more."""
        records = self._leader.records
        if records.is_gone(self._source):
            return []
        copies = {name: records.assigns.get((self._source, name)) for name in names}
        return [
            name
            for name, copy in copies.items()
            if not (copy and copy.done) and (copy or (self._source, name) in records.states)
        ]

    async def _until_stopped(self) -> None:
        names = Users(self._leader.records).of(self._group())
        if not await self._worker.wait_until(lambda: not self._running(names), STOP_SECONDS):
            raise WorkError(f"{', '.join(self._running(names))} did not stop")

    def _check_group(self) -> None:
        group, users = self._group(), Users(self._leader.records)
        if more := {other.name for one in group for other in users.group(one)} - {one.name for one in group}:
            raise WorkError(f"its services have got {', '.join(sorted(more))} meanwhile: move it again")
        if taken := [one.name for one in group if (self._target, one.name) in self._leader.records.volumes]:
            raise WorkError(f"the target has got its own {taken[0]} meanwhile: choose another machine")

    async def _copy(self, final: bool) -> Sequence[ServedVolume]:
        """Bring the target's copy up to date, and return what the source has said of its volumes."""
        group, users = self._group(), Users(self._leader.records)
        protected = users.protection(group[0]) if group else None
        if protected and self._worker.snapshot(self._source, protected.application).is_of(group):
            then = self._promotion(self._protected()) if final else None
            await self._watching(self._worker.send_snapshot(protected, self._target, then))
            return ()
        names, password = outermost(one.name for one in group), secrets.token_hex(16)
        source, target = await self._worker.address(self._source), await self._worker.address(self._target)
        own = generations(one for one in group if one.name in names)
        serve = ServeVolumes(own, self._token, target, password, final)
        served = await self._watching(self._worker.call(self._source, serve))
        following = {name: max(one.generation for one in group if covers(name, one.name)) + 1 for name in names}
        old_copies = tuple(one.name for one in users.old_copies() if one.machine == self._target)
        records = self._leader.records
        pooled = {one.name: one.application for one in group if records.get_protection(one.application).target}
        receive = ReceiveVolumes(served, following, self._token, source, password, final, old_copies, pooled)
        calls: list[Call[Any]] = [receive]
        if final and (inner := {one.name: Marker(one.generation + 1) for one in group if one.name not in names}):
            calls.append(MarkVolumes(inner))
        await self._do(self._target, *calls)
        return served
