# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The figures of services, from the counters of the kernel and of HAProxy."""

from pathlib import Path

import pytest

from flotilla.fleetd.streams.figures import add_figures
from flotilla.messages.figures import pack_day, unpack_day
from flotilla.messages.overview import SLOT_SECONDS, SLOTS, ServiceFigures, Usage
from flotilla.supervisor import figures, host
from flotilla.supervisor.figures import Counts, Series, read_cgroup


def make_table(good: int, bad: int) -> str:
    head = "# pxname,mode,rtime,hrsp_1xx,hrsp_2xx,hrsp_3xx,hrsp_4xx,hrsp_5xx,hrsp_other"
    return f"{head}\nweb,http,20,0,{good},0,0,{bad},0\ndb,tcp,,,,,,,\nother,http,1,0,9,0,0,0,0\n"


def test_each_answer_is_counted_once() -> None:
    counts, services = Counts(), {"web": "shop-web", "db": "shop-db"}
    assert counts.take("Pid: 1", make_table(100, 5), services) == {}, "the supervisor before has counted those"
    assert counts.take("Pid: 1", make_table(108, 7), services) == {"shop-web": Usage(0, 0, 0, 10, 2, 0.2)}
    assert counts.take("Pid: 1", make_table(108, 7), services) == {}
    assert counts.take("Pid: 2", make_table(3, 0), services)["shop-web"].requests == 3, "after a reload"


def test_a_day_is_kept_whatever_the_clock_does() -> None:
    series, first = Series(), 6_000_000

    def add(slot: int) -> None:
        series.advance(slot)
        series.add(Usage(cpu=0.5, requests=4), SLOT_SECONDS, 0)

    for slot in range(first, first + SLOTS + 10):
        add(slot)
    assert series.list_points() == dict.fromkeys(range(first + 10, first + SLOTS + 10), Usage(cpu=0.5, requests=4))
    add(first + SLOTS + 8)
    assert series.list_points()[first + SLOTS + 9].requests == 8
    for slot in (first + 10**6, first):
        add(slot)
        assert list(series.list_points()) == [slot]


@pytest.mark.parametrize(
    ("groups", "files"),
    [
        (
            "0::/system.slice/docker-abc.scope/init.scope",
            {
                "system.slice/docker-abc.scope/cpu.stat": "usage_usec 2500000\nuser_usec 1",
                "system.slice/docker-abc.scope/memory.current": "5000",
                "system.slice/docker-abc.scope/memory.stat": "anon 1\ninactive_file 1000",
            },
        ),
        (
            "4:memory:/docker/abc\n2:cpu,cpuacct:/docker/abc\n0::/",
            {
                "cpuacct/docker/abc/cpuacct.usage": "2500000000",
                "memory/docker/abc/memory.usage_in_bytes": "5000",
                "memory/docker/abc/memory.stat": "total_inactive_file 1000",
            },
        ),
    ],
    ids=["version 2", "version 1"],
)
def test_memory_is_without_the_cache(
    groups: str, files: dict[str, str], tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    for name, text in {**files, "7/cgroup": groups}.items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(text)
    monkeypatch.setattr(host, "PROCESSES", tmp_path)
    monkeypatch.setattr(figures, "CGROUPS", tmp_path)
    assert read_cgroup(7, "abc") == (2.5, 4000)


def test_the_days_of_machines_are_added_by_their_times() -> None:
    now, one = 6_000_000, Usage(cpu=0.5, requests=4)
    days = ({now - SLOTS: one, now - 2: one}, {now - 2: one, now: one}, {}, {now + 1000: one})
    added = unpack_day(add_figures([ServiceFigures(day=pack_day(day)) for day in days], now * SLOT_SECONDS).day)
    assert {slot: point for slot, point in added.items() if any(point)} == {now - 2: Usage(1, requests=8), now: one}
