# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The leader's work on recovery windows: it has machines keep them within their budget, and records them."""

from __future__ import annotations

import time
from collections.abc import Callable, Hashable, Iterator
from dataclasses import replace
from functools import partial

from ... import etcd as e
from ...messages.commit_logs import LogPhase
from ...messages.protection import Protection
from ...messages.volume_calls import SurveyWindows
from ...messages.volumes import BACKUP
from ...store.model import encode_record
from ..leader.records import ClusterRecords
from .commit_logs import Work
from .log_records import get_log
from .users import Users
from .work import Worker

#: Seconds between two surveys of a machine that has windows, and of one that may have some which etcd has forgotten.
SURVEY_SECONDS, IDLE_SECONDS = 60.0, 3600.0


def make_survey(records: ClusterRecords, application: str, now: float, second: int = 0) -> SurveyWindows:
    """Return the call for an application's windows.

    :param now: a time from before the records were read. A log that was synchronous then has all earlier commits
    """
    own = [one for one in records.volumes.values() if one.application == application]
    ids, log = {one.id for one in (*own, *Users(records).list_data(application))}, get_log(records, application)
    return SurveyWindows(application, tuple(sorted(ids)), log.number * (log.phase is LogPhase.SYNCHRONOUS), now, second)


def list_work(worker: Worker, users: Users) -> Iterator[tuple[Hashable, Hashable, float, Work]]:
    """Yield each piece of work as the upkeep takes it. None is done beside a failover, which reads the log."""
    records = worker.leader.records
    for machine, name in records.snapshots:
        log, own = get_log(records, name), users.protected.get(name)
        is_keeping = machine in records.get_protection(name).windows or (log.is_open and log.machine == machine)
        if (is_keeping or log.number) and not (records.is_gone(machine) or (own and own.volumes[0].move)):
            subject, rest = ("windows", machine, name), SURVEY_SECONDS if is_keeping else IDLE_SECONDS
            state = (log.number, log.phase) if is_keeping else ()
            yield subject, (*subject, *state), rest, partial(_survey, worker, machine, name)


async def change_protection(worker: Worker, application: str, change: Callable[[Protection], Protection]) -> None:
    """Change an application's record as it is now, and return when the leader knows of it. Raises EtcdError."""
    while (new := change(record := worker.leader.records.get_protection(application))) != record:
        await worker.leader.await_write(_write(worker, new))


async def _write(worker: Worker, record: Protection) -> int:
    key = worker.leader.keys.protection(record.application)
    guards = [worker.leader.guard, e.if_mod(key, worker.leader.records.mod(key))]
    result = await worker.etcd.txn(guards, [e.op_put(key, encode_record(replace(record, revision=0)))])
    return result.revision if result.succeeded else 0


async def _survey(worker: Worker, machine: str, name: str) -> None:
    leader = worker.leader
    found = (await worker.call(machine, make_survey(leader.records, name, time.time()))).windows

    def change(record: Protection) -> Protection:
        places = {BACKUP, *(one for one, application in leader.records.snapshots if application == name)}
        windows = {**record.windows, machine: found}
        return replace(record, windows={place: own for place, own in windows.items() if own and place in places})

    await change_protection(worker, name, change)
