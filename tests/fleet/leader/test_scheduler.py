# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Placement: examples, and what must hold for any cluster."""

from dataclasses import replace

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, invariant, precondition, rule
from world import A, B, C, World, unit, world

from flotilla.common.unit.glob import glob_match
from flotilla.common.unit.option import UnitOption
from flotilla.fleetd.leader.rebalance import rebalance
from flotilla.fleetd.leader.scheduler import plan
from flotilla.store.model import JobState, Machine, Target, Unit


def test_spreads_to_the_least_loaded_then_the_lowest_id() -> None:
    w = world(unit("one.service"), unit("three.service"), unit("two.service"), unit("zz.service"))
    assert [w.where(n) for n in ("one.service", "three.service", "two.service", "zz.service")] == [A, B, C, A]


def test_loaded_units_are_placed_and_inactive_ones_are_not() -> None:
    w = world(unit("l.service", "loaded"), unit("i.service", "inactive"))
    assert w.assigns[A, "l.service"].desired == "loaded"
    assert "i.service" not in w.targets
    assert not w.machines_with("i.service")


def test_units_of_a_lost_machine_move_in_the_same_pass_and_nothing_else_does() -> None:
    w = world(*(unit(f"u{n}.service") for n in range(9)))
    before = {name: w.where(name) for name in w.units}
    w.lose(B)
    w.step()
    for name, machine in before.items():
        assert w.where(name) in (A, C)
        if machine != B:
            assert w.where(name) == machine
    assert not [key for key in w.assigns if key[0] == B]


def test_a_returned_machine_gets_nothing_back() -> None:
    w = world(*(unit(f"u{n}.service") for n in range(4)))
    w.lose(A)
    w.settle()
    before = dict(w.targets)
    w.machines[A] = Machine(A, metadata={"az": "a"})
    w.settle()
    assert w.targets == before


def test_machine_id_matches_whole_and_by_its_first_eight() -> None:
    w = world(unit("full.service", MachineID=B), unit("short.service", MachineID="c" * 8))
    assert (w.where("full.service"), w.where("short.service")) == (B, C)


def test_machine_id_that_is_absent_has_a_reason() -> None:
    w = world(unit("gone.service", MachineID="d" * 32), unit("out.service", MachineID="a" * 8))
    assert w.where("gone.service") == ""
    assert w.why("gone.service") == f"has to be on machine {'d' * 32}, which is not present"
    w.machines[A] = replace(w.machines[A], draining=True)
    w.settle()
    assert w.why("out.service") == f"has to be on machine {A}, which is being drained"


def test_metadata_or_within_a_key_and_and_between_keys() -> None:
    w = world(unit("m.service", MachineMetadata=["az=c", "az=b"]))
    assert w.where("m.service") == B
    w = world(unit("m.service", MachineMetadata=["az=c", "disk=ssd"]))
    assert w.where("m.service") == ""
    assert "lacks metadata disk=ssd" in w.why("m.service")


def test_metadata_that_goes_away_moves_the_unit_after_it_has_stopped() -> None:
    w = world(unit("m.service", MachineMetadata=["az=b", "az=c"]))
    assert w.where("m.service") == B
    w.machines[B] = Machine(B, metadata={"az": "x"})
    w.step()
    assert w.where("m.service") == ""
    assert "m.service" not in [name for _machine, name in w.assigns]
    w.step()
    assert w.where("m.service") == "", "placed while machine b still ran it"
    w.obey()
    w.step()
    assert w.where("m.service") == C


def test_conflicts_are_symmetric() -> None:
    w = world(unit("web@1.service", Conflicts="web@*.service"), unit("web@2.service"), machines="ab")
    assert {w.where("web@1.service"), w.where("web@2.service")} == {A, B}


def test_template_instances_take_one_machine_each_and_the_fourth_says_why() -> None:
    w = world(*(unit(f"web@{n}.service", Conflicts="web@*") for n in range(1, 5)))
    assert [w.where(f"web@{n}.service") for n in range(1, 4)] == [A, B, C]
    assert w.where("web@4.service") == ""
    assert "which conflicts" in w.why("web@4.service")


def test_machine_of_follows_its_peer() -> None:
    w = world(unit("a-follower.service", MachineOf="peer.service"), unit("peer.service", MachineMetadata="az=c"))
    assert w.where("a-follower.service") == w.where("peer.service") == C
    w.units["peer.service"] = unit("peer.service", MachineMetadata="az=b")
    w.settle()
    assert w.where("a-follower.service") == w.where("peer.service") == B


def test_machine_of_each_other_is_never_placed_and_says_so() -> None:
    w = world(unit("x.service", MachineOf="y.service"), unit("y.service", MachineOf="x.service"))
    assert w.where("x.service") == w.where("y.service") == ""
    assert "does not run y.service" in w.why("x.service")


def test_replaces_sends_the_other_away_and_it_stays_away() -> None:
    w = world(unit("old.service"), machines="ab")
    assert w.where("old.service") == A
    w.units["new.service"] = unit("new.service", Replaces="old.service", MachineMetadata="az=a")
    w.settle()
    assert w.where("new.service") == A
    assert w.where("old.service") == B


def test_replaces_does_not_ignore_what_the_other_asks_for() -> None:
    w = world(unit("old.service", MachineMetadata="az=a"), machines="ab")
    w.units["new.service"] = unit("new.service", Replaces="old.service", MachineMetadata="az=a")
    w.settle()
    assert w.where("old.service") == ""
    assert "which replaces it" in w.why("old.service")


