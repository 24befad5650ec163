# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Which Quadlets go to one machine, and what the machine gets with them."""

from dataclasses import replace

import pytest
from world import A, B, C, World

from flotilla.common.unit.file import parse_unit
from flotilla.common.unit.name import is_part, is_template
from flotilla.common.unit.quadlet import quadlet_options, sources
from flotilla.fleetd.agent.local import Way, way_to
from flotilla.fleetd.data.volume_store import moved
from flotilla.fleetd.leader.rebalance import rebalance
from flotilla.messages.volumes import MoveKind, MoveState
from flotilla.store.model import JobState, Machine, Unit, decode_machine, encode_machine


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
CACHE = quadlet("db.container", "Image=db", "Volume=data.volume:/data", "Network=app.network", needs="Sticky=false")
WEB = quadlet("web.container", "Image=web", "Network=app.network")
OTHER = quadlet("other.container", "Image=other")


def move(w: World, source: str, target: str) -> None:
    """Move all volumes of a machine, as the leader does."""
    group = [
        replace(one, move=MoveState.begin(MoveKind.SHUTDOWN, target, "t"))
        for one in w.volumes.values()
        if one.machine == source
    ]
    w.volumes |= {one.key: one for one in group}
    w.settle()
    assert not [name for (machine, name), copy in w.assigns.items() if machine == source and not copy.done]
    w.volumes = {key: one for key, one in w.volumes.items() if key[0] != source} | {
        one.key: one for one in moved(group)
    }
    w.settle()


def test_a_container_comes_with_the_parts_that_it_names() -> None:
    w = world(DATA, NET, DB)
    copy = w.assigns[A, "db.container"]
    assert [o for o in copy.options if o.section.startswith("data.volume:")]
    assert copy.hash == DB.hash  # what clients compare is the user's file
    assert not w.machines_with("data.volume")


def test_those_that_share_a_network_run_on_one_machine_and_move_together() -> None:
    w = world(DATA, NET, CACHE, WEB, OTHER)
    assert w.where("db.container") == w.where("web.container") != w.where("other.container")
    lost = w.where("db.container")
    w.lose(lost)
    w.step()
    assert w.where("db.container") == w.where("web.container") not in ("", lost)


def test_what_comes_again_goes_to_its_volume_and_waits_for_it() -> None:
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
    assert w.where("db.container") == home
    w.lose(home)
    w.settle()
    assert w.why("db.container") == f"sticks to machine {home}, which is not present"
    w.units["db.container"] = CACHE
    w.settle()
    assert [key[0] for key in w.volumes] == [w.where("db.container")] != [home]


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


def test_a_timer_that_moves_waits_until_its_service_has_moved() -> None:
    job = quadlet("dump.container", "Volume=data.volume:/data", needs="Sticky=false", desired="loaded")
    w = world(DATA, NET, CACHE, job, plain("dump.timer", "[Timer]\nOnCalendar=daily"))
    home = w.where("dump.timer")
    w.machines[home] = replace(w.machines[home], draining=True)
    w.step()
    w.states = {key: state for key, state in w.states.items() if key[1] == job.name}
    w.step()
    assert w.where("db.container") not in ("", home)
    assert not w.machines_with("dump.timer")
    w.settle()
    assert w.where("dump.timer") == w.where(job.name) == w.where("db.container")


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
        move(w, home, C)
    else:
        w.lose(home)
        w.volumes.clear()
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


# -- data --------------------------------------------------------------------------

STORAGE = [
    "Volume=db:/data",
    "Volume=%N-data:/data:Z",
    "Volume=/srv/db:/data",
    "Volume=%h/db:/data",
    "Mount=type=volume,source=db,destination=/data",
    "Mount=type=bind,src=/srv/db,dst=/data",
    "PodmanArgs=--memory 1g -v db:/data",
    "PodmanArgs=--mount=type=volume,src=db,dst=/data",
    "Rootfs=/srv/root",
]


def container(name: str, *lines: str, needs: str = "") -> Unit:
    return quadlet(f"{name}.container", "Image=a", *lines, needs=needs)


def deploy(w: World, *units: Unit) -> None:
    w.units |= {unit.name: unit for unit in units}
    w.settle()


def destroy(w: World, *names: str) -> None:
    for name in names:
        del w.units[name]
    w.settle()


def crowd(w: World, machine: str) -> None:
    """Make the machine the last one that a new unit would go to."""
    deploy(w, *(plain(f"{machine[0]}{n}.service", f"[X-Fleet]\nMachineID={machine}") for n in range(4)))


