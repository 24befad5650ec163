# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The action of ``flotilla.cluster.network_move``: plans here, and reaches the cluster through a module."""

from __future__ import annotations

import typing as t

from ansible.plugins.action import ActionBase

from ..plugin_utils import _package  # noqa: F401  # pylint: disable=unused-import

# isort: split
from ...src.flotilla.client.applications import Cluster
from ...src.flotilla.client.errors import CtlError
from ...src.flotilla.deploy import move_over
from ...src.flotilla.deploy.follow import Observer
from ..plugin_utils._output import progress
from .deploy import CONNECTION, ModuleTransport


class ActionModule(ActionBase):
    """The action that DOCUMENTATION of the module describes."""

    _supports_check_mode = True

    def run(self, tmp: str | None = None, task_vars: dict[str, t.Any] | None = None) -> dict[str, t.Any]:
        """Return what RETURN of the module describes."""
        result, variables = super().run(tmp, task_vars), task_vars or {}
        action: t.Any = self  # ansible-core's plugins have no annotations
        _validation, asked = action.validate_argument_spec({name: {"type": "raw"} for name in (*CONNECTION, "timeout")})
        cluster = Cluster(
            ModuleTransport(action, {key: one for key, one in asked.items() if one is not None}, variables)
        )
        result["changed"] = False
        try:
            with progress(self._task, variables):
                if not self._task.check_mode:
                    move_over.finish_releases(cluster, Observer())
                moves = move_over.moves(cluster)
                result["applications"] = {one.application: list(one.lines) for one in moves}
                for one in (one for one in moves if one.is_possible):
                    result["changed"] = True
                    if not self._task.check_mode:
                        move_over.move(cluster, one.application, Observer())
        except (CtlError, OSError) as error:
            return {**result, "failed": True, "msg": str(error)}
        finally:
            action._remove_tmp_path(action._connection._shell.tmpdir)
        return {**result, "warnings": [f"{one.application}: {one.lines[0]}" for one in moves if not one.is_possible]}
