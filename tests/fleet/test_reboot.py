# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Machines that ask for a reboot get it in their window, one after the other."""

import asyncio
import contextlib
import datetime
import os
import pwd
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator
from dataclasses import replace
from pathlib import Path
from typing import Any, cast

import aiohttp
import pytest
from aiohttp.test_utils import unused_port
from memory_etcd import MemoryEtcd, Server
from world import unit

from flotilla.common.config import ConfigError, Window, read
from flotilla.etcd import Unreachable, op_delete, op_put
from flotilla.fleetd.maintenance import os_updates, reboot
from flotilla.fleetd.maintenance.os_updates import OsUpdates
from flotilla.fleetd.maintenance.reboot import LOCK, OWN_DRAIN, Members, Rebooter, Situation, next_step
from flotilla.messages.volumes import MoveKind, MoveState, Volume
from flotilla.runtime.state_files import StateFiles
from flotilla.runtime.tasks import wait_at_most
from flotilla.store.keys import Keys
from flotilla.store.model import Assignment, Machine, encode_record

SUNDAY = datetime.datetime(2026, 12, 20)


@pytest.mark.parametrize(
    ("text", "moment", "open_for"),
    [
        ("Sun 02:00-04:00", SUNDAY.replace(hour=3), 3600),
        ("Sun 02:00-04:00", SUNDAY.replace(hour=4), None),
        ("Sun 02:00-04:00", SUNDAY.replace(hour=1, minute=59), None),
        ("Mon..Sat 02:00-04:00", SUNDAY.replace(hour=3), None),
        ("sat,sun 02:00-04:00", SUNDAY.replace(hour=3), 3600),
        ("Fri..Mon 02:00-04:00", SUNDAY.replace(hour=3), 3600),
        ("Sat 23:30-01:00", SUNDAY.replace(minute=30), 3600),
        ("Sun 23:30-01:00", SUNDAY.replace(minute=30), None),
        ("02:00-04:00", SUNDAY.replace(hour=2), 0),
        ("00:00-00:00", SUNDAY.replace(hour=23), 23 * 3600),
    ],
)
def test_when_a_window_is_open(text: str, moment: datetime.datetime, open_for: float | None) -> None:
    assert cast("Window", read("reboot_window", text)).open_for(moment) == open_for


@pytest.mark.parametrize("text", ["Sunday 02:00-04:00", "Sun", "Sun 2:00-4:00", "24:00-01:00", "Sun.. 02:00-04:00x"])
def test_what_is_no_window(text: str) -> None:
    with pytest.raises(ConfigError, match=r"reboot_window is '.*'; allowed are .* such as Sun 02:00-04:00"):
        read("reboot_window", text)


DUE: dict[str, Any] = {"requested": True, "open_for": 60.0, "up_for": 1e6}
HOLDS: dict[str, Any] = {"holder": "me", "is_holder": True}
DRAINED: dict[str, Any] = {"drained": True, "drained_by_reboot": True}


@pytest.mark.parametrize(
    ("seen", "step", "reason"),
    [
        ({}, "rest", ""),
        ({**DUE, "requested": False}, "rest", ""),
        ({**DUE, "open_for": None}, "rest", ""),
        # it has been booted in this window already
        ({**DUE, "up_for": 30.0}, "rest", ""),
        (DUE, "lock", ""),
        ({**DUE, "problems": ("etcd is not healthy",)}, "wait", "etcd is not healthy"),
        ({**DUE, "holder": "fleetd-10.0.0.2-b"}, "wait", "fleetd-10.0.0.2-b has its turn"),
        ({**DUE, **HOLDS}, "drain", ""),
        ({**DUE, **HOLDS, **DRAINED, "units": 2}, "wait", "2 units are still here"),
        ({**DUE, **HOLDS, **DRAINED, "problems": ("machine c is not there",)}, "wait", "machine c is not there"),
        ({**DUE, **HOLDS, **DRAINED}, "reboot", ""),
        # an operator has drained it
        ({**DUE, **HOLDS, "drained": True}, "reboot", ""),
        ({**DUE, "drained": True}, "lock", ""),
        ({**DUE, "drained": True, "units": 1}, "wait", "its drain has left units here"),
        # it is back, or the window has closed before it could go
        ({**HOLDS, **DRAINED, "problems": ("etcd is not healthy",)}, "wait", "etcd is not healthy"),
        ({**HOLDS, **DRAINED}, "release", ""),
        ({**DUE, "open_for": None, **HOLDS, **DRAINED, "units": 2}, "release", ""),
        # an operator has taken the lock away
        ({**DUE, **DRAINED}, "release", ""),
    ],
)
def test_the_next_step(seen: dict[str, Any], step: str, reason: str) -> None:
    found = next_step(Situation(**seen))
    assert found[0] == step
    assert found[1].startswith(reason)


