# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Compose files as they are written, to say where something stands, and what docker compose changes in silence."""

from __future__ import annotations

import contextlib
import functools
import os
import re
import typing as t

from .documents import Extent, read_documents
from .env_files import check_env_file
from .install import ComposeError
from .limits import BROUGHT_MAX, DEPTH_MAX

# what has another value once YAML has read it as a number or a date
_NUMBER = re.compile(r"[-+.]?[0-9][0-9a-zA-Z_.+: -]*")
# where docker compose makes texts of numbers
_TEXTS = (
    "environment",
    "labels",
    "annotations",
    "sysctls",
    "build.args",
    "build.labels",
    "deploy.labels",
    "logging.options",
)
_COMMANDS = ("command", "entrypoint")
# what is escaped or in quotes; anywhere else these signs end a command that is one text
_QUOTED = re.compile(r"""\\.|'[^']*'|"(?:\\.|[^"\\])*"|`[^`]*`|\$\([^)]*\)""", re.DOTALL)
_ENDS = re.compile("[&;|<>]")


def inner(value: t.Any, path: t.Sequence[str]) -> t.Any:
    """Return the value at a path of keys in nested mappings; None if there is none."""
    for name in path:
        value = value.get(name) if isinstance(value, dict) else None
    return value


def _listed(value: t.Any) -> list[t.Any]:
    return value if isinstance(value, list) else [value] if value else []


def find_name(documents: t.Iterable[t.Any]) -> str:
    """Return the project's name as the last of these documents that has one writes it, or ""."""
    return str(next(filter(None, reversed([inner(one, ["name"]) for one in documents])), ""))


class _Scope(t.NamedTuple):
    """Where a document's paths begin, and the files with variables of the includes above it; later ones count more."""

    folder: str
    env_files: tuple[str, ...] = ()


