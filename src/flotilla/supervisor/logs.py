# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Copies a container's output from the engine to its unit's journal, within its service's budget.

journald removes the oldest entries whoever has written them, and its own limit would count all containers as one.
"""

from __future__ import annotations

import asyncio
import os
import re
import shutil
import socket
import time
from collections.abc import Iterator
from contextlib import aclosing, suppress
from datetime import datetime
from pathlib import Path

from ..common.journal import ID_FIELD, LAST_FIELD, NUMBER_FIELD, PIECE_BYTES, SERVICE_FIELD, UNIT_FIELD
from ..runtime.rate_limit import RateLimit
from . import host
from .containers import is_alive
from .culprits import Culprits, Sanction
from .engine import Engine, RefusalError, has_stamps
from .inspection import NAME_LABEL, REPLICA_SERVICE_LABEL, Inspection

JOURNAL = "/run/systemd/journal/socket"
#: What an entry takes in the journal beside its text.
ENTRY_BYTES = 400
#: Beyond its budget, a container's last lines are copied at its end, and else after so many seconds at least.
LAST_LINES, SKIP_SECONDS = 100, 10.0
_STAMP = re.compile(rb"(\d{4}-\d\d-\d\dT[-+.:\dZ]+) ")
_SKIPPED = b"(lines are left out, as this service logs too much; 'docker logs' on its machine has the latest)"


def needs_copy(container: Inspection) -> bool:
    return UNIT_FIELD not in container.labels and container.log_driver != "none"


def measure_journal() -> float:
    """Return the bytes that the journal may take, as journald.conf(5) says."""
    is_lasting = os.path.isdir(f"{host.ROOT}/var/log/journal")
    key, folder = ("SystemMaxUse", "/var/log/journal") if is_lasting else ("RuntimeMaxUse", "/run")
    settings = Path(f"{host.ROOT}/etc/systemd")
    size: float = min(shutil.disk_usage(host.ROOT + folder).total / 10, 4 << 30)
    for path in (settings / "journald.conf", *sorted(settings.glob("journald.conf.d/*.conf"))):
        with suppress(OSError):  # it is optional
            for number, unit in re.findall(
                rf"(?m)^\s*{key}\s*=\s*([1-9]\d*)([KMGT]?)", path.read_text("utf-8", "replace")
            ):
                size = int(number) << 10 * " KMGT".index(unit or " ")
    return size


class LogBudgets:
    """Gives each service a quarter of the journal at once, and then half of it a day."""

    def __init__(self, culprits: Culprits) -> None:
        self._culprits = culprits
        self._limits: dict[str, RateLimit] = {}

    def spend(self, container: Inspection, size: int) -> float:
        """Count bytes of the journal, and return the seconds until a container may write more. Raises OSError."""
        if (service := container.labels.get(REPLICA_SERVICE_LABEL, "")) not in self._limits:
            journal = measure_journal()
            self._limits[service] = RateLimit(journal / 4, journal / 2 / 86400)
        self._limits[service].take(size, now := time.monotonic())
        if seconds := self._limits[service].wait(now):
            deed = (
                "logs so much that it would push all other logs out of the journal, so lines of it are left out:"
                " have it log less, or raise SystemMaxUse in journald.conf"
            )
            self._culprits.blame([container], "journal", deed, Sanction.NAMED)
        return seconds


class Lines:
    """Turns one stream's bytes into the fields of entries. A long line becomes pieces, which readers join. Pure."""

    def __init__(self) -> None:
        self._rest, self._line_id, self._pieces = b"", "", 0

    def _format(self, text: bytes, is_last: bool) -> bytes:
        fields = ""
        if self._pieces or not is_last:
            self._line_id = self._line_id if self._pieces else os.urandom(16).hex()
            self._pieces += 1
            fields = f"{ID_FIELD}={self._line_id}\n{NUMBER_FIELD}={self._pieces}\n{LAST_FIELD}={str(is_last).lower()}\n"
        if is_last:
            self._pieces = 0
        return fields.encode() + b"MESSAGE=" + text + b"\n"

    def feed(self, data: bytes) -> Iterator[bytes]:
        *lines, rest = (self._rest + data).split(b"\n")
        for text, is_whole in (*((line.removesuffix(b"\r"), True) for line in lines), (rest, False)):
            last = max(len(text) - 1, 0) // PIECE_BYTES * PIECE_BYTES
            for start in range(0, last, PIECE_BYTES):
                yield self._format(text[start : start + PIECE_BYTES], is_last=False)
            if is_whole:
                yield self._format(text[last:], is_last=True)
            else:
                self._rest = text[last:]

    def finish(self) -> Iterator[bytes]:
        """Yield the entry of a last line that has no end."""
        return self.feed(b"\n" if self._rest else b"")


