# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Runs the module flotilla.cluster.volume, whose file has its documentation."""

from __future__ import annotations

import time
import typing as t
from dataclasses import replace
from functools import partial

from ansible.utils.display import Display

from ..plugin_utils._application import ClusterAction, Values

# isort: split
from ...src.flotilla.client.applications import Cluster
from ...src.flotilla.client.running_jobs import await_runs
from ...src.flotilla.common.unit.records import choose_machine
from ...src.flotilla.deploy.data_operations import Deadline
from ...src.flotilla.deploy.volumes import choose, follow_move, matching, poll_units
from ...src.flotilla.messages.errors import CtlError
from ...src.flotilla.messages.machine_requests import MachineRequest
from ...src.flotilla.messages.volume_calls import CopyVolumes
from ...src.flotilla.messages.volumes import RECORDED, MoveRequest, Volume


def _result(name: str, before: str, after: str, units: t.Sequence[str] = ()) -> dict[str, t.Any]:
    sides = {
        side: {"name": name, "machine": host} if host else {} for side, host in (("before", before), ("after", after))
    }
    return {"changed": before != after, "units": list(units), "diff": sides}


def _copy(cluster: Cluster, asked: Values, volume: Volume) -> None:
    call = CopyVolumes({volume.name: asked["copy_of"]}, volume.generation)
    reports = cluster.ask(MachineRequest.of(call, machines=[volume.machine]))
    if why := reports[0].failure if reports else "it is not present":
        raise CtlError(f"{asked['machine']} cannot copy {asked['copy_of']}: {why}")
    cluster.record_volume(replace(volume, used=True, size=reports[0].get(CopyVolumes)[volume.name]))


def _have(cluster: Cluster, asked: Values, deadline: Deadline, check_mode: bool) -> dict[str, t.Any]:
    statuses, name = [one for one in cluster.volume_statuses() if one.kind == RECORDED], asked["name"]
    target = choose_machine(cluster.fleet.machines(), asked["machine"], CtlError) if asked["machine"] else None
    if target and asked["copy_of"] and not matching(statuses, name, ""):
        if not check_mode:
            _copy(cluster, asked, Volume(name, target.id))
        return _result(name, "", asked["machine"])
    arrived = matching(statuses, name, target.id) if target else []
    if arrived and not (asked["source"] and matching(statuses, name, asked["source"])):
        return _result(name, arrived[0].host, arrived[0].host)
    status = choose(statuses, name, asked["source"])
    if target is None or target.id == status.volume.machine:
        return _result(name, status.host, status.host)
    if not (check_mode or status.volume.move):
        await_runs(cluster, [status.volume.machine], partial(Display().display, stderr=True), status.volume.application)
        deadline = Deadline(asked["timeout"])  # a run may have taken hours
    plan = cluster.move_volume(MoveRequest(status.volume.name, status.volume.machine, target.id, check_mode))
    await_up = partial(poll_units, cluster, deadline)
    warnings = [] if check_mode else follow_move(cluster, plan, deadline, await_up, partial(time.sleep, 1))
    return {**_result(name, status.host, plan.host, plan.units), "warnings": warnings}


class ActionModule(ClusterAction):
    """The action that DOCUMENTATION of the module describes."""

    def act(self, cluster: Cluster, asked: Values) -> dict[str, t.Any]:
        name, deadline = asked["name"], Deadline(asked["timeout"])
        if asked["copy_of"] and not asked["machine"]:
            raise CtlError("copy_of needs machine: name the one that has it")
        if asked["state"] == "present":
            return _have(cluster, asked, deadline, bool(self._task.check_mode))
        statuses = cluster.volume_statuses()
        if not matching(statuses, name, asked["source"]):
            return _result(name, "", "")
        status = choose(statuses, name, asked["source"])
        if not self._task.check_mode:
            cluster.remove_volume(*status.volume.key)
        return _result(name, status.host, "")
