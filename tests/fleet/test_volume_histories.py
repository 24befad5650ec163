# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""What has had data never starts with none, with older data or with a second writer, in generated histories.

The planner, the scheduler, the choice of moves, standbys and failovers, and a machine's check of its volumes are the
real ones. Disks are dictionaries: each run of a unit appends a new row to its volumes.
"""

from __future__ import annotations

import contextlib
import itertools
import os
from dataclasses import replace
from pathlib import Path
from typing import Any, NamedTuple, cast

from hypothesis import HealthCheck, event, settings
from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, initialize, invariant, precondition, rule
from support.planning import StillCluster, plan_sources, report
from world import A, B, C, World

from flotilla.client.errors import CtlError
from flotilla.common.releases import Release
from flotilla.common.unit.claim import Claims
from flotilla.common.unit.file import requirements, serialize
from flotilla.common.unit.name import expand
from flotilla.common.volumes import BACKUP, STANDBY, MovePlan, StoredSnapshot, Volume
from flotilla.deploy.sources import Sources
from flotilla.etcd import KV, WatchEvent
from flotilla.fleetd.cluster.keys import Keys
from flotilla.fleetd.cluster.model import Machine, Target, Unit, encode_machine
from flotilla.fleetd.engine.image import Image
from flotilla.fleetd.volumes.leader import WorkError
from flotilla.fleetd.volumes.standby import choose_standby, may_fail_over
from flotilla.fleetd.volumes.store import aborted, moved, moving
from flotilla.fleetd.volumes.users import RefusedError, Users
from flotilla.node.storage import Marker, Storage
from flotilla.node.volume_tasks import require_current
from flotilla.plan.release import ReleasePlan, plan_rollback

machines = st.sampled_from([A, B, C])
mounts = st.lists(st.sampled_from(["rows", "files", "logs", "/srv/shop"]), max_size=2, unique=True)
applications = st.dictionaries(
    st.sampled_from(["db", "web", "worker"]), st.tuples(mounts, st.integers(0, 4)), min_size=1
)
with_standby = st.dictionaries(
    st.sampled_from(["db", "web"]), st.tuples(st.sampled_from([["rows"], ["rows", "files"]]), st.just(2)), min_size=1
)
BACKED_UP = {"backup": {"target": "sftp:b@b:/b", "password": "word"}}
Rows = tuple[int, ...]


class Stored(NamedTuple):
    """A volume on a disk, with as much of a :class:`Storage` as its check needs."""

    rows: Rows = ()
    generation: int = 0
    name: str = ""

    @property
    def path(self) -> Path | None:
        return Path() if self.generation else None

    def marker(self) -> Marker | None:
        return Marker(self.generation) if self.generation else None

    def is_empty(self) -> bool:
        return not self.rows

    def has_lost_its_disk(self) -> bool:
        return False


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
        self.disks: dict[str, dict[str, Stored]] = {one: {} for one in (A, B, C)}
        self.newest: dict[str, Rows] = {}
        self.backups: dict[str, Rows] = {}
        self.snapshots: dict[tuple[str, str], StoredSnapshot] = {}
        self.copies: dict[str, dict[str, Rows]] = {}
        """What the standby copy on each machine has."""
        self.numbers = itertools.count(1)
        self.claims: dict[object, Claims] = {}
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
                "claims": unit.claims,
                "machine": world.targets.get(name, Target()).last_machine,
            }
            for name, unit in world.units.items()
        ]
        reports = [report(one, volumes=tuple(self.disks[one])) for one in sorted(world.machines)]
        missing = tuple(one for one in self.disks if one not in world.machines)
        return StillCluster(units, reports, missing=missing, current=self.current, volumes=[*world.volumes.values()])

    def image(self) -> Image:
        image, snapshot = Image(Keys()), self.world.snapshot()
        for name in ("units", "targets", "assigns", "states", "volumes"):
            getattr(image, name).update(getattr(snapshot, name))
        for machine in snapshot.machines.values():
            key = image.keys.presence(machine.id)
            image.apply(WatchEvent(key, KV(key, encode_machine(machine).encode(), 1, 1), 1))
        image.draining.update(dict.fromkeys(self.drained, "{}"))
        image.snapshots.update(self.snapshots)
        return image

    def users(self) -> Users:
        return Users(self.image())

    def is_current(self, volume: Volume) -> bool:
        """Whether its machine lets it be used or copied."""
        try:
            if volume.used:
                stored = self.disks[volume.machine].get(volume.name, Stored())
                require_current(cast("Storage", stored), volume.generation)
        except CtlError:
            event("a machine has refused a volume")
            return False
        return True

    def roll_out(self, plan: ReleasePlan) -> None:
        """One unit after the other, so that the scheduler never sees a group as a whole."""
        self.world.volumes |= {one.key: one for one in plan.volumes if one.key not in self.world.volumes}
        for unit in plan.release.units:
            if unit.state == "absent":
                self.world.units.pop(unit.name, None)
            else:
                self.claims[unit.options] = unit.claims
                self.world.units[unit.name] = Unit(unit.name, unit.options, unit.state, claims=unit.claims)  # type: ignore[arg-type]
            self.run()
        self.releases.append(plan.release)
        self.current = plan.release

    def run(self) -> None:
        self.world.settle()
        written: dict[str, str] = {}
        for (machine, name), copy in sorted(self.world.assigns.items()):
            held = self.claims[copy.options].volumes if machine in self.world.machines else ()
            records = [self.world.volumes[machine, expand(one, name)] for one in held]
            for record in records if all(map(self.is_current, records)) else ():
                volume, rows = record.name, self.disks[machine].get(record.name, Stored()).rows
                assert written.setdefault(volume, machine) == machine, f"{volume} has writers on two machines"
                assert rows == self.newest.get(volume, ()), f"{name} lacks the newest {volume}"
                self.newest[volume] = (*rows, next(self.numbers))
                self.disks[machine][volume] = Stored(self.newest[volume], record.generation)
                self.world.volumes[record.key] = replace(record, used=True)

    @rule(application=applications, is_saved=st.booleans())
    def deploy(self, application: dict[str, tuple[list[str], int]], is_saved: bool) -> None:
        """Renames, shares, unshares and scales, as each application is unrelated to the one before."""
        self.submit(application, BACKED_UP if is_saved else {})

    @rule(application=with_standby)
    def deploy_with_standby(self, application: dict[str, tuple[list[str], int]]) -> None:
        self.submit(application, {"standby": "1m"})
        self.copy_and_back_up()

    @initialize(application=with_standby, more=st.sampled_from([{}, BACKED_UP, {"standby": "1m"}]))
    def start(self, application: dict[str, tuple[list[str], int]], more: dict[str, Any]) -> None:
        self.submit(application, more)
        self.copy_and_back_up()

    def submit(self, application: dict[str, tuple[list[str], int]], more: dict[str, Any]) -> None:
        services = [{**service(name, *one), **(more if one[0] else {})} for name, one in application.items()]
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

    @precondition(lambda self: self.world.volumes)
    @rule(which=st.integers(0, 9), at_once=st.booleans())
    def lose_and_recover(self, which: int, at_once: bool) -> None:
        """Kill a machine with data. The cluster fails over if it may; else a person restores a backup, if any."""
        volume = self.volume(which)
        if len(self.world.machines) > 1:
            self.kill(volume.machine)
        image, volume = self.image(), self.world.volumes[volume.key]
        own = (users := Users(image)).protection(volume)
        origin = STANDBY if own and may_fail_over(own, users, image) else BACKUP
        with contextlib.suppress(RefusedError):
            if image.is_gone(volume.machine):
                self.begin(users.plan_move(volume, "", origin), origin)
                if at_once:
                    self.run()
                    self.go_on_moving(fails=False)

    @rule(machine=machines)
    def reinstall(self, machine: str) -> None:
        """It keeps its id, so only the machine can tell that its data are gone."""
        self.disks[machine].clear()
        self.copies.pop(machine, None)

    @precondition(lambda self: self.world.volumes)
    @rule()
    def copy_and_back_up(self) -> None:
        users = Users(image := self.image())
        usable = [one for one in image.volumes.values() if not image.is_gone(one.machine) and self.is_current(one)]
        rows = {one.key: self.disks[one.machine].get(one.name, Stored()).rows for one in usable if not one.token}
        self.backups |= {key[1]: one for key, one in rows.items() if users.status(image.volumes[key]).saved_by}
        for name, own in users.protected.items():
            with contextlib.suppress(WorkError):
                if not own.error and all(one.key in rows for one in own.volumes):
                    target, number = choose_standby(own, users, image, 0, 0), f"{next(self.numbers):010d}"
                    held = {one.name: one.generation for one in own.volumes}
                    self.snapshots = {key: replace(one, late=True) for key, one in self.snapshots.items()}
                    self.snapshots[target, name] = StoredSnapshot(name, target, number, 0, own.machine, held)
                    self.copies[target] = {one.name: rows[one.key] for one in own.volumes}

    def volume(self, which: int) -> Volume:
        return self.world.volumes[sorted(self.world.volumes)[which % len(self.world.volumes)]]

    def recovered(self, volume: Volume) -> Rows:
        """The data with which a failover or a restore goes on: the only time at which rows may be lost."""
        event(f"recovered from {volume.origin}")
        if volume.origin == BACKUP:
            return self.backups.get(volume.name, ())
        rows, newest = self.copies[volume.target].get(volume.name, ()), self.newest.get(volume.name, ())
        assert rows == newest[: len(rows)], f"the standby copy has other data than {volume.name}"
        assert volume.name in self.copies[volume.target] or not volume.used, f"{volume.name} starts empty"
        return rows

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

    def begin(self, plan: MovePlan, origin: str = "") -> None:
        for name in plan.units if origin == STANDBY else ():
            if told := self.world.assigns.get((plan.volumes[0].machine, name)):
                assert requirements(name, told.options).on_partition == "stop", f"{name} may still be writing"
        self.world.volumes |= {one.key: one for one in moving(plan, bool(origin), origin)}

    def end_moves(self, volumes: list[Volume]) -> None:
        self.world.volumes |= {one.key: replace(one, leftovers={}) for one in aborted(volumes, "it was cut")}

    @precondition(lambda self: self.world.volumes)
    @rule(which=st.integers(0, 9), to=machines)
    def begin_move(self, which: int, to: str) -> None:
        with contextlib.suppress(RefusedError):
            self.begin(self.users().plan_move(self.volume(which), to))

    @precondition(lambda self: any(one.token for one in self.world.volumes.values()))
    @rule(fails=st.sampled_from([False, False, True]))
    def go_on_moving(self, fails: bool) -> None:
        token = next(one.token for _key, one in sorted(self.world.volumes.items()) if one.token)
        group = [one for one in self.world.volumes.values() if one.token == token]
        users, source, target = self.users(), group[0].machine, group[0].target
        has_grown = any(other not in group for one in group for other in users.group(one))
        origin = group[0].origin
        has_data = target in self.copies if origin == STANDBY else origin or all(map(self.is_current, group))
        if fails or has_grown or not has_data or any((target, one.name) in self.world.volumes for one in group):
            self.end_moves(group)
        elif not group[0].stopped:
            self.world.volumes |= {one.key: replace(one, stopped=True) for one in group}
        else:
            told = [name for name in users.of(group) if (source, name) in self.world.assigns]
            assert not told or source not in self.world.machines
            for old, new in zip(group, moved(group), strict=True):
                del self.world.volumes[old.key]
                self.world.volumes[new.key] = replace(new, leftovers={})
                if origin:
                    self.newest[old.name] = self.recovered(old)
                # the old copy stays, as that of a folder does
                rows = self.newest[old.name] if origin else self.disks[source].get(old.name, Stored()).rows
                self.disks[target][old.name] = Stored(rows, new.generation)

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
