# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""top: what machines and their units take of processors and memory."""

from __future__ import annotations

import json
import sys
import time
from collections.abc import Mapping
from concurrent.futures import ThreadPoolExecutor
from typing import Any, NamedTuple

from ...client.session import Session, err
from ...fleetd.host.usage import MACHINE
from ...messages.errors import CtlError, UsageError
from ...messages.volumes import size_text
from .table import Column, Columns, fields_of, plain, to_text
from .watch import watch

FIRST = 1.0  # seconds between the two looks that figures need
PAUSE = 3.0  # seconds between two looks on a terminal
RATE = 8 * 1024
"""Bytes of answers a second, on average: they come through etcd, which keeps them for an hour. In a large cluster the
looks are therefore fewer."""
AT_ONCE = 16  # machines that are asked at one time

Answers = Mapping[str, Mapping[str, Any]]


class Use(NamedTuple):
    """What a unit takes of its machine, or without ``unit`` all of it: ``cpu`` in percent of one processor.

    None is not known, as memory on a machine whose kernel does not count it.
    """

    unit: str
    machine: str
    cpu: float | None
    memory: int | None


def uses(before: Answers, now: Answers) -> list[Use]:
    """Machines, then units, the busiest first. What was not there before has no processor time yet."""
    rows = []
    for machine, answer in now.items():
        earlier = before.get(machine, {"at": 0, "units": {}})
        span = answer["at"] - earlier["at"]
        for unit, figures in answer["units"].items():
            spent = figures.get("cpu", 0) - earlier["units"].get(unit, {}).get("cpu", 0)
            known = unit in earlier["units"] and spent >= 0 and span > 0  # else it, or the machine, has begun anew
            name = "" if unit == MACHINE else unit
            rows.append(Use(name, machine, 100 * spent / span if known else None, figures.get("memory")))
    return sorted(rows, key=lambda use: (bool(use.unit), -(use.cpu or 0), -(use.memory or 0), use.unit, use.machine))


def pause(answers: Answers) -> float:
    """Seconds until the next look."""
    return max(PAUSE, len(json.dumps(answers)) / RATE)


def _look(session: Session, told: set[str]) -> Answers:
    """The answers of all machines that give one; why others do not is told once."""

    def ask(machine: str) -> tuple[str, Any]:
        try:
            return machine, session.client.usage(machine)
        except CtlError as exc:
            return machine, exc

    with ThreadPoolExecutor(AT_ONCE) as pool:
        answers = dict(pool.map(ask, session.machines()))
    for machine, answer in answers.items():
        if isinstance(answer, CtlError) and machine not in told:
            told.add(machine)
            err(f"{session.machine_legend(machine)}: {answer}")
    return {machine: answer for machine, answer in answers.items() if not isinstance(answer, CtlError)}


def top(session: Session, arguments: list[str]) -> int:
    if arguments:
        raise UsageError("top takes no arguments")
    columns: Columns = {
        "unit": Column(lambda use, _full: use.unit or "-", lambda use: use.unit or None),
        "machine": Column(lambda use, full: session.machine_legend(use.machine, full), lambda use: use.machine),
        "cpu": Column(
            lambda use, _full: "-" if use.cpu is None else f"{use.cpu:.1f} %",
            lambda use: None if use.cpu is None else round(use.cpu, 1),
        ),
        "memory": Column(lambda use, _full: size_text(use.memory) if use.memory else "-", lambda use: use.memory),
        "host": plain(lambda use: session.host(use.machine)),
    }
    fields = fields_of(session.options, columns)
    told: set[str] = set()
    before: Answers = {}

    def text() -> str:
        nonlocal before
        now = _look(session, told)
        shown = to_text(session.options, columns, fields, uses(before, now))
        before = now
        return shown

    if sys.stdout.isatty():
        return watch(session, text, (), lambda: pause(before))
    text()
    time.sleep(FIRST)
    sys.stdout.write(text())
    return int(not before)
