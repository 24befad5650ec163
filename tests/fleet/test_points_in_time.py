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
        {"first": "1970-01-01T01:00:00+00:00", "last": "1970-01-01T01:59:59+00:00"},
        {"first": "1970-01-01T02:01:00+00:00", "last": ""},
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
    assert age in shop.ok("restore", "--yes", "--time=@4000")
    assert database.status().host == f"core-{database.keeper}"
    shop.ok("restore", "--yes", "--time=@7300")
    assert [(letter, plan.origin, plan.snapshot, plan.time) for letter, plan in staged] == [
        (database.keeper, "log", "1-base", second) for second in (4000, 4000, 7300)
    ]
    assert all(one.in_pool for _letter, plan in staged for one in plan.volumes)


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
