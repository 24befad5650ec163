# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Lines of several machines become one log."""

from hypothesis import given
from hypothesis import strategies as st

from flotilla.cli.flotilla.logs import keep_tails
from flotilla.fleetd.streams.journal import EntryParser, LogSource
from flotilla.fleetd.streams.logs import add_to_tails, take_ready

#: For each machine its batches, each a list of times.
MACHINES = st.lists(st.lists(st.lists(st.integers(0, 50), min_size=1, max_size=5), max_size=4), min_size=1, max_size=4)


def merge_all(machines: list[list[list[int]]]) -> list[tuple[int, str, str, str]]:
    waiting = {
        str(number): [[(time, "web", str(number), "") for time in batch] for batch in batches]
        for number, batches in enumerate(machines)
    }
    buffers: dict[str, list[tuple[int, str, str, str]]] = {name: [] for name in waiting}
    merged = []
    while buffers := {name: lines or waiting[name].pop(0) for name, lines in buffers.items() if lines or waiting[name]}:
        merged += take_ready(buffers)
    return merged


@given(MACHINES)
def test_no_line_is_lost_or_overtakes_one_of_its_machine_whatever_the_clocks_do(
    machines: list[list[list[int]]],
) -> None:
    merged = merge_all(machines)
    for number, batches in enumerate(machines):
        assert [line[0] for line in merged if line[2] == str(number)] == [time for batch in batches for time in batch]


@given(MACHINES)
def test_lines_come_in_order_of_time(machines: list[list[list[int]]]) -> None:
    ordered = []
    for batches in machines:
        times = iter(sorted(time for batch in batches for time in batch))
        ordered.append([[next(times) for _ in batch] for batch in batches])
    merged = [line[0] for line in merge_all(ordered)]
    assert merged == sorted(merged)


def test_a_chatty_service_does_not_push_out_a_quiet_one() -> None:
    one, other = [(9, "web", "1", ""), (5, "web", "1", ""), (1, "db", "", "")], [(7, "web", "2", "")]
    tails: dict[str, list[tuple[int, str, str, str]]] = {}
    for lines in (one, other):
        add_to_tails(tails, lines, 2)
    assert tails == {"web": [other[0], one[0]], "db": [one[2]]}
    assert keep_tails([sorted(one + other)], 2) == [one[2], other[0], one[0]]


def test_entries_are_read_however_they_are_cut_and_whatever_they_hold() -> None:
    sources = [LogSource("agent", "shop-agent", ("shop-agent.service",), "core-a"), LogSource("web", "shop-web")]
    entries = [
        b"FLOTILLA_SERVICE=shop-web\nMESSAGE\n\n\0\0\0\0\0\0\0\x1b[1m\xff\n\nA=b\n"
        b"OBJECT_SYSTEMD_UNIT=shop-web@7.service",
        b"_SYSTEMD_UNIT=shop-agent.service\nMESSAGE=first\nMESSAGE=last",
        b"_SYSTEMD_UNIT=flotilla-proxy.service",
    ]
    data = b"".join(b"__CURSOR=s=1\n__REALTIME_TIMESTAMP=5\n%s\n\n" % one for one in entries)
    meant = [(5, "web", "7", "\x1b[1m\ufffd\n\nA=b"), (5, "agent", "core-a", "last"), (5, "proxy", "", "")]
    for size in (1, 7, len(data)):
        parser = EntryParser(sources)
        assert [line for at in range(0, len(data), size) for line in parser.feed(data[at : at + size])] == meant
        assert parser.is_complete
