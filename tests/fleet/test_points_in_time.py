# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""``--time`` for an application whose database has a log; machines only pretend to keep one."""

import json
import time
from dataclasses import replace

import pytest
from release_cluster import SECONDS
from support.wait import wait
from test_commit_logs import Database
from test_earlier_clones import staged  # noqa: F401 (a fixture)
from test_verifications import STAGING, answers, await_unasked, let_settle  # noqa: F401 (a fixture)

from flotilla.fleetd.protection import operations, rewinds
from flotilla.messages.data_calls import ArchiveLogs, FindLogWindows, SpoolLog
from flotilla.messages.log_archive import WITHOUT_LOG, ArchiveReport, LogPiece
from flotilla.messages.protection import BackupList
from flotilla.messages.recovery_windows import RecoveryWindow
from flotilla.messages.times import time_text
from flotilla.messages.volume_calls import SurveyWindows, WindowReport

BACKUP = "}, backup: {target: 'sftp:b:/b', password: word, times: '*-02-29'"
CLONE, DB = ("up", "-p", "look", "--clone=shop"), "shop-db@1.service"
WINDOWS = (RecoveryWindow(3600, 7199, ("shop_data",)), RecoveryWindow(7260, 0, ("shop_data",)))
REACH = "reaches from 1970-01-01 01:00:00 UTC to 1970-01-01 01:59:59 UTC, and from 1970-01-01 02:01:00 UTC to now"


@pytest.fixture
def database(shop, monkeypatch):
    """The first machine that gets a log has WINDOWS, with a base from the beginning of each."""
    shop.cluster.volumes["a"] = {"shop_data", "shop_more"}
    made, pretend = Database(shop, monkeypatch), shop.cluster._with_snapshots
    made.keeper, made.surveys = "", []

    def answer(letter, call):
        if not isinstance(call, SurveyWindows):
            return pretend(letter, call)
        made.keeper = made.keeper or letter * (letter != "a")
        made.surveys.append(call)
        if letter != made.keeper:
            return WindowReport()
        found = (one for one in WINDOWS if one.first <= call.second <= (one.last or call.now - 1))
        bases = [replace(shop.cluster.snapshots[letter, "shop"], name="1-base", time=one.first) for one in found]
        return WindowReport(WINDOWS, bases[0] if bases else None, ("shop_data",))

    monkeypatch.setattr(shop.cluster, "_with_snapshots", answer)
    return made


def read_windows(shop, name):
    return json.loads(shop.ok("volume", "inspect", name))[0]["recovery_windows"]


def test_a_second_comes_back_as_a_clone_and_in_place_and_one_out_of_reach_stops_nothing(database, shop, staged):  # noqa: F811
    database.deploy()
    assert wait("the windows", SECONDS, lambda: read_windows(shop, "shop_data"), pause=0.2) == [
        {"first": "1970-01-01T01:00:00+00:00", "last": "1970-01-01T01:59:59+00:00", "copy": "standby"},
        {"first": "1970-01-01T02:01:00+00:00", "last": "", "copy": "standby"},
    ]
    assert read_windows(shop, "shop_more") == []
    starts = shop.starts(DB)
    for second in (3599, 7200, int(time.time()) + 3600):
        assert REACH in shop.refused("restore", "--yes", f"--time=@{second}")
    assert REACH in shop.refused(*CLONE, "--time=@7200")
    assert (staged, shop.starts(DB)) == ([], starts)
    assert "the standby's log until" in shop.ok("restore", "--dry-run", "--time=now")
    assert database.logs["shop"].number in {call.synchronous for call in database.surveys if call.second}

    age = "and so shop_more, are from the snapshot of 1970-01-01 01:00:00 UTC, which is 6 min 40 s older"
    assert age in shop.ok(*CLONE, "--time=@4000")
    assert shop.starts(DB) == starts
    assert sum(call.second == 4000 for call in database.surveys) == 2, "both machines are asked for the plan alone"
    assert age in shop.ok("restore", "--yes", "--time=@4000")
    assert database.status().host == f"core-{database.keeper}"
    shop.ok("restore", "--yes", "--time=@7300")
    assert [(letter, plan.origin, plan.snapshot, plan.time) for letter, plan in staged] == [
        (database.keeper, "log", "1-base", second) for second in (4000, 4000, 7300)
    ]
    assert all(one.in_pool for _letter, plan in staged for one in plan.volumes)


