# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Backups, restores, clones and verifications, with real leaders; machines only pretend to copy."""

import json
import time
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import replace
from datetime import datetime
from typing import Any

import pytest
from release_cluster import SECONDS, Task
from shop import Shop, send
from support.wait import wait

from flotilla.cli.fleetctl.times import parse_until
from flotilla.common import protocol
from flotilla.fleetd.data.inventory import list_changed, reconcile
from flotilla.fleetd.data.kept_copies import Keeping
from flotilla.fleetd.data.status import Statuses
from flotilla.fleetd.data.users import Users
from flotilla.fleetd.data.volume_store import write_records
from flotilla.fleetd.protection import operations, verify
from flotilla.fleetd.protection.requests import Requests
from flotilla.fleetd.releases import migration_copy
from flotilla.messages.data_calls import FoundVolume, InstallVolumes, Inventory, ListData
from flotilla.messages.protection import OperationRequest, Protection
from flotilla.messages.times import time_text
from flotilla.messages.volumes import Marker, MoveKind, MoveState, Volume

DB, MIGRATE, WEB = "shop-db@1.service", "shop-migrate.service", "shop-web@1.service"
BACKUP = {"target": "sftp:b:/b", "password": "word", "times": "*-02-29"}
TOKEN = "0123456789abcdef"


def write(shop: Shop, version: int = 1, volumes: tuple[str, ...] = ("data",), **ours: Any) -> None:
    services = {
        "db": {"image": "db", "volumes": [f"{name}:/{name}" for name in volumes]},
        "migrate": {"image": f"migrate:{version}", "depends_on": ["db"]},
        "web": {
            "image": "web",
            "ports": ["80:80"],
            "depends_on": {"migrate": {"condition": "service_completed_successfully"}},
        },
    }
    file = {
        "name": "shop",
        "services": services,
        "volumes": dict.fromkeys(volumes),
        "x-flotilla": {"backup": BACKUP, **ours},
    }
    (shop.folder / "compose.yaml").write_text(json.dumps(file))


def list_rows(shop: Shop) -> dict[str, dict[str, Any]]:
    return {one["name"]: one for one in json.loads(shop.ok("volume", "ls", "--format=json"))}


def read_record(shop: Shop) -> Protection:
    return shop.cluster.run(shop.cluster.api.volumes.read_records()).get_protection("shop")


def await_first_backup(shop: Shop) -> None:
    wait("the first backup", SECONDS, lambda: "backup" in read_record(shop).ended, pause=0.05)


def is_up(shop: Shop) -> bool:
    return {DB, WEB} <= shop.cluster.running().keys()


@pytest.fixture
def saved(shop: Shop, monkeypatch: pytest.MonkeyPatch) -> Shop:
    """The database is on a, and has a backup."""
    monkeypatch.setattr(verify, "MONITOR_SECONDS", 0)
    shop.cluster.volumes["a"] = {"shop_data"}
    write(shop)
    with monkeypatch.context() as patch:  # a new volume gets a copy only if it is confirmed before the migration
        patch.setattr(migration_copy, "plan_for_migration", lambda *_any: Keeping())
        shop.ok("up")
    await_first_backup(shop)
    return shop


@contextmanager
def holding(shop: Shop, kind: str, held: Task) -> Iterator[None]:
    """Begin an operation without a client that waits, and run the block while a call of it does not end."""
    cluster, api = shop.cluster, shop.cluster.api
    cluster.tasks.clear()
    cluster.held.add(held)
    cluster.run(Requests(api.etcd, api.keys, api.ask).submit(OperationRequest("shop", kind, TOKEN)))
    wait("the call", SECONDS, lambda: held in cluster.tasks, pause=0.02)
    yield
    cluster.held.clear()
    shop.await_operation()


@pytest.mark.usefixtures("etcd_process")
def test_only_what_was_in_a_backup_is_shown_as_saved_and_a_restore_repeats_later_migrations(saved: Shop) -> None:
    saved.ok("restore", "--yes")
    assert [saved.starts(name) for name in (DB, MIGRATE, WEB)] == [2, 1, 2]
    write(saved, 2, ("data", "new"))
    saved.ok("up")
    assert {name: bool(one["last_backup"]) for name, one in list_rows(saved).items() if not one["copy_of"]} == {
        "shop_data": True,
        "shop_new": False,
    }
    assert "shop_new is not restored, and stays" in saved.ok("restore", "--yes")
    assert (saved.starts(MIGRATE), is_up(saved), "up to date" in saved.ok("up")) == (3, True, True)


