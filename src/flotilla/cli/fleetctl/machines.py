# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""drain, undrain, metadata, rebalance: what changes machines, or moves units between them."""

from __future__ import annotations

import math
import re
import sys
import time
from contextlib import ExitStack, closing
from typing import Any

from ...client import wait
from ...client.applications import Cluster
from ...client.relocation import POSSIBLE, Outcome, Relocation
from ...client.running_jobs import await_runs
from ...client.session import Session, err, out
from ...client.standbys import NoStandbyError, await_standbys, find_standbys
from ...common.unit.name import is_machine_id
from ...common.unit.progress import DONE, ENDED, FAILED, UNPLACED, WAITING, Goal, Patience, Progress, progress
from ...common.unit.records import Machine, Unit, UnitState
from ...deploy.reachability import await_addresses_after_move
from ...messages.errors import CtlError, UsageError
from ...messages.service_names import name_in_cluster
from .show import metadata_text
from .table import Column, Columns, fields_of, to_text

Json = dict[str, Any]

_METADATA_KEY = re.compile(r"[A-Za-z0-9_.-]+")
_TELL = 2.0  # seconds between two lines about what is left on a machine
_STAYS = 10.0  # seconds after which a unit that has not left its machine is not going to
_NAMES = 5  # units named in a line that tells what is left


# -- drain ---------------------------------------------------------------------


def _chosen(session: Session, arguments: list[str]) -> list[str]:
    """Ids of the machines; one that is switched off and not missed is known by its whole id only."""
    if not arguments:
        raise UsageError("No machine given")
    ids = [text if is_machine_id(text) else session.machine(text, may_be_gone=True).id for text in arguments]
    return list(dict.fromkeys(ids))


def _name_volumes(session: Session, machine: str) -> None:
    try:
        if volumes := session.client.unsaved(machine):
            legend = session.machine_legend(machine)
            err(f"WARNING: {legend} has these volumes without a backup: {', '.join(volumes)}")
    except CtlError as exc:
        err(f"WARNING: volumes without a backup may stay behind: {session.with_names(str(exc))}")


def _follow_drain(session: Session, ids: list[str], draining: bool) -> Relocation:
    """Return what follows the units of machines that are about to be drained, or used again."""
    known = session.machines()
    after = [known.get(one, Machine(one, "", {}))._replace(draining=draining) for one in ids]
    name = name_in_cluster if session.is_of_flotilla else lambda _unit: ""
    return Relocation(session.client, after, None, name, Cluster(session).volume_statuses)


def drain(session: Session, arguments: list[str]) -> int:
    machines = _chosen(session, arguments)
    for machine in filter(session.machines().__contains__, machines):
        _name_volumes(session, machine)
    if not session.options.on("no-block"):
        await_runs(Cluster(session), machines, err)
    relocation = _follow_drain(session, machines, draining=True)
    for machine in machines:
        session.client.set_drain(machine, True, not session.options.on("keep-volumes"), machines)
    if session.options.on("no-block"):
        for machine in machines:
            out(f"Triggered drain of machine {session.machine_legend(machine)}")
        return 0
    status = _wait(session, relocation)
    if not status and not session.options.on("keep-volumes"):
        status = _await_standbys(session, machines)
    status = status or _await_addresses(session, relocation)
    if status:
        program = "flotilla" if session.is_of_flotilla else "fleetctl"
        err(f"The drain stays in effect. To end it: {program} undrain {' '.join(arguments)}")
    return status


def _await_standbys(session: Session, machines: list[str]) -> int:
    """Wait until other machines have the standby copies of drained ones; 1 if they do not, with the reason."""
    seconds = session.options.number("block-attempts") * wait.ROUND or math.inf
    cluster = Cluster(session)
    try:
        for text in await_standbys(lambda: find_standbys(cluster.volume_statuses(), machines=machines), err, seconds):
            err(f"WARNING: {text}")
    except NoStandbyError as error:
        err(str(error))
        return 1
    return 0


