# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Copies of volumes with real programs: Debian 12's oldest rsync, and the newest that this machine can get.

Only systemd-run and docker are stand-ins; a volume is a folder of the test.
"""

import os
import random
import shutil
import socket
import subprocess
import time
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace

import pytest
from support import debian
from support.wait import wait

from flotilla.messages.errors import CtlError
from flotilla.messages.volume_calls import CopyVolumes, DiscardMove, ReceiveVolumes, ServedVolume
from flotilla.messages.volumes import old_copy_name
from flotilla.node import inventory, pool, snapshot_tasks, storage, volume_tasks
from flotilla.node.storage import Marker, Storage

PAGE, MIB = 8192, 1 << 20
SYSTEMD_RUN = 'while [ "${1#--}" != "$1" ]; do shift; done; exec "$@"'
DOCKER = """for name; do :; done; folder=$(dirname "$0")/../volumes/$name
case "$1 $2" in
"volume inspect") test -d "$folder" || { echo no such volume >&2; exit 1; }
    printf '[{"Name": "%s", "Mountpoint": "%s/_data"}]' "$name" "$(realpath "$folder")";;
"volume create") mkdir -p "$folder/_data";;
"volume rm") rm -r "$folder";;
esac"""


def install(path: Path, script: str) -> None:
    path.write_text(f"#!/bin/sh\n{script}\n")
    path.chmod(0o755)


@pytest.fixture(autouse=True)
def programs(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    (folder := tmp_path / "bin").mkdir()
    for name, script in {"systemd-run": SYSTEMD_RUN, "docker": DOCKER, "systemctl": "", "sync": ""}.items():
        install(folder / name, script)
    monkeypatch.setenv("PATH", f"{folder}:{os.environ['PATH']}")
    monkeypatch.setattr(storage, "FOLDER_MARKERS", tmp_path / "markers")
    monkeypatch.setattr(volume_tasks, "STATE", tmp_path / "state")
    monkeypatch.setattr(volume_tasks, "RESERVE", MIB)
    return folder


@pytest.fixture(params=["3.2.7", "newest"])
def _rsync(request: pytest.FixtureRequest, programs: Path) -> None:
    debian.put_rsync(programs, is_oldest=request.param != "newest")


@pytest.fixture
def source() -> Storage:
    """A volume with files of a database, hard links and a hole."""
    folder, content = (made := Storage("source")).create(), random.Random(1).randbytes(8 * PAGE)
    for name in ("tail", "middle", "all", "shrinks", "becomes-folder", "linked", "goes"):
        (folder / name).write_bytes(content)
    (folder / "split").hardlink_to(folder / "linked")
    return made


def change(folder: Path) -> None:
    """Write as a database does, which zeroes pages and may leave a file's size and time as they were."""
    for name, start, pages in (("tail", 7, 1), ("middle", 3, 2), ("all", 0, 8), ("shrinks", 1, 7)):
        before = (folder / name).stat()
        with (folder / name).open("r+b") as file:
            file.seek(start * PAGE)
            file.write(bytes(pages * PAGE))
        os.utime(folder / name, ns=(before.st_atime_ns, before.st_mtime_ns))
    os.truncate(folder / "shrinks", 3 * PAGE)
    for name in ("becomes-folder", "split", "goes"):
        (folder / name).unlink()
    (folder / "becomes-folder").mkdir()
    shutil.copy2(folder / "linked", folder / "split")
    (folder / "new-link").hardlink_to(folder / "middle")
    (folder / "hole").touch()
    os.truncate(folder / "hole", 8 * MIB)


def describe(folder: Path) -> dict[str, tuple[bytes, int]]:
    return {
        one.name: (one.read_bytes(), one.stat().st_nlink) if one.is_file() else (b"", 0) for one in folder.iterdir()
    }


def require_equal(source: Storage, copy: Path) -> None:
    expected, found = describe(source.folder), describe(copy)
    assert [name for name in {*expected, *found} if expected.get(name) != found.get(name)] == []
    assert (copy / "hole").stat().st_blocks * 512 < MIB


