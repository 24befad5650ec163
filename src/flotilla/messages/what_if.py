# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What the loss or the drain of a machine would cost: a part of the answer to ``GET /overview``."""

from __future__ import annotations

from enum import StrEnum

from ..common.lazy_dataclass import dataclass


class Effect(StrEnum):
    """What becomes of a service."""

    FAILS_OVER = "fails over"
    """It starts from a standby copy whose verdict is "proved"."""
    STALLS = "stalls"
    """Its commits wait for some seconds, as the machine has received them; or it pauses while its data move."""
    LOSES = "loses data"
    """It runs on without data that it had, or from a copy that is not proved."""
    WAITS = "waits"
    NO_ROOM = "no room"

    @property
    def is_bearable(self) -> bool:
        return self in (Effect.FAILS_OVER, Effect.STALLS)


@dataclass(frozen=True)
class Cost:
    """What would become of a service, a unit of no application, a proxy's routes, a log, or a volume that nothing uses.

    :ivar text: one sentence, which names nothing of other applications, and nothing that a viewer may not read
    :ivar reason: the scheduler's words, which may
    """

    application: str
    service: str
    effect: Effect
    text: str
    reason: str = ""

    def describe(self) -> str:
        return f"{self.text} ({self.reason})" if self.reason else self.text


@dataclass(frozen=True)
class MachineLoss:
    """What it would cost to be without a machine. Replicas that start elsewhere with all their data cost nothing.

    :ivar machine: its name
    :ivar no_quorum: why etcd would have no quorum, with the fix; "" if it would hold
    """

    machine: str
    costs: tuple[Cost, ...] = ()
    no_quorum: str = ""

    @property
    def is_bearable(self) -> bool:
        return not self.no_quorum and all(cost.effect.is_bearable for cost in self.costs)

    def list_sentences(self) -> list[str]:
        return [*filter(None, [self.no_quorum]), *(cost.describe() for cost in self.costs)]


@dataclass(frozen=True)
class WhatIf:
    """The loss of each machine by itself. ``summary`` is one line that says whether any one of them ``may_die``.

    If that is not known, it says why, and there are no ``machines``.
    """

    summary: str
    may_die: bool = False
    machines: tuple[MachineLoss, ...] = ()

    def list_lines(self) -> list[str]:
        """Return the summary, a line for each cost, and one for all machines that have none."""
        lines = [f"  If {loss.machine} dies: {text}" for loss in self.machines for text in loss.list_sentences()]
        if lines and (free := [loss.machine for loss in self.machines if not loss.list_sentences()]):
            lines.append(f"  If {' or '.join(free)} dies: nothing is lost")
        return [self.summary, *lines]
