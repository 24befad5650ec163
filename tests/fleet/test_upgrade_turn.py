# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Machines install updates one after the other, and never wait for ever."""

import asyncio
import os
import shlex
import subprocess
import time
from pathlib import Path
from typing import Any, cast

import pytest
from memory_etcd import MemoryEtcd, Server

from flotilla.etcd import Unreachable, op_delete, op_put
from flotilla.fleetd import daemon, main
from flotilla.fleetd.maintenance import health, upgrade_turn
from flotilla.fleetd.maintenance.reboot import LOCK, Members
from flotilla.fleetd.maintenance.upgrade_turn import LONGEST, NoTurnError, give_turn, prepare, take_turn
from flotilla.store.model import Machine

A, B = Machine("a", "10.0.0.1"), Machine("b", "10.0.0.2")


class Client(MemoryEtcd):
    """One that is asked for its member's health so many times in vain."""

    ill = 0

    async def confirm(self) -> None:
        if self.ill:
            self.ill -= 1
            raise Unreachable("no answer")


@pytest.fixture
def client(monkeypatch: pytest.MonkeyPatch) -> Any:
    monkeypatch.setattr(upgrade_turn, "LOOK_SECONDS", 0.01)
    return Client(Server())


def members(client: Any) -> Members:
    return Members(["https://10.0.0.1:2379"], lambda _urls: cast("Any", client))


async def test_one_machine_has_the_turn(client: Any) -> None:
    assert await take_turn(client, A)
    assert await take_turn(client, A), "the run before was killed"
    with pytest.raises(NoTurnError):
        await take_turn(client, B, patience=0.05)
    client.ill = 1
    await give_turn(client, B, members(client))
    assert LOCK in client.server.keys, "it was not b's"
    await give_turn(client, A, members(client))
    assert client.ill == 0
    assert await take_turn(client, B)


async def test_a_turn_ends_with_the_hour_when_its_machine_died(client: Any) -> None:
    assert await take_turn(client, A)
    client.server.tick(LONGEST)
    assert await take_turn(client, B)


async def test_no_update_while_a_machine_reboots(client: Any) -> None:
    client.server.txn([], [op_put(LOCK, "fleetd-10.0.0.1-a")], [])
    with pytest.raises(NoTurnError, match=r"fleetd-10\.0\.0\.1-a"):
        await take_turn(client, A, patience=0.05)
    await give_turn(client, A, members(client))
    assert LOCK in client.server.keys
    client.server.txn([], [op_delete(LOCK)], [])
    assert await take_turn(client, A)


async def test_updates_are_installed_while_the_cluster_is_down(client: Any) -> None:
    client.down = True
    assert not await take_turn(client, A, patience=0.05)
    await give_turn(client, A, members(client))


@pytest.fixture
def held(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.setattr(upgrade_turn, "HELD", tmp_path / "held")
    monkeypatch.setattr(upgrade_turn, "PROGRAMS", (tmp_path,))
    return tmp_path / "held"


def without(dead: str) -> Members:
    def connect(urls: Any) -> Any:
        member = Client(Server())
        member.ill = dead in urls[0]
        return member

    return Members([f"https://10.0.0.{number}:2379" for number in (1, 2, 3)], connect)


def test_etcd_is_updated_only_in_turn_and_while_the_other_members_are_well(client: Any, held: Path) -> None:
    asyncio.run(prepare(client, A, without(B.ip)))
    assert 'Unattended-Upgrade::Package-Blacklist { "etcd-"; };' in held.read_text()
    asyncio.run(prepare(client, A, without(A.ip)))
    assert not held.exists(), "a member that is down costs nothing, and the update may mend it"
    with pytest.raises(NoTurnError):
        asyncio.run(prepare(client, B, without("nobody"), patience=0.05))
    assert held.exists(), "a has the turn"
    os.utime(held, (0, time.time() - 3 * 86400))
    assert upgrade_turn.held_warnings()[0].startswith("updates have waited for 3 days")


@pytest.mark.parametrize(("error", "installs"), [(NoTurnError, False), (OSError, True)])
def test_apt_goes_on_after_any_failure_but_the_lack_of_a_turn(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, error: type[Exception], installs: bool
) -> None:
    async def fail(*_arguments: object) -> None:
        raise error

    monkeypatch.setattr(daemon, "_without_units", fail)
    monkeypatch.setattr(main, "configure_logging", lambda _verbosity: None)
    (tmp_path / "conf").touch()
    status = main.main(["--config", str(tmp_path / "conf"), "--upgrade-turn", "take"])
    drop_in = Path(__file__).parents[2] / "roles/fleet/templates/apt-daily-upgrade.conf.j2"
    (line,) = (one for one in drop_in.read_text().splitlines() if one.startswith("ExecStartPre="))
    words = shlex.split(line.partition("=")[2].replace("$$", "$").replace("{{ fleetd }}", f'sh -c "exit {status}"'))
    assert (status != 0, subprocess.call(words) == 0) == (True, installs)


def test_people_are_told_when_updates_of_etcd_wait_for_days(client: Any, held: Path) -> None:
    asyncio.run(prepare(client, A, without(B.ip)))
    assert health.machine_warnings(()) == []
    os.utime(held, (0, time.time() - 3 * 86400))
    asyncio.run(prepare(client, A, without(B.ip)))
    (warning,) = health.machine_warnings(())
    assert warning.startswith("updates of etcd have waited for 3 days (etcd is not healthy: no answer): ")
