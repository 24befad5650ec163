# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Plans a restore: which volumes get the data of which copy, and on which machines. Pure, but for new ids."""

from __future__ import annotations

import math
import secrets
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace

from ...messages.protection import (
    LOG,
    UPLOAD,
    VOLUME,
    Backup,
    BackupList,
    OperationRequest,
    RestoredVolume,
    RestorePlan,
    SavedVolume,
)
from ...messages.service_names import short_name
from ...messages.times import format_iso_time, time_text
from ...messages.volumes import BACKUP, STANDBY, StoredSnapshot, Volume, covers, format_aside_label, is_folder
from ...spec.deployment import Deployment
from ...store.model import LAUNCHED
from ..data import reach
from ..data.migrations import list_undone
from ..data.users import RefusedError, Users
from ..leader.host import counted
from ..leader.promises import explain_silence, list_promisers, list_written_off
from ..leader.records import ClusterRecords
from ..leader.verifications import judge_verifications


@dataclass(frozen=True)
class Copy:
    """What a restore takes its data from.

    :ivar plan: says which copy it is, and has no volumes
    :ivar volumes: each with the name of the volume that is to get it
    :ivar machine: the id of the only one that can read it, or ""
    :ivar migrations: those that its data are known to have had
    """

    plan: RestorePlan
    volumes: Sequence[tuple[str, SavedVolume]]
    machine: str = ""
    migrations: Mapping[str, str] = field(default_factory=dict)


def is_lost(volume: Volume, records: ClusterRecords) -> bool:
    """Whether a volume's machine is away, or lacks its data."""
    return volume.missing or records.is_gone(volume.machine)


def find_newest(backups: Sequence[Backup]) -> Backup:
    """Return the last of these that is the cluster's own, or else the last of all."""
    return max(reversed(backups), key=lambda backup: bool(backup.is_own))


def choose_backup(listing: BackupList, request: OperationRequest, settings: str, newest: Backup | None) -> Copy:
    """Return the newest backup until the request's time. Times are listed in whole seconds. Raises RefusedError.

    Another cluster's is taken only if this one has none until then, or if the request gives its very second.

    :param newest: the last one that the cluster has made, if it knows of any
    """
    name, backups = request.application, listing.backups
    meant = min(request.until or math.inf, newest.time if newest else math.inf)
    if listing.unreadable and not any(int(one.time) <= meant < int(one.time) + 1 for one in backups):
        raise RefusedError(
            f"the backup to restore may be unreadable, and nothing is replaced: try again, or give --time the exact"
            f" time of one from 'flotilla -p {name} backup ls'. {listing.warning}"
        )
    if not backups:
        raise RefusedError(f"{name} has no backup yet: make one with 'flotilla -p {name} backup'")
    if not (earlier := [one for one in backups if not request.until or int(one.time) <= request.until]):
        raise RefusedError(
            f"{name} has no backup until {time_text(request.until)}; the oldest is of {time_text(backups[0].time)}:"
            f" give a later time, from 'flotilla -p {name} backup ls'"
        )
    backup = find_newest([named for named in earlier if int(named.time) == int(request.until)] or earlier)
    plan = RestorePlan(BACKUP, name, time=backup.time, settings=settings, saved_release=backup.saved_release)
    if backup.is_own is False:
        plan = replace(plan, is_foreign=True, lines=(f"The backup is of another cluster, with {backup.host}.",))
    elif (last := earlier[-1]).is_own is False and int(last.time) > int(backup.time):
        advice = f"to take that, give --time={format_iso_time(last.time)}"
        plan = replace(plan, lines=(f"Another cluster, with {last.host}, has a newer backup: {advice}.",))
    return Copy(plan, [(one.name, one) for one in backup.volumes], listing.local_to, backup.migrations)


def find_standby(records: ClusterRecords, application: str, machine: str = "") -> StoredSnapshot | None:
    """Return the newest standby copy of an application on a machine that is present, or on this one."""
    copies = (one for one in records.snapshots.values() if one.application == application and one.is_copy)
    usable = (
        one for one in copies if one.generations and not records.is_gone(one.machine) and machine in ("", one.machine)
    )
    return max(usable, key=lambda one: one.name, default=None)