def _await_addresses(session: Session, relocation: Relocation) -> int:
    """Wait until the applications whose replicas have moved answer; 1 if one does not, with the reason."""
    try:
        for application in relocation.list_applications():
            for text in await_addresses_after_move(Cluster(session), application):
                err(f"WARNING: {text}")
    except CtlError as error:
        err(str(error))
        return 1
    return 0


def left_text(names: list[str], noun: str = "unit") -> str:
    """``3 units left: a, b, c``."""
    more = f" and {len(names) - _NAMES} more" if len(names) > _NAMES else ""
    return f"{len(names)} {noun}{'s' * (len(names) != 1)} left: {', '.join(names[:_NAMES])}{more}"


class _Reporter:
    """Tells how far a change of machines is, with at most one line in ``_TELL`` seconds about what is not done."""

    def __init__(self, session: Session, relocation: Relocation) -> None:
        self._session, self._relocation = session, relocation
        self._drained: set[str] = set()
        self._told = ""
        self._told_at = -_TELL
        self._begun = time.monotonic()

    def describe_left(self, machine: str, names: list[str]) -> str:
        """Return a machine's name, and what is left on it."""
        noun = "replica" if self._session.is_of_flotilla else "unit"
        return f"{self._session.machine_legend(machine)}: {left_text(self._relocation.name_units(names), noun)}"

    def __call__(self, outcome: Outcome) -> None:
        legend, now = self._session.machine_legend, time.monotonic()
        for machine, names in outcome.left.items():
            if not names and machine not in self._drained:
                self._drained.add(machine)
                out(f"Machine {legend(machine)} is drained")
        lines = [f"Machine {self.describe_left(machine, names)}" for machine, names in outcome.left.items() if names]
        starting = [name for name, step in outcome.pending.items() if step.kind not in (UNPLACED, POSSIBLE)]
        if not lines and starting and now - self._begun >= _TELL:
            lines = [f"Waiting until they are up: {', '.join(self._relocation.name_units(starting)[:_NAMES])}"]
        text = "\n".join(filter(None, [*lines, outcome.explain_wait()]))
        if text and text != self._told and now - self._told_at >= _TELL:
            self._told, self._told_at = text, now
            err(text)


def _wait(session: Session, relocation: Relocation) -> int:
    """Wait for the units that a change of machines affects; 1 if one has not moved or is not up, with the reason."""
    seconds = session.options.number("block-attempts") * wait.ROUND or math.inf
    reporter = _Reporter(session, relocation)
    with ExitStack() as stack:
        outcome = relocation.wait(lambda: stack.enter_context(closing(wait.Events(session.client))), seconds, reporter)
    for step in outcome.pending.values():
        err(session.with_names(f"{step.text[0].upper()}{step.text[1:]}"))
    for machine, names in outcome.left.items():
        if names:
            err(f"Gave up on machine {reporter.describe_left(machine, names)}")
    return 0 if outcome.has_succeeded() else 1


def undrain(session: Session, arguments: list[str]) -> int:
    machines = _chosen(session, arguments)
    relocation = _follow_drain(session, machines, draining=False)
    for machine in machines:
        session.client.set_drain(machine, False)
        out(f"Machine {session.machine_legend(machine)} is used again")
    return 0 if session.options.on("no-block") else _wait(session, relocation)


# -- metadata ------------------------------------------------------------------


def changes_of(words: list[str]) -> dict[str, str]:
    """Values by key of ``key=value`` words; "" takes the key away."""
    changes = {}
    for word in words:
        key, equals, value = word.partition("=")
        if not (equals and _METADATA_KEY.fullmatch(key)):
            raise UsageError(
                f"{word!r} is not KEY=VALUE, or KEY= to remove the key; keys are letters, digits, '_', '.' and '-'"
            )
        changes[key] = value
    return changes


def metadata(session: Session, arguments: list[str]) -> int:
    if not arguments:
        raise UsageError("No machine given")
    changes = changes_of(arguments[1:])
    machine = session.machine(arguments[0])
    if not changes:
        out(metadata_text(machine))
        return 0
    wanted = machine._replace(metadata={key: value for key, value in {**machine.metadata, **changes}.items() if value})
    relocation = Relocation(session.client, [wanted], changes)
    session.client.patch_metadata(machine.id, changes)
    session.forget()
    after = session.machines().get(machine.id)
    if after is None:
        raise CtlError(f"Machine {machine.id} is not present any more")
    out(metadata_text(after))
    return 0 if session.options.on("no-block") else _wait(session, relocation)