def test_what_is_beside_a_replaced_unit_leaves_with_it() -> None:
    w = world(unit("web@1.service"), unit("db.service", MachineOf="web@1.service"), machines="a")
    assert w.where("db.service") == A
    w.units["a.service"] = unit("a.service", Replaces="web@1.service")
    w.step()
    check(w)
    assert w.where("db.service") == ""
    assert "does not run web@1.service" in w.why("db.service")


@pytest.mark.parametrize(
    "fleet", [{"Replaces": "old.service"}, {"Conflicts": "old.service"}], ids=["replaces", "conflicts"]
)
def test_what_must_not_run_beside_another_starts_when_that_has_stopped(fleet: dict[str, str]) -> None:
    """A port, or the name of a container, is free only then."""
    w = world(unit("old.service"), machines="a")
    if "Conflicts" in fleet:
        del w.units["old.service"]
    w.units["new.service"] = unit("new.service", **fleet)
    for _ in range(2):
        w.step()
        assert (w.where("new.service"), w.why("new.service")) == (A, f"waits until machine {A} has stopped old.service")
        assert not w.assigns
    w.obey()
    w.step()
    assert (w.machines_with("new.service"), w.why("new.service")) == ([A], "")


def test_two_that_replace_each_other_are_left_alone() -> None:
    w = world(unit("x.service", Replaces="y.service"), unit("y.service", Replaces="x.service"), machines="a")
    assert w.where("x.service") == w.where("y.service") == A


def test_three_that_replace_each_other_in_a_circle_are_left_alone() -> None:
    circle = {"x.service": "y.service", "y.service": "z.service", "z.service": "x.service"}
    w = world(*(unit(name, Replaces=other) for name, other in circle.items()), machines="a")
    assert [w.where(name) for name in circle] == [A, A, A]


def test_a_global_unit_is_on_each_machine_that_fits() -> None:
    w = world(unit("g.service", Global="true"))
    assert w.machines_with("g.service") == [A, B, C]
    assert "g.service" not in w.targets
    w = world(unit("g.service", Global="true", MachineMetadata=["az=a", "az=c"]))
    assert w.machines_with("g.service") == [A, C]


def test_a_global_unit_reaches_a_new_machine_and_counts_as_load() -> None:
    w = world(unit("g.service", Global="true", MachineMetadata="az=a"), unit("u.service"))
    assert w.where("u.service") == B
    w.machines["d" * 32] = Machine("d" * 32, metadata={"az": "a"})
    w.settle()
    assert w.machines_with("g.service") == [A, "d" * 32]


def test_a_global_unit_that_fits_nowhere_says_why() -> None:
    w = world(unit("g.service", Global="true", MachineMetadata="az=moon"))
    assert "lacks metadata az=moon" in w.why("g.service")
    w.machines[A] = Machine(A, metadata={"az": "moon"})
    w.settle()
    assert w.machines_with("g.service") == [A]
    assert "g.service" not in w.targets


def test_a_global_unit_avoids_what_conflicts_with_it() -> None:
    w = world(unit("db.service", MachineMetadata="az=b"))
    w.units["g.service"] = unit("g.service", Global="true", Conflicts="db.service")
    w.settle()
    assert w.machines_with("g.service") == [A, C]
    assert w.where("db.service") == B


def test_a_unit_is_refused_where_a_global_unit_conflicts_and_says_so() -> None:
    w = world(unit("g.service", Global="true", Conflicts="db.service"))
    w.units["db.service"] = unit("db.service")
    w.settle()
    assert "runs g.service, which conflicts" in w.why("db.service")


def test_new_content_and_new_desired_state_reach_the_assignment() -> None:
    w = world(unit("u.service"))
    w.units["u.service"] = replace(w.units["u.service"], desired="loaded")
    w.settle()
    assert w.assigns[A, "u.service"].desired == "loaded"
    assert w.where("u.service") == A


def test_a_destroyed_unit_leaves_nothing() -> None:
    w = world(unit("u.service"), unit("g.service", Global="true"))
    w.units.clear()
    w.settle()
    assert not w.targets
    assert not w.assigns


def test_without_machines_each_unit_says_so() -> None:
    w = world(unit("u.service"), machines="")
    assert w.why("u.service") == "no machine is present"


def test_a_frozen_unit_keeps_what_it_has_even_when_its_record_is_gone() -> None:
    w = world(unit("u.service"), unit("v.service"))
    w.frozen = frozenset({"u.service"})
    del w.units["u.service"]
    w.settle()
    assert w.where("u.service") == A
    assert w.machines_with("u.service") == [A]


def test_stopped_and_started_again_waits_for_the_machine_that_still_stops_it() -> None:
    w = world(unit("u.service"))
    w.units["u.service"] = replace(w.units["u.service"], desired="inactive")
    w.step()
    w.units["u.service"] = replace(w.units["u.service"], desired="launched")
    w.step()
    assert w.where("u.service") == ""
    assert w.why("u.service") == f"waits until machine {A} has stopped it"
    w.obey()
    w.settle()
    assert w.where("u.service") == A


# -- beyond upstream ---------------------------------------------------------------


def sized(letter: str, memory: int = 0, cpus: float = 0.0, **metadata: str) -> Machine:
    return Machine(letter * 32, metadata=metadata, memory=memory, cpus=cpus)


def test_reserved_memory_is_not_given_twice() -> None:
    w = world(*(unit(f"u{n}.service", MemoryReservation="600M") for n in range(3)), machines="")
    w.machines = {A: sized("a", 2**30), B: sized("b", 2**30)}
    w.settle()
    assert sorted(w.where(f"u{n}.service") for n in range(3)) == ["", A, B]
    assert "2 has 424 MiB of memory unreserved, not 600 MiB" in w.why("u2.service")


