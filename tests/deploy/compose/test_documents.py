# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Properties of our own readers of compose files, on made-up input."""

import contextlib
from typing import Any

import pytest
import yaml
from hypothesis import example, given
from hypothesis import strategies as st

from flotilla.compose.branches import list_uses
from flotilla.compose.documents import parse_documents
from flotilla.compose.install import ComposeError
from flotilla.compose.project_name import find_plain_name
from flotilla.compose.source import Source

TEXTS = st.text("ab ü1#:-'\"\\\n\t[{&*!", max_size=8)
KEYS = st.sampled_from(["services", "include", "extends", "env_file", "service", "file", "path", "a", "b"])


def trees(keys: st.SearchStrategy[str], leaves: st.SearchStrategy[str]) -> st.SearchStrategy[Any]:
    def grow(inner: st.SearchStrategy[Any]) -> st.SearchStrategy[Any]:
        return st.lists(inner, max_size=3) | st.dictionaries(keys, inner, max_size=3)

    return st.recursive(leaves, grow, max_leaves=8)


@given(
    trees(TEXTS, TEXTS),
    st.booleans(),
    st.sampled_from(["\n", "\r\n", "\r"]),
    st.sampled_from(["utf-8", "utf-8-sig", "utf-16"]),
    st.integers(2, 5),
)
def test_each_spelling_gives_what_was_written(data: Any, brackets: bool, end: str, encoding: str, indent: int) -> None:
    text = yaml.safe_dump(data, default_flow_style=brackets, line_break=end, indent=indent, allow_unicode=True)
    assert parse_documents("c.yaml", text.encode(encoding)) == [data]


SIGNS = ["a", ": ", "- ", "\n", " ", "\t", "[", "]", "{", "}", ",", "&a ", "*a", "<<", "? ", "!reset ", '"', "---", "|"]


@given(st.lists(st.sampled_from(SIGNS)).map(lambda signs: "".join(signs).encode()) | st.binary())
@example(b'a: "\\UFFFFFFFF"')
@example(b'a: "\\U00110000"')
@example(b"{[a]: b}")
@example(b"<<: a")
def test_any_bytes_are_read_or_refused_with_the_file(content: bytes) -> None:
    try:
        documents = parse_documents("c.yaml", content)
    except ComposeError as error:
        documents = [str(error)]
        assert documents[0].startswith("c.yaml:")
    assert yaml.safe_load(yaml.safe_dump(documents)) == documents, "only texts, lists and mappings"


@given(trees(KEYS, st.sampled_from(["", "a", "b", "~a\0", "."])), st.sampled_from(["include", "extends", "env_file"]))
@example("\0", "env_file")
@example(["~\0"], "include")
def test_any_value_that_names_files_is_followed_or_refused(value: Any, key: str) -> None:
    document = {key: value} if key == "include" else {"services": {"a": {key: value}}}
    with contextlib.suppress(ComposeError):
        assert Source({"/nonexistent/c.yaml": [document]}).contents()[-1] == document


LINES = ["name: shop", "name: 'other' # a", "name:\tthird", "name: a", "  b", "x-a:", "  name: inner", "---", "# a", ""]


@given(st.lists(st.sampled_from(LINES), min_size=1, max_size=5), st.sampled_from(["\n", "\r\n", "\r"]))
def test_the_quick_name_is_that_of_the_full_reading(
    tmp_path_factory: pytest.TempPathFactory, lines: list[str], end: str
) -> None:
    file = tmp_path_factory.getbasetemp() / "folder/compose.yaml"
    file.parent.mkdir(exist_ok=True)
    file.write_bytes(end.join(lines).encode())
    with contextlib.suppress(ComposeError):
        names = [one["name"] for one in parse_documents("c.yaml", file.read_bytes()) if "name" in one]
        assert find_plain_name([str(file)]) in ("", (names or ["folder"])[-1])


@given(st.lists(st.sampled_from(["${A", "${B", "$A", ":-", "+", "?", "}", "$$", " "])).map("".join))
def test_a_text_whose_dollars_are_doubled_uses_no_variable(text: str) -> None:
    assert {use.name for use in list_uses(text, {"A": "a"})} <= {"A", "B"}
    assert list(list_uses(text.replace("$", "$$"), {})) == []
