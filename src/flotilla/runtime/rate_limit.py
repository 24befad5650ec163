# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""How much may be done at once, and then a second."""

from __future__ import annotations

import math


class RateLimit:
    """So much at once, and then so much a second. Moments are seconds on any one clock."""

    def __init__(self, burst: float, rate: float) -> None:
        self._seconds = burst / rate
        self._rate = rate
        self._paid = -math.inf
        """The moment at which all that was taken is paid for."""

    def take(self, amount: float, moment: float) -> None:
        self._paid = max(self._paid, moment - self._seconds) + amount / self._rate

    def wait(self, moment: float) -> float:
        """The seconds after which more may be taken."""
        return max(0.0, self._paid - moment)
