# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The verdict of a verification, and those that the cluster makes unasked; machines only pretend to copy."""

import asyncio
import json
import os
import time
from dataclasses import replace
from pathlib import Path

import pytest
from release_cluster import SECONDS
from shop import Shop
from support.wait import wait

from flotilla.common import codec
from flotilla.etcd import op_put
from flotilla.fleetd.leader import notices, verifications
from flotilla.fleetd.leader.verifications import DAY, MONTH, WEEK, find_unasked_time, judge_verification
from flotilla.fleetd.protection import operations, verify
from flotilla.fleetd.releases import rollout
from flotilla.messages.data_calls import FindOlderFiles, ListBackups, MeasureMemory, MemoryReport, StageVolumes
from flotilla.messages.protection import ARRIVED_EMPTY, Backup, BackupList, Operation, Protection, Trial
from flotilla.messages.verdict import Finding
from flotilla.node import trials
from flotilla.store.model import encode_machine

BACKUP = {"target": "sftp:b:/b", "password": "word", "times": "*-02-29", "stop": False}
CHECK = {"check": {"db": "test -s /data/rows"}}
CLONE, GIB = "shop-verify-db@1.service", 1 << 30
STAGING = [(letter, "stage-volumes", False) for letter in "abc"]


def read_records(shop):
    return shop.cluster.run(shop.cluster.api.volumes.read_records())


def deploy(shop, name="shop", db=None, **ours):
    services = {"db": {"image": "db", "volumes": ["data:/data"], **(db or {})}}
    file = {"name": name, "services": services, "volumes": {"data": None}, "x-flotilla": {"backup": BACKUP, **ours}}
    (shop.folder / "compose.yaml").write_text(json.dumps(file))
    shop.cluster.volumes["a"].add(f"{name}_data")
    shop.ok("up")
    wait("its volume", SECONDS, lambda: all(volume.id for volume in read_records(shop).volumes.values()), pause=0.05)
    shop.ok("backup")


@pytest.fixture
def answers(shop: Shop, monkeypatch):
    """What all machines answer to calls, by their classes."""
    given, pretend = {MeasureMemory: MemoryReport(4 * GIB, {})}, shop.cluster._pretend

    def answer(letter, call):
        result = given.get(type(call))
        return pretend(letter, call) if result is None else result(call) if callable(result) else result

    monkeypatch.setattr(shop.cluster, "_pretend", answer)
    monkeypatch.setattr(verify, "MONITOR_SECONDS", 0)
    return given


def read_row(shop):
    (row,) = (row for row in json.loads(shop.ok("volume", "ls", "--format=json")) if row["name"] == "shop_data")
    return row


def let_settle(shop, monkeypatch):
    monkeypatch.setattr(operations, "SETTLE_SECONDS", 0)
    (leader,) = (machine for machine in shop.cluster.machines if machine.leader.leading)
    shop.cluster.run(leader.leader.resign())  # the next one looks at once


def await_unasked(shop, name="shop", after=0.0):
    def find():
        last = read_records(shop).get_protection(name).ended.get("verify-backup")
        return last if last and last.begun > after else None

    return wait("a verification", 4 * SECONDS, find, pause=0.2)


@pytest.mark.usefixtures("answers")
def test_only_a_check_proves_a_backup(shop: Shop) -> None:
    deploy(shop)
    said = shop.ok("verify")
    assert ("starts, data not checked" in said, "Verified" in said) == (True, False)
    assert "starts, data not checked" in shop.ok("volume", "ls")
    row = read_row(shop)
    assert (row["backup_verified"], row["verifications"]["backup"]["finding"], row["error"]) == ("", "unknown", "")
    assert (bool(row["last_backup"]), shop.list_data_notices()) == (True, [])
    deploy(shop, verify=CHECK)
    said, row = shop.ok("verify"), read_row(shop)
    verdict = row["verifications"]["backup"]
    assert (verdict["finding"], verdict["time"], verdict["evidence"] in said) == (
        "proved",
        row["backup_verified"],
        True,
    )


