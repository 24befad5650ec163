# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""What the records of the API and the parser of unit files share."""

from __future__ import annotations

from typing import NamedTuple


class UnitOption(NamedTuple):
    """One assignment of a unit file."""

    section: str
    name: str
    value: str
