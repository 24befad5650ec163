# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Finds the variables that stand in unused branches, as B does in ``${A:-${B}}`` while A is set. Pure.

docker compose 2 complains if such a variable has no value, and version 5 does not.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from typing import NamedTuple

_TOKEN = re.compile(r"\$\$|\$\{(?P<braced>\w+)(?P<operator>:?[-+?])?|\$(?P<bare>\w+)|\}")


class Use(NamedTuple):
    """A variable in a text, with its operator such as ``:-`` or "", and whether the result depends on it."""

    name: str
    operator: str
    counts: bool


def list_uses(text: str, values: Mapping[str, str]) -> Iterator[Use]:
    """Yield each use of a variable in a text, given the variables that are set."""
    taken: list[bool] = []  # for each open brace, whether its branch is used
    for token in _TOKEN.finditer(text):
        name, operator = token["braced"] or token["bare"], token["operator"] or ""
        if name:
            yield Use(name, operator, all(taken))
        if token["braced"]:
            has_value = bool(values.get(name)) if operator.startswith(":") else name in values
            taken.append(has_value == operator.endswith("+"))
        elif token[0] == "}" and taken:
            taken.pop()
