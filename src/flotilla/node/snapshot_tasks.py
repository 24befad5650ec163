# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""What a machine does with the snapshots of an application's volumes: a function for each action of a ``VolumeTask``.

The task's ``name`` is that of the application. A copy is ``send_snapshot`` and ``receive_snapshot`` at the same time.
After a message of JSON in each direction their connection, through the cluster's network, is that of btrfs's own
commands. Each action may be repeated, as by the next leader.
"""

from __future__ import annotations

import contextlib
import fcntl
import hmac
import json
import os
import secrets
import shutil
import signal
import socket
import subprocess
import threading
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

from ..client.errors import CtlError
from ..common import machine_requests as requests
from ..common.machine_requests import VolumeReport, VolumeTask
from ..common.volumes import is_folder, size_text
from . import pool, volume_tasks
from .programs import mesh_address, output, reason
from .storage import Marker, Storage, StorageWithoutEngine
from .supervisor import has_engine_fault
from .volume_tasks import RESERVE, VANISHED

#: Seconds for which each end waits for the other.
PATIENCE = 60
_INCOMING = "incoming"
# The tunnel is the slowest part of a copy, and so of the pause of a move.
_COMPRESSED = {"send": '"$@" | zstd --quiet --fast=1', "receive": 'zstd --quiet --decompress | "$@"'}


@contextlib.contextmanager
def _alone(application: str, create: bool = True) -> Iterator[int]:
    """End an earlier request about the application, which the leader has given up. Gives the lock, for children."""
    volume_tasks.STATE.mkdir(mode=0o700, parents=True, exist_ok=True)
    pool.mount(create)
    with (volume_tasks.STATE / f"{pool.folder_of(application).name}.pool").open("a+") as lock:
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            lock.seek(0)
            with contextlib.suppress(ProcessLookupError, ValueError):  # it is ending by itself
                os.kill(int(lock.read()), signal.SIGTERM)  # systemd ends its children
            fcntl.flock(lock, fcntl.LOCK_EX)
        lock.truncate(0)
        print(os.getpid(), file=lock, flush=True)
        try:
            yield lock.fileno()
        finally:
            lock.truncate(0)


def _current(task: VolumeTask) -> list[Storage]:
    """Return the task's volumes that exist. None may have lost its data: its good copy would be replaced."""
    kind = StorageWithoutEngine if has_engine_fault() else Storage
    found = [kind(name) for name in task.volumes]
    for storage in found:
        if is_folder(storage.name) or not storage.is_plain:
            raise CtlError(f"{storage.name} is no plain volume, and can have no snapshots: use one in its place")
        if generation := task.volumes[storage.name]:
            volume_tasks.require_current(storage, generation)
        if storage.subvolume:  # the disk may have been full when it entered the pool
            storage.note_entry()
    return [one for one in found if one.path is not None]


def _require_space(size: int) -> None:
    if (free := pool.free_bytes()) < size + RESERVE:
        raise CtlError(f"has {size_text(free)} free, and needs {size_text(size + RESERVE)} in {pool.POOL}: make room")


def _copy_into(storage: Storage, subvolume: Path, final: bool) -> None:
    copy, since = subvolume / f".{storage.name}", int(time.time()) - 2
    if not copy.exists():
        _require_space(storage.size())
        copy.mkdir()
    if final:
        volume_tasks.require_unwritten(storage)
    else:
        output("sync", "--file-system", str(storage.folder))
    volume_tasks.rsync(storage.name, f"{storage.folder}/", f"{copy}/", allowed=(0,) if final else (0, VANISHED))
    if not final:
        _require_space(volume_tasks.expect_changes(copy, since))


def enter_pool(task: VolumeTask) -> VolumeReport:
    """Copy the volumes that are not in the application's subvolume there; the ``final`` copy takes their place.

    The report's ``exists`` tells whether all of them are there.
    """
    with _alone(task.name), contextlib.ExitStack() as locks:
        storages, folder = _current(task), pool.folder_of(task.name)
        own = (one.subvolume for one in storages if one.subvolume and one.subvolume.parent == folder)
        subvolume = next(own, folder / _INCOMING)
        if not (outside := [one for one in storages if one.subvolume != subvolume]):
            return VolumeReport(task.name, exists=True)
        if not subvolume.exists():
            output("btrfs", "--quiet", "subvolume", "create", str(subvolume))
        for storage in outside if task.final else ():
            # this goes on when the move is cancelled, and its units must not start on folders that are about to go
            locks.enter_context(volume_tasks.locked(storage.name))
        for storage in outside:
            _copy_into(storage, subvolume, task.final)
        if task.final:
            if subvolume.name == _INCOMING:
                subvolume = subvolume.rename(folder / f"live-{secrets.token_hex(8)}")
            for storage in outside:
                volume_tasks.require_unwritten(storage)
                # a name of its own, as a volume that was kept aside may still have the plain one
                taken = (subvolume / storage.name).exists()
                place = subvolume / f"{storage.name}{f'.{secrets.token_hex(4)}' * taken}"
                (subvolume / f".{storage.name}").rename(place)
                output("sync", "--file-system", str(place))
                storage.link(place)
    return VolumeReport(task.name, exists=task.final)