class RebootRig:
    """Machines with one etcd, whose systemd only notes that it was asked for a reboot."""

    def __init__(self, folder: Path) -> None:
        self.server = Server()
        self.keys = Keys("/f/")
        self.folder = folder
        self.etcd = MemoryEtcd(self.server)
        self.rebooted: list[str] = []
        self.ill = False
        self.told: tuple[str, ...] = ()
        self.machines = {name: self.machine(name) for name in "abc"}

    def machine(self, name: str) -> Rebooter:
        rig = self
        self.server.txn([], [op_put(self.keys.presence(name), "{}")], [])

        class Systemd:
            async def reboot(self) -> None:
                rig.rebooted.append(name)

        class Member(MemoryEtcd):
            async def confirm(self) -> None:
                if rig.ill:
                    raise Unreachable("https://10.0.0.3:2379 did not answer")

        always = cast("Window", read("reboot_window", "00:00-00:00"))
        return Rebooter(
            always,
            Machine(name, f"10.0.0.{name}"),
            cast("Any", self.etcd),
            self.keys,
            Members(["https://10.0.0.3:2379"], lambda _urls: cast("Any", Member(self.server))),
            cast("Any", Systemd()),
            StateFiles(self.folder / name),
            count_units=lambda: 0,
            tell=lambda warnings: setattr(self, "told", warnings),
        )

    async def steps(self, name: str, count: int = 1) -> list[str]:
        return [(await self.machines[name].go_on())[0] for _ in range(count)]

    def value(self, key: str) -> str:
        kv = self.server.keys.get(key)
        return kv.value.decode() if kv else ""


