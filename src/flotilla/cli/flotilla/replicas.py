# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The commands for running replicas: logs, exec, run, restart, stop and start. Most call fleetctl's code."""

from __future__ import annotations

import contextlib
import io
import json
import os
import shlex
from collections.abc import Callable, Collection, Sequence
from functools import partial

from ...client.errors import CtlError, UsageError
from ...client.session import local_machine_id, out
from ...client.ssh import Ssh, as_root, call
from ...common import codec
from ...common.layout import USR
from ...common.network import access_log
from ...common.releases import StoredUnit
from ...common.unit.file import runs_once
from ...common.unit.name import instance_of, is_template, template_of
from ...common.unit.progress import Goal
from ...deploy import operations
from ...deploy.follow import await_network
from ...plan.ordering import group_by_level
from ...plan.render.replica import build_spec
from ...spec import order
from ...spec.container import ContainerConfig
from ...spec.deployment import Deployment
from ...spec.replica import OneOff
from ...spec.service import Service
from ..fleetctl import change, journal, remote, restart
from ..fleetctl.commands import COMMANDS
from .context import Context, short_name


def _units(context: Context, words: list[str]) -> list[StoredUnit]:
    """Return the units of the services that these words name, without templates."""
    services = context.services(words)
    return [unit for unit in context.state.own_units if unit.service in services and not is_template(unit.name)]


def _replicas(context: Context, words: list[str]) -> list[StoredUnit]:
    return [unit for unit in _units(context, words) if unit.claims.container]


def logs_command(context: Context) -> int:
    given = context.arguments
    if given.tail != "all" and not (given.tail.isascii() and given.tail.isdigit()):
        raise UsageError(f"--tail is {given.tail!r}: give a number of lines, or all")
    lines = journal.ALL_LINES if given.tail == "all" else min(int(given.tail), journal.ALL_LINES)
    context.set_flags(COMMANDS["journal"].flags, follow=given.follow, lines=lines, since=given.since, until=given.until)
    units = _replicas(context, given.services) or _units(context, given.services)
    services = {unit.service for unit in units}
    routes = (one for one in context.state.own_network.routes if one.service in services or not given.services)
    access = access_log(context.name) if any(one.options.access_log for one in routes) else ""
    return journal.journals(context.session, {template_of(unit.name) or unit.name for unit in units}, access)


def _placed(context: Context) -> tuple[StoredUnit, str]:
    """Return the replica that exec or run means, and the id of its machine."""
    given = context.arguments
    replicas = [
        one
        for one in _replicas(context, [given.service])
        if not given.index or instance_of(one.name) == str(given.index)
    ]
    places = [(unit, replica) for unit in replicas for replica in unit.replicas]
    if not places:
        which = f"replica {given.index}" if given.index else "replica"
        raise CtlError(f"service {given.service} has no {which} on a machine: see 'flotilla ps'")
    unit, replica = min(places, key=lambda place: place[1].active != "active")
    return unit, replica.machine


def _command(context: Context) -> list[str]:
    words: list[str] = context.arguments.command
    return words[1:] if words[:1] == ["--"] else words


def exec_command(context: Context) -> int:
    given, (unit, machine) = context.arguments, _placed(context)
    flags = {name: value for name in ("user", "workdir") if (value := getattr(given, name))}
    context.set_flags(COMMANDS["exec"].flags, no_tty=given.no_tty, **flags)
    for variable in given.env:
        context.session.options.put("env", variable)
    return remote.execute(context.session, [f"{unit.name}@{machine}", "--", *_command(context)])


def run_command(context: Context) -> int:
    """Run it on the machine of a replica, which has the service's volumes, files and names."""
    given, (unit, machine) = context.arguments, _placed(context)
    service = operations.described(context.state).service(unit.service)
    if service is None:
        raise CtlError(f"service {given.service} is not in the current release: run 'flotilla up' first")
    terminal = os.isatty(0) and os.isatty(1) and not given.no_tty
    changes = ContainerConfig(
        command=_command(context),
        entrypoint=None if given.entrypoint is None else [given.entrypoint] * bool(given.entrypoint),
        environment=dict(one.split("=", 1) if "=" in one else (one, os.environ.get(one)) for one in given.env),
        user=given.user or None,
        working_dir=given.workdir or None,
        tty=terminal,
    )
    words = as_root([USR.node, "run-once", json.dumps(codec.encode(OneOff(unit.name, build_spec(service), changes)))])
    if machine == local_machine_id():
        return call(words, keep_input=True)
    ssh = Ssh.from_options(context.session.options)._replace(terminal=terminal)
    return call(ssh.command(context.session.machine(machine).primary_ip, [shlex.join(words)]), keep_input=True)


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
        out(f"{short_name(context.name, service)} {done}")


def restart_command(context: Context) -> int:
    context.set_flags(COMMANDS["restart"].flags)
    named = context.services(context.arguments.services)
    services = _with_guests(context, named)
    stopped, running = (_long_running(context, services, state) for state in ("loaded", "launched"))
    if not stopped and not running:
        raise CtlError("nothing of that runs all the time: run a job with 'flotilla run'")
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


def start_command(context: Context) -> int:
    context.set_flags(COMMANDS["start"].flags)
    named = context.services(context.arguments.services)
    services = _with_guests(context, _with_dependencies(context, named))
    if not any(_long_running(context, named, one) for one in ("loaded", "launched")):
        raise CtlError("nothing of that has a replica to start: see 'flotilla scale', or for a job 'flotilla run'")
    down = [unit for unit in _long_running(context, services, "launched") if not unit.up or _list_ended(unit)]
    units = [*_long_running(context, services, "loaded"), *down]
    status = _start(context, units)
    _tell(context, () if status else units, "is started")
    return status


def _launch(context: Context, name: str) -> Goal:
    """``fleetctl start`` would read a file of that name in the current folder."""
    context.session.client.put_unit(name, "launched")
    return Goal(name, "launched")
