# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Runs the module flotilla.cluster.scale, whose file has its documentation."""

from __future__ import annotations

import dataclasses
import typing as t

from ..plugin_utils._application import ApplicationAction, Values, describe_release

# isort: split
from ...src.flotilla.client.applications import Cluster
from ...src.flotilla.deploy import operations
from ...src.flotilla.deploy.apply import Options
from ...src.flotilla.deploy.follow import Observer
from ...src.flotilla.messages.errors import CtlError
from ...src.flotilla.messages.service_names import choose_services, require_application


class ActionModule(ApplicationAction):
    """The action that DOCUMENTATION of the module describes."""

    def operate(self, cluster: Cluster, asked: Values, options: Options) -> dict[str, t.Any]:
        given = {str(name): str(count) for name, count in asked["replicas"].items()}
        if not given or not all(count.isascii() and count.isdigit() for count in given.values()):
            raise CtlError(f"replicas is {given}: give a whole number for each service, such as web: 3")
        state = require_application(cluster.state(asked["application"]))
        counts = {choose_services(state, [name])[0]: int(count) for name, count in given.items()}
        outcome = operations.scale(cluster, state, counts, options, Observer())
        return {**describe_release(outcome), "mounts": [dataclasses.asdict(mount) for mount in outcome.plan.mounts]}
