# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Gathers the logs of an application from all machines, in order of time."""

from __future__ import annotations

import asyncio
import heapq
import json
import time
from bisect import bisect_right
from collections.abc import AsyncGenerator, Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from operator import itemgetter

from ...common import codec
from ...common.journal import PIECE_BYTES
from ...messages import stream_calls as calls
from ...messages.logs import Line
from ...runtime.link import GoneError, Link, MachineCall, Open
from ...runtime.tasks import cancel_and_wait
from .journal import BAD_PATTERN, ReadLogs

#: Seconds for which a followed line waits for older ones of other machines.
HOLD = 0.2
#: Seconds after which a machine that is followed, and has stopped answering, is asked again.
RETRY = 2.0
#: Lines in one part of the answer, and the characters at which it ends sooner: fleetd does nothing else meanwhile.
PART, PART_CHARACTERS = 500, 2**20
#: Characters of long lines that one request may hold for its tails. The others are bounded by their number.
MOST_HELD = 64 * 2**20
_time_of = itemgetter(0)

#: Lines, or a sentence about a machine whose lines are missing.
Part = Sequence[Line] | str


def take_ready(buffers: Mapping[str, list[Line]]) -> list[Line]:
    """Remove and return, in order of time, the lines before which no machine can have others.

    That empties a buffer. A machine's own order is kept, also where its clock has gone back.

    :param buffers: the next lines of each machine that has more, none of them empty
    """
    first = min(buffers.values(), key=lambda lines: lines[-1][0])
    limit, parts = first[-1][0], []
    for lines in buffers.values():
        count = len(lines) if lines is first else bisect_right(lines, limit, key=_time_of)
        parts.append(lines[:count])
        del lines[:count]
    return merge(parts)


def merge(parts: Iterable[Sequence[Line]]) -> list[Line]:
    """Return the lines of several machines as one list. Each part keeps its own order."""
    some = [part for part in parts if part]
    return list(some[0] if len(some) == 1 else heapq.merge(*some, key=_time_of))


def add_to_tails(tails: dict[str, list[Line]], newest_first: Iterable[Line], count: int) -> None:
    """Add the lines of one more machine to the last ``count`` lines of each service."""
    own: dict[str, list[Line]] = {}
    for line in newest_first:
        own.setdefault(line[1], []).append(line)
    for service, lines in own.items():
        tails[service] = merge([tails.get(service, ()), lines[::-1]])[-count:]


def measure_long(lines: Iterable[Line]) -> int:
    """Return the characters of those lines that were joined from pieces."""
    return sum(len(line[3]) for line in lines if len(line[3]) > PIECE_BYTES)


def check_held(characters: int) -> None:
    """Raise OSError if tails with so many characters in long lines are too large to be held."""
    if characters > MOST_HELD:
        raise OSError(f"the last lines have over {MOST_HELD // 2**20} MiB: give a smaller --tail, or none")


def split_tails(tails: Mapping[str, Sequence[Line]]) -> Iterator[list[Line]]:
    """Yield the lines of all services in order of time, as parts of an answer."""
    part, size = list[Line](), 0
    for line in merge(tails.values()):
        part.append(line)
        size += len(line[3])
        if len(part) == PART or size >= PART_CHARACTERS:
            yield part
            part, size = [], 0
    if part:
        yield part


class RefusedError(OSError):
    """A machine has answered with an error, which it would give again."""


class _Source:
    """The stream of one machine. ``seen`` is the time up to which its lines have come."""

    def __init__(self, machine: str, call: ReadLogs, open_stream: Open) -> None:
        self._machine, self._call, self._open = machine, call, open_stream
        self._link: Link | None = None
        self.seen = 0

    def close(self) -> None:
        if self._link:
            self._link.close()
        self._link = None

    def resume(self, fallback: int) -> None:
        """Have the next read begin anew, after the lines that have come, or else after this time."""
        self.close()
        self._call = replace(self._call, since=max((self.seen or fallback) + 1, self._call.since), tail=None)

    async def read(self) -> list[Line]:
        """Return the next lines; none at the end of those that the journal has had at first. Raises OSError."""
        if self._link is None:
            self._link = await self._open(self._machine, MachineCall(self._call.name, codec.encode(self._call)))
        try:
            while (message := await self._link.receive(calls.SILENCE))[0] == calls.ALIVE:
                pass
        except GoneError as error:
            raise OSError(str(error)) from None
        if message[0] == calls.END:
            refusal = calls.decode_message(calls.End, message[1]).error
            raise RefusedError(refusal) if refusal else OSError("its journal has ended")
        lines = json.loads(message[1])
        self.seen = max(self.seen, lines["now"] if isinstance(lines, dict) else lines[-1][0])
        return [] if isinstance(lines, dict) else lines


