# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""What fleet_unit decides, as tables: no request is made here."""

from __future__ import annotations

import pytest
from ansible_collections.flotilla.cluster.plugins.module_utils._common.unit.actions import (
    Action,
    Observation,
    WantedUnit,
    judge,
    steps,
)
from ansible_collections.flotilla.cluster.plugins.module_utils._common.unit.file import parse_unit, unit_hash
from ansible_collections.flotilla.cluster.plugins.module_utils._common.unit.option import UnitOption
from ansible_collections.flotilla.cluster.plugins.module_utils._common.unit.progress import DONE, ENDED, WAITING
from ansible_collections.flotilla.cluster.plugins.module_utils._common.unit.records import Machine, Unit, UnitState
from ansible_collections.flotilla.cluster.plugins.module_utils._fleet.units import (
    names_to_fetch,
    parse_units,
    plan_units,
)

ONE = tuple(parse_unit("[Service]\nExecStart=/bin/one\n"))
TWO = tuple(parse_unit("[Service]\nExecStart=/bin/two\n"))
ROLLING = tuple(parse_unit("[Service]\nExecStart=/bin/one\n[X-Fleet]\nRollingUpdate=1\n"))
ONCE = tuple(parse_unit("[Service]\nType=oneshot\nExecStart=/bin/one\n[X-Fleet]\nRollingUpdate=1\n"))


def stored(desired: str = "launched", options: tuple[UnitOption, ...] = ONE, name: str = "a.service") -> Unit:
    return Unit(name, options, desired)


@pytest.mark.parametrize(
    ("there", "state", "options", "kind"),
    [
        (None, "launched", ONE, "created"),
        (None, "inactive", ONE, "created"),
        (None, "absent", None, "none"),
        (stored("launched"), "launched", ONE, "none"),
        (stored("launched"), "launched", None, "none"),
        (stored("launched"), "loaded", None, "state"),
        (stored("inactive"), "launched", ONE, "state"),
        (stored("launched"), "launched", TWO, "replaced"),
        (stored("inactive"), "inactive", TWO, "replaced"),
        (stored("launched"), "inactive", TWO, "replaced"),
        (stored("launched"), "absent", None, "deleted"),
    ],
)
def test_what_is_to_be_done(there, state, options, kind):
    (action,) = plan_units([WantedUnit("a.service", state, options)], {} if there is None else {there.name: there})
    assert (action.kind, action.state) == (kind, state)
    if state != "absent":
        assert action.options == (options or ONE)


def test_parts_of_quadlets_are_stored_whatever_is_asked_for_all():
    entries = [
        {"name": "data.volume", "content": "", "state": None},
        {"name": "web.container", "content": "[Container]\nImage=web\n", "state": None},
    ]
    part, unit = parse_units({"units": entries, "state": "launched"})
    assert (part.state, unit.state) == ("inactive", "launched")
    assert part.options
    assert parse_units({"units": entries, "state": "absent"})[0].state == "absent"


def test_templates_are_fetched_only_where_they_may_be_needed():
    wanted = [
        WantedUnit("t@1.service", "launched", None),
        WantedUnit("t@2.service", "launched", None),
        WantedUnit("own@1.service", "launched", ONE),
        WantedUnit("gone@1.service", "absent", None),
        WantedUnit("u@.service", "inactive", ONE),
        WantedUnit("u@1.service", "launched", None),
        WantedUnit("plain.service", "launched", None),
    ]
    assert names_to_fetch(wanted) == [*(unit.name for unit in wanted), "t@.service"]


def test_a_template_of_the_same_call_wins_over_the_stored_one():
    wanted = [WantedUnit("t@1.service", "launched", None), WantedUnit("t@.service", "inactive", TWO)]
    actions = plan_units(wanted, {"t@.service": stored("inactive", ONE, "t@.service")})
    assert [(action.kind, action.options) for action in actions] == [("created", TWO), ("replaced", TWO)]


def says(active: str, machine: str = "m1", options: tuple[UnitOption, ...] = ONE) -> UnitState:
    return UnitState("a.service", machine, unit_hash(options), "loaded", active, "x")


def seen(current: str, *states: UnitState, options: tuple[UnitOption, ...] = ONE) -> Observation:
    unit = Unit("a.service", options, "launched", current, "m1" if current != "inactive" else "")
    return Observation({unit.name: unit}, states, ())


