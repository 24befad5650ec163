# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""How scheduled jobs stand in the whole cluster, and the notices about them. Pure."""

from __future__ import annotations

from collections.abc import Iterator

from ...common.unit.name import name_timer
from ...messages.overview import CUT, FAILED, TIMED_OUT, JobRun
from ...messages.service_names import short_name
from ...messages.times import time_text
from ...store.jobs import JobRecord, combine
from ...store.model import LAUNCHED, Unit
from .notices import SOON, Notice
from .records import ClusterRecords

#: Seconds after its time at which a run that has not begun is a notice. A failover is over sooner.
GRACE = 240.0
#: Seconds for which a run that did not succeed is a notice although a later one has.
SHOWN = 120.0


def find_record(records: ClusterRecords, unit: Unit, machine: str = "") -> JobRecord:
    """Return what is known of a job; of a global one, on this machine. A run whose machine is gone is cut."""
    own = (
        one for key, one in records.jobs.items() if key[1] == unit.name and (not unit.is_global or key[0] == machine)
    )
    record = combine(own)
    is_lost = record.is_running and record.last is not None and records.is_gone(record.last.machine)
    return record.end_run(CUT, 0) if is_lost else record


def is_scheduled(records: ClusterRecords, name: str) -> bool:
    """Whether a job's timer is to run."""
    timer = records.units.get(name_timer(name))
    return timer is not None and timer.desired == LAUNCHED


def _describe(run: JobRun, records: ClusterRecords) -> str:
    place = f"its run of {time_text(run.began)} on {records.host_name(run.machine)}"
    if run.result == FAILED:
        return f"has failed with status {run.status} in {place}"
    if run.result == TIMED_OUT:
        return f"was stopped at its time_limit in {place}"
    return f"was cut in {place}, which may have done all, part or none of its work, and is not repeated"


def _list_problems(records: ClusterRecords, unit: Unit, machine: str, now: float) -> Iterator[Notice]:
    record, service = find_record(records, unit, machine), short_name(unit.application, unit.mark("Service"))
    job, command, subject = f"job {service} of {unit.application}", f"flotilla -p {unit.application}", unit.name
    subject = f"{subject} {machine}".strip()
    # one that a machine has stopped has a notice of its own
    run = record.trouble
    is_shown = run and (not record.has_recovered or now < run.ended + SHOWN)
    if run and is_shown and not (run.result == CUT and (run.machine, unit.name) in records.cuts):
        hint = f"'{command} logs {service}' tells more, and '{command} start {service}' runs it"
        yield Notice("job", subject, f"{job} {_describe(run, records)}: {hint}", public=True)
    if not is_scheduled(records, unit.name) or record.timer != records.units[name_timer(unit.name)].revision:
        return
    if not record.due:
        text = f"{job} has no next run: correct its schedule, which 'systemd-analyze calendar' explains"
        yield Notice("job", f"{subject} never", text, lasts=SOON, public=True)
    elif record.due < now - GRACE:
        why = f"that of {time_text(record.last.began)} still runs" if record.is_running and record.last else ""
        hint = f"{why}; give it a shorter time_limit if it hangs" if why else f"see '{command} ps'"
        yield Notice(
            "job", f"{subject} late", f"{job} has missed its run of {time_text(record.due)}: {hint}", public=True
        )


def of_jobs(records: ClusterRecords, now: float) -> Iterator[Notice]:
    """Yield a notice for each job that has failed, hung, was cut or has not come, at a time since the epoch."""
    for unit in (one for one in records.units.values() if one.is_job and name_timer(one.name) in records.units):
        here = [machine for machine, name in records.assigns if name == unit.name and machine in records.presence]
        for machine in here if unit.is_global else [""]:
            yield from _list_problems(records, unit, machine, now)