@pytest.mark.parametrize(
    ("kind", "call", "runs"),
    [
        ("backup", ("a", "freeze-volumes", False), False),
        ("backup", ("a", "save-volumes", False), True),
        ("restore", ("a", "stage-volumes", False), True),
        ("restore", ("a", "install-volumes", True), False),
    ],
)
def test_the_next_leader_finishes_an_operation(saved: Shop, kind: str, call: Task, runs: bool) -> None:
    saved.cluster.unpooled = {"shop_data"}
    with holding(saved, kind, call):
        assert {name in saved.cluster.running() for name in (DB, WEB)} == {runs}
        moves = [["volume", "move", "shop_data"]] if kind == "restore" else []  # one waits for a backup
        for words in () if runs else (["up"], ["down"], *moves):
            assert f"is stopped for a {kind}" in saved.refused(*words)
        (leader,) = (one for one in saved.cluster.machines if one.leader.leading)
        saved.cluster.run(leader.leader.resign())
        wait("another try", SECONDS, lambda: saved.cluster.tasks.count(call) == 2, pause=0.05)
    assert (read_record(saved).get_error(kind), is_up(saved)) == ("", True)


def test_whatever_step_fails_the_services_run_on_with_their_data(saved: Shop) -> None:
    saved.cluster.unpooled = {"shop_data"}
    for words, call in (
        (["backup"], ("a", "freeze-volumes", False)),
        (["restore", "--yes"], ("a", "stage-volumes", False)),
        (["restore", "--yes"], ("a", "install-volumes", False)),
    ):
        saved.cluster.failures = {call: "has no room"}
        assert "core-a: has no room" in saved.refused(*words)
        assert (is_up(saved), list_rows(saved)["shop_data"]["generation"], len(saved.cluster.backups)) == (True, 1, 1)
    assert saved.list_data_notices() == ["shop: the backup has failed: core-a: has no room"]


def test_services_stay_stopped_while_only_a_part_may_be_restored(saved: Shop) -> None:
    saved.cluster.failures = {("a", "install-volumes", True): "has no room"}
    assert ("restore again" in saved.refused("restore", "--yes"), WEB in saved.cluster.running()) == (True, False)
    saved.cluster.failures = {}
    saved.ok("restore", "--yes")
    assert (is_up(saved), saved.list_data_notices()) == (True, [])


def test_a_restore_interrupts_a_backup_and_starts_what_that_has_stopped(saved: Shop) -> None:
    saved.cluster.unpooled = {"shop_data"}
    with holding(saved, "backup", ("a", "freeze-volumes", False)):
        saved.ok("restore", "--yes")
        assert is_up(saved)
    assert len(saved.cluster.backups) == 1


def test_no_service_starts_while_one_of_its_lost_volumes_is_in_no_backup(saved: Shop) -> None:
    write(saved, 1, ("data", "new"))
    saved.ok("up")
    saved.cluster.run(saved.cluster.machines[0].die())
    wait("the loss", SECONDS, lambda: "machine away" in saved.ok("volume", "ls"), pause=0.1)
    starts = saved.starts(DB)
    assert "'flotilla volume rm shop_new'" in saved.refused("restore", "--lost", "--yes")
    assert (saved.starts(DB), list_rows(saved)["shop_data"]["present"]) == (starts, True)
    saved.ok("volume", "rm", "--yes", "shop_new")
    wait("the database", SECONDS, lambda: saved.starts(DB) > starts, pause=0.05)


def test_backups_and_checks_come_by_themselves_and_are_missed(saved: Shop, monkeypatch: pytest.MonkeyPatch) -> None:
    wait("the next time", SECONDS, lambda: read_record(saved).backup_due, pause=0.05)
    left = read_record(saved).backup_due - time.time()
    assert [len(saved.list_data_notices(left + more)) for more in (0, 3600)] == [0, 1]
    saved.cluster.failures["a", "check-repository", False] = "a pack is damaged"
    monkeypatch.setattr(operations, "CHECK_SECONDS", 1)
    write(saved, backup={**BACKUP, "times": "*:*:0/3", "stop": False})
    assert "update  (backup)" in saved.ok("up")
    wait("both", SECONDS, lambda: saved.cluster.backups[1:] and saved.list_data_notices(), pause=0.1)
    assert [list_rows(saved)["shop_data"][key] for key in ("last_backup", "error")] == ["", "core-a: a pack is damaged"]
    assert saved.starts(DB) == 1


