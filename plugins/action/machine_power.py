# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later


"""The action of ``flotilla.cluster.machine_power``."""

from __future__ import annotations

import typing as t
from pathlib import Path

from ansible.plugins.action import ActionBase

from ..plugin_utils._arguments import read_arguments
from ..plugin_utils._localhosts.plan import HostsError
from ..plugin_utils._molecule import machines
from ..plugin_utils._molecule.display import Shown


class ActionModule(ActionBase):
    """Kills or starts test machines from the controller."""

    _supports_check_mode = True
    _requires_connection = False

    def run(self, tmp: str | None = None, task_vars: dict[str, t.Any] | None = None) -> dict[str, t.Any]:
        """Return what RETURN of the module describes."""
        result = super().run(tmp, task_vars)
        asked = read_arguments(self)
        try:
            switched = self._switch(asked, (task_vars or {})["hostvars"])
        except (HostsError, OSError) as error:
            return {**result, "failed": True, "msg": str(error)}
        return {**result, "changed": bool(switched), "switched": switched}

    def _switch(self, asked: t.Mapping[str, t.Any], hostvars: t.Mapping[str, t.Any]) -> list[str]:
        if not asked["name"] or any(name not in hostvars for name in asked["name"]):
            raise HostsError(f"name is {asked['name']}: give one or more of the hosts {', '.join(hostvars)}")
        files = Path(asked["files"]) if asked["files"] else None
        if files and not files.is_dir():
            raise HostsError(f"files is {files}, which is no folder on the controller")
        on = asked["state"] == "started"
        named = [machines.machine_of(name, hostvars[name]) for name in asked["name"]]
        due = [machine for machine in named if machine.is_running() != on]
        if not self._task.check_mode:
            if on:
                machines.start(due, Shown(), files)
            else:
                for machine in due:
                    machine.kill(Shown())
        return [machine.name for machine in due]
