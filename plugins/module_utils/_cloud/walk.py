# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""What of a cloud-config is not as its schema says, and the data that is left of it."""

from __future__ import annotations

import difflib
import re
import typing as t

from . import schema
from .schema import Key
from .tree import Node

ERROR, WARNING, INFO = "error", "warning", "info"
_MOST_TOLD = 20


class Finding(t.NamedTuple):
    """One thing that is wrong. ``line`` is 0 for data, ``key`` the path of the key, "" for the document."""

    rule: str
    severity: str
    line: int
    key: str
    message: str

    def sentence(self) -> str:
        """All of it in one sentence."""
        place = ", ".join(part for part in (f"line {self.line}" if self.line else "", self.key) if part)
        return f"{place or 'the document'}: {self.message} [{self.rule}]"


def of_machine(finding: Finding, name: str) -> Finding:
    """A finding that says which of many machines it is about."""
    return finding._replace(key=f"{name}: {finding.key}" if finding.key else name)


def format_findings(findings: t.Sequence[Finding]) -> str:
    """Findings in one message; of very many only some."""
    more = len(findings) - _MOST_TOLD
    return "; ".join(one.sentence() for one in findings[:_MOST_TOLD]) + (f"; and {more} more" if more > 0 else "")


def shown(value: t.Any, limit: int = 60) -> str:
    """A value for a message: on one line, not too long."""
    text = " ".join(str(value).split())
    return repr(text if len(text) <= limit else text[: limit - 1] + "…")


_WORDS = {
    "map": "a mapping", "list": "a list", "str": "a string", "int": "an integer", "float": "a number",
    "bool": "true or false", "null": "null",
}  # fmt: skip
_SCALARS = ("str", "int", "float", "bool")


