# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""When backups begin, what they pause, and their verdicts, with real leaders; machines only pretend to copy."""

import asyncio
import json
import time
from dataclasses import replace

import pytest
from release_cluster import SECONDS
from shop import Shop
from support.wait import wait
from test_operations import BACKUP, DB, await_first_backup, holding, list_rows, read_record

from flotilla import etcd as e
from flotilla.common import codec
from flotilla.fleetd.host.systemd import ActiveState
from flotilla.fleetd.protection.requests import Requests
from flotilla.messages.protection import Backup, OperationRequest, SavedVolume
from flotilla.messages.verdict import Finding, Verdict
from flotilla.messages.volume_calls import PrepareFreeze
from flotilla.messages.volumes import MoveRequest

WEB, SITE, READER, JOB = "shop-web@1.service", "shop-site@1.service", "shop-reader@1.service", "shop-job.service"
FREEZE, SAVE = ("a", "freeze-volumes", False), ("a", "save-volumes", False)
SERVE = ("a", "serve", False)
SERVICES = {
    "db": {"image": "db", "volumes": ["data:/data"]},
    "web": {"image": "web", "depends_on": ["db"]},
    "reader": {"image": "reader", "volumes": ["data:/data:ro"]},
    "site": {"image": "site"},
    "job": {"image": "job", "depends_on": ["db"]},
}
# As commit b1937c31 has stored it, for an application whose first backup is yet to come.
OLD_RECORD = '{"application": "shop", "since": %d, "backup_due": %d, "target": "sftp:b:/b/shop"}'


def deploy(shop: Shop, services=SERVICES, **ours) -> None:
    ours = {"backup": BACKUP, "job": {"schedule": "daily"}, **ours}
    file = {"name": "shop", "services": services, "volumes": {"data": None, "more": None}, "x-flotilla": ours}
    (shop.folder / "compose.yaml").write_text(json.dumps(file))
    shop.ok("up")


@pytest.fixture
def saved(shop: Shop) -> Shop:
    shop.cluster.volumes["a"] = {"shop_data"}
    deploy(shop)
    await_first_backup(shop)
    return shop


def list_down(shop: Shop) -> set[str]:
    return {DB, WEB, SITE, READER} - shop.cluster.running().keys()


def count_backups_soon(shop: Shop) -> int:
    time.sleep(30)
    return len(shop.cluster.backups)


def test_a_default_backup_stops_nothing(saved: Shop) -> None:
    saved.ok("backup")
    listed = json.loads(saved.ok("backup", "ls", "--format=json"))
    assert [(one["method"], one["verdict"]["finding"]) for one in listed] == [("snapshot", "proved")] * 2
    assert [saved.starts(name) for name in (DB, WEB, SITE, READER)] == [1] * 4


def test_without_a_snapshot_the_writers_and_their_dependants_pause_for_the_copy_alone(saved: Shop) -> None:
    saved.cluster.unpooled = {"shop_data"}
    with holding(saved, "backup", FREEZE):
        assert list_down(saved) == {DB, WEB}
        saved.cluster.held.add(SAVE)
        saved.cluster.held.remove(FREEZE)
        wait("the upload", SECONDS, lambda: SAVE in saved.cluster.tasks)
        assert list_down(saved) == set()
    assert saved.cluster.backups[-1].method == "stop"


def test_with_stop_all_services_pause(saved: Shop) -> None:
    deploy(saved, backup={**BACKUP, "stop": True})
    with holding(saved, "backup", FREEZE):
        assert list_down(saved) == {DB, WEB, SITE, READER}


def test_a_backup_that_has_to_pause_waits_for_a_long_run_of_a_job(saved: Shop) -> None:
    cluster = saved.cluster
    (systemd,) = (one.systemd for one in cluster.machines if JOB in one.agent.local)
    systemd.starting.add(JOB)
    cluster.call(lambda: systemd.on_state(JOB, ActiveState("", "activating", "start")))
    wait("the run", SECONDS, lambda: cluster.run(cluster.api.states(unit=JOB))[0].sub == "start")
    cluster.unpooled = {"shop_data"}
    cluster.run(
        Requests(cluster.api.etcd, cluster.api.keys, cluster.api.ask).submit(
            OperationRequest("shop", "backup", "0" * 16)
        )
    )
    time.sleep(200)
    assert (read_record(saved).operation.progress, list_down(saved)) == ("Waiting for the end of the job job", set())
    systemd.starting.clear()
    cluster.call(lambda: systemd.on_state(JOB, ActiveState("", "inactive", "dead")))
    saved.await_operation()
    assert len(cluster.backups) == 2


