# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Brings notices to people: at a login, in the API and the metrics of every machine, and by a command of theirs.

The leader makes the list and writes it to the key ``notices``, which the others follow. It posts what has changed to
its outbox, and keeps a copy of that in the same key, with which the next leader goes on. Sending waits for neither.
"""

from __future__ import annotations

import asyncio
import logging
import math
import time
from collections.abc import Awaitable, Callable, Iterable, Mapping
from dataclasses import replace
from pathlib import Path

from ... import etcd as e
from ...common.atomic_file import write_atomic
from ...runtime.clock import now
from ...store.presence import Presence
from . import alarms, notice_list, outbox
from . import notices as n
from .loop import LeaderLoop
from .problems import list_certain
from .records import ClusterRecords

log = logging.getLogger(__name__)

LOOK_SECONDS = 10.0
PROOF_SECONDS = 30.0  # for which a look that has found all in order lets the heartbeat go on
HAND_OVER_SECONDS = 10.0  # for which a command that is running may delay the end of fleetd
AWAY_SECONDS = 1200  # for which a shutdown stays announced: stopping may take 9 minutes, and a reboot gets 10


class Notifier:
    """The notices of one machine.

    :param look: makes this machine's warnings anew
    :param login: the file that a login shows
    :param heartbeat: the path of the file with a URL; "" for none
    :param judge_data: yields the problems of standbys and other copies
    :param list_expiring: returns the notices of access keys, whose records the leader may not read
    """

    def __init__(
        self,
        leader: LeaderLoop,
        presence: Presence,
        look: Callable[[], Awaitable[None]],
        login: Path,
        sender: alarms.Sender,
        heartbeat: str = "",
        list_expiring: Callable[[], Awaitable[list[n.Notice]]] | None = None,
        judge_data: Callable[[ClusterRecords], Iterable[n.Notice]] = lambda _records: (),
    ) -> None:
        self._judge_data = judge_data
        self._heartbeat, self._list_expiring = heartbeat, list_expiring
        self._heartbeat_problem = ""
        self._proved_at = -math.inf
        """When this machine has last written the list, and found that etcd takes writes."""
        self.notices: tuple[n.Notice, ...] = ()
        """Those of the whole cluster as far as this machine knows."""
        self._leader = leader
        self._presence = presence
        self._look_at_machine = look
        self._login = login
        self._sender, sender.on_sent = sender, self._write
        self._record: n.Record | None = None
        """What etcd holds, None until it was read."""
        self._revision = 0
        self._of_machine: Mapping[str, notice_list.Seen] = {}
        self._of_cluster: Mapping[str, notice_list.Seen] | None = None
        """None while another machine leads."""
        self._term = 0.0
        """Since when this machine led when it last took over."""
        self._listed = n.Record()
        """What etcd is to hold while this machine leads, but for the outbox."""
        self._writing = asyncio.Lock()
        self._may_be_away = True
        """Whether etcd may have the announcement of a shutdown that is over."""
        self._is_ending = False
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

    @property
    def has_alarms(self) -> bool:
        """Whether anybody outside the cluster would hear of a failure."""
        return bool(self._sender.command or self._heartbeat)

    async def beat(self) -> None:
        """Send the heartbeat for ever, while this machine leads, can write to etcd, and has no message overdue."""
        sent = -math.inf
        while True:
            is_well = self._leader.has_quorum and now() - self._proved_at < PROOF_SECONDS
            if not (self._heartbeat and is_well) or self._sender.is_overdue:
                self._heartbeat_problem = ""
            elif now() >= sent + alarms.HEARTBEAT_SECONDS or self._heartbeat_problem:
                sent, self._heartbeat_problem = now(), await alarms.send_heartbeat(self._heartbeat)
            await asyncio.sleep(LOOK_SECONDS)

    async def try_alarms(self) -> dict[str, str]:
        """Run the command and send the heartbeat, as far as they are set. Returns for each why it has failed, or ""."""
        results, name = {}, self._presence.machine.name
        if command := self._sender.command:
            has_run = await alarms.run_command(command, f"test: alarms from {name} arrive here")
            results["command"] = "" if has_run else f"it has failed; 'journalctl -t fleet-notify' on {name} tells why"
        if self._heartbeat:
            results["heartbeat"] = await alarms.send_heartbeat(self._heartbeat)
        return results

    async def announce_shutdown(self) -> None:
        """Tell the leader that this machine goes on purpose, so that it gets the time for a reboot."""
        presence, self._may_be_away = self._presence, False
        try:
            lease = await presence.etcd.lease_grant(AWAY_SECONDS)
            await presence.etcd.txn([], [e.op_put(presence.keys.away(presence.machine.id), "{}", lease)])
        except e.EtcdError as exc:
            log.warning("cannot announce the shutdown, so this machine will be reported as gone: %s", exc)

    async def hand_over(self) -> bool:
        """Finish sending, so that the next leader repeats nothing. Returns whether there was anything to send."""
        self._is_ending, has_messages = True, bool(self._sender.outbox.messages)
        await self._sender.flush(HAND_OVER_SECONDS)
        await self._write()
        return has_messages

    async def look(self) -> None:
        """See what there is to tell of this machine, and of the cluster if this one leads, and send it."""
        presence, sender, moment = self._presence, self._sender, now()
        lost = presence.lease is None or presence.lease.left < 0
        problem = (presence.problem or "etcd does not answer") if lost else ""
        problems = [*n.of_this_machine(presence.machine, presence.etcd.cluster.refusal, problem)]
        self._of_machine = notice_list.observe(self._of_machine, problems, moment, time.time()) if problems else {}
        own_key = presence.keys.presence(presence.machine.id)
        can_write = await sender.watch_etcd(presence.etcd, own_key, presence.keys.leader, self._leader.leading)
        self._publish()
        is_listed = False
        try:
            if not self._leader.leading:
                self._let_others_lead()
            elif self._leader.has_quorum and not self._is_ending:
                is_listed = await self._lead()
            if self._may_be_away and not lost:  # not before it is present, or it would be missed
                await presence.etcd.txn([], [e.op_delete(presence.keys.away(presence.machine.id))])
                self._may_be_away = False
        except e.EtcdError as exc:
            log.debug("cannot look at the cluster: %s", exc)
        self._proved_at = now() if can_write and is_listed else -math.inf
        presence.tell_warnings(() if self._leader.leading else sender.warnings, about="alarms")
        await sender.flush(LOOK_SECONDS / 2)

    def _publish(self) -> None:
        """Show what is known now, at logins too."""
        full = (notice for notice in self._sender.stalls if notice.key == n.ETCD_FULL)
        here = (*full, *notice_list.due(self._of_machine))
        if self._record is None and not here:
            return  # what an earlier fleetd has written may still be true
        self.notices = here + (self._record.notices if self._record else ())
        text = notice_list.login_text(self.notices)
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

    def _let_others_lead(self) -> None:
        """Keep only the messages that no other leader has taken over."""
        self._of_cluster = None
        if self._record is not None and self._record.sender != self._presence.machine.id:
            self._sender.outbox = outbox.leave_to(self._sender.outbox, self._record.sender)

    async def _take_over(self) -> None:
        """Go on where the last leader was. Raises EtcdError."""
        term, machine, sender = self._leader.led_since, self._presence.machine.id, self._sender
        self._enter(await self._leader.etcd.get(self._presence.keys.notices))  # the watch may be behind
        record = self._record or n.Record()
        if self._of_cluster is None or record.sender != machine:
            self._of_cluster = None
            # The leader before told of etcd; this machine's warnings are to say that, too, before his are forgotten.
            await self._look_at_machine()
            sender.outbox = outbox.take_over(sender.outbox, record.outbox, record.sender, machine)
            self._of_cluster = notice_list.recall(record.notices, sender.outbox.told, now(), time.time())
            self._listed = record
        self._term = term

    async def _lead(self) -> bool:
        """Make the list, and post what has changed. Returns whether etcd has both."""
        if self._of_cluster is None or self._term != self._leader.led_since:
            await self._take_over()
        expiring = await self._list_expiring() if self._list_expiring else []
        answering = await self._leader.etcd.answering()
        if self._is_ending:  # the next leader would not hear of what is posted now
            return False
        records, sender = self._leader.records, self._sender
        machines = n.missed(self._listed.machines, records, self._listed.let_go)
        problems = [
            *list_certain(records, machines, answering, time.time()),
            *self._judge_data(records),
            *n.list_double_holders(records),
            *n.of_units(records),
            *expiring,
            *n.of_command(self._presence.machine, sender.failures),
            *n.of_heartbeat(self._presence.machine, self._heartbeat_problem),
        ]
        away = [machine for machine in machines if records.is_gone(machine)]
        self._of_cluster = notice_list.observe(self._of_cluster or {}, problems, now(), time.time(), away)
        due = notice_list.due(self._of_cluster, records.presence)
        if sender.command:
            failed, failures = n.list_new_failures(records, sender.outbox.failures, time.time())
            texts = {notice.key: notice.text for notice in due if notice.is_sent}
            failed_texts = {notice.key: notice.text for notice in failed}
            sender.outbox = outbox.post(sender.outbox, texts, failed_texts, failures, int(time.time()))
        let_go = tuple(sorted(filter(records.is_let_go, records.presence)))
        self._listed = n.Record(notice_list.shorten(due), machines, etcd=answering, let_go=let_go)
        return await self._write()

    async def _write(self) -> bool:
        """Return whether etcd has the list and the outbox; not when somebody else leads."""
        async with self._writing:
            if self._of_cluster is None or self._term != self._leader.led_since:
                return False
            copy = outbox.copy_for_etcd(self._sender.outbox)
            record = replace(self._listed, outbox=copy, sender=self._presence.machine.id)
            if record != self._record:
                key, value = self._presence.keys.notices, n.encode(record)
                try:
                    result = await self._leader.etcd.txn([self._leader.guard], [e.op_put(key, value)])
                except e.EtcdError as exc:
                    log.debug("cannot write notices: %s", exc)
                    return False
                if not result.succeeded:
                    return False
                self._enter(e.KV(key, value.encode(), 0, result.revision))
            self._sender.outbox = outbox.mark_shared(self._sender.outbox, copy)
            return True