def test_reserved_processors_are_not_given_twice() -> None:
    w = world(unit("x.service", CPUReservation="1.5"), unit("y.service", CPUReservation="50%"), machines="")
    w.machines = {A: sized("a", cpus=2)}
    w.settle()
    assert w.where("x.service") == w.where("y.service") == A
    w.units["z.service"] = unit("z.service", CPUReservation="0.1")
    w.settle()
    assert "has 0 processors unreserved, not 0.1" in w.why("z.service")


def test_a_reservation_that_grew_does_not_throw_a_unit_out() -> None:
    w = world(machines="")
    w.machines = {A: sized("a", 2**30)}
    w.units["u.service"] = unit("u.service", MemoryReservation="1G")
    w.settle()
    w.machines[A] = sized("a", 2**29)
    w.settle()
    assert w.where("u.service") == A


def test_max_per_machine_counts_the_instances_of_a_template() -> None:
    w = world(*(unit(f"web@{n}.service", MaxPerMachine="2") for n in range(1, 6)), machines="ab")
    assert sorted(w.where(f"web@{n}.service") for n in range(1, 6)) == ["", A, A, B, B]
    assert "runs 2 of web@.service already" in w.why("web@5.service")


def test_instances_of_a_template_go_to_different_machines_whatever_else_runs_there() -> None:
    w = world(*(unit(f"a{n}.service", MachineID=A) for n in range(3)), machines="ab")
    for n in range(1, 4):
        w.units[f"web@{n}.service"] = unit(f"web@{n}.service")
    w.settle()
    assert sorted(w.where(f"web@{n}.service") for n in range(1, 4)) == [A, B, B]


def test_spread_by_prefers_the_value_with_fewest_of_the_group() -> None:
    w = world(machines="")
    w.machines = {A: sized("a", az="1"), B: sized("b", az="1"), C: sized("c", az="2")}
    for n in range(1, 5):
        w.units[f"web@{n}.service"] = unit(f"web@{n}.service", SpreadBy="az")
    w.settle()
    zones = [w.machines[w.where(f"web@{n}.service")].metadata["az"] for n in range(1, 5)]
    assert zones.count("2") == 2


def test_spread_by_is_soft() -> None:
    w = world(machines="")
    w.machines = {A: sized("a", az="1")}
    for n in range(1, 4):
        w.units[f"web@{n}.service"] = unit(f"web@{n}.service", SpreadBy="az")
    w.settle()
    assert all(w.where(name) == A for name in w.units)


def test_a_sticky_unit_waits_for_its_machine() -> None:
    w = world(unit("db.service", Sticky="true"), unit("save.service", MachineOf="db.service"), machines="ab")
    assert w.where("db.service") == A
    w.lose(A)
    w.settle()
    assert w.where("db.service") == A
    assert w.why("db.service") == f"sticks to machine {A}, which is not present"
    assert w.why("save.service") == f"needs db.service, which sticks to machine {A}, which is not present"
    w.machines[A] = Machine(A)
    w.settle()
    assert (w.where("db.service"), w.why("db.service")) == (A, "")
    assert w.machines_with("db.service") == [A]


def test_a_unit_begins_where_its_data_are_from_before() -> None:
    w = world(*(unit(f"u{n}.service", MachineID=B) for n in range(3)))
    w.units |= {one.name: one for one in (unit("a.service", DataOn=B), unit("b.service", DataOn=B, Sticky="true"))}
    w.settle()
    assert w.where("a.service") == w.where("b.service") == B
    w.moves["a.service"] = A
    w.settle()
    assert w.where("a.service") == A
    w.lose(C)
    late = [unit("c.service", DataOn=C), unit("d.service", DataOn=C, Sticky="true")]
    w.units |= {one.name: one for one in late}
    w.settle()
    assert w.where("c.service") == A
    assert w.why("d.service") == f"sticks to machine {C}, which is not present"


ONE, TWO = "built-image.shop.1", "built-image.shop.2"
LACKS = "lacks the image that was built for it (wait for its copy, or deploy again)"


def test_what_was_built_runs_only_where_its_image_is() -> None:
    units = [unit(f"web@{n}.service", MachineMetadata=f"{ONE}=yes") for n in (1, 2)]
    w = world(*units, unit("log.service", Global="true", MachineMetadata=f"{ONE}=yes"), machines="ab")
    assert w.why("web@1.service") == f"none of 2 machines fits: 2 {LACKS}"
    w.machines[B] = Machine(B, metadata={ONE: "yes"})
    w.settle()
    assert {machine for machine, _name in w.assigns} == {B}
    assert len(w.assigns) == 3
    assert rebalance(w.snapshot(), 9) == ()


def test_data_are_not_left_for_an_image() -> None:
    w = world(unit("db.service", DataOn=A, Sticky="true", MachineMetadata=f"{ONE}=yes"))
    w.machines[B] = Machine(B, metadata={ONE: "yes"})
    w.settle()
    assert (w.machines_with("db.service"), w.why("db.service")) == ([], f"sticks to machine {A}, which {LACKS}")


