# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Whether a unit is what it shall be: one verdict for ``fleetctl`` and the modules.

:func:`progress` judges what the API shows at one time, :class:`Patience` how long a bad state may last.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import NamedTuple

from .file import Requirements, runs_once
from .records import BUILT, CANNOT, FAILED_EARLIER, HAS_RUN, Machine, Unit, UnitState

UP = "up"
STARTING = "starting"
ENDED = "ended"  # by itself, and well
FAILED = "failed"
LOOPING = "looping"  # it ended, and systemd is about to start it again
REFUSED = "refused"  # systemd did not start it

DONE = "done"
WAITING = "waiting"
UNPLACED = "unplaced"  # no machine can take it
DESTROYED = "destroyed"

_STOPPED = ("", "inactive", "failed")
_REPLICA_STATES = {
    "activating": "starting",
    "active": "running",
    "deactivating": "stopping",
    "failed": "down",
    "reloading": "being replaced",
}


def standing(active: str, sub: str, error: str) -> str:
    """How a launched unit does on a machine, by systemd's states and by what fleetd says keeps it from running."""
    if active in ("active", "reloading", "refreshing"):
        return UP
    if error:
        return REFUSED
    if active == "failed":
        return FAILED
    if sub.startswith("auto-restart"):
        return LOOPING
    return ENDED if active == "inactive" else STARTING


def has_failed(active: str, sub: str) -> bool:
    """Whether systemd's states say that a unit is down after a failure, for good or until its next try."""
    return standing(active, sub, "") in (FAILED, LOOPING)


class Goal(NamedTuple):
    """What one unit shall become: ``state`` inactive, loaded or launched, with the content ``hash`` ("": any).

    ``stops``: it was launched, so that loaded means to stop it, whatever its file is like. ``digest``: that of a
    Quadlet with its parts ("": any). ``machine``: the only one that counts of a global unit's ("": all).
    ``replica``: what sentences call it, for people who know only applications ("": they speak of the unit).
    ``only_moves``: nobody has asked for its start, so a replica that had failed before may stay so.
    """

    name: str
    state: str
    hash: str = ""
    stops: bool = False
    digest: str = ""
    machine: str = ""
    replica: str = ""
    only_moves: bool = False

    @property
    def subject(self) -> str:
        """What it is called within a sentence."""
        return f"replica {self.replica}" if self.replica else f"unit {self.name}"

    @property
    def title(self) -> str:
        """What it is called at the beginning of a sentence."""
        return self.subject[0].upper() + self.subject[1:]

    def describe(self, state: UnitState) -> str:
        """Return one of its states in words that follow "is"."""
        if self.replica:
            return _REPLICA_STATES.get(state.active, "stopped")
        return f"{state.active or '-'}/{state.sub or '-'}"


class Progress(NamedTuple):
    """How far a unit is: ``DONE``, ``WAITING``, or an end that counts only when it lasts.

    ``text`` tells the reason. ``reached`` says that the API shows the state asked for, whatever systemd makes of it.
    ``machine`` is the one that this is about. ``there`` counts the machines on which a global unit is as it shall be.
    """

    kind: str
    text: str = ""
    reached: bool = False
    machine: str = ""
    there: int = 0


def progress(goal: Goal, unit: Unit | None, states: Sequence[UnitState]) -> Progress:
    """Judges a unit that is not global by what the API shows of it.

    :param states: those of this unit on all machines
    """
    if goal.state == "inactive":
        return _gone(goal, unit, states)
    if unit is None:
        return Progress(DESTROYED, f"{goal.title} was destroyed by somebody else")
    if unit.has_no_place:
        # One that waits for a drained machine has stopped; of one on a lost machine nobody knows that.
        if goal.state == "loaded" and goal.stops and not unit.reason.endswith("is not present"):
            return _gone(goal, None, [state for state in states if state.active not in _STOPPED])
        return Progress(UNPLACED, f"{goal.title} cannot be scheduled: {unit.reason}")
    here = next((state for state in states if state.machine_id == unit.machine_id), None)
    # A finished job keeps the machine of its data, which tells nothing of it while it is drained or away.
    if unit.reason == HAS_RUN and here is None:
        return Progress(ENDED, f"{goal.title} ran to its end and is inactive now", True, unit.machine_id)
    if not unit.machine_id:
        return _because(Progress(WAITING, f"{goal.subject} has no machine yet"), unit)
    step = _on_machine(goal, unit, here)._replace(machine=unit.machine_id)
    elsewhere = [state for state in states if state is not here and state.active not in _STOPPED]
    if step.kind == DONE and goal.state == "loaded" and elsewhere:
        step = Progress(WAITING, f"{goal.subject} is still {goal.describe(elsewhere[0])}")
    return _because(step, unit)


