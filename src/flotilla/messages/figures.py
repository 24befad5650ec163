# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The call by which fleetd asks a supervisor for the figures of services, and their packed form."""

from __future__ import annotations

import base64
import struct
from collections.abc import Iterable, Mapping

from ..common.lazy_dataclass import dataclass
from . import stream_calls as calls
from .overview import SLOTS, Day, Usage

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
