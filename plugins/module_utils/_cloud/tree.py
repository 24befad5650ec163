# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Documents as trees whose nodes know their line, from YAML text or from data.

PyYAML reads the text; it is asked for its nodes instead of values, because a value does not say where it stood, whether
it was quoted, or that its key was there twice.
"""

from __future__ import annotations

import base64
import email
import itertools
import json
import re
import typing as t
import zlib

try:
    import yaml
except ImportError:  # the module says so; on a controller it is always there
    yaml = None  # type: ignore[assignment]

MAX_DEPTH = 30
MAX_WRITTEN = 25_000  # keys and values, for which PyYAML takes up to a second
MAX_NODES = 200_000
MAX_BYTES = 8_000_000


class DocumentError(Exception):
    """A text that is no document. ``line`` is 0 when no single line is to blame."""

    def __init__(self, message: str, rule: str = "yaml", line: int = 0) -> None:
        super().__init__(message)
        self.message, self.rule, self.line = message, rule, line


class Node(t.NamedTuple):
    """One value.

    ``kind`` is map, list, str, int, float, bool or null. ``value`` holds the children of a map as C((key, line of the
    key, node)), those of a list as nodes, and is a scalar's value otherwise. ``text`` is a scalar as it was written.
    ``colon``: it has a colon and no quotes inside of brackets, where the parsers of that time took every colon for that
    of a key. ``span`` is where it begins and ends in the text, ``key`` where its key does.
    """

    kind: str
    value: t.Any
    line: int = 0
    text: str = ""
    colon: bool = False
    span: tuple[int, int] = (0, 0)
    key: tuple[int, int] = (0, 0)


def _compose(text: str) -> t.Any:
    """Return PyYAML's nodes for a document. Raises what PyYAML does, and DocumentError if there are too many."""
    counter = itertools.count(1)

    # not the parser in C: a text of brackets alone ends it with its stack, and the program with it
    class Loader(yaml.SafeLoader):
        def compose_node(self, parent: t.Any, index: t.Any) -> t.Any:
            if next(counter) > MAX_WRITTEN:
                raise DocumentError(f"has more than {MAX_WRITTEN} keys and values", "limit")
            return super().compose_node(parent, index)

    return yaml.compose(text, Loader=Loader)


def parse(text: str) -> Node:
    """The tree of a YAML document.

    :raises DocumentError: in one sentence, with the line
    """
    try:
        root = _compose(text)
    except yaml.MarkedYAMLError as error:
        mark = error.problem_mark or error.context_mark
        lines = text.splitlines()
        if mark and mark.line < len(lines) and "\t" in lines[mark.line][: mark.column + 1]:
            what = "is indented with a tab" if lines[mark.line].lstrip(" ").startswith("\t") else "has a tab"
            raise DocumentError(f"{what}; YAML allows only spaces", "tab", mark.line + 1) from None
        reason = " ".join(part for part in (error.context, error.problem) if part)
        raise DocumentError(f"is not valid YAML: {reason}", "yaml", mark.line + 1 if mark else 0) from None
    except RecursionError:
        raise DocumentError(f"is nested too deeply; {MAX_DEPTH} levels are allowed", "limit") from None
    except (yaml.YAMLError, ValueError, OverflowError) as error:
        raise DocumentError(f"is not valid YAML: {' '.join(str(error).split())[:200]}") from None
    return Node("map", []) if root is None else _Reader().node(root, 0)


_MERGE, _BINARY = "tag:yaml.org,2002:merge", "tag:yaml.org,2002:binary"
_KINDS = {"int": "int", "float": "float", "bool": "bool", "null": "null"}


