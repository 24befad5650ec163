# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Copies a container's output to its unit's journal, where the engine cannot write it there itself.

That is so under podman, and with a log driver of the user's choice.
"""

from __future__ import annotations

import asyncio
import socket
import time
from contextlib import aclosing, suppress
from pathlib import Path

from ..common.journal import SERVICE_FIELD, UNIT_FIELD
from .containers import is_alive
from .engine import Engine, RefusalError
from .inspection import NAME_LABEL, REPLICA_SERVICE_LABEL, Inspection

JOURNAL = "/run/systemd/journal/socket"
#: Bytes after which a line is broken, as journald does.
LINE_MAX = 48 * 1024


def needs_copy(container: Inspection) -> bool:
    return UNIT_FIELD not in container.labels and container.log_driver != "none"


class LogCopy:
    """``position`` is a file that says until when the output has been copied, for the next supervisor."""

    def __init__(self, engine: Engine, container: Inspection, position: Path) -> None:
        self._engine, self._container, self._position = engine, container, position
        fields = {UNIT_FIELD: container.unit, "SYSLOG_IDENTIFIER": container.labels[NAME_LABEL], "PRIORITY": 6}
        fields[SERVICE_FIELD] = container.labels.get(REPLICA_SERVICE_LABEL, "")
        self._head = "".join(f"{key}={value}\n" for key, value in fields.items()).encode() + b"MESSAGE="

    async def run(self) -> None:
        """Return when the container has ended, and all is copied."""
        while True:
            try:
                await self._follow()
            except RefusalError:  # it is gone, or its log driver cannot be read
                return
            except OSError:  # the engine or journald restarts
                pass
            if not is_alive(self._container.pid, self._container.id):
                return
            await asyncio.sleep(0.5)

    async def _follow(self) -> None:
        since, unfinished = float(self._position.read_text("ascii") or time.time()), dict[int, bytes]()
        with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM | socket.SOCK_NONBLOCK) as journal:
            journal.connect(JOURNAL)
            async with aclosing(self._engine.follow_output(self._container, since)) as batches:
                async for batch in batches:
                    arrived = time.time()
                    for stream, data in batch:
                        *lines, rest = (unfinished.get(stream, b"") + data).split(b"\n")
                        unfinished[stream] = rest if len(rest) < LINE_MAX else b""
                        await self._send(journal, lines if len(rest) < LINE_MAX else [*lines, rest])
                    note_position(self._position, arrived)
                    await asyncio.sleep(0)  # a container that never stops writing must not hold up DNS
            await self._send(journal, list(unfinished.values()))

    async def _send(self, journal: socket.socket, lines: list[bytes]) -> None:
        for line in (one.removesuffix(b"\r") for one in lines):
            for start in range(0, len(line), LINE_MAX):
                entry = self._head + line[start : start + LINE_MAX] + b"\n"
                await asyncio.get_running_loop().sock_sendall(journal, entry)


def note_position(path: Path, moment: float) -> None:
    """Note that the output before this moment, in seconds since the epoch, needs no copy."""
    with suppress(OSError):  # at worst some lines are copied twice
        path.write_text(f"{moment:.6f}", "ascii")
