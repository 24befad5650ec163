# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Finds the snapshot and the log that give an application's databases as of a second."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field, replace

from ...messages.data_calls import ArchiveLogs, FindLogWindows, SpoolLog
from ...messages.log_archive import IDLE_SECONDS, LogPiece, join_windows
from ...messages.machine_requests import MachineRequest
from ...messages.protection import LOG, Backup, RestorePlan, SavedVolume
from ...messages.recovery_windows import RecoveryWindow
from ...messages.times import time_text
from ...messages.volume_calls import SurveyWindows
from ...messages.volumes import StoredSnapshot
from ..data.log_archive import list_spool_calls
from ..data.log_records import describe_situation, get_log, list_windows
from ..data.users import Users
from ..data.volume_store import Ask
from ..leader.records import ClusterRecords
from .restore_plan import Copy


def has_log(records: ClusterRecords, application: str) -> bool:
    """Whether a time stands for that very second, also while the machine with the log is away."""
    log = get_log(records, application)
    is_streamed = log.number and log.volumes and describe_situation(application, Users(records), records).is_wanted
    return bool(is_streamed or list_windows(records, application))


def _explain(databases: Sequence[str], volumes: Iterable[str], second: int, kind: str, taken: float) -> str:
    hours, seconds = divmod(max(second - int(taken), 0), 3600)
    age = f"{hours} h {seconds // 60} min" if hours else f"{seconds // 60} min {seconds % 60} s"
    others = ", ".join(sorted({*volumes}.difference(databases)))
    return (
        f"PostgreSQL in {', '.join(databases)} is as of {time_text(second)}. All other files"
        f"{others and f', and so {others},'} are from the {kind} of {time_text(taken)}, which is {age} older."
    )


def _describe(machine: str, base: StoredSnapshot, databases: Sequence[str], second: int) -> Copy:
    line = _explain(databases, base.generations, second, "snapshot", base.time)
    plan = RestorePlan(LOG, base.application, time=second, snapshot=base.name, lines=(line,))
    volumes = [(name, SavedVolume(name, base.source, base.ids.get(name, ""))) for name in base.generations]
    return Copy(plan, volumes, machine, base.migrations)


def add_log(copy: Copy, backup: Backup, second: int, databases: Sequence[str] = ()) -> Copy:
    """Return the copy of a backup with its log until a second; with a line for people if ``databases`` are given."""
    line = _explain(databases, (one.name for one in backup.volumes), second, "backup", backup.time)
    lines = (*copy.plan.lines, *[line] * bool(databases))
    return replace(copy, plan=replace(copy.plan, log=backup.log, until=second, lines=lines))


@dataclass
class Search:
    """Looks for a copy that gives a second of an application, and notes what it finds instead.

    :ivar windows: the times that could be had
    :ivar failures: why each place that may have a log could not be asked
    :ivar taken: when the newest snapshot was made that gives the second on a standby machine
    """

    ask: Ask
    records: ClusterRecords
    application: str
    windows: list[RecoveryWindow] = field(default_factory=list)
    failures: list[str] = field(default_factory=list)
    taken: float = 0.0

    async def ask_standbys(self, call: SurveyWindows) -> Copy | None:
        """Return the copy that gives the second of a call, if a machine with snapshots has it."""
        records, found = self.records, []
        machines = sorted(machine for machine, name in records.snapshots if name == self.application)
        present = [machine for machine in machines if not records.is_gone(machine)]
        self.failures += [f"{records.host_name(one)} is not present" for one in machines if one not in present]
        answers = await asyncio.gather(*(self.ask(machine, MachineRequest.of(call)) for machine in present))
        for machine, answer in zip(present, answers, strict=True):
            self.failures += [f"{records.host_name(machine)}: {answer.failure}"] * bool(answer.failure)
            self.windows += (report := answer.get(SurveyWindows)).windows
            found += [_describe(machine, report.base, report.volumes, call.second)] if report.base else []
            self.taken = max(self.taken, report.base.time if report.base else 0.0)
        return max(found, key=lambda copy: copy.plan.snapshot, default=None)

    async def send_log(self, settings: str, second: int) -> None:
        """Bring the log at the target up to date, if that may lack a second."""
        name, now = self.application, time.time()
        record = self.records.get_protection(name)
        is_sent = record.log and record.backup and record.backup.log == record.log and not record.has_new_target
        is_late = is_sent and now - 2 * IDLE_SECONDS < second < now
        for machine, spool in list_spool_calls(self.records, name) if is_late else ():
            report = await self.ask(machine, MachineRequest.of(spool))
            if not report.failure and report.get(SpoolLog) == record.log:
                call = ArchiveLogs(settings, name, record.log, now, (LogPiece(record.log),), is_urgent=True)
                report = await self.ask(machine, MachineRequest.of(call))
            self.failures += [f"{self.records.host_name(machine)}: {report.failure}"] * bool(report.failure)

    async def ask_target(
        self, readers: Iterable[str], settings: str, backups: Sequence[Backup]
    ) -> list[tuple[Backup, RecoveryWindow]]:
        """Return those of these backups that a log at the target continues, each with the seconds that it gives."""
        failure = ""
        for machine in readers if any(backup.log for backup in backups) else ():
            if not (report := await self.ask(machine, MachineRequest.of(FindLogWindows(settings)))).failure:
                found = report.get(FindLogWindows)
                self.windows += join_windows(found.get(backup.id) for backup in backups)
                return [(backup, found[backup.id]) for backup in backups if backup.id in found]
            failure = f"the log at its backup target cannot be read: {report.failure}"
        self.failures += [failure] * bool(failure)
        return []

    def explain(self, second: int) -> str:
        """Return why a second cannot be had, with the times that can."""
        texts = [window.text for window in sorted(self.windows, key=lambda one: one.first)]
        reach = f"reaches from {', and from '.join(texts)}" if texts else "reaches no time now"
        return (
            f"{self.application} cannot be had as of {time_text(second)}, and nothing is changed: its log"
            f" {'; '.join([reach, *self.failures])}. Give a time that it reaches"
        )
