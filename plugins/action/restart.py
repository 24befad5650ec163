# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Runs the module flotilla.cluster.restart, whose file has its documentation."""

from __future__ import annotations

import typing as t

from ..plugin_utils._application import ApplicationAction, Values

# isort: split
from ...src.flotilla.client.applications import Cluster
from ...src.flotilla.deploy import operations
from ...src.flotilla.deploy.apply import Options


class ActionModule(ApplicationAction):
    """The action that DOCUMENTATION of the module describes."""

    ARGUMENTS: t.ClassVar[dict[str, dict[str, t.Any]]] = {
        "services": {"type": "list", "elements": "str", "default": []},
    }

    def operate(self, cluster: Cluster, asked: Values, options: Options) -> dict[str, t.Any]:
        names = operations.restart(cluster, cluster.state(asked["application"]), asked["services"], options)
        return {"changed": bool(names), "replicas": names}