def test_a_machine_that_has_missed_an_image_keeps_the_old_version_of_what_sticks_to_it() -> None:
    old, new = (unit("db.service", Sticky="true", MachineMetadata=f"{key}=yes") for key in (ONE, TWO))
    w = world(old, machines="a")
    had = w.machines[A] = Machine(A, metadata={ONE: "yes"})
    w.settle()
    w.lose(A)
    w.units["db.service"] = new
    w.settle()
    w.machines[A] = had
    w.settle()
    assert w.assigns[A, "db.service"].options == old.options
    assert w.why("db.service") == f"sticks to machine {A}, which {LACKS}"
    w.machines[A] = Machine(A, metadata={TWO: "yes"})
    w.settle()
    assert (w.assigns[A, "db.service"].options, w.why("db.service")) == (new.options, "")


def test_a_machine_that_is_gone_is_called_by_its_name() -> None:
    w = world(unit("db.service", Sticky="true"), machines="ab")
    w.lose(A)
    (change,) = plan(replace(w.snapshot(), places={A: "core-01/192.0.2.1"}))
    assert change.target is not None
    assert change.target.reason == "sticks to machine core-01, which is not present"


def test_a_sticky_unit_that_comes_again_goes_to_its_data() -> None:
    db, others = unit("db.service", Sticky="true"), [unit(f"u{n}.service") for n in range(4)]
    w = world(db)
    home = w.where("db.service")

    def again(*units: Unit) -> str:
        w.units.update({one.name: one for one in units})
        w.settle()
        return w.where("db.service")

    def take_back() -> None:
        del w.units["db.service"]
        w.settle()

    take_back()
    # the machine has the most units by now
    w.units = {one.name: unit(one.name, MachineID=home) for one in others}
    w.settle()
    assert again(db) == home
    assert again(replace(db, desired="inactive")) == ""
    assert again(db) == home
    # it waits for the machine, unless it asks for another one
    take_back()
    w.lose(home)
    assert again(db) == ""
    assert w.why("db.service") == f"sticks to machine {home}, which is not present"
    assert again(unit("db.service", Sticky="true", MachineID=C)) == C
    # and begins anew when that is asked for, after which it sticks again
    w.lose(C)
    w.settle()
    take_back()
    assert again(db) == ""
    assert again(unit("db.service", Sticky="anew")) == B
    w.lose(B)
    w.settle()
    assert w.where("db.service") == B


def test_a_sticky_unit_that_comes_again_waits_for_room_and_follows_its_peer() -> None:
    db = unit("db.service", Sticky="true", MemoryReservation="1G")
    w = world(machines="")
    w.machines = {A: sized("a", memory=2 << 30), B: sized("b", memory=2 << 30)}
    w.units[db.name] = db
    w.settle()
    w.units = {"big.service": unit("big.service", MachineID=A, MemoryReservation="2G")}
    w.settle()
    w.units[db.name] = db
    w.settle()
    assert w.why(db.name) == f"sticks to machine {A}, which has 0 B of memory unreserved, not 1 GiB"
    w.units = {
        "web.service": unit("web.service", MachineID=B),
        db.name: unit(db.name, Sticky="1", MachineOf="web.service"),
    }
    w.settle()
    assert w.where(db.name) == B


def test_a_sticky_unit_stays_when_metadata_changes() -> None:
    w = world(unit("db.service", Sticky="true", MachineMetadata="az=a"))
    w.machines[A] = Machine(A, metadata={"az": "z"})
    w.settle()
    assert w.where("db.service") == A


def test_a_drained_machine_is_emptied_and_gets_nothing() -> None:
    plain = [unit(f"u{n}.service") for n in range(6)]
    w = world(*plain, unit("g.service", Global="true"), unit("s.service", Sticky="1"))
    stuck = w.where("s.service")
    w.machines[stuck] = replace(w.machines[stuck], draining=True)
    w.settle()
    assert not [name for machine, name in w.assigns if machine == stuck]
    assert all(w.where(f"u{n}.service") not in ("", stuck) for n in range(6))
    assert "which is being drained" in w.why("s.service")
    w.machines[stuck] = replace(w.machines[stuck], draining=False)
    w.settle()
    assert sorted(name for machine, name in w.assigns if machine == stuck) == ["g.service", "s.service"]


def test_a_unit_that_starts_first_is_up_elsewhere_before_it_stops() -> None:
    """With what runs beside it, which is up before that."""
    w = world(unit("web.service", StartFirst="true"), unit("side.service", MachineOf="web.service", StartFirst="true"))
    w.machines[A] = replace(w.machines[A], draining=True)
    w.step()
    for name in ("web.service", "side.service"):
        assert (w.where(name), w.machines_with(name)) == (B, [A, B])
        assert "is being drained" in w.targets[name].moved or "does not run" in w.targets[name].moved
    w.fails = {"web.service"}
    w.report()
    assert not w.step(), "it stays where it is well"
    w.fails = set()
    w.report()
    w.step()
    assert w.machines_with("web.service") == w.machines_with("side.service") == [B]
    w.moves["web.service"] = C
    w.step()
    assert (w.machines_with("web.service"), w.moves) == ([B, C], {})


def test_a_unit_that_starts_first_and_fits_nowhere_else_leaves_all_the_same() -> None:
    w = world(unit("web.service", StartFirst="true"), machines="a")
    w.machines[A] = replace(w.machines[A], draining=True)
    w.step()
    assert w.machines_with("web.service") == []


def test_a_unit_that_must_not_run_twice_waits_for_the_lost_machine() -> None:
    w = world(unit("u.service", OnPartition="stop"))
    w.waiting = {"u.service": "waits"}
    w.lose(A)
    w.settle()
    assert (w.where("u.service"), w.why("u.service")) == (A, "waits")
    assert w.machines_with("u.service") == [A]
    w.waiting = {}
    w.settle()
    assert w.where("u.service") == B


