# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""list-machines, list-units, list-unit-files, list-announced, notices, cat.

Each list is a function that reads the records anew and one that makes them text, so that ``--watch`` can repeat them.
"""

from __future__ import annotations

import sys
from collections.abc import Callable, Sequence
from contextlib import suppress
from operator import attrgetter, itemgetter
from typing import NamedTuple

from ...client.api import place_of
from ...client.session import Session, err, mangle, short_id
from ...common.unit.records import Machine, Unit, UnitState
from ...messages.errors import CtlError
from ...messages.times import time_text
from .names import find_units, listed
from .table import Column, Columns, fields_of, plain, to_text

UNDECIDED = "no machine has been chosen yet"


def _show(
    session: Session, columns: Columns, kinds: tuple[str, ...], read: Callable[[list[str]], Sequence[object]]
) -> int:
    """Print what ``read`` gives for the fields, which it may add to; again and again when it is to be watched."""
    options = session.options
    fields = fields_of(options, columns)

    def text() -> str:
        shown = list(fields)
        records = read(shown)
        return to_text(options, columns, shown, records, compact=options.on("watch"))

    if options.on("watch"):
        from .watch import watch

        return watch(session, text, kinds)
    sys.stdout.write(text())
    if _is_for_person():
        _point_to_notices(session)
    return 0


# -- what needs attention ------------------------------------------------------


def _is_for_person() -> bool:
    return sys.stdout.isatty() and sys.stderr.isatty()


def _point_to_notices(session: Session) -> None:
    """One line when there is anything; a fleetd that knows no notices has none."""
    with suppress(CtlError):
        if number := len(session.client.notices()):
            err(f"{number} thing{'s need' if number > 1 else ' needs'} your attention: see fleetctl notices")


def notices(session: Session, _arguments: list[str]) -> int:
    """Ends with 1 when something needs attention, for those who watch the cluster."""
    columns: Columns = {
        "since": Column(lambda n, _full: time_text(n["since"]), itemgetter("since")),
        "notice": plain(itemgetter("text")),
        "kind": plain(itemgetter("kind")),
    }
    fields = fields_of(session.options, columns)
    records = session.client.notices()
    if not records:
        session.machines()  # fails without etcd, which is no all-clear even before it has lasted
    if records or session.options.text("format") == "json":
        sys.stdout.write(to_text(session.options, columns, fields, records))
    elif _is_for_person():
        err("Nothing needs your attention.")
    return int(bool(records))


# -- machines ------------------------------------------------------------------


def metadata_text(machine: Machine) -> str:
    return ",".join(f"{key}={value}" for key, value in sorted(machine.metadata.items())) or "-"


def _machine_state(machine: Machine) -> str:
    return ",".join([*["draining"] * machine.draining, *(f"{kind}-fault" for kind, _text in machine.faults)]) or "ready"


def list_machines(session: Session, _arguments: list[str]) -> int:
    columns: Columns = {
        "machine": Column(lambda m, full: m.id if full else short_id(m.id), lambda m: m.id),
        "ip": plain(attrgetter("primary_ip")),
        "metadata": Column(lambda m, _full: metadata_text(m), lambda m: dict(m.metadata)),
        "host": plain(attrgetter("name")),
        "state": Column(lambda m, _full: _machine_state(m), _machine_state),
    }
    machines: list[Machine] = []

    def read(fields: list[str]) -> list[Machine]:
        machines[:] = session.client.machines()
        # upstream's columns are what programs expect
        if "fields" not in session.options.given and sys.stdout.isatty():
            has_names, drains = any(m.name for m in machines), any(m.draining or m.faults for m in machines)
            fields[:] = dict.fromkeys([*["host"] * has_names, *fields, *["state"] * drains])
        return machines

    code = _show(session, columns, ("machine",), read)
    for machine in machines:
        warnings = () if _is_for_person() else machine.warnings  # the notices tell people
        for text in (*(f"it {text}" for _kind, text in machine.faults), *warnings):
            err(f"Warning: {session.machine_legend(machine.id)}: {text}")
    return code


# -- where services are --------------------------------------------------------


def list_announced(session: Session, _arguments: list[str]) -> int:
    columns: Columns = {
        "service": plain(itemgetter("service")),
        "unit": plain(itemgetter("unit")),
        "machine": Column(
            lambda item, full: session.machine_legend(item["machine"], full), lambda item: item["machine"]
        ),
        "address": Column(lambda item, _full: place_of(item), place_of),
    }
    fields = fields_of(session.options, columns)
    sys.stdout.write(to_text(session.options, columns, fields, session.client.announcements()))
    return 0


def list_files(session: Session, _arguments: list[str]) -> int:
    columns: Columns = {"name": plain(itemgetter(0)), "version": plain(itemgetter(2))}
    fields = fields_of(session.options, columns)
    files = [name.partition("@") for name in session.client.files()]
    sys.stdout.write(to_text(session.options, columns, fields, files))
    return 0


# -- states of units -----------------------------------------------------------


class Row(NamedTuple):
    """A unit on a machine; ``missing``: no machine tells of it, though it is wanted."""

    state: UnitState
    reason: str = ""
    missing: bool = False


def states_with_reasons(states: list[UnitState], units: list[Unit]) -> list[Row]:
    """The states, and a row more for each wanted unit that no machine tells of.

    The reason is what keeps the machine from running the unit, or else that of the unit. ``units`` are those with a
    reason, or all. What a machine runs although the unit has no target (it is about to stop) keeps its row.
    """
    reasons: dict[str, tuple[str, str]] = {}
    for unit in units:
        if unit.desired_state == "inactive":
            continue
        reason = unit.reason
        if not reason and not unit.machine_id and not unit.needs.is_global:
            reason = UNDECIDED
        if reason:
            reasons[unit.name] = reason, unit.machine_id
    told = {state.name for state in states}
    rows = [Row(state, state.error or reasons.get(state.name, ("",))[0]) for state in states]
    rows += [
        Row(UnitState(name, machine, "", "", "", ""), reason, missing=True)
        for name, (reason, machine) in reasons.items()
        if name not in told
    ]
    return sorted(rows, key=lambda row: (row.state.name, row.state.machine_id))


def _unit_rows(session: Session, fields: list[str]) -> list[Row]:
    """Rows of list-units; units that are on no machine only where the reason is shown.

    Its column is added for people when there is such a unit. Who chooses the columns or wants no legend is a program of
    upstream's time, which expects four words about a unit on a machine.
    """
    options = session.options
    states = session.client.states()
    if "reason" not in fields and ("fields" in options.given or options.on("no-legend")):
        return [Row(state) for state in states]
    rows = states_with_reasons(states, session.client.units(withReason="1"))
    if "reason" not in fields and any(row.missing or row.state.error for row in rows):
        fields.append("reason")
    return rows


def list_units(session: Session, _arguments: list[str]) -> int:
    def digest(row: Row, full: bool) -> str:
        return (row.state.hash if full else row.state.hash[:7]) or "-"

    def machine(row: Row, full: bool) -> str:
        return session.machine_legend(row.state.machine_id, full)

    columns: Columns = {
        "unit": plain(attrgetter("state.name")),
        "machine": Column(machine, lambda row: row.state.machine_id or None),
        "active": plain(attrgetter("state.active")),
        "sub": plain(attrgetter("state.sub")),
        "host": plain(lambda row: session.host(row.state.machine_id)),
        "load": plain(attrgetter("state.load")),
        "hash": Column(digest, lambda row: row.state.hash or None),
        # Empty, not "-": the row of a placed unit then ends as upstream's.
        "reason": Column(lambda row, _full: session.with_names(row.reason), lambda row: row.reason or None),
    }
    return _show(session, columns, ("unit", "target", "state", "machine"), lambda fields: _unit_rows(session, fields))


# -- stored units --------------------------------------------------------------


def _description(unit: Unit) -> str:
    values = [option.value for option in unit.options if (option.section, option.name) == ("Unit", "Description")]
    return values[-1] if values else ""


def list_unit_files(session: Session, _arguments: list[str]) -> int:
    def target(unit: Unit, full: bool) -> str:
        return "global" if unit.needs.is_global else session.machine_legend(unit.machine_id, full)

    columns: Columns = {
        "unit": plain(attrgetter("name")),
        "hash": Column(lambda unit, full: unit.hash if full else unit.hash[:7], attrgetter("hash")),
        "dstate": plain(attrgetter("desired_state")),
        "state": plain(lambda unit: "" if unit.needs.is_global else unit.current_state),
        "target": Column(target, lambda unit: "global" if unit.needs.is_global else unit.machine_id or None),
        "host": plain(lambda unit: session.host(unit.machine_id)),
        "global": Column(lambda unit, _full: str(unit.needs.is_global).lower(), attrgetter("needs.is_global")),
        "desc": plain(_description),
        "reason": Column(lambda unit, _full: session.with_names(unit.reason) or "-", lambda unit: unit.reason or None),
    }
    if "tmachine" in session.options.text("fields").split(","):
        columns["tmachine"] = columns["target"]
        err('WARNING: The "tmachine" field is deprecated. Use "target" instead')
    kinds = ("unit", "target", "state", "machine")
    return _show(session, columns, kinds, lambda _fields: session.client.units())


def cat(session: Session, arguments: list[str]) -> int:
    from ...common.unit.file import serialize

    if len(arguments) != 1:
        raise CtlError("One unit file must be provided")
    units = find_units(session, arguments[0])
    if not units:
        raise CtlError(f"Unit {mangle(arguments[0])} not found")
    unit = units[0]
    if any(other.options != unit.options for other in units):
        raise CtlError(f"The replicas of {arguments[0]} differ, name one: {listed(one.name for one in units)}")
    # The file's own bytes, whatever the terminal's character set is.
    sys.stdout.flush()
    sys.stdout.buffer.write(serialize(unit.options).encode("utf-8", "surrogateescape"))
    return 0
