# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Runs other programs of the machine, and puts their failures into words."""

from __future__ import annotations

import json
import os
import re
import subprocess
from collections.abc import Iterable
from pathlib import Path

from ..common.atomic_file import write_atomic
from ..common.network import MESH
from ..messages.errors import CtlError


def run(*words: str) -> subprocess.CompletedProcess[str]:
    """Run a program without input, and return its status and output, whether it fails or not."""
    return subprocess.run(
        words,
        stdin=subprocess.DEVNULL,
        capture_output=True,
        text=True,
        errors="replace",
        check=False,  # each caller judges the exit status
    )


def reason(done: subprocess.CompletedProcess[str]) -> str:
    """Return the last line that a failed program has written to its standard error."""
    return (done.stderr.strip().splitlines() or [f"{done.args[0]} ended with {done.returncode}"])[-1]


def output(*words: str) -> str:
    """Return what a program prints. Raises CtlError if it fails: an empty list could be taken for the truth."""
    done = run(*words)
    if done.returncode:
        raise CtlError(reason(done))
    return done.stdout


def escape_glob(path: str) -> str:
    """Return the pattern that matches only this path, for restic and du."""
    return re.sub(r"[][*?\\]", r"\\\g<0>", path)


def mesh_address() -> str:
    """Return this machine's address in the cluster's network, which others reach also behind NAT; "" without one."""
    links = json.loads(run("ip", "-4", "-json", "address", "show", MESH).stdout or "[]")
    return next((str(one["local"]) for link in links for one in link["addr_info"]), "")


def warn(sentences: Iterable[str]) -> None:
    """Have these be all that fleetd tells people of this unit while it is up."""
    if folder := os.environ.get("RUNTIME_DIRECTORY"):
        write_atomic(Path(folder, "warning"), "".join(f"{' '.join(text.split())}\n" for text in sentences))


def without_secrets(text: str, secrets: Iterable[str]) -> str:
    """Return a program's output for people. A short value is a setting, and would be found everywhere."""
    for secret in sorted((one for one in secrets if len(one) >= 8), key=len, reverse=True):
        text = text.replace(secret, "********")
    return text
