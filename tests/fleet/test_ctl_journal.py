# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The journals of all replicas as one: in order of time, and wherever the replicas go."""

import signal
import subprocess
import threading
from collections.abc import AsyncIterator
from dataclasses import replace
from datetime import datetime

import pytest
from ctl_runner import F1, F2, F3, PLAIN, Ctl, running

from flotilla.cli.fleetctl import watch
from flotilla.cli.fleetctl.journal import Merger, Source
from flotilla.cli.fleetctl.times import parse_time
from flotilla.fleetd.cluster.remote_exec import Answer, Request
from flotilla.store.model import Target, Unit

ONE, TWO = Source("web@1.service", F1), Source("web@2.service", F2)


@pytest.fixture(autouse=True)
def _utc(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("TZ", "UTC")


@pytest.fixture
def replicas(ctl: Ctl) -> dict[tuple[str, str], list[str]]:
    """web@1 and web@2 run, and what machines say of them is what is put here, by machine and unit."""
    said: dict[tuple[str, str], list[str]] = {}

    async def execute(machine: str, request: Request) -> AsyncIterator[Answer]:
        ctl.store.asked.append((machine, request))
        for line in said[machine, request.unit]:
            yield Answer(f"{line}\n")
        if not request.follow:
            yield Answer("", 0)
            return
        async for answer in ctl.store.__class__.execute(ctl.store, machine, request):
            yield answer

    ctl.store.execute = execute  # type: ignore[method-assign]
    ctl.store.answers, ctl.store.quiet = [], True
    for name, machine in (ONE, TWO):
        move(ctl, name, machine)
    ctl.store.units["web-admin.service"] = Unit("web-admin.service", PLAIN)
    said[F1, ONE.unit] = ["86400.000001 core-01 web[1]: first", "86402.000000 core-01 web[1]: third", " of two lines"]
    said[F2, TWO.unit] = ["86401.000000 core-02 web[2]: second"]
    return said


def move(ctl: Ctl, name: str, machine: str) -> None:
    for source in [source for source in ctl.store.published if source[1] == name]:
        ctl.store.forget(name, source[0])
    ctl.store.units[name] = Unit(name, PLAIN, "launched")
    ctl.store.place(name, machine)
    ctl.store.publish(running(name, machine, ctl.store.units[name]))


def lines(process: subprocess.Popen[bytes], count: int) -> list[str]:
    assert process.stdout is not None
    return [process.stdout.readline().decode().rstrip("\n") for _line in range(count)]


MERGED = [
    "web@1: Jan 02 00:00:00 core-01 web[1]: first",
    "web@2: Jan 02 00:00:01 core-02 web[2]: second",
    "web@1: Jan 02 00:00:02 core-01 web[1]: third",
    "web@1:  of two lines",
]


def test_all_replicas_in_order_of_time(ctl: Ctl, replicas: object) -> None:
    for name in ("web", "web@", "web.service", "web@.service"):
        assert ctl.ok("journal", name).splitlines() == MERGED


def test_a_period_reaches_the_machines(ctl: Ctl, replicas: object) -> None:
    for name in ("web", "web@1"):
        ctl.store.asked.clear()
        ctl.ok("journal", "--since=1970-01-02T00:00:00Z", "-U", "@90000", name)
        for _machine, request in ctl.store.asked:
            assert (request.since, request.until, request.lines) == (86400, 90000, 100_000)
        assert ctl.store.asked
    ctl.ok("journal", "--tail=3", "--since=1h", "-o", "cat", "--no-pager", "web@1")
    assert ctl.store.asked[-1][1].lines == 3
    for words in (["--since=soon"], ["--since=1h", "--until=2h"], ["--until=1h", "-f"]):
        assert ctl("journal", *words, "web")[0] == 2


@pytest.mark.parametrize(
    ("text", "meant"),
    [
        *(("10m", "03-02 11:50"), ("-1h30m", "03-02 10:30"), ("2 hours ago", "03-02 10:00"), ("now", "03-02 12:00")),
        *(("yesterday", "03-01 00:00"), ("9:05", "03-02 09:05"), ("2026-02-01 14:30", "02-01 14:30")),
    ],
)
def test_times_as_journalctl_and_docker_take_them(text: str, meant: str) -> None:
    assert parse_time("--since", text, datetime(2026, 3, 2, 12)) == datetime.fromisoformat(f"2026-{meant}").timestamp()


def test_following_replicas_where_they_go(ctl: Ctl, replicas: dict[tuple[str, str], list[str]]) -> None:
    replicas[F3, TWO.unit] = ["86400.500000 core-03 web[2]: from before", "86409.000000 core-03 web[2]: moved"]
    replicas[F1, "web@3.service"] = ["99999999999.000000 core-01 web[3]: new"]
    with ctl.process("journal", "-f", "web") as process:
        assert lines(process, 4) == MERGED
        ctl.server.run(lambda: move(ctl, TWO.unit, F3))
        assert lines(process, 1) == ["web@2: Jan 02 00:00:09 core-03 web[2]: moved"]
        ctl.server.run(lambda: move(ctl, "web@3.service", F1))
        assert lines(process, 1)[0].startswith("web@3: ")
        reads = ctl.store.reads
        assert process.poll() is None
        assert ctl.store.reads == reads  # nobody asks while nothing happens
        process.send_signal(signal.SIGINT)
        assert process.wait(10) == 130


def test_a_machine_that_is_gone_hides_no_other(ctl: Ctl, replicas: dict[tuple[str, str], list[str]]) -> None:
    """The engine still wants web@1 there."""
    ctl.store.present.pop(F1)
    gone = f'machine "{F1}" is not present'
    assert ctl("journal", "web") == (1, f"{MERGED[1]}\n", f"web@1: {gone}\n")
    with ctl.process("journal", "-f", "web") as process:
        assert lines(process, 1) == MERGED[1:2]
        assert process.stderr is not None
        assert process.stderr.readline().decode() == f"{gone} (trying again)\n"
        replicas[F3, ONE.unit] = ["99999999999.000000 core-03 web[1]: moved"]
        ctl.server.run(lambda: move(ctl, ONE.unit, F3))
        assert lines(process, 1)[0].endswith("core-03 web[1]: moved")


def test_following_survives_a_lost_connection(ctl: Ctl, replicas: dict[tuple[str, str], list[str]]) -> None:
    """What was shown is not shown again."""
    ctl.store.quiet = False  # each answer ends after its lines
    with ctl.process("journal", "-f", ONE.unit) as process:
        assert lines(process, 3) == [line.removeprefix("web@1: ") for line in (MERGED[0], *MERGED[2:])]
        replicas[F1, ONE.unit] = [*replicas[F1, ONE.unit], "86403.000000 core-01 web[1]: fourth"]
        assert lines(process, 1) == ["Jan 02 00:00:03 core-01 web[1]: fourth"]


def test_following_until_the_server_stays_away(ctl: Ctl, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(watch, "AWAY", 0.3)
    ctl.store.answers, ctl.store.quiet = [Answer("a ●\n"), Answer("b\n")], True
    timer = threading.Timer(1, ctl.server.stop)
    timer.start()
    status, out, err = ctl("journal", "-f", "u")
    timer.join()
    assert (status, out) == (1, "a ●\nb\n")
    assert "there is no socket" in err


def test_following_ends_with_ctrl_c(ctl: Ctl) -> None:
    ctl.store.answers, ctl.store.quiet = [Answer("a\n")], True
    with ctl.process("journal", "--follow", "u") as process:
        assert lines(process, 1) == ["a"]
        process.send_signal(signal.SIGINT)
        assert process.wait(10) == 130
        assert process.stderr is not None
        assert process.stderr.read() == b""


def test_a_line_waits_for_older_ones_and_no_longer() -> None:
    merger = Merger(hold=1)
    assert merger.pause(0) is None
    merger.add(TWO, "20.0 b", "", now=0)
    merger.add(ONE, "10.0 a", "", now=0.5)
    merger.add(ONE, "30.0 c", "", now=0.6)
    assert merger.ready(0.9) == ""
    assert merger.pause(0.9) == pytest.approx(0.1)
    assert [line[-1] for line in merger.ready(1).splitlines()] == ["a", "b"]
    assert merger.newest == {ONE.unit: 30.0, TWO.unit: 20.0}
    assert merger.ready(1.6).endswith(" c\n")
    merger.add(ONE, "25.0 shown before", "", now=2, after=30)
    assert merger.ready(9) == ""


def test_a_replica_that_is_nowhere(ctl: Ctl) -> None:
    ctl.store.units["web@1.service"] = Unit("web@1.service", PLAIN, "launched")
    ctl.store.targets["web@1.service"] = replace(Target(), reason="no machine has disk=ssd")
    assert ctl("journal", "web@1") == (
        1,
        "",
        "Unit web@1.service does not appear to be loaded: no machine has disk=ssd\n",
    )


def test_a_journal_that_cannot_be_followed_ends_the_command(ctl: Ctl) -> None:
    ctl.store.answers = [Answer("a\n")]  # and that is the end, each time
    status, _out, err = ctl("journal", "-f", "u")
    assert (status, err) == (1, "the journal of u.service keeps disconnecting\n")
    status, _out, err = ctl("journal", "-f", "--output=nonsense", "u")
    assert status == 1
    assert err.startswith("journal output 'nonsense' is unknown")
