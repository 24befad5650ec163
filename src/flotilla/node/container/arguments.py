# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Completes the arguments of "docker run" with what only the machine knows: free ports, and secrets."""

from __future__ import annotations

import fcntl
import os
from _socket import AF_INET, SOCK_STREAM, socket

from .system import STATE

# How a health check begins that is a list of words in JSON, which is run without a shell.
WORDS = '--health-cmd=["'
# An option of this program among those of "docker run": some arguments hold placeholders for secrets.
SECRETS = "--secret-arguments"
# Options of this program for large files and for writable ones; see files.py.
JOINED, WRITABLE = "--joined-file=", "--writable-file="
# An option of this program for a folder inside a volume; see subfolders.py.
SUBFOLDER = "--subfolder="
JOINED_FILES = f"{STATE}/joined"
# Host ports at which other machines send images and volumes. Role firewall closes them to everybody else.
REPLICA_PORTS = range(62100, 63000)


def unit_of(arguments: list[str]) -> str:
    """Return the name of the unit whose container has these arguments, or ""."""
    return next((word.partition("unit=")[2] for word in arguments if word.startswith("--label=flotilla.unit=")), "")


def next_replica_port() -> int:
    """Return a free port of REPLICA_PORTS. Raises OSError if there is none.

    They are handed out in turn, so that transfers which start at the same time get different ones.
    """
    os.makedirs(STATE, mode=0o755, exist_ok=True)
    with open(f"{STATE}/last-port", "a+") as file:
        fcntl.flock(file, fcntl.LOCK_EX)
        file.seek(0)
        last = int(file.read() or 0)
        for port in sorted(REPLICA_PORTS, key=lambda one: one <= last):
            probe = socket(AF_INET, SOCK_STREAM)
            try:
                probe.bind(("", port))
            except OSError:
                continue
            finally:
                probe.close()
            file.truncate(0)
            file.write(str(port))
            return port
    raise OSError(
        f"all ports from {REPLICA_PORTS[0]} to {REPLICA_PORTS[-1]} are taken: end the programs that listen there"
    )


def with_secrets(arguments: list[str]) -> list[str]:
    """Return the arguments with each @FLOTILLA_ARGUMENT_N@ replaced, if SECRETS is among them. Raises OSError.

    The values are JSON strings in the variables of these names, in an --env-file before that option.
    """
    if SECRETS not in arguments:
        return arguments
    import json
    import re

    words = list(arguments)
    del words[(position := words.index(SECRETS))]
    values: dict[str, str] = {}
    for word in words[:position]:
        if word.startswith("--env-file="):
            with open(word.partition("=")[2], encoding="utf-8", errors="surrogateescape") as file:
                values.update(re.findall(r"^(FLOTILLA_ARGUMENT_\d+)=(.*)", file.read(), re.MULTILINE))

    def filled(word: str) -> str:
        def value(match: re.Match[str]) -> str:
            if match[1] not in values:
                raise OSError(f"no --env-file has the variable {match[1]}: deploy the service again")
            # a health check of several words is JSON itself
            return str(values[match[1]][1:-1] if word.startswith(WORDS) else json.loads(values[match[1]]))

        return re.sub(r"@(FLOTILLA_ARGUMENT_\d+)@", value, word)

    return [filled(word) for word in words]


def with_labels(arguments: list[str], enforce: str = "/sys/fs/selinux/enforce") -> list[str]:
    """Return the arguments so that SELinux, where it is on, lets the container use what we mount from /run."""
    if not os.path.exists(enforce):
        return arguments
    ours = ("--volume=/run/flotilla/", "--volume=/run/flotilla-network/", "--volume=/run/fleet/files/")
    return [f"{word}{',' if word.count(':') > 1 else ':'}z" if word.startswith(ours) else word for word in arguments]


def make_missing_folders(arguments: list[str]) -> None:
    """Create the folders of the machine that are to be mounted, as docker does and podman does not. Raises OSError."""
    for word in arguments:
        source, colon, _rest = word.removeprefix("--volume=").partition(":")
        is_mount = colon and word.startswith("--volume=/")
        # a socket or a secret that is missing must not become a folder
        if is_mount and not source.startswith(("/run/", "/var/run/", "/dev/")) and not os.path.lexists(source):
            os.makedirs(source, 0o755, exist_ok=True)
