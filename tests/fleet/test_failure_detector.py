# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""How often a replica has failed while its release is monitored, by the states that its machine has written."""

from dataclasses import replace

import pytest

from flotilla.fleetd.releases.observe import FailureDetector
from flotilla.store.model import UnitState


def up(crashes: int, machine: str = "a") -> UnitState:
    return UnitState("shop-web@1.service", machine, "hash", "loaded", "active", "running", crashes=crashes)


def down(crashes: int) -> UnitState:
    return replace(up(crashes), active="activating", sub="auto-restart")


#: The states that are read one after the other (None: the machine is away), and the failures found in each.
READINGS = {
    "tries to come up": ([up(3), up(3)], [0, 0]),
    "down at the beginning": ([down(3), down(3), up(3)], [1, 0, 0]),
    "a crash that is seen": ([up(0), down(1), down(1), up(1)], [0, 1, 0, 0]),
    "crashes between two readings": ([up(1), up(3)], [0, 2]),
    "down at each reading": ([up(0), down(1), down(3)], [0, 1, 2]),
    "unhealthy": ([up(0), replace(up(0), unhealthy=True), up(0)], [0, 1, 0]),
    "fleetd is restarted": ([up(2), up(0), up(1)], [0, 0, 1]),
    "the machine comes back": ([up(2), None, up(2)], [0, 0, 0]),
    "the replica moves": ([up(2), up(1, "b")], [0, 1]),
}


@pytest.mark.parametrize(("states", "failures"), READINGS.values(), ids=READINGS)
def test_each_failure_counts_once(states: list[UnitState | None], failures: list[int]) -> None:
    readings = [[state] if state else [] for state in states]
    detector = FailureDetector(readings[0])
    assert [sum(count for _state, count in detector.detect(one)) for one in readings] == failures
