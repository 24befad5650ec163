# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""When the answers of a release count as worse than those of the one before it."""

import random

import pytest

from flotilla.fleetd.releases.error_rates import find_rise
from flotilla.messages.overview import Answers


def sample(seed: int, per_second: float, share: float, seconds: int, before: int = 0) -> list[Answers]:
    """Return the samples of a proxy over so many seconds, which ended ``before`` seconds ago; the newest first."""
    dice, count = random.Random(seed), int(per_second * 5)
    ages = range(before, before + seconds, 5)
    return [Answers(age, count, dice.binomialvariate(count, share)) for age in ages]


@pytest.mark.parametrize(
    ("per_second", "old", "new", "is_worse"),
    [
        (20, 0.01, 1.0, True),
        (20, 0.0, 0.2, True),
        (1, 0.0, 1.0, True),
        (20, 0.01, 0.01, False),
        (20, 0.01, 0.02, False),
        (2, 0.3, 0.3, False),
        (20, 1.0, 1.0, False),
        (0.2, 0.0, 1.0, False),
    ],
)
def test_only_a_clear_rise_counts(per_second: float, old: float, new: float, is_worse: bool) -> None:
    def judge(seed: int) -> bool:
        """As the leader does, again and again during a watch of 30 seconds."""
        return any(
            find_rise(sample(seed, per_second, new, age), sample(-seed, per_second, old, 300, age + 10))
            for age in range(5, 35, 5)
        )

    assert {judge(seed) for seed in range(1, 41)} == {is_worse}


def test_a_database_that_failed_just_before_is_not_the_release() -> None:
    old = [*sample(1, 20, 1.0, 15, 40), *sample(2, 20, 0.0, 300, 55)]
    assert find_rise(sample(3, 20, 1.0, 30), old) is None


def test_a_cold_start_is_not_a_rise() -> None:
    new = [*sample(1, 20, 0.0, 25), *sample(2, 20, 1.0, 5, 25)]
    assert find_rise(new, sample(3, 20, 0.0, 300, 40)) is None
