# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A machine sends the log of Debian's PostgreSQL to a repository of restic, and a backup gets it back."""

import shutil
import signal
import subprocess
import time
from dataclasses import replace
from types import SimpleNamespace

import pytest
from support.restic_repository import create_repository
from support.wait import wait
from test_backups_with_restic import repository  # noqa: F401 (a fixture)
from test_postgres_stream import NOBODY, SECONDS, SHOP, VOLUME, pair, template  # noqa: F401 (fixtures)
from test_postgres_times import Standby, end_second

from flotilla.messages.data_calls import ArchiveLogs, FindLogWindows, SpoolLog
from flotilla.messages.errors import CtlError
from flotilla.messages.log_archive import Extent, LogPiece, find_window
from flotilla.messages.protection import Backup, RestoredVolume, RestorePlan, SavedVolume
from flotilla.messages.verdict import Finding, Verdict
from flotilla.messages.volumes import BACKUP, Volume
from flotilla.node import log_archive, log_tasks, pool, spools, staging, volume_tasks
from flotilla.node.databases import postgres, postgres_servers, postgres_wal

pytestmark = pytest.mark.root


class Target:
    """The backups of a pair's database, and its machine's uploads."""

    def __init__(self, pair, repository, patch):  # noqa: F811
        self.pair, self.repository, self.patch, self.known = pair, repository, patch, None
        self.open = Standby(pair).open

    def spool(self, volumes=(VOLUME,)):
        return spools.spool_log(SpoolLog(SHOP, volumes, 1))

    def list_segments(self):
        return postgres_wal.list_segments(spools.list_spools(SHOP)[-1] / VOLUME)

    def shut_down(self):
        self.pair.server.send_signal(signal.SIGINT)
        self.pair.server.wait(SECONDS)

    def back_up(self, has_dump=False, stops=False):
        number, begun, dumps = self.spool(), time.time(), {}
        if stops:
            self.shut_down()
            folder = self.pair.copy(self.pair.data.parent) / VOLUME
            self.pair.start(self.pair.data)
        else:
            folder = self.pair.take_snapshot()[1]
        if has_dump:
            words, environment = [*NOBODY, "sh", "-c", postgres.DUMP], self.pair.environment
            with subprocess.Popen(words, env=environment, cwd=self.pair.top, stdout=subprocess.PIPE) as dump:
                dumps["data"] = self.repository.save_dump(dump.stdout.fileno(), "token")
            shutil.rmtree(folder / "data/pg_wal")
        snapshot = self.repository.save_files({VOLUME: folder}, "token", [])
        saved = SavedVolume(VOLUME, "a", "id", 0, snapshot, dumps, Verdict(Finding.PROVED, "", time.time()))
        self.repository.save_record(backup := Backup(begun, volumes=(saved,), log=number))
        return backup

    def upload(self, lists=False):
        now = time.time()
        call = ArchiveLogs("", SHOP, self.spool(), now, None if lists else self.known)
        self.known = (report := log_archive.archive(self.repository, call)).pieces
        return report

    def stage(self, backup, second):
        (folder := self.pair.top / f"restored-{next(self.pair.names)}").mkdir()
        self.patch.setattr(staging, "_make_folders", lambda _plan: {"look_data": folder})
        volumes = (RestoredVolume(Volume("look_data", "c", "look"), backup.volumes[0]),)
        staging._stage_backup(
            RestorePlan(BACKUP, SHOP, volumes, backup.time, log=backup.log, until=second), self.repository
        )
        assert [path.name for path in folder.iterdir()] == ["data"]
        return folder


@pytest.fixture
def target(pair, repository, monkeypatch):  # noqa: F811
    """Its container has no folder of settings, as one from before an upgrade."""
    monkeypatch.setattr(spools, "SPOOLS", pair.top / "spools")
    monkeypatch.setattr(log_tasks, "_has_settings", lambda *_any: False)
    monkeypatch.setattr(pool, "require_room", lambda *_any: None)
    monkeypatch.setattr(pool, "measure_room", lambda _folder: 1 << 40)
    monkeypatch.setattr(volume_tasks, "STATE", pair.top / "state")
    # the receiver is no container here, and needs a way to its folder
    chmod = type(pair.top).chmod
    monkeypatch.setattr(type(pair.top), "chmod", lambda path, mode: chmod(path, mode | 0o111 * (path == spools.SPOOLS)))
    return Target(pair, repository, monkeypatch)


@pytest.fixture
def logs(target, tmp_path):
    """A repository of logs that is quick to open."""
    opened = log_archive.open_logs(target.repository)
    create_repository(tmp_path / "repository~log", opened.environment["RESTIC_PASSWORD"])
    return opened


