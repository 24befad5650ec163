# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Processes, streams and systemd's socket, with as few imports as can be."""

from __future__ import annotations

import os

# socket itself brings enum and selectors, which take longer to load than all else here
from _socket import AF_UNIX, SOCK_DGRAM, socket

STATE = "/run/flotilla"


def write(stream: int, data: bytes) -> None:
    """Writes all of it; a container does not end because nobody reads what it says."""
    try:
        while data:
            data = data[os.write(stream, data) :]
    except OSError:  # only lines of the log are lost
        pass


def spawn(command: list[str], actions: list[tuple[int, int, int]]) -> int:
    """Starts a command without its standard output and without systemd's socket, to which podman would speak."""
    environment = {name: value for name, value in os.environ.items() if name != "NOTIFY_SOCKET"}
    silent = (os.POSIX_SPAWN_OPEN, 1, "/dev/null", os.O_WRONLY, 0)
    return os.posix_spawnp(command[0], command, environment, file_actions=[silent, *actions])


def docker(*words: str, to: int = 0) -> int:
    """Has the engine do something; its exit status. What it says goes to this stream, if any."""
    _child, status = os.waitpid(spawn(["docker", *words], [(os.POSIX_SPAWN_DUP2, to, 1)] if to else []), 0)
    return status


def notify(text: str) -> None:
    """Tells systemd, if that wants to know."""
    address = os.environ.get("NOTIFY_SOCKET", "")
    if address:
        socket(AF_UNIX, SOCK_DGRAM).sendto(
            text.encode(), address.replace("@", "\0", 1) if address[0] == "@" else address
        )
