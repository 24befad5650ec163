# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A link for each installed unit with a backup, to the file with its settings. fleetd's agent keeps them."""

from __future__ import annotations

import os
from pathlib import Path

from .atomic_file import link_atomic
from .layout import UNIT_FILES

FOLDER = Path(UNIT_FILES).with_name("backups")


def set_link(folder: Path, unit: str, settings: str) -> None:
    """Point a unit's link at the path of its settings in one step, or remove it for "". Raises OSError."""
    if not settings:
        (folder / unit).unlink(missing_ok=True)
        return
    folder.mkdir(exist_ok=True)
    link_atomic(folder / unit, settings)


def find_settings(unit: str) -> str:
    """Return the path of a unit's backup settings; "" if it has none, or is not on this machine."""
    try:
        return os.readlink(FOLDER / unit)
    except FileNotFoundError:
        return ""
