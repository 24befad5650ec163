# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Searches lines that fleetd has. A process does that, as a pattern can take any time."""

from __future__ import annotations

import json
import os
import sys
from collections.abc import AsyncIterator, Awaitable, Callable, Sequence
from contextlib import asynccontextmanager, suppress

from ...messages.logs import Line
from .processes import start_process

#: Bytes for the process. It is in fleetd's unit, so the kernel would rather end any container for want of memory.
MEMORY = 256 * 2**20
#: Reads a pattern and then lists of texts, and answers each list with a byte for each text. SIGPROF ends it.
_PROGRAM = """
import json, re, resource, signal, sys
pattern, seconds, follows, memory = json.loads(input())
resource.setrlimit(resource.RLIMIT_AS, (memory, memory))
signal.setitimer(signal.ITIMER_PROF, seconds)
try:
    search = re.compile(pattern).search
    for line in sys.stdin:
        if follows:
            signal.setitimer(signal.ITIMER_PROF, seconds)
        print("".join("01"[bool(search(text))] for text in json.loads(line)), end="", flush=True)
except (re.error, OverflowError, RecursionError) as error:
    sys.exit(f"the pattern of --grep is wrong: {error}")
except MemoryError:
    sys.exit("the search takes too much memory: simplify --grep")
"""

Search = Callable[[Sequence[Line]], Awaitable[list[Line]]]


@asynccontextmanager
async def start_search(pattern: str, seconds: float, follows: bool) -> AsyncIterator[Search]:
    """Yield a function that returns the lines that match. Both raise OSError.

    :param seconds: of a processor, for all calls together, or for each one if it follows
    """
    async with start_process([sys.executable, "-I", "-S", "-Wignore", "-c", _PROGRAM], has_input=True) as process:
        assert process.input is not None
        write = process.input.write
        with suppress(ProcessLookupError):  # the first call says why
            os.setpriority(os.PRIO_PROCESS, process.pid, 19)  # fleetd's lease comes first
        write(f"{json.dumps([pattern, seconds, follows, MEMORY])}\n".encode())

        async def search(lines: Sequence[Line]) -> list[Line]:
            write(f"{json.dumps([line[3] for line in lines])}\n".encode())
            try:
                answers = await process.output.readexactly(len(lines))
            except EOFError:
                said = (await process.errors.read(2000)).decode(errors="replace").strip()
                slow = f"the search has taken more than {seconds} s: simplify --grep, or limit it with --since"
                raise OSError(said or slow) from None
            return [line for line, answer in zip(lines, answers, strict=True) if answer == ord("1")]

        await search([(0, "", "", "")])  # a wrong pattern is refused also if there is no line
        yield search
