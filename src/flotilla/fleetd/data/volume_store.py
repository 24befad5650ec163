# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Reads and changes the records of volumes for the API."""

from __future__ import annotations

import asyncio
import logging
import secrets
import time
from collections.abc import Awaitable, Callable, Collection, Iterable, Sequence
from contextlib import suppress
from dataclasses import replace

from ... import etcd as e
from ...messages.commit_logs import LogPhase
from ...messages.data_calls import Inventory, ListData, ReleaseLog
from ...messages.machine_calls import RemoveVolume
from ...messages.machine_requests import MachineReport, MachineRequest
from ...messages.volume_calls import CheckVolumes, DiscardMove, InspectVolume, KeepAside
from ...messages.volumes import (
    ASIDE,
    OLD,
    OLD_COPY_SECONDS,
    STANDBY,
    MoveKind,
    MovePlan,
    MoveRequest,
    MoveState,
    StoredSnapshot,
    Volume,
    VolumeStatus,
    format_aside_label,
    is_folder,
    old_copy_name,
)
from ...store.keys import Keys
from ...store.model import encode_record
from ..leader.conflicts import Activity, awaits_backup, judge, judge_move
from ..leader.promises import explain_silence, list_promisers
from ..leader.records import ClusterRecords, read_records
from . import inventory
from .log_records import get_log
from .status import Statuses
from .users import RefusedError, Users

log = logging.getLogger(__name__)

#: Seconds for which the last copy of volumes may delay a shutdown.
LAST_COPY_SECONDS = 120.0
#: Seconds after which that copy is given up if etcd does not answer, or the standby machine cannot take the units.
REFUSED_SECONDS = 15.0
#: How many machines take their inventory at a time, and how many records are written in one transaction.
AT_ONCE = 32

Ask = Callable[[str, MachineRequest], Awaitable[MachineReport]]
_KINDS = (
    *("unit", "target", "assign", "state", "presence", "metadata"),
    *("drain", "application", "protection", "volume", "found", "snapshot", "commits", "promisers"),
)


async def write_records(
    client: e.Etcd,
    records: ClusterRecords,
    new: Sequence[Volume] = (),
    gone: Sequence[Volume] = (),
    guards: Iterable[e.Json] = (),
    snapshots: Iterable[StoredSnapshot] = (),
    more: Iterable[e.Json] = (),
) -> int:
    """Write and remove records together, if none of them has changed since the image was read.

    Returns etcd's revision; 0 if one has changed, or a guard is false.

    :param more: further operations of the transaction
    """
    keys = records.keys
    operations = {keys.volume(*one.key): e.op_delete(keys.volume(*one.key)) for one in gone}
    operations |= {keys.volume(*one.key): e.op_put(keys.volume(*one.key), encode_record(one)) for one in new}
    operations |= {keys.snapshot(*one.key): e.op_put(keys.snapshot(*one.key), encode_record(one)) for one in snapshots}
    result = await client.txn(
        [*guards, *(e.if_mod(key, records.mod(key)) for key in operations)], [*operations.values(), *more]
    )
    return result.revision if result.succeeded else 0


def merge_record(known: Volume | None, volume: Volume) -> Volume:
    """Return the record to store of data that are on a machine. One that exists only gets the application."""
    if known:
        return replace(known, application=volume.application or known.application)
    return Volume(
        volume.name,
        volume.machine,
        volume.application,
        used=volume.used,
        size=volume.size,
        kept_until=volume.kept_until,
        # Backups know a volume by it after a move. One without data gets it when it is first marked.
        id=secrets.token_hex(8) if volume.used and not volume.copy_of else "",
        copy_of=volume.copy_of,
        label=volume.label,
        disposable=volume.disposable,
    )


async def record_volumes(client: e.Etcd, keys: Keys, volumes: Iterable[Volume]) -> None:
    """Make records of data that are on machines. One that exists only gets the application, if that is given."""
    for volume in volumes:
        while True:
            records = ClusterRecords(keys, filter(None, [await client.get(keys.volume(*volume.key))]))
            known = records.volumes.get(volume.key)
            new = merge_record(known, volume)
            if new == known or await write_records(client, records, [new]):
                break


