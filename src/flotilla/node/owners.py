# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Gives files that are copied into a volume the owners of what they replace, so that its service can use them.

A copy from elsewhere belongs to whoever has made it there, which says nothing about the user that a container runs as.
"""

from __future__ import annotations

import math
import os
import re
import stat
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

_SHARED = stat.S_IWGRP | stat.S_IWOTH


class _Access(NamedTuple):
    uid: int
    gid: int
    mode: int


def walk(top: Path) -> Iterator[os.stat_result]:
    """Yield the status of all that lies in a folder which may be in use. No link is followed."""
    waiting = [top]
    while waiting:
        for path, status in _list_entries(waiting.pop()).items():
            yield status
            if stat.S_ISDIR(status.st_mode):
                waiting.append(path)


def has_files(folder: Path, before: float = math.inf) -> bool:
    """Whether a folder holds a file with content that has not changed since a time. No program can set that time."""
    return any(stat.S_ISREG(status.st_mode) and status.st_size and status.st_ctime < before for status in walk(folder))


def _list_entries(folder: Path) -> dict[Path, os.stat_result]:
    """Return the entries of a folder, without those that a service removes meanwhile."""
    found = {}
    try:
        paths = sorted(folder.iterdir())
    except (FileNotFoundError, NotADirectoryError):
        return {}
    for path in paths:
        try:
            found[path] = path.lstat()
        except (FileNotFoundError, NotADirectoryError):
            continue
    return found


def _choose_heir(folder: _Access, entries: list[os.stat_result]) -> _Access:
    """Return who gets what is new in a folder: its owner, or in a shared one of root the user who has written there."""
    writer = next((entry for entry in entries if entry.st_uid), None)
    is_shared = folder.uid == 0 and folder.mode & _SHARED
    return _Access(writer.st_uid, writer.st_gid, folder.mode) if writer and is_shared else folder


def _apply(path: Path, status: os.stat_result, access: _Access) -> None:
    """Set the owner, and of a folder the mode. The kernel takes the setuid bit of a program that changes hands."""
    if (status.st_uid, status.st_gid) != (access.uid, access.gid):
        os.chown(path, access.uid, access.gid, follow_symlinks=False)
    if stat.S_ISDIR(status.st_mode):
        path.chmod(access.mode)


def adopt_owners(new: Path, old: Path | None, user: str = "") -> None:
    """Change the owners of the files in the folder ``new``, which are about to replace those in ``old``.

    What belongs to the owner of ``new``, or to a user who has nothing in ``old``, gets the owner of the file that it
    replaces, or else that of its folder. Folders keep the modes that they have had. Raises OSError.

    :param user: ``UID`` or ``UID:GID`` of the service, for a volume that is lost, or still as the engine has made it
    """
    sender, known = new.stat(), {status.st_uid for status in walk(old)} if old else set()
    if old and ((top := old.stat()).st_uid or top.st_mode & _SHARED or known):
        access = _Access(top.st_uid, top.st_gid, stat.S_IMODE(top.st_mode))
    elif ids := re.fullmatch(r"([0-9]{1,9})(?::([0-9]{1,9}))?", user):
        access = _Access(int(ids[1]), int(ids[2] or 0), stat.S_IMODE(sender.st_mode))
    else:
        return
    known.add(access.uid)
    _apply(new, sender, access)
    waiting: list[tuple[Path, Path | None, _Access]] = [(new, old, access)]
    while waiting:
        folder, twin, access = waiting.pop()
        had = {path.name: status for path, status in _list_entries(twin).items()} if twin else {}
        heir = _choose_heir(access, [*had.values()])
        for path, status in _list_entries(folder).items():
            before = had.get(path.name)
            if before and stat.S_IFMT(before.st_mode) == stat.S_IFMT(status.st_mode):
                wanted = _Access(before.st_uid, before.st_gid, stat.S_IMODE(before.st_mode))
            else:
                # a private folder, such as .ssh or that of a database, stays so if it gets a user who can use it
                is_private = heir.uid and not status.st_mode & 0o077
                shared = access.mode & 0o2077 if access.mode & _SHARED and not is_private else 0
                before, wanted = None, heir._replace(mode=stat.S_IMODE(status.st_mode) | shared)
            if status.st_uid == sender.st_uid or (status.st_uid not in known and wanted.uid):
                _apply(path, status, wanted)
            else:
                wanted = _Access(status.st_uid, status.st_gid, stat.S_IMODE(status.st_mode))
            if stat.S_ISDIR(status.st_mode):
                waiting.append((path, twin / path.name if twin and before else None, wanted))
