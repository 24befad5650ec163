# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What reaches people outside the cluster: whole machines in virtual time, with a command that tests can break."""

import asyncio
import errno
from collections.abc import AsyncIterator
from dataclasses import replace
from pathlib import Path
from unittest.mock import AsyncMock

import pytest
from aiohttp import test_utils, web
from fakes import FakeMachine
from memory_etcd import Server
from support.wait import wait_async

from flotilla import etcd as e
from flotilla.fleetd.leader import alarms, notices, notifier
from flotilla.runtime.state_files import StateFiles
from flotilla.runtime.tasks import cancel_and_wait

pytestmark = pytest.mark.usefixtures("virtual_time")

NO_SPACE = e.Unreachable("https://memory says: etcdserver: mvcc: database space exceeded")


class Host(FakeMachine):
    """A machine with a notifier. Its command and its heartbeat are named by its letter; "c" is no member of etcd."""

    async def start(self) -> None:
        await super().start()
        letter = self.id[0]
        lasting = StateFiles(self.directory.with_suffix(".disk"))
        self.sender = alarms.Sender(letter, letter, lasting, is_member=letter != "c")
        login = self.directory / "motd"
        self.notifier = notifier.Notifier(self.leader, self.presence, AsyncMock(), login, self.sender, letter)
        self.tasks += map(asyncio.create_task, (self.notifier.follow(), self.notifier.run(), self.notifier.beat()))

    async def end(self, is_final: bool) -> None:
        """As ``Daemon`` does."""
        if is_final:
            await self.notifier.announce_shutdown()
        await self.notifier.hand_over()
        await self.leader.resign()
        await (self.presence.withdraw() if is_final else self.presence.outlast_restart())
        await (self.die() if is_final else self.crash())


class Cluster:
    """``lines``: what the command has taken. ``broken``: the hosts on which it fails. ``seconds``: that it takes."""

    def __init__(self, folder: Path) -> None:
        self.server = Server()
        self.hosts = self.a, self.b, self.c = [Host(letter, self.server, folder / letter, ttl=5) for letter in "abc"]
        self.lines: list[str] = []
        self.broken, self.seconds, self.calls, self.beats = "", 0.0, 0, 0
        self.is_full = False
        self.problems: list[notices.Notice] = []

    async def run_command(self, host: str, text: str) -> bool:
        self.calls += 1
        if host in self.broken:
            return False
        self.lines += text.splitlines()
        await asyncio.sleep(self.seconds)
        return True

    async def send_heartbeat(self, _host: str) -> str:
        self.beats += 1
        return ""

    async def is_beating(self) -> bool:
        before = self.beats
        await asyncio.sleep(75)
        return self.beats > before

    def fail(self, *names: str) -> None:
        self.problems = [notices.Notice("unit", name, name) for name in names]

    def get_leader(self) -> Host:
        return next(host for host in self.hosts if host.leader.leading and host.tasks)

    def cut(self, is_cut: bool) -> None:
        for host in self.hosts:
            host.etcd.down = is_cut


