# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Every caller gets the same lines from the real journalctl of Debian 12 and of Debian 13."""

import asyncio
import os
import shlex
import subprocess
from contextlib import aclosing, closing
from pathlib import Path
from typing import cast

import pytest
from ansible_collections.flotilla.cluster.plugins.module_utils._host.units import journal_tail
from ctl_runner import F2, Ctl, running
from support import debian

from flotilla.common.unit.option import UnitOption
from flotilla.etcd import Etcd
from flotilla.fleetd.cluster.remote_exec import Request, run
from flotilla.fleetd.streams.journal import LogSource, ReadLogs
from flotilla.fleetd.streams.logs import Gatherer, Part
from flotilla.fleetd.streams.peers import Identity, Peers
from flotilla.fleetd.streams.server import StreamServer
from flotilla.store.keys import Keys
from flotilla.store.model import Target, Unit

BOTH = "libacl1 libaudit1 libblkid1 libc6 libcap2 libcap-ng0 libcrypt1 libmount1 libpam0g libpcre2-8-0 libseccomp2"
BOTH += " libselinux1 libsystemd-shared libzstd1"
OLD = "systemd-journal-remote libffi8 libgcrypt20 libgmp10 libgnutls30 libgpg-error0 libhogweed6 libidn2-0 libip4tc2"
OLD += " libkmod2 liblz4-1 liblzma5 libmicrohttpd12 libnettle8 libp11-kit0 libssl3 libtasn1-6 libunistring2"
PACKAGES = {"bookworm": f"systemd {BOTH} {OLD}", "trixie": f"systemd {BOTH} libapparmor1 libssl3t64 zlib1g"}
VERSIONS = {"bookworm": "252", "trixie": "257"}
#: Line N of the unit is written half a second after START + N, and one of another unit just after it.
START, COUNT, UNIT = 1_700_000_000, 300, "web.service"
WEB = LogSource("web", "shop-web")
ODD = ("\x1b[31mred\r", "two\n\nMESSAGE=lines", "", "zwölf\t=", "long " * 4096)
#: Lines that docker writes in pieces. The first has a character in two of them; the others end where a line is broken.
LONG = ("begin" + "ü" * 20_000 + "end", "y" * 2**19 + "rest")
#: --lines, --since and --until in seconds after START, and the lines that they mean.
CASES = [
    (3, None, None, range(297, 300)),
    (3, 100, None, range(297, 300)),
    (3, None, 200, range(197, 200)),
    (3, 100, 200, range(197, 200)),
    (50, 195, 200, range(195, 200)),
    (100_000, -5, 900, range(300)),
    (3, 900, None, range(0)),
    (3, None, -5, range(0)),
    (0, 100, None, range(0)),
]


def unpack(suite: str, program: str) -> list[str]:
    """Return the words that run a program of a release with its own libraries, as this machine's may be others."""
    root = debian.unpack(*PACKAGES[suite].split(), suite=suite)
    libraries = {str(path.parent) for path in root.glob("**/lib*.so*")}
    (path,) = (path for path in root.glob(f"**/{program}") if os.access(path, os.X_OK) and path.is_file())
    return [str(next(root.glob("**/*-linux-gnu/ld-linux*"))), "--library-path", ":".join(libraries), str(path)]


@pytest.fixture(scope="module")
def journal(tmp_path_factory: pytest.TempPathFactory) -> Path:
    entries = [
        f"__REALTIME_TIMESTAMP={(START + number) * 10**6 + offset}\n__MONOTONIC_TIMESTAMP={number * 10**6 + offset}\n"
        f"_BOOT_ID={'b' * 32}\n_SYSTEMD_UNIT={unit}\nPRIORITY=6\nMESSAGE={word} {number}\n"
        f"_UID={uid}\nFLOTILLA_SERVICE={service}\nOBJECT_SYSTEMD_UNIT={service}@{number % 2 + 1}.service\n\n"
        for number in range(COUNT)
        for offset, unit, word, service, uid in (
            (500_000, UNIT, "line", "shop-web", 0),
            (600_000, "other.service", "other", "shop-db", 0),
            (700_000, "user.service", "forged", "shop-web", 1000),
        )
    ]
    entries += [
        f"__REALTIME_TIMESTAMP={(START + COUNT) * 10**6}\n__MONOTONIC_TIMESTAMP={COUNT * 10**6}\n_BOOT_ID={'b' * 32}\n"
        f"_UID=0\nFLOTILLA_SERVICE=shop-odd\nMESSAGE\n{len(text.encode()).to_bytes(8, 'little').decode()}{text}\n\n"
        for text in ODD
    ]
    data = "".join(entries).encode()
    for index, text in enumerate(LONG):
        starts = range(0, len(text.encode()), 2**14)
        for number, start in enumerate(starts, 1):
            piece, moment = text.encode()[start : start + 2**14], (COUNT + 1 + index) * 10**6 + number
            data += (
                f"__REALTIME_TIMESTAMP={START * 10**6 + moment}\n__MONOTONIC_TIMESTAMP={moment}\n_BOOT_ID={'b' * 32}\n"
                f"_UID=0\nFLOTILLA_SERVICE=shop-long\nCONTAINER_PARTIAL_ID=f{index}\nCONTAINER_PARTIAL_ORDINAL={number}\n"
                f"CONTAINER_PARTIAL_LAST={str(number == len(starts)).lower()}\nMESSAGE\n"
            ).encode() + b"%s%s\n\n" % (len(piece).to_bytes(8, "little"), piece)
    file = tmp_path_factory.mktemp("journal") / "test.journal"
    writer = [*unpack("bookworm", "systemd-journal-remote"), f"--output={file}", "-"]
    subprocess.run(writer, input=data, check=True, timeout=300)
    return file


