# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The limits of compose files and of files with variables. They are checked before docker compose reads any.

A compose file is UTF-8, or UTF-16 with a byte order mark, and its lines may end with CR alone. Windows-1252 in ``.env``
or an ``env_file`` is refused only if a service gets such a value.
"""

from __future__ import annotations

from .install import ComposeError

#: Bytes of one file.
FILE_MAX = 1_000_000
#: Keys and values that are written in one file. PyYAML takes up to a second for them.
WRITTEN_MAX = 25_000
#: Keys and values of all files, and their characters, with each alias and variable replaced by what it stands for.
VALUES_MAX, TEXT_MAX = 200_000, 10_000_000
#: Levels of values inside each other; also of files that include, and of services that extend, each other.
DEPTH_MAX = 50
#: Uses of ``include`` and ``extends``.
BROUGHT_MAX = 5_000


def read_file(path: str) -> bytes:
    """Return the content of a file. Raises OSError, and ComposeError if it is too large or has no end."""
    with open(path, "rb") as file:
        content = file.read(FILE_MAX + 1)
    if len(content) > FILE_MAX:
        raise ComposeError(f"{path}: it has more than {FILE_MAX:,} bytes: check the path, or move data to other files")
    return content
