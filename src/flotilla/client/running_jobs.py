# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Puts off a drain or a move until the runs of scheduled jobs have ended, which it would cut.

The client waits, and not the leader: once a move is recorded, its application gets no release and no standby copy.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Collection
from typing import NamedTuple

from ..messages.overview import RUNNING
from .applications import Cluster

LOOK_SECONDS = 5.0


class Run(NamedTuple):
    application: str
    service: str
    machine: str
    began: int


def _list_runs(cluster: Cluster, machines: Collection[str]) -> set[Run]:
    """Return the runs that are under way on the machines with these ids. On a faulty one they may never end."""
    busy = {(one.machine_id, one.name) for one in cluster.fleet.states() if one.active == "activating"}
    if not any(machine in machines for machine, _unit in busy):
        return set()
    overview = cluster.read_overview()
    well = [one for one in overview.machines if one.id in machines and one.state != "faulty"]
    places = {(one.name, unit) for one in well for machine, unit in busy if machine == one.id}
    return {
        Run(application.name, job.service, job.machine, job.last_run.began)
        for application in overview.applications
        for job in application.replicas
        if job.last_run and job.last_run.result == RUNNING and (job.machine, job.unit) in places
    }


def await_runs(
    cluster: Cluster, machines: Collection[str], tell: Callable[[str], object], application: str = ""
) -> None:
    """Return when no job runs on the machines with these ids. Raises CtlError.

    It waits for one run of each job, as some follow each other without a pause.

    :param application: the only one whose jobs count; "" for all
    """
    first: dict[tuple[str, str, str], Run] = {}
    while True:
        runs = {run for run in _list_runs(cluster, machines) if application in ("", run.application)}
        for run in sorted(one for one in runs if one[:3] not in first):
            first[run[:3]] = run
            hint = f"'flotilla -p {run.application} stop {run.service}' cuts it, and ends its schedule until 'up'"
            tell(f"Waiting for the end of the job {run.service} of {run.application}; {hint}")
        if runs.isdisjoint(first.values()):
            return
        time.sleep(LOOK_SECONDS)