def test_a_clone_stays_one_and_goes_with_its_volumes(saved: Shop) -> None:
    clone, cluster = ("up", "-p", "preview", "--clone=shop"), saved.cluster
    cluster.failures = {(letter, "stage-volumes", False): "has no room" for letter in "abc"}
    assert ("has no room" in saved.refused(*clone), saved.starts("preview-db@1.service")) == (True, 0)
    cluster.failures, cluster.volumes["c"] = {}, {"preview_data"}
    assert "is in use, by the volume preview_data" in saved.refused(*clone)
    cluster.volumes["c"].clear()
    assert "passwords of shop, from the backup of" in saved.ok(*clone)
    write(saved, 2)
    assert "keeps the data that it has" in saved.ok("up", "-p", "preview")
    assert (saved.routes(), saved.starts("preview-migrate.service"), saved.starts(MIGRATE)) == (
        [(80, "shop-web")],
        2,
        1,
    )
    assert "is in use" in saved.refused("up", "--clone=preview")
    assert "preview_data" in saved.refused("-p", "preview", "down"), "it asks"
    saved.ok(*clone, "--for=2s")
    wait("its end", SECONDS, lambda: not cluster.history("preview").releases, pause=0.1)
    assert (cluster.volumes, is_up(saved)) == ({"a": {"shop_data"}, "b": set(), "c": set()}, True)


def test_a_clone_that_expires_leaves_data_that_etcd_did_not_know(saved: Shop) -> None:
    saved.ok(*(clone := ("up", "-p", "preview", "--clone=shop")))
    cluster, api = saved.cluster, saved.cluster.api

    def mark() -> int:
        image = cluster.run(api.volumes.read_records())
        own = [replace(one, recovered=True) for one in image.volumes.values() if one.application == "preview"]
        return cluster.run(write_records(api.etcd, image, own))

    wait("the changed record", SECONDS, mark, pause=0.05)
    saved.ok(*clone, "--for=2s")
    wait("its end", SECONDS, lambda: not cluster.history("preview").releases, pause=0.1)
    assert any("preview_data" in names for names in cluster.volumes.values())


def test_a_backup_that_lacks_a_volume_is_not_verified(saved: Shop) -> None:
    write(saved, 1, ("data", "new"))
    saved.ok("up")
    wait(
        "its use",
        SECONDS,
        lambda: all(one.volume.used for one in saved.cluster.run(saved.cluster.api.volumes.statuses())),
        pause=0.05,
    )
    assert "lacks shop_new: run 'flotilla -p shop backup'" in saved.refused("verify")
    saved.ok("backup")
    assert "shop-db has only had to run for" in saved.ok("verify")


def test_a_backup_that_fails_its_verification_is_no_longer_shown(saved: Shop) -> None:
    write(saved, verify={"check": {"db": "test -s /data/rows"}})
    saved.ok("up")
    saved.cluster.failures = {(letter, "run-command", False): "it has exited with 1" for letter in "abc"}
    assert "the check of shop-db fails" in saved.refused("verify")
    assert (list_rows(saved)["shop_data"]["last_backup"], len(saved.list_data_notices())) == ("", 1)
    assert "has failed: the check of shop-db" in saved.ok("restore", "--dry-run")
    saved.cluster.failures = {}
    saved.ok("verify")
    assert ([bool(one["backup_verified"]) for one in list_rows(saved).values()], saved.list_data_notices()) == (
        [True],
        [],
    )
    assert (saved.cluster.history("shop-verify").releases, saved.starts("shop-verify-web@1.service")) == ((), 2)


def get_backup_time(shop: Shop) -> str:
    return list_rows(shop)["shop_data"]["last_backup"]


