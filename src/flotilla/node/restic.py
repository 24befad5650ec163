# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Runs restic on the repository of an application. It works with restic 0.14 and later."""

from __future__ import annotations

import base64
import json
import os
import re
import signal
import socket
import subprocess
import tempfile
import time
import zlib
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from datetime import datetime
from pathlib import Path
from typing import NamedTuple
from urllib.parse import quote

from ..common import codec
from ..common.layout import RUNTIME
from ..common.unit.records import REMOTE_TYPES
from ..messages.errors import CtlError
from ..messages.log_archive import LogPiece
from ..messages.protection import Backup, without_credentials
from .dumps import clear_beside
from .sftp import Login

CACHE = "/var/cache/flotilla/restic"
#: Beginnings of tags: of a snapshot with files, before the operation's token; of one with a backup's record, before
#: that record. So one listing has all backups.
PART, RECORD = "flotilla-part:", "flotilla-backup:"
#: The same of a snapshot with a piece of a log, before its record.
PIECE = "flotilla-log:"
DUMP_FILE = "dump.tar"
ALIVE = 0.5  # seconds between two looks whether a program may go on
STALL = 120.0
"""Seconds after which a restic that neither transfers nor computes is stopped: it may wait for its server for ever."""
_PROGRESS = 32 * 1024, 2 * os.sysconf("SC_CLK_TCK")  # bytes and clock ticks; an idle restic uses less in that time
_INTERRUPT = 10.0  # seconds that restic gets to take its lock out of the repository
_INCOMPLETE = 3  # exit status of "restic backup" that has made a snapshot without some files

