# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Tells the machine's supervisor of a container, and leaves the waiting for its end to that service.

A container that has joined needs no Python beside it: the engine writes its output to the journal, and the unit's main
process is a shell that reads from a pipe.
"""

from __future__ import annotations

import json
import os
import sys
import time
from _socket import AF_UNIX, SOCK_STREAM, socket

from .arguments import unit_of
from .system import STATE

TYPE_CHECKING = False
if TYPE_CHECKING:
    from typing import Any, NoReturn

# An option of this program among those of "docker run": --join=SERVICE, with :host or :none for no address of its own.
JOIN = "--join="
SOCKET = "/run/flotilla-supervisor.sock"
# Seconds for which the service may be away, as while it is upgraded.
PATIENCE = 60.0
DAEMON_SETTINGS = "/etc/docker/daemon.json"
# systemd makes it for a docker that was started without a limit on its lines. With one, a container that says much
# would silence all others.
UNLIMITED = "/run/systemd/units/log-rate-limit-burst:docker.service"


def _exchange(request: dict[str, str], seconds: float) -> dict[str, Any]:
    connection, text = socket(AF_UNIX, SOCK_STREAM), b""
    try:
        connection.settimeout(seconds)
        connection.connect(SOCKET)
        connection.sendall(json.dumps(request).encode() + b"\n")
        while part := connection.recv(65536):
            text += part
    finally:
        connection.close()
    return dict(json.loads(text))


def ask(request: dict[str, str], patience: float = PATIENCE) -> dict[str, Any]:
    """Return the service's answer. Raises OSError if it has none within so many seconds, or refuses."""
    end = time.monotonic() + patience
    while True:
        try:
            answer = _exchange(request, 1.5 * patience)
        except (OSError, ValueError) as error:
            if time.monotonic() > end:
                hint = "see 'journalctl -u flotilla-supervisor', or run site.yml"
                raise OSError(f"the machine's supervisor does not answer ({error}): {hint}") from None
            time.sleep(0.2)
            continue
        if "error" in answer:
            raise OSError(answer["error"])
        return answer


def joins(arguments: list[str]) -> bool:
    """Whether a container with these arguments is in the network. Those of users' own units are not."""
    return bool(arguments) and arguments[0].startswith(JOIN)


def _dockers_log_driver() -> str:
    try:
        with open(DAEMON_SETTINGS, "rb") as file:
            return str(json.load(file).get("log-driver") or "json-file")
    except (OSError, ValueError):  # docker has its defaults then
        return "json-file"


def _journal_options(arguments: list[str], name: str, unit: str, is_podman: bool) -> list[str]:
    """Return what sends the output to the unit's journal; nothing if the user has chosen another place for it."""
    if not unit or any(word.startswith(("--log-driver", "--log-opt")) for word in arguments):
        return []
    options = ["--log-driver=journald", f"--log-opt=tag={name.removesuffix('.new')}"]
    if is_podman:  # what it starts for that belongs to the unit
        return options
    if _dockers_log_driver() not in ("json-file", "journald") or not os.path.lexists(UNLIMITED):
        return []
    # by this field journalctl finds what a daemon says for a unit
    return [*options, "--log-opt=labels=OBJECT_SYSTEMD_UNIT", f"--label=OBJECT_SYSTEMD_UNIT={unit}"]


def with_network(arguments: list[str], name: str, is_podman: bool) -> list[str]:
    """Return the arguments with those for an address and for the journal in place of JOIN. Raises OSError."""
    if not joins(arguments):
        return arguments
    service, _colon, mode = arguments[0].removeprefix(JOIN).partition(":")
    unit = unit_of(arguments)
    options: list[str] = ask({"action": "join", "service": service, "unit": unit, "mode": mode or "bridge"})["options"]
    mounts = [word for word in arguments if word.startswith(("--volume", "--mount"))]
    if any(":/etc/resolv.conf" in word or "=/etc/resolv.conf" in word for word in mounts):
        options = [word for word in options if not word.endswith(":/etc/resolv.conf")]
    return [*options, *_journal_options(arguments, name, unit, is_podman), *arguments[1:]]


def _labels(known: bytes) -> dict[str, str]:
    return json.loads(known)["Config"].get("Labels") or {} if known else {}


def has_joined(known: bytes) -> bool:
    """Whether the container of this inspection is in the network."""
    return "flotilla.lease" in _labels(known)


def tell_up(known: bytes) -> None:
    """Have new connections go to the container of this inspection, in place of its unit's others. Raises OSError."""
    if has_joined(known):
        ask({"action": "up", "container": json.loads(known)["Id"]})


def tell_leaving(name: str) -> bool:
    """Return when other machines no longer send new connections to a container that is about to be stopped.

    The result is whether the engine is known not to answer.
    """
    try:
        return bool(ask({"action": "leave", "container": name}, patience=3.0).get("engine_fault"))
    except OSError:  # it is stopped all the same, and they hear of it then
        return False


def has_engine_fault() -> bool:
    """Whether the engine is known not to answer."""
    try:
        return bool(_exchange({"action": "engine"}, 1.0).get("engine_fault"))
    except (OSError, ValueError):  # the engine itself is asked then
        return False


def processes(name: str) -> list[tuple[int, str]] | None:
    """Return the first process and the stop signal of each container of this name; None if that is not known."""
    try:
        found = ask({"action": "processes", "container": name}, patience=3.0).get("processes")
    except OSError:
        return None
    return None if found is None else [(int(pid), str(signal)) for pid, signal in found]


def needs_no_process(known: bytes) -> bool:
    """Whether the supervisor follows the container of this inspection, and the journal has its output."""
    labels = _labels(known)
    if "flotilla.lease" not in labels or json.loads(known)["HostConfig"]["LogConfig"]["Type"] != "journald":
        return False
    return "OBJECT_SYSTEMD_UNIT" in labels or b'"ConmonPidFile"' in known


def open_pipe(known: bytes) -> int:
    """Return the pipe to which the supervisor writes when a container of this one's unit ends."""
    path = f"{STATE}/waiting-{_labels(known)['flotilla.unit']}"
    if not os.path.exists(path):
        os.mkfifo(path, 0o600)
    return os.open(path, os.O_RDWR)


def wait_in_shell(pipe: int, words: list[str]) -> NoReturn:
    """Become a shell that waits for a line from the pipe, and then becomes this program with these arguments."""
    os.dup2(pipe, 0)
    os.execv("/bin/sh", ["sh", "-c", 'read -r _; exec "$@" </dev/null', "sh", sys.argv[0], *words])
