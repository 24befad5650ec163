# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""An event at fixed hours is due once on the days on which the clock changes."""

from datetime import UTC, datetime

import pytest

from flotilla.fleetd.host import calendar

BERLIN = "*-*-* 02:30:00 Europe/Berlin"


def at(text):
    return datetime.fromisoformat(f"2027-{text}+00:00").timestamp()


@pytest.mark.parametrize(
    ("event", "after", "times"),
    [
        (BERLIN, "03-27 00:00", ["03-27 01:30", "03-28 01:30", "03-29 00:30"]),
        (BERLIN, "10-30 12:00", ["10-31 00:30", "11-01 01:30"]),
        (BERLIN, "10-31 01:10", ["11-01 01:30"]),  # asked while the hour is repeated
        ("02,03:30 Europe/Berlin", "03-28 00:00", ["03-28 01:30", "03-29 00:30"]),
        ("03:00 Europe/Berlin", "10-31 01:10", ["10-31 02:00"]),
        ("Sun 02:30 America/New_York", "03-13 00:00", ["03-14 07:30", "03-21 06:30"]),
        ("daily America/Santiago", "09-04 12:00", ["09-05 04:00", "09-06 03:00"]),  # that day has no midnight
        ("hourly Europe/Berlin", "03-28 00:10", ["03-28 01:00", "03-28 02:00"]),
        ("02:30", "03-28 00:00", ["03-28 02:30"]),
    ],
)
async def test_the_next_times(event, after, times):
    moment, found = at(after), []
    for _time in times:
        moment = await calendar.find_next(event, moment)
        found.append(f"{datetime.fromtimestamp(moment, UTC):%m-%d %H:%M}")
    assert found == times


@pytest.mark.parametrize(
    ("event", "now", "is_repeat"),
    [
        (BERLIN, "10-31 00:30:01", False),
        (BERLIN, "10-31 01:30:01", True),
        (BERLIN, "10-31 01:40:00", False),  # a person starts it
        ("02:00 Europe/Berlin", "10-31 01:00:01", True),
        ("*:0/30 Europe/Berlin", "10-31 01:30:01", False),
        (BERLIN, "11-01 01:30:01", False),
    ],
)
async def test_the_second_half_past_two_is_a_repeat(event, now, is_repeat):
    assert await calendar.is_repeat(event, at(now)) is is_repeat


@pytest.mark.parametrize(
    ("target", "zone"), [("zoneinfo/Asia/Tokyo", "Asia/Tokyo"), ("zoneinfo/Etc/UTC", "UTC"), ("a", "")]
)
def test_the_zone_of_a_machine(tmp_path, monkeypatch, target, zone):
    (tmp_path / "localtime").symlink_to(tmp_path / target)
    monkeypatch.setattr(calendar, "LOCALTIME", str(tmp_path / "localtime"))
    assert calendar.read_zone() == zone
