# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A standby machine sends the log of Debian's PostgreSQL to a repository of restic, and a backup gets it back."""

import shutil
import subprocess
import time
from dataclasses import replace

import pytest
from support.restic_repository import create_repository
from test_backups_with_restic import repository  # noqa: F401 (a fixture)
from test_postgres_stream import NOBODY, SHOP, VOLUME, pair, template  # noqa: F401 (fixtures)
from test_postgres_times import end_second, standby  # noqa: F401 (a fixture)

from flotilla.messages.data_calls import ArchiveLogs, FindLogWindows
from flotilla.messages.errors import CtlError
from flotilla.messages.log_archive import Extent, LogPiece, find_window
from flotilla.messages.protection import Backup, RestoredVolume, RestorePlan, SavedVolume
from flotilla.messages.verdict import Finding, Verdict
from flotilla.messages.volumes import BACKUP, Volume
from flotilla.node import log_archive, pool, received_logs, recovery_windows, staging
from flotilla.node.databases import postgres

pytestmark = pytest.mark.root


class Target:
    """The backups of a pair, and its standby machine's uploads."""

    def __init__(self, standby, repository, patch):  # noqa: F811
        self.standby, self.pair, self.repository, self.patch = standby, standby.pair, repository, patch
        self.known = None

    def back_up(self, has_dump=False):
        begun, folder, dumps = time.time(), self.pair.take_snapshot()[1], {}
        if has_dump:
            words, environment = [*NOBODY, "sh", "-c", postgres.DUMP], self.pair.environment
            with subprocess.Popen(words, env=environment, cwd=self.pair.top, stdout=subprocess.PIPE) as dump:
                dumps["data"] = self.repository.save_dump(dump.stdout.fileno(), "token")
            shutil.rmtree(folder / "data/pg_wal")
        snapshot = self.repository.save_files({VOLUME: folder}, "token", [])
        saved = SavedVolume(VOLUME, "a", "id", 0, snapshot, dumps, Verdict(Finding.PROVED, "", time.time()))
        self.repository.save_record(backup := Backup(begun, volumes=(saved,), log=self.pair.number))
        return backup

    def upload(self, lists=False):
        call = ArchiveLogs("", SHOP, self.pair.number, time.time(), None if lists else self.known)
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
def target(standby, repository, monkeypatch):  # noqa: F811
    standby.receive_snapshot()
    return Target(standby, repository, monkeypatch)


def test_a_backup_gets_each_second_from_the_target_alone(target, tmp_path, monkeypatch):
    logs, pair, seconds = log_archive.open_logs(target.repository), target.pair, {}  # noqa: F811
    create_repository(tmp_path / "repository~log", logs.environment["RESTIC_PASSWORD"])  # one that is quick to open
    pair.insert(1, segments=2)
    first = target.back_up()
    pair.insert(2)
    seconds[3] = end_second()
    (window,) = target.upload().windows
    assert window.first <= seconds[3] == window.last
    assert (unchanged := target.known) == target.upload().pieces, "nothing is sent of an idle database"
    pair.insert(4, segments=1)
    assert target.upload().pieces[0].since == unchanged[0].since
    monkeypatch.setattr(log_archive, "PIECE_SECONDS", 0)
    monkeypatch.setattr(recovery_windows, "BASE_SECONDS", 0)
    dumped = target.back_up(has_dump=True)
    pair.insert(8, segments=1)
    seconds[15] = end_second()
    target.upload()
    pair.sql("CHECKPOINT")
    target.standby.receive_snapshot()
    pool.delete_bases(SHOP, kept=pool.read_bases(SHOP)[1:])  # as a day later
    received_logs.prune(SHOP)
    assert target.standby.survey(seconds[15]).base is None
    pair.insert(16)
    seconds[31] = end_second()
    pair.sql("DELETE FROM rows")
    received_logs.stop(SHOP)
    (window,) = target.upload(lists=True).windows
    assert (window.first <= seconds[3], window.last, len(logs.read().pieces)) == (True, seconds[31], 3)

    shutil.rmtree(pair.top / "pool")
    assert {one.last for one in log_archive.find_windows(target.repository, FindLogWindows("")).values()} == {
        window.last
    }
    with pytest.raises(CtlError, match=r"its log does not reach that time.*--from backup"):
        target.stage(first, window.last + 1)
    for backup, rows in ((first, 3), (first, 31), (dumped, 15)):
        assert target.standby.open(target.stage(backup, seconds[rows])) == [str(rows)]
    logs.remove([], [min(logs.read().pieces, key=lambda one: one.since).id])
    (left,) = log_archive.find_windows(target.repository, FindLogWindows("")).values()
    assert left.first > seconds[3], "that of the later backup"
    with pytest.raises(CtlError, match="the log of shop_data is damaged"):
        target.stage(first, seconds[31])


def test_the_repository_of_logs_is_made_only_beside_that_of_the_backups_and_outlasts_its_password(target, tmp_path):
    with pytest.raises(CtlError):
        log_archive.archive(replace(target.repository, location=f"{tmp_path}/unmounted"), ArchiveLogs("", SHOP, 1, 0))
    assert (target.upload().pieces, list(tmp_path.glob("*~log"))) == ((), [tmp_path / "repository~log"])
    (tmp_path / "password").write_text("new")
    target.repository.restic("key", "passwd", f"--new-password-file={tmp_path}/password")
    assert log_archive.open_logs(replace(target.repository, environment={"RESTIC_PASSWORD": "new"})).read().pieces == ()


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