def choose_origin(records: ClusterRecords, application: str, has_backups: bool) -> str:
    """Return STANDBY if an application has no backups, or has lost data of which that copy is newer; else BACKUP."""
    copy, backup = find_standby(records, application), records.get_protection(application).backup
    if copy is None or not has_backups:
        return STANDBY if copy else BACKUP
    has_lost = any(is_lost(one, records) and not copy.lacks([one]) for one in records.volumes.values())
    is_newer = (copy.log and not copy.late) or copy.time > (backup.time if backup else 0)
    return STANDBY if has_lost and is_newer else BACKUP


def _describe_standby(records: ClusterRecords, copy: StoredSnapshot, names: Mapping[str, str]) -> Copy:
    """Lost data come back with their log. Who replaces sound ones wants an earlier state, and they are set aside."""
    known = [one for name in names.values() if (one := records.volumes.get((copy.source, name)))]
    plan = RestorePlan(STANDBY, copy.application, time=copy.time, snapshot=copy.name)
    if copy.log and known and not any(is_lost(one, records) for one in known):
        plan = replace(plan, lines=("No volume is lost, so PostgreSQL goes back to the time of the copy too.",))
    elif copy.log:
        line = "PostgreSQL also gets the later commits, as far as the standby machine has them undamaged."
        plan = replace(plan, with_log=True, lines=(line,))
    volumes = [(name, SavedVolume(source, copy.source, copy.ids.get(source, ""))) for name, source in names.items()]
    return Copy(plan, volumes, copy.machine, copy.migrations)


def _find_volumes(records: ClusterRecords, request: OperationRequest) -> Copy:
    """Return the volume that a request names; without a destination also those that were set aside with it."""
    rows, name = (records.found | records.volumes).values(), request.source
    found = [one for one in rows if one.name == name and request.machine in ("", one.machine)]
    if not request.destination:
        found = [one for one in found if one.copy_of or one.key not in records.volumes]
    elif not found and request.machine and is_folder(name):
        found = [Volume(name, request.machine)]
    if len(found) != 1:
        hint = "say with --machine which one is meant" if found else "give the name of one from 'flotilla volume ls'"
        raise RefusedError(f"the cluster has {'several copies' if found else 'no copy'} called {name}: {hint}")
    (first,) = found
    same = [one for one in rows if (one.application, one.label) == (first.application, first.label)]
    keys, together = {one.key for one in rows}, [one for one in same if one.machine == first.machine]
    elsewhere = {one.copy_of for one in together if (one.machine, one.copy_of) not in keys}
    # a restore has set volumes aside on each machine with data
    others = (one for one in same if one not in together and not records.is_gone(one.machine))
    together += [one for one in others if (one.machine, one.copy_of) in keys and one.copy_of not in elsewhere]
    volumes = [
        (request.destination or one.copy_of or one.name, SavedVolume(one.name, one.machine, size=one.size))
        for one in (together if first.label and not request.destination else found)
    ]
    return Copy(RestorePlan(VOLUME, request.application), volumes, first.machine)


def find_copy(records: ClusterRecords, request: OperationRequest) -> Copy:
    """Return the copy that a request means, unless that is a backup. Raises RefusedError."""
    if request.origin == UPLOAD:
        return Copy(
            RestorePlan(UPLOAD, request.application, upload=request.token),
            [(request.destination, SavedVolume("", ""))],
            request.machine,
        )
    original = request.source.removesuffix(f".{STANDBY}")
    owners = [
        one.application
        for one in records.snapshots.values()
        if original != request.source and original in one.generations
    ]
    if request.origin == VOLUME and not owners:
        return _find_volumes(records, request)
    if (copy := find_standby(records, owners[0] if owners else request.application, request.machine)) is None:
        raise RefusedError(
            f"no present machine has a standby copy of {original or request.application}: see 'flotilla volume ls'"
        )
    names = {request.destination: original} if request.destination else {name: name for name in copy.generations}
    return _describe_standby(records, copy, names)


