# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Alarms of fleetd and of ``fleetd --member`` as they are wired, with an etcd in memory and without systemd."""

import asyncio
import time
from collections.abc import AsyncIterator
from pathlib import Path
from unittest.mock import AsyncMock

import pytest
from memory_etcd import Server, key_of
from memory_gateway import serving
from support.wait import wait_async

from flotilla import etcd as e
from flotilla.common.config import load
from flotilla.common.unit.faults import Health
from flotilla.fleetd import daemon
from flotilla.fleetd.agent.quadlets import Quadlets
from flotilla.fleetd.leader import alarms
from flotilla.fleetd.maintenance import health, member
from flotilla.runtime.state_files import StateFiles
from flotilla.runtime.tasks import cancel_and_wait
from flotilla.store.keys import Keys


async def rest(*_arguments: object) -> None:
    await asyncio.Event().wait()


class Cluster:
    """``lines``: what the command has taken. ``refusal``: etcd's answer to writes of keys below ``refused``."""

    def __init__(self, folder: Path, server: Server, url: str, monkeypatch: pytest.MonkeyPatch) -> None:
        self.folder, self.server, self.url, self.monkeypatch = folder, server, url, monkeypatch
        self.lines: list[str] = []
        self.is_broken = False
        self.unhealthy: tuple[str, ...] = ()
        self.refused, self.refusal = "none", e.EtcdError("etcdserver: permission denied", e.FORBIDDEN)
        self.running: dict[str, tuple[daemon.Daemon, asyncio.Task[None]]] = {}

    async def run_command(self, _path: str, text: str) -> bool:
        self.lines += [] if self.is_broken else text.splitlines()
        return not self.is_broken

    async def follow_health(self, tell) -> None:
        tell(Health(unhealthy=self.unhealthy))
        await rest()

    def configure(self, letter: str):
        """Return a host's settings, and give the next service what systemd would."""
        folder = self.folder / letter
        (folder / "units").mkdir(parents=True, exist_ok=True)
        (folder / "conf").write_text(
            f"etcd_servers={self.url}\netcd_key_prefix=/t/\npublic_ip=192.0.2.{ord(letter)}\nsocket={folder}/socket\n"
            f"units_directory={folder}/units\nstate_directory={folder}/run\nnotify_command={folder}/notify\n"
            "etcd_member=true\nagent_ttl=15s\n"
        )
        self.monkeypatch.setattr(daemon, "read_machine_id", lambda: letter * 32)
        self.monkeypatch.setenv("STATE_DIRECTORY", f"{folder}/var/updates:{folder}/var/alarms")
        return load(folder / "conf")[0]

    async def start(self, letter: str) -> None:
        fleetd = daemon.Daemon(self.configure(letter), self.folder / letter / "conf")
        self.running[letter] = fleetd, asyncio.create_task(fleetd.run())
        await wait_async("it is present", 10, lambda: fleetd.presence.lease)

    async def stop(self, letter: str, is_final: bool) -> None:
        fleetd, task = self.running.pop(letter)
        fleetd._is_final_stop = AsyncMock(return_value=is_final)
        fleetd._stop.set()
        await asyncio.wait_for(task, 5)


@pytest.fixture
async def cluster(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, virtual_time: object) -> AsyncIterator[Cluster]:
    server = Server()
    txn = server.txn

    def refuse(compares, success, failure):
        requests = (request for operation in success for request in operation.values())
        if any(key_of(request).startswith(made.refused) for request in requests):
            raise made.refusal
        return txn(compares, success, failure)

    async with serving(server) as url:
        made = Cluster(tmp_path, server, url, monkeypatch)
        monkeypatch.delenv("NOTIFY_SOCKET", raising=False)
        monkeypatch.setattr(server, "txn", refuse)
        monkeypatch.setattr(alarms, "run_command", made.run_command)
        monkeypatch.setattr(daemon.supervisor_client, "follow_health", made.follow_health)
        monkeypatch.setattr(daemon.Daemon, "_keep_systemd", rest)
        monkeypatch.setattr(daemon.Daemon, "_gives_last_copy", lambda _daemon: False)
        for part, name in ((daemon.Peers, "run"), (daemon.Rebooter, "run"), (Quadlets, "follow")):
            monkeypatch.setattr(part, name, rest)
        monkeypatch.setattr(health.HealthCheck, "look", AsyncMock())
        monkeypatch.setattr(health, "UNHEALTHY", f"{tmp_path}/unhealthy-")
        monkeypatch.setattr(health, "UNIT_WARNINGS", f"{tmp_path}/warning")
        monkeypatch.setattr(e.Etcd, "answering", AsyncMock(return_value={}))
        yield made
        for letter in list(made.running):
            await made.stop(letter, is_final=False)


