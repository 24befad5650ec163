# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A copy of fleet's records in etcd, decoded."""

from __future__ import annotations

import logging
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, replace
from typing import Any, NamedTuple

from ... import etcd as e
from ...messages.commit_logs import CommitLog
from ...messages.protection import RESTORE, Protection
from ...messages.releases import Application
from ...messages.volumes import StoredSnapshot, Volume
from ...store.jobs import JobRecord
from ...store.keys import OF_MACHINES, Keys
from ...store.model import (
    Assignment,
    Machine,
    RecordError,
    Target,
    Unit,
    UnitState,
    decode_assignment,
    decode_etcd_members,
    decode_machine,
    decode_places,
    decode_record,
    decode_state,
    decode_target,
    decode_unit,
    decode_volume,
)
from ...store.promises import Promisers
from .scheduler_input import SchedulerInput
from .written import tie_to_written

log = logging.getLogger(__name__)

#: The records of an operator's drain: one that keeps volumes on the machine, as for a reboot, and one that moves them.
KEEPING_DRAIN, MOVING_DRAIN = "{}", '{"volumes":"move"}'
_PLAIN_RECORDS: Mapping[str, type] = {"promisers": Promisers, "job": JobRecord, "commits": CommitLog}


class Entry(NamedTuple):
    """A key with its place in :class:`ClusterRecords`. Its ``record`` is None if it is damaged."""

    kv: e.KV
    kind: str
    place: object
    record: object


