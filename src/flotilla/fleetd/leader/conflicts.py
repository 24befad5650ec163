# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What may begin while something else is under way for the same application or volumes. Pure.

Whoever begins an activity asks :func:`judge`, and adds the guards of its answer to the transaction that records the
activity. So of two that conflict only one begins, although both have read the cluster before either wrote.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Mapping
from enum import Enum, auto
from itertools import chain
from typing import NamedTuple

from ... import etcd as e
from ...messages.protection import COMMITTED, IS_PAUSED, MIGRATE, RESTORE, Operation
from ...messages.volumes import BACKUP, MoveKind, Volume, VolumeIndex
from ...store.model import Target, Unit
from .records import ClusterRecords
from .written import tie_to_written

#: Of more volumes than this, all records are guarded at once: etcd allows 128 comparisons in a transaction.
_SINGLE_GUARDS = 16


class Running(Enum):
    """What can be under way."""

    RELEASE = auto()
    """A release is changing units."""
    WATCH = auto()
    """A release changes none, and would take the stop of one for a failure."""
    UPKEEP = auto()
    """A backup, a verification, or a check of the repository."""
    UNASKED = auto()
    """A verification that nobody has asked for. It gives way to all other operations."""
    MIGRATE = auto()
    RESTORE = auto()
    """One that another restore may take the place of."""
    FIRM_RESTORE = auto()
    """One that has replaced the records, or is of volumes without an application: each may be somebody else's."""
    SAVE = auto()
    """A backup has got its turn, and needs the volumes where they are."""
    PAUSE = auto()
    """A backup has stopped services."""
    STOP = auto()
    """Another operation has stopped the services, or has staged data for them."""
    MOVE = auto()
    """Of any kind, also a failover."""


class Activity(Enum):
    """What can begin."""

    PLAN = auto()
    """The plan of a release, after which a client may stop the containers that it takes over."""
    RELEASE = auto()
    """A deployment, a rollback, a change of scale or of secrets."""
    DOWN = auto()
    UPKEEP = auto()
    UNASKED = auto()
    """Such a verification. It is about the whole cluster, which has to be at rest."""
    MIGRATE = auto()
    RESTORE = auto()
    STOP = auto()
    """An operation stops the services."""
    SAVE = auto()
    """A backup takes its turn."""
    MOVE = auto()
    """One that a person or a playbook has asked for is recorded."""
    COPY = auto()
    """The leader carries such a move out."""
    OWN_MOVE = auto()
    """One that the leader begins with a stop and a last copy."""
    FAULT_FAILOVER = auto()
    RESCUE = auto()
    """A failover, or the last copy before a shutdown. A release or an operation would wait for that machine, too."""
    REMOVE_VOLUME = auto()
    FIRST_COPY = auto()
    """The first standby copy of the volumes that an application has now."""
    DROP_SNAPSHOTS = auto()
    CLONE = auto()
    """A new snapshot of the volumes, for a clone."""


class Rule(NamedTuple):
    """What refuses an activity, and what it waits for. Beside all else it may begin."""

    refused_by: Collection[Running] = ()
    waits_for: Collection[Running] = ()


_RELEASES = (Running.RELEASE, Running.WATCH)
_STOPS = (Running.PAUSE, Running.STOP)
_RESTORES = (Running.RESTORE, Running.FIRM_RESTORE)
_OPERATIONS = (Running.UPKEEP, Running.MIGRATE, *_RESTORES)

