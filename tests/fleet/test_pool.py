# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A machine's pool of standby copies in a folder, with btrfs, docker and mount played by scripts."""

from __future__ import annotations

import contextlib
import os
import re
import socket
import subprocess
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from support import debian

from flotilla.fleetd.streams.peers import Identity
from flotilla.messages.errors import CtlError
from flotilla.messages.volume_calls import (
    DirectPeer,
    FreezeVolumes,
    PrepareFreeze,
    PromoteSnapshot,
    ReceiveSnapshot,
    SendSnapshot,
)
from flotilla.messages.volumes import StoredSnapshot, Volume
from flotilla.node import direct_link, frozen, new_volumes, pool, snapshot_tasks, storage, volume_tasks
from flotilla.node.storage import Marker, Storage
from flotilla.runtime.certificate import make_peer_context

PROGRAMS = {
    "btrfs": """case "$2 $3" in
        "subvolume snapshot") [ "$4" = -r ] && shift; cp -a "$4" "$5" ;;
        "subvolume create") mkdir "$4" ;;
        "subvolume delete") rm -r "$4" ;;
        "send path") cat "$MACHINE/stream" ;;
        "receive -e") cat >"$MACHINE/arrived" ;;
        "--dump ") cat "$MACHINE/dump" ;;
        "get -ts") echo ro=true ;; esac""",
    "docker": """for name; do :; done; folder=$MACHINE/volumes/$name
        case "$1 $2" in
        "volume inspect") test -d "$folder" || { echo no such volume >&2; exit 1; }
            printf '[{"Name": "%s", "Mountpoint": "%s/_data"}]' "$name" "$folder" ;;
        "volume create") mkdir -p "$folder/_data" ;;
        "volume rm") rm -r "$folder" ;; esac""",
    "findmnt": 'case $1 in --options=ro) test -e "$MACHINE/read-only" ;; *) echo /dev/loop7 ;; esac',
    "mountpoint": 'test -e "$MACHINE/mounted"',
    "umount": 'rm "$MACHINE/mounted" "$MACHINE/read-only"',
    # btrfs refuses a device that it still has elsewhere as read-only
    "mount": '! grep -qs "/live-1/.* /dev/loop7 " "$MACHINE"/proc/*/mountinfo && touch "$MACHINE/mounted"',
    **dict.fromkeys(("systemctl", "sync", "mkfs.btrfs"), ""),
}


