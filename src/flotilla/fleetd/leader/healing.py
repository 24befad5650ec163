# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Which units leave a machine that has a fault, or on which they keep failing. Pure.

Whether they may move, and whether another machine takes them, is the placement's to say.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping
from dataclasses import replace

from ...common.unit.faults import DISK, MEMORY, SYSTEMD, cause
from ...common.unit.file import runs_once
from ...store.model import LAUNCHED, NOT_FAILED, Failed, Machine, Target, Unit
from .exits import find_end
from .host import Host, group_of
from .scheduler_input import SchedulerInput

#: Machines on which one revision of a replica is tried.
MOST_MACHINES = 3


def widespread(machines: Mapping[str, Machine]) -> set[str]:
    """Return the kinds of faults that more than half of the machines have."""
    counts = Counter(kind for one in machines.values() for kind in one.faults)
    return {kind for kind, count in counts.items() if 2 * count > len(machines)}


def without_common_faults(machines: Mapping[str, Machine]) -> Mapping[str, Machine]:
    """Return the machines without the faults that all of them have: a unit has to be tried somewhere."""
    common = {kind for kind in widespread(machines) - {SYSTEMD} if all(kind in one.faults for one in machines.values())}
    if not common:
        return machines
    return {
        key: replace(one, faults={kind: text for kind, text in one.faults.items() if kind not in common})
        for key, one in machines.items()
    }


class Healing:
    """Judges the units of one snapshot."""

    def __init__(self, given: SchedulerInput) -> None:
        self._snap = given
        # without systemd nothing can be stopped; what most machines have is hardly theirs, and would crush the others
        self._staying = widespread(given.machines) | {SYSTEMD}
        self._failing = Counter(group_of(name) for (_machine, name), one in given.states.items() if one.keeps_failing)

    @property
    def is_needed(self) -> bool:
        """Whether any machine has a fault, or any unit keeps failing."""
        return bool(self._failing) or any(one.faults for one in self._snap.machines.values())

    def fault(self, unit: Unit, host: Host) -> str:
        """Return the words for the fault from which a unit suffers on its host, or ""."""
        kinds = [kind for kind in host.faults(unit.needs) if kind not in (*self._staying, *host.machine.recovering)]
        if not kinds or (unit.desired == LAUNCHED and runs_once(unit.options)):  # a job would begin again
            return ""
        # only this machine can tell that its fault was the cause, and it may do so a moment after it tells of the fault
        if find_end(self._snap, unit, [host.machine.id]) == "failed":
            return ""
        state = self._snap.states.get((host.machine.id, unit.name))
        if state and state.is_culprit and not (kinds := [kind for kind in kinds if kind not in (DISK, MEMORY)]):
            return ""
        # what runs without memory may be what has taken it, and would take that of the next machine
        if kinds == [MEMORY] and (unit.desired != LAUNCHED or state is None or state.active == "active"):
            return ""
        return cause(host.machine.faults[kinds[0]])

    def failed(self, unit: Unit) -> Failed:
        """Return the machines that a unit has left for failing there."""
        known = self._snap.targets.get(unit.name, Target()).failed
        return known if known.revision == unit.revision else NOT_FAILED

    def after_failure(self, unit: Unit, machine: str) -> Failed | None:
        """Return that with its machine, if it keeps failing there and is worth a try on another one."""
        state = self._snap.states.get((machine, unit.name))
        if state is None or not state.keeps_failing or state.is_culprit or state.hash != unit.hash:
            return None
        # a release is rolled back, and what fails on several machines is no fault of theirs
        if unit.application in self._snap.releasing or self._failing[group_of(unit.name)] > 1:
            return None
        machines = (*(() if state.was_stable else self.failed(unit).machines), machine)
        return Failed(machines, unit.revision) if len(machines) < MOST_MACHINES else None
