# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The commands restart, stop and start. They call fleetctl's code."""

from __future__ import annotations

import contextlib
import io
import time
from collections.abc import Callable, Collection, Sequence
from functools import partial

from ...client.errors import CtlError, UsageError
from ...client.overview import SUCCEEDED, ReplicaView
from ...client.service_names import name_replica, short_name
from ...client.session import err, out
from ...common.releases import StoredUnit
from ...common.unit.file import runs_once
from ...common.unit.name import is_template, name_timer
from ...common.unit.progress import Goal
from ...deploy.follow import await_network
from ...plan.ordering import group_by_level
from ...spec import order
from ...spec.deployment import Deployment
from ...spec.service import Service
from ..fleetctl import change, restart
from ..fleetctl.commands import COMMANDS
from .context import Context
from .show import describe_run, fetch_application

#: Seconds in which the end of a run is in etcd.
RECORD_SECONDS = 10.0


def _read_services(context: Context) -> Sequence[Service]:
    """Return the services of the current release."""
    deployment = Deployment.from_json(context.state.release.description)
    return deployment.services if deployment else ()


def _with_guests(context: Context, named: list[str]) -> list[str]:
    """Return these services, and those in their namespaces, which stop and start with them."""
    services = list(named)
    for service in order.in_order(_read_services(context)):
        services += [service.name] if service.joins in services and service.name not in services else []
    return services


def _with_dependencies(context: Context, services: list[str]) -> list[str]:
    """Return these services and those that they depend on, which docker compose starts with them."""
    known = _read_services(context)
    return services + [name for one in known if one.name in services for name in order.find_needed(one, known)]


def _long_running(context: Context, services: Collection[str], state: str) -> list[StoredUnit]:
    """Return the units of services that are in this desired state and run all the time, timers among them."""
    units = (unit for unit in context.state.own_units if unit.service in services and not is_template(unit.name))
    return [unit for unit in units if unit.state == state and not runs_once(unit.options)]


def quietly(work: Callable[[], int]) -> int:
    """Call code of fleetctl without its line for each unit; its errors go to standard error."""
    with contextlib.redirect_stdout(io.StringIO()):
        return work()


def _list_ended(unit: StoredUnit) -> list[str]:
    """Return the machines on which a launched replica has ended, and stays so until it is restarted."""
    return [
        one.machine for one in unit.replicas if one.has_ended and unit.state == "launched" and unit.claims.container
    ]


def _start(context: Context, units: Sequence[StoredUnit]) -> int:
    """Launch units, each after those that it depends on; return 0 once they are up and all machines lead to them."""
    for group in group_by_level(units, context.state.release.description) or [[]]:
        goals = [_launch(context, unit.name) for unit in group]
        for unit in group:
            for machine in _list_ended(unit):
                context.cluster.restart(unit.name, machine, context.state.release.timeout + 60)
        if status := quietly(partial(change.finish, context.session, goals, "start")):
            return status
        await_network(context.cluster, context.name)
    return 0


def _tell(context: Context, units: Sequence[StoredUnit], done: str) -> None:
    for service in dict.fromkeys(unit.service for unit in units):
        is_job = any(unit.service == service and unit.name.endswith(".timer") for unit in units)
        out(f"{'the schedule of ' * is_job}{short_name(context.name, service)} {done}")


def restart_command(context: Context) -> int:
    context.set_flags(COMMANDS["restart"].flags)
    named = context.services(context.arguments.services)
    services = _with_guests(context, named)
    stopped, running = (_long_running(context, services, state) for state in ("loaded", "launched"))
    if not stopped and not running:
        raise CtlError("nothing of that runs all the time: run a job with 'flotilla start'")
    own = [unit for unit in running if unit.service in named]
    chosen = [unit for unit in own if unit.claims.container] or ([] if stopped else own)
    if status := _start(context, stopped):
        return status
    for unit in chosen:
        if status := quietly(partial(restart.restart, context.session, [unit.name])):
            return status
        # before the next replica stops
        await_network(context.cluster, context.name)
    guests = [unit for unit in running if unit not in own]
    _tell(context, stopped, "is started")
    return _start(context, guests) if guests else 0


def stop_command(context: Context) -> int:
    context.set_flags(COMMANDS["stop"].flags)
    units = _long_running(context, _with_guests(context, context.services(context.arguments.services)), "launched")
    groups = reversed(group_by_level(units, context.state.release.description))
    # a dependant on a machine that is away must not keep the others running
    statuses = [quietly(partial(change.stop, context.session, [unit.name for unit in group])) for group in groups]
    status = max(statuses, default=0)
    _tell(context, () if status else units, "is stopped")
    return status


def _list_scheduled(context: Context, services: Collection[str]) -> list[StoredUnit]:
    """Return the jobs among these services whose schedules have not been stopped."""
    timers = {unit.name for unit in context.state.own_units if unit.state == "launched"}
    own = (unit for unit in context.state.own_units if unit.service in services and unit.claims.container)
    return [unit for unit in own if name_timer(unit.name) in timers]


def _list_runs(context: Context, unit: StoredUnit) -> dict[str, ReplicaView]:
    return {one.machine: one for one in fetch_application(context).replicas if one.unit == unit.name}


def _run_job(context: Context, unit: StoredUnit) -> int:
    """Run a job on each of its machines up to its end, and return 0 if the cluster has recorded a success."""
    name, status = name_replica(unit), 0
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
    context.set_flags(COMMANDS["start"].flags)
    named = context.services(context.arguments.services)
    if context.arguments.services and (jobs := _list_scheduled(context, named)):
        if len(jobs) < len(named):
            raise UsageError("some of these are jobs, which run to their end: start them by a command of their own")
        return max(_run_job(context, unit) for unit in jobs)
    services = _with_guests(context, _with_dependencies(context, named))
    if not any(_long_running(context, named, one) for one in ("loaded", "launched")):
        raise CtlError(
            "nothing of that has a replica to start: see 'flotilla scale', or for a migration 'flotilla run'"
        )
    down = [unit for unit in _long_running(context, services, "launched") if not unit.up or _list_ended(unit)]
    units = [*_long_running(context, services, "loaded"), *down]
    status = _start(context, units)
    _tell(context, () if status else units, "is started")
    return status


def _launch(context: Context, name: str) -> Goal:
    """``fleetctl start`` would read a file of that name in the current folder."""
    context.session.client.put_unit(name, "launched")
    return Goal(name, "launched")
