# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""tools/run_suites.py, in a small repository whose suites only note that they ran."""

from __future__ import annotations

import csv
import subprocess
from pathlib import Path

import pytest
import run_suites

MAKEFILE = """\
one two:
\t@echo $@ >> ../ran
\t@test ! -e ../break-$@ || { echo "the reason"; false; }
"""


def commit() -> str:
    subprocess.run(["git", "add", "-A"], check=True)
    subprocess.run(["git", "-c", "user.name=t", "-c", "user.email=t@example.org", "commit", "-qm", "t"], check=True)
    return subprocess.run(["git", "rev-parse", "HEAD"], check=True, capture_output=True, text=True).stdout[:8]


@pytest.fixture(autouse=True)
def first_commit(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> str:
    (tmp_path / "clone").mkdir()
    monkeypatch.chdir(tmp_path / "clone")
    subprocess.run(["git", "init", "-q"], check=True)
    Path("Makefile").write_text(MAKEFILE)
    Path(".gitignore").write_text("tests/output\n")
    return commit()


def run(*options: str) -> tuple[int, list[str]]:
    """Return the exit status, and the suites that ran."""
    Path("../ran").write_text("")
    return run_suites.main(["one", "two", *options]), Path("../ran").read_text().split()


def recorded() -> list[tuple[str, str, str]]:
    rows = csv.DictReader(run_suites.RESULTS.read_text().splitlines())
    return [(row["suite"], row["result"], row["commit"]) for row in rows]


def test_a_failed_suite_stops_no_other_and_is_the_only_one_to_run_again(
    first_commit: str, capsys: pytest.CaptureFixture[str]
) -> None:
    Path("../break-one").touch()
    assert run() == (1, ["one", "two"])
    assert "the reason" in capsys.readouterr().out
    assert recorded() == [("one", "failed", first_commit), ("two", "passed", first_commit)]
    Path("../break-one").unlink()
    assert run() == (0, ["one"])
    assert recorded() == [("one", "passed", first_commit), ("two", "passed", first_commit)]


def test_committing_the_results_does_not_make_them_outdated() -> None:
    run()
    commit()
    assert run() == (0, [])
    assert run("--again", "--only", "two") == (0, ["two"])


@pytest.mark.parametrize("name", ["Makefile", "new.py"])
def test_changed_code_is_tested_again(name: str, first_commit: str) -> None:
    run()
    for line in ("# one change\n", "# another\n"):
        with open(name, "a") as stream:
            stream.write(line)
        assert run() == (0, ["one", "two"])
        assert run() == (0, [])
    assert recorded()[0][2].startswith(f"{first_commit}+")


def test_bad_input_is_named(capsys: pytest.CaptureFixture[str]) -> None:
    with pytest.raises(SystemExit):
        run("--only", "three")
    assert "no slow suite is called three; choose from: one two" in capsys.readouterr().err
    run()
    run_suites.RESULTS.write_text("<<<<<<< HEAD\n")
    with pytest.raises(SystemExit):
        run()
    assert "tests/results.csv, line 1" in capsys.readouterr().err