class _Reader:
    """PyYAML's nodes to ours; counts them, as aliases can make few lines into very many."""

    def __init__(self) -> None:
        self.count = self.characters = 0

    def _enter(self, seen: t.Any, depth: int) -> int:
        """Count one more value; its line."""
        self.count += 1
        line = int(seen.start_mark.line) + 1
        if depth > MAX_DEPTH:
            raise DocumentError(f"is nested too deeply; {MAX_DEPTH} levels are allowed", "limit", line)
        if self.count > MAX_NODES:
            raise DocumentError(f"has more than {MAX_NODES} values after expanding aliases", "limit", line)
        self.characters += len(seen.value) if isinstance(seen.value, str) else 0
        if self.characters > MAX_BYTES:
            raise DocumentError(f"has more than {MAX_BYTES} characters after expanding aliases", "limit", line)
        return line

    def node(self, seen: t.Any, depth: int, flow: bool = False) -> Node:
        line = self._enter(seen, depth)
        if isinstance(seen, yaml.MappingNode):
            flow = bool(seen.flow_style)
            pairs = [self._pair(key, value, depth, flow) for key, value in self._merged(seen, depth)]
            return Node("map", pairs, line, span=_collection_span(seen, [pair[2] for pair in pairs]))
        if isinstance(seen, yaml.SequenceNode):
            items = [self.node(item, depth + 1, bool(seen.flow_style)) for item in seen.value]
            return Node("list", items, line, span=_collection_span(seen, items))
        scalar = self._scalar(seen, line)
        return scalar._replace(colon=flow and seen.style is None and ":" in seen.value)

    def _merged(self, seen: t.Any, depth: int) -> list[tuple[t.Any, t.Any]]:
        """The pairs of a mapping with those that it takes over from others by ``<<``; its own win, then the first's."""
        own = [pair for pair in seen.value if pair[0].tag != _MERGE]
        names = {str(key.value) for key, _value in own}
        for key, value in seen.value:
            if key.tag != _MERGE:
                continue
            for source in value.value if isinstance(value, yaml.SequenceNode) else [value]:
                line = self._enter(source, depth + 1)
                if not isinstance(source, yaml.MappingNode):
                    raise DocumentError("merges (<<) a value that is not a mapping; merge only mappings", "yaml", line)
                taken = [pair for pair in self._merged(source, depth + 1) if str(pair[0].value) not in names]
                names.update(str(key.value) for key, _value in taken)
                own += taken
        return own

    def _pair(self, key: t.Any, value: t.Any, depth: int, flow: bool) -> tuple[str, int, Node]:
        line = key.start_mark.line + 1
        if not isinstance(key, yaml.ScalarNode):
            raise DocumentError("has a list or mapping as a key; write keys without brackets", "yaml", line)
        return key.value, line, self.node(value, depth + 1, flow)._replace(key=_span(key))

    def _scalar(self, seen: t.Any, line: int) -> Node:
        text = _unpacked(seen.value, line) if seen.tag == _BINARY else seen.value
        kind = _KINDS.get(seen.tag.rpartition(":")[2], "str")
        value: t.Any = text
        if kind == "bool":
            value = text.lower() in ("yes", "true", "on")
        elif kind == "int":
            value = _integer(text)
        elif kind == "float":
            value = _float(text)
        if value is None:
            kind, value = "str", text
        if kind == "null":
            value = None
        return Node(kind, value, line, text, span=_span(seen))


def _span(seen: t.Any) -> tuple[int, int]:
    return seen.start_mark.index, seen.end_mark.index


def _collection_span(seen: t.Any, children: t.Sequence[Node]) -> tuple[int, int]:
    """Without brackets it ends with its last value; PyYAML's end includes the comments that follow."""
    start, end = _span(seen)
    return start, end if seen.flow_style else max([start, *(child.span[1] for child in children)])


def comments(text: str) -> list[int]:
    """Lines of a YAML document that hold comments, the header left out."""
    lines, end = [], 0
    for token in yaml.scan(text, Loader=yaml.SafeLoader):
        start, stop = _span(token)
        gap = text[end:start]
        lines += [text.count("\n", 0, end + one.start()) + 1 for one in re.finditer("#.*", gap)]
        end = stop
    return [line for line in lines if line > 1]


def _unpacked(text: str, line: int) -> str:
    """The text that is given as ``!!binary``."""
    try:
        return base64.b64decode("".join(text.split()), validate=True).decode("utf-8")
    except ValueError:
        message = "is !!binary, but not base64-encoded text; for binary content, use base64 with encoding: b64"
        raise DocumentError(message, "undecodable-content", line) from None


def _integer(text: str) -> int | None:
    """A YAML 1.1 integer; None for what a reader of YAML 1.2 or Go would take for text, such as 13:00."""
    plain = text.replace("_", "")
    digits = plain.lstrip("+-")
    try:
        if len(digits) > 1 and digits[0] == "0" and digits[1:].isdigit():
            return int(plain, 8)
        return int(plain, 0)
    except ValueError:
        return None


def _float(text: str) -> float | None:
    try:
        return float(text.replace("_", ""))
    except ValueError:
        return None


def from_data(value: t.Any, depth: int = 0) -> Node:
    """The tree of plain data, such as a module's option.

    :raises DocumentError: when it is not made of mappings, lists and scalars
    """
    if depth > MAX_DEPTH:
        raise DocumentError(f"is nested too deeply; {MAX_DEPTH} levels are allowed", "limit")
    if value is None:
        return Node("null", None)
    if isinstance(value, bool):
        return Node("bool", value, text=str(value).lower())
    for kind in (int, float, str):
        if isinstance(value, kind):
            return Node(kind.__name__, value, text=str(value))
    if isinstance(value, t.Mapping):
        return Node("map", [(str(key), 0, from_data(item, depth + 1)) for key, item in value.items()])
    if isinstance(value, (list, tuple)):
        return Node("list", [from_data(item, depth + 1) for item in value])
    raise DocumentError(f"contains {value}; allowed: mappings, lists, quoted strings, numbers and booleans")