def test_the_machine_of_a_database_takes_its_snapshot_before_that_of_the_uploads(shop: Shop) -> None:
    shop.cluster.volumes |= {"a": {"shop_more"}, "c": {"shop_data"}}
    deploy(shop, {**SERVICES, "web": {**SERVICES["web"], "volumes": ["more:/uploads"]}})
    await_first_backup(shop)
    with holding(shop, "backup", ("c", *FREEZE[1:])):
        time.sleep(5)
        assert FREEZE not in shop.cluster.tasks
    assert FREEZE in shop.cluster.tasks


def test_a_backup_follows_the_first_release_and_each_change_of_dump_or_target(saved: Shop) -> None:
    assert saved.cluster.backups[0].volumes[0].id
    longer = {**BACKUP, "keep": "30d"}
    deploy(saved, {**SERVICES, "site": {"image": "site:2"}}, backup=longer)
    assert count_backups_soon(saved) == 1
    saved.cluster.failures = {SAVE: "the dump has failed"}
    deploy(saved, db={"dump": {"/data": "wrong"}}, backup=longer)
    assert wait("the notice", SECONDS, saved.list_data_notices) == [
        "shop: the backup has failed: core-a: the dump has failed"
    ]
    saved.cluster.failures = {}
    deploy(saved, db={"dump": "postgres"}, backup=longer)
    assert (count_backups_soon(saved), saved.list_data_notices()) == (2, [])
    deploy(saved, db={"dump": "postgres"}, backup={**longer, "target": "sftp:c:/c"})
    assert count_backups_soon(saved) == 3


def test_an_upgrade_begins_no_backup(saved: Shop) -> None:
    api, record = saved.cluster.api, read_record(saved)
    old = OLD_RECORD % (record.since, record.backup_due)
    saved.cluster.run(api.etcd.txn([], [e.op_put(api.keys.protection("shop"), old)]))
    saved.ok("up")
    assert count_backups_soon(saved) == 1
    deploy(saved, db={"dump": "postgres"})
    assert count_backups_soon(saved) == 2


def test_empty_volumes_do_not_become_the_newest_backup_of_a_cluster_that_was_lost(shop: Shop) -> None:
    shop.cluster.backups.append(Backup(1, "stop", (SavedVolume("shop_data", "lost", "other id"),)))
    shop.cluster.volumes["a"] = {"shop_data"}
    deploy(shop)
    await_first_backup(shop)
    assert (count_backups_soon(shop), shop.list_data_notices()) == (1, [])
    assert [one["verdict"] for one in json.loads(shop.ok("backup", "ls", "--format=json"))] == [None]


def test_one_volume_that_has_begun_anew_does_not_become_the_newest_backup(shop: Shop) -> None:
    shop.cluster.volumes["a"] = {"shop_data", "shop_more"}
    deploy(shop, services := {**SERVICES, "db": {"image": "db", "volumes": ["data:/data", "more:/more"]}})
    await_first_backup(shop)
    lost, kept = (backup := shop.cluster.backups[0]).volumes
    shop.cluster.backups[0] = replace(backup, volumes=(replace(lost, id="other id"), kept))
    deploy(shop, services, db={"dump": "postgres"})
    assert (count_backups_soon(shop), shop.list_data_notices()) == (1, [])


@pytest.mark.parametrize("words", [("up",), ("down",), ("volume", "move", "shop_data")])
def test_a_command_waits_for_the_pause_of_the_first_backup(shop: Shop, words: tuple[str, ...]) -> None:
    cluster = shop.cluster
    cluster.volumes["a"], cluster.unpooled = {"shop_data"}, {"shop_data"}
    cluster.held.add(FREEZE)
    deploy(shop)
    wait("the pause", SECONDS, lambda: FREEZE in cluster.tasks, pause=0.05)
    cluster.call(lambda: asyncio.get_running_loop().call_later(20, cluster.held.clear))
    shop.ok(*words)


def test_the_machines_discard_the_copies_of_a_backup_that_has_failed(saved: Shop, monkeypatch) -> None:
    cluster, answer, calls = saved.cluster, saved.cluster._pretend, []
    monkeypatch.setattr(cluster, "_pretend", lambda at, call: calls.append((at, call)) or answer(at, call))
    cluster.unpooled, cluster.failures = {"shop_data"}, {FREEZE: "it broke"}
    assert "it broke" in saved.refused("backup")
    assert (("a", PrepareFreeze("shop", ())) in calls, list_down(saved)) == (True, set())


