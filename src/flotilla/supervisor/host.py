# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Reaches the machine from the supervisor's sandbox, which has no /home, and mounts of its own."""

from __future__ import annotations

import asyncio
import os
from contextlib import suppress
from pathlib import Path

from ..common.layout import RUNTIME, UNIT_FILES
from ..common.unit.file import Requirements, parse_unit, requirements
from ..runtime.child_process import start_child
from .network.system import CommandError

#: In memory: what the supervisor shares with the units of replicas, and keeps for its next start.
STATE = Path(RUNTIME)
PROCESSES = Path("/proc")
ROOT = "/proc/1/root"


def locate(path: str) -> Path:
    """Return the path at which this process sees a file as the machine does."""
    return Path(ROOT + os.path.realpath(path))  # an absolute link below ROOT would lead back into the sandbox


def read_needs(unit: str) -> Requirements:
    """Return what the file of a unit on this machine asks for. Raises OSError."""
    try:
        return requirements(unit, parse_unit(locate(f"{UNIT_FILES}/{unit}").read_bytes()))
    except (FileNotFoundError, IsADirectoryError):  # fleetd has not made it, or the container is of no unit
        return Requirements()


async def run_outside(*words: str, seconds: int = 60) -> str:
    """Run a program as a unit of its own, and return its output. Raises OSError with its errors."""
    options = ["--quiet", "--collect", "--pipe", f"--property=RuntimeMaxSec={seconds}", "--setenv=PATH"]
    # systemd would fill in variables, and look for the program in folders of its own
    command = ["env", *(word.replace("$", "$$") for word in words)]
    name, process = Path(words[0]).name, await start_child(["systemd-run", *options, "--", *command])
    assert process.stdout is not None
    assert process.stderr is not None
    try:
        async with asyncio.timeout(seconds + 10):
            output, said, status = await asyncio.gather(process.stdout.read(), process.stderr.read(), process.wait())
    except TimeoutError:
        raise CommandError(f"{name} did not end within {seconds + 10} s") from None
    finally:
        if process.returncode is None:
            with suppress(ProcessLookupError):  # it has ended just now
                process.kill()
    if status:
        raise CommandError(f"{name} failed: {' '.join(said.decode(errors='replace').split())[:500]}")
    return output.decode(errors="replace")
