# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""events: what changes in the cluster, a line each, as it happens.

The server's stream says what has changed, and this reads how it is then.
"""

from __future__ import annotations

import json
import time
from contextlib import closing
from typing import Any, NamedTuple

from ...client.session import Session, tell
from ...common.unit.records import Machine, Unit, UnitState
from ...messages.errors import CtlError, UsageError
from .watch import RETRY, still_gone

Json = dict[str, Any]


class Change(NamedTuple):
    """``what`` is how it is now: of a unit where it is wanted, of a unit on a machine, or of a machine."""

    unit: str
    machine: str
    what: str


def of_unit(name: str, unit: Unit | None) -> Change:
    if unit is None:
        return Change(name, "", "is destroyed")
    if unit.machine_id and not unit.reason:
        return Change(name, "", f"{unit.desired_state}: belongs on machine {unit.machine_id}")
    return Change(name, "", f"{unit.desired_state}: {unit.reason}" if unit.reason else unit.desired_state)


def of_state(name: str, machine: str, state: UnitState | None) -> Change:
    if state is None:
        return Change(name, machine, "has left the machine")
    return Change(name, machine, state.error or f"{state.active}/{state.sub}")


def of_machine(machine: str, known: Machine | None) -> Change:
    if known is None:
        return Change("", machine, "is gone")
    return Change("", machine, "is being drained" if known.draining else "is there")


class _Printer:
    """Prints what is not as it was told last."""

    def __init__(self, session: Session) -> None:
        self._session = session
        self._last = {("", machine): of_machine(machine, known) for machine, known in session.machines().items()}
        self._legends = {machine: session.machine_legend(machine) for machine in session.machines()}
        self._as_json = session.options.text("format") == "json"

    def take(self, event: Json) -> None:
        name, machine, client = str(event.get("name", "")), str(event.get("machine", "")), self._session.client
        if event.get("kind") == "state":
            self._print(of_state(name, machine, next(iter(client.states(name, machine)), None)))
        elif event.get("kind") in ("unit", "target"):
            self._print(of_unit(name, client.unit(name)))
        elif event.get("kind") == "machine":
            self._session.forget()
            self._print(of_machine(machine, self._session.machines().get(machine)))

    def _print(self, change: Change) -> None:
        key = change.unit, change.machine
        if self._last.get(key) == change:
            return
        self._last[key] = change
        if self._as_json:
            told = {name: text or None for name, text in change._asdict().items()}
            tell(json.dumps({"time": int(time.time()), **told}))
            return
        what = self._session.with_names(change.what)
        tell("  ".join(filter(None, [time.strftime("%H:%M:%S"), change.unit, self._legend(change.machine), what])))

    def _legend(self, machine: str) -> str:
        """Of a machine that is gone, the one that it had."""
        if machine in self._session.machines():
            self._legends[machine] = self._session.machine_legend(machine)
        return self._legends.get(machine, machine)


def events(session: Session, arguments: list[str]) -> int:
    """Until Ctrl-C, or until the server stays away."""
    if arguments:
        raise UsageError("events takes no arguments")
    printer = _Printer(session)
    gone_since: float | None = None
    while True:
        try:
            stream = session.client.events()
            if stream is None:
                session.client.machines()  # says why, if the server is away
                raise UsageError("this fleetd does not stream events")
            gone_since = None
            with closing(stream):
                for line in filter(bytes.strip, stream.lines()):
                    printer.take(json.loads(line))
        except CtlError as exc:
            gone_since = still_gone(session, exc, gone_since)
        time.sleep(RETRY)
