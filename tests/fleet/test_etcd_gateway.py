# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""etcd for applications, with a real etcd behind the gateway, and etcd's own etcdctl and plain JSON before it."""

import asyncio
import base64
import os
import socket
import subprocess
import threading
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
import requests
from support import debian
from support.etcd import EtcdProcess
from support.wait import wait

from flotilla.common.config import Config
from flotilla.etcd import Etcd, ForeignCluster, Unreachable
from flotilla.fleetd.etcd_gateway import budget, gateway, main
from flotilla.fleetd.etcd_gateway.server import Server
from flotilla.messages.gateway_handover import USERS_FILE
from flotilla.supervisor.network import gateway_unit

#: Bytes a second. At the real rate, which writes are refused depends on how long the earlier ones took.
NO_REFILL = 0.001


class Client:
    def __init__(self, url: str, etcdctl: Path) -> None:
        self.url, self.command = url, [str(etcdctl), f"--endpoints={url}", "--command-timeout=20s"]

    def ctl(self, *words: str, stdin: str = "", fails: bool = False) -> str:
        done = subprocess.run([*self.command, *words], input=stdin, capture_output=True, text=True, check=False)
        assert bool(done.returncode) == fails, done.stderr
        return done.stderr if fails else done.stdout

    def post(self, path: str, **body: Any) -> dict[str, Any]:
        return dict(requests.post(f"{self.url}/v3/{path}", json=body, timeout=20).json())


def b64(text: str) -> str:
    return base64.b64encode(text.encode()).decode()


@pytest.fixture
def clients(etcd_process: EtcdProcess, tmp_path: Path) -> Iterator[list[Client]]:
    """Of two applications, the name of one the beginning of the other's; of a service without etcd; and of etcd."""
    names = [tmp_path.name, f"{tmp_path.name}0", ""]
    listeners, loop, stop = (
        [socket.create_server(("127.0.0.1", 0)) for _ in names],
        asyncio.new_event_loop(),
        asyncio.Event(),
    )

    async def accept(listener: socket.socket, server: Server) -> None:
        listener.setblocking(False)
        async with asyncio.TaskGroup() as group:
            while True:
                group.create_task(server.serve((await loop.sock_accept(listener))[0], ""))

    async def serve() -> None:
        etcd = Etcd([etcd_process.url], timeout=20)
        etcd.cluster.most_answer_bytes = gateway.ANSWER_BYTES
        servers = [Server(lambda _address, name=name: name, lambda: etcd) for name in names]
        tasks = [asyncio.create_task(accept(*pair)) for pair in zip(listeners, servers, strict=True)]
        await stop.wait()
        await asyncio.sleep(0.2)
        for task in (others := asyncio.all_tasks() - {asyncio.current_task()}) | {*tasks}:
            task.cancel()
        await asyncio.gather(*others, return_exceptions=True)
        await etcd.close()

    (thread := threading.Thread(target=loop.run_until_complete, args=(serve(),))).start()
    urls = [*(f"http://127.0.0.1:{one.getsockname()[1]}" for one in listeners), etcd_process.url]
    yield [Client(url, debian.program("etcdctl", "etcd-client")) for url in urls]
    loop.call_soon_threadsafe(stop.set)
    thread.join()
    for one in (loop, *listeners):
        one.close()


def test_an_application_sees_and_deletes_only_its_own_keys(clients: list[Client], tmp_path: Path) -> None:
    one, other, _none, etcd = clients
    for client, value in ((one, "ours"), (other, "theirs"), (etcd, "fleet's")):
        client.ctl("put", "/flag", value)
    assert one.ctl("get", "", "--from-key").split() == ["/flag", "ours"]
    assert etcd.ctl("get", "--print-value-only", f"/flotilla/applications/{tmp_path.name}//flag") == "ours\n"
    everything = {"key": b64("\0"), "rangeEnd": b64("\0")}
    nested = one.post("kv/txn", success=[{"request_txn": {"success": [{"requestRange": everything}]}}])
    (found,) = nested["responses"][0]["response_txn"]["responses"][0]["response_range"]["kvs"]
    assert (found["key"], found["value"]) == (b64("/flag"), b64("ours"))
    assert one.ctl("txn", stdin='value("/flag") = "ours"\n\ndel "" --from-key\n\n\n').split() == ["SUCCESS", "1"]
    assert [client.ctl("get", "--print-value-only", "/flag") for client in (other, etcd)] == ["theirs\n", "fleet's\n"]
    one.ctl("endpoint", "health")


