# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Runs restic on the repository of one replica, for ``node volumes``. It works with restic 0.14 and later."""

from __future__ import annotations

import json
import os
import re
import signal
import socket
import subprocess
import time
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import datetime
from pathlib import Path
from typing import Any
from urllib.parse import quote, unquote

from ..client.errors import CtlError
from ..common.layout import RUNTIME
from ..common.sd_notify import notify

CACHE = "/var/cache/flotilla/restic"
REPLACED = "replaced"
"""Tag of a backup of what a restore has removed: it is there for people."""
OLD = "old"
"""Beside it: the data were old already, as the replica has been elsewhere since."""
RESTORED = "restored"
"""Tag of the first backup after a restore that a person has asked for."""
MACHINE, LINEAGE = "machine:", "data:"
"""Beginnings of the tags for :attr:`Backup.machine` and :attr:`Backup.lineage`."""
FOLDER = "folder:"
"""Beginning of the tag for each of :attr:`Backup.folders`, which is quoted, as restic splits tags at commas."""
ALIVE = 2.0  # seconds between two signs for systemd that a program goes on, and two looks whether it may
GOES_ON = "EXTEND_TIMEOUT_USEC=90000000"
STALL = 120.0
"""Seconds after which a restic that neither transfers nor computes is stopped: it may wait for its server for ever."""
_PROGRESS = 32 * 1024, 2 * os.sysconf("SC_CLK_TCK")  # bytes and clock ticks; an idle restic uses less in that time
_INTERRUPT = 10.0  # seconds that restic gets to take its lock out of the repository
_INCOMPLETE = 3  # exit status of "restic backup" that has made a snapshot without some files

# restic keeps paths as it finds them. So it gets to see the volumes where the container has them, whatever engine and
# disk they are on. Nobody else sees these mounts.
#
# A container may replace any folder of its volumes with a symbolic link at any time. So each folder is entered first,
# compared with the path that was meant, and mounted as the working directory; inside it, nosymfollow has the kernel
# refuse to follow links.
_AS_IN_CONTAINER = """
set -eu
root=$1; shift
mkdir -p "$root"
mount -t tmpfs tmpfs "$root"
while [ "$1" != -- ]; do
    cd -P "$2"
    [ "$(pwd -P)" = "$2" ] || { echo "$2 leads through a symbolic link, which backups do not follow" >&2; exit 1; }
    mkdir -p "$root$1"
    mount --no-canonicalize --bind /proc/self/cwd "$root$1"
    mount --no-canonicalize -o remount,bind,nosymfollow "$root$1"
    shift 2
done
shift
cd "$root"
exec "$@"
"""
MOUNTS = f"{RUNTIME}/volumes"


class ProgramError(CtlError):
    """A program has failed. The text is the end of ``stderr``, in one line and without credentials."""

    def __init__(self, program: str, status: int, stderr: str) -> None:
        super().__init__(summary(stderr) or f"{program} ended with {status}")
        self.status, self.stderr = status, stderr


class IncompleteError(CtlError):
    """restic has made a snapshot that lacks files which it could not read."""


@dataclass(frozen=True)
class Backup:
    """One snapshot of restic. ``machine`` is the id of the one that made it.

    ``lineage`` is the same in all backups of one set of data, on whichever machine it is restored. A replica that
    starts empty begins another. It is "" in a snapshot without that tag.
    """

    id: str
    time: datetime
    machine: str = ""
    replaced: bool = False
    old: bool = False
    lineage: str = ""
    restored: bool = False
    folders: tuple[str, ...] = ()
    """Where the container had the volumes that are in it; empty for a snapshot that does not tell."""