def test_a_clone_of_the_standby_copy_of_lost_data_leaves_its_receiver_alone(database, shop, staged):  # noqa: F811
    database.deploy()
    shop.cluster.volumes["a"].discard("shop_data")
    wait("the loss", SECONDS, lambda: "is gone" in shop.ok("volume", "ls", "--format=json"), pause=1)
    assert "also gets the later commits" in shop.ok("restore", "--dry-run", "--from=standby")
    shop.ok(*CLONE, "--from=standby")
    assert [(plan.origin, plan.with_log) for _letter, plan in staged] == [("standby", False)]


def test_a_backup_stands_in_for_the_log_only_when_it_is_asked_for(database, shop):
    database.deploy("standby: 1h" + BACKUP)
    wait("the first backup", SECONDS, lambda: shop.cluster.backups, pause=0.1)
    shop.await_operation()
    newest = shop.cluster.backups[0]
    shop.cluster.backups.insert(0, replace(newest, time=1000.5))
    restore = ("restore", "--dry-run")
    assert "or take the last backup before it with --from backup" in shop.refused(*restore, "--time=@2000")
    for words in (["--time=@1000"], ["--time=@4000", "--from=backup"]):
        assert "the backup of 1970-01-01 00:16:40 UTC" in shop.ok(*restore, *words)
    assert f"the backup of {time_text(newest.time)}" in shop.ok(*restore, f"--time=@{int(newest.time)}")
    database.kill(database.status().standby.host[-1])
    wait("its absence", SECONDS, lambda: not database.awaited, pause=0.1)
    assert "is not present" in shop.refused(*restore, "--time=@4000")


@pytest.fixture
def uploads(database, shop, monkeypatch):
    """When machines were asked to send their logs, with each call. The target has them from 1005 until 2999."""
    calls, pretend = [], shop.cluster._pretend
    database.spool, database.window = 1, RecoveryWindow(1005, 2999, ("shop_data",), 7)

    def answer(letter, call):
        if isinstance(call, SpoolLog):
            database.spool, database.oldest = database.spool * bool(call.volumes), call.oldest
            return database.spool
        if isinstance(call, FindLogWindows):
            return {"old": database.window}
        if not isinstance(call, ArchiveLogs):
            return pretend(letter, call)
        calls.append((time.monotonic(), call))
        if call.is_urgent:
            database.window = replace(database.window, last=int(call.now) - 1)
        window = RecoveryWindow(1005, int(call.now) - 1, ("shop_data",), call.current)
        return ArchiveReport((LogPiece(call.current, 1, call.now),), None if call.known else (window,))

    monkeypatch.setattr(shop.cluster, "_pretend", answer)
    return calls


def await_backups(shop, count):
    wait("the backup", 3600, lambda: len(shop.cluster.backups) == count, pause=1)
    shop.await_operation()
    return shop.cluster.backups[-1]


@pytest.mark.parametrize("keys", ["", "standby: 1h", "standby: 1h, synchronous: false"])
def test_the_log_is_sent_twice_a_minute_and_a_new_one_gets_a_backup(database, shop, uploads, keys):
    def read_row():
        (row,) = json.loads(shop.ok("volume", "inspect", "shop_data"))
        return [one["last"] for one in row["recovery_windows"] if one["copy"] == "backup"], row["error"]

    database.deploy(keys + BACKUP)
    number = database.spool
    assert await_backups(shop, 1).log == number
    wait("three uploads", 100, lambda: len(uploads) >= 3, pause=1)
    assert uploads[2][0] - uploads[0][0] < 70
    assert [(call.current, call.known is None) for _time, call in uploads[:3]] == [
        (number, lists) for lists in (True, False, False)
    ]
    assert (read_row(), len(shop.cluster.backups)) == (([""], ""), 1)

    shop.cluster.failures["a", "archive-logs", False] = "the bucket is full"
    wait("the failure", 100, lambda: "does not get to its backup target" in read_row()[1], pause=5)
    assert read_row()[0] != [""], "it no longer reaches until now"
    shop.cluster.failures.clear()
    database.spool, starts = number + 1, shop.starts(DB)
    assert await_backups(shop, 2).log == number + 1
    wait("the new log at the target", 100, lambda: read_row() == ([""], ""), pause=5)
    assert shop.starts(DB) == starts
    database.deploy(keys + BACKUP + ", keep: forever")
    wait("the end of its spool", 100, lambda: (database.spool, read_row()) == (0, ([], "")), pause=5)