def test_leases_of_others_cannot_be_touched(clients: list[Client]) -> None:
    one, other, _none, etcd = clients
    for lease in (client.ctl("lease", "grant", "60").split()[1] for client in (other, etcd)):
        for words in (("lease", "revoke", lease), ("put", "a", "b", f"--lease={lease}")):
            assert "lease not found" in one.ctl(*words, fails=True)
    own = one.ctl("lease", "grant", "60").split()[1]
    one.ctl("put", "held", "yes", f"--lease={own}")
    assert "TTL(60)" in one.ctl("lease", "keep-alive", "--once", own)
    assert "keys([held])" in one.ctl("lease", "timetolive", "--keys", own)
    assert one.post("lease/keepalive", ID=int(own, 16))["result"]["TTL"] == "60"
    one.ctl("lease", "revoke", own)
    assert one.ctl("get", "held") == ""


@pytest.mark.parametrize("words", ["compact 1", "defrag", "lease list", "member remove 1", "user list"])
def test_what_is_about_the_cluster_is_not_offered(clients: list[Client], words: str) -> None:
    assert "no other calls" in clients[0].ctl(*words.split(), fails=True)


def test_a_service_without_etcd_gets_no_answer(clients: list[Client]) -> None:
    with pytest.raises(requests.ConnectionError):
        clients[2].post("kv/range", key=b64("a"))


def test_a_lock_passes_from_one_holder_to_the_next(clients: list[Client], tmp_path: Path) -> None:
    one, log = clients[0], tmp_path / "log"
    script = f"echo in >>{log}; sleep 0.5; echo out >>{log}"
    holders = [subprocess.Popen([*one.command, "lock", "turn", "--", "sh", "-c", script]) for _ in range(3)]
    assert [holder.wait(60) for holder in holders] == [0, 0, 0]
    assert log.read_text().split() == ["in", "out"] * 3


def test_a_watch_in_json_has_the_changes_of_its_own_keys(clients: list[Client]) -> None:
    one, other = clients[:2]
    body = {"create_request": {"key": b64("a"), "range_end": b64("\0")}}
    with requests.post(f"{one.url}/v3/watch", json=body, stream=True, timeout=20) as response:
        lines = response.iter_lines()
        assert b'"created": true' in next(lines)
        other.ctl("put", "b", "theirs")
        one.ctl("put", "c", "ours")
        assert f'"key": "{b64("c")}"'.encode() in next(lines)


def test_an_application_cannot_fill_etcd(clients: list[Client], monkeypatch: pytest.MonkeyPatch) -> None:
    one, other = clients[:2]
    monkeypatch.setattr(gateway, "QUOTA", 500_000)
    value = os.urandom(100_000).hex()
    for key in "ab":
        one.ctl("put", key, stdin=value)
    assert one.ctl("get", "--print-value-only", "a") == f"{value}\n"
    assert "delete some keys" in one.post("kv/put", key=b64("c"), value=b64(value))["message"]
    one.ctl("del", "a")
    wait("room", 10, lambda: "header" in one.post("kv/put", key=b64("c"), value=b64(value)))
    monkeypatch.setattr(gateway, "QUOTA", 2**30)
    monkeypatch.setattr(gateway, "RATE", NO_REFILL)
    answers = [other.post("kv/put", key=b64("c"), value=b64(value)) for _ in range(30)]
    assert [answer.get("message") for answer in answers] == [None] * 21 + ["etcdserver: too many requests"] * 9