def test_a_backup_gets_each_second_from_the_target_alone(target, logs, monkeypatch):
    pair, seconds = target.pair, {}  # noqa: F811
    pair.insert(1, segments=2)
    first = target.back_up()
    pair.insert(2)
    seconds[3] = end_second()
    (window,) = target.upload().windows
    assert window.first <= seconds[3] == window.last
    assert target.known == target.upload().pieces, "nothing is sent of an idle database"
    pair.insert(2, segments=1)
    since = target.upload().pieces[0].since
    pair.insert(2)
    assert target.upload().pieces[0].since == since
    monkeypatch.setattr(log_archive, "PIECE_SECONDS", 0)
    dumped = target.back_up(has_dump=True)
    pair.insert(8, segments=1)
    seconds[15] = end_second()
    target.upload()
    pair.insert(16)
    seconds[31] = end_second()
    pair.sql("DELETE FROM rows")
    target.shut_down()
    (window,) = target.upload(lists=True).windows
    assert (window.first <= seconds[3], window.last, len(logs.read().pieces)) == (True, seconds[31], 4)
    assert len(target.list_segments()) == 1, "the others are at the target"

    shutil.rmtree(spools.SPOOLS)
    assert {one.last for one in log_archive.find_windows(target.repository, FindLogWindows("")).values()} == {
        window.last
    }
    with pytest.raises(CtlError, match=r"its log does not reach that time.*--from backup"):
        target.stage(first, window.last + 1)
    for backup, rows in ((first, 3), (first, 31), (dumped, 15)):
        assert target.open(target.stage(backup, seconds[rows])) == [str(rows)]
    logs.remove([], [one.id for one in sorted(logs.read().pieces, key=lambda one: one.since)[:2]])
    (left,) = log_archive.find_windows(target.repository, FindLogWindows("")).values()
    assert left.first > seconds[3], "that of the later backup"
    with pytest.raises(CtlError, match="the log of shop_data is damaged"):
        target.stage(first, seconds[31])


def test_a_log_goes_on_after_a_restart_and_a_crash_and_continues_a_database_that_was_shut_down(target, logs):
    pair = target.pair  # noqa: F811
    backup = target.back_up(stops=True)
    pair.insert(1, segments=2)  # while there is no receiver
    one = end_second()
    assert target.spool() == backup.log
    pair.cut_power()
    assert target.spool() == 0
    pair.start(pair.data)
    pair.insert(2)
    three = end_second()
    assert [(one.archived, one.last >= three) for one in target.upload().windows] == [(backup.log, True)]
    assert target.open(target.stage(backup, three)) == ["3"]
    assert target.open(target.stage(backup, one)) == ["1"]
    pair.insert(5)
    assert target.spool() == backup.log + 1, "these data have another history"
    target.upload()
    assert [one.name for one in spools.list_spools()] == [str(backup.log + 1)]


def test_the_second_of_a_commit_gets_to_the_target_although_no_other_follows(target, logs):
    target.back_up()
    target.pair.insert(1)
    number, second = target.spool(), int(target.list_segments()[-1].path.stat().st_mtime)
    call = ArchiveLogs("", SHOP, number, second + 0.999)
    target.known = log_archive.archive(target.repository, call).pieces
    end_second()
    assert target.upload().pieces[0].until >= second + 1


def test_an_idle_log_is_sent_for_a_restore_and_the_next_upload_goes_on_from_there(target, logs, monkeypatch):
    backup = target.back_up()
    target.pair.insert(1)
    end_second()
    target.upload()
    idle = end_second()
    monkeypatch.setattr(log_archive, "PIECE_SECONDS", 0)

    def send():
        call = ArchiveLogs("", SHOP, backup.log, time.time(), (LogPiece(backup.log),), is_urgent=True)
        return log_archive.archive(target.repository, call).pieces[0]

    assert send().until >= idle + 1
    target.pair.insert(2, segments=1)
    target.spool()
    send()
    urgent = send()
    target.pair.insert(4)
    end_second()
    (piece,) = target.upload().pieces
    assert (piece.since, piece.extents[VOLUME].origin) == (urgent.until, urgent.extents[VOLUME].origin)
    assert target.open(target.stage(backup, idle)) == ["1"]
    assert spools.spool_log(SpoolLog(SHOP, (VOLUME,), oldest=9)) == 9, "after a restore"


