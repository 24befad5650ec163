# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Lets the scheduler and the failover act on a copy of the records, with machines that obey at once. Pure.

No rule is here, only the order in which the leader's parts act.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace

from ...common.unit.name import is_quadlet
from ...messages.releases import ReleaseUnit
from ...messages.volumes import MoveKind, MovePlan, Volume
from ...store.model import JOB_STATES, Unit
from ..data.standby import may_fail_over
from ..data.users import RefusedError, Users
from ..data.volume_store import aborted, moved, moving
from ..leader.host import Host, images_of
from ..leader.loop import must_stop
from ..leader.placement import Placement
from ..leader.records import KEEPING_DRAIN, MOVING_DRAIN, ClusterRecords
from ..leader.scheduler import Planner
from ..leader.scheduler_input import Change, SchedulerInput

#: The most plans in a row. Units that replace each other in turn may never come to rest.
_ROUNDS = 20


class RecordsCopy(ClusterRecords):
    """Records that can be changed without any effect on those that they were copied from.

    :ivar bystanders: as in the scheduler's input. Their units have no records here
    """

    def __init__(self, records: ClusterRecords) -> None:
        super().__init__(records.keys)
        self.bystanders: dict[str, Host] = {}
        for name, values in vars(records).items():
            if isinstance(values, dict | set) and not name.startswith("_"):
                getattr(self, name).update(values)
        # merged once, and not for each plan
        self.presence.update(records.machines())
        self.metadata.clear()

    def to_scheduler_input(
        self, waiting: Mapping[str, str] | None = None, takeover_limit: int = 0, frozen: Iterable[str] = ()
    ) -> SchedulerInput:
        given = super().to_scheduler_input(waiting, takeover_limit, frozen)
        return replace(given, bystanders=self.bystanders, orders_starts=False)

    def set_bystanders_aside(self) -> None:
        """Keep only the place of each unit that the death of another machine cannot move. Most units are such."""
        placement = Placement(self.to_scheduler_input())
        units = placement.given.units
        if any(one.needs.replaces for one in units.values()):
            return
        placement.place_all()
        bound = {*placement.grouped, *placement.incomplete, *placement.given.clones}.union(
            *(unit.needs.peers for unit in units.values()),
            *(unit.dependencies for unit in units.values() if is_quadlet(unit.name)),
        )
        failing = {name for (_machine, name), state in self.states.items() if state.keeps_failing}
        for name, machine in placement.placed.items():
            unit = units[name]
            is_bound = name in bound or unit.needs.peers or unit.needs.data or unit.data_if_written
            is_at_rest = placement.held.get(name) == {machine} and name in self.targets and name not in self.moves
            may_leave = name in placement.leaving or name in failing or self.presence[machine].faults
            if is_at_rest and name.endswith(".service") and not (is_bound or may_leave):
                self.bystanders.setdefault(machine, Host(self.presence[machine])).add(name, unit.needs)
                del self.units[name], self.targets[name], self.assigns[machine, name]
                self.states.pop((machine, name), None)

    def bring_back(self, machine: str, whole: ClusterRecords) -> None:
        """Take the records of a machine's bystanders from those that have all."""
        for name in self.bystanders.pop(machine).holds if machine in self.bystanders else ():
            self.units[name], self.targets[name] = whole.units[name], whole.targets[name]
            self.assigns[machine, name] = whole.assigns[machine, name]