def test_a_volume_that_arrives_empty_fails_and_a_full_disk_does_not(shop: Shop, answers) -> None:
    deploy(shop, verify=CHECK)
    needs = []
    answers[StageVolumes] = lambda call: needs.extend(volume.needs_files for volume in call.plan.volumes)
    shop.ok("verify")
    answers[FindOlderFiles] = ("shop_data",)
    shop.ok("verify")
    assert needs == [False, True]
    shop.cluster.failures = dict.fromkeys(STAGING, "has 1 GiB free, and needs 2 GiB: make room")
    assert ("make room" in shop.refused("verify"), bool(read_row(shop)["backup_verified"])) == (True, True)
    shop.cluster.failures = dict.fromkeys(STAGING, f"shop_data {ARRIVED_EMPTY}")
    assert "shop_data is empty in that copy" in shop.refused("verify")
    assert (read_row(shop)["verifications"]["backup"]["finding"], read_row(shop)["last_backup"]) == ("failed", "")


def test_backups_are_verified_unasked_one_at_a_time_and_give_way(shop: Shop, answers, monkeypatch) -> None:
    answers[ListBackups] = lambda call: BackupList(address=f"sftp:b:/b/{call.settings[:4]}")
    deploy(shop, "blog", verify=CHECK)
    deploy(shop, verify=CHECK)
    shop.cluster.held.update(STAGING)
    let_settle(shop, monkeypatch)
    wait("a clone's data", SECONDS, lambda: {*STAGING}.intersection(shop.cluster.tasks), pause=0.1)
    time.sleep(3)
    (first,) = (name for name, record in read_records(shop).protections.items() if record.operation)
    shop.ok("-p", first, "backup")
    assert "has taken its place" in await_unasked(shop, first).error
    shop.cluster.held.clear()
    (other,) = {"blog", "shop"} - {first}
    assert await_unasked(shop, other).verdict.is_proved
    assert (shop.list_data_notices(), [task for task in shop.cluster.tasks if task[1] == "check-repository"]) == (
        [],
        [],
    )


@pytest.mark.parametrize(
    ("ours", "db", "used", "why"),
    [
        ({}, {}, 4 * GIB, "has 4 GiB of memory free, and its clone may need 4.25 GiB"),
        ({"verify": {"allow": ["internet"]}}, {}, 0, "verify.allow lets its clone reach others"),
        ({}, {"privileged": True}, 0, "is privileged"),
    ],
    ids=["memory", "internet", "devices"],
)
def test_no_unasked_clone_starts_that_could_do_harm(shop: Shop, answers, monkeypatch, ours, db, used, why) -> None:
    answers[MeasureMemory] = MemoryReport(4 * GIB, {"shop-db@1.service": used})
    deploy(shop, db=db, **ours)
    let_settle(shop, monkeypatch)
    assert why in await_unasked(shop).error
    row = read_row(shop)
    assert (row["verifications"]["backup"]["finding"], bool(row["last_backup"]), row["error"]) == ("unknown", True, "")
    assert (shop.starts(CLONE), shop.list_data_notices(), why in shop.ok("volume", "ls")) == (0, [], True)
    monkeypatch.setattr(verifications, "MONTH", -1)
    (notice,) = shop.list_data_notices()
    assert ("it is unknown whether its backup works" in notice, "failed" in notice) == (True, False)
    deploy(shop, db=db, verify={"times": "never"})
    wait("no notice", SECONDS, lambda: not shop.list_data_notices(), pause=0.1)


@pytest.mark.usefixtures("answers")
@pytest.mark.parametrize(("has_worked", "finding"), [(False, "unknown"), (True, "failed")])
def test_unasked_a_backup_is_blamed_only_if_a_clone_has_worked(shop: Shop, monkeypatch, has_worked, finding) -> None:
    deploy(shop)
    if has_worked:
        shop.ok("verify")
    since = time.time()
    shop.cluster.fail("db")
    monkeypatch.setattr(
        operations,
        "find_unasked_time",
        lambda record, _now: record.ended.get("verify-backup", Operation("", "", "", 0)).unasked_since * 2,
    )
    let_settle(shop, monkeypatch)
    assert "does not start" in await_unasked(shop, after=since).error
    assert (read_row(shop)["verifications"]["backup"]["finding"], len(shop.list_data_notices())) == (
        finding,
        has_worked,
    )
    records = shop.cluster.run(shop.cluster.store.read_snapshot("shop")).records
    assert (shop.notices(), notices.list_new_failures(records, {}, since)[0]) == ([], []), "none about the clone"


