# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Brings notices to people: at a login, in the API and the metrics of every machine, and by a command of theirs.

The leader makes the list and writes it to the key ``notices``, which the others follow. It also
runs the command, and notes there what it was told of, so that the next one does not tell it again. Without a
quorum there is no leader, and the members of etcd say so: see :mod:`.alarms`.
"""

from __future__ import annotations

import asyncio
import logging
import time
from collections.abc import Awaitable, Callable, Iterable, Mapping
from contextlib import suppress
from dataclasses import replace
from pathlib import Path

from ... import etcd as e
from ...common.atomic_file import write_atomic
from ...runtime.clock import now
from ...store.presence import Presence
from . import alarms
from . import notices as n
from .loop import LeaderLoop
from .problems import list_certain
from .records import ClusterRecords

log = logging.getLogger(__name__)

LOOK_SECONDS = 10.0
RETRY_FIRST, RETRY_MOST = 60.0, 3600.0  # seconds after which the command is tried again when it has failed


class Notifier:
    """The notices of one machine.

    :param look: makes this machine's warnings anew
    :param login: the file that a login shows
    :param command: the path of the file with the command to run, like ``heartbeat`` that with a URL; "" for none
    :param outage: of a member of etcd
    :param judge_data: yields the problems of standbys and other copies
    :param list_expiring: returns the notices of access keys, whose records the leader may not read
    """

    def __init__(
        self,
        leader: LeaderLoop,
        presence: Presence,
        look: Callable[[], Awaitable[None]],
        login: Path,
        command: str = "",
        heartbeat: str = "",
        outage: alarms.OutageAlarm | None = None,
        list_expiring: Callable[[], Awaitable[list[n.Notice]]] | None = None,
        judge_data: Callable[[ClusterRecords], Iterable[n.Notice]] = lambda _records: (),
    ) -> None:
        self._judge_data = judge_data
        self._heartbeat, self._outage, self._list_expiring = heartbeat, outage, list_expiring
        self._heartbeat_problem = ""
        self._sending: asyncio.Task[None] | None = None
        self.notices: tuple[n.Notice, ...] = ()
        """Those of the whole cluster as far as this machine knows."""
        self._leader = leader
        self._presence = presence
        self._look_at_machine = look
        self._login = login
        self._command = command
        self._record: n.Record | None = None
        """What etcd holds, None until it was read."""
        self._revision = 0
        self._of_machine: Mapping[str, n.Seen] = {}
        self._of_cluster: Mapping[str, n.Seen] | None = None
        """None while another machine leads."""
        self._told: tuple[Mapping[str, str], Mapping[str, str]] | None = None
        """What the command was told of, as ``told`` and ``failures``, until etcd has it."""
        self._failures = 0
        self._retry_at = 0.0
        self._shown: str | None = None

    async def follow(self) -> None:
        """Keep up with what the leader writes, for ever."""
        client, key, delay = self._presence.etcd, self._presence.keys.notices, 0.2
        while True:
            try:
                listing = await client.range(key)
                self._revision = 0
                self._enter(listing.kvs[0] if listing.kvs else None)
                delay = 0.2
                async for batch in e.follow(client, key, listing.revision + 1):
                    for change in batch:
                        if change.key == key:
                            self._enter(change.kv)
            except e.EtcdError as exc:
                log.debug("cannot follow notices: %s", exc)
                delay = await e.backoff(delay)

    def _enter(self, kv: e.KV | None) -> None:
        if kv is not None and kv.mod < self._revision:
            return  # the watch brings what this loop has written since once more
        self._record, self._revision = (n.decode(kv.value), kv.mod) if kv else (n.Record(), 0)
        self._publish()

    async def run(self) -> None:
        """Look again and again, for ever."""
        while True:
            await asyncio.sleep(LOOK_SECONDS)
            await self.look()

    async def beat(self) -> None:
        """Send the heartbeat for ever, while this machine leads and etcd confirms that."""
        sent = -alarms.HEARTBEAT_SECONDS
        while True:
            if not (self._heartbeat and self._leader.has_quorum):
                self._heartbeat_problem = ""
            elif now() >= sent + alarms.HEARTBEAT_SECONDS or self._heartbeat_problem:
                sent, self._heartbeat_problem = now(), await alarms.send_heartbeat(self._heartbeat)
            await asyncio.sleep(LOOK_SECONDS)

    async def try_alarms(self) -> dict[str, str]:
        """Run the command and send the heartbeat, as far as they are set. Returns for each why it has failed, or ""."""
        results, name = {}, self._presence.machine.name
        if self._command:
            has_run = await asyncio.to_thread(
                alarms.run_command, self._command, f"test: alarms from {name} arrive here"
            )
            results["command"] = "" if has_run else f"it has failed; 'journalctl -t fleet-notify' on {name} tells why"
        if self._heartbeat:
            results["heartbeat"] = await alarms.send_heartbeat(self._heartbeat)
        return results

    async def look(self) -> None:
        """See what there is to tell of this machine, and of the cluster if this one leads."""
        presence, moment = self._presence, now()
        lost = presence.lease is None or presence.lease.left < 0
        problem = (presence.problem or "etcd does not answer") if lost else ""
        if self._outage:
            self._outage.observe(problem)
        problems = [*n.of_this_machine(presence.machine, presence.etcd.cluster.refusal, problem)]
        self._of_machine = n.observe(self._of_machine, problems, moment, time.time()) if problems else {}
        self._publish()
        if not self._leader.leading:
            self._of_cluster = self._told = None
        elif self._record is not None:
            try:
                await self._lead(self._record)
            except e.EtcdError as exc:
                log.debug("cannot write notices: %s", exc)

    def _publish(self) -> None:
        """Show what is known now, at logins too."""
        here = n.due(self._of_machine)
        if self._record is None and not here:
            return  # what an earlier fleetd has written may still be true
        self.notices = here + (self._record.notices if self._record else ())
        text = n.login_text(self.notices)
        if text == self._shown:
            return
        try:
            if text:
                write_atomic(self._login, text)
            else:
                self._login.unlink(missing_ok=True)
            self._shown = text
        except OSError as exc:
            log.warning("cannot write the login notices: %s", exc)

    async def _lead(self, record: n.Record) -> None:
        if self._of_cluster is None:
            # The leader before told of etcd; this machine's warnings are to say that, too, before his are forgotten.
            await self._look_at_machine()
            self._of_cluster = n.remembered(record.notices, now())
        expiring = await self._list_expiring() if self._list_expiring else []
        records = self._leader.records
        machines = n.missed(record.machines, records, record.let_go)
        answering = await self._leader.etcd.answering()
        problems = [
            *list_certain(records, machines, answering, time.time()),
            *self._judge_data(records),
            *n.list_double_holders(records),
            *n.of_units(records),
            *expiring,
            *n.of_command(self._presence.machine, self._failures),
            *n.of_heartbeat(self._presence.machine, self._heartbeat_problem),
        ]
        away = [machine for machine in machines if records.is_gone(machine)]
        self._of_cluster = n.observe(self._of_cluster, problems, now(), time.time(), away)
        told, failures = self._told or (record.told, record.failures)
        let_go = tuple(sorted(filter(records.is_let_go, records.presence)))
        record = n.Record(n.due(self._of_cluster, records.presence), machines, told, answering, failures, let_go)
        is_free = self._sending is None or self._sending.done()
        if await self._write(record) and self._command and is_free and now() >= self._retry_at:
            # a command that hangs must not keep the list from being made
            self._sending = asyncio.create_task(self._tell(record))
            await asyncio.wait([self._sending], timeout=LOOK_SECONDS / 2)

    async def _write(self, record: n.Record) -> bool:
        """Whether etcd has the record; not when somebody else leads or has written meanwhile."""
        if record == self._record:
            return True
        key, value = self._presence.keys.notices, n.encode(record)
        conditions = [self._leader.guard, e.if_mod(key, self._revision)]
        result = await self._leader.etcd.txn(conditions, [e.op_put(key, value)])
        if result.succeeded:
            self._told = None if self._told == (record.told, record.failures) else self._told
            self._enter(e.KV(key, value.encode(), 0, result.revision))
        return result.succeeded

    async def _tell(self, record: n.Record) -> None:
        """Run the command if there is something new."""
        new, failures = n.list_new_failures(self._leader.records, record.failures, time.time())
        text, told = n.unsent(record, new)
        if not text:
            return
        if await asyncio.to_thread(alarms.run_command, self._command, text):
            self._failures, self._told = 0, (told, failures)
            with suppress(e.EtcdError):  # the next look writes it
                await self._write(replace(self._record or record, told=told, failures=failures))
        else:
            self._retry_at = now() + min(RETRY_FIRST * 2**self._failures, RETRY_MOST)
            self._failures += 1
