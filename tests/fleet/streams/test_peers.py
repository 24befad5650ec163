# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Streams between two fleetds on loopback, with real TLS and a real etcd."""

import asyncio
import socket
from collections.abc import AsyncIterator
from contextlib import closing
from dataclasses import dataclass, replace
from pathlib import Path
from types import SimpleNamespace

import pytest
from support.etcd import EtcdProcess
from support.wait import wait_async

from flotilla.common.network import Peer
from flotilla.etcd import Etcd, EtcdError, op_delete, op_put
from flotilla.fleetd.cluster.remote_exec import Request
from flotilla.fleetd.streams.peers import Contact, Identity, Peers
from flotilla.fleetd.streams.server import StreamServer
from flotilla.fleetd.streams.unit_journal import read_journal
from flotilla.runtime.link import MachineCall
from flotilla.runtime.tasks import cancel_and_wait
from flotilla.store.keys import Keys
from flotilla.store.model import Machine, encode_machine, encode_record

A, B = "a" * 32, "b" * 32


@dataclass
class Pair:
    """Machine A asks, and B listens."""

    etcd: Etcd
    keys: Keys
    folder: Path
    port: int

    def make(self, machine: str, name: str = "") -> tuple[Peers, Machine]:
        (folder := self.folder / (name or machine)).mkdir(exist_ok=True)
        identity = Identity(folder)
        peers = Peers(self.etcd, self.keys, machine, identity, StreamServer().serve, self.port)
        return peers, Machine(machine, "127.0.0.1", stream_certificate=identity.certificate)

    async def register(self, machine: Machine) -> None:
        await self.etcd.txn([], [op_put(self.keys.presence(machine.id), encode_machine(machine))])

    def write_journalctl(self, script: str) -> None:
        (self.folder / "journalctl").write_text(f"#!/bin/sh\n{script}\n")
        (self.folder / "journalctl").chmod(0o755)

    async def read(self, peers: Peers | None = None) -> tuple[str, int | None]:
        opener = (peers or self.make(A)[0]).open
        answers = [one async for one in read_journal(opener, B, Request("journal", "u.service", 7, "cat"))]
        return "".join(one.text for one in answers), answers[-1].code


