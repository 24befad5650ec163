# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The logs that a standby machine receives of an application's databases. All functions raise CtlError and OSError.

``log-NUMBER/VOLUME/`` in :func:`.pool.locate_logs` has one timeline of one database, without a gap. The file
``VOLUME.json`` beside it says where it begins. A snapshot names the log that continues it, and these two give any
moment up to the log's end. No timeline of another run can be mistaken for it, whatever its number.

The receiver is a container without a network, whose only socket leads to its database.
"""

from __future__ import annotations

import contextlib
import hmac
import json
import os
import secrets
import shutil
import socket
import subprocess
import tempfile
import time
from collections.abc import Callable, Collection, Iterable, Iterator
from pathlib import Path
from typing import Any, TypeVar

from ..common import codec
from ..common.atomic_file import write_atomic
from ..common.lazy_dataclass import dataclass
from ..common.unit.name import APPLICATION_NAME
from ..messages import data_calls as calls
from ..messages.commit_logs import RECEIVED, STREAMS_FOLDER, Server
from ..messages.errors import CtlError
from ..messages.image_names import kept_name
from ..messages.volumes import VOLUME_NAME, is_folder
from . import pool, relays
from .databases import postgres_servers, postgres_wal
from .images import images
from .programs import mesh_address, output, reason, run
from .storage import digest

T = TypeVar("T")

STATE = Path(STREAMS_FOLDER)
#: Seconds for which each end waits for the other to begin, and of silence after which a stream counts as broken.
PATIENCE, SILENCE = 30, 4
#: Has the application of a receiver's container.
RECEIVER_LABEL = "flotilla.receiver"
_LOG = "log-"


@dataclass(frozen=True)
class Origin:
    """Where a log's database is in its volume, and the position at which the log begins."""

    folder: str
    start: int


@dataclass(frozen=True)
class Receiver:
    """Which log a receiver gets. ``end`` is as for :func:`.postgres_servers.build_receiver`."""

    application: str
    number: int
    end: int = 0


def check_name(application: str) -> str:
    if not APPLICATION_NAME.fullmatch(application):
        raise CtlError(f"{application!r} is not the name of an application")
    return application


def _locate_state(application: str) -> Path:
    STATE.mkdir(mode=0o700, parents=True, exist_ok=True)
    (folder := STATE / digest(application)).mkdir(exist_ok=True)
    return folder


def locked(application: str) -> contextlib.AbstractContextManager[None]:
    """Keep others waiting who start or stop an application's relays on this machine."""
    return pool.lock(_locate_state(application))


def locate_relay(application: str, number: int, volume: str) -> Path:
    return _locate_state(application) / f"{number}.{digest(volume)}.relay"


def locate_call(application: str, name: str) -> Path:
    """Return the file with the call that has begun an application's stream here, while that may be resumed."""
    return _locate_state(application) / name


def list_relays(application: str, last: float = float("inf")) -> list[Path]:
    """Return the files of an application's relays on this machine, of logs up to a number."""
    return [file for file in _locate_state(application).glob("*.relay") if int(file.name.split(".")[0]) <= last]


def locate(application: str, number: int) -> Path:
    """Return the folder of a log."""
    return pool.locate_logs(application) / f"{_LOG}{number}"


def _list_folders(application: str) -> list[Path]:
    """Return the folders of all of an application's logs."""
    return sorted(pool.locate_logs(application).glob(f"{_LOG}*"))


