# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Keeps the databases in the tar archive of a dump apart from their files of another moment, such as logs.

A restore unpacks the archive over the folder's other files, and then clears away what would damage its databases. To
save room, a backup reads the archive on its way to restic, and leaves out most of what that replaces.
"""

from __future__ import annotations

import heapq
import io
import os
import posixpath
import re
import shutil
import tarfile
import tempfile
from collections.abc import Callable, Collection, Iterable, Iterator
from pathlib import Path
from typing import NamedTuple

from .programs import escape_glob

#: Files by which a folder belongs to one database as a whole: PostgreSQL, InnoDB, MongoDB, LevelDB and RocksDB.
_DATABASE_MARKER = re.compile(r"PG_VERSION|ibdata1|WiredTiger|MANIFEST-\d+")
#: Of the logs that SQLite and DuckDB keep beside a database's file, and would replay into the restored one.
_LOG_SUFFIXES = ("-wal", "-shm", "-journal", ".wal")
#: Words in the names that other databases give to their logs, or to the folders of these. Redis's append-only file is
#: none: it is read in place of a dump, and without it Redis would start empty.
_LOG_WORD = re.compile(r"(?i)(?<![a-z])(wal|shm|journal|jnl|redo|undo|(bin|commit|op|t|trans|v|x)?log)(?![a-z])")
_ASIDE = "flotilla-aside-"
_SQLITE_HEADER = b"SQLite format 3\0"
# Of each kind. Patterns are arguments of restic and du, which compare each file with each one. The rest is saved twice.
_MOST_LEFT_OUT = 200
_CHUNK = 64 * 1024
_END_OF_ARCHIVE = bytes(2 * tarfile.BLOCKSIZE)


class Contents(NamedTuple):
    """The bytes of an archive, and glob patterns for what it replaces, relative to its folder."""

    size: int
    replaces: tuple[str, ...]


def _list_folders(name: str) -> Iterator[str]:
    """Yield the folders that lead to a relative path, from its own up to ""."""
    while name:
        yield (name := posixpath.dirname(name))


def _list_database_folders(files: Iterable[str]) -> set[str]:
    """Return the outermost folders that belong to one database as a whole."""
    marked = {posixpath.dirname(one) for one in files if _DATABASE_MARKER.fullmatch(posixpath.basename(one))}
    return {one for one in marked if marked.isdisjoint(_list_folders(one))}


def _normalize(member: str) -> str:
    return posixpath.normpath(member.lstrip("/"))


class _Tee(io.RawIOBase):
    """A stream that passes on and counts all that is read from it.

    :ivar last_end: the offset of the last bytes that could be the end of a tar archive; -1 without any
    """

    def __init__(self, source: io.BufferedIOBase, write: Callable[[bytes], object]) -> None:
        self._source, self._write, self.count = source, write, 0
        self.last_end, self._tail = -1, b""

    def read(self, size: int = -1) -> bytes:
        self._write(data := self._source.read(size))
        window = self._tail + data
        if (found := window.rfind(_END_OF_ARCHIVE)) >= 0:
            self.last_end = self.count - len(self._tail) + found
        self.count, self._tail = self.count + len(data), window[-len(_END_OF_ARCHIVE) :]
        return data


def copy_archive(source: io.BufferedIOBase, write: Callable[[bytes], object]) -> Contents:
    """Pass all of a tar archive to ``write``, and return what it has. Raises tarfile.TarError unless it is whole."""
    stream, sizes, databases, end = _Tee(source, write), dict[str, int](), set[str](), 0
    with tarfile.open(fileobj=stream, mode="r|", bufsize=_CHUNK, ignore_zeros=True) as archive:
        for member in archive:
            end = archive.offset
            if member.isfile() and ".." not in member.name.split("/"):  # tar unpacks no such name
                name, content = _normalize(member.name), archive.extractfile(member)
                sizes[name] = member.size
                if content and content.read(len(_SQLITE_HEADER)) == _SQLITE_HEADER:
                    databases.add(name)
    # tar itself takes an archive that breaks off between two files for a whole one
    if stream.last_end < end:
        raise tarfile.ReadError("it lacks the blocks that end an archive")
    folders = _list_database_folders(sizes)
    others = (name for name in sizes if folders.isdisjoint(_list_folders(name)))
    files = {name for kind in (databases, others) for name in heapq.nlargest(_MOST_LEFT_OUT, kind, sizes.__getitem__)}
    patterns = [posixpath.join(escape_glob(folder), "*") for folder in sorted(folders)[:_MOST_LEFT_OUT]]
    patterns += [escape_glob(name + suffix) for name in files for suffix in ("", *_LOG_SUFFIXES)]
    return Contents(stream.count, tuple(sorted(patterns)))


class Archive:
    """Judges the paths of a folder by the archive that was unpacked over it. Pure.

    :param members: the paths of all that the archive has
    :param files: those of its plain files
    :param sqlite: those of its SQLite databases
    """

    def __init__(self, members: Collection[str], files: Collection[str], sqlite: Collection[str]) -> None:
        self._own = {*members, *(folder for name in members for folder in _list_folders(name))}
        self._files, self._databases = {*files}, _list_database_folders(files)
        unknown = (name for name in self._files.difference(sqlite) if self._databases.isdisjoint(_list_folders(name)))
        self._unknown = {folder for name in unknown for folder in _list_folders(name)}
        """The folders that lead to a file which may be a database of any kind."""

    def is_stale(self, name: str) -> bool:
        """Whether a path belongs to a database of the archive, and is from another moment."""
        is_log = any(name.endswith(one) and name.removesuffix(one) in self._files for one in _LOG_SUFFIXES)
        return name not in self._own and (is_log or not self._databases.isdisjoint(_list_folders(name)))

    def may_be_log(self, name: str) -> bool:
        """Whether a file may be the log of an unknown database: it, or a folder above, is near one and named so."""
        near = (one for one in (name, *_list_folders(name)) if posixpath.dirname(one) in self._unknown)
        return name not in self._own and any(_LOG_WORD.search(posixpath.basename(one)) for one in near)


def _is_sqlite(path: Path) -> bool:
    with path.open("rb") as file:
        return file.read(len(_SQLITE_HEADER)) == _SQLITE_HEADER


def _set_aside(folder: Path, names: Iterable[str]) -> None:
    """Move files into a new subfolder, which belongs to the folder's owner."""
    aside, owner = Path(tempfile.mkdtemp(prefix=_ASIDE, dir=folder)), folder.stat()
    shutil.copymode(folder, aside)
    for name in names:
        (aside / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).rename(aside / name)
    for path, _folders, _files in os.walk(aside):
        os.chown(path, owner.st_uid, owner.st_gid)


def clear_beside(folder: Path, members: Iterable[str]) -> None:
    """Clear away what would damage the databases of an archive that was unpacked in a folder. Raises OSError.

    What may only be named like a log could be anything, so it is set aside. No symbolic link is followed.

    :param members: the names in the archive
    """
    names = {_normalize(one) for one in members}
    files = [name for name in names if not (folder / name).is_symlink() and (folder / name).is_file()]
    archive = Archive(names, files, [name for name in files if _is_sqlite(folder / name)])
    parents, logs = [""], []
    while parents:
        parent = parents.pop()
        for entry in list(os.scandir(folder / parent)):
            name, is_folder = posixpath.join(parent, entry.name), entry.is_dir(follow_symlinks=False)
            if archive.is_stale(name):
                (shutil.rmtree if is_folder else os.unlink)(entry.path)
            elif is_folder:
                parents.append(name)
            elif archive.may_be_log(name):
                logs.append(name)
    if logs:
        _set_aside(folder, logs)