async def clear_leftover(client: e.Etcd, records: ClusterRecords, ask: Ask, volume: Volume, machine: str) -> str:
    """Have a machine remove or rename what a volume has left there, and record what it keeps.

    Returns why the machine has failed, or "". It may be repeated. Raises EtcdError.
    """
    token = volume.leftovers[machine]
    is_in_use = (machine, volume.name) in records.volumes
    call: KeepAside | DiscardMove
    if token.startswith(ASIDE) and not is_in_use:
        call, until = KeepAside(volume.name, volume.generation, token, volume.application), 0
    else:
        move = token.removeprefix(OLD)
        keep_as = old_copy_name(volume.name, move) if token.startswith(OLD) and not is_folder(volume.name) else ""
        call = DiscardMove(volume.name, move, 0 if is_in_use else volume.generation, keep_as)
        until = int(time.time()) + OLD_COPY_SECONDS if keep_as else 0
    report = await ask(machine, MachineRequest.of(call))
    copy = Volume("", machine, volume.application, used=True, kept_until=until, copy_of=volume.name, label=token)
    kept = (replace(copy, name=name, size=size) for name, size in report.get(type(call)).items())
    await record_volumes(client, records.keys, kept)
    return report.failure


def moving(plan: MovePlan, kind: MoveKind) -> list[Volume]:
    """Return the records with which a move begins."""
    move = MoveState.begin(kind, plan.target, secrets.token_hex(8))
    return [replace(one, move=move, error="", fails_drain=False) for one in plan.volumes]


async def begin_move(
    client: e.Etcd, records: ClusterRecords, plan: MovePlan, kind: MoveKind, guards: Iterable[e.Json] = ()
) -> tuple[int, MovePlan]:
    """Write the records with which a move begins, and return etcd's revision and the plan with those records.

    The revision is 0 if the move has not begun, as something conflicts with it or has changed since the plan.
    """
    clearance, changed = judge_move(records, kind, plan.volumes, plan.units), moving(plan, kind)
    if clearance.obstacle:
        return 0, plan
    revision = await write_records(client, records, changed, guards=[*guards, *clearance.guards])
    return revision, replace(plan, volumes=tuple(changed))


