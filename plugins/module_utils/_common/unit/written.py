# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Reads a unit file that a user has written, more strictly than fleetd reads what it has stored."""

from __future__ import annotations

from .file import KNOWN_KEYS, SECTION, UnitFileError, check_options, check_requirements, parse_unit
from .option import UnitOption
from .quadlet import quadlet_options

#: Bytes of a unit file; fleetd takes no larger request.
UNIT_MAX = 1024 * 1024
_KEYS = {key.lower(): key for key in KNOWN_KEYS}


def check_written(text: str | bytes) -> None:
    """Raise UnitFileError for a file that is too large, or of which a part would be ignored for how it is saved."""
    content = text.encode("utf-8", "surrogatepass") if isinstance(text, str) else text
    if len(content) > UNIT_MAX:
        raise UnitFileError(f"the file is larger than {UNIT_MAX} bytes")
    if b"\r" in content.rstrip() and b"\n" not in content.rstrip():
        raise UnitFileError("its lines end with CR alone: save it with LF line ends", 1)


def find_misspelling(option: UnitOption) -> str:
    """Return why fleet would ignore a requirement for its case or spaces, with the fix; "" if it would not.

    Only content that is to be stored is refused for it: a correction would restart or move a unit that runs.
    """
    if option.section != SECTION:
        is_meant = "".join(option.section.split()).lower() == SECTION.lower()
        return f"[{option.section}] would be ignored: write [{SECTION}]" if is_meant else ""
    key = _KEYS.get(option.name.lower(), option.name)
    return f"{option.name}= in [{SECTION}] would be ignored: write {key}=" if key != option.name else ""


def parse_written(name: str, text: str | bytes) -> list[UnitOption]:
    """Return the options of the file of the unit with this name. Raises UnitFileError."""
    check_written(text)
    options = quadlet_options(name, parse_unit(text))
    check_options(options)
    check_requirements(options)
    return options
