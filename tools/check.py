# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""make check: the linters and the tests for what has changed, without root.

Changed is what differs from the commit at which this branch left main, uncommitted and new files included. If nothing
does, it is the last commit. Tests are chosen by tools/dependencies.py.
"""

import argparse
import fnmatch
import os
import shlex
import subprocess
import sys
import time
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path

from checkout import ROOT, git, project_files
from dependencies import Graph

#: The tests that need no hosts.
FAST = ("tests/tools/", "tests/deploy/", "tests/fleet/", "tests/supervisor/", "tests/unit/")
#: Changes that concern every test.
SETTINGS = ("pyproject.toml", "requirements/dev.txt")
#: Tests that read all files of a kind, by the patterns of those files.
CONVENTIONS = {
    "*.py": "tests/tools/test_layers.py",
    "*.md": "tests/tools/test_documents.py",
    "plugins/modules/*": "tests/tools/test_plugin_docs.py",
}
#: Tests that run playbooks for minutes. A change to a planner, which has fast tests of its own, does not select them.
PLAYBOOK_TESTS = {f"tests/tools/test_{name}.py" for name in ("delegation", "role_tasks", "service_role", "site_tags")}
PLANNERS = "plugins/plugin_utils/"
NO_TESTS_RAN = 5  # pytest's exit status


@dataclass(frozen=True)
class Choice:
    """The test files to run, the changed files on which none of them depends, and slower tests that do."""

    tests: list[str]
    untested: list[str]
    slower: list[str]


def _git(root: Path, *arguments: str) -> str:
    """The output of git; "" when it fails."""
    try:
        return git("-C", root, *arguments).strip("\0\n")
    except subprocess.CalledProcessError:
        return ""


def changed_files(root: Path, base: str) -> tuple[str, list[str]]:
    """The commit to compare with, and the paths that differ from it. Exits when ``base`` is given and is no commit."""
    if base and not _git(root, "rev-parse", "--verify", f"{base}^{{commit}}"):
        sys.exit(f"check: BASE is {base}, which is no commit of this repository")
    fork = _git(root, "merge-base", "HEAD", "main") or _git(root, "merge-base", "HEAD", "origin/main") or "HEAD"
    new = _git(root, "ls-files", "-z", "--others", "--exclude-standard").split("\0")
    for commit in [base] if base else [fork, "HEAD~"]:
        if paths := {*_git(root, "diff", "-z", "--name-only", "--no-renames", commit, "--").split("\0"), *new} - {""}:
            return _git(root, "log", "-1", "--format=%h (%s)", commit), sorted(paths)
    return "", []


def choose(graph: Graph, files: Sequence[str], changed: Sequence[str]) -> Choice:
    """Choose among ``files``, all paths of the checkout, the tests of those that have changed."""
    tests = {path for path in files if fnmatch.fnmatch(os.path.basename(path), "test_*.py")}
    fast = {path for path in tests if path.startswith(FAST)}
    found = {path: fast if path in SETTINGS else graph.dependents(path) & tests for path in changed}
    chosen = set[str]().union(*found.values())
    others = set[str]().union(*(found[path] for path in changed if not path.startswith(PLANNERS)))
    postponed = chosen & PLAYBOOK_TESTS - others
    fast = fast - postponed
    conventions = {test for pattern, test in CONVENTIONS.items() if fnmatch.filter(changed, pattern)}
    return Choice(
        sorted(chosen & fast | conventions),
        [path for path in changed if not found[path] & fast],
        sorted({path if path in postponed else os.path.dirname(path) for path in chosen - fast}),
    )


def linters(changed: Sequence[str]) -> list[list[str]]:
    """The commands that check these files, which must exist. ruff and mypy are fast enough to see everything."""

    def matching(*patterns: str) -> list[str]:
        return [path for path in changed if any(fnmatch.fnmatch(path, pattern) for pattern in patterns)]

    commands = [["ruff", "check", "--quiet"], ["ruff", "format", "--check", "--quiet"]]
    commands += [["make", "--silent", "lint-types", "lint-suites"]]
    for command, paths in (
        (["yamllint", "--strict"], matching("*.yml", "*.yaml")),
        (["ansible-lint", "-q"], matching("roles/*.yml", "playbooks/*.yml", "examples/services/*.yml")),
        (["shellcheck"], matching("*.sh")),
    ):
        commands += [[*command, *paths]] if paths else []
    return commands + ([["antsibull-changelog", "lint"]] if matching("changelogs/*") else [])


def _lint(command: Sequence[str]) -> str:
    """What a linter has found; "" when it passes."""
    environment = {**os.environ, "ANSIBLE_INVENTORY": "examples/inventory/hosts.yml"}  # as in the Makefile
    done = subprocess.run(command, cwd=ROOT, env=environment, capture_output=True, text=True, check=False)
    return f"FAILED: {shlex.join(command)}\n{done.stdout}{done.stderr}" if done.returncode else ""


def _pytest(tests: Sequence[str]) -> int:
    # each worker collects all of the tests, which pays only when there are many
    workers = ["--numprocesses=2", "--dist=loadfile", "--no-loadscope-reorder"] if len(tests) > 4 else []
    return subprocess.run(["pytest", "-q", "-m", "not root", *workers, *tests], cwd=ROOT, check=False).returncode


def _show(title: str, items: Sequence[str]) -> None:
    if items:
        print(title, *items, sep="\n  ", flush=True)


def main() -> int:
    """Returns 0 when all that was chosen has passed, 1 when something has failed, 2 when nothing has changed."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--base", default="", help="the commit to compare with")
    parser.add_argument("--list", action="store_true", help="show what would be run, and stop")
    arguments = parser.parse_args()
    begun = time.monotonic()
    files = project_files(ROOT)
    base, changed = changed_files(ROOT, arguments.base)
    if not changed:
        print("check: no file has changed, so nothing was checked; name an earlier commit with BASE=", file=sys.stderr)
        return 2
    choice = choose(Graph(ROOT, files), files, changed)
    commands = linters([path for path in changed if path in files])
    _show(f"Changed since {base}:", changed)
    _show("Linters:", [shlex.join(command) for command in commands])
    _show("Tests:", choice.tests)
    _show("Not run here, as they need hosts or more time (see docs/testing.md):", choice.slower)
    if arguments.list:
        return 0

    with ThreadPoolExecutor(max_workers=1) as pool:
        linted = pool.map(_lint, commands)
        status = _pytest(choice.tests) if choice.tests else NO_TESTS_RAN
        findings = [text for text in linted if text]
    print(*findings, sep="\n")
    _show("No test that runs here imports or names these files:", choice.untested)
    failed = bool(findings) or status not in (0, NO_TESTS_RAN)
    tested = "NO TEST RAN" if status == NO_TESTS_RAN else f"{len(choice.tests)} test files"
    seconds = time.monotonic() - begun
    print(f"check: {'FAILED' if failed else 'passed'} in {seconds:.0f} s: {len(commands)} linters, {tested}")
    return int(failed)


if __name__ == "__main__":
    sys.exit(main())