@pytest.fixture
def served(source: Storage, _rsync: None, tmp_path: Path) -> Iterator[ReceiveVolumes]:
    """The call that copies the source from a daemon with the product's settings."""
    secrets = volume_tasks._private_file("source", "secrets", "flotilla:word\n")
    (tmp_path / "conf").write_text(volume_tasks._DAEMON.format(path=source.folder, peer="127.0.0.1", secrets=secrets))
    with socket.create_server(("127.0.0.1", 0)) as free:
        port = free.getsockname()[1]
    options = [f"--config={tmp_path}/conf", "--address=127.0.0.1", f"--port={port}", f"--log-file={tmp_path}/log"]

    def listens() -> bool:
        with socket.socket() as probe:
            return probe.connect_ex(("127.0.0.1", port)) == 0

    with subprocess.Popen(["rsync", "--daemon", "--no-detach", *options], stdin=subprocess.DEVNULL) as daemon:
        try:
            wait("rsync", 60, listens, pause=0.02)
            volume = ServedVolume("target", port, since=int(time.time()) - 600)
            yield ReceiveVolumes((volume,), {"target": 2}, "t", "127.0.0.1", "word")
        finally:
            daemon.kill()


@pytest.mark.root
def test_the_last_copy_of_a_move_is_equal_to_its_source(source: Storage, served: ReceiveVolumes) -> None:
    volume_tasks.receive(served)
    change(source.folder)
    volume_tasks.receive(replace(served, final=True))
    require_equal(source, Storage("target").folder)


@pytest.mark.usefixtures("_rsync")
def test_the_last_copy_for_a_standby_is_equal_to_its_source(
    source: Storage, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(pool, "require_room", lambda _folder, _size: None)
    snapshot_tasks._copy_into(source, tmp_path, final=False)
    change(source.folder)
    snapshot_tasks._copy_into(source, tmp_path, final=True)
    require_equal(source, tmp_path / ".source")


@pytest.mark.usefixtures("_rsync")
def test_a_copy_over_an_interrupted_one_is_equal_to_its_source(source: Storage) -> None:
    shutil.copytree(source.folder, Storage("target").incoming().create(), dirs_exist_ok=True)
    change(source.folder)
    volume_tasks.copy(CopyVolumes({"target": "source"}))
    require_equal(source, Storage("target").folder)


def leave_free(patch: pytest.MonkeyPatch, size: int) -> None:
    patch.setattr(shutil, "disk_usage", lambda _path: SimpleNamespace(free=size))


@pytest.mark.root
def test_a_move_without_room_for_a_changing_file_is_refused_before_the_pause(
    source: Storage, served: ReceiveVolumes, monkeypatch: pytest.MonkeyPatch
) -> None:
    (source.folder / "large").write_bytes(random.Random(2).randbytes(2 * MIB))
    leave_free(monkeypatch, 2 * MIB)
    with pytest.raises(CtlError, match="has 2 MiB free, and needs 3"):
        volume_tasks.receive(served)


@pytest.mark.parametrize(("needed", "left"), [(0, "ab"), (2, "b"), (4, ""), (9, "ab")])
def test_only_as_many_old_copies_make_room_as_help(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, needed: int, left: str
) -> None:
    for name in "ab":
        (Storage(name).create() / "rows").write_bytes(random.Random(3).randbytes(2 * MIB))
    leave_free(monkeypatch, MIB + MIB // 2)
    old_copies = ("gone", "a", "b")
    if needed == 9:
        with pytest.raises(CtlError, match="make room"):
            volume_tasks._make_room(tmp_path, needed * MIB, "target", old_copies)
    else:
        volume_tasks._make_room(tmp_path, needed * MIB, "target", old_copies)
    assert "".join(name for name in "ab" if Storage(name).path) == left


@pytest.mark.parametrize(("free", "is_kept"), [(2 * MIB, True), (0, False)])
def test_the_source_of_a_move_keeps_its_data_under_another_name(
    source: Storage, monkeypatch: pytest.MonkeyPatch, free: int, is_kept: bool
) -> None:
    before, name = describe(source.folder), old_copy_name("source", token := "0123456789abcdef")
    source.mark(Marker(1, token))
    leave_free(monkeypatch, free)
    for _leader in range(2):
        kept = volume_tasks.discard(DiscardMove("source", token, 2, keep_as=name))
        assert (list(kept), Storage("source").path) == ([name] if is_kept else [], None)
    if is_kept:
        assert (describe(Storage(name).folder), Storage(name).marker()) == (before, None)
        assert inventory.list_unsaved([], [{"Name": name, "Mountpoint": "/v/old"}], ()) == []
