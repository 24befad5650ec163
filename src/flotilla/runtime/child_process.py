# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Starts and ends a program whose standard streams are sockets.

``systemd-run --pipe`` passes its streams through D-Bus, which Fedora's SELinux policy lets use a service's sockets, but
not its pipes. ``socket_run`` is for programs that do not load asyncio.
"""

from __future__ import annotations

import asyncio
import socket
from asyncio.subprocess import DEVNULL, STDOUT, Process
from collections.abc import Sequence
from contextlib import ExitStack, suppress


class _Output(asyncio.StreamReader):
    """What a program writes."""

    transport: asyncio.ReadTransport

    def discard(self) -> None:
        """End here. What still comes is dropped, until the other end closes."""
        self.transport.set_protocol(asyncio.Protocol())
        self.transport.resume_reading()
        self.feed_eof()


async def start_child(
    words: Sequence[str], has_input: bool = False, merges_errors: bool = False, limit: int = 2**16
) -> Process:
    """Return a started process, whose ``communicate`` must not be used. Raises OSError.

    :param limit: of the buffers of its ``stdout`` and ``stderr``
    """
    loop, protocol = asyncio.get_running_loop(), asyncio.StreamReaderProtocol(asyncio.StreamReader())
    # each of our ends closes itself once the other one is closed
    with ExitStack() as their_ends:

        async def open_output() -> tuple[asyncio.StreamReader, int]:
            (ours, theirs), reader = socket.socketpair(), _Output(limit)
            their_ends.enter_context(theirs)
            reader.transport, _protocol = await loop.connect_read_pipe(
                lambda: asyncio.StreamReaderProtocol(reader), ours
            )
            return reader, theirs.fileno()

        async def open_input() -> tuple[asyncio.WriteTransport, int]:
            ours, theirs = socket.socketpair()
            their_ends.enter_context(theirs)
            transport, _protocol = await loop.connect_write_pipe(lambda: protocol, ours)
            return transport, theirs.fileno()

        to_input, stdin = await open_input() if has_input else (None, DEVNULL)
        output, stdout = await open_output()
        errors, stderr = (None, STDOUT) if merges_errors else await open_output()
        process = await asyncio.create_subprocess_exec(*words, stdin=stdin, stdout=stdout, stderr=stderr)
    process.stdin = asyncio.StreamWriter(to_input, protocol, None, loop) if to_input else None
    process.stdout, process.stderr = output, errors
    return process


async def end_child(process: Process) -> None:
    """Kill a process of :func:`start_child` if it still runs, and return when it has ended.

    The end of its output is not awaited: a unit of ``systemd-run --pipe`` goes on, and may hold that for hours.
    """
    if process.returncode is None:
        with suppress(ProcessLookupError):  # it has ended just now
            process.kill()
    if process.stdin and not process.stdin.is_closing():
        process.stdin.transport.abort()
    for output in (process.stdout, process.stderr):
        if isinstance(output, _Output):
            output.discard()
    await process.wait()
