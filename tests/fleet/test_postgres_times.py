# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A standby machine gives Debian's PostgreSQL as of a second. Its snapshots are copies, made by a script."""

import signal
import time
from dataclasses import replace

import pytest
from support.wait import wait
from test_postgres_stream import SECONDS, SHOP, VOLUME, pair, template  # noqa: F401 (fixtures)

from flotilla.messages.data_calls import MeasureLog
from flotilla.messages.errors import CtlError
from flotilla.messages.protection import LOG, RestoredVolume, RestorePlan, SavedVolume
from flotilla.messages.volume_calls import DropSnapshots, SurveyWindows
from flotilla.messages.volumes import StoredSnapshot, Volume
from flotilla.node import pool, received_logs, recovery_windows, snapshot_tasks, staging, volume_tasks
from flotilla.node.databases import postgres_wal, wal_records
from flotilla.node.recovery_windows import KEPT_SECONDS, Stretch, choose_expired

pytestmark = pytest.mark.root
BTRFS = """#!/bin/sh
case "$2 $3" in
"subvolume snapshot") [ "$4" = -r ] && shift; cp -a "$4" "$5" ;;
"subvolume delete") rm -r "$4" ;;
"get -ts") echo ro=true ;; esac
"""
DELETE = pool.delete


class Standby:
    """The standby machine of a pair."""

    def __init__(self, pair):  # noqa: F811
        self.pair = pair

    def receive_snapshot(self):
        """As a copy does, it leaves the newest snapshot alone."""
        snapshot, folder = self.pair.take_snapshot()
        content = replace(snapshot.content, name=f"{time.time_ns()}-a", ids={VOLUME: "id"})
        for name in pool.snapshots(SHOP):
            pool.delete(pool.snapshot_path(SHOP, name))
        folder.parent.rename((snapshot := replace(snapshot, content=content)).path)
        snapshot.write()
        recovery_windows.keep(snapshot, time.time())
        received_logs.prune(SHOP)
        return content.name

    def survey(self, second=0, is_synchronous=True, ids=("id",)):
        return recovery_windows.survey(SurveyWindows(SHOP, ids, self.pair.number * is_synchronous, time.time(), second))

    def stage(self, second, base=""):
        volume = RestoredVolume(Volume("look_data", "b", "look"), SavedVolume(VOLUME, "a"), in_pool=True)
        plan = RestorePlan(LOG, SHOP, (volume,), second, snapshot=base or self.survey(second).base.name)
        try:
            staging._stage_snapshot(plan)
            return staging._locate_subvolume(plan).rename(self.pair.top / f"at-{next(self.pair.names)}") / "look_data"
        finally:
            pool.delete(staging._locate_subvolume(plan))

    def open(self, volume, *queries):
        self.pair.cut_power()
        for file in (self.pair.top / "settings/shop").iterdir():  # a clone has none
            file.unlink()
        self.pair.start(volume / "data")
        return self.pair.sql("SELECT count(*) FROM rows", *queries).split()


@pytest.fixture
def standby(pair, monkeypatch):  # noqa: F811
    (pair.top / "btrfs").write_text(BTRFS)
    (pair.top / "btrfs").chmod(0o755)
    monkeypatch.setenv("PATH", str(pair.top), prepend=":")
    monkeypatch.setattr(pool, "UNIT", pair.top / "unit")
    monkeypatch.setattr(pool, "delete", DELETE)
    monkeypatch.setattr(pool, "mount", lambda _create=False: None)
    monkeypatch.setattr(pool, "require_room", lambda *_any: None)
    monkeypatch.setattr(pool, "measure_room", lambda _folder: 1 << 40)
    monkeypatch.setattr(volume_tasks, "STATE", pair.top / "state")
    pair.receive()
    pair.require()
    return Standby(pair)


def end_second():
    """Return the present second, once it is over."""
    second = int(time.time())
    time.sleep(second + 1.01 - time.time())
    return second


def test_a_failover_reads_only_the_records_that_were_not_checked_on_arrival(standby, monkeypatch):
    def fail_over():
        (snapshot,) = pool.read_snapshots(SHOP)
        received_logs.add_to_copy(snapshot, pair.copy(snapshot.path / VOLUME), [VOLUME])

    def measure():
        received_logs.measure(MeasureLog(SHOP, pair.number))

    pair, read_intact, firsts = standby.pair, wal_records.read_intact, []  # noqa: F811
    monkeypatch.setattr(wal_records, "read_intact", lambda *given: firsts.append(given[1]) or read_intact(*given))
    monkeypatch.setattr(postgres_wal, "CHECKED_AT_ONCE", 3 << 20)
    pair.sql("CHECKPOINT")
    standby.receive_snapshot()
    pair.sql("INSERT INTO filler SELECT generate_series(1, 20000)")  # a record spans two segments
    pair.insert(1, segments=4)
    for _call in range(4):
        measure()
    assert len(firsts) == len(set(firsts)) < 4, "it goes on where it was, and rests when nothing is new"
    pair.insert(1, segments=1)
    pair.cut_power()
    received_logs.stop(SHOP)
    *_earlier, checked, last_checked, unchecked, _partial = postgres_wal.list_segments(pair.log)
    fail_over()
    assert last_checked.start < firsts[-1] < last_checked.end

    for segment, finders in ((checked, [fail_over]), (unchecked, [fail_over, measure])):
        content = segment.path.read_bytes()
        segment.path.write_bytes(content[:70] + bytes([content[70] ^ 1]) + content[71:])
        for find in finders:
            with pytest.raises(CtlError, match=f"is damaged at {postgres_wal.format_position(segment.start + 40)}"):
                find()
        segment.path.write_bytes(content)
    checked.path.unlink()
    with pytest.raises(CtlError, match="lacks the segment"):
        fail_over()


