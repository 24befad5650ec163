# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Finds who has used up a resource: not who has most of it, as a database may, but who has grown. Pure."""

from __future__ import annotations

import math
from collections.abc import Collection, Hashable
from typing import Generic, TypeVar

K = TypeVar("K", bound=Hashable)


class Growth(Generic[K]):
    """Follows one resource, and what each user has of it.

    The resource is short when half of what was free is gone, and less than ``margin`` is left. After each verdict that
    begins anew, so a machine can stay nearly full without blame for anybody.

    :param margin: in the resource's unit
    """

    def __init__(self, margin: float) -> None:
        self.margin, self.free, self.floor = margin, 0.0, -math.inf
        self._reserved, self._distance, self._surveyed_at = 0.0, 0.0, -math.inf
        self._latest: dict[K, float] = {}
        self._before: dict[K, tuple[float, float]] = {}
        """What each user had when there was room, and how much was free then."""

    def see(self, free: float, reserved: float = 0) -> None:
        """Note what is free. It is negative once root has taken of what is ``reserved`` for it."""
        self.free, self._reserved, self._surveyed_at = free, reserved, max(self._surveyed_at, free)
        distance = min(self.margin, (free - self._bottom) / 2)
        if self._bottom + distance > self.floor:
            self.floor, self._distance = self._bottom + distance, distance

    @property
    def has_ordinary_room(self) -> bool:
        """Whether others than root have enough left to go on for a while."""
        return self.free > self.margin / 4

    @property
    def _bottom(self) -> float:
        return 0 if self.has_ordinary_room else -self._reserved

    @property
    def is_short(self) -> bool:
        return self.free < self.floor

    @property
    def spare(self) -> float:
        """What can be taken for good without coming near the margin."""
        return self.free - 1.5 * self.margin

    def begin_survey(self) -> bool:
        """Return whether all users are to be measured now, as an eighth of what was free at the last time is gone."""
        if is_due := self._surveyed_at - self.free > (self._surveyed_at - self._bottom) / 8:
            self._surveyed_at = self.free
        return is_due

    def knows(self, user: K) -> bool:
        return user in self._latest

    def note(self, user: K, size: float) -> None:
        """Note what a user has now."""
        self._latest[user] = size
        if user not in self._before or self.free >= self.floor + self._distance / 2:
            self._before[user] = size, self.free

    def keep(self, users: Collection[K]) -> None:
        """Forget all other users."""
        for user in self._latest.keys() - users:
            del self._latest[user], self._before[user]

    def find_culprits(self) -> list[K]:
        """Return those who have grown most; none unless the users' growth explains a third of the loss."""
        grown = {user: size - self._before[user][0] for user, size in self._latest.items()}
        grown = {user: size for user, size in grown.items() if size > 0}
        if not grown:
            return []
        first = max(grown, key=grown.__getitem__)
        # who has come late has seen little of the loss
        if 3 * sum(grown.values()) < max(self._before[first][1] - self.free, self._distance / 2):
            return []
        return [user for user, size in grown.items() if 2 * size >= grown[first]]

    def begin_anew(self, free: float, reserved: float = 0) -> None:
        """Count from now on, after a verdict."""
        self.floor = -math.inf
        self.see(free, reserved)
        self._before = {user: (size, free) for user, size in self._latest.items()}