@pytest.mark.parametrize(
    "unit", [*(container("db", line) for line in STORAGE), quadlet("db.pod", STORAGE[0]), quadlet("db.kube", "Yaml=/a")]
)
def test_a_unit_returns_to_its_data_however_it_names_them(unit: Unit) -> None:
    w = world(unit)
    destroy(w, unit.name)
    crowd(w, A)
    deploy(w, unit)
    assert w.where(unit.name) == A


@pytest.mark.parametrize(
    "lines",
    [
        ["Volume=/data"],
        ["Volume=/etc/localtime:/a"],
        ["Volume=/srv/a:/a:ro"],
        ["Volume=%t/a:/a"],
        [STORAGE[0], "Volume="],
    ],
)
def test_what_holds_no_data_leaves_no_record(lines: list[str]) -> None:
    w = world(container("db", *lines))
    destroy(w, "db.container")
    assert not w.targets


def test_a_renamed_unit_finds_the_data_also_after_they_have_moved() -> None:
    w = world(container("a", STORAGE[0]))
    destroy(w, "a.container")
    crowd(w, A)
    deploy(w, container("b", STORAGE[0]))
    assert w.where("b.container") == A
    destroy(w, *(name for name in list(w.units) if name.endswith(".service")))
    move(w, A, C)
    destroy(w, "b.container")
    deploy(w, container("a", STORAGE[0]))
    assert w.where("a.container") == C


def test_a_volume_on_a_file_server_keeps_no_unit_on_its_machine() -> None:
    w = world(quadlet("far.volume", "Type=nfs", "Device=host:/"), container("a", "Volume=far.volume:/data"))
    w.lose(A)
    w.settle()
    assert (w.where("a.container"), w.volumes) == (B, {})


def test_a_running_unit_goes_to_a_volume_that_another_machine_has() -> None:
    w = world(container("a", STORAGE[0]), container("b"))
    destroy(w, "a.container")
    deploy(w, container("b", STORAGE[0]))
    assert (w.machines_with("b.container"), list(w.volumes)) == ([A], [(A, "db")])


def test_a_unit_waits_for_room_on_the_machine_with_its_data() -> None:
    db = container("db", STORAGE[0], "PublishPort=80:80")
    w = world(db)
    destroy(w, db.name)
    deploy(w, container("web", "PublishPort=80:80"))
    deploy(w, db)
    assert w.why(db.name) == f"sticks to machine {A}, which runs web.container, which conflicts over port 80/tcp"
    destroy(w, "web.container")
    assert w.where(db.name) == A


def test_a_unit_that_returns_to_its_group_restarts_no_other() -> None:
    first = container("a", "Volume=data.volume:/data")
    w = world(DATA, NET, DB, first)
    destroy(w, first.name)
    w.units[first.name] = first
    assert [change.name for change in w.step()] == [first.name]


def test_rebalancing_moves_no_unit_away_from_its_data() -> None:
    w = World(machines={A: Machine(A, podman="5.4.2")})
    deploy(w, container("a", "Volume=a:/a"), container("b", "Volume=b:/a"), container("c"), container("d", STORAGE[2]))
    w.machines[B] = Machine(B, podman="5.4.2")
    assert [move.name for move in rebalance(w.snapshot(), 9)] == ["c.container"]


@pytest.mark.parametrize("line", ["Network=app.network", "Volume=a:/more"])
def test_units_with_data_on_two_machines_are_not_brought_together(line: str) -> None:
    w = world(NET, container("a", "Volume=a:/a", "Network=app.network"), container("b", "Volume=b:/b"))
    before = dict(w.assigns)
    deploy(w, container("b", "Volume=b:/b", line))
    assert w.assigns == before
    assert (w.why("a.container"), w.why("b.container")[:7]) == ("", "cannot ")
    assert "flotilla volume move" in w.why("b.container")
    deploy(w, container("b", "Volume=b:/b", line, needs=f"MachineID={A}"))
    assert w.assigns == before
    w.volumes = {(A, one.name): replace(one, machine=A, previous=(B,)) for one in w.volumes.values()}
    w.settle()
    assert w.where("a.container") == w.where("b.container") == A


# -- names and ports -----------------------------------------------------------------


