# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The commands for running replicas: logs, exec, run, restart, stop and start. Most call fleetctl's code."""

from __future__ import annotations

import os
import shlex
from dataclasses import replace

from ...client.errors import CtlError, UsageError
from ...client.session import local_machine_id
from ...client.ssh import AS_ROOT, Ssh, call
from ...common.releases import StoredUnit
from ...common.unit.file import runs_once
from ...common.unit.name import expand, instance_of, is_template, template_of
from ...common.unit.progress import Goal
from ...deploy import operations
from ...deploy.render.replica import PROGRAM, one_off_arguments
from ...deploy.stored import claims_of, options_of
from ..fleetctl import change, journal, remote, restart
from ..fleetctl.commands import COMMANDS
from .context import Context


def _units(context: Context, words: list[str]) -> list[StoredUnit]:
    """Return the units of the services that these words name, without templates."""
    services = context.services(words)
    return [unit for unit in context.state.own_units if unit.service in services and not is_template(unit.name)]


def _replicas(context: Context, words: list[str]) -> list[StoredUnit]:
    return [unit for unit in _units(context, words) if claims_of(unit.content).container]


def logs_command(context: Context) -> int:
    given = context.arguments
    if given.tail != "all" and not (given.tail.isascii() and given.tail.isdigit()):
        raise UsageError(f"--tail is {given.tail!r}: give a number of lines, or all")
    lines = journal.ALL_LINES if given.tail == "all" else min(int(given.tail), journal.ALL_LINES)
    context.set_flags(COMMANDS["journal"].flags, follow=given.follow, lines=lines, since=given.since, until=given.until)
    units = _replicas(context, given.services) or _units(context, given.services)
    return journal.journals(context.session, {template_of(unit.name) or unit.name for unit in units})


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
    options = ["-it" if terminal else "-i", *(f"--env={variable}" for variable in given.env)]
    options += [f"--{name}={value}" for name in ("user", "workdir") if (value := getattr(given, name))]
    options += [] if given.entrypoint is None else [f"--entrypoint={given.entrypoint}"]
    # the description has systemd's specifiers in it, and the command line has none
    escaped = [[word.replace("%", "%%") for word in words] for words in (options, _command(context))]
    service = replace(service, arguments=[*service.arguments, *escaped[0]], command=escaped[1] or service.command)
    arguments = ["%".join(expand(part, unit.name) for part in word.split("%%")) for word in one_off_arguments(service)]
    words = [*AS_ROOT, PROGRAM, "--once", *arguments]
    if machine == local_machine_id():
        return call(words, keep_input=True)
    ssh = Ssh.from_options(context.session.options)._replace(terminal=terminal)
    return call(ssh.command(context.session.machine(machine).primary_ip, [shlex.join(words)]), keep_input=True)


def _long_running(context: Context, state: str) -> list[str]:
    """Return the names of the units in this desired state that run all the time, timers among them."""
    units = _units(context, context.arguments.services)
    return [unit.name for unit in units if unit.state == state and not runs_once(options_of(unit.content))]


def restart_command(context: Context) -> int:
    context.set_flags(COMMANDS["restart"].flags)
    names = {*_long_running(context, "launched"), *_long_running(context, "loaded")}
    units = _replicas(context, context.arguments.services) or _units(context, context.arguments.services)
    if not (chosen := [unit.name for unit in units if unit.name in names]):
        raise CtlError("nothing of that runs all the time: run a job with 'flotilla run'")
    stopped = [_launch(context, name) for name in _long_running(context, "loaded")]
    running = [name for name in chosen if name not in {goal.name for goal in stopped}]
    return change.finish(context.session, stopped, "start") or (
        restart.restart(context.session, running) if running else 0
    )


def stop_command(context: Context) -> int:
    context.set_flags(COMMANDS["stop"].flags)
    names = _long_running(context, "launched")
    return change.stop(context.session, names) if names else 0


def start_command(context: Context) -> int:
    context.set_flags(COMMANDS["start"].flags)
    down = {unit.name for unit in context.state.own_units if not unit.up}
    names = [*_long_running(context, "loaded"), *(name for name in _long_running(context, "launched") if name in down)]
    return change.finish(context.session, [_launch(context, name) for name in names], "start")


def _launch(context: Context, name: str) -> Goal:
    """``fleetctl start`` would read a file of that name in the current folder."""
    context.session.client.put_unit(name, "launched")
    return Goal(name, "launched")
