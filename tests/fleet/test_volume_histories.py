# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""What has had data never starts with none, with older data or with a second writer, in generated histories.

The planner, the scheduler and the choice of moves are the real ones. Disks are dictionaries: each run of a unit writes
a new version of its volumes.
"""

from __future__ import annotations

import contextlib
import os
from dataclasses import replace
from typing import Any

from hypothesis import HealthCheck, settings
from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, invariant, precondition, rule
from support.planning import StillCluster, plan_sources, report
from world import A, B, C, World

from flotilla.common.releases import Release
from flotilla.common.unit.file import parse_unit, serialize
from flotilla.common.unit.name import expand
from flotilla.common.volumes import MovePlan, Volume
from flotilla.deploy.application import Sources
from flotilla.deploy.plan import ReleasePlan, plan_rollback
from flotilla.deploy.stored import claims_of
from flotilla.etcd import KV, WatchEvent
from flotilla.fleetd.engine.image import Image
from flotilla.fleetd.keys import Keys
from flotilla.fleetd.model import Machine, Target, Unit, encode_machine
from flotilla.fleetd.volumes.store import aborted, moved
from flotilla.fleetd.volumes.users import RefusedError, Users

machines = st.sampled_from([A, B, C])
mounts = st.lists(st.sampled_from(["rows", "files", "logs", "/srv/shop"]), max_size=2, unique=True)
applications = st.dictionaries(
    st.sampled_from(["db", "web", "worker"]), st.tuples(mounts, st.integers(0, 4)), min_size=1
)


def service(name: str, volumes: list[str], kind: int) -> dict[str, Any]:
    """Most are one replica; some have two with a volume each, and some ask for a machine."""
    if kind == 0:
        return {
            "name": name,
            "image": name,
            "replicas": 2,
            "volumes": [f"{one}-%i:/{n}" for n, one in enumerate(volumes)],
        }
    constraints = {"machine_id": C} if kind == 1 else {}
    return {
        "name": name,
        "image": name,
        "volumes": [f"{one}:/{n}" for n, one in enumerate(volumes)],
        "constraints": constraints,
    }


class Histories(RuleBasedStateMachine):
    def __init__(self) -> None:
        super().__init__()
        self.world = World(machines={one: Machine(one) for one in (A, B, C)})
        self.disks: dict[str, dict[str, int]] = {one: {} for one in (A, B, C)}
        self.newest: dict[str, int] = {}
        self.releases: list[Release] = []
        self.current = Release()
        self.drained: set[str] = set()

    def cluster(self) -> StillCluster:
        world = self.world
        units = [
            {
                "name": name,
                "state": unit.desired,
                "content": serialize(unit.options),
                "machine": world.targets.get(name, Target()).last_machine,
            }
            for name, unit in world.units.items()
        ]
        reports = [report(one, volumes=tuple(self.disks[one])) for one in sorted(world.machines)]
        missing = tuple(one for one in self.disks if one not in world.machines)
        return StillCluster(units, reports, missing=missing, current=self.current, volumes=[*world.volumes.values()])

    def users(self) -> Users:
        image, snapshot = Image(Keys()), self.world.snapshot()
        for name in ("units", "targets", "assigns", "states", "volumes"):
            getattr(image, name).update(getattr(snapshot, name))
        for machine in snapshot.machines.values():
            key = image.keys.presence(machine.id)
            image.apply(WatchEvent(key, KV(key, encode_machine(machine).encode(), 1, 1), 1))
        image.draining.update(dict.fromkeys(self.drained, "{}"))
        return Users(image)

    def roll_out(self, plan: ReleasePlan) -> None:
        """One unit after the other, so that the scheduler never sees a group as a whole."""
        self.world.volumes |= {one.key: one for one in plan.volumes if one.key not in self.world.volumes}
        for unit in plan.release.units:
            if unit.state == "absent":
                self.world.units.pop(unit.name, None)
            else:
                self.world.units[unit.name] = Unit(unit.name, tuple(parse_unit(unit.content)), unit.state)  # type: ignore[arg-type]
            self.run()
        self.releases.append(plan.release)
        self.current = plan.release

    def run(self) -> None:
        self.world.settle()
        written: dict[str, str] = {}
        for (machine, name), copy in sorted(self.world.assigns.items()):
            held = claims_of(serialize(copy.options)).volumes if machine in self.world.machines else ()
            for volume in (expand(one, name) for one in held):
                disk = self.disks[machine]
                assert written.setdefault(volume, machine) == machine, f"{volume} has writers on two machines"
                assert disk.get(volume, 0) == self.newest.get(volume, 0), f"{name} lacks the newest {volume}"
                disk[volume] = self.newest[volume] = disk.get(volume, 0) + 1
                record = self.world.volumes[machine, volume]
                self.world.volumes[machine, volume] = replace(record, used=True)

    @rule(application=applications)
    def deploy(self, application: dict[str, tuple[list[str], int]]) -> None:
        """Renames, shares, unshares and scales, as each application is unrelated to the one before."""
        services = [service(name, *description) for name, description in application.items()]
        planned = plan_sources(Sources("shop", services=services), self.cluster())
        if not planned.errors:
            self.roll_out(planned.plan)

    @rule()
    def remove(self) -> None:
        self.world.units.clear()
        self.current = Release()

    @precondition(lambda self: self.releases)
    @rule(back=st.integers(1, 4))
    def roll_back(self, back: int) -> None:
        plan = plan_rollback(self.releases[-min(back, len(self.releases))], self.cluster().state("shop"))
        if not plan.errors:
            self.roll_out(plan)

    @precondition(lambda self: len(self.world.machines) > 1)
    @rule(machine=machines)
    def kill(self, machine: str) -> None:
        if machine in self.world.machines:
            self.world.lose(machine)
            self.end_moves(
                [one for one in self.world.volumes.values() if one.target and machine in (one.machine, one.target)]
            )

    @rule(machine=machines)
    def come_back(self, machine: str) -> None:
        self.drained.discard(machine)
        self.world.machines[machine] = Machine(machine)

    @rule(machine=machines)
    def drain(self, machine: str) -> None:
        if machine in self.world.machines:
            for plan in self.users().plan_drain(machine)[0]:
                self.begin(plan)
            self.drained.add(machine)
            self.world.machines[machine] = Machine(machine, draining=True)

    def begin(self, plan: MovePlan) -> None:
        token = os.urandom(4).hex()
        self.world.volumes |= {one.key: replace(one, target=plan.target, token=token) for one in plan.volumes}

    def end_moves(self, volumes: list[Volume]) -> None:
        self.world.volumes |= {one.key: replace(one, leftovers={}) for one in aborted(volumes, "it was cut")}

    @precondition(lambda self: self.world.volumes)
    @rule(which=st.integers(0, 9), to=machines)
    def begin_move(self, which: int, to: str) -> None:
        volumes = [self.world.volumes[key] for key in sorted(self.world.volumes)]
        with contextlib.suppress(RefusedError):
            self.begin(self.users().plan_move(volumes[which % len(volumes)], to))

    @precondition(lambda self: any(one.token for one in self.world.volumes.values()))
    @rule(fails=st.sampled_from([False, False, True]))
    def go_on_moving(self, fails: bool) -> None:
        token = next(one.token for _key, one in sorted(self.world.volumes.items()) if one.token)
        group = [one for one in self.world.volumes.values() if one.token == token]
        users, source, target = self.users(), group[0].machine, group[0].target
        has_grown = any(other not in group for one in group for other in users.group(one))
        if fails or has_grown or any((target, one.name) in self.world.volumes for one in group):
            self.end_moves(group)
        elif not group[0].stopped:
            self.world.volumes |= {one.key: replace(one, stopped=True) for one in group}
        else:
            assert not [name for name in users.of(group) if (source, name) in self.world.assigns]
            for old, new in zip(group, moved(group), strict=True):
                del self.world.volumes[old.key]
                self.world.volumes[new.key] = replace(new, leftovers={})
                if old.name in self.disks[source]:  # the old copy stays, as that of a folder does
                    self.disks[target][old.name] = self.disks[source][old.name]

    @invariant()
    def no_unit_has_other_data(self) -> None:
        self.run()

    def teardown(self) -> None:
        """Caution must not be the only reason: once all machines are back and no move is on, all units run."""
        for machine in self.disks:
            self.come_back(machine)
        self.end_moves([one for one in self.world.volumes.values() if one.token])
        self.run()
        waiting = {name: self.world.why(name) for name, unit in self.world.units.items() if unit.desired != "inactive"}
        assert not any(waiting.values()), waiting


TestHistories = Histories.TestCase
TestHistories.settings = settings(
    max_examples=int(os.environ.get("HISTORIES", "60")),
    stateful_step_count=25,
    deadline=None,
    suppress_health_check=list(HealthCheck),
)
