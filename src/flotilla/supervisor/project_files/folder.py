# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Reads and changes a folder that containers control, without ever following a symbolic link in it."""

from __future__ import annotations

import contextlib
import errno
import hashlib
import os
import shutil
import stat
import time
from collections.abc import Collection, Iterator, Sequence
from pathlib import Path

from ...spec.project_files import BYTES_MAX, DEPTH_MAX, FILE, FOLDER, LINK, MODE_BITS, Stat
from .merge import Listing

#: An extended attribute that tells what was delivered. It goes with the data through moves, snapshots and backups.
STAMP = "user.flotilla"
_HALF_WRITTEN = "half written"
_DRAFT = ".flotilla-draft"
_READ = os.O_RDONLY | os.O_NOFOLLOW | os.O_NONBLOCK
#: Nanoseconds within which two writes may leave a file with the same time of change.
_TICK = 10**9


@contextlib.contextmanager
def _open(name: str | Path, flags: int, parent: int | None = None) -> Iterator[int]:
    descriptor = os.open(name, flags, 0o600, dir_fd=parent)
    try:
        yield descriptor
    finally:
        os.close(descriptor)


@contextlib.contextmanager
def _open_plain(name: str, flags: int, parent: int) -> Iterator[int]:
    """Open a file or folder. A container may have put a device in its place, which must not even be opened."""
    with _open(name, os.O_PATH | os.O_NOFOLLOW, parent) as handle:
        if stat.S_IFMT(os.fstat(handle).st_mode) not in (stat.S_IFREG, stat.S_IFDIR):
            raise OSError(f"{name} is no longer a file or folder")
        with _open(f"/proc/self/fd/{handle}", flags) as descriptor:
            yield descriptor


def read_stamp(file: int | Path) -> str:
    """Return the stamp of a file or folder, or ""."""
    with contextlib.suppress(OSError):  # without a stamp it counts as a container's, and is kept
        return os.getxattr(file, STAMP).decode(errors="replace")
    return ""


def write_stamp(file: int | Path, text: str) -> None:
    """Give a file or folder a stamp, if its file system can."""
    with contextlib.suppress(OSError):  # without a stamp it counts as a container's, and is kept
        os.setxattr(file, STAMP, text.encode())


def _make_stamp(path: str, digest: str) -> str:
    return hashlib.sha256(os.fsencode(path) + digest.encode()).hexdigest()[:32]


def _identify(found: os.stat_result) -> tuple[int, int, int]:
    """Return what a write or a replacement changes of a file, and a new mode or owner does not."""
    return found.st_ino, found.st_mtime_ns, found.st_size


def _fill(descriptor: int, path: str, entry: Stat, content: memoryview) -> None:
    write_stamp(descriptor, _HALF_WRITTEN)
    with open(descriptor, "wb", closefd=False) as file:
        file.write(content)
        file.truncate()
    write_stamp(descriptor, _make_stamp(path, entry.digest))
    os.fchown(descriptor, entry.uid, entry.gid)
    os.fchmod(descriptor, entry.mode & MODE_BITS)
    os.fsync(descriptor)