@pytest.fixture(autouse=True)
def _machine(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    for name, script in PROGRAMS.items():
        (tmp_path / name).write_text(f"#!/bin/sh\n{script}\n")
        (tmp_path / name).chmod(0o755)
    monkeypatch.setenv("PATH", str(tmp_path), prepend=":")
    monkeypatch.setenv("MACHINE", str(tmp_path))
    for name in ("POOL", "UNIT", "_IMAGE_LINK"):
        monkeypatch.setattr(pool, name, tmp_path / name.lower())
    monkeypatch.setattr(pool, "_is_there", lambda: True)
    monkeypatch.setattr(storage, "FOLDER_MARKERS", tmp_path / "markers")
    monkeypatch.setattr(volume_tasks, "STATE", tmp_path / "state")
    monkeypatch.setattr(snapshot_tasks, "has_engine_fault", lambda: False)
    monkeypatch.setattr(snapshot_tasks, "mesh_address", lambda: "127.0.0.1")
    pool.POOL.mkdir()


@pytest.mark.parametrize("is_in_use", [False, True])
def test_a_read_only_pool_is_mounted_anew_unless_a_container_uses_it(tmp_path: Path, is_in_use: bool) -> None:
    """Unmounted it would be no fault of its machine any more, and the application would stay there."""
    for name in ("image", "mounted", "read-only"):
        (tmp_path / name).touch()
    for pid, root in {1: "/", 2: "/shop/live-1/shop_data" if is_in_use else "/"}.items():
        (process := tmp_path / f"proc/{pid}").mkdir(parents=True)
        (process / "mountinfo").write_text(f"90 30 0:55 {root} /data rw - btrfs /dev/loop7 ro\n")
    pool._make(tmp_path / "image")
    for command in re.findall(r"(?m)^ExecStart=(/.*)", pool.UNIT.read_text()):
        subprocess.run(["sh", "-c", command.replace(" /proc/", f" {tmp_path}/proc/")], check=False, timeout=30)
    assert (tmp_path / "mounted").exists()
    assert (tmp_path / "read-only").exists() == is_in_use


def test_the_machine_that_a_volume_has_left_takes_it_back_from_its_last_copy() -> None:
    def receive() -> None:
        with contextlib.closing(listener.accept()[0]) as connection:
            snapshot_tasks._hear(connection)
            snapshot_tasks._say(connection, snapshots=[], room=2**30)

    (folder := pool.folder_of("shop") / "live-1/shop_data").mkdir(parents=True)
    (folder / "rows").write_text("1 2")
    (volume := Storage("shop_data")).create()
    volume.link(folder)
    volume.mark(Marker(1))
    with socket.create_server(("127.0.0.1", 0)) as listener, ThreadPoolExecutor(1) as threads:
        listener.settimeout(30)
        threads.submit(receive)
        content = StoredSnapshot("shop", "", "1-a")
        call = SendSnapshot(content, {"shop_data": 1}, *listener.getsockname(), "", token="move")
        assert snapshot_tasks.send_snapshot(call) == {"shop_data": 1}, "it counts the files"
    volume.remove()
    snapshot_tasks.promote(PromoteSnapshot("shop", "failover", {"shop_data": 3}, snapshot="1-a"))
    assert (Storage("shop_data").folder / "rows").read_text() == "1 2"


@pytest.mark.parametrize(
    ("source", "command", "parent"), [("here", "clone", "1-a"), ("there", "chmod", "1-a"), ("there", "clone", "")]
)
def test_a_copy_back_to_the_maker_of_its_parent_is_whole_if_files_share_blocks(tmp_path, source, command, parent):
    """Debian 12's btrfs would answer "clone: did not find source subvol" to this copy, and to each later one."""
    pool.snapshot_path("shop", "1-a").mkdir()
    pool.Snapshot(StoredSnapshot("shop", "", "1-a", source=source), {}).write()
    (tmp_path / "dump").write_text(f"{command}           ./s2/g           offset=0 len=1048576 from=./s2/f\n")
    assert snapshot_tasks._choose_parent(StoredSnapshot("shop", "", "2-b", source="here"), {"1-a"}) == parent


def test_a_copy_passes_a_failed_tunnel_only_between_the_two_certificates(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def make_context(_folder: Path, other: str, is_server: bool) -> object:
        return make_peer_context(tmp_path / ("receiver" if is_server else client), other, is_server)

    def receive() -> None:
        call = ReceiveSnapshot(content, "", port, "password", direct=DirectPeer("", certificates["sender"]))
        with snapshot_tasks._accept(call)[0] as connection, (tmp_path / "stream").open() as lock:
            snapshot_tasks._say(connection)
            snapshot_tasks._stream(connection, lock.fileno(), False, "receive", "-e")

    def send() -> None:
        direct = DirectPeer("127.0.0.1", certificates["receiver"])
        call = SendSnapshot(content, {}, "127.0.0.1", port, "", direct=direct)
        with snapshot_tasks._connect(call) as connection, (tmp_path / "stream").open() as lock:
            snapshot_tasks._say(connection, password="password")
            snapshot_tasks._hear(connection)
            snapshot_tasks._stream(connection, lock.fileno(), False, "send", "path")

    certificates, content = {}, StoredSnapshot("shop", "")
    for name in ("sender", "receiver", "third"):
        (tmp_path / name).mkdir()
        certificates[name] = Identity(tmp_path / name).certificate
    (tmp_path / "stream").write_bytes(data := os.urandom(3 << 20))
    monkeypatch.setattr(direct_link, "make_peer_context", make_context)
    monkeypatch.setattr(snapshot_tasks, "mesh_address", lambda: "")
    monkeypatch.setattr(pool, "require_room", lambda _folder: None)
    with socket.create_server(("127.0.0.1", 0)) as free:
        port = free.getsockname()[1]
    with ThreadPoolExecutor(1) as threads:
        receiving, client = threads.submit(receive), "third"
        with pytest.raises((OSError, CtlError)):
            send()
        client = "sender"
        send()
        receiving.result(30)
    assert (tmp_path / "arrived").read_bytes() == data


def create_in_pool(*names: str) -> list[Storage]:
    for name in names:
        Storage(name).create().chmod(0o750)
    new_volumes.pool_new_volumes(None, ["shop", "image", "", *names])
    return [*map(Storage, names)]


def test_new_volumes_and_the_copies_that_replace_them_share_one_subvolume() -> None:
    (data,), (uploads,) = create_in_pool("shop_data"), create_in_pool("shop_uploads")
    assert (data.subvolume.parent, data.folder.stat().st_mode & 0o777) == (pool.POOL / "shop", 0o750)
    (data.folder / "rows").write_text("bad")
    (data.provide_incoming().folder / "rows").write_text("restored")
    data.set_aside("aside-1", "shop")
    data.install(Marker(2))
    (moved := Storage("shop_moved")).provide_incoming(application="shop")
    moved.install(Marker(2))
    assert {Storage(name).subvolume for name in ("shop_data", "shop_moved")} == {uploads.subvolume}
    texts = [(Storage(name).folder / "rows").read_text() for name in ("shop_data", "shop_data.aside-1")]
    assert (texts, data.incoming().path) == (["restored", "bad"], None)


@pytest.mark.parametrize("label", ["before-7-0a1b", "full-20270108T153000", "refilled-20270108T153000"])
def test_a_new_volume_does_not_join_a_kept_snapshot(label: str) -> None:
    (data,) = create_in_pool("shop_data")
    for name in (f"shop_data.{label}", f"shop_removed.{label}"):
        (folder := pool.folder_of("shop") / "live-kept" / name).mkdir(parents=True)
        (kept := Storage(name)).create()
        kept.link(folder)
    assert create_in_pool("shop_uploads")[0].subvolume == data.subvolume


def test_later_data_of_a_removed_volume_wait_for_no_log(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(storage, "SETTINGS_FOLDER", str(tmp_path / "settings"))
    (folder := tmp_path / "settings/shop").mkdir(parents=True)
    for name in ("shop_data", "shop_more"):
        Storage(name).create()
        (folder / f"{name}.conf").touch()
    Storage("shop_data").remove()
    assert [file.name for file in folder.iterdir()] == ["shop_more.conf"]


def test_a_kernel_without_btrfs_is_left_without_a_pool(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(pool, "_is_there", lambda: False)
    monkeypatch.setattr(pool, "_image", lambda: tmp_path / "pool.img")
    incoming = Storage("shop_data").provide_incoming(application="shop")
    assert (incoming.folder.is_dir(), incoming.subvolume, pool.read_snapshots()) == (True, None, [])
    assert (pool.UNIT.exists(), (tmp_path / "pool.img").exists()) == (False, False)


def freeze(names, may_enter=()):
    """Prepare a backup, write to its volumes, freeze them, and write again; return what is prepared and read."""

    def write(text):
        for name in names:
            (Storage(name).folder / "rows").write_text(text)

    records = tuple(Volume(name, "m") for name in names)
    write("early")
    prepared = frozen.prepare(PrepareFreeze("shop", records, names, may_enter))
    write("right")
    left = frozen.freeze(FreezeVolumes("shop", "token", records, prepared))
    write("later")
    with frozen.open_frozen("shop", records, "token") as folders:
        read = {name: (folder / "rows").read_text() for name, folder in folders.items()}
    assert ([*frozen.COPIES.iterdir()], [*pool.POOL.glob("*/frozen")]) == ([], [])
    assert read == dict.fromkeys({*names}.difference(left), "right")
    return prepared, left


@pytest.fixture
def folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> str:
    """A folder of a machine that can copy."""
    (tmp_path / "systemd-run").write_text('#!/bin/sh\nwhile [ "$1" != rsync ]; do shift; done; exec "$@"')
    (tmp_path / "findmnt").write_text("""#!/bin/sh\necho '{"filesystems": []}'""")
    (tmp_path / "systemd-run").chmod(0o755)
    debian.put_rsync(tmp_path)
    monkeypatch.setattr(frozen, "COPIES", tmp_path / "copies")
    return str(Storage(str(tmp_path / "folder")).create())


def test_a_volume_enters_the_pool_with_its_first_backup_and_a_folder_is_copied_each_time(folder: str) -> None:
    create_in_pool("shop_new")
    Storage("shop_old").create()
    names = "shop_new", "shop_old", folder
    assert freeze(names, names) == ({"shop_old": True, folder: False}, ())
    assert freeze(names, names) == ({folder: False}, ())


def test_no_copy_outlasts_a_backup_that_broke_off_and_its_volume(folder: str) -> None:
    create_in_pool("shop_new")
    Storage("shop_old").create()
    records = tuple(Volume(name, "m") for name in ("shop_new", "shop_old", folder))
    frozen.prepare(PrepareFreeze("shop", records, ("shop_old", folder), ("shop_old",)))
    frozen.freeze(FreezeVolumes("shop", "token", records, {folder: False}))
    frozen.prepare(PrepareFreeze("shop", ()))
    assert [*frozen.COPIES.iterdir()] == []
    for name in ("shop_old", "shop_new"):
        Storage(name).remove()
    assert [*pool.POOL.glob("shop/*")] == []


def test_without_a_pool_volumes_are_copied_and_without_room_nothing_pauses(
    folder: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(pool, "can_take", lambda _size: False)
    Storage("shop_old").create()
    assert freeze(("shop_old",), ("shop_old",)) == ({"shop_old": False}, ())
    monkeypatch.setattr(pool, "compute_reserve", lambda _folder: 2**60)
    assert freeze((folder,)) == ({}, (folder,))