def _because(step: Progress, unit: Unit) -> Progress:
    return step._replace(text=f"{step.text}: {unit.reason}") if step.kind == WAITING and unit.reason else step


def _gone(goal: Goal, unit: Unit | None, states: Iterable[UnitState]) -> Progress:
    """Of a unit that shall run nowhere."""
    if unit is not None and unit.current_state not in ("", "inactive"):
        return Progress(WAITING, f"{goal.subject} is {unit.current_state}")
    for state in states:
        return Progress(WAITING, f"{goal.subject} is still {goal.describe(state)}")
    return Progress(DONE, reached=True)


def fits(needs: Requirements, machine: Machine) -> bool:
    """Whether a machine has the metadata that a unit asks for. Labels of built images move no unit and do not count."""
    return all(machine.metadata.get(key) in values or key.startswith(BUILT) for key, values in needs.metadata)


def everywhere(goal: Goal, unit: Unit, states: Iterable[UnitState], machines: Iterable[str] | None) -> Progress:
    """Judges a global unit, which has no machine of its own: what holds for it must hold on each that it is meant for.

    :param machines: ids of those; None: only the machines know, and those that tell of the unit are meant
    """
    if goal.state == "inactive":
        return _gone(goal, unit, states)
    if unit.has_no_place and not (goal.state == "loaded" and goal.stops):
        return Progress(UNPLACED, f"{goal.title} cannot be scheduled: {unit.reason}")
    told = {state.machine_id: state for state in states}
    unit = unit._replace(current_state=goal.state)  # fleet tells none, or one of all machines
    steps = [
        _on_machine(goal, unit, told[machine])._replace(machine=machine)
        if machine in told
        else Progress(WAITING, f"{goal.subject} is not there yet", machine=machine)
        for machine in sorted(told if machines is None else machines)
    ]
    there = sum(step.kind == DONE for step in steps)
    left = [step for step in steps if step.kind != DONE]
    if machines is None and not told:
        left = [Progress(WAITING, f"{goal.subject} is on no machine yet")]
    if not left:
        return Progress(DONE, reached=True, there=there)
    # first what will not become better by itself; one that has ended is the last to matter
    worst = min(left, key=lambda step: (step.kind == ENDED, step.kind == WAITING))
    return _because(worst._replace(there=there), unit)


def _on_machine(goal: Goal, unit: Unit, state: UnitState | None) -> Progress:
    """Judges a unit on a machine that it is meant for.

    :param state: what that machine says; None: nothing yet
    """
    current = unit.current_state or "inactive"
    if state is None:
        return Progress(WAITING, f"{goal.subject} is {current} on its machine")
    pairs = ((goal.hash, state.hash), (goal.digest, state.digest))
    is_old = any(wanted and there and wanted != there for wanted, there in pairs)
    is_stop = goal.state == "loaded" and goal.stops
    if state.error and not is_stop and (is_old or _standing(state) == REFUSED):
        done = "loaded" if goal.state == "loaded" else "started"
        return Progress(REFUSED, f"{goal.title} was not {done}: {state.error}")
    if is_old and unit.reason.startswith((CANNOT, "needs ", "depends on ")):
        return Progress(REFUSED, f"{goal.title} keeps its old content: it {unit.reason}")
    if is_old:
        why = ", and is finishing a run" if state.active == "activating" and runs_once(unit.options) else ""
        return Progress(WAITING, f"{goal.subject} has its old content on its machine{why}")
    if goal.hash and state.updating:  # the content that is wanted again, as by a rollback, is on its way out
        return Progress(WAITING, f"{goal.subject} is finishing an earlier update")
    if current != goal.state:
        return Progress(WAITING, f"{goal.subject} is {current} on its machine")
    if goal.state == "launched" and state.unstarted and state.active in _STOPPED:  # a global unit has no current state
        return Progress(WAITING, f"{goal.subject} is loaded on its machine")
    return _loaded(goal, state) if goal.state == "loaded" else _launched(goal, unit, state)


