# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Which Quadlets go to one machine, and what the machine gets with them."""

from __future__ import annotations

from dataclasses import replace

import pytest
from world import A, B, C, World

from flotilla_fleet.model import JobState, Machine, Unit, decode_machine, encode_machine
from flotilla_fleet.unit.file import parse_unit
from flotilla_fleet.unit.name import is_part, is_template
from flotilla_fleet.unit.quadlet import quadlet_options


def quadlet(name: str, *lines: str, needs: str = "", desired: JobState = "launched") -> Unit:
    kind = name.rpartition(".")[2].capitalize()
    text = f"[{kind}]\n" + "".join(f"{line}\n" for line in lines) + f"[X-Fleet]\n{needs}\n"
    stored = is_part(name) or is_template(name)
    return Unit(name, tuple(quadlet_options(name, parse_unit(text))), "inactive" if stored else desired)


def world(*units: Unit, podman: str = "5.4.2") -> World:
    machines = {machine: Machine(machine, metadata={"az": machine[0]}, podman=podman) for machine in (A, B, C)}
    made = World({unit.name: unit for unit in units}, machines)
    made.settle()
    return made


DATA, NET = quadlet("data.volume"), quadlet("app.network")
DB = quadlet("db.container", "Image=db", "Volume=data.volume:/data", "Network=app.network")
WEB = quadlet("web.container", "Image=web", "Network=app.network")
OTHER = quadlet("other.container", "Image=other")


def test_a_container_comes_with_the_parts_that_it_names() -> None:
    w = world(DATA, NET, DB)
    copy = w.assigns[A, "db.container"]
    assert [o for o in copy.options if o.section.startswith("data.volume:")]
    assert copy.hash == DB.hash  # what clients compare is the user's file
    assert not w.machines_with("data.volume")


def test_those_that_share_a_network_run_on_one_machine_and_move_together() -> None:
    w = world(DATA, NET, DB, WEB, OTHER)
    assert w.where("db.container") == w.where("web.container") != w.where("other.container")
    lost = w.where("db.container")
    w.lose(lost)
    w.step()
    assert w.where("db.container") == w.where("web.container") not in ("", lost)


def test_what_comes_again_goes_to_its_volume_and_may_leave_it() -> None:
    w = world(DATA, NET, DB)
    home = w.where("db.container")
    del w.units["db.container"]
    w.units |= {f"u{n}.service": Unit(f"u{n}.service", OTHER.options, "launched") for n in range(4)}
    w.units["pin.service"] = Unit(
        "pin.service", (*OTHER.options, *parse_unit(f"[X-Fleet]\nMachineID={home}")), "launched"
    )
    w.settle()
    w.units["db.container"] = DB
    w.settle()
    assert w.where("db.container") == home
    other = next(machine for machine in w.machines if machine != home)
    w.moves["db.container"] = other
    w.settle()
    assert w.where("db.container") == other
    w.lose(other)
    w.settle()
    assert w.where("db.container") not in ("", other)


def test_who_joins_moves_nobody() -> None:
    w = world(NET, WEB)
    w.units["a.container"] = quadlet("a.container", "Image=a", "Network=app.network")
    before = w.where("web.container")
    w.machines[before] = replace(w.machines[before], metadata={"x": "y"})
    w.settle()
    assert w.where("a.container") == w.where("web.container") == before


def test_what_one_asks_for_counts_for_all_that_go_with_it() -> None:
    w = world(NET, quadlet("a.container", "Image=a", "Network=app.network"), replace_needs(WEB, "MachineMetadata=az=c"))
    assert w.where("a.container") == w.where("web.container") == C


def replace_needs(unit: Unit, needs: str) -> Unit:
    return replace(unit, options=(*unit.options, *parse_unit(f"[X-Fleet]\n{needs}\n")))


def test_instances_of_one_template_are_spread_unless_they_share_with_another() -> None:
    instances = [replace(WEB, name=f"web@{number}.container") for number in (1, 2, 3)]
    w = world(NET, *instances)
    assert {w.where(unit.name) for unit in instances} == {A, B, C}
    w = world(NET, *instances, DATA, DB)
    assert len({w.where(unit.name) for unit in (*instances, DB)}) == 1


def test_members_go_where_their_pod_goes() -> None:
    w = world(quadlet("p.pod", "PublishPort=80:80"), quadlet("a.container", "Image=a", "Pod=p.pod"), OTHER)
    assert w.where("p.pod") == w.where("a.container") != ""


@pytest.mark.parametrize("line", ["Volume=data.volume:/data", "Pod=data.pod", "Image=data.image"])
def test_what_the_cluster_does_not_have_is_the_reason(line: str) -> None:
    name = line.partition("=")[2].partition(":")[0]
    w = world(quadlet("web.container", "Image=web", line))
    assert w.why("web.container") == f"needs {name}, which the cluster does not have: submit it, too"
    assert not w.machines_with("web.container")


def test_a_version_that_names_what_is_not_there_leaves_the_old_one_running() -> None:
    w = world(WEB, NET)
    before = w.assigns[A, "web.container"]
    w.units["web.container"] = quadlet("web.container", "Image=web:2", "Network=gone.network")
    w.settle()
    assert w.assigns[A, "web.container"] == before
    assert "gone.network" in w.why("web.container")
    w.units["gone.network"] = quadlet("gone.network")
    w.settle()
    assert w.assigns[A, "web.container"] != before
    assert not w.why("web.container")


