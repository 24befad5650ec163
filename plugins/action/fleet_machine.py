# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Runs the module flotilla.cluster.fleet_machine, whose file has its documentation."""

from __future__ import annotations

import base64
import math
import re
import typing as t
from dataclasses import dataclass

from ansible.utils.display import Display

from ..module_utils._http_errors import printable
from ..plugin_utils._application import ClusterAction, Values

# isort: split
from ...src.flotilla.client.applications import Cluster
from ...src.flotilla.client.relocation import Outcome, Relocation
from ...src.flotilla.client.running_jobs import await_runs
from ...src.flotilla.client.standbys import NoStandbyError, await_standbys, find_standbys
from ...src.flotilla.common.unit.events import Events
from ...src.flotilla.common.unit.records import KEPT, Machine, Unit, choose_machine, with_names
from ...src.flotilla.deploy.reachability import await_addresses_after_move
from ...src.flotilla.messages.errors import CtlError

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

    :raises CtlError: for metadata that fleet does not take, or that would become another text
    """
    for key, value in metadata.items():
        if not _KEY.fullmatch(key):
            raise CtlError(f"metadata has the key {printable(key)!r}; a key has letters, digits and _.- only")
        if isinstance(value, (bool, list, dict)):
            raise CtlError(f"metadata has {value!r} for {key}; give a string, and quote true and false")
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


def _has_data_left(units: t.Iterable[Unit], machine: Machine, move_volumes: bool) -> bool:
    """Whether a drained machine has volumes that have not moved."""
    reasons = (KEPT, "sticks ") if move_volumes else (KEPT,)
    return any(unit.machine_id == machine.id and unit.reason.startswith(reasons) for unit in units)


def _has_copies_left(cluster: Cluster, machine: Machine) -> bool:
    """Whether a drained machine has a standby copy that no other one has taken over."""
    standbys = find_standbys(cluster.volume_statuses(), machines=[machine.id])
    return any(standby.host == (machine.name or machine.id[:8]) for standby in standbys.values())


def _await_copies(cluster: Cluster, machine: Machine, asked: Values) -> None:
    """Wait until other machines have the standby copies of a drained one."""
    try:
        await_standbys(
            lambda: find_standbys(cluster.volume_statuses(), machines=[machine.id]),
            lambda _text: None,
            asked["timeout"],
        )
    except NoStandbyError as error:
        if not asked["allow_downtime"]:
            raise CtlError(f"machine {machine.name or machine.id} is drained. {error}") from None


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


def _tell(machine: Machine, text: str) -> None:
    Display().display(f"[{machine.name or machine.id}] {text}", stderr=True)


def _follow(
    cluster: Cluster, relocation: Relocation, machine: Machine, machines: t.Sequence[Machine], asked: Values
) -> dict[str, t.Any]:
    """Wait until the change of a machine is complete, and return what that adds to the result. Raises CtlError."""
    told = {""}

    def tell(outcome: Outcome) -> None:
        if (text := outcome.explain_wait()) not in told:
            told.add(text)
            _tell(machine, text)

    outcome = relocation.wait(lambda: Events(None), asked["timeout"], tell)  # a module brings no stream of events
    if error := failure(machine, outcome, asked["allow_downtime"]):
        raise CtlError(with_names(error, machines))
    if asked["drained"] and asked["move_volumes"]:
        _await_copies(cluster, machine, asked)
    homeless = {unit: with_names(step.text, machines) for unit, step in outcome.pending.items()}
    moved = relocation.list_applications() if asked["drained"] and not asked["allow_downtime"] else ()
    warnings = [text for name in moved for text in await_addresses_after_move(cluster, name, seconds=asked["timeout"])]
    return {"homeless": homeless, "warnings": warnings}


class ActionModule(ClusterAction):
    """The action that DOCUMENTATION of the module describes."""

    ANY_PROTOCOL = True

    def _read_own_id(self) -> str:
        """Return the id of the task's host. Raises CtlError if it has none."""
        action: t.Any = self  # ansible-core's plugins have no annotations
        file = action._execute_module("ansible.legacy.slurp", {"src": MACHINE_ID}, task_vars=self.variables)
        if "content" not in file:
            raise CtlError(f"{MACHINE_ID} cannot be read ({file.get('msg')}); give machine")
        if not (machine := base64.b64decode(file["content"]).decode(errors="replace").strip()):
            # as in images of containers; it would be the beginning of any id
            raise CtlError(f"{MACHINE_ID} is empty; give machine")
        return machine

    def act(self, cluster: Cluster, asked: Values) -> dict[str, t.Any]:
        if not 0 < asked["timeout"] < math.inf:
            raise CtlError(f"timeout is {asked['timeout']:g}; give seconds greater than 0")
        name, fleet = asked["machine"] or self._read_own_id(), cluster.fleet
        machines = fleet.machines()
        machine = choose_machine(machines, name, CtlError)
        todo = plan_machine(machine, asked["drained"], asked["metadata"])
        wanted = after(machine, todo)
        result: dict[str, t.Any] = {
            "changed": todo.changes,
            "machine": wanted.describe(),
            "diff": {"before": machine.describe(), "after": wanted.describe()},
            "homeless": {},
        }
        if self._task.check_mode:
            return result
        # Also when nothing changes: an earlier run may have failed, or not waited.
        keys = None if asked["drained"] is not None else list(asked["metadata"])
        waits = asked["wait"] and keys != []
        if waits and todo.drain:
            await_runs(cluster, [machine.id], lambda text: _tell(machine, text))
        relocation = Relocation(fleet, [wanted], keys, list_volumes=cluster.volume_statuses) if waits else None
        if todo.metadata:
            fleet.patch_metadata(machine.id, todo.metadata)
        if todo.drain is not None:
            fleet.set_drain(machine.id, todo.drain, asked["move_volumes"])
        elif asked["drained"] and (
            _has_data_left(fleet.units(), machine, asked["move_volumes"])
            or (asked["move_volumes"] and _has_copies_left(cluster, machine))
        ):
            fleet.set_drain(machine.id, True, asked["move_volumes"])  # for another try
            result["changed"] = True
        if relocation is not None:
            result |= _follow(cluster, relocation, wanted, machines, asked)
        return result
