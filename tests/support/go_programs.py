# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Programs for tests that are built from a Go module, once for each version."""

import shutil
from collections.abc import Sequence
from pathlib import Path

from support.debian import CACHE
from support.go import go


def build(module: str, version: str, programs: Sequence[str]) -> Path:
    """The folder of the programs; OSError says why they cannot be had. Takes a minute the first time."""
    name = programs[0]
    folder = CACHE / f"{name}-builds" / version
    if all((folder / program).exists() for program in programs):
        return folder
    source = folder.with_name(f"{version}.src")
    shutil.rmtree(source, ignore_errors=True)
    source.mkdir(parents=True)
    go(source, "mod", "init", f"flotilla.example/{name}")
    go(source, "get", f"{module}@v{version}")
    for program in programs:
        target, package = f"{folder}/{program}", f"{module}/cmd/{program}"
        go(source, "build", "-trimpath", "-ldflags=-s -w", "-o", target, package)
    shutil.rmtree(source)
    return folder
