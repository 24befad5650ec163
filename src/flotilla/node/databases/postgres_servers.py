# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Finds running PostgreSQL servers, judges whether they can stream, and words their settings."""

from __future__ import annotations

import contextlib
import json
import os
import posixpath
import re
import signal
from collections.abc import Iterator
from pathlib import Path

from ...common.lazy_dataclass import dataclass
from ...messages.commit_logs import Server
from .postgres_wal import format_position

NAME = "PostgreSQL"
#: The major versions whose files :mod:`.postgres_wal` is known to read.
VERSIONS = range(15, 19)
#: The connections for replication that a spool, a standby's receiver and a dump take together.
SENDERS = 3
RECEIVER = "pg_receivewal"
#: What the receiver calls the socket in the folder that it is given.
SOCKET = ".s.PGSQL.5432"
#: The file with its password, in that folder.
PASSFILE = "passfile"
_RECEIVER_NAME = re.compile(r"flotilla_(\d+)")


def name_receiver(number: int) -> str:
    return f"flotilla_{number}"


def name_spool(number: int) -> str:
    """Return the name of a receiver for which no commit waits."""
    return f"flotilla_spool_{number}"


def format_settings(number: int) -> str:
    """Return the file by which commits wait for the receiver of a log."""
    return f"synchronous_standby_names = '{name_receiver(number)}'\n"


def read_number(settings: str) -> int:
    """Return the number of the log that a text of :func:`format_settings` names; else 0."""
    return int(match[1]) if (match := _RECEIVER_NAME.search(settings)) else 0


def format_include(path: str) -> str:
    return f"include_if_exists = '{path}'"


def build_receiver(server: Server, number: int, log: str, sockets: str, silence: int, end: int = 0) -> list[str]:
    """Return the command that receives a log in a folder. The server drops it after so many silent seconds.

    :param end: the position at which that of a spool stops; 0 for one for which commits may wait
    """
    name = name_spool(number) if end else name_receiver(number)
    login = f"host={sockets} port=5432 passfile={sockets}/{PASSFILE} application_name={name}"
    mode = f"--endpos={format_position(end)}" if end else "--synchronous"
    options = (mode, "--no-loop", "--no-password", "--status-interval=1", f"--directory={log}")
    return [f"{server.programs}/{RECEIVER}", *options, f"--dbname={login} options=-cwal_sender_timeout={silence}s"]


def format_login(user: str, password: str) -> tuple[dict[str, str], str]:
    """Return the variables and the text of ``PASSFILE`` with which the receiver logs in.

    The password is no variable, as the engine keeps those on its disk.
    """
    return {"PGUSER": user}, "*:*:*:*:" + re.sub(r"[\\:]", r"\\\g<0>", password) + "\n"


def list_processes() -> Iterator[Path]:
    """Yield the folder in /proc of each process of a server on this machine."""
    for process in Path("/proc").glob("[0-9]*"):
        with contextlib.suppress(OSError):  # it has ended
            if (process / "comm").read_bytes() in (b"postgres\n", b"postmaster\n"):
                yield process


def find_postmaster(data: Path) -> Path | None:
    """Return the folder in /proc of the first process of the server that runs on a data directory."""
    parents = {}
    for process in list_processes():
        with contextlib.suppress(OSError):  # it has ended
            if (process / "cwd").samefile(data):
                parents[process.name] = (process / "stat").read_text().rpartition(")")[2].split()[1]
    return next((Path("/proc", own) for own, parent in parents.items() if parent not in parents), None)


def reload(process: Path) -> None:
    """Have a process read its settings. It needs no connection, of which waiting commits may have taken the last."""
    with contextlib.suppress(ProcessLookupError, FileNotFoundError):  # it has ended
        caught = int((process / "status").read_text().partition("SigCgt:")[2].split()[0], 16)
        if caught >> signal.SIGHUP - 1 & 1:  # it would end one that has yet to read them, and those of initdb
            os.kill(int(process.name), signal.SIGHUP)


@dataclass(frozen=True)
class Description:
    """What :data:`.postgres.DESCRIBE` has printed."""

    settings: dict[str, str]
    is_replica: bool
    commit_modes: list[str]
    is_overridden: bool
    """Whether no file of ours could set synchronous_standby_names."""

    @classmethod
    def parse(cls, text: str) -> Description:
        """Raises ValueError."""
        return cls(**json.loads(text))

    @property
    def awaited(self) -> int:
        """The number of the log for which its commits wait; 0 if they do not."""
        return read_number(self.settings["synchronous_standby_names"])

    @property
    def socket(self) -> str:
        folder = self.settings["unix_socket_directories"].split(",")[0].strip(' "')
        return f"{folder}/.s.PGSQL.{self.settings['port']}"

    def find_obstacle(self, waits: bool) -> str:
        """Return why the server cannot stream, or if ``waits`` cannot wait for that, with the fix; else ""."""
        settings = self.settings
        if "data_directory" not in settings:
            return "POSTGRES_USER is no superuser: name one"
        if (version := int(settings["server_version_num"]) // 10000) not in VERSIONS:
            return f"it has version {version}: use {VERSIONS[0]} to {VERSIONS[-1]}"
        if self.is_replica:
            return "it is a replica"
        if settings["wal_level"] == "minimal" or settings["max_wal_senders"] == "0":
            return "its wal_level or max_wal_senders allows no replication: remove these settings"
        if not waits and int(settings["max_wal_senders"]) < SENDERS:
            return "its max_wal_senders leaves no connection for a standby and a dump: remove that setting"
        if waits and posixpath.split(settings["config_file"]) != (
            posixpath.normpath(settings["data_directory"]),
            "postgresql.conf",
        ):
            return "its config_file is not that of its data directory: give your settings with -c"
        if self.is_overridden or settings["synchronous_standby_names"] not in ("", name_receiver(self.awaited)):
            return "it has synchronous_standby_names of its own: remove that, also an empty one"
        if waits and "remote_apply" in self.commit_modes:
            return "it has synchronous_commit = remote_apply, which would wait for ever: set it to on"
        return "" if self.socket.startswith("/") else "it has no socket: remove unix_socket_directories"

    def list_lax_modes(self) -> list[str]:
        """Return the values of synchronous_commit in use with which a commit does not wait for the receiver's disk."""
        return sorted(set(self.commit_modes) - {"on", "true", "yes", "1"})
