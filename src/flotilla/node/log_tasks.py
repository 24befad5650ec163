# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What the machine with an application's databases does for their log: a function for each call.

``fleetd/data/log_rule.py`` has the rule, and :mod:`.received_logs` the standby machine's side. Commits wait while the
application's folder of settings has a file for their volume. All functions raise CtlError and OSError.
"""

from __future__ import annotations

import contextlib
import hmac
import json
import math
import socket
import time
from collections.abc import Iterator, Mapping
from dataclasses import replace
from pathlib import Path

from ..common import codec
from ..common.atomic_file import write_atomic
from ..common.lazy_dataclass import dataclass
from ..messages import data_calls as calls
from ..messages.commit_logs import SERVED, SETTINGS_FOLDER, SETTINGS_MOUNT, Server, Survey
from ..messages.errors import CtlError
from . import received_logs, relays
from .databases import postgres, postgres_servers
from .databases.signatures import find_databases
from .programs import mesh_address, output
from .received_logs import PATIENCE, SILENCE, check_name, list_relays, locate_call, locate_relay
from .storage import Storage, inspect_containers

SETTINGS = Path(SETTINGS_FOLDER)


@dataclass(frozen=True)
class Served:
    """A call that has begun a stream, and the generation that each of its volumes had."""

    call: calls.ServeLog
    generations: Mapping[str, int]


class _NotUpError(CtlError):
    """A database does not run, or does not answer."""


def _run_script(container: str, script: str, *arguments: str, user: str = "") -> str:
    return output(
        "docker", "exec", *([f"--user={user}"] if user else []), container, "sh", "-c", script, "sh", *arguments
    )


def ask_server(server: Server, script: str, *arguments: str) -> str:
    """Return what a script prints in a server's container."""
    return _run_script(server.container, script, *arguments)


def locate_data(server: Server) -> Path:
    return Storage(server.volume).folder / server.folder


def connect(server: Server) -> socket.socket:
    """Return a connection to a server's socket."""
    return relays.connect_inside(_find_postmaster(server.volume, server.folder) / "root", server.socket)


def _locate_settings(application: str) -> Path:
    return SETTINGS / check_name(application)


def _has_settings(process: Path, application: str) -> bool:
    """Whether a process has an application's folder of settings."""
    try:
        return Path(f"{process}/root{SETTINGS_MOUNT}").samefile(_locate_settings(application))
    except OSError:  # it has ended, or has none
        return False


def _read_awaited(application: str) -> dict[str, int]:
    """Return the number of the log that each volume's file of settings names."""
    numbers = {}
    for file in (SETTINGS / application).glob("*.conf"):
        with contextlib.suppress(FileNotFoundError):  # its log has just been released
            numbers[file.stem] = postgres_servers.read_number(file.read_text())
    return numbers


def list_awaited() -> dict[str, calls.AwaitedLog]:
    """Return the log for which commits wait on this machine, by the names of the volumes that have one."""
    names = (folder.name for folder in SETTINGS.glob("*"))
    return {volume: calls.AwaitedLog(name, number) for name in names for volume, number in _read_awaited(name).items()}


def _reload(application: str) -> None:
    for process in postgres_servers.list_processes():
        if _has_settings(process, application):
            postgres_servers.reload(process)


def _find_postmaster(volume: str, folder: str) -> Path:
    if not (process := postgres_servers.find_postmaster(Storage(volume).folder / folder)):
        raise _NotUpError("it does not run")
    return process


def _describe_server(application: str, volume: str, folder: str, waits: bool) -> tuple[Server, list[str]]:
    """Return a server that can stream, and its lax modes of commit. Raises CtlError with the reason if it cannot."""
    process = _find_postmaster(volume, folder)
    containers = (one for one in inspect_containers(f"--filter=volume={volume}") if one["State"]["Pid"])
    own = (one for one in containers if (process / "ns/mnt").samefile(f"/proc/{one['State']['Pid']}/ns/mnt"))
    if not (container := next(own, None)):
        raise _NotUpError("it runs in no container")
    if not (unit := (container["Config"]["Labels"] or {}).get("flotilla.unit")):  # such as that of pg_upgrade
        raise _NotUpError("it runs in no service")
    try:
        description = postgres_servers.Description.parse(_run_script(container["Id"], postgres.DESCRIBE))
    except (CtlError, ValueError) as error:
        raise _NotUpError(f"it does not answer psql: {error}") from None
    if obstacle := description.find_obstacle(waits):
        raise CtlError(obstacle)
    if (process / "cwd/pg_wal").is_symlink():
        raise CtlError("its pg_wal is a link: move that into its data directory")
    if waits and not _has_settings(process, application):
        raise CtlError(
            f"its container is from before its standby could stream: run 'flotilla -p {application} restart' once"
        )
    if waits and _read_awaited(application).get(volume, description.awaited) != description.awaited:
        raise CtlError("its postgresql.conf has lost the line by which commits wait: the cluster adds that again")
    owner, config = process.stat(), container["Config"]
    server = Server(
        *(volume, folder, container["Id"], unit, f"{owner.st_uid}:{owner.st_gid}"),
        programs=str((process / "exe").readlink().parent),
        socket=description.socket,
        config_file=description.settings["config_file"],
        image_volumes=tuple(sorted(config.get("Volumes") or ())),
        image=container["Image"],
    )
    return server, description.list_lax_modes()


