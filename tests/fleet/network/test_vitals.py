# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""When a problem of a machine is a fault, and when it is one no more."""

import errno
import os
from pathlib import Path

import pytest

from flotilla.supervisor import vitals


def states(looks: str) -> str:
    """For a look each three seconds, "x" for a problem and "." for none: after which the machine has the fault."""
    faults, seen = vitals.Faults(), ""
    for number, look in enumerate(looks):
        faults.see("engine", "is broken" * (look == "x"), 3.0 * number, 3.0 * number)
        seen += "x" if faults.current else "."
    return seen


def test_a_problem_that_passes_is_no_fault() -> None:
    assert "x" not in states("xxxx.xxxx.xxxx.")


def test_a_fault_lasts_through_short_recoveries_and_longer_each_time() -> None:
    assert states("xxxxx...x........") == "....xxxxxxxxxxxx."
    first, second = states(("x" * 5 + "." * 20) * 2).replace(".", " ").split()
    assert (len(first), len(second)) == (8, 15)


def test_one_look_that_hangs_is_enough() -> None:
    (faults := vitals.Faults()).see("engine", "hangs", 0.0, vitals.LASTS)
    assert faults.current == {"engine": "hangs"}
    faults.see("engine", "is down", vitals.LASTS, vitals.LASTS + 1)
    assert faults.current == {"engine": "is down"}


def test_disks(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    assert [vitals.disk_problem(str(one), 1, "") for one in (tmp_path, tmp_path / "missing")] == ["", ""]
    assert not list(tmp_path.iterdir())
    assert vitals.disk_problem(str(tmp_path), 2**62, "").startswith(f"has a full disk at {tmp_path}: ")

    def refuse(*_arguments: object) -> None:
        raise OSError(errno.EROFS, "")

    with monkeypatch.context() as patch:
        patch.setattr(os, "open", refuse)
        assert vitals.disk_problem(str(tmp_path), 1, "").startswith("has a read-only disk")


@pytest.mark.parametrize(
    ("available", "stalled", "is_fault"), [(900, 90, False), (100, 1, False), (100, 30, True), (10, 0, True)]
)
def test_memory(available: int, stalled: int, is_fault: bool) -> None:
    meminfo = f"MemTotal: 4194304 kB\nMemAvailable: {available << 10} kB\nSwapFree: 0 kB\nHugePages_Total: 0\n"
    pressure = f"some avg10=99.00 avg60=0.00\nfull avg10={stalled}.00 avg60=0.00\n"
    assert bool(vitals.memory_problem(meminfo, lambda: pressure)) == is_fault
