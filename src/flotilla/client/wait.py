# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Waiting until units are what was asked for. Whether they are is judged by :mod:`..common.unit.progress`."""

from __future__ import annotations

import math
import time
from collections.abc import Callable
from contextlib import closing
from typing import NamedTuple

from ..common.unit import events
from ..common.unit.api import FleetApi
from ..common.unit.events import LOOK, SETTLE
from ..common.unit.glob import glob_match
from ..common.unit.progress import (
    DONE,
    ENDED,
    FAILED,
    IN_ORDER,
    LOOPING,
    REFUSED,
    UNPLACED,
    WAITING,
    Goal,
    Patience,
    Progress,
    everywhere,
    fits,
    progress,
)
from ..common.unit.records import Machine, Unit, UnitState
from .api import Client

ROUND = 2.0  # seconds of one of --block-attempts, as upstream
NOTICE = 10.0  # seconds of silence after which the user is told what is waited for

MANY = 8  # units from which on events that come together are taken in one look

UNTOLD = "untold"
"""A global unit is as it shall be on all machines that report it, but another one that fits does not report it."""
UNTOLD_GRACE = 10.0  # seconds after which that is a failure, unless Conflicts= keeps it off these machines


class Seen(NamedTuple):
    """Units and their states by name, and the machines if a global unit is among them."""

    units: dict[str, Unit]
    states: dict[str, list[UnitState]]
    machines: list[Machine]

    def is_global(self, name: str) -> bool:
        return name in self.units and self.units[name].needs.is_global


def _list_fitting(goal: Goal, unit: Unit, machines: list[Machine]) -> set[str]:
    """Return the ids of the machines that a global unit is meant for."""
    fitting = {one.id for one in machines if not one.draining and fits(unit.needs, one)}
    return {goal.machine} if goal.machine else fitting.intersection(unit.needs.machines or fitting)


def judge(goal: Goal, seen: Seen) -> Progress:
    """As :func:`progress`, for global units, too."""
    unit, states = seen.units.get(goal.name), seen.states[goal.name]
    if unit is None or not unit.needs.is_global:
        return progress(goal, unit, states)
    told = {state.machine_id for state in states}
    if goal.state == "inactive" or (goal.state == "loaded" and goal.stops):
        return everywhere(goal, unit, states, told)
    fitting = _list_fitting(goal, unit, seen.machines)
    if not fitting:
        return Progress(UNPLACED, f"{goal.title} cannot be scheduled: {unit.reason or 'no machine fits'}")
    step = everywhere(goal, unit, states, told & fitting or fitting)
    if step.kind in (DONE, ENDED) and (silent := sorted(fitting - told)):
        return Progress(UNTOLD, f"{goal.title} is not on machine {', '.join(silent)}")
    return step


# -- when to look --------------------------------------------------------------


class Events(events.Events):
    """The server's event stream, on a connection that ends with :meth:`close`. Other transports are polled."""

    def __init__(self, client: FleetApi) -> None:
        self._stream = client.events() if isinstance(client, Client) else None
        super().__init__(None if self._stream is None else self._stream.lines())

    def close(self) -> None:
        if self._stream is not None:
            self._stream.stop()
            self._thread.join(2)
            self._stream.close()


# -- waiting -------------------------------------------------------------------


def read(client: FleetApi, names: set[str]) -> Seen:
    """What :func:`judge` needs for these units."""
    states: dict[str, list[UnitState]] = {name: [] for name in names}
    units = client.units_named(names)
    for state in client.states_named(names):
        states[state.name].append(state)
    return Seen(units, states, client.machines() if any(unit.needs.is_global for unit in units.values()) else [])


class Outcome(NamedTuple):
    """How waiting for one unit ended: ``text`` is an error, or a remark when ``ok``.

    ``ran``: its journal on ``machine`` says more.
    """

    name: str
    ok: bool
    text: str = ""
    ran: bool = False
    machine: str = ""