def split_password(password: str) -> tuple[str, str]:
    """Return what the receiver's machine says to resume a stream, and the answer: no leader has paired them then."""
    return password[: len(password) // 2], password[len(password) // 2 :]


def send_text(connection: socket.socket, text: str) -> None:
    connection.sendall(len(text.encode()).to_bytes(2, "big") + text.encode())


def _receive_text(connection: socket.socket) -> str:
    """It reads no byte beyond the text."""
    with connection.makefile("rb", buffering=0) as stream:

        def read(count: int) -> bytes:
            data = b""
            while len(data) < count:
                if not (part := stream.read(count - len(data))):
                    raise CtlError("the database's machine has ended the connection")
                data += part
            return data

        return read(int.from_bytes(read(2), "big")).decode()


def _connect(call: calls.ReceiveLog) -> socket.socket:
    end = time.monotonic() + PATIENCE
    while True:
        try:
            return socket.create_connection((call.peer, call.port), PATIENCE, (mesh_address(), 0))
        except ConnectionRefusedError:  # it has got its call at the same time
            if time.monotonic() > end:
                raise
            time.sleep(0.05)


def _build_container(call: Receiver, server: Server, log: Path, sockets: Path, login: Iterable[str]) -> list[str]:
    """Return the command that runs a receiver. Its container outlives that process."""
    if not (image := next((name for name in (server.image, kept_name(server.image)) if images([name])), "")):
        raise CtlError(f"lacks the image {server.image}")
    program, *arguments = postgres_servers.build_receiver(server, call.number, "/.log", "/.sockets", SILENCE, call.end)
    return [
        *("env", "--unset=INVOCATION_ID"),  # with it podman would leave the container's monitor in this unit
        *(
            "docker",
            "run",
            "--rm",
            "--sig-proxy=false",
            f"--label={RECEIVER_LABEL}={call.application}",
            "--no-healthcheck",
        ),
        f"--name={_name_container(server.volume, call.number)}{secrets.token_hex(2)}",
        *("--network=none", "--read-only", "--cap-drop=ALL", "--security-opt=no-new-privileges"),
        *(f"--user={server.user}", f"--volume={log}:/.log:z", f"--volume={sockets}:/.sockets:z"),
        *(f"--tmpfs={path}" for path in server.image_volumes),
        *(f"--env={name}" for name in login),
        *(f"--entrypoint={program}", "--", image, *arguments),
    ]


def _name_container(volume: str, number: int) -> str:
    """Return how the name of a receiver's container begins."""
    return f"flotilla-receiver-{volume}-{number}-"


def _remove_containers(application: str, *filters: str) -> None:
    def list_ids() -> list[str]:
        return output("docker", "ps", "--quiet", f"--filter=label={RECEIVER_LABEL}={application}", *filters).split()

    if ids := list_ids():
        done = run("docker", "kill", *ids)  # most are ending by themselves; one that stays is refused below
        end = time.monotonic() + PATIENCE
        while list_ids():
            if time.monotonic() > end:
                raise CtlError(f"cannot stop the receiver of {application}: {reason(done)}")
            time.sleep(0.1)


def stop(application: str) -> None:
    """Return when an application's databases get no more answers from here, and nothing writes to their logs."""
    if not _list_folders(application):  # a log has its folder before its relay
        return
    with locked(application):
        locate_call(application, RECEIVED).unlink(missing_ok=True)
        for file in list_relays(application):
            relays.stop(file)
    _remove_containers(application)


def _await(find: Callable[[], T | None], receiver: subprocess.Popen[str]) -> T:
    """Return what a function finds, while a receiver runs."""
    end = time.monotonic() + PATIENCE
    while (found := find()) is None:
        if receiver.poll() is not None:
            raise CtlError(f"its receiver has ended: {' '.join(receiver.communicate()[1].split())[-300:]}")
        if time.monotonic() > end:
            raise CtlError(f"its receiver gets nothing in {PATIENCE} s")
        time.sleep(0.02)
    return found


def _accept(listener: socket.socket) -> socket.socket | None:
    try:
        return listener.accept()[0]
    except BlockingIOError:
        return None


def start_receiver(
    call: Receiver, server: Server, log: Path, relay: Path, far: socket.socket, login: str, is_resumed: bool = False
) -> None:
    """Return when a receiver writes to the folder of a log, which it continues if that has one.

    :param far: leads to the server, and is closed
    :param login: what :data:`.postgres.PRINT_LOGIN` has printed
    :param is_resumed: whether a failover relies on the log as it has begun, and on :func:`stop` being final
    """
    user, group = map(int, server.user.split(":"))
    log.mkdir(mode=0o700, parents=True, exist_ok=True)
    os.chown(log, user, group)
    before = measure_segments(log, "*")
    with contextlib.ExitStack() as stack:
        sockets = Path(stack.enter_context(tempfile.TemporaryDirectory(dir=_locate_state(call.application))))
        listener = stack.enter_context(socket.socket(socket.AF_UNIX))
        listener.bind(str(sockets / postgres_servers.SOCKET))
        listener.listen()
        listener.setblocking(False)
        variables, passwords = postgres_servers.format_login(*login.split("\n")[:2])
        write_atomic(sockets / postgres_servers.PASSFILE, passwords, 0o600)
        for path in (*sockets.iterdir(), sockets):
            os.chown(path, user, group)
        words = _build_container(call, server, log, sockets, variables)
        streams: Any = {"stdin": subprocess.DEVNULL, "stdout": subprocess.DEVNULL, "stderr": subprocess.PIPE}
        receiver = stack.enter_context(subprocess.Popen(words, env=os.environ | variables, text=True, **streams))
        stack.callback(receiver.kill)  # only the engine's command, which takes more memory than the receiver
        with _await(lambda: _accept(listener), receiver) as near, locked(call.application):
            if is_resumed and not locate_call(call.application, RECEIVED).exists():
                raise CtlError(f"the receiver of {call.application} was stopped")
            relays.start(relay, near, far)
        far.close()
        if is_resumed:
            return
        start = _await(lambda: None if measure_segments(log, "*") == before else postgres_wal.find_start(log), receiver)
    (file := log.with_name(f"{log.name}.json")).write_text(json.dumps(codec.encode(Origin(server.folder, start))))
    output("sync", str(file), *map(str, file.parents[:4]))  # all of these folders may be new


def _receive_from(call: calls.ReceiveLog, server: Server) -> None:
    log = locate(call.application, call.number) / server.volume
    with _connect(call) as far:
        far.sendall(call.password.encode())
        login = _receive_text(far)
        relays.limit_silence(far, SILENCE)
        relay = locate_relay(call.application, call.number, server.volume)
        start_receiver(Receiver(call.application, call.number), server, log, relay, far, login)


def receive(call: calls.ReceiveLog) -> None:
    pool.mount()
    pool.require_room(pool.POOL)
    # the user of a receiver may also be one of this machine's
    pool.locate_logs(call.application).parent.mkdir(mode=0o700, exist_ok=True)
    for server in call.servers:
        if not VOLUME_NAME.fullmatch(server.volume) or is_folder(server.volume):
            raise CtlError(f"{server.volume!r} is not the name of a volume")
        _receive_from(call, server)
    write_atomic(locate_call(call.application, RECEIVED), json.dumps(codec.encode(call)), 0o600)


def receive_again(call: calls.ReceiveLog) -> None:
    """Go on with one of a call's logs that has broken, if its machine offers that now. Raises ValueError too."""
    if all(is_received(call.application, call.number, server.volume) for server in call.servers):
        return
    own, expected = split_password(call.password)
    with socket.create_connection((call.peer, call.port), SILENCE, (mesh_address(), 0)) as far:
        far.sendall(own.encode())
        said, volume, login = _receive_text(far).split("\n", 2)
        if not hmac.compare_digest(said.encode(), expected.encode()):
            raise CtlError(f"another program than the cluster's listens at port {call.port} of {call.peer}")
        (server,) = (server for server in call.servers if server.volume == volume)
        if volume not in read_origins(folder := locate(call.application, call.number)):
            raise CtlError(f"the log of {volume} is gone")
        relays.limit_silence(far, SILENCE)
        relays.stop(relay := locate_relay(call.application, call.number, volume))
        _remove_containers(call.application, f"--filter=name={_name_container(volume, call.number)}")
        start_receiver(
            Receiver(call.application, call.number), server, folder / volume, relay, far, login, is_resumed=True
        )


def read_origins(folder: Path) -> dict[str, Origin]:
    """Return, by volume, the origins in the folder of a log."""
    return {file.stem: codec.decode(Origin, json.loads(file.read_bytes())) for file in sorted(folder.glob("*.json"))}


def list_logs(snapshot: pool.Snapshot, top: Path) -> Iterator[tuple[Path, Origin, Path]]:
    """Yield each log that continues a snapshot, its origin, and its data directory in the snapshot or a copy of it."""
    folder = locate(snapshot.content.application, snapshot.content.log)
    for volume, origin in read_origins(folder).items():
        yield folder / volume, origin, top / snapshot.get_folder(volume) / origin.folder


def _locate_checked(log: Path) -> Path:
    return log.with_name(f".checked-{log.name}")


def _read_checked(log: Path) -> postgres_wal.Checked:
    try:
        return codec.decode(postgres_wal.Checked, json.loads(_locate_checked(log).read_bytes()))
    except (FileNotFoundError, ValueError):  # nothing is known yet, or a power cut has taken it
        return postgres_wal.Checked()


def add_to_copy(snapshot: pool.Snapshot, copy: Path, required: Collection[str]) -> None:
    """Give a writable copy of a snapshot the logs that continue it. Their receivers must have been stopped.

    :param required: the volumes of which no commit may be lost; any other log is used as far as it is whole
    """
    added = set()
    try:
        for log, origin, data in list_logs(snapshot, copy):
            is_required = log.name in required
            # the failover states the snapshot's loss for a volume that is not required
            with contextlib.nullcontext() if is_required else contextlib.suppress(CtlError):
                unchecked = postgres_wal.skip_checked(log, origin.start, data, _read_checked(log))
                damage = postgres_wal.find_damage(log, unchecked, data)
                postgres_wal.add_log(log, origin.start, data, None if is_required else damage)
                if is_required and damage is not None:
                    raise CtlError(f"the log of {log.name} is damaged at {postgres_wal.format_position(damage)}")
                postgres_wal.require_recovery(data)  # a log that was resumed goes on after a shutdown
                added.add(log.name)
        if missing := set(required) - added:
            raise CtlError(f"the log of {min(missing)} is gone")
    except (CtlError, OSError, ValueError) as error:
        if required:
            pool.delete(copy)
            hint = "bring its machine back, or give up its last commits with 'flotilla restore --from standby'"
            raise CtlError(f"cannot bring its standby copy up to date, as {error}: {hint}") from None
    if added:
        output("sync", "--file-system", str(copy))


def prune(application: str, kept: Collection[int] = ()) -> None:
    """Remove the logs, and the beginnings of logs, that no snapshot or base here has a use for.

    :param kept: the numbers of logs that stay in any case
    """
    if not (folders := _list_folders(application)):
        return
    users = [*pool.read_snapshots(application), *pool.read_bases(application)]
    oldest = {one.content.log: one for one in sorted(users, key=lambda one: one.content.name, reverse=True)}
    for folder in folders:
        if (number := int(folder.name.removeprefix(_LOG))) in oldest:
            with contextlib.suppress(CtlError, OSError, ValueError):  # the log only stays longer
                for log, _origin, data in list_logs(oldest[number], oldest[number].path):
                    postgres_wal.trim(log, data)
        elif number not in kept and not _is_in_use(application, number, folder):
            shutil.rmtree(folder, ignore_errors=True)  # another request may be at it; what stays goes the next time
            for file in _locate_state(application).glob(f"{number}.*.relay"):
                file.unlink(missing_ok=True)


def is_received(application: str, number: int, volume: str) -> bool:
    """Whether more of a volume's log may arrive."""
    return relays.is_running(locate_relay(application, number, volume))


def _is_in_use(application: str, number: int, folder: Path) -> bool:
    """Whether a log is being received, or may be about to."""
    is_new = abs(time.time() - folder.stat().st_mtime) < 2 * PATIENCE
    return is_new or any(map(relays.is_running, _locate_state(application).glob(f"{number}.*.relay")))


def remove(application: str) -> None:
    """Stop an application's receivers, and remove all of its logs."""
    stop(application)
    for folder in _list_folders(application):
        shutil.rmtree(folder)


def measure_segments(folder: Path, pattern: str = "*/*") -> list[tuple[float, int]]:
    """Return when each file in the folder of a log was last written, and its size."""
    found = []
    for segment in folder.glob(pattern):
        with contextlib.suppress(FileNotFoundError):  # it has been completed or trimmed
            found.append(((status := segment.lstat()).st_mtime, status.st_size))
    return found


def _check_arrived(snapshot: pool.Snapshot) -> None:
    """Check what has arrived after a snapshot, so that a failover need not. Raises CtlError for a damage."""
    with contextlib.suppress(OSError):  # the next snapshot has replaced it, or a segment has just been completed
        for log, origin, data in list_logs(snapshot, snapshot.path):
            if (checked := postgres_wal.check_further(log, origin.start, data, known := _read_checked(log))) != known:
                write_atomic(_locate_checked(log), json.dumps(codec.encode(checked)))


def measure(call: calls.MeasureLog) -> int:
    pool.require_room(pool.POOL)
    for newest in [one for one in pool.read_snapshots(call.application) if one.content.log == call.number][-1:]:
        _check_arrived(newest)
    snapshots = pool.folder_of(call.application).glob("snapshot-*.json")
    since = max((file.stat().st_mtime for file in snapshots), default=0.0)
    return sum(size for written, size in measure_segments(locate(call.application, call.number)) if written > since)
