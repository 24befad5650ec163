# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Adds the segments that ``pg_receivewal`` has written to a copy of a data directory. Raises CtlError and OSError.

The copy then looks as after a power cut at the receiver's last byte, and the service recovers it by itself, with its
own settings and libraries. Containers have written all these files, so no link among them is followed.
"""

from __future__ import annotations

import contextlib
import os
import re
import stat
import struct
import zlib
from collections.abc import Iterator, Mapping
from dataclasses import field
from itertools import takewhile
from pathlib import Path
from typing import BinaryIO, NamedTuple

from ...common.lazy_dataclass import dataclass
from ...messages.errors import CtlError
from . import wal_records

_SEGMENT = re.compile(r"([0-9A-F]{8})([0-9A-F]{8})([0-9A-F]{8})(\.partial)?")
# The beginnings of ControlFileData (pg_control.h) and of XLogLongPageHeaderData (xlog_internal.h).
_CONTROL, _FIRST_PAGE = struct.Struct("=Q32xQ"), struct.Struct("=24xQII")
_SECTOR = 512
#: The bytes of a log that one call of :func:`check_further` reads: some seconds of work.
CHECKED_AT_ONCE = 128 << 20
# In ControlFileData: the state, with DB_SHUTDOWNED and DB_IN_PRODUCTION.
_STATE, _SHUT_DOWN, _IN_PRODUCTION = struct.Struct("=16xI"), 1, 6


class Segment(NamedTuple):
    """A file of the log. ``pg_receivewal`` gives it its full size before it writes to it."""

    path: Path
    start: int
    size: int

    @property
    def end(self) -> int:
        return self.start + self.size


class Commit(NamedTuple):
    """When a transaction was committed, in seconds since the epoch, and the position after its record."""

    time: float
    end: int


@dataclass(frozen=True)
class Checked:
    """The records from ``first`` up to that at ``last`` were intact in segments with these CRC-32, by their names.

    Records are checked at some 30 MB/s, and these sums fifty times as fast.
    """

    first: int = 0
    last: int = 0
    sums: Mapping[str, int] = field(default_factory=dict)


def _open(path: Path) -> BinaryIO:
    if path.resolve() != path or not stat.S_ISREG(path.lstat().st_mode):
        raise CtlError(f"{path} is no plain file")
    return path.open("rb")


def _read(path: Path) -> bytes:
    with _open(path) as file:
        return file.read()


def _read_control(data: Path) -> tuple[int, int]:
    """Return the id of a data directory's database system, and the position from which it would recover."""
    with _open(data / "global/pg_control") as file:
        system, redo = _CONTROL.unpack(file.read(_CONTROL.size).ljust(_CONTROL.size, b"\0"))
    return system, redo


def _read_first_page(path: Path) -> tuple[int, ...]:
    """Return a segment's id of the database system, its size, and that of its pages; zeros while it is empty."""
    with _open(path) as file:
        return _FIRST_PAGE.unpack(file.read(_FIRST_PAGE.size).ljust(_FIRST_PAGE.size, b"\0"))


def list_segments(log: Path) -> list[Segment]:
    """Return the segments in a folder, in their order. A last one that is still being made is left out."""
    named = [(path, match) for path in sorted(log.iterdir()) if (match := _SEGMENT.fullmatch(path.name))]
    sizes = [path.lstat().st_size for path, _match in named]
    size = max(sizes, default=0)
    if named and _read_first_page(named[-1][0])[1] > sizes[-1]:
        raise CtlError(f"its log's segment {named[-1][0].name} is cut short")
    return [
        Segment(path, (int(match[2], 16) << 32) + int(match[3], 16) * size, size)
        for (path, match), own in zip(named, sizes, strict=True)
        if own == size
    ]


def find_start(log: Path) -> int | None:
    """Return the position at which a new log begins; None while nothing has arrived."""
    for segment in list_segments(log)[:1]:
        if (page_size := _read_first_page(segment.path)[2]) == wal_records.PAGE:
            return segment.start
        if page_size:
            raise CtlError(f"its log has pages of {page_size} bytes: use an image with the usual {wal_records.PAGE}")
    return None


def trim(log: Path, data: Path) -> None:
    """Remove the segments that a data directory has no use for."""
    trim_before(log, _read_control(data)[1])


def trim_before(log: Path, position: int) -> None:
    """Remove the segments before a position, but for the last."""
    for segment in list_segments(log)[:-1]:
        if segment.end <= position:
            segment.path.unlink()


def _require_all(segments: list[Segment], start: int, redo: int) -> None:
    """PostgreSQL would take a missing segment for the end of the log, and open with old data."""
    if not segments:
        raise CtlError("its log has no segment")
    position = max(start, redo)
    for segment in (one for one in segments if one.end > position):
        if segment.start > position:
            raise CtlError(f"its log lacks the segment before {segment.path.name}")
        position = segment.end


