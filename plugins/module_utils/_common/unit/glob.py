# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Globs for names of units, as Go's path.Match has them."""

from __future__ import annotations

import re
from functools import lru_cache

_CHAR = r"\\.|[^\\\]-]"
_RANGE = re.compile(rf"({_CHAR})(?:-({_CHAR}))?", re.DOTALL)
_TOKEN = re.compile(rf"\[(?:\^|(?!\^))(?:{_RANGE.pattern})+\]|\\.|.", re.DOTALL)


def _one_character(token: str) -> str:
    """The regular expression for a part of a glob that is no star."""
    if token == "?":
        return "[^/]"
    if not token.startswith("["):
        return re.escape(token[-1])
    negated = token.startswith("[^")
    ends = [(low[-1], (high or low)[-1]) for low, high in _RANGE.findall(token[1 + negated : -1])]
    ranges = "|".join(f"[{re.escape(low)}-{re.escape(high)}]" for low, high in ends if low <= high) or "(?!)"
    return f"(?!{ranges})." if negated else f"(?:{ranges})"


@lru_cache(maxsize=1024)
def _compiled(glob: str) -> re.Pattern[str] | None:
    """None when the glob is malformed."""
    chunks = [""]
    for token in (match[0] for match in _TOKEN.finditer(glob)):
        if token in ("[", "\\"):
            return None
        if token == "*":
            chunks.append("")
        else:
            chunks[-1] += _one_character(token)
    first, *starred = chunks
    # As in Go, a star ends where its chunk first fits. A lookahead is never tried again, so many stars stay fast.
    middle = "".join(f"(?=(?P<c{at}>[^/]*?{chunk}))(?P=c{at})" for at, chunk in enumerate(starred[:-1]))
    return re.compile(first + middle + (f"[^/]*{starred[-1]}" if starred else ""), re.DOTALL)


def glob_match(pattern: str, name: str) -> bool:
    """Whether the shell glob matches the whole name, by the rules of Go's ``path.Match``.

    ``*`` and ``?`` do not match a slash, ``[^a-z]`` negates, a backslash quotes. A malformed glob
    matches nothing.
    """
    compiled = _compiled(pattern)
    return compiled is not None and compiled.fullmatch(name) is not None