def test_a_spool_ends_by_itself_and_gives_way_to_a_full_disk_and_the_database_keeps_nothing_for_it(target, monkeypatch):
    pair = target.pair  # noqa: F811
    monkeypatch.setattr(spools, "LEAST_ROOM", 1)
    monkeypatch.setattr(pool, "measure_room", lambda _folder: 8 << 20)
    number = target.spool()
    assert pair.sql("SELECT sync_state FROM pg_stat_replication", "SELECT 1 FROM pg_replication_slots") == "async"
    for _segment in range(8):
        pair.insert(0, segments=1)
    wait("its end", SECONDS, lambda: not pair.sql("SELECT 1 FROM pg_stat_replication"), pause=0.2)
    assert len(target.list_segments()) <= 4
    pair.sql("CHECKPOINT")
    assert target.spool() == number + 1, "the segment that it needs is gone"
    assert (target.spool(volumes=()), spools.list_spools()) == (0, [])
    target.spool()
    monkeypatch.setattr(pool, "measure_room", lambda _folder: -1)
    with pytest.raises(CtlError, match="make room"):
        target.spool()
    assert spools.list_spools() == []
    pair.insert(1)


def test_the_repository_of_logs_is_made_only_beside_that_of_the_backups_and_outlasts_its_password(target, tmp_path):
    with pytest.raises(CtlError):
        log_archive.archive(replace(target.repository, location=f"{tmp_path}/unmounted"), ArchiveLogs("", SHOP, 1, 0))
    assert (target.upload().pieces, list(tmp_path.glob("*~log"))) == ((), [tmp_path / "repository~log"])
    (tmp_path / "password").write_text("new")
    target.repository.restic("key", "passwd", f"--new-password-file={tmp_path}/password")
    assert log_archive.open_logs(replace(target.repository, environment={"RESTIC_PASSWORD": "new"})).read().pieces == ()


def test_a_spool_takes_no_connection_that_a_standby_or_a_dump_needs():
    settings = {"data_directory": "/d", "config_file": "/d/postgresql.conf", "server_version_num": "170000"}
    settings |= {"wal_level": "replica", "synchronous_standby_names": "", "unix_socket_directories": "/s", "port": "1"}
    few, enough = (postgres_servers.Description({**settings, "max_wal_senders": n}, False, [], False) for n in "23")
    assert "max_wal_senders" in few.find_obstacle(waits=False)
    assert (few.find_obstacle(waits=True), enough.find_obstacle(waits=False)) == ("", "")


def make_piece(since, until, log=7):
    return LogPiece(log, since, until, {VOLUME: Extent(".", 0, 0, 0)})


def make_backup(moment, finding=Finding.PROVED):
    return Backup(moment, volumes=(SavedVolume(VOLUME, "a", verdict=Verdict(finding, "why", moment + 5)),), log=7)


@pytest.mark.parametrize(
    ("backup", "seconds"),
    [
        (make_backup(10), (15, 59)),
        (make_backup(9), None),
        (make_backup(55), None),
        (make_backup(65), None),
        (make_backup(70), (75, 79)),
        (make_backup(10, Finding.UNKNOWN), None),
    ],
)
def test_a_window_begins_at_the_end_of_a_proved_backup_and_ends_at_a_gap(backup, seconds):
    pieces = [make_piece(*times) for times in ((10, 20), (10, 40), (40, 60), (70, 80), (0, 99, 8))]
    window = find_window(backup, pieces)
    assert (window and (window.first, window.last)) == seconds


def test_pieces_go_with_their_last_backup():
    day = log_archive.CHECKPOINT_SECONDS
    gone = [make_piece(0, 10), make_piece(10, 15), make_piece(10, 9 * day, log=6)]
    kept = [make_piece(10, 20), make_piece(20, 9 * day)]
    assert log_archive.choose_expired([*gone, *kept], [make_backup(day + 12), make_backup(5 * day)]) == gone


def test_a_log_is_read_anew_if_its_pieces_are_removed_meanwhile(tmp_path, monkeypatch):
    """The hourly removal of superseded pieces would else fail a sound backup's verification, or its restore."""
    listings, fetched = iter([make_piece(10, 20), make_piece(10, 50)]), []

    def fetch(_logs, pieces, *_rest):
        fetched.append(pieces[-1].until)
        if pieces[-1].until == 20:
            raise CtlError("no matching ID found")

    logs = SimpleNamespace(read=lambda: SimpleNamespace(pieces=[next(listings)]))
    monkeypatch.setattr(log_archive, "open_logs", lambda _backups: logs)
    monkeypatch.setattr(log_archive, "_fetch", fetch)
    log_archive.roll_forward(None, RestorePlan(BACKUP, SHOP, log=7, until=19), {VOLUME: tmp_path})
    assert fetched == [20, 50]
