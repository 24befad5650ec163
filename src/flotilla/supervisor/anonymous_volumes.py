# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Hands the content of anonymous volumes on to a unit's next container, as docker compose does.

Each container keeps its own volumes, which go with it; two of them exchange their folders while neither runs. A folder
that the new image fills, such as node_modules, is not handed on. All functions raise OSError, and may be repeated.
"""

from __future__ import annotations

import re
from pathlib import Path

from ..common.unit.records import EMPTIED_AT_BOOT
from ..node.storage import exchange
from ..runtime.docker_api import is_podman
from . import host
from .inspection import Inspection

#: A file beside the data of a volume that has got them from another.
HANDED = "flotilla-handed"


def _list_folders(container: Inspection) -> dict[str, Path]:
    mounts = (one for one in container.mounts if one.is_anonymous and not re.fullmatch(EMPTIED_AT_BOOT, one.target))
    return {mount.target: folder for mount in mounts if (folder := host.locate(mount.source)).is_dir()}


def _is_written(folder: Path) -> bool:
    """Return whether a volume holds anything that may be a container's."""
    if not is_podman() or folder.with_name(HANDED).exists():
        return any(folder.iterdir())
    # podman fills the next volume only at its start, so this one has to tell: an image's files are older than it
    times = [entry.lstat().st_mtime for entry in folder.iterdir()]
    return bool(times) and min(times) >= folder.parent.stat().st_mtime


def has_content(container: Inspection) -> bool:
    """Return whether a container may have anything to hand on."""
    return any(map(_is_written, _list_folders(container).values()))


def list_handovers(giver: Inspection, taker: Inspection) -> list[tuple[Path, Path]]:
    """Return each folder that one container has written to, with the empty one that the other has in its place."""
    had, has = _list_folders(giver), _list_folders(taker)
    pairs = ((folder, has[target]) for target, folder in had.items() if target in has)
    return [(source, target) for source, target in pairs if _is_written(source) and not any(target.iterdir())]


def hand_on(old: Inspection, new: Inspection) -> None:
    """Give a container that has yet to start what a stopped one has written."""
    for source, target in list_handovers(old, new):
        target.with_name(HANDED).touch()
        exchange(source, target)


def hand_back(new: Inspection, old: Inspection) -> None:
    """Undo :func:`hand_on` after a failed update."""
    for source, target in list_handovers(new, old):
        if source.with_name(HANDED).exists():
            target.with_name(HANDED).touch()
            exchange(source, target)
