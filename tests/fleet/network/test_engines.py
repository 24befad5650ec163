# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The network holds whatever the engine's version and firewall backend are. docker 29 is played."""

import asyncio
import json
import os
import stat
import subprocess
import sys
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import Any
from unittest.mock import AsyncMock, patch

import pytest
from aiohttp import web
from network_views import PEERS
from support import debian
from support.wait import wait_async

from flotilla.supervisor import engine, engine_network, vitals

MODE = "com.docker.network.bridge.gateway_mode_ipv4"
OLD = {"ServerVersion": "20.10.24+dfsg1"}
NEW = {"ServerVersion": "28.5.2", "FirewallBackend": {"Driver": "iptables"}}
NFTABLES = {"ServerVersion": "29.1.3", "FirewallBackend": {"Driver": "nftables"}}


class PlayedEngine(engine.Engine):
    """Has one network at most, and counts how many it has made."""

    def __init__(self, info: engine.Json) -> None:
        self.info, self.made = info, 0
        self.network: engine.Json = {}

    async def _ask(self, method: str, path: str, body: engine.Json | None = None, **_query: str) -> Any:
        if method != "GET":
            assert not self.network.get("Containers"), "docker refuses this"
            self.network, self.made = body or {}, self.made + bool(body)
        return self.info if path == "/info" else self.network or None


@pytest.fixture(autouse=True)
def _is_docker(monkeypatch: pytest.MonkeyPatch, tmp_path_factory: pytest.TempPathFactory) -> None:
    path = tmp_path_factory.mktemp("run") / "sock"
    os.mknod(path, stat.S_IFSOCK)
    monkeypatch.setattr(engine, "SOCKET", str(path))
    monkeypatch.setattr(engine, "is_podman", lambda: False)


async def changed(before: engine.Json, after: engine.Json, **network: object) -> tuple[PlayedEngine, str]:
    """Return an engine that has made its network in one version and started in another, and the error."""
    played = PlayedEngine(before)
    await played.ensure_network(PEERS["a"], 1500)
    played.info, played.network = after, {**played.network, **network}
    return played, await played.ensure_network(PEERS["a"], 1500)


@pytest.mark.parametrize(
    ("before", "after", "made", "mode"),
    [(OLD, NEW, 2, "nat-unprotected"), (NEW, OLD, 2, None), (NEW, NFTABLES, 1, "nat-unprotected"), (OLD, OLD, 1, None)],
)
async def test_an_unused_network_is_made_anew_if_the_engine_needs_other_options(
    before: engine.Json, after: engine.Json, made: int, mode: str | None
) -> None:
    played, error = await changed(before, after)
    assert (error, played.made, played.network["Options"].get(MODE)) == ("", made, mode)


async def test_a_network_in_use_stays_and_what_no_rule_can_repair_is_named() -> None:
    assert (await changed(OLD, NEW, Containers={"id": {}}))[1] == ""
    assert "reboot" in (await changed(OLD, NFTABLES, Containers={"id": {}}))[1]


@asynccontextmanager
async def keeping(played: PlayedEngine) -> AsyncIterator[tuple[engine_network.EngineNetwork, vitals.Vitals]]:
    """Yield the network of a machine without containers, once it is made, and the machine's vitals."""
    network = engine_network.EngineNetwork(played, lambda: PEERS["a"], lambda: False, AsyncMock())
    health = vitals.Vitals(AsyncMock(), lambda: network.problem, lambda: False, AsyncMock(), lambda: None)
    with (
        patch.object(engine_network, "LOOK_SECONDS", 0.01),
        patch.object(engine_network.mesh, "uplink_mtu", AsyncMock(return_value=1500)),
        patch.multiple(vitals, LOOK_SECONDS=0.01, LASTS=0.02, RECOVERY_FIRST=0.02, SOCKET=engine.SOCKET),
    ):
        tasks = [*map(asyncio.ensure_future, (network.job.run(), network.watch(), health._watch_engine()))]
        try:
            assert await network.job.done() == ""
            yield network, health
        finally:
            for task in tasks:
                task.cancel()
            await asyncio.wait(tasks)


async def test_a_network_that_was_pruned_is_made_again() -> None:
    async with keeping(played := PlayedEngine(OLD)) as (network, health):
        played.network = {}
        await wait_async("the network", 5, lambda: played.network and network.subnet)
        assert (played.made, health.faults) == (2, {})


async def test_a_machine_has_a_fault_while_its_network_cannot_be_made() -> None:
    async with keeping(played := PlayedEngine(OLD)) as (_network, health):
        played.network = {"IPAM": {"Config": []}}
        faults = await wait_async("the fault", 5, lambda: health.faults)
        assert faults["engine"].endswith("has a network flotilla of somebody else: remove it")
        assert not health.has_no_engine  # for which containers would be stopped by signals
        played.network = {}
        await wait_async("its end", 10, lambda: played.network and not health.faults)


# what podman 4.3.1 has answered to the inspection of a container that was removed meanwhile
REMOVED = 500, {"cause": "no such container", "message": "container a5f4 does not exist in database: no such container"}


@asynccontextmanager
async def play_answers(answers: list[tuple[int, object]]) -> AsyncIterator[engine.Engine]:
    """Yield the client of an engine that takes the status and the body of each answer from this list."""

    async def answer(request: web.BaseRequest) -> web.Response:
        if request.path == "/_ping":
            return web.Response()
        status, body = answers.pop(0)
        return web.json_response(body, status=status)

    runner, client = web.ServerRunner(web.Server(answer)), engine.Engine()
    await runner.setup()
    await web.UnixSite(runner, engine.SOCKET).start()
    try:
        yield client
    finally:
        await client.close()
        await runner.cleanup()


