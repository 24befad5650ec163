# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Run suites of tests/suites.toml side by side: ``make test``, ``make gate`` and ``make test-all``.

"test" runs the group of that name on the files as they are, and keeps no result. "gate" runs what the changed paths
need and "all" every suite, both on a copy of the last commit, leaving out suites that have a result for their inputs.
Exit status: 0 when no suite is left to pass, 1 when one failed, 2 for bad input, 130 when interrupted.
"""

import argparse
import os
import re
import signal
import subprocess
import sys
import time
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path

from checkout import git
from gate_cache import Cache, digest_inputs, list_objects
from lanes import LOGS, Lanes, Outcome
from suites import LANES, TABLE, Table

#: Variables that would choose among a suite's tests, or change their hosts, seeds, lengths or limits.
SETTINGS = re.compile(
    r"(PYTEST|TEST|FAULTS|CHAOS|SOAK|YEARS|DAYTWO|ETCD|BACKUP|HOSTS|MOLECULE|FLEETCTL)_.*"
    r"|.*_CLUSTER|HOSTS|POWER_CUTS|HISTORIES|PROJECTS|MAKEFLAGS|MFLAGS|VIRTUAL_ENV"
)
#: How much of a suite's output is shown, by whether it has passed.
LAST_LINES = {True: 1, False: 300}


def describe(outcome: Outcome) -> str:
    """Return one line about an outcome."""
    verdict = "passed" if outcome.passed else "FAILED"
    return f"{outcome.suite}: {verdict} in {outcome.minutes} minutes, {outcome.processor_minutes} of a processor"


def run_suites(
    table: Table, suites: Sequence[str], checkout: Path, environment: Mapping[str, str], width: int
) -> Iterator[Outcome]:
    """Run suites in a checkout, and print and yield each as it ends."""
    if suites and subprocess.call(["make", "--silent", "prepare"], cwd=checkout, env=environment):
        raise ValueError(f"make prepare failed in {checkout}, so no suite ran")
    with Lanes(checkout, environment) as lanes:
        for outcome in lanes.run(suites, [name for name in suites if table.suites[name].alone], width):
            output = (LOGS / f"{outcome.suite}.log").read_text(errors="replace").splitlines()
            print(*output[-LAST_LINES[outcome.passed] :], describe(outcome), sep="\n", flush=True)
            yield outcome


def select_changed(table: Table, base: str) -> list[str]:
    """Return the suites that the commits since ``base`` need; without a base, all."""
    if not base:
        return table.drop_parts(table.suites)
    changed = git("diff", "-z", "--name-only", "--no-renames", f"{base}^{{commit}}", "HEAD", "--").split("\0")[:-1]
    print(f"{len(changed)} files have changed since {git('log', '-1', '--format=%h (%s)', base).strip()}")
    if not changed:
        raise ValueError("so nothing would be tested: name an earlier commit with BASE=")
    return table.select(changed)


def run_on_last_commit(table: Table, options: argparse.Namespace) -> tuple[list[str], dict[str, Outcome]]:
    """Run the needed suites that have no result. Returns the needed ones, and their outcomes so far."""
    if changed := git("status", "--porcelain", "--untracked-files=all").splitlines():
        raise ValueError(f"suites run on the last commit, and {changed[0][3:]} is not in it: commit first")
    cache, commit = Cache(), git("rev-parse", "HEAD").strip()
    needed = select_changed(table, options.base or cache.find_base() if options.what == "gate" else "")
    needed += [name for name in options.only if name not in needed]
    chosen = options.only or needed
    objects = list_objects(commit)
    inputs = {name: digest_inputs(table.find_inputs(name, objects), objects) for name in needed}
    if options.list:
        print(*chosen, f"Their budgets add up to {table.estimate_minutes(chosen):.0f} minutes.", sep="\n")
        sys.exit(0)

    with cache.freeze(commit):
        for name in chosen if options.again else ():
            cache.forget(name, inputs[name])
        outcomes = {name: known for name in needed if (known := cache.read(name, inputs[name], commit))}
        for known in outcomes.values():
            print(f"{describe(known)}, in an earlier run")
        cache.mark_green(commit, False)
        environment = {name: value for name, value in os.environ.items() if not SETTINGS.fullmatch(name)}
        left = [name for name in chosen if name not in outcomes]
        for outcome in run_suites(table, left, cache.checkout, environment, options.lanes):
            cache.write(outcome, inputs[outcome.suite], commit)
            outcomes[outcome.suite] = outcome
        # a base that the caller chose may leave out changes that have passed no gate
        passed = sum(outcome.passed for outcome in outcomes.values())
        cache.mark_green(commit, passed == len(needed) and not options.base)
    return needed, outcomes


def report(needed: Sequence[str], outcomes: Mapping[str, Outcome], minutes: float) -> bool:
    """Print the verdict on a run, and return whether no suite has failed."""
    failed = [name for name, outcome in outcomes.items() if not outcome.passed]
    verdict = "RED" if failed else "GREEN" if len(outcomes) == len(needed) else "INCOMPLETE"
    processor = sum(outcome.processor_minutes for outcome in outcomes.values())
    print(f"{verdict} after {minutes:.1f} minutes; the suites took {processor:.0f} minutes of a processor")
    if failed:
        print(f"Failed: {' '.join(failed)}. Their output is in {LOGS}.")
    print(f"suites: {len(outcomes) - len(failed)} passed, {len(failed)} failed, {len(needed) - len(outcomes)} skipped")
    return not failed


def main() -> int:
    """Run from the root of the repository; returns the exit status."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("what", choices=["test", "gate", "all"])
    parser.add_argument("--base", default="", help="the commit after which changes count")
    parser.add_argument("--only", nargs="*", default=[], metavar="SUITE", help="run just these now")
    parser.add_argument("--lanes", type=int, default=LANES, help="how many suites run at a time")
    parser.add_argument("--again", action="store_true", help="forget the results of these suites first")
    parser.add_argument("--list", action="store_true", help="show what would be run, and stop")
    options, begun = parser.parse_args(), time.monotonic()
    if options.lanes < 1:
        parser.error(f"--lanes is {options.lanes}: give 1 or more")
    try:
        table = Table.parse(TABLE.read_text())
        if unknown := [name for name in options.only if name not in table.suites]:
            parser.error(f"no suite is called {unknown[0]}; choose from: {' '.join(table.suites)}")
        if options.what == "test":
            needed = table.drop_parts(table.resolve(["test"]))
            outcomes = {one.suite: one for one in run_suites(table, needed, Path.cwd(), os.environ, options.lanes)}
        else:
            needed, outcomes = run_on_last_commit(table, options)
    except subprocess.CalledProcessError as error:
        parser.error(f"git {error.cmd[1]} failed: {error.stderr.strip()}")
    except (OSError, ValueError) as error:
        parser.error(str(error))
    except KeyboardInterrupt:
        print("\nInterrupted.")
        return 130
    return 0 if report(needed, outcomes, (time.monotonic() - begun) / 60) else 1


if __name__ == "__main__":
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, signal.default_int_handler)
    sys.exit(main())
