# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What is known of the runs of jobs, and of retries: each machine writes ``job/MACHINE/UNIT`` for its units. Pure."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass, replace

from ..messages.overview import CUT, FAILED, RUNNING, SUCCEEDED, TIMED_OUT, JobRun


@dataclass(frozen=True, order=True)
class Tally:
    """How often one revision of a unit has run. Of two, the greater is the later.

    :ivar resets: how often the count of its ``failures`` has begun anew
    :ivar has_begun: whether it is a migration that has begun its one run
    """

    revision: int = 0
    resets: int = 0
    failures: int = 0
    has_begun: bool = False


@dataclass(frozen=True)
class JobRecord:
    """A run is written before it begins. So one that no record has, has never begun.

    :ivar timer: the revision of the job's timer; with another one it was stopped or changed, and nothing is made up
    :ivar due: the time of the first run that has not begun, in seconds since the epoch; 0 if there is none
    :ivar invocation: systemd's id of the last run
    :ivar trouble: the last run that did not succeed
    :ivar has_recovered: whether one has succeeded since
    :ivar tally: in place of all that, for a migration or a replica with a limit of retries
    """

    timer: int = 0
    due: int = 0
    invocation: str = ""
    last: JobRun | None = None
    trouble: JobRun | None = None
    has_recovered: bool = False
    tally: Tally | None = None

    @property
    def is_running(self) -> bool:
        return self.last is not None and self.last.result == RUNNING

    def end_run(self, result: str, now: int, status: int = 0) -> JobRecord:
        """Return the record with the end of its last run."""
        assert self.last is not None
        ended = replace(self.last, result=result, ended=now, status=status)
        is_good = result == SUCCEEDED
        return replace(self, last=ended, trouble=self.trouble if is_good else ended, has_recovered=is_good)


def _rank(record: JobRecord) -> tuple[int, bool, bool]:
    """Later runs count more; and of two records of one run, that which knows more of its end."""
    last = record.last
    return (last.began, last.result != RUNNING, last.result != CUT) if last else (0, False, False)


def combine(records: Iterable[JobRecord]) -> JobRecord:
    """Return what the records of several machines say of one job."""
    known = list(records) or [JobRecord()]
    latest, newest = max(known, key=_rank), max(one.timer for one in known)
    return replace(latest, timer=newest, due=max(one.due for one in known if one.timer == newest))


def combine_tallies(records: Iterable[JobRecord], revision: int) -> Tally:
    """Return what the records of several machines say of one revision of a unit."""
    return max((one.tally for one in records if one.tally and one.tally.revision == revision), default=Tally(revision))


def take_over(records: Iterable[JobRecord], machine: str, now: int) -> JobRecord:
    """Return the record with which a machine begins. A run that another one has not ended is cut."""
    record = combine(records)
    return record.end_run(CUT, now) if record.is_running and record.last and record.last.machine != machine else record


def judge_end(note: str, invocation: str) -> tuple[str, int, int]:
    """Return the result of a run, when it ended or 0, and its exit status if it has failed.

    :param note: what the job's unit writes when a run ends: its invocation, the time, systemd's result and the status
    """
    match note.split():
        case [own, time, result, status] if own == invocation and time.isdecimal():
            if result == "exit-code" and status.isdecimal():
                return FAILED, int(time), int(status)
            # after a stop systemd counts the status of SIGTERM as a success
            is_good = (result, status) == ("success", "0")
            return SUCCEEDED if is_good else TIMED_OUT if result == "timeout" else CUT, int(time), 0
    return CUT, 0, 0