def test_machines_without_a_podman_that_knows_it_are_not_chosen_and_keep_what_they_have() -> None:
    w = world(OTHER, podman="")
    assert w.why("other.container") == "none of 3 machines fits: 3 has no podman with Quadlet, and 4.4 is needed"
    w.machines[B] = Machine(B, podman="5.4.2")
    w.settle()
    assert w.where("other.container") == B
    w.machines[B] = Machine(B)  # such as while podman is being upgraded
    w.settle()
    assert w.where("other.container") == B


def test_an_order_on_another_quadlet_brings_both_to_one_machine() -> None:
    late = replace(OTHER, name="late.container", options=(*OTHER.options, *parse_unit("[Unit]\nAfter=db.container")))
    w = world(DATA, NET, DB, OTHER, late)
    assert w.where("late.container") == w.where("db.container")


def plain(name: str, text: str) -> Unit:
    return Unit(name, tuple(parse_unit(text)), "launched")


@pytest.mark.parametrize(
    ("name", "text"),
    [
        ("late.container", "[Unit]\nAfter=other.service\n[Container]\nImage=a"),
        ("late.service", "[Unit]\nRequires=docker.service other.service"),
        ("a.service", "[Unit]\nAfter=other.service\n[X-Fleet]\nMachineOf=other.container"),
        ("other.timer", "[Timer]\nOnCalendar=daily"),
        ("a.timer", "[Timer]\nUnit=other.service"),
    ],
)
def test_so_does_one_on_its_service(name: str, text: str) -> None:
    w = world(OTHER, plain(name, text))
    assert w.where(name) == w.where("other.container") != ""


def test_orders_between_plain_units_place_nothing_as_upstream() -> None:
    w = world(OTHER, plain("a.service", "[Unit]\nAfter=b.service"), plain("b.service", "[Unit]\nAfter=docker.service"))
    assert {w.where(name) for name in w.units} == {A, B, C}


def test_who_has_data_stays_when_two_come_together() -> None:
    first = replace(OTHER, name="a.container")
    w = world(DATA, NET, DB, first)
    home = w.where("db.container")
    assert w.where("a.container") != home
    w.units["a.container"] = replace(first, options=(*first.options, *parse_unit("[Unit]\nAfter=db.service")))
    w.settle()
    assert w.where("a.container") == w.where("db.container") == home


def test_a_global_unit_cannot_wait_for_what_one_machine_has() -> None:
    w = world(OTHER, plain("a.container", "[Unit]\nAfter=other.container\n[X-Fleet]\nGlobal=true"))
    assert w.why("a.container") == "depends on other.container, which one machine has: make that global, too"
    assert not w.machines_with("a.container")
    w.units["other.container"] = replace_needs(OTHER, "Global=true")
    w.settle()
    assert len(w.machines_with("a.container")) == 3


@pytest.mark.parametrize("name", ["a.container", "z.container"])
@pytest.mark.parametrize("drains", [True, False])
def test_what_has_run_moves_with_the_others_and_does_not_run_again(name: str, drains: bool) -> None:
    w = world(DATA, NET, DB, quadlet(name, "Volume=data.volume:/data", "[Service]", "Type=oneshot"))
    home = w.where(name)
    w.states[home, name] = replace(w.states[home, name], done=w.units[name].revision)
    w.settle()
    if drains:
        w.machines[home] = replace(w.machines[home], draining=True)
    else:
        w.lose(home)
    w.settle()
    assert w.where("db.container") == w.where(name) not in ("", home)
    assert w.assigns[w.where(name), name].done
    assert w.why(name) == "has run to completion"


def test_those_that_go_together_need_the_newest_podman_that_one_needs() -> None:
    first, second = replace(WEB, name="a.container"), quadlet("b.container", "Memory=64m", "Network=app.network")
    w = world(NET)
    w.machines[C] = Machine(C, podman="5.8.6")
    w.units |= {first.name: first, second.name: second}
    w.settle()
    assert w.where("a.container") == w.where("b.container") == C


def test_presence_tells_the_release_of_podman() -> None:
    machine = Machine(A, podman="5.4.2")
    assert decode_machine("k", A, encode_machine(machine)).podman == "5.4.2"
    assert "podman" not in encode_machine(Machine(A))


def test_units_that_call_their_container_the_same_run_on_different_machines() -> None:
    units = [quadlet(f"w@{number}.container", "Image=w", "ContainerName=w") for number in (1, 2, 3, 4)]
    w = world(*units)
    assert {w.where(unit.name) for unit in units} == {A, B, C, ""}
    assert "runs w@1.container, which conflicts" in w.why("w@4.container")
    free = [quadlet(f"w@{number}.container", "Image=w", "ContainerName=w-%i") for number in (1, 2, 3, 4)]
    assert "" not in map(world(*free).where, [unit.name for unit in free])


@pytest.mark.parametrize(
    ("lines", "podman"),
    [
        (["Image=a"], "4.4"),
        (["Image=a", "Pod=p.pod"], "5.0"),
        (["Image=a", "Memory=64m"], "5.5"),
        (["Image=b.build"], "5.2"),
        (["Image=a", "Network=n.network"], "5.6"),
    ],
)
def test_a_machine_must_know_all_keys_also_of_the_parts(lines: list[str], podman: str) -> None:
    known = [
        quadlet("p.pod", "PodName=p", desired="inactive"),
        quadlet("b.build", "ImageTag=b"),
        quadlet("n.network", "InterfaceName=n"),
    ]
    w = world(quadlet("a.container", *lines), *known, podman="4.3.1")
    assert w.why("a.container") == f"none of 3 machines fits: 3 has podman 4.3.1, and {podman} is needed"
    w.machines[C] = Machine(C, podman=f"{podman}.0")
    w.settle()
    assert w.where("a.container") == C
