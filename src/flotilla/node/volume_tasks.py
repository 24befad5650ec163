# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""What a machine does with its volumes for the cluster: the functions of ``messages/volume_calls.py``.

A move is ``serve`` on the source and ``receive`` on the target, once while the volume is in use, and once more when it
is not. The copy is rsync's, through the cluster's network, and lies beside the volume's place until it is complete.
Each call may be repeated, as by the next leader.
"""

from __future__ import annotations

import contextlib
import fcntl
import json
import os
import shutil
import signal
import socket
import subprocess
import time
from collections.abc import Iterator, Sequence
from dataclasses import replace
from pathlib import Path

from ..client.session import Session
from ..common.atomic_file import write_atomic
from ..common.layout import RUNTIME
from ..messages import volume_calls as calls
from ..messages.errors import CtlError, UsageError
from ..messages.machine_requests import COPY_SECONDS
from ..messages.volume_calls import ServedVolume, VolumeReport
from ..messages.volumes import Marker, Volume, advise_on_loss, is_folder, size_text
from ..runtime.socket_run import run_on_socket
from . import pool, required_volumes
from .programs import mesh_address, output, run
from .storage import Storage, digest
from .transfer_ports import next_replica_port

STATE = Path(f"{RUNTIME}/transfers")
#: Bytes that a machine keeps free beside a copy.
RESERVE = 256 << 20
MEASURE_SECONDS = 20
COMMAND_SECONDS = 300
# --modify-window=-1 compares nanoseconds. Never add --inplace: with --sparse, rsync 3.2.7 then leaves the old bytes
# where a file now ends in zeros, and ends with 0. A changed file is written anew beside the old one instead.
_RSYNC = (
    *("rsync", "--archive", "--hard-links", "--acls", "--xattrs", "--sparse", "--numeric-ids"),
    *("--no-devices", "--no-specials", "--delete", "--modify-window=-1", "--quiet"),
)
VANISHED = 24  # rsync's status when files have gone while it ran
_DAEMON = """\
[volume]
path = {path}
read only = yes
use chroot = yes
uid = 0
gid = 0
numeric ids = yes
munge symlinks = no
reverse lookup = no
hosts allow = {peer}
auth users = flotilla
secrets file = {secrets}
"""


def _stop(kind: str, name: str) -> None:
    run("systemctl", "stop", f"flotilla-{kind}-{digest(name)}.service")  # it fails if there is none


def _as_unit(kind: str, name: str) -> list[str]:
    limits = [f"--property={one}" for one in (f"RuntimeMaxSec={COPY_SECONDS}", "CPUWeight=50", "IOWeight=50")]
    return ["systemd-run", "--quiet", "--collect", f"--unit=flotilla-{kind}-{digest(name)}", *limits]


def _private_file(name: str, suffix: str, text: str) -> Path:
    STATE.mkdir(mode=0o700, parents=True, exist_ok=True)
    write_atomic(path := STATE / f"{digest(name)}.{suffix}", text, 0o600)
    return path


@contextlib.contextmanager
def locked(name: str) -> Iterator[Storage]:
    """Keep other requests about a volume waiting, and so the start of its units."""
    STATE.mkdir(mode=0o700, parents=True, exist_ok=True)
    with (STATE / f"{digest(name)}.lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        yield Storage(name)


@contextlib.contextmanager
def supersede(subject: str) -> Iterator[int]:
    """End an earlier request about a subject, which the leader has given up. Gives the lock, for children."""
    STATE.mkdir(mode=0o700, parents=True, exist_ok=True)
    with (STATE / f"{digest(subject)}.request").open("a+") as lock:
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


def take_over(name: str) -> contextlib.AbstractContextManager[Storage]:
    """End the copy that an earlier request may still be making, and keep others waiting."""
    _stop("receive", name)
    return locked(name)


def rsync(name: str, *arguments: str, allowed: Sequence[int] = (0,)) -> None:
    if not shutil.which("rsync"):
        raise CtlError("lacks rsync: run site.yml")
    _unlink_shared(Path(arguments[-1]))
    # a unit that is stopped has succeeded for systemd, unless it is of this type
    words = [*_as_unit("receive", name), "--service-type=oneshot", "--wait", "--pipe", *_RSYNC, *arguments]
    status, errors = run_on_socket(words, merges_errors=True)
    if status not in allowed:
        said = next((line for line in errors.splitlines() if line.strip()), f"it ended with {status}")
        raise CtlError(f"cannot copy {name}: {said}")


def _unlink_shared(folder: Path) -> None:
    """Leave one name of each file in a copy. rsync would keep hard links that the source has split."""
    # a file whose other names are gone has one link, and stays
    output("find", str(folder), "-type", "f", "-links", "+1", "-delete")


def _make_room(folder: Path, size: int, name: str, old_copies: Sequence[str] = ()) -> None:
    """Have so many bytes free at a volume's folder, if need be by removing old copies. Raises CtlError."""
    free = pool.free_bytes() if folder.is_relative_to(pool.POOL) else shutil.disk_usage(folder).free
    needed = size + RESERVE
    if free >= needed:
        return
    copies = (one for one in map(Storage, old_copies) if one.path and not one.containers(writable=False))
    sizes = {one: one.size() for one in copies if one.folder.stat().st_dev == folder.stat().st_dev}
    if free + sum(sizes.values()) < needed:
        raise CtlError(
            f"has {size_text(free)} free, and needs {size_text(needed)} for {name}: make room, or choose another"
            " machine"
        )
    for old_copy, freed in sizes.items():
        if free < needed:
            old_copy.remove()
            free += freed


