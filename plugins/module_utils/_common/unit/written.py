# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Reads a unit file that a user has written, more strictly than fleetd reads what it has stored."""

from __future__ import annotations

from .file import SECTION, UnitFileError, check_options, check_requirements, parse_unit
from .option import UnitOption
from .quadlet import quadlet_options

#: Bytes of a unit file; fleetd takes no larger request.
UNIT_MAX = 1024 * 1024


def check_written(text: str | bytes) -> None:
    """Raise UnitFileError for a file that is too large, or of which a part would be ignored for how it is saved."""
    content = text.encode("utf-8", "surrogatepass") if isinstance(text, str) else text
    if len(content) > UNIT_MAX:
        raise UnitFileError(f"the file is larger than {UNIT_MAX} bytes")
    if b"\r" in content.rstrip() and b"\n" not in content.rstrip():
        raise UnitFileError("its lines end with CR alone: save it with LF line ends", 1)
    for number, line in enumerate(content.decode("utf-8-sig", "replace").split("\n"), 1):
        heading = line.strip()
        if heading != f"[{SECTION}]" and "".join(heading.split()).lower() == f"[{SECTION.lower()}]":
            raise UnitFileError(f"{heading} would be ignored: write [{SECTION}]", number)


def parse_written(name: str, text: str | bytes) -> list[UnitOption]:
    """Return the options of the file of the unit with this name. Raises UnitFileError."""
    check_written(text)
    options = quadlet_options(name, parse_unit(text))
    check_options(options)
    check_requirements(options)
    return options
