# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Reboots this machine when an update asks for it, in ``reboot_window``, one machine of the cluster at a time.

Whoever reboots a machine holds the lock in etcd, ``playbooks/reboot.yml`` as well. A machine that does not come back
keeps it, so that no other one follows. All progress is in etcd: a fleetd that starts anew goes on from there.
"""

from __future__ import annotations

import asyncio
import datetime
import logging
import random
from collections.abc import Awaitable, Callable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Literal
from urllib.parse import urlsplit

from ... import etcd as e
from ...common.config import Window
from ...runtime.clock import now
from ...runtime.state_files import StateFiles
from ...runtime.tasks import wait_at_most
from ...store.keys import Keys
from ...store.model import LAUNCHED, Assignment, Machine, RecordError, decode_machine, decode_volume
from ..host.systemd import Systemd, SystemdError
from .os_updates import OsUpdates

log = logging.getLogger(__name__)

ROOT = "/flotilla/reboot/"
LOCK = f"{ROOT}lock"
OWN_DRAIN = '{"by":"reboot"}'  # an operator's drain has another value, and stays
REQUEST = Path("/run/reboot-required")

REST_SECONDS = 120.0  # between two looks while this machine has no reason to reboot
WAIT_SECONDS = 15.0  # while it waits for others
STEP_SECONDS = 2.0  # while it has the lock
TOLD_AFTER = 900.0  # how long a reboot may be put off until people are told
_WAITING = "reboot-waits"  # the state file with that warning
REMEMBERED = 86400.0  # how long a machine that has gone keeps the others from rebooting
#: Stands in for a window on a system that updates itself, where an update would else never take effect.
ANY_TIME = Window(frozenset(range(7)), 0, 24 * 60)

Step = Literal["rest", "wait", "lock", "drain", "reboot", "release"]


@dataclass(frozen=True)
class Situation:
    """What a machine bases its next step on."""

    requested: bool = False
    """Whether something on this machine asks for a reboot."""
    granted: bool = False
    """Whether Zincati may reboot it at any moment, even if the window has closed since."""
    open_for: float | None = None
    """Seconds since the window opened; None while it is closed."""
    up_for: float = 0.0
    """Seconds since this machine was booted."""
    holder: str = ""
    """Who has the lock, or ""."""
    is_holder: bool = False
    drained: bool = False
    drained_by_reboot: bool = False
    units: int = 0
    """How many are on this machine."""
    problems: tuple[str, ...] = ()
    """Why the cluster cannot spare this machine, or, after its reboot, what is not well on the machine itself."""
    moving: tuple[str, ...] = ()
    """A sentence for each replica that has not left the drained machine with its data."""

    @property
    def is_due(self) -> bool:
        """Once in a window: a package that asks anew after each boot must not make the machine reboot in circles."""
        return self.granted or (self.requested and self.open_for is not None and self.up_for > self.open_for)


def next_step(seen: Situation) -> tuple[Step, str]:
    """What to do now, and for "wait" the reason."""
    if seen.is_holder and seen.is_due:
        if not seen.drained:
            return "drain", ""
        if seen.moving:
            return "wait", seen.moving[0]
        if seen.units:
            return "wait", f"{seen.units} units are still here"
        return ("wait", seen.problems[0]) if seen.problems else ("reboot", "")
    if seen.is_holder or seen.drained_by_reboot:
        return ("wait", seen.problems[0]) if seen.problems else ("release", "")
    if not seen.is_due:
        return "rest", ""
    if seen.drained and seen.units:  # they may stay for good, and the lock would hold up all other machines
        return "wait", "its drain has left units here"
    if seen.holder:
        hint = f"if it is gone for good, let the others go on with: etcdctl --user root del {LOCK}"
        return "wait", f"{seen.holder} has its turn; {hint}"
    return ("wait", seen.problems[0]) if seen.problems else ("lock", "")


def is_tied(unit: Assignment) -> bool:
    """Whether a unit runs, and would be down while its machine reboots, as it cannot go to another one."""
    needs = unit.needs
    stays = needs.machine_id or (needs.sticky and not needs.standby)
    return bool(stays) and unit.desired == LAUNCHED and not (unit.done or needs.is_global)


def holder_name(who: str, machine: Machine) -> str:
    """What the lock says; the address is for people and may change with a reboot."""
    return f"{who}-{machine.ip}-{machine.id}"


def is_name(who: str, machine: Machine, name: str) -> bool:
    return name.startswith(f"{who}-") and name.endswith(f"-{machine.id}")


class Members:
    """The members of etcd, each asked alone. ``connect`` makes a client that knows these URLs only."""

    def __init__(self, urls: Sequence[str], connect: Callable[[Sequence[str]], e.Etcd]) -> None:
        self.urls = urls
        self.connect = connect

    async def problems(self, address: str = "") -> list[str]:
        """What is wrong with all members, or with those at an address. Only one that has caught up answers."""
        problems = []
        for url in self.urls:
            if address in ("", urlsplit(url).hostname):
                client = self.connect([url])
                try:
                    await client.confirm()
                except e.EtcdError as exc:
                    problems.append(f"etcd is not healthy: {exc}")
                finally:
                    await client.close()
        return problems


@dataclass
class Rebooter:
    """Takes one step after the other, for ever. Without a window it only ends what was begun when there was one.

    ``count_units`` tells how many units are on this machine; ``tell`` shows people a warning, or none.
    """

    window: Window | None
    machine: Machine
    etcd: e.Etcd
    keys: Keys
    members: Members
    systemd: Systemd
    state_files: StateFiles
    count_units: Callable[[], int]
    tell: Callable[[tuple[str, ...]], None]
    in_fleet: bool = True
    """False on a member of etcd that is no machine: it has nothing to drain, and no presence."""
    before_drain: Callable[[str], Awaitable[None]] | None = None
    """Is given the machine's id."""
    updates: OsUpdates | None = None
    """On a system that updates itself."""
    has_tied_units: Callable[[], bool] = lambda: False
    """See :func:`is_tied`."""
    list_runs: Callable[[], Mapping[str, str]] = dict
    """Returns an id of each run that is under way on this machine, by the name of its job."""
    _first_runs: dict[str, str] = field(default_factory=dict)
    _said: tuple[Step, str] = "rest", ""
    _waits_since: float = 0.0
    _asks_for_window: bool = False

    async def run(self) -> None:
        step: Step = "wait"
        # a warning that is absent after a restart would be sent as over
        if (self.window or self.updates) and (warning := self.state_files.read(_WAITING).get("warning")):
            self.tell((warning,))
        while self.window or self.updates or step != "rest":
            step = "wait"
            try:
                step, reason = await self.go_on()
                self._report(step, reason)
            except (e.EtcdError, RecordError, SystemdError, OSError) as exc:
                log.info("cannot tell whether this machine may reboot: %s", exc)
            seconds = {"rest": REST_SECONDS, "wait": WAIT_SECONDS}.get(step, STEP_SECONDS)
            await self._pause(seconds * random.uniform(0.5, 1.0))
        await asyncio.Event().wait()

    async def _pause(self, seconds: float) -> None:
        if self.updates is None:
            await asyncio.sleep(seconds)
            return
        await wait_at_most(seconds, self.updates.asked.wait())  # Zincati may not ask
        self.updates.asked.clear()

    async def _reboot(self) -> None:
        if self.updates and self.updates.is_requested:
            self.updates.answer(may_reboot=True)
            return
        if self.updates:
            await self.updates.before_reboot()
        await self.systemd.reboot()

    async def go_on(self) -> tuple[Step, str]:
        """Look, decide, and take that step."""
        kvs = {kv.key: kv for kv in (await self.etcd.prefix(ROOT)).kvs}
        lock, drain = kvs.pop(LOCK, None), await self.etcd.get(self.keys.drain(self.machine.id))
        (missing, sick), own = await self._unwell(), self.machine.id
        seen = self._situation(lock, drain)
        if seen.is_holder and seen.is_due and drain is not None:
            seen = replace(seen, moving=await self._list_moving())
        step, reason = next_step(seen)
        first_runs, self._first_runs = self._first_runs, {}  # after a wait for anything else, runs count anew
        # what costs more is asked only when it matters
        if step == "release":
            unwell = missing | sick
            problems = [unwell[own]] if own in unwell else await self.members.problems(self.machine.ip)
            step, reason = next_step(replace(seen, problems=tuple(problems)))
        elif step in ("lock", "reboot"):
            unfinished = [f"{key} in etcd was left by a reboot.yml that did not finish: run it again" for key in kvs]
            # a reboot may mend this machine's own fault
            others = [*missing.values(), *(text for name, text in sick.items() if name != own)]
            problems = unfinished or others or await self.members.problems()
            problems = problems or (self._list_awaited_runs(first_runs) if step == "lock" else [])
            step, reason = next_step(replace(seen, problems=tuple(problems)))
        if self.updates:
            self.updates.refusal = reason or "reboot_window is closed, or this machine has been booted in it"
            if step == "rest" and (seen.requested or self.updates.has_failed):
                self.updates.answer(may_reboot=False)
        await self._take(step, lock if seen.is_holder else None, drain if seen.drained_by_reboot else None)
        return step, reason

    def _list_awaited_runs(self, first_runs: Mapping[str, str]) -> list[str]:
        """Return a sentence for each run that the drain would cut. Only one of each job counts, as some never pause."""
        runs = self.list_runs()
        self._first_runs = {**runs, **first_runs}
        return [f"the job {name} is running" for name, run in runs.items() if self._first_runs[name] == run]

    def _choose_window(self) -> Window | None:
        """Only the user can allow a reboot that stops a service, or costs etcd its quorum."""
        is_harmless = self.updates and len(self.members.urls) >= 3 and not self.has_tied_units()
        return self.window or (ANY_TIME if is_harmless else None)

    def _is_requested(self) -> bool:
        return REQUEST.exists() or bool(self.updates and self.updates.is_requested)

    def _situation(self, lock: e.KV | None, drain: e.KV | None) -> Situation:
        holder = lock.value.decode("utf-8", "replace") if lock else ""
        return Situation(
            requested=self._is_requested(),
            granted=bool(self.updates and self.updates.is_granted),
            open_for=window.open_for(datetime.datetime.now()) if (window := self._choose_window()) else None,
            up_for=now(),
            holder=holder,
            is_holder=is_name("fleetd", self.machine, holder),
            drained=drain is not None or not self.in_fleet,
            drained_by_reboot=drain is not None and drain.value == OWN_DRAIN.encode(),
            units=self.count_units(),
        )

    async def _take(self, step: Step, lock: e.KV | None, drain: e.KV | None) -> None:
        """Take a step. Nothing is written when somebody else was faster: the next look shows it.

        :arg lock: the lock if this machine has it
        :arg drain: the drain if it is for the reboot
        """
        if step == "lock":
            await self.etcd.txn([e.if_mod(LOCK, 0)], [e.op_put(LOCK, holder_name("fleetd", self.machine))])
        elif step == "drain":
            key = self.keys.drain(self.machine.id)
            if self.before_drain:
                await self.before_drain(self.machine.id)
            await self.etcd.txn([e.if_mod(key, 0)], [e.op_put(key, OWN_DRAIN)])
        elif step == "reboot":
            await self._reboot()
        elif step == "release":
            kvs = [kv for kv in (lock, drain) if kv]
            await self.etcd.txn([e.if_mod(kv.key, kv.mod) for kv in kvs], [e.op_delete(kv.key) for kv in kvs])

    async def _list_moving(self) -> tuple[str, ...]:
        """Return a sentence for each volume that is leaving this machine."""
        here, found = self.machine.id, []
        for kv in (await self.etcd.prefix(self.keys.volume(here))).kvs:
            if (volume := decode_volume(kv.key, *self.keys.split(kv.key)[1:], kv.value)).move:
                found.append(f"{volume.name} is moving to another machine")
        return tuple(found)

    async def _unwell(self) -> tuple[dict[str, str], dict[str, str]]:
        """Sentences by id: for the machines that have gone within the last day, and for those with a fault."""
        prefix, moment = self.keys.all("presence"), now()
        present = {kv.key.removeprefix(prefix): kv for kv in (await self.etcd.prefix(prefix)).kvs}
        before = self.state_files.read("machines")
        known = {
            **{name: seen for name, seen in before.items() if isinstance(seen, float) and moment - seen < REMEMBERED},
            **dict.fromkeys({self.machine.id, *present} if self.in_fleet else present, moment),
        }
        self.state_files.keep("machines", known)
        missing, sick = {name: f"machine {name} is not there" for name in sorted(known.keys() - present)}, {}
        for name, kv in present.items():
            if fault := next(iter(decode_machine(kv.key, name, kv.value).faults.values()), ""):
                sick[name] = f"machine {name} {fault}"
        return missing, sick

    def _report(self, step: Step, reason: str) -> None:
        """What is put off for long is shown until it is done, also while the window is closed."""
        if (step, reason) != self._said and step != "rest":
            log.info("reboot of this machine: %s%s", step, reason and f", as {reason}")
        self._said = step, reason
        lacks_window = bool(self.updates and not self._choose_window() and self._is_requested())
        if self._asks_for_window and not lacks_window:  # the reboot may still be a day away
            self.tell(())
        self._asks_for_window = lacks_window
        if step == "wait":
            self._waits_since = self._waits_since or now()
            if now() - self._waits_since >= TOLD_AFTER:
                warning = f"this machine asks for a reboot, which waits: {reason}"
                self.state_files.keep(_WAITING, {"warning": warning})
                self.tell((warning,))
        elif self.updates and self.updates.has_failed:
            self.tell(("Zincati does not reboot although it may: see 'journalctl -u zincati', then restart it",))
        elif lacks_window:
            self.tell(("an update of the system waits for a reboot: set fleet_reboot_window",))
        elif step != "rest" or not self._is_requested():
            self._waits_since = 0.0
            self.state_files.remove(_WAITING)
            self.tell(())
