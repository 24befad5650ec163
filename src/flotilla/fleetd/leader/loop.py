# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The leader's loop: one daemon of the cluster is elected, watches the registry, and writes what the scheduler decides.

Leadership is the key ``leader`` on a lease. A lease is not a lock: a leader that was paused may believe that it still
leads. So every transaction compares the revision at which *this* loop wrote ``leader``, and the revisions of all that
its decision rests on; a zombie's writes are refused by etcd.
"""

from __future__ import annotations

import asyncio
import json
import logging
import math
import secrets
import time
from collections.abc import Awaitable, Callable, Collection, Coroutine, Mapping, Sequence
from dataclasses import replace
from typing import Any

from ... import etcd as e
from ...common.unit.file import requirements
from ...runtime.clock import now
from ...runtime.state_files import StateFiles
from ...runtime.tasks import wait_at_most
from ...store.keys import Keys
from ...store.model import Target
from ...store.presence import Lease, LeaseLost, Presence
from ..cluster.promise_rule import RETURN_SECONDS
from .promises import PromiseWaits, explain_silence, list_promisers
from .records import ClusterRecords
from .scheduler import plan
from .scheduler_input import Change
from .transactions import Write, batches, describe, writes_of

log = logging.getLogger(__name__)

#: Kinds of keys whose change needs no new plan.
NOT_FOR_PLACEMENT = (
    *("announce", "ask", "answer", "notices", "away", "application", "release", "removed", "commits"),
    *("peer", "endpoints", "requests", "network", "snapshot", "cut", "job", "protection", "found", "access"),
)

GATHER = 0.01  # seconds in which changes that come together are planned together
PAUSE = 0.05  # least seconds between two plans: a lone change is planned at once, those that follow it closely together
PAUSE_MOST = 0.4
"""The pause doubles up to this while they go on: fewer and larger transactions, for the leader and all agents.

A machine that comes or goes ends it."""
HOLD_SECONDS = 30.0  # so long after an operator accepted another registry that machine does not lead
TAKEOVER_SECONDS = 300.0
"""So long after most machines were lost, those that are left take over a part of their units only."""
TAKEOVER_LEAST = 10  # units that any machine may hold even then
BOOT_SECONDS = 60.0
"""So long machines that have just booted, all of them, wait for those that are not there yet: power has come back."""
BOOT_GATHER = 1.0  # seconds in which leases from before the power cut end, one after the other
REFUSED_SECONDS = 60.0  # so long a unit of which etcd refuses the records is left alone, unless its owner changes it
SHARE = 4  # planning takes at most one part in this many of the time, however large the cluster is


def takeover_limit(known: int, lost: int, copies: int) -> int:
    """Units that a machine may hold while it takes over those of lost ones; 0: as many as there are.

    When more than half of the ``known`` machines are lost at once, it is more likely the network or etcd's own trouble
    than their end, and all their work would crush who is left: a machine takes twice its share of all ``copies``.
    """
    if 2 * lost <= known:
        return 0
    return max(TAKEOVER_LEAST, 2 * -(-copies // known))


def boot_wait(booted: Collection[float], moment: float, missing: float) -> float:
    """Seconds for which a machine that has been ``missing`` for so long may still be booting; 0 or less: none.

    ``booted`` is when each present machine was started, as is ``moment`` in seconds since the epoch. One that has been
    up for longer says that there was no power cut, or is itself only a record from before it, which ends soon.
    """
    young = [since for since in booted if abs(moment - since) < BOOT_SECONDS]  # clocks may be anywhere
    if young and len(young) == len(booted):
        return min(young) + BOOT_SECONDS - moment
    return BOOT_GATHER - missing if young else 0.0


def return_wait(steady: float, missing: float) -> float:
    """Seconds for which a machine that has been ``missing`` for so long may be alive all the same; 0 or less: none.

    An etcd that has stood still ends the leases of all. The leader knows that by its own machine, which is alive, and
    has been sure of its lease for ``steady`` seconds only.
    """
    return RETURN_SECONDS - missing if steady < missing + RETURN_SECONDS else 0.0


def must_stop(records: ClusterRecords, name: str, target: Target, machine: str) -> bool:
    """Return whether a unit waits for its lost machine's fence. What counts is what the machine was told."""
    copy = records.assigns.get((machine, name))
    return bool(target.leaves) or (copy is not None and requirements(name, copy.options).on_partition == "stop")


