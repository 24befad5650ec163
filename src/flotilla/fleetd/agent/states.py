# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The states of this machine's units: what systemd says of them, and what etcd is assigned."""

from __future__ import annotations

import asyncio
import logging
import time
from collections.abc import AsyncIterator, Callable, Collection, Iterable, Iterator
from contextlib import asynccontextmanager, contextmanager, suppress

from ... import etcd as e
from ...common.unit.progress import has_failed
from ...common.unit.records import FAILED_EARLIER
from ...runtime.rate_limit import RateLimit
from ...runtime.tasks import wait_at_most
from ...store.model import LOADED, Assignment, UnitState, encode_state
from ...store.presence import Lease
from ..host.systemd import ActiveState, Systemd, SystemdError
from .assignments import Assignments
from .local import LocalUnits

log = logging.getLogger(__name__)

GATHER_STATES = 0.03
"""Seconds for which a changed state waits for others, of the same unit (activating, active) or of more of them."""
STARTING_MOST = 0.2  # seconds for which changed states wait for units that are being started at the same time
UPDATE_RETRY = 2.0  # seconds after which an update that etcd could not be told of is tried again
GATHER_PERMITS = 0.005  # seconds for which units that may be started are waited for, to be permitted together
STARTING_PERMITS = 0.03  # the same while others are being installed
MAX_PERMITS = 64
STATE_BURST = 4  # changes of one unit's state that are written at once, beside the first
STATE_RATE = 0.5  # after them, so many a second: a unit that crashes for ever must not keep etcd busy
SLOW = 10.0  # seconds after which a service that still starts or reloads may have said what is wrong
BUSY = ("activating", "reloading")
UNUSABLE = ("bad-setting", "error", "masked")  # load states of units that systemd does not start
AT_REST = ActiveState("loaded", "inactive", "dead")
EXITED = ActiveState("loaded", "active", "exited")
FAILED = ActiveState("loaded", "failed", FAILED_EARLIER)


class NotUpError(SystemdError):
    """A version that is not worth another try at once."""


class Overtaken(Exception):
    """The assignment changed while it was being acted on; the watch brings the new one."""


