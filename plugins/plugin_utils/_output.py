# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""What actions show: no secrets, and signs of life while a module runs for long."""

from __future__ import annotations

import contextlib
import threading
import time
import typing as t

from ansible.plugins.action import normal
from ansible.utils.display import Display

#: Seconds between two lines about a task that is still running.
PROGRESS_INTERVAL = 20.0


def hidden(task: t.Any, result: t.Mapping[str, t.Any]) -> dict[str, t.Any]:
    """Return a task's result, which Ansible then registers and does not print. Its ``warnings`` are shown all the same.

    ``no_log`` in the playbook would hide the task's failures, too.
    """
    task.no_log = True
    return dict(result)


@contextlib.contextmanager
def progress(task: t.Any, task_vars: t.Mapping[str, t.Any] | None) -> t.Iterator[None]:
    """Print a line with the host, the task's name and the elapsed time at intervals, until the block ends.

    Ansible prints nothing while a module runs. The lines go to standard error, so that the output of a callback that
    programs read stays valid.
    """
    host, name = (task_vars or {}).get("inventory_hostname", ""), (task.name or task.action).rpartition(" | ")[2]
    ended, begin = threading.Event(), time.monotonic()

    def report() -> None:
        while not ended.wait(PROGRESS_INTERVAL):
            Display().display(f"still running after {time.monotonic() - begin:.0f} s: [{host}] {name}", stderr=True)

    reporter = threading.Thread(target=report, daemon=True)
    reporter.start()
    try:
        yield
    finally:
        ended.set()
        reporter.join()


class ProgressAction(normal.ActionModule):
    """Runs the task's module as Ansible does by default, and reports progress meanwhile."""

    def run(self, tmp: str | None = None, task_vars: dict[str, t.Any] | None = None) -> dict[str, t.Any]:
        """Return the module's result."""
        base: t.Any = super()  # ansible-core's plugins have no annotations
        with progress(self._task, task_vars):
            return dict(base.run(tmp, task_vars))
