# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""restart: where the units are, one after the other."""

from __future__ import annotations

import time

from ...client import wait
from ...client.session import Session, err, mangle
from ...client.ssh import as_root
from ...common.unit.progress import Goal
from ...common.unit.quadlet import restart_command, service_of
from ...common.unit.records import Unit
from ...messages.errors import CtlError, UsageError
from ...messages.service_names import name_in_cluster
from .change import finish, no_such_unit
from .names import instances, resolve
from .remote import PlacedUnit, RemoteCommand, each_machine, places, send, split_place

#: Seconds for which a unit has to outlast its restart. systemd calls most units active as soon as they are forked.
SETTLE_SECONDS = 1.0


def _settle(unit: Unit) -> None:
    """Give a unit the time to fail. A replica has had that: its restart ends when it is up."""
    if not name_in_cluster(unit):
        time.sleep(SETTLE_SECONDS)


def _restart_command(session: Session, unit: Unit) -> RemoteCommand:
    """Restarting takes as long as the unit takes to stop, unless the user says how long."""
    timeout = session.options.number("block-attempts") * wait.ROUND or None
    return RemoteCommand("restart", as_root(restart_command(unit.name, service_of(unit.name, unit.options))), timeout)


def _chosen(session: Session, arguments: list[str]) -> list[tuple[Unit, str]]:
    """The units to restart, each with the machine that is named, or ""; raises for one that cannot be."""
    if not arguments:
        raise UsageError("No units given")
    chosen = []
    for word, place in map(split_place, arguments):
        for name in map(mangle, resolve(session, [word])):
            stored = session.client.unit(name)
            if stored is None:
                raise CtlError(no_such_unit(session, name))
            chosen += [(unit, place) for unit in instances(session, [stored])]
    for unit, _place in chosen:
        if unit.desired_state == "inactive":
            raise CtlError(
                f"Unable to restart unit {unit.name} in state inactive: "
                f"it is not started, use fleetctl start {unit.name}"
            )
    return list(dict.fromkeys(chosen))


def restart(session: Session, arguments: list[str]) -> int:
    """One after the other, so that instances of one service are never all down. What is stopped is started."""
    for unit, place in _chosen(session, arguments):
        status = _restart(session, unit, place)
        if status:
            return status
        err(f"Unit {unit.name} was restarted.")
    return 0


def _restart_on_each(session: Session, unit: Unit, placed: PlacedUnit, command: RemoteCommand) -> int:
    """Machine after machine, each when the unit is up on the one before."""
    for machine in placed.machines:
        if len(placed.machines) > 1:
            err(f"==> {placed.name} on {session.machine_legend(machine.id)}")
        if status := each_machine(session, placed._replace(machines=[machine]), command):
            return status
        _settle(unit)
        if status := finish(session, [Goal(placed.name, "launched", machine=machine.id)], "start"):
            return status
    return 0


def _restart(session: Session, unit: Unit, place: str) -> int:
    """By systemctl where the unit is."""
    name = unit.name
    if unit.desired_state == "loaded":
        session.client.put_unit(name, "launched")
        return finish(session, [Goal(name, "launched")], "start")
    placed = places(session, session.client.unit(name) or unit, place)  # it may have moved while others restarted
    command = _restart_command(session, unit)
    if unit.needs.is_global or session.options.on("ssh"):
        return _restart_on_each(session, unit, placed, command)
    answer = send(session, command, name, placed.machines[0])
    if answer.code:
        err(answer.text.rstrip("\n") or f"systemctl restart {name} ended with status {answer.code}")
        return answer.code
    _settle(unit)
    return finish(session, [Goal(name, "launched")], "start")
