# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Reads the lines of an application's services from this machine's journal."""

from __future__ import annotations

import asyncio
import json
import os
import re
import resource
import signal
import time
from collections.abc import AsyncGenerator, Sequence
from contextlib import aclosing, suppress
from dataclasses import field

from ...common.journal import ID_FIELD, LAST_FIELD, NUMBER_FIELD, PIECE_BYTES, SERVICE_FIELD, UNIT_FIELD
from ...common.lazy_dataclass import dataclass
from ...common.unit.name import instance_of
from ...messages import stream_calls as calls
from ...messages.logs import PROXY, Line
from ...runtime.link import Channel
from .long_lines import Joiner, Piece
from .processes import start_process

#: Seconds of a processor that a search may take on one machine, unless it follows.
GREP_SECONDS = 30
#: Begins the error for a pattern that is none, which is the fault of no machine.
BAD_PATTERN = "the pattern is wrong"
#: journalctls of one stream that run at one time.
AT_ONCE = 4
_OWN_FIELD, _IDENTIFIER = "_SYSTEMD_UNIT", "SYSLOG_IDENTIFIER"
_FIELDS = ("__REALTIME_TIMESTAMP", "MESSAGE", SERVICE_FIELD, UNIT_FIELD, _OWN_FIELD, ID_FIELD, NUMBER_FIELD, LAST_FIELD)
_WANTED = "|".join(f"{name}=(.*)\n" for name in _FIELDS)
#: Fields of text, and after them the name of a binary one, or the empty line that ends an entry.
_TEXT_FIELDS = re.compile(rf"(?:{_WANTED}|\w+=.*\n)*(?:(?P<binary>\w*)\n)?".encode())
#: Characters of an entry beyond which it is cut. Only a program that writes to journald itself can make one so long.
_LINE_MAX = 64 * 1024


@dataclass(frozen=True)
class LogSource:
    """The entries that are one service's.

    :ivar name: what its lines are given as their service
    :ivar service: its name in the cluster, which the output of all its containers has in a field
    :ivar units: whose own output counts too, such as why a container did not start
    :ivar replica: what its lines are given as their replica, unless their unit has a number
    :ivar identifier: of an access log, in place of ``service`` and ``units``
    """

    name: str
    service: str = ""
    units: tuple[str, ...] = ()
    replica: str = ""
    identifier: str = ""


@dataclass(frozen=True)
class ReadLogs(calls.StreamCall):
    """Give lines as ``OUTPUT`` messages, each a JSON list; the other fields are those of a ``LogQuery``.

    Without ``tail`` the oldest line comes first, and with it the newest of each service. An object with the machine's
    time as ``now`` ends that part. With ``follow`` the lines of later times come after it.
    """

    name = "read-logs"
    sources: tuple[LogSource, ...] = field(default=())
    since: int = 0
    until: int = 0
    tail: int | None = None
    grep: str = ""
    follow: bool = False


def build_matches(sources: Sequence[LogSource]) -> list[str]:
    """Return journalctl's matches for the entries of any of these sources. Pure."""
    services = [f"{SERVICE_FIELD}={one.service}" for one in sources if one.service]
    groups = (
        ["_UID=0", *services] if services else [],  # any user of the machine can write an entry with that field
        [f"{_OWN_FIELD}={unit}" for one in sources for unit in one.units],
        [f"{_IDENTIFIER}={one.identifier}" for one in sources if one.identifier],
    )
    return [word for group in groups if group for word in ("+", *group)][1:]


def build_command(sources: Sequence[LogSource], since: int, until: int, grep: str, *options: str) -> list[str]:
    """Return the journalctl that prints entries. Times are in microseconds since the epoch, or 0. Pure."""
    times = (("since", since), ("until", until))
    return [
        *("journalctl", "--no-pager", "--quiet", "--all", "--output=export"),  # JSON takes it twice as long
        *(f"--output-fields={','.join(_FIELDS[1:])}", *options),
        *(f"--{flag}=@{moment // 10**6}.{moment % 10**6:06d}" for flag, moment in times if moment),
        *((f"--grep={grep}", "--case-sensitive=true") if grep else ()),
        *build_matches(sources),
    ]


def _split_entry(data: bytes, start: int) -> tuple[Sequence[bytes], int]:
    """Return the values of ``_FIELDS`` in the entry at an offset, and its end; 0 for that if it is incomplete.

    The source is "Journal Export Format" in systemd's documentation: a value with control characters has its length.
    """
    found: Sequence[bytes] = ()
    while (match := _TEXT_FIELDS.match(data, start)) and match.lastgroup:
        *values, binary = match.groups(b"")
        values, start = [old or new for old, new in zip(found, values, strict=True)] if found else values, match.end()
        if not binary:
            return values, start
        end = start + 8 + int.from_bytes(data[start : start + 8], "little")
        if binary.decode() in _FIELDS:
            values[_FIELDS.index(binary.decode())] = data[start + 8 : end]
        found, start = values, min(end + 1, len(data))
    return (), 0


