# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The registry as the HTTP API reads and writes it.

A value that cannot be read is logged and left out: what the caller does with a missing record must therefore never be
to stop something.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Iterable, Sequence
from dataclasses import dataclass, replace

from ... import etcd as e
from ...common.unit.name import template_of
from ...common.unit.option import UnitOption
from ...messages.machine_requests import MachineReport, MachineRequest
from ...runtime.link import Link, MachineCall
from ...store.keys import Keys
from ...store.model import JobState, Machine, RecordError, Target, Unit, UnitState, decode_unit, encode_unit
from ..cluster.remote_exec import Answer, Request, ask_machine, execute
from ..data.volume_store import VolumeStore
from ..leader.rebalance import Move, rebalance
from ..leader.records import KEEPING_DRAIN, MOVING_DRAIN, ClusterRecords, read_records
from ..streams.peers import Peers
from ..streams.unit_journal import read_journal

PART = 500  # keys that are read together by who wants them all and keeps none

_EVENTS = {
    **{kind: kind for kind in ("unit", "target", "state")},
    **dict.fromkeys(("presence", "metadata", "drain"), "machine"),
    "volume": "volume",
}
"""What an event calls a change, by the kind of its key."""


def _list_states(records: ClusterRecords) -> list[UnitState]:
    return [replace(state, updating=records.is_updating(state)) for state in records.states.values()]


@dataclass(frozen=True)
class UnitView:
    """A unit with all that the API tells of it, read at one etcd revision."""

    unit: Unit
    target: Target
    states: tuple[UnitState, ...] = ()

    @property
    def current(self) -> JobState:
        """How far the unit got on its target machine: inactive, loaded or launched."""
        for state in self.states:
            if self.target.machine and state.machine == self.target.machine:
                return state.job
        return "inactive"


@dataclass(frozen=True)
class Event:
    """A change in the registry: ``kind`` is unit, target, state, machine or volume; ``name`` is "" for a machine."""

    kind: str
    name: str
    machine: str
    revision: int
    deleted: bool = False


