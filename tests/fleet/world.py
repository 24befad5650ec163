# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A cluster in memory on which plans of the scheduler are tried."""

from dataclasses import dataclass, field, replace

from flotilla.common.unit.option import UnitOption
from flotilla.fleetd.leader.scheduler import plan
from flotilla.fleetd.leader.scheduler_input import Change, SchedulerInput
from flotilla.messages.volumes import Volume
from flotilla.store.model import Assignment, JobState, Machine, Target, Unit, UnitState

A, B, C = "a" * 32, "b" * 32, "c" * 32


def unit(name: str, desired: JobState = "launched", **fleet: str | list[str]) -> Unit:
    options = [UnitOption("Service", "ExecStart", "/bin/true")]
    for key, values in fleet.items():
        for value in [values] if isinstance(values, str) else values:
            options.append(UnitOption("X-Fleet", key, value))
    return Unit(name, tuple(options), desired)


@dataclass
class World:
    """A cluster that obeys: assignments become running units, removed ones stop when ``settle`` says so."""

    units: dict[str, Unit] = field(default_factory=dict)
    machines: dict[str, Machine] = field(default_factory=dict)
    targets: dict[str, Target] = field(default_factory=dict)
    assigns: dict[tuple[str, str], Assignment] = field(default_factory=dict)
    states: dict[tuple[str, str], UnitState] = field(default_factory=dict)
    frozen: frozenset[str] = frozenset()
    waiting: dict[str, str] = field(default_factory=dict)
    moves: dict[str, str] = field(default_factory=dict)
    takeover_limit: int = 0
    volumes: dict[tuple[str, str], Volume] = field(default_factory=dict)
    fails: set[str] = field(default_factory=set)
    """Units that do not come up with what they are assigned now."""
    written: dict[str, Unit] = field(default_factory=dict)
    revision: int = 0

    def snapshot(self) -> SchedulerInput:
        for name, wanted in self.units.items():
            if self.written.get(name) is not wanted:
                self.revision += 1
                self.written[name] = self.units[name] = replace(wanted, revision=self.revision)
        return SchedulerInput(
            dict(self.units),
            dict(self.machines),
            dict(self.targets),
            dict(self.assigns),
            dict(self.states),
            self.frozen,
            dict(self.waiting),
            dict(self.moves),
            self.takeover_limit,
            volumes=dict(self.volumes),
        )

    def step(self) -> tuple[Change, ...]:
        """Carry out one plan, after those that only write records of volumes."""
        changes = plan(self.snapshot())
        while any(change.volumes for change in changes):
            for change in changes:
                for volume in change.drop_volumes:
                    del self.volumes[volume.key]
                self.volumes |= {volume.key: volume for volume in change.volumes}
            changes = plan(self.snapshot())
        for change in changes:
            if change.drop_target:
                self.targets.pop(change.name, None)
            if change.target is not None:
                self.targets[change.name] = change.target
            for machine, copy in change.assign:
                self.assigns[machine, change.name] = copy
            for machine in change.unassign:
                del self.assigns[machine, change.name]
            if change.drop_move:
                del self.moves[change.name]
        return changes

    def obey(self) -> None:
        """Every present machine runs exactly what it is assigned."""
        self.states = {}
        self.report()

    def report(self) -> None:
        """Machines tell of what they were assigned, but have not stopped anything yet."""
        for (machine, name), copy in self.assigns.items():
            if machine in self.machines:
                active = "failed" if name in self.fails else "active" if copy.desired == "launched" else "inactive"
                self.states[machine, name] = UnitState(name, machine, copy.hash, "loaded", active, "x", copy.desired)

    def settle(self, rounds: int = 12) -> None:
        for _ in range(rounds):
            if not self.step():
                self.obey()
                if not self.step():
                    return
            self.obey()
        raise AssertionError("the plan does not come to rest")

    def lose(self, machine: str) -> None:
        del self.machines[machine]
        self.states = {key: state for key, state in self.states.items() if key[0] != machine}

    def where(self, name: str) -> str:
        return self.targets.get(name, Target()).machine

    def why(self, name: str) -> str:
        return self.targets.get(name, Target()).reason

    def machines_with(self, name: str) -> list[str]:
        return sorted(machine for machine, held in self.assigns if held == name)


def world(*units_: Unit, machines: str = "abc", **metadata: str) -> World:
    made = World({u.name: u for u in units_})
    for letter in machines:
        made.machines[letter * 32] = Machine(letter * 32, metadata={"az": metadata.get(letter, letter)})
    made.settle()
    return made