def read_backups(text: str) -> list[Backup]:
    """What ``restic snapshots --json`` says, the oldest first."""
    backups = []
    for snapshot in json.loads(text) or []:
        tags = snapshot.get("tags") or []
        machine, lineage = (
            next((tag.removeprefix(kind) for tag in tags if tag.startswith(kind)), "") for kind in (MACHINE, LINEAGE)
        )
        made = datetime.fromisoformat(snapshot["time"])
        folders = tuple(unquote(tag.removeprefix(FOLDER)) for tag in tags if tag.startswith(FOLDER))
        backups.append(
            Backup(
                snapshot["short_id"], made, machine, REPLACED in tags, OLD in tags, lineage, RESTORED in tags, folders
            )
        )
    return sorted(backups, key=lambda backup: backup.time)


def without_credentials(text: str) -> str:
    return re.sub(r"(?<=://)[^/\s]*@", "", text)


def summary(stderr: str) -> str:
    """The end of a program's errors in one line, without credentials, Go's stack and earlier retries."""
    # with --json, restic 0.18 reports its fatal error as a line of JSON
    lines = [
        json.loads(line)["message"] if line.startswith('{"message_type":"exit_error"') else line
        for line in stderr.splitlines()
    ]
    retries = [line for line in lines if "returned error, retrying after" in line][:-1]
    told = dict.fromkeys(line for line in lines if line not in retries and not re.match(r"\t|\S+\.\S+$", line))
    return without_credentials(" ".join(" ".join(told).split()))[-600:]


def only_vanished(stderr: str) -> bool:
    """Whether all files that ``restic backup`` could not read were deleted while it ran."""
    errors = [line for line in stderr.splitlines() if line.startswith("error: ")]
    return bool(errors) and all(line.endswith("no such file or directory") for line in errors)


def _work_of(pid: int) -> tuple[int, int]:
    """Bytes that a process has read and written, sockets included, and its clock ticks of processor time (proc(5))."""
    counters = dict(line.split(": ") for line in Path(f"/proc/{pid}/io").read_text().splitlines())
    user, system = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[11:13]
    return int(counters["rchar"]) + int(counters["wchar"]), int(user) + int(system)


def _stall_check(what: str) -> Callable[[int], None]:
    """A function to call now and then with a process id; it raises CtlError after STALL seconds without progress."""
    before, since = (0, 0), time.monotonic()

    def check(pid: int) -> None:
        nonlocal before, since
        work = _work_of(pid)
        if any(new - old >= least for new, old, least in zip(work, before, _PROGRESS, strict=True)):
            before, since = work, time.monotonic()
        elif time.monotonic() - since > STALL:
            raise CtlError(f"{what} has not answered for {STALL:g} s")

    return check


def run(
    words: Sequence[str],
    environment: Mapping[str, str] | None = None,
    guard: Callable[[int], None] = lambda _pid: None,
) -> str:
    """What a program prints; :class:`ProgramError` when it fails. systemd hears that it goes on.

    :arg guard: is called with its process id while it runs, and interrupts it by raising :class:`CtlError`
    """
    said = problem = ""
    try:
        process = subprocess.Popen(
            words, env=environment, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True, errors="replace"
        )
    except FileNotFoundError:
        raise CtlError(f"{words[0]} is not installed on this machine: deploy the service again") from None
    with process:
        try:
            while process.returncode is None:
                try:
                    said, problem = process.communicate(timeout=ALIVE)
                except subprocess.TimeoutExpired:
                    guard(process.pid)
                notify(GOES_ON)
        except CtlError as exc:
            process.send_signal(signal.SIGINT)
            try:
                last = process.communicate(timeout=_INTERRUPT)[1].strip().partition("\n")[0]
            except subprocess.TimeoutExpired:
                last = ""
                process.kill()
            raise CtlError(f"{exc} ({without_credentials(last)})" if last else str(exc)) from None
    if process.returncode:
        raise ProgramError(words[0], process.returncode, problem)
    return said


def as_in_container(folders: Mapping[str, str], command: Sequence[str]) -> list[str]:
    """A command line that runs ``command`` in a folder which has the volumes at their paths in the container.

    :arg folders: by path in the container, the path on the machine, which must contain no symbolic link
    """
    mounts = [word for folder in sorted(folders) for word in (folder, folders[folder])]
    return ["unshare", "--mount", "sh", "-c", _AS_IN_CONTAINER, "sh", MOUNTS, *mounts, "--", *command]


