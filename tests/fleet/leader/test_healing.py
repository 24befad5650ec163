# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Which units leave a machine that has a fault or on which they keep failing, and which stay."""

from dataclasses import replace

import pytest

from flotilla.common.unit.file import parse_unit
from flotilla.fleetd.leader.scheduler import plan
from flotilla.fleetd.leader.scheduler_input import SchedulerInput
from flotilla.messages.volumes import Volume
from flotilla.store.model import Assignment, Machine, Target, Unit, UnitState, decode_target, encode_target

NAME = "web@1.service"
REPLICA = "[Unit]\nAfter=docker.service\nAfter=flotilla-supervisor.service\n[Service]\nExecStart=/bin/x\n"


class Cluster:
    """Four machines with one unit, which begins on a. Machines do at once what they are told."""

    def __init__(self, text: str = REPLICA, **faults: str) -> None:
        self.unit = Unit(NAME, tuple(parse_unit(text)), "launched", 7)
        self.machines = {
            one: Machine(one, faults={faults[one]: "is ill: cure it"} if one in faults else {}) for one in "abcd"
        }
        self.target, self.assigns = (
            Target("a"),
            {("a", NAME): Assignment(NAME, self.unit.options, "launched", False, 7)},
        )
        self.volumes = {("a", name): Volume(name, "a", used=True) for name in self.unit.needs.data}

    def settle(self, releasing: bool = False, **here: object) -> str:
        """Plan until nothing changes, and return the unit's machine. ``here`` is of its state where it is now."""
        first = self.target.machine
        for _round in range(4):
            states = {
                key: UnitState(NAME, key[0], self.unit.hash, "loaded", "active", "running") for key in self.assigns
            }
            states = {key: replace(one, **here) if key[0] == first else one for key, one in states.items()}  # type: ignore[arg-type]
            snapshot = SchedulerInput({NAME: self.unit}, self.machines, {NAME: self.target}, self.assigns, states)
            for change in plan(replace(snapshot, volumes=self.volumes, releasing=frozenset([""] * releasing))):
                self.target = decode_target("", encode_target(change.target or self.target))
                self.assigns = {key: one for key, one in self.assigns.items() if key[0] not in change.unassign}
                self.assigns |= {(machine, NAME): one for machine, one in change.assign}
        assert [machine for machine, _name in self.assigns] == [self.target.machine]
        return self.target.machine

    def fail(self, **more: bool) -> str:
        return self.settle(active="activating", keeps_failing=True, **more)


@pytest.mark.parametrize("kind", ["engine", "disk", "network"])
@pytest.mark.parametrize("more", ["", "[X-Fleet]\nStartFirst=true\n"])
def test_a_replica_leaves_for_a_machine_that_works(kind: str, more: str) -> None:
    cluster = Cluster(REPLICA + more, a=kind, b=kind)
    assert (cluster.settle(), cluster.target.moved) == ("c", "leaves machine a, which is ill")


@pytest.mark.parametrize(
    ("text", "faults"),
    [
        ("[Service]\nExecStart=/bin/x\n", {"a": "engine"}),
        (REPLICA, {"a": "systemd"}),
        (REPLICA, dict.fromkeys("abc", "engine")),
        (REPLICA, {"a": "engine", "b": "disk", "c": "network", "d": "memory"}),
        (f"{REPLICA}Type=oneshot\n", {"a": "engine"}),
        (f"{REPLICA}[X-Fleet]\nData=db\n", {"a": "engine"}),
        (f"{REPLICA}[X-Fleet]\nData=db\nSticky=false\n", {"a": "disk"}),
        (f"{REPLICA}[X-Fleet]\nMachineID=a\n", {"a": "engine"}),
    ],
)
def test_what_does_not_suffer_or_cannot_move_stays(text: str, faults: dict[str, str]) -> None:
    assert Cluster(text, **faults).settle() == "a"


def test_what_was_killed_for_filling_its_machine_is_not_handed_to_the_next() -> None:
    assert Cluster().fail(is_culprit=True) == Cluster(a="disk").fail(is_culprit=True) == "a"
    assert Cluster(a="engine").fail(is_culprit=True) != "a"


def test_without_memory_only_what_is_down_leaves() -> None:
    cluster = Cluster(a="memory")
    assert [cluster.settle(), cluster.settle(active="activating")] == ["a", "b"]


def test_a_fault_of_all_machines_keeps_no_unit_from_being_tried() -> None:
    cluster = Cluster(**dict.fromkeys("abcd", "network"))
    cluster.target, cluster.assigns = Target(), {}
    assert cluster.settle() == "a"


@pytest.mark.parametrize("more", ["", "[X-Fleet]\nStartFirst=true\n"])
def test_a_replica_that_keeps_failing_is_tried_on_three_machines(more: str) -> None:
    cluster = Cluster(REPLICA + more)
    assert cluster.fail(releasing=True) == "a"
    assert [cluster.fail() for _ in range(4)] == ["b", "c", "c", "c"]
    assert cluster.target.moved.startswith("leaves machine a and b, where it kept failing")
    assert cluster.fail(was_stable=True) == "a"


def test_no_more_units_leave_than_others_have_room_for() -> None:
    options = tuple(parse_unit(f"{REPLICA}[X-Fleet]\nMemoryReservation=600M\n"))
    units = {name: Unit(name, options, "launched") for name in ("a.service", "b.service")}
    machines = {"a": Machine("a", memory=2**31, faults={"engine": "is ill"}), "b": Machine("b", memory=2**30)}
    assigns = {("a", name): Assignment(name, options, "launched") for name in units}
    changes = plan(SchedulerInput(units, machines, dict.fromkeys(units, Target("a")), assigns))
    assert [change.name for change in changes if change.unassign] == ["a.service"]
