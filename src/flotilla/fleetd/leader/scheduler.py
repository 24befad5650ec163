# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Which unit runs on which machine: one pure function, :func:`plan`.

It sees the wanted units, the present machines, and what is assigned and running now, and gives the changes to make. It
does no I/O and reads no clock; the same input gives the same plan. Placement is upstream's: the machine with the fewest
units, ties to the lowest machine id, and nothing moves while it may stay. Reservations, spreading, limits, sticking and
rolling updates count for units that ask for them.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import replace
from functools import lru_cache

from ...common.unit.claim import collision
from ...common.unit.file import Requirements
from ...common.unit.glob import glob_match
from ...store.model import INACTIVE, Assignment, Target, Unit
from .exits import End, find_end, is_replica, read_end_on, record_end, record_ends_on
from .host import group_of, images_of
from .placement import Placement
from .readiness import coming_up, find_awaited_service, is_up
from .scheduler_input import Change, SchedulerInput
from .volumes import record_changes


@lru_cache(4096)
def _plain_target(machine_id: str, has_data: bool) -> Target:
    return Target(machine_id, data=machine_id if has_data else "")


def _has_data(unit: Unit) -> bool:
    return bool(unit.needs.sticky or unit.needs.returns or unit.needs.data)


class Planner(Placement):
    """The second half of the scheduler: what has to be written for a placement."""

    def __init__(self, given: SchedulerInput) -> None:
        super().__init__(given)
        self.outgoing: dict[str, list[str]] | None = None
        """Units that machines run and shall not, once everything has its place."""
        self.updates: dict[str, int] = {}
        """Updates that a group may still begin; -1 after one that did not come up."""

    def run(self) -> tuple[Change, ...]:
        self.place_all()
        return self.list_changes(self._names())

    def list_changes(self, names: Iterable[str]) -> tuple[Change, ...]:
        """Return what has to be written of these units once all are placed, or else the records that data lack."""
        machines = {name: self.fixed.get(name) or self.placed.get(name, "") for name in self.homes}
        placed = {name: one for name, one in machines.items() if one in self.hosts and name not in self.incomplete}
        if records := record_changes(self.given, self.data, placed):
            return records
        special = {*self.given.moves, *self.reasons, *self.done, *self.leaving, *self.incomplete}
        changes = (self._change(name) for name in names if name in special or not self._is_at_rest(name))
        return tuple(change for change in changes if change is not None)

    def _is_at_rest(self, name: str) -> bool:
        """Whether a unit of which the placement has nothing special to say plainly has all its records as they must be.

        That holds for most, and spares the work of :meth:`_change`, which would return None. False decides nothing.
        """
        given = self.given
        if (unit := given.units.get(name)) is None:
            return False
        if unit.desired == INACTIVE:
            return name not in given.targets and name not in self.held
        machine_id = self.fixed.get(name) or self.placed.get(name, "")
        host, copy = self.hosts.get(machine_id), given.assigns.get((machine_id, name))
        if host is None or copy is None or host.machine.draining or unit.is_global or len(self.held[name]) > 1:
            return False
        state = given.states.get((machine_id, name))
        runs_only_there = state is not None and state.sub == "running" and len(self.running[name]) == 1
        return (
            (runs_only_there or not is_replica(unit))  # else it may have ended
            and not (copy.done or copy.failed)
            and (copy.revision, copy.desired, copy.options) == (unit.revision, unit.desired, unit.options)
            and given.targets.get(name) == _plain_target(machine_id, _has_data(unit))
        )

    def _names(self) -> list[str]:
        names = set(self.given.units) | set(self.given.targets) | set(self.held) | set(self.given.moves)
        return sorted(names - self.given.frozen)

    def _change(self, name: str) -> Change | None:
        unit = self.given.units.get(name)
        wanted = self._wanted_on(name)
        held = self.held.get(name, set())
        assign: tuple[tuple[str, Assignment], ...] = ()
        if unit is not None and unit.desired != INACTIVE:
            assign = self._assignments(unit, wanted)
        if unit is not None and unit.name in self.wanted_globals:
            held = {
                machine_id for machine_id in held if machine_id in self.hosts or not self._is_done_on(machine_id, unit)
            }
        unassign = tuple(sorted(held - wanted - self._runs_until_started(name)))
        target, drop = self._target(name, unit)
        drop_move = name in self.given.moves and self._move_is_over(name)
        if not (assign or unassign or drop or drop_move or target is not None):
            return None
        return Change(name, target, drop, assign, unassign, drop_move)

    def _runs_until_started(self, name: str) -> set[str]:
        """Machines that the unit leaves when it, and what it runs beside, is up on another one."""
        unit, machine_id = self.given.units.get(name), self.placed.get(name, "")
        if unit is None or not machine_id or not unit.needs.start_first:
            return set()
        peers = [self.given.units[peer] for peer in unit.needs.peers if peer in self.given.units]
        awaited = (one for one in (unit, *peers) if self._find_end(one) != "failed")  # that one will not be started
        if all(is_up(one, self.given.states.get((machine_id, one.name))) for one in awaited):
            return set()
        others = [self.hosts[other] for other in self.held.get(name, ()) if other in self.hosts and other != machine_id]
        return {
            host.machine.id
            for host in others
            if host.machine.id not in self.failed_on(unit).machines
            if not host.conflict(name, unit.needs) and not self._replacer(name, unit.needs, host)
        }

    def _move_is_over(self, name: str) -> bool:
        """The unit has a place, asked for or not, or is none that could move, or the machine is gone."""
        unit = self.given.units.get(name)
        movable = unit is not None and unit.desired != INACTIVE and not unit.is_global and name not in self.fixed
        return not movable or name in self.placed or self.given.moves[name] not in self.hosts

    def _wanted_on(self, name: str) -> set[str]:
        if name in self.wanted_globals:
            return set(self.wanted_globals[name])
        machine_id = self.fixed.get(name) or self.placed.get(name)
        if machine_id is None:
            return set()
        host, old = self.hosts.get(machine_id), self.given.assigns.get((machine_id, name))
        # A unit whose volumes are apart runs on as it was, unless it would do so without one that has gone elsewhere.
        is_apart = name in self.homes and self.homes[name].error
        if old and is_apart and self.data.has_left(old.needs.data, machine_id):
            return set()
        # Nothing stays on a machine that is being drained, not even what will return to it, unless its data keep it.
        return set() if host is not None and host.machine.draining and name not in host.kept else {machine_id}

    def _assignments(self, unit: Unit, wanted: set[str]) -> tuple[tuple[str, Assignment], ...]:
        """Assignments to write: new ones and changed states at once, changed content as fast as the unit allows."""
        copies = []
        for machine_id in sorted(wanted):
            old = self.given.assigns.get((machine_id, unit.name))
            done = self._is_done_on(machine_id, unit) if unit.is_global else unit.name in self.done
            copy = Assignment(unit.name, unit.options, unit.desired, done, unit.revision)
            if end := (find_end(self.given, unit, [machine_id]) if unit.is_global else self._find_end(unit)):
                copy = replace(copy, done=True, failed=end == "failed")
            if old == copy or (unit.name in self.given.waiting and machine_id not in self.hosts):
                # What a lost machine was told last says whether it stops the unit by itself.
                continue
            no_image = host.no_image(unit.needs) if (host := self.hosts.get(machine_id)) else images_of(unit.needs)
            if old is None and (no_image or self._is_incomplete(unit) or self._is_in_the_way(unit, machine_id)):
                continue
            service = find_awaited_service(self.given, unit) if old is None and host and not copy.done else ""
            # one that still runs would hold up the drain, for whose end that service may be waiting
            if service and not self._runs_until_started(unit.name):
                self.reasons[unit.name] = f"waits until {service} is up"
                continue
            if old is not None and old.options != copy.options and (no_image or not self._may_change(unit)):
                if old.desired != unit.desired:
                    copies.append((machine_id, replace(old, desired=unit.desired)))
                continue
            copies.append((machine_id, copy))
        return tuple(copies)

    def _find_end(self, unit: Unit) -> End:
        """Return how a replica that is not global has ended, on any machine."""
        return "" if unit.is_global else find_end(self.given, unit, self.running.get(unit.name, ()))

    def _is_done_on(self, machine_id: str, unit: Unit) -> bool:
        """Whether a global unit has run to completion there: its state ends with the machine, its assignment stays."""
        if is_replica(unit):
            return bool(find_end(self.given, unit, [machine_id]))
        key = (machine_id, unit.name)
        state, old = self.given.states.get(key), self.given.assigns.get(key)
        if read_end_on(machine_id, unit, self.given.targets.get(unit.name, Target())):
            return True
        return unit.revision in {state.done if state else 0, old.revision if old and old.done else 0} - {0}

    def _list_ends_left(self, unit: Unit, known: Target) -> dict[str, End]:
        """Return how a global unit of an application has ended on the machines where no assignment will tell that."""
        if not unit.application:
            return {}
        held = self.held.get(unit.name, set())
        leaving = (held & self.hosts.keys()) - self._wanted_on(unit.name)
        machines = leaving | ({*known.exited_on, *known.given_up_on} - held)
        done = (one for one in sorted(machines) if self._is_done_on(one, unit))
        return {one: find_end(self.given, unit, [one]) or "exited" for one in done}

    def _is_in_the_way(self, unit: Unit, machine_id: str) -> bool:
        """Whether the machine has yet to stop a unit beside which this one must not run, or a peer that it follows."""
        coming, leaving = [unit], []
        for one in coming:
            leaving += self._outgoing_rivals(one, machine_id)
            peers = (
                self.given.units.get(peer) for peer in one.needs.peers if (machine_id, peer) not in self.given.assigns
            )
            coming += [peer for peer in peers if peer is not None and peer not in coming]
        if leaving:
            self.reasons[unit.name] = f"waits until machine {machine_id} has stopped {min(leaving)}"
        return bool(leaving)

    def _outgoing_rivals(self, unit: Unit, machine_id: str) -> list[str]:
        """The units that the machine has yet to stop, and that the unit conflicts with or replaces."""
        if self.outgoing is None:
            self.outgoing = {}
            for where, name in self.given.states:
                if where in self.hosts and name not in self.hosts[where].holds:
                    self.outgoing.setdefault(where, []).append(name)
        globs = unit.needs.conflicts + unit.needs.replaces
        leaving = []
        for other in self.outgoing.get(machine_id, ()):
            theirs = self.given.units[other].needs if other in self.given.units else Requirements()
            if (
                any(glob_match(glob, other) for glob in globs)
                or any(glob_match(glob, unit.name) for glob in theirs.conflicts)
                or (other != unit.name and collision(unit.needs.claims, theirs.claims))
            ):
                leaving.append(other)
        return leaving

    def _is_incomplete(self, unit: Unit) -> bool:
        if unit.name in self.incomplete:
            self.reasons[unit.name] = self.incomplete[unit.name]
        return unit.name in self.incomplete

    def _may_change(self, unit: Unit) -> bool:
        """Whether a copy of the unit may get new content now."""
        if self._is_incomplete(unit):
            return False
        if unit.needs.rolling:
            if self._may_update(unit) <= 0:
                return False
            self.updates[group_of(unit.name)] -= 1
        return True

    def _may_update(self, unit: Unit) -> int:
        """How many more copies of the unit's group may be updated now."""
        group = group_of(unit.name)
        if group not in self.updates:
            coming = coming_up(self.given, group)
            has_failed = any(state is not None and state.active == "failed" for _name, _machine, state in coming)
            self.updates[group] = -1 if has_failed else unit.needs.rolling - len(coming)
        if self.updates[group] <= 0 and unit.name not in self.reasons:
            coming = coming_up(self.given, group)
            first = f"{coming[0][0]} on machine {coming[0][1]} to become active" if coming else "others of its group"
            self.reasons[unit.name] = f"update waits for {first}"
        return self.updates[group]

    def _leaves(self, name: str) -> str:
        """The machine that has yet to stop a unit that must not run twice, or was lost before it said so; or ""."""
        known = self.given.targets.get(name) or Target()
        machine_id = known.leaves
        copy = self.given.assigns.get((known.machine, name))
        if copy is not None and copy.needs.on_partition == "stop":
            machine_id = known.machine
        if machine_id in self.hosts:
            return machine_id if (machine_id, name) in self.given.states else ""
        return machine_id if name in self.given.waiting else ""

    def _target(self, name: str, unit: Unit | None) -> tuple[Target | None, bool]:
        """The target record to write, and whether to remove it."""
        known = self.given.targets.get(name)
        data = known.data if known and (name in self.homes or name not in self.leaving) else ""
        if unit is None or unit.desired == INACTIVE:
            new = Target(leaves=self._leaves(name), data=data)
            is_needed = new != Target()
            return (new if is_needed and new != known else None), known is not None and not is_needed
        reason, done = self.reasons.get(name, ""), self.done.get(name, 0)
        if name in self.fixed:
            new = Target(self.fixed[name], reason, done)
        elif name in self.placed:
            new = Target(self.placed[name], reason, done)
        elif unit.is_global:
            ends = self._list_ends_left(unit, known or Target())
            if not (reason or ends):
                return None, known is not None
            new = record_ends_on(Target("", reason, done, self._leaves(name)), unit, ends)
        else:
            new = Target("", reason, done, self._leaves(name))
        new = replace(new, failed=failed) if (failed := self.failed_on(unit)).machines else new
        new = record_end(new, unit, end) if (end := self._find_end(unit)) else new
        if name in self.incomplete:  # its machine keeps the content that it has
            new = replace(new, data=data)
        elif _has_data(unit):
            new = replace(new, data=new.machine or data)
        return (None if known == new else replace(new, moved=self._moved(name, known or Target()))), False

    def _moved(self, name: str, known: Target) -> str:
        """Why it is not where it was, which is kept when it has a new place."""
        if name in self.leaving:
            return self.leaving[name][1]
        if known.machine and name in self.placed and known.machine != self.placed[name]:
            return f"machine {known.machine} was lost"
        return known.moved


def plan(given: SchedulerInput) -> tuple[Change, ...]:
    """The changes that bring assignments in line with what is wanted.

    Postconditions, tested as properties: a single unit is on one machine at most; a unit stays where it is while that
    machine is present and fits; a unit that is not placed has a reason; a unit is not placed while another present
    machine runs it, unless it asks for that (``StartFirst``); applying a plan and planning again changes no assignment
    until a machine acts. While data lack records, the plan has nothing but those.
    """
    return Planner(given).run()
