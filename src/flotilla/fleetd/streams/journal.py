# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Reads the lines of an application's services from this machine's journal."""

from __future__ import annotations

import asyncio
import json
import os
import resource
import signal
import time
from collections.abc import AsyncGenerator, Mapping, Sequence
from contextlib import aclosing, suppress
from dataclasses import dataclass, field
from typing import Any

from ...client import stream_calls as calls
from ...client.logs import PROXY, Line
from ...common.journal import SERVICE_FIELD, UNIT_FIELD
from ...common.unit.name import instance_of
from .link import Channel
from .processes import start_process

#: Seconds of a processor that a search may take on one machine, unless it follows.
GREP_SECONDS = 30
#: journalctls of one stream that run at one time.
AT_ONCE = 4
_OWN_FIELD, _IDENTIFIER = "_SYSTEMD_UNIT", "SYSLOG_IDENTIFIER"
_FIELDS = ",".join(("MESSAGE", SERVICE_FIELD, UNIT_FIELD, _OWN_FIELD))
#: Characters of a line beyond which it is cut. Only a program that writes to journald itself can make one so long.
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
    """Return the journalctl that prints entries as JSON. Times are in microseconds since the epoch, or 0. Pure."""
    times = (("since", since), ("until", until))
    return [
        *("journalctl", "--no-pager", "--quiet", "--all", "--output=json", f"--output-fields={_FIELDS}", *options),
        *(f"--{flag}=@{moment // 10**6}.{moment % 10**6:06d}" for flag, moment in times if moment),
        *((f"--grep={grep}", "--case-sensitive=true") if grep else ()),
        *build_matches(sources),
    ]


def _read_text(message: object) -> str:
    """Return a field that is no plain text: journalctl gives bytes as numbers, and several values as a list."""
    if isinstance(message, list) and all(isinstance(one, int) for one in message):
        return bytes(message).decode("utf-8", "replace")
    return _read_text(message[0]) if isinstance(message, list) else str(message or "")


class EntryParser:
    """Turns the output of :func:`build_command` into lines. Pure."""

    def __init__(self, sources: Sequence[LogSource]) -> None:
        self._by_service = {one.service: one for one in sources if one.service}
        self._by_unit = {unit: one for one in sources for unit in one.units}
        self._labels: dict[tuple[str, str], tuple[str, str]] = {}
        self._rest = b""

    def _find_label(self, service: str, unit: str) -> tuple[str, str]:
        source = self._by_service.get(service) or self._by_unit.get(unit)
        label = (source.name, instance_of(unit) or source.replica) if source else (PROXY, "")
        return self._labels.setdefault((service, unit), label)

    def _convert(self, entry: Mapping[str, Any]) -> Line:
        key = str(entry.get(SERVICE_FIELD)), str(entry.get(UNIT_FIELD) or entry.get(_OWN_FIELD))
        service, replica = self._labels.get(key) or self._find_label(*key)
        text = text if isinstance(text := entry.get("MESSAGE"), str) else _read_text(text)
        return int(entry["__REALTIME_TIMESTAMP"]), service, replica, text[:_LINE_MAX]

    def feed(self, data: bytes) -> list[Line]:
        """Return the lines of the entries that are complete with these bytes. Raises ValueError."""
        whole, _newline, self._rest = (self._rest + data).rpartition(b"\n")
        # one call for all entries takes half the time
        return [*map(self._convert, json.loads(b"[%s]" % whole.replace(b"\n", b","), strict=False))]


async def _read(sources: Sequence[LogSource], words: Sequence[str], seconds: int) -> AsyncGenerator[list[Line], None]:
    """Yield the lines that a journalctl prints within so many seconds of a processor; 0 is no limit. Raises OSError."""
    parser = EntryParser(sources)
    async with start_process(words) as process:
        with suppress(ProcessLookupError):  # it has ended already
            os.setpriority(os.PRIO_PROCESS, process.pid, 19)  # fleetd's lease comes first
            if seconds:
                resource.prlimit(process.pid, resource.RLIMIT_CPU, (seconds, seconds))
        while data := await process.output.read(calls.CHUNK * 2):
            if lines := parser.feed(data):
                yield lines
        said, status = (await process.errors.read(2000)).decode(errors="replace").strip(), await process.wait()
    if seconds and status == -signal.SIGKILL:
        raise OSError(f"the search has taken more than {seconds} s: simplify --grep, or limit it with --since")
    if status and (said or status != 1):  # it ends with 1 if a pattern matches nothing
        raise OSError(f"journalctl has failed: {said or f'status {status}'}")


async def _send(channel: Channel, sources: Sequence[LogSource], words: Sequence[str], seconds: int) -> None:
    async with aclosing(_read(sources, words, seconds)) as batches:
        async for lines in batches:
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
