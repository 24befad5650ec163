# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Compose files as they are written, to say where something stands, and what docker compose changes in silence."""

from __future__ import annotations

import re
import shlex
import typing as t

import yaml

# what has another value once YAML has read it as a number or a date
_NUMBER = re.compile(r"[-+.]?[0-9][0-9a-zA-Z_.+: -]*")
# where docker compose makes texts of numbers
_TEXTS = ("environment", "labels", "annotations", "sysctls")
# unquoted, each ends a command that is one text
_ENDS = "&;|<>"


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


def _inner(value: t.Any, path: t.Sequence[str]) -> t.Any:
    for name in path:
        value = value.get(name) if isinstance(value, dict) else None
    return value


class Source:
    """The files of a deployment.

    :arg texts: by the name under which messages tell of the file; later ones count more
    """

    def __init__(self, texts: t.Mapping[str, str]) -> None:
        self._files = {name: _read(text) for name, text in texts.items()}

    def file_of(self, path: str) -> str:
        """The file that has the value at a path such as C(services.web.image), or as much of it as any."""
        words = path.split(".")
        for count in range(len(words), 0, -1):
            for name, content in reversed(self._files.items()):
                if _inner(content, words[:count]) is not None:
                    return name
        return next(iter(self._files), "")

    def value(self, *path: str) -> t.Any:
        """What is written there in the last file that has it, None when none has."""
        values = [_inner(content, path) for content in self._files.values()]
        return next((value for value in reversed(values) if value is not None), None)

    def changes(self, name: str, service: t.Mapping[str, t.Any]) -> t.Iterator[tuple[str, str]]:
        """What has another meaning than it looks like: keys of the service, each with a sentence.

        :arg service: what docker compose has made of it
        """
        for key in ("command", "entrypoint"):
            written = self.value("services", name, key)
            if lost := _lost(written, service.get(key) or []) if isinstance(written, str) else "":
                yield key, f"all from {lost} on is dropped: put it in quotes, or write the command as a list of words"
        for key in _TEXTS:
            written = _pairs(self.value("services", name, key))
            for variable, value in (service.get(key) or {}).items():
                text = written.get(variable)
                if isinstance(text, str) and text != value and _NUMBER.fullmatch(text):
                    # without the value, which may be a password
                    sentence = (
                        f"the value of {variable} is read as a number or date, which changes it: put it in quotes"
                    )
                    yield f"{key}.{variable}", sentence
        for key in ("configs", "secrets"):
            modes = {_inner(entry, ["mode"]) for entry in self.value("services", name, key) or ()}
            for entry in service.get(key) or ():
                if isinstance(mode := entry.get("mode"), int) and f"0{mode}" in modes:  # docker compose 2.26
                    yield key, f'mode "0{mode}" is read as a decimal number, which is {mode:04o}: leave out the quotes'


def _pairs(value: t.Any) -> dict[str, t.Any]:
    """A mapping, also of one that is written as a list."""
    if isinstance(value, list):
        return dict(str(item).split("=", 1) for item in value if "=" in str(item))
    return value if isinstance(value, dict) else {}


def _lost(written: str, words: t.Sequence[str]) -> str:
    """The unquoted character at which a command was cut, with what follows it; "" when all of it is there."""
    lexer = shlex.shlex(written, posix=True, punctuation_chars=_ENDS)
    lexer.whitespace_split, lexer.commenters = True, ""
    try:
        parts = list(lexer)
    except ValueError:  # a quote is open
        return ""
    cut = next((index for index, part in enumerate(parts) if part and not part.strip(_ENDS)), len(parts))
    return " ".join(parts[cut:]) if cut < len(parts) and len(words) <= cut else ""