#: An operation that need not wait for another one takes its place.
RULES: Mapping[Activity, Rule] = {
    Activity.PLAN: Rule(refused_by=(Running.MOVE,)),
    Activity.RELEASE: Rule(refused_by=(Running.RELEASE, *_STOPS, Running.MOVE)),
    Activity.DOWN: Rule(refused_by=(Running.RELEASE, *_STOPS)),
    Activity.UPKEEP: Rule(waits_for=_OPERATIONS),
    Activity.UNASKED: Rule(waits_for=tuple(Running)),
    Activity.MIGRATE: Rule(waits_for=(Running.MIGRATE, *_RESTORES)),
    Activity.RESTORE: Rule(refused_by=(Running.MOVE,), waits_for=(Running.FIRM_RESTORE,)),
    Activity.STOP: Rule(waits_for=_RELEASES),
    Activity.SAVE: Rule(waits_for=(Running.MOVE,)),
    Activity.MOVE: Rule(refused_by=(Running.RELEASE, Running.STOP, Running.MOVE)),
    Activity.COPY: Rule(waits_for=(Running.SAVE, Running.PAUSE)),
    Activity.OWN_MOVE: Rule(waits_for=(*_RELEASES, *_STOPS, Running.MOVE)),
    Activity.FAULT_FAILOVER: Rule(waits_for=(*_RELEASES, Running.MOVE)),
    Activity.RESCUE: Rule(waits_for=(Running.MOVE,)),
    Activity.REMOVE_VOLUME: Rule(refused_by=(*_STOPS, Running.MOVE)),
    Activity.FIRST_COPY: Rule(waits_for=(*_RELEASES, *_STOPS, Running.MOVE)),
    Activity.DROP_SNAPSHOTS: Rule(waits_for=(*_RELEASES, Running.MOVE)),
    Activity.CLONE: Rule(refused_by=(*_STOPS, Running.MOVE)),
}

_OF_MOVES = {
    MoveKind.REQUESTED: Activity.MOVE,
    MoveKind.DRAIN: Activity.MOVE,
    MoveKind.SWITCHOVER: Activity.MOVE,
    MoveKind.POOL: Activity.OWN_MOVE,
    MoveKind.FAULT: Activity.OWN_MOVE,
    MoveKind.FAULT_FAILOVER: Activity.FAULT_FAILOVER,
    MoveKind.SHUTDOWN: Activity.RESCUE,
    MoveKind.FAILOVER: Activity.RESCUE,
}
_OF_OPERATIONS = {RESTORE: Activity.RESTORE, MIGRATE: Activity.MIGRATE}


class Clearance(NamedTuple):
    """Whether an activity may begin.

    :ivar obstacle: why not, as a sentence with the fix; "" if it may
    :ivar waits: whether it is to wait for the end of that, and is not refused
    :ivar guards: comparisons for etcd that fail once a record of anything that conflicts has changed
    """

    obstacle: str
    waits: bool
    guards: tuple[e.Json, ...]


def _list_of_operation(operation: Operation) -> Iterator[tuple[Running, str]]:
    name, kind = operation.application, operation.kind
    if kind == BACKUP and operation.stopped:
        yield Running.PAUSE, f"{name} {IS_PAUSED}: try again when that has ended"
    elif operation.stopped or operation.stage:
        what = "its migrations" if kind == MIGRATE else "a restore"
        yield Running.STOP, f"{name or 'it'} is stopped for {what}: try again when that has ended"
    if operation.is_saving:
        yield Running.SAVE, f"{name} is being backed up: wait for the end of that"
    if kind == RESTORE:
        running = Running.RESTORE if name and operation.stage != COMMITTED else Running.FIRM_RESTORE
    elif operation.unasked_since:
        running = Running.UNASKED
    else:
        running = Running.MIGRATE if kind == MIGRATE else Running.UPKEEP
    yield running, f"the operation {kind} of {name or 'other volumes'} is under way: wait for its end"


def _list_running(
    records: ClusterRecords, applications: Iterable[str], volumes: Iterable[Volume]
) -> Iterator[tuple[Running, str]]:
    """Yield what is under way, each with the sentence for what it keeps from beginning."""
    for volume in volumes:
        if move := volume.move:
            place = "into the pool" if move.kind is MoveKind.POOL else f"to {records.host_name(move.target)}"
            hint = f"wait for that, or end it with 'flotilla volume move --cancel {volume.name}'"
            yield Running.MOVE, f"{volume.name} is moving {place}: {hint}"
    for name in applications:
        history = records.applications.get(name)
        if history and history.lock_holder:
            yield Running.RELEASE, history.lock_holder.in_progress(name)
        elif history and history.active:
            yield Running.WATCH, f"release {history.active.number} of {name} is being watched: wait for its end"
        if operation := records.get_protection(name).operation:
            yield from _list_of_operation(operation)


