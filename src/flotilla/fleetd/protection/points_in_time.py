# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Finds the snapshot and the log that give an application's databases as of a second."""

from __future__ import annotations

import asyncio
from collections.abc import Mapping

from ...messages.machine_requests import MachineRequest
from ...messages.protection import LOG, RestorePlan, SavedVolume
from ...messages.times import time_text
from ...messages.volume_calls import SurveyWindows, WindowReport
from ...messages.volumes import StoredSnapshot
from ..data.log_records import describe_situation, get_log, list_windows
from ..data.users import RefusedError, Users
from ..data.volume_store import Ask
from ..leader.records import ClusterRecords
from .restore_plan import Copy


def has_log(records: ClusterRecords, application: str) -> bool:
    """Whether a time stands for that very second, also while the machine with the log is away."""
    log = get_log(records, application)
    is_streamed = log.number and log.volumes and describe_situation(application, Users(records), records).is_wanted
    return bool(is_streamed or list_windows(records, application))


def _describe(machine: str, base: StoredSnapshot, databases: tuple[str, ...], second: int) -> Copy:
    minutes, seconds = divmod(max(second - int(base.time), 0), 60)
    others = ", ".join(sorted(base.generations.keys() - databases))
    line = (
        f"PostgreSQL in {', '.join(databases)} is as of {time_text(second)}. All other files"
        f"{others and f', and so {others},'} are from the snapshot of {time_text(base.time)}, which is"
        f" {minutes} min {seconds} s older."
    )
    plan = RestorePlan(LOG, base.application, time=second, snapshot=base.name, lines=(line,))
    volumes = [(name, SavedVolume(name, base.source, base.ids.get(name, ""))) for name in base.generations]
    return Copy(plan, volumes, machine, base.migrations)


def choose(application: str, second: int, reports: Mapping[str, WindowReport], failures: list[str]) -> Copy:
    """Return the copy that gives a second, from the reports by machine. Pure. Raises RefusedError.

    :param failures: why each machine that may have a log has not answered
    """
    if found := {machine: report.base for machine, report in reports.items() if report.base}:
        machine = max(found, key=lambda one: found[one].name)
        return _describe(machine, found[machine], reports[machine].volumes, second)
    windows = sorted((window for report in reports.values() for window in report.windows), key=lambda one: one.first)
    reach = f"reaches from {', and from '.join(one.text for one in windows)}" if windows else "reaches no time now"
    raise RefusedError(
        f"{application} cannot be had as of {time_text(second)}, and nothing is changed: its log {reach}"
        f"{''.join(f'; {text}' for text in failures)}. Give a time that it reaches"
    )


async def find(ask: Ask, records: ClusterRecords, call: SurveyWindows) -> Copy:
    """Return the copy that gives the second of a call, from any machine with snapshots. Raises RefusedError."""
    machines = sorted(machine for machine, name in records.snapshots if name == call.application)
    present = [machine for machine in machines if not records.is_gone(machine)]
    answers = await asyncio.gather(*(ask(machine, MachineRequest.of(call)) for machine in present))
    reports = dict(zip(present, answers, strict=True))
    failures = [f"{records.host_name(one)} is not present" for one in machines if one not in present]
    failures += [f"{records.host_name(one)}: {report.failure}" for one, report in reports.items() if report.failure]
    return choose(
        call.application, call.second, {one: own.get(SurveyWindows) for one, own in reports.items()}, failures
    )