class Registry:
    """What is in etcd, and what machines say when they are asked.

    Every call raises :class:`~.etcd.EtcdError` when etcd cannot answer in time; nothing is known about the outcome.
    """

    def __init__(self, client: e.Etcd, keys: Keys) -> None:
        self.etcd = client
        self.keys = keys
        self.peers: Peers | None = None

    async def unit_views(self) -> list[UnitView]:
        """All units, sorted by name."""
        records = await self._read("unit", "target", "state")
        states: dict[str, list[UnitState]] = {}
        for state in records.states.values():
            states.setdefault(state.name, []).append(state)
        return [
            UnitView(unit, records.targets.get(name, Target()), tuple(states.get(name, ())))
            for name, unit in records.units.items()
        ]

    async def unit_view(self, name: str) -> UnitView | None:
        """Raises RecordError for a unit that cannot be read."""
        result = await self.etcd.txn([], [e.op_get(self.keys.unit(name)), e.op_get(self.keys.target(name))])
        if not result.ranges[0]:
            return None
        kv = result.ranges[0][0]
        try:
            unit = decode_unit(kv.key, name, kv.value, kv.mod)
        except RecordError as exc:
            raise RecordError(f"{exc}; unit {name} stays as it is until it is destroyed and submitted again") from None
        target = ClusterRecords(self.keys, result.ranges[1]).targets.get(name, Target())
        states = await self._states_on([target.machine], name) if target.machine else []
        return UnitView(unit, target, tuple(states))

    async def states(self, machine: str = "", unit: str = "") -> list[UnitState]:
        """States sorted by unit name, then machine; "" matches all."""
        if unit:
            states = await self._states_on([machine] if machine else [m.id for m in await self.machines()], unit)
        else:
            states = [one for one in _list_states(await self._read("assign", "state")) if machine in ("", one.machine)]
        return sorted(states, key=lambda state: (state.name, state.machine))

    async def _states_on(self, machines: Sequence[str], unit: str) -> list[UnitState]:
        """States of one unit, in the order of the machines."""
        states: list[UnitState] = []
        for start in range(0, len(machines), size := e.MAX_TXN_OPS // 2):
            part = machines[start : start + size]
            reads = [e.op_get(key(machine, unit)) for machine in part for key in (self.keys.assign, self.keys.state)]
            states += _list_states(self._records(await self.etcd.txn([], reads)))
        return states

    async def machines(self) -> list[Machine]:
        """Present machines sorted by id, dynamic metadata merged in."""
        machines = (await self._read("presence", "metadata", "drain")).machines()
        return [machines[machine_id] for machine_id in sorted(machines)]

    async def put_unit(
        self, name: str, options: Sequence[UnitOption] | None, desired: JobState, expect: Unit | None
    ) -> bool:
        """Write content and desired state in one transaction; ``options`` None keeps the content.

        ``expect`` is the unit that the caller's decision rests on (None: it does not exist). Returns False, and writes
        nothing, when the stored unit is not that one any more; the caller reads again and decides again.
        """
        key = self.keys.unit(name)
        if options is None:
            if expect is None:
                return False
            options = expect.options
        condition = e.if_mod(key, 0 if expect is None else expect.revision)
        unit = await self._inherit_claims(Unit(name, tuple(options), desired), expect)
        return (await self.etcd.txn([condition], [e.op_put(key, encode_unit(unit))])).succeeded

    async def _inherit_claims(self, unit: Unit, stored: Unit | None) -> Unit:
        """Return an application's unit with the claims that it has had, or with those of its template.

        Only releases make claims, and "fleetctl start web@4" adds a replica without one.
        """
        if unit.application and not stored and (template := template_of(unit.name)):
            view = await self.unit_view(template)
            stored = view.unit if view else None
        return replace(unit, claims=stored.claims) if stored and stored.application == unit.application else unit

    async def delete_unit(self, name: str) -> str | None:
        """Remove the unit; the hash of what was removed ("": it could not be read), None when there was none."""
        key = self.keys.unit(name)
        result = await self.etcd.txn([], [e.op_get(key), e.op_delete(key)])
        if not result.deleted:
            return None
        return next((unit.hash for unit in self._records(result).units.values()), "")

    async def patch_metadata(self, changes: Iterable[tuple[str, str, str]]) -> None:
        """Set dynamic metadata: (machine id, key, value) in order; "" removes."""
        latest = {self.keys.metadata(machine, key): value for machine, key, value in changes}
        await e.write(self.etcd, [e.op_put(key, value) for key, value in latest.items()])

    async def set_drain(self, machine: str, draining: bool, moves_volumes: bool = False) -> None:
        """Ask for a machine to be emptied, or let it be used again."""
        key, record = self.keys.drain(machine), MOVING_DRAIN if moves_volumes else KEEPING_DRAIN
        await self.etcd.txn([], [e.op_put(key, record) if draining else e.op_delete(key)])

    async def rebalance_moves(self, most: int) -> tuple[Move, ...]:
        """At most ``most`` moves that would even out the machines; nothing is changed."""
        kinds = ("unit", "target", "assign", "state", "presence", "metadata", "drain", "move", "volume")
        return rebalance((await self._read(*kinds, "application", "protection")).to_scheduler_input(), most)

    async def request_moves(self, moves: Iterable[Move]) -> None:
        """Ask the leader to bring each unit to its machine."""
        await e.write(self.etcd, [e.op_put(self.keys.move(move.name), move.target) for move in moves])

    def execute(self, machine: str, request: Request) -> AsyncIterator[Answer]:
        """Output of what a machine is asked to run, in pieces, the last with an exit status; may raise RequestError."""
        if request.what == "journal":
            return read_journal(self.open_stream, machine, request)
        return execute(self.etcd, self.keys, machine, request)

    async def open_stream(self, machine: str, call: MachineCall) -> Link:
        """Send a call straight to a machine, and return its stream. Raises OSError."""
        if self.peers is None:
            raise OSError("this fleetd opens no streams")
        return await self.peers.open(machine, call)

    async def ask(self, machine: str, request: MachineRequest) -> MachineReport:
        """A machine's report on a request; that of one which does not answer says why."""
        return await ask_machine(self.execute, machine, request)

    @property
    def volumes(self) -> VolumeStore:
        return VolumeStore(self.etcd, self.keys, self.ask)

    async def events(self) -> AsyncIterator[Event]:
        """Changes from now on, in order, until the stream is lost."""
        start = (await self.etcd.range(self.keys.leader)).revision + 1
        async for batch in self.etcd.watch(self.keys.prefix, start):
            for change in batch:
                kind, machine, name = self.keys.split(change.key)
                if kind in _EVENTS:
                    unit = "" if kind == "metadata" else name
                    yield Event(_EVENTS[kind], unit, machine, change.revision, change.kv is None)

    async def follow(self, *kinds: str) -> AsyncIterator[tuple[e.WatchEvent, ...]]:
        """All keys of these kinds, as changes and in parts, and after an empty part every change below the prefix.

        Nothing is kept here, however large the cluster is.
        """
        revision = (await self.etcd.range(self.keys.leader)).revision
        for kind in kinds:
            async for kvs in self._parts(self.keys.prefix + kind, revision):
                yield tuple(e.WatchEvent(kv.key, kv, kv.mod) for kv in kvs)
        yield ()
        async for changes in self.etcd.watch(self.keys.prefix, revision + 1):
            if changes:
                yield changes

    async def _parts(self, prefix: str, revision: int) -> AsyncIterator[tuple[e.KV, ...]]:
        """All keys with the prefix."""
        end, start = e.prefix_end(prefix), prefix
        while start:
            kvs = (await self.etcd.range(start, end, PART, revision)).kvs
            start = kvs[-1].key + "\0" if len(kvs) == PART else ""
            if kvs:
                yield kvs

    async def _read(self, *kinds: str) -> ClusterRecords:
        """All keys of these kinds, read at one revision."""
        return await read_records(self.etcd, self.keys, kinds)

    def _records(self, result: e.TxnResult) -> ClusterRecords:
        return ClusterRecords(self.keys, (kv for kvs in result.ranges for kv in kvs))
