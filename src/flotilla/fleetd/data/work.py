# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""What all of the leader's work on volumes needs: asking machines, watching them, and sending snapshots."""

from __future__ import annotations

import asyncio
import logging
import math
import secrets
import time
from collections.abc import Awaitable, Callable, Collection, Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from functools import reduce
from typing import Any, TypeVar

from ... import etcd as e
from ...common.network import Peer
from ...common.protocol import PROTOCOL
from ...common.reserved_ports import REPLICA_PORTS
from ...common.unit.faults import NETWORK
from ...messages.data_calls import DiscardStaged, InstallVolumes, StageVolumes
from ...messages.database_calls import SaveDatabases
from ...messages.errors import VersionError
from ...messages.machine_requests import Call, MachineReport, MachineRequest
from ...messages.protection import RestoredVolume, RestorePlan, SavedVolume
from ...messages.releases import Release
from ...messages.volume_calls import DirectPeer, DropSnapshots, PromoteSnapshot, ReceiveSnapshot, SendSnapshot
from ...messages.volumes import STANDBY, UNCHECKED, StoredSnapshot, Volume, format_aside_label
from ...spec.deployment import Deployment
from ...store.model import RecordError, decode_record, encode_record
from ...store.promises import Promiser
from ..leader.loop import LeaderLoop
from ..leader.promises import RETRY_SECONDS, explain_silence, list_promisers, list_written_off
from ..leader.records import ClusterRecords
from .kept_copies import Keeping, date_emptyings, plan_for_emptied
from .log_records import ended, get_log, write_log
from .log_rule import name_log
from .migrations import find_settled_release, list_applied
from .users import Protected
from .volume_store import Ask, record_volumes, write_records

log = logging.getLogger(__name__)

T = TypeVar("T")


class WorkError(Exception):
    """Why a move or a copy has to end."""


def generations(volumes: Iterable[Volume]) -> dict[str, int]:
    """Return each volume's generation by its name; 0 for one that nothing has used yet."""
    return {one.name: one.generation * one.used for one in volumes}


def describe_snapshot(records: ClusterRecords, own: Protected, name: str, now: float) -> StoredSnapshot:
    """Return the record of a snapshot that is about to be made on the volumes' machine."""
    return StoredSnapshot(
        *(own.application, own.machine, name, now, own.machine),
        generations={one.name: one.generation for one in own.volumes},
        ids={one.name: one.id for one in own.volumes},
        release=find_settled_release(records, own.application),
        migrations=list_applied(records, own.application),
    )


def find_direct_peers(records: ClusterRecords, *machines: str) -> list[DirectPeer]:
    """Return how the ends of a copy reach each other if the tunnels of one have failed; else an empty list."""
    ends = [records.presence.get(machine) for machine in machines]
    peers = [DirectPeer(one.ip, one.stream_certificate) for one in ends if one and one.stream_certificate]
    return peers if len(peers) == len(ends) and any(one and NETWORK in one.faults for one in ends) else []


async def read_current(client: e.Etcd, records: ClusterRecords, application: str) -> tuple[Release, Deployment]:
    """Return an application's current release and its description; empty ones without any. Raises WorkError."""
    history = records.applications.get(application)
    kv = (
        await client.get(records.keys.release(application, history.current.number))
        if history and history.current
        else None
    )
    try:
        release = decode_record(Release, kv.key, kv.value) if kv else Release()
        return release, Deployment.from_json(release.description) or Deployment(application)
    except (ValueError, VersionError) as error:
        raise WorkError(f"the release of {application} cannot be read: {error}") from None