class Gatherer:
    """The logs of one request.

    :param make_call: returns the call for the machine of this name
    """

    def __init__(self, make_call: Callable[[str], ReadLogs], open_stream: Open) -> None:
        self._make_call, self._open = make_call, open_stream
        self._sources: dict[str, _Source] = {}
        self._names: dict[str, str] = {}
        self._failed: dict[str, OSError] = {}
        self._begun = time.time_ns() // 1000
        self._held = 0
        """Characters of the long lines that were read for tails."""

    def close(self) -> None:
        for source in self._sources.values():
            source.close()

    def _add(self, machines: Mapping[str, str]) -> list[str]:
        """Add those of these machines that are new, given as names by id, and return their ids."""
        new = [machine for machine in machines if machine not in self._sources]
        self._names |= machines
        self._sources |= {one: _Source(one, self._make_call(machines[one]), self._open) for one in new}
        return new

    def _describe(self, machine: str, error: OSError) -> str:
        is_of_all = str(error).startswith(BAD_PATTERN)
        return str(error) if is_of_all else f"the lines of {self._names[machine]} are missing: {error}"

    async def _read(self, machine: str) -> list[Line]:
        try:
            return await self._sources[machine].read()
        except OSError as error:
            self._failed[machine] = error
            return []

    async def read_past(self, machines: Mapping[str, str], tail: int | None) -> AsyncGenerator[Part, None]:
        """Yield the lines that these machines have, given as names by id. Those that fail are named at the end.

        Raises OSError for tails that are too large.
        """
        self._add(machines)
        if tail is None:
            buffers: dict[str, list[Line]] = {machine: [] for machine in machines}
            while buffers:
                empty = [machine for machine, lines in buffers.items() if not lines]
                buffers |= zip(empty, await asyncio.gather(*map(self._read, empty)), strict=True)
                if buffers := {machine: lines for machine, lines in buffers.items() if lines}:
                    yield take_ready(buffers)
        else:
            tails: dict[str, list[Line]] = {}
            await asyncio.gather(*(self._read_tails(machine, tails, tail) for machine in machines))
            check_held(self._held)
            for part in split_tails(tails):
                yield part
        for problem in dict.fromkeys(self._describe(machine, error) for machine, error in self._failed.items()):
            yield problem

    async def _read_tails(self, machine: str, tails: dict[str, list[Line]], count: int) -> None:
        own: list[Line] = []
        while self._held <= MOST_HELD and (lines := await self._read(machine)):
            own += lines
            self._held += measure_long(lines)
        add_to_tails(tails, own, count)

    async def _follow_one(self, machine: str, parts: asyncio.Queue[Part]) -> None:
        source, is_told = self._sources[machine], machine in self._failed
        if is_told or not source.seen:
            source.resume(self._begun)
        error = self._failed.get(machine)
        while not isinstance(error, RefusedError):
            try:
                lines, is_told = await source.read(), False
                await parts.put(lines)
            except OSError as raised:
                if not is_told or isinstance(raised, RefusedError):
                    await parts.put(self._describe(machine, raised))
                error, is_told = raised, True
                source.resume(self._begun)
                await asyncio.sleep(RETRY)

    @property
    def is_refused(self) -> bool:
        """Whether all machines have answered with an error, as for a pattern that is none."""
        return all(isinstance(self._failed.get(machine), RefusedError) for machine in self._sources)

    async def follow(self, watch: AsyncGenerator[Mapping[str, str], None]) -> AsyncGenerator[Part, None]:
        """Yield the lines that are added, for as long as ``watch`` yields the machines that are present."""
        parts: asyncio.Queue[Part] = asyncio.Queue(64)
        tasks = [asyncio.create_task(self._follow_one(machine, parts)) for machine in self._sources]

        async def add_machines() -> None:
            async for machines in watch:
                tasks.extend(asyncio.create_task(self._follow_one(one, parts)) for one in self._add(machines))

        tasks.append(watching := asyncio.create_task(add_machines()))
        try:
            while not watching.done():
                gathered: list[Part] = []
                with suppress(TimeoutError):  # to see whether the watch has ended
                    async with asyncio.timeout(calls.HEARTBEAT):
                        gathered.append(await parts.get())
                await asyncio.sleep(0 if parts.full() or len(self._sources) == 1 else HOLD)
                gathered += [parts.get_nowait() for _index in range(parts.qsize())]
                if lines := merge(part for part in gathered if not isinstance(part, str)):
                    yield lines
                for problem in (part for part in gathered if isinstance(part, str)):
                    yield problem
        finally:
            await cancel_and_wait(*tasks)
