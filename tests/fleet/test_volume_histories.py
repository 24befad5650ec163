# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""What has had data never starts with none, with older data or with a second writer, in generated histories.

The planner, the scheduler, the choice of moves, standbys and failovers, the plans of restores and clones, the
correction of records, what is shown, and a machine's check of its volumes are the real ones. Disks are dictionaries:
each run of a unit appends a new row to its volumes.
"""

import contextlib
import itertools
from collections.abc import Iterable
from dataclasses import replace
from pathlib import Path
from typing import Any, NamedTuple, cast

import pytest
from hypothesis import HealthCheck, event, settings
from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, initialize, invariant, precondition, rule
from support.planning import StillCluster, list_rollback_losses, plan_sources, report
from support.seed import HISTORIES
from world import A, B, C, World

from flotilla.common.unit.claim import Claims
from flotilla.common.unit.file import requirements, serialize
from flotilla.common.unit.name import expand
from flotilla.deploy.sources import Sources
from flotilla.etcd import KV, WatchEvent
from flotilla.fleetd.data.inventory import reconcile
from flotilla.fleetd.data.standby import may_fail_over, needless, rank_standbys
from flotilla.fleetd.data.standby_checks import apply_report
from flotilla.fleetd.data.status import Statuses
from flotilla.fleetd.data.users import RefusedError, Users
from flotilla.fleetd.data.volume_store import aborted, moved, moving
from flotilla.fleetd.data.work import WorkError, describe_snapshot
from flotilla.fleetd.leader.records import ClusterRecords
from flotilla.fleetd.protection.restore_plan import Copy, find_copy, list_commit, plan_restore
from flotilla.fleetd.releases.clones import list_copies
from flotilla.messages.data_calls import FoundVolume, Inventory, StandbyReport
from flotilla.messages.errors import CtlError
from flotilla.messages.protection import RESTORE, OperationRequest, RestorePlan, SavedVolume
from flotilla.messages.releases import Clone, Release
from flotilla.messages.volumes import (
    ASIDE,
    BACKUP,
    STANDBY,
    UNCHECKED,
    Marker,
    MoveKind,
    MovePhase,
    MovePlan,
    StoredSnapshot,
    Volume,
)
from flotilla.node.storage import Storage
from flotilla.node.volume_tasks import confirm_marker, require_current
from flotilla.plan.clones import plan_seed
from flotilla.plan.data import own_data
from flotilla.plan.isolation import isolate
from flotilla.plan.release import Known, ReleasePlan, plan_rollback
from flotilla.spec.deployment import Deployment
from flotilla.spec.request import Policy
from flotilla.store.keys import Keys
from flotilla.store.model import Machine, Target, Unit, encode_machine

machines = st.sampled_from([A, B, C])
mounts = st.lists(st.sampled_from(["rows", "files", "logs", "/srv/shop"]), max_size=2, unique=True)
applications = st.dictionaries(
    st.sampled_from(["db", "web", "worker"]), st.tuples(mounts, st.integers(0, 4)), min_size=1
)
with_standby = st.dictionaries(
    st.sampled_from(["db", "web"]), st.tuples(st.sampled_from([["rows"], ["rows", "files"]]), st.just(2)), min_size=1
)
Rows = tuple[int, ...]

#: All but data may go, so that services and standbys come and go.
POLICY = Policy(accept_losses=("service", "protection"))


class Stored(NamedTuple):
    """A volume on a disk, with as much of a :class:`Storage` as its check needs."""

    rows: Rows = ()
    noted: Marker | None = None
    name: str = ""

    @property
    def path(self) -> Path | None:
        return Path() if self.noted else None

    def marker(self) -> Marker | None:
        return self.noted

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
        self.backup: list[tuple[SavedVolume, Rows]] = []
        self.found: dict[tuple[str, str], Volume] = {}
        self.without_images: set[str] = set()
        self.etcd: tuple[Any, ...] = ()
        """What the last snapshot of etcd has."""
        self.snapshots: dict[tuple[str, str], StoredSnapshot] = {}
        self.copies: dict[str, tuple[StoredSnapshot, dict[str, Rows]]] = {}
        """The snapshot on each machine's disk."""
        self.numbers = itertools.count(1)
        self.claims: dict[object, Claims] = {}
        self.releases: list[Release] = []
        self.current = Release()
        self.drained: set[str] = set()
        self.has_restored = False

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

    def image(self) -> ClusterRecords:
        image, snapshot = ClusterRecords(Keys()), self.world.snapshot()
        for name in ("units", "targets", "assigns", "states", "volumes"):
            getattr(image, name).update(getattr(snapshot, name))
        for machine in snapshot.machines.values():
            key = image.keys.presence(machine.id)
            image.apply(WatchEvent(key, KV(key, encode_machine(machine).encode(), 1, 1), 1))
        image.draining.update(dict.fromkeys(self.drained, "{}"))
        image.snapshots.update(self.snapshots)
        image.found.update(self.found)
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
                self.world.volumes[record.key] = used = replace(record, used=True, id=record.id or self.make_name())
                marker = confirm_marker(self.disks[machine].get(volume, Stored()).noted, used.identity)
                self.disks[machine][volume] = Stored(self.newest[volume], marker)

    def make_name(self) -> str:
        return f"{next(self.numbers):010d}"

    def write(self, new: Iterable[Volume], gone: Iterable[Volume], snapshots: Iterable[StoredSnapshot]) -> None:
        for one in gone:
            del self.world.volumes[one.key]
        self.world.volumes |= {one.key: replace(one, leftovers={}) for one in new}
        self.snapshots |= {one.key: one for one in snapshots}

    def take_inventory(self, machine: str) -> None:
        disk, image = self.disks[machine], self.image()
        volumes = tuple(FoundVolume(name, one.noted, one.is_empty()) for name, one in disk.items())
        inventory = Inventory(volumes, self.copies.get(machine, ())[:1])
        result = reconcile(image, Users(image), machine, inventory, (), 0)
        self.write(result.new, result.gone, result.snapshots)
        for one in result.new:
            for other in one.leftovers:
                assert one.leftovers[other].startswith(ASIDE), "no data are removed for an inventory"
                self.disks[other].pop(one.name, None)
        for one in result.unmarked:
            disk[one.name] = disk[one.name]._replace(noted=confirm_marker(disk[one.name].noted, one.identity))
        self.found = {key: one for key, one in self.found.items() if key[0] != machine}
        self.found |= {one.key: one for one in result.found}

    @rule()
    def pass_a_minute(self) -> None:
        """Machines report and are checked. Then all data are listed, and just the sound standbys are shown."""
        for machine in sorted(self.world.machines):
            self.take_inventory(machine)
        for key, one in self.snapshots.items():
            if one.is_copy and one.machine in self.world.machines:
                said = StandbyReport(
                    one.machine in self.copies, obstacle="lacks" * (one.machine in self.without_images)
                )
                self.snapshots[key] = apply_report(one, said, "", one)
        for one in list(needless(self.users(), self.image())):
            assert self.world.units or not one.is_copy, "a standby copy outlives its application"
            del self.snapshots[one.key]
            self.copies.pop(one.machine, None)
        rows = Statuses(self.image()).list_all()
        busy = {one.volume.name for one in rows if one.volume.move}
        having = {(machine, name) for machine in self.world.machines for name in self.disks[machine].keys() - busy}
        assert having <= {one.volume.key for one in rows}
        for row in (one for one in rows if one.standby and one.standby.verdict.is_proved):
            sound = self.world.machines.keys() & self.copies.keys() - self.without_images - {row.volume.machine}
            assert any(row.volume.name in self.copies[one][1] for one in sound), "a damaged standby is shown"

    def list_shown(self) -> list[Volume]:
        """Return the volumes that are shown with a standby."""
        return [
            one.volume for one in Statuses(self.image()).list_all() if one.standby and one.standby.verdict.is_proved
        ]

    @rule()
    def kill_where_a_standby_is_shown(self) -> None:
        self.pass_a_minute()
        for volume in self.list_shown()[:1]:
            event("a kill where a standby is shown")
            units = self.users().of([volume])
            if not (volume.move and volume.move.kind.uses_standby_copy):
                self.kill(volume.machine)
                assert self.fail_over(volume), "no failover is made"
            self.run()
            before = next(self.numbers)
            self.go_on_moving_with(self.world.volumes[volume.key].move.token, fails=False)
            self.run()
            assert (all(map(self.world.where, units)), self.newest[volume.name][-1] > before) == (True, True)

    @rule(machine=machines, is_repaired=st.booleans())
    def prune(self, machine: str, is_repaired: bool) -> None:
        """The machine loses its images, unless they are brought back, and the volumes that no container has."""
        (self.without_images.discard if is_repaired else self.without_images.add)(machine)
        users = self.users()
        self.disks[machine] = {
            name: one for name, one in self.disks[machine].items() if users.of([Volume(name, machine)])
        }

    @rule()
    def save_etcd(self) -> None:
        if all(one.used and not one.move for one in self.world.volumes.values()):
            world = self.world
            records = (world.units, world.targets, world.assigns, world.volumes, self.snapshots, self.found)
            self.etcd = (self.current, *map(dict, records))

    @precondition(lambda self: self.etcd)
    @rule()
    def restore_etcd(self) -> None:
        """As the playbook does it: with all machines, which then say what they have."""
        world = self.world
        self.end_moves([one for one in world.volumes.values() if one.move])
        for machine in self.disks:
            self.come_back(machine)
        self.pass_a_minute()
        self.current, *records = self.etcd
        self.has_restored = True
        world.units, world.targets, world.assigns, world.volumes, self.snapshots, self.found = map(dict, records)
        self.pass_a_minute()
        left = {name for disk in self.disks.values() for name in disk} | {name for _machine, name in world.volumes}
        self.newest = {name: rows for name, rows in self.newest.items() if name in left}

    @precondition(lambda self: self.current.description)
    @rule()
    def clone(self) -> None:
        """A clone gets each volume from a machine that has it, under a name that is not in use."""
        self.pass_a_minute()
        source, state = Deployment.from_json(self.current.description), self.cluster().state("preview")
        for origin, copy in list_copies(self.image(), source).items():
            event(f"a clone of a {origin}")
            deployment, _unused = isolate(source, "preview", Clone("shop"))
            seed = plan_seed(deployment, Known(state, copy=copy))
            assert not self.newest.keys() & {name for one in deployment.services for name in own_data(one)}
            assert len(seed.volumes) == len(copy.volumes)
            for name, machine in ((one.source.name, one.volume.machine) for one in seed.volumes):
                assert name in (self.copies[machine][1] if origin == STANDBY else self.disks[machine])

    @precondition(lambda self: self.backup)
    @rule(origin=st.sampled_from([BACKUP, STANDBY]))
    def restore(self, origin: str) -> None:
        """Rows may go here, but only those of volumes that the plan names."""
        self.pass_a_minute()
        image, request = self.image(), OperationRequest("shop", RESTORE, "token", origin=origin)
        backup = Copy(RestorePlan(BACKUP, "shop"), [(one.name, one) for one, _rows in self.backup])
        with contextlib.suppress(RefusedError):
            plan = plan_restore(
                image,
                request,
                backup if origin == BACKUP else find_copy(image, request),
                0,
                Deployment(request.application),
            )
            self.write(*list_commit(image, plan))
            event(f"a restore from a {origin}")
            self.has_restored = True
            for new in (one.volume for one in plan.volumes):
                (line,) = (line for line in plan.lines if line.startswith(f"{new.name} on "))
                assert "set aside" in line or not any(new.name in self.disks[one] for one in self.world.machines)
                saved = (
                    {one.name: rows for one, rows in self.backup} if origin == BACKUP else self.copies[new.machine][1]
                )
                self.newest[new.name] = saved[new.name]
                self.disks[new.machine][new.name] = Stored(saved[new.name], confirm_marker(None, new.identity))

    @rule(application=applications)
    def deploy(self, application: dict[str, tuple[list[str], int]]) -> None:
        """Renames, shares, unshares and scales, as each application is unrelated to the one before."""
        self.submit(application, {})

    @rule(application=with_standby)
    def deploy_with_standby(self, application: dict[str, tuple[list[str], int]]) -> None:
        self.submit(application, {"standby": "1m"})
        self.copy_and_back_up()

    @initialize(application=with_standby, more=st.sampled_from([{}, {"standby": "1m"}]))
    def start(self, application: dict[str, tuple[list[str], int]], more: dict[str, Any]) -> None:
        self.submit(application, more)
        self.copy_and_back_up()
        self.save_etcd()

    def submit(self, application: dict[str, tuple[list[str], int]], more: dict[str, Any]) -> None:
        services = [{**service(name, *one), **(more if one[0] else {})} for name, one in application.items()]
        planned = plan_sources(Sources("shop", services=services), self.cluster(), policy=POLICY)
        if not planned.errors:
            self.roll_out(planned.plan)

    @rule()
    def remove(self) -> None:
        self.world.units.clear()
        self.current = Release()

    @precondition(lambda self: self.releases)
    @rule(back=st.integers(1, 4))
    def roll_back(self, back: int) -> None:
        target, state = self.releases[-min(back, len(self.releases))], self.cluster().state("shop")
        plan = plan_rollback(target, state)
        if not (plan.errors or list_rollback_losses(target, state)):
            self.roll_out(plan)

    @precondition(lambda self: len(self.world.machines) > 1)
    @rule(machine=machines)
    def kill(self, machine: str) -> None:
        if machine in self.world.machines:
            self.world.lose(machine)
            self.end_moves(
                [one for one in self.world.volumes.values() if one.move and machine in (one.machine, one.move.target)]
            )

    def fail_over(self, volume: Volume) -> bool:
        """Begin a failover if the cluster would."""
        own = (users := Users(image := self.image())).protection(volume)
        with contextlib.suppress(RefusedError):
            if own and may_fail_over(own, users, image):
                self.begin(users.plan_move(own.volumes[0], "", MoveKind.FAILOVER), MoveKind.FAULT_FAILOVER)
                return True
        return False

    @precondition(lambda self: self.world.volumes and len(self.world.machines) > 1)
    @rule(which=st.integers(0, 9))
    def kill_a_machine_with_data(self, which: int) -> None:
        self.kill((volume := self.volume(which)).machine)
        self.fail_over(volume)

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
        rows = {one.key: self.disks[one.machine].get(one.name, Stored()).rows for one in usable if not one.move}
        if (data := users.list_data("shop")) and all(one.key in rows for one in data):
            self.backup = [(SavedVolume(one.name, one.machine, one.id), rows[one.key]) for one in data]
        for own in users.protected.values():
            with contextlib.suppress(WorkError):
                if not own.error and all(one.key in rows for one in own.volumes):
                    target = rank_standbys(own, users, image, 0, 0)[0]
                    content = describe_snapshot(image, own, self.make_name(), 0)
                    self.snapshots = {key: replace(one, late=True) for key, one in self.snapshots.items()}
                    self.write((), (), [content, replace(content, machine=target, obstacle=UNCHECKED)])
                    held = {one.name: rows[one.key] for one in own.volumes}
                    self.copies |= dict.fromkeys((own.machine, target), (content, held))
                    self.pass_a_minute()
                    is_sound = target not in self.without_images and not self.drained & {own.machine, target}
                    assert len(self.list_shown()) == len(held) * is_sound, "just a sound standby is shown"

    def volume(self, which: int) -> Volume:
        return self.world.volumes[sorted(self.world.volumes)[which % len(self.world.volumes)]]

    def recovered(self, volume: Volume) -> Rows:
        """The data with which a failover goes on: all rows up to its copy."""
        event("a failover")
        rows, newest = self.copies[volume.move.target][1].get(volume.name, ()), self.newest.get(volume.name, ())
        assert rows == newest[: len(rows)], f"the standby copy has other data than {volume.name}"
        assert volume.name in self.copies[volume.move.target][1] or not volume.used, f"{volume.name} starts empty"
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

    def begin(self, plan: MovePlan, kind: MoveKind = MoveKind.REQUESTED) -> None:
        for name in plan.units if kind.uses_standby_copy else ():
            if told := self.world.assigns.get((plan.volumes[0].machine, name)):
                assert requirements(name, told.options).on_partition == "stop", f"{name} may still be writing"
        self.world.volumes |= {one.key: one for one in moving(plan, kind)}

    def end_moves(self, volumes: list[Volume]) -> None:
        self.world.volumes |= {one.key: replace(one, leftovers={}) for one in aborted(volumes, "it was cut")}

    @precondition(lambda self: self.world.volumes)
    @rule(which=st.integers(0, 9), to=machines)
    def begin_move(self, which: int, to: str) -> None:
        with contextlib.suppress(RefusedError):
            self.begin(self.users().plan_move(self.volume(which), to))

    @precondition(lambda self: any(one.move for one in self.world.volumes.values()))
    @rule(fails=st.sampled_from([False, False, True]))
    def go_on_moving(self, fails: bool) -> None:
        token = next(one.move.token for _key, one in sorted(self.world.volumes.items()) if one.move)
        self.go_on_moving_with(token, fails)

    def go_on_moving_with(self, token: str, fails: bool) -> None:
        group = [one for one in self.world.volumes.values() if one.is_in_move(token)]
        users, source, target = self.users(), group[0].machine, group[0].move.target
        has_grown = any(other not in group for one in group for other in users.group(one))
        origin = group[0].move.kind.uses_standby_copy
        has_data = target in self.copies if origin else all(map(self.is_current, group))
        if fails or has_grown or not has_data or any((target, one.name) in self.world.volumes for one in group):
            self.end_moves(group)
        elif not group[0].is_stopped:
            self.world.volumes |= {
                one.key: replace(one, move=replace(one.move, phase=MovePhase.STOPPED)) for one in group
            }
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
                self.disks[target][old.name] = Stored(rows, confirm_marker(None, new.identity))

    @invariant()
    def no_unit_has_other_data(self) -> None:
        self.run()

    def follow_advice(self, name: str) -> None:
        """Bring together with moves what a unit needs, if a restore has left that on two machines."""
        needed = self.world.units[name].needs.data
        for key, other in itertools.permutations([key for key in sorted(self.world.volumes) if key[1] in needed], 2):
            is_apart = self.world.why(name).startswith("cannot have both") and key[0] != other[0]
            if is_apart and {key, other} <= self.world.volumes.keys():
                with contextlib.suppress(RefusedError):
                    self.begin(self.users().plan_move(self.world.volumes[key], other[0]))
                while any(volume.move for volume in self.world.volumes.values()):
                    self.run()
                    self.go_on_moving(fails=False)
                self.run()

    def teardown(self) -> None:
        """Caution must not be the only reason: once all machines are back and no move is on, all units run."""
        for machine in self.disks:
            self.come_back(machine)
        self.end_moves([one for one in self.world.volumes.values() if one.move])
        self.run()
        for name in [*self.world.units] if self.has_restored else ():
            self.follow_advice(name)
        waiting = {name: self.world.why(name) for name, unit in self.world.units.items() if unit.desired != "inactive"}
        assert not any(waiting.values()), waiting


