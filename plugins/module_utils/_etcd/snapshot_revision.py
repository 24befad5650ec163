# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Read the revision of an etcd snapshot from its file, as hosts and the controller need not have etcd's programs.

A snapshot is a bbolt database (format version 2, little-endian on amd64 and arm64). Sources: internal/common/page.go
and meta.go of go.etcd.io/bbolt, and ``restore`` in server/storage/mvcc/kvstore.go of etcd.
"""

from __future__ import annotations

import mmap
import struct
import typing as t

_SIGNATURE = (0xED0CDAED, 2)
_HEADER = struct.Struct("<8xHH4x")  # flags, number of elements
_META = struct.Struct("<III4xQ")  # magic, version, page size, page of the root bucket
_BRANCH = struct.Struct("<8xQ")  # page of the child
_LEAF = struct.Struct("<4xIII")  # distance to the key, size of the key, size of the value
_BUCKET = struct.Struct("<Q8x")  # its root page, or 0 if that page follows inline
_IS_BRANCH = 1


class _Database:
    """The B+ trees of a file. Keys are bytes; pages and values are known by their offsets in the file."""

    def __init__(self, data: mmap.mmap) -> None:
        self._data = data
        magic, version, self._page_size, root = _META.unpack_from(data, _HEADER.size)
        if (magic, version) != _SIGNATURE:
            raise ValueError("not a bbolt database")
        self._buckets = dict(self._entries(root * self._page_size))

    def _entries(self, page: int) -> t.Iterator[tuple[bytes, int]]:
        flags, count = _HEADER.unpack_from(self._data, page)
        for index in reversed(range(count)):
            element = page + _HEADER.size + index * _LEAF.size
            if flags & _IS_BRANCH:
                yield from self._entries(_BRANCH.unpack_from(self._data, element)[0] * self._page_size)
            else:
                distance, key_size, _value_size = _LEAF.unpack_from(self._data, element)
                value = element + distance + key_size
                yield self._data[value - key_size : value], value

    def bucket(self, name: bytes) -> t.Iterator[tuple[bytes, int]]:
        """Yield the keys of a bucket, the highest first, each with the offset of its value."""
        start = self._buckets[name]
        (root,) = _BUCKET.unpack_from(self._data, start)
        return self._entries(root * self._page_size if root else start + _BUCKET.size)


def read_revision(path: str) -> int | None:
    """Return the revision of the store in a snapshot, or None for a file of another format. Raises OSError."""
    with open(path, "rb") as file:
        try:
            with mmap.mmap(file.fileno(), 0, access=mmap.ACCESS_READ) as data:
                database = _Database(data)
                newest = next(database.bucket(b"key"), (b"", 0))[0]
                # A compaction removes the record of a deletion, which may have been the last change.
                compacted = dict(database.bucket(b"meta")).get(b"finishedCompactRev")
                revisions = [newest[:8], data[compacted : compacted + 8] if compacted else b""]
        except (ValueError, KeyError, OverflowError, RecursionError, struct.error):
            return None
    return max(1, *(int.from_bytes(revision, "big") for revision in revisions))  # an empty store is at 1