def begin_unasked(shop, monkeypatch, stage, **db):
    """Return the letter of the clone's machine when an unasked verification hangs at the start or at its check."""
    deploy(shop, db=db, verify=CHECK)
    if stage == "start":  # no watch begins before the replica is up
        converge = rollout.Phase._converge

        async def hang(phase, release, *more):
            failure = await converge(phase, release, *more)
            return await asyncio.Event().wait() if release.seed.volumes and not release.removes else failure

        monkeypatch.setattr(rollout.Phase, "_converge", hang)
    shop.cluster.held.update(checks := {(letter, "run-command", False) for letter in "abc"})
    let_settle(shop, monkeypatch)
    wait("the clone", SECONDS, lambda: CLONE in shop.cluster.running(), pause=0.1)
    wait("its check", SECONDS, lambda: stage == "start" or checks.intersection(shop.cluster.tasks), pause=0.1)
    return next(machine.id[0] for machine in shop.cluster.machines if CLONE in machine.systemd.active)


def await_no_clone(shop):
    def is_gone():
        records = read_records(shop)
        return "shop-verify" not in {*records.applications, *(one.application for one in records.volumes.values())}

    wait("no clone", SECONDS, is_gone, pause=0.1)
    row = read_row(shop)
    assert (row["verifications"]["backup"]["finding"], bool(row["last_backup"])) == ("unknown", True)


@pytest.mark.usefixtures("answers")
@pytest.mark.parametrize("stage", ["start", "check"])
def test_a_drain_ends_a_verification_and_moves_no_clone(shop: Shop, monkeypatch, stage) -> None:
    letter = begin_unasked(shop, monkeypatch, stage)
    shop.ok("drain", f"core-{letter}")
    assert ("is being drained" in await_unasked(shop).error, shop.starts(CLONE)) == (True, 1)
    await_no_clone(shop)


def give_memory(shop):
    for machine in shop.cluster.machines:
        machine.presence.machine = replace(machine.presence.machine, memory=GIB)
        key, record = machine.keys.presence(machine.id), encode_machine(machine.presence.machine)
        lease = shop.cluster.run(machine.etcd.get(key)).lease
        shop.cluster.run(machine.etcd.txn([], [op_put(key, record, lease)]))


def test_a_clone_needs_room_and_keeps_no_failover_from_it(shop: Shop) -> None:
    give_memory(shop)
    deploy(shop, db={"deploy": {"resources": {"reservations": {"memory": "600m"}}}})
    file = json.loads((shop.folder / "compose.yaml").read_text())
    file["x-flotilla"]["db"] = {"standby": "1m"}
    (shop.folder / "compose.yaml").write_text(json.dumps(file))
    shop.ok("up")
    shop.ok("up", "-p", "look", "--clone=shop", "--from=standby")
    assert "unreserved" in shop.refused("up", "-p", "more", "--clone=shop", "--from=standby")
    (standby,) = (one for one in shop.cluster.machines if "look-db@1.service" in one.systemd.active)
    shop.cluster.run(shop.cluster.machines[0].die())
    wait("the failover", SECONDS, lambda: "shop-db@1.service" in standby.systemd.active, pause=1)


@pytest.mark.usefixtures("answers")
def test_an_unasked_clone_reserves_nothing_and_ends_with_its_leader(shop: Shop, monkeypatch) -> None:
    give_memory(shop)
    resources = {"reservations": {"memory": "64m"}, "limits": {"memory": "128m"}}
    begin_unasked(shop, monkeypatch, "check", deploy={"resources": resources})
    assert ["MemoryReservation" in shop.content(unit) for unit in ("shop-db@1.service", CLONE)] == [True, False]
    assert shop.spec(CLONE).config.mem_limit == 128 << 20
    shop.ok("access", "limit", "sh*", "applications=2")
    shop.ok("-p", "shed", "up")
    let_settle(shop, monkeypatch)
    assert ("another leader" in await_unasked(shop).error, shop.starts(CLONE)) == (True, 1)
    await_no_clone(shop)


OLD = """{"application": "shop", "repository": "r", "verified": {"backup": {"time": 5.0, "place": "r", "ids": ["1"]},
"standby": {"time": 6.0, "error": "it does not start", "place": "b", "ids": ["1"]}}}"""


