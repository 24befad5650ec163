# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""What becomes of units when machines are drained, undrained or get other metadata, for ``fleetctl`` and the modules.

:func:`affected` and :func:`judge` are pure; :class:`Relocation` makes the requests and waits. Which units a change
affects is read from fleet's records, so a repeated command gives the same verdict as the first one.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from typing import NamedTuple

from ..common.unit.api import FleetApi
from ..common.unit.events import Events
from ..common.unit.file import runs_once
from ..common.unit.progress import DONE, ENDED, UNPLACED, WAITING, Goal, Patience, Progress, everywhere, fits, progress
from ..common.unit.records import BUILT, KEPT, Machine, Unit, UnitState
from ..messages.releases import SECTION
from ..messages.volumes import VolumeStatus

STUCK = "stuck"
"""The unit has to leave a machine, and the machine reports an error instead."""
POSSIBLE = "possible"
"""The unit may come to a machine. Only the engine knows, so it is no failure if it does not."""

GRACE = {STUCK: 10.0, POSSIBLE: 5.0}
"""Seconds that these verdicts must last until they count."""
REPLAN_SECONDS = 10.0  # for which a unit may have no place after a machine has become available
BACKUP_SECONDS = 5.0  # between two looks for moves that wait for a backup


class Outcome(NamedTuple):
    """How far a change is: the names of units ``left`` on each machine that is drained, by its id, and the verdicts
    on the ``pending`` units, which have not moved or are not up, by name. ``timed_out``: the wait has ended before
    these verdicts were final. ``backups``: the applications whose volumes move only when their backup has ended.
    """

    left: dict[str, list[str]]
    pending: dict[str, Progress]
    timed_out: bool = False
    backups: tuple[str, ...] = ()

    def explain_wait(self) -> str:
        """Return a sentence about the backups that a drain waits for, or ""."""
        return f"The drain waits for the end of the backup of {', '.join(self.backups)}" if self.backups else ""

    def has_succeeded(self, allow_downtime: bool = False) -> bool:
        """Whether the change is complete; with ``allow_downtime`` also if units are known to stay down."""
        return not (self.timed_out or any(self.left.values()) or (self.pending and not allow_downtime))


def _depends_on(unit: Unit, keys: Collection[str] | None) -> bool:
    """Whether the unit chooses machines by one of these metadata keys; None stands for a change that affects all."""
    return keys is None or any(key in keys and not key.startswith(BUILT) for key, _values in unit.needs.metadata)


def affected(
    machine: Machine, keys: Collection[str] | None, units: Collection[Unit], states: Iterable[UnitState]
) -> set[str]:
    """Names of the units that a machine has or had last, as far as a change of ``keys`` matters to them."""
    here = {state.name for state in states if state.machine_id == machine.id}
    local = [
        unit
        for unit in units
        if unit.name in here
        or machine.id == unit.machine_id
        or machine.id in unit.moved
        or (machine.draining and unit.has_no_place and unit.needs.is_global and fits(unit.needs, machine))
    ]
    if keys is None:
        return here | {unit.name for unit in local}
    names = {unit.name for unit in local if _depends_on(unit, keys)}
    while followers := {unit.name for unit in local if names.intersection(unit.needs.peers)} - names:
        names |= followers
    return names


def _may_come(unit: Unit, machine: Machine) -> bool:
    """Whether the engine may give the machine a unit that it does not have."""
    is_free = unit.needs.is_global or (unit.has_no_place and not unit.machine_id)
    return unit.desired_state == "launched" and is_free and not machine.draining and fits(unit.needs, machine)


def _must_leave(unit: Unit | None, machine: Machine) -> bool:
    if unit is None or machine.draining:
        return True
    # What sticks to a machine, or has run to its end there, stays whatever its metadata are.
    return not (fits(unit.needs, machine) or unit.needs.sticky or runs_once(unit.options))