class Source:
    """The files of a deployment, with those that they bring in by ``include`` and ``extends``. Raises ComposeError.

    :param files: the documents of each, by its path; later ones count more
    :param fill: gives a text with the values of its variables, which may also come from the given files
    :param shown: gives the name under which messages tell of a file
    :ivar brought_paths: of all further files that docker compose may read for them; None if that is not certain
    :ivar env_files: those from which included files may have variables
    :ivar warnings: about these and those of services, by their paths
    """

    def __init__(
        self,
        files: t.Mapping[str, t.Sequence[t.Any]],
        fill: t.Callable[[str, t.Sequence[str]], str] = lambda text, _env_files: text,
        shown: t.Callable[[str], str] = str,
    ) -> None:
        # many services may extend one file, and each text with a variable costs a run of docker compose
        self._filled, self._read, self._shown = functools.cache(fill), functools.cache(read_documents), shown
        self._first = next(iter(files), "")
        self._files: list[tuple[str, t.Any]] = []
        self._extent, self._brought = Extent(), 0
        self.brought_paths: set[str] | None = set()
        self.env_files: list[str] = []
        self.warnings: dict[str, list[str]] = {}
        for path, documents in files.items():
            for content in documents:
                self._add(path, content, _Scope(os.path.dirname(self._first)), ())

    def _fill(self, text: str, env_files: t.Sequence[str]) -> str:
        if "$" in text:
            self.brought_paths = None
        return self._filled(text, env_files)

    def _note_brought(self, path: str) -> None:
        if self.brought_paths is not None:
            self.brought_paths |= {path, os.path.normpath(path)}  # ".." behind a symbolic link may mean either

    def _locate(self, scope: _Scope, written: t.Any) -> str:
        if str(written).startswith("~"):
            self.brought_paths = None
        for folder in (scope.folder, os.path.dirname(self._first)):  # versions of docker compose differ in that
            self._note_brought(os.path.join(folder, str(written)))
        if "\0" in (path := self._fill(str(written), scope.env_files)):
            raise ComposeError(f"the path {path!r} holds a NUL: correct it")
        return os.path.normpath(os.path.join(scope.folder, os.path.expanduser(path)))

    def _count_brought(self, path: str, depth: int) -> None:
        """Count a use of ``include`` or ``extends`` that is below ``depth`` others."""
        self._brought += 1
        if depth >= DEPTH_MAX:
            raise ComposeError(f"{path}: include or extends is nested more than {DEPTH_MAX} deep: use fewer levels")
        if self._brought > BROUGHT_MAX:
            raise ComposeError(f"{path}: include and extends are used more than {BROUGHT_MAX:,} times: repeat less")

    def _check_env_file(self, path: str) -> None:
        self._note_brought(path)
        if path not in self.warnings:
            self.warnings[path] = check_env_file(path)

    def _check_service_env_files(self, service: t.Any, scope: _Scope) -> None:
        if inner(service, ["label_file"]):
            self.brought_paths = None
        paths = []
        for entry in _listed(inner(service, ["env_file"])):
            with contextlib.suppress(ComposeError):  # docker compose says best which variable a path lacks
                paths.append(self._locate(scope, inner(entry, ["path"]) or entry))
        for path in paths:
            self._check_env_file(path)

    def _add(self, path: str, content: t.Any, scope: _Scope, above: tuple[str, ...]) -> None:
        """Note a document behind what it brings in."""
        self._extent.add(path, content)
        entries = inner(content, ["include"])  # a text is null, or refused by docker compose
        for entry in entries if isinstance(entries, list) and path not in above else ():
            given = entry if isinstance(entry, dict) else {"path": entry}
            if above or given.get("project_directory"):  # where paths begin then is up to docker compose's version
                self.brought_paths = None
            paths, homes, env_files = (
                [self._locate(scope, one) for one in _listed(given.get(key))]
                for key in ("path", "project_directory", "env_file")
            )
            for one in paths:
                home = homes[0] if homes else os.path.dirname(paths[0])
                own = env_files or [os.path.join(home, ".env")]
                self._count_brought(path, len(above))
                self.env_files += own
                for env_file in own:
                    self._check_env_file(env_file)
                for included in self._read(one):
                    self._add(one, included, _Scope(home, (*own, *scope.env_files)), (*above, path))
        for name in _pairs(inner(content, ["services"])):
            self._check_service_env_files(inner(content, ["services", name]), scope)
            bases = self._list_bases(path, content, name, scope, ())
            self._files += [(place, {"services": {name: base}}) for place, base in bases]
        self._files.append((path, content))

    def _list_bases(
        self, path: str, content: t.Any, name: str, scope: _Scope, seen: tuple[tuple[str, str], ...]
    ) -> t.Iterator[tuple[str, t.Any]]:
        """Yield the services that one extends, directly or not, each with its file; the farthest comes first."""
        if (path, name) in seen or not (base := inner(content, ["services", name, "extends"])):
            return
        self._count_brought(path, len(seen))
        seen, documents = (*seen, (path, name)), [content]
        name = self._fill(str(inner(base, ["service"]) or base), scope.env_files)
        if file := inner(base, ["file"]):
            path = self._locate(scope, file)
            documents, scope = self._read(path), scope._replace(folder=os.path.dirname(path))
        for one in documents:
            yield from self._list_bases(path, one, name, scope, seen)
            service = inner(one, ["services", name])
            self._extent.add(path, service)
            self._check_service_env_files(service, scope)
            yield path, service

    def contents(self) -> list[t.Any]:
        """Return the content of each document, with all scalars as texts."""
        return [content for _path, content in self._files]

    def file_of(self, path: str) -> str:
        """Return the file that has the value at a path such as ``services.web.image``, or most of that path."""
        words = path.split(".")
        for count in range(len(words), 0, -1):
            for name, content in reversed(self._files):
                if inner(content, words[:count]) is not None:
                    return self._shown(name)
        return self._shown(self._first)

    def values(self, *path: str) -> list[t.Any]:
        """Return the value at a path in each file that has it; later files override earlier ones."""
        return [value for content in self.contents() if (value := inner(content, path)) is not None]

    def commands(self, name: str) -> dict[str, str]:
        """Return a service's command and entrypoint by their keys, if they are written as one text."""
        written = {key: value for key in _COMMANDS for value in self.values("services", name, key)}
        return {key: value for key, value in written.items() if isinstance(value, str)}

    def list_variables(self, name: str) -> set[str]:
        """Return the names of the variables to which a service's ``environment`` gives a value."""
        return {key for layer in self.values("services", name, "environment") for key in _pairs(layer)}

    def entries(self, name: str, key: str) -> list[t.Any]:
        """Return the items that all files have in one list of a service."""
        return [entry for value in self.values("services", name, key) for entry in _listed(value)]

    def changes(
        self, name: str, service: t.Mapping[str, t.Any], filled: t.Mapping[str, str] | None = None
    ) -> t.Iterator[tuple[str, str]]:
        """Yield each key of a service that docker compose reads otherwise than it looks, with a warning.

        No sentence has a value, as each may be a password.

        :param service: what docker compose has made of it
        :param filled: commands with the values of their variables, by how they are written
        """
        for key, command in self.commands(name).items():
            if _ENDS.search(_QUOTED.sub("", (filled or {}).get(command, command))):
                sentence = f"service {name} gets only the text before the first unquoted &, ;, |, < or >"
                hint = "put it in quotes, or write the command as a list of words"
                yield key, f"{sentence}, even one from a variable: {hint}"
        for key in _TEXTS:
            layers = self.values("services", name, *key.split("."))
            written = {variable: text for layer in layers for variable, text in _pairs(layer).items()}
            for variable, value in (inner(service, key.split(".")) or {}).items():
                text = written.get(variable)
                if isinstance(text, str) and text != str(value) and _NUMBER.fullmatch(text):
                    sentence = f"the value of {variable} is read as a number or date, which changes it"
                    yield f"{key}.{variable}", f"{sentence}: put it in quotes"
        for key in ("configs", "secrets"):
            modes = {inner(entry, ["mode"]) for entry in self.entries(name, key)}
            for entry in service.get(key) or ():
                if isinstance(mode := entry.get("mode"), int) and f"0{mode}" in modes:  # docker compose 2.26
                    yield key, f'mode "0{mode}" is read as a decimal number, which is {mode:04o}: remove the quotes'


def _pairs(value: t.Any) -> dict[str, t.Any]:
    """A mapping, also of one that is written as a list."""
    if isinstance(value, list):
        return dict(str(item).split("=", 1) for item in value if "=" in str(item))
    return value if isinstance(value, dict) else {}
