# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Reads the tar archive of a dump on its way to restic, to learn which files of its folder it replaces.

A restore unpacks the archive over the folder's other files. So a backup leaves out only what the archive has, and the
files that would damage the database in it: its logs, which are from another moment.
"""

from __future__ import annotations

import heapq
import io
import posixpath
import re
import tarfile
from collections.abc import Callable
from typing import NamedTuple

#: Files by which a folder belongs to one database as a whole: PostgreSQL, InnoDB, MongoDB, LevelDB and RocksDB.
_DATABASE_MARKER = re.compile(r"PG_VERSION|ibdata1|WiredTiger|MANIFEST-\d+")
#: Of the logs that SQLite and DuckDB keep beside a database's file, and would replay into the restored one.
_LOG_SUFFIXES = ("-wal", "-shm", "-journal", ".wal")
_SQLITE_HEADER = b"SQLite format 3\0"
# restic compares each file with each pattern. Further files are saved twice, and a restore takes the archive's.
_MOST_FILES = 200
_CHUNK = 64 * 1024


class Contents(NamedTuple):
    """The bytes of an archive, and glob patterns for what it replaces, relative to its folder."""

    size: int
    replaces: tuple[str, ...]


def escape_glob(path: str) -> str:
    """Return the pattern that matches only this path, for restic and du."""
    return re.sub(r"[][*?\\]", r"\\\g<0>", path)


class _Tee(io.RawIOBase):
    """A stream that passes on and counts all that is read from it."""

    def __init__(self, source: io.BufferedIOBase, write: Callable[[bytes], object]) -> None:
        self._source, self._write, self.count = source, write, 0

    def read(self, size: int = -1) -> bytes:
        self._write(data := self._source.read(size))
        self.count += len(data)
        return data


def copy_archive(source: io.BufferedIOBase, write: Callable[[bytes], object]) -> Contents:
    """Pass all of a tar archive to ``write``, and return what it has. Raises tarfile.TarError if it ends in a file."""
    stream, sizes, databases = _Tee(source, write), dict[str, int](), set[str]()
    with tarfile.open(fileobj=stream, mode="r|", bufsize=_CHUNK, ignore_zeros=True) as archive:
        for member in archive:
            if member.isfile() and ".." not in member.name.split("/"):  # tar unpacks no such name
                name, content = posixpath.normpath(member.name.lstrip("/")), archive.extractfile(member)
                sizes[name] = member.size
                if content and content.read(len(_SQLITE_HEADER)) == _SQLITE_HEADER:
                    databases.add(name)
    markers = (name for name in sizes if _DATABASE_MARKER.fullmatch(posixpath.basename(name)))
    marked = {posixpath.join(posixpath.dirname(name), "") for name in markers}
    folders = tuple(one for one in marked if not one.startswith(tuple(marked - {one})))
    others = (name for name in sizes if not name.startswith(folders))
    files = databases.union(heapq.nlargest(_MOST_FILES, others, key=sizes.__getitem__))
    patterns = [f"{escape_glob(folder)}*" for folder in folders]
    patterns += [escape_glob(name + suffix) for name in files for suffix in ("", *_LOG_SUFFIXES)]
    return Contents(stream.count, tuple(sorted(patterns)))
