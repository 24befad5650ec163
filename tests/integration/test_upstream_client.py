# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Upstream's own fleetctl 1.0.0 with our fleet, on a real etcd with systemd in memory, and beside our fleetctl."""

import asyncio
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest
from support.etcd import running_etcd
from support.upstream import archive
from support.wait import wait_async

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "fleet"))

from fakes import FakeSystemd
from test_connection import Pki
from test_connection import https as https
from test_connection import pki as pki
from test_ctl_cluster import Fleet
from test_ctl_cluster import fleet as fleet

pytestmark = [pytest.mark.etcd, pytest.mark.slow]

CERTIFICATES = {"ca": ("ca", "crt"), "cert": ("client", "crt"), "key": ("client", "key")}
SLEEP = "[Service]\nExecStart=/bin/sleep infinity\n"


@pytest.fixture(scope="module")
def endpoints(tmp_path_factory: pytest.TempPathFactory) -> Iterator[list[str]]:
    for etcd in running_etcd(tmp_path_factory.mktemp("etcd")):
        yield [etcd.url]


@pytest.fixture(scope="module")
def program(tmp_path_factory: pytest.TempPathFactory) -> Path:
    found = archive()
    return found.unpack(tmp_path_factory.mktemp("upstream")) / "fleetctl"


class Old:
    """Upstream's fleetctl, in the folder with the unit files."""

    def __init__(self, program: Path, fleet: Fleet) -> None:
        self.program = program
        self.fleet = fleet

    async def __call__(self, *words: str) -> tuple[int, str]:
        """Exit status and output; most of its commands wait for ever."""
        endpoint = f"--endpoint=unix://{self.fleet.folder}/fleet.sock"
        process = await asyncio.create_subprocess_exec(
            *(self.program, endpoint, *words), stdout=subprocess.PIPE, stderr=subprocess.PIPE, cwd=self.fleet.folder
        )
        try:
            out, _err = await asyncio.wait_for(process.communicate(), 20)
        finally:
            if process.returncode is None:
                process.kill()
                await process.wait()
        return process.returncode or 0, out.decode()

    async def ok(self, *words: str) -> str:
        status, out = await self(*words)
        assert status == 0, (words, out)
        return out

    def where(self, unit: str) -> FakeSystemd:
        """The only systemd that runs the unit."""
        (found,) = (machine.systemd for machine in self.fleet.machines if unit in machine.systemd.active)
        return found


@pytest.fixture
def old(program: Path, fleet: Fleet) -> Old:
    return Old(program, fleet)


async def test_restart_stops_and_starts(old: Old) -> None:
    """Upstream's own daemon answers it before anything has happened, and then restarts nothing."""
    old.fleet.write("web@.service", f"{SLEEP}[X-Fleet]\nConflicts=web@*\n")
    units = ["web@1.service", "web@2.service", "web@3.service"]
    await old.ok("start", *units)
    for times in (2, 3):
        out = await old.ok("restart", *units)
        assert out.count(" launched on ") == 2 * len(units)
        assert [old.where(unit).starts[unit] for unit in units] == [times] * 3


async def test_restart_waits_for_a_slow_stop_before_it_goes_on(old: Old) -> None:
    for name in ("slow.service", "next.service"):
        old.fleet.write(name, SLEEP)
    await old.ok("start", "slow.service", "next.service")
    slow, following = old.where("slow.service"), old.where("next.service")
    slow.slow.add("slow.service")
    slow.let_stop.clear()
    restart = asyncio.create_task(old.ok("restart", "slow.service", "next.service"))
    await asyncio.sleep(2)
    assert (slow.calls["stop"], following.starts["next.service"]) == (1, 1)
    slow.let_stop.set()
    await restart
    assert (slow.starts["slow.service"], following.starts["next.service"]) == (2, 2)


async def test_from_submit_to_destroy(old: Old) -> None:
    old.fleet.write("a.service", SLEEP)
    assert await old.ok("submit", "a.service") == "Unit a.service inactive\n"
    assert "Unit a.service loaded on " in await old.ok("load", "a.service")
    assert not any(machine.systemd.active for machine in old.fleet.machines)
    assert "Unit a.service launched on " in await old.ok("restart", "a.service")  # what is loaded is started
    systemd = old.where("a.service")
    assert "Unit a.service loaded on " in await old.ok("stop", "a.service")
    assert not systemd.active
    await old.ok("start", "a.service")
    old.fleet.write("a.service", SLEEP.replace("infinity", "1000"))
    await old.ok("start", "--replace", "a.service")
    assert "1000" in old.where("a.service").active["a.service"]
    assert "Unit a.service inactive" in await old.ok("unload", "a.service")
    assert await old.ok("destroy", "a.service") == "Destroyed a.service\n"
    assert await old.ok("list-unit-files", "--no-legend") == ""


