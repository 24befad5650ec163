# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Exit status 0 of fleetctl means that it is done and runs: every command that changes something, in every way in
which a cluster can fail to follow. Engine and agents are the real ones, with etcd and systemd in memory.
"""

import asyncio
from collections.abc import AsyncIterator, Callable
from pathlib import Path
from typing import NamedTuple

import pytest
from aiohttp import web
from fakes import SLEEP, Endpoints, FakeMachine, put
from support.wait import wait_async
from test_ctl_cluster import AnsweringRegistry, Fleet

from flotilla.cli.fleetctl.commands import COMMANDS
from flotilla.cli.node import VERBS
from flotilla.client import relocation, wait
from flotilla.common.unit import progress
from flotilla.fleetd.api.app import make_app, make_runner
from flotilla.fleetd.host.systemd import ActiveState, Ended

A, B = "a" * 32, "b" * 32
UNIT = "u.service"
FILES = {
    "plain": SLEEP,
    "global": f"{SLEEP}[X-Fleet]\nGlobal=true\n",
    "sticky": f"{SLEEP}[X-Fleet]\nSticky=true\n",
    "start-first": f"{SLEEP}[X-Fleet]\nStartFirst=true\n",
    "ssd": f"{SLEEP}[X-Fleet]\nMachineMetadata=disk=ssd\n",
    "global-ssd": f"{SLEEP}[X-Fleet]\nGlobal=true\nMachineMetadata=disk=ssd\n",
    "follower": f"{SLEEP}[X-Fleet]\nMachineOf=a.service\n",
}


class Case(NamedTuple):
    """``before`` are commands that succeed; ``words`` is the one that is judged, with ``fault`` in the cluster.

    ``runs``: on how many machines the unit runs when that is done. ``curable``: whether that can be without the fault.
    """

    file: str
    before: tuple[str, ...]
    words: str
    fault: str
    runs: int = 1
    curable: bool = True


STARTED = ("start u",)
# Only machine a has disk=ssd, and the first unit goes there.
CASES = [
    Case("plain", (), "start u", "fails"),
    Case("global", (), "start u", "fails", runs=2),
    Case("plain", (), "load u", "is not installed", runs=0),
    Case("global", (), "load u", "is not installed", runs=0),
    Case("plain", STARTED, "restart u", "fails"),
    Case("global", STARTED, "restart u", "fails", runs=2),
    Case("plain", STARTED, "submit --replace u", "new file", curable=False),
    *(
        Case(file, STARTED, f"{command} u", "does not stop", runs=0)
        for command in ("stop", "unload", "destroy")
        for file in ("plain", "global")
    ),
    Case("plain", STARTED, f"drain {A}", "fails"),
    Case("start-first", STARTED, f"drain {A}", "fails"),
    Case("plain", STARTED, f"drain {A}", "does not stop"),
    *(Case(file, STARTED, f"drain {A}", "", curable=False) for file in ("sticky", "ssd", "global-ssd")),
    *(Case(file, (*STARTED, f"!drain {A}"), f"undrain {A}", "fails") for file in ("sticky", "ssd", "global-ssd")),
    Case("sticky", (*STARTED, f"!drain {A}"), "stop u", "", runs=0),
    Case("ssd", STARTED, f"metadata {A} disk=", "", curable=False),
    Case("ssd", (*STARTED, f"!metadata {A} disk="), f"metadata {B} disk=ssd", "fails"),
    Case("follower", (f"drain {B}", "start a u y z", f"undrain {B}"), "rebalance --apply", "fails"),
]
CHANGE_NOTHING = {
    "unsaved-volumes",
    *("cat", "check", "completion", "events", "explain", "help", "journal", "notices", "status", "top", "version"),
    *("list-announced", "list-files", "list-machines", "list-unit-files", "list-units", "verify", "__complete"),
    *("await-network", "kept-images"),
}
JUDGED_ELSEWHERE = {
    **dict.fromkeys(("exec", "ssh", "fd-forward"), "the status is that of the remote command"),
    **dict.fromkeys(("acme", "announce", "floating", "follow", "from-git"), "runs until it is stopped"),
    "cluster": "writes a local file: test_ctl_clusters.py",
    "fetch-image": "test_image_transfer.py, tests/compose/test_releases.py",
    "machine-request": "test_machine_request.py",
    "begin-run": "../replicas/test_ordinary_days.py",
    "build": "../replicas/test_images.py",
    "deploy-commit": "../git/test_pushes.py",
    "pool-new-volumes": "test_pool.py, ../backup/test_under_load.py",
    "volume-archive": "../volumes/test_volumes.py",
}


def test_every_command_has_a_verdict() -> None:
    judged = {case.words.split()[0] for case in CASES}
    assert sorted([*judged, *CHANGE_NOTHING, *JUDGED_ELSEWHERE]) == sorted({*COMMANDS, *VERBS})


def fail(machine: FakeMachine) -> None:
    """From now on the unit's program ends with an error just after systemd has called its start done."""
    systemd, start = machine.systemd, machine.systemd.start

    async def start_and_fail(name: str) -> asyncio.Future[Ended]:
        if name != UNIT:
            return await start(name)
        systemd.failed.add(name)
        systemd.on_state(name, ActiveState("", "failed", "failed"))
        await asyncio.sleep(0.5)  # in which the state is published
        ended: asyncio.Future[Ended] = asyncio.get_running_loop().create_future()
        ended.set_result(Ended("done"))
        return ended

    systemd.start = start_and_fail  # type: ignore[method-assign]


