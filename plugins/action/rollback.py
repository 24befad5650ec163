# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Runs the module flotilla.cluster.rollback, whose file has its documentation."""

from __future__ import annotations

import typing as t

from ..plugin_utils._application import ApplicationAction, Values, describe_release

# isort: split
from ...src.flotilla.client.applications import Cluster
from ...src.flotilla.deploy import operations
from ...src.flotilla.deploy.apply import Options
from ...src.flotilla.deploy.follow import Observer
from ...src.flotilla.messages.errors import CtlError
from ...src.flotilla.messages.service_names import require_history


class _Agreeing(Observer):
    def confirm(self, questions: t.Sequence[str]) -> None:
        """The task has said so beforehand."""


class ActionModule(ApplicationAction):
    """The action that DOCUMENTATION of the module describes."""

    def operate(self, cluster: Cluster, asked: Values, options: Options) -> dict[str, t.Any]:
        if asked["release"] is not None and asked["release"] < 1:
            raise CtlError(f"release is {asked['release']}: give a number from 'flotilla history', or leave it out")
        state, observer = (
            require_history(cluster.state(asked["application"])),
            _Agreeing() if asked["force"] else Observer(),
        )
        outcome = operations.roll_back(cluster, state, asked["release"] or 0, options, observer)
        result = describe_release(outcome)
        return {**result, "changed": result["changed"] or outcome.status is not None}