async def test_a_blank_after_a_backslash_is_one_command_for_both(old: Old) -> None:
    text = "[Service]\nExecStart=/bin/sh -c \\\n  -e MODE=a \\ \n  -e PORT=80 \\\n  x\nUser=daemon\n"
    path = old.fleet.write("cut.service", text)
    await old.ok("submit", path)
    whole = "[Service]\nExecStart=/bin/sh -c \\\n  -e MODE=a \\\n-e PORT=80 \\\n  x\nUser=daemon\n"
    assert (await old.ok("cat", "cut"), (await old.fleet.ctl("cat", "cut"))[1]) == (whole, whole)
    status, _out, err = await old.fleet.ctl("start", path)
    assert (status, err) == (
        0,
        f"WARNING: {path}: line 3 has white space after its backslash; it is continued all the same\n",
    ), "the file and what the other client has stored are the same"
    assert old.where("cut.service").active["cut.service"] == whole


def test_a_certificate_lets_it_in(program: Path, https: str, pki: Pki) -> None:
    files = [f"--{flag}-file={pki.path(*name)}" for flag, name in CERTIFICATES.items()]
    done = subprocess.run([program, "--endpoint", https, *files, "list-machines"], capture_output=True, timeout=20)
    assert (done.returncode, done.stdout.count(b"10.78.0.1")) == (0, 3), done.stderr


SAME = """
list-machines
list-machines --full
list-machines --l --no-legend
list-machines --fields=ip
list-machines --fields=
list-machines --fields=machine,bogus
list-units --no-legend
list-units --no-legend --full
list-units --fields=unit,load,active,sub,machine,hash
list-units --fields=bogus
list-unit-files
list-unit-files --no-legend --full
list-unit-files --fields=unit,hash,dstate,state,target,global,desc,tmachine
list-unit-files --fields=bogus
cat up
cat ./up.service
cat nope
cat
cat a b
ssh --A
ssh nope
ssh --machine=a --unit=b
ssh --machine=nope
ssh --unit=nope
journal --f
journal nope
journal submitted
status nope
status submitted
submit nope
submit up
load nope
start nope
start web@
start up
stop nope
stop submitted
unload nope
unload submitted
restart nope
destroy nope
fd-forward
--endpoint=foo list-machines
--endpoint=unix://a/b list-machines
--endpoint=unix:///nope list-machines
--endpoint=http://127.0.0.1:1 list-machines
--driver=foo list-machines
--debug=false list-machines
restart up nope
restart loaded
"""


async def test_our_fleetctl_gives_scripts_the_same(old: Old, monkeypatch: pytest.MonkeyPatch) -> None:
    """Exit status and output; docs/fleet-contract.md says what is different."""
    fleet = old.fleet
    monkeypatch.chdir(fleet.folder)
    for name in ("up", "loaded", "submitted"):
        fleet.write(f"{name}.service", f"[Unit]\nDescription=Ünit\n{SLEEP}")
    fleet.write("nowhere.service", f"{SLEEP}[X-Fleet]\nMachineMetadata=disk=ssd\n")
    fleet.write("everywhere.service", f"{SLEEP}[X-Fleet]\nGlobal=true\n")
    fleet.write("web@.service", SLEEP)
    for line in ("submit submitted.service web@.service", "load loaded.service", "start up.service web@1"):
        assert (await fleet.ctl(*line.split()))[0] == 0
    await fleet.ctl("start", "--no-block", "nowhere.service", "everywhere.service")

    async def all_run() -> bool:
        return (await fleet.ctl("list-units", "--no-legend"))[1].count("running") == 5

    await wait_async("two units, and everywhere.service three times", 30, all_run)
    differ = {}
    for line in SAME.strip().splitlines():
        theirs, ours = await old(*line.split()), (await fleet.ctl(*line.split()))[:2]
        if theirs != ours:
            differ[line] = (theirs, ours)
    # a name that is neither a unit nor a file is misspelt, and what was meant runs on
    assert differ == dict.fromkeys(["stop nope", "unload nope"], ((0, ""), (1, "")))
