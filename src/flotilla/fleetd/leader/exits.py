# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Which replicas have ended for good, and stay so on whatever machine they come to. Pure.

A replica ends with 0, or with a failure and ``restart: "no"``. systemd knows that only until the unit leaves its
machine. So the leader records it, and assigns the unit as done. That lasts until the unit is changed, seen running, or
stopped by a person.

Records tell a failure in the fields that they have for an exit, and only this module knows how. A fleetd that cannot
tell the two apart still starts neither.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import replace
from typing import Literal

from ...store.model import LAUNCHED, Assignment, Target, Unit, UnitState
from .scheduler_input import SchedulerInput

#: How a replica has ended, in the words of systemd's substates; "" if it has not.
End = Literal["", "exited", "failed"]


def read_end(copy: Assignment) -> End:
    """Return the end that the assignment of a replica tells of."""
    if not copy.done:
        return ""
    return "exited" if copy.revision else "failed"


def with_end(copy: Assignment, end: End) -> Assignment:
    """Return a replica's assignment with its end. After a failure it names no revision: none has run to completion."""
    return replace(copy, done=bool(end), revision=0 if end == "failed" else copy.revision)


def format_end(unit: Unit, end: End) -> str:
    """Return a replica's end for ``Target.exited``."""
    return {"": "", "exited": unit.hash, "failed": f"failed {unit.hash}"}[end]


def _parse_end(unit: Unit, recorded: str) -> End:
    ends: tuple[End, ...] = ("exited", "failed")
    return next((one for one in ends if format_end(unit, one) == recorded), "")


def is_replica(unit: Unit) -> bool:
    """Whether a unit is a container of an application that is meant to run all the time."""
    return bool(unit.claims.container) and not unit.is_job


def _judge(unit: Unit, states: Iterable[UnitState], recorded: End) -> End:
    own = [one for one in states if (one.hash, one.job) == (unit.hash, LAUNCHED)]
    if any(one.active == "activating" or one.sub == "running" for one in own):
        return ""
    if any(one.sub == "exited" for one in own):
        return "exited"
    is_final = ("Service", "Restart", "no") in unit.options
    return "failed" if is_final and any(one.active == "failed" for one in own) else recorded


def has_exited(unit: Unit, states: Iterable[UnitState], recorded: str) -> bool:
    """Return whether a unit is a launched replica that has exited with 0.

    :param states: what machines say of it
    :param recorded: its ``Target.exited``
    """
    return (
        is_replica(unit) and unit.desired == LAUNCHED and _judge(unit, states, _parse_end(unit, recorded)) == "exited"
    )


def find_end(given: SchedulerInput, unit: Unit, machines: Iterable[str]) -> End:
    """Return how a unit has ended if it is a replica that must not be started, or else "".

    :param machines: those that tell of it; for a global unit, the one machine that is asked about
    """
    if not is_replica(unit) or not (unit.desired == LAUNCHED or unit.name in given.paused):
        return ""
    states, recorded = [], _parse_end(unit, given.targets.get(unit.name, Target()).exited)
    for key in ((machine, unit.name) for machine in machines):
        state, copy = given.states.get(key), given.assigns.get(key)
        # one that was told to stop fails if it has to be killed
        if state and (state.active != "failed" or (copy and copy.desired == LAUNCHED)):
            states.append(state)
        if unit.is_global and copy and copy.hash == unit.hash:
            recorded = read_end(copy)
    return _judge(unit, states, recorded)
