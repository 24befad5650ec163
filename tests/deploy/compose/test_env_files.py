# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""However ``.env`` or an ``env_file`` is saved, containers get the values of the clean file, or the cause is named."""

import pytest
from hypothesis import given
from hypothesis import strategies as st
from support.compose_files import Files

from flotilla.compose.config import Config
from flotilla.compose.env_files import check_content
from flotilla.compose.install import ComposeError
from flotilla.deploy.errors import RefusedError
from flotilla.deploy.sources import Sources
from flotilla.messages.secrets import make_placeholder

CLEAN = "OTHER=1\nWORD=grün\n"
#: By the name of the file with variables, a service that gets WORD from it.
WAYS = {".env": "environment: {WORD: '${WORD}'}", "web.env": "env_file: [{path: '${NAME:-web}.env'}]"}
each_way = pytest.mark.parametrize("name", WAYS)


def read(files: Files, name: str, content: bytes, keys: str = "", secrets: tuple[str, ...] = ()) -> Config:
    (files.folder / "compose.yaml").write_text(f"services: {{web: {{image: x, {keys or WAYS[name]}}}}}")
    (files.folder / name).write_bytes(content)
    return Sources("", [str(files.folder)]).read_compose(secrets)


def word_of(config: Config) -> str:
    return config.model["services"]["web"]["environment"]["WORD"]


@each_way
def test_a_file_of_windows_gives_the_clean_values(files: Files, name: str) -> None:
    config = read(files, name, "OTHER=1\r\n\texport\tWORD = grün \r\n".encode("utf-8-sig") + b"# gr\xfcn\r\n")
    assert (word_of(config), config.warnings) == ("grün", [])


@each_way
@pytest.mark.parametrize(
    ("content", "error"),
    [
        (CLEAN.encode("cp1252"), r"services\.web\.environment\.WORD gets bytes that are not UTF-8: save"),
        (CLEAN.encode("utf-16"), r"\.env: it is UTF-16, or no text: save it as UTF-8"),
        (CLEAN.replace("\n", "\r").encode(), r"\.env: its lines end with CR alone"),
        (b'WORD="gr\xfcn\n', "unterminated quoted value: close the quotes"),
        ("WORD?=grün\n".encode(), "in variable name: write each line"),
    ],
    ids=["Windows-1252", "UTF-16", "CR", "open quotes", "name"],
)
def test_the_cause_is_named_and_no_value(files: Files, name: str, content: bytes, error: str) -> None:
    with pytest.raises(RefusedError, match=error) as raised:
        read(files, name, content)
    assert "=gr" not in str(raised.value)


@pytest.mark.parametrize(
    ("keys", "place"),
    [
        ("command: 'serve ${WORD}'", "services.web.command"),
        ("secrets: [s]}}\nsecrets: {s: {environment: WORD", "WORD"),
    ],
    ids=["command", "secret"],
)
def test_bytes_that_are_no_text_reach_no_container(files: Files, keys: str, place: str) -> None:
    with pytest.raises(RefusedError, match=f"{place} gets bytes that are not UTF-8"):
        read(files, ".env", CLEAN.encode("cp1252"), keys)


@each_way
def test_such_bytes_do_not_matter_where_the_cluster_has_the_secret(files: Files, name: str) -> None:
    assert word_of(read(files, name, CLEAN.encode("cp1252"), secrets=("WORD",))) == make_placeholder("WORD")


def test_a_replacement_character_can_be_written(files: Files) -> None:
    """Data that were made with such a password need it."""
    assert word_of(read(files, ".env", "WORD='gr\ufffdn \\ufffd'\nUNUSED=".encode() + b"\xfc")) == "gr\ufffdn \\ufffd"


@each_way
@pytest.mark.parametrize(
    ("line", "value", "warning"),
    [
        (b"WORD=a\t# b\n", "a\t# b", ":2: the comment behind WORD is part of its value"),
        (b'WORD="a\r\nb"\r\n', "a\r\nb", ":2: the lines of WORD keep their carriage returns"),
    ],
    ids=["tab", "CRLF"],
)
def test_a_value_that_docker_compose_reads_otherwise_than_it_looks(
    files: Files, name: str, line: bytes, value: str, warning: str
) -> None:
    config = read(files, name, b"OTHER=1 # a\t# b\n" + line)
    (said,) = config.warnings
    assert (word_of(config), f"{name}{warning}" in said) == (value, True)


PIECES = st.sampled_from([b"A", b"B", b"=", b"$", b"{", b"'", b'"', b"\n", b"\r", b"\t", b" ", b"#", b"\xff", b"\0"])


@given(st.lists(PIECES).map(b"".join) | st.binary())
def test_any_bytes_pass_or_are_refused(content: bytes) -> None:
    try:
        said = check_content(".env", content)
    except ComposeError as error:
        said = list(error.args)
    assert all(text.startswith(".env:") for text in said)


@given(
    st.dictionaries(st.text("AB_", min_size=1), st.text("ab ü$#=")),
    st.sampled_from(["{}='{}'", 'export\t{} = "{}"\t# note', "\t{}={} # note"]),
    st.sampled_from(["\n", "\r\n"]),
    st.sampled_from(["utf-8", "utf-8-sig"]),
)
def test_ordinary_files_get_no_warning(values: dict[str, str], form: str, end: str, encoding: str) -> None:
    assert check_content(".env", "".join(form.format(*pair) + end for pair in values.items()).encode(encoding)) == []