async def test_a_container_that_is_removed_during_a_read_is_gone_and_no_error() -> None:
    async with play_answers([REMOVED, (404, {}), REMOVED, REMOVED, (200, [{"Id": "bf31"}])]) as client:
        assert await client.inspect("a5f4") is None
        assert await client.containers() == ["bf31"]


async def test_an_error_that_lasts_is_raised_and_no_change_is_repeated() -> None:
    async with play_answers([(500, "damaged")] * 3 + [(500, "busy"), (200, {})]) as client:
        with pytest.raises(OSError, match=r"^the container engine refuses: .damaged.$"):
            await client.inspect("a5f4")
        with pytest.raises(OSError, match=r"^the container engine refuses: .busy.$"):
            await client.remove_network()


# Runs in a namespace that stands for a machine, and makes three more: another machine's container, one of its own, and
# one in another of docker's networks. Its input is a script that changes iptables, and the connections to try then.
MACHINE = r"""
import asyncio, json, subprocess, sys
from network_views import SETTINGS
from flotilla.supervisor.network import kernel

ENDS = {"flotilla-mesh": "10.68.1", "flotilla0": "10.68.0", "docker0": "172.17.0"}
SERVE = "import socket, sys; s = socket.create_server(('', 80)); print(flush=True); sys.stdin.read()"
CALL = "import socket, sys; socket.create_connection((sys.argv[1], 80), 2)"
kernel._SYSCTLS = ("net/ipv4/ip_forward",)
def sh(script):
    return subprocess.run(["sh", "-ec", script], check=True, stdout=subprocess.PIPE, text=True).stdout
def reaches(source, target):
    call = ["nsenter", f"--net=/proc/{ends[source].pid}/ns/net", sys.executable, "-Sc", CALL, f"{ENDS[target]}.2"]
    return not subprocess.run(call, stderr=subprocess.DEVNULL).returncode

ends, found = {}, []
for name, net in ENDS.items():
    end = ends[name] = subprocess.Popen(["unshare", "--net", sys.executable, "-Sc", SERVE], stdin=-1, stdout=-1)
    end.stdout.readline()
    sh(f"ip link add {name} up type veth peer eth0 netns {end.pid}; ip addr add {net}.1/24 dev {name}")
    for words in (f"addr add {net}.2/24 dev eth0", "link set eth0 up", f"route add default via {net}.1"):
        sh(f"nsenter --net --target {end.pid} ip {words}")
script, pairs = json.load(sys.stdin)
asyncio.run(kernel.Kernel(SETTINGS).prepare())
sh(script)
asyncio.run(kernel.Kernel(SETTINGS).prepare())
once = sh("iptables -S; iptables -t raw -S")
asyncio.run(kernel.Kernel(SETTINGS).prepare())
assert sh("iptables -S; iptables -t raw -S") == once
assert "-A INPUT -d 224.0.0.218/32 ! -p udp -j ACCEPT" in once, "VRRP"
print(json.dumps([reaches(*pair) for pair in pairs]))
asyncio.run(kernel.remove(SETTINGS))
assert "flotilla-mesh" not in sh("iptables-save")
"""
# what docker 28.5.2 adds at its start for a network that an older one has made
DOCKER_28 = """
iptables -P FORWARD DROP; iptables -N DOCKER-FORWARD; iptables -N DOCKER-USER
iptables -I FORWARD -j DOCKER-FORWARD; iptables -I FORWARD -j DOCKER-USER
iptables -A DOCKER-FORWARD -m conntrack --ctstate RELATED,ESTABLISHED -j ACCEPT
iptables -A DOCKER-FORWARD ! -i flotilla0 -o flotilla0 -j DROP
iptables -A DOCKER-FORWARD ! -i docker0 -o docker0 -j DROP
iptables -t raw -A PREROUTING -d 10.68.0.2 ! -i flotilla0 -j DROP
"""
# with its nftables backend docker has no rule in iptables, where ufw drops what is forwarded
UFW_ALONE = "iptables -P FORWARD DROP; iptables -A FORWARD -j REJECT"
IN, OUT, ASIDE, INTRUDER = (
    *(("flotilla-mesh", "flotilla0"), ("flotilla0", "flotilla-mesh")),
    *(("flotilla0", "docker0"), ("docker0", "flotilla0")),
)


@pytest.mark.root
@pytest.mark.parametrize(
    ("script", "expected"),
    [(DOCKER_28, {IN: True, OUT: True, ASIDE: False}), (UFW_ALONE, {IN: True, OUT: True, INTRUDER: False})],
    ids=["docker-28", "nftables-backend-and-ufw"],
)
def test_containers_of_two_machines_reach_each_other_and_nothing_else_is_opened(
    script: str, expected: dict[tuple[str, str], bool]
) -> None:
    debian.install("nftables", "iptables", "iproute2")
    done = subprocess.run(
        ["unshare", "--net", sys.executable, "-c", MACHINE],
        input=json.dumps([script, list(expected)]),
        env={"PATH": f"{os.environ['PATH']}:/usr/sbin", "PYTHONPATH": os.pathsep.join(sys.path)},
        capture_output=True,
        text=True,
        timeout=120,
        check=False,
    )
    assert done.returncode == 0, done.stderr
    assert json.loads(done.stdout) == list(expected.values())
