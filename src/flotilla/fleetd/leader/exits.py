# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Which replicas have ended for good, and stay so on whatever machine they come to. Pure.

A replica ends with 0, or with a failure and ``restart: "no"`` or no retry left. systemd knows that only until the unit
leaves its machine. So the leader records it, and assigns the unit as done. That lasts until the unit is changed, seen
running, or stopped by a person.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import replace
from typing import Literal

from ...common.unit.records import FAILED_EARLIER
from ...store.model import LAUNCHED, Target, Unit, UnitState
from .scheduler_input import SchedulerInput

#: How a replica has ended, in the words of systemd's substates; "" if it has not.
End = Literal["", "exited", "failed"]


def _read_end(unit: Unit, target: Target) -> End:
    return "exited" if target.exited == unit.hash else "failed" if target.failed_with == unit.hash else ""


def record_end(target: Target, unit: Unit, end: End) -> Target:
    """Return a replica's target with its end."""
    return replace(target, failed_with=unit.hash) if end == "failed" else replace(target, exited=unit.hash)


def _name_version(unit: Unit) -> str:
    """Return what an end holds for: a migration runs once for each revision."""
    return str(unit.revision) if unit.is_job else unit.hash


def read_end_on(machine: str, unit: Unit, target: Target) -> End:
    """Return how a global unit had ended on a machine when it left that."""
    version = _name_version(unit)
    if target.exited_on.get(machine) == version:
        return "exited"
    return "failed" if target.given_up_on.get(machine) == version else ""


def record_ends_on(target: Target, unit: Unit, ends: Mapping[str, End]) -> Target:
    """Return a global unit's target with its ends, which are by machine."""
    exited_on = {machine: _name_version(unit) for machine, end in ends.items() if end == "exited"}
    given_up_on = {machine: _name_version(unit) for machine, end in ends.items() if end == "failed"}
    return replace(target, exited_on=exited_on, given_up_on=given_up_on)


def is_replica(unit: Unit) -> bool:
    """Whether a unit is a container of an application that is meant to run all the time."""
    return bool(unit.claims.container) and not unit.is_job


def _judge(unit: Unit, states: Iterable[UnitState], recorded: End) -> End:
    own = [one for one in states if (one.hash, one.job) == (unit.hash, LAUNCHED)]
    if any(one.active == "activating" or one.sub == "running" or one.excused for one in own):
        return ""
    if any(one.sub == "exited" for one in own):
        return "exited"
    # a unit with retries passes through "failed" before each, and its machine says when none is left
    is_final = (one.active == "failed" if unit.is_never_restarted else one.sub == FAILED_EARLIER for one in own)
    return "failed" if any(is_final) else recorded


def has_exited(unit: Unit, states: Iterable[UnitState], target: Target) -> bool:
    """Return whether a unit is a launched replica that has exited with 0.

    :param states: what machines say of it
    """
    return is_replica(unit) and unit.desired == LAUNCHED and _judge(unit, states, _read_end(unit, target)) == "exited"


def find_end(given: SchedulerInput, unit: Unit, machines: Iterable[str]) -> End:
    """Return how a unit has ended if it is a replica that must not be started, or else "".

    :param machines: those that tell of it; for a global unit, the one machine that is asked about
    """
    if not is_replica(unit) or not (unit.desired == LAUNCHED or unit.name in given.paused):
        return ""
    target = given.targets.get(unit.name) or Target()
    states, recorded = [], _read_end(unit, target)
    for key in ((machine, unit.name) for machine in machines):
        state, copy = given.states.get(key), given.assigns.get(key)
        # one that was told to stop fails if it has to be killed
        if state and (state.active != "failed" or (copy and copy.desired == LAUNCHED)):
            states.append(state)
        if unit.is_global and copy and copy.hash == unit.hash:
            recorded = "failed" if copy.failed else "exited" if copy.done else ""
        elif unit.is_global:
            recorded = read_end_on(key[0], unit, target)
    return _judge(unit, states, recorded)