@pytest.mark.parametrize(
    ("one", "other"),
    [
        ("ContainerName=vpn", "Network=container:vpn"),
        ("ContainerName=%N-1", "PodmanArgs=--pid container:a-1"),
        ("PodmanArgs=--name vpn", "PodmanArgs=--net=container:vpn"),
        ("Label=a", "PodmanArgs=--volumes-from systemd-a:ro"),
        ("Label=a", "PodmanArgs=--requires=systemd-a"),
        ("Label=a", "Network=a.container"),
        ("Volume=db:/a", "Mount=type=volume,src=db,dst=/a,ro"),
        ("Volume=data.volume:/a", "Volume=systemd-data:/a"),
        ("Volume=/srv/a/b:/a", "Volume=/srv/a/:/a:ro"),
        ("Volume=/srv/a:/a", "Volume=/srv/a/b:/a:ro"),
        ("Network=lan", "Network=lan:alias=b"),
        ("Network=app.network", "PodmanArgs=--network systemd-app"),
    ],
)
def test_every_way_to_name_another_unit_brings_both_to_one_machine(one: str, other: str) -> None:
    w = world(DATA, NET, container("a", one), container("b", other))
    assert w.where("a.container") == w.where("b.container") != ""
    w.lose(w.where("a.container"))
    w.settle()
    assert w.where("a.container") == w.where("b.container") != ""


@pytest.mark.parametrize("line", ["Network=host", "Volume=/srv/a:/a:ro", "Volume=/tmp:/tmp", "Volume=%N:/a"])
def test_what_joins_nothing(line: str) -> None:
    w = world(container("a", line), container("b", line))
    assert w.where("a.container") != w.where("b.container")


@pytest.mark.parametrize(
    ("lines", "service"),
    [
        (["Network=systemd-app"], "app-network.service"),
        (["[Unit]", "Wants=data-volume.service"], "data-volume.service"),
        (["Network=container:systemd-other"], "other.service"),
    ],
)
def test_a_unit_starts_after_what_makes_the_name_that_it_uses(lines: list[str], service: str) -> None:
    unit = container("a", *lines)
    w = world(DATA, NET, OTHER, unit)
    copy = w.assigns[w.where(unit.name), unit.name]
    assert f"Requires={service}\nAfter={service}\n" in sources(unit.name, copy.options)[unit.name]
    assert copy.hash == unit.hash
    assert way_to(copy.options, unit.options) is Way.REWRITE, "an upgrade of fleet must not restart it"


@pytest.mark.parametrize(
    ("one", "other", "collide"),
    [
        ("PublishPort=8080:80", "PublishPort=8080:81", True),
        ("PublishPort=8080:80", "PublishPort=127.0.0.1:8080:80/tcp", True),
        ("PublishPort=[::]:8000-8090:8000-8090", "PodmanArgs=-p 8080:80", True),
        ("PublishPort=8080:80", "PodmanArgs=--publish=8080:80", True),
        ("IP=10.88.0.9", "IP=10.88.0.9", True),
        ("ContainerName=systemd-b", "Label=a", True),
        ("PublishPort=53:53", "PublishPort=53:53/udp", False),
        ("PublishPort=127.0.0.1:80:80", "PublishPort=127.0.0.2:80:80", False),
        ("PublishPort=80", "PublishPort=80", False),
        ("PublishPort=127.0.0.1::80", "PublishPort=127.0.0.1::80", False),
    ],
)
def test_units_that_need_the_same_of_a_machine_run_on_different_ones(one: str, other: str, collide: bool) -> None:
    w = world()
    crowd(w, B)
    crowd(w, C)
    deploy(w, container("a", one), container("b", other))
    assert (w.where("a.container") != w.where("b.container")) is collide


def test_a_group_goes_where_the_ports_of_all_its_units_are_free() -> None:
    w = world(container("old", "PublishPort=80:80"))
    crowd(w, B)
    crowd(w, C)
    deploy(w, quadlet("p.pod", "PublishPort=80:80"), container("a", "Pod=p.pod"))
    assert w.where("p.pod") == w.where("a.container") == B


@pytest.mark.parametrize(("line", "moves"), [("Label=a", True), (STORAGE[0], False)])
def test_an_update_takes_no_port_from_a_unit_that_has_it(line: str, moves: bool) -> None:
    w = world()
    crowd(w, B)
    crowd(w, C)
    deploy(w, container("a", "PublishPort=80:80"), container("b", line))
    deploy(w, container("b", line, "PublishPort=80:80"))
    assert (w.where("a.container"), w.where("b.container") != A) == (A, moves)
    assert w.why("b.container").startswith("cannot have port 80/tcp, which a.container has") is not moves


def test_a_port_of_a_global_unit_is_taken_everywhere() -> None:
    w = world(container("proxy", "PublishPort=80:80", needs="Global=true"), container("a"))
    deploy(w, container("a", "PublishPort=80:80"), container("b", "PublishPort=80:80", needs="Global=true"))
    assert w.machines_with("proxy.container") == [A, B, C]
    assert w.why("a.container").startswith("cannot have port 80/tcp")
    assert "conflicts over port 80/tcp" in w.why("b.container")