@pytest.fixture
async def pair(etcd_process: EtcdProcess, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> AsyncIterator[Pair]:
    monkeypatch.setenv("PATH", str(tmp_path), prepend=":")
    with socket.create_server(("127.0.0.1", 0)) as free:
        port = free.getsockname()[1]
    pair = Pair(Etcd([etcd_process.url]), Keys(f"/{tmp_path.name}/"), tmp_path, port)
    pair.write_journalctl('echo "$*"; exit 3')
    listener, machine = pair.make(B)
    await pair.register(machine)
    await pair.register(pair.make(A)[1])
    task = asyncio.create_task(listener.run("127.0.0.1"))
    await asyncio.sleep(0.05)
    yield pair
    await cancel_and_wait(task)
    await pair.etcd.close()


async def test_a_journal_comes_whole_and_writes_nothing_to_etcd(pair: Pair) -> None:
    revision = (await pair.etcd.range(pair.keys.leader)).revision
    assert await pair.read() == ("--no-pager --lines=7 --unit=u.service --output=cat\n", 3)
    pair.write_journalctl("yes zwölf | head -n 1000000")
    assert await pair.read() == ("zwölf\n" * 10**6, 0)
    assert not (await pair.etcd.prefix(pair.keys.all("ask"), keys_only=True)).kvs
    assert max(kv.mod for kv in (await pair.etcd.prefix(pair.keys.prefix)).kvs) <= revision


async def test_a_machine_whose_kernel_answers_is_not_silent(pair: Pair, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(Peer, "gateway", "127.0.0.1")
    await pair.etcd.txn([], [op_put(pair.keys.peer(B), encode_record(Peer("b", "10.0.1.0/24", "127.0.0.1", 1)))])
    with socket.socket() as listener:
        listener.bind(("127.0.0.1", 0))
        pair.port = listener.getsockname()[1]
        peers = pair.make(A)[0]
        assert not await peers.is_silent(B, 5), "its fleetd does not run"
        listener.listen(0)
        assert not await peers.is_silent(B, 5), "its fleetd hangs"
        assert await peers.is_silent(B, 0.2), "the full queue drops what arrives"


async def test_only_a_present_machine_with_its_own_key_is_answered(pair: Pair) -> None:
    pair.write_journalctl(f"touch {pair.folder}/ran")
    with pytest.raises(EtcdError, match="did not answer"):
        await pair.read(pair.make(A, "another key")[0])
    await pair.etcd.txn([], [op_delete(pair.keys.presence(A))])
    with pytest.raises(EtcdError, match="did not answer"):
        await pair.read()
    assert not (pair.folder / "ran").exists()


async def test_nothing_is_sent_to_another_listener_than_the_machine(pair: Pair) -> None:
    await pair.register(pair.make(B, "another key")[1])
    with pytest.raises(EtcdError, match="CERTIFICATE_VERIFY_FAILED"):
        await pair.read()
    await pair.register(replace(pair.make(B)[1], stream_certificate=""))
    with pytest.raises(EtcdError, match=r"run site\.yml"):
        await pair.read()


async def test_a_client_that_says_nothing_or_nonsense_holds_up_nobody(pair: Pair) -> None:
    others = [(await asyncio.open_connection("127.0.0.1", pair.port))[1] for _ in range(3)]
    others[1].write(b"GET / HTTP/1.0\r\n\r\n" * 4)
    others[2].write(A.encode() + b"no handshake")
    assert (await pair.read())[1] == 3
    for one in others:
        one.close()


async def test_the_program_ends_with_who_has_asked(pair: Pair) -> None:
    pair.write_journalctl(f"echo $$ >{pair.folder}/pid; echo begun; exec sleep 600")
    answers = read_journal(pair.make(A)[0].open, B, Request("journal", "u.service", follow=True))
    assert [(await anext(answers)).text for _ in range(2)] == ["", "begun\n"]
    process = Path("/proc", (pair.folder / "pid").read_text().strip())
    await answers.aclose()  # type: ignore[attr-defined]
    await wait_async("its end", 20, lambda: not process.exists())


async def test_a_call_of_a_later_version_is_refused_in_words(pair: Pair) -> None:
    with closing(await pair.make(A)[0].open(B, MachineCall("teleport"))) as link:
        while not (content := (await link.receive(20))[1]):
            pass
    assert b"teleport" in content


async def test_a_promise_needs_no_etcd_but_the_remembered_certificates(pair: Pair) -> None:
    (asker, known), (stranger, other) = pair.make(A), pair.make(A, "stranger")
    with socket.create_server(("127.0.0.1", 0)) as free:
        asker._port = stranger._port = port = free.getsockname()[1]
    identity = Identity(pair.folder / B)
    listener = Peers(None, pair.keys, B, identity, StreamServer().serve, port)
    task, contact = asyncio.create_task(listener.run("127.0.0.1")), Contact("127.0.0.1", identity.certificate)
    await asyncio.sleep(0.05)
    try:
        with pytest.raises(OSError, match="closed the connection"):  # as an older fleetd does
            await asker.ask_promise(contact, ["shop"])
        listener.giver = SimpleNamespace(
            find_certificate={A: known.stream_certificate}.get, promise=lambda machine, names: [machine, *names]
        )
        assert await asker.ask_promise(contact, ["shop"]) == (A, "shop")
        with pytest.raises(OSError, match=r"does not answer|no connection"):
            await stranger.ask_promise(contact, ["shop"])
        with pytest.raises(OSError, match="no connection"):
            await asker.ask_promise(replace(contact, certificate=other.stream_certificate), ["shop"])
    finally:
        await cancel_and_wait(task)
