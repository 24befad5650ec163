# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Ports, addresses and names that only one unit of a machine can have."""

from __future__ import annotations

from typing import NamedTuple


class Claim(NamedTuple):
    """What only one unit of a machine can have: a ``name`` of a container or pod, an ``address``, or ports.

    For ports ``kind`` is the protocol, and ``value`` the machine's address, "" for all of them.
    """

    kind: str
    value: str
    first: int = 0
    last: int = 0

    def collides_with(self, other: Claim) -> bool:
        same = self.value == other.value or not (self.value and other.value)
        return self.kind == other.kind and same and self.first <= other.last and other.first <= self.last

    def __str__(self) -> str:
        if not self.first:
            return f"{self.kind} {self.value}"
        return f"port {self.first}{f'-{self.last}' if self.last != self.first else ''}/{self.kind}"


def collision(ours: tuple[Claim, ...], theirs: tuple[Claim, ...]) -> Claim | None:
    """The first of our claims that collides with one of theirs."""
    return next((claim for claim in ours for other in theirs if claim.collides_with(other)), None)
