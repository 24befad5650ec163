# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Joins those of a service's ``files`` that the cluster stores in several parts."""

from __future__ import annotations

import hashlib
import os
import stat
from pathlib import Path

from ..common.atomic_file import write_atomic
from ..spec.replica import PlacedFile
from . import host


def _read(file: PlacedFile) -> bytes:
    return b"".join(Path(part).read_bytes() for part in file.parts)


def _read_mode(file: PlacedFile) -> int:
    return stat.S_IMODE(os.stat(file.parts[0]).st_mode)


def remove_unused_joined() -> None:
    """Remove the joined files of which fleet has removed a part, as no unit names it any more."""
    for listing in (host.STATE / "joined").glob("*.parts"):
        if not all(map(os.path.exists, listing.read_text().split())):
            listing.with_suffix("").unlink(missing_ok=True)
            listing.unlink()


def join_parts(file: PlacedFile) -> str:
    """Return the path at which the machine has a file in one piece. Raises OSError."""
    mode, parts = _read_mode(file), " ".join(file.parts)
    if len(file.parts) == 1:
        return parts
    path = host.STATE / "joined" / hashlib.sha256(parts.encode()).hexdigest()
    if not path.exists():
        path.parent.mkdir(mode=0o700, exist_ok=True)
        path.with_suffix(".parts").write_text(parts)
        write_atomic(path, _read(file), mode)
    return str(path)