def _is_unwritten(record: wal_records.Record, segment: Segment) -> bool:
    """Whether a wrong record is the end of what has arrived. After a power cut any later sector may be empty."""
    if not segment.path.suffix or record.end <= segment.start:
        return False
    first = max(record.start - segment.start, 0)
    with _open(segment.path) as file:
        offsets = (first, *range(first - first % _SECTOR + _SECTOR, record.end - segment.start, _SECTOR))
        return any(not any(os.pread(file.fileno(), _SECTOR - offset % _SECTOR, offset)) for offset in offsets)


def _read_log(log: Path, start: int, data: Path) -> Iterator[wal_records.Record]:
    """Yield the records that a data directory would recover; after them one without content if the log is damaged."""
    system, redo = _read_control(data)
    first = reached = max(start, redo)
    segments = [one for one in list_segments(log) if one.end > first]

    def read() -> Iterator[tuple[int, bytes]]:
        nonlocal reached
        for segment in segments:
            if segment.start > reached:
                return
            reached = segment.end
            yield segment.start, _read(segment.path)

    for record in wal_records.read_intact(read(), first, system):
        if record.content or not _is_unwritten(record, segments[-1]):
            yield record
        if not record.content:
            return
    if segments and reached < segments[-1].end:
        yield wal_records.Record(reached, reached)


def find_damage(log: Path, start: int, data: Path) -> int | None:
    """Return the position at which a data directory's recovery would stop before the end of its log, if any.

    :param start: what :func:`find_start` has returned
    """
    return next((record.start for record in _read_log(log, start, data) if not record.content), None)


def check_further(log: Path, start: int, data: Path, known: Checked) -> Checked:
    """Return what is known after a check of the next complete segments. The receiver may go on meanwhile.

    Raises CtlError if they are damaged.
    """
    if not known.first <= (first := find_first(start, data)) <= known.last:
        known = Checked(first, first)
    last, complete = known.last, (one for one in list_segments(log) if not one.path.suffix)
    segments = {one.path.name: one for one in complete if one.end > first and one.start < last + CHECKED_AT_ONCE}
    if segments.keys() <= known.sums.keys():
        return known
    sums = {name: known.sums.get(name) or zlib.crc32(_read(one.path)) for name, one in segments.items()}
    end = max(one.end for one in segments.values())
    with contextlib.suppress(FileNotFoundError):  # it reads ahead, into a segment that has just been completed
        for record in takewhile(lambda record: record.end < end, _read_log(log, last, data)):
            if not record.content:
                raise CtlError(f"has a log of {log.name} that is damaged at {format_position(record.start)}")
            last = record.start
    return Checked(first, last, sums)


def skip_checked(log: Path, start: int, data: Path, known: Checked) -> int:
    """Return the position from which :func:`find_damage` has to read: all before is as it was when it was checked."""
    first = reached = find_first(start, data)
    for segment in (one for one in list_segments(log) if one.end > first and one.path.name in known.sums):
        if segment.start > reached or zlib.crc32(_read(segment.path)) != known.sums[segment.path.name]:
            break
        reached = segment.end
    return known.last if known.first <= first <= known.last < reached else start


def format_position(position: int) -> str:
    """Return a position in a log as PostgreSQL writes it."""
    return f"{position >> 32:X}/{position & 0xFFFFFFFF:X}"


def parse_position(text: str) -> int:
    high, low = text.split("/")
    return (int(high, 16) << 32) + int(low, 16)


def find_last_commit(log: Path) -> float:
    """Return the time of the last commit in a log's last two segments, or 0."""
    if not (segments := list_segments(log)[-2:]):
        return 0.0
    contents = ((segment.start, _read(segment.path)) for segment in segments)
    records = wal_records.read_intact(contents, segments[0].start, _read_first_page(segments[0].path)[0])
    return max((wal_records.read_commit_time(one.content) or 0.0 for one in records if one.content), default=0.0)


def read_commits(log: Path, start: int, data: Path) -> Iterator[Commit]:
    """Yield the commits that a data directory would recover from a log. Raises CtlError on getting to a damage."""
    for record in _read_log(log, start, data):
        if not record.content:
            raise CtlError(f"the log of {log.name} is damaged at {format_position(record.start)}")
        if (time := wal_records.read_commit_time(record.content)) is not None:
            yield Commit(time, record.end)


def name_last_segment(log: Path) -> str:
    """Return a name that only grows with a log; "" for an empty one."""
    return max((path.stem for path in log.iterdir() if _SEGMENT.fullmatch(path.name)), default="")


def find_first(start: int, data: Path) -> int:
    """Return the position from which a data directory needs a log that has begun at ``start``."""
    return max(start, _read_control(data)[1])