def next_pause(pause: float, left: float) -> float:
    """Seconds from the coming plan to the next at the least.

    ``pause`` is what was kept until now, and ``left`` how much of it was left when a change came: some of it means that
    changes follow one another.
    """
    return min(2 * pause, PAUSE_MOST) if left > 0 else PAUSE


class LeaderLoop:
    """Campaigns, leads, and campaigns again.

    ``ttl`` is the time to live of leadership; ``grace`` how long after a machine was lost its ``OnPartition=stop``
    units may need to be stopped there. Both in seconds.
    """

    def __init__(
        self, client: e.Etcd, keys: Keys, machine_id: str, ttl: int, state_files: StateFiles, grace: float
    ) -> None:
        self.etcd = client
        self.keys = keys
        self.machine_id = machine_id
        self.ttl = ttl
        self.state_files = state_files
        self.records = ClusterRecords(keys)
        self.leading = False
        self._lease: Lease | None = None
        self._epoch = 0
        """The revision at which this loop wrote ``leader``."""
        self._changed = asyncio.Event()
        """Something may change the plan."""
        self._replan_now = asyncio.Event()
        """A machine has come or gone."""
        self.grace = grace
        self._lost: dict[str, float] = {}
        """When each machine was first seen to be missing, on the clock of leases."""
        self.promises = PromiseWaits(self._changed.set)
        self.is_silent: Callable[[str, float], Awaitable[bool]] | None = None
        """Tells whether a machine is silent for so many seconds. While it is None, every unit waits for the grace."""
        self._cut_off: dict[str, set[str]] = {}
        """By missing machine, its units that need not wait for its fence. The next leader lets them wait."""
        self._refused: dict[str, tuple[int, float]] = {}
        """Units of which etcd refused a record: the unit's revision then, and until when it is left alone."""
        self._limited = False
        self.plans = 0
        self.writes = 0
        self._led_since = 0.0
        self._resigned = False
        self._held_until = 0.0
        self.presence: Presence | None = None
        """That of the leader's own machine."""
        self.leader_jobs: list[Callable[[], Coroutine[Any, Any, None]]] = []
        """Started whenever this loop begins to lead, and cancelled when it stops."""
        self.revision = 0
        """The revision of etcd up to which the image has all changes."""
        self._watched = asyncio.Event()

    async def changed_since(self, revision: int) -> None:
        """Wait until the image has a change that is newer than a revision."""
        while self.revision <= revision:
            await self._watched.wait()

    async def await_write(self, write: Awaitable[int]) -> bool:
        """Return whether a guarded write has succeeded, once the image has it or else some other change.

        :param write: gives etcd's revision, or 0 if a guard has failed
        """
        seen = self.revision
        revision = await write
        await self.changed_since(revision - 1 if revision else seen)
        return bool(revision)

    def hold(self) -> None:
        """Lead nobody for a moment: another registry was accepted, in which machines that are there are not yet.

        Whoever led at once would take them for lost, and move what runs on them.
        """
        self._held_until = time.monotonic() + HOLD_SECONDS
        log.info("no engine of this machine leads for %.0f s, so that other machines are there first", HOLD_SECONDS)

    @property
    def led_since(self) -> float:
        """Since when this loop leads, in seconds since the epoch; 0: it does not."""
        return self._led_since if self.leading else 0.0

    @property
    def has_quorum(self) -> bool:
        """Whether this loop leads with a lease that has not run out. ``leading`` lasts while etcd is silent."""
        return self.leading and self._lease is not None and self._lease.left > 0

    @property
    def guard(self) -> e.Json:
        """What etcd compares for each write in the leader's name: that this loop leads."""
        return e.if_mod(self.keys.leader, self._epoch)

    async def run(self) -> None:
        """Lead whenever nobody else does, until it has resigned."""
        delay = 0.2
        while not self._resigned:
            try:
                if await self._campaign():
                    delay = 0.2
                    await self._lead()
            except LeaseLost as exc:
                log.warning("leadership lost: %s", exc)
            except e.EtcdError as exc:
                log.warning("the engine cannot work: %s", exc)
                delay = await e.backoff(delay)
            finally:
                self.leading = False

    async def resign(self) -> None:
        """Give leadership back at once, and for good: a machine that ends must not lead while others take over."""
        self._resigned = True
        await self._give_back()

    async def _give_back(self) -> None:
        lease, self._lease = self._lease, None
        if lease is not None:
            await self.etcd.lease_revoke(lease.id)

    async def _campaign(self) -> bool:
        """Become leader, or wait until the present one is gone (False: try again).

        A record without a lease is none of a leader: it would never go, so it is written over.
        """
        await asyncio.sleep(max(0.0, self._held_until - time.monotonic()))
        listing = await self.etcd.range(self.keys.leader)
        holder = listing.kvs[0] if listing.kvs else None
        if holder is not None and holder.lease and not self._is_ours(holder):
            await self._await_vacancy(listing.revision + 1)
            return False
        lease = await Lease.grant(self.etcd, self.ttl)
        nonce = secrets.token_hex(8)
        self.state_files.keep("engine", {"nonce": nonce})
        record = json.dumps({"id": self.machine_id, "nonce": nonce}, sort_keys=True)
        result = await self.etcd.txn(
            [e.if_mod(self.keys.leader, holder.mod if holder else 0)], [e.op_put(self.keys.leader, record, lease.id)]
        )
        if not result.succeeded:
            await self.etcd.lease_revoke(lease.id)
            return False
        self._lease, self._epoch, self._led_since = lease, result.revision, time.time()
        log.info("machine %s leads since revision %d", self.machine_id, self._epoch)
        return True

    def _is_ours(self, holder: e.KV) -> bool:
        """Whether the leader is the process before this one on this machine (there is never a second at one time)."""
        try:
            record = json.loads(holder.value)
        except ValueError:
            return False
        nonce = self.state_files.read("engine").get("nonce")
        return isinstance(record, dict) and record.get("id") == self.machine_id and record.get("nonce") == nonce

    async def _await_vacancy(self, revision: int) -> None:
        async for batch in self.etcd.watch(self.keys.leader, revision):
            if any(change.key == self.keys.leader and change.kv is None for change in batch):
                return

    async def _begin(self) -> int:
        """Read everything but files; returns the revision at which it was read."""
        listing = await e.read_around(self.etcd, self.keys.prefix, self.keys.file())
        self.records, self.revision = ClusterRecords(self.keys, listing.kvs), listing.revision
        self.leading = True
        # Whoever led before may have seen a machine go; this loop counts from now on, which is never too short.
        self._lost.clear()
        self._cut_off.clear()
        self.promises.forget()
        self._refused.clear()
        self._changed.set()
        return listing.revision

    async def _lead(self) -> None:
        if self._resigned or self._lease is None:
            await self._give_back()
            return
        revision = await self._begin()
        try:
            await self._lease.hold(self._follow(revision + 1), self._decide(), *(job() for job in self.leader_jobs))
        except LeaseLost:
            self._lease = None
            raise
        finally:
            self.leading = False
            self.promises.forget()

    async def _follow(self, revision: int) -> None:
        """Keep the image up to date; anything but a short break of the stream ends leading, which begins anew."""
        async for batch in e.follow(self.etcd, self.keys.prefix, revision):
            for change in batch:
                self._enter(change)
                self.revision = max(self.revision, change.revision)
            watched, self._watched = self._watched, asyncio.Event()
            watched.set()

    def _enter(self, change: e.WatchEvent) -> None:
        if change.key == self.keys.leader:
            if change.revision > self._epoch:
                raise LeaseLost(f"another machine leads since revision {change.revision}")
            return
        if self.records.watched(change) and self._matters(change):
            self._changed.set()
            if self.keys.split(change.key)[0] == "presence":
                self.promises.forget(self.keys.split(change.key)[1])
                self._cut_off.pop(self.keys.split(change.key)[1], None)
                self._replan_now.set()

    def _matters(self, change: e.WatchEvent) -> bool:
        """Whether a change can change the plan. Most are units that come up as planned, and planning looks at all."""
        kind, machine, name = self.keys.split(change.key)
        if kind != "state":
            return kind not in NOT_FOR_PLACEMENT
        if change.kv is None:
            # Others may have waited for a unit that left.
            return (machine, name) not in self.records.assigns
        unit = self.records.units.get(name)
        if unit is None:
            return False
        state = self.records.states.get((machine, name))
        return bool(unit.needs.rolling or unit.needs.start_first) or (
            state is not None and (state.done > 0 or state.keeps_failing)
        )

    async def _decide(self) -> None:
        rest, soonest, pause = 0.0, 0.0, PAUSE
        while True:
            await self._changed.wait()
            left = rest - time.monotonic()
            pause = next_pause(pause, left)
            await wait_at_most(max(GATHER, left), self._replan_now.wait())
            await asyncio.sleep(max(GATHER if self._replan_now.is_set() else 0, soonest - time.monotonic()))
            self._replan_now.clear()
            self._changed.clear()
            begun = time.monotonic()
            changes = self._plan()
            soonest = begun + SHARE * (time.monotonic() - begun)
            rest = max(begun + pause, soonest)
            await self._apply(changes)
            if any(change.volumes for change in changes):  # units follow as soon as their data have records
                rest = soonest = 0.0
                self._changed.set()

    def _plan(self) -> tuple[Change, ...]:
        moment = now()
        self._note_lost(moment)
        self.plans += 1
        self._refused = {
            name: (revision, until)
            for name, (revision, until) in self._refused.items()
            if until > moment and self.records.mod(self.keys.unit(name)) == revision
        }
        return plan(self.records.to_scheduler_input(self._waiting(moment), self._takeover_limit(moment), self._refused))

    def _note_lost(self, moment: float) -> None:
        """Remember since when each machine that units are on is missing, and for the limit also those they have left.

        Machines that are lost together are seldom lost in one moment: their leases end seconds apart.
        """
        targets = self.records.targets.values()
        wanted = {machine for target in targets for machine in (target.machine, target.leaves)} - {""}
        lately = {machine for machine, since in self._lost.items() if since + TAKEOVER_SECONDS > moment}
        gone = {machine for machine in wanted | lately if self.records.is_gone(machine)}
        self._lost = {machine: self._lost.get(machine, moment) for machine in gone}

    def _wake_in(self, seconds: float) -> None:
        asyncio.get_running_loop().call_later(seconds, self._changed.set)

    def _steady(self, moment: float) -> float:
        """Seconds since the leader's own machine could have been taken for dead."""
        if self.presence is None:
            return math.inf
        return 0.0 if self.records.is_gone(self.machine_id) else moment - self.presence.lapsed_at()

    def _waiting(self, moment: float) -> dict[str, str]:
        """Units of lost machines that may still be booting or alive, or about to stop an ``OnPartition=stop`` unit."""
        waiting, soonest = {}, 0.0
        booted = [machine.booted for machine in self.records.presence.values()]
        for name, target in self.records.targets.items():
            machine = target.leaves or target.machine
            if machine not in self._lost or name in self._cut_off.get(machine, ()):
                continue
            missing, is_fenced = moment - self._lost[machine], must_stop(self.records, name, target, machine)
            promisers = list_promisers(self.records, machine, units=[name]) if is_fenced else set()
            promised = self.promises.count_left(self.records, machine, promisers, self.grace)
            if (left := boot_wait(booted, time.time(), missing)) > 0:
                waiting[name] = f"waits for machine {machine}, which may still be booting, as all others have just done"
            elif (left := return_wait(self._steady(moment), missing)) > 0:
                waiting[name] = f"waits for machine {machine}, which may be alive, as etcd has failed others, too"
            elif silence := (left := promised) == math.inf and explain_silence(self.records, machine, promisers):
                waiting[name] = f"waits, since {silence}"
            elif is_fenced and (left := max(self.grace - missing, promised)) > 0:
                waiting[name] = f"waits until machine {machine}, which was lost, has surely stopped it"
            else:
                continue
            soonest = min(soonest or left, left)
        if waiting and soonest < math.inf:
            self._wake_in(soonest)
        return self._list_sharing(waiting) | waiting

    def _list_sharing(self, waiting: Mapping[str, str]) -> dict[str, str]:
        """Return the units that write to a waiting one's volume, which a database's failover may have moved early."""
        units = self.records.units
        held = (units[name] for name in waiting if name in units and units[name].needs.standby)
        reasons = {volume: waiting[unit.name] for unit in held for volume in unit.needs.data if unit.writes(volume)}
        return {name: why for volume, why in reasons.items() for name, unit in units.items() if unit.writes(volume)}

    def note_cut_off(self, machine: str, units: Collection[str]) -> None:
        """Let databases start elsewhere at once, as they can commit nothing more on their missing machine."""
        if units and self.records.is_gone(machine):
            self._cut_off.setdefault(machine, set()).update(units)
            self._changed.set()
            self._replan_now.set()

    def fenced_in(self, machine: str, applications: Collection[str], grace: float) -> float:
        """Seconds until a missing machine counts as dead and has stopped these applications' fenced units; 0: it has.

        Infinity while a promise not to take over may still be prolonged.
        """
        promisers = list_promisers(self.records, machine, applications=applications)
        promised = self.promises.count_left(self.records, machine, promisers, grace)
        moment = now()
        missing = moment - self._lost.setdefault(machine, moment)
        booted = [one.booted for one in self.records.presence.values()]
        waits = boot_wait(booted, time.time(), missing), return_wait(self._steady(moment), missing)
        return max(0.0, grace - missing, promised, *waits)

    def _takeover_limit(self, moment: float) -> int:
        """What :func:`takeover_limit` says of the machines that were lost lately."""
        lately = [since for since in self._lost.values() if since + TAKEOVER_SECONDS > moment]
        known = len(self.records.presence) + len(self._lost)
        limit = takeover_limit(known, len(lately), len(self.records.assigns))
        if limit:
            self._wake_in(min(lately) + TAKEOVER_SECONDS - moment)
        if bool(limit) != self._limited:
            self._limited = bool(limit)
            if limit:
                log.warning(
                    "%d of %d machines are lost: for %.0f s a machine takes over units only up to %d",
                    len(lately),
                    known,
                    TAKEOVER_SECONDS,
                    limit,
                )
            else:
                log.info("enough machines are there again")
        return limit

    async def _apply(self, changes: Sequence[Change]) -> None:
        """Write the changes.

        When etcd does not say whether it took one, the image may be wrong, and the write may still be on its way. So
        the error ends leading: a new epoch refuses what is late, and everything is read again.
        """
        for batch in batches(write for change in changes for write in writes_of(change, self.records, self._epoch)):
            if not await self._commit(batch) and len(batch) > 1:
                for write in batch:
                    await self._commit([write])

    async def _commit(self, batch: Sequence[Write]) -> bool:
        """One transaction, False when a change or etcd itself was against it.

        What etcd refuses altogether, as a value that is larger than it takes, holds up no unit but its own.
        """
        batch = [write for write in batch if write.change.name not in self._refused]
        if not batch:
            return True
        try:
            return await self._write(batch)
        except e.EtcdError as exc:
            if exc.code != e.INVALID:  # else no other member would do it either
                raise
            if len(batch) == 1:
                await self._leave_alone(batch[0].change.name, f"what is to be written of it is refused: {exc}")
            return False

    async def _leave_alone(self, name: str, reason: str) -> None:
        """The unit keeps what it has for a while, and says why."""
        known = self.records.targets.get(name, Target())
        if known.reason != reason:
            log.warning("unit %s: %s", name, reason)
            await self._write(writes_of(Change(name, replace(known, reason=reason)), self.records, self._epoch))
        self._refused[name] = self.records.mod(self.keys.unit(name)), now() + REFUSED_SECONDS
        self._wake_in(REFUSED_SECONDS)

    async def _write(self, batch: Sequence[Write]) -> bool:
        """Enters what etcd took in the image."""
        compares = [self.guard, *(one for write in batch for one in write.compares)]
        operations = [operation for write in batch for operation in write.operations]
        result = await self.etcd.txn(compares, operations)
        self.writes += 1
        if result.succeeded:
            for write in batch:
                self._enter_own(write, result.revision)
                log.info("revision %d: %s", result.revision, describe(write.change))
        elif len(batch) == 1:
            # The watch brings what has changed, and with it another plan.
            log.info("%s was overtaken by a change", batch[0].change.name)
        return result.succeeded

    def _enter_own(self, write: Write, revision: int) -> None:
        for key, text in write.records.items():
            created = self.records.creates.get(key, revision)
            kv = None if text is None else e.KV(key, text.encode(), created, revision)
            self.records.apply(e.WatchEvent(key, kv, revision))