class VolumeStore:
    """Every call may raise ``EtcdError``; those that change something also :class:`~.users.RefusedError`."""

    def __init__(self, client: e.Etcd, keys: Keys, ask: Ask) -> None:
        self._etcd, self._keys, self._ask = client, keys, ask

    async def read_records(self, kinds: Sequence[str] = _KINDS) -> ClusterRecords:
        """Return the records that concern data, or those of some kinds."""
        return await read_records(self._etcd, self._keys, kinds)

    async def statuses(self) -> list[VolumeStatus]:
        """Return all data as they were last reported."""
        return Statuses(await self.read_records()).list_all()

    async def take_inventory(self, machines: Collection[str] = (), measure: bool = False) -> dict[str, str]:
        """Ask these machines, or all that are present, what they have, and correct the records by that.

        Returns the machines that have to be asked again, each with its failure; with "" if it was only too early.

        :param measure: whether they also count the sizes
        """
        before, limit = await self.read_records(), asyncio.Semaphore(AT_ONCE)

        async def ask(machine: str) -> tuple[str, MachineReport]:
            async with limit:
                return machine, await self._ask(
                    machine, MachineRequest.of(ListData(inventory.list_folders(before, machine), measure))
                )

        reports = dict(await asyncio.gather(*(ask(one) for one in before.presence if one in (machines or [one]))))
        again = {one: f"{before.host_name(one)}: {report.failure}" for one, report in reports.items() if report.failure}
        users = Users(records := await self.read_records())
        changed = inventory.list_changed(before, records)
        for machine in sorted(reports.keys() - again.keys()):
            if failure := await self._release_forgotten_logs(records, machine, reports[machine].get(ListData)):
                again[machine] = f"{records.host_name(machine)}: {failure}"
            found = inventory.reconcile(records, users, machine, reports[machine].get(ListData), changed, time.time())
            if not await self._correct(records, machine, found) or not found.is_complete:
                again[machine] = ""
            if found.new or found.gone:
                own = {one.name for one in (*found.new, *found.gone)}
                users, earlier = Users(newer := await self.read_records()), records
                records = newer
                changed |= {one for one in inventory.list_changed(earlier, newer) if one.name not in own}
        return again

    async def _release_forgotten_logs(self, records: ClusterRecords, machine: str, found: Inventory) -> str:
        """Let commits go on that wait for a log which nobody would end, as after a restore of etcd; return a failure.

        Those of a database that has been replaced by a failover must wait on.

        :param records: from after the machine has answered, so that they have any log that was begun before
        """
        logs = {awaited for name, awaited in found.awaited.items() if (machine, name) in records.volumes}
        over = (one for one in logs if get_log(records, one.application).phase is LogPhase.RELEASED)
        calls = tuple(ReleaseLog(one.application, one.number) for one in over)
        return (await self._ask(machine, MachineRequest(calls))).failure if calls else ""

    async def _correct(self, records: ClusterRecords, machine: str, found: inventory.Corrections) -> bool:
        """Write corrections. Returns False if a record has changed meanwhile."""
        keys, wanted = self._keys, {one.key: one for one in found.found}
        gone = [e.op_delete(keys.found(*key)) for key in records.found if key[0] == machine and key not in wanted]
        new = [
            e.op_put(keys.found(*key), encode_record(one))
            for key, one in wanted.items()
            if records.found.get(key) != one
        ]
        await e.write(self._etcd, [*gone, *new])
        names, revisions = sorted({one.name for one in (*found.new, *found.gone)}), []
        for some in (names[start : start + AT_ONCE] for start in range(0, len(names), AT_ONCE)):
            new_records, old_records = (
                [one for one in changed if one.name in some] for changed in (found.new, found.gone)
            )
            revisions.append(await write_records(self._etcd, records, new_records, old_records))
        revisions += [await write_records(self._etcd, records, snapshots=[one]) for one in found.snapshots]
        check = CheckVolumes(tuple(one.identity for one in found.unmarked))
        return all(revisions) and not (check.records and (await self._ask(machine, MachineRequest.of(check))).failure)

    async def record(self, volume: Volume) -> None:
        await record_volumes(self._etcd, self._keys, [volume])

    async def move(self, request: MoveRequest) -> MovePlan:
        """Begin a move, which the leader carries out. One that is under way already is returned as it is."""
        while True:
            records = await self.read_records()
            users, volume = Users(records), _known(records, request.machine, request.name)
            if (move := volume.move) and request.target in ("", move.target):
                group = tuple(one for one in records.volumes.values() if one.is_in_move(move.token))
                plan = MovePlan(group, users.of(group), move.target, records.host_name(move.target))
                break
            kind = MoveKind.DRAIN if volume.fails_drain and volume.machine in records.draining else MoveKind.REQUESTED
            plan = users.plan_move(volume, request.target, kind)
            if request.dry_run:
                break
            revision, plan = await begin_move(self._etcd, records, plan, kind)
            if revision:
                break
        return replace(plan, awaits_backup=awaits_backup(records, plan.units))

    async def cancel(self, machine: str, name: str) -> None:
        """End a volume's move, if it has one. Its units start again where they were."""
        while True:
            records = await self.read_records(["volume"])
            move = _known(records, machine, name).move
            group = [one for one in records.volumes.values() if move and one.is_in_move(move.token)]
            if not group or await write_records(self._etcd, records, aborted(group, "the move was cancelled")):
                return

    async def drain(self, machine: str, others: Iterable[str] = ()) -> None:
        """Begin the moves that empty a machine. The records of what cannot move get the reason.

        :param others: ids of machines that are about to be drained, too
        """
        while not (records := await self.read_records()).is_gone(machine):
            if coming := [one.name for one in records.volumes.values() if one.move and one.move.target == machine]:
                hint = f"wait for that, or end it with 'flotilla volume move --cancel {coming[0]}'"
                raise RefusedError(f"{coming[0]} is moving to {records.host_name(machine)}: {hint}")
            is_repeated = machine in records.draining
            records.draining.update(dict.fromkeys(others, "{}"))
            plans, refused = Users(records).plan_drain(machine)
            revisions = [(await begin_move(self._etcd, records, plan, MoveKind.DRAIN))[0] for plan in plans]
            staying = (replace(one, fails_drain=one.fails_drain and is_repeated) for one in refused)
            revisions += [await write_records(self._etcd, records, [volume]) for volume in staying]
            if all(revisions):
                return

    async def switch_over(self, machine: str) -> None:
        """Begin the moves of a machine's applications to their standbys, as before a reboot; other units stop."""
        while True:
            records = await self.read_records(["snapshot", "volume"])
            here = (one for one in records.volumes.values() if one.machine == machine)
            if failed := next((one for one in here if one.fails_drain), None):
                await write_records(self._etcd, records, [replace(failed, fails_drain=False)])
                continue
            plans = Users(records := await self.read_records()).plan_switchovers(machine) if records.snapshots else []
            revisions = [(await begin_move(self._etcd, records, plan, MoveKind.SWITCHOVER))[0] for plan in plans]
            if all(revisions):
                return

    async def hand_over(self, machine: str) -> None:
        """Move the applications of a machine that shuts down to their standbys, with a last copy. It raises nothing."""
        tried, why = set[str](), "it took too long"
        with suppress(TimeoutError):  # it is logged below, and a failover states its loss
            async with asyncio.timeout(LAST_COPY_SECONDS):
                end = time.monotonic() + REFUSED_SECONDS
                while time.monotonic() < end:
                    try:
                        if not await self._go_on_handing_over(machine, tried):
                            return
                        end = time.monotonic() + REFUSED_SECONDS
                    except (e.EtcdError, RefusedError) as error:
                        why = str(error)
                        await asyncio.sleep(1)
        log.warning("volumes with a standby may lack their last copy: %s", why)

    async def _go_on_handing_over(self, machine: str, tried: set[str]) -> bool:
        """Begin one move or wait for a change of those that are under way; returns False when none is left.

        :param tried: the applications whose move has begun, to which it adds
        """
        listing = await self._etcd.prefix(prefix := self._keys.volume(machine))
        records = await self.read_records()
        users, refusals = Users(records), []
        here = [one for one in users.protected.values() if one.machine == machine]
        for own in (one for one in here if one.application not in tried and not one.volumes[0].move):
            try:
                if (
                    own.copy
                    and own.copy.is_of(own.volumes)
                    and not own.copy.has_failed_check
                    and not records.is_gone(own.copy.machine)
                ):
                    plan = users.plan_move(own.volumes[0], own.copy.machine, MoveKind.SHUTDOWN)
                    if (await begin_move(self._etcd, records, plan, MoveKind.SHUTDOWN))[0]:
                        tried.add(own.application)
                    return True
            except RefusedError as error:
                refusals.append(error)
        if is_moving := any(one.volumes[0].move for one in here):
            await e.await_change(self._etcd, prefix, listing.revision)
        elif refusals:
            raise refusals[0]
        return is_moving

    async def remove(self, machine: str, name: str) -> None:
        """Remove a volume with its record, or a standby copy. Of a folder, or a machine that is away, only the record.

        A standby copy goes with the data, and stays if they were lost.
        """
        records = await self.read_records()
        volume = records.volumes.get((machine, name), Volume(name, machine))
        for copy in (one for one in records.snapshots.values() if one.is_copy and one.machine == machine):
            if name in (f"{original}.{STANDBY}" for original in copy.generations):
                return await self._remove_copy(records, copy, name.removesuffix(f".{STANDBY}"))
        if obstacle := judge(records, Activity.REMOVE_VOLUME, [volume.application], [volume]).obstacle:
            raise RefusedError(obstacle)
        if silence := explain_silence(records, machine, list_promisers(records, machine, (), [volume.application])):
            raise RefusedError(silence)
        # only this record knows of them, and a later volume of this name would take them for its data
        for other in (one for one in volume.leftovers if not records.is_gone(one)):
            if failure := await clear_leftover(self._etcd, records, self._ask, volume, other):
                raise RefusedError(f"{records.host_name(other)} cannot give up its earlier copy of {name}: {failure}")
        was_lost = records.is_gone(machine) or await self._remove_data(records, volume)
        while True:
            copies = (one for one in records.snapshots.values() if one.source == machine and name in one.generations)
            own = (one for one in copies if volume.key in records.volumes and one.ids.get(name, "") in ("", volume.id))
            left = [one.orphan([name]) if was_lost else one.without(name) for one in own]
            unlisted = [e.op_delete(self._keys.found(machine, name))]
            if await write_records(self._etcd, records, gone=[volume], snapshots=left, more=unlisted):
                return None
            records = await self.read_records(["volume", "snapshot"])

    async def _remove_copy(self, records: ClusterRecords, copy: StoredSnapshot, name: str) -> None:
        """Take a volume out of a standby copy. The leader removes the snapshots with the last one."""
        own = Users(records).protected.get(copy.application)
        if own and own.copy == copy and not records.is_gone(copy.machine) and name in (one.name for one in own.volumes):
            raise RefusedError(f"{copy.application} needs this copy for a failover: first deploy it without standby")
        if not await write_records(self._etcd, records, snapshots=[copy.without(name)]):
            raise RefusedError(f"the standby copy of {copy.application} has changed meanwhile: try again")

    async def _remove_data(self, records: ClusterRecords, volume: Volume) -> bool:
        """Remove a volume from its machine, and return whether its data had been lost before."""
        name, host, users = volume.name, records.host_name(volume.machine), Users(records)
        units, was_lost = users.list_all_users(volume), volume.missing
        if units or any(one.source == volume.machine and name in one.generations for one in records.snapshots.values()):
            report = await self._ask(volume.machine, MachineRequest.of(InspectVolume(name)))
            if report.failure:
                raise RefusedError(f"{host} cannot tell what {name} holds: {report.failure}")
            found = report.get(InspectVolume)
            # what has lost its data may be told to begin anew
            if units and (not (found.empty or was_lost) or found.writers):
                raise RefusedError(f"{name} is used by {', '.join(units)}: first remove that, or take the volume out")
            was_lost = was_lost or not found.exists or bool(units)
        if failure := (await self._ask(volume.machine, MachineRequest.of(RemoveVolume(name)))).failure:
            raise RefusedError(f"{host}: {failure}")
        return was_lost