class UnitStates(dict[str, ActiveState]):
    """States by name, as systemd signals them; it is asked where there may have been no signal.

    ``on_change`` is called with the name of each unit whose state is another one. Of ``local`` units alone it is asked.
    """

    def __init__(self, systemd: Systemd, local: LocalUnits, on_change: Callable[[str], None]) -> None:
        super().__init__()
        self.systemd = systemd
        self.on_change = on_change
        self.on_transition: list[Callable[[str, ActiveState, ActiveState], None]] = []
        self.signals: dict[str, int] = {}
        """How many there were of each unit."""
        self.reasons: dict[str, str] = {}
        """What services say that is wrong: why one does not run, or what one that runs has met in a reload."""
        self.last_reasons: dict[str, str] = {}
        """The reason of each service's last failure, until it is up, stopped or has other content."""
        self._local = local
        self._busy: dict[str, float] = {}
        """Since when units start or reload."""
        self._unsure: set[str] = set()
        self._asking: asyncio.Task[None] | None = None

    def is_at_rest(self, name: str) -> bool:
        return name not in self or self[name].active in ("inactive", "failed")

    def is_inactive(self, name: str) -> bool:
        return self.get(name, AT_REST).active == "inactive"

    def describe(self, name: str, machine: str, want: Assignment | None) -> UnitState:
        """Return the state of a unit that is installed here. Its error is of that content, whatever is wanted now."""
        local, seen, error = self._local[name], self.get(name, AT_REST), self.reasons.get(name, "")
        last_error = self.last_reasons.get(name, "") if seen.active == "activating" and not error else ""
        if local.is_job and local.job == LOADED:  # it is as it shall be, whatever has become of one run
            error, last_error = "", error or last_error
        if seen.load in UNUSABLE and self.is_at_rest(name):
            error = f"systemd cannot use its file ({seen.load})"
        # a migration that was taken for cut may have finished on a machine that has come back
        elif local.has_ended and self.is_inactive(name) and not (local.once and want and want.done):
            seen = FAILED if local.failed else EXITED  # as on the machine where it has run
        revision = want.revision if want and local.is_copy_of(want) else local.revision
        failed_run = local.revision if local.once and seen.active == "failed" else 0
        return UnitState(
            *(name, machine, local.hash, seen.load, seen.active, seen.sub),
            job=local.job,
            done=local.revision if local.done and local.once and not local.failed else 0,
            error=error,
            error_revision=revision if error else failed_run,
            digest=local.digest if local.services else "",
            given_up=local.given_up is not None,
            last_error=last_error,
        )

    def forget(self, name: str) -> None:
        self.pop(name, None)
        self.signals.pop(name, None)
        self.reasons.pop(name, None)
        self.last_reasons.pop(name, None)
        self._busy.pop(name, None)

    def on_signal(self, name: str, state: ActiveState) -> None:
        """Parts that systemd does not tell are ""."""
        self.signals[name] = self.signals.get(name, 0) + 1
        self._see(name, state)
        if state.active in BUSY and time.monotonic() > self._busy[name] + SLOW:
            self.ask_soon(name)

    def ask_without_signal(self, name: str, signals: int) -> None:
        """Ask after a start that changed nothing, as the unit was active already: it comes with no signal."""
        if name in self._local and self.signals.get(name, 0) == signals:
            self.ask_soon(name)

    def ask_after_reload(self) -> None:
        """Ask for what may have ended or been mended while systemd has loaded all units anew.

        Nothing is asked when systemd drops a unit from memory: only one at rest goes, and a question would load it, to
        be dropped again.
        """
        self.ask_soon(*(name for name, state in self.items() if state != AT_REST))

    def ask_soon(self, *names: str) -> None:
        self._unsure.update(names)
        if self._asking is None or self._asking.done():
            self._asking = asyncio.create_task(self._ask_for_unsure())

    async def _ask_for_unsure(self) -> None:
        while self._unsure:
            await asyncio.sleep(GATHER_STATES)
            names, self._unsure = sorted(self._unsure), set()
            try:
                await self.ask(*names)
                await self._ask_for_reasons(names)
            except SystemdError as exc:
                # The connection is made anew, and with it all states are read.
                log.warning("the states of %d units are not known: %s", len(names), exc)

    async def _ask_for_reasons(self, names: Iterable[str]) -> None:
        for name in names:
            state = self.get(name, AT_REST)
            if name.endswith(".service") and (
                has_failed(state.active, state.sub) or state.active == "activating" or name in self.reasons
            ):
                with suppress(SystemdError):  # systemd has forgotten it
                    reason = await self.systemd.reason(name)
                    if has_failed(state.active, state.sub) and self.get(name) == state:
                        self.last_reasons[name] = reason
                    if reason != self.reasons.get(name, "") and self.get(name) == state:
                        self.reasons[name] = reason
                        self.on_change(name)

    async def ask(self, *names: str) -> None:
        """Ask systemd. A signal that came meanwhile may be newer than the answer, which is read later than it: it wins.

        Nothing is lost by that, because systemd sends a signal after every change that the answer could tell of.
        """
        before = {name: self.signals.get(name, 0) for name in names}
        services = {self._local.service_of(name): name for name in names}
        for service, state in (await self.systemd.states(list(services))).items():
            name = services[service]
            if name not in self._local:
                continue  # removed meanwhile; what was seen last is not to be the beginning of a unit of this name
            has_signal = self.signals.get(name, 0) != before[name]
            self._see(name, ActiveState(state.load) if has_signal else state)

    def _see(self, name: str, state: ActiveState) -> None:
        old = self.get(name, AT_REST)
        load = state.load or old.load
        if load == "not-found" and name in self._local:
            # systemd forgets stopped units; the file is there and would be loaded.
            load = old.load
        new = ActiveState(load, state.active or old.active, state.sub or old.sub)
        if new != self.get(name):
            self[name] = new
            for listener in self.on_transition:
                listener(name, old, new)
            if new.active == "reloading":
                self.reasons.setdefault(name, "")  # it may have another one when it is through
            elif old.active != "reloading":
                self.reasons.pop(name, None)
            # systemd 252 tells of "inactive" between two tries, too
            if new.active == "active" or (new.active == "inactive" and not old.sub.startswith("auto-restart")):
                self.last_reasons.pop(name, None)
            elif has_failed(new.active, new.sub) and name in self.last_reasons:
                # Until systemd is asked: the state may be written before, and the next write be seconds away.
                self.reasons[name] = self.last_reasons[name]
            self.on_change(name)
            if new.active in BUSY:
                self._busy[name] = time.monotonic()
            if has_failed(new.active, new.sub) or old.active == "reloading":
                self.ask_soon(name)


