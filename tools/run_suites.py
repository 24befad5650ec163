# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Run slow test suites one after another, and record their results: ``make test-all``.

Each suite is a target of the Makefile. Its output goes to tests/output/suites/, and its result to tests/results.csv as
soon as it ends. A suite that has passed on the same code is not run again, so an interrupted run resumes.
Exit status: 0 when every suite has passed on this code, 1 when one failed, 2 for bad input, 130 when interrupted.
"""

from __future__ import annotations

import argparse
import csv
import dataclasses
import datetime
import hashlib
import subprocess
import sys
import time
from collections.abc import Sequence
from pathlib import Path

RESULTS = Path("tests/results.csv")
LOGS = Path("tests/output/suites")
#: Git's pathspec for all files but the results, which change with every run.
CODE = ("--", ".", f":!{RESULTS}")
LAST_LINES = 30


@dataclasses.dataclass(frozen=True)
class Result:
    """The last run of a suite: one row of the results file."""

    suite: str
    #: "passed" or "failed"
    result: str
    #: as `revision` returns it
    commit: str
    #: when it ended, in UTC
    date: str
    minutes: str


COLUMNS = [field.name for field in dataclasses.fields(Result)]


def _git(*arguments: str) -> bytes:
    return subprocess.run(["git", *arguments], check=True, capture_output=True).stdout


def revision() -> str:
    """Return the last commit that changed the code, and after a "+" a digest of uncommitted changes if there are any.

    A commit that changes only the results does not count, so committing them does not make them outdated.
    """
    commit = _git("log", "-1", "--format=%H", *CODE).decode()[:8]
    changes = _git("diff", "--binary", "HEAD", *CODE)
    for name in _git("ls-files", "-z", "--others", "--exclude-standard", *CODE).split(b"\0")[:-1]:
        path = Path(name.decode())
        changes += name + (path.read_bytes() if path.is_file() else b"")
    return f"{commit}+{hashlib.sha256(changes).hexdigest()[:8]}" if changes else commit


def read_results() -> dict[str, Result]:
    """Return the recorded results by suite. Raises ValueError for a damaged file, such as one with a merge conflict."""
    if not RESULTS.exists():
        return {}
    rows = list(csv.reader(RESULTS.read_text().splitlines()))
    for number, row in enumerate(rows, 1):
        if len(row) != len(COLUMNS):
            raise ValueError(
                f"{RESULTS}, line {number}: expected {','.join(COLUMNS)}, found {','.join(row)!r}. Delete the line."
            )
    return {row[0]: Result(*row) for row in rows if row != COLUMNS}


def record(result: Result) -> None:
    """Replace the row of a suite, in one step."""
    results = {**read_results(), result.suite: result}
    draft = LOGS / RESULTS.name
    with draft.open("w", newline="") as stream:
        rows = [dataclasses.astuple(results[suite]) for suite in sorted(results)]
        csv.writer(stream, lineterminator="\n").writerows([COLUMNS, *rows])
    draft.replace(RESULTS)


def run(suite: str, commit: str) -> Result:
    """Run one suite. Prints where its output is, and the last lines of it if it fails."""
    log, begun = LOGS / f"{suite}.log", time.monotonic()
    print(f"{suite}: running, output in {log}", flush=True)
    with log.open("wb") as stream:
        status = subprocess.call(["make", suite], stdin=subprocess.DEVNULL, stdout=stream, stderr=subprocess.STDOUT)
    if status:
        print(*log.read_text(errors="replace").splitlines()[-LAST_LINES:], sep="\n")
    return Result(
        suite=suite,
        result="failed" if status else "passed",
        commit=commit,
        date=datetime.datetime.now(datetime.timezone.utc).strftime("%Y-%m-%d %H:%M"),
        minutes=f"{(time.monotonic() - begun) / 60:.1f}",
    )


def run_all(suites: Sequence[str], again: bool) -> list[str]:
    """Run the suites that have not passed on this code, or all with ``again``; return those that failed."""
    LOGS.mkdir(parents=True, exist_ok=True)
    failed = []
    for suite in suites:
        # asked for each suite, as the code may be edited during a run of hours
        commit, last = revision(), read_results().get(suite)
        if last and (last.result, last.commit) == ("passed", commit) and not again:
            print(f"{suite}: already passed on {commit} ({last.date})")
            continue
        result = run(suite, commit)
        record(result)
        print(f"{suite}: {result.result} in {result.minutes} minutes", flush=True)
        if result.result != "passed":
            failed.append(suite)
    return failed


def main(arguments: Sequence[str] | None = None) -> int:
    """Run from the root of the repository; returns the exit status."""
    parser = argparse.ArgumentParser(description="Run slow test suites, and record their results.")
    parser.add_argument("suites", nargs="+", metavar="SUITE", help="all targets of the Makefile that are slow suites")
    parser.add_argument("--only", nargs="*", metavar="SUITE", help="run these of them")
    parser.add_argument("--again", action="store_true", help="also run those that have passed on this code")
    options = parser.parse_args(arguments)
    suites = options.only or options.suites
    if unknown := [suite for suite in suites if suite not in options.suites]:
        parser.error(f"no slow suite is called {unknown[0]}; choose from: {' '.join(options.suites)}")
    try:
        failed = run_all(suites, options.again)
    except subprocess.CalledProcessError as error:
        parser.error(f"results name a commit, so this must be a git clone: {error.stderr.decode().strip()}")
    except (OSError, ValueError) as error:
        parser.error(str(error))
    except KeyboardInterrupt:
        print("\nInterrupted. Run the same command to resume.")
        return 130
    print(f"{len(suites) - len(failed)} of {len(suites)} suites passed; results are in {RESULTS}")
    if failed:
        print(f"Failed: {' '.join(failed)}")
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
