# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Runs targets of the Makefile side by side, and measures each."""

import contextlib
import os
import signal
import subprocess
import time
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path

from localhosts.cluster import USAGE_VARIABLE

LOGS = Path("tests/output/suites")


@dataclass(frozen=True)
class Outcome:
    """How a run of a suite ended."""

    suite: str
    passed: bool
    minutes: float
    #: of the suite's own processes and of its local hosts
    processor_minutes: float


class Lanes:
    """The suites that run in a checkout. ``with`` interrupts those that are left, and waits for them to clean up."""

    def __init__(self, checkout: Path, environment: Mapping[str, str]) -> None:
        self._checkout, self._environment = checkout, environment
        self._running: dict[int, tuple[str, float, subprocess.Popen[bytes]]] = {}

    def __enter__(self) -> Lanes:
        LOGS.mkdir(parents=True, exist_ok=True)
        return self

    def __exit__(self, *_exception: object) -> None:
        for pid in self._running:
            os.killpg(pid, signal.SIGINT)
        for _suite, _begun, process in self._running.values():
            process.wait()

    def run(self, suites: Sequence[str], alone: Collection[str], width: int) -> Iterator[Outcome]:
        """Run suites in this order, ``width`` at a time and those of ``alone`` last, and yield each as it ends."""
        for suite in sorted(suites, key=alone.__contains__):
            while len(self._running) >= (1 if suite in alone else width):
                yield self._wait()
            print(f"{suite}: running, output in {LOGS / suite}.log", flush=True)
            self._start(suite)
        while self._running:
            yield self._wait()

    def _start(self, suite: str) -> None:
        usage, tests = ((LOGS / f"{suite}.{kind}").absolute() for kind in ("usage", "tests"))
        usage.write_text("")
        tests.write_text("")
        with (LOGS / f"{suite}.log").open("wb") as log:
            process = subprocess.Popen(
                ["make", "--no-print-directory", suite],
                cwd=self._checkout,
                env={**self._environment, USAGE_VARIABLE: str(usage), "TEST_LOG": str(tests)},
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=subprocess.STDOUT,
                start_new_session=True,
                # a shell starts what runs in its background with this signal ignored
                preexec_fn=lambda: signal.signal(signal.SIGINT, signal.SIG_DFL),
            )
        self._running[process.pid] = suite, time.monotonic(), process

    def _wait(self) -> Outcome:
        """Wait for the next suite to end. Raises KeyboardInterrupt if a signal ended it."""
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
        processor = used.ru_utime + used.ru_stime + hosts
        return Outcome(suite, status == 0, round((time.monotonic() - begun) / 60, 1), round(processor / 60, 1))
