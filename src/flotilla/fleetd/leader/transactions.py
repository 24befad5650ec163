# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The transactions that write a plan, each guarded by everything that the decision rests on but leadership."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass
from functools import cached_property, lru_cache

from ... import etcd as e
from ...store.model import Assignment, encode_assignment, encode_record, encode_target
from .records import ClusterRecords
from .scheduler_input import Change

MOST = e.MAX_TXN_OPS - 1  # compares or operations of a transaction; one more compares who leads


@dataclass(frozen=True)
class Write:
    """One change, or a part of it: what must be true, and the text to write by key (None: the key is removed)."""

    change: Change
    compares: tuple[e.Json, ...]
    records: dict[str, str | None]

    @cached_property
    def operations(self) -> list[e.Json]:
        return [e.op_delete(key) if text is None else e.op_put(key, text) for key, text in self.records.items()]

    @cached_property
    def size(self) -> int:
        """Bytes of the values that it writes."""
        return sum(len(op["requestPut"]["value"]) for op in self.operations if "requestPut" in op) * 3 // 4


@lru_cache(1)  # a global unit's copies are the same on all machines
def _encoded(copy: Assignment, epoch: int) -> str:
    return encode_assignment(copy, epoch)


def writes_of(change: Change, records: ClusterRecords, epoch: int = 0) -> list[Write]:
    """One change as what etcd takes: several writes for a global unit on many machines.

    ``epoch`` goes into the records, so that the history of etcd tells which leader wrote them.
    """
    return [_write_of(part, records, epoch) for part in _split_wide(change, epoch)]


def _write_of(change: Change, records: ClusterRecords, epoch: int) -> Write:
    keys = records.keys
    unit_key, target_key = keys.unit(change.name), keys.target(change.name)
    compares = [e.if_mod(unit_key, records.mod(unit_key)), e.if_mod(target_key, records.mod(target_key))]
    texts: dict[str, str | None] = {}
    if change.drop_target:
        texts[target_key] = None
    elif change.target is not None:
        texts[target_key] = encode_target(change.target, epoch)
    for machine, copy in change.assign:
        presence = keys.presence(machine)
        compares.append(e.if_create(presence, records.creates.get(presence, 0)))
        texts[keys.assign(machine, change.name)] = _encoded(copy, epoch)
    for machine in change.unassign:
        texts[keys.assign(machine, change.name)] = None
        state = keys.state(machine, change.name)
        if not records.mod(state):
            # The machine says that it runs a unit before it starts it. It must not say so while we think it never did.
            compares.append(e.if_mod(state, 0))
    if change.drop_move:
        move = keys.move(change.name)
        compares.append(e.if_mod(move, records.mod(move)))
        texts[move] = None
    for volume in (*change.drop_volumes, *change.volumes):
        key = keys.volume(*volume.key)
        compares.append(e.if_mod(key, records.mod(key)))
        texts[key] = encode_record(volume) if volume in change.volumes else None
    return Write(change, tuple(compares), texts)


def _split_wide(change: Change, epoch: int) -> list[Change]:
    """A change of a global unit on many machines as several, each small enough for one transaction."""
    # A change needs three compares of its own beside those for the machines it is placed on.
    copies = most = MOST - 3
    if len(change.assign) > 1:
        largest = max(len(_encoded(copy, epoch).encode()) for _machine, copy in change.assign)
        copies = min(most, max(1, e.MAX_TXN_BYTES // largest))
    if len(change.assign) <= copies and len(change.assign) + len(change.unassign) <= most:
        return [change]
    parts = [
        Change(change.name, assign=change.assign[start : start + copies])
        for start in range(0, len(change.assign), copies)
    ]
    parts += [
        Change(change.name, unassign=change.unassign[start : start + most])
        for start in range(0, len(change.unassign), most)
    ]
    if change.target is not None or change.drop_target:
        # Last, and alone: the other parts compare the target's revision as it was.
        parts.append(Change(change.name, change.target, change.drop_target, drop_move=change.drop_move))
    return parts


def batches(writes: Iterable[Write]) -> list[list[Write]]:
    """Writes packed into transactions that etcd takes, none of a unit twice in one.

    A write that is too large by itself has a transaction of its own.
    """
    packed: list[list[Write]] = []
    number = size = 0
    names: set[str] = set()
    for write in writes:
        weight = max(len(write.compares), len(write.records))
        too_much = number + weight > MOST or size + write.size > e.MAX_TXN_BYTES
        if not packed or too_much or write.change.name in names:
            packed.append([])
            number, size, names = 0, 0, set()
        packed[-1].append(write)
        names.add(write.change.name)
        number += weight
        size += write.size
    return packed


def describe(change: Change) -> str:
    """One line for the log."""
    parts = [f"has {one.name} on {one.machine}" for one in change.volumes]
    parts += [f"leaves {one.name} on {one.machine}" for one in change.drop_volumes]
    if change.assign:
        parts.append("to " + ", ".join(f"{machine} ({copy.desired})" for machine, copy in change.assign))
    if change.unassign:
        parts.append("away from " + ", ".join(change.unassign))
    if change.target is not None and change.target.reason:
        parts.append(f"not placed: {change.target.reason}")
    if not parts and change.target is not None and change.target.machine:
        parts.append(f"stays on {change.target.machine}")
    return f"unit {change.name}: " + ("; ".join(parts) or "no longer wanted")