@pytest.mark.parametrize("how", ["drained", "destroyed", "inactive"])
def test_a_unit_that_must_not_run_twice_waits_though_its_machine_was_told_to_stop_it(how: str) -> None:
    """That machine may be cut off already, and not have heard of it."""
    w = world(unit("u.service", OnPartition="stop"))
    if how == "drained":
        w.machines[A] = replace(w.machines[A], draining=True)
    elif how == "destroyed":
        del w.units["u.service"]
    else:
        w.units["u.service"] = replace(w.units["u.service"], desired="inactive")
    w.step()
    assert w.targets["u.service"].leaves == A
    w.units["u.service"] = unit("u.service", OnPartition="stop")
    w.lose(A)
    w.waiting = {"u.service": "waits"}
    w.step()
    assert (w.where("u.service"), w.why("u.service"), w.machines_with("u.service")) == ("", "waits", [])
    w.waiting = {}
    w.step()
    assert w.targets["u.service"] == Target(B)


def test_the_record_of_a_destroyed_unit_goes_when_its_machine_has_stopped_it() -> None:
    w = world(unit("u.service", OnPartition="stop"))
    w.units.clear()
    w.step()
    assert w.targets
    w.obey()
    w.step()
    assert not w.targets


def test_waiting_ends_when_the_machine_is_back() -> None:
    w = world(unit("u.service", OnPartition="stop"))
    w.waiting = {"u.service": "waits"}
    w.settle()
    assert (w.where("u.service"), w.why("u.service")) == (A, "")


def new_content(w: World, name: str, **fleet: str) -> None:
    old = w.units[name]
    w.units[name] = replace(old, options=(*old.options, UnitOption("Service", "Environment", "V=2")))


def updated(w: World, name: str) -> bool:
    return all(copy.options == w.units[name].options for (_m, n), copy in w.assigns.items() if n == name)


def test_instances_are_updated_one_at_a_time() -> None:
    names = [f"web@{n}.service" for n in (1, 2, 3)]
    w = world(*(unit(name, RollingUpdate="1") for name in names))
    for name in names:
        new_content(w, name)
    w.step()
    assert [updated(w, name) for name in names] == [True, False, False]
    assert not w.step() or [updated(w, name) for name in names] == [True, False, False], "the first is not up yet"
    w.report()
    w.step()
    assert [updated(w, name) for name in names] == [True, True, False]
    w.settle()
    assert [updated(w, name) for name in names] == [True, True, True]
    assert all(w.why(name) == "" for name in names)


def test_copies_of_a_global_unit_are_updated_two_at_a_time() -> None:
    w = world(unit("g.service", Global="true", RollingUpdate="2"))
    new_content(w, "g.service")
    w.step()
    assert sum(copy.options == w.units["g.service"].options for copy in w.assigns.values()) == 2
    w.settle()
    assert updated(w, "g.service")
    assert "g.service" not in w.targets


def test_an_update_that_does_not_come_up_stops_and_says_where() -> None:
    names = [f"web@{n}.service" for n in (1, 2, 3)]
    w = world(*(unit(name, RollingUpdate="2") for name in names))
    for name in names:
        new_content(w, name)
    w.fails = {"web@1.service"}
    w.settle()
    assert [updated(w, name) for name in names] == [True, True, False]
    place = w.where("web@1.service")
    assert w.why("web@3.service") == f"update waits for web@1.service on machine {place} to become active"
    w.fails = set()
    w.settle()
    assert updated(w, "web@3.service")


def test_what_waits_for_its_update_can_be_stopped_and_started() -> None:
    names = ["web@1.service", "web@2.service"]
    w = world(*(unit(name, RollingUpdate="1") for name in names), machines="ab")
    for name in names:
        new_content(w, name)
    w.fails = {"web@1.service"}
    w.settle()
    old = w.assigns[B, "web@2.service"]
    assert not updated(w, "web@2.service")
    for desired in STATES[1:]:
        w.units["web@2.service"] = replace(w.units["web@2.service"], desired=desired)
        w.step()
        assert w.assigns[B, "web@2.service"] == replace(old, desired=desired)
        w.report()


def test_without_the_key_all_are_updated_at_once() -> None:
    names = [f"web@{n}.service" for n in (1, 2, 3)]
    w = world(*(unit(name) for name in names))
    for name in names:
        new_content(w, name)
    w.step()
    assert all(updated(w, name) for name in names)


def finish(w: World, name: str) -> None:
    state = w.states[w.where(name), name]
    w.states[w.where(name), name] = replace(state, active="inactive", done=w.assigns[w.where(name), name].revision)


def test_a_job_that_is_done_is_not_run_again_when_its_machine_goes() -> None:
    w = world(unit("job.service"))
    finish(w, "job.service")
    w.step()
    assert w.targets["job.service"].done == w.units["job.service"].revision
    assert w.assigns[A, "job.service"].done
    w.lose(A)
    w.settle()
    assert w.where("job.service") == ""
    assert w.why("job.service") == "has run to completion"
    assert not w.machines_with("job.service")


def test_who_shares_data_with_a_job_that_is_done_comes_back_with_the_machine() -> None:
    """A migration, whose application runs beside it."""
    w = world(unit("job.service", Sticky="true"), unit("web.service", MachineOf="job.service"))
    finish(w, "job.service")
    w.step()
    w.lose(A)
    w.settle()
    assert (w.where("job.service"), w.where("web.service")) == (A, "")
    w.machines[A] = Machine(A)
    w.settle()
    assert (w.where("job.service"), w.where("web.service")) == (A, A)
    assert w.assigns[A, "job.service"].done


