# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Machines that ask for a reboot get it in their window, one after the other."""

from __future__ import annotations

import datetime
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path
from typing import Any, cast

import pytest
from memory_etcd import MemoryEtcd, Server

from flotilla_fleet import reboot
from flotilla_fleet.config import ConfigError, Window, read
from flotilla_fleet.etcd import Unreachable, op_delete, op_put
from flotilla_fleet.keys import Keys
from flotilla_fleet.model import BackupState, Machine, Unit, encode_backup, encode_unit
from flotilla_fleet.reboot import LOCK, OWN_DRAIN, Members, Rebooter, Situation, next_step
from flotilla_fleet.state_files import StateFiles
from flotilla_fleet.unit.option import UnitOption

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


class Lab:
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
        lab = self
        self.server.txn([], [op_put(self.keys.presence(name), "{}")], [])

        class Systemd:
            async def reboot(self) -> None:
                lab.rebooted.append(name)

        class Member(MemoryEtcd):
            async def confirm(self) -> None:
                if lab.ill:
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
def lab(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Lab]:
    request = tmp_path / "reboot-required"
    request.touch()
    monkeypatch.setattr(reboot, "REQUEST", request)
    monkeypatch.setattr(reboot, "now", lambda: 1e6)
    return Lab(tmp_path)


async def test_one_machine_after_the_other(lab: Lab) -> None:
    assert await lab.steps("a", 3) == ["lock", "drain", "reboot"]
    assert lab.rebooted == ["a"]
    # it does not come back, and nobody follows
    assert await lab.steps("b", 2) == ["wait", "wait"]
    assert "etcdctl --user root del /flotilla/reboot/lock" in (await lab.machines["b"].go_on())[1]
    reboot.REQUEST.unlink()
    lab.ill = True
    lab.machines["a"].machine = replace(lab.machines["a"].machine, ip="10.0.0.3")
    assert await lab.steps("a") == ["wait"]
    assert lab.value(lab.keys.drain("a")) == OWN_DRAIN
    lab.ill = False
    assert await lab.steps("a", 2) == ["release", "rest"]
    assert (lab.value(lab.keys.drain("a")), lab.value(LOCK)) == ("", "")
    reboot.REQUEST.touch()
    assert await lab.steps("b", 3) == ["lock", "drain", "reboot"]


async def test_an_operators_drain_stays(lab: Lab) -> None:
    lab.server.txn([], [op_put(lab.keys.drain("a"), "{}")], [])
    assert await lab.steps("a", 2) == ["lock", "reboot"]
    reboot.REQUEST.unlink()
    assert await lab.steps("a") == ["release"]
    assert (lab.value(lab.keys.drain("a")), lab.value(LOCK)) == ("{}", "")


async def test_no_reboot_while_a_replica_has_data_here_that_are_in_no_backup(lab: Lab) -> None:
    """It is on no machine just now: fleet has stopped it for the drain, and is about to start it here again."""
    leave = UnitOption("Service", "ExecStopPost", "/usr/local/bin/fleetctl volumes leave db.service db db:/data")
    records = {
        lab.keys.unit("db.service"): encode_unit(Unit("db.service", (leave,), "launched")),
        lab.keys.backup("db.service"): encode_backup(BackupState(unsaved_on="a", error="disk full")),
    }
    lab.server.txn([], [op_put(key, text) for key, text in records.items()], [])
    assert await lab.steps("a", 2) == ["lock", "drain"]
    assert await lab.machines["a"].go_on() == ("wait", "db.service has data here that are in no backup: disk full")
    lab.server.txn([], [op_put(lab.keys.backup("db.service"), "{}")], [])
    assert await lab.steps("a") == ["reboot"]


async def test_what_keeps_a_machine_from_rebooting(lab: Lab) -> None:
    lab.ill = True
    assert await lab.machines["a"].go_on() == (
        "wait",
        "etcd is not healthy: https://10.0.0.3:2379 did not answer",
    )
    lab.server.txn([], [op_delete(lab.keys.presence("c"))], [])
    assert await lab.machines["a"].go_on() == ("wait", "machine c is not there")
    lab.server.txn([], [op_put("/flotilla/reboot/drained/core-02", "laptop")], [])
    assert "was left by a reboot.yml that did not finish" in (await lab.machines["a"].go_on())[1]
    lab.server.txn([], [op_put(LOCK, "laptop-5d0c1f6a-4711-81723")], [])
    assert "laptop-5d0c1f6a-4711-81723 has its turn" in (await lab.machines["a"].go_on())[1]


async def test_a_machine_that_was_removed_is_forgotten(lab: Lab, monkeypatch: pytest.MonkeyPatch) -> None:
    assert await lab.steps("a") == ["lock"]
    lab.server.txn([], [op_delete(LOCK), op_delete(lab.keys.presence("c"))], [])
    assert await lab.steps("a") == ["wait"]
    monkeypatch.setattr(reboot, "now", lambda: 1e6 + reboot.REMEMBERED)
    assert await lab.steps("a") == ["lock"]


async def test_a_member_of_etcd_that_is_no_machine_has_the_same_lock_and_no_drain(lab: Lab) -> None:
    lab.machines["m"] = replace(lab.machine("m"), in_fleet=False)
    lab.server.txn([], [op_delete(lab.keys.presence("m"))], [])
    assert await lab.steps("m", 2) == ["lock", "reboot"]
    assert await lab.steps("a") == ["wait"]
    reboot.REQUEST.unlink()
    assert await lab.steps("m", 2) == ["release", "rest"]
