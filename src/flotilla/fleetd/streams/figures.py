# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Gathers the figures of services from all machines."""

from __future__ import annotations

import asyncio
import json
import time
from collections.abc import Mapping, Sequence
from contextlib import closing

from ...common import codec
from ...messages import stream_calls as calls
from ...messages.figures import ReadFigures, add_usages, pack_day, unpack_day
from ...messages.overview import SLOT_SECONDS, Figures, ServiceFigures, Usage
from ...runtime.link import GoneError, MachineCall, Open

#: Seconds for which a machine's answer is waited for.
SECONDS = 8.0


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
