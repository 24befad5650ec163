# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Runs the module flotilla.cluster.restart, whose file has its documentation."""

from __future__ import annotations

import typing as t
from dataclasses import replace
from functools import partial

from ..plugin_utils._application import ApplicationAction, Values

# isort: split
from ...src.flotilla.client.applications import Cluster
from ...src.flotilla.deploy.apply import Options
from ...src.flotilla.deploy.replicas import Replicas, poll_goals
from ...src.flotilla.messages.service_names import choose_services, name_replica


class ActionModule(ApplicationAction):
    """The action that DOCUMENTATION of the module describes."""

    def operate(self, cluster: Cluster, asked: Values, options: Options) -> dict[str, t.Any]:
        state = cluster.state(name := asked["application"])
        seconds = max(options.policy.timeout, state.release.timeout)
        state = replace(state, release=replace(state.release, timeout=seconds))
        replicas = Replicas(cluster, state, partial(poll_goals, cluster, name, seconds))
        plan = replicas.plan_restart(choose_services(state, asked["services"]))
        if not options.dry_run:
            replicas.restart(plan)
        names = [name_replica(name, one.name) for one in (*plan.stopped, *plan.running)]
        return {"changed": True, "replicas": names, "warnings": replicas.warnings}