class Simulation:
    """A cluster to which something happens.

    :ivar records: its own copy
    :ivar affected: the names of the units that may have got another place, or none
    :ivar failed_over: the applications that have started from their standby copies
    """

    def __init__(self, records: ClusterRecords) -> None:
        self.records = RecordsCopy(records)
        self.affected: set[str] = set()
        self.failed_over: set[str] = set()
        self._global_places: Mapping[str, Sequence[str]] = {}

    def has_place(self, name: str) -> bool:
        """Return whether a present machine has an affected unit in the end."""
        if name in self._global_places:
            return bool(self._global_places[name])
        return any((machine, name) in self.records.assigns for machine in self.records.presence)

    def kill(self, machine: str) -> None:
        """Have a machine die, and the cluster do all that it does by itself."""
        records = self.records
        self.affected.update(name for holder, name in records.assigns if holder == machine)
        del records.presence[machine], records.creates[records.keys.presence(machine)]
        for key in [key for key in records.states if key[0] == machine]:
            del records.states[key]
        cut = [one for one in records.volumes.values() if one.move and machine in (one.machine, one.move.target)]
        self._put_volumes(aborted(cut, ""))
        plans = self._plan_failovers(machine)
        # What needs no fence is placed first, and may take the room that a failover has counted on.
        targets = ((name, records.targets[name]) for name in self.affected & records.targets.keys())
        fenced = {name: "waits for the fence" for name, target in targets if must_stop(records, name, target, machine)}
        self._settle(fenced)
        self._move(plans, MoveKind.FAILOVER)
        if fenced or plans:
            self._settle()

    def _plan_failovers(self, machine: str) -> list[MovePlan]:
        records, plans = self.records, []
        units = (records.units[name] for name in self.affected & records.units.keys())
        for application in sorted({unit.application for unit in units if unit.needs.standby}):
            users = Users(records)  # as the leader, which plans each without regard to the others
            own = users.protected.get(application)
            if own and own.machine == machine and may_fail_over(own, users, records):
                with suppress(RefusedError):  # its units wait, and are reported so
                    plans.append(users.plan_move(own.volumes[0], "", MoveKind.FAILOVER))
                    self.failed_over.add(application)
        return plans

    def drain(self, machines: Collection[str], moves_volumes: bool) -> None:
        """Drain machines. Every copy of data succeeds."""
        records = self.records
        self.affected.update(name for holder, name in records.assigns if holder in machines)
        records.draining.update(dict.fromkeys(machines, MOVING_DRAIN if moves_volumes else KEEPING_DRAIN))
        users, plans = Users(records), []
        for machine in machines:
            own, refused = users.plan_drain(machine) if moves_volumes else (users.plan_switchovers(machine), [])
            self._put_volumes(refused)
            plans += own
        self._settle()
        self._move(plans, MoveKind.DRAIN)
        self._settle()

    def release(self, units: Iterable[ReleaseUnit], volumes: Iterable[Volume]) -> None:
        """Store the units and the new volumes of a release. Its images reach all machines."""
        records, changed = self.records, set[str]()
        for wanted in units:
            stored = records.units.get(wanted.name)
            if stored and (stored.desired, stored.options) == (wanted.state, wanted.options):
                continue
            changed.add(wanted.name)
            records.units.pop(wanted.name, None)
            if desired := next((state for state in JOB_STATES if state == wanted.state), None):
                records.units[wanted.name] = Unit(wanted.name, wanted.options, desired, claims=wanted.claims)
        needs = (records.units[name].needs for name in changed & records.units.keys())
        labels = {label: "yes" for own in needs for label in images_of(own)}
        for machine in [*records.presence.values()]:
            records.presence[machine.id] = replace(machine, metadata={**machine.metadata, **labels})
        # no update waits for its turn; the targets keep the places
        for key in [key for key in (*records.assigns, *records.states) if key[1] in changed]:
            records.assigns.pop(key, None)
            records.states.pop(key, None)
        self._put_volumes([volume for volume in volumes if volume.key not in records.volumes])
        self.affected.update(records.units, changed)
        self._settle()

    def _put_volumes(self, new: Iterable[Volume], gone: Iterable[Volume] = ()) -> None:
        for volume in gone:
            self.records.volumes.pop(volume.key, None)
        self.records.volumes.update((volume.key, volume) for volume in new)

    def _move(self, plans: Iterable[MovePlan], kind: MoveKind) -> None:
        for plan in plans:
            self._put_volumes(moved(moving(plan, kind)), plan.volumes)

    def _settle(self, waiting: Mapping[str, str] | None = None) -> None:
        """Carry out plans until no unit waits for a stop or a record."""
        for _round in range(_ROUNDS):
            planner = Planner(self.records.to_scheduler_input(waiting))
            planner.place_all()
            # one that had no place may get the room that another leaves
            newcomers = (name for name in planner.placed if name not in planner.held)
            self.affected.update(planner.leaving, newcomers)
            self._global_places = planner.wanted_globals
            changes = planner.list_changes(sorted(self.affected - planner.given.frozen))
            for change in changes:
                self._apply(change)
            if not planner.leaving and not any(change.volumes for change in changes):
                return

    def _apply(self, change: Change) -> None:
        records, name = self.records, change.name
        self._put_volumes(change.volumes, change.drop_volumes)
        if change.drop_target:
            records.targets.pop(name, None)
        elif change.target is not None:
            records.targets[name] = change.target
        if change.drop_move:
            del records.moves[name]
        records.assigns.update(((machine, name), copy) for machine, copy in change.assign)
        for machine in change.unassign:
            del records.assigns[machine, name]
            records.states.pop((machine, name), None)
