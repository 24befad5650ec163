# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""restart: where the units are, one after the other."""

from __future__ import annotations

from ..unit.progress import Goal
from ..unit.quadlet import restart_command, service_of
from ..unit.records import Unit
from . import wait
from .change import existing, finish
from .errors import CtlError
from .remote import RemoteCommand, each_machine, machines_of, send, split_place
from .session import Session, err
from .wait import SOMEWHERE


def _restart_command(session: Session, unit: Unit) -> RemoteCommand:
    """Restarting takes as long as the unit takes to stop, unless the user says how long."""
    timeout = session.options.number("block-attempts") * wait.ROUND or None
    return RemoteCommand("restart", restart_command(unit.name, service_of(unit.name, unit.options)), timeout)


def restart(session: Session, arguments: list[str]) -> int:
    """One after the other, so that instances of one service are never all down. What is stopped is started."""
    places = list(dict.fromkeys(split_place(argument) for argument in arguments))
    units = {unit.name: unit for unit in existing(session, [name for name, _place in places])}
    for unit in units.values():
        if unit.desired_state == "inactive":
            raise CtlError(
                f"Unable to restart unit {unit.name} in state inactive: "
                f"it is not started, use fleetctl start {unit.name}"
            )
    for name, place in places:
        status = _restart(session, units[name], f"{name}@{place}" if place else name)
        if status:
            return status
        err(f"Unit {name} was restarted.")
    return 0


def _restart(session: Session, unit: Unit, argument: str) -> int:
    """By systemctl where the unit is; with upstream's fleetd, which cannot ask for that, by stop and start."""
    name = unit.name
    if unit.desired_state == "loaded":
        session.client.put_unit(name, "launched")
        return finish(session, [Goal(name, SOMEWHERE if unit.needs.is_global else "launched")], "start")
    placed = machines_of(session, argument)
    command = _restart_command(session, unit)
    if unit.needs.is_global or session.options.on("ssh"):
        return each_machine(session, placed, command, until_failure=True)
    answer = send(session, command, name, placed.machines[0])
    if answer is None:
        session.client.put_unit(name, "loaded")
        status = finish(session, [Goal(name, "loaded", stops=True)], "stop")
        if status:
            return status
        session.client.put_unit(name, "launched")
    elif answer.code:
        err(answer.text.rstrip("\n") or f"systemctl restart {name} ended with status {answer.code}")
        return answer.code
    return finish(session, [Goal(name, "launched")], "start")