def test_a_pass_of_release_5_proves_nothing_and_its_failure_stays() -> None:
    record = codec.decode(Protection, json.loads(OLD))
    passed, failed = (
        judge_verification(record, "backup", ["r"], ["1"]),
        judge_verification(record, "standby", ["b"], ["1"]),
    )
    assert (passed.finding, passed.time) == (Finding.UNKNOWN, 5)
    assert (failed.finding, failed.evidence, failed.time) == (Finding.FAILED, "it does not start", 6)
    assert codec.encode(record) == json.loads(OLD), "an earlier fleetd reads it as before"
    assert (
        judge_verification(record, "backup", ["other"], ["1"])
        is judge_verification(record, "backup", ["r"], ["2"])
        is None
    )


def test_a_proof_lasts_for_a_month_of_tries_which_become_rarer() -> None:
    trial = Trial(10, "", "r", ("1",), ("db",))
    record = Protection("shop", repository="r", backup=Backup(20), verified={"backup": trial})

    def try_for(seconds):
        tried = Operation(
            "shop", "verify-backup", "", 99 + seconds, ended=100 + seconds, error="no room", unasked_since=99
        )
        after = replace(record, ended={"verify-backup": tried})
        return judge_verification(after, "backup", ["r"], ["1"]).finding, find_unasked_time(after, 1e9) - tried.ended

    assert [try_for(seconds) for seconds in (0, 2 * WEEK, MONTH)] == [
        ("proved", DAY),
        ("proved", WEEK),
        ("unknown", WEEK),
    ]
    assert find_unasked_time(record, 30) == 10 + WEEK
    assert find_unasked_time(replace(record, verified={"backup": replace(trial, error="x")}), 30) == 10 + DAY
    assert find_unasked_time(replace(record, repository="new"), 30) == find_unasked_time(record, 5) == 0


def test_a_machine_finds_files_that_a_copy_must_have(tmp_path: Path) -> None:
    for name, content in {"rows/a/b": "data", "empty/lock": ""}.items():
        (tmp_path / name).parent.mkdir(parents=True)
        (tmp_path / name).write_text(content)
        os.utime(tmp_path / name, (1, 1))
    volumes, written = (
        tuple(str(tmp_path / name) for name in ("rows", "empty", "gone")),
        (tmp_path / "rows/a/b").stat().st_ctime,
    )
    assert trials.find_older_files(FindOlderFiles(volumes, written + 5)) == volumes[:1]
    assert trials.find_older_files(FindOlderFiles(volumes, written - 5)) == ()


def test_a_machine_counts_the_memory_that_it_cannot_drop(tmp_path: Path, monkeypatch) -> None:
    files = {
        "meminfo": "MemFree:  1 kB\nMemAvailable:    2 kB\n",
        "7/cgroup": "0::/docker.scope\n",
        "8/cgroup": "0::/libpod.scope/container\n",
        "docker.scope/memory.stat": "anon 10\nfile 900\nshmem 5\nanon_thp 3\n",
        "libpod.scope/memory.stat": "anon 20\n",
    }
    for name, content in files.items():
        (tmp_path / name).parent.mkdir(exist_ok=True)
        (tmp_path / name).write_text(content)
    pids = {"docker": 7, "podman": 8, "ended": 9, "other": 7}
    containers = [{"Config": {"Labels": {"flotilla.unit": unit}}, "State": {"Pid": pid}} for unit, pid in pids.items()]
    monkeypatch.setattr(trials, "inspect_containers", lambda *_options: containers)
    monkeypatch.setattr(trials, "PROC", tmp_path)
    monkeypatch.setattr(trials, "CGROUPS", tmp_path)
    report = trials.measure_memory(MeasureMemory(("docker", "podman", "ended")))
    assert report == MemoryReport(2048, {"docker": 15, "podman": 20, "ended": 0})


def test_an_unasked_verification_needs_no_attention(shop: Shop, answers, monkeypatch) -> None:
    def has_ended():
        shop.ok("status")
        return read_records(shop).get_protection("shop").ended.get("verify-backup")

    deploy(shop)
    monkeypatch.setattr(verify, "MONITOR_SECONDS", 3)
    let_settle(shop, monkeypatch)
    assert (wait("the verification", SECONDS, has_ended, pause=0.2).error, shop.starts(CLONE)) == ("", 1)
    assert "Nothing needs attention." in shop.ok("status")
