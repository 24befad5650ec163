# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Reads a project's compose files. It imports little, as most commands need only the application's name from them."""

from __future__ import annotations

import contextlib
import os
import re
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from . import keys, program
from .install import ComposeError
from .source import Source

_UNSET = re.compile(r'The "(\w+)" variable is not set')
# what everybody has left from older days
_OBSOLETE = "`version` is obsolete"


@dataclass(frozen=True)
class Config:
    """Compose files as ``docker compose config`` has read them, and as they are written.

    :class:`~.report.Project` describes the first four fields.

    :ivar unset: names of the variables that the files use, and that have no value
    :ivar warnings: docker compose's own
    """

    model: Mapping[str, Any]
    folder: str
    variables: Mapping[str, str]
    filled: Mapping[str, str]
    source: Source
    unset: Sequence[str]
    warnings: Sequence[str]

    @property
    def name(self) -> str:
        return str(self.model["name"])


def _find_unknown_keys(source: Source, said: str) -> list[str]:
    """Return an error for each further unknown key: docker compose, whose message is ``said``, names only one."""
    from .report import Report

    report, reported = Report(source), set(re.findall(r"[\w-]+", said))
    for content in source.contents():
        for place in keys.places(content):
            if not place.key and not reported.issuperset(place.path.split(".")):
                report.refuse(place.path, "this key is also unknown: correct or remove it")
    return report.errors


def _text_of(path: str) -> str:
    # docker compose reads the file next, and reports what is wrong with it
    with contextlib.suppress(OSError, ValueError), open(path, encoding="utf-8") as file:
        return file.read()
    return ""


def read_config(paths: Iterable[str], folder: str, name: str, variables: Mapping[str, str]) -> Config:
    """Have docker compose read files. Raises ComposeError, with a sentence in each of its arguments.

    :param paths: of files, or of folders with the usual ones; several are merged
    :param folder: where relative paths begin
    :param name: of the application; "" for the one that docker compose gives it
    :param variables: for the files, beside those of the environment and of ``.env``
    """
    whole = (os.path.abspath(os.path.join(folder, os.path.expanduser(path))) for path in paths)
    files = [file for path in whole for file in program.files_of(path, variables)]

    def shown(path: str) -> str:
        return min(os.path.relpath(path, folder), os.path.relpath(path), path, key=len)

    source = Source({path: _text_of(path) for path in files}, _text_of, shown)
    compose = program.Compose(files, name, variables)
    try:
        model, said = compose.model(repr(source.contents()))
    except ComposeError as error:
        is_key = "additional propert" in str(error).lower()
        raise ComposeError(str(error), *(_find_unknown_keys(source, str(error)) if is_key else ())) from None
    entries = [entry for key in ("configs", "secrets") for entry in (model.get(key) or {}).values()]
    needed = {entry["environment"] for entry in entries if entry.get("environment")}
    commands = {text for service in model["services"] for text in source.commands(service).values()}
    values = compose.variables(needed, model["name"]) if needed else {}
    return Config(
        model,
        compose.folder,
        values,
        compose.filled(commands, model["name"], source.env_files),
        source,
        sorted({match[1] for text in said if (match := _UNSET.search(text))}),
        [text for text in said if _OBSOLETE not in text and not _UNSET.search(text)],
    )