def test_the_window_of_a_log_goes_on_when_its_stream_is_resumed(standby):
    pair = standby.pair  # noqa: F811
    standby.receive_snapshot()
    pair.signal_receiver(signal.SIGKILL)
    wait("the break", SECONDS, lambda: not received_logs.is_received(SHOP, pair.number, VOLUME))
    standby.survey()
    wait("the stream", SECONDS, lambda: pair.resume(1) or received_logs.is_received(SHOP, pair.number, VOLUME))
    assert [window.last for window in standby.survey().windows] == [0]


def test_each_second_has_its_commits_and_no_later_one(standby, monkeypatch):
    pair, seconds = standby.pair, {}  # noqa: F811
    pair.sql("CREATE DATABASE dropped TEMPLATE postgres")
    pair.insert(1, segments=3)
    pair.sql("CHECKPOINT", "CHECKPOINT")  # so that segments are used again, with their old bytes
    first = standby.receive_snapshot()
    seconds[1] = end_second()
    pair.insert(10, segments=2)
    pair.sql("CHECKPOINT")
    standby.receive_snapshot()
    # a commit with so many subtransactions has a long record
    pair.sql("BEGIN", *["SAVEPOINT one; INSERT INTO rows VALUES (0)"] * 100, "COMMIT")
    seconds[111] = end_second()
    pair.sql("DROP DATABASE dropped", "DELETE FROM rows", "CHECKPOINT")
    monkeypatch.setattr(recovery_windows, "BASE_SECONDS", 0)
    last = standby.receive_snapshot()
    pair.insert(5)
    seconds[5] = end_second()  # no commit follows it

    assert [base.content.name for base in pool.read_bases(SHOP)] == [first, last]
    (window,) = standby.survey().windows
    assert (window.first <= seconds[1], window.last, window.volumes) == (True, 0, (VOLUME,))
    assert [standby.survey(second).base for second in (window.first - 1, int(time.time()) + 1)] == [None, None]
    assert standby.survey(ids=("of a later application",)).windows == ()
    with pytest.raises(CtlError, match="which its log does not reach"):  # that snapshot has later commits
        standby.stage(seconds[111], last)
    staged = {rows: standby.stage(second) for rows, second in seconds.items()}
    assert standby.open(staged[1]) == ["1"]
    assert standby.open(staged[5]) == ["5"]
    assert standby.open(staged[111], r"\connect dropped", "SELECT current_database()") == ["111", "dropped"]
    pair.insert(1)


def test_a_log_that_has_ended_reaches_only_as_far_as_is_known_and_a_damaged_one_is_refused(standby):
    pair = standby.pair  # noqa: F811
    base = standby.receive_snapshot()
    early = end_second()
    assert standby.survey(early, is_synchronous=False).base is None, "commits may be on their way"
    pair.insert(3, segments=2)
    reached = end_second()
    pair.insert(4)
    late = int(time.time())
    received_logs.stop(SHOP)
    end_second()
    (window,) = standby.survey().windows
    assert reached <= window.last < late
    snapshot_tasks.drop_snapshots(DropSnapshots(SHOP, keeps_windows=True))
    whole, (*_earlier, middle, last) = standby.stage(reached), postgres_wal.list_segments(pair.log)

    content = middle.path.read_bytes()
    middle.path.write_bytes(content[:70] + bytes([content[70] ^ 1]) + content[71:])
    with pytest.raises(CtlError, match="the log of shop_data is damaged at"):
        standby.stage(reached)
    middle.path.unlink()
    with pytest.raises(CtlError, match="the log of shop_data is damaged at"):
        standby.stage(reached)
    middle.path.write_bytes(content)
    last.path.unlink()
    with pytest.raises(CtlError, match="has lost its end"):
        standby.stage(reached)
    assert standby.open(whole) == ["3"]

    snapshot_tasks.drop_snapshots(DropSnapshots(SHOP))
    assert list(pool.folder_of(SHOP).iterdir()) == []
    with pytest.raises(CtlError, match="no longer keeps that time"):
        standby.stage(reached, base)


def test_the_bases_and_their_log_give_way_to_a_full_disk_and_the_standby_copy_stays(standby, monkeypatch):
    pair = standby.pair  # noqa: F811
    standby.receive_snapshot()
    pair.insert(2, segments=4)
    pair.sql("CHECKPOINT")
    name = standby.receive_snapshot()
    pair.insert(3)
    assert len(postgres_wal.list_segments(pair.log)) == 5
    monkeypatch.setattr(pool, "measure_room", lambda _folder: -1)
    assert (standby.survey().windows, pool.read_bases(), len(postgres_wal.list_segments(pair.log))) == ((), [], 1)
    snapshot = pool.find_snapshot(SHOP, name)
    assert pair.fail_over((snapshot, snapshot.path / VOLUME)) == 5


@pytest.mark.parametrize(
    ("now", "total", "room", "expired"),
    [
        (KEPT_SECONDS + 1, 1000, 1000, ""),
        (KEPT_SECONDS + 2.5, 1000, 1000, "a1 a2 b1"),
        (0, 700, 1000, "a1"),
        (0, 1000, 20, "a1 a2"),
        (0, 1000, 0, "a1 a2 a3 b1 b2"),
    ],
)
def test_a_day_is_kept_within_a_tenth_of_the_disk_and_half_of_its_room(now, total, room, expired):
    def make(name, until, size):
        return Stretch(pool.Base(StoredSnapshot(name[0], "", name)), until, size)

    applications = [[make("a1", 1, 30), make("a2", 2, 30), make("a3", 3, 20)], [make("b1", 1, 10), make("b2", 9, 0)]]
    assert sorted(base.content.name for base in choose_expired(applications, now, total, room)) == expired.split()
