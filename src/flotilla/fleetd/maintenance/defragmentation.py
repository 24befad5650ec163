# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Keeps room in etcd's databases, and disarms the alarm of a full one.

A full etcd takes no lock and elects no leader of fleet, so the host of etcd's own leader does this for all members.
A member answers nothing while it is defragmented, and the leader renews all leases. So only a follower is defragmented,
while all members are well; a leader that is due hands its office on first.
"""

from __future__ import annotations

import asyncio
import json
import logging
import ssl
from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager
from dataclasses import dataclass
from enum import StrEnum
from pathlib import Path

from ... import etcd as e
from ...common.limits import Limits
from ...store.model import Machine
from .reboot import LOCK, holder_name

log = logging.getLogger(__name__)

LOOK_SECONDS = 60.0
STEP_SECONDS = 10.0  # after a step, for the member to catch up and its clients to return
FAILED_SECONDS = 600.0  # after a failure: a disk without room for the copy can crash a member
ASK_SECONDS, WORK_SECONDS = 5.0, 300
#: The shares of the quota from which on history is dropped, that a defragmentation must gain, and that count as full.
TIGHT, GAIN = Limits().quota, 0.1
FULL = TIGHT + GAIN
#: Bytes in use that the only member of a cluster copies well within a lease, on a slow disk too.
MOST_ALONE = 32 * 2**20


class Step(StrEnum):
    REST = "rest"
    DEFRAGMENT = "defragment"
    HAND_ON = "hand on"
    DISARM = "disarm"


def is_tight(status: e.Status) -> bool:
    return 0 < TIGHT * status.quota <= status.size


def is_due(status: e.Status, in_use: int) -> bool:
    """Whether a database is worth defragmenting. etcd reuses free pages, so a small one never is."""
    unused = status.size - in_use
    return 0 < GAIN * status.quota <= unused and (unused >= in_use or is_tight(status))


def choose_step(leader: e.Status, followers: Sequence[e.Status], is_alarmed: bool) -> tuple[Step, e.Status]:
    """Return the next step for a cluster whose members are all well, and the member that it is addressed to."""
    # All have the same data, but each counts freed pages only some commits later, and a full etcd makes none.
    in_use = min(status.in_use for status in (leader, *followers))
    if due := next((status for status in followers if is_due(status, in_use)), None):
        return Step.DEFRAGMENT, due
    if is_due(leader, in_use) and followers:
        return Step.HAND_ON, followers[0]
    if is_due(leader, in_use) and in_use <= MOST_ALONE:
        return Step.DEFRAGMENT, leader
    has_room = all(status.size < FULL * status.quota for status in (leader, *followers))
    return Step.DISARM if is_alarmed and has_room else Step.REST, leader


@dataclass(frozen=True)
class Defragmenter:
    """Runs on each member's host.

    :ivar access: a file with the member's ``url``, and the ``username`` and ``password`` of a user with the role root
    """

    access: Path
    tls: ssl.SSLContext | None
    machine: Machine

    async def run(self) -> None:
        seconds = LOOK_SECONDS
        while True:
            await asyncio.sleep(seconds)
            try:
                seconds = LOOK_SECONDS if await self.go_on() is Step.REST else STEP_SECONDS
            except (e.EtcdError, OSError, ValueError, KeyError) as exc:
                log.warning("cannot make room in etcd: %s", exc)
                seconds = FAILED_SECONDS

    @asynccontextmanager
    async def _connect(self, url: str = "", seconds: float = ASK_SECONDS) -> AsyncIterator[e.Etcd]:
        """Give a client of one member, by default this host's. The file is read anew, as passwords are rotated."""
        access = json.loads(self.access.read_text(encoding="utf-8"))
        client = e.Etcd([url or access["url"]], self.tls, seconds, access["username"], access["password"])
        try:
            yield client
        finally:
            await client.close()

    async def _look(self) -> dict[str, e.Status]:
        """Return all members by URL, the leader first; {} unless it is this host's, all are well, and none reboots."""
        found = {}
        try:
            async with self._connect() as own:
                status = await own.status()
                if status.leader != status.member or await own.get(LOCK):
                    return {}
                members = (await own.call("/v3/cluster/member/list", {}))["members"]
            if any(member.get("isLearner") or not member.get("clientURLs") for member in members):
                return {}
            for member in sorted(members, key=lambda member: int(member["ID"]) != status.member):
                async with self._connect(url := member["clientURLs"][0]) as client:
                    await client.confirm()  # only one that has caught up answers
                    found[url] = await client.status()
        except e.Unreachable as exc:
            log.debug("etcd is left as it is: %s", exc)
            return {}
        return found if all(seen.leader == status.member for seen in found.values()) else {}

    async def go_on(self) -> Step:
        """Look, decide, and take that step. Raises :class:`~flotilla.etcd.EtcdError`."""
        members = await self._look()
        if any(map(is_tight, members.values())):
            await self._compact()
            members = await self._look()
        if not members:
            return Step.REST
        async with self._connect() as own:
            alarms = (await own.call("/v3/maintenance/alarm", {"action": "GET"})).get("alarms", ())
            if any(alarm["alarm"] != "NOSPACE" for alarm in alarms):
                return Step.REST  # corrupt data are for a person to look at as they are
            leader, *followers = members.values()
            step, target = choose_step(leader, followers, bool(alarms))
            url = next(url for url, status in members.items() if status is target)
            if step is Step.DISARM:
                for alarm in alarms:
                    await own.call("/v3/maintenance/alarm", {**alarm, "action": "DEACTIVATE"})
                log.info("etcd has room again, and takes writes")
            elif step is Step.HAND_ON:
                await own.call("/v3/maintenance/transfer-leadership", {"targetID": str(target.member)})
                log.info("%s leads etcd now, so that this host's member can be defragmented", url)
            elif step is Step.DEFRAGMENT and not await self._defragment(own, url, takes_lock=not alarms):
                return Step.REST
        return step

    async def _compact(self) -> None:
        """Drop all history. Whoever watches from an earlier revision lists anew."""
        async with self._connect(seconds=WORK_SECONDS) as own:
            revision = (await own.range(LOCK)).revision
            try:
                await own.call("/v3/kv/compaction", {"revision": str(revision), "physical": True})
            except e.Compacted:
                log.debug("etcd has no history before revision %d", revision)

    async def _defragment(self, own: e.Etcd, url: str, takes_lock: bool) -> bool:
        """Defragment a member unless a reboot or an update has begun; return whether it was.

        After a failure the lock ends with its lease, as the member may still be at work.

        :param takes_lock: False for a full etcd, where nobody else can take it either
        """
        lease = await own.lease_grant(WORK_SECONDS) if takes_lock else 0
        if lease:
            put = e.op_put(LOCK, holder_name("defragmentation", self.machine), lease)
            if not (await own.txn([e.if_mod(LOCK, 0)], [put])).succeeded:
                return False
        async with self._connect(url, WORK_SECONDS) as client:
            await client.call("/v3/maintenance/defragment", {})
            await client.confirm()
        log.info("%s is defragmented", url)
        if lease:
            await own.lease_revoke(lease)
        return True
