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
    """Write all the data to a descriptor. Errors are ignored: a container must not end for its log."""
    try:
        while data:
            data = data[os.write(stream, data) :]
    except OSError:  # only lines of the log are lost
        pass


def spawn(command: list[str], actions: list[tuple[int, int, int]]) -> int:
    """Start a command without standard output, and without systemd's socket, which podman would use."""
    environment = {name: value for name, value in os.environ.items() if name != "NOTIFY_SOCKET"}
    silent = (os.POSIX_SPAWN_OPEN, 1, "/dev/null", os.O_WRONLY, 0)
    return os.posix_spawnp(command[0], command, environment, file_actions=[silent, *actions])


def docker(*words: str, to: int = 0) -> int:
    """Run docker's command and return its exit status; its output goes to the descriptor ``to``, if given."""
    _child, status = os.waitpid(spawn(["docker", *words], [(os.POSIX_SPAWN_DUP2, to, 1)] if to else []), 0)
    return status


def notify(text: str) -> None:
    """Send a message of sd_notify(3), if systemd has given a socket for it."""
    address = os.environ.get("NOTIFY_SOCKET", "")
    if address:
        socket(AF_UNIX, SOCK_DGRAM).sendto(
            text.encode(), address.replace("@", "\0", 1) if address[0] == "@" else address
        )
