# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What ``make soak`` takes for growth."""

import pytest
from soak.growth import Sample, judge


def used(*memory: float) -> list[Sample]:
    return [Sample(value, 1000, 20) for value in memory]


@pytest.mark.parametrize(
    "memory",
    [
        [10_000, 60_000, 60_000, 60_000, 60_000, 60_000],
        # a single peak, and less than before
        [60_000] * 8 + [90_000],
        [60_000] * 6 + [40_000] * 3,
    ],
)
def test_warming_up_and_peaks_are_no_growth(memory: list[float]) -> None:
    assert judge({"a": used(*memory)})[1] == []


def test_a_leak_is_named_with_its_figures() -> None:
    leak = [Sample(60_000, 1000, 20 + number) for number in range(60)]
    figures, problems = judge({"core-01 fleet": leak, "core-01 etcd": used(*[60_000] * 60)})
    assert problems == ["core-01 fleet: files grew from 50 to 70"]
    assert [line.split()[-3:] for line in figures.splitlines() if "fleet: files" in line] == [["30", "50", "70"]]


def test_a_run_that_is_too_short_judges_nothing() -> None:
    with pytest.raises(ValueError, match="let it run for longer"):
        judge({"a": used(1, 2)})
