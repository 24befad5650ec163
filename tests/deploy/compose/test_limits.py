# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Compose files past a limit are refused before docker compose is started."""

import json

import pytest
from support.compose_files import Files

from flotilla.compose import limits
from flotilla.compose.documents import parse_documents
from flotilla.compose.program import Compose
from flotilla.deploy.errors import RefusedError
from flotilla.deploy.sources import Sources

PLAIN = "services: {web: {image: x}}\n"


def multiply(first: str, level: str, count: int = 9) -> str:
    """Return anchors of which each has nine aliases of the one before, in the place of ALIASES."""
    levels = (f"x-{n + 1}: &a{n + 1} {level.replace('ALIASES', f'*a{n}, ' * 9)}\n" for n in range(count))
    return f"x-0: &a0 {first}\n{''.join(levels)}{PLAIN}"


def include(count: int, times: int) -> dict[str, str]:
    """Return files of which each includes the next one several times."""
    texts = {f"{n}.yaml": json.dumps({"include": [f"{n + 1}.yaml"] * times}) for n in range(count)}
    return {"compose.yaml": "include: [0.yaml]", **texts, f"{count}.yaml": ""}


def extend(count: int) -> str:
    return json.dumps({"services": {f"s{n}": {"extends": f"s{n + 1}"} for n in range(count)}})


GROWING = "A0=password\n" + "".join(f"A{n + 1}={f'${{A{n}}}' * 9}\n" for n in range(12))
WIDE = f"x-a: &a [{'a,' * 300}]\nx-b: [{'*a,' * 300}]"
PAST = {
    "brackets": ({"compose.yaml": f"x-a: {'[' * 600}{']' * 600}"}, "nested more than 50 deep"),
    "alias in its anchor": ({"compose.yaml": "x-a: &a [*a]"}, "no alias inside its own anchor"),
    "merge in its anchor": ({"compose.yaml": "x-a: &a {<<: *a}"}, "no alias inside its own anchor"),
    "aliases": ({"compose.yaml": multiply("[a]", "[ALIASES]")}, "more than 200,000 keys and values"),
    "merges": ({"compose.yaml": multiply("{a: b}", "{<<: [ALIASES]}")}, "more than 200,000 keys and values"),
    "long aliases": ({"compose.yaml": multiply("a" * 9000, "[ALIASES]", 4)}, "more than 10,000,000 characters"),
    "values": ({"compose.yaml": f"x-a: [{'a,' * limits.WRITTEN_MAX}]"}, "more than 25,000 keys and values"),
    "bytes": ({"compose.yaml": "#" * (limits.FILE_MAX + 1)}, "more than 1,000,000 bytes"),
    "included aliases": ({"compose.yaml": "include: [a, a, a]", "a": WIDE}, "more than 200,000 keys and values"),
    "includes": (include(30, 2), "used more than 5,000 times"),
    "deep includes": (include(60, 1), "include or extends is nested more than 50 deep"),
    "deep extends": ({"compose.yaml": extend(1200)}, "include or extends is nested more than 50 deep"),
    "endless include": ({"compose.yaml": "include: [/dev/zero]"}, "/dev/zero: it has more than 1,000,000 bytes"),
    "endless env_file": ({"compose.yaml": "services: {a: {env_file: /dev/zero}}"}, "/dev/zero: it has more than"),
    "large .env": ({"compose.yaml": PLAIN, ".env": "#" * (limits.FILE_MAX + 1)}, r"\.env: it has more than"),
    "growing .env": ({"compose.yaml": PLAIN, ".env": GROWING}, r"\.env: its variables grow to more than"),
    "growing .env of an include": ({"compose.yaml": "include: [a/b]", "a/b": PLAIN, "a/.env": GROWING}, "grow to"),
}


@pytest.mark.parametrize("case", PAST)
def test_docker_compose_is_not_started(files: Files, monkeypatch: pytest.MonkeyPatch, case: str) -> None:
    texts, error = PAST[case]
    for path, text in texts.items():
        (files.folder / path).parent.mkdir(exist_ok=True)
        (files.folder / path).write_text(text)
    monkeypatch.setattr(Compose, "_run", lambda *_arguments: pytest.fail("docker compose was started"))
    with pytest.raises(RefusedError, match=error):
        Sources("", [str(files.folder)]).read_compose()


def test_a_large_application_is_well_inside_the_limits() -> None:
    variables = "".join(f"    VARIABLE_{n}: value\n" for n in range(100))
    services = "".join(f"  s{n}: {{<<: *base, command: run {n}}}\n" for n in range(300))
    (document,) = parse_documents("c.yaml", f"x-a: &base\n  environment:\n{variables}services:\n{services}")
    assert len(document["services"]["s299"]["environment"]) == 100


@pytest.mark.parametrize("value", ["a\0b", "a" * 200_000], ids=["NUL", "long"])
def test_a_variable_that_no_program_can_get_is_refused(files: Files, value: str) -> None:
    assert "check that no variable is very long or holds a NUL" in files.read(PLAIN, variables={"A": value}).errors[0]