@dataclass
class Repository:
    """Every method raises :class:`CtlError` with what restic has said. ``folders`` are as for ``as_in_container``."""

    location: str = field(repr=False)
    environment: Mapping[str, str] = field(repr=False)
    guard: Callable[[], None] = field(default=lambda: None)
    """Raises :class:`CtlError` when restic must not go on."""

    @classmethod
    def of(cls, settings: Mapping[str, Any], container: str) -> Repository:
        """That of a replica, by the settings which role service has stored."""
        own = f"{container}-{socket.gethostname()}" if settings["global"] else container
        return cls(f"{settings['target'].rstrip('/')}/{own}", settings["environment"])

    @property
    def address(self) -> str:
        """Where it is, without credentials."""
        return without_credentials(self.location)

    def restic(self, *words: str, folders: Mapping[str, str] | None = None) -> str:
        command = ["restic", *words] if folders is None else as_in_container(folders, ["restic", *words])
        environment = {"RESTIC_CACHE_DIR": CACHE, "RESTIC_REPOSITORY": self.location, **self.environment}
        check_stall = _stall_check(self.address)

        def guard(pid: int) -> None:
            self.guard()
            check_stall(pid)

        try:
            return run(command, {**os.environ, **environment}, guard)
        except ProgramError as exc:
            if "repository is already locked" not in exc.stderr:
                raise
            raise CtlError(
                f"{exc}; wait for that program, or if it has ended: restic --repo {self.address} unlock --remove-all"
            ) from None

    def backups(self, create: bool = False) -> list[Backup]:
        """Its backups, the oldest first. One that does not answer is no empty one.

        :arg create: whether to create the repository when there is none
        """
        try:
            return read_backups(self.restic("snapshots", "--json", "--no-lock"))
        except ProgramError as exc:
            if not create or is_wrong_password(exc):
                raise
            # restic 0.14 reports a repository that is missing like one that it cannot reach; init tells them apart
            try:
                self.restic("init")
            except ProgramError as second:
                raise exc if "already" in second.stderr else second from None
            return []

    def check_writable(self) -> None:
        """Write a lock and remove it, which fails where the repository is read-only, full or locked."""
        self.restic("unlock")
        self.restic("snapshots", "--json")

    def save(
        self, folders: Mapping[str, str], tags: Sequence[str], date: datetime | None, without: Sequence[str]
    ) -> None:
        """Make a snapshot, with this date in place of the time now. May raise :class:`IncompleteError`.

        :arg without: paths in the container to leave out
        """
        self.restic("unlock")  # removes locks of those that are dead, or have not renewed them for half an hour
        options = [f"--tag={tag}" for tag in tags] + ([f"--time={date.astimezone():%Y-%m-%d %H:%M:%S}"] if date else [])
        options += [f"--tag={FOLDER}{quote(folder)}" for folder in sorted(folders)]
        options += ["--exclude=" + re.sub(r"[][*?\\]", r"\\\g<0>", f"{MOUNTS}{path}") for path in without]
        try:
            self.restic("backup", "--quiet", *options, ".", folders=folders)
        except ProgramError as exc:
            if exc.status != _INCOMPLETE:
                raise
            if not only_vanished(exc.stderr):
                raise IncompleteError(str(exc)) from None

    def restore(self, backup: Backup, folders: Mapping[str, str]) -> None:
        self.restic("restore", backup.id, "--no-lock", "--target=.", folders=folders)

    def remove(self, backups: Sequence[Backup]) -> None:
        if backups:
            self.restic("forget", "--quiet", "--prune", *(backup.id for backup in backups))


def is_wrong_password(error: CtlError) -> bool:
    return "wrong password or no key found" in str(error)