class ClusterRecords:
    """Records with their revisions, of all keys below the prefix or of those that were loaded.

    ``apply`` takes changes in any order and keeps the newest, so that the leader may enter its own writes as soon as
    etcd has acknowledged them. A record that cannot be decoded goes to ``broken`` and keeps its last good value out of
    the maps; whoever decides must leave the units in ``broken`` as they are.
    """

    def __init__(self, keys: Keys, kvs: Iterable[e.KV] = ()) -> None:
        self.keys = keys
        self.units: dict[str, Unit] = {}
        self.targets: dict[str, Target] = {}
        self.assigns: dict[tuple[str, str], Assignment] = {}
        self.states: dict[tuple[str, str], UnitState] = {}
        self.presence: dict[str, Machine] = {}
        self.members: dict[str, Machine] = {}
        """Members of etcd that are no machines, while they have warnings."""
        self.metadata: dict[tuple[str, str], str] = {}
        self.draining: dict[str, str] = {}
        self.away: dict[str, str] = {}
        """Machines that have announced a shutdown."""
        self.moves: dict[str, str] = {}
        self.protections: dict[str, Protection] = {}
        self.found: dict[tuple[str, str], Volume] = {}
        """Data that machines have reported, and by which no unit is placed."""
        self.etcd_members: dict[str, bool] = {}
        """Whether each one has answered the leader, by its URL."""
        self.volumes: dict[tuple[str, str], Volume] = {}
        self.snapshots: dict[tuple[str, str], StoredSnapshot] = {}
        self.commit_logs: dict[str, CommitLog] = {}
        self.promisers: dict[str, Promisers] = {}
        self.cuts: dict[tuple[str, str], str] = {}
        """When a machine has stopped a job in the middle of a run, as text."""
        self.jobs: dict[tuple[str, str], JobRecord] = {}
        self.applications: dict[str, Application] = {}
        self.places: dict[str, dict[str, str]] = {}
        """Below "" what machines are called that are missed when they are gone."""
        self.mods: dict[str, int] = {}
        self.creates: dict[str, int] = {}
        self.broken: set[str] = set()
        self._maps: dict[str, dict[Any, Any]] = {
            "unit": self.units,
            "target": self.targets,
            "assign": self.assigns,
            "state": self.states,
            "presence": self.presence,
            "member": self.members,
            "metadata": self.metadata,
            "drain": self.draining,
            "away": self.away,
            "move": self.moves,
            "protection": self.protections,
            "found": self.found,
            "volume": self.volumes,
            "snapshot": self.snapshots,
            "commits": self.commit_logs,
            "promisers": self.promisers,
            "cut": self.cuts,
            "job": self.jobs,
            "application": self.applications,
            "notices": self.places,
        }
        for kv in kvs:
            self.apply(e.WatchEvent(kv.key, kv, kv.mod))

    def watched(self, change: e.WatchEvent) -> bool:
        """Enter a change that the watch brought; nothing older can follow, so a deleted key may be forgotten."""
        is_new = self.apply(change)
        if change.kv is None and change.key not in self.creates:
            self.mods.pop(change.key, None)
        return is_new

    def apply(self, change: e.WatchEvent) -> bool:
        """Enter one change; False when something newer is known already."""
        key, kv = change.key, change.kv
        if change.revision <= self.mods.get(key, 0):
            return False
        self.mods[key] = change.revision
        self.broken.discard(key)
        if kv is None:
            kind, machine, name = self.keys.split(key)
            self.creates.pop(key, None)
            self._maps.get(kind, {}).pop(_make_index(kind, machine, name), None)
        else:
            self._enter(_Decoder(self.keys)(kv))
        return True

    def _enter(self, entry: Entry) -> None:
        kv, kind, index, record = entry
        self.creates[kv.key] = kv.create
        if kind == "notices":
            self.etcd_members = decode_etcd_members(kv.key, kv.value)
        if record is None:
            self._maps.get(kind, {}).pop(index, None)
            self.broken.add(kv.key)
        elif kind in self._maps:
            self._maps[kind][index] = record

    @classmethod
    def of(cls, keys: Keys, entries: Iterable[Entry]) -> ClusterRecords:
        """Return the records of entries that are decoded already."""
        records = cls(keys)
        for entry in entries:
            records.mods[entry.kv.key] = entry.kv.mod
            records._enter(entry)
        return records

    def mod(self, key: str) -> int:
        """The revision for a compare: 0 when the key does not exist now."""
        return self.mods.get(key, 0) if key in self.creates else 0

    def machines(self) -> dict[str, Machine]:
        """Present machines, with dynamic metadata over that of their configuration; "" takes a key away."""
        machines = dict(self.presence)
        for (machine_id, key), value in self.metadata.items():
            if machine_id in machines:
                metadata = {**machines[machine_id].metadata, key: value}
                if not value:
                    del metadata[key]
                machines[machine_id] = replace(machines[machine_id], metadata=metadata)
        for machine_id in self.draining.keys() & machines.keys():
            machines[machine_id] = replace(machines[machine_id], draining=True)
        return machines

    def is_gone(self, machine: str) -> bool:
        """Whether the machine has no presence record; one that cannot be read is one."""
        return self.keys.presence(machine) not in self.creates

    def is_let_go(self, machine: str) -> bool:
        """Whether an operator has drained a machine. One that drains itself to reboot is expected back."""
        return self.draining.get(machine) in (KEEPING_DRAIN, MOVING_DRAIN)

    def is_vacated(self, machine: str) -> bool:
        """Whether a machine is drained of its data too, and so of its standby copies."""
        return self.draining.get(machine) == MOVING_DRAIN

    def is_updating(self, state: UnitState) -> bool:
        """Whether a machine is replacing the content that it reports, or has been told to and may begin any time."""
        assigned = self.assigns.get((state.machine, state.name))
        return state.updating or (assigned is not None and assigned.hash != state.hash)

    def get_protection(self, application: str) -> Protection:
        """Return the record of an application's copies, or an empty one."""
        return self.protections.get(application) or Protection(application)

    def host_name(self, machine: str) -> str:
        """Return the name of a machine's host, also if it is away; else the beginning of its id."""
        present = self.presence.get(machine)
        return (present and present.name) or self.places.get("", {}).get(machine, "").partition("/")[0] or machine[:8]

    def _unreadable(self) -> frozenset[str]:
        """Units of which some record cannot be read, or that are on a machine whose record cannot be read."""
        names = {self.keys.split(key)[2] for key in self.broken}
        machines = {self.keys.split(key)[1] for key in self.broken if self.keys.split(key)[0] == "presence"}
        if machines:
            names |= {name for machine, name in self.assigns if machine in machines}
            names |= {name for name, target in self.targets.items() if target.machine in machines}
        return frozenset(names) - {""}

    def to_scheduler_input(
        self, waiting: Mapping[str, str] | None = None, takeover_limit: int = 0, frozen: Iterable[str] = ()
    ) -> SchedulerInput:
        """What the scheduler sees; units in ``frozen`` are left as they are, as those that cannot be read."""
        return SchedulerInput(
            units=tie_to_written(self.units, self.targets, self.volumes),
            machines=self.machines(),
            targets=self.targets,
            assigns=self.assigns,
            states=self.states,
            frozen=self._unreadable().union(frozen),
            waiting=waiting or {},
            moves=self.moves,
            takeover_limit=takeover_limit,
            places=self.places.get("", {}),
            volumes=self.volumes,
            releasing=frozenset(name for name, one in self.applications.items() if one.active),
            paused=self._list_paused(),
            clones=self._list_clone_units(),
        )

    def _list_clone_units(self) -> frozenset[str]:
        clones = {name for name, one in self.applications.items() if one.clone}
        return frozenset(name for name, one in self.units.items() if clones and one.application in clones)

    def _list_paused(self) -> frozenset[str]:
        """Return the units that operations have stopped. Those of a broken restore wait for the next one."""
        operations = (one for own in self.protections.values() for one in (own.operation, own.ended.get(RESTORE)))
        return frozenset(name for one in operations if one for name in one.stopped)


