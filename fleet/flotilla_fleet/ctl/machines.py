# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""drain, undrain, metadata, rebalance: what changes machines, or moves units between them."""

from __future__ import annotations

import math
import re
import sys
import time
from contextlib import closing
from typing import Any

from ..unit.events import wait_until_up
from ..unit.name import is_machine_id
from ..unit.progress import DONE, ENDED, FAILED, GRACE, UNPLACED, WAITING, Goal, Progress, progress
from ..unit.records import Unit, UnitState
from . import wait
from .errors import CtlError, UsageError
from .session import Session, err, out
from .show import metadata_text
from .table import Column, Columns, fields_of, to_text

Json = dict[str, Any]

_METADATA_KEY = re.compile(r"[A-Za-z0-9_.-]+")
_TELL = 2.0  # seconds between two lines about what is left on a machine
_STAYS = 10.0  # seconds after which a unit that has not left its machine is not going to
_NAMES = 5  # units named in a line that tells what is left


# -- drain ---------------------------------------------------------------------


def _chosen(session: Session, arguments: list[str]) -> list[str]:
    """Ids of the machines; one that is switched off is known by its whole id only."""
    if not arguments:
        raise UsageError("No machine given")
    ids = [
        text if session.find_machine(text) is None and is_machine_id(text) else session.machine(text).id
        for text in arguments
    ]
    return list(dict.fromkeys(ids))


def _name_volumes(session: Session, machine: str) -> None:
    try:
        if volumes := session.client.unsaved(machine):
            legend = session.machine_legend(machine)
            err(f"WARNING: {legend} has the only copy of these volumes, which do not move: {', '.join(volumes)}")
    except CtlError as exc:
        err(f"WARNING: volumes without a backup may stay behind: {session.with_names(str(exc))}")


def drain(session: Session, arguments: list[str]) -> int:
    machines = _chosen(session, arguments)
    for machine in filter(session.machines().__contains__, machines):
        _name_volumes(session, machine)
    for machine in machines:
        session.client.set_drain(machine, True)
    if session.options.on("no-block"):
        for machine in machines:
            out(f"Triggered drain of machine {session.machine_legend(machine)}")
        return 0
    return _Drain(session, machines).run()


def left_text(names: list[str]) -> str:
    """``3 units left: a, b, c``."""
    more = f" and {len(names) - _NAMES} more" if len(names) > _NAMES else ""
    return f"{len(names)} unit{'s' * (len(names) != 1)} left: {', '.join(names[:_NAMES])}{more}"


class _Drain:
    """Waits until machines tell of no unit any more, and what they had is up elsewhere."""

    def __init__(self, session: Session, machines: list[str]) -> None:
        self._session = session
        self._pending = {machine: session.machine_legend(machine) for machine in machines}
        self._end = time.monotonic() + (session.options.number("block-attempts") * wait.ROUND or math.inf)
        self._left: dict[str, list[str]] = {}
        self._told: dict[str, float] = {}
        self._moved: set[str] = set()

    def run(self) -> int:
        with closing(wait.Events(self._session.client)) as events:
            while self._look():
                if time.monotonic() >= self._end:
                    for machine, legend in self._pending.items():
                        err(f"Gave up on machine {legend}: {left_text(self._left[machine])}")
                    return 1
                events.pause({"state", "machine"}, max(self._end - time.monotonic(), 0.01))
            self._tell_homeless(events)
        return 0

    def _look(self) -> bool:
        """Whether something is left to wait for."""
        for machine, legend in list(self._pending.items()):
            names = [state.name for state in self._session.client.states(machine=machine)]
            self._moved.update(names)
            if not names:
                del self._pending[machine]
                out(f"Machine {legend} is drained")
            elif names != self._left.get(machine) and time.monotonic() - self._told.get(machine, -_TELL) >= _TELL:
                self._told[machine] = time.monotonic()
                err(f"Machine {legend}: {left_text(names)}")
            self._left[machine] = names
        return bool(self._pending)

    def _tell_homeless(self, events: wait.Events) -> None:
        """What has left is up elsewhere, or on its way there, or has no other place for longer than a moment."""
        steps = wait_until_up(
            self._session.client, self._moved, events, self._end, GRACE[UNPLACED], self._tell_starting
        )
        for name, step in steps.items():
            err(f"Unit {name} {'has no other place' if step.kind == UNPLACED else 'is not up'}: {step.text}")

    @staticmethod
    def _tell_starting(names: list[str]) -> None:
        err(f"Waiting until they are up elsewhere: {', '.join(names[:_NAMES])}")


def undrain(session: Session, arguments: list[str]) -> int:
    for machine in _chosen(session, arguments):
        session.client.set_drain(machine, False)
        out(f"Machine {session.machine_legend(machine)} is used again")
    return 0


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
    if changes:
        session.client.patch_metadata(machine.id, changes)
        session.forget()
    after = session.machines().get(machine.id)
    if after is None:
        raise CtlError(f"Machine {machine.id} is not present any more")
    out(metadata_text(after))
    return 0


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


class _Moves:
    """Waits until units are what they shall be on the machines they were moved to."""

    def __init__(self, session: Session, moves: list[Json]) -> None:
        self._session = session
        self._pending = {move["name"]: move for move in moves}
        self._begun = time.monotonic()
        self._end = self._begun + (session.options.number("block-attempts") * wait.ROUND or math.inf)
        self._failed = False

    def run(self) -> int:
        with closing(wait.Events(self._session.client)) as events:
            while self._look():
                events.pause(set(self._pending), max(min(self._end, self._begun + _STAYS) - time.monotonic(), 0.1))
        return int(self._failed)

    def _look(self) -> bool:
        """Whether something is left to wait for."""
        units, states = wait.read(self._session.client, set(self._pending))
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
            return Progress(FAILED, f"Unit {name} stayed on {legend}: by now it would not be better off elsewhere")
        step = progress(Goal(name, "launched" if unit is None else unit.desired_state), unit, states)
        # A unit that is between two machines has no place for a moment, and one that has run to its end has arrived.
        kinds = {UNPLACED: WAITING, ENDED: DONE}
        return step._replace(kind=kinds.get(step.kind, step.kind))