def test_a_backup_that_is_not_proved_is_shown_as_no_success(saved: Shop) -> None:
    proved = saved.cluster.verdict
    saved.cluster.verdict = Verdict(Finding.UNKNOWN, "db changed: give its service a dump")
    assert "is not proved, as db changed" in saved.refused("backup")
    row = list_rows(saved)["shop_data"]
    assert (row["last_backup"], "give its service a dump" in row["error"]) == ("", True)
    assert saved.list_data_notices() == ["shop: the backup is not proved, as db changed: give its service a dump"]
    assert "unknown" in saved.ok("backup", "ls").splitlines()[-1]
    assert "warning: db changed." in saved.ok("restore", "--dry-run")
    saved.cluster.verdict = proved
    saved.ok("backup")
    assert (bool(list_rows(saved)["shop_data"]["last_backup"]), saved.list_data_notices()) == (True, [])


def test_files_that_have_no_copy_and_keep_changing_are_saved_again_at_rest(saved: Shop, monkeypatch) -> None:
    cluster, answer, proved = saved.cluster, saved.cluster._pretend, saved.cluster.verdict
    down = []

    def answer_without_room(machine, call):
        cluster.verdict = Verdict(Finding.UNKNOWN, "db changed") if DB in cluster.machines[0].systemd.active else proved
        if call.name == "save-volumes":
            down.append({DB, WEB, SITE, READER}.difference(*(one.systemd.active for one in cluster.machines)))
        return ("shop_data",) if call.name == "freeze-volumes" else answer(machine, call)

    monkeypatch.setattr(cluster, "_pretend", answer_without_room)
    saved.ok("backup")
    assert down == [set(), {DB, WEB}], "the writer and what depends on it"
    assert (cluster.backups[-1].method, cluster.backups[-1].verdict.is_proved, list_down(saved)) == (
        "stop",
        True,
        set(),
    )


def test_a_backup_of_protocol_2_has_no_verdict_and_no_doubt() -> None:
    volume = '{"name": "shop_data", "machine": "m", "id": "1", "size": 4096, "snapshot": "0123abcd"}'
    backup = codec.decode(Backup, json.loads(f'{{"time": 1.5, "method": "stop", "volumes": [{volume}], "number": 1}}'))
    assert (backup.verdict, backup.volumes[0].doubt, backup.describe()["method"]) == (None, "", "stop")


def list_places(shop: Shop) -> list[str]:
    return [one["machine"] for one in list_rows(shop).values() if not one["copy_of"]]


def test_a_backup_waits_for_a_move(saved: Shop) -> None:
    cluster = saved.cluster
    cluster.held.add(SERVE)
    cluster.run(cluster.api.volumes.move(MoveRequest("shop_data", "a" * 32)))
    cluster.tasks.clear()
    cluster.call(lambda: asyncio.get_running_loop().call_later(20, cluster.held.clear))
    saved.ok("backup")
    assert (FREEZE in cluster.tasks, cluster.backups[-1].volumes[0].machine == "a" * 32) == (False, False)


@pytest.mark.parametrize("held", [FREEZE, SAVE])
def test_a_drain_waits_for_a_backup_and_its_pause(saved: Shop, held) -> None:
    cluster = saved.cluster
    cluster.unpooled = {"shop_data"}
    with holding(saved, "backup", held):
        cluster.run(cluster.api.volumes.drain("a" * 32))
        time.sleep(20)
        assert (SERVE in cluster.tasks, list_rows(saved)["shop_data"]["error"]) == (False, "")
    assert (read_record(saved).get_error("backup"), len(cluster.backups)) == ("", 2)
    wait("the move", SECONDS, lambda: list_places(saved) != ["core-a"] and not list_down(saved))


def test_a_move_says_that_it_waits_for_a_backup(saved: Shop) -> None:
    plan = saved.ok("volume", "move", "--dry-run", "shop_data")
    assert ("backup" in plan, "db-1, reader-1 will run" in plan) == (False, True)
    with holding(saved, "backup", SAVE):
        saved.cluster.call(lambda: asyncio.get_running_loop().call_later(20, saved.cluster.held.clear))
        assert "The move waits for the end of a backup" in saved.ok("volume", "move", "shop_data")


@pytest.mark.parametrize("held", [FREEZE, SAVE])
def test_data_with_a_standby_move_at_once_and_their_backup_begins_anew(saved: Shop, held) -> None:
    """A move that waited would keep the standby from its copies, also from the last one at a shutdown."""
    cluster = saved.cluster
    deploy(saved, db={"standby": "1m"})
    cluster.unpooled, before = {"shop_data"}, len(cluster.backups)
    with holding(saved, "backup", held):
        cluster.run(cluster.api.volumes.switch_over("a" * 32))
        cluster.run(cluster.api.volumes.hand_over("a" * 32))
        assert ("a", "send-snapshot", True) in cluster.tasks
    assert (read_record(saved).get_error("backup"), len(cluster.backups), list_down(saved)) == ("", before + 1, set())
    assert cluster.backups[-1].volumes[0].machine != "a" * 32
