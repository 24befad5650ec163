# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Reads the YAML of compose files, with each scalar as the text that it is written as."""

from __future__ import annotations

from typing import Any

import yaml

from .install import ComposeError


class _Loader(yaml.SafeLoader):
    """Reads YAML as docker compose does. Ignores tags other than ``!reset``; anchors and merges keep their meaning.

    libyaml is no choice: it refuses "[a, remote:]", cannot be adapted, and is not part of every PyYAML.
    """

    def peek(self, index: int = 0) -> str:
        """Return a character as the scanner is to judge it. Values are copied from the text, so they keep theirs."""
        found: str = super().peek(index)
        # PyYAML takes no tab for white space, and inside brackets it ends a word at a question mark
        return " " if found == "\t" else "_" if found == "?" and index else found

    def compose_document(self) -> yaml.Node | None:
        anchors = self.anchors
        node = super().compose_document()
        self.anchors = anchors  # docker compose keeps them for the file's later documents
        return node

    def compose_node(self, parent: Any, index: Any) -> Any:
        if not self.check_event(yaml.AliasEvent):
            # YAML lets an anchor be defined again; PyYAML does not
            self.anchors.pop(self.peek_event().anchor, None)  # type: ignore[no-untyped-call]
        return super().compose_node(parent, index)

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
        return list(yaml.load_all(content, _Loader))
    except yaml.MarkedYAMLError as error:
        line = f":{error.problem_mark.line + 1}" if error.problem_mark else ""
        hint = "correct the file, indent it with spaces, and quote values inside brackets"
        raise ComposeError(f"{path}{line}: {error.problem}: {hint}") from None
    except yaml.YAMLError:
        raise ComposeError(f"{path}: not valid UTF-8 text: save it as UTF-8, without control characters") from None
    except RecursionError:
        raise ComposeError(f"{path}: its values are nested too deeply: use fewer levels") from None


def read_documents(path: str) -> list[Any]:
    """Return the documents of a file. Raises ComposeError: one that cannot be read must not pass for an empty one."""
    try:
        with open(path, "rb") as file:
            return parse_documents(path, file.read())
    except OSError as error:
        raise ComposeError(f"{path}: {str(error.strerror).lower()}: give the path of a local compose file") from None