def test_a_backup_follows_a_new_log_at_once_unless_that_keeps_happening(database, shop, uploads, monkeypatch):
    monkeypatch.setattr(operations, "LOG_BACKUPS", 2)
    database.spool = 0
    database.deploy(BACKUP)
    assert await_backups(shop, 1).log == 0
    database.oldest = None
    wait("another look for the database", 60, lambda: database.oldest is not None, pause=1)
    for number in (1, 2):
        database.spool, begun = number, time.monotonic()
        assert (await_backups(shop, number + 1).log, time.monotonic() - begun < 60) == (number, True)
    database.spool = 3
    wait("three uploads", 200, lambda: sum(call.current == 3 for _time, call in uploads) >= 3, pause=5)
    assert len(shop.cluster.backups) == 3


def test_a_second_that_the_target_lacks_is_sent_for_a_restore(database, shop, uploads):
    database.deploy(BACKUP)
    shop.cluster.backups[:] = [replace(await_backups(shop, 1), id="old", time=1000.5)]
    wait("its window", SECONDS, lambda: read_windows(shop, "shop_data"), pause=1)
    time.sleep(1.1)  # the second of the backup stands for that
    second = int(time.time())
    assert f"its log until {time_text(second)}" in shop.ok("restore", "--dry-run", f"--time=@{second}")
    shop.ok("restore", "--dry-run", "--time=@2000")
    assert sum(call.is_urgent for _time, call in uploads) == 1


def test_other_files_come_from_the_later_of_snapshot_and_backup(database, shop, uploads):
    database.deploy("standby: 1h" + BACKUP)
    made = await_backups(shop, 1)
    database.window = RecoveryWindow(1005, 5000, ("shop_data",), 7)
    for taken, second, source in ((3700.5, 4000, "backup"), (1000.5, 4000, "snapshot"), (3700.5, 6000, "snapshot")):
        shop.cluster.backups[:] = [replace(made, id="old", time=taken), made]
        assert f"are from the {source} of 1970" in shop.ok("restore", "--dry-run", f"--time=@{second}")


def test_no_log_is_sent_for_a_restore_that_no_backup_can_serve(database, shop, uploads):
    database.deploy("standby: 1h" + BACKUP)
    made = await_backups(shop, 1)
    wait("its window", SECONDS, lambda: uploads, pause=1)
    shop.cluster.backups[:] = [replace(made, id="old", time=1000.5)]
    time.sleep(1.1)  # the second of the backup stands for that
    assert "are from the snapshot of 1970" in shop.ok("restore", "--dry-run", f"--time=@{int(time.time())}")
    assert not any(call.is_urgent for _time, call in uploads)


def test_no_log_goes_to_a_target_that_removes_nothing(database, shop, uploads):
    database.deploy("standby: 1h" + BACKUP + ", keep: forever")
    assert (await_backups(shop, 1).log, uploads) == (0, [])


def test_a_new_log_brings_about_no_backup_that_stops_services(database, shop, uploads):
    database.deploy(BACKUP + ", stop: true")
    assert await_backups(shop, 1).log == 1
    database.spool = 2
    wait("two uploads", 100, lambda: sum(call.current == 2 for _time, call in uploads) >= 2, pause=5)
    assert len(shop.cluster.backups) == 1


@pytest.mark.parametrize("later", [0, 100], ids=["the backup", "a second of its log"])
def test_lost_data_do_not_get_the_commits_that_a_restore_has_undone(database, shop, uploads, staged, later):  # noqa: F811
    database.deploy(BACKUP)
    shop.cluster.backups[:] = [backup := replace(await_backups(shop, 1), id="old")]
    begun, database.spool = int(backup.time), 0
    database.window = replace(database.window, first=begun, last=begun + 200)
    shop.ok("restore", "--yes", f"--time=@{begun + later}")
    shop.cluster.volumes["a"].discard("shop_data")
    wait("the loss", SECONDS, lambda: "is gone" in shop.ok("volume", "ls", "--format=json"), pause=1)
    said = shop.ok("restore", "--dry-run")
    assert f"its log until {time_text(begun + later)}" in said if later else "its log until" not in said
    wait("the end of that log", 100, lambda: database.oldest >= begun, pause=5)