def hang(machine: FakeMachine) -> None:
    machine.systemd.slow.add(UNIT)
    machine.systemd.let_stop.clear()


FAULTS: dict[str, Callable[[FakeMachine], object]] = {
    "": lambda _machine: None,
    "fails": fail,
    "does not stop": hang,
    "is not installed": lambda machine: machine.agent.systemd_is_up(False),
    "new file": lambda _machine: Path(UNIT).write_text(SLEEP.replace("infinity", "1")),
}


@pytest.fixture
async def fleet(
    endpoints: Endpoints, tmp_path: Path, capfd: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> AsyncIterator[Fleet]:
    monkeypatch.chdir(tmp_path)
    machines = [FakeMachine(x, endpoints, tmp_path / x, ttl=30, prefix=f"/{tmp_path.name}/") for x in "ab"]
    for machine in machines:
        await machine.start()
    await wait_async(
        "a leader", 15, lambda: all(m.presence.lease for m in machines) and any(m.leader.leading for m in machines)
    )
    await machines[0].registry.patch_metadata([(A, "disk", "ssd")])
    for name in "ayz":
        await put(machines[0], f"{name}.service", desired="inactive")
    runner = make_runner(make_app(AnsweringRegistry(machines), A))
    await runner.setup()
    await web.UnixSite(runner, str(tmp_path / "fleet.sock")).start()
    yield Fleet(machines, tmp_path, capfd)
    await runner.cleanup()
    for machine in machines:
        await machine.stop()


def hurry(monkeypatch: pytest.MonkeyPatch) -> None:
    """For commands that have to fail: what is down counts at once, and --block-attempts=1 is over soon."""
    monkeypatch.setattr(wait, "ROUND", 0.5)
    monkeypatch.setattr(relocation, "REPLAN_SECONDS", 0.3)
    for kind in (progress.FAILED, progress.UNPLACED):
        monkeypatch.setitem(progress.GRACE, kind, 0.3)


async def prepare(fleet: Fleet, case: Case) -> None:
    fleet.write(UNIT, FILES[case.file])
    for words in case.before:
        with pytest.MonkeyPatch.context() as patch:
            if words.startswith("!"):
                hurry(patch)
            status, _out, err = await fleet.ctl(*words.removeprefix("!").split())
        assert status == words.startswith("!"), err


def named(case: Case) -> str:
    return "-".join((case.words.split()[0], case.file, case.fault))


@pytest.mark.parametrize("case", [case for case in CASES if case.fault or not case.curable], ids=named)
async def test_no_command_ends_with_0_unless_it_is_done_and_runs(
    fleet: Fleet, case: Case, monkeypatch: pytest.MonkeyPatch
) -> None:
    await prepare(fleet, case)
    hurry(monkeypatch)
    for machine in fleet.machines:
        FAULTS[case.fault](machine)
    # What hangs is waited for as long as the user says; all else has to end by itself.
    words = [
        *case.words.split(),
        *(["--block-attempts=1"] if case.fault in ("does not stop", "is not installed") else []),
    ]
    # A second run must not take the result of the first for granted. A second rebalance is not the same request.
    for _run in range(1 if words[0] == "rebalance" else 2):
        status, out, err = await fleet.ctl(*words)
        assert (status, UNIT in err) == (1, True), (out, err)


@pytest.mark.parametrize("case", {case._replace(fault=""): 0 for case in CASES if case.curable}, ids=named)
async def test_it_is_done_and_runs_when_a_command_ends_with_0(fleet: Fleet, case: Case) -> None:
    await prepare(fleet, case)
    status, _out, err = await fleet.ctl(*case.words.split())
    assert (status, sum(UNIT in machine.systemd.active for machine in fleet.machines)) == (0, case.runs), err
