# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Reads what a stored unit records about itself: its claims and its placement. Pure."""

from __future__ import annotations

import functools
from collections.abc import Iterable

from ..common.releases import SECTION, StoredUnit
from ..common.unit.file import Requirements, parse_unit, requirements
from ..common.unit.option import UnitOption
from . import claims
from .claims import Claims


@functools.lru_cache(maxsize=4096)
def options_of(content: str) -> tuple[UnitOption, ...]:
    """Return the options of a unit file; a template and its replicas are parsed once."""
    return tuple(parse_unit(content))


def placement_of(name: str, content: str) -> Requirements:
    """Return what a unit's section ``[X-Fleet]`` asks of a machine."""
    return requirements(name, options_of(content))


def command_of(content: str) -> list[str]:
    """Return the ``ExecStart`` lines of a unit file, to compare them with those of another."""
    return [option.value for option in options_of(content) if option.name == "ExecStart"]


@functools.lru_cache(maxsize=4096)
def claims_of(content: str) -> Claims:
    """Return what a unit holds; nothing for an empty text."""
    own = [(option.name, option.value) for option in options_of(content) if option.section == SECTION]
    return claims.from_options(own)


def all_claims(units: Iterable[StoredUnit]) -> list[Claims]:
    """Return the claims of units, those of a template and its replicas once."""
    return [claims_of(content) for content in dict.fromkeys(unit.content for unit in units)]