def test_lost_data_do_not_get_the_commits_that_the_standby_copy_has_undone(database, shop, uploads):
    database.deploy("standby: 1h" + BACKUP)
    shop.cluster.backups[:] = [backup := replace(await_backups(shop, 1), id="old")]
    database.spool = 0
    database.window = replace(database.window, first=int(backup.time), last=int(backup.time) + 200)
    shop.ok("restore", "--yes", "--from=standby")
    for names in shop.cluster.volumes.values():
        names -= {"shop_data"}
    wait("the loss", SECONDS, lambda: "is gone" in shop.ok("volume", "ls", "--format=json"), pause=1)
    records = shop.cluster.run(shop.cluster.api.volumes.read_records())
    assert 0 < rewinds.choose_time(records, "shop", BackupList((backup,))) < database.window.last


def test_an_older_second_and_lost_data_come_from_a_backup_and_its_log(database, shop, uploads, staged):  # noqa: F811
    database.deploy("standby: 1h" + BACKUP)
    shop.cluster.backups[:] = [replace(await_backups(shop, 1), time=1000.5, id="old", log=7)]
    assert "01 00:16:45 UTC to 1970-01-01 00:49:59 UTC in its backups, and from" in shop.refused(*CLONE, "--time=@3000")
    assert "its log until" not in shop.ok("restore", "--dry-run"), "who replaces sound data wants the backup"
    age = "and so shop_more, are from the backup of 1970-01-01 00:16:40 UTC, which is 16 min 40 s older"
    assert age in shop.ok(*CLONE, "--time=@2000")
    for names in shop.cluster.volumes.values():
        names -= {"shop_data"}
    shop.cluster.failures = {(letter, "receive-snapshot", False): "has no room" for letter in "abc"}
    database.kill(database.keeper)
    wait("its absence", SECONDS, lambda: not database.awaited, pause=0.1)
    wait("the loss", SECONDS, lambda: "is gone" in shop.ok("volume", "ls", "--format=json"), pause=1)
    assert "its log until 1970-01-01 00:49:59 UTC" in shop.ok("restore", "--dry-run")
    # the standby copy that follows it still has no room
    assert "now with the data of the backup" in shop.refused("restore", "--yes", "--time=@2000")
    assert [(plan.origin, plan.time, plan.log, plan.until) for _letter, plan in staged if plan.origin == "backup"] == [
        ("backup", 1000.5, 7, 2000)
    ] * 2


@pytest.fixture
def logged(database, shop, uploads, answers):  # noqa: F811
    """The newest backup, whose log at the target goes on and has 200 seconds."""
    database.deploy(BACKUP)
    shop.cluster.backups[:] = [backup := replace(await_backups(shop, 1), id="old")]
    database.window = replace(database.window, first=int(backup.time), last=int(backup.time) + 200)
    wait("its window", SECONDS, lambda: read_windows(shop, "shop_data"), pause=1)
    return backup


def test_a_verification_starts_the_backup_with_its_log(database, shop, logged, staged):  # noqa: F811
    shop.ok("verify")
    assert [(plan.log, plan.until) for _letter, plan in staged] == [(logged.log, database.window.last)]
    shop.cluster.failures = {(letter, FindLogWindows.name, False): "no key found" for letter in "abc"}
    assert "cannot be read: " in shop.refused("verify")
    shop.cluster.failures.clear()
    database.window = replace(database.window, last=2999)
    assert "has a gap after 1970-01-01 00:49:59" in " ".join(shop.refused("verify").split())


@pytest.mark.usefixtures("logged")
def test_a_log_that_fails_twice_fails_an_unasked_verification(shop, monkeypatch):
    monkeypatch.setattr("flotilla.fleetd.leader.verifications.DAY", 30)
    shop.cluster.failures = dict.fromkeys(STAGING, f"the log of shop_data is damaged: {WITHOUT_LOG}")
    let_settle(shop, monkeypatch)
    first = await_unasked(shop)
    assert ("is damaged" in first.error, first.verdict) == (True, None)
    assert await_unasked(shop, after=first.begun).verdict.has_failed