def inspect(call: calls.InspectVolume) -> VolumeReport:
    storage = Storage(call.volume)
    size, writers = storage.size(MEASURE_SECONDS), storage.containers(writable=True)
    exists = storage.path is not None and not (storage.subvolume and storage.has_lost_its_disk())
    return VolumeReport(exists, storage.is_empty(), size, writers)


def mark(call: calls.MarkVolumes) -> dict[str, VolumeReport]:
    reports = {}
    for name, marker in call.markers.items():
        if (storage := Storage(name)).path is not None:
            storage.mark(marker)
        reports[name] = VolumeReport(storage.path is not None, storage.is_empty(), storage.size(MEASURE_SECONDS))
    return reports


def require_current(storage: Storage, generation: int, application: str = "") -> None:
    """Raise CtlError unless a volume has its data, and these are not older than a generation."""
    name, marker = storage.name, storage.marker()
    hint = advise_on_loss(name, application)
    if storage.has_lost_its_disk():
        raise CtlError(f"{name} is empty, and its file system is not mounted: mount that, or {hint}")
    if storage.path is None or (marker is None and storage.is_empty()):
        raise CtlError(f"{name} has had data on this machine, and is {'empty' if storage.path else 'gone'}: {hint}")
    if marker and (marker.generation < generation or not marker.complete):
        raise CtlError(f"{name} is an older or incomplete copy on this machine: {hint}")


def confirm_marker(marker: Marker | None, record: Volume) -> Marker:
    """Return the marker of data that the cluster counts as those of a record. One of later or other data stays.

    The token of the move that has brought them goes, so that no earlier state of etcd can take that move back.
    """
    if marker is None or (marker.generation == record.generation and marker.record is None):
        return Marker(record.generation, record=record)
    is_same = marker.generation == record.generation and marker.record and marker.record.id in ("", record.id)
    return replace(marker, record=record) if is_same else marker


def check(call: calls.CheckVolumes) -> None:
    for record in call.records:
        with locked(record.name) as storage:
            require_current(storage, record.generation, record.application)
            if (marker := confirm_marker(storage.marker(), record)) != storage.marker():
                storage.mark(marker)
            if call.unit and storage.is_plain:
                required_volumes.require(call.unit, record.name, str(storage.entry))


