# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""What a machine does with its volumes for the cluster: a function for each action of a ``VolumeTask``.

A move is ``serve`` on the source and ``receive`` on the target, once while the volume is in use, and once more when it
is not. The copy is rsync's, through the cluster's network, and lies beside the volume's place until it is complete.
Each action may be repeated, as by the next leader.
"""

from __future__ import annotations

import contextlib
import fcntl
import json
import os
import shutil
import socket
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import asdict
from datetime import UTC, datetime
from functools import partial
from pathlib import Path

from ..client.errors import CtlError, UsageError
from ..client.session import Session
from ..common import machine_requests as requests
from ..common.atomic_file import write_atomic
from ..common.layout import RUNTIME
from ..common.machine_requests import COPY_SECONDS, VolumeReport, VolumeTask
from ..common.volumes import is_folder, size_text
from . import replica, required_volumes
from .programs import mesh_address, output, run
from .storage import Marker, Storage, digest, exchange
from .transfer_ports import next_replica_port

STATE = Path(f"{RUNTIME}/transfers")
#: Bytes that a machine keeps free beside a copy.
RESERVE = 256 << 20
MEASURE_SECONDS = 20
BEFORE_MOVE_SECONDS = 300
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


def _alone(name: str) -> contextlib.AbstractContextManager[Storage]:
    """End the copy that an earlier request may still be making, and keep others waiting."""
    _stop("receive", name)
    return locked(name)


def rsync(name: str, *arguments: str, allowed: Sequence[int] = (0,)) -> None:
    if not shutil.which("rsync"):
        raise CtlError("lacks rsync: run site.yml, which installs fleet_service_packages")
    _unlink_shared(Path(arguments[-1]))
    # a unit that is stopped has succeeded for systemd, unless it is of this type
    done = run(*_as_unit("receive", name), "--service-type=oneshot", "--wait", "--pipe", *_RSYNC, *arguments)
    if done.returncode not in allowed:
        said = next((line for line in done.stderr.splitlines() if line.strip()), f"it ended with {done.returncode}")
        raise CtlError(f"cannot copy {name}: {said}")


def _unlink_shared(folder: Path) -> None:
    """Leave one name of each file in a copy. rsync would keep hard links that the source has split."""
    # a file whose other names are gone has one link, and stays
    output("find", str(folder), "-type", "f", "-links", "+1", "-delete")


def _make_room(folder: Path, size: int, task: VolumeTask) -> None:
    """Have so many bytes free at a folder, if need be by removing the task's old copies. Raises CtlError."""
    free, needed = shutil.disk_usage(folder).free, size + RESERVE
    if free >= needed:
        return
    copies = (one for one in map(Storage, task.old_copies) if one.path and not one.containers(writable=False))
    sizes = {one: one.size() for one in copies if one.folder.stat().st_dev == folder.stat().st_dev}
    if free + sum(sizes.values()) < needed:
        raise CtlError(
            f"has {size_text(free)} free, and needs {size_text(needed)} for {task.name}: make room, or choose another"
            " machine"
        )
    for old_copy, freed in sizes.items():
        if free < needed:
            old_copy.remove()
            free += freed


def inspect(task: VolumeTask) -> VolumeReport:
    """Say what is there."""
    storage = Storage(task.name)
    size, writers = storage.size(MEASURE_SECONDS), storage.containers(writable=True)
    exists = storage.path is not None and not (storage.subvolume and storage.has_lost_its_disk())
    return VolumeReport(task.name, exists, storage.is_empty(), size, writers)


def mark(task: VolumeTask) -> VolumeReport:
    """Note that what is there is the volume of the cluster's record, and say what it is."""
    storage = Storage(task.name)
    if storage.path is not None:
        storage.mark(Marker(task.generation))
    return VolumeReport(task.name, storage.path is not None, storage.is_empty(), storage.size(MEASURE_SECONDS))


def _is_restoring(unit: str) -> bool:
    return bool(unit and replica.read_record(replica.RECORDS / f"{unit}.json").restore)


def require_current(storage: Storage, generation: int) -> None:
    name, marker = storage.name, storage.marker()
    hint = required_volumes.hint(name)
    if storage.has_lost_its_disk():
        raise CtlError(f"{name} is empty, and its file system is not mounted: mount that, or {hint}")
    if storage.path is None or (marker is None and storage.is_empty()):
        raise CtlError(f"{name} has had data on this machine, and is {'empty' if storage.path else 'gone'}: {hint}")
    if marker and (marker.generation < generation or not marker.complete):
        raise CtlError(f"{name} is an older or incomplete copy on this machine: {hint}")
    if marker and _is_restoring(marker.restorer):
        raise CtlError(f"{name} is being restored by {marker.restorer}: wait for that")


