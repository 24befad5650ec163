# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Whether units are up with the content that is wanted, which rolling updates, StartFirst and dependants wait for."""

from __future__ import annotations

from ...store.model import LAUNCHED, Unit, UnitState
from .exits import find_end, is_replica
from .host import group_of
from .scheduler_input import SchedulerInput


def is_up(unit: Unit, state: UnitState | None) -> bool:
    """Whether a machine's state of the unit has its present content, and is active or done if it is to run."""
    if state is None or state.hash != unit.hash or state.updating:
        return False
    return unit.desired != LAUNCHED or state.active == "active" or bool(state.done)


def coming_up(given: SchedulerInput, group: str) -> list[tuple[str, str, UnitState | None]]:
    """Copies of the group that have the wanted content and are not up yet: (unit, machine, state or None)."""
    copies = []
    for machine_id, name in sorted(key for key in given.assigns if group_of(key[1]) == group):
        unit, old = given.units.get(name), given.assigns[machine_id, name]
        if unit is not None and machine_id in given.machines and old.options == unit.options:
            state = given.states.get((machine_id, name))
            if not is_up(unit, state):
                copies.append((name, machine_id, state))
    return copies


def find_awaited_service(given: SchedulerInput, unit: Unit) -> str:
    """Return a service that has to be up before a replica starts on another machine, or "".

    Only one with limited runs waits: the others are restarted until their dependencies are up, which is sooner. A
    release has its own order, and nothing waits for a service that is stopped or has ended.
    """
    is_limited = unit.desired == LAUNCHED and (unit.is_never_restarted or unit.retries) and is_replica(unit)
    if not (is_limited and given.orders_starts) or unit.application in given.releasing:
        return ""
    own = [one for one in given.units.values() if one.application == unit.application and one.desired == LAUNCHED]
    for service in unit.mark("Needs").split():
        replicas = [one for one in own if one.mark("Service") == service and is_replica(one)]
        states = [given.states.get((machine, one.name)) for one in replicas for machine in given.machines]
        is_coming = any(not find_end(given, one, given.machines) for one in replicas)
        if is_coming and not any(state and state.active == "active" for state in states):
            return service
    return ""
