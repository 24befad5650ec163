# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The folder in which one command leaves something for the next. It need not last, and needs no home."""

from __future__ import annotations

import os
import re
import stat
from collections.abc import Iterable
from contextlib import suppress

#: The path of a socket has at most 103 bytes on macOS, and ssh gives a meaning to most signs.
_USABLE = re.compile(r"/[\w./-]{1,50}", re.ASCII)
_SHARED_MEMORY = "/dev/shm"


def find_private_folder(purpose: str) -> str | None:
    """Return a folder that only this user can enter, which is made if it is missing; None if there can be none."""
    places = os.getenv("XDG_RUNTIME_DIR", ""), os.getenv("TMPDIR", ""), "/tmp"
    return _make_folder(filter(_USABLE.fullmatch, places), purpose)


def find_memory_folder(purpose: str) -> str | None:
    """Return such a folder that is on no disk; None if there can be none, as on macOS."""
    return _make_folder(filter(_is_in_memory, (os.getenv("XDG_RUNTIME_DIR", ""), _SHARED_MEMORY)), purpose)


def _is_in_memory(place: str) -> bool:
    try:
        device = os.stat(place).st_dev
        with open("/proc/self/mountinfo", "rb") as mounts:
            wanted = rb"\d+ \d+ %d:%d .* - (tmpfs|ramfs) " % (os.major(device), os.minor(device))
            return any(map(re.compile(wanted).match, mounts))
    except OSError:
        return False


def _make_folder(places: Iterable[str], purpose: str) -> str | None:
    for place in places:
        folder = os.path.join(place, f"flotilla-{os.geteuid()}")
        with suppress(OSError):  # the next place may do
            with suppress(FileExistsError):
                os.mkdir(folder, 0o700)
            found = os.lstat(folder)
            if found.st_mode & ~stat.S_ISGID == stat.S_IFDIR | 0o700 and found.st_uid == os.geteuid():
                os.makedirs(own := os.path.join(folder, purpose), 0o700, exist_ok=True)
                return own
    return None