def check(task: VolumeTask) -> VolumeReport:
    """Fail unless the data are there, and not older than the record; or the unit is about to restore.

    :param task: is ``final`` if the unit has the volume in its backups
    """
    with locked(task.name) as storage:
        if restorer := next(filter(_is_restoring, task.units), ""):
            if task.final:
                if storage.is_plain:  # any other one exists, and has no folder of its own
                    storage.create()
                storage.mark(Marker(task.generation, restorer=restorer))
            return VolumeReport(task.name, exists=True)
        require_current(storage, task.generation)
        if not storage.marker():
            storage.mark(Marker(task.generation))
        for unit in task.units if storage.is_plain and not is_folder(task.name) else ():
            required_volumes.require(unit, task.name, str(storage.entry))
    return VolumeReport(task.name, exists=True)


def before_move(task: VolumeTask) -> VolumeReport:
    """Run a service's command for writing out what it has in memory, if the task's unit has a container."""
    for container in output("docker", "ps", "--quiet", f"--filter=label=flotilla.unit={task.name}").split():
        words = ("docker", "exec", container, "sh", "-c", str(json.loads(task.command)))
        output("timeout", "--verbose", str(BEFORE_MOVE_SECONDS), *words)
    return VolumeReport(task.name)


def _start_daemon(task: VolumeTask, folder: Path) -> int:
    """Serve a folder to one machine that knows the password, and return the port."""
    if not (address := mesh_address()) or not shutil.which("rsync"):
        raise CtlError("lacks rsync or the cluster's network: run site.yml")
    _stop("serve", task.name)
    secrets = _private_file(task.name, "secrets", f"flotilla:{task.password}\n")
    settings = _private_file(task.name, "conf", _DAEMON.format(path=folder, peer=task.peer, secrets=secrets))
    port = next_replica_port()
    options = ("--daemon", "--no-detach", f"--config={settings}", f"--address={address}", f"--port={port}")
    output(*_as_unit("serve", task.name), "rsync", *options)
    end = time.monotonic() + 20
    while time.monotonic() < end:
        # it has no way to tell that it is up
        with contextlib.suppress(ConnectionRefusedError), socket.create_connection((address, port), 5):
            return port
        time.sleep(0.02)
    raise CtlError(f"rsync does not serve {task.name}: see 'journalctl -u flotilla-serve-{digest(task.name)}'")


def require_unwritten(storage: Storage) -> None:
    if writers := storage.containers(writable=True):
        raise CtlError(
            f"runs {', '.join(writers)}, which writes to {storage.name} and is no unit that uses it: stop it"
        )


def hand_over(storage: Storage, generation: int, token: str) -> None:
    """Note that a volume to which nothing writes gets its last copy for the move with this token."""
    require_unwritten(storage)
    storage.mark(Marker((storage.marker() or Marker(generation or 1)).generation, token))


def serve(task: VolumeTask) -> VolumeReport:
    """Let the target of a move read the volume. For the last copy no container may write to it."""
    storage = Storage(task.name)
    if task.generation:
        require_current(storage, task.generation)
    if storage.path is None:  # nothing has used it yet
        return VolumeReport(task.name)
    folder, since = storage.folder, int(time.time()) - 2
    if not task.final:
        # Pages that a database has mapped are written out, so that its next change of them gives the file a new time.
        output("sync", "--file-system", str(folder))
        return VolumeReport(task.name, True, size=storage.size(), port=_start_daemon(task, folder), since=since)
    hand_over(storage, task.generation, task.token)
    return VolumeReport(task.name, True, port=_start_daemon(task, folder), backups=backup_records(task.units))


def write_backup_record(unit: str, record: Mapping[str, object]) -> None:
    replica.RECORDS.mkdir(mode=0o700, parents=True, exist_ok=True)
    write_atomic(replica.RECORDS / f"{unit}.json", json.dumps(record), 0o600)


def backup_records(units: Sequence[str]) -> dict[str, str]:
    """Return what this machine has noted of these units' backups, for the machine that gets their volumes."""
    files = {unit: replica.RECORDS / f"{unit}.json" for unit in units}
    return {unit: file.read_text() for unit, file in files.items() if file.exists()}