def find_owner(records: ClusterRecords, name: str) -> str:
    """Return the application that uses the volume of this name, or else owns it; "" for none."""
    users, volumes = Users(records), [one for one in (records.found | records.volumes).values() if one.name == name]
    owners = [*(users.units[unit].application for unit in users.of(volumes)), *(one.application for one in volumes)]
    return next(filter(None, owners), "")


class _Planner:
    def __init__(
        self, records: ClusterRecords, request: OperationRequest, copy: Copy, now: float, deployment: Deployment
    ) -> None:
        self._deployment = deployment
        self._records, self._request, self._copy, self._now = records, request, copy, now
        self._name, self._users = request.application, Users(records)
        self._units = [one for one in self._users.units.values() if self._name and one.application == self._name]
        own = (one for one in records.volumes.values() if one.application == self._name and not one.copy_of)
        named = (one for one in records.volumes.values() if one.name == request.destination)
        self._current = {one.key: one for one in (*own, *named, *self._users.list_data(self._name))}
        self._skipped: list[str] = []
        self._targets: dict[tuple[str, str], str] = {}

    def _select(self) -> list[tuple[str, SavedVolume]]:
        names = {name for name, _source in self._copy.volumes}
        wanted = {name if name in names else f"{self._name}_{name}": name for name in self._request.volumes}
        if unknown := sorted(wanted.keys() - names):
            raise RefusedError(f"that copy has no volume {wanted[unknown[0]]}: give some of {', '.join(sorted(names))}")
        return [one for one in self._copy.volumes if one[0] in (wanted or names)]

    def _match(self) -> Iterator[tuple[str, SavedVolume, Volume | None]]:
        """Yield each volume of the copy with the one that it replaces. Replicas have one name on several machines."""
        free, waiting = dict(self._current), self._select()
        if self._request.destination and not self._copy.machine and sum(key[1] == waiting[0][0] for key in free) > 1:
            raise RefusedError(f"several machines have a {waiting[0][0]}: say with --machine which one is meant")
        for is_meant in (
            lambda one, source: one.id and one.id == source.id,
            lambda one, source: one.machine == (source.machine or self._copy.machine),
            lambda one, _source: one.key in self._records.volumes,
            lambda _one, _source: self._copy.plan.origin == BACKUP,  # a global service on new machines
        ):
            for name, source in list(waiting):
                if found := next((one for one in free.values() if one.name == name and is_meant(one, source)), None):
                    waiting.remove((name, source))
                    yield name, source, free.pop(found.key)
        if self._request.destination or self._request.volumes or not self._units:
            yield from ((name, source, None) for name, source in waiting)
        else:
            self._skipped = sorted({name for name, _source in waiting})

    def _find_reader(self, source: SavedVolume) -> str:
        """Return the only machine that can read a volume of the copy, or ""."""
        return source.machine if self._copy.plan.origin == VOLUME else self._copy.machine

    def _choose_for_new(self, name: str, source: SavedVolume) -> str:
        """What was on one machine comes to one machine."""
        records = self._records
        usable = sorted(one.id for one in records.machines().values() if not (one.draining or one.faults))
        if ("", source.machine) not in self._targets:
            ranked = sorted(usable, key=lambda one: (one in self._targets.values(), one != source.machine))
            self._targets["", source.machine] = (
                self._find_reader(source) or self._request.machine or next(iter(ranked), "")
            )
        if not (machine := self._targets["", source.machine]):
            raise RefusedError(
                f"no machine can take {name}, as all are drained or have faults: choose one with --machine"
            )
        if (machine, name) in records.volumes:
            raise RefusedError(f"{name} belongs to another application by now: restore only the other volumes")
        return machine

    def _choose_for_group(self, volume: Volume, source: SavedVolume) -> str:
        """Return the machine on which the services of a volume go on."""
        records, group = self._records, self._users.group(volume)
        needed = {name for unit in self._users.of(group) for name in self._users.units[unit].needs.data}
        # some may have been restored before
        beside = [v.machine for v in self._current.values() if v.name in needed and volume.machine in v.previous]
        wanted = self._find_reader(source) or (
            volume.machine if not records.is_gone(volume.machine) else self._request.machine
        )
        if (wanted := wanted or next(iter(beside), "")) == volume.machine:
            return wanted
        refusals = self._users.refusals(group, later=True)
        refusals |= {
            machine: "gets another of that name" for key, machine in self._targets.items() if key[1] == volume.name
        }
        if wanted and (why := refusals.get(wanted, "is not present")):
            hint = "; bring the copy to its machine with 'flotilla volume move'" * (self._copy.plan.origin == VOLUME)
            raise RefusedError(f"{volume.name} cannot be restored on {records.host_name(wanted)}, which {why}{hint}")
        if not (wanted := wanted or next((one for one, why in refusals.items() if not why), "")):
            raise RefusedError(
                f"{volume.name} has no machine to be restored on: {counted(refusals.values()) or 'add one'}"
            )
        return wanted

    def _replace(self, old: Volume, source: SavedVolume) -> Volume:
        """Return the record that takes the place of another."""
        if old.key not in self._records.volumes:
            return old
        units = (self._users.units[name] for name in self._users.of([old]))
        if others := [one.name for one in units if one.application != self._name and one.desired == LAUNCHED]:
            raise RefusedError(f"{others[0]} uses {old.name} too: first stop that with 'fleetctl stop {others[0]}'")
        if old.key not in self._targets:
            self._targets |= dict.fromkeys(
                (one.key for one in self._users.group(old)), self._choose_for_group(old, source)
            )
        return succeed(old, self._targets[old.key], self._now)

    def _list_mounting(self) -> set[str]:
        return reach.list_mounting(self._units, [name for name, _source in self._select()])

    def _list_undone(self) -> dict[str, int]:
        """Return the migrations that run again. Those that work on other volumes than the chosen ones do not."""
        undone = list_undone(self._records, self._name, self._copy.migrations) if self._name else {}
        if not (self._request.destination or self._request.volumes):
            return undone
        services = {name: self._deployment.service(self._records.units[name].mark("Service")) for name in undone}
        return {
            name: undone[name]
            for name, service in services.items()
            if service is None or reach.may_migrate(self._deployment, service, self._list_mounting())
        }

    def _list_pausing(self, volumes: Sequence[RestoredVolume]) -> tuple[str, ...] | None:
        """Return the services that stop for a copy into one volume; None if all do, as for a restore.

        The application's other volumes have to follow one that changes its machine, or gets a subvolume of its own.
        """
        first = volumes[0]
        if not (self._request.destination and self._name) or first.replaces not in ("", first.volume.machine):
            return None
        if first.in_pool and self._current.keys() - {first.volume.key}:
            return None
        migrations = (self._records.units[name].mark("Service") for name in first.volume.undone)
        services = self._list_mounting() | reach.add_dependants(self._deployment, migrations)
        return tuple(sorted(reach.add_guests(self._deployment, services)))

    def _mark_foreign(self, restored: RestoredVolume) -> RestoredVolume:
        """A volume's own earlier data keep their owners: a wrong change of them may be what is undone."""
        name, source = restored.volume.name, restored.source
        known = self._records.volumes.get((source.machine, source.name))
        if not self._request.destination or name in (source.name, known and known.copy_of):
            return restored
        writers = {unit.mark("Service") for unit in self._units if unit.writes(name)}
        users = {service.config.user or "" for service in self._deployment.services if service.name in writers}
        return replace(restored, is_foreign=True, user=users.pop() if len(users) == 1 else "")

    def _list_volumes(self) -> Iterator[RestoredVolume]:
        undone = self._list_undone()
        origin, pooled = (
            self._copy.plan.origin,
            {name for one in self._units if one.needs.standby for name in one.needs.data},
        )
        for name, source, old in self._match():
            if old and origin == VOLUME and (source.machine, source.name) == old.key:
                raise RefusedError(f"{name} cannot be copied onto itself: give another name")
            if origin == STANDBY and is_folder(name):
                raise RefusedError(f"a standby copy cannot be copied to the folder {name}: give the name of a volume")
            new = self._replace(old, source) if old else Volume(name, self._choose_for_new(name, source), self._name)
            is_global = old is not None and old.key not in self._records.volumes
            new = replace(
                new,
                used=True,
                id="" if is_global else new.id or secrets.token_hex(8),
                size=source.size or new.size,
                undone=undone,
                restored=source.name if origin == VOLUME else self._copy.plan.title,
            )
            replaces = old.machine if old else new.machine * (new.key in self._records.found)
            # beside others it joins their subvolume later, so that their services need not stop
            joins = origin == UPLOAD or (self._request.destination and pooled != {name})
            in_pool = origin in (STANDBY, LOG) or (name in pooled and not joins)
            yield self._mark_foreign(RestoredVolume(new, source, replaces, is_global, in_pool))

    def _list_left(self, volumes: Sequence[RestoredVolume]) -> list[Volume]:
        """Return the volumes in use that the copy does not replace. None that is sound is parted from its group."""
        used = (one for one in self._current.values() if self._users.of([one]) or not self._units)
        left = [
            v for v in used if not any(v.machine == one.replaces and covers(one.volume.name, v.name) for one in volumes)
        ]
        for one in left:
            if not is_lost(one, self._records) and self._targets.get(one.key, one.machine) != one.machine:
                there = self._records.host_name(self._targets[one.key])
                raise RefusedError(
                    f"that copy is on {there}, and lacks {one.name}, which has to be beside it: first run 'flotilla"
                    f" volume move {one.name} {there}'"
                    if self._copy.plan.origin != STANDBY
                    else f"that copy is on {there}, and lacks {one.name}, which has to be beside it: copy it to"
                    " a new volume with 'flotilla volume cp', and restore from that"
                )
        return left if self._name else []

    def _explain(self, plan: RestorePlan, left: Sequence[Volume]) -> Iterator[str]:
        host = self._records.host_name
        for one in plan.volumes:
            old = self._current.get((one.replaces, one.volume.name))
            kept = (
                f"; what {host(one.replaces)} has of it is set aside"
                if one.replaces and not (old and old.missing)
                else ""
            )
            title = replace(plan, volumes=(one,)).title
            yield f"{one.volume.name} on {host(one.volume.machine)} gets the data of {title}{kept}."
            if old and plan.origin == BACKUP and not plan.is_foreign and one.source.id not in ("", old.id):
                yield f"That backup is of an earlier volume called {old.name}, or of another cluster."
        for name in self._skipped:
            yield f"That copy also has a {name} that no service uses now: name it to have it restored."
        for volume in left:
            if volume.name in plan.left:
                yield f"{volume.name} is lost and not in that copy, so its services go on waiting."
            elif not self._request.destination:
                yield f"{volume.name} is not restored, and stays as it is."
        running = {unit.mark("Service") for unit in self._units if unit.desired == LAUNCHED and not unit.is_job}
        if running and plan.pauses is None:
            yield f"The services of {self._name} stop for the exchange, and start again."
        elif pausing := sorted(short_name(self._name, name) for name in running.intersection(plan.pauses or ())):
            yield f"{', '.join(pausing)} will stop for the exchange, and start again."
        if undone := sorted(self._users.units[name].mark("Service") for name in plan.volumes[0].volume.undone):
            yield f"{', '.join(undone)} will run again, as these data may lack it; to avoid it, roll back first."

    def _explain_absence(self, plan: RestorePlan) -> Iterator[str]:
        """Yield a line for each machine that counts as switched off. Raises RefusedError if one may still write."""
        records = self._records
        for holder in sorted({restored.replaces for restored in plan.volumes} - {""}):
            promisers = list_promisers(records, holder, applications=plan.applications)
            written_off = list_written_off(records, holder, promisers)
            if silence := explain_silence(records, holder, promisers - written_off):
                raise RefusedError(silence)
            if written_off:
                yield (
                    f"{records.host_name(holder)} and its standby machine are away and drained, so they count as"
                    " switched off. If they run on, services write in two places."
                )

    def _warn(self, plan: RestorePlan) -> Iterator[str]:
        if (last := judge_verifications(self._records, self._name).get(plan.origin)) and last.has_failed:
            why = last.evidence.partition("\n")[0]
            yield f"warning: the last verification of its {plan.origin}, at {time_text(last.time)}, has failed: {why}"
        yield from sorted(
            {f"warning: {one.source.doubt.rpartition(': ')[0]}." for one in plan.volumes if one.source.doubt}
        )
        replaced = [old for one in plan.volumes if (old := self._current.get((one.replaces, one.volume.name)))]
        lost = {one.name for one in replaced if is_lost(one, self._records)}
        if plan.origin == BACKUP and lost and (sound := sorted({one.name for one in replaced} - lost)):
            yield (
                f"{', '.join(sound)} is not lost, and goes back too, so all data are from one time. To keep it, run"
                f" 'flotilla -p {self._name} restore {' '.join(sorted(lost))}' instead."
            )

    def plan(self) -> RestorePlan:
        if self._copy.machine and self._records.is_gone(self._copy.machine):
            raise RefusedError(
                f"that copy is on {self._records.host_name(self._copy.machine)}, which is not present: bring it back"
            )
        if not (volumes := tuple(self._list_volumes())):
            names = ", ".join(sorted({name for name, _source in self._copy.volumes}))
            raise RefusedError(f"{self._name} has none of the volumes in that copy ({names}): choose another one")
        left = self._list_left(volumes)
        lost = tuple(one.name for one in left if is_lost(one, self._records) and self._users.of([one]))
        plan = replace(self._copy.plan, volumes=volumes, left=lost, pauses=self._list_pausing(volumes))
        return replace(
            plan, lines=(*plan.lines, *self._explain(plan, left), *self._explain_absence(plan), *self._warn(plan))
        )


