# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""What a machine reads of restic, which backups it removes, and which links it does not follow."""

import os
import subprocess
from pathlib import Path

import pytest

from flotilla.fleetd.protection.backup import compute_keep_from
from flotilla.messages.errors import CtlError
from flotilla.messages.protection import Backup, Protection, SavedVolume
from flotilla.node import restic, storage
from flotilla.node.backups import choose_expired, locate_folder
from flotilla.node.inventory import list_unsaved


@pytest.mark.parametrize(
    ("backups", "expired"),
    [
        ("1a 2a 3a 11a 12a", [1, 2]),
        ("11a 12a 13a 14a", []),
        ("1a 99a", []),
        ("1a 2a 3b 4b 11b", [3]),
        ("1ab 2ab 3a 4a 11a", [1, 3]),
        ("99a 1a 2a", [1]),
    ],
    ids=["by age", "not by number", "a long pause", "started empty", "a volume has gone", "a clock was ahead"],
)
def test_which_backups_expire(backups: str, expired: list[int]) -> None:
    """Each word has a backup's time, and a letter for each of its volumes. All from time 10 on has to be restorable."""
    made = [
        Backup(
            int(word.strip("ab")),
            number=number,
            volumes=tuple(SavedVolume("v", "m", one) for one in word if one in "ab"),
        )
        for number, word in enumerate(backups.split())
    ]
    assert [one.time for one in choose_expired(made, 10)] == expired


def test_no_backup_expires_for_a_while_after_a_restore() -> None:
    record = Protection("shop", restored=1000)
    assert [compute_keep_from(record, keep, now) for keep, now in ((100, 1099), (100, 1101), (0, 9999))] == [0, 1001, 0]


def test_a_dump_belongs_to_the_innermost_volume_of_its_folder() -> None:
    mounts = {"/var": ("data", ""), "/var/pg": ("/srv/shop/db", ""), "/site": ("site", "a")}
    names = ["data", "/srv/shop", "site"]
    found = [locate_folder(one, mounts, names) for one in ("/var/pg/18", "/var/pgx", "/site")]
    assert found == [("/srv/shop", "db/18"), ("data", "pgx"), ("site", "a")]
    for folder, said in (("/opt", "is in no volume"), ("/var", "has another volume")):
        with pytest.raises(CtlError, match=said):
            locate_folder(folder, mounts, names)


def test_data_that_are_nowhere_else_are_named() -> None:
    volumes = [{"Name": name, "Mountpoint": f"/v/{name}"} for name in ("db", "saved", "idle", "old-0123abcd.db")]
    mounts = [
        {"Source": one, "RW": one != "/srv/read", "Type": "bind"} for one in ("/v/db", "/srv/a", "/srv/read", "/etc")
    ]
    container = {"Name": "/db-1", "Config": {"Labels": {"flotilla.unit": "db@1"}}, "Mounts": mounts}
    assert list_unsaved([container], volumes, ["saved"]) == ["/srv/a (db@1)", "db (db@1)", "idle (nothing uses it now)"]


def test_errors_of_restic_are_one_readable_line() -> None:
    retry = "Save(<data/1>) returned error, retrying after {} s: disk full\n"
    said = retry.format(1) + retry.format(2) + "main.main\n\t/restic/main.go:98\n"
    fatal = '{"message_type":"exit_error","code":1,"message":"Fatal: rest:http://me:secret@r/\\nis full"}'
    assert restic.summary(said + fatal) == f"{retry.format(2).strip()} Fatal: rest:http://r/ is full"


def play_restic(folder: Path, script: str) -> restic.Repository:
    (folder / "restic").write_text(f"#!/bin/sh\n{script}\n")
    (folder / "restic").chmod(0o755)
    return restic.Repository("rest:http://me:sec/ret@r/shop", {"PATH": f"{folder}:{os.environ['PATH']}"})


def test_a_target_that_stalls_is_given_up(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    monkeypatch.setattr(restic, "ALIVE", 0.05)
    monkeypatch.setattr(restic, "STALL", 0.2)
    with pytest.raises(CtlError, match=r"^rest:http://r/shop has not answered for 0.2 s"):
        play_restic(tmp_path, "exec env --default-signal=INT sleep 60").read(create=True)


def test_a_repository_that_does_not_answer_is_no_empty_one(tmp_path: Path) -> None:
    with pytest.raises(CtlError, match="connection refused"):
        play_restic(tmp_path, "echo Fatal: connection refused >&2; exit 1").read(create=True)


def test_only_files_that_were_deleted_may_be_missing_from_a_backup(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    monkeypatch.setattr(restic, "wrap_with_volumes", lambda _folders, command: command)
    script = "echo snapshot 0123abcd saved; echo error: open a: {} >&2; exit 3"
    assert play_restic(tmp_path, script.format("no such file or directory")).save_files({}, "", ()) == "0123abcd"
    with pytest.raises(CtlError, match="input/output error"):
        play_restic(tmp_path, script.format("input/output error")).save_files({}, "", ())


def test_only_a_link_that_no_container_can_have_made_is_followed(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / "real").mkdir()
    (link := tmp_path / "link").symlink_to("real")
    monkeypatch.setattr(storage, "_list_written_folders", lambda: {str(tmp_path / "real")})
    assert storage.Storage(str(link)).find_files() == tmp_path / "real"
    monkeypatch.setattr(storage, "_list_written_folders", lambda: {str(tmp_path)})
    with pytest.raises(CtlError, match="symbolic link inside"):
        storage.Storage(str(link)).find_files()


@pytest.mark.root
def test_restic_can_follow_no_link_even_one_that_appears_later(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    def read(folder: Path, path: str) -> str:
        words = restic.wrap_with_volumes({"data": folder}, ["cat", path])
        return subprocess.run(words, capture_output=True, text=True, check=False).stdout

    monkeypatch.setattr(restic, "MOUNTS", str(tmp_path / "mounts"))
    volume, foreign = tmp_path / "volume", tmp_path / "foreign"
    for folder in (volume, foreign):
        folder.mkdir()
        (folder / "file").write_text(folder.name)
    (volume / "link").symlink_to(foreign)
    assert read(volume, "data/file") == "volume"
    assert (read(volume, "data/link/file"), read(volume / "link", "data/file")) == ("", "")