def take_over_backups(units: Sequence[str], records: Mapping[str, str]) -> None:
    """The backups of a replica go on as one series, and none that was made so far is newer than these data."""
    for unit in set(units).intersection(records):
        seen = datetime.now(UTC).isoformat()
        write_backup_record(unit, {**asdict(replica.Record()), **json.loads(records[unit]), "seen": seen})


def expect_changes(folder: Path, since: int) -> int:
    """Have the next copy compare the content of the files that were written to since a time, in seconds.

    Size and time may stay as they are while such a file changes. Returns the bytes that the largest one takes, which
    that copy needs a second time.
    """
    changed = ("-type", "f", "-newermt", f"@{since}", "-printf", r"%k\n")
    sizes = output("find", str(folder), *changed, "-exec", "touch", "--no-dereference", "--date=@0", "{}", "+")
    output("sync", "--file-system", str(folder))
    return 1024 * max(map(int, sizes.split()), default=0)


def receive(task: VolumeTask) -> VolumeReport:
    """Copy what the source of a move serves. The last copy becomes the volume, with the task's generation."""
    with _alone(task.name) as storage:
        marker = storage.marker()
        if marker and marker.token == task.token and storage.path is not None:
            if marker.complete:
                return VolumeReport(task.name, exists=True)
            storage.remove()
        storage.check_free()
        incoming = storage.incoming()
        folder = incoming.create()
        if not task.final:
            _make_room(folder, task.size - incoming.size(), task)
        password = _private_file(task.name, "password", f"{task.password}\n")
        options = (f"--password-file={password}", "--compress", "--compress-choice=lz4", "--contimeout=20")
        source = f"rsync://flotilla@{task.peer}:{task.port}/volume/"
        rsync(task.name, *options, source, f"{folder}/", allowed=(0,) if task.final else (0, VANISHED))
        if task.final:
            take_over_backups(task.units, task.backups)
            storage.install(Marker(task.generation, task.token))
        else:
            _make_room(folder, expect_changes(folder, task.since), task)
    return VolumeReport(task.name, exists=True)


def copy(task: VolumeTask) -> VolumeReport:
    """Make a volume of a copy of another volume, folder or file of this machine, to which nothing may write."""
    source = Storage(task.source)
    if writers := source.containers(writable=True):
        raise CtlError(f"runs {', '.join(writers)}, which writes to {task.source}: stop it first")
    with _alone(task.name) as storage:
        storage.check_free()
        incoming = storage.incoming()
        is_file = source.path and source.path.is_file() and source.path.resolve() == source.path
        origin, folder = str(source.path) if is_file else f"{source.folder}/", incoming.create()
        _make_room(folder, (size := source.size()) - incoming.size(), task)
        rsync(task.name, "--ignore-times", origin, f"{folder}/")
        storage.install(Marker(task.generation, task.token))
    return VolumeReport(task.name, exists=True, size=size)


def install(task: VolumeTask) -> VolumeReport:
    """Make a volume of what ``node volume-archive import`` has unpacked."""
    with _alone(task.name) as storage:
        storage.install(Marker(task.generation, task.token))
        return VolumeReport(task.name, exists=True, size=storage.size(MEASURE_SECONDS))


def _rename(storage: Storage, name: str) -> None:
    """Give a volume another name; an empty one is only removed. The marker does not go with the data."""
    if users := storage.containers(writable=False):
        raise CtlError(f"still runs {', '.join(users)} with {storage.name}")
    if not storage.is_empty():
        (renamed := Storage(name)).check_free()
        renamed.create(like=storage.folder)
        exchange(storage.entry, renamed.entry)
    Storage(storage.name).remove()


def _report_kept(name: str) -> VolumeReport:
    kept = Storage(name)
    return VolumeReport(name, exists=kept.path is not None, size=kept.size(MEASURE_SECONDS))


def _may_keep(storage: Storage, marker: Marker) -> bool:
    """Whether a volume that has moved away is whole, and its disk has room for the new name."""
    return marker.complete and not storage.is_empty() and shutil.disk_usage(storage.entry.parent).free >= RESERVE


