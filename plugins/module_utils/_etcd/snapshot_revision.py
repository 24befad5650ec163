# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Read revision and values from the file of an etcd snapshot, as hosts and the controller need not have its programs.

A snapshot is a bbolt database (format version 2, little-endian on amd64 and arm64). Sources: internal/common/page.go
and meta.go of go.etcd.io/bbolt, and ``restore`` in server/storage/mvcc/kvstore.go of etcd.
"""

from __future__ import annotations

import io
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
_KEY, _VALUE = 1, 5  # fields of mvccpb.KeyValue
_REVISION_SIZE = 17  # a deletion's has a mark after it
#: What reading a file of another format raises.
_FORMAT_ERRORS = (ValueError, LookupError, OverflowError, RecursionError, struct.error)


class _Database:
    """The B+ trees of a file. Keys are bytes; pages are known by their offsets in the file, values by slices."""

    def __init__(self, data: mmap.mmap) -> None:
        self._data = data
        magic, version, self._page_size, root = _META.unpack_from(data, _HEADER.size)
        if (magic, version) != _SIGNATURE:
            raise ValueError("not a bbolt database")
        self._buckets = dict(self._entries(root * self._page_size))

    def _entries(self, page: int) -> t.Iterator[tuple[bytes, slice]]:
        flags, count = _HEADER.unpack_from(self._data, page)
        for index in reversed(range(count)):
            element = page + _HEADER.size + index * _LEAF.size
            if flags & _IS_BRANCH:
                yield from self._entries(_BRANCH.unpack_from(self._data, element)[0] * self._page_size)
            else:
                distance, key_size, value_size = _LEAF.unpack_from(self._data, element)
                value = element + distance + key_size
                yield self._data[value - key_size : value], slice(value, value + value_size)

    def bucket(self, name: bytes) -> t.Iterator[tuple[bytes, slice]]:
        """Yield the keys of a bucket, the highest first, each with the place of its value."""
        start = self._buckets[name].start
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
                revisions = [newest[:8], data[compacted][:8] if compacted else b""]
        except _FORMAT_ERRORS:
            return None
    return max(1, *(int.from_bytes(revision, "big") for revision in revisions))  # an empty store is at 1


def _read_varint(stream: io.BytesIO) -> int:
    number = shift = 0
    while (byte := stream.read(1)[0]) & 0x80:
        number, shift = number | (byte & 0x7F) << shift, shift + 7
    return number | byte << shift


def _read_fields(message: bytes) -> dict[int, bytes]:
    """Return the fields with bytes of a protobuf message, by number. Its other fields are varints."""
    stream, fields = io.BytesIO(message), {}
    while stream.tell() < len(message):
        tag, number = _read_varint(stream), _read_varint(stream)
        if tag & 7:
            fields[tag >> 3] = stream.read(number)
    return fields


def read_values(path: str, prefix: str) -> dict[str, bytes]:
    """Return the present values of a snapshot's keys with a prefix. Raises OSError, and ValueError for another file."""
    values: dict[str, bytes | None] = {}
    with open(path, "rb") as file:
        try:
            with mmap.mmap(file.fileno(), 0, access=mmap.ACCESS_READ) as data:
                for revision, place in _Database(data).bucket(b"key"):
                    fields = _read_fields(data[place])
                    if fields[_KEY].startswith(prefix.encode()):
                        value = None if len(revision) > _REVISION_SIZE else fields.get(_VALUE, b"")
                        values.setdefault(fields[_KEY].decode(), value)
        except _FORMAT_ERRORS:
            raise ValueError(f"{path} is damaged, or no snapshot of etcd: use another one") from None
    return {key: value for key, value in values.items() if value is not None}
