# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""tools/run_suites.py, in a small repository whose suites note that they ran."""

import os
import signal
import subprocess
import sys
from collections.abc import Iterator
from datetime import UTC, datetime
from pathlib import Path

import pytest
import run_suites
from support.commands import ROOT
from support.wait import wait

# "meet" passes only while "meet-too" runs, and the other way round.
MAKEFILE = """\
one two:
\t@echo $@ >> ../ran
\t@test ! -e ../break-$@ || { echo "the reason"; false; }
\t@while test -e ../hold-$@; do sleep 0.1; done
meet meet-too:
\t@touch ../$@; timeout $$(cat ../patience) sh -c 'until test -e ../meet -a -e ../meet-too; do sleep 0.1; done'
killed:
\t@trap 'touch ../cleaned; exit' INT; kill -KILL $$PPID; for _ in $$(seq 900); do sleep 0.1; done
look:
\t@echo changed > ../clone/code.py
\t@echo $$(cat code.py) $${PYTEST_ADDOPTS:-all} >> ../ran
\t@echo 90 >> $$FLOTILLA_HOSTS_USAGE; echo 30 >> $$FLOTILLA_HOSTS_USAGE
"""
SUITES = ("one", "two")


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
    Path("code.py").write_text("committed\n")
    Path(".gitignore").write_text("tests/output\n")
    return commit()


def start(*arguments: str) -> subprocess.Popen[str]:
    """Start the program in a process of its own, as it waits for any child, with its frozen copy beside the clone."""
    Path("../ran").write_text("")
    program = f"import run_suites as r, sys; r.FROZEN = r.Path('{Path.cwd().parent}/frozen'); sys.exit(r.main())"
    return subprocess.Popen(
        [sys.executable, "-c", program, *arguments],
        env={**os.environ, "PYTHONPATH": str(ROOT / "tools")},
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        preexec_fn=lambda: signal.signal(signal.SIGINT, signal.SIG_DFL),
    )


def run(*arguments: str) -> tuple[int, list[str], str]:
    """Return the exit status, what the suites noted, and the output."""
    with start(*arguments) as process:
        said = process.communicate(timeout=120)[0]
    return process.returncode, sorted(Path("../ran").read_text().split()), said


def recorded() -> list[tuple[str, str, str]]:
    return [(result.suite, result.result, result.commit) for result in run_suites.read_results().values()]


def test_a_failed_suite_stops_no_other_and_stays_red_on_the_same_code(first_commit: str) -> None:
    Path("../break-one").touch()
    status, ran, said = run(*SUITES)
    assert (status, ran) == (1, ["one", "two"])
    assert "the reason" in said
    assert recorded() == [("one", "failed", first_commit), ("two", "passed", first_commit)]
    Path("../break-one").unlink()
    assert run(*SUITES)[:2] == run(*SUITES, "--only", "two")[:2] == (1, [])


def test_a_new_run_is_green_only_when_all_of_it_has_run() -> None:
    assert "GREEN" in run(*SUITES)[2]
    assert "INCOMPLETE: 1 of 2" in run(*SUITES, "--again", "--only", "two")[2]
    _status, ran, said = run(*SUITES)
    assert (ran, "GREEN" in said) == (["one"], True)


def test_pages_and_results_void_no_result_and_code_voids_all() -> None:
    run(*SUITES)
    Path("README.md").write_text("not committed")
    assert run(*SUITES)[:2] == (0, [])
    commit()
    assert run(*SUITES)[:2] == (0, [])
    Path("code.py").write_text("other\n")
    status, ran, said = run(*SUITES)
    assert (status, ran, "code.py is not in it: commit first" in said) == (2, [], True)
    commit()
    assert run(*SUITES)[:2] == (0, ["one", "two"])


def test_a_suite_sees_neither_later_edits_nor_settings_that_narrow_it(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("PYTEST_ADDOPTS", "-kone")
    assert run("look")[:2] == (0, ["all", "committed"])
    assert run_suites.read_results()["look"].processor_minutes == 2.0


@pytest.mark.parametrize(("options", "status"), [((), 0), (("--lanes=1",), 1), (("--alone", "meet-too"), 1)])
def test_suites_share_the_machine_unless_told_not_to(options: tuple[str, ...], status: int) -> None:
    Path("../patience").write_text("1" if status else "60")
    assert run("meet", "meet-too", *options)[0] == status


@pytest.fixture
def held() -> Iterator[subprocess.Popen[str]]:
    """A run in which "one" has passed, and "two" does not end."""
    Path("../hold-two").touch()
    with start(*SUITES, "--lanes=1") as process:
        try:
            wait("the second suite", 60, lambda: "two" in Path("../ran").read_text())
            yield process
        finally:
            Path("../hold-two").unlink(missing_ok=True)
            process.communicate(timeout=60)


def test_an_interrupted_run_resumes(held: subprocess.Popen[str], first_commit: str) -> None:
    assert "another run uses" in run(*SUITES)[2]
    held.send_signal(signal.SIGINT)
    assert held.wait(60) == 130
    assert recorded() == [("one", "passed", first_commit)]
    Path("../hold-two").unlink()
    assert commit() != first_commit
    assert run(*SUITES)[:2] == (0, ["two"])
    assert recorded() == [(suite, "passed", first_commit) for suite in SUITES]


def test_a_suite_that_is_killed_has_no_result(first_commit: str) -> None:
    status, _ran, said = run("one", "killed", "--lanes=1")
    assert (status, "killed: ended by signal 9" in said) == (130, True)
    wait("the clean-up of what the suite has started", 60, Path("../cleaned").exists)
    assert recorded() == [("one", "passed", first_commit)]


def result(suite: str, ended: int, minutes: float, outcome: str = "passed") -> run_suites.Result:
    return run_suites.Result(suite, outcome, "", "", datetime(2026, 1, 1, 1, ended, tzinfo=UTC), minutes, 0)


def test_the_time_of_a_run_counts_lanes_once_and_pauses_not_at_all() -> None:
    assert run_suites.count_busy_minutes([result("a", 10, 10), result("b", 5, 4), result("c", 50, 3)]) == 13


def test_long_and_unknown_suites_start_first() -> None:
    earlier = {"short": result("short", 0, 1), "long": result("long", 0, 9), "red": result("red", 0, 2, "failed")}
    ordered = run_suites.order_suites(["short", "long", "new", "red", "lint"], ["lint"], earlier)
    assert ordered == ["lint", "new", "red", "long", "short"]


def test_bad_input_is_named() -> None:
    assert "no suite is called three; choose from: one two" in run(*SUITES, "--only", "three")[2]
    run(*SUITES)
    run_suites.RESULTS.write_text("<<<<<<< HEAD\n")
    assert "tests/results.csv, line 1" in run(*SUITES)[2]
