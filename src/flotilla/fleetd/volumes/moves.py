# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""The leader's part of a move. All that it knows is in the records, so the next leader goes on with it.

The record on the source counts until one transaction replaces it with that on the target. Whatever fails before, the
data on the source are untouched, and their units start there again.
"""

from __future__ import annotations

import asyncio
import logging
import secrets
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import replace
from typing import TypeVar

from ... import etcd as e
from ...common.machine_requests import MARK, RECEIVE, SERVE, MachineRequest, VolumeReport, VolumeTask
from ...common.network import Peer
from ...common.volumes import Volume, covers, outermost
from ..engine.engine import Engine
from ..model import RecordError, decode_record
from .store import Ask, aborted, moved, write_records
from .users import Users

log = logging.getLogger(__name__)

T = TypeVar("T")
#: Seconds that units may take to stop.
STOP_SECONDS = 3900.0


class MoveError(Exception):
    """Why a move has to end."""


class Move:
    """The move of the volumes whose records have this token."""

    def __init__(self, engine: Engine, client: e.Etcd, ask: Ask, token: str) -> None:
        self._engine, self._etcd, self._ask, self._token = engine, client, ask, token
        first = self._group()[0]
        self._source, self._target = first.machine, first.target

    def _group(self) -> list[Volume]:
        return sorted((one for one in self._engine.image.volumes.values() if one.token == self._token), key=str)

    async def run(self) -> None:
        """Carry it out or end it. Raises EtcdError, after which it can be run again."""
        try:
            if not self._group()[0].stopped:
                sizes = {one.name: one.size for one in await self._copy(final=False)}
                await self._write(
                    lambda group: [replace(one, stopped=True, size=sizes.get(one.name, one.size)) for one in group]
                )
            await self._watching(self._until_stopped())
            await self._copy(final=True)
            self._check_group()
            await self._write(moved, remove=True)
            log.info("move %s: the volumes are on machine %s", self._token, self._target)
        except MoveError as error:
            log.warning("move %s: %s", self._token, reason := str(error))
            await self._write(lambda group: aborted(group, reason))

    async def _write(self, change: Callable[[list[Volume]], list[Volume]], remove: bool = False) -> None:
        """Replace the records, unless the move has ended, and return when the engine knows of it."""
        engine = self._engine
        while group := self._group():
            seen = engine.revision
            revision = await write_records(self._etcd, engine.image, change(group), group * remove, [engine.guard])
            await engine.changed_since(revision - 1 if revision else seen)
            if revision:
                return
        if remove:
            raise MoveError("the move was cancelled")

    async def _watching(self, work: Awaitable[T]) -> T:
        """Return the result of some work. Raises MoveError as soon as a machine is lost or the move is cancelled."""
        task, engine = asyncio.ensure_future(work), self._engine
        try:
            while not task.done():
                if lost := [one for one in (self._source, self._target) if engine.image.is_gone(one)]:
                    raise MoveError(f"machine {engine.image.host_name(lost[0])} was lost")
                if not self._group():
                    raise MoveError("the move was cancelled")
                change = asyncio.ensure_future(engine.changed_since(engine.revision))
                try:
                    await asyncio.wait([task, change], return_when=asyncio.FIRST_COMPLETED)
                finally:
                    change.cancel()
            return task.result()
        finally:
            task.cancel()

    def _running(self, names: Sequence[str]) -> list[str]:
        """A job that has run to completion keeps its assignment, and runs no more."""
        image = self._engine.image
        copies = {name: image.assigns.get((self._source, name)) for name in names}
        return [
            name
            for name, copy in copies.items()
            if not (copy and copy.done) and (copy or (self._source, name) in image.states)
        ]

    async def _until_stopped(self) -> None:
        names = Users(self._engine.image).of(self._group())
        try:
            async with asyncio.timeout(STOP_SECONDS):
                while self._running(names):
                    await self._engine.changed_since(self._engine.revision)
        except TimeoutError:
            raise MoveError(f"{', '.join(self._running(names))} did not stop") from None

    def _check_group(self) -> None:
        group, users = self._group(), Users(self._engine.image)
        if more := {other.name for one in group for other in users.group(one)} - {one.name for one in group}:
            raise MoveError(f"its units have got {', '.join(sorted(more))} meanwhile: move it again")
        if taken := [one.name for one in group if (self._target, one.name) in self._engine.image.volumes]:
            raise MoveError(f"the target has got its own {taken[0]} meanwhile: choose another machine")

    async def _address(self, machine: str) -> str:
        kv = await self._etcd.get(self._engine.keys.peer(machine))
        try:
            if kv:
                return decode_record(Peer, kv.key, kv.value).gateway
        except (RecordError, ValueError) as error:
            log.warning("%s", error)
        raise MoveError(f"{self._engine.image.host_name(machine)} is not in the cluster's network: run site.yml")

    async def _do(self, machine: str, tasks: Sequence[VolumeTask]) -> Sequence[VolumeReport]:
        if not tasks:
            return ()
        report = await self._watching(self._ask(machine, MachineRequest(volume_tasks=tuple(tasks))))
        host = self._engine.image.host_name(machine)
        if report.failure:
            raise MoveError(
                f"{host} did not answer: {report.failure}" if report.unreachable else f"{host}: {report.failure}"
            )
        if len(report.volume_reports) != len(tasks):  # version 3.0 ignores them
            raise MoveError(f"{host} runs a fleet that is too old to move volumes: run site.yml")
        return report.volume_reports

    async def _copy(self, final: bool) -> Sequence[VolumeReport]:
        """Bring the target's copy up to date, and return what the source has said of its volumes."""
        group = self._group()
        names = outermost(one.name for one in group)
        own = {one.name: one for one in group if one.name in names}
        units = Users(self._engine.image).of(group)
        common = VolumeTask("", "", token=self._token, password=secrets.token_hex(16), final=final, units=units)
        source, target = await self._address(self._source), await self._address(self._target)
        serves = [
            replace(common, action=SERVE, name=name, peer=target, generation=one.generation * one.used)
            for name, one in own.items()
        ]
        served = await self._do(self._source, serves)
        receives = [
            replace(
                common,
                action=RECEIVE,
                name=one.name,
                generation=max(other.generation for other in group if covers(one.name, other.name)) + 1,
                peer=source,
                port=one.port,
                size=one.size,
                since=one.since,
                backups=one.backups,
            )
            for one in served
            if one.exists
        ]
        inner = [VolumeTask(MARK, one.name, one.generation + 1) for one in group if final and one.name not in names]
        await self._do(self._target, [*receives, *inner])
        return served
