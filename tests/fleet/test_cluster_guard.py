# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Another registry, or an older one, stops nothing until an operator accepts it."""

import asyncio
import shutil
from collections.abc import AsyncIterator
from pathlib import Path

import pytest
from fakes import TTL, FakeMachine, active, put
from support.etcd import EtcdProcess
from support.wait import wait_async

from flotilla.etcd import Etcd, EtcdError, op_put
from flotilla.fleetd.cluster.cluster_guard import Known, accept, known_of, refusal
from flotilla.runtime.state_files import StateFiles


@pytest.mark.parametrize(
    ("record", "expected"),
    [
        ({"cluster_id": 7, "revision": 9, "prefix": "/f/"}, Known(7, 9, "/f/")),
        ({}, Known()),
        ({"cluster_id": "7", "revision": 9, "prefix": "/f/"}, Known()),
        ({"cluster_id": 7, "revision": None, "prefix": "/f/"}, Known()),
    ],
)
def test_what_is_remembered(record: dict[str, object], expected: Known) -> None:
    assert known_of(record) == expected


def test_another_prefix_is_refused() -> None:
    assert refusal(Known(7, 9, "/f/"), "/f/") == ""
    assert refusal(Known(), "/f/") == ""
    assert "etcd_key_prefix is /g/ and this machine's units come from /f/" in refusal(Known(7, 9, "/f/"), "/g/")


@pytest.fixture
async def own(tmp_path: Path, etcd_process: EtcdProcess) -> AsyncIterator[tuple[EtcdProcess, list[FakeMachine]]]:
    """Two machines on an etcd of their own, with u0 and u1 running, of which a copy is in data.old."""
    etcd = EtcdProcess(etcd_process.program, tmp_path / "own", "--snapshot-count", "1000")
    etcd.start()
    machines = [FakeMachine(letter, [etcd.url], tmp_path / letter, ttl=TTL) for letter in "ab"]
    try:
        for machine in machines:
            await machine.start()
        for name in ("u0.service", "u1.service"):
            await put(machines[0], name)
        await wait_async("running", 15, lambda: active(*machines) == ["u0.service", "u1.service"])
        await wait_async("remembered", 15, lambda: all(m.state_files.read("registry") for m in machines))
        yield etcd, machines
    finally:
        for machine in machines:
            await machine.stop()
        etcd.stop()


async def frozen(machine: FakeMachine) -> str:
    async def refusal() -> str:
        try:
            await machine.registry.unit_views()
        except EtcdError as exc:
            return str(exc) if "fleetd --accept-registry" in str(exc) else ""
        return ""

    return str(await wait_async("the registry is frozen", 15, refusal, 0.05))


async def revision_of(url: str) -> int:
    client = Etcd([url])
    try:
        return (await client.range("/x")).revision
    finally:
        await client.close()


async def test_an_older_state_of_etcd_freezes_until_it_is_accepted(
    own: tuple[EtcdProcess, list[FakeMachine]],
) -> None:
    etcd, machines = own
    data = etcd.directory / "data"
    etcd.kill()
    shutil.copytree(data, etcd.directory / "old")
    etcd.start()
    await asyncio.sleep(1)  # connections of before are given up
    for name in ("u2.service", "u3.service"):
        await put(machines[0], name)
    everything = [f"u{number}.service" for number in range(4)]
    await wait_async("four running", 15, lambda: active(*machines) == everything)
    etcd.kill()
    shutil.rmtree(data)
    (etcd.directory / "old").rename(data)
    etcd.start()
    for machine in machines:
        assert "went back in time" in await frozen(machine)
    # After the doubt only the operator's word counts; what leadership left behind has expired by then.
    await asyncio.sleep(3 * TTL)
    before = await revision_of(etcd.url)
    await machines[0].restart()  # nor does a new fleetd believe it
    assert "went back in time" in await frozen(machines[0])
    await asyncio.sleep(2 * TTL)
    assert active(*machines) == everything
    assert await revision_of(etcd.url) == before, "a frozen machine wrote, and would have brought etcd to where it was"
    other, seen = Etcd([etcd.url]), machines[1].etcd.cluster.revision
    for _ in range(30):
        await other.txn([], [op_put("/of/somebody/else", "x")])
    await other.close()
    assert await revision_of(etcd.url) > seen
    await asyncio.sleep(TTL)
    assert active(*machines) == everything
    assert not any(machine.leader.leading for machine in machines)
    for machine in machines:
        accept(machine.state_files)
    await wait_async("as the registry says", 30, lambda: active(*machines) == ["u0.service", "u1.service"])
    for machine in machines:
        assert all(count == 1 for count in machine.systemd.starts.values())
    await put(machines[1], "u4.service")
    await wait_async("new units run", 15, lambda: "u4.service" in active(*machines))


async def test_a_wiped_etcd_stops_nothing_even_after_a_restart(own: tuple[EtcdProcess, list[FakeMachine]]) -> None:
    etcd, machines = own
    await asyncio.sleep(1.5)
    for machine in machines:
        await machine.crash()
    etcd.kill()
    shutil.rmtree(etcd.directory / "data")
    etcd.start()
    for machine in machines:
        await machine.boot_again()
    for machine in machines:
        await frozen(machine)
    assert active(*machines) == ["u0.service", "u1.service"]


async def test_a_changed_prefix_stops_nothing(own: tuple[EtcdProcess, list[FakeMachine]]) -> None:
    _etcd, machines = own
    for machine in machines:
        await machine.crash()
        machine.keys = type(machine.keys)("/other/")
        await machine.boot_again()
        assert "etcd_key_prefix is /other/" in await frozen(machine)
    await asyncio.sleep(1)
    assert active(*machines) == ["u0.service", "u1.service"]


async def test_an_accepted_registry_is_remembered(tmp_path: Path, etcd_process: EtcdProcess) -> None:
    machine = FakeMachine("a", [etcd_process.url], tmp_path / "a", prefix=f"/{tmp_path.name}/")
    machine.state_files.write("registry", {"cluster_id": 1, "revision": 2, "prefix": machine.keys.prefix})
    await machine.boot_again()
    assert "belongs to etcd cluster" in await frozen(machine)
    accept(StateFiles(machine.directory / "state"))
    await wait_async("present", 15, lambda: machine.presence.lease is not None)
    await wait_async("remembered", 15, lambda: machine.state_files.read("registry").get("revision", 0) > 2)
    assert not machine.state_files.read("accept")
    await machine.restart()
    await wait_async("present again", 15, lambda: machine.presence.lease is not None)
    await machine.stop()