@dataclass(frozen=True)
class Worker:
    """``ask`` has a machine answer a request. All methods raise :class:`WorkError` and EtcdError."""

    leader: LeaderLoop
    etcd: e.Etcd
    ask: Ask

    async def watching(self, work: Awaitable[T], objection: Callable[[], str]) -> T:
        """Return the result of some work, or end it as soon as a change of the registry brings an objection."""
        task, leader = asyncio.ensure_future(work), self.leader
        try:
            while not task.done():
                if why := objection():
                    raise WorkError(why)
                change = asyncio.ensure_future(leader.changed_since(leader.revision))
                try:
                    await asyncio.wait([task, change], return_when=asyncio.FIRST_COMPLETED)
                finally:
                    change.cancel()
            return task.result()
        finally:
            task.cancel()

    async def wait_until(self, condition: Callable[[], object], seconds: float | None = None) -> bool:
        """Return whether a condition on the registry has come to hold within so many seconds."""
        with suppress(TimeoutError):  # the result says so
            async with asyncio.timeout(seconds):
                while not condition():
                    await self.leader.changed_since(self.leader.revision)
        return bool(condition())

    def lost(self, *machines: str) -> str:
        """Return a sentence if one of these machines is not present, else ""."""
        records = self.leader.records
        return next((f"machine {records.host_name(one)} was lost" for one in machines if records.is_gone(one)), "")

    async def address(self, machine: str) -> str:
        """Return a machine's address in the cluster's network."""
        kv = await self.etcd.get(self.leader.keys.peer(machine))
        try:
            if kv:
                return decode_record(Peer, kv.key, kv.value).gateway
        except (RecordError, ValueError) as error:
            log.warning("%s", error)
        raise WorkError(f"{self.leader.records.host_name(machine)} is not in the cluster's network: run site.yml")

    async def request(self, machine: str, *calls: Call[Any]) -> MachineReport:
        """Have a machine answer calls without an error, unless it is lost meanwhile."""
        report = await self.watching(self.ask(machine, MachineRequest(calls)), lambda: self.lost(machine))
        if report.failure:
            host = self.leader.records.host_name(machine)
            raise WorkError(f"{host}{' did not answer' * bool(report.unreachable)}: {report.failure}")
        return report

    async def call(self, machine: str, call: Call[T]) -> T:
        """Return a machine's result of one call."""
        return (await self.request(machine, call)).get(type(call))

    def list_saves(self, machine: str, volumes: Iterable[Volume]) -> list[SaveDatabases]:
        """Return the call that goes before a snapshot of running services; none for a machine of an earlier version."""
        present = self.leader.records.presence.get(machine)
        return [SaveDatabases(tuple(one.name for one in volumes))] if present and present.protocol == PROTOCOL else []

    async def write_off(self, machine: str, applications: Collection[str]) -> None:
        """Forget a machine's promisers for these applications, if it and they count as switched off."""
        leader, key = self.leader, self.leader.keys.promisers(machine)

        async def write(records: ClusterRecords, over: Collection[Promiser]) -> int:
            named = records.promisers[machine]
            left = replace(named, by_unit={unit: own for unit, own in named.by_unit.items() if own not in over})
            absent = (records.keys.presence(other) for other in {machine, *(promiser.machine for promiser in over)})
            guards = [leader.guard, e.if_mod(key, records.mod(key)), *(e.if_mod(presence, 0) for presence in absent)]
            result = await self.etcd.txn(guards, [e.op_put(key, encode_record(left))])
            return result.revision if result.succeeded else 0

        while over := list_written_off(
            leader.records, machine, list_promisers(leader.records, machine, applications=applications)
        ):
            await leader.await_write(write(leader.records, over))

    def require_promisers(self, machine: str, applications: Collection[str]) -> None:
        """Raise WorkError if nobody can say whether a missing machine still runs these applications."""
        records = self.leader.records
        if silence := explain_silence(records, machine, list_promisers(records, machine, applications=applications)):
            raise WorkError(silence)

    async def await_fence(self, machine: str, applications: Collection[str], grace: float = math.inf) -> None:
        """Return when a machine is present, or has surely stopped the applications' units that must not run twice.

        :param grace: the most seconds to wait after the end of its lease and its promises
        """
        leader, grace = self.leader, min(grace, self.leader.grace)
        while leader.records.is_gone(machine) and (seconds := leader.fenced_in(machine, applications, grace)):
            self.require_promisers(machine, applications)
            await asyncio.sleep(min(seconds, RETRY_SECONDS))

    async def fill(self, plan: RestorePlan, token: str) -> None:
        """Make a plan's volumes, which nothing uses yet."""
        parts, label = {one: plan.select(one) for one in plan.machines}, format_aside_label(time.time())
        await run_together(
            *(
                self.request(one, StageVolumes(own), InstallVolumes(own, token, label), DiscardStaged(own))
                for one, own in parts.items()
            )
        )

    async def discard(self, plan: RestorePlan) -> None:
        """Remove what was staged for a plan, on the machines that answer."""
        for machine in plan.machines:
            try:
                await self.call(machine, DiscardStaged(plan.select(machine)))
            except WorkError as error:
                log.warning("staged data of %s are left: %s", plan.application, error)

    async def amend(self, key: tuple[str, str], change: Callable[[StoredSnapshot], StoredSnapshot]) -> None:
        """Change the record of a snapshot as it is now, if there is one; return when the leader knows of it."""
        leader = self.leader
        while (known := leader.records.snapshots.get(key)) and (new := change(known)) != known:
            await leader.await_write(write_records(self.etcd, leader.records, guards=[leader.guard], snapshots=[new]))

    async def _make_volumes(self, volumes: Sequence[Volume], copy: RestorePlan) -> None:
        """Make and record copies in the pools of their machines: of a snapshot, or without one of the volumes."""
        if new := [one for one in volumes if one.key not in self.leader.records.volumes]:
            filled = tuple(RestoredVolume(one, SavedVolume(one.copy_of, one.machine), in_pool=True) for one in new)
            await self.fill(replace(copy, volumes=filled), copy.snapshot or new[0].label)
            await record_volumes(self.etcd, self.leader.keys, new)

    async def keep(self, keeping: Keeping, origin: str, application: str, snapshot: str = "") -> None:
        """Make copies that are kept for a while, and then have the upkeep remove those that they supersede."""
        await self._make_volumes(keeping.new, RestorePlan(origin, application, snapshot=snapshot))
        leader = self.leader
        while old := [
            replace(known, kept_until=one.kept_until)
            for one in keeping.superseded
            if (known := leader.records.volumes.get(one.key)) and known.kept_until > one.kept_until
        ]:
            await leader.await_write(write_records(self.etcd, leader.records, old, guards=[leader.guard]))

    async def _keep_emptied(self, own: Protected, files: Mapping[str, int]) -> None:
        """Keep what a new snapshot with so many files would be the end of, if any machine still has it.

        That is best done beside the volumes, where one of them can be restored while the others stay.
        """
        failure = None
        for last in filter(None, (self.snapshot(own.machine, own.application), own.copy)):
            keeping = plan_for_emptied(self.leader.records, own.volumes, last, files, time.time())
            if keeping.new:
                try:
                    return await self.keep(keeping, STANDBY, own.application, last.name)
                except WorkError as error:
                    failure = (
                        f"{keeping.new[0].copy_of} was emptied, and its last full copy cannot be set aside: {error}"
                    )
        if failure:
            raise WorkError(failure)
        return None

    async def rescue(self, copy: StoredSnapshot) -> None:
        """Set aside, as volumes, what may be nowhere but in a standby copy, before that is replaced or removed."""
        if not (names := copy.list_orphans(self.leader.records.volumes.values())):
            return
        label = format_aside_label(copy.time)
        kept = Volume("", copy.machine, copy.application, used=True, label=label)
        volumes = [replace(kept, name=f"{name}.{label}", copy_of=name) for name in names]
        await self._make_volumes(volumes, RestorePlan(STANDBY, copy.application, snapshot=copy.name, with_log=True))
        if len(names) == len(copy.generations):  # it may be damaged, so the next copy must not build on it
            await self.call(copy.machine, DropSnapshots(copy.application, keeps_windows=True))
            await self.store([StoredSnapshot(copy.application, copy.machine)])
        await self.amend(copy.key, lambda one: reduce(StoredSnapshot.without, names, one))

    def snapshot(self, machine: str, application: str) -> StoredSnapshot:
        """Return the record of a machine's snapshot, or an empty one."""
        return self.leader.records.snapshots.get((machine, application), StoredSnapshot(application, machine))

    async def store(self, new: Iterable[StoredSnapshot] = (), gone: Iterable[StoredSnapshot] = ()) -> None:
        """Write and remove records of snapshots, and return when the leader knows of it. Only the leader has any."""
        keys, known = self.leader.keys, self.leader.records.snapshots
        puts = [e.op_put(keys.snapshot(*one.key), encode_record(one)) for one in new if known.get(one.key) != one]
        if operations := [*puts, *(e.op_delete(keys.snapshot(*one.key)) for one in gone if one.key in known)]:
            result = await self.etcd.txn([self.leader.guard], operations)
            if not result.succeeded:
                raise WorkError("another machine leads")
            await self.leader.changed_since(result.revision - 1)

    async def send_snapshot(self, own: Protected, target: str, then: PromoteSnapshot | None = None) -> None:
        """Make a snapshot of an application's volumes, have it on a second machine, and record it for both.

        :param then: of a move for which this is the last copy, so that nothing may write to the volumes
        """
        name, stored = own.application, self.leader.records.snapshots
        for machine in (own.machine, target):
            await self.rescue(self.snapshot(machine, name))
        # first, so that what an interrupted copy leaves is removed one day
        await self.store(self.snapshot(one, name) for one in (own.machine, target))
        keep = tuple(sorted({one.name for one in stored.values() if one.application == name and one.name}))
        number = max(
            int(keep[-1].partition("-")[0]) + 1 if keep else 0, int(time.time())
        )  # also after a restore of etcd
        # a port for each application, from the end at which machines hand out least
        port = REPLICA_PORTS[1] - sorted({one.application for one in stored.values()}).index(name)
        snapshot, password = f"{number:010d}-{secrets.token_hex(4)}", secrets.token_hex(16)
        # the copy on another machine is going to lack the commits that are made while it is on its way
        while (streamed := get_log(self.leader.records, name)).is_open and streamed.machine != target:
            await write_log(self.leader, self.etcd, name, ended(streamed, "its standby copy goes to another machine"))
        content = describe_snapshot(self.leader.records, own, snapshot, time.time())
        content = replace(content, log=0 if then else name_log(streamed, content, target))
        there, here = await self.address(target), await self.address(own.machine)
        send = SendSnapshot(content, generations(own.volumes), there, port, password, keep, then.token if then else "")
        receive = ReceiveSnapshot(content, here, port, password, keep, final=then is not None)
        if ends := find_direct_peers(self.leader.records, own.machine, target):
            send, receive = replace(send, direct=ends[1]), replace(receive, direct=ends[0])
        more = [replace(then, snapshot=snapshot)] if then else []
        saves = [] if then else self.list_saves(own.machine, own.volumes)
        sending = self.request(own.machine, *saves, send)
        sent, _received = await run_together(sending, self.request(target, receive, *more))
        content = replace(content, unsaved=dict(sent.get(SaveDatabases)))
        files = sent.get(SendSnapshot)
        content = replace(
            content, files=files, emptied=date_emptyings(own.volumes, self.snapshot(own.machine, name), files)
        )
        # both machines have the last snapshot until the records name the new one
        await self._keep_emptied(own, files)
        before = self.snapshot(target, name)
        obstacle = before.obstacle if before.is_copy and before.release == content.release else UNCHECKED
        new = [content, replace(content, machine=target, obstacle=obstacle, warning=before.warning)]
        # nothing keeps other copies up to date from now on
        others = (one for one in self.leader.records.snapshots.values() if one.application == name and one.name)
        await self.store(
            [*new, *(replace(one, late=True) for one in others if one.machine not in (own.machine, target))]
        )


async def run_together(*works: Awaitable[T]) -> list[T]:
    """Return the results of work on several machines. Raises WorkError as soon as one has failed.

    When one end of a copy fails, the other mostly does too, and either may have the reason.
    """
    tasks = [asyncio.ensure_future(work) for work in works]
    try:
        if tasks and (pending := (await asyncio.wait(tasks, return_when=asyncio.FIRST_EXCEPTION))[1]):
            await asyncio.wait(pending, timeout=1.0)
        if errors := [error for task in tasks if task.done() and (error := task.exception())]:
            raise WorkError("; ".join(map(str, errors)))
        return [task.result() for task in tasks]
    finally:
        for task in tasks:
            task.cancel()
