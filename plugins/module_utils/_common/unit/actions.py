# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What to do to bring units to a wanted state, in which steps, and when a step is over. Pure.

The module ``fleet_unit`` and the leader, which rolls out releases, make the requests and do the waiting.
"""

from __future__ import annotations

import typing as t

from ..lazy_dataclass import dataclass
from .file import Requirements, runs_once, serialize
from .name import template_of
from .option import UnitOption
from .progress import DONE, ENDED, IN_ORDER, UNPLACED, WAITING, Goal, Patience, Progress, everywhere, progress
from .records import NO_IMAGE, Machine, Unit, UnitState

# a machine that no unit could go to may only be late, as after a reboot
_UNPLACED_SECONDS = 10.0
_PLACEMENT_HINTS = {
    "is being drained": "undrain it",
    "sticks to": "switch it on, as it has its data",
    "": "add a machine that fits, ask for fewer replicas, or change what it demands",
}
_MOST_TOLD = 5
#: Lines of a failed unit's journal to fetch: systemd's own about some tries, and what the program said in them.
JOURNAL_LINES = 20


@dataclass(frozen=True)
class WantedUnit:
    """One unit asked for; ``options`` None: its stored content, or its template's."""

    name: str
    state: str
    options: tuple[UnitOption, ...] | None
    after: frozenset[str] = frozenset()


@dataclass(frozen=True)
class Action:
    """What is to be done for one unit, ``none`` if nothing; ``options`` are those it has afterwards.

    ``after`` are the units that have to be where they should be before that.
    """

    name: str
    kind: str
    state: str
    options: tuple[UnitOption, ...]
    before: Unit | None
    after: frozenset[str] = frozenset()

    @property
    def sends_content(self) -> bool:
        return self.kind in ("created", "replaced")


def plan_actions(wanted: t.Sequence[WantedUnit], stored: t.Mapping[str, Unit]) -> list[Action]:
    """What to do, in the order asked.

    :param stored: the units that exist, among them the templates of those without content
    :raises ValueError: for a unit that has no content anywhere
    """
    contents = {unit.name: unit.options for unit in wanted if unit.options is not None}
    return [_action(unit, stored, contents) for unit in wanted]


def _action(
    wanted: WantedUnit,
    stored: t.Mapping[str, Unit],
    contents: t.Mapping[str, tuple[UnitOption, ...]],
) -> Action:
    before = stored.get(wanted.name)
    if wanted.state == "absent":
        return Action(wanted.name, "none" if before is None else "deleted", "absent", (), before, wanted.after)
    options = wanted.options
    if options is None and before is not None:
        options = before.options
    if options is None:
        options = _template_content(wanted.name, stored, contents)
    if before is None:
        kind = "created"
    elif serialize(before.options) != serialize(options):
        kind = "replaced"
    else:
        kind = "none" if before.desired_state == wanted.state else "state"
    return Action(wanted.name, kind, wanted.state, options, before, wanted.after)


def _template_content(
    name: str, stored: t.Mapping[str, Unit], contents: t.Mapping[str, tuple[UnitOption, ...]]
) -> tuple[UnitOption, ...]:
    template = template_of(name)
    if template in contents:
        return contents[template]
    if template in stored and template != name:
        return stored[template].options
    if template and template != name:
        raise ValueError(
            f"unit {name} does not exist, and neither does its template {template}; give content for one of them"
        )
    raise ValueError(f"unit {name} does not exist; give its content")


def _is_restarted_by(action: Action, others: t.Iterable[Action]) -> bool:
    """Return whether a unit stops with one of these units that changes, as it is ``PartOf`` that."""
    owners = {name for one in action.options if one.name == "PartOf" for name in one.value.split()}
    return bool(owners) and any(other.name in owners and other.kind != "none" for other in others)


def steps(actions: t.Iterable[Action]) -> list[list[Action]]:
    """The actions in their order, parted where one has to wait: each step has to hold before the next begins.

    Units that go and others wait for one another, so that what takes the place of a unit can be up before that goes, or
    begin when it is gone. What is not there already parts nothing, and neither does a unit that stays as it is,
    unless another one's change restarts it.
    """
    parts: list[list[Action]] = [[]]
    goes: bool | None = None
    for action in actions:
        if action.kind == "none":
            waits = _is_restarted_by(action, parts[-1])
        else:
            waits = not action.after.isdisjoint(other.name for other in parts[-1])
        if action.state != "absent" or action.kind == "deleted":
            waits = waits or (goes is not None and goes != (action.state == "absent"))
            goes = action.state == "absent"
        if waits:
            parts.append([])
        parts[-1].append(action)
    return parts


@dataclass(frozen=True)
class Observation:
    """What the cluster says of some units at one time."""

    units: t.Mapping[str, Unit]
    states: t.Sequence[UnitState]
    machines: t.Sequence[Machine]