class Walker:
    """Compares a tree with the schema and turns it into data."""

    def __init__(self) -> None:
        self.findings: list[Finding] = []
        self.lines: dict[str, int] = {}
        self.nodes: dict[str, Node] = {}

    def say(self, rule: str, severity: str, path: str, message: str, line: int | None = None) -> None:
        self.findings.append(Finding(rule, severity, self.lines.get(path, 0) if line is None else line, path, message))

    def read(self, node: Node, wanted: t.Any, path: str) -> t.Any:
        """The value of a node, None when it is of no use."""
        if node.kind == "null":
            return None
        if isinstance(wanted, Key):
            return self._scalar(node, wanted, path)
        if isinstance(wanted, list):
            return self._list(node, wanted[0], path)
        return self._map(node, wanted, path)

    def _wrong(self, node: Node, path: str, wanted: str) -> None:
        seen = f"{_WORDS[node.kind]}" + (f" ({shown(node.text)})" if node.kind in _SCALARS else "")
        # where its key is, as the original has it
        self.say("wrong-type", ERROR, path, f"is {seen}; expected {wanted}", self.lines.get(path) or node.line)

    def _colon(self, node: Node, path: str) -> None:
        if node.colon:
            self.say(
                "bare-colon", ERROR, path,
                f"is {shown(node.text)}; an unquoted colon inside brackets makes CoreOS's parser reject the"
                " whole document; put the value in quotes", node.line,
            )  # fmt: skip

    def _map(self, node: Node, wanted: t.Mapping[str, t.Any], path: str) -> dict[str, t.Any] | None:
        if node.kind != "map":
            self._wrong(node, path, "a mapping")
            return None
        items: dict[str, t.Any] = {}
        for key, line, child in node.value:
            name = key.replace("-", "_")
            inner = f"{path}.{name}" if path else name
            if name not in wanted:
                self._unknown(key, name, wanted, path, line)
                continue
            if name != key:
                self.say(
                    "hyphenated-key", ERROR, inner,
                    f"is spelled {key!r}, which Flatcar since 2024 silently ignores; spell it {name!r}", line,
                )  # fmt: skip
            if name in items or inner in self.lines:
                self.say("duplicate-key", ERROR, inner, f"is already set on line {self.lines[inner]}", line)
            self.lines[inner] = line
            self.nodes[inner] = child
            value = self.read(child, wanted[name], inner)
            if value is not None:
                items[name] = value
        return items

    def _unknown(self, key: str, name: str, wanted: t.Mapping[str, t.Any], path: str, line: int) -> None:
        inner = f"{path}.{key}" if path else key
        if path.startswith("users[") and name in schema.USER_NEVER:
            self.say("unknown-key", WARNING, inner, "was once documented, but every version ignores it", line)
            return
        if inner == "coreos.write_files":
            self.say("misplaced-key", ERROR, inner, "belongs at the top level, not under coreos", line)
            return
        if not path and name in t.cast("dict[str, t.Any]", schema.DOCUMENT["coreos"]):
            self.say("misplaced-key", ERROR, inner, "belongs under coreos, not at the top level", line)
            return
        near = difflib.get_close_matches(name, wanted, 1, 0.6) or [
            one for one in wanted if one.replace("_", "") == name.replace("_", "")
        ]
        guess = f"; did you mean {near[0]}?" if near else ""
        allowed = "" if len(wanted) > 12 else f"; allowed: {', '.join(wanted)}"
        self.say("unknown-key", ERROR, inner, f"is an unknown key{guess or allowed}", line)

    def _list(self, node: Node, wanted: t.Any, path: str) -> list[t.Any] | None:
        if node.kind != "list":
            self._wrong(node, path, "a list")
            return None
        items = []
        for number, child in enumerate(node.value):
            inner = f"{path}[{number}]"
            self.lines[inner] = child.line or self.lines.get(path, 0)
            self.nodes[inner] = child
            value = self.read(child, wanted, inner)
            if value is not None:
                items.append(value)
        return items

    def _scalar(self, node: Node, key: Key, path: str) -> t.Any:
        if key.deprecated:
            self.say("deprecated", WARNING, path, key.deprecated)
        if key.type == "list":
            return self._words(node, path)
        if node.kind not in _SCALARS:
            self._wrong(node, path, _WORDS[key.type])
            return None
        self._colon(node, path)
        if key.type == "str":
            value: t.Any = self._text(node, key, path)
        elif key.type == node.kind or (key.type == "float" and node.kind == "int"):
            value = node.value
        else:
            self._wrong(node, path, _WORDS[key.type])
            return None
        if value is not None and key.pattern and not re.fullmatch(key.pattern, str(value)):
            self.say("invalid-value", ERROR, path, f"is {shown(value)}; allowed: {key.allowed}")
        return value

    def _text(self, node: Node, key: Key, path: str) -> str | None:
        """Text keeps its spelling, as the original does: 0644 is no number here. What other readers take is told."""
        name = path.rpartition(".")[2]
        if name == "permissions" and node.kind == "int":
            if not node.line:
                self.say(
                    "unquoted-octal", ERROR, path,
                    f"is the number {node.value}, which is {node.value:#o}"[:60].replace("0o", "0")
                    + " in octal; give it in quotes, such as '0644'",
                )  # fmt: skip
                return None
            if node.text.startswith("0"):
                self.say(
                    "unquoted-octal", ERROR, path,
                    f"is not quoted, so tools that rewrite YAML turn it into {node.value}; write '{node.text}'",
                )  # fmt: skip
            else:
                octal = f"0{node.value:o}"
                self.say(
                    "unquoted-octal", ERROR, path,
                    f"is {node.text} without quotes, read as octal here and as a decimal number elsewhere (it may have"
                    f" been {octal} originally); write '0{node.text}', or '{octal}' if that was intended",
                )  # fmt: skip
        elif node.kind == "bool" and key.pattern and node.text.lower() in ("off", "on"):
            # off without quotes: the original reads the word, everything that rewrites it makes false of it
            self.say(
                "unquoted-boolean", ERROR, path,
                f"is {node.text} without quotes, so tools that rewrite YAML turn it into"
                f" {str(node.value).lower()}; write '{node.text}'",
            )  # fmt: skip
        return node.text

    def _words(self, node: Node, path: str) -> list[str] | None:
        if node.kind != "list":
            self._wrong(node, path, "a list of strings")
            return None
        words = []
        for number, child in enumerate(node.value):
            if child.kind in _SCALARS:
                words.append(child.text)
                self.lines[f"{path}[{number}]"] = child.line
                self.nodes[f"{path}[{number}]"] = child
                self._colon(child, f"{path}[{number}]")
            elif child.kind != "null":
                self._wrong(child, f"{path}[{number}]", "a string")
        return words
