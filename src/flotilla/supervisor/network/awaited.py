# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Tells a replica that is being updated, restarted or moved from one that is down.

A machine that stops a healthy replica whose unit is still launched, or only paused, records it as awaited, together
with its endpoints. It takes that back when the replica is up again, or is known not to come. A crash, a failed health
check and a dead machine leave no such record.
"""

from __future__ import annotations

import asyncio
import json
import logging
import math
import time
from collections.abc import Callable, Iterable
from contextlib import suppress
from dataclasses import dataclass, replace
from pathlib import Path

from ... import etcd as e
from ...common import codec
from ...common.atomic_file import write_atomic
from ...common.network import AWAIT_SECONDS, READY, AwaitedReplica, Endpoints
from ...common.unit.records import KEPT, lacks_place
from ...runtime.tasks import run_until_first
from ...store.model import (
    LAUNCHED,
    LOADED,
    RecordError,
    Target,
    Unit,
    UnitState,
    decode_state,
    decode_target,
    decode_unit,
)
from ...store.pauses import read_pause
from .leases import Lease
from .registry import Registry
from .view import View

log = logging.getLogger(__name__)

#: Crashes after which a replica is not awaited any more. One that moves with its database may start before that.
MOST_CRASHES = 3
READ_SECONDS, RETRY = 2.0, 0.5


@dataclass(frozen=True)
class Placement:
    """What etcd has of a unit at a revision.

    :ivar machine: that is to run it; "" while it is on its way
    :ivar state: on that machine
    :ivar is_paused: whether a backup or a restore has stopped it, and is to start it again
    """

    unit: Unit | None
    target: Target
    machine: str = ""
    state: UnitState | None = None
    revision: int = 0
    is_paused: bool = False

    @property
    def is_wanted(self) -> bool:
        """Whether it is to run all the time, and has a machine or is about to get one."""
        if self.unit is None or not (self.unit.desired == LAUNCHED or self.is_paused) or self.unit.is_job:
            return False
        reason = self.target.reason
        return self.unit.is_global or reason.startswith(KEPT) or not lacks_place(self.machine, reason)

    def is_coming(self, earlier_crashes: int) -> bool:
        """Whether it is wanted, and has neither ended for good nor crashed again and again."""
        state = self.state
        is_down = state is not None and (
            state.active == "failed" or state.sub == "exited" or state.crashes >= earlier_crashes + MOST_CRASHES
        )
        return self.is_wanted and not is_down


async def read_placement(registry: Registry, name: str) -> Placement:
    """Return a unit and the engine's decision for it, without its state. Raises EtcdError, RecordError."""
    keys = registry.keys
    result = await registry.etcd().txn([], [e.op_get(keys.unit(name)), e.op_get(keys.target(name))])
    units, targets = result.ranges
    unit = next((decode_unit(kv.key, name, kv.value) for kv in units), None)
    target = next((decode_target(kv.key, kv.value) for kv in targets), Target())
    found = Placement(unit, target, target.machine, revision=result.revision)
    if unit is None or unit.desired != LOADED:
        return found
    is_paused, _guard = await read_pause(registry.etcd(), keys, unit.application, name)
    if not is_paused and not (await registry.etcd().txn([e.if_mod(keys.unit(name), units[0].mod)], [])).succeeded:
        return await read_placement(registry, name)  # the pause has ended between the two reads
    return replace(found, is_paused=is_paused)


def with_awaited(view: View, replicas: tuple[AwaitedReplica, ...]) -> View:
    """Return a view in which these replicas are awaited, and their services unless another replica is healthy."""
    view = replace(view, awaited_replicas=replicas)
    return replace(view, awaited=frozenset(one.service for one in replicas if not view.ready(one.service)))


