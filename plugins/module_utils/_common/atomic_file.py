# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Writes a file or a link so that readers see all of it or nothing."""

from __future__ import annotations

import os
import tempfile
from pathlib import Path


def write_atomic(path: Path, content: str | bytes, mode: int = 0o644) -> None:
    """Write a file whole or not at all. An error names the file, and not one that has another name with each try."""
    temporary = None
    try:
        handle, temporary = tempfile.mkstemp(prefix=".", dir=path.parent)
        with os.fdopen(handle, "wb") as stream:
            stream.write(content.encode("utf-8", "surrogateescape") if isinstance(content, str) else content)
            os.fchmod(stream.fileno(), mode)
        os.replace(temporary, path)
    except OSError as exc:
        raise OSError(exc.errno, exc.strerror, str(path)) from None
    finally:
        if temporary:
            Path(temporary).unlink(missing_ok=True)


def link_atomic(path: Path, target: str) -> None:
    """Create a symbolic link, or replace one without a moment in which it is missing. Raises OSError."""
    draft = path.with_name(f".{os.urandom(8).hex()}")
    draft.symlink_to(target)
    try:
        draft.replace(path)
    finally:
        draft.unlink(missing_ok=True)
