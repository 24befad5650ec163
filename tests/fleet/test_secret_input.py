# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A secret arrives as its user means it, or is refused with the cause, by each way in."""

import io
import re
import sys

import pytest
from hypothesis import given
from hypothesis import strategies as st
from shop import Shop

from flotilla.cli.flotilla.secrets import parse_input
from flotilla.messages.errors import CtlError
from flotilla.messages.secrets import VALUE_MAX
from flotilla.plan.secret_values import accept_values

KEY = "-----BEGIN OPENSSH PRIVATE KEY-----\nb3BlbnNzaA==\n-----END OPENSSH PRIVATE KEY-----\n"
LINES = st.text(st.characters(codec="utf-8", exclude_characters="\r\n\ufeff"), min_size=1)
ENCODINGS = st.sampled_from(["utf-8", "utf-8-sig"])


@given(LINES, st.sampled_from(["", "\n", "\r\n", "\r", "\n \n"]), ENCODINGS)
def test_one_line_is_the_value_however_it_is_saved(line: str, end: str, encoding: str) -> None:
    assert parse_input(f"{line}{end}".encode(encoding)) == line


@given(st.lists(LINES.filter(str.strip), min_size=2), st.sampled_from(["\n", "\r\n"]), st.booleans(), ENCODINGS)
def test_several_lines_stay_as_they_are(lines: list[str], end: str, is_ended: bool, encoding: str) -> None:
    text = end.join([*lines, ""] if is_ended else lines)
    assert parse_input(text.encode(encoding)) == text


@given(st.binary())
def test_any_input_is_refused_or_gives_its_own_bytes(content: bytes) -> None:
    try:
        value = parse_input(content)
    except CtlError:
        assert content.decode(errors="ignore").encode() != content
    else:
        assert value.encode() in content


def test_the_longest_value_may_have_a_byte_order_mark_and_a_line_end() -> None:
    assert len(parse_input(("a" * VALUE_MAX + "\r\n").encode("utf-8-sig"))) == VALUE_MAX


def test_a_value_that_is_stored_can_be_given_again() -> None:
    stored = {"A": "\ufeffword", "B": "word\r", "C": KEY.rstrip()}
    assert accept_values(stored, stored) == stored


def test_a_key_is_the_same_by_each_way(shop: Shop, monkeypatch: pytest.MonkeyPatch) -> None:
    shop.write(1)
    shop.ok("secret", "set", f"KEY={KEY}")
    monkeypatch.setattr(sys, "stdin", io.TextIOWrapper(io.BytesIO(KEY.encode())))
    (shop.folder / ".env").write_text(f'KEY="{KEY}"\n', "utf-8-sig")
    for words in (["KEY"], [f"KEY={KEY.rstrip()}"], ["--from-env", "KEY"]):
        assert "keeps its value" in shop.ok("secret", "set", *words)


def test_a_damaged_value_is_refused_with_the_cause(shop: Shop, monkeypatch: pytest.MonkeyPatch) -> None:
    shop.write(1)
    causes = {"\ufeffa": "byte order mark", "a\r": "carriage return", KEY[:35]: "beginning of a key", "\udcfc": "UTF-8"}
    causes[KEY.replace("\n", "\r\n")] = "save its file with LF line ends"
    for value, cause in causes.items():
        assert cause in shop.refused("secret", "set", f"A={value}")
    (shop.folder / ".env").write_text("A=grün\r\n", "cp1252")
    assert "the value of A is not UTF-8 text" in shop.refused("secret", "set", "--from-env", "A")
    monkeypatch.setattr(sys, "stdin", io.TextIOWrapper(io.BytesIO("word".encode("utf-16"))))
    assert "save it as UTF-8" in shop.refused("secret", "set", "A")
    with open("/dev/zero") as endless:
        monkeypatch.setattr(sys, "stdin", endless)
        assert "the input has more than 16000 bytes" in shop.refused("secret", "set", "A")
    assert shop.ok("secret", "ls", "--format=json").strip() == "[]"


def test_lists_name_the_zone_of_their_times(shop: Shop) -> None:
    shop.up(1)
    shop.ok("secret", "set", "A=b")
    for words in (["history"], ["secret", "ls"], ["audit"]):
        assert re.search(r"\d\d:\d\d UTC", shop.ok(*words))
