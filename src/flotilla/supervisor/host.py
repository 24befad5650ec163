# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Reaches the machine from the supervisor's sandbox, which has no /home, and mounts of its own."""

from __future__ import annotations

import os
from pathlib import Path

from ..common.layout import RUNTIME
from .network.system import run

#: In memory: what the supervisor shares with the units of replicas, and keeps for its next start.
STATE = Path(RUNTIME)
PROCESSES = Path("/proc")
ROOT = "/proc/1/root"


def locate(path: str) -> Path:
    """Return the path at which this process sees a file as the machine does."""
    return Path(ROOT + os.path.realpath(path))  # an absolute link below ROOT would lead back into the sandbox


async def run_outside(*words: str, seconds: int = 60) -> str:
    """Run a program as a unit of its own, and return its output. Raises OSError with its errors."""
    options = ["--quiet", "--collect", "--pipe", f"--property=RuntimeMaxSec={seconds}", "--setenv=PATH"]
    # systemd would fill in variables, and look for the program in folders of its own
    command = ["env", *(word.replace("$", "$$") for word in words)]
    return await run("systemd-run", *options, "--", *command, seconds=seconds + 10, name=Path(words[0]).name)