def survey(call: calls.SurveyDatabases, waits: bool = True) -> Survey:
    """:param waits: whether commits are going to wait for the receivers"""
    servers: dict[str, Server] = {}
    notes, warnings, partial, silent = [], [], set[str](), set[str]()
    for storage in (one for one in map(Storage, call.volumes) if one.path):
        found = find_databases(storage.folder)
        for folder, kind in sorted(found.items()):
            said = f"{kind} in {storage.name}"
            if kind != postgres_servers.NAME:
                notes.append(f"{said} keeps the interval")
                continue
            try:
                server, lax_modes = _describe_server(call.application, storage.name, folder, waits)
            except (_NotUpError, OSError) as error:
                notes.append(f"{said} keeps the interval, as {error}")
                silent.add(storage.name)
                continue
            except CtlError as error:
                warnings.append(f"a failover loses the last commits of {said}, as {error}")
                continue
            if lax_modes or len(found) > 1:
                partial.add(storage.name)
            if servers.setdefault(storage.name, server) != server:
                warnings.append(f"a second {said} keeps the interval: give it a volume of its own")
            warnings += [
                f"{said} can lose commits with synchronous_commit = {mode}: set it to on" for mode in lax_modes
            ]
    awaited = max(_read_awaited(call.application).values(), default=0)
    return Survey(
        tuple(servers.values()), tuple(notes), tuple(warnings), awaited, tuple(sorted(silent)), tuple(sorted(partial))
    )


def _listen(call: calls.ServeLog) -> socket.socket:
    if not (address := mesh_address()):
        raise CtlError("is not in the cluster's network: run site.yml")
    return socket.create_server((address, call.port))


def _accept(listener: socket.socket, call: calls.ServeLog, seconds: float = PATIENCE) -> socket.socket:
    """Return a connection of the one machine that knows the password: it is going to be a superuser's."""
    end = time.monotonic() + seconds
    while (left := end - time.monotonic()) > 0:
        listener.settimeout(left)
        connection, (peer, _port) = listener.accept()
        connection.settimeout(SILENCE)
        with contextlib.suppress(OSError):  # it may be that of an earlier call
            said = connection.recv(len(call.password), socket.MSG_WAITALL) if peer == call.peer else b""
            if hmac.compare_digest(said, call.password.encode()):
                return connection
        connection.close()
    raise CtlError("the standby machine does not connect")


def _read_generation(volume: str) -> int:
    return marker.generation if (marker := Storage(volume).marker()) else 0


def serve(call: calls.ServeLog) -> None:
    with _listen(call) as listener:
        for server in call.servers:
            login = ask_server(server, postgres.PRINT_LOGIN)
            with _accept(listener, call) as far, connect(server) as near:
                received_logs.send_text(far, login)
                relays.limit_silence(far, SILENCE)
                with received_logs.locked(call.application):
                    relays.start(locate_relay(call.application, call.number, server.volume), near, far)
    served = Served(call, {server.volume: _read_generation(server.volume) for server in call.servers})
    write_atomic(locate_call(call.application, SERVED), json.dumps(codec.encode(served)), 0o600)


def serve_again(served: Served, known: Server) -> None:
    """Offer a server's log for some seconds, if its stream has broken and commits wait for it."""
    call, volume = served.call, known.volume
    relay = locate_relay(call.application, call.number, volume)

    def is_needed() -> bool:
        is_same = _read_awaited(call.application).get(volume) == call.number and not relays.is_running(relay)
        return is_same and _read_generation(volume) == served.generations[volume]  # a restore has another history

    if not is_needed():
        return
    server, _lax_modes = _describe_server(call.application, volume, known.folder, waits=True)
    login, (expected, own) = ask_server(server, postgres.PRINT_LOGIN), received_logs.split_password(call.password)
    with (
        _listen(call) as listener,
        _accept(listener, replace(call, password=expected), SILENCE) as far,
        connect(server) as near,
        received_logs.locked(call.application),
    ):
        if is_needed():
            received_logs.send_text(far, f"{own}\n{volume}\n{login}")
            relays.limit_silence(far, SILENCE)
            relays.stop(relay)
            relays.start(relay, near, far)


@contextlib.contextmanager
def _while_streaming(call: calls.RequireLog) -> Iterator[None]:
    """Keep :func:`release` waiting. After one nothing may make commits wait for that log again."""
    with received_logs.locked(call.application):
        if not all(relays.is_running(locate_relay(call.application, call.number, one.volume)) for one in call.servers):
            raise CtlError("its stream has broken")
        yield


def require(call: calls.RequireLog) -> None:
    folder = _locate_settings(call.application)
    for server in call.servers:
        line = postgres_servers.format_include(f"{SETTINGS_MOUNT}/{server.volume}.conf")
        _run_script(server.container, postgres.ADD_LINE, server.config_file, line, user=server.user)
    with _while_streaming(call):
        for server in call.servers:
            write_atomic(file := folder / f"{server.volume}.conf", postgres_servers.format_settings(call.number))
            output("sync", str(file), str(folder))  # also after a power cut no commit may pass
    _reload(call.application)
    for server in call.servers:
        ask_server(server, postgres.CONFIRM_WAITING, postgres_servers.name_receiver(call.number))


def await_break(call: calls.AwaitLogBreak) -> bool:
    end = time.monotonic() + call.patience
    files = [locate_relay(call.application, call.number, volume) for volume in call.volumes]
    while all(map(relays.is_running, files)):
        if time.monotonic() > end:
            return False
        time.sleep(0.1)
    return True


def release(call: calls.ReleaseLog) -> None:
    """It needs neither the engine, nor room on a disk."""
    with received_logs.locked(call.application):
        for file in list_relays(call.application, call.number):
            relays.stop(file)
        for volume, number in _read_awaited(call.application).items():
            if number <= call.number:
                (_locate_settings(call.application) / f"{volume}.conf").unlink(missing_ok=True)
        if not (list_relays(call.application, math.inf) or _read_awaited(call.application)):
            locate_call(call.application, SERVED).unlink(missing_ok=True)
    _reload(call.application)