def test_a_backup_is_not_shown_once_it_is_known_that_no_restore_would_find_it(saved: Shop) -> None:
    saved.cluster.failures = {("a", "list-backups", False): "it is gone"}
    assert ("it is gone" in saved.refused("backup"), get_backup_time(saved)) == (True, "")
    saved.cluster.failures = {("a", call, False): "a pack is damaged" for call in ("stage-volumes", "check-repository")}
    saved.ok("backup")
    assert get_backup_time(saved)
    saved.refused("restore", "--yes")
    wait("the check", SECONDS, lambda: not get_backup_time(saved), pause=0.1)
    saved.cluster.failures = {}
    saved.ok("verify")
    assert get_backup_time(saved)
    write(saved, backup={**BACKUP, "target": "sftp:c:/c"})
    saved.cluster.held.add(("a", "save-volumes", False))
    saved.ok("up")
    wait("the new target", SECONDS, lambda: not get_backup_time(saved), pause=0.1)
    assert "sftp:c:/c/shop has got no backup yet" in saved.ok("volume", "ls")


def test_lost_data_do_not_return_from_a_backup_that_a_restore_has_rejected(saved: Shop) -> None:
    first = get_backup_time(saved)
    wait("a later backup", SECONDS, lambda: saved.ok("backup") and get_backup_time(saved) != first, pause=0.5)
    good, bad = (time_text(saved.cluster.backups[index].time) for index in (0, -1))
    saved.ok("restore", "--yes", f"--time={first}")
    assert (get_backup_time(saved), bad in saved.ok("restore", "--dry-run")) == (first, True)
    saved.cluster.run(saved.cluster.machines[0].die())
    wait("the loss", SECONDS, lambda: "machine away" in saved.ok("volume", "ls"), pause=0.1)
    assert f"now with the data of the backup of {good}" in saved.ok("restore", "--lost", "--yes")
    saved.ok("backup")
    assert get_backup_time(saved) > first


def test_a_restore_says_how_to_keep_the_volumes_that_are_not_lost(saved: Shop) -> None:
    write(saved, 1, ("data", "new"))
    saved.ok("up")
    statuses = saved.cluster.api.volumes.statuses
    wait("its use", SECONDS, lambda: all(one.volume.used for one in saved.cluster.run(statuses())), pause=0.05)
    saved.ok("backup")
    saved.cluster.volumes["a"].remove("shop_new")
    wait("the loss", SECONDS, lambda: "is gone" in list_rows(saved)["shop_new"]["error"], pause=0.1)
    hint = saved.ok("restore", "--dry-run").partition("To keep it, run 'flotilla ")[2].partition("'")[0]
    saved.ok(*hint.split(), "--yes")
    assert {name: one["generation"] for name, one in list_rows(saved).items()} == {"shop_data": 1, "shop_new": 2}


def test_lost_data_of_an_application_that_is_down_are_named(saved: Shop) -> None:
    saved.ok("down")
    assert not saved.ok("restore", "--lost", "--yes")
    saved.cluster.run(saved.cluster.machines[0].die())
    wait("the loss", SECONDS, lambda: "machine away" in saved.ok("volume", "ls"), pause=0.1)
    assert "shop has lost data, and is left out" in saved.ok("restore", "--lost", "--yes")
    saved.ok("restore", "--yes")
    assert not saved.ok("restore", "--lost", "--yes")


def test_a_restore_fails_with_a_migration_that_it_repeats_and_says_how_to_go_back(
    saved: Shop, monkeypatch: pytest.MonkeyPatch
) -> None:
    cluster, answer, aside = saved.cluster, saved.cluster._pretend, {}

    def answer_and_set_aside(letter: str, call: Any) -> Any:
        if isinstance(call, InstallVolumes) and not call.dry_run:
            name = f"shop_data.{call.label}"
            record = Volume(name, "", "shop", used=True, id=call.token, copy_of="shop_data", label=call.label)
            aside[name] = FoundVolume(name, Marker(1, record=record))
        result = answer(letter, call)
        if isinstance(call, ListData) and letter == "a":
            return replace(result, volumes=(*result.volumes, *aside.values()))
        return result

    monkeypatch.setattr(cluster, "_pretend", answer_and_set_aside)
    write(saved, 2)
    saved.ok("up")
    cluster.fail("migrate:2")
    said = saved.refused("restore", "--yes")
    assert "Replica migrate failed" in said
    for machine in cluster.machines:
        machine.systemd.failing.clear()
    saved.ok(*said.partition("go back with 'flotilla ")[2].partition("'")[0].split(), "--yes")
    assert (is_up(saved), "up to date" in saved.ok("up")) == (True, True)


