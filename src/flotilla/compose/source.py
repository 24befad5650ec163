# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Compose files as they are written, to say where something stands, and what docker compose changes in silence."""

from __future__ import annotations

import os
import re
import typing as t

import yaml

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


class _Texts(yaml.SafeLoader):
    """Takes each value as the text that it is written as; anchors and merges keep their meaning."""


_Texts.yaml_implicit_resolvers = {"<": yaml.SafeLoader.yaml_implicit_resolvers["<"]}


def _plain(loader: _Texts, _tag: str, node: yaml.Node) -> t.Any:
    """What has a tag such as !override."""
    if isinstance(node, yaml.MappingNode):
        return loader.construct_mapping(node, deep=True)
    if isinstance(node, yaml.SequenceNode):
        return loader.construct_sequence(node, deep=True)
    return loader.construct_scalar(t.cast("yaml.ScalarNode", node))


_Texts.add_multi_constructor("!", _plain)


def _read(text: str) -> t.Any:
    try:
        return yaml.load(text, Loader=_Texts)
    except yaml.YAMLError:  # docker compose has read it, so its own reader is the one that counts
        return {}


def inner(value: t.Any, path: t.Sequence[str]) -> t.Any:
    """Return the value at a path of keys in nested mappings; None if there is none."""
    for name in path:
        value = value.get(name) if isinstance(value, dict) else None
    return value


def _listed(value: t.Any) -> list[t.Any]:
    return value if isinstance(value, list) else [value] if value else []


class Source:
    """The files of a deployment, with those that they bring in by ``include`` and ``extends``.

    :param texts: by their paths; later ones count more
    :param text_of: gives the text of another file, "" when it cannot be had
    :param shown: gives the name under which messages tell of a file
    :ivar name: of the project as it is written, or ""
    :ivar env_files: those from which included files may have variables
    """

    def __init__(
        self,
        texts: t.Mapping[str, str],
        text_of: t.Callable[[str], str] = lambda _path: "",
        shown: t.Callable[[str], str] = str,
    ) -> None:
        self._text_of, self._shown = text_of, shown
        self._first = next(iter(texts), "")
        self._files: list[tuple[str, t.Any]] = []
        self.env_files: list[str] = []
        for path, text in texts.items():
            self._add(path, _read(text), os.path.dirname(self._first), ())
        names = (inner(content, ["name"]) for path, content in reversed(self._files) if path in texts)
        self.name = str(next(filter(None, names), ""))

    def _add(self, path: str, content: t.Any, folder: str, above: tuple[str, ...]) -> None:
        """Note a file behind what it brings in, whose paths begin in the folder."""
        for entry in _listed(inner(content, ["include"])) if path not in above else ():
            given = entry if isinstance(entry, dict) else {"path": entry}
            paths, homes, env_files = (
                [os.path.normpath(os.path.join(folder, str(one))) for one in _listed(given.get(key))]
                for key in ("path", "project_directory", "env_file")
            )
            for one in paths:
                home = homes[0] if homes else os.path.dirname(paths[0])
                self.env_files += env_files or [os.path.join(home, ".env")]
                self._add(one, _read(self._text_of(one)), home, (*above, path))
        for name in _pairs(inner(content, ["services"])):
            bases = list(self._bases(path, content, name, folder))
            self._files += [(place, {"services": {name: base}}) for place, base in reversed(bases)]
        self._files.append((path, content))

    def _bases(self, path: str, content: t.Any, name: str, folder: str) -> t.Iterator[tuple[str, t.Any]]:
        """The service that one extends, that which this one extends, and so on, each with its file."""
        seen = set()
        while (path, name) not in seen and (base := inner(content, ["services", name, "extends"])):
            seen.add((path, name))
            name = str(inner(base, ["service"]) or base)
            if file := inner(base, ["file"]):
                path = os.path.normpath(os.path.join(folder, str(file)))
                content, folder = _read(self._text_of(path)), os.path.dirname(path)
            yield path, inner(content, ["services", name])

    def contents(self) -> list[t.Any]:
        """Return the content of each file, with all scalars as texts."""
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