def run_command(call: calls.RunCommand) -> bool:
    containers = output("docker", "ps", "--quiet", f"--filter=label=flotilla.unit={call.unit}").split()
    for container in containers:
        words = ("docker", "exec", container, "sh", "-c", str(json.loads(call.command)))
        if (done := run("timeout", "--verbose", str(COMMAND_SECONDS), *words)).returncode:
            said = " ".join(f"{done.stdout} {done.stderr}".split())[-300:]
            raise CtlError(f"it has exited with {done.returncode}{f': {said}' * bool(said)}")
    return bool(containers)


def _start_daemon(call: calls.ServeVolumes, name: str, folder: Path) -> int:
    """Serve a folder to one machine that knows the password, and return the port."""
    if not (address := mesh_address()) or not shutil.which("rsync"):
        raise CtlError("lacks rsync or the cluster's network: run site.yml")
    _stop("serve", name)
    secrets = _private_file(name, "secrets", f"flotilla:{call.password}\n")
    settings = _private_file(name, "conf", _DAEMON.format(path=folder, peer=call.peer, secrets=secrets))
    port = next_replica_port()
    options = ("--daemon", "--no-detach", f"--config={settings}", f"--address={address}", f"--port={port}")
    output(*_as_unit("serve", name), "rsync", *options)
    end = time.monotonic() + 20
    while time.monotonic() < end:
        # it has no way to tell that it is up
        with contextlib.suppress(ConnectionRefusedError), socket.create_connection((address, port), 5):
            return port
        time.sleep(0.02)
    raise CtlError(f"rsync does not serve {name}: see 'journalctl -u flotilla-serve-{digest(name)}'")


def require_unwritten(storage: Storage) -> None:
    if writers := storage.containers(writable=True):
        raise CtlError(
            f"runs {', '.join(writers)}, which writes to {storage.name} and is no unit that uses it: stop it"
        )


def hand_over(storage: Storage, generation: int, token: str) -> None:
    """Note that a volume to which nothing writes gets its last copy for the move with this token."""
    require_unwritten(storage)
    storage.mark(replace(storage.marker() or Marker(generation or 1), token=token, complete=True))


def serve(call: calls.ServeVolumes) -> tuple[ServedVolume, ...]:
    served = []
    for name, generation in call.generations.items():
        storage = Storage(name)
        if generation:
            require_current(storage, generation)
        if storage.path is None:  # nothing has used it yet
            continue
        folder, since = storage.folder, int(time.time()) - 2
        if call.final:
            hand_over(storage, generation, call.token)
            served.append(ServedVolume(name, _start_daemon(call, name, folder)))
            continue
        # Pages that a database has mapped are written out, so that its next change of them gives the file a new time.
        output("sync", "--file-system", str(folder))
        size = storage.size()
        served.append(ServedVolume(name, _start_daemon(call, name, folder), size, since))
    return tuple(served)


def expect_changes(folder: Path, since: int) -> int:
    """Have the next copy compare the content of the files that were written to since a time, in seconds.

    Size and time may stay as they are while such a file changes. Returns the bytes that the largest one takes, which
    that copy needs a second time.
    """
    changed = ("-type", "f", "-newermt", f"@{since}", "-printf", r"%k\n")
    sizes = output("find", str(folder), *changed, "-exec", "touch", "--no-dereference", "--date=@0", "{}", "+")
    output("sync", "--file-system", str(folder))
    return 1024 * max(map(int, sizes.split()), default=0)


def receive(call: calls.ReceiveVolumes) -> None:
    for served in call.served:
        with take_over(served.name) as storage:
            _receive_into(storage, served, call)


def _receive_into(storage: Storage, served: ServedVolume, call: calls.ReceiveVolumes) -> None:
    name, marker = served.name, storage.marker()
    if marker and marker.token == call.token and storage.path is not None:
        if marker.complete:
            return
        storage.remove()
    storage.check_free()
    incoming = storage.provide_incoming(application=call.pooled.get(name, ""), size=served.size)
    folder = incoming.folder
    if not call.final:
        _make_room(folder, served.size - incoming.size(), name, call.old_copies)
    password = _private_file(name, "password", f"{call.password}\n")
    options = (f"--password-file={password}", "--compress", "--compress-choice=lz4", "--contimeout=20")
    source = f"rsync://flotilla@{call.peer}:{served.port}/volume/"
    rsync(name, *options, source, f"{folder}/", allowed=(0,) if call.final else (0, VANISHED))
    if call.final:
        storage.install(Marker(call.generations[name], call.token))
    else:
        _make_room(folder, expect_changes(folder, served.since), name, call.old_copies)


