# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Whether units are up with the content that is wanted, which rolling updates and StartFirst wait for."""

from __future__ import annotations

from ...store.model import LAUNCHED, Unit, UnitState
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
    for (machine_id, name), old in sorted(given.assigns.items()):
        unit = given.units.get(name)
        if (
            unit is not None
            and group_of(name) == group
            and machine_id in given.machines
            and old.options == unit.options
        ):
            state = given.states.get((machine_id, name))
            if not is_up(unit, state):
                copies.append((name, machine_id, state))
    return copies
