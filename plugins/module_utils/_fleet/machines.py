# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Drains a machine of a fleet, ends that, and sets its metadata.

What to do (``plan_machine``) is a pure function; ``carry_out`` does the
requests.
"""

from __future__ import annotations

import re
import typing as t
from contextlib import closing
from dataclasses import dataclass

from .._common.unit.events import Events
from .._common.unit.records import KEPT, Machine, Unit, choose_machine, with_names
from .._common.unit.relocation import Outcome, Relocation
from .._common.unit.standbys import Row, await_standbys, find_standbys
from .._http import check_seconds
from .._http_errors import ClusterError, OptionError, printable
from .client import describe_machine, fleet_client

MACHINE_ID = "/etc/machine-id"
# as fleet's API has it
_KEY = re.compile(r"[A-Za-z0-9_.-]+")
_MOST_TOLD = 10  # units that an error names


@dataclass(frozen=True)
class MachinePlan:
    """What is to be done: ``drain`` is None when nothing is; ``metadata`` has "" for a key that is to go."""

    drain: bool | None
    metadata: t.Mapping[str, str]

    @property
    def changes(self) -> bool:
        return self.drain is not None or bool(self.metadata)


def plan_machine(machine: Machine, drained: bool | None, metadata: t.Mapping[str, t.Any]) -> MachinePlan:
    """What a machine lacks of what is wanted.

    :raises OptionError: for metadata that fleet does not take, or that would become another text
    """
    for key, value in metadata.items():
        if not _KEY.fullmatch(key):
            raise OptionError(f"metadata has the key {printable(key)!r}; a key has letters, digits and _.- only")
        if isinstance(value, (bool, list, dict)):
            raise OptionError(f"metadata has {value!r} for {key}; give a string, and quote true and false")
    wanted = {key: "" if value is None else str(value) for key, value in metadata.items()}
    return MachinePlan(
        drain=drained if drained is not None and drained != machine.draining else None,
        metadata={key: value for key, value in wanted.items() if machine.metadata.get(key, "") != value},
    )


def after(machine: Machine, todo: MachinePlan) -> Machine:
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


def _has_data_left(units: t.Iterable[Unit], machine: Machine, move_volumes: bool) -> bool:
    """Whether a drained machine has volumes that have not moved."""
    reasons = (KEPT, "sticks ") if move_volumes else (KEPT,)
    return any(unit.machine_id == machine.id and unit.reason.startswith(reasons) for unit in units)


def _has_copies_left(rows: t.Sequence[Row], machine: Machine) -> bool:
    """Whether a drained machine has a standby copy that no other one has taken over."""
    hosts = (one.get("host") for one in find_standbys(rows, machines=[machine.id]).values())
    return (machine.name or machine.id[:8]) in hosts


def carry_out(params: t.Mapping[str, t.Any], check_mode: bool) -> dict[str, t.Any]:
    """The module's result."""
    check_seconds("timeout", params["timeout"])
    with closing(fleet_client(params)) as client:
        machines = client.machines()
        machine = choose_machine(machines, params["machine"] or own_id(), OptionError)
        todo = plan_machine(machine, params["drained"], params["metadata"])
        wanted = after(machine, todo)
        result: dict[str, t.Any] = {
            "changed": todo.changes,
            "machine": describe_machine(wanted),
            "diff": {"before": describe_machine(machine), "after": describe_machine(wanted)},
            "homeless": {},
        }
        if check_mode:
            return result
        # Also when nothing changes: an earlier run may have failed, or not waited.
        keys = None if params["drained"] is not None else list(params["metadata"])
        relocation = Relocation(client, [wanted], keys) if params["wait"] and keys != [] else None
        if todo.metadata:
            client.patch_metadata(machine.id, todo.metadata)
        if todo.drain is not None:
            client.set_drain(machine.id, todo.drain, params["move_volumes"])
        elif params["drained"] and (
            _has_data_left(client.units(), machine, params["move_volumes"])
            or (params["move_volumes"] and _has_copies_left(client.volumes(), machine))
        ):
            client.set_drain(machine.id, True, params["move_volumes"])  # for another try
            result["changed"] = True
        if relocation is not None:
            # what changes between the first look and the stream's beginning is seen by the next look, at once
            outcome = relocation.wait(lambda: Events(client.events(), first_look=0), params["timeout"])
            if error := failure(wanted, outcome, params["allow_downtime"]):
                raise ClusterError(with_names(error, machines))
            if params["drained"] and params["move_volumes"]:
                protection = await_standbys(
                    lambda: find_standbys(client.volumes(), machines=[machine.id]),
                    lambda _text: None,
                    params["timeout"],
                )
                if protection.failure and not params["allow_downtime"]:
                    raise ClusterError(f"machine {machine.name or machine.id} is drained. {protection.failure}")
            result["homeless"] = {name: with_names(step.text, machines) for name, step in outcome.pending.items()}
        return result


def failure(machine: Machine, outcome: Outcome, allow_downtime: bool) -> str:
    """The error message for a change that has left units on a drained machine or down; "" if there is none."""
    left = outcome.left.get(machine.id)
    if outcome.has_succeeded(allow_downtime):
        return ""
    texts = [printable(step.text, 1000) for step in outcome.pending.values()]
    more = [f"and {len(texts) - _MOST_TOLD} more"] if len(texts) > _MOST_TOLD else []
    what = f"still has {', '.join(left)}" if left else "is changed, but units that it had or got are not up"
    fix = "correct that, stop the units that need not run (fleetctl stop), or raise timeout if they are only slow"
    undo = ". To end the drain, run undrain.yml or fleetctl undrain" if machine.draining and not left else ""
    return f"machine {machine.id} {what}: {'; '.join(texts[:_MOST_TOLD] + more)}; {fix}{undo}"
