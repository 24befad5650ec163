# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Warnings of disks, inodes and the table of connections."""

import os
from types import SimpleNamespace

import pytest

from flotilla.fleetd.maintenance import room


@pytest.mark.parametrize(
    ("hourly", "is_filling"),
    [([260, 250, 240, 230], True), ([280, 270, 260, 250], False), ([900, 900, 100, 100], False), ([90, 60, 30], False)],
)
def test_only_a_steady_loss_says_that_a_disk_will_be_full(hourly: list[int], is_filling: bool) -> None:
    forecast = room.Forecast()
    assert [forecast.is_filling(free, 3600 * hour) for hour, free in enumerate(hourly)][-1] == is_filling


def test_each_disk_is_judged_once_with_its_inodes_and_the_engines_too(tmp_path, monkeypatch) -> None:
    usage = SimpleNamespace(f_frsize=1, f_blocks=100, f_bfree=10, f_bavail=10, f_files=100, f_favail=14)
    monkeypatch.setattr(os, "statvfs", lambda _path: usage)
    monkeypatch.setattr(room, "NETFILTER", tmp_path)
    check = room.RoomCheck(print, (str(tmp_path), str(tmp_path), "/does/not/exist"))
    disk, inodes = check.look()
    assert disk.startswith(f"the disk of {tmp_path} is 90% full")
    assert inodes.startswith(f"the inodes of {tmp_path} are 86% used")
    check.engine_root = "/proc"
    assert len(check.look()) == 4


@pytest.mark.parametrize(("count", "most", "warnings"), [(799, 1000, 0), (800, 1000, 1), (5, 0, 0)])
def test_a_table_of_connections_that_is_nearly_full(tmp_path, monkeypatch, count, most, warnings) -> None:
    monkeypatch.setattr(room, "NETFILTER", tmp_path)
    (tmp_path / "nf_conntrack_count").write_text(f"{count}\n")
    (tmp_path / "nf_conntrack_max").write_text(f"{most}\n")
    assert len(room.RoomCheck(print, ()).look()) == warnings
