# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Keeps systemd from starting a container on a new volume where it has had data, after a crash or by a timer.

"docker system prune --volumes" removes a stopped container, and then its volumes. fleetd checks the starts that it
makes itself, and gives a unit that must keep its data a folder here. That check and each of the unit's containers
leave a link to each of its volumes there, and for a ``/folder`` a file with its path and its device.
"""

from __future__ import annotations

import json
import os
from collections.abc import Callable, Collection
from pathlib import Path

from ..common.atomic_file import link_atomic, write_atomic
from ..messages.required_entries import OF_FOLDER, name_entry
from ..messages.volumes import advise_on_loss, covers, is_folder

FOLDER = "/run/fleet/volumes"


def _names(folder: str) -> list[str]:
    return os.listdir(folder) if os.path.isdir(folder) else []


def require(unit: str, name: str, path: str) -> None:
    """Have a unit start only while a volume or folder is there, unless it may leave its data. Raises OSError.

    :param path: where the machine has the volume, or where the caller sees the folder
    """
    if not (unit and os.path.isdir(f"{FOLDER}/{unit}")):
        return
    entry = Path(FOLDER, unit, name_entry(name))
    if is_folder(name):
        write_atomic(entry, json.dumps([name, os.stat(path).st_dev]))
    else:
        link_atomic(entry, path)


def _is_gone(folder: Path, device: int) -> bool:
    """Return whether a folder is missing, or is only the empty mount point of the file system that it was."""
    return not folder.exists() or (folder.is_dir() and folder.stat().st_dev != device and not os.listdir(folder))


def find_refusal(unit: str, sources: Collection[str], locate: Callable[[str], Path]) -> str:
    """Return an error if one of these volumes and folders that a unit requires is gone, else "". Raises OSError.

    :param locate: returns where the caller sees a path of the machine
    """
    for name in _names(folder := f"{FOLDER}/{unit}"):
        if name.startswith(OF_FOLDER):
            path, device = json.loads(Path(folder, name).read_bytes())
            if any(covers(path, source) for source in sources) and _is_gone(locate(path), device):
                return f"{path} has had data on this machine, and is gone: mount its disk, or {advise_on_loss(path)}"
        elif name in sources and not locate(f"{folder}/{name}").exists():
            return f"{name} has had data on this machine, and is gone: {advise_on_loss(name)}"
    return ""


def release(name: str) -> None:
    """Let all units start without a volume or folder. Raises OSError."""
    for unit in _names(FOLDER):
        if (entry := name_entry(name)) in _names(f"{FOLDER}/{unit}"):
            os.unlink(f"{FOLDER}/{unit}/{entry}")