def _loaded(goal: Goal, state: UnitState) -> Progress:
    """What runs though nobody had launched it was started by something else, such as its timer: that is what it is
    there for, and may take hours.
    """
    if state.active in _STOPPED or (state.active in ("active", "activating") and not goal.stops):
        return Progress(DONE, reached=True)
    return Progress(WAITING, f"{goal.subject} is {goal.describe(state)}")


def _launched(goal: Goal, unit: Unit, state: UnitState) -> Progress:
    stands, detail = _standing(state), "" if goal.replica else f" ({goal.describe(state)})"
    if stands == UP:
        return Progress(DONE, reached=True)
    if stands == FAILED and goal.only_moves and state.sub == FAILED_EARLIER:
        return Progress(ENDED, f"{goal.title} had failed before, and stays so: see 'flotilla start'", reached=True)
    if stands == FAILED and state.sub == FAILED_EARLIER and runs_once(unit.options):
        why = "its run was cut or has failed, and may have done all, part or none of its work"
        return Progress(FAILED, f"{goal.title} is not begun again: {why}; check its data, then deploy again", True)
    if stands == FAILED:
        return Progress(FAILED, f"{goal.title} failed{detail}", reached=True)
    if stands == LOOPING:
        return Progress(LOOPING, f"{goal.title} fails again and again{detail}", reached=True)
    if stands == ENDED:
        has_condition = any(option.name.startswith("Condition") for option in unit.options)
        text = f"{goal.title} ran to its end and is inactive now"
        if has_condition:
            text = f"{goal.title} is inactive: it ended, or a condition is not met (see fleetctl journal {goal.name})"
        return Progress(ENDED, text, reached=True)
    return Progress(WAITING, f"{goal.subject} is {goal.describe(state)}", reached=True)


def _standing(state: UnitState) -> str:
    return standing(state.active, state.sub, state.error)


# -- how long ------------------------------------------------------------------

GRACE = {
    # upstream's fleetd tells of a start before systemd does, with the state of before
    ENDED: 2.0,
    FAILED: 3.0,
    # fleet tries again, and what the unit needs may come up
    REFUSED: 2.0,
    # what it needs, such as a database, may take so long to come up
    LOOPING: 10.0,
    # until a leader has planned anew
    UNPLACED: 2.0,
    DESTROYED: 0.0,
}
"""Seconds that an end must last until it counts."""

IN_ORDER = {ENDED: 0.5, FAILED: 0.0}
"""Seconds that an end must last if the server has events, which report each start. A restart passes an end."""


class Patience:
    """Remembers since when each unit has been at an end that counts only when it lasts."""

    def __init__(self, grace: dict[str, float] | None = None) -> None:
        """:param grace: seconds by kind, in place of those of ``GRACE``"""
        self._grace = {**GRACE, **(grace or {})}
        self._since: dict[tuple[str, str], float] = {}

    def left(self, name: str, step: Progress, now: float) -> float | None:
        """Seconds until the end that ``step`` tells of counts, 0 when it does; None when it is none."""
        if step.kind not in self._grace:
            # What is started once more has not come any further.
            if step.kind == DONE or not step.reached:
                self._since = {key: at for key, at in self._since.items() if key[0] != name}
            return None
        since = self._since.setdefault((name, step.kind), now)
        return max(since + self._grace[step.kind] - now, 0.0)
