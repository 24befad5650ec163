# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""explain: why a unit is where it is, was moved or restarted, or is nowhere, in sentences."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from typing import Any

from ...client.session import Session, out
from ...common.unit.name import is_part, is_quadlet
from ...common.unit.progress import DONE, WAITING, Goal, progress
from ...common.unit.records import Machine, Unit, UnitState
from ...fleetd.leader.host import Host
from ...messages.errors import CtlError, UsageError
from ...messages.times import time_text
from ...store import model
from .remote import find

Figures = Mapping[str, Any]


def _joined(words: Sequence[str], last: str = "or") -> str:
    return f" {last} ".join(filter(None, (", ".join(words[:-1]), words[-1])))


def _needs(unit: Unit) -> Iterator[str]:
    """What its section [X-Fleet] asks for."""
    needs = unit.needs
    if needs.machine_id:
        yield f"it is tied to machine {needs.machine_id}"
    for key, values in needs.metadata:
        yield f"it needs a machine with {_joined([f'{key}={value}' for value in values])}"
    if needs.peers:
        yield f"it has to be beside {_joined(needs.peers, 'and')}"
    if needs.conflicts:
        yield f"it may not be beside {_joined(needs.conflicts)}"
    if needs.memory or needs.cpus:
        yield "it goes where what it reserves is free"
    if needs.max_per_machine:
        yield f"a machine may have {needs.max_per_machine} of its replicas"
    if needs.spread_by:
        yield f"its replicas are spread by {needs.spread_by}"
    if needs.data:
        yield f"it runs where {_joined(needs.data, 'and')} {'are' if needs.data[1:] else 'is'}"
    elif needs.sticky:
        yield "it stays with its first machine"


def _fitting(unit: Unit, machines: Sequence[Machine]) -> int:
    """Machines that are not wrong by themselves, whatever runs there."""
    hosts = [
        Host(model.Machine(machine.id, metadata=dict(machine.metadata), draining=machine.draining))
        for machine in machines
    ]
    return sum(not host.unfit(unit.needs) for host in hosts)


def _place(unit: Unit, states: Sequence[UnitState], machines: Sequence[Machine]) -> Iterator[str]:
    names = {machine.id: machine.name or machine.id for machine in machines}
    fitting = f"{_fitting(unit, machines)} of {len(machines)} machines"
    needs = list(_needs(unit))
    if unit.needs.is_global:
        yield f"{unit.name} is global, for every machine that fits. It is on {len(states)} of {len(machines)}."
    elif unit.machine_id:
        yield f"{unit.name} is on {names.get(unit.machine_id, unit.machine_id)}."
    else:
        yield f"{unit.name} is on no machine."
    if needs:
        text = _joined(needs, "and")
        yield f"{text[0].upper()}{text[1:]}. By themselves {fitting} will do."
    elif is_quadlet(unit.name) and not unit.needs.is_global:
        yield "It goes with the units that it names or shares a volume, network or pod with; else to any machine."
    elif not unit.needs.is_global:
        yield "It may be on any machine: fleet takes the one with the fewest units, and leaves it there."
    if unit.moved:
        yield f"Why it is not where it was before: {unit.moved}."
    if unit.reason:
        yield f"What holds it up: {unit.reason}."


def _fared(unit: Unit, state: UnitState, figures: Figures) -> Iterator[str]:
    """How it does on a machine, as far as that has told."""
    step = progress(Goal(unit.name, unit.desired_state), unit._replace(machine_id=state.machine_id), [state])
    since = ""
    if state.active == "active" and "since" in figures:
        since = f" since {time_text(figures['since'])}"
    yield f"systemd says {state.active}/{state.sub}{since}"
    if state.error:
        yield f"{'it says' if step.kind == DONE else 'the machine cannot do what is wanted'}: {state.error}"
    elif step.kind not in (DONE, WAITING) and step.text:
        yield f"{step.text[0].lower()}{step.text[1:]}"
    if times := figures.get("restarts"):
        yield f"systemd has restarted it {times} time{'s' * (times > 1)}, as it had ended"
    if "result" in figures:
        status = f", exit status {figures['status']}" if "status" in figures else ""
        yield f"its last run ended with {figures['result']}{status}"


def explain(
    unit: Unit, states: Sequence[UnitState], machines: Sequence[Machine], figures: Mapping[str, Figures]
) -> list[str]:
    """Sentences about a unit. ``figures`` are what its machines know of it, by machine."""
    if is_part(unit.name):
        return [f"{unit.name} does not run by itself: it goes to each machine that has a unit which names it."]
    if unit.desired_state == "inactive":
        return [f"{unit.name} is stored, and nobody wants it to run: 'fleetctl start {unit.name}' starts it."]
    sentences = list(_place(unit, states, machines))
    if unit.desired_state == "loaded":
        sentences.append(f"It is loaded and not to run: 'fleetctl start {unit.name}' starts it.")
    names = {machine.id: machine.name or machine.id for machine in machines}
    for state in states:
        where = f"On {names.get(state.machine_id, state.machine_id)}: "
        sentences.append(where + "; ".join(_fared(unit, state, figures.get(state.machine_id, {}))) + ".")
    for machine_id, name in names.items():
        sentences = [sentence.replace(machine_id, name) for sentence in sentences]
    return sentences


def command(session: Session, arguments: list[str]) -> int:
    if len(arguments) != 1:
        raise UsageError("give one UNIT")
    for unit in find(session, arguments[0]):
        _tell(session, unit)
    return 0


def _tell(session: Session, unit: Unit) -> None:
    states = session.client.states(unit.name)
    figures: dict[str, Figures] = {}
    for state in states:
        with suppress(CtlError):  # it has just gone
            figures[state.machine_id] = session.client.usage(state.machine_id)["units"].get(unit.name, {})
    for sentence in explain(unit, states, list(session.machines().values()), figures):
        out(sentence)
