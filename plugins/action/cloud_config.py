# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""The controller's side of ``flotilla.cluster.cloud_config``; its options are documented there."""

from __future__ import annotations

import typing as t

from ansible.module_utils.common.validation import check_type_dict
from ansible.plugins.action.normal import ActionModule as NormalAction

from ..plugin_utils._plan.addresses import respell_macs


def _respell(options: t.Any) -> t.Any:
    """Return a module's or a machine's options with the MAC addresses in ``config`` as the module takes them."""
    try:
        return {**options, "config": respell_macs(check_type_dict(options["config"]))}
    except (KeyError, TypeError):  # the module reports what is missing or no dictionary
        return options


class ActionModule(NormalAction):
    """Runs the module with MAC addresses in one spelling: netaddr reads the others, and hosts do not have it."""

    def run(self, tmp: str | None = None, task_vars: dict[str, t.Any] | None = None) -> dict[str, t.Any]:
        """Return what RETURN of the module describes."""
        options = _respell(self._task.args)
        if isinstance(machines := options.get("machines"), list):
            options = {**options, "machines": [*map(_respell, machines)]}
        self._task.args = options
        result: dict[str, t.Any] = super().run(tmp, task_vars)  # type: ignore[no-untyped-call]
        return result
