# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""What a machine does with folders: the check before a start, and the installation of a copy."""

import os
import shutil
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from flotilla.messages.errors import CtlError
from flotilla.messages.volume_calls import CheckVolumes, DiscardMove, KeepAside
from flotilla.messages.volumes import Marker, Volume
from flotilla.node import pool, storage, volume_tasks
from flotilla.node.storage import Storage
from flotilla.node.subfolders import open_below


@pytest.fixture
def folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.setattr(storage, "FOLDER_MARKERS", tmp_path / "markers")
    monkeypatch.setattr(volume_tasks, "STATE", tmp_path / "state")
    monkeypatch.setattr(volume_tasks, "_stop", lambda _kind, _name: None)
    monkeypatch.setattr(Storage, "containers", lambda _self, writable: ())
    return tmp_path / "data"


def refusal(folder: Path, generation: int = 2) -> str:
    try:
        volume_tasks.check(CheckVolumes((Volume(str(folder), "a", generation=generation),)))
    except CtlError as error:
        return str(error)
    return ""


def test_only_data_of_the_recorded_generation_pass(folder: Path) -> None:
    assert "is gone" in refusal(folder)
    folder.mkdir()
    assert "is empty" in refusal(folder)
    for marker, said in ((Marker(1), "older"), (Marker(2, complete=False), "incomplete")):
        Storage(str(folder)).mark(marker)
        assert said in refusal(folder)
    Storage(str(folder)).mark(Marker(2))
    assert refusal(folder) == "", "a queue may be empty"


def test_data_that_a_person_has_put_back_pass(folder: Path) -> None:
    folder.mkdir()
    (folder / "file").touch()
    assert (refusal(folder), Storage(str(folder)).marker().generation) == ("", 2)


def test_a_folder_whose_disk_is_not_mounted_does_not_pass(folder: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    folder.mkdir()
    with monkeypatch.context() as mounted:
        mounted.setattr(os.path, "ismount", lambda path: path == folder)
        Storage(str(folder)).mark(Marker(2))
    assert "its file system is not mounted" in refusal(folder)


def test_a_copy_replaces_no_files(folder: Path) -> None:
    (Storage(str(folder)).incoming().create() / "new").touch()
    folder.mkdir()
    (folder / "old").touch()
    with pytest.raises(CtlError, match="nothing is copied over them"):
        Storage(str(folder)).install(Marker(2, "t"))
    (folder / "old").unlink()
    Storage(str(folder)).install(Marker(2, "t"))
    assert (os.listdir(folder), Storage(str(folder)).incoming().path) == (["new"], None)


@pytest.mark.parametrize(
    ("marker", "stays"), [(Marker(3, "t"), False), (Marker(3, "other"), True), (Marker(1, "t"), True), (None, True)]
)
def test_only_a_folder_that_the_move_has_made_is_discarded(folder: Path, marker: Marker | None, stays: bool) -> None:
    folder.mkdir()
    if marker:
        Storage(str(folder)).mark(marker)
    volume_tasks.discard(DiscardMove(str(folder), "t", 2))
    assert folder.exists() is stays


@pytest.mark.parametrize("name", ["", "-x", "a/b", "/srv/../etc", "/", "/a\nb"])
def test_what_is_no_name(name: str) -> None:
    with pytest.raises(CtlError, match="neither the name of a volume nor an absolute path"):
        Storage(name)


def test_no_link_is_followed_into_a_subfolder_or_for_a_copy(folder: Path, tmp_path: Path) -> None:
    folder.mkdir()
    os.close(open_below(str(folder), "a/b"))
    assert (folder / "a/b").is_dir()
    (folder / "link").symlink_to(tmp_path)
    for path in ("link", "link/data", "a/../.."):
        with pytest.raises(OSError, match="no link is followed"):
            open_below(str(folder), path)
    with pytest.raises(CtlError, match="symbolic link"):
        _ = Storage(str(folder / "link")).folder


def test_a_copy_keeps_one_name_of_each_file_for_the_next_pass(folder: Path) -> None:
    folder.mkdir()
    (folder / "a").write_text("old")
    for name in "bc":
        (folder / name).hardlink_to(folder / "a")
    volume_tasks._unlink_shared(folder)
    assert [one.stat().st_nlink for one in folder.iterdir()] == [1]


def test_an_earlier_state_of_etcd_takes_no_move_back_whose_data_have_been_used(folder: Path) -> None:
    folder.mkdir()
    (folder / "file").touch()
    Storage(str(folder)).mark(Marker(2, "t"))
    assert refusal(folder) == ""
    volume_tasks.discard(DiscardMove(str(folder), "t", 1))
    volume_tasks.keep_aside(KeepAside(str(folder), 1, "aside-1"))
    assert (refusal(folder, 1), refusal(folder), os.listdir(folder)) == ("", "", ["file"])


def test_an_earlier_state_of_etcd_starts_nothing_on_a_folder_that_has_moved_away(folder: Path) -> None:
    folder.mkdir()
    (folder / "file").touch()
    Storage(str(folder)).mark(Marker(1, "t"))
    volume_tasks.discard(DiscardMove(str(folder), "t", 2))
    assert ("older" in refusal(folder, 1), os.listdir(folder)) == (True, ["file"])


def test_a_subvolume_goes_with_volumes_that_are_removed_at_once(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    folders, remove = [tmp_path / "shop/live-1" / name for name in "abc"], shutil.rmtree
    for one in folders:
        one.mkdir(parents=True)

    def remove_slowly(path: Path) -> None:
        time.sleep(0.1)
        remove(path)

    monkeypatch.setattr(shutil, "rmtree", remove_slowly)
    monkeypatch.setattr(pool, "delete", remove)
    with ThreadPoolExecutor(len(folders)) as threads:
        list(threads.map(pool.remove_data, folders))
    assert [*(tmp_path / "shop").iterdir()] == []


def test_a_subvolume_goes_with_a_last_volume_whose_folder_was_wiped(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (other := tmp_path / "live-1/other").mkdir(parents=True)
    monkeypatch.setattr(pool, "delete", shutil.rmtree)
    pool.remove_data(other.with_name("wiped"))
    other.rmdir()
    pool.remove_data(other)
    assert [*tmp_path.iterdir()] == []


@pytest.mark.parametrize(
    ("path", "is_of_system"),
    [("/var/log", True), ("/etc/passwd", True), ("/lib/absent", True), ("/etc/absent", False), ("/srv", False)],
)
def test_which_paths_are_the_machines_own(path: str, is_of_system: bool) -> None:
    assert storage.is_of_system(path) == is_of_system