class Folder:
    """A folder of this machine, with paths relative to it. All methods raise OSError.

    It replaces and removes only files that are as the last :meth:`scan` has seen them: containers run meanwhile.

    :ivar untouched: the files of the last :meth:`scan` whose stamps say that no container has changed them
    """

    def __init__(self, root: Path) -> None:
        self.root = root
        self.untouched: set[str] = set()
        self._digests: dict[str, tuple[tuple[int, int], str, bool]] = {}
        self._scanned: dict[str, tuple[int, int, int]] = {}

    @contextlib.contextmanager
    def _open_parent(self, path: str) -> Iterator[tuple[int, str]]:
        """Open the folder that holds a path; gives its descriptor and the last name."""
        *folders, name = path.split("/")
        if ".." in (*folders, name):
            raise OSError(f"{path} leads out of its folder")
        with contextlib.ExitStack() as stack:
            parent = stack.enter_context(_open(self.root, os.O_RDONLY | os.O_DIRECTORY))
            for folder in folders:
                parent = stack.enter_context(_open(folder, _READ | os.O_DIRECTORY, parent))
            yield parent, name or "."

    def scan(self, known: Sequence[Listing], mount_points: Collection[str]) -> dict[str, Stat]:
        """Return what is at the paths of these listings, and in each of their folders one other file if there is any.

        :param mount_points: paths at which the engine makes an empty file or folder, which is left out
        """
        self.untouched, self._scanned = set(), {}
        with self._open_parent("") as (parent, name):
            return dict(self._walk(parent, name, "", known, mount_points))

    def _walk(
        self, parent: int, name: str, path: str, known: Sequence[Listing], mount_points: Collection[str]
    ) -> Iterator[tuple[str, Stat]]:
        try:
            entry = self._describe(parent, name, path, is_known := any(path in one for one in known))
            if is_known or entry.size or path not in mount_points:
                yield path, entry
            if entry.kind == FOLDER:
                with _open(name, _READ | os.O_DIRECTORY, parent) as folder:
                    yield from self._walk_inside(folder, path, known, mount_points)
        except FileNotFoundError:  # a container has just removed it
            return

    def _walk_inside(
        self, folder: int, path: str, known: Sequence[Listing], mount_points: Collection[str]
    ) -> Iterator[tuple[str, Stat]]:
        other = None
        with os.scandir(folder) as found:
            for name, inner in ((one.name, os.path.join(path, one.name)) for one in found if one.name != _DRAFT):
                below = self._walk(folder, name, inner, known, mount_points)
                if any(inner in one for one in known):
                    yield from below
                elif not other and (other := next((one for one in below if one[1].kind != FOLDER), None)):
                    yield other

    def _describe(self, parent: int, name: str, path: str, is_known: bool) -> Stat:
        found = os.stat(name, dir_fd=parent, follow_symlinks=False)
        self._scanned[path] = _identify(found)
        entry = Stat("other", "other", found.st_size, stat.S_IMODE(found.st_mode), found.st_uid, found.st_gid)
        if stat.S_ISDIR(found.st_mode) and (is_known or path.count("/") < DEPTH_MAX):
            return entry._replace(kind=FOLDER, digest="", size=0)
        if stat.S_ISLNK(found.st_mode):
            target = os.fsencode(os.readlink(name, dir_fd=parent))
            return entry._replace(kind=LINK, digest=hashlib.sha256(target).hexdigest())
        if not stat.S_ISREG(found.st_mode):
            return entry
        if not is_known or found.st_size > BYTES_MAX:
            return entry._replace(kind=FILE)
        return entry._replace(kind=FILE, digest=self._hash(parent, name, path, found))

    def _hash(self, parent: int, name: str, path: str, found: os.stat_result) -> str:
        version, digest, is_untouched = self._digests.get(path, (None, "", False))
        if version != (found.st_ino, found.st_ctime_ns):
            is_settled = found.st_ctime_ns < time.time_ns() - _TICK
            with _open_plain(name, os.O_RDONLY, parent) as descriptor, open(descriptor, "rb", closefd=False) as file:
                digest = hashlib.file_digest(file, "sha256").hexdigest() if found.st_size else ""
                stamp = read_stamp(descriptor)
            is_untouched = stamp in (_HALF_WRITTEN, _make_stamp(path, digest))
            if stamp == _HALF_WRITTEN:  # it has to be written again, or this stamp would hide all later writes
                digest = _HALF_WRITTEN
            if is_settled:
                self._digests[path] = (found.st_ino, found.st_ctime_ns), digest, is_untouched
        if is_untouched:
            self.untouched.add(path)
        return digest

    def _require_as_scanned(self, path: str, found: os.stat_result) -> None:
        if not stat.S_ISDIR(found.st_mode) and _identify(found) != self._scanned.get(path):
            raise OSError(f"a container has written {path} just as the project's version arrived: deploy again")

    def remove(self, path: str) -> None:
        """Remove a file, a link, or a folder if that is empty."""
        with self._open_parent(path) as (parent, name):
            if name != _DRAFT:
                self._require_as_scanned(path, os.lstat(name, dir_fd=parent))
            try:
                os.unlink(name, dir_fd=parent)
            except IsADirectoryError:
                with contextlib.suppress(OSError):  # it holds what a container has made
                    os.rmdir(name, dir_fd=parent)

    @contextlib.contextmanager
    def _open_file(self, path: str, flags: int) -> Iterator[int]:
        with self._open_parent(path) as (parent, name):
            opening = _open_plain(name, flags, parent)
            with opening as descriptor:
                yield descriptor

    def copy_out(self, path: str, target: Path) -> None:
        """Copy a file to a path of the machine, and have it on the disk."""
        target.parent.mkdir(parents=True, exist_ok=True)
        with (
            self._open_file(path, os.O_RDONLY) as descriptor,
            open(descriptor, "rb", closefd=False) as source,
            target.open("xb") as copy,
        ):
            shutil.copyfileobj(source, copy)
            copy.flush()
            os.fsync(copy.fileno())

    def adjust(self, path: str, entry: Stat) -> None:
        """Give a path the owner and mode of an entry."""
        with self._open_parent(path) as (parent, name):
            os.chown(name, entry.uid, entry.gid, dir_fd=parent, follow_symlinks=False)
            if entry.kind != LINK:
                with _open_plain(name, os.O_RDONLY, parent) as descriptor:
                    os.fchmod(descriptor, entry.mode & MODE_BITS)

    def rewrite(self, path: str, entry: Stat, content: memoryview) -> None:
        """Change a file in place. Containers that mount it alone would go on writing to a replaced one."""
        try:
            with self._open_file(path, os.O_WRONLY) as descriptor:
                self._require_as_scanned(path, os.fstat(descriptor))
                _fill(descriptor, path, entry, content)
        except OSError as error:
            if error.errno != errno.ETXTBSY:
                raise
            self.write(path, entry, content)  # a program that runs, and that nobody can write to

    def write(self, path: str, entry: Stat, content: memoryview) -> None:
        """Make a folder, or put a file or link in place of another, in one step with its owner and mode."""
        draft = os.path.join(os.path.dirname(path), _DRAFT)
        with contextlib.suppress(FileNotFoundError):  # only an interruption leaves one
            self.remove(draft)
        with self._open_parent(path) as (parent, name):
            if entry.kind == FOLDER:
                os.mkdir(_DRAFT, 0o700, dir_fd=parent)
            elif entry.kind == LINK:
                os.symlink(bytes(content), _DRAFT, dir_fd=parent)
            else:
                with _open(_DRAFT, os.O_WRONLY | os.O_CREAT | os.O_EXCL, parent) as descriptor:
                    _fill(descriptor, path, entry, content)
            if entry.kind != FILE:
                self.adjust(draft, entry)
            try:
                with contextlib.suppress(FileNotFoundError):  # an edit wins over a deletion
                    self._require_as_scanned(path, os.lstat(name, dir_fd=parent))
            except OSError:
                self.remove(draft)
                raise
            os.rename(_DRAFT, name, src_dir_fd=parent, dst_dir_fd=parent)