def test_a_global_job_is_done_on_each_machine_for_itself() -> None:
    w = world(unit("job.service", Global="true"))
    for machine in (A, B):
        state = w.states[machine, "job.service"]
        w.states[machine, "job.service"] = replace(state, active="inactive", done=w.units["job.service"].revision)
    w.step()
    assert [w.assigns[machine, "job.service"].done for machine in (A, B, C)] == [True, True, False]
    old = w.machines[A]
    for machine in (A, C):
        w.lose(machine)
    w.settle()
    w.machines[A], w.machines[C] = old, Machine(C)
    w.settle()
    assert [w.assigns[machine, "job.service"].done for machine in (A, B, C)] == [True, True, False]
    w.lose(A)
    w.settle()
    new_content(w, "job.service")
    w.settle()
    assert w.machines_with("job.service") == [B, C]
    assert not w.assigns[B, "job.service"].done


def test_a_job_that_is_not_done_is_run_elsewhere() -> None:
    w = world(unit("job.service"))
    w.lose(A)
    w.settle()
    assert w.where("job.service") == B


@pytest.mark.parametrize("seen", [True, False], ids=["planned between", "too fast for a plan"])
@pytest.mark.parametrize("through", ["content", "loaded", "inactive", "destroyed"])
def test_a_done_job_runs_again_with_new_content_or_after_a_stop(through: str, seen: bool) -> None:
    w = world(unit("job.service"))
    finish(w, "job.service")
    w.step()
    before = w.assigns[A, "job.service"]
    assert before.done
    if through == "content":
        new_content(w, "job.service")
    elif through == "destroyed":
        del w.units["job.service"]
    else:
        w.units["job.service"] = replace(w.units["job.service"], desired=through)
    if seen:
        w.settle()
        assert not w.targets.get("job.service", Target()).done
    w.units["job.service"] = replace(w.units.get("job.service", unit("job.service")), desired="launched")
    w.settle()
    after = w.assigns[A, "job.service"]
    assert not after.done
    assert after.revision != before.revision, "the machine could not know that it is to be run again"
    assert w.why("job.service") == ""


def test_a_requested_move_is_made_and_forgotten() -> None:
    w = world(unit("u.service"))
    w.moves = {"u.service": C}
    w.settle()
    assert w.where("u.service") == C
    assert not w.moves


def test_a_move_that_cannot_be_is_forgotten() -> None:
    w = world(unit("u.service", MachineMetadata="az=a"), unit("g.service", Global="true"))
    w.moves = {"u.service": C, "g.service": C, "none.service": C}
    w.settle()
    assert w.where("u.service") == A
    assert not w.moves


def test_rebalance_evens_out_after_a_machine_came_back() -> None:
    w = world(*(unit(f"u{n}.service") for n in range(9)), machines="ab")
    w.machines[C] = Machine(C)
    w.settle()
    moves = rebalance(w.snapshot(), 99)
    assert len(moves) == 3
    assert {move.target for move in moves} == {C}
    w.moves = {move.name: move.target for move in moves}
    w.settle()
    assert sorted(len([1 for m, _n in w.assigns if m == machine]) for machine in (A, B, C)) == [3, 3, 3]
    assert rebalance(w.snapshot(), 99) == ()


def test_units_of_one_affinity_prefer_one_machine_and_go_where_they_fit() -> None:
    w = world(*(unit(f"{word}{n}.service", Affinity=word) for word in ("blog", "shop") for n in range(3)))
    assert [w.where(f"{word}{n}.service") for word in ("blog", "shop") for n in range(3)] == [A] * 3 + [B] * 3
    w.units["x.service"] = unit("x.service", Affinity="shop", Conflicts="shop*")
    w.settle()
    assert w.where("x.service") == C
    w.lose(A)
    w.settle()
    assert {w.where(f"blog{n}.service") for n in range(3)} == {C}


def test_rebalance_parts_no_units_of_one_affinity() -> None:
    w = world(
        *(unit(f"u{n}.service", Affinity="shop") for n in range(4)), unit("v.service", Affinity="v"), machines="a"
    )
    w.machines[B] = Machine(B)
    w.settle()
    assert [move.name for move in rebalance(w.snapshot(), 99)] == ["v.service"]


def test_rebalance_parts_replicas_and_moves_what_runs_beside_them() -> None:
    pairs = [(f"web@{n}.service", f"side@{n}.service") for n in range(1, 4)]
    w = world(*(unit(web) for web, _side in pairs), unit("a.service"), unit("b.service"), machines="a")
    w.units |= {side: unit(side, MachineOf=web) for web, side in pairs}
    w.settle()
    w.machines |= {B: Machine(B), C: Machine(C)}
    w.settle()
    moves = rebalance(w.snapshot(), 99)
    assert [(move.name, move.target) for move in moves[:2]] == [("web@1.service", B), ("web@2.service", C)]
    w.moves = {move.name: move.target for move in moves}
    w.settle()
    assert {w.where(web) for web, _side in pairs} == {A, B, C}
    assert all(w.where(web) == w.where(side) for web, side in pairs)
    assert rebalance(w.snapshot(), 99) == ()


