# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The clock by which leases end, and the remembered ends of the machine's lease and promises."""

from __future__ import annotations

import time

from .state_files import StateFiles


def now() -> float:
    """Seconds since boot, suspend included."""
    return time.clock_gettime(time.CLOCK_BOOTTIME)


def trusted_until(state_files: StateFiles) -> float:
    """The moment (seconds since boot) until which the machine's lease surely lived, as remembered; 0: not known."""
    deadline = state_files.read("deadline").get("boottime")
    return float(deadline) if isinstance(deadline, (int, float)) else 0.0


def promised_until(state_files: StateFiles) -> dict[str, float]:
    """Return until when units may run without the lease, as remembered: see ``fleetd/cluster/promise_rule.py``."""
    until = state_files.read("held").get("until")
    return {unit: end for unit, end in until.items() if isinstance(end, float)} if isinstance(until, dict) else {}
