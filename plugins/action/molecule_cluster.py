# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later


"""The action of ``flotilla.cluster.molecule_cluster``."""

from __future__ import annotations

import os
import typing as t

from ansible.plugins.action import ActionBase

from ..plugin_utils._arguments import read_arguments
from ..plugin_utils._localhosts.plan import HostsError
from ..plugin_utils._molecule import steps
from ..plugin_utils._molecule.display import Shown
from ..plugin_utils._molecule.scenario import Scenario, check_inventory
from ..plugin_utils._plan.groups import DEFAULTS

STEPS = {"create": steps.create, "prepare": steps.prepare, "destroy": steps.destroy}


def check(scenario: Scenario, variables: t.Mapping[str, t.Any]) -> None:
    """Raise HostsError if the inventory leads to anything but the scenario's machines."""
    written, hostvars = steps.written(scenario).get("hosts", {}), variables["hostvars"]
    groups = {
        hostvars[name].get(variable, DEFAULTS[variable])
        for name in written
        for variable in ("etcd_group", "fleet_group")
    }
    check_inventory(written, hostvars, [host for group in groups for host in variables["groups"].get(group, ())])


class ActionModule(ActionBase):
    """Runs one step on the controller."""

    _supports_check_mode = False
    _requires_connection = False

    def run(self, tmp: str | None = None, task_vars: dict[str, t.Any] | None = None) -> dict[str, t.Any]:
        """Return what RETURN of the module describes."""
        result = super().run(tmp, task_vars)
        asked = read_arguments(self)
        try:
            scenario = Scenario.of(os.environ)
            if asked["step"] == "check":
                check(scenario, task_vars or {})
            changed = asked["step"] in STEPS and STEPS[asked["step"]](scenario, Shown())
            return {**result, "changed": changed, "machines": list(steps.written(scenario).get("hosts", {}))}
        except (HostsError, OSError) as error:
            return {**result, "failed": True, "msg": str(error)}