class Waiter:
    """Waits for goals and tells of each when it is reached.

    ``attempts`` is the number of rounds of two seconds, 0 for as long as it takes; with a number, a
    unit that cannot be placed is waited for until the rounds are over. ``reached`` is called with
    a unit that is not global once, when the API shows the state asked for; ``notice`` with a text now and then.
    """

    def __init__(
        self,
        client: FleetApi,
        attempts: int,
        reached: Callable[[str, Unit | None], None],
        notice: Callable[[str], None],
    ) -> None:
        self._client = client
        self._seconds = attempts * ROUND or math.inf
        self._attempts = attempts
        self._reached = reached
        self._notice = notice
        self._told: set[str] = set()
        self._noticed = 0.0

    def wait(self, goals: list[Goal]) -> list[Outcome]:
        """The outcome of each goal, in the order in which they ended."""
        if not goals:
            return []
        with closing(Events(self._client)) as events:
            return self._loop({goal.name: goal for goal in goals}, events)

    def _loop(self, pending: dict[str, Goal], events: Events) -> list[Outcome]:
        outcomes: list[Outcome] = []
        grace = {UNTOLD: UNTOLD_GRACE}
        if self._attempts:
            grace[UNPLACED] = math.inf  # the user said how long
        # Upstream's fleetd does not say whether it has started a global unit, so the state may be that of before.
        of_single, of_global = Patience({**grace, **(IN_ORDER if events.open else {})}), Patience(grace)
        started = self._noticed = time.monotonic()
        while True:
            seen = read(self._client, set(pending))
            now = time.monotonic()
            out_of_time = now - started >= self._seconds
            pause, last = LOOK, ""
            for name, goal in sorted(pending.items()):
                step = judge(goal, seen)
                if step.reached and name not in self._told and not seen.is_global(name):
                    self._told.add(name)
                    self._reached(name, seen.units.get(name))
                left = (of_global if seen.is_global(name) else of_single).left(name, step, now)
                if step.kind == DONE or out_of_time or left == 0:
                    if step.kind == UNTOLD and left != 0:
                        step = step._replace(kind=WAITING)
                    elif step.kind == UNTOLD and self._is_kept_off(goal, seen):
                        step = step._replace(kind=DONE)
                    outcomes.append(self._outcome(goal, step))
                    del pending[name]
                else:
                    pause, last = min(pause, LOOK if left is None else left), step.text
            if not pending:
                return outcomes
            if now - self._noticed >= NOTICE:
                self._noticed = now
                self._notice(f"still waiting: {last}")
            pause = min(pause, max(started + self._seconds - now, 0.01))
            events.pause(set(pending), pause, SETTLE if len(pending) > MANY else 0)

    def _is_kept_off(self, goal: Goal, seen: Seen) -> bool:
        """Return whether each machine that does not report a global unit has a unit that conflicts with it."""
        unit = seen.units[goal.name]
        rivals = {
            other.name
            for other in self._client.units()
            if any(glob_match(pattern, other.name) for pattern in unit.needs.conflicts)
            or any(glob_match(pattern, unit.name) for pattern in other.needs.conflicts)
        }
        taken = {state.machine_id for state in self._client.states_named({unit.name, *rivals})}
        return _list_fitting(goal, unit, seen.machines) <= taken

    def _outcome(self, goal: Goal, step: Progress) -> Outcome:
        """Of a unit that is what it shall be, has come to an end, or is out of time."""
        name, text = goal.name, step.text
        if step.kind in (DONE, ENDED):
            return Outcome(name, True, text)
        if step.kind == WAITING:
            text = f"Gave up on {goal.subject} after {self._attempts} rounds of {ROUND:g} s: {text}"
        elif step.kind == UNTOLD:
            text += ": see that it has room and free ports for it, and 'journalctl -u fleet' there"
        elif step.kind in (FAILED, LOOPING) and not goal.replica:
            text += f": see fleetctl journal {name}"
        elif step.kind == REFUSED and goal.state != "loaded" and not goal.replica:
            # systemd names the line in the journal only
            which = f"see fleetctl journal {name}; " if "bad unit file setting" in text else ""
            text += f" ({which}fleet tries again; at once: fleetctl restart {name})"
        return Outcome(name, False, text, step.reached, step.machine)
