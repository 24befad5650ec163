# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Command lines as unit files hold them."""

from __future__ import annotations

import re
import typing as t

from ...common.unit import file as _unit_file

# what a line has room for, beside the option's name and what continues the line
_MAX = _unit_file.LINE_MAX - len("ExecStart= \\\n")


def word(text: str) -> str:
    """Return one argument, quoted as systemd.syntax(7) requires. Specifiers such as ``%i`` keep their meaning."""
    text = text.replace("$", "$$")
    if text and re.fullmatch(r"[A-Za-z0-9%_./:=@,+^{}$*?!~&|()<>-]+", text) and not text.startswith("-/"):
        return text
    return '"' + text.replace("\\", "\\\\").replace('"', '\\"').replace("\n", "\\n") + '"'


def command(words: t.Iterable[str]) -> str:
    """Return the value of ``ExecStart=`` for these arguments, continued wherever a line would be too long."""
    lines: list[str] = []
    for text in map(word, words):
        if lines and len(f"{lines[-1]} {text}".encode()) <= _MAX:
            lines[-1] += f" {text}"
        else:
            lines.append(text)
    return " \\\n".join(lines)
