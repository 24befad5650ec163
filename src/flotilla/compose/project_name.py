# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Tells a project's name without docker compose where that is certain, which halves the time of most commands."""

from __future__ import annotations

import os
import re
from collections.abc import Sequence

from .install import ComposeError
from .limits import read_file

#: Names of a folder's files, each with those that add to it.
NAMES = ("compose.yaml", "compose.yml", "docker-compose.yml", "docker-compose.yaml")
_MORE = ("compose.override.yml", "compose.override.yaml", "docker-compose.override.yml", "docker-compose.override.yaml")
#: What flotilla adds to a folder's files, and docker compose does not read.
OWN_FILE = "compose.flotilla.yaml"
_SETTINGS = re.compile("COMPOSE_(PROJECT_NAME|FILE|ENV_FILES)")
_KEY = re.compile(r"([\w.-]+):(?:\s|$)")
_NAME = re.compile(r"""name: +(["']?)([a-z][a-z0-9_-]*)\1(?: +#.*)? *""")


def list_usual_files(folder: str) -> list[str]:
    """Return a folder's compose file, and the one that overrides it; nothing if it has none."""
    present = [[name for name in names if os.path.exists(os.path.join(folder, name))][:1] for names in (NAMES, _MORE)]
    return [os.path.join(folder, name) for names in present for name in names] if present[0] else []


def _read(path: str) -> str:
    return read_file(path).decode()


def _find_written_name(text: str) -> str | None:
    """Return the ``name`` of a file, or "" if it has none; None unless its top level is plain enough to tell."""
    lines = [line for line in text.splitlines() if line.strip() and not line.lstrip().startswith("#") and line != "---"]
    name = ""
    for number, line in enumerate(lines):
        if number and line[0] in " -":
            continue
        if not (key := _KEY.match(line)):
            return None
        if key[1] == "name":
            goes_on = any(one.startswith(" ") for one in lines[number + 1 : number + 2])
            if goes_on or not (match := _NAME.fullmatch(line)):
                return None
            name = match[2]
    return name


def find_plain_name(paths: Sequence[str]) -> str:
    """Return the name that docker compose gives to these files or folders; "" if it has to be asked."""
    whole = [os.path.abspath(os.path.expanduser(path)) for path in paths]
    files = [file for path in whole for file in (list_usual_files(path) if os.path.isdir(path) else [path])]
    if not files or any(map(_SETTINGS.fullmatch, os.environ)):
        return ""
    folder = os.path.dirname(files[0])
    try:
        if os.path.exists(variables := os.path.join(folder, ".env")) and _SETTINGS.search(_read(variables)):
            return ""
        names = [_find_written_name(_read(file)) for file in files]
    except (OSError, ValueError, ComposeError):  # the full reading says what is wrong
        return ""
    if None in names:
        return ""
    return next(filter(None, reversed(names)), re.sub("[^a-z0-9_-]", "", os.path.basename(folder).lower()).lstrip("_-"))