@pytest.fixture(params=PACKAGES, autouse=True)
def programs(request: pytest.FixtureRequest, journal: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Put that journalctl into PATH, and an ssh that runs its command here as root."""
    words = unpack(request.param, "journalctl")
    assert subprocess.check_output([*words, "--version"], text=True).split()[1] == VERSIONS[request.param]
    scripts = {
        "journalctl": f'exec {shlex.join(words)} --file={journal} "$@"',
        "ssh": 'while [ "$1" != -- ]; do shift; done; exec sh -c "$3"',
        "id": "echo 0",
    }
    (folder := tmp_path / "programs").mkdir()
    for name, script in scripts.items():
        (folder / name).write_text(f"#!/bin/sh\n{script}\n")
        (folder / name).chmod(0o755)
    monkeypatch.setenv("PATH", f"{folder}:/usr/bin:/bin")
    return folder


def parse_numbers(text: str) -> list[int]:
    return [int(line.rpartition("line ")[2]) for line in text.splitlines() if not line.startswith("-- ")]


async def test_fleetd_gives_the_last_lines_of_a_period() -> None:
    """It answers fleetctl journal, the page, and a release that has failed."""
    for lines, *period, meant in CASES:
        since, until = (0 if time is None else START + time for time in period)
        answers = [one async for one in run(Request("journal", UNIT, lines, "short-unix", since=since, until=until))]
        assert (parse_numbers("".join(one.text for one in answers)), answers[-1].code) == (list(meant), 0), period


async def read_logs(call: ReadLogs) -> list[Part]:
    """Return all that a cluster of this one machine gives."""
    peers = Peers(cast(Etcd, None), Keys(), "a", cast(Identity, None), StreamServer().serve)
    with closing(Gatherer(lambda _name: call, peers.open)) as gatherer:
        parts = [part async for part in gatherer.read_past({"a": "core-a"}, call.tail)]
    await asyncio.gather(*peers._tasks)
    return [one for part in parts for one in ([part] if isinstance(part, str) else map(tuple, part))]


async def test_the_logs_of_a_service_are_the_last_lines_of_a_period() -> None:
    for lines, *period, meant in CASES:
        since, until = (0 if time is None else (START + time) * 10**6 for time in period)
        found = await read_logs(ReadLogs((WEB,), since, until, None if lines > COUNT else lines))
        assert found == [((START + n) * 10**6 + 500_000, "web", str(n % 2 + 1), f"line {n}") for n in meant], period


async def test_a_pattern_is_applied_before_the_last_lines_are_counted() -> None:
    both = (WEB, LogSource("db", "shop-db"))
    found = await read_logs(ReadLogs(both, tail=2, grep=r" 1\d7$"))
    assert [line[3] for line in found] == ["line 187", "other 187", "line 197", "other 197"]
    assert [line[3] for line in await read_logs(ReadLogs(both, grep="(?i)^LINE 29[89]"))] == ["line 298", "line 299"]
    assert await read_logs(ReadLogs(both, grep="LINE")) == await read_logs(ReadLogs(both, tail=5, grep="LINE")) == []
    (problem,) = await read_logs(ReadLogs(both, tail=5, grep="("))
    assert problem.startswith('the pattern is wrong: "(": missing')


async def test_lines_stay_as_they_were_written() -> None:
    for tail, grep in ((None, ""), (9, ".")):
        found = await read_logs(ReadLogs((LogSource("odd", "shop-odd"),), tail=tail, grep=grep))
        assert tuple(line[3] for line in found) == tuple(one for one in ODD if one or not grep)


async def test_a_line_that_docker_wrote_in_pieces_is_one_line() -> None:
    meant = [LONG[0], "y" * 2**19, "rest"]
    for tail, grep, lines in ((None, "", meant), (99, "", meant), (2, "", meant[1:]), (None, "begin|end", meant[:1])):
        found = await read_logs(ReadLogs((LogSource("long", "shop-long"),), tail=tail, grep=grep))
        assert [hash(line[3]) for line in found] == [*map(hash, lines)], (tail, grep, [len(line[3]) for line in found])


async def test_following_begins_with_the_last_lines() -> None:
    text = ""
    request = Request("journal", UNIT, 3, "cat", follow=True, since=START + 100)
    async with asyncio.timeout(120), aclosing(run(request)) as answers:
        while "line 299\n" not in text:
            text += (answer := await anext(answers)).text
            assert answer.code is None, text
    assert parse_numbers(text) == [297, 298, 299]


def test_so_does_fleetctl_over_ssh(ctl: Ctl, programs: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("PATH", f"{programs}:/usr/bin:/bin")  # ctl has emptied it
    unit = Unit(UNIT, (UnitOption("Service", "ExecStart", "/bin/true"),), "launched")
    ctl.store.units[UNIT], ctl.store.targets[UNIT] = unit, Target(F2)
    ctl.store.publish(running(UNIT, F2, unit))
    for lines, *period, meant in CASES:
        flags = [f"--{flag}=@{START + time}" for flag, time in zip(("since", "until"), period, strict=True) if time]
        assert parse_numbers(ctl.ok("journal", "--ssh", f"--lines={lines}", *flags, UNIT)) == list(meant), flags


@pytest.mark.parametrize(("since", "meant"), [(100, [297, 298, 299]), (298, [298, 299]), (900, [297, 298, 299])])
def test_a_play_shows_the_last_lines_of_a_unit_that_failed(since: int, meant: list[int]) -> None:
    assert parse_numbers("\n".join(journal_tail(UNIT, START + since, 3))) == meant
