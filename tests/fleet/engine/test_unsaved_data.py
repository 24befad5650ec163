# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A replica leaves its machine only when its final backup has succeeded: placement, notices and its record."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from typing import Any, cast

import pytest
from memory_etcd import MemoryEtcd, Server
from world import A, B, World, unit, world

from flotilla.common.backups import BackupState
from flotilla.common.unit import records, relocation
from flotilla.common.unit.option import UnitOption
from flotilla.etcd import op_put
from flotilla.fleetd.api.registry import Registry
from flotilla.fleetd.cluster.keys import Keys
from flotilla.fleetd.cluster.model import Machine, Unit, UnitState, encode_state
from flotilla.fleetd.engine import notices
from flotilla.fleetd.engine.image import Image

DB, SAVER, PROXY = "db@1.service", "db-backup@1.service", "names.service"
RUNS, FAILED = BackupState(unsaved_on=A, revision=1), BackupState(unsaved_on=A, error="locked", revision=2)


def replica(**fleet: str) -> Unit:
    plain = unit(DB, "launched", **fleet)
    return replace(plain, options=(*plain.options, UnitOption("X-Flotilla", "FinalBackup", "true")))


def running(db: Unit | None = None) -> World:
    made = world(db or replica(), unit(SAVER, MachineOf=DB), unit(PROXY, Global="true"), machines="ab")
    assert made.where(DB) == A
    made.backups[DB] = RUNS
    return made


def drain(w: World) -> None:
    w.machines[A] = replace(w.machines[A], draining=True)


def rebalance(w: World) -> None:
    w.moves[DB] = B


def update(w: World) -> None:
    w.units[DB] = replica(MachineID=B)


def stop_with(w: World, backup: BackupState) -> None:
    """The engine has the replica stopped, and its final backup leaves this record."""
    w.step()
    assert not w.machines_with(DB)
    w.backups[DB] = backup
    w.step()
    assert not w.machines_with(DB), "started again during its final backup"
    w.settle()


@pytest.mark.parametrize("move", [drain, rebalance, update])
@pytest.mark.parametrize("backup", [FAILED, RUNS], ids=["failed", "never ran"])
def test_a_replica_stays_with_data_that_are_in_no_backup(move: Callable[[World], None], backup: BackupState) -> None:
    w = running()
    move(w)
    stop_with(w, backup)
    assert (w.machines_with(DB), w.machines_with(SAVER), w.machines_with(PROXY)) == ([A], [A], [A, B])
    assert (backup.failure in w.why(DB)) == (move is not rebalance)


@pytest.mark.parametrize("move", [drain, rebalance, update])
def test_it_leaves_after_a_final_backup(move: Callable[[World], None]) -> None:
    w = running()
    move(w)
    stop_with(w, BackupState())
    assert w.machines_with(DB) == w.machines_with(SAVER) == [B]


def test_it_tries_again_after_its_next_backup_and_nothing_else_stays() -> None:
    w = running()
    w.units["other.service"] = unit("other.service", MachineID=A)
    w.settle()
    drain(w)
    stop_with(w, FAILED)
    assert (w.machines_with(DB), w.machines_with("other.service")) == ([A], [])
    w.backups[DB] = replace(RUNS, revision=3)
    stop_with(w, BackupState())
    assert w.machines_with(DB) == w.machines_with(PROXY) == [B]


@pytest.mark.parametrize(("backup", "place"), [(RUNS, B), (FAILED, A)], ids=["power failure", "shutdown"])
def test_it_waits_for_a_machine_that_went_down_after_a_failed_final_backup(backup: BackupState, place: str) -> None:
    w = running()
    w.backups[DB] = backup
    w.lose(A)
    w.settle()
    assert w.where(DB) == place
    w.machines[A] = Machine(A)
    w.settle()
    assert w.machines_with(DB) == [place]


def test_it_returns_to_its_data_after_it_was_destroyed() -> None:
    w = running()
    del w.units[DB]
    w.backups[DB] = replace(FAILED, unsaved_on=B)
    w.settle()
    w.units[DB] = replica()
    w.settle()
    assert w.machines_with(DB) == [B]


def test_a_record_does_not_hold_a_unit_that_has_no_backup_any_more() -> None:
    w = running(unit(DB))
    drain(w)
    stop_with(w, FAILED)
    assert w.machines_with(DB) == [B]


def test_a_drain_ends_with_the_reason_and_does_not_wait_for_what_stays_beside_it(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    w = running()
    drain(w)
    stop_with(w, FAILED)

    class Api:
        def units(self) -> list[records.Unit]:
            return [records.Unit(n, u.options, u.desired, u.desired, w.where(n), w.why(n)) for n, u in w.units.items()]

        def states(self) -> list[records.UnitState]:
            return [records.UnitState(name, machine, "", "loaded", "active", "running") for machine, name in w.states]

    monkeypatch.setitem(relocation.GRACE, relocation.STUCK, 0.0)
    waiter = relocation.Relocation(cast("Any", Api()), [records.Machine(A, "", {}, draining=True)])
    outcome = waiter.wait(lambda: pytest.fail("it waits"), 60)
    assert list(outcome.pending) == [DB]
    assert "which is being drained, because its final backup failed: locked" in outcome.pending[DB].text


async def test_the_record_brings_a_notice_and_another_drain_has_the_backup_tried_again() -> None:
    server, keys = Server(), Keys("/f/")
    etcd = MemoryEtcd(server)
    registry = Registry(cast("Any", etcd), keys)

    async def told(active: str) -> list[str]:
        server.txn([], [op_put(keys.state(A, DB), encode_state(UnitState(DB, A, "", "loaded", active, "")))], [])
        return [notice.text for notice in notices.of_backups(Image(keys, (await etcd.prefix("/f/")).kvs))]

    await registry.patch_backup(DB, {"unsaved_on": A, "error": "locked"})
    await registry.patch_backup(DB, {"saved_by": A})
    assert await told("deactivating") == [], "its final backup is still running"
    await registry.set_drain(A, True)
    (text,) = await told("active")
    assert "because its final backup failed: locked" in text
    await registry.set_drain(A, True)
    assert await registry.backup(DB) == BackupState(saved_by=A, unsaved_on=A)
    await registry.patch_backup(DB, {"saved_by": "", "unsaved_on": ""})
    assert keys.backup(DB) not in server.keys
