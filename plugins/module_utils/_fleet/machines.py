# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Drains a machine of a fleet, ends that, and sets its metadata.

Which machine is meant (C(choose)) and what to do (C(plan)) are pure functions; C(carry_out) does the requests.
"""

from __future__ import annotations

import re
import time
import typing as t
from contextlib import closing
from dataclasses import dataclass

from .._http import Deadline, check_seconds
from .._http_errors import ClusterError, OptionError, printable
from .._unit.events import Events, wait_until_up
from .._unit.records import Machine
from .client import FleetClient, describe_machine, fleet_client, with_names

MACHINE_ID = "/etc/machine-id"
# as fleet's API has it
_KEY = re.compile(r"[A-Za-z0-9_.-]+")
# a unit that has just left a machine may have no other place for a moment
_GRACE_SECONDS = 3.0


@dataclass(frozen=True)
class Plan:
    """What is to be done: C(drain) is None when nothing is; C(metadata) has "" for a key that is to go."""

    drain: bool | None
    metadata: t.Mapping[str, str]

    @property
    def changes(self) -> bool:
        return self.drain is not None or bool(self.metadata)


def choose(machines: t.Sequence[Machine], wanted: str) -> Machine:
    """The machine that is called so, by its name, its address or how its id begins.

    :raises OptionError: when none is, or more than one
    """
    matches = [machine for machine in machines if machine.is_called(wanted)]
    if len(matches) == 1:
        return matches[0]
    known = ", ".join(f"{machine.id[:8]} {machine.name}".strip() for machine in matches or machines) or "none"
    if matches:
        raise OptionError(f"machine {wanted!r} may be several ({known}); give the id, or more of it")
    raise OptionError(
        f"machine {wanted!r} is not one of the fleet's ({known}); check that it is up and its fleetd runs"
    )


def plan(machine: Machine, drained: bool | None, metadata: t.Mapping[str, t.Any]) -> Plan:
    """What a machine lacks of what is wanted.

    :raises OptionError: for metadata that fleet does not take, or that would become another text
    """
    for key, value in metadata.items():
        if not _KEY.fullmatch(key):
            raise OptionError(f"metadata has the key {printable(key)!r}; a key has letters, digits and _.- only")
        if isinstance(value, (bool, list, dict)):
            raise OptionError(f"metadata has {value!r} for {key}; give a string, and quote true and false")
    wanted = {key: "" if value is None else str(value) for key, value in metadata.items()}
    return Plan(
        drain=drained if drained is not None and drained != machine.draining else None,
        metadata={key: value for key, value in wanted.items() if machine.metadata.get(key, "") != value},
    )


def after(machine: Machine, todo: Plan) -> Machine:
    """The machine when the plan is carried out."""
    metadata = {key: value for key, value in {**machine.metadata, **todo.metadata}.items() if value}
    draining = machine.draining if todo.drain is None else todo.drain
    return machine._replace(metadata=metadata, draining=draining)


def own_id(path: str = MACHINE_ID) -> str:
    """The id of the machine that this runs on.

    :raises OptionError: when it has none
    """
    try:
        with open(path, encoding="ascii") as handle:
            machine = handle.read().strip()
    except (OSError, UnicodeDecodeError) as error:
        raise OptionError(f"{path} cannot be read ({error}); give machine") from error
    if not machine:
        # as in images of containers; it would be the beginning of any id
        raise OptionError(f"{path} is empty; give machine")
    return machine


def carry_out(params: t.Mapping[str, t.Any], check_mode: bool) -> dict[str, t.Any]:
    """The module's result."""
    check_seconds("timeout", params["timeout"])
    with closing(fleet_client(params)) as client:
        machines = client.machines()
        machine = choose(machines, params["machine"] or own_id())
        todo = plan(machine, params["drained"], params["metadata"])
        wanted = after(machine, todo)
        result: dict[str, t.Any] = {
            "changed": todo.changes,
            "machine": describe_machine(wanted),
            "diff": {"before": describe_machine(machine), "after": describe_machine(wanted)},
            "homeless": {},
        }
        if check_mode:
            return result
        if todo.metadata:
            client.patch_metadata(machine.id, todo.metadata)
        if todo.drain is not None:
            client.set_drain(machine.id, todo.drain)
        if params["drained"] and params["wait"]:
            # also when it was draining before: whoever began that may not have waited
            homeless = wait_until_empty(client, machine.id, params["timeout"])
            result["homeless"] = {unit: with_names(reason, machines) for unit, reason in homeless.items()}
        return result


def wait_until_empty(client: FleetClient, machine: str, seconds: float) -> dict[str, str]:
    """Waits until a machine tells of no unit, and what it had is up elsewhere; returns what is not, and why.

    :raises ClusterError: when units are left in the end
    """
    deadline = Deadline(seconds)
    events: Events | None = None
    moved: set[str] = set()
    while left := {state.name for state in client.states(machine=machine)}:
        moved |= left
        if deadline.passed:
            names = ", ".join(sorted(left))
            fix = "look at why they do not stop, or raise timeout"
            raise ClusterError(f"machine {machine[:8]} still has {names} after {seconds:g} s; {fix}")
        # what ends between this look and the stream's beginning is seen by the next look, at once
        events = events or Events(client.events(), first_look=0)
        events.pause({"state", "machine"}, deadline.left())
    if events is None:
        return {}
    time_left = deadline.left()
    end, grace = time.monotonic() + time_left, min(_GRACE_SECONDS, time_left)
    steps = wait_until_up(client, sorted(moved), events, end, grace, tell=lambda _names: None)
    return {name: step.text for name, step in steps.items()}
