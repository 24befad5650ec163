# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Joins the pieces of 16 KiB in which docker writes a long line to the journal.

A search, a count or a period may yield only some pieces of a line. The others are then asked for by the line's id.
"""

from __future__ import annotations

from collections.abc import AsyncGenerator, Awaitable, Callable, Sequence
from typing import NamedTuple

from ...common.journal import ID_FIELD, NUMBER_FIELD
from ...messages.logs import Line

#: Pieces after which a line is broken: 512 KiB, which fit into a message between machines whatever their bytes are.
MOST_PIECES = 32
#: Lines that are asked for at a time, and those of which it is remembered that they were given.
MOST_ASKED, REMEMBERED = 16, 1000

_Key = tuple[str, int]


class Piece(NamedTuple):
    """One entry of a long line. It may end within a character.

    :ivar line: with its time and source, and no text
    :ivar number: counted from 1
    """

    line: Line
    line_id: str
    number: int
    is_last: bool
    data: bytes

    @property
    def key(self) -> _Key:
        """The same for all pieces that are joined: the id, and the number of the first."""
        return self.line_id, self.number - (self.number - 1) % MOST_PIECES


#: Returns the entries that have journalctl's matches.
Find = Callable[[Sequence[str]], Awaitable[Sequence[Line | Piece]]]


def _build_matches(keys: Sequence[_Key]) -> list[str]:
    groups = (
        ("+", "_UID=0", f"{ID_FIELD}={line_id}", *(f"{NUMBER_FIELD}={first + step}" for step in range(MOST_PIECES)))
        for line_id, first in keys
    )
    return [word for group in groups for word in group][1:]


def _is_whole(pieces: dict[int, Piece]) -> bool:
    last = pieces[max(pieces)]
    return len(pieces) == MOST_PIECES or (last.is_last and len(pieces) == last.number - last.key[1] + 1)


class Joiner:
    """Joins the pieces in the output of one journalctl, which may run in either direction."""

    def __init__(self, find: Find) -> None:
        self._find = find
        self._given: dict[_Key, int] = {}
        """The number of the last piece that was given of each line. More follow if it was not finished then."""

    def _group(self, entries: Sequence[Line | Piece]) -> tuple[list[Line | Piece], dict[_Key, dict[int, Piece]]]:
        """Return the entries with only one piece of each line, and all new pieces by their keys and numbers."""
        groups: dict[_Key, dict[int, Piece]] = {}
        places: list[Line | Piece] = []
        for entry in entries:
            if not isinstance(entry, Piece):
                places.append(entry)
            elif entry.number > self._given.get(entry.key, 0):
                if entry.key not in groups:
                    places.append(entry)
                groups.setdefault(entry.key, {})[entry.number] = entry
        return places, groups

    def _give(self, place: Piece, pieces: dict[int, Piece]) -> Line:
        given = self._given.pop(place.key, 0)
        self._given[place.key] = max(pieces)
        if len(self._given) > REMEMBERED:
            del self._given[next(iter(self._given))]
        data = b"".join(pieces[number].data for number in sorted(pieces) if number > given)
        return *place.line[:3], data.decode("utf-8", "replace")

    async def join(self, entries: Sequence[Line | Piece]) -> AsyncGenerator[list[Line], None]:
        """Yield the lines of the next entries, each in the place of its first piece among them. Raises OSError."""
        places, groups = self._group(entries)
        missing = [key for key, pieces in groups.items() if not _is_whole(pieces)]
        lines: list[Line] = []
        for place in places:
            if not isinstance(place, Piece):
                lines.append(place)
                continue
            if missing and place.key == missing[0]:
                asked, missing = missing[:MOST_ASKED], missing[MOST_ASKED:]
                for found in await self._find(_build_matches(asked)):
                    if isinstance(found, Piece) and found.key in asked:
                        groups[found.key][found.number] = found
            if lines:
                yield lines
            yield [self._give(place, groups.pop(place.key))]  # alone, as a message has a limit
            lines = []
        if lines:
            yield lines