def _say(connection: socket.socket, **message: object) -> None:
    data = json.dumps(message).encode()
    connection.sendall(len(data).to_bytes(4, "big") + data)


def _hear(connection: socket.socket) -> dict[str, Any]:
    def read(count: int) -> bytes:
        data = b""
        while len(data) < count:
            if not (part := connection.recv(count - len(data))):
                raise CtlError("the other machine has ended the copy")
            data += part
        return data

    return dict(json.loads(read(min(int.from_bytes(read(4), "big"), 2**20))))


def _stream(connection: socket.socket, lock: int, is_compressed: bool, *words: str) -> None:
    """Run btrfs send or receive on a connection, which the kernel ends when the other machine is silent."""
    connection.settimeout(None)
    connection.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
    connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_KEEPIDLE, PATIENCE)
    streams: Any = {"stdout" if words[0] == "send" else "stdin": connection.fileno()}
    script = _COMPRESSED[words[0]] if is_compressed else '"$@"'
    done = subprocess.run(
        ["nice", "bash", "-o", "pipefail", "-c", script, "bash", "btrfs", "--quiet", *words],
        **streams,
        stderr=subprocess.PIPE,
        text=True,
        pass_fds=(lock,),
        check=False,  # raised below, with btrfs's reason
    )
    if done.returncode:
        raise CtlError(f"btrfs {words[0]} has failed: {reason(done)}")


def _prune(task: VolumeTask) -> list[str]:
    """Remove the snapshots before the task's that the cluster has no record of, and return the others."""
    found, number = pool.snapshots(task.name), task.snapshot.partition("-")[0]
    gone = [name for name in found if name not in task.keep and name.partition("-")[0] <= number]
    for name in gone:
        pool.delete(pool.snapshot_path(task.name, name))
    return [name for name in found if name not in gone]


def _connect(task: VolumeTask) -> socket.socket:
    end = time.monotonic() + PATIENCE
    while True:
        try:
            return socket.create_connection((task.peer, task.port), PATIENCE, (mesh_address(), 0))
        except ConnectionRefusedError:  # it has got its task at the same time
            if time.monotonic() > end:
                raise
            time.sleep(0.05)


def send_snapshot(task: VolumeTask) -> VolumeReport:
    """Make a snapshot, and send what the other machine lacks of it. For the ``final`` one nothing may write."""
    with _alone(task.name, create=False) as lock:
        storages, path = _current(task), pool.snapshot_path(task.name, task.snapshot)
        subvolumes = {one.subvolume for one in storages}
        if len(subvolumes) != 1 or None in subvolumes:
            raise CtlError("its volumes are not in one subvolume of the pool yet")
        for storage in storages if task.final else ():
            volume_tasks.hand_over(storage, task.volumes[storage.name], task.token)
        own = _prune(task)
        output("btrfs", "--quiet", "subvolume", "snapshot", "-r", str(subvolumes.pop()), str(path))
        folders = {one.name: one.folder.name for one in storages}
        if task.final:  # this machine is the standby from then on
            _folders_file(task.name, task.snapshot).write_text(json.dumps(folders))
            output("sync", str(_folders_file(task.name, task.snapshot)), str(path.parent))
        with _connect(task) as connection:
            backups = volume_tasks.backup_records(task.units)
            _say(connection, password=task.password, folders=folders, backups=backups, zstd=bool(shutil.which("zstd")))
            theirs = _hear(connection)
            parent = max(set(own).intersection(theirs["snapshots"]), default="")
            needed = RESERVE + (0 if parent else sum(one.size() for one in storages))
            if theirs["free"] < needed:
                raise CtlError(f"the other machine has {size_text(theirs['free'])} free, and needs {size_text(needed)}")
            options = ("-p", str(pool.snapshot_path(task.name, parent))) if parent else ()
            if parent:
                pair = pool.snapshot_path(task.name, parent), path
                threading.Thread(target=pool.prefetch, args=pair, daemon=True).start()
            _stream(connection, lock, theirs.get("zstd", False), "send", *options, str(path))
    return VolumeReport(task.name, exists=True)