def kind(state: str, observation: Observation, before: str = "launched") -> str:
    return judge(Action("a.service", "state", state, ONE, stored(before)), observation).kind


NOTHING = Observation({}, (), ())


@pytest.mark.parametrize(
    ("state", "observation", "result"),
    [
        ("absent", NOTHING, DONE),
        ("absent", Observation({}, (says("deactivating"),), ()), WAITING),
        ("absent", seen("inactive"), WAITING),
        ("launched", seen("launched", says("active")), DONE),
        # of the content before
        ("launched", seen("launched", says("active", options=TWO)), WAITING),
        ("launched", seen("launched", says("inactive")), ENDED),
        # what is updated copy by copy has to be up, unless it is there to end
        ("launched", seen("launched", says("inactive", options=ROLLING), options=ROLLING), WAITING),
        ("launched", seen("launched", says("inactive", options=ONCE), options=ONCE), ENDED),
    ],
)
def test_how_far_a_unit_is_from_what_was_asked(state, observation, result):
    assert kind(state, observation) == result


@pytest.mark.parametrize(("before", "result"), [("inactive", DONE), ("launched", WAITING)])
def test_only_what_was_launched_is_stopped(before, result):
    assert kind("loaded", seen("loaded", says("activating")), before) == result


def test_what_goes_and_what_comes_are_steps_of_their_own():
    def wanted(names: str, state: str) -> list[WantedUnit]:
        return [WantedUnit(f"{name}.service", state, None if state == "absent" else ONE) for name in names]

    there = {f"{name}.service": stored(name=f"{name}.service") for name in "abxy"}
    actions = plan_units([*wanted("x", "absent"), *wanted("abc", "launched"), *wanted("zy", "absent")], there)
    assert [[action.name[0] for action in step] for step in steps(actions)] == [["x"], ["a", "b", "c", "z"], ["y"]]
    # a run that has nothing to take away looks once
    actions = plan_units([*wanted("z", "absent"), *wanted("ab", "launched"), *wanted("v", "absent")], there)
    assert len(steps(actions)) == 1


def test_what_comes_after_others_is_a_step_of_its_own_unless_it_stays_as_it_is():
    names = {"a": "", "b": "a", "c": "", "d": "b"}
    wanted = [
        WantedUnit(f"{name}.service", "launched", ONE, frozenset(f"{other}.service" for other in after))
        for name, after in names.items()
    ]
    there = {f"{name}.service": stored(name=f"{name}.service") for name in names}
    assert [[action.name[0] for action in step] for step in steps(plan_units(wanted, {}))] == [["a"], ["b", "c"], ["d"]]
    assert len(steps(plan_units(wanted, there))) == 1


@pytest.mark.parametrize(("content", "count"), [(ONE, 1), (TWO, 2)])
def test_a_unit_that_restarts_with_another_is_awaited_after_that(content, count):
    part = (UnitOption("Unit", "PartOf", "a.service"), *ONE)
    wanted = [WantedUnit("a.service", "launched", content), WantedUnit("b.service", "launched", part)]
    there = {"a.service": stored(), "b.service": stored(options=part, name="b.service")}
    assert len(steps(plan_units(wanted, there))) == count


def everywhere(extra: str, *states: UnitState, ids: str = "12") -> Observation:
    options = tuple(parse_unit("[Service]\nExecStart=/bin/one\n[X-Fleet]\nGlobal=true\n" + extra))
    found = [UnitState(s.name, s.machine_id, unit_hash(options), s.load, s.active, s.sub) for s in states]
    machines = [Machine(f"m{number}", "", {"zone": number}) for number in ids]
    return Observation({"a.service": Unit("a.service", options, "launched")}, found, machines)


@pytest.mark.parametrize(
    ("observation", "result"),
    [
        (everywhere("", says("active"), says("active", machine="m2")), DONE),
        (everywhere("", says("active")), WAITING),
        (everywhere("MachineMetadata=zone=1\n", says("active")), DONE),
        # no machine fits, and the engine has yet to say so
        (everywhere("MachineMetadata=zone=9\n"), WAITING),
        # with conflicts only the machines know which of them run it
        (everywhere("Conflicts=b.service\n", says("active")), DONE),
        (everywhere("Conflicts=b.service\n"), WAITING),
    ],
)
def test_a_global_unit_is_meant_for_the_machines_that_fit(observation, result):
    assert kind("launched", observation) == result