class LogCopy:
    """``position`` is a file that says until when the output has been copied, for the next supervisor."""

    def __init__(self, engine: Engine, container: Inspection, position: Path, budgets: LogBudgets) -> None:
        self._engine, self._container, self._position, self._budgets = engine, container, position, budgets
        fields = {UNIT_FIELD: container.unit, "SYSLOG_IDENTIFIER": container.labels[NAME_LABEL]}
        fields |= {
            SERVICE_FIELD: container.labels.get(REPLICA_SERVICE_LABEL, ""),
            "CONTAINER_NAME": container.labels[NAME_LABEL],
        }
        self._head = "".join(f"{key}={value}\n" for key, value in fields.items()).encode()

    def _is_alive(self) -> bool:
        return is_alive(self._container.pid, self._container.id)

    async def run(self) -> None:
        """Return when the container has ended, and all is copied."""
        tail = "all"
        while True:
            seconds = 0.0
            try:
                seconds = await self._follow(tail)
            except RefusalError:  # it is gone, or its log driver cannot be read
                return
            except OSError:  # the engine or journald restarts
                pass
            if not seconds and not self._is_alive():
                return
            # its last lines may say why it has crashed
            tail, end = str(LAST_LINES) if seconds else "all", time.monotonic() + seconds
            await asyncio.sleep(0.5)
            while time.monotonic() < end and self._is_alive():
                await asyncio.sleep(0.5)

    async def _follow(self, tail: str) -> float:
        """Copy until the output ends and return 0, or until the budget does and return the seconds to leave out."""
        since, streams = float(self._position.read_text("ascii") or time.time()), dict[int, Lines]()
        granted, seconds = 0 if tail == "all" else LAST_LINES, 0.0
        is_stamped = has_stamps(self._container)
        with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM | socket.SOCK_NONBLOCK) as journal:
            journal.connect(JOURNAL)
            async with aclosing(self._engine.follow_output(self._container, since, tail)) as batches:
                async for batch in batches:
                    arrived, size, stamp = time.time(), 0, None
                    for stream, data in batch:
                        stamp = _STAMP.match(data) if is_stamped else None
                        for entry in streams.setdefault(stream, Lines()).feed(data[stamp.end() :] if stamp else data):
                            await self._send(journal, stream, entry)
                            size, granted = size + ENTRY_BYTES + len(entry), granted - 1
                    if stamp:  # the copy may lag; the margin is for the nanoseconds that a float lacks
                        note_position(self._position, datetime.fromisoformat(stamp[1].decode()).timestamp() + 2e-6)
                    elif batch:
                        note_position(self._position, arrived)
                    if (wait := self._budgets.spend(self._container, size)) and granted < 0:
                        seconds = max(wait, SKIP_SECONDS)
                        break
                    await asyncio.sleep(0)  # a container that never stops writing must not hold up DNS
            for stream, lines in streams.items():
                for entry in lines.finish():
                    await self._send(journal, stream, entry)
            if seconds:
                await self._send(journal, 2, b"MESSAGE=" + _SKIPPED + b"\n")
        return seconds

    async def _send(self, journal: socket.socket, stream: int, entry: bytes) -> None:
        priority = b"PRIORITY=3\n" if stream == 2 else b"PRIORITY=6\n"  # as docker's own driver has them
        await asyncio.get_running_loop().sock_sendall(journal, self._head + priority + entry)


def read_position(path: Path) -> str:
    """Return what ``note_position`` has noted, or ""."""
    try:
        return path.read_text("ascii")
    except OSError:  # its output is not copied
        return ""


def note_position(path: Path, moment: float) -> None:
    """Note that the output before this moment, in seconds since the epoch, needs no copy."""
    with suppress(OSError):  # at worst some lines are copied twice
        path.write_text(f"{moment:.6f}", "ascii")