def discard(task: VolumeTask) -> VolumeReport:
    """End a move or copy on this machine, and remove what it has left here.

    With a ``generation``, that of the record on another machine, the volume itself goes if it has the task's token;
    with ``keep_as`` it gets that name, and is reported. A folder stays unless the move has made it: the machine's owner
    may have further uses for it.
    """
    _stop("serve", task.name)
    with _alone(task.name) as storage:
        storage.incoming().remove()
        marker = storage.marker()
        if task.generation and marker and marker.token == task.token:
            if _is_restoring(marker.restorer):
                write_backup_record(marker.restorer, asdict(replica.Record()))
            if task.keep_as and _may_keep(storage, marker):
                _rename(storage, task.keep_as)
            elif not is_folder(task.name) or marker.generation > task.generation:
                storage.remove()
            storage.forget()
    for suffix in ("secrets", "conf", "password"):
        (STATE / f"{digest(task.name)}.{suffix}").unlink(missing_ok=True)
    return _report_kept(task.keep_as) if task.keep_as else VolumeReport(task.name)


def restore(session: Session, task: VolumeTask) -> VolumeReport:
    """Name the newest backup of the task's unit until a time; with ``final``, have its next start restore that."""
    own = replica.Replica(session, task.units[0])
    backups = own.repository.backups()
    until = datetime.fromisoformat(task.source) if task.source else datetime.max.replace(tzinfo=UTC)
    now = datetime.now(UTC)
    if (backup := replica.chosen(backups, until)) is None:
        first = f"the oldest is {replica.described(backups[0], now)}" if backups else "there is none at all"
        raise CtlError(f"has no such backup of {own.unit}: {first}")
    if task.name in replica.find_left_out(backup, own.sources).values():
        raise CtlError(
            f"cannot restore {task.name}, which {own.unit} did not mount at the same path in"
            f" {replica.described(backup, now)}: choose a later backup with --time"
        )
    if task.final:
        own.keep(restore=backup.id)
    return VolumeReport(task.name, text=replica.describe_restore(backup, own.sources, now))


def expect_restore(task: VolumeTask) -> VolumeReport:
    """Make an empty volume, which the task's unit fills from its newest backup until a time before anything starts."""
    with _alone(task.name) as storage:
        storage.check_free()
        storage.create()
        (unit,) = task.units
        write_backup_record(unit, asdict(replica.Record(restore=f"{replica.NEWEST}{task.source}")))
        storage.mark(Marker(task.generation, task.token, restorer=unit))
    return VolumeReport(task.name, exists=True)


def keep_aside(task: VolumeTask) -> VolumeReport:
    """Rename a volume that another machine has taken over without its last changes, and report the new one.

    A folder keeps its files.
    """
    with _alone(task.name) as storage:
        if is_folder(task.name):
            storage.forget()
            return VolumeReport(task.name)
        _rename(storage, name := f"{task.name}.{task.token}")
    return _report_kept(name)


def actions(session: Session) -> dict[str, Callable[[VolumeTask], VolumeReport]]:
    """Return the function for each action. All raise CtlError, OSError and ValueError."""
    return {
        requests.INSPECT: inspect,
        requests.MARK: mark,
        requests.CHECK: check,
        requests.BEFORE_MOVE: before_move,
        requests.SERVE: serve,
        requests.RECEIVE: receive,
        requests.COPY: copy,
        requests.INSTALL: install,
        requests.DISCARD: discard,
        requests.RESTORE: partial(restore, session),
        requests.EXPECT_RESTORE: expect_restore,
        requests.KEEP_ASIDE: keep_aside,
    }


def volume_archive(_session: Session, arguments: list[str]) -> int:
    """``node volume-archive export|import NAME``: become the tar that ``flotilla volume cp`` talks to."""
    if len(arguments) != 2 or arguments[0] not in ("export", "import"):
        raise UsageError("give export or import, and the name of a volume")
    try:
        storage = Storage(arguments[1])
        if arguments[0] == "export":
            folder, words = storage.folder, ["--create", "--sparse", "."]
        else:
            storage.check_free()
            storage.incoming().remove()
            folder, words = storage.incoming().create(), ["--extract", "--preserve-permissions"]
        options = ("--numeric-owner", "--acls", "--xattrs", "--xattrs-include=*", "--warning=no-unknown-keyword")
        os.execvp("tar", ["tar", "--file=-", f"--directory={folder}", *options, *words])
    except OSError as error:
        raise CtlError(f"cannot {arguments[0]} {arguments[1]}: {error}") from None
