# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Checks the pages and records of PostgreSQL's log, as its recovery does. Pure.

The recovery takes the first one that is wrong for the end of the log, and opens with old data. The pool has no
checksums of its own.
"""

from __future__ import annotations

import struct
from collections.abc import Iterable, Iterator
from itertools import islice, takewhile
from typing import NamedTuple

PAGE = 8192
# XLogPageHeaderData and what XLogLongPageHeaderData adds (xlog_internal.h), and the size of XLogRecord (xlogrecord.h).
_HEADER, _LONG_HEADER, _RECORD_HEADER = struct.Struct("=HHIQI4x"), struct.Struct("=QII"), 24
_CONTINUES, _IS_LONG, _IS_REMOVABLE, _OVERWRITES = 1, 2, 4, 8
_BATCH, _ONES = 1000, 0xFFFFFFFF
# RM_XACT_ID (rmgrlist.h); XLOG_XACT_COMMIT and XLOG_XACT_COMMIT_PREPARED (xact.h); the year 2000, from which it counts.
_TRANSACTIONS, _COMMITS, _EPOCH = 1, (0x00, 0x30), 946684800
# XLR_BLOCK_ID_DATA_SHORT, and the sizes of what XLR_BLOCK_ID_ORIGIN and XLR_BLOCK_ID_TOPLEVEL_XID begin (xlogrecord.h).
_SHORT_DATA, _SKIPPED = 255, {253: 3, 252: 5}


def _shift_byte(remainder: int) -> int:
    for _bit in range(8):
        remainder = remainder >> 1 ^ 0x82F63B78 * (remainder & 1)
    return remainder


_CRC32C = [_shift_byte(byte) for byte in range(256)]


def compute_checksum(content: bytes) -> int:
    """Return the CRC-32C of a few bytes."""
    remainder = _ONES
    for byte in content:
        remainder = _CRC32C[(remainder ^ byte) & 0xFF] ^ remainder >> 8
    return remainder ^ _ONES


class Record(NamedTuple):
    """What lies between two positions, without the headers of pages. It has no content if it cannot be read."""

    start: int
    end: int
    content: bytes = b""


def _are_intact(records: Iterable[Record]) -> bool:
    """Whether records have their checksums.

    Python has no fast CRC-32C. It is linear, so one pass over the XOR of the records checks them all.
    """
    total = remainder = 0
    for content in sorted((record.content for record in records), key=len):
        if not content:
            return False
        # the checksum is of the body and then the header, whose end it is; it begins and ends inverted
        checked = int.from_bytes(content[_RECORD_HEADER:] + content[:_RECORD_HEADER], "big")
        total ^= checked ^ _ONES << 8 * (len(content) - 4) ^ _ONES
    for byte in total.to_bytes(total.bit_length() // 8 + 1, "big"):
        remainder = _CRC32C[(remainder ^ byte) & 0xFF] ^ remainder >> 8
    return not remainder


def _read_records(segments: Iterable[tuple[int, bytes]], first: int, system: int) -> Iterator[Record]:
    """Yield records up to the first that cannot be read. ``parts`` is empty for one whose beginning is not there."""
    start, missing, parts, version = first, 0, list[bytes](), 0
    for base, content in segments:
        offset = max(first - base, 0) // PAGE * PAGE
        while offset < len(content):
            magic, flags, timeline, address, rest = _HEADER.unpack_from(content, offset)
            place, limit, is_long, version = base + offset, offset + PAGE, offset == 0, version or magic
            offset += _HEADER.size + is_long * _LONG_HEADER.size
            if place < first:
                offset, rest, flags = max(offset, first - base), 0, flags & ~_CONTINUES
            elif place == first or flags & _OVERWRITES:
                start, missing, parts = place, rest, []
            if (
                (magic, address, rest) != (version, place, missing)
                or flags & ~(_IS_REMOVABLE | _OVERWRITES) != bool(rest) * _CONTINUES + is_long * _IS_LONG
                or not timeline
                or (is_long and _LONG_HEADER.unpack_from(content, _HEADER.size) != (system, len(content), PAGE))
            ):
                yield Record(start if missing else place, place + _HEADER.size)
                return
            while offset < limit:
                if not missing:
                    start, (missing,), parts = base + offset, struct.unpack_from("=I", content, offset), [b""]
                    if missing < _RECORD_HEADER:
                        yield Record(start, start + _RECORD_HEADER)
                        return
                part = content[offset : min(offset + missing, limit)]
                offset, missing = offset + (len(part) + 7 & ~7), missing - len(part)
                parts += [part] if parts else []
                if parts and not missing:
                    yield Record(start, base + offset, record := b"".join(parts))
                    is_switch = record[16] >> 4 == 4 and not record[17]  # the rest of its segment is unused
                    offset = len(content) if is_switch else offset


def read_intact(segments: Iterable[tuple[int, bytes]], first: int, system: int) -> Iterator[Record]:
    """Yield the records that a recovery would apply, and then without content the one at which it would stop, if any.

    :param segments: the position and the content of each, without a gap
    :param first: the position of a record or of a segment, at which to begin
    :param system: the id of the database system
    """
    records = _read_records(segments, first, system)
    while batch := list(islice(records, _BATCH)):
        if not _are_intact(batch):
            intact = list(takewhile(lambda record: _are_intact([record]), batch))
            wrong = batch[len(intact)]
            yield from (*intact, Record(wrong.start, wrong.end))
            return
        yield from batch


def read_commit_time(content: bytes) -> float | None:
    """Return the time in the record of a commit, in seconds since the epoch; None for any other record."""
    if content[17] != _TRANSACTIONS or content[16] & 0x70 not in _COMMITS:
        return None
    # it names no block, and its data, which begin with the time, are its end
    offset = _RECORD_HEADER
    while content[offset] in _SKIPPED:
        offset += _SKIPPED[content[offset]]
    (size,) = struct.unpack_from("=B" if content[offset] == _SHORT_DATA else "=I", content, offset + 1)
    return int(struct.unpack_from("=q", content, len(content) - size)[0]) / 1e6 + _EPOCH
