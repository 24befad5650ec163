# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""What a machine does with the snapshots of an application's volumes: see ``messages/volume_calls.py``.

A copy is ``send_snapshot`` and ``receive_snapshot`` at the same time. After a message of JSON in each direction their
connection, through the cluster's network, is that of btrfs's own commands. Each call may be repeated, as by the next
leader.
"""

from __future__ import annotations

import contextlib
import hmac
import itertools
import json
import os
import secrets
import shutil
import signal
import socket
import subprocess
import threading
import time
from collections.abc import Collection, Iterable, Mapping
from functools import partial
from pathlib import Path
from typing import Any

from ..messages import volume_calls as calls
from ..messages.errors import CtlError
from ..messages.volumes import Marker, StoredSnapshot, Volume, format_aside_label, is_folder, size_text
from . import direct_link, pool, received_logs, recovery_windows, volume_tasks
from .programs import mesh_address, output, reason, run
from .storage import Storage, StorageWithoutEngine
from .supervisor import has_engine_fault
from .volume_tasks import VANISHED

#: Seconds for which each end waits for the other.
PATIENCE = 60
#: Seconds between two looks at the free space while a snapshot arrives.
ROOM_SECONDS = 0.2
#: Files of a volume that are counted with each copy, to tell when it has been emptied.
MOST_COUNTED = 1000
_INCOMING = "incoming"
# The tunnel is the slowest part of a copy, and so of the pause of a move.
_COMPRESSED = {"send": '"$@" | zstd --quiet --fast=1', "receive": 'zstd --quiet --decompress | "$@"'}


def _alone(application: str, create: bool = True) -> contextlib.AbstractContextManager[int]:
    """End an earlier request about the application's snapshots. Gives the lock, for children."""
    pool.mount(create)
    return volume_tasks.supersede(f"snapshots of {application}")


def _current(application: str, generations: Mapping[str, int]) -> list[Storage]:
    """Return those of these volumes that exist. None may have lost its data: its good copy would be replaced."""
    kind = StorageWithoutEngine if has_engine_fault() else Storage
    found = [kind(name) for name in generations]
    for storage in found:
        if is_folder(storage.name) or not storage.is_plain:
            raise CtlError(f"{storage.name} is no plain volume, and can have no snapshots: use one in its place")
        if generation := generations[storage.name]:
            volume_tasks.require_current(storage, generation, application)
        if storage.subvolume:  # the disk may have been full when it entered the pool
            storage.note_entry()
    return [one for one in found if one.path is not None]


def _copy_into(storage: Storage, subvolume: Path, final: bool) -> None:
    copy, since = subvolume / f".{storage.name}", int(time.time()) - 2
    if final:
        volume_tasks.require_unwritten(storage)
    else:
        output("sync", "--file-system", str(storage.folder))
    if final and storage.subvolume and not copy.exists():  # it shares the blocks; rsync copies what that has missed
        run("cp", "--archive", "--reflink=always", str(storage.folder), str(copy))
    if not copy.exists():
        pool.require_room(subvolume, storage.size())
        copy.mkdir()
    volume_tasks.rsync(storage.name, f"{storage.folder}/", f"{copy}/", allowed=(0,) if final else (0, VANISHED))
    if not final:
        pool.require_room(subvolume, volume_tasks.expect_changes(copy, since))


def enter_pool(call: calls.EnterPool) -> bool:
    with _alone(call.application), contextlib.ExitStack() as locks:
        storages, folder = _current(call.application, call.generations), pool.folder_of(call.application)
        own = (one.subvolume for one in storages if one.subvolume and one.subvolume.parent == folder)
        subvolume = next(own, folder / _INCOMING)
        if not (outside := [one for one in storages if one.subvolume != subvolume]):
            return True
        if not subvolume.exists():
            output("btrfs", "--quiet", "subvolume", "create", str(subvolume))
        for storage in outside if call.final else ():
            # this goes on when the move is cancelled, and its units must not start on folders that are about to go
            locks.enter_context(volume_tasks.locked(storage.name))
        for storage in outside:
            _copy_into(storage, subvolume, call.final)
        if call.final:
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
    return call.final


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
    script = _COMPRESSED[words[0]] if is_compressed else '"$@"'
    command = ["nice", "bash", "-o", "pipefail", "-c", script, "bash", "btrfs", "--quiet", *words]
    with direct_link.open_descriptor(connection, is_sending=words[0] == "send") as descriptor:
        streams: Any = {"stdout" if words[0] == "send" else "stdin": descriptor}
        with subprocess.Popen(
            command, **streams, stderr=subprocess.PIPE, text=True, pass_fds=(lock,), process_group=0
        ) as process:
            try:
                problem = _await_stream(process, is_bounded=words[0] == "receive")
            except CtlError:
                os.killpg(process.pid, signal.SIGKILL)
                process.communicate()
                raise
    if process.returncode:
        done = subprocess.CompletedProcess(["btrfs"], process.returncode, "", problem)
        raise CtlError(f"btrfs {words[0]} has failed: {reason(done)}")