def export(log: Path, first: int, folder: Path) -> list[Segment]:
    """Put the segments from a position on into a new folder, and return them. The receiver may go on meanwhile.

    Raises FileNotFoundError if that has just completed one.
    """
    folder.mkdir()
    listed = list_segments(log)
    for segment in (one for one in listed if one.end > first):
        if not segment.path.suffix:
            os.link(segment.path, folder / segment.path.name, follow_symlinks=False)
            continue
        with _open(segment.path) as file:
            # the first reading may be overtaken, and so have a hole; all that it has seen is whole in the second
            size = len(file.read().rstrip(b"\0"))
            (folder / segment.path.name).write_bytes(os.pread(file.fileno(), size, 0).ljust(segment.size, b"\0"))
    if listed[-1:] != list_segments(log)[-1:]:  # a listing may miss a file that is being renamed
        raise FileNotFoundError(f"the segments in {log} have changed")
    return list_segments(folder)


def drop_completed(log: Path) -> None:
    """Remove the beginnings of those segments that a folder also has whole."""
    for path in log.glob("*.partial"):
        if path.with_suffix("").exists():
            path.unlink()


def _is_part(received: bytes, own: bytes) -> bool:
    """Whether a page has nothing but what another one has. After a power cut any of its sectors may lack its end."""
    sectors = range(0, len(received), _SECTOR)
    return all(own.startswith(received[offset : offset + _SECTOR].rstrip(b"\0"), offset) for offset in sectors)


def can_resume(log: Path, data: Path) -> bool:
    """Whether a server has written a log's last segment and still has it, so that the log can go on without a gap.

    Raises FileNotFoundError if it has no such segment.
    """
    return any(
        _read_first_page(last.path)[0] and _is_part(_read(last.path), _read(data.resolve() / "pg_wal" / last.path.stem))
        for last in list_segments(log)[-1:]
    )


def require_recovery(data: Path) -> None:
    """Have a data directory recover at its start. One that was shut down would ignore later log, and overwrite it."""
    control = bytearray(_read(path := data / "global/pg_control"))
    if _STATE.unpack_from(control) != (_SHUT_DOWN,):
        return
    # the checksum is the last field, whose place differs by version
    for end in range(_STATE.size, _SECTOR, 4):
        if control[end : end + 4] == struct.pack("=I", wal_records.compute_checksum(bytes(control[:end]))):
            struct.pack_into("=I", control, _STATE.size - 4, _IN_PRODUCTION)
            struct.pack_into("=I", control, end, wal_records.compute_checksum(bytes(control[:end])))
            path.write_bytes(control)
            return
    raise CtlError(f"{path} is damaged")


def _join(own: bytes, received: bytes, page_size: int) -> bytes:
    """Return a segment with all that a snapshot or the receiver has of it. Either may be ahead.

    The receiver has zeros after its last byte. The snapshot may have anything there, as segments are used again.
    """
    own, offsets = own.ljust(len(received), b"\0"), range(0, len(received), page_size)
    pages = ((own[offset : offset + page_size], received[offset : offset + page_size]) for offset in offsets)
    return b"".join(old if _is_part(new, old) else new for old, new in pages)


def _add_segment(segment: Segment, folder: Path, system: int, end: int) -> None:
    place, draft, owner = folder / segment.path.stem, folder / "xlogtemp.flotilla", folder.stat()
    its_system, _size, page_size = _read_first_page(segment.path)
    if its_system not in (0, system):
        raise CtlError("its log is of another database than its snapshot")
    if not page_size:  # nothing of it has arrived
        return
    draft.unlink(missing_ok=True)
    with _open(segment.path) as received, draft.open("xb") as new:
        content = received.read(min(end, segment.end) - segment.start).ljust(segment.size, b"\0")
        if (segment.path.suffix or end < segment.end) and os.path.lexists(place):
            with _open(place) as own:
                content = _join(own.read(segment.size), content, page_size)
        new.write(content)
        os.fchown(new.fileno(), owner.st_uid, owner.st_gid)
        os.fchmod(new.fileno(), owner.st_mode & 0o660)
    draft.rename(place)


def add_log(log: Path, start: int, data: Path, end: int | None = None) -> None:
    """Give a data directory a log that was being received when it was copied. Neither may be in use.

    :param start: what :func:`find_start` has returned
    :param end: the position from which on it is left out
    """
    (system, redo), folder = _read_control(data), data / "pg_wal"
    segments = [one for one in list_segments(log) if end is None or one.start < end]
    if folder.resolve() != folder:
        raise CtlError(f"{folder} is a link")
    _require_all(segments, start, redo)
    for segment in (one for one in segments if one.end > redo):
        _add_segment(segment, folder, system, end or segment.end)
