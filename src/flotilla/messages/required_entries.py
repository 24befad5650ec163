# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The names under which fleetd and ``node/required_volumes.py`` note the data that a unit must keep."""

from __future__ import annotations

import hashlib

from .volumes import is_folder

#: How the entries of folders begin, and no name of a volume does.
OF_FOLDER = "+"


def name_entry(name: str) -> str:
    """Return the name that a volume or folder has in a unit's folder."""
    return OF_FOLDER + hashlib.sha256(name.encode()).hexdigest() if is_folder(name) else name