@pytest.mark.parametrize(("crowded", "other"), [(A, B), (B, A)])
def test_rebalance_parts_replicas_whichever_of_two_equal_machines_has_them(crowded: str, other: str) -> None:
    places = {"web@1.service": crowded, "web@2.service": crowded, "web@3.service": other, "db.service": other}
    w = world(*map(unit, places), machines="ab")
    w.settle()
    w.moves = dict(places)
    w.settle()
    assert {name: w.where(name) for name in places} == places
    w.machines[C] = Machine(C)
    w.settle()
    assert [(move.source, move.target) for move in rebalance(w.snapshot(), 99)] == [(crowded, C)]


def test_rebalance_respects_its_limit_and_what_units_ask_for() -> None:
    w = world(*(unit(f"u{n}.service", MachineMetadata="az=a") for n in range(4)), unit("v.service"), unit("w.service"))
    w.machines[C] = replace(w.machines[C], draining=True)
    w.settle()
    for move in rebalance(w.snapshot(), 1):
        assert move.name in ("v.service", "w.service")
    assert len(rebalance(w.snapshot(), 1)) <= 1


def test_a_follower_is_not_assigned_before_a_peer_that_waits_for_a_stop() -> None:
    w = world(unit("old.service"), machines="a")
    w.units["new.service"] = unit("new.service", Conflicts="old.service")
    w.units["follower.service"] = unit("follower.service", MachineOf="new.service")
    del w.units["old.service"]
    w.step()
    assert not w.assigns
    assert w.why("follower.service") == f"waits until machine {A} has stopped old.service"
    w.settle()
    assert w.machines_with("follower.service") == w.machines_with("new.service") == [A]


# -- properties -------------------------------------------------------------------

NAMES = [f"{stem}.service" for stem in ("a", "b", "web@1", "web@2", "web@3", "db")]
GLOBS = [*NAMES, "web@*", "*", "[ab].service"]


STATES: list[JobState] = ["inactive", "loaded", "launched"]


@st.composite
def units(draw: st.DrawFn, name: str) -> Unit:
    desired = draw(st.sampled_from(STATES))
    kind = draw(st.sampled_from(["plain", "id", "peer", "conflict", "replace", "global"]))
    fleet: dict[str, str | list[str]] = {}
    if kind == "id":
        fleet["MachineID"] = draw(st.sampled_from([A, B, C, "d" * 32]))
    elif kind == "peer":
        fleet["MachineOf"] = draw(st.sampled_from([n for n in NAMES if n != name]))
    elif kind == "replace":
        fleet["Replaces"] = draw(st.sampled_from(NAMES))
    elif kind == "global":
        fleet["Global"] = "true"
    if kind in ("conflict", "global") and draw(st.booleans()):
        fleet["Conflicts"] = draw(st.sampled_from(GLOBS))
    for key, values in {"RollingUpdate": "12", "StartFirst": "1", "MaxPerMachine": "1"}.items():
        if draw(st.integers(0, 3)) == 0:
            fleet[key] = draw(st.sampled_from(values))
    if draw(st.integers(0, 3)) == 0:
        fleet["SpreadBy"] = "az"
    if kind != "id" and draw(st.booleans()):
        fleet["MachineMetadata"] = draw(st.sampled_from(["az=1", "az=2"]))
    return unit(name, desired, **fleet)


def leaves(w: World, machine: str, name: str) -> bool:
    """Whether the machine runs the unit only until it is up on another one."""
    return w.units[name].needs.start_first and w.where(name) not in ("", machine) and (w.where(name), name) in w.assigns


def check(w: World) -> None:
    """What must hold after every plan, whatever was there before."""
    singles = {name: u for name, u in w.units.items() if not u.is_global and u.desired != "inactive"}
    for name, u in singles.items():
        held = [m for m in w.machines_with(name) if m in w.machines and not leaves(w, m, name)]
        assert len(held) <= 1, f"{name} is assigned to {held}"
        blocked = w.why(name).startswith(f"waits until machine {w.where(name)} has stopped ")
        assert ([w.where(name)] if w.where(name) and not blocked else []) == held
        assert w.where(name) or w.why(name), f"{name} is not placed and says nothing"
        if u.needs.machine_id and held:
            assert u.needs.machine_id in (held[0], held[0][:8])
        for peer in u.needs.peers:
            assert not held or peer in [n for m, n in w.assigns if m == held[0]]
    for machine, name in w.assigns:
        assert machine in w.machines, f"{name} is assigned to {machine}, which is gone"
        mine = w.units[name].needs
        for key, values in () if leaves(w, machine, name) else mine.metadata:
            assert w.machines[machine].metadata.get(key) in values
        for other_machine, other in w.assigns:
            if other_machine == machine and other != name:
                assert not any(glob_match(pattern, other) for pattern in mine.conflicts), f"{name} beside {other}"


class Cluster(RuleBasedStateMachine):
    """Machines come and go, units are written, stopped and destroyed; agents obey late or at once."""

    def __init__(self) -> None:
        super().__init__()
        self.world = World()

    @rule(letter=st.sampled_from("abcd"), az=st.sampled_from("12"))
    def machine_appears_or_changes(self, letter: str, az: str) -> None:
        self.world.machines[letter * 32] = Machine(letter * 32, metadata={"az": az})

    @precondition(lambda self: self.world.machines)
    @rule(data=st.data())
    def machine_dies(self, data: st.DataObject) -> None:
        self.world.lose(data.draw(st.sampled_from(sorted(self.world.machines))))

    @rule(data=st.data(), name=st.sampled_from(NAMES))
    def unit_is_written(self, data: st.DataObject, name: str) -> None:
        self.world.units[name] = data.draw(units(name))

    @precondition(lambda self: self.world.units)
    @rule(data=st.data())
    def unit_is_destroyed(self, data: st.DataObject) -> None:
        del self.world.units[data.draw(st.sampled_from(sorted(self.world.units)))]

    @rule()
    def agents_obey(self) -> None:
        self.world.obey()

    @rule()
    def agents_start_but_have_not_stopped(self) -> None:
        self.world.report()

    @invariant()
    def planned(self) -> None:
        w = self.world
        before = {name: w.where(name) for name in w.units if w.where(name) in w.machines}
        running = set(w.states)
        w.step()
        check(w)
        for name in w.units:
            here = w.where(name)
            if here and before.get(name) != here and not w.units[name].needs.start_first:
                others = [machine for machine, n in running if n == name and machine != here]
                assert not others, f"{name} was placed on {here} while {others} ran it"
        for _ in range(8):
            if not w.step():
                return
        raise AssertionError("the plan does not come to rest")