class EntryParser:
    """Turns the output of :func:`build_command` into lines. Pure."""

    def __init__(self, sources: Sequence[LogSource]) -> None:
        self._by_service = {one.service: one for one in sources if one.service}
        self._by_unit = {unit: one for one in sources for unit in one.units}
        self._labels: dict[tuple[bytes, bytes], tuple[str, str]] = {}
        self._rest = b""

    def _find_label(self, service: bytes, unit: bytes) -> tuple[str, str]:
        name = unit.decode(errors="replace")
        source = self._by_service.get(service.decode(errors="replace")) or self._by_unit.get(name)
        label = (source.name, instance_of(name) or source.replica) if source else (PROXY, "")
        return self._labels.setdefault((service, unit), label)

    def feed(self, data: bytes) -> list[Line | Piece]:
        """Return the entries that are complete with these bytes. Raises ValueError."""
        data, start, lines = self._rest + data, 0, list[Line | Piece]()
        while (entry := _split_entry(data, start))[1]:
            (moment, text, service, unit, own_unit, line_id, number, is_last), start = entry
            key = service, unit or own_unit
            name, replica = self._labels.get(key) or self._find_label(*key)
            if line_id.isalnum() and number.isdigit() and len(number) < 10 and len(text) <= PIECE_BYTES:
                lines.append(
                    Piece((int(moment), name, replica, ""), line_id.decode(), int(number), is_last == b"true", text)
                )
            else:
                lines.append((int(moment), name, replica, text.decode("utf-8", "replace")[:_LINE_MAX]))
        self._rest = data[start:]
        return lines

    @property
    def is_complete(self) -> bool:
        """Whether all that it was fed has become lines."""
        return not self._rest


async def _read_batch(output: asyncio.StreamReader, follows: bool) -> bytes:
    """journalctl writes 4 KiB at a time, and a message for each of those would cost more than the lines do."""
    try:
        return await (output.read if follows else output.readexactly)(calls.CHUNK * 4)
    except asyncio.IncompleteReadError as end:
        return end.partial


async def _read(
    sources: Sequence[LogSource], words: Sequence[str], seconds: int
) -> AsyncGenerator[list[Line | Piece], None]:
    """Yield the entries that a journalctl prints in so many seconds of a processor; 0 is no limit. Raises OSError."""
    parser = EntryParser(sources)
    async with start_process(words) as process:
        with suppress(ProcessLookupError):  # it has ended already
            os.setpriority(os.PRIO_PROCESS, process.pid, 19)  # fleetd's lease comes first
            if seconds:
                resource.prlimit(process.pid, resource.RLIMIT_CPU, (seconds, seconds))
        while data := await _read_batch(process.output, "--follow" in words):
            if lines := parser.feed(data):
                yield lines
        said, status = (await process.errors.read(2000)).decode(errors="replace").strip(), await process.wait()
    if seconds and status == -signal.SIGKILL:
        raise OSError(f"the search has taken more than {seconds} s: simplify --grep, or limit it with --since")
    if status and (why := said.partition("Bad pattern ")[2]):
        raise OSError(f"{BAD_PATTERN}: {why}")
    if status and (said or status != 1):  # it ends with 1 if a pattern matches nothing
        raise OSError(f"journalctl has failed: {said or f'status {status}'}")
    if not parser.is_complete:
        raise OSError("journalctl has printed what is no entry: check the journal with 'journalctl --verify'")


async def _send(channel: Channel, sources: Sequence[LogSource], words: Sequence[str], seconds: int) -> None:
    async def find(matches: Sequence[str]) -> list[Line | Piece]:
        async with aclosing(_read(sources, [*build_command((), 0, 0, ""), *matches], 0)) as batches:
            return [entry async for entries in batches for entry in entries]

    joiner = Joiner(find)
    async with aclosing(_read(sources, words, seconds)) as batches:
        async for entries in batches:
            async with aclosing(joiner.join(entries)) as parts:
                async for lines in parts:
                    await channel.send(calls.OUTPUT, json.dumps(lines, separators=(",", ":")).encode())


async def _send_tails(channel: Channel, call: ReadLogs, until: int, seconds: int) -> None:
    turns = asyncio.Semaphore(AT_ONCE)

    async def send_tail(source: LogSource) -> None:
        # only backwards do all versions of systemd count the lines of a period alike
        words = build_command([source], call.since, until, call.grep, "--reverse", f"--lines={call.tail}")
        async with turns:
            await _send(channel, [source], words, seconds)

    try:
        async with asyncio.TaskGroup() as group:
            for source in call.sources:
                group.create_task(send_tail(source))
    except ExceptionGroup as errors:
        raise errors.exceptions[0] from None


async def send_logs(channel: Channel, call: ReadLogs) -> int:
    """Answer the call, and return its exit status. Raises OSError."""
    now, seconds = time.time_ns() // 1000, GREP_SECONDS if call.grep else 0
    until = now if call.follow else call.until
    if call.tail != 0 and not 0 < until < call.since:
        if call.tail is None:
            await _send(channel, call.sources, build_command(call.sources, call.since, until, call.grep), seconds)
        else:
            await _send_tails(channel, call, until, seconds)
    await channel.send(calls.OUTPUT, json.dumps({"now": now}).encode())
    if call.follow:
        # Without --merge it follows this boot alone, and fleetd's sandbox in a container sees the id of another one.
        words = build_command(call.sources, max(now + 1, call.since), 0, call.grep, "--follow", "--no-tail", "--merge")
        await _send(channel, call.sources, words, 0)
    return 0
