# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Reads the YAML of compose files, with each scalar as the text that it is written as."""

from __future__ import annotations

from itertools import chain
from typing import Any

import yaml

from .install import ComposeError
from .limits import DEPTH_MAX, TEXT_MAX, VALUES_MAX, WRITTEN_MAX, read_file

_TOO_DEEP = f"its values are nested more than {DEPTH_MAX} deep: use fewer levels, and no alias inside its own anchor"


class Extent:
    """Counts keys and values as docker compose will hold them, with a copy for each alias."""

    def __init__(self) -> None:
        self._values = self._characters = 0

    def add(self, path: str, value: Any, depth: int = 1) -> None:
        """Count a file's YAML node, or the data made of one, with all below it. Raises ComposeError past a limit."""
        if isinstance(value, yaml.MappingNode):
            value = chain.from_iterable(value.value)
        elif isinstance(value, yaml.Node):
            value = value.value
        elif isinstance(value, dict):
            value = chain.from_iterable(value.items())
        self._values += 1
        self._characters += len(value) if isinstance(value, str) else 0
        if depth > DEPTH_MAX:
            raise ComposeError(f"{path}: {_TOO_DEEP}")
        if self._values > VALUES_MAX or self._characters > TEXT_MAX:
            limit = f"{VALUES_MAX:,} keys and values" if self._values > VALUES_MAX else f"{TEXT_MAX:,} characters"
            raise ComposeError(f"{path}: aliases, include and extends give more than {limit}: repeat less")
        if value is not None and not isinstance(value, str):
            for inner in value:
                self.add(path, inner, depth + 1)


class _Loader(yaml.SafeLoader):
    """Reads YAML as docker compose does. Ignores tags other than ``!reset``; anchors and merges keep their meaning.

    libyaml is no choice: it refuses "[a, remote:]", cannot be adapted, and is not part of every PyYAML.
    """

    def __init__(self, path: str, content: bytes | str) -> None:
        super().__init__(content)
        self._path, self._extent, self._written, self._depth = path, Extent(), 0, 0

    def peek(self, index: int = 0) -> str:
        """Return a character as the scanner is to judge it. Values are copied from the text, so they keep theirs."""
        found: str = super().peek(index)
        # PyYAML takes no tab for white space, and inside brackets it ends a word at a question mark
        return " " if found == "\t" else "_" if found == "?" and index else found

    def compose_document(self) -> yaml.Node | None:
        anchors = self.anchors
        node = super().compose_document()
        self.anchors = anchors  # docker compose keeps them for the file's later documents
        self._extent.add(self._path, node)  # before it is constructed, which copies what "<<" merges
        return node

    def compose_node(self, parent: Any, index: Any) -> Any:
        if not self.check_event(yaml.AliasEvent):
            # YAML lets an anchor be defined again; PyYAML does not
            self.anchors.pop(self.peek_event().anchor, None)  # type: ignore[no-untyped-call]
        self._written += 1
        if self._written > WRITTEN_MAX:
            raise ComposeError(f"{self._path}: it has more than {WRITTEN_MAX:,} keys and values: split the application")
        if self._depth == DEPTH_MAX:
            raise ComposeError(f"{self._path}: {_TOO_DEEP}")
        self._depth += 1
        node = super().compose_node(parent, index)
        self._depth -= 1
        return node

    def construct_untagged(self, node: Any) -> Any:
        if isinstance(node, yaml.MappingNode):
            return self.construct_mapping(node)
        return self.construct_sequence(node) if isinstance(node, yaml.SequenceNode) else node.value


# docker compose does not look at what is reset; an empty text still overrides what earlier files have
_Loader.yaml_constructors = {None: _Loader.construct_untagged, "!reset": lambda _loader, _node: ""}
# docker compose takes \' between double quotes, which YAML does not
_Loader.ESCAPE_REPLACEMENTS = {**yaml.SafeLoader.ESCAPE_REPLACEMENTS, "'": "'"}  # type: ignore[misc]
_Loader.yaml_implicit_resolvers = {"<": yaml.SafeLoader.yaml_implicit_resolvers["<"]}


def parse_documents(path: str, content: bytes | str) -> list[Any]:
    """Return the documents of a file's content; later ones override earlier ones. Raises ComposeError."""
    try:
        loader, documents = _Loader(path, content), []
        while loader.check_data():  # type: ignore[no-untyped-call]
            documents.append(loader.get_data())
        return documents
    except yaml.MarkedYAMLError as error:
        line = f":{error.problem_mark.line + 1}" if error.problem_mark else ""
        hint = "correct the file, indent it with spaces, and quote values inside brackets"
        if error.problem_mark and "\xa0" in (error.problem_mark.buffer or ""):
            hint = f"replace its no-break spaces (U+00A0), which web pages leave, or else {hint}"
        raise ComposeError(f"{path}{line}: {error.problem}: {hint}") from None
    except yaml.YAMLError:
        raise ComposeError(f"{path}: not valid UTF-8 text: save it as UTF-8, without control characters") from None
    except (ValueError, OverflowError):  # from PyYAML's chr() and int()
        raise ComposeError(f"{path}: an escape or a directive has a number that is too large: correct it") from None


def read_documents(path: str) -> list[Any]:
    """Return the documents of a file. Raises ComposeError: one that cannot be read must not pass for an empty one."""
    try:
        return parse_documents(path, read_file(path))
    except OSError as error:
        raise ComposeError(f"{path}: {str(error.strerror).lower()}: give the path of a local compose file") from None
