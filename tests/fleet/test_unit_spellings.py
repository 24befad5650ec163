# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""However a unit file or a Quadlet is saved, it has the clean file's options, or the cause is named."""

import contextlib

import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from flotilla.cli.fleetctl.check import findings
from flotilla.common.unit.file import UnitFileError
from flotilla.common.unit.option import UnitOption
from flotilla.common.unit.written import UNIT_MAX, find_misspelling, parse_written

CLEAN = "# Grüße\n[Container]\nImage=web\n[X-Fleet]\nGlobal=true\n"
BLANKS = st.text(" \t", max_size=2)


@given(
    st.dictionaries(st.text("AbC", min_size=1), st.text("aü =#[;", min_size=1).map(str.strip), min_size=1),
    st.tuples(BLANKS, BLANKS, BLANKS, BLANKS),
    st.sampled_from(["\n", "\r\n", "\n\n", "\r\n; note\r\n"]),
    st.sampled_from(["utf-8", "utf-8-sig"]),
)
def test_equal_spellings_give_equal_options(
    values: dict[str, str], blanks: tuple[str, ...], end: str, encoding: str
) -> None:
    lines = ["{}{name}{}={}{value}{}".format(*blanks, name=name, value=value) for name, value in values.items()]
    content = end.join([f"{blanks[0]}[Container]{blanks[1]}", *lines]).encode(encoding)
    assert parse_written("web.container", content) == [UnitOption("Container", *pair) for pair in values.items()]


@pytest.mark.parametrize(
    ("content", "cause"),
    [
        (CLEAN.replace("\n", "\r").encode(), "line 1: its lines end with CR alone"),
        (CLEAN.encode("cp1252"), "line 1: byte 0xfc is not UTF-8"),
        (CLEAN.encode("utf-16"), "line 1: byte 0xff is not UTF-8"),
        (b"\n" * (UNIT_MAX + 1), "larger than 1048576 bytes"),
    ],
    ids=["CR", "Windows-1252", "UTF-16", "size"],
)
def test_the_cause_is_named(content: bytes, cause: str) -> None:
    with pytest.raises(UnitFileError, match=cause):
        parse_written("web.container", content)


@pytest.mark.parametrize(
    ("right", "written", "cause"),
    [
        ("X-Fleet", "X-fleet", "[X-fleet] would be ignored: write [X-Fleet]"),
        ("X-Fleet", " X-Fleet ", "[ X-Fleet ] would be ignored: write [X-Fleet]"),
        ("Global", "global", "global= in [X-Fleet] would be ignored: write Global="),
    ],
)
def test_a_misspelt_requirement_is_named(right: str, written: str, cause: str) -> None:
    text = CLEAN.replace(right, written)
    assert [find_misspelling(option) for option in parse_written("web.container", text)] == ["", cause]
    assert [finding.line for finding in findings("web.container", text)] == [5]


PIECES = [
    "[X-Fleet]\n",
    "Global=",
    "MemoryReservation=",
    "Conflicts=",
    "MachineOf=",
    "9" * 400,
    "[",
    "*",
    "\\",
    "\n",
    '"',
]


@given(st.lists(st.sampled_from(PIECES)).map(lambda pieces: "[X-Fleet]\n" + "".join(pieces)))
@example("[X-Fleet]\nMemoryReservation=" + "9" * 400)
def test_any_requirements_are_read_or_refused(text: str) -> None:
    with contextlib.suppress(UnitFileError):
        assert parse_written("web.service", text) == parse_written("web.service", text.encode())