def _list_guards(
    records: ClusterRecords, conflicts: Collection[Running], applications: Collection[str], volumes: Collection[Volume]
) -> list[e.Json]:
    keys, single, guards = records.keys, list[str](), []
    if any(running in conflicts for running in _RELEASES):
        single += map(keys.application, applications)
    if any(running in conflicts for running in (*_OPERATIONS, *_STOPS)):
        single += map(keys.protection, applications)
    if Running.MOVE in conflicts and len(volumes) <= _SINGLE_GUARDS:
        single += (keys.volume(*volume.key) for volume in volumes)
    elif Running.MOVE in conflicts:
        newest = max(records.mod(keys.volume(*key)) for key in records.volumes)
        guards.append(e.if_unchanged_since(keys.all("volume"), newest))
    return [*guards, *(e.if_mod(key, records.mod(key)) for key in single)]


def judge(
    records: ClusterRecords, activity: Activity, applications: Collection[str], volumes: Collection[Volume] = ()
) -> Clearance:
    """Return whether an activity may begin for these applications and volumes. A refusal comes before a wait.

    :param records: must have the kinds application, protection and volume
    """
    rule, running = RULES[activity], list(_list_running(records, applications, volumes))
    refusal = next((sentence for kind, sentence in running if kind in rule.refused_by), "")
    reason = next((sentence for kind, sentence in running if kind in rule.waits_for), "")
    guards = _list_guards(records, {*rule.refused_by, *rule.waits_for}, applications, volumes)
    return Clearance(refusal or reason, bool(reason) and not refusal, tuple(guards))


def _list_applications(records: ClusterRecords, units: Iterable[str]) -> list[str]:
    return sorted({records.units[name].application for name in units} - {""})


def judge_move(records: ClusterRecords, kind: MoveKind, volumes: Collection[Volume], units: Iterable[str]) -> Clearance:
    """Return whether volumes may begin to move, with the units of these names."""
    return judge(records, _OF_MOVES[kind], _list_applications(records, units), volumes)


def awaits_backup(records: ClusterRecords, units: Iterable[str]) -> bool:
    """Return whether a move of the units with these names is carried out only after a backup.

    Data with a standby do not wait: once a move is recorded they get no other copy, not even at a shutdown.
    """
    names = [name for name in units if name in records.units]
    has_standby = any(records.units[name].needs.standby for name in names)
    return not has_standby and bool(judge(records, Activity.COPY, _list_applications(records, names)).obstacle)


def judge_operation(records: ClusterRecords, operation: Operation) -> Clearance:
    """Return whether an operation may begin. A restore is about the volumes that its plan replaces."""
    if operation.unasked_since:  # only the leader begins one, and a later release or move need not be kept from it
        return judge(records, Activity.UNASKED, records.applications, records.volumes.values())._replace(guards=())
    replaced = (records.volumes.get((one.replaces, one.volume.name)) for one in operation.plan.volumes)
    activity = _OF_OPERATIONS.get(operation.kind, Activity.UPKEEP)
    return judge(records, activity, [operation.application], [volume for volume in replaced if volume])


def judge_release(records: ClusterRecords, activity: Activity, application: str, new: Iterable[Unit] = ()) -> Clearance:
    """Return whether a release may begin. It is about the data of the application's units, and of its ``new`` ones."""
    index, volumes = VolumeIndex(records.volumes.values()), dict[tuple[str, str], Volume]()
    stored = {name: unit for name, unit in records.units.items() if unit.application == application}
    versions = (stored, {unit.name: unit for unit in new})
    for unit in chain(*(tie_to_written(units, records.targets, records.volumes).values() for units in versions)):
        needs, last = unit.needs, records.targets.get(unit.name, Target()).last_machine
        home = index.locate(needs.data, last, needs.machine_id, application, needs.separate_data)
        volumes |= {volume.key: volume for volume in home.volumes}
    return judge(records, activity, [application], volumes.values())