async def test_a_restart_repeats_no_alarm_of_an_unhealthy_container(cluster: Cluster) -> None:
    cluster.unhealthy = ("web@1.service",)
    await cluster.start("a")
    await wait_async("the alarm", 150, lambda: cluster.lines, pause=5)
    for seconds in (50, 140):
        await cluster.stop("a", is_final=False)
        await cluster.start("a")
        await asyncio.sleep(seconds)
    (line,) = cluster.lines
    assert "web@1.service is unhealthy" in line
    assert (cluster.folder / "a/var/alarms/outbox.json").exists()


@pytest.mark.parametrize("is_allowed", [True, False])
async def test_a_shutdown_is_announced_and_goes_on_if_etcd_forbids_that(cluster: Cluster, is_allowed: bool) -> None:
    cluster.refused = "none" if is_allowed else "/t/away/"
    for letter in "ab":
        await cluster.start(letter)
    await asyncio.sleep(15)
    await cluster.stop("a", is_final=True)
    assert not cluster.server.select(Keys("/t/").presence("a" * 32))
    await asyncio.sleep(60)
    assert ["is gone" in line for line in cluster.lines] == ([] if is_allowed else [True])


async def test_a_member_tells_of_a_lost_quorum_once_also_over_a_restart(cluster: Cluster) -> None:
    def start() -> asyncio.Task[None]:
        return asyncio.create_task(daemon._without_units(cluster.configure("m"), None))

    running = start()
    await asyncio.sleep(40)
    assert cluster.lines == []
    cluster.refused, cluster.refusal = "/t/", e.EtcdError("etcdserver: no leader", e.UNAVAILABLE)
    cluster.is_broken = True
    await asyncio.sleep(45)
    await cancel_and_wait(running)
    cluster.is_broken, running = False, start()
    await asyncio.sleep(45)
    cluster.refused = "none"
    await asyncio.sleep(20)
    await cancel_and_wait(running)
    assert [(line.split()[0], "reaches no quorum" in line) for line in cluster.lines] == [
        ("new:", True),
        ("over:", True),
    ]


async def test_a_member_whose_alarms_wait_tells_the_leader(cluster: Cluster, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(alarms.outbox, "OVERDUE_SECONDS", 20)
    running = asyncio.create_task(daemon._without_units(cluster.configure("m"), None))
    cluster.refused, cluster.is_broken = "/t/", True
    await asyncio.sleep(40)
    cluster.refused = "none"
    await asyncio.sleep(member.TELL_SECONDS)
    await cancel_and_wait(running)
    (record,) = cluster.server.select(Keys("/t/").member("m" * 32))
    assert alarms.UNDELIVERED in record.value.decode()


def test_a_command_that_hangs_does_not_keep_fleetd_from_ending(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """A restart that takes a minute costs the machine its lease."""
    monkeypatch.setattr(alarms, "command_line", lambda _path, _text: ["sleep", "20"])
    sender = alarms.Sender("notify", "a", StateFiles(tmp_path), is_member=True)
    sender.outbox = alarms.outbox.post_own(sender.outbox, {"etcd full": "etcd is full"}, 0)
    begun = time.monotonic()
    asyncio.run(sender.flush(0.5))
    assert time.monotonic() - begun < 15
    assert sender.outbox.messages


@pytest.mark.parametrize(("words", "has_run"), [(["true"], True), (["false"], False), (["/none"], False)])
async def test_only_status_0_counts_as_sent(monkeypatch: pytest.MonkeyPatch, words: list[str], has_run: bool) -> None:
    monkeypatch.setattr(alarms, "command_line", lambda _path, _text: words)
    assert await alarms.run_command("notify", "new: web") is has_run