@pytest.mark.parametrize("restored", ["volume", "etcd"])
def test_a_unit_whose_volumes_a_restore_has_parted_waits_for_one_move(monkeypatch, restored: str) -> None:
    """Each half has the only copy of its rows, so no machine could run it."""
    monkeypatch.setitem(globals(), "event", str)  # it counts only in generated histories
    history, db, both = Histories(), "db@1.service", {"db": (["rows", "files"], 2)}
    history.deploy({"db": (["rows"], 2)})
    history.copy_and_back_up()
    history.deploy(both)
    home = history.world.where(db)
    if restored == "volume":
        history.kill(home)
        history.restore(BACKUP)
        history.come_back(home)
    else:
        history.save_etcd()
        monkeypatch.setitem(globals(), "POLICY", Policy(accept_losses=("data",)))  # the mount of files goes
        history.deploy({"db": (["rows"], 2)})
        history.begin_move(1, min({A, B, C} - {home}))
        for _phase in range(2):
            history.go_on_moving(fails=False)
            history.run()
        history.restore_etcd()
    history.run()
    assert (history.world.machines_with(db), history.world.why(db).startswith("cannot have both")) == ([], True)
    history.teardown()
    assert history.world.where(db)


class StandbyHistories(Histories):
    """Each release asks for a standby, and each history ends with a kill."""

    deploy = drain = kill_a_machine_with_data = None

    def submit(self, application: dict[str, tuple[list[str], int]], more: dict[str, Any]) -> None:
        super().submit(application, {**more, "standby": "1m"})

    def teardown(self) -> None:
        super().teardown()
        self.copy_and_back_up()
        self.kill_where_a_standby_is_shown()


TestHistories, TestStandbyHistories = Histories.TestCase, StandbyHistories.TestCase
TestHistories.settings = TestStandbyHistories.settings = settings(
    max_examples=HISTORIES,
    stateful_step_count=25,
    deadline=None,
    suppress_health_check=list(HealthCheck),
)