def _await_stream(process: subprocess.Popen[str], is_bounded: bool) -> str:
    """Return a process's errors at its end. If it is bounded, raise CtlError as soon as the pool lacks room."""
    while True:
        try:
            return process.communicate(timeout=ROOM_SECONDS)[1]
        except subprocess.TimeoutExpired:
            if is_bounded:
                pool.require_room(pool.POOL)


def _prune(call: calls.SendSnapshot | calls.ReceiveSnapshot, spare_newest: bool = False) -> list[str]:
    """Remove the snapshots before the call's that the cluster has no record of, and return the others."""
    application = call.content.application
    found, number = pool.snapshots(application), call.content.name.partition("-")[0]
    kept = (*call.keep, *found[-1:] * spare_newest)
    gone = [name for name in found if name not in kept and name.partition("-")[0] <= number]
    for name in gone:
        pool.delete(pool.snapshot_path(application, name))
    if not call.final:
        received_logs.prune(application, [call.content.log])
        pool.reclaim()
    return [name for name in found if name not in gone]


def _require_room_there(room: int, size: int) -> None:
    if room < size:
        raise CtlError(
            f"the other machine has room for {size_text(max(room, 0))} beside its reserve, and the copy needs"
            f" {size_text(size)}: make room there"
        )


def _connect(call: calls.SendSnapshot) -> socket.socket:
    if call.direct:  # the tunnel may come back, and a firewall of the host may close the other way
        return direct_link.connect((call.direct.address, call.peer), call.port, call.direct.certificate, PATIENCE)
    end = time.monotonic() + PATIENCE
    while True:
        try:
            return socket.create_connection((call.peer, call.port), PATIENCE, (mesh_address(), 0))
        except ConnectionRefusedError:  # it has got its call at the same time
            if time.monotonic() > end:
                raise
            time.sleep(0.05)


def _count_files(folder: Path) -> int:
    """Return how many files a folder has at any depth, up to MOST_COUNTED."""
    files = (name for _path, _folders, names in os.walk(folder) for name in names)
    return sum(1 for _name in itertools.islice(files, MOST_COUNTED))


def _choose_parent(content: StoredSnapshot, shared: Collection[str]) -> str:
    """Return the name of the snapshot of both machines that a copy can build on; "" for a whole copy."""
    if not shared:
        return ""
    parent, path = max(shared), partial(pool.snapshot_path, content.application)
    found = pool.read_snapshots(content.application)
    is_own = any((one.content.name, one.content.source) == (parent, content.source) for one in found)
    # btrfs-progs 6.2 takes shared blocks only from a parent that it has received, and the other machine has made this
    return parent if is_own or not pool.has_clones(path(parent), path(content.name)) else ""


def send_snapshot(call: calls.SendSnapshot) -> dict[str, int]:
    application = call.content.application
    with _alone(application, create=False) as lock:
        storages, path = _current(application, call.generations), pool.snapshot_path(application, call.content.name)
        subvolumes = {one.subvolume for one in storages}
        if len(subvolumes) != 1 or None in subvolumes:
            raise CtlError("its volumes are not in one subvolume of the pool yet")
        for storage in storages if call.final else ():
            volume_tasks.hand_over(storage, call.generations[storage.name], call.token)
        own = _prune(call)
        output("btrfs", "--quiet", "subvolume", "snapshot", "-r", str(subvolumes.pop()), str(path))
        folders, taken = {one.name: one.folder.name for one in storages}, time.time()
        pool.Snapshot(call.content, folders).write()
        if call.final:  # this machine is the standby from then on
            output("sync", str(path.with_suffix(".json")), str(path.parent))
        with _connect(call) as connection:
            _say(connection, password=call.password, folders=folders, taken=taken, zstd=bool(shutil.which("zstd")))
            theirs = _hear(connection)
            parent = _choose_parent(call.content, set(own).intersection(theirs["snapshots"]))
            options = ("-p", str(pool.snapshot_path(application, parent))) if parent else ()
            changes: Iterable[tuple[str, int, int]] = pool.list_changes(Path(options[1]), path) if options else ()
            if not call.final:  # that one is small, and services wait for it
                changes = list(changes)
                size = sum(one[2] for one in changes)
                if not parent or size > theirs["room"]:  # holes count among the changes
                    _require_room_there(theirs["room"], min(size or 2**63, sum(one.size() for one in storages)))
            threading.Thread(target=pool.prefetch, args=(changes,), daemon=True).start()
            _stream(connection, lock, theirs.get("zstd", False), "send", *options, str(path))
        return {name: _count_files(path / folder) for name, folder in folders.items()}


