# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The commands restart, stop and start. They call fleetctl's code."""

from __future__ import annotations

import time
from collections.abc import Collection, Sequence
from functools import partial

from ...client.session import err, out, tell
from ...client.wait import Waiter
from ...common.unit.actions import program_lines
from ...common.unit.name import name_timer
from ...common.unit.progress import Goal
from ...deploy.replicas import Replicas
from ...messages.errors import CtlError, UsageError
from ...messages.overview import SUCCEEDED, ReplicaView
from ...messages.releases import StoredUnit
from ...messages.service_names import name_replica, short_name
from ..fleetctl.change import read_last_lines
from .context import Context
from .show import describe_run, fetch_application

#: Seconds in which the end of a run is in etcd.
RECORD_SECONDS = 10.0


def await_goals(context: Context, goals: Sequence[Goal]) -> None:
    """Return when replicas have reached these goals. Raises CtlError, with the last lines of those that fail."""
    session, lines = context.session, list[str]()
    for one in Waiter(session.client, 0, lambda *_: None, lambda text: err(session.with_names(text))).wait([*goals]):
        if not one.ok:
            journal = read_last_lines(session, one.name, one.machine) if one.ran else []
            lines += [session.with_names(one.text), *(f"  {line}" for line in program_lines(one.name, journal))]
        elif one.text:
            err(session.with_names(one.text))
    if lines:
        raise CtlError("\n".join(lines))


def _open_replicas(context: Context) -> Replicas:
    return Replicas(context.cluster, context.state, partial(await_goals, context))


def _tell(context: Context, units: Sequence[StoredUnit], done: str) -> None:
    for service in dict.fromkeys(unit.service for unit in units):
        is_job = any(unit.service == service and unit.name.endswith(".timer") for unit in units)
        out(f"{'the schedule of ' * is_job}{short_name(context.name, service)} {done}")


def _warn(replicas: Replicas) -> None:
    for text in replicas.warnings:
        err(f"warning: {text}")


def restart_command(context: Context) -> int:
    replicas = _open_replicas(context)
    plan = replicas.plan_restart(context.services(context.arguments.services))
    replicas.restart(plan, lambda unit: tell(f"{name_replica(context.name, unit.name)} is restarted"))
    _tell(context, plan.stopped, "is started")
    _warn(replicas)
    return 0


def stop_command(context: Context) -> int:
    _tell(context, _open_replicas(context).stop(context.services(context.arguments.services)), "is stopped")
    return 0


def _list_scheduled(context: Context, services: Collection[str]) -> list[StoredUnit]:
    """Return the jobs among these services whose schedules have not been stopped."""
    timers = {unit.name for unit in context.state.own_units if unit.state == "launched"}
    own = (unit for unit in context.state.own_units if unit.service in services and unit.claims.container)
    return [unit for unit in own if name_timer(unit.name) in timers]


def _list_runs(context: Context, unit: StoredUnit) -> dict[str, ReplicaView]:
    return {one.machine: one for one in fetch_application(context).replicas if one.unit == unit.name}


def _run_job(context: Context, unit: StoredUnit) -> int:
    """Run a job on each of its machines up to its end, and return 0 if the cluster has recorded a success."""
    name, status = name_replica(context.name, unit.name), 0
    if not unit.replicas:
        raise CtlError(f"job {name} has no machine: {unit.reason or 'see flotilla ps'}")
    for replica in unit.replicas:
        host = context.state.machine_name(replica.machine)
        before = _list_runs(context, unit)[host]
        err(
            f"{name} {'is running already' if before.state == 'running' else 'runs'} on {host}; Ctrl-C does not stop it"
        )
        said, end = context.cluster.run_job(unit.name, replica.machine), time.monotonic() + RECORD_SECONDS
        while (after := _list_runs(context, unit).get(host, before)).state == "running" or after == before:
            if time.monotonic() > end:
                raise CtlError(f"{name} has no new result: {said or f'see flotilla logs {name}'}")
            time.sleep(0.1)
        is_good = after.last_run is not None and after.last_run.result == SUCCEEDED
        out(f"{name} {describe_run(after)}{'' if is_good else f': see flotilla logs {name}'}")
        status = status or int(not is_good)
    return status


def start_command(context: Context) -> int:
    named = context.services(context.arguments.services)
    if context.arguments.services and (jobs := _list_scheduled(context, named)):
        if len(jobs) < len(named):
            raise UsageError("some of these are jobs, which run to their end: start them by a command of their own")
        return max(_run_job(context, unit) for unit in jobs)
    replicas = _open_replicas(context)
    _tell(context, replicas.start(named), "is started")
    _warn(replicas)
    return 0