def name_source(source: Storage) -> str:
    """Return rsync's word for the content of a volume or folder, or for a file. Nothing may write to it."""
    if writers := source.containers(writable=True):
        raise CtlError(f"runs {', '.join(writers)}, which writes to {source.name}: stop it first")
    is_file = source.path and source.path.is_file() and source.path.resolve() == source.path
    return str(source.path) if is_file else f"{source.find_files() if source.bound else source.folder}/"


def copy(call: calls.CopyVolumes) -> dict[str, int]:
    sizes = {}
    for name, original in call.sources.items():
        origin = name_source(source := Storage(original))
        with take_over(name) as storage:
            storage.check_free()
            folder = (incoming := storage.incoming()).create()
            sizes[name] = source.size()
            _make_room(folder, sizes[name] - incoming.size(), name)
            rsync(name, "--ignore-times", origin, f"{folder}/")
            storage.install(Marker(call.generation, call.token))
    return sizes


def _measure_kept(name: str) -> dict[str, int]:
    kept = Storage(name)
    return {} if kept.path is None else {name: kept.size(MEASURE_SECONDS)}


def _may_keep(storage: Storage, marker: Marker) -> bool:
    """Whether a volume that has moved away is whole, and its disk has room for the new name."""
    return marker.complete and not storage.is_empty() and shutil.disk_usage(storage.entry.parent).free >= RESERVE


def discard(call: calls.DiscardMove) -> dict[str, int]:
    """A folder stays unless the move has made it: the machine's owner may have further uses for it."""
    name = call.volume
    _stop("serve", name)
    with take_over(name) as storage:
        storage.incoming().remove()
        marker = storage.marker()
        if call.generation and marker and marker.token == call.token:
            if call.keep_as and _may_keep(storage, marker):
                storage.rename(call.keep_as)
            elif not is_folder(name) or marker.generation > call.generation:
                storage.remove()
            else:
                storage.retire()
    for suffix in ("secrets", "conf", "password"):
        (STATE / f"{digest(name)}.{suffix}").unlink(missing_ok=True)
    return _measure_kept(call.keep_as) if call.keep_as else {}


def keep_aside(call: calls.KeepAside) -> dict[str, int]:
    """A folder that cannot be renamed keeps its files."""
    with take_over(call.volume) as storage:
        if (marker := storage.marker()) and marker.record and marker.generation > call.generation:
            return {}
        if not storage.can_be_renamed:
            storage.retire()
            return {}
        storage.set_aside(call.label, call.application)
    return _measure_kept(f"{call.volume}.{call.label}")


def _run_tar(folder: Path, *words: str) -> int:
    options = ("--numeric-owner", "--acls", "--xattrs", "--xattrs-include=*", "--warning=no-unknown-keyword")
    return subprocess.call(["tar", "--file=-", f"--directory={folder}", *options, *words])


def volume_archive(_session: Session, arguments: list[str]) -> int:
    """``node volume-archive``: run the tar that ``flotilla volume cp`` talks to. An import is only staged."""
    try:
        match arguments:
            case ["export", name]:
                return _run_tar(Storage(name).find_files(), "--create", "--sparse", ".")
            case ["export-standby", name, application]:
                snapshot = pool.find_snapshot(application)
                with pool.hold(snapshot.path) as held:
                    return _run_tar(held / snapshot.get_folder(name), "--create", "--sparse", ".")
            case ["import", name, token]:
                return _run_tar(Storage(name).provide_incoming(token).folder, "--extract", "--preserve-permissions")
    except OSError as error:
        raise CtlError(f"cannot {arguments[0]} {arguments[1]}: {error}") from None
    raise UsageError("give export NAME, export-standby NAME APPLICATION, or import NAME TOKEN")