def succeed(old: Volume, machine: str, now: float) -> Volume:
    """Return the record of a volume that gets other data on a machine. Any other machine sets aside what it has."""
    new = replace(old.identity, machine=machine, generation=old.generation + 1, size=old.size, kept_until=0)
    if machine == old.machine:
        return replace(new, leftovers=old.leftovers)
    previous = tuple(sorted({*old.previous, old.machine} - {machine}))
    return replace(new, previous=previous, leftovers={**old.leftovers, old.machine: format_aside_label(now)})


def plan_restore(
    records: ClusterRecords, request: OperationRequest, copy: Copy, now: float, deployment: Deployment
) -> RestorePlan:
    """Return what a restore from a copy would do. Raises RefusedError.

    :param now: seconds since the epoch, which name what is set aside
    """
    return _Planner(records, request, copy, now, deployment).plan()


def list_commit(records: ClusterRecords, plan: RestorePlan) -> tuple[list[Volume], list[Volume], list[StoredSnapshot]]:
    """Return the records to write and to remove when a restore takes effect, and those of standby copies.

    A standby copy of lost data may be newer than what is restored, and is kept. Raises RefusedError.
    """
    new, gone, lost = [], [], []
    for one in (one for one in plan.volumes if not one.is_global):
        volume, old = one.volume, records.volumes.get((one.replaces, one.volume.name))
        is_taken = volume.key in records.volumes and volume.machine != one.replaces
        if is_taken or (old.generation if old else 0) != volume.generation - 1 or (old and old.move):
            raise RefusedError(f"{volume.name} has moved or changed meanwhile, and nothing is replaced: try again")
        new.append(volume)
        # the record of the folder around them stands for these from now on
        gone += [v for v in records.volumes.values() if v.machine == one.replaces and covers(volume.name, v.name)]
        lost += [old] if old and is_lost(old, records) else []
    copies = (one for one in records.snapshots.values() if one.is_copy and one.name != plan.snapshot)
    orphaned = [one.orphan(names) for one in copies if (names := [v.name for v in lost if not one.lacks([v])])]
    return new, gone, orphaned