def _running(goal: Goal, unit: Unit | None, states: Sequence[UnitState], machines: Collection[str]) -> Progress:
    """Whether a unit runs if it should; a global one on those of ``machines`` that have it. A job that runs is up."""
    if unit is None or unit.desired_state != "launched":
        return Progress(DONE)
    if not unit.needs.is_global:
        step = progress(goal, unit, states)
    elif (here := [state.machine_id for state in states if state.machine_id in machines]) or unit.has_no_place:
        step = everywhere(goal, unit, states, here)
    else:
        return Progress(DONE)
    is_job = step.kind == WAITING and step.reached and runs_once(unit.options)
    return Progress(DONE) if step.kind == ENDED or is_job else step


def judge(
    unit: Unit | None, states: Sequence[UnitState], machines: Mapping[str, Machine], replica: str = ""
) -> Progress:
    """``DONE`` when a unit has left those of the changed ``machines`` that it has to leave, and runs if it should.

    :param unit: None if it was destroyed
    :param states: those of this unit on all machines
    :param replica: as in a :class:`Goal`
    """
    if unit is None and not states:
        return Progress(DONE)
    goal = Goal((unit or states[0]).name, "launched", replica=replica, only_moves=True)
    if unit is not None and unit.reason.startswith(KEPT):
        return Progress(STUCK, f"{goal.title} {unit.reason}", machine=unit.machine_id)
    step = _running(goal, unit, states, machines)
    for state in states:
        machine = machines.get(state.machine_id)
        if machine is None or not _must_leave(unit, machine):
            continue
        if step.kind != DONE and step.reached and step.machine not in machines:
            return step  # with StartFirst it leaves only when it is up on the other machine
        if state.error and state.active != "deactivating":
            return Progress(STUCK, f"{goal.title} does not leave its machine: {state.error}", machine=machine.id)
        return Progress(WAITING, f"{goal.subject} is still {goal.describe(state)}", machine=machine.id)
    return step