@pytest.fixture
def rig(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[RebootRig]:
    request = tmp_path / "reboot-required"
    request.touch()
    monkeypatch.setattr(reboot, "REQUEST", request)
    monkeypatch.setattr(reboot, "now", lambda: 1e6)
    return RebootRig(tmp_path)


async def test_one_machine_after_the_other(rig: RebootRig) -> None:
    assert await rig.steps("a", 3) == ["lock", "drain", "reboot"]
    assert rig.rebooted == ["a"]
    # it does not come back, and nobody follows
    assert await rig.steps("b", 2) == ["wait", "wait"]
    assert "etcdctl --user root del /flotilla/reboot/lock" in (await rig.machines["b"].go_on())[1]
    reboot.REQUEST.unlink()
    rig.ill = True
    rig.machines["a"].machine = replace(rig.machines["a"].machine, ip="10.0.0.3")
    assert await rig.steps("a") == ["wait"]
    assert rig.value(rig.keys.drain("a")) == OWN_DRAIN
    rig.ill = False
    assert await rig.steps("a", 2) == ["release", "rest"]
    assert (rig.value(rig.keys.drain("a")), rig.value(LOCK)) == ("", "")
    reboot.REQUEST.touch()
    assert await rig.steps("b", 3) == ["lock", "drain", "reboot"]


async def test_a_reboot_waits_for_one_run_of_each_job(rig: RebootRig) -> None:
    runs = {"report.service": "1"}
    rig.machines["a"].list_runs = lambda: runs
    assert await rig.machines["a"].go_on() == ("wait", "the job report.service is running")
    runs |= {"report.service": "2", "import.service": "3"}
    assert await rig.machines["a"].go_on() == ("wait", "the job import.service is running")
    assert rig.value(LOCK) == ""
    del runs["import.service"]
    assert await rig.steps("a", 3) == ["lock", "drain", "reboot"]


async def test_a_reboot_that_has_lost_its_turn_waits_for_the_next_run_too(rig: RebootRig) -> None:
    runs = {"report.service": "1"}
    rig.machines["a"].list_runs = lambda: runs
    assert (await rig.steps("a"), await rig.steps("b"), await rig.steps("a")) == (["wait"], ["lock"], ["wait"])
    rig.server.txn([], [op_delete(LOCK)], [])
    runs["report.service"] = "2"
    assert await rig.machines["a"].go_on() == ("wait", "the job report.service is running")


async def test_the_warning_of_a_reboot_that_waits_outlasts_a_restart(
    rig: RebootRig, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def restart() -> tuple[str, ...]:
        rig.told = ()
        await wait_at_most(0.05, rig.machine("a").run())
        return rig.told

    rig.ill = True
    with monkeypatch.context() as impatient:
        impatient.setattr(reboot, "TOLD_AFTER", 0)
        (warning,) = await restart()
    assert await restart() == (warning,)
    reboot.REQUEST.unlink()
    assert await restart() == ()
    reboot.REQUEST.touch()
    assert await restart() == ()


async def test_an_operators_drain_stays(rig: RebootRig) -> None:
    rig.server.txn([], [op_put(rig.keys.drain("a"), "{}")], [])
    assert await rig.steps("a", 2) == ["lock", "reboot"]
    reboot.REQUEST.unlink()
    assert await rig.steps("a") == ["release"]
    assert (rig.value(rig.keys.drain("a")), rig.value(LOCK)) == ("{}", "")


async def test_no_reboot_while_a_volume_is_leaving_the_machine(rig: RebootRig) -> None:
    key = rig.keys.volume("a", "data")
    rig.server.txn(
        [], [op_put(key, encode_record(Volume("data", "a", move=MoveState.begin(MoveKind.DRAIN, "b", "t"))))], []
    )
    assert await rig.steps("a", 2) == ["lock", "drain"]
    assert await rig.machines["a"].go_on() == ("wait", "data is moving to another machine")
    rig.server.txn([], [op_put(key, encode_record(Volume("data", "a")))], [])
    assert await rig.steps("a") == ["reboot"]


async def test_what_keeps_a_machine_from_rebooting(rig: RebootRig) -> None:
    rig.ill = True
    assert await rig.machines["a"].go_on() == (
        "wait",
        "etcd is not healthy: https://10.0.0.3:2379 did not answer",
    )
    rig.server.txn([], [op_delete(rig.keys.presence("c"))], [])
    assert await rig.machines["a"].go_on() == ("wait", "machine c is not there")
    rig.server.txn([], [op_put("/flotilla/reboot/drained/core-02", "laptop")], [])
    assert "was left by a reboot.yml that did not finish" in (await rig.machines["a"].go_on())[1]
    rig.server.txn([], [op_put(LOCK, "laptop-5d0c1f6a-4711-81723")], [])
    assert "laptop-5d0c1f6a-4711-81723 has its turn" in (await rig.machines["a"].go_on())[1]


async def test_a_sick_machine_may_reboot_and_keeps_the_others_from_it(rig: RebootRig) -> None:
    rig.server.txn([], [op_put(rig.keys.presence("a"), '{"faults": {"engine": "has no docker"}}')], [])
    assert await rig.machines["b"].go_on() == ("wait", "machine a has no docker")
    assert await rig.steps("a", 3) == ["lock", "drain", "reboot"]
    reboot.REQUEST.unlink()
    assert await rig.machines["a"].go_on() == ("wait", "machine a has no docker")


async def test_a_machine_that_was_removed_is_forgotten(rig: RebootRig, monkeypatch: pytest.MonkeyPatch) -> None:
    assert await rig.steps("a") == ["lock"]
    rig.server.txn([], [op_delete(LOCK), op_delete(rig.keys.presence("c"))], [])
    assert await rig.steps("a") == ["wait"]
    monkeypatch.setattr(reboot, "now", lambda: 1e6 + reboot.REMEMBERED)
    assert await rig.steps("a") == ["lock"]


async def test_a_member_of_etcd_that_is_no_machine_has_the_same_lock_and_no_drain(rig: RebootRig) -> None:
    rig.machines["m"] = replace(rig.machine("m"), in_fleet=False)
    rig.server.txn([], [op_delete(rig.keys.presence("m"))], [])
    assert await rig.steps("m", 2) == ["lock", "reboot"]
    assert await rig.steps("a") == ["wait"]
    reboot.REQUEST.unlink()
    assert await rig.steps("m", 2) == ["release", "rest"]


@contextlib.asynccontextmanager
async def zincati(rig: RebootRig) -> AsyncIterator[Callable[..., Awaitable[tuple[int, str]]]]:
    """Gives what sends a request of the FleetLock protocol to machine a."""
    reboot.REQUEST.unlink()
    port, told = unused_port(), asyncio.Event()
    updates = rig.machines["a"].updates = OsUpdates(
        rig.machines["a"].state_files, StateFiles(rig.folder / "lasting"), port
    )
    serving = asyncio.create_task(updates.run(lambda _warnings: told.set()))
    await told.wait()

    async def ask(path: str, header: str = "true", **given: str) -> tuple[int, str]:
        body = {"client_params": {"id": "c988", "group": "default", **given}}
        url, headers = f"http://127.0.0.1:{port}/v1/{path}", {"fleet-lock-protocol": header}
        async with aiohttp.request("POST", url, json=body, headers=headers) as answer:
            return answer.status, await answer.text()

    try:
        yield ask
    finally:
        serving.cancel()
        await asyncio.gather(serving, return_exceptions=True)


@pytest.fixture
def as_zincati(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(pwd, "getpwnam", lambda _name: pwd.getpwuid(os.getuid()))


async def asking(rig: RebootRig, request: Awaitable[tuple[int, str]]) -> asyncio.Future[tuple[int, str]]:
    updates, answer = cast("OsUpdates", rig.machines["a"].updates), asyncio.ensure_future(request)
    updates.asked.clear()
    await updates.asked.wait()
    return answer


@pytest.mark.parametrize(
    ("members", "fleet", "step"),
    [
        (3, {}, "lock"),
        (3, {"Data": "shop_data", "Sticky": "true", "StandbySec": "60"}, "lock"),
        (3, {"Data": "shop_data", "Sticky": "true"}, "rest"),
        (3, {"MachineID": "a" * 32}, "rest"),
        (2, {}, "rest"),
    ],
)
async def test_without_a_window_a_system_that_updates_itself_reboots_only_if_nothing_stops(
    rig: RebootRig, members: int, fleet: dict[str, str], step: str
) -> None:
    machine, assigned = rig.machines["a"], Assignment("db.service", unit("db.service", **fleet).options, "launched")
    machine.window, machine.has_tied_units = None, lambda: reboot.is_tied(assigned)
    machine.members.urls = [f"https://10.0.0.{number}:2379" for number in range(members)]
    assert await rig.steps("a") == ["rest"], "a system with packages"
    machine.updates = OsUpdates(machine.state_files, StateFiles(rig.folder / "lasting"))
    await wait_at_most(0.05, machine.run())
    assert (bool(rig.value(LOCK)), "set fleet_reboot_window" in "".join(rig.told)) == (step == "lock", step == "rest")


async def test_the_notice_that_asks_for_a_window_ends_with_its_cause(rig: RebootRig) -> None:
    machine = rig.machines["a"]
    machine.window, machine.updates = None, OsUpdates(machine.state_files, StateFiles(rig.folder / "lasting"))
    machine.members.urls, rig.ill = [f"https://10.0.0.{number}:2379" for number in range(3)], True

    async def read_notice(is_tied: bool) -> str:
        machine.has_tied_units = lambda: is_tied
        await wait_at_most(0.05, machine.run())
        return "".join(rig.told)

    assert "set fleet_reboot_window" in await read_notice(is_tied=True)
    assert await read_notice(is_tied=False) == ""
    machine.state_files.keep("reboot-waits", {"warning": "from before a restart"})
    assert await read_notice(is_tied=False) == "from before a restart"


@pytest.mark.usefixtures("as_zincati")
async def test_zincati_may_reboot_a_drained_machine_of_a_healthy_cluster(rig: RebootRig) -> None:
    async with zincati(rig) as ask:
        assert [(await ask("pre-reboot", header="no"))[0], (await ask("pre-reboot", id=""))[0]] == [400, 400]
        answer = await asking(rig, ask("pre-reboot"))
        assert await rig.steps("a", 2) == ["lock", "drain"]
        rig.ill = True
        assert (await rig.steps("a"), answer.done()) == (["wait"], False)
        rig.ill = False
        await rig.steps("a")
        assert ((await answer)[0], rig.rebooted) == (200, [])
        # the lock stays although the window closes, until Zincati gives it back
        rig.machines["a"].window = None
        assert await rig.steps("a") == ["reboot"]
        assert (await ask("steady-state"))[0] == 200
        assert await rig.steps("a") == ["release"]
        answer = await asking(rig, ask("pre-reboot"))
        await rig.steps("a")
        assert ((await answer)[0], "reboot_window is closed" in (await answer)[1]) == (423, True)


@pytest.mark.usefixtures("as_zincati")
async def test_a_zincati_that_never_reboots_loses_the_lock(rig: RebootRig, monkeypatch: pytest.MonkeyPatch) -> None:
    async with zincati(rig) as ask:
        for moment, steps, status in ((1.0, ["lock", "drain", "reboot"], 200), (5000.0, ["release", "rest"], 423)):
            monkeypatch.setattr(os_updates, "now", lambda moment=moment: moment)
            answer = await asking(rig, ask("pre-reboot"))
            assert (await rig.steps("a", len(steps)), (await answer)[0]) == (steps, status)


@pytest.mark.usefixtures("as_zincati")
async def test_the_same_version_after_an_update_is_a_warning(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    def boot(name: str) -> OsUpdates:
        return OsUpdates(StateFiles(tmp_path / name), StateFiles(tmp_path / "lasting"))

    for status, boots, count in (("IDLE", "12", 0), ("UPDATED_NEED_REBOOT", "34", 1)):
        monkeypatch.setattr(os_updates, "UPDATE_ENGINE", ("echo", f"CURRENT_OP=UPDATE_STATUS_{status}"))
        await boot(boots[0]).before_reboot()
        assert [len(boot(one).warnings()) for one in boots] == [0, count]
    monkeypatch.setattr(os_updates, "os_version", lambda: "another")
    assert boot("5").warnings() == ()
