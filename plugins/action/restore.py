# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Runs the module flotilla.cluster.restore, whose file has its documentation."""

from __future__ import annotations

import typing as t

from ..plugin_utils._application import ClusterAction, Values, parse_time

# isort: split
from ...src.flotilla.client.applications import Cluster
from ...src.flotilla.deploy.data_operations import Deadline, fetch_restore_plan, make_restore_request, run_operation
from ...src.flotilla.deploy.reachability import await_addresses
from ...src.flotilla.deploy.volumes import list_lost, matching
from ...src.flotilla.messages.errors import CtlError
from ...src.flotilla.messages.protection import VOLUME, RestorePlan
from ...src.flotilla.messages.times import format_iso_time, time_text
from ...src.flotilla.messages.volumes import VolumeStatus


def _repairs(plan: RestorePlan, own: t.Sequence[VolumeStatus]) -> bool:
    """Whether a plan is for data that are missing. A lost volume that nothing needs any more replaces no sound ones."""
    replaced = {(one.replaces, one.volume.name) for one in plan.volumes}
    return not own or any(one.is_awaited for one in own) or bool(replaced & list_lost(own))


def _is_restored(plan: RestorePlan, statuses: t.Sequence[VolumeStatus]) -> bool:
    """Whether all volumes of a plan have last been restored from its copy."""
    wanted = {(one.volume.id, one.volume.restored) for one in plan.volumes if not one.is_global}
    return bool(wanted) and wanted <= {(one.volume.id, one.volume.restored) for one in statuses}


def _is_as_of(second: int, own: t.Sequence[VolumeStatus], application: str, names: t.Sequence[str]) -> bool:
    """Whether these volumes, or without names all with a standby, have last been restored from a log to a second."""
    groups = [matching(own, name, "", application) for name in names] or [[one for one in own if one.standby]]
    end = f"log until {time_text(second)}"
    return all(group and all(one.volume.restored.endswith(end) for one in group) for group in groups)


class ActionModule(ClusterAction):
    """The action that DOCUMENTATION of the module describes."""

    def act(self, cluster: Cluster, asked: Values) -> dict[str, t.Any]:
        name, source, deadline = asked["application"], asked["source"], Deadline(asked["timeout"])
        until = parse_time("time", asked["time"])
        try:
            request = make_restore_request(name, source, until, asked["volumes"])
        except ValueError as error:
            raise CtlError(f"{error}: leave out time, or source {source}") from None
        is_chosen = bool(until) or request.origin == VOLUME
        unchanged = {"changed": False, "volumes": [], "time": ""}
        statuses = cluster.take_inventory().volumes
        own = [one for one in statuses if one.volume.application == name and not one.volume.copy_of]
        if own and not (is_chosen or list_lost(own)):
            return unchanged
        # the log may no longer reach the time that the data have got from it
        if until and not (source or list_lost(own)) and _is_as_of(until, own, name, asked["volumes"]):
            return unchanged
        plan = fetch_restore_plan(cluster, request)
        if not (_repairs(plan, own) or (is_chosen and not _is_restored(plan, statuses))):
            return unchanged
        warnings = list(plan.warnings)
        if not self._task.check_mode:
            run_operation(cluster, request.pin(plan), deadline)
            warnings += await_addresses(cluster, name, seconds=deadline.left)
        return {
            "changed": True,
            "volumes": sorted({one.volume.name for one in plan.volumes}),
            "time": format_iso_time(plan.until or plan.time),
            "warnings": warnings,
            "diff": {"prepared": "\n".join(plan.lines)},
        }
