# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Reads a project's compose files."""

from __future__ import annotations

import json
import os
import re
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import field
from types import MappingProxyType
from typing import Any

from ..common.lazy_dataclass import dataclass
from ..messages.secrets import find_placeholders, make_placeholder
from . import keys, program
from .documents import read_documents
from .install import ComposeError
from .source import Source, find_name

_UNSET = re.compile(r'The "(\w+)" variable is not set')
# what everybody has left from older days
_OBSOLETE = "`version` is obsolete"
_SURROGATE = re.compile("[\ud800-\udfff]")


@dataclass(frozen=True)
class Config:
    """Compose files as ``docker compose config`` has read them, and as they are written.

    :class:`~.report.Project` describes the first four fields.

    :ivar unset: names of the variables that the files use, and that have no value
    :ivar warnings: docker compose's own, and those about files with variables
    :ivar ignored: names of the secrets that also have a value on this computer, which is not used
    """

    model: Mapping[str, Any]
    folder: str
    variables: Mapping[str, str]
    filled: Mapping[str, str]
    source: Source
    unset: Sequence[str]
    warnings: Sequence[str]
    ignored: Sequence[str] = ()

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


@dataclass(frozen=True)
class Selection:
    """Which compose files are read, and with which variables.

    :ivar paths: of files, or of folders with the usual ones; several are merged
    :ivar folder: where relative paths begin
    :ivar name: of the application; "" for the one that docker compose gives it
    :ivar variables: for the files, beside those of the environment and of ``.env``
    :ivar env_files: paths of files with variables, in place of ``.env``
    """

    paths: Sequence[str]
    folder: str = "."
    name: str = ""
    variables: Mapping[str, str] = field(default_factory=dict)
    env_files: Sequence[str] = ()

    def _locate(self, path: str) -> str:
        return os.path.abspath(os.path.join(self.folder, os.path.expanduser(path)))

    def _open_files(self, more_variables: Mapping[str, str]) -> tuple[dict[str, list[Any]], program.Compose]:
        files = [file for path in self.paths for file in program.files_of(self._locate(path), self.variables)]
        variables, env_files = {**self.variables, **more_variables}, [*map(self._locate, self.env_files)]
        compose = program.Compose(files, self.name, variables, env_files)
        return {path: read_documents(path) for path in files}, compose

    def open(self, more_variables: Mapping[str, str] = MappingProxyType({})) -> tuple[Source, program.Compose]:
        """Return the files as they are written, and docker compose for them. Raises ComposeError."""
        files, compose = self._open_files(more_variables)

        def fill(text: str, env_files: Sequence[str]) -> str:
            project = self.read_name() if "COMPOSE_PROJECT_NAME" in text else "unnamed"
            return compose.filled([text], project, env_files).get(text, text)

        def shown(path: str) -> str:
            return min(os.path.relpath(path, self.folder), os.path.relpath(path), path, key=len)

        return Source(files, fill, shown), compose

    def read_name(self) -> str:
        """Return the application's name, also while variables of its services are missing. Raises ComposeError."""
        if self.name:
            return self.name
        files, compose = self._open_files({})
        return compose.name_project(find_name(one for documents in files.values() for one in documents))


def _use_secrets(model: dict[str, Any], source: Source, secrets: Collection[str]) -> set[str]:
    """Put secrets in place of the values that ``env_file`` has for their names, and return those names."""
    replaced = set()
    for name, service in model["services"].items():
        variables, written = service.get("environment") or {}, source.list_variables(name)
        for key in [key for key in variables if key in secrets and key not in written]:
            if not find_placeholders(str(variables[key])):
                variables[key] = make_placeholder(key)
                replaced.add(key)
    return replaced


def _find_invalid_text(value: Any, place: tuple[str, ...] = ()) -> Iterator[str]:
    """Yield the place of each text with bytes that are not UTF-8, such as ``services.db.environment.PASSWORD``."""
    if isinstance(value, dict):
        for key, inner in value.items():
            yield from _find_invalid_text(inner, (*place, key))
    elif isinstance(value, list):
        for inner in value:
            yield from _find_invalid_text(inner, place)
    elif isinstance(value, str) and _SURROGATE.search(value):
        yield ".".join(place)


def read_config(selection: Selection, secrets: Collection[str] = ()) -> Config:
    """Have docker compose read files. Raises ComposeError, with a sentence in each of its arguments.

    :param secrets: the names of those that the cluster has, which count more than any variable
    """
    variables = [name for name in secrets if re.fullmatch(r"\w+", name)]
    source, compose = selection.open({name: make_placeholder(name) for name in variables})
    try:
        model, said = compose.model(repr(source.contents()), source.brought_paths)
    except ComposeError as error:
        is_key = "additional propert" in str(error).lower()
        raise ComposeError(str(error), *(_find_unknown_keys(source, str(error)) if is_key else ())) from None
    entries = [entry for key in ("configs", "secrets") for entry in (model.get(key) or {}).values()]
    needed = {entry["environment"] for entry in entries if entry.get("environment")}
    commands = {text for service in model["services"] for text in source.commands(service).values()}
    ignored = _use_secrets(model, source, variables)
    if used := find_placeholders(json.dumps(model)) | needed.intersection(variables):
        ignored |= {name for name, value in selection.open()[1].variables(used, model["name"]).items() if value}
    values = compose.variables(needed, model["name"]) if needed else {}
    try:
        filled = compose.filled(commands, model["name"], source.env_files)
    except ComposeError:  # docker compose has accepted the files, so warnings go by the commands as they are written
        filled = {}
    # docker compose hides such bytes when it splits a command into words
    unsplit = {
        name: {key: filled.get(text) for key, text in source.commands(name).items()} for name in model["services"]
    }
    if places := [*_find_invalid_text([model, values, {"services": unsplit}])]:
        hint = "save .env or the env_file that has its value as UTF-8"
        raise ComposeError(*(f"{place} gets bytes that are not UTF-8: {hint}" for place in dict.fromkeys(places)))
    warnings = [text for text in said if _OBSOLETE not in text and not _UNSET.search(text)]
    warnings += [text for texts in (compose.warnings | source.warnings).values() for text in texts]
    return Config(
        model,
        compose.folder,
        values,
        filled,
        source,
        sorted({match[1] for text in said if (match := _UNSET.search(text))}),
        warnings,
        sorted(ignored),
    )
