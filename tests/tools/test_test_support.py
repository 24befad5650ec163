# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Tests have one Lab and one wait, none is skipped, and hosts that they share are made anew when needed."""

import ast
import os
import re
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest
from support.commands import ROOT
from support.wait import wait

SHARING = """
import pytest
from support.shared import shared

@shared
def lab(folder):
    print("<made>")
    yield folder
    print("<removed>")

@pytest.mark.fresh(read_only=True)
def test_looks(lab): assert not list(lab.iterdir())

@pytest.mark.fresh
def test_begins(lab): (lab / "first").touch(exist_ok=False); assert len(list(lab.iterdir())) == 1

def test_goes_on(lab): (lab / "second").touch()

@pytest.mark.destructive
def test_ends(lab): lab.rename(lab.with_name("gone"))
"""


def nodes() -> Iterator[tuple[str, ast.AST]]:
    """The syntax nodes of the tests' files, each with the file's path."""
    for path in (*ROOT.glob("tests/*/**/*.py"), *ROOT.glob("molecule/**/*.py")):
        text = path.read_text()
        # parsing all of them takes seconds
        may_poll = all(word in text for word in ("while ", ".sleep(", "time.monotonic()"))
        if (may_poll or re.search(r"(?m)^ *class .*\bLab\b", text)) and ROOT / "tests/output" not in path.parents:
            yield from ((str(path.relative_to(ROOT)), node) for node in ast.walk(ast.parse(text)))


def test_there_is_one_lab_and_one_wait() -> None:
    """A helper takes a Lab as an argument; it does not inherit from it."""
    labs, waits = set(), set()
    for path, node in nodes():
        if isinstance(node, ast.ClassDef) and "Lab" in (node.name, *map(ast.unparse, node.bases)):
            labs.add(path)
        if isinstance(node, ast.While) and is_polling(node):
            waits.add(f"{path}:{node.lineno}")
    assert labs == {"tests/support/lab.py"}
    assert not waits, "use wait or wait_async of tests/support/wait.py"


def is_polling(loop: ast.While) -> bool:
    """Whether a loop does nothing but sleep and give up."""
    rest = [ast.unparse(statement) for statement in loop.body if not isinstance(statement, (ast.Assert, ast.If))]
    return "time.monotonic()" in ast.unparse(loop) and len(rest) == 1 and ".sleep(" in rest[0]


def test_wait_returns_the_answer_or_names_the_last_error() -> None:
    answers = iter(["x", "0", "7"])
    assert wait("a number", 60, lambda: int(next(answers)), 0) == 7
    with pytest.raises(AssertionError, match="a number: ValueError"):
        wait("a number", 0, lambda: int("x"), 0)


def run_pytest(folder: Path, text: str, order: str = "") -> subprocess.CompletedProcess[str]:
    (folder / "test_it.py").write_text(text)
    settings = {"PYTHONPATH": f"{ROOT}/tests:{ROOT}/tools", "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1", "TEST_ORDER": order}
    settings |= {"TEST_LOG": str(folder / "log"), "FLOTILLA_HOSTS_USAGE": str(folder / "usage")}
    (folder / "usage").touch()
    command = [sys.executable, "-m", "pytest", "-s", "-p", "support.pytest_rules", f"--basetemp={folder}/tmp"]
    return subprocess.run(command, cwd=folder, env=os.environ | settings, capture_output=True, text=True, check=False)


@pytest.mark.parametrize("line", ["pytest.importorskip('nothing')", "def test_it(): pytest.skip('no tool')"])
def test_a_skip_fails(tmp_path: Path, line: str) -> None:
    done = run_pytest(tmp_path, f"import pytest\n{line}\n")
    assert done.returncode != 0
    assert "No test may skip" in done.stdout


def test_a_failure_is_in_the_log_before_the_next_test_starts(tmp_path: Path) -> None:
    tests = "def test_first(): raise OSError('no luck')\ndef test_second(): assert 'no luck' in open('log').read()\n"
    assert "1 failed, 1 passed" in run_pytest(tmp_path, tests).stdout


def test_the_log_counts_the_processor_time_of_hosts_for_the_test_that_used_them(tmp_path: Path) -> None:
    tests = "import pathlib\ndef test_a(): pathlib.Path('usage').write_text('4000 1000')\ndef test_b(): pass\n"
    assert "2 passed" in run_pytest(tmp_path, tests).stdout
    calls = [line.split() for line in (tmp_path / "log").read_text().splitlines() if " call " in line]
    assert [round(float(words[2]), -3) for words in calls] == [5000, 0]


KEEPING = """
import pytest

class Hosts:
    log = "up"
    def keep_logs(self, folder):
        with open(folder / "journal", "a") as journal:
            journal.write(self.log)

@pytest.fixture
def hosts():
    made = Hosts()
    yield made
    made.log = "removed"

@pytest.fixture
def same_hosts(hosts): return hosts

def test_passes(hosts): pass
def test_fails_without_hosts(): raise OSError
def test_fails(same_hosts): raise OSError("no luck")
"""


def test_a_failed_test_keeps_the_logs_of_its_hosts_once_and_before_they_go(tmp_path: Path) -> None:
    done = run_pytest(tmp_path, KEEPING)
    (folder,) = (tmp_path / "tests/output/failures").iterdir()
    assert str(folder) in done.stdout
    assert (folder / "journal").read_text() == "up"
    assert "OSError: no luck" in (folder / "failure").read_text()


@pytest.mark.parametrize(("order", "times"), [("", 1), ("reverse", 4)])
def test_shared_hosts_are_made_as_often_as_the_order_needs(tmp_path: Path, order: str, times: int) -> None:
    done = run_pytest(tmp_path, SHARING, order)
    assert done.returncode == 0, done.stdout
    assert done.stdout.count("<made>") == done.stdout.count("<removed>") == times
