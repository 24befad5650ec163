# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Reads the YAML of compose files, with each scalar as the text that it is written as."""

from __future__ import annotations

from typing import Any

import yaml
from yaml.composer import Composer
from yaml.constructor import SafeConstructor
from yaml.resolver import BaseResolver

from .install import ComposeError

# docker compose's parser is a port of libyaml, and takes more than either of these: libyaml refuses "[a, remote:]", and
# PyYAML's own, which is all that a build without libyaml has, refuses tabs.
_PARSERS = (getattr(yaml, "CBaseLoader", yaml.BaseLoader), yaml.BaseLoader)


class _Loader(Composer, SafeConstructor, BaseResolver):
    """Ignores tags; anchors and merges keep their meaning."""

    def __init__(self, parser: Any) -> None:
        for base in (Composer, SafeConstructor, BaseResolver):
            base.__init__(self)
        self.check_event, self.peek_event, self.get_event = parser.check_event, parser.peek_event, parser.get_event

    def compose_document(self) -> yaml.Node | None:
        anchors = self.anchors
        node = super().compose_document()
        self.anchors = anchors  # docker compose keeps them for the file's later documents
        return node

    def compose_node(self, parent: Any, index: Any) -> Any:
        if not self.check_event(yaml.AliasEvent):
            self.anchors.pop(self.peek_event().anchor, None)  # YAML lets an anchor be defined again; PyYAML does not
        return super().compose_node(parent, index)

    def construct_untagged(self, node: Any) -> Any:
        if isinstance(node, yaml.MappingNode):
            return self.construct_mapping(node)
        return self.construct_sequence(node) if isinstance(node, yaml.SequenceNode) else node.value


_Loader.yaml_constructors = {None: _Loader.construct_untagged}
_Loader.yaml_implicit_resolvers = {"<": yaml.SafeLoader.yaml_implicit_resolvers["<"]}


def _load(content: bytes | str) -> list[Any]:
    """Return the documents as the first parser reads them that can. Raises the error of the one that got farthest."""
    errors = []
    for parser in _PARSERS:
        try:
            loader, documents = _Loader(parser(content)), []
            while loader.check_node():
                documents.append(loader.get_data())
        except yaml.MarkedYAMLError as error:
            errors.append(error)
        else:
            return documents
    raise max(errors, key=lambda one: one.problem_mark.line if one.problem_mark else 0)


def parse_documents(path: str, content: bytes | str) -> list[Any]:
    """Return the documents of a file's content; later ones override earlier ones. Raises ComposeError."""
    try:
        return _load(content)
    except yaml.MarkedYAMLError as error:
        line = f":{error.problem_mark.line + 1}" if error.problem_mark else ""
        raise ComposeError(f"{path}{line}: {error.problem}: correct the file, and indent it with spaces") from None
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
