# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Waiting until units are what was asked for. Whether they are is judged by :mod:`..unit.progress`."""

from __future__ import annotations

import math
import time
from collections.abc import Callable
from contextlib import closing
from typing import NamedTuple

from ..unit import events
from ..unit.events import LOOK, SETTLE
from ..unit.progress import (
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
    progress,
    standing,
)
from ..unit.records import Unit, UnitState
from .client import Client

ROUND = 2.0  # seconds of one of --block-attempts, as upstream
NOTICE = 10.0  # seconds of silence after which the user is told what is waited for

MANY = 8  # units from which on events that come together are taken in one look

SOMEWHERE = "somewhere"
"""The state of a goal for a global unit: any machine tells of it, or nothing speaks against it."""
UNTOLD = "untold"
SOMEWHERE_GRACE = 1.0  # seconds in which a global unit comes to a machine, or is told why it does not


def judge(goal: Goal, unit: Unit | None, states: list[UnitState]) -> Progress:
    """As :func:`progress`, for global units, too."""
    return _somewhere(goal.name, unit, states) if goal.state == SOMEWHERE else progress(goal, unit, states)


def _somewhere(name: str, unit: Unit | None, states: list[UnitState]) -> Progress:
    for state in states:
        if standing(state.active, state.sub, state.error) == REFUSED:
            return Progress(REFUSED, f"Unit {name} was not started: {state.error}")
    if any(state.active not in ("", "inactive", "failed") for state in states):
        return Progress(DONE)
    if unit is not None and unit.reason and not states:
        return Progress(UNPLACED, f"Unit {name} cannot be scheduled: {unit.reason}")
    return Progress(UNTOLD)


# -- when to look --------------------------------------------------------------


class Events(events.Events):
    """The server's event stream, on a connection that ends with :meth:`close`."""

    def __init__(self, client: Client) -> None:
        self._stream = client.events()
        super().__init__(None if self._stream is None else self._stream.lines())

    def close(self) -> None:
        if self._stream is not None:
            self._stream.stop()
            self._thread.join(2)
            self._stream.close()


# -- waiting -------------------------------------------------------------------


def read(client: Client, names: set[str]) -> tuple[dict[str, Unit], dict[str, list[UnitState]]]:
    """Units and states by name, for these units."""
    states: dict[str, list[UnitState]] = {name: [] for name in names}
    units = client.units_named(names)
    for state in client.states_named(names):
        states[state.name].append(state)
    return units, states


class Outcome(NamedTuple):
    """How waiting for one unit ended: ``text`` is an error, or a remark when ``ok``; ``ran``: its journal says more."""

    name: str
    ok: bool
    text: str = ""
    ran: bool = False


class Waiter:
    """Waits for goals and tells of each when it is reached.

    ``attempts`` is the number of rounds of two seconds, 0 for as long as it takes; with a number, a
    unit that cannot be placed is waited for until the rounds are over. ``reached`` is called with
    the unit once, when the API shows the state asked for; ``notice`` with a text now and then.
    """

    def __init__(
        self,
        client: Client,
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
        grace = {UNTOLD: SOMEWHERE_GRACE, **(IN_ORDER if events.open else {})}
        if self._attempts:
            grace[UNPLACED] = math.inf  # the user said how long
        patience = Patience(grace)
        started = self._noticed = time.monotonic()
        while True:
            units, states = read(self._client, set(pending))
            now = time.monotonic()
            out_of_time = now - started >= self._seconds
            pause, last = LOOK, ""
            for name, goal in sorted(pending.items()):
                step = judge(goal, units.get(name), states[name])
                if step.reached and name not in self._told:
                    self._told.add(name)
                    self._reached(name, units.get(name))
                left = patience.left(name, step, now)
                if step.kind == DONE or out_of_time or left == 0:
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

    def _outcome(self, goal: Goal, step: Progress) -> Outcome:
        """Of a unit that is what it shall be, has come to an end, or is out of time."""
        name, text = goal.name, step.text
        if step.kind in (DONE, ENDED, UNTOLD):
            return Outcome(name, True, text)
        if step.kind == WAITING:
            text = f"Gave up on unit {name} after {self._attempts} rounds of {ROUND:g} s: {text}"
        elif step.kind in (FAILED, LOOPING):
            text += f": see fleetctl journal {name}"
        elif step.kind == REFUSED and goal.state != "loaded":
            # systemd names the line in the journal only
            which = f"see fleetctl journal {name}; " if "bad unit file setting" in text else ""
            text += f" ({which}fleet tries again; at once: fleetctl restart {name})"
        return Outcome(name, False, text, step.reached)