def replaced(value: t.Any, pattern: t.Pattern[str], new: str | t.Callable[[t.Match[str]], str]) -> t.Any:
    """Plain data with a pattern replaced in all of its texts."""
    if isinstance(value, dict):
        return {key: replaced(item, pattern, new) for key, item in value.items()}
    if isinstance(value, list):
        return [replaced(item, pattern, new) for item in value]
    return pattern.sub(new, value) if isinstance(value, str) else value


class Unwrapped(t.NamedTuple):
    """What a file of user-data is.

    ``kind`` is cloud-config, script, ignition or unknown. ``wrapping`` lists what was around it, outermost first: gzip,
    mime.
    """

    kind: str
    text: str
    wrapping: tuple[str, ...] = ()


def inflate(data: bytes, what: str) -> bytes:
    """Contents of gzip data.

    :raises DocumentError: when it is none, or far larger than any document
    """
    try:
        engine = zlib.decompressobj(31)
        inflated = engine.decompress(data, MAX_BYTES)
    except zlib.error as error:
        raise DocumentError(f"{what} is not gzip data: {error}", "encoding") from None
    if engine.unconsumed_tail:
        raise DocumentError(f"{what} is larger than {MAX_BYTES} bytes when unpacked", "limit")
    if not engine.eof:
        raise DocumentError(f"{what} is truncated gzip data", "encoding")
    return inflated


def _decode(data: bytes) -> str:
    """Return the text of a document. Raises DocumentError if machines would not find its first line."""
    try:
        text = data.decode("utf-8")
    except UnicodeDecodeError as error:
        line = data[: error.start].count(b"\n") + 1
        raise DocumentError(f"is not UTF-8 text: byte {data[error.start]:#04x}", "encoding", line) from None
    if text.startswith("\ufeff"):
        raise DocumentError("begins with a byte order mark; save it as UTF-8 without one", "header", 1)
    if text.startswith("#cloud-config\r") and not text.startswith("#cloud-config\r\n"):
        raise DocumentError("has lines that end with CR alone; save it with LF line ends", "header", 1)
    return text


def unwrap(data: bytes) -> Unwrapped:
    """Find the document in a file: gzip and multipart mail are opened.

    :raises DocumentError: when it cannot be read
    """
    wrapping: list[str] = []
    if len(data) > MAX_BYTES:
        raise DocumentError(f"is larger than {MAX_BYTES} bytes", "limit")
    if data[:2] == b"\x1f\x8b":
        data = inflate(data, "the document")
        wrapping.append("gzip")
    text = _decode(data)
    if text.lower().startswith(("content-type: multipart/", "mime-version:")):
        text = _mime_part(text)
        wrapping.append("mime")
    return Unwrapped(_kind(text), text, tuple(wrapping))


def _mime_part(text: str) -> str:
    """The first part of a multipart document that is a cloud-config."""
    parts = [part for part in email.message_from_bytes(text.encode()).walk() if not part.is_multipart()]
    for part in parts:
        payload = part.get_payload(decode=True)
        if isinstance(payload, bytes):
            kind = _kind(payload.decode("utf-8", "replace"))
            if part.get_content_type() == "text/cloud-config" or kind == "cloud-config":
                return _decode(payload)
    kinds = ", ".join(part.get_content_type() for part in parts) or "none"
    raise DocumentError(f"is multipart without a part of type text/cloud-config; its parts: {kinds}", "mime")


def _kind(text: str) -> str:
    first = text.split("\n", 1)[0].rstrip()
    if first == "#cloud-config":
        return "cloud-config"
    if text.startswith("#!"):
        return "script"
    if text.lstrip().startswith("{"):
        try:
            document = json.loads(text)
        except (ValueError, RecursionError):
            return "unknown"
        if isinstance(document, dict) and isinstance(document.get("ignition"), dict):
            return "ignition"
    return "unknown"


def decode_content(content: str, encoding: str) -> bytes:
    """Contents of a file of ``write_files``.

    :raises DocumentError: when it is not what its encoding says
    """
    data = content.encode("utf-8", "surrogatepass")
    words = encoding.split("+")
    if words[-1] in ("b64", "base64"):
        try:
            data = base64.b64decode("".join(content.split()), validate=True)
        except ValueError as error:
            raise DocumentError(f"content is not base64: {error}", "undecodable-content") from None
    if words[0] in ("gz", "gzip"):
        data = inflate(data, "content")
    return data
