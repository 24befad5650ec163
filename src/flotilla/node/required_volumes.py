# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Keeps systemd from starting a container on a new volume where it has had data, after a crash or by a timer.

"docker system prune --volumes" removes a stopped container, and then its volumes. fleetd checks the starts that it
makes itself, and gives a unit that must keep its data a folder here. That check and each of the unit's containers
leave a link to each of its volumes there.
"""

from __future__ import annotations

import os
from collections.abc import Callable, Collection
from pathlib import Path

from ..common.atomic_file import link_atomic
from ..messages.volumes import advise_on_loss

FOLDER = "/run/fleet/volumes"


def _names(folder: str) -> list[str]:
    return os.listdir(folder) if os.path.isdir(folder) else []


def require(unit: str, name: str, path: str) -> None:
    """Have a unit start only while a volume is at this path, unless it may leave its data. Raises OSError."""
    if unit and os.path.isdir(f"{FOLDER}/{unit}"):
        link_atomic(Path(f"{FOLDER}/{unit}/{name}"), path)


def find_refusal(unit: str, volumes: Collection[str], locate: Callable[[str], Path]) -> str:
    """Return an error if one of these volumes that a unit requires is gone, else "".

    :param locate: returns where the caller sees a path of the machine
    """
    for name in _names(folder := f"{FOLDER}/{unit}"):
        if name in volumes and not locate(f"{folder}/{name}").exists():
            return f"{name} has had data on this machine, and is gone: {advise_on_loss(name)}"
    return ""


def release(name: str) -> None:
    """Let all units start without a volume. Raises OSError."""
    for unit in _names(FOLDER):
        if name in _names(f"{FOLDER}/{unit}"):
            os.unlink(f"{FOLDER}/{unit}/{name}")