class Publisher:
    """Keeps in etcd, on the machine's lease, what ``state_of`` says of each unit; None: nothing."""

    def __init__(self, assignments: Assignments, state_of: Callable[[str], UnitState | None]) -> None:
        self.etcd = assignments.etcd
        self.assignments = assignments
        self.state_of = state_of
        self.lease: Lease | None = None
        self.updating: set[str] = set()
        """Units whose content is being replaced by a reload."""
        self._changed: set[str] = set()
        self._has_changed = asyncio.Event()
        self._writing = asyncio.Lock()
        self._limits: dict[str, RateLimit] = {}
        self._starting = 0
        """Units that are being installed or started just now."""
        self._none_starts = asyncio.Event()
        self._permits: list[tuple[str, asyncio.Future[None]]] = []
        self._permitting: asyncio.Task[None] | None = None

    def changed(self, *names: str) -> None:
        """The state of these units is to be written."""
        self._changed.update(names)
        self._has_changed.set()

    @contextmanager
    def starting(self) -> Iterator[None]:
        """While a unit is being installed or started there will soon be more to write."""
        self._starting += 1
        self._none_starts.clear()
        try:
            yield
        finally:
            self._starting -= 1
            if not self._starting:
                self._none_starts.set()

    # -- states ------------------------------------------------------------------

    def _key(self, name: str = "") -> str:
        return self.assignments.keys.state(self.assignments.machine_id, name)

    async def _written(self) -> dict[str, tuple[int, bytes]]:
        """Units that have a state in etcd, each with its lease and value."""
        listing = await self.etcd.prefix(self._key())
        return {self.assignments.keys.split(kv.key)[2]: (kv.lease, kv.value) for kv in listing.kvs}

    async def on_lease(self, lease: Lease, names: Collection[str]) -> None:
        """Everything is written again, and what is no longer here is removed."""
        self.lease = lease
        self.changed(*await self._written(), *names)

    async def mend(self, lease: Lease, names: Collection[str]) -> None:
        """Write again what somebody else has overwritten or removed of this machine's states.

        That may be a write of its own, too, which a member of etcd that stood still has carried out after later ones.
        """
        written = await self._written()
        for name in {*names, *written} - self._changed:
            state = self.state_of(name)
            if written.get(name) != ((lease.id, encode_state(state).encode()) if state else None):
                log.info("the state of %s in etcd is out of date, and is written again", name)
                self.changed(name)

    async def run(self) -> None:
        """Write changed states to etcd, for ever."""
        delay = 0.2
        while True:
            await self._has_changed.wait()
            await self._gather()
            self._has_changed.clear()
            lease = self.lease
            if lease is None or not self._changed:
                continue
            names, wait = self.due()
            try:
                await self._write(names, lease)
                delay = 0.2
            except e.EtcdError as exc:
                self._changed.update(names)
                log.warning("cannot write unit states: %s", exc)
                wait = delay
                delay = min(delay * 2, 5.0)
            if self._changed and wait:
                asyncio.get_running_loop().call_later(wait, self._has_changed.set)

    async def flush(self, name: str) -> None:
        """Write a unit's state now, whatever its rate limit says. Raises EtcdError."""
        if self.lease is None:
            raise e.Unreachable("the machine is not registered in etcd")
        await self._write([name], self.lease)

    async def _write(self, names: Iterable[str], lease: Lease) -> None:
        async with self._writing:  # or an older state could arrive after a newer one
            await e.write(self.etcd, self.list_writes(names, lease))

    def list_writes(self, names: Iterable[str], lease: Lease) -> list[e.Json]:
        """Return the operations that bring the states of units up to date in etcd."""
        return [self._operation(name, lease) for name in names]

    async def _gather(self) -> None:
        """Wait a moment for more that is to be told, the longer while units are being started."""
        if self._starting:
            await wait_at_most(STARTING_MOST, self._none_starts.wait())
        await asyncio.sleep(GATHER_STATES)

    def due(self) -> tuple[list[str], float]:
        """Names whose state may be written now, and the seconds until the next of the others may."""
        moment, due, waits = time.monotonic(), [], []
        for name in sorted(self._changed):
            limit = self._limits.setdefault(name, RateLimit(STATE_BURST, STATE_RATE))
            if wait := limit.wait(moment):
                waits.append(wait)
                continue
            due.append(name)
            limit.take(1, moment)
            if self.state_of(name) is None:
                del self._limits[name]
        self._changed.difference_update(due)
        return due, min(waits, default=0.0)

    def _operation(self, name: str, lease: Lease) -> e.Json:
        state = self.state_of(name)
        return e.op_put(self._key(name), encode_state(state), lease.id) if state else e.op_delete(self._key(name))

    # -- permits -----------------------------------------------------------------

    async def permit(self, name: str) -> None:
        """Say in etcd that this machine runs the unit, before it does.

        The leader gives a unit to another machine only when no machine says so. The write compares the assignment, so
        it fails (:class:`Overtaken`) when the unit was taken away meanwhile; without etcd nothing is started.
        """
        future: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        self._permits.append((name, future))
        if self._permitting is None or self._permitting.done():
            self._permitting = asyncio.create_task(self._get_permits())
        await future

    @asynccontextmanager
    async def report_update(self, want: Assignment, kick: Callable[[str], None]) -> AsyncIterator[None]:
        """Say in etcd that a unit is being updated, from before that begins until it is over. Raises Overtaken.

        The unit keeps its old hash meanwhile, so a rollback would otherwise take it for being back already.

        :param kick: has the agent look at the unit again, if the update has to wait for etcd
        """
        self.updating.add(want.name)
        self.changed(want.name)
        try:
            try:
                await self.permit(want.name)
            except e.EtcdError as error:  # it is no error of the unit, which would fail its release
                log.info("unit %s: its update waits for etcd: %s", want.name, error)
                asyncio.get_running_loop().call_later(UPDATE_RETRY, kick, want.name)
                raise Overtaken from None
            assigned = self.assignments.wanted.get(want.name)
            if assigned is None or assigned.digest != want.digest:
                raise Overtaken
            yield
        finally:
            self.updating.discard(want.name)
            self.changed(want.name)

    async def _get_permits(self) -> None:
        while self._permits:
            await asyncio.sleep(GATHER_PERMITS)
            if self._starting > len(self._permits):
                await asyncio.sleep(STARTING_PERMITS)
            batch, self._permits = self._permits[:MAX_PERMITS], self._permits[MAX_PERMITS:]
            if not await self._ask_permits(batch):
                for item in batch:
                    await self._ask_permits([item])

    async def _ask_permits(self, batch: list[tuple[str, asyncio.Future[None]]]) -> bool:
        """One transaction; False when one of several was refused and nothing is settled."""
        lease, assigned = self.lease, self.assignments
        failure: Exception | None = None
        compares = [
            e.if_mod(assigned.keys.assign(assigned.machine_id, n), assigned.revisions.get(n, 0)) for n, _future in batch
        ]
        try:
            if lease is None or lease.left <= 0:
                raise e.Unreachable("the machine is not registered in etcd")
            result = await self.etcd.txn(compares, [self._operation(name, lease) for name, _future in batch])
            if not result.succeeded:
                if len(batch) > 1:
                    return False
                failure = Overtaken()
        except Exception as exc:  # whatever it is, the waiters have to get it
            failure = exc
        for _name, future in batch:
            if future.done():
                continue
            if failure is None:
                future.set_result(None)
            else:
                future.set_exception(failure)
        return True