def test_a_restore_that_makes_no_sense_stops_nothing(saved: Shop) -> None:
    assert "give a later time, from 'flotilla -p shop backup ls'" in saved.refused(
        "restore", "--yes", "--time=2020-01-01"
    )
    assert "no terminal" in saved.refused("restore")
    assert "has no volume nothing" in saved.refused("restore", "--yes", "nothing")
    assert saved.starts(DB) == 1
    saved.ok("restore", "--yes", f"--time={' '.join(saved.ok('backup', 'ls').splitlines()[1].split()[:3])}")


def test_a_clone_whose_migration_fails_leaves_nothing(saved: Shop) -> None:
    write(saved, 2)
    saved.cluster.fail("migrate:2")
    assert "Replica migrate failed" in saved.refused("up", "-p", "preview", "--clone=shop")
    assert (saved.cluster.volumes, is_up(saved)) == ({"a": {"shop_data"}, "b": set(), "c": set()}, True)


def test_verifications_come_at_their_times(saved: Shop) -> None:
    write(saved, verify={"times": "*:*:0/2"})
    saved.ok("up")
    verified = wait("a verification", SECONDS, lambda: read_record(saved).verified, pause=0.1)
    assert verified["backup"].error == ""


def test_up_runs_a_migration_that_the_data_lack(saved: Shop, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(operations, "awaits_data", lambda *_any: True)  # the leader does not do it first
    write(saved, 2)
    saved.ok("up")
    saved.ok("stop", "db")
    saved.ok("restore", "--yes")
    saved.ok("start", "db")
    assert ("completed" in saved.ok("ps"), saved.starts(MIGRATE)) == (False, 2)
    (listed,) = json.loads(saved.ok("ls", "--format=json"))
    assert (listed["units_up"], listed["units"]) == (2, 3)
    saved.ok("up")
    assert ("completed" in saved.ok("ps"), saved.starts(MIGRATE)) == (True, 3)


def test_data_that_are_found_while_they_are_set_aside_get_their_record(saved: Shop) -> None:
    image, name, machine = saved.cluster.run(saved.cluster.api.volumes.read_records()), "shop_data.aside-1", "b" * 32
    image.found[machine, name] = Volume(name, machine)
    marker = Marker(1, record=Volume(name, "", "shop", used=True, id="1", copy_of="shop_data", label="aside-1"))
    result = reconcile(image, Users(image), machine, Inventory((FoundVolume(name, marker),), ()), (), 0)
    assert ([one.copy_of for one in result.new], result.found) == (["shop_data"], [])


def test_what_makes_no_sense_is_refused(shop: Shop) -> None:
    for wrong in (
        {"kind": "migrate"},
        {"token": "../x"},
        {"settings": "other/Backup"},
        {"origin": "upload"},
        {"until": 1e300},
    ):
        body = {"application": "shop", "kind": "restore", "token": TOKEN, **wrong}
        assert send(shop, "POST", "/operations", body, protocol.OURS)[0] == 400, wrong
    shop.up(1)
    for words in (["backup"], ["backup", "ls"], ["restore"], ["verify"], ["verify", "standby"]):
        assert "deploy it with" in shop.refused(*words)
    assert "no application other" in shop.refused("up", "-p", "preview", "--clone=other")
    assert "a name of its own" in shop.refused("up", "--clone=shop")
    for words in (["up", "--for=3d"], ["up", "--clone=x", "--for=soon"], ["restore", "--time=once"]):
        assert shop(*words)[0] == 2


@pytest.mark.parametrize(
    ("text", "meant"),
    [("yesterday", "2026-12-19 23:59:59"), ("2026-12-01", "2026-12-01 23:59:59"), ("3h", "2026-12-20 07:00")],
)
def test_a_day_stands_for_its_end(text: str, meant: str) -> None:
    assert parse_until(text, datetime(2026, 12, 20, 10)) == datetime.fromisoformat(meant).timestamp()


def test_the_backup_is_forgotten_with_the_last_volume_while_its_result_can_still_be_read(
    saved: Shop, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(operations, "REMOVAL_RETRY", 3600)
    saved.ok("down", "--yes")
    wait("the end of its schedule", SECONDS, lambda: not read_record(saved).since, pause=0.05)
    assert read_record(saved).backup
    saved.ok("volume", "rm", "--yes", "shop_data")
    wait("a record without the backup", SECONDS, lambda: not read_record(saved).backup, pause=0.05)
    assert read_record(saved).ended["backup"].result


def test_copies_are_listed_although_one_of_their_name_was_recorded_during_the_inventory(
    shop: Shop, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A restore sets a global service's volume aside on each machine, and the leader takes an inventory too."""
    cluster, store, name = shop.cluster, shop.cluster.api.volumes, "shop_state.aside-20260101T000000"
    first = min(cluster.run(store.read_records()).presence)
    answer, ask = cluster._pretend, cluster.api.ask

    def make_record(letter: str) -> Volume:
        return Volume(name, "", "shop", used=True, id=letter * 16, copy_of="shop_state", label=name.partition(".")[2])

    def answer_with_copy(letter: str, call: Any) -> Any:
        if isinstance(call, ListData):
            return Inventory((FoundVolume(name, Marker(1, record=make_record(letter))),), ())
        return answer(letter, call)

    async def ask_while_it_is_recorded(machine: str, request: Any) -> Any:
        if machine == first and (first, name) not in (image := await store.read_records()).volumes:
            await write_records(cluster.api.etcd, image, [replace(make_record("a"), machine=first)])
        return await ask(machine, request)

    monkeypatch.setattr(cluster, "_pretend", answer_with_copy)
    monkeypatch.setattr(cluster.api, "ask", ask_while_it_is_recorded)
    assert [one["copy_of"] for one in json.loads(shop.ok("volume", "ls", "--format=json"))] == ["shop_state"] * 3


def test_a_report_from_during_a_move_that_was_cancelled_changes_no_record(saved: Shop) -> None:
    store, other = saved.cluster.api.volumes, "f" * 32
    before, after = (saved.cluster.run(store.read_records()) for _ in range(2))
    (record,) = after.volumes.values()
    before.volumes[record.key] = replace(record, move=MoveState.begin(MoveKind.REQUESTED, other, TOKEN))
    ahead = replace(record, generation=record.generation + 1)
    report = Inventory((FoundVolume(record.name, Marker(ahead.generation, record=ahead.identity)),), ())
    result = reconcile(after, Users(after), other, report, (), 0)
    assert result.gone == [record]
    assert "if it has written on core-a since etcd was restored" in result.new[0].loss, "there may be no copy to name"
    result = reconcile(after, Users(after), other, report, list_changed(before, after), 0)
    assert (result.new, result.gone, result.is_complete) == ([], [], False)


def test_a_volume_whose_service_becomes_global_is_still_backed_up_and_does_not_move(saved: Shop) -> None:
    file = json.loads((saved.folder / "compose.yaml").read_text())
    file["services"]["db"]["deploy"] = {"mode": "global"}
    (saved.folder / "compose.yaml").write_text(json.dumps(file))
    saved.ok("up")
    image = saved.cluster.run(saved.cluster.api.volumes.read_records())
    (record,) = image.volumes.values()
    assert record in Users(image).list_data("shop")
    assert "runs on every machine" in saved.refused("volume", "move", "shop_data", "core-b")


def test_a_volume_without_an_id_that_is_made_anew_is_not_shown_with_the_backup_of_the_old_one(saved: Shop) -> None:
    records = saved.cluster.run(saved.cluster.api.volumes.read_records())
    (old,) = records.volumes.values()
    records.volumes.clear()
    protection = records.get_protection("shop")
    backup = replace(protection.backup, volumes=tuple(replace(one, id="") for one in protection.backup.volumes))
    inventory = Inventory((FoundVolume(old.name, application="shop"),), ())

    def show_backup(made: float) -> float:
        records.protections["shop"] = replace(protection, backup=replace(backup, time=made))
        (records.found[old.key],) = reconcile(records, Users(records), old.machine, inventory, (), 0).found
        return Statuses(records).describe(records.found[old.key]).backup

    assert [show_backup(made) for made in (100, 100, 200)] == [0, 0, 200]


def test_a_lost_clone_is_named_and_fails_no_restore(saved: Shop) -> None:
    saved.ok("up", "-p", "preview", "--clone=shop")
    statuses = saved.cluster.api.volumes.statuses
    wait("its use", 600, lambda: all(one.volume.used for one in saved.cluster.run(statuses())), pause=1)
    for names in saved.cluster.volumes.values():
        names.discard("preview_data")
    wait("the loss", SECONDS, lambda: "is gone" in list_rows(saved)["preview_data"]["error"], pause=0.1)
    assert "preview has lost data, and is left out as a clone" in saved.ok("restore", "--lost", "--yes")
