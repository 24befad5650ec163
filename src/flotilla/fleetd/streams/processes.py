# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Runs a program of this machine for a stream."""

from __future__ import annotations

import asyncio
import secrets
from collections.abc import AsyncIterator, Awaitable, Callable, Sequence
from contextlib import asynccontextmanager
from typing import NamedTuple

from ...common.layout import installed
from ...messages import stream_calls as calls
from ...runtime.child_process import end_child, start_child
from ...runtime.link import Channel, pass_input, run_beside, send_output
from ...runtime.tasks import cancel_and_wait


class Process(NamedTuple):
    """A running program. ``wait`` returns its exit status."""

    pid: int
    input: asyncio.StreamWriter | None
    output: asyncio.StreamReader
    errors: asyncio.StreamReader
    wait: Callable[[], Awaitable[int]]


@asynccontextmanager
async def start_process(words: Sequence[str], has_input: bool = False) -> AsyncIterator[Process]:
    """Start a program, and kill it at the end of the block if it still runs. Raises OSError."""
    process = await start_child(words, has_input, limit=calls.CHUNK * 2)
    assert process.stdout is not None
    assert process.stderr is not None
    try:
        yield Process(process.pid, process.stdin, process.stdout, process.stderr, process.wait)
    finally:
        await end_child(process)


async def _stop_unit(unit: str) -> None:
    async with start_process(["systemctl", "stop", "--no-block", unit]) as process:
        await process.wait()


async def run_node(channel: Channel, arguments: Sequence[str], first_input: bytes = b"") -> int:
    """Run a verb of ``node`` with a stream's input and output, and return its exit status. Raises OSError.

    It is a unit of its own, as podman does not work in fleetd's sandbox. That is stopped if the client goes away.
    """
    unit = f"flotilla-stream-{secrets.token_hex(6)}.service"
    words = ["systemd-run", "--quiet", "--collect", "--pipe", f"--unit={unit}", "--property=User=root"]
    async with start_process([*words, installed().node, *arguments], has_input=True) as process:
        assert process.input is not None
        process.input.write(first_input)

        async def pass_output() -> int:
            errors = asyncio.create_task(send_output(channel, calls.ERRORS, process.errors.read))
            try:
                await send_output(channel, calls.OUTPUT, process.output.read)
                await errors
            finally:
                await cancel_and_wait(errors)
            return await process.wait()

        try:
            return await run_beside(pass_output(), pass_input(channel, process.input))
        except BaseException:
            await _stop_unit(unit)
            raise
