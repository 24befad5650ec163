# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Run test suites on a frozen copy of the last commit, in lanes, and record each: ``make gate``, ``make test-all``.

Each suite is a target of the Makefile. Its output goes to tests/output/suites/, and its result to tests/results.csv as
soon as it ends. All results of the same code are one run: an interrupted run resumes on its commit, and a suite that
failed is not repeated until the code changes or ``--again`` begins a new run.
Exit status: 0 when every suite has passed on this code, 1 when one failed, 2 for bad input, 130 when interrupted.
"""

import argparse
import contextlib
import csv
import dataclasses
import fcntl
import hashlib
import os
import re
import signal
import subprocess
import sys
import time
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from datetime import UTC, datetime
from pathlib import Path

from localhosts.cluster import USAGE_VARIABLE

RESULTS = Path("tests/results.csv")
LOGS = Path("tests/output/suites")
#: The frozen copy. It stays, with its .venv and caches. Every user can read it, as some tests are not root.
FROZEN = Path("/var/cache/flotilla/gate")
#: Files whose change voids no result. ``make test`` checks the pages.
NOT_CODE = re.compile(rf".*\.md|(docs|changelogs|findings)/.*|{re.escape(str(RESULTS))}")
#: Variables that would choose among a suite's tests, or change their hosts, seeds, lengths or limits.
SETTINGS = re.compile(
    r"(PYTEST|TEST|FAULTS|CHAOS|SOAK|YEARS|DAYTWO|ETCD|BACKUP|HOSTS|MOLECULE|FLEETCTL)_.*"
    r"|.*_CLUSTER|HOSTS|POWER_CUTS|HISTORIES|MAKEFLAGS|MFLAGS|VIRTUAL_ENV"
)
LAST_LINES = 30


@dataclasses.dataclass(frozen=True)
class Result:
    """The last run of a suite: one row of the results file."""

    suite: str
    #: "passed" or "failed"
    result: str
    commit: str
    #: as `digest_code` returns it
    code: str
    ended: datetime
    minutes: float
    #: of the suite's own processes and of its local hosts
    processor_minutes: float


COLUMNS = [field.name for field in dataclasses.fields(Result)]


# -- results


def read_results() -> dict[str, Result]:
    """Return the recorded results by suite. Raises ValueError for a damaged file, such as one with a merge conflict."""
    results = {}
    for number, row in enumerate(csv.reader(RESULTS.read_text().splitlines() if RESULTS.exists() else ()), 1):
        if row == COLUMNS:
            continue
        try:
            suite, result, commit, code, ended, minutes, processor = row
            figures = datetime.fromisoformat(ended), float(minutes), float(processor)
        except ValueError as error:
            raise ValueError(
                f"{RESULTS}, line {number}: expected {','.join(COLUMNS)}, found {','.join(row)!r}. Delete the line."
            ) from error
        results[suite] = Result(suite, result, commit, code, *figures)
    return results


def write_results(results: Mapping[str, Result]) -> None:
    """Replace the results file, in one step."""
    draft = LOGS / RESULTS.name
    with draft.open("w", newline="") as stream:
        rows = [dataclasses.astuple(results[suite]) for suite in sorted(results)]
        csv.writer(stream, lineterminator="\n").writerows([COLUMNS, *rows])
    draft.replace(RESULTS)


def count_busy_minutes(results: Iterable[Result]) -> float:
    """Return for how long at least one of these suites ran, which leaves out the pauses of an interrupted run."""
    total, reached = 0.0, 0.0
    ends = ((result.ended.timestamp() / 60, result.minutes) for result in results)
    for begin, end in sorted((end - minutes, end) for end, minutes in ends):
        total += max(0.0, end - max(begin, reached))
        reached = max(reached, end)
    return total


def order_suites(suites: Sequence[str], alone: Collection[str], earlier: Mapping[str, Result]) -> list[str]:
    """Return the order to start in: those that run alone, then the longest first, so that the lanes end together."""
    # a suite that failed may have ended early, so its length is as unknown as that of a new one
    minutes = {suite: result.minutes for suite, result in earlier.items() if result.result == "passed"}

    def rank(suite: str) -> float:
        return -minutes.get(suite, float("inf"))

    return [suite for suite in suites if suite in alone] + sorted((s for s in suites if s not in alone), key=rank)


# -- the code under test


def _git(*arguments: str | Path) -> str:
    return subprocess.run(["git", *arguments], check=True, capture_output=True, text=True).stdout


def digest_code(commit: str) -> str:
    """Return eight hexadecimal digits that change with every file of a commit but those of NOT_CODE."""
    entries = _git("ls-tree", "-r", "-z", commit).split("\0")
    code = [entry for entry in entries if not NOT_CODE.fullmatch(entry.partition("\t")[2])]
    return hashlib.sha256("\0".join(code).encode()).hexdigest()[:8]


def choose_commit(code: str, results: Iterable[Result]) -> str:
    """Return the commit on which the run of this code began, or else the last one, so that a run has one commit."""
    for begun in {result.commit for result in results if result.code == code}:
        with contextlib.suppress(subprocess.CalledProcessError):  # the history was rewritten
            return _git("rev-parse", "--verify", f"{begun}^{{commit}}").strip()
    return _git("rev-parse", "HEAD").strip()


def require_committed() -> None:
    """Raise ValueError if code differs from the last commit: a result would be taken for that of the changed code."""
    listed = _git("status", "--porcelain", "-z", "--no-renames", "--untracked-files=all").split("\0")[:-1]
    if changed := [entry[3:] for entry in listed if not NOT_CODE.fullmatch(entry[3:])]:
        raise ValueError(f"suites run on the last commit, and {', '.join(changed[:5])} is not in it: commit first")


@contextlib.contextmanager
def freeze(commit: str) -> Iterator[None]:
    """Check the commit out in FROZEN, and keep other runs away from it. Raises ValueError while another has it."""
    FROZEN.mkdir(parents=True, exist_ok=True)
    with FROZEN.with_suffix(".lock").open("w") as lock:
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError as error:
            raise ValueError(f"another run uses {FROZEN}: wait for it, or interrupt it") from error
        _git("-C", FROZEN, "init", "--quiet")
        _git("-C", FROZEN, "fetch", "--quiet", Path.cwd(), commit)
        _git("-C", FROZEN, "checkout", "--quiet", "--force", "--detach", commit)
        _git("-C", FROZEN, "clean", "--quiet", "--force", "-d")
        yield


# -- running


class Lanes:
    """The suites that run now. ``with`` interrupts those that are left at its end, and waits for them to clean up."""

    def __init__(self, commit: str, code: str) -> None:
        self._commit, self._code = commit, code
        self._running: dict[int, tuple[str, float, subprocess.Popen[bytes]]] = {}

    def __enter__(self) -> Lanes:
        return self

    def __exit__(self, *_exception: object) -> None:
        for pid in self._running:
            os.killpg(pid, signal.SIGINT)
        for _suite, _begun, process in self._running.values():
            process.wait()

    @property
    def suites(self) -> list[str]:
        return [suite for suite, _begun, _process in self._running.values()]

    def start(self, suite: str) -> None:
        """Start a suite in the frozen copy, in a process group of its own."""
        usage, tests = ((LOGS / f"{suite}.{kind}").absolute() for kind in ("usage", "tests"))
        usage.write_text("")
        tests.write_text("")
        environment = {name: value for name, value in os.environ.items() if not SETTINGS.fullmatch(name)}
        with (LOGS / f"{suite}.log").open("wb") as log:
            process = subprocess.Popen(
                ["make", suite],
                cwd=FROZEN,
                env={**environment, USAGE_VARIABLE: str(usage), "TEST_LOG": str(tests)},
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=subprocess.STDOUT,
                start_new_session=True,
                # a shell starts what runs in its background with this signal ignored
                preexec_fn=lambda: signal.signal(signal.SIGINT, signal.SIG_DFL),
            )
        self._running[process.pid] = suite, time.monotonic(), process

    def wait(self) -> Result:
        """Wait for the next suite to end, and return its result. Raises KeyboardInterrupt if a signal ended it."""
        pid, status, used = os.wait4(-1, 0)
        suite, begun, process = self._running.pop(pid)
        process.returncode = os.waitstatus_to_exitcode(status)
        if os.WIFSIGNALED(status):
            # make exits with 2 when a test fails; a signal came from outside, as when the machine is shut down
            print(f"{suite}: ended by signal {os.WTERMSIG(status)}, and has no result")
            with contextlib.suppress(ProcessLookupError):
                os.killpg(pid, signal.SIGINT)  # its tests remove their hosts
            raise KeyboardInterrupt
        hosts = sum(map(float, (LOGS / f"{suite}.usage").read_text().split()))
        return Result(
            suite=suite,
            result="failed" if status else "passed",
            commit=self._commit[:8],
            code=self._code,
            ended=datetime.now(UTC).replace(microsecond=0),
            minutes=round((time.monotonic() - begun) / 60, 1),
            processor_minutes=round((used.ru_utime + used.ru_stime + hosts) / 60, 1),
        )


def describe(result: Result) -> str:
    """Return one line about a result."""
    times = f"{result.minutes} minutes, {result.processor_minutes} of a processor"
    return f"{result.suite}: {result.result} on {result.commit} in {times}"


def record(result: Result) -> None:
    """Add a result to the file and print it, with the end of its output if it failed."""
    write_results({**read_results(), result.suite: result})
    if result.result != "passed":
        print(*(LOGS / f"{result.suite}.log").read_text(errors="replace").splitlines()[-LAST_LINES:], sep="\n")
    print(describe(result), flush=True)


def run_in_lanes(lanes: Lanes, suites: Sequence[str], alone: Collection[str], width: int) -> None:
    """Run suites in this order, ``width`` at a time; those of ``alone`` have the machine to themselves."""
    for suite in suites:
        while lanes.suites and (len(lanes.suites) >= width or suite in alone or lanes.suites[0] in alone):
            record(lanes.wait())
        print(f"{suite}: running, output in {LOGS / suite}.log", flush=True)
        lanes.start(suite)
    while lanes.suites:
        record(lanes.wait())


def run(options: argparse.Namespace) -> dict[str, Result]:
    """Run the chosen suites that have no result on this code. Returns the results of this code, by suite."""
    require_committed()
    code = digest_code("HEAD")
    commit = choose_commit(code, () if options.again else read_results().values())
    LOGS.mkdir(parents=True, exist_ok=True)
    with freeze(commit), Lanes(commit, code) as lanes:
        earlier = read_results()
        if options.again:
            # the rows stay for their times, which give the order
            earlier = {suite: dataclasses.replace(result, code="") for suite, result in earlier.items()}
            write_results(earlier)
        done = {suite for suite, result in earlier.items() if result.code == code}
        chosen = options.only or options.suites
        for suite in filter(done.__contains__, chosen):
            print(describe(earlier[suite]))
        left = order_suites([suite for suite in chosen if suite not in done], options.alone, earlier)
        if left and options.prepare and subprocess.call(["make", "-s", *options.prepare], cwd=FROZEN):
            raise ValueError(f"make {' '.join(options.prepare)} failed in {FROZEN}, so no suite ran")
        run_in_lanes(lanes, left, options.alone, options.lanes)
    return {suite: result for suite, result in read_results().items() if result.code == code}


def report(suites: Sequence[str], results: Mapping[str, Result]) -> bool:
    """Print the verdict on a run of these suites, and return whether none has failed."""
    ran = [results[suite] for suite in suites if suite in results]
    failed = [result.suite for result in ran if result.result != "passed"]
    processor = sum(result.processor_minutes for result in ran)
    verdict = "RED" if failed else "GREEN" if len(ran) == len(suites) else "INCOMPLETE"
    print(
        f"{verdict}: {len(ran) - len(failed)} of {len(suites)} suites passed, in {count_busy_minutes(ran):.0f} minutes,"
        f" {processor:.0f} of a processor; results are in {RESULTS}"
    )
    if failed:
        print(f"Failed: {' '.join(failed)}. Mend the cause and commit; what they kept is in {FROZEN}/tests/output.")
    return not failed


def main(arguments: Sequence[str] | None = None) -> int:
    """Run from the root of the repository; returns the exit status."""
    parser = argparse.ArgumentParser(description="Run test suites on the last commit, and record their results.")
    parser.add_argument("suites", nargs="+", metavar="SUITE", help="the targets of the Makefile that make up a run")
    parser.add_argument("--only", nargs="*", metavar="SUITE", help="run just these of them now")
    parser.add_argument("--alone", nargs="*", default=[], metavar="SUITE", help="those that keep all processors busy")
    parser.add_argument("--prepare", nargs="*", metavar="TARGET", help="what to make first, as suites share it")
    parser.add_argument("--lanes", type=int, default=2, help="how many suites run at a time")
    parser.add_argument("--again", action="store_true", help="begin a new run: void all results of this code")
    options = parser.parse_args(arguments)
    if unknown := [suite for suite in options.only or () if suite not in options.suites]:
        parser.error(f"no suite is called {unknown[0]}; choose from: {' '.join(options.suites)}")
    if options.lanes < 1:
        parser.error(f"--lanes is {options.lanes}: give 1 or more")
    try:
        results = run(options)
    except subprocess.CalledProcessError as error:
        parser.error(f"results name a commit, so this must be a git clone: {error.stderr.strip()}")
    except (OSError, ValueError) as error:
        parser.error(str(error))
    except KeyboardInterrupt:
        print("\nInterrupted. Run the same command to resume.")
        return 130
    return 0 if report(options.suites, results) else 1


if __name__ == "__main__":
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, signal.default_int_handler)
    sys.exit(main())
