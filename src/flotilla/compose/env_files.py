# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Checks ``.env`` and the files of ``env_file`` for what docker compose misreads, or rejects without naming the cause.

docker compose alone gives the values. No sentence here has one, as each may be a password.
"""

from __future__ import annotations

import os
import re
from collections.abc import Iterator
from pathlib import Path

from .install import ComposeError
from .limits import TEXT_MAX, read_file

_ASSIGNMENT = re.compile(rb"^(?:\xef\xbb\xbf)?[ \t]*(?:export[ \t]+)?([\w.-]+)[ \t]*[=:][ \t]*(.*)", re.MULTILINE)
_REFERENCE = re.compile(rb"\$\{?(\w+)")


def _list_surprises(content: bytes) -> Iterator[tuple[int, str]]:
    """Yield the position of each value that gets more than it seems to have, with a sentence."""
    for found in _ASSIGNMENT.finditer(content):
        name, value = found[1].decode(), found[2]
        if (quote := value[:1]) not in (b"'", b'"'):
            if b"\t#" in value.partition(b" #")[0]:
                yield found.start(), f"the comment behind {name} is part of its value: put a space before #, not a tab"
        elif value.endswith(b"\r") and value.count(quote) == 1:
            yield found.start(), f"the lines of {name} keep their carriage returns: save the file with LF line ends"


def _measure_values(content: bytes) -> int:
    """Return how many bytes the values have once they are filled into each other, or a number above TEXT_MAX."""
    sizes: dict[bytes, int] = {}
    total = 0
    for name, value in _ASSIGNMENT.findall(content):
        references = () if value.startswith(b"'") else _REFERENCE.findall(value)
        sizes[name] = len(value) + sum(sizes.get(other, 0) for other in references)
        if (total := total + sizes[name]) > TEXT_MAX:
            break
    return total


def check_content(path: str, content: bytes) -> list[str]:
    """Return a warning for the first value that is not what it looks like. Raises ComposeError. Pure.

    Such a value is not refused: docker compose gives it to containers too, so their data may depend on it.
    """
    if b"\0" in content:
        raise ComposeError(f"{path}: it is UTF-16, or no text: save it as UTF-8")
    if b"\r" in content.rstrip() and b"\n" not in content.rstrip():
        raise ComposeError(f"{path}: its lines end with CR alone: save it with LF line ends")
    if _measure_values(content) > TEXT_MAX:
        raise ComposeError(f"{path}: its variables grow to more than {TEXT_MAX:,} characters: repeat them less often")
    for position, sentence in _list_surprises(content):
        line = content.count(b"\n", 0, position) + 1
        return [f"{path}:{line}: {sentence}"]
    return []


def check_env_file(path: str) -> list[str]:
    """Return the warnings about a file with variables. Raises ComposeError."""
    try:
        # what a pipe gives, as that of a password manager, can be read only once
        return [] if Path(path).is_fifo() else check_content(os.path.normpath(path), read_file(path))
    except (OSError, ValueError):  # docker compose knows whether it needs the file
        return []
