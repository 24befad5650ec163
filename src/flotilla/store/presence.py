# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Leases, and the one that says a machine is there.

A lease is renewed by keep-alive only: renewals do not go through raft and work when etcd is out of space, and a put
could bring back what an expiry took away. How long a lease can be trusted is counted from the moment the renewal was
*sent*, on the clock that goes on during suspend.
"""

from __future__ import annotations

import asyncio
import logging
import math
import os
import secrets
import time
from collections.abc import Awaitable, Callable, Coroutine, Mapping
from dataclasses import replace
from itertools import chain
from pathlib import Path
from typing import Any

from .. import etcd as e
from ..runtime.clock import now, trusted_until
from ..runtime.state_files import StateFiles
from ..runtime.tasks import cancel_and_wait, run_until_first, wait_at_most
from .keys import Keys
from .model import Machine, RecordError, decode_machine, encode_machine

log = logging.getLogger(__name__)

RESTART_SECONDS = 60
"""So long a machine counts as present while its next fleetd starts: that may take longer than a lease lasts."""
RENEWALS = 5
"""So often a lease is renewed while it lives once: a machine that is busy or was paused may be late by most of it."""


def booted() -> int:
    """When this system was started, in seconds since the epoch; in a container that is not when its kernel was."""
    fields = Path("/proc/1/stat").read_text(encoding="utf-8", errors="replace").rpartition(")")[2].split()
    return round(time.time() - now() + int(fields[19]) / os.sysconf("SC_CLK_TCK"))


class LeaseLost(Exception):
    """etcd does not know the lease any more."""


class Lease:
    """A granted lease with its time to live in seconds and the moment until which it is surely alive."""

    def __init__(self, client: e.Etcd, lease_id: int, ttl: int, granted: float) -> None:
        self.etcd = client
        self.id = lease_id
        self.ttl = ttl
        self.deadline = granted + ttl

    @classmethod
    async def grant(cls, client: e.Etcd, ttl: int) -> Lease:
        sent = now()
        return cls(client, await client.lease_grant(ttl), ttl, sent)

    @property
    def left(self) -> float:
        return self.deadline - now()

    async def renew(self) -> None:
        """One keep-alive; :class:`LeaseLost` when etcd has ended the lease, or should have."""
        sent = now()
        try:
            granted = await self.etcd.lease_keepalive(self.id)
        except e.Unreachable:
            if self.left > 0 or not await self._is_stuck():
                raise
            await self.etcd.lease_revoke(self.id)
            granted = 0
        if granted <= 0:
            raise LeaseLost(f"lease {self.id:x} is gone")
        self.deadline = sent + self.ttl

    async def _is_stuck(self) -> bool:
        """After its clock was set back, a leader of etcd 3.4 neither renews nor ends a lease that has run out, until
        the clock has caught up (findings/etcd-lease-clock-back.sh).

        It has to say so twice: one that was paused takes all leases for overdue, until it hears that it leads no more.
        """
        if not await self.etcd.lease_is_overdue(self.id):
            return False
        await asyncio.sleep(self.ttl / 2)
        return await self.etcd.lease_is_overdue(self.id)

    async def keep(self, on_renewed: Callable[[Lease], None] = lambda _lease: None) -> None:
        """Renew until the lease is lost; etcd not answering is no loss, only a reason to try again soon."""
        failing = False
        while True:
            on_renewed(self)
            # Counted from when the last renewal was sent: an answer that came late must not make the next one late.
            due = self.left - self.ttl * (1 - 1 / RENEWALS)
            await asyncio.sleep(min(1.0, self.ttl / 12) if failing else max(0.0, due))
            try:
                await self._renew_hedged()
            except e.EtcdError as exc:
                if not failing:
                    log.warning("cannot renew lease %x (%.1f s left): %s", self.id, self.left, exc)
                failing = True
            else:
                if failing:
                    log.info("lease %x is renewed again", self.id)
                failing = False

    async def _renew_hedged(self) -> None:
        """Renew, and send each further renewal when it is due though none has an answer yet; the first to end counts.

        When etcd's leader dies, a renewal waits at each member that passes it on to that leader, for most of the lease
        in all. One that is sent after the election is answered at once.
        """
        tries = [asyncio.ensure_future(self.renew())]
        try:
            while True:
                done, _pending = await asyncio.wait(
                    tries, timeout=self.ttl / RENEWALS, return_when=asyncio.FIRST_COMPLETED
                )
                if done:
                    return done.pop().result()
                if self.left > 0:
                    tries.append(asyncio.ensure_future(self.renew()))
        finally:
            await cancel_and_wait(*tries)

    async def hold(
        self, *jobs: Coroutine[Any, Any, None], on_renewed: Callable[[Lease], None] = lambda _lease: None
    ) -> None:
        """Renew while the jobs run, until the first of them ends or fails, or the lease is lost; the others end too."""
        await run_until_first(self.keep(on_renewed), *jobs)


class Presence:
    """Keeps ``presence/<machine>`` in etcd for as long as this process lives, and across its restarts.

    ``on_lease`` is called with each new lease, so that whatever hangs on it (unit states) can be written again, and
    with None when it was lost. The moment until which the lease is surely alive is kept in the state file ``deadline``,
    because a fleetd that is started without reaching etcd must know whether its units may still run. ``on_look`` is
    called once in the life of a lease, to look after what else hangs on it.
    """

    def __init__(
        self,
        client: e.Etcd,
        keys: Keys,
        machine: Machine,
        ttl: int,
        state_files: StateFiles,
        on_lease: Callable[[Lease | None], Awaitable[None]],
        on_look: Callable[[Lease], Awaitable[None]],
    ) -> None:
        self.etcd = client
        self.keys = keys
        self.machine = machine
        self.ttl = ttl
        self.state_files = state_files
        self.on_lease = on_lease
        self.on_look = on_look
        self.lease: Lease | None = None
        self.problem = "has not registered yet"
        """Why the machine is not present in etcd, or ""."""
        self.list_running: Callable[[Lease], list[e.Json]] = lambda _lease: []
        """Returns the writes of the states of units that have run on without a lease, and must never seem stopped."""
        self._changed = asyncio.Event()
        self._warnings: dict[str, tuple[str, ...]] = {}
        self._faults: dict[str, Mapping[str, str]] = {}
        self._nonce = ""
        self._is_ending = False
        self._deadline, self._lapsed_at = math.inf, -math.inf

    def lapsed_at(self) -> float:
        """The last moment at which this process, though alive, was not sure of a lease that it had had."""
        return now() if self._deadline <= now() else self._lapsed_at

    async def run(self) -> None:
        """Register and keep the lease, for ever."""
        delay = 0.2
        while True:
            try:
                lease = await self._adopt() or await self._register()
                if lease is not None:
                    delay = 0.2
                    await self._hold(lease)
            except e.EtcdError as exc:
                self._report(f"cannot register machine {self.machine.id}: {exc}")
                delay = await e.backoff(delay)
            else:
                if lease is None:
                    await asyncio.sleep(min(1.0, self.ttl / 3))

    def tell_faults(self, faults: Mapping[str, str], about: str) -> None:
        """Say why this machine cannot do all of its work; what was said about something else stays."""
        self._faults[about] = faults
        self._tell(replace(self.machine, faults={key: one[key] for one in self._faults.values() for key in one}))

    def tell_recovering(self, kinds: tuple[str, ...]) -> None:
        """Say which faults seem to be over."""
        self._tell(replace(self.machine, recovering=kinds))

    def tell_written(self, volumes: Mapping[str, str]) -> None:
        """Say which volumes need a record, each with its application."""
        self._tell(replace(self.machine, written=dict(volumes)))

    def tell_floating(self, addresses: tuple[str, ...]) -> None:
        """Say which floating addresses this machine has."""
        self._tell(replace(self.machine, floating=addresses))

    def tell_certificates_end(self, end: int) -> None:
        """Say when the first certificate of this machine ends, in seconds since the epoch."""
        self._tell(replace(self.machine, certificates_end=end))

    def tell_podman(self, release: str) -> None:
        """Say which release of podman makes services of Quadlets here, "" for none."""
        self._tell(replace(self.machine, podman=release))

    def tell_time_zone(self, zone: str) -> None:
        """Say which time zone this machine has, "" if that has no name."""
        self._tell(replace(self.machine, time_zone=zone))

    def tell_draining(self) -> None:
        """Say that this machine is shutting down, so that its units move."""
        self._tell(replace(self.machine, draining=True))

    def tell_warnings(self, warnings: tuple[str, ...], about: str = "health") -> None:
        """Say what will fail on this machine before long; what was said about something else stays."""
        self._warnings[about] = warnings
        self._tell(replace(self.machine, warnings=tuple(chain.from_iterable(self._warnings.values()))))

    def _tell(self, machine: Machine) -> None:
        if machine != self.machine:
            self.machine = machine
            self._changed.set()

    async def outlast_restart(self) -> None:
        """Leave the next process time to start: the machine and its states get a longer lease, and so does its fence.

        This process writes neither of them afterwards.
        """
        if (lease := self.lease) is None:
            return
        await lease.renew()
        self._remember_deadline(lease)
        self._is_ending = True
        await self.on_lease(None)
        longer = await Lease.grant(self.etcd, max(RESTART_SECONDS, self.ttl))
        kv = await self.etcd.get(self.keys.presence(self.machine.id))
        if kv is not None and kv.lease == lease.id and await self._put(kv.mod, self._nonce, longer):
            await self._move_states(longer)
            self.state_files.keep("deadline", {"boottime": longer.deadline})

    async def _put(self, revision: int, nonce: str, lease: Lease) -> bool:
        """Write the machine's record on a lease, unless it has changed since a revision; returns whether it was."""
        if lease.deadline < trusted_until(self.state_files):  # first, as etcd's answer may be lost
            self.state_files.keep("deadline", {"boottime": lease.deadline})
        key = self.keys.presence(self.machine.id)
        writes = [e.op_put(key, self._record(nonce), lease.id), *self.list_running(lease)]
        return (await self.etcd.txn([e.if_mod(key, revision)], writes)).succeeded

    async def _move_states(self, lease: Lease) -> None:
        """The leader takes a unit without a state on a present machine for stopped, and may start it elsewhere."""
        kvs = (await self.etcd.prefix(self.keys.state(self.machine.id, ""))).kvs
        await e.write(self.etcd, [e.op_put(kv.key, kv.value.decode(errors="replace"), lease.id) for kv in kvs])

    async def withdraw(self) -> None:
        """Leave at once: the machine and all its states disappear from etcd."""
        if self.lease is not None:
            await self.etcd.lease_revoke(self.lease.id)
        self.state_files.remove("lease")

    async def _hold(self, lease: Lease) -> None:
        self.lease = lease
        self.problem = ""
        try:
            await lease.hold(self._look_after(lease), on_renewed=self._remember_deadline)
        except LeaseLost as exc:
            self._deadline = now()
            self._report(f"machine {self.machine.id} was declared dead: {exc}; registering again")
            await self.on_lease(None)
        finally:
            self.lease = None

    def _remember_deadline(self, lease: Lease) -> None:
        self._lapsed_at, self._deadline = self.lapsed_at(), lease.deadline
        if not self._is_ending:
            self.state_files.keep("deadline", {"boottime": lease.deadline})

    async def _look_after(self, lease: Lease) -> None:
        """Once in the life of a lease, and when it has changed, see that the record is there as it should be.

        Renewals do not tell whether somebody has overwritten or removed it.
        """
        await self.on_lease(lease)
        key = self.keys.presence(self.machine.id)
        while True:
            # the record is then checked although nothing has changed
            await wait_at_most(self.ttl, self._changed.wait())
            self._changed.clear()
            try:
                await self._mend(key, lease)
                await self.on_look(lease)
            except e.EtcdError as exc:
                log.warning("cannot look after %s: %s", key, exc)

    async def _mend(self, key: str, lease: Lease) -> None:
        kv = await self.etcd.get(key)
        wanted = self._record(self._nonce)
        if self._is_ending or (kv and kv.lease == lease.id and kv.value.decode("utf-8", "replace") == wanted):
            return
        if kv is not None and kv.lease not in (0, lease.id) and not self._is_ours(kv):
            raise LeaseLost("another machine has taken its place")
        if await self._put(kv.mod if kv else 0, self._nonce, lease) and (kv is None or kv.lease != lease.id):
            log.warning("%s was not as this machine had written it, and is written again", key)

    def _report(self, problem: str) -> None:
        if problem != self.problem:
            log.warning("%s", problem)
        self.problem = problem

    async def _adopt(self) -> Lease | None:
        """Take up the lease of the process before this one, so that its restart is seen by nobody."""
        record = self.state_files.read("lease")
        lease_id, nonce = record.get("lease"), record.get("nonce")
        if not isinstance(lease_id, int) or not isinstance(nonce, str) or record.get("ttl") != self.ttl:
            return None
        if record.get("machine") != self.machine.id:
            return None  # the machine had another id, and who had that is to be gone
        lease = Lease(self.etcd, lease_id, self.ttl, -math.inf)
        try:
            await lease.renew()
        except LeaseLost:
            return None
        kv = await self.etcd.get(self.keys.presence(self.machine.id))
        if kv is None or (kv.lease != lease_id and not await self._take_back(kv, lease, nonce)):
            return None
        wanted = self._record(nonce)
        self._nonce = nonce
        if kv.value.decode("utf-8", "replace") != wanted:
            self._changed.set()  # written when etcd takes writes; the lease counts
        log.info("machine %s goes on with lease %x", self.machine.id, lease_id)
        return lease

    async def _take_back(self, kv: e.KV, lease: Lease, nonce: str) -> bool:
        """Bring the record back from the longer lease that it had while fleetd restarted, if that is what it has."""
        try:
            ours = decode_machine(kv.key, self.machine.id, kv.value).nonce == nonce
        except RecordError:
            return False
        if not ours or not kv.lease or not await self._put(kv.mod, nonce, lease):
            return False
        await self._move_states(lease)
        await self._end_old_lease(kv.lease)
        return True

    def _record(self, nonce: str) -> str:
        return encode_machine(replace(self.machine, nonce=nonce))

    async def _register(self) -> Lease | None:
        """Write the presence key under a new lease; None when another machine has this id."""
        key = self.keys.presence(self.machine.id)
        kv = await self.etcd.get(key)
        # A record without a lease is no machine's: it would never expire.
        if kv is not None and kv.lease and not self._is_ours(kv):
            return None
        is_restart = trusted_until(self.state_files) > now()  # not after a reboot, which has ended all units
        nonce = self._nonce = secrets.token_hex(8)
        lease = await Lease.grant(self.etcd, self.ttl)
        # Remembered before it is announced: should the answer be lost, the next try adopts what was written.
        self.state_files.keep("lease", {"lease": lease.id, "machine": self.machine.id, "nonce": nonce, "ttl": self.ttl})
        if not await self._put(kv.mod if kv else 0, nonce, lease):
            return None
        if is_restart:
            await self._move_states(lease)
        if kv is not None and kv.lease:
            await self._end_old_lease(kv.lease)
        log.info("machine %s registered with lease %x, %d s", self.machine.id, lease.id, self.ttl)
        return lease

    async def _end_old_lease(self, lease_id: int) -> None:
        """States of the time before hang on the old lease; they end with it at once instead of by and by."""
        try:
            await self.etcd.lease_revoke(lease_id)
        except e.EtcdError as exc:
            log.debug("old lease %x: %s", lease_id, exc)

    def _is_ours(self, kv: e.KV) -> bool:
        """Whether a presence that is still there was ours: written by the process before, or from the same address.

        The boot id tells nothing alone, as containers of one machine may all see that of its kernel.
        """
        try:
            other = decode_machine(kv.key, self.machine.id, kv.value)
        except RecordError as exc:
            self._report(f"{exc}; waiting until it expires")
            return False
        if other.nonce and other.nonce == (self._nonce or self.state_files.read("lease").get("nonce")):
            return True
        if other.ip == self.machine.ip and (other.ip or other.boot_id == self.machine.boot_id):
            return True
        self._report(
            f"machine id {self.machine.id} of {self.machine.ip or 'this machine'} (boot {self.machine.boot_id}) "
            f"is in use by {other.ip or 'a machine without address'} (boot {other.boot_id}): was the machine cloned? "
            "Give this one an id of its own (systemd-id128 new > /etc/machine-id), reboot it and run site.yml"
        )
        return False