def judge(action: Action, seen: Observation, replica: str = "") -> Progress:
    """How far a unit is from the state that the action asks for, systemd's part of it included.

    :param replica: as in a :class:`Goal`
    """
    unit = seen.units.get(action.name)
    states = [state for state in seen.states if state.name == action.name]
    if action.state == "absent":
        goal = Goal(action.name, "inactive", replica=replica)
        return progress(goal, None, states) if unit is None else Progress(WAITING, f"{goal.subject} is still stored")
    stops = action.before is not None and action.before.desired_state == "launched"
    goal = Goal(action.name, action.state, "" if unit is None else unit.hash, stops, replica=replica)
    if unit is None or not unit.needs.is_global:
        step = progress(goal, unit, states)
    else:
        machines = _matching(unit.needs, seen.machines)
        # To be up on all of no machines is not to be launched.
        step = everywhere(goal, unit, states, None if machines == [] and action.state == "launched" else machines)
    if step.kind == ENDED and unit is not None and unit.needs.rolling and not runs_once(unit.options):
        # what is updated copy by copy has to be up, or the next one would go for nothing
        return step._replace(kind=WAITING)
    return step


def _matching(needs: Requirements, machines: t.Sequence[Machine]) -> list[str] | None:
    """Ids of the machines that a global unit runs on; None when conflicts make that the cluster's own decision."""
    if needs.conflicts:
        return None
    return [
        machine.id
        for machine in machines
        if not machine.draining and all(machine.metadata.get(key) in values for key, values in needs.metadata)
    ]


@dataclass(frozen=True)
class Failure:
    """Why a step cannot succeed.

    :ivar text: a sentence that has machine ids in it
    :ivar unit: the unit whose journal on ``machine`` says more, or ""
    :ivar timed_out: whether nothing failed, and the time ran out
    :ivar is_running: whether the unit is up, and does its work badly
    """

    text: str
    unit: str = ""
    machine: str = ""
    timed_out: bool = False
    is_running: bool = False


class StepWait:
    """Follows the units of one step until all are where they should be, or one cannot get there.

    :param seconds: how long it may take until one more unit is there, or a global one on one more machine
    :param now: the time on the caller's monotonic clock, in seconds
    :param unplaced: units that need not get a machine: while one is away, the others get their new version
    :param name_replica: returns ``Goal.replica`` for the name of a unit
    :ivar pending: the actions that are not over
    :ivar progress: how far each unit was when it was last judged, by name
    :ivar wake_at: when to call :meth:`update` again, even if nothing has changed
    """

    def __init__(
        self,
        actions: t.Iterable[Action],
        seconds: float,
        now: float,
        unplaced: t.Collection[str],
        name_replica: t.Callable[[str], str] = lambda _unit: "",
    ) -> None:
        self._name_replica = name_replica
        self.pending = list(actions)
        self.progress: dict[str, Progress] = {}
        self.wake_at = self._deadline = now + seconds
        self._seconds = seconds
        self._unplaced = unplaced
        self._furthest: dict[str, int] = {}
        self._patience = Patience({UNPLACED: _UNPLACED_SECONDS})

    def trust_order(self) -> None:
        """Count a failure sooner, because the server reports a start only when systemd has begun it."""
        self._patience = Patience({UNPLACED: _UNPLACED_SECONDS, **IN_ORDER})

    def update(self, seen: Observation, now: float) -> Failure | None:
        """Judge the pending units. Returns the failure that ends the step, if there is one."""
        pending, waits = [], []
        for action in self.pending:
            step = self.progress[action.name] = judge(action, seen, self._name_replica(action.name))
            if step.kind == UNPLACED and NO_IMAGE in step.text:  # the leader is copying it there
                step = self.progress[action.name] = step._replace(kind=WAITING)
            if (far := step.there + (step.kind == DONE)) > self._furthest.get(action.name, 0):
                self._furthest[action.name], self._deadline = far, now + self._seconds
            left = self._patience.left(action.name, step, now)
            if step.kind == DONE or (step.kind == ENDED and (action.kind == "none" or left == 0)):
                continue
            if left != 0:
                pending.append(action)
                waits += [now + left] if left else []
            elif step.kind != UNPLACED:
                return Failure(_with_machine(step), action.name, step.machine)
            elif action.name not in self._unplaced:
                hint = next(hint for words, hint in _PLACEMENT_HINTS.items() if words in step.text)
                return Failure(f"{_with_machine(step)}; {hint}")
        self.pending, self.wake_at = pending, min([self._deadline, *waits])
        return self._timeout() if pending and now >= self._deadline else None

    def _timeout(self) -> Failure:
        steps = {action.name: self.progress[action.name] for action in self.pending}
        texts = [_with_machine(step) for step in steps.values()]
        more = [f"and {len(texts) - _MOST_TOLD} more"] if texts[_MOST_TOLD:] else []
        late = next((name for name, step in steps.items() if step.reached), "")
        return Failure("; ".join([*texts[:_MOST_TOLD], *more]), late, steps[late].machine if late else "", True)


def _with_machine(step: Progress) -> str:
    what, colon, why = step.text.rstrip(".").partition(": ")
    return f"{what}{f' on machine {step.machine}' if step.machine else ''}{colon}{why}"


def program_lines(unit: str, journal: t.Sequence[str]) -> list[str]:
    """Return the lines of a journal that the unit's program wrote, or all if it wrote none.

    systemd names the unit in each of its own lines, and they say nothing new.
    """
    return [line for line in journal if unit not in line] or list(journal)
