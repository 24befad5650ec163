# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Where the data of units are, and which records a placement needs. Pure.

A record is written before the first unit that uses it is assigned, so no data are ever on a machine unknown.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import replace

from ...messages.volumes import Home, Volume, VolumeIndex, covers, overlaps
from ...store.model import INACTIVE, Unit
from .host import Host, group_of
from .scheduler_input import Change, SchedulerInput


class Homes:
    """Looks up the data of units in a snapshot."""

    def __init__(self, given: SchedulerInput) -> None:
        self._snap = given
        self.index = VolumeIndex(given.volumes.values())

    def _last_machine(self, name: str) -> str:
        return target.last_machine if (target := self._snap.targets.get(name)) else ""

    def recorded(self, unit: Unit, own: str = "") -> Home:
        """Return what the records say of a unit, as if it had run on ``own`` if that is given."""
        needs = unit.needs
        own = own or self._last_machine(unit.name)
        return self.index.locate(needs.data, own, needs.machine_id, unit.application, needs.separate_data)

    def binding(self, unit: Unit) -> Home:
        """Return the same, but no home for a unit that may leave its data and cannot run where they are."""
        home, needs = self.recorded(unit), unit.needs
        if not needs.may_leave_data or any(one.is_stopped for one in home.volumes):
            return home
        machine = self._snap.machines.get(home.machine)
        return home if machine and not needs.peers and not Host(machine).mismatch(needs) else Home()

    def of_all(self, units: Iterable[Unit]) -> dict[str, Home]:
        """Map the name of each unit that has data and is wanted to its :meth:`binding` home.

        A replica with separate data that has never run takes those that no other replica has, as after a rename.
        """
        wanted = sorted((one for one in units if one.needs.data and one.desired != INACTIVE), key=lambda one: one.name)
        homes = {unit.name: self.binding(unit) for unit in wanted}
        # a volume that has moved away from a replica's machine may be that of another replica
        owned = {(group_of(name), self._last_machine(name)) for name in homes}
        for unit in wanted:
            name, home = unit.name, homes[unit.name]
            is_followed = home.machine and home.machine != self._last_machine(name)
            if is_followed and unit.needs.separate_data and (group_of(name), home.machine) in owned:
                homes[name] = Home()
        taken = {(group_of(name), home.machine) for name, home in homes.items()}
        for unit in wanted:
            if unit.needs.separate_data and not unit.needs.may_leave_data and not self._last_machine(unit.name):
                group = group_of(unit.name)
                found = (one for name in unit.needs.data for one in self.index.named(name))
                own = (one.machine for one in found if one.application == unit.application)
                if machine := next((one for one in own if (group, one) not in taken), ""):
                    homes[unit.name] = self.recorded(unit, machine)
                    taken.add((group, machine))
        return homes

    def has_left(self, names: Iterable[str], machine: str) -> bool:
        """Whether one of these volumes has been on a machine, and is on another one now."""
        found = (self.index.named(name) for name in names)
        return any(
            all(volume.machine != machine for volume in named) and any(machine in volume.previous for volume in named)
            for named in found
        )

    def has_leftover(self, names: Iterable[str], machine: str) -> bool:
        """Whether a move is bringing one of these volumes to a machine, or has left a copy of it there."""
        found = (one for name in names for one in self.index.named(name))
        return any((one.move and machine == one.move.target) or machine in one.leftovers for one in found)


def record_changes(given: SchedulerInput, homes: Homes, placed: Mapping[str, str]) -> tuple[Change, ...]:
    """Return the records that have to be written before units go to these machines; ``placed`` has ids by unit.

    Of units that share a new volume the first one decides, and the others follow in the next plan.
    """
    units = [given.units[name] for name in placed]
    staying = [unit for unit in given.units.values() if unit.needs.data and not unit.needs.may_leave_data]
    new: list[Change] = []
    claimed: list[str] = []
    # one that runs already is not moved for a volume that it shares with a new one
    for unit in sorted(units, key=lambda one: ((placed[one.name], one.name) not in given.assigns, one.name)):
        machine = placed[unit.name]
        missing = [
            name
            for name in unit.needs.data
            if not any(one.machine == machine and covers(one.name, name) for one in homes.index.named(name))
        ]
        if not missing or any(overlaps(name, other) for name in unit.needs.data for other in claimed):
            continue
        claimed += missing
        left = {one.name: one for one in homes.recorded(unit).volumes if one.machine != machine}
        needed = {one.key for other in staying for one in homes.recorded(other).volumes} if left else set()
        volumes = tuple(_successor(left.get(name), Volume(name, machine, unit.application)) for name in missing)
        dropped = tuple(one for one in left.values() if one.name in missing and one.key not in needed)
        new.append(Change(unit.name, volumes=volumes, drop_volumes=dropped))
    return tuple(new)


def _successor(left: Volume | None, new: Volume) -> Volume:
    """The record of a unit that has left its data behind, as it was allowed to."""
    if left is None:
        return new
    previous = tuple(sorted({*left.previous, left.machine} - {new.machine}))
    return replace(new, generation=left.generation + 1, previous=previous)
