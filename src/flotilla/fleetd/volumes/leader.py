# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""What all of the leader's work on volumes needs: asking machines, watching them, and sending snapshots."""

from __future__ import annotations

import asyncio
import logging
import secrets
import time
from collections.abc import Awaitable, Callable, Iterable, Sequence
from dataclasses import dataclass, replace
from typing import TypeVar

from ... import etcd as e
from ...common.machine_calls import RunVolumeTasks
from ...common.machine_requests import RECEIVE_SNAPSHOT, SEND_SNAPSHOT, MachineRequest, VolumeReport, VolumeTask
from ...common.network import Peer
from ...common.reserved_ports import REPLICA_PORTS
from ...common.volumes import StoredSnapshot, Volume
from ..cluster.model import RecordError, decode_record, encode_record
from ..engine.engine import Engine
from .store import Ask
from .users import Protected

log = logging.getLogger(__name__)

T = TypeVar("T")


class WorkError(Exception):
    """Why a move or a copy has to end."""


def generations(volumes: Iterable[Volume]) -> dict[str, int]:
    """Return what a task's ``volumes`` has of them."""
    return {one.name: one.generation * one.used for one in volumes}


@dataclass(frozen=True)
class Leader:
    """``ask`` has a machine answer a request. All methods raise :class:`WorkError` and EtcdError."""

    engine: Engine
    etcd: e.Etcd
    ask: Ask

    async def watching(self, work: Awaitable[T], objection: Callable[[], str]) -> T:
        """Return the result of some work, or end it as soon as a change of the registry brings an objection."""
        task, engine = asyncio.ensure_future(work), self.engine
        try:
            while not task.done():
                if why := objection():
                    raise WorkError(why)
                change = asyncio.ensure_future(engine.changed_since(engine.revision))
                try:
                    await asyncio.wait([task, change], return_when=asyncio.FIRST_COMPLETED)
                finally:
                    change.cancel()
            return task.result()
        finally:
            task.cancel()

    def lost(self, *machines: str) -> str:
        """Return a sentence if one of these machines is not present, else ""."""
        image = self.engine.image
        return next((f"machine {image.host_name(one)} was lost" for one in machines if image.is_gone(one)), "")

    async def address(self, machine: str) -> str:
        """Return a machine's address in the cluster's network."""
        kv = await self.etcd.get(self.engine.keys.peer(machine))
        try:
            if kv:
                return decode_record(Peer, kv.key, kv.value).gateway
        except (RecordError, ValueError) as error:
            log.warning("%s", error)
        raise WorkError(f"{self.engine.image.host_name(machine)} is not in the cluster's network: run site.yml")

    async def do(self, machine: str, tasks: Sequence[VolumeTask]) -> Sequence[VolumeReport]:
        """Have a machine carry out tasks, and return a report for each."""
        if not tasks:
            return ()
        report = await self.ask(machine, MachineRequest.of(RunVolumeTasks(tuple(tasks))))
        host = self.engine.image.host_name(machine)
        if report.failure:
            raise WorkError(f"{host}{' did not answer' * bool(report.unreachable)}: {report.failure}")
        return report.get(RunVolumeTasks)

    def snapshot(self, machine: str, application: str) -> StoredSnapshot:
        """Return the record of a machine's snapshot, or an empty one."""
        return self.engine.image.snapshots.get((machine, application), StoredSnapshot(application, machine))

    async def store(self, new: Iterable[StoredSnapshot] = (), gone: Iterable[StoredSnapshot] = ()) -> None:
        """Write and remove records of snapshots, and return when the engine knows of it. Only the leader has any."""
        keys, known = self.engine.keys, self.engine.image.snapshots
        puts = [e.op_put(keys.snapshot(*one.key), encode_record(one)) for one in new if known.get(one.key) != one]
        if operations := [*puts, *(e.op_delete(keys.snapshot(*one.key)) for one in gone if one.key in known)]:
            result = await self.etcd.txn([self.engine.guard], operations)
            if not result.succeeded:
                raise WorkError("another machine leads")
            await self.engine.changed_since(result.revision - 1)

    async def send_snapshot(
        self, own: Protected, target: str, units: tuple[str, ...], token: str = "", then: VolumeTask | None = None
    ) -> None:
        """Make a snapshot of an application's volumes, have it on a second machine, and record it for both.

        :param token: of a move for which this is the last copy, so that nothing may write to the volumes
        :param then: what the target does with the snapshot
        """
        name, stored = own.application, self.engine.image.snapshots
        # first, so that what an interrupted copy leaves is removed one day
        await self.store(self.snapshot(one, name) for one in (own.machine, target))
        keep = tuple(sorted({one.name for one in stored.values() if one.application == name and one.name}))
        number = int(keep[-1].partition("-")[0]) + 1 if keep else 1
        # a port for each application, from the end at which machines hand out least
        port = REPLICA_PORTS[1] - sorted({one.application for one in stored.values()}).index(name)
        task = VolumeTask("", name, token=token, port=port, password=secrets.token_hex(16), final=bool(token))
        snapshot = f"{number:010d}-{secrets.token_hex(4)}"
        task = replace(task, units=units, volumes=generations(own.volumes), snapshot=snapshot, keep=keep)
        send = replace(task, action=SEND_SNAPSHOT, peer=await self.address(target))
        receive = replace(task, action=RECEIVE_SNAPSHOT, peer=await self.address(own.machine))
        begun, more = time.time(), [replace(then, snapshot=snapshot)] if then else []
        await _both(self.do(own.machine, [send]), self.do(target, [receive, *more]))
        held = {one.name: one.generation for one in own.volumes}
        new = [StoredSnapshot(name, one, snapshot, begun, own.machine, held) for one in (own.machine, target)]
        # nothing keeps other copies up to date from now on
        others = (one for one in self.engine.image.snapshots.values() if one.application == name and one.name)
        await self.store(
            [*new, *(replace(one, late=True) for one in others if one.machine not in (own.machine, target))]
        )


async def _both(*works: Awaitable[object]) -> None:
    """Wait for both ends of a copy. When one fails, the other mostly does too, and either may have the reason."""
    tasks = [asyncio.ensure_future(work) for work in works]
    try:
        _done, pending = await asyncio.wait(tasks, return_when=asyncio.FIRST_EXCEPTION)
        if pending:
            await asyncio.wait(pending, timeout=1.0)
        if errors := [error for task in tasks if task.done() and (error := task.exception())]:
            raise WorkError("; ".join(map(str, errors)))
    finally:
        for task in tasks:
            task.cancel()
