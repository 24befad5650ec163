# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Runs another module, and shows that it is still running."""

from __future__ import annotations

import typing as t

from ansible.plugins.action import ActionBase

from ..plugin_utils._arguments import read_arguments
from ..plugin_utils._output import progress


class ActionModule(ActionBase):
    """The action that DOCUMENTATION of the module describes."""

    _supports_check_mode = True

    def run(self, tmp: str | None = None, task_vars: dict[str, t.Any] | None = None) -> dict[str, t.Any]:
        """Return the result of the other module."""
        action: t.Any = self  # ansible-core's plugins have no annotations
        asked = read_arguments(self)
        with progress(self._task, task_vars):
            return dict(action._execute_module(asked["module"], asked["options"], task_vars=task_vars))