def _known(records: ClusterRecords, machine: str, name: str) -> Volume:
    if (machine, name) not in records.volumes:
        raise RefusedError(f"{records.host_name(machine)} has no volume {name}: see 'flotilla volume ls'")
    return records.volumes[machine, name]


def aborted(group: Iterable[Volume], error: str) -> list[Volume]:
    """Return the records of a move that has ended on the machine where it began."""
    return [
        replace(
            one,
            move=None,
            error=error,
            fails_drain=move.kind is MoveKind.DRAIN,
            leftovers={**one.leftovers, move.target: move.token, one.machine: move.token},
        )
        for one in group
        if (move := one.move)
    ]


def moved(group: Iterable[Volume], now: float = 0.0, loss: str = "", keeps_copy: bool = False) -> list[Volume]:
    """Return the records of a move whose target has its data. What was not copied from the source is kept there.

    :param now: seconds since the epoch
    :param keeps_copy: whether the source keeps what was copied, too, for a while
    """
    aside, prefix = format_aside_label(now), OLD if keeps_copy else ""
    return [
        replace(
            one.identity,
            machine=move.target,
            generation=one.generation + 1,
            used=one.used,
            size=one.size,
            previous=tuple(sorted({*one.previous, one.machine} - {move.target})),
            leftovers={**one.leftovers, one.machine: aside if move.kind.uses_standby_copy else prefix + move.token},
            loss=loss or one.loss,
            loss_time=int(now) if loss else one.loss_time,
            kept_until=0,
            undone=one.undone,
        )
        for one in group
        if (move := one.move)
    ]