def _make_index(kind: str, machine: str, name: str) -> object:
    return (machine, name) if kind in OF_MACHINES else machine or name


@dataclass(frozen=True)
class _Decoder:
    """Makes entries. Those of the same keys are equal, so all readers share what they have decoded."""

    keys: Keys

    def __call__(self, kv: e.KV) -> Entry:
        kind, machine, name = self.keys.split(kv.key)
        try:
            record = _decode(kind, machine, name, kv)
        except RecordError as exc:
            log.error("%s: affected units are left alone", exc)
            record = None
        return Entry(kv, kind, _make_index(kind, machine, name), record)


async def read_entries(client: e.Etcd, keys: Keys, kinds: Iterable[str]) -> tuple[list[Entry], int]:
    """Return all keys of these kinds and the notices, and the revision at which they were read."""
    return await e.read_decoded(client, [*map(keys.all, kinds), keys.notices], _Decoder(keys))


async def read_records(client: e.Etcd, keys: Keys, kinds: Iterable[str]) -> ClusterRecords:
    """Return the records of these kinds and the notices, at one revision."""
    return ClusterRecords.of(keys, (await read_entries(client, keys, kinds))[0])


def _decode(kind: str, machine: str, name: str, kv: e.KV) -> object:
    """The record of a key; of kinds that have none, and of leadership, the text."""
    if kind == "unit":
        return decode_unit(kv.key, name, kv.value, kv.mod)
    if kind == "target":
        return decode_target(kv.key, kv.value)
    if kind == "assign":
        return decode_assignment(kv.key, name, kv.value)
    if kind == "state":
        return decode_state(kv.key, machine, name, kv.value)
    if kind in ("presence", "member"):
        return decode_machine(kv.key, machine, kv.value)
    if kind in ("volume", "found"):
        return decode_volume(kv.key, machine, name, kv.value)
    if kind in ("application", "snapshot", "protection"):
        return _decode_of_application(kind, machine, name, kv)
    if kind in _PLAIN_RECORDS:
        return decode_record(_PLAIN_RECORDS[kind], kv.key, kv.value)
    if kind == "notices":
        return decode_places(kv.key, kv.value)
    return kv.value.decode("utf-8", "replace")


def _decode_of_application(kind: str, machine: str, name: str, kv: e.KV) -> object:
    if kind == "protection":
        return replace(decode_record(Protection, kv.key, kv.value), application=name, revision=kv.mod)
    if kind == "snapshot":
        return replace(decode_record(StoredSnapshot, kv.key, kv.value), machine=machine, application=name)
    return replace(decode_record(Application, kv.key, kv.value), revision=kv.mod)