def test_small_requests_for_much_work_are_bounded(clients: list[Client], monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(gateway, "RATE", NO_REFILL)
    one, everything = clients[0], {"request_range": {"key": b64("\0"), "range_end": b64("\0")}}
    assert (
        "too many operations"
        in one.post("kv/txn", success=[{"request_txn": {"success": [everything] * 3}}] * 3)["message"]
    )
    assert "too long" in one.post("lease/grant", TTL=8 * 86400)["message"]
    one.ctl("put", "a", "b")
    answers = [one.post("kv/put", key=b64("a"), ignore_value=True) for _ in range(6)]
    assert [answer.get("message") for answer in answers] == [None] * 4 + ["etcdserver: too many requests"] * 2


async def test_a_watch_ends_when_the_machine_replaces_its_client(etcd_process: EtcdProcess) -> None:
    """It stayed open and silent, and Patroni went on following a primary that had died."""
    etcd = Etcd([etcd_process.url], timeout=20)
    answers = etcd.watch_answers({"create_request": {"key": b64("a")}})
    assert (await anext(answers))["created"]
    waiting = asyncio.ensure_future(anext(answers))
    await asyncio.sleep(0.1)
    await etcd.close()
    with pytest.raises(Unreachable):
        await asyncio.wait_for(waiting, 10)


def test_answers_are_not_read_beyond_their_bounds(clients: list[Client], monkeypatch: pytest.MonkeyPatch) -> None:
    one, key = clients[0], {"key": b64("a")}
    one.ctl("put", "a", stdin="x" * 700_000)
    assert "ask for less" in one.post("kv/txn", success=[{"request_range": key}] * 20)["message"]
    # enough for the value, and not for its base64 while that arrives
    monkeypatch.setattr(budget, "MOST_HELD", 750_000)
    watch = {"create_request": {**key, "start_revision": one.post("kv/range", **key)["kvs"][0]["mod_revision"]}}
    with requests.post(f"{one.url}/v3/watch", json=watch, stream=True, timeout=20) as response:
        lines = response.iter_lines(1 << 16)
        assert b'"created": true' in next(lines)
        assert b"too many requests" in next(lines)


@pytest.fixture
def systemctl(monkeypatch: pytest.MonkeyPatch) -> list[str]:
    """Gets the verb of each call."""
    verbs = []

    async def run(*words: str) -> None:
        verbs.append(words[1])

    monkeypatch.setattr(gateway_unit, "run", run)
    return verbs


async def test_it_runs_only_while_needed_and_gets_only_the_machines_password(
    tmp_path: Path, systemctl: list[str]
) -> None:
    passwords, folder = tmp_path / "passwords", tmp_path / "run"
    passwords.write_text("machine=m:first api=a:of-the-api engine=e:of-the-engine")
    folder.mkdir()
    unit = gateway_unit.GatewayUnit(folder, lambda: Config(etcd_credentials=str(passwords)))
    await unit.apply({})
    assert systemctl == []

    for users in ({"10.68.0.2": "shop"}, {"10.68.0.3": "blog"}):
        await unit.apply(users)
    assert systemctl == ["restart"]
    assert [main.find_application(folder / USERS_FILE, f"10.68.0.{number}") for number in (2, 3)] == ["", "blog"]
    texts = {path: path.read_text() for path in folder.iterdir()}
    assert [path.stat().st_mode & 0o777 for path, text in texts.items() if "first" in text] == [0o600]
    assert not any("of-the-" in text for text in texts.values())

    passwords.write_text(passwords.read_text().replace("first", "second"))
    await unit.apply(users)
    await gateway_unit.GatewayUnit(folder, Config).apply({})  # after a restart of the supervisor
    assert (systemctl, [*folder.iterdir()]) == (["restart", "restart", "stop"], [])


@pytest.mark.usefixtures("systemctl")
async def test_it_goes_on_after_etcd_was_restored(etcd_process: EtcdProcess, tmp_path: Path) -> None:
    await gateway_unit.GatewayUnit(tmp_path, lambda: Config(etcd_servers=(etcd_process.url,))).apply({"": "shop"})
    upstream = main.Upstream(tmp_path)
    upstream.get_client().cluster.id = 1  # that of the cluster before
    with pytest.raises(ForeignCluster):
        await upstream.get_client().get("a")
    assert await upstream.get_client().get("a") is None
    await upstream.get_client().close()
