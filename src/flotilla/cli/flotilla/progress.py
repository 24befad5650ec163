# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Shows a rollout: on a terminal one live line for each service, elsewhere a line when it is done."""

from __future__ import annotations

import shutil
import sys
import time
from collections.abc import Callable, Sequence

from ...client.session import err, tell
from ...deploy.apply import Options
from ...deploy.follow import Observer
from ...messages.losses import Loss
from ...messages.releases import DEPLOYING, MONITORING, REMOVE, ROLLING_BACK, Change, ReleaseStatus, ServiceProgress
from ...messages.service_names import short_name
from ...plan.release import ReleasePlan
from .context import ask as ask_at_terminal

QUIET_SECONDS = 10.0  # after which a log is told what a service waits for


class Messages(Observer):
    """Writes notes and warnings to standard error, and nothing to standard output, which is for JSON.

    :param ask: raises CtlError unless the user agrees to a question
    :param dry_run: whether nothing is asked, so that a loss is refused as it would be in a script
    """

    def __init__(self, ask: Callable[[str], None] | None = None, dry_run: bool = False) -> None:
        self._ask, self._dry_run = ask, dry_run

    def accept(self, losses: Sequence[Loss]) -> None:
        if self._dry_run or not sys.stdin.isatty():  # --yes is no answer: it names nothing
            return super().accept(losses)
        err("\n- ".join(["This would be lost:", *(f"{loss.text}: {loss.remedy}" for loss in losses)]))
        return ask_at_terminal(f"Accept the loss of {', '.join(loss.name for loss in losses)}?")

    def confirm(self, questions: Sequence[str]) -> None:
        if self._ask is None:
            return super().confirm(questions)
        err("\n".join(questions))
        return self._ask("Roll back?")

    def note(self, text: str) -> None:
        err(text)

    def planned(self, plan: ReleasePlan) -> None:
        for warning in plan.warnings:
            err(f"warning: {warning}")


class Progress(Messages):
    """Writes the plan and the progress for a person."""

    wants_progress = True

    def __init__(self, application: str, options: Options, ask: Callable[[str], None] | None = None) -> None:
        super().__init__(ask, options.dry_run)
        self._application, self._options = application, options
        self._is_live = sys.stdout.isatty()
        self._plan = ReleasePlan()
        self._begun = self._told_at = time.monotonic()
        self._done: dict[str, str] = {}
        self._drawn = 0
        self._state = DEPLOYING

    def _name(self, service: str) -> str:
        width = max(len(short_name(self._application, change.service)) for change in self._plan.changes)
        return short_name(self._application, service).ljust(width)

    def planned(self, plan: ReleasePlan) -> None:
        self._plan, self._begun = plan, time.monotonic()
        if plan.changes or self._options.dry_run:
            super().planned(plan)
        elif plan.warnings:
            err(f"{len(plan.warnings)} warning{'s' * (len(plan.warnings) > 1)}: see them with --dry-run")
        for change in (*plan.changes, *plan.mounts):
            tell(f"{change.action:<6}  {self._name(change.service)}  {change.detail}".rstrip())
        for loss in plan.losses:
            tell(f"lose    {loss.name}")

    def _line(self, change: Change, progress: ServiceProgress) -> str:
        if change.service not in self._done and progress.done:
            machines = (
                ", ".join(progress.machines) if len(progress.machines) <= 5 else f"{len(progress.machines)} machines"
            )
            what = "removed" if change.action == REMOVE else f"up on {machines}" if machines else "stored"
            what = "stays stopped" if change.service in self._plan.stopped_services else what
            self._done[change.service] = f"{what}  {time.monotonic() - self._begun:.1f}s"
        text = self._done.get(change.service) or progress.detail or "waiting"
        return f"  {self._name(change.service)}  {text}"

    def _draw(self, status: ReleaseStatus) -> None:
        known, before = {one.service: one for one in status.progress}, set(self._done)
        lines = {
            one.service: self._line(one, known.get(one.service, ServiceProgress(one.service)))
            for one in self._plan.changes
        }
        columns, rows = shutil.get_terminal_size()
        if self._is_live and 0 < len(lines) < rows:
            # to the first of the lines drawn before; each is cut, so that none wraps, and cleared to its end
            tell(
                f"\x1b[{self._drawn}F" * bool(self._drawn)
                + "\n".join(f"{line[: columns - 1]}\x1b[K" for line in lines.values())
            )
            self._drawn = len(lines)
            return
        is_quiet = time.monotonic() - self._told_at > QUIET_SECONDS
        for service, line in lines.items():
            if service not in before and (
                service in self._done or (is_quiet and service in known and known[service].detail)
            ):
                tell(line)
                self._told_at = time.monotonic()

    def progress(self, status: ReleaseStatus) -> None:
        if self._state == DEPLOYING:
            self._draw(status)
        if status.state != self._state:
            self._state = status.state
            if status.state == ROLLING_BACK:
                tell(f"Rolling back: {status.message}")
            elif status.state == MONITORING and self._options.wait:
                tell(f"Watching the new replicas for {'up to ' if status.ends_early else ''}{status.monitor} s")