TestCluster = Cluster.TestCase


TestCluster.settings = settings(max_examples=150, stateful_step_count=30, deadline=None)


@settings(max_examples=200, deadline=None)
@given(st.data())
def test_what_may_stay_stays(data: st.DataObject) -> None:
    names = data.draw(st.lists(st.sampled_from(NAMES), unique=True))
    w = World({name: unit(name) for name in names})
    for letter in "abc":
        w.machines[letter * 32] = Machine(letter * 32)
    w.settle()
    before = dict(w.targets)
    lost = data.draw(st.sampled_from([A, B, C]))
    w.lose(lost)
    w.settle()
    assert {n: t for n, t in before.items() if t.machine != lost}.items() <= w.targets.items()


def test_units_on_a_machine_that_cannot_be_read_are_left_alone() -> None:
    w = world(unit("u.service"), unit("v.service", Conflicts="u.service"), machines="ab")
    place = w.where("u.service")
    del w.machines[place]
    w.frozen = frozenset({"u.service"})
    assert not w.step()
    assert w.where("u.service") == place


def test_a_frozen_unit_without_a_record_still_conflicts() -> None:
    w = world(unit("u.service"), machines="a")
    del w.units["u.service"]
    w.frozen = frozenset({"u.service"})
    w.units["v.service"] = unit("v.service", Conflicts="u.service")
    w.step()
    assert w.where("v.service") == ""
    assert w.assigns[A, "u.service"]


def test_a_machine_in_trouble_keeps_what_it_has_and_gets_nothing_new() -> None:
    w = world(unit("u0.service"), unit("u1.service"), unit("g.service", Global="true"), machines="ab")
    before = dict(w.targets)
    w.machines[A] = Machine(A, faults={"systemd": "has lost its connection to systemd: reboot it"})
    assert not w.step()
    w.units["new.service"] = unit("new.service")
    w.units["only.service"] = unit("only.service", MachineID=A)
    w.units["g2.service"] = unit("g2.service", Global="true")
    w.step()
    assert w.where("new.service") == B
    assert "which has lost its connection to systemd" in w.why("only.service")
    assert w.machines_with("g2.service") == [B]
    assert {name: w.targets[name] for name in before} == before
    w.machines[A] = Machine(A)
    w.settle()
    assert w.where("only.service") == A
    assert w.machines_with("g2.service") == [A, B]


def crowd(count: int) -> World:
    return world(*(unit(f"u{number:02d}.service") for number in range(count)))


def test_when_most_machines_are_lost_a_survivor_takes_a_part_and_the_rest_waits_where_it_was() -> None:
    w = crowd(30)
    w.lose(B)
    w.lose(C)
    w.takeover_limit = 20
    w.step()
    held = [name for name in w.units if w.where(name) == A]
    assert len(held) == 20
    waiting = [name for name in w.units if w.where(name) in (B, C)]
    assert len(waiting) == 10
    for name in waiting:
        assert w.machines_with(name) == [w.where(name)]
        assert "most machines are lost" in w.why(name)
    assert not w.step()
    w.machines[B] = Machine(B)
    w.machines[C] = Machine(C)
    w.takeover_limit = 0
    w.settle()
    assert [name for name in waiting if w.where(name) not in (B, C)] == []
    assert all(w.targets[name] == Target(w.where(name)) for name in waiting)


def test_when_the_takeover_limit_is_lifted_the_rest_moves() -> None:
    w = crowd(30)
    w.lose(B)
    w.lose(C)
    w.takeover_limit = 20
    w.step()
    w.takeover_limit = 0
    w.settle()
    assert all(w.where(name) == A for name in w.units)


def test_the_takeover_limit_does_not_hold_up_new_units() -> None:
    w = crowd(30)
    w.lose(B)
    w.lose(C)
    w.takeover_limit = 20
    w.step()
    w.units["new.service"] = unit("new.service")
    w.step()
    assert w.where("new.service") == A


@pytest.mark.parametrize("beside", [{}, {"MachineOf": "db.service"}], ids=["a scheduled job", "a backup"])
def test_a_job_that_was_started_by_hand_still_moves_with_its_timer(beside: dict[str, str]) -> None:
    timer = unit("job.timer", MachineOf="db.service" if beside else "job.service")
    # the section X-Flotilla has a key of the name by which a socket names its service
    timer = replace(timer, options=(*timer.options, UnitOption("X-Flotilla", "Service", "db")))
    w = world(*([unit("db.service")] if beside else []), unit("job.service", **beside), timer)
    finish(w, "job.service")
    w.step()
    w.lose(A)
    w.settle()
    assert w.where("job.service") == w.where("job.timer") == B
    assert w.assigns[B, "job.service"].done
