# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The scheduler spares the work for units that are at rest, and decides as if it did not."""

from dataclasses import replace
from itertools import combinations

import pytest
from world import A, B, World, unit, world

from flotilla.common.unit.records import FAILED_EARLIER
from flotilla.fleetd.leader.scheduler import Planner, plan
from flotilla.store.model import Claims, Failed, Unit

NAME = "web@1.service"
KEY = A, NAME


class ThoroughPlanner(Planner):
    def _is_at_rest(self, name: str) -> bool:
        return False


def replica(name: str, **fleet: str) -> Unit:
    return replace(unit(name, **fleet), claims=Claims(container="web-%i"))


def running(*units: Unit) -> World:
    w = world(*units, machines="ab")
    w.states = {key: replace(state, sub="running") for key, state in w.states.items()}
    return w


def test_only_what_has_changed_is_worked_out(monkeypatch: pytest.MonkeyPatch) -> None:
    others = [replica(f"other@{number}.service", Data=f"data{number}") for number in range(20)]
    w = running(*others, replica(NAME), unit("web@.service", "inactive"), unit("job.timer"))
    w.units[NAME] = replica(NAME, StartFirst="true")
    looked_at, change = [], Planner._change
    monkeypatch.setattr(Planner, "_change", lambda self, name: looked_at.append(name) or change(self, name))
    assert [one.name for one in w.step()] == looked_at == [NAME]


def list_disturbances(w: World) -> list[tuple[str, object, object]]:
    """Return records that differ in one thing from those at rest, each after its field and key; None removes one."""
    own, copy, state, target = w.units[NAME], w.assigns[KEY], w.states[KEY], w.targets[NAME]
    units = [{"desired": "inactive"}, {"desired": "loaded"}, {"revision": 99}, {"options": own.options[1:]}]
    units += [{"options": unit(NAME, **{key: value}).options} for key, value in (("Global", "true"), ("MachineID", B))]
    copies = [{"done": True}, {"failed": True}, {"desired": "loaded"}, {"revision": 98}, {"options": ()}]
    states = [{"sub": "exited"}, {"sub": FAILED_EARLIER}, {"active": "failed"}, {"done": own.revision}]
    states += [{"keeps_failing": True}, {"hash": "old"}]
    targets = [{"reason": "why"}, {"done": own.revision}, {"leaves": B}, {"data": B}, {"machine": B}]
    targets += [{"exited": own.hash}, {"failed_with": own.hash}, {"failed": Failed((B,), 97)}]
    changed = [
        ("units", NAME, own, units),
        ("assigns", KEY, copy, copies),
        ("states", KEY, state, states),
        ("targets", NAME, target, targets),
        ("machines", A, w.machines[A], [{"draining": True}, {"faults": {"memory": "is full"}}]),
    ]
    return [
        *((kind, key, replace(record, **one)) for kind, key, record, changes in changed for one in changes),
        *((kind, key, None) for kind, key, _record, _changes in changed),
        ("assigns", (B, NAME), copy),
        ("states", (B, NAME), replace(state, machine=B, sub="exited")),
        ("moves", NAME, A),
        ("moves", NAME, B),
        ("waiting", NAME, "waits"),
    ]


@pytest.mark.parametrize("fleet", [{}, {"Data": "data"}, {"StartFirst": "true", "RollingUpdate": "1"}], ids=str)
def test_the_plan_is_the_same_after_any_one_or_two_disturbances(fleet: dict[str, str]) -> None:
    w = running(replica(NAME, **fleet))
    disturbances = list_disturbances(w)
    for chosen in (*combinations(disturbances, 1), *combinations(disturbances, 2)):
        given = w.snapshot()
        for kind, key, record in chosen:
            getattr(given, kind).pop(key, None)
            getattr(given, kind).update({key: record} if record else {})
        assert plan(given) == ThoroughPlanner(given).run(), chosen
