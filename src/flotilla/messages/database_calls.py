# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The calls to a machine about the life of a database: its saves, its password and its major version."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from types import MappingProxyType
from typing import Any

from .machine_requests import LOOK_SECONDS, Call

_NOTHING: Mapping[str, Any] = MappingProxyType({})


@dataclass(frozen=True)
class SaveDatabases(Call[Mapping[str, str]]):
    """Have the servers in these volumes write what they have only in memory, for a snapshot that follows.

    It never fails. For each volume whose server has not, it returns a sentence with the fix.
    """

    name = "save-databases"
    seconds = 2 * LOOK_SECONDS
    empty = _NOTHING
    blocking_faults = ()

    volumes: tuple[str, ...]