# restic keeps paths as it finds them. So it gets to see the volumes by their names, whatever engine and disk they are
# on. Nobody else sees these mounts.
#
# A container may replace any folder of its volumes with a symbolic link at any time. So each folder is entered first,
# compared with the path that was meant, and mounted as the working directory; inside it, nosymfollow has the kernel
# refuse to follow links.
_WITH_VOLUMES = """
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

    def __init__(self, program: str, status: int, stderr: str, stdout: str = "") -> None:
        super().__init__(summary(stderr) or f"{program} ended with {status}")
        self.status, self.stderr, self.stdout = status, stderr, stdout


class Output(NamedTuple):
    """What a program has printed that has ended with 0."""

    stdout: str
    stderr: str


class Part(NamedTuple):
    """A snapshot with files, the token of the operation that made it, and its time in seconds since the epoch."""

    id: str
    token: str
    time: float


class Listing(NamedTuple):
    """What a repository has of ours: its backups, the oldest first, and all snapshots with files.

    :ivar unreadable: the short ids of the snapshots that restic could not read. Each may be a backup or a part
    :ivar pieces: those of logs, which have a repository of their own
    """

    backups: list[Backup]
    parts: list[Part]
    unreadable: tuple[str, ...] = ()
    pieces: tuple[LogPiece, ...] = ()


def format_tag(kind: str, text: bytes) -> str:
    """Return the tag that has the JSON of a record."""
    return kind + base64.b64encode(zlib.compress(text)).decode()


def _read_tag(tag: str) -> object:
    return json.loads(zlib.decompress(base64.b64decode(tag.partition(":")[2])))


def read_listing(text: str, stored: Sequence[str] = ()) -> Listing:
    """Return what ``restic snapshots --json`` says. Snapshots of others are left out. Raises ValueError.

    :arg stored: the ids of snapshots that the text should have
    """
    backups, parts, pieces, snapshots = [], [], [], json.loads(text) or []
    for snapshot in snapshots:
        for tag in snapshot.get("tags") or []:
            if tag.startswith(RECORD):
                backups.append(replace(codec.decode(Backup, _read_tag(tag)), id=snapshot["id"]))
            elif tag.startswith(PIECE):
                pieces.append(replace(codec.decode(LogPiece, _read_tag(tag)), id=snapshot["id"][:8]))
            elif tag.startswith(PART):
                made = datetime.fromisoformat(snapshot["time"]).timestamp()
                parts.append(Part(snapshot["id"][:8], tag.removeprefix(PART), made))
    unreadable = sorted(one[:8] for one in {*stored} - {snapshot["id"] for snapshot in snapshots})
    return Listing(sorted(backups, key=lambda one: (one.number, one.time)), parts, tuple(unreadable), tuple(pieces))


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
    stdin: int = subprocess.DEVNULL,
    stdout: int = subprocess.PIPE,
) -> Output:
    """Return what a program prints; :class:`ProgramError` when it fails.

    :arg guard: is called with its process id while it runs, and interrupts it by raising :class:`CtlError`
    """
    said = problem = ""
    try:
        process = subprocess.Popen(
            words, env=environment, stdin=stdin, stdout=stdout, stderr=subprocess.PIPE, text=True, errors="replace"
        )
    except FileNotFoundError:
        raise CtlError(f"{words[0]} is not installed on this machine: run site.yml") from None
    with process:
        try:
            while process.returncode is None:
                try:
                    said, problem = process.communicate(timeout=ALIVE)
                except subprocess.TimeoutExpired:
                    guard(process.pid)
        except CtlError as exc:
            process.send_signal(signal.SIGINT)
            try:
                last = process.communicate(timeout=_INTERRUPT)[1].strip().partition("\n")[0]
            except subprocess.TimeoutExpired:
                last = ""
                process.kill()
            raise CtlError(f"{exc} ({without_credentials(last)})" if last else str(exc)) from None
    if process.returncode:
        raise ProgramError(words[0], process.returncode, problem, said or "")
    return Output(said or "", problem)


def format_path(volume: str) -> str:
    """Return the path of a volume or folder in a snapshot. It has no character that restic takes for a pattern."""
    return f"/{quote(volume, safe='')}"


def wrap_with_volumes(folders: Mapping[str, Path], command: Sequence[str]) -> list[str]:
    """Return a command line that runs ``command`` in a folder which has each volume at its :func:`format_path`.

    :arg folders: by the names of volumes, the path on the machine, which must contain no symbolic link
    """
    mounts = [word for name in sorted(folders) for word in (format_path(name), str(folders[name]))]
    return ["unshare", "--mount", "sh", "-c", _WITH_VOLUMES, "sh", MOUNTS, *mounts, "--", *command]


def _find_snapshot_id(said: str) -> str:
    if match := re.search(r"^snapshot ([0-9a-f]{8}) saved$", said, re.MULTILINE):
        return match[1]
    raise CtlError("restic has reported success, and named no snapshot: look at the repository with 'restic check'")


@dataclass
class Repository:
    """Every method raises :class:`CtlError` with what restic has said. ``folders`` are by the names of volumes."""

    location: str = field(repr=False)
    environment: Mapping[str, str] = field(repr=False)
    guard: Callable[[], None] = field(default=lambda: None)
    """Raises :class:`CtlError` when restic must not go on."""
    login: Login = field(default_factory=Login)

    @classmethod
    def from_settings(cls, text: str) -> Repository:
        """Return the one that an application's file of settings describes."""
        settings = json.loads(text)
        return cls(settings["location"], settings["environment"], login=Login(**settings.get("login", {})))

    @property
    def address(self) -> str:
        """Where it is, without credentials."""
        return without_credentials(self.location)

    @property
    def is_on_own_disk(self) -> bool:
        """Whether it is in a folder that is lost with this machine, and that no other machine finds."""
        if not (path := self.location.removeprefix("local:")).startswith("/"):
            return False
        kind = run(["findmnt", "--noheadings", "--output=FSTYPE", f"--target={path}"]).stdout.split()[-1]
        return not kind.startswith((*REMOTE_TYPES, "fuse."))

    def restic(self, *words: str, folders: Mapping[str, Path] | None = None, **streams: int) -> str:
        """Run restic, and return what it prints. ``streams`` are ``stdin`` and ``stdout``, as descriptors."""
        return self._run(*words, folders=folders, **streams).stdout

    def _run(self, *words: str, folders: Mapping[str, Path] | None = None, **streams: int) -> Output:
        environment = {"RESTIC_CACHE_DIR": CACHE, "RESTIC_REPOSITORY": self.location, **self.environment}
        check_stall = _stall_check(self.address)

        def guard(pid: int) -> None:
            self.guard()
            check_stall(pid)

        try:
            with self.login.provide(self.location) as options:
                command = ["restic", *options, *words]
                command = command if folders is None else wrap_with_volumes(folders, command)
                return run(command, {**os.environ, **environment}, guard, **streams)
        except ProgramError as exc:
            if "repository is already locked" not in exc.stderr:
                raise
            raise CtlError(
                f"{exc}; wait for that program, or if it has ended: restic --repo {self.address} unlock --remove-all"
            ) from None

    def _list(self) -> Listing:
        """Before 0.20, restic leaves out a snapshot that it cannot read, warns, and ends with 0."""
        words = ("snapshots", "--json", "--no-lock")
        if not (first := self._run(*words)).stderr:
            return read_listing(first.stdout)
        # The warnings differ by version, and those of ssh are harmless. So the names of the files decide.
        stored = self.restic("list", "snapshots", "--no-lock", "--quiet").split()
        listing = read_listing(first.stdout, stored)
        # the failure may have passed, or a snapshot is newer than the first listing
        return read_listing(self.restic(*words), stored) if listing.unreadable else listing

    def read(self, create: bool = False) -> Listing:
        """Return what it has. One that does not answer is no empty one.

        :arg create: whether to create the repository when there is none
        """
        try:
            return self._list()
        except ProgramError as exc:
            if not create or is_wrong_password(exc):
                raise
            # restic 0.14 reports a repository that is missing like one that it cannot reach; init tells them apart
            try:
                self.restic("init")
            except ProgramError as second:
                raise exc if "already" in second.stderr else second from None
            return Listing([], [])

    def check_writable(self) -> None:
        """Write a lock and remove it, which fails where the repository is read-only, full or locked."""
        self.restic("unlock")  # removes locks of those that are dead, or have not renewed them for half an hour
        self.restic("key", "list")

    def save_files(self, folders: Mapping[str, Path], token: str, without: Sequence[str]) -> str:
        """Make a snapshot of volumes, and return its id. Only files that are deleted meanwhile may be missing.

        :arg without: glob patterns for paths in the snapshot that are left out
        """
        options = (f"--tag={PART}{token}", *(f"--exclude={MOUNTS}{one}" for one in without))
        try:
            return self._back_up(folders, *options)
        except ProgramError as exc:
            if "loading snapshot" not in exc.stderr:
                raise
        # restic's own search for the previous snapshot ends at any that it cannot read
        own = (f"--host={socket.gethostname()}", f"--path={MOUNTS}")
        earlier = json.loads(self.restic("snapshots", "--json", "--no-lock", *own))
        return self._back_up(folders, *options, f"--parent={earlier[-1]['id']}" if earlier else "--force")

    def save_tagged(self, folders: Mapping[str, Path], tag: str, parent: str) -> str:
        """Make a snapshot of folders whose files stay, and return its id. A new link to a file is no change of it."""
        options = (f"--tag={tag}", "--ignore-ctime", f"--parent={parent}" if parent else "--force")
        return _find_snapshot_id(self.restic("backup", *options, ".", folders=folders))

    def _back_up(self, folders: Mapping[str, Path], *options: str) -> str:
        try:
            return _find_snapshot_id(self.restic("backup", *options, ".", folders=folders))
        except ProgramError as exc:
            if exc.status != _INCOMPLETE or not only_vanished(exc.stderr):
                raise
            return _find_snapshot_id(exc.stdout)

    def save_dump(self, descriptor: int, token: str) -> str:
        """Make a snapshot with the one file that a descriptor gives, and return its id."""
        options = ("--stdin", f"--stdin-filename={DUMP_FILE}", f"--tag={PART}{token}")
        return _find_snapshot_id(self.restic("backup", *options, stdin=descriptor))

    def save_record(self, backup: Backup) -> None:
        """Store what makes a backup of its parts: in a tag, and for people as the file ``backup.json``."""
        text = json.dumps(codec.encode(backup), indent=1).encode()
        with tempfile.TemporaryFile(dir=RUNTIME) as file:
            os.pwrite(file.fileno(), text, 0)
            tag = f"--tag={format_tag(RECORD, text)}"
            self.restic("backup", "--stdin", "--stdin-filename=backup.json", tag, stdin=file.fileno())

    def restore_files(self, snapshot: str, folders: Mapping[str, Path]) -> None:
        """Restore volumes of a snapshot into empty folders. No cache hides what the repository has lost."""
        only = (f"--include={format_path(name)}" for name in folders)
        self.restic("restore", snapshot, "--no-lock", "--no-cache", "--target=.", *only, folders=folders)

    def restore_dump(self, snapshot: str, folder: Path, path: str) -> None:
        """Unpack the archive of a snapshot at a path below a folder, in place of its databases' files there."""
        options = ("--numeric-owner", "--preserve-permissions", "--no-overwrite-dir", "--ignore-zeros")
        words = ["tar", "--extract", f"--directory=volume/{path}", *options, "--verbose", "--quoting-style=escape"]
        tar, plain = wrap_with_volumes({"volume": folder}, words), {**os.environ, "LC_ALL": "C"}
        with tempfile.TemporaryFile("w+", errors="replace") as problems, tempfile.TemporaryFile() as names:
            with subprocess.Popen(tar, stdin=subprocess.PIPE, stdout=names, stderr=problems, env=plain) as process:
                assert process.stdin is not None
                self.restic("dump", "--no-lock", "--no-cache", snapshot, DUMP_FILE, stdout=process.stdin.fileno())
            problems.seek(0)
            if process.returncode:
                raise ProgramError("tar", process.returncode, problems.read())
            names.seek(0)
            # tar escapes bytes as C does
            members = [os.fsdecode(line[:-1].decode("unicode_escape").encode("latin-1")) for line in names]
        clear_beside(folder / path, members)

    def remove(self, backups: Sequence[str], parts: Sequence[str]) -> None:
        """Remove snapshots by their ids; records first, so that no backup is ever listed without its parts."""
        if backups:
            self.restic("forget", "--quiet", *backups)
        if parts:
            self.restic("forget", "--quiet", "--prune", *parts)


def is_wrong_password(error: CtlError) -> bool:
    return "wrong password or no key found" in str(error)
