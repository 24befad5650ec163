# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""tools/run_suites.py, in a small repository whose suites note that they ran."""

import os
import signal
import subprocess
import sys
from pathlib import Path

import pytest
from support.commands import ROOT
from support.wait import wait

# "meet" passes only while "meet-too" runs, and the other way round.
MAKEFILE = """\
prepare:
one two:
\t@echo $@ >> $$NOTES/ran
\t@test ! -e $$NOTES/break-$@ || { echo "the reason"; false; }
\t@while test -e $$NOTES/hold-$@; do sleep 0.1; done
meet meet-too:
\t@cd $$NOTES; touch $@; timeout $$(cat patience) sh -c 'until test -e meet -a -e meet-too; do sleep 0.1; done'
killed:
\t@trap 'touch $$NOTES/cleaned; exit' INT; kill -KILL $$PPID; for _ in $$(seq 900); do sleep 0.1; done
look:
\t@echo changed > $$NOTES/clone/code.py
\t@echo $$(cat code.py) $${PYTEST_ADDOPTS:-all} >> $$NOTES/ran
\t@echo 90 >> $$FLOTILLA_HOSTS_USAGE; echo 30 >> $$FLOTILLA_HOSTS_USAGE
"""
TABLE = """\
always = []
harness = ["Makefile"]
groups = { test = ["one", "two"] }
paths = { "first.py" = ["one"], "second.py" = ["two"], "*.md" = [] }
[suites]
one = { budget = [2, 1] }
two = { budget = [1, 1] }
"""


def commit(*changed, subject="Change"):
    for name in changed:
        with open(name, "a") as file:
            file.write("# more\n")
    subprocess.run(["git", "add", "-A"], check=True)
    subprocess.run(["git", "-c", "user.name=t", "-c", "user.email=t@example.org", "commit", "-qm", subject], check=True)


def add_suites(*names, keys=""):
    with open("tests/suites.toml", "a") as table:
        table.writelines(f"{name} = {{ budget = [1, 1] {keys} }}\n" for name in names)
    commit()


@pytest.fixture(autouse=True)
def clone(tmp_path, monkeypatch):
    (tmp_path / "clone/tests").mkdir(parents=True)
    monkeypatch.chdir(tmp_path / "clone")
    monkeypatch.setenv("NOTES", str(tmp_path))
    monkeypatch.setenv("FLOTILLA_GATE_CACHE", str(tmp_path / "cache"))
    subprocess.run(["git", "init", "-q"], check=True)
    Path("Makefile").write_text(MAKEFILE)
    Path("tests/suites.toml").write_text(TABLE)
    Path("code.py").write_text("committed\n")
    Path(".gitignore").write_text("tests/output\n")
    commit("first.py", "second.py", subject="Release 1.0.0")


def start(*arguments):
    """Start the program in a process of its own, as it waits for any child."""
    Path("../ran").write_text("")
    return subprocess.Popen(
        [sys.executable, ROOT / "tools/run_suites.py", *arguments],
        env={name: value for name, value in os.environ.items() if not name.startswith("MAKE")},
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
    )


def run(*arguments):
    """Return the exit status, what the suites noted, and the output."""
    with start(*arguments) as process:
        said = process.communicate(timeout=120)[0]
    return process.returncode, sorted(Path("../ran").read_text().split()), said


def test_the_tests_of_ci_run_each_time_on_the_files_as_they_are():
    assert run("all")[0] == 0
    Path("Makefile").write_text(MAKEFILE.replace("echo $@ >>", "echo new-$@ >>"))
    assert run("test")[:2] == (0, ["new-one", "new-two"])
    Path("../break-one").touch()
    status, ran, said = run("test")
    assert (status, ran, "the reason" in said) == (1, ["new-one", "new-two"], True)
    assert said.endswith("suites: 1 passed, 1 failed, 0 skipped\n")


def test_the_gate_runs_what_has_changed_since_it_was_last_green():
    commit("first.py")
    commit("README.md")
    assert run("gate")[:2] == (0, ["one"])
    assert run("gate")[:2] == (0, [])
    commit("second.py")
    status, ran, said = run("gate")
    assert (status, ran, "1 files have changed" in said) == (0, ["two"], True)
    assert not subprocess.check_output(["git", "status", "--porcelain"])


def test_a_chosen_base_or_a_part_of_the_gate_hides_no_change_from_the_next_run():
    commit("first.py")
    commit("second.py")
    assert run("gate", "--base=HEAD~")[:2] == (0, ["two"])
    commit("README.md")
    assert "INCOMPLETE" in run("gate", "--only", "two")[2]
    commit("README.md")
    assert run("gate")[:2] == (0, ["one"])


def test_a_failure_stays_on_its_commit_and_the_next_commit_has_to_pass():
    commit("first.py", "second.py")
    Path("../break-one").touch()
    assert run("gate")[:2] == (1, ["one", "two"])
    Path("../break-one").unlink()
    assert run("gate")[:2] == run("gate", "--only", "two")[:2] == (1, [])
    commit("README.md")
    assert run("gate")[:2] == (0, ["one"])


def test_a_result_is_void_only_when_the_suites_own_inputs_change():
    assert run("all")[:2] == (0, ["one", "two"])
    commit("README.md", "second.py")
    assert run("all")[:2] == (0, ["two"])
    commit("Makefile")
    assert run("all")[:2] == (0, ["one", "two"])
    assert run("all", "--again", "--only", "one")[:2] == (0, ["one"])


def test_a_suite_sees_neither_later_edits_nor_settings_that_narrow_it(monkeypatch):
    add_suites("look")
    monkeypatch.setenv("PYTEST_ADDOPTS", "-kone")
    status, ran, said = run("all", "--only", "look")
    assert (status, ran, "2.0 of a processor" in said) == (0, ["all", "committed"], True)


@pytest.mark.parametrize(("lanes", "keys", "status"), [(2, "", 0), (1, "", 1), (2, ", alone = true", 1)])
def test_suites_share_the_machine_unless_told_not_to(lanes, keys, status):
    add_suites("meet")
    add_suites("meet-too", keys=keys)
    Path("../patience").write_text("0.5" if status else "60")
    assert run("all", f"--lanes={lanes}", "--only", "meet", "meet-too")[0] == status


def test_an_interrupted_run_resumes():
    Path("../hold-two").touch()
    with start("all", "--lanes=1") as held:
        try:
            wait("the second suite", 60, lambda: "two" in Path("../ran").read_text())
            assert "another run uses" in run("all")[2]
            held.send_signal(signal.SIGINT)
            assert held.wait(60) == 130
        finally:
            Path("../hold-two").unlink()
    assert run("all")[:2] == (0, ["two"])


def test_a_suite_that_is_killed_has_no_result():
    add_suites("killed")
    status, _ran, said = run("all", "--lanes=1", "--only", "one", "killed")
    assert (status, "killed: ended by signal 9" in said) == (130, True)
    wait("the clean-up of what the suite has started", 60, Path("../cleaned").exists)
    assert "suites: 2 passed, 0 failed, 1 skipped" in run("all", "--only", "two")[2]


def test_bad_input_is_named_and_runs_nothing():
    for arguments, cause in (
        (["all", "--only", "three"], "no suite is called three; choose from: one two"),
        (["gate", "--base=typo"], "bad revision 'typo"),
        (["gate", "--base=HEAD"], "nothing would be tested"),
    ):
        status, ran, said = run(*arguments)
        assert (status, ran, cause in said) == (2, [], True), said
    Path("first.py").write_text("edited")
    assert "first.py is not in it: commit first" in run("gate")[2]