def _accept(task: VolumeTask) -> tuple[socket.socket, dict[str, Any]]:
    """Return the connection of the one machine that knows the password, with what it has said."""
    if not (address := mesh_address()):
        raise CtlError("is not in the cluster's network: run site.yml")
    with socket.create_server((address, task.port)) as listener:
        listener.settimeout(PATIENCE)
        while True:
            connection, (peer, _port) = listener.accept()
            connection.settimeout(5)
            # it may be that of an earlier task
            with contextlib.suppress(CtlError, OSError, ValueError, TypeError):
                said = _hear(connection) if peer == task.peer else {}
                if hmac.compare_digest(said.pop("password", ""), task.password):
                    return connection, said
            connection.close()


def _folders_file(application: str, snapshot: str) -> Path:
    """Has the folder of each volume in a snapshot."""
    return pool.folder_of(application) / f"{snapshot}.json"


def receive_snapshot(task: VolumeTask) -> VolumeReport:
    """Take the snapshot that another machine sends, and have it on the disk."""
    with _alone(task.name) as lock:
        own, free, folder = _prune(task), pool.free_bytes(), pool.folder_of(task.name)
        for file in folder.glob("*.json"):
            if file.stem not in own:
                file.unlink()
        connection, said = _accept(task)
        with connection:
            is_compressed = bool(said.get("zstd") and shutil.which("zstd"))
            _say(connection, snapshots=own, free=free, zstd=is_compressed)
            _folders_file(task.name, task.snapshot).write_text(json.dumps(said["folders"]))
            _stream(connection, lock, is_compressed, "receive", "-e", str(folder))
        if task.snapshot not in pool.snapshots(task.name):
            raise CtlError("the snapshot has not arrived")
        output("sync", "--file-system", str(folder))
        volume_tasks.take_over_backups(task.units, said["backups"])
    return VolumeReport(task.name, exists=True)


def promote(task: VolumeTask) -> VolumeReport:
    """Make volumes of a snapshot, with the task's generations. Nothing that has files is replaced."""
    with _alone(task.name, create=False):
        snapshot, live = pool.snapshot_path(task.name, task.snapshot), pool.folder_of(task.name) / f"live-{task.token}"
        if not snapshot.exists():
            raise CtlError(f"has lost its standby copy of {task.name}")
        folders = json.loads(_folders_file(task.name, task.snapshot).read_text())
        storages = [Storage(name) for name in task.volumes if name in folders]
        for storage in storages:
            # an earlier leader may have got this far, with another snapshot
            if storage.subvolume == live:
                storage.remove()
            storage.check_free()
        pool.delete(live)
        output("btrfs", "--quiet", "subvolume", "snapshot", str(snapshot), str(live))
        for other in {*live.iterdir()} - {live / folders[one.name] for one in storages}:
            shutil.rmtree(other)
        for storage in storages:
            storage.create(like=live / folders[storage.name])
            storage.mark(Marker(task.volumes[storage.name], task.token))
            storage.link(live / folders[storage.name])
    return VolumeReport(task.name, exists=True)


def drop_snapshots(task: VolumeTask) -> VolumeReport:
    """Remove all snapshots of an application, and copies that never became volumes."""
    if (pool.POOL / task.name).exists() or pool.UNIT.exists():
        with _alone(task.name, create=False):
            for name in pool.snapshots(task.name):
                pool.delete(pool.snapshot_path(task.name, name))
                _folders_file(task.name, name).unlink(missing_ok=True)
            pool.delete(pool.folder_of(task.name) / _INCOMING)
            pool.trim()
    return VolumeReport(task.name)


ACTIONS: dict[str, Callable[[VolumeTask], VolumeReport]] = {
    requests.ENTER_POOL: enter_pool,
    requests.SEND_SNAPSHOT: send_snapshot,
    requests.RECEIVE_SNAPSHOT: receive_snapshot,
    requests.PROMOTE: promote,
    requests.DROP_SNAPSHOTS: drop_snapshots,
}