@pytest.fixture
async def cluster(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> AsyncIterator[Cluster]:
    made = Cluster(tmp_path)
    txn, grant = made.server.txn, made.server.grant

    def refuse_puts(compares, success, failure):
        if made.is_full and any("requestPut" in operation for operation in success):
            raise NO_SPACE
        return txn(compares, success, failure)

    def refuse_leases(ttl):
        if made.is_full:
            raise NO_SPACE
        return grant(ttl)

    monkeypatch.setattr(made.server, "txn", refuse_puts)
    monkeypatch.setattr(made.server, "grant", refuse_leases)
    monkeypatch.setattr(alarms, "run_command", made.run_command)
    monkeypatch.setattr(alarms, "send_heartbeat", made.send_heartbeat)
    monkeypatch.setattr(notices, "of_units", lambda _records: made.problems)
    for host in made.hosts:
        await host.start()
        await wait_async("a leader", 10, lambda: made.a.leader.leading)
    await asyncio.sleep(15)
    yield made
    await cancel_and_wait(*(asyncio.all_tasks() - {asyncio.current_task()}))


@pytest.mark.parametrize("letter", "ab", ids=["the leader", "another"])
async def test_a_death_is_told_within_a_minute_also_soon_after_a_reboot(cluster: Cluster, letter: str) -> None:
    host = getattr(cluster, letter)
    if letter == "b":
        await host.end(is_final=True)
        await host.boot_again()
        await asyncio.sleep(20)
    await host.die()
    await asyncio.sleep(50)
    (line,) = cluster.lines
    assert line.startswith(f"new: machine {letter * 8}.../{host.ip} is gone")


async def test_a_machine_that_has_shut_down_gets_ten_minutes(cluster: Cluster) -> None:
    await cluster.a.end(is_final=True)
    await asyncio.sleep(580)
    assert cluster.lines == []
    await asyncio.sleep(60)
    assert ["is gone" in line for line in cluster.lines] == [True]


async def test_an_ordinary_day_sends_nothing_twice_and_raises_no_alarm(cluster: Cluster) -> None:
    names = [f"web@{number}" for number in range(120)]  # more than the list has
    cluster.seconds = 4
    cluster.fail(*names)
    await wait_async("the command runs", 20, lambda: cluster.lines)
    cluster.problems = [replace(problem, lasts=notices.LATER) for problem in cluster.problems]
    for is_reboot in (False, True, False):
        leader = cluster.get_leader()
        await leader.end(is_reboot)
        await asyncio.sleep(100 if is_reboot else 3)
        await leader.boot_again()
        await asyncio.sleep(30)
    assert await cluster.is_beating()
    assert sorted(cluster.lines) == sorted(f"new: {name}" for name in names)


async def test_a_full_etcd_is_told_first_and_once_and_stops_the_heartbeat(cluster: Cluster) -> None:
    cluster.is_full = True
    await asyncio.sleep(20)
    assert not await cluster.is_beating()
    cluster.fail("web")
    await asyncio.sleep(30)
    assert [line[:17] for line in cluster.lines] == ["new: etcd is full", "new: web"]
    assert cluster.a.notifier.notices[0].text.startswith("etcd is full")
    cluster.is_full = False
    assert await cluster.is_beating()
    assert [line[:18] for line in cluster.lines[2:]] == ["over: etcd is full"]


async def test_members_tell_of_a_full_etcd_in_which_nobody_can_lead(cluster: Cluster) -> None:
    cluster.is_full = True
    await cluster.a.die()
    await asyncio.sleep(60)
    assert [line[:17] for line in cluster.lines] == ["new: etcd is full"]


async def test_a_lost_quorum_is_told_by_members_until_it_arrives_and_not_after_a_restart(cluster: Cluster) -> None:
    cluster.cut(True)
    await asyncio.sleep(15)
    cluster.cut(False)
    await asyncio.sleep(30)
    assert cluster.calls == 0, "an election is no outage"
    cluster.broken = "abc"
    cluster.cut(True)
    await asyncio.sleep(60)
    await cluster.a.die()  # its disk has the message
    await cluster.a.boot_again()
    cluster.cut(True)
    cluster.broken = ""
    await asyncio.sleep(70)
    await cluster.b.restart()
    cluster.cut(True)
    await asyncio.sleep(60)
    assert sorted(line.split(" of ")[0] for line in cluster.lines) == [f"new: {x} reaches no quorum" for x in "ab"]
    cluster.cut(False)
    await asyncio.sleep(60)
    assert sorted(line.split(" of ")[0] for line in cluster.lines[2:]) == [f"over: {x} reaches no quorum" for x in "ab"]


async def test_an_alarm_goes_out_from_memory(cluster: Cluster, monkeypatch: pytest.MonkeyPatch) -> None:
    def refuse(*_arguments: object) -> None:
        raise OSError(errno.EROFS, "Read-only file system")

    monkeypatch.setattr(StateFiles, "write", refuse)
    cluster.fail("web")
    await asyncio.sleep(40)
    await cluster.a.end(is_final=False)
    await cluster.a.boot_again()
    await asyncio.sleep(40)
    assert cluster.lines == ["new: web"]


@pytest.mark.parametrize("how", ["dies", "restarts"])
async def test_the_next_leader_sends_what_the_last_one_could_not(cluster: Cluster, how: str) -> None:
    cluster.broken = "a"
    cluster.fail("web")
    await asyncio.sleep(20)
    cluster.fail()
    await asyncio.sleep(110)
    assert [notice.kind for notice in cluster.b.notifier.notices] == ["command"]
    await (cluster.a.die() if how == "dies" else cluster.a.end(is_final=False))
    await asyncio.sleep(15)
    cluster.broken = ""
    await cluster.a.boot_again()
    await asyncio.sleep(40)
    assert cluster.lines == ["new: web", "over: web"]


async def test_the_heartbeat_pauses_while_a_message_is_overdue(cluster: Cluster) -> None:
    cluster.broken = "abc"
    cluster.fail("web")
    assert await cluster.is_beating()
    await asyncio.sleep(545)
    assert not await cluster.is_beating()
    assert cluster.calls == 4, "it backs off"
    cluster.broken = ""
    await wait_async("the message", alarms.RETRY_MOST, lambda: cluster.lines, pause=5)
    assert cluster.lines[0].startswith("new: web (undelivered since 20")
    assert await cluster.is_beating()


async def test_the_leader_tells_of_a_member_whose_alarms_wait(cluster: Cluster) -> None:
    cluster.broken, cluster.b.etcd.down = "b", True
    await asyncio.sleep(45)
    cluster.b.etcd.down = False
    await asyncio.sleep(630)
    assert cluster.lines[-1].endswith(alarms.UNDELIVERED)


async def test_a_heartbeat_says_why_it_failed_but_not_its_url(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    async def answer(request: web.Request) -> web.Response:
        await asyncio.sleep(3 * (request.match_info["how"] == "hangs"))
        return web.Response(status=200 if request.match_info["how"] == "good" else 404)

    async def send(url: object) -> str:
        await asyncio.to_thread((tmp_path / "url").write_text, f"{url}\n")
        return await alarms.send_heartbeat(str(tmp_path / "url"))

    app = web.Application()
    app.router.add_get("/canary/{how}", answer)
    async with test_utils.TestServer(app) as server:
        good = server.make_url("/canary/good")
        assert await send(good) == ""
        assert await send(server.make_url("/canary/unknown")) == "it answers with status 404"
        monkeypatch.setattr(alarms, "HEARTBEAT_TIMEOUT", 0.5)
        assert await send(server.make_url("/canary/hangs")) == "it does not answer within 0.5 s"
    for failure in (await send(good), await send("canary")):
        assert failure
        assert "canary" not in failure
