# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Keeps systemd from starting a container on a new volume where it has had data, after a crash or by a timer.

Between two containers nothing holds a volume, and "docker volume prune" removes it. fleetd checks the starts that it
makes itself, and then gives a unit that must keep its data an empty folder here. Each of its containers leaves a link
to each of its volumes in that folder.
"""

from __future__ import annotations

import os

TYPE_CHECKING = False
if TYPE_CHECKING:
    from typing import Any

FOLDER = "/run/fleet/volumes"


def _names(folder: str) -> list[str]:
    return os.listdir(folder) if os.path.isdir(folder) else []


def note(unit: str, mounts: list[dict[str, Any]]) -> None:
    """Require the volumes that a removed container has left; ``mounts`` are those of its inspection. Raises OSError."""
    if unit and os.path.isdir(folder := f"{FOLDER}/{unit}"):
        for name in os.listdir(folder):
            os.unlink(f"{folder}/{name}")
        for name, source in {one["Name"]: one["Source"] for one in mounts if one.get("Driver") == "local"}.items():
            if os.path.exists(source):
                os.symlink(source, f"{folder}/{name}")


def refusal(unit: str) -> str:
    """Return an error if a volume of the unit's last container is gone, else ""."""
    for name in _names(f"{FOLDER}/{unit}"):
        if not os.path.exists(f"{FOLDER}/{unit}/{name}"):
            return (
                f"Error: {name} has had data on this machine, and is gone: bring the data back ('flotilla volume"
                f" restore {name}', or 'cp'), or begin without them: 'flotilla volume rm {name}'"
            )
    return ""


def release(name: str) -> None:
    """Let all units start without a volume. Raises OSError."""
    for unit in _names(FOLDER):
        if name in _names(f"{FOLDER}/{unit}"):
            os.unlink(f"{FOLDER}/{unit}/{name}")
