# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Reads what the records say of an application's commit log, and writes its record."""

from __future__ import annotations

from dataclasses import replace

from ... import etcd as e
from ...messages.commit_logs import CommitLog, LogPhase
from ...messages.recovery_windows import RecoveryWindow
from ...messages.volumes import BACKUP
from ...store.model import encode_record
from ..leader.loop import LeaderLoop
from ..leader.records import ClusterRecords
from .log_rule import Situation, is_lossless
from .users import Protected, Users

#: The first protocol whose leader lets commits go on when a log ends.
_SINCE = 6


def get_log(records: ClusterRecords, application: str) -> CommitLog:
    """Return an application's log, or one that has never begun."""
    return records.commit_logs.get(application) or CommitLog()


def describe_situation(application: str, users: Users, records: ClusterRecords) -> Situation:
    """Return what the rule has to know. Volumes that can have no standby count as with the log's machine."""
    present = {machine for machine in records.presence if not records.is_gone(machine)}
    if (own := users.protected.get(application)) and not own.error:
        volumes, holder = own.volumes, own.machine
        is_off = any(users.units[name].mark("Synchronous") == "false" for name in users.of(volumes))
        is_wanted = not is_off and all(one.protocol >= _SINCE for one in records.presence.values())
    else:
        log, is_wanted = get_log(records, application), False
        volumes = tuple(filter(None, (records.volumes.get((log.source, name)) for name in log.generations)))
        holder = log.source if volumes else ""
    generations, move = {one.name: one.generation for one in volumes}, next((v.move for v in volumes if v.move), None)
    return Situation(holder, generations, own.copy if own else None, present, move.kind if move else None, is_wanted)


def list_lossless(own: Protected, users: Users, records: ClusterRecords) -> tuple[str, ...]:
    """Return the names of the volumes of which a failover would lose no acknowledged commit."""
    log = get_log(records, own.application)
    is_kept = log.phase is LogPhase.SYNCHRONOUS and is_lossless(
        log, describe_situation(own.application, users, records)
    )
    return tuple(name for name in log.volumes if name not in log.partial) if is_kept else ()


def list_windows(records: ClusterRecords, application: str) -> list[RecoveryWindow]:
    """Return the times that an application's logs give now, as last reported, the earliest first."""
    stored = records.get_protection(application).windows
    places = (
        one for one in stored if one == BACKUP or (one in records.presence and (one, application) in records.snapshots)
    )
    return sorted((window for place in places for window in stored[place]), key=lambda one: one.first)


async def write_log(leader: LeaderLoop, client: e.Etcd, application: str, new: CommitLog | None) -> bool:
    """Replace or remove the record, unless it or one of the application's volumes has changed since the leader knew.

    Returns whether it was written, once the leader knows of that. Raises EtcdError.
    """
    records, key = leader.records, leader.keys.commit_log(application)
    log = new or get_log(records, application)
    # a move and a restore change the records of all volumes that move, and so of the first
    volumes = [leader.keys.volume(log.source, name) for name in (*sorted(log.generations)[:1], *log.volumes)]
    guards = [leader.guard, *(e.if_mod(one, records.mod(one)) for one in dict.fromkeys((key, *volumes)))]

    async def write() -> int:
        result = await client.txn(guards, [e.op_put(key, encode_record(new)) if new else e.op_delete(key)])
        return result.revision if result.succeeded else 0

    return await leader.await_write(write())


def ended(log: CommitLog, reason: str) -> CommitLog:
    return replace(log, phase=LogPhase.ENDED, reason=reason)