# -- rebalance -----------------------------------------------------------------


def rebalance(session: Session, arguments: list[str]) -> int:
    if arguments:
        raise UsageError("rebalance takes no arguments")
    options = session.options
    columns: Columns = {
        "unit": Column(lambda m, _full: m["name"], lambda m: m["name"]),
        "from": Column(lambda m, full: session.machine_legend(m["source"], full), lambda m: m["source"]),
        "to": Column(lambda m, full: session.machine_legend(m["target"], full), lambda m: m["target"]),
    }
    fields = fields_of(options, columns)
    moves = session.client.rebalance(options.number("most"), options.on("apply"))
    as_json = options.text("format") == "json"
    if moves or as_json:
        sys.stdout.write(to_text(options, columns, fields, moves))
    if not moves:
        err("No move would even out the machines.")
    elif not options.on("apply"):
        err("Nothing was changed; add --apply to make these moves.")
    elif options.on("no-block"):
        err(f"Asked for {len(moves)} move{'s' * (len(moves) != 1)}; see fleetctl list-units --watch")
    else:
        return _Moves(session, moves).run()
    return 0


def _with_followers(moves: list[Json], units: list[Unit]) -> dict[str, Json]:
    """Moves by the name of their unit, with those of the units that have to be beside one that moves."""
    found = {move["name"]: move for move in moves}
    names = list(found)
    for name in names:
        for unit in units:
            if name in unit.needs.peers and unit.desired_state != "inactive" and unit.name not in found:
                found[unit.name] = {**found[name], "name": unit.name}
                names.append(unit.name)
    return found


class _Moves:
    """Waits until units are what they shall be on the machines they were moved to."""

    def __init__(self, session: Session, moves: list[Json]) -> None:
        self._session = session
        self._pending = _with_followers(moves, session.client.units())
        self._begun = time.monotonic()
        self._end = self._begun + (session.options.number("block-attempts") * wait.ROUND or math.inf)
        self._failed = False
        self._patience = Patience({UNPLACED: _STAYS})

    def run(self) -> int:
        with closing(wait.Events(self._session.client)) as events:
            while self._look():
                events.pause(set(self._pending), min(max(self._end - time.monotonic(), 0.1), _TELL))
        return int(self._failed)

    def _look(self) -> bool:
        """Whether something is left to wait for."""
        units, states, _machines = wait.read(self._session.client, set(self._pending))
        out_of_time = time.monotonic() >= self._end
        for name, move in list(self._pending.items()):
            step = self._step(move, units.get(name), states[name])
            if step.kind == WAITING and out_of_time:
                step = step._replace(kind=FAILED, text=f"Gave up on the move of {name}: {step.text}")
            if step.kind == DONE:
                err(f"Unit {name} is on {self._session.machine_legend(units[name].machine_id)}")
            elif step.kind != WAITING:
                err(step.text)
                self._failed = True
            if step.kind != WAITING:
                del self._pending[name]
        return bool(self._pending)

    def _step(self, move: Json, unit: Unit | None, states: list[UnitState]) -> Progress:
        name = move["name"]
        if unit is not None and unit.machine_id == move["source"]:
            legend = self._session.machine_legend(move["source"])
            if time.monotonic() - self._begun < _STAYS:
                return Progress(WAITING, f"it is on {legend} still")
            why = "by now it would not be better off elsewhere"
            return Progress(FAILED, f"Unit {name} stayed on {legend}: {why}")
        step = progress(Goal(name, "launched" if unit is None else unit.desired_state), unit, states)
        if step.kind == ENDED:  # it has arrived
            return step._replace(kind=DONE)
        # A unit that is between two machines has no place for a moment, and what it needs may be moving as well.
        return step._replace(kind=WAITING) if self._patience.left(name, step, time.monotonic()) else step