def _accept(call: calls.ReceiveSnapshot) -> tuple[socket.socket, dict[str, Any]]:
    """Return the connection of the one machine that knows the password, with what it has said."""
    if not (call.direct or (address := mesh_address())):
        raise CtlError("is not in the cluster's network: run site.yml")
    with direct_link.listen(call.port) if call.direct else socket.create_server((address, call.port)) as listener:
        listener.settimeout(PATIENCE)
        while True:
            connection, (peer, *_rest) = listener.accept()
            connection.settimeout(5)
            # it may be that of an earlier call
            with contextlib.suppress(CtlError, OSError, ValueError, TypeError):
                if call.direct:
                    connection = direct_link.secure(connection, call.direct.certificate)
                said = _hear(connection) if call.direct or peer == call.peer else {}
                if hmac.compare_digest(said.pop("password", ""), call.password):
                    return connection, said
            connection.close()


def _require_known(call: calls.ReceiveSnapshot) -> None:
    """Raise CtlError if the newest copy here is of later data than the call's, and the cluster has no record of it."""
    new = call.content
    volumes = [Volume(name, new.source, generation=new.generations[name], id=one) for name, one in new.ids.items()]
    for own in (one.content for one in pool.read_snapshots(new.application)[-1:]):
        if own.name not in call.keep and any(map(own.is_ahead_of, volumes)):
            raise CtlError("has a copy of later data, which the cluster has yet to list: run 'flotilla volume ls'")


def receive_snapshot(call: calls.ReceiveSnapshot) -> None:
    application, name = call.content.application, call.content.name
    with _alone(application) as lock:
        # after a restore of etcd the newest one has no record, and may be the last copy
        _require_known(call)
        _prune(call, spare_newest=True)
        own, folder = [one.content.name for one in pool.read_snapshots(application)], pool.folder_of(application)
        room = pool.measure_room(folder)
        connection, said = _accept(call)
        try:
            with connection:
                is_compressed = bool(said.get("zstd") and shutil.which("zstd"))
                _say(connection, snapshots=own, room=room, zstd=is_compressed)
                pool.Snapshot(call.content, said["folders"]).write()
                _stream(connection, lock, is_compressed, "receive", "-e", str(folder))
            if name not in pool.snapshots(application):
                raise CtlError("the snapshot has not arrived")
        except CtlError:
            pool.delete(pool.snapshot_path(application, name))
            pool.trim()
            raise
        with contextlib.suppress(CtlError, OSError):  # the copy is good anyway, and the next one makes the base
            recovery_windows.keep(pool.Snapshot(call.content, said["folders"]), said.get("taken", 0.0))
        output("sync", "--file-system", str(folder))


def _require_older(storage: Storage, call: calls.PromoteSnapshot) -> None:
    """Raise CtlError if a volume has been in use here since the copy was made: etcd has gone back in time."""
    marker = storage.marker()
    is_same = marker and marker.record and call.ids.get(storage.name, "") in ("", marker.record.id)
    if marker and is_same and marker.generation >= call.generations[storage.name]:
        raise CtlError(f"has newer data in {storage.name} than its standby copy: see 'flotilla volume ls'")


def promote(call: calls.PromoteSnapshot) -> None:
    with _alone(call.application, create=False):
        snapshot, live = (
            pool.find_snapshot(call.application, call.snapshot),
            pool.folder_of(call.application) / f"live-{call.token}",
        )
        folders, label = snapshot.folders, format_aside_label(time.time())
        storages = [Storage(name) for name in call.generations if name in folders]
        for storage in storages:
            _require_older(storage, call)
        received_logs.stop(call.application)
        for storage in storages:
            # an earlier leader may have got this far, with another snapshot
            if storage.subvolume == live:
                storage.remove()
            storage.set_aside(label, call.application)
        pool.delete(live)
        output("btrfs", "--quiet", "subvolume", "snapshot", str(snapshot.path), str(live))
        received_logs.add_to_copy(snapshot, live, call.lossless)
        for other in {*live.iterdir()} - {live / folders[one.name] for one in storages}:
            shutil.rmtree(other)
        for storage in storages:
            storage.create(like=live / folders[storage.name])
            storage.mark(Marker(call.generations[storage.name], call.token))
            storage.link(live / folders[storage.name])


def drop_snapshots(call: calls.DropSnapshots) -> None:
    if (pool.POOL / call.application).exists() or pool.UNIT.exists():
        with _alone(call.application, create=False):
            if not call.keeps_windows:
                recovery_windows.remove(call.application)
                received_logs.remove(call.application)
            for name in pool.snapshots(call.application):
                pool.delete(pool.snapshot_path(call.application, name))
            pool.delete(pool.folder_of(call.application) / _INCOMING)
            pool.trim()


def measure_room(_call: calls.MeasureRoom) -> int:
    return pool.measure_room(pool.POOL)