class AwaitedReplicas:
    """``changed`` is called whenever :meth:`complete` would return something else.

    :param file: keeps this machine's for the next start of this process
    """

    def __init__(self, registry: Registry, machine: str, file: Path, changed: Callable[[], None]) -> None:
        self._registry, self._machine, self._file, self._changed = registry, machine, file, changed
        self.own: tuple[AwaitedReplica, ...] = ()
        """Those that this machine has stopped."""
        self._followers: dict[AwaitedReplica, asyncio.Task[None]] = {}
        self._ends: dict[AwaitedReplica, float] = {}
        """Each machine keeps the time by its own clock, also for another one whose supervisor has hung."""
        with suppress(OSError, ValueError):  # there is none after a reboot
            self.own = codec.decode(Endpoints, json.loads(file.read_bytes())).awaited

    async def find_if_wanted(self, name: str) -> Unit | None:
        """Return a unit if it is to run again after its stop; None too if etcd does not tell."""
        try:
            async with asyncio.timeout(READ_SECONDS):
                found = await read_placement(self._registry, name)
        except (e.EtcdError, RecordError, TimeoutError) as error:
            log.warning("requests do not wait for %s: %s", name, str(error) or "etcd does not answer")
            return None
        return found.unit if found.is_wanted else None

    async def add_if_wanted(self, lease: Lease, ports: Iterable[int] = (), run: str = "") -> None:
        """Have all machines await the replica of a container that is about to stop, if its unit is to run again.

        The caller has to mark the container as stopping before it yields, or the replica counts as up again.

        :param run: of the guest in its network, if that is what stops
        """
        if unit := await self.find_if_wanted(lease.unit):
            self.own += (
                AwaitedReplica(lease.service, lease.unit, run or lease.run, unit.is_global, (*sorted(ports),)),
            )
            self._save()

    def list_current(self, view: View) -> tuple[AwaitedReplica, ...]:
        """Return the replicas that a view's machines and this one await, without those whose time is up."""
        now = time.monotonic()
        return tuple(one for one in (*view.awaited_replicas, *self.own) if now < self._ends.get(one, math.inf))

    def complete(self, view: View) -> View:
        """Return a view with this machine's awaited replicas too, and without those whose time is up."""
        now, loop = time.monotonic(), asyncio.get_running_loop()
        found = (*view.awaited_replicas, *self.own)
        if not self._ends.keys() >= {*found}:
            loop.call_later(AWAIT_SECONDS + 0.01, self._changed)
        self._ends = {one: self._ends.get(one, now + AWAIT_SECONDS) for one in found}
        for replica in self.own:
            if now >= self._ends[replica] or self._is_up(replica, view):
                self._remove(replica)
            elif replica not in self._followers:
                self._followers[replica] = loop.create_task(self._follow(replica))
        return with_awaited(view, self.list_current(view))

    def _is_up(self, replica: AwaitedReplica, view: View) -> bool:
        machines = {self._machine} if replica.is_global else {self._machine, *view.present}
        found = (one for machine in machines for one in view.endpoints.get(machine, ()))
        return any(one.unit == replica.unit and one.state == READY for one in found)

    def _remove(self, replica: AwaitedReplica) -> None:
        self.own = tuple(one for one in self.own if one != replica)
        if follower := self._followers.pop(replica, None):
            follower.cancel()
        self._save()

    def _save(self) -> None:
        with suppress(OSError):  # at worst requests stop waiting if this process is restarted
            write_atomic(self._file, json.dumps(codec.encode(Endpoints(awaited=self.own))), 0o600)

    async def _follow(self, replica: AwaitedReplica) -> None:
        """Take a replica back once etcd shows that it does not come."""
        crashes: dict[str, int] = {}
        while True:
            try:
                found = await self._read(replica.unit)
                count = found.state.crashes if found.state else 0
                crashes[found.machine] = min(crashes.get(found.machine, count), count)  # new content begins at 0
                if not found.is_coming(crashes[found.machine]):
                    break
                await self._await_change(replica.unit, found)
            except (e.EtcdError, RecordError):  # it stays awaited, until its time is up
                await asyncio.sleep(RETRY)
        log.info("requests no longer wait for %s, which does not come up", replica.unit)
        self._remove(replica)
        self._changed()

    async def _read(self, name: str) -> Placement:
        found = await read_placement(self._registry, name)
        machine = self._machine if found.unit and found.unit.is_global else found.machine
        kv = await self._registry.etcd().get(self._registry.keys.state(machine, name)) if machine else None
        return replace(found, machine=machine, state=decode_state(kv.key, machine, name, kv.value) if kv else None)

    async def _await_change(self, name: str, found: Placement) -> None:
        keys = self._registry.keys
        watched = (keys.unit(name), keys.target(name), keys.state(found.machine, name))
        await run_until_first(*(e.await_change(self._registry.etcd(), key, found.revision) for key in watched))
