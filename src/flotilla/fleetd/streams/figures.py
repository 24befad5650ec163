# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Gathers the figures of services from all machines."""

from __future__ import annotations

import asyncio
import base64
import json
import struct
import time
from collections.abc import Iterable, Mapping, Sequence
from contextlib import closing
from dataclasses import dataclass

from ...client import stream_calls as calls
from ...client.overview import SLOT_SECONDS, SLOTS, Day, Figures, ServiceFigures, Usage
from ...common import codec
from .link import GoneError, MachineCall, Open

#: Seconds for which a machine's answer is waited for.
SECONDS = 8.0
_POINT = struct.Struct(f"<{len(Usage._fields)}f")


@dataclass(frozen=True)
class ReadFigures(calls.StreamCall):
    """Give the :class:`Figures` of these services, or of all, in JSON. The supervisor answers it."""

    name = "read-figures"
    services: tuple[str, ...] = ()
    with_day: bool = False
    with_answers: bool = False


def add_usages(usages: Iterable[Usage]) -> Usage:
    """Return the sum of each field."""
    return Usage(*map(sum, zip(*usages, strict=True)))


def pack_day(points: Mapping[int, Usage]) -> Day:
    """Return points, which are given by their slots, as far as they are within a day of the newest. Pure."""
    if not points:
        return Day()
    slots = range(max(min(points), max(points) - SLOTS + 1), max(points) + 1)
    return Day(slots[0], base64.b64encode(b"".join(_POINT.pack(*points.get(one, Usage())) for one in slots)).decode())


def unpack_day(day: Day) -> dict[int, Usage]:
    """Return the points of a day by their slots. Pure."""
    return dict(enumerate(map(Usage._make, _POINT.iter_unpack(base64.b64decode(day.packed))), day.first))


def add_figures(parts: Sequence[ServiceFigures], now: float) -> ServiceFigures:
    """Return the figures of a service on several machines as one, at a time since the epoch. Pure."""
    points: dict[int, Usage] = {}
    newest = now // SLOT_SECONDS + 1  # a machine whose clock is ahead must not push out the others' day
    for slot, point in (pair for one in parts for pair in unpack_day(one.day).items() if pair[0] <= newest):
        points[slot] = add_usages([points[slot], point]) if slot in points else point
    return ServiceFigures(
        add_usages(one.now for one in parts),
        add_usages(one.total for one in parts),
        pack_day(points),
        tuple(sorted(answers for one in parts for answers in one.answers)),
    )


async def _ask(open_stream: Open, machine: str, call: ReadFigures) -> Figures | str:
    """Return a machine's figures, or why there are none."""
    text = b""
    try:
        async with asyncio.timeout(SECONDS):
            with closing(await open_stream(machine, MachineCall(call.name, codec.encode(call)))) as link:
                while (message := await link.receive())[0] != calls.END:
                    text += message[1]
        return calls.decode_message(calls.End, message[1]).error or codec.decode(Figures, json.loads(text))
    except (OSError, GoneError, ValueError) as error:
        return str(error) or f"it did not answer in {SECONDS:g} s"


async def gather_figures(open_stream: Open, machines: Mapping[str, str], call: ReadFigures) -> Figures:
    """Return the sum of the figures of machines, which are given as names by id."""
    answers = await asyncio.gather(*(_ask(open_stream, machine, call) for machine in machines))
    found: dict[str, list[ServiceFigures]] = {}
    for name, one in (pair for own in answers if isinstance(own, Figures) for pair in own.services.items()):
        found.setdefault(name, []).append(one)
    failures = ((name, why) for name, why in zip(machines.values(), answers, strict=True) if isinstance(why, str))
    return Figures(
        {name: add_figures(parts, time.time()) for name, parts in sorted(found.items())},
        tuple(f"the figures of {name} are missing: {why}" for name, why in failures),
    )