class Relocation:
    """Follows the units that a change of machines affects."""

    def __init__(
        self,
        api: FleetApi,
        machines: Iterable[Machine],
        keys: Collection[str] | None = None,
        name_replica: Callable[[Unit], str] = lambda _unit: "",
        list_volumes: Callable[[], Sequence[VolumeStatus]] = tuple,
    ) -> None:
        """Call it before the change is requested: a global unit leaves no record of where it was.

        :param machines: as they are after the change
        :param keys: the metadata keys that change; None for a drain or its end
        :param name_replica: returns ``Goal.replica`` for a unit
        """
        self._api, self._name_replica, self._list_volumes = api, name_replica, list_volumes
        self._machines = {machine.id: machine for machine in machines}
        self._keys = keys
        self._names: set[str] = set()
        self._units: dict[str, Unit] = {}
        if keys is not None:
            self._look()

    def _find_replica(self, name: str) -> str:
        return self._name_replica(self._units[name]) if name in self._units else ""

    def name_units(self, names: Iterable[str]) -> list[str]:
        """Return what people call the units with these names. A job and its timer are one replica."""
        return list(dict.fromkeys(self._find_replica(name) or name for name in names))

    def list_applications(self) -> list[str]:
        """Return the applications of the affected units that are to run."""
        units = (unit for name, unit in self._units.items() if name in self._names and unit.desired_state == "launched")
        options = (option for unit in units for option in unit.options)
        return sorted({option.value for option in options if (option.section, option.name) == (SECTION, "Group")})

    def _list_backups(self, outcome: Outcome) -> tuple[str, ...]:
        rows = self._list_volumes() if any(outcome.left.values()) and self.list_applications() else ()
        waiting = (row.volume for row in rows if row.awaits_backup and row.volume.machine in outcome.left)
        return tuple(sorted({volume.application or volume.name for volume in waiting}))

    def _look(self) -> Outcome:
        units = self._units = {unit.name: unit for unit in self._api.units()}
        states = self._api.states()
        by_name: dict[str, list[UnitState]] = {}
        for state in states:
            by_name.setdefault(state.name, []).append(state)
        steps, left = {}, {}
        for machine in self._machines.values():
            self._names |= affected(machine, self._keys, units.values(), states)
            here = [state.name for state in states if state.machine_id == machine.id]
            if machine.draining and self._keys is None:
                # A replica whose move has failed has no state for a moment, before it is started here again.
                reasons = (f"leaves machine {machine.id}", f"waits until machine {machine.id}", KEPT + machine.id)
                left[machine.id] = sorted({*here, *(name for name in units if units[name].reason.startswith(reasons))})
            for name in units.keys() - here:
                if _depends_on(units[name], self._keys) and _may_come(units[name], machine):
                    steps[name] = Progress(POSSIBLE, f"unit {name} may come")
        for name in self._names:
            step = judge(units.get(name), by_name.get(name, ()), self._machines, self._find_replica(name))
            if step.kind != DONE:
                steps[name] = step
        return Outcome(left, dict(sorted(steps.items())))

    def wait(
        self, listen: Callable[[], Events], seconds: float, tell: Callable[[Outcome], object] = lambda _outcome: None
    ) -> Outcome:
        """Waits until all units have moved and are up, until the rest will not by themselves, or for ``seconds``.

        Those begin anew after a backup that a move has waited for, which may take hours.

        :param listen: opens the API's event stream; called once, if there is something to wait for
        :param tell: called after each look
        """
        end = time.monotonic() + seconds
        drains = all(machine.draining for machine in self._machines.values())
        grace = GRACE if drains else {**GRACE, UNPLACED: REPLAN_SECONDS}
        patience, events = Patience(grace), None
        before: set[str] = set()
        failed: dict[str, Progress] = {}
        backups: tuple[str, ...] = ()
        next_look = time.monotonic() + min(BACKUP_SECONDS, seconds)
        while True:
            outcome, now = self._look(), time.monotonic()
            if now >= next_look or not any(outcome.left.values()):
                backups, next_look = self._list_backups(outcome), now + BACKUP_SECONDS
            end = now + seconds if backups else end
            tell(outcome._replace(backups=backups))
            steps = outcome.pending
            if before - steps.keys():  # what has just come up may be what the others failed for want of
                patience, failed = Patience(grace), {}
            before = set(steps)
            left = {name: patience.left(name, step, now) for name, step in steps.items()}
            # A unit that systemd starts once more has not come any further.
            failed = {name: step for name, step in failed.items() if steps[name].reached}
            failed.update((name, steps[name]) for name in steps if left[name] == 0)
            if any(self._units[name].reason.startswith(KEPT) for name in failed.keys() & self._units.keys()):
                # The units that it needs stay with it, so there is no point in waiting for them.
                pending = {name: step for name, step in steps.items() if step.kind not in (POSSIBLE, WAITING)}
                return outcome._replace(pending=pending)
            is_leaving = not steps and any(outcome.left.values())
            if not is_leaving and all(self._is_hopeless(name, failed) for name in steps):
                pending = {name: step for name, step in {**steps, **failed}.items() if step.kind != POSSIBLE}
                return outcome._replace(pending=pending)
            if now >= end:
                return outcome._replace(pending={**steps, **failed}, timed_out=True)
            events = events or listen()
            events.pause({"target", "state", "machine"}, min([min(end, next_look) - now, *filter(None, left.values())]))

    def _is_hopeless(self, name: str, failed: Mapping[str, Progress]) -> bool:
        """Whether a unit has failed, or cannot leave its machine before a peer that has failed is up elsewhere."""
        if name in failed or name not in self._units:
            return name in failed
        needs = self._units[name].needs
        return needs.start_first and any(peer in failed and failed[peer].reached for peer in needs.peers)
