# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A read of only what has changed gives the same as a whole one."""

import random
from dataclasses import replace

import pytest
from memory_etcd import MemoryEtcd, Server
from support.etcd import EtcdProcess
from support.seed import SEED

from flotilla import etcd as e

PREFIXES = ("/l/a/", "/l/b/", "/l/c")


def keep(kv: e.KV) -> e.KV:
    return kv


async def check_random_changes(client: e.Etcd) -> None:
    chance, keys = random.Random(SEED), [f"{prefix}{name}" for prefix in PREFIXES for name in ("", "x", "x/y", "ü")]
    for step in range(60):
        for key in chance.choices(keys, k=chance.randrange(5)):
            await client.txn([], [chance.choice([e.op_put(key, str(step)), e.op_delete(key)])])
        prefixes = chance.sample(PREFIXES, chance.randint(1, 3))
        whole = await client.txn([], [e.op_get(prefix, e.prefix_end(prefix)) for prefix in prefixes])
        expected = [kv for kvs in whole.ranges for kv in kvs]
        assert await e.read_decoded(client, prefixes, keep) == (expected, whole.revision)


async def test_it_equals_a_whole_read_in_the_model() -> None:
    await check_random_changes(MemoryEtcd(Server()))


async def test_it_equals_a_whole_read_in_etcd_also_after_a_compaction(etcd_process: EtcdProcess) -> None:
    client = e.Etcd([etcd_process.url], timeout=30)
    try:
        await check_random_changes(client)
        for value in "12":
            revision = (await client.txn([], [e.op_put("/l/a/x", value)])).revision
        await client.call("/v3/kv/compaction", {"revision": str(revision)})
        with pytest.raises(e.Compacted):
            await client.txn([], [{"requestRange": {"key": e.b64("/l/a/"), "revision": "2", "count_only": True}}])
        await check_random_changes(client)
    finally:
        await client.close()


async def test_only_what_has_changed_is_decoded() -> None:
    client, decoded = MemoryEtcd(Server()), []
    note = decoded.append
    await client.txn([], [e.op_put(f"/l/a/{number}", "old") for number in range(50)])
    await e.read_decoded(client, PREFIXES, note)
    await client.txn([], [e.op_put("/l/a/7", "new"), e.op_delete("/l/a/8"), e.op_put("/l/b/1", "new")])
    assert len((await e.read_decoded(client, PREFIXES, note))[0]) == 50
    assert [kv.key for kv in decoded[50:]] == ["/l/a/7", "/l/b/1"]


@pytest.mark.parametrize("is_bumped", [True, False])
async def test_a_restore_brings_the_older_values_back(is_bumped: bool) -> None:
    client = MemoryEtcd(server := Server())
    await client.txn([], [e.op_put("/l/a/x", "old")])
    old = server.keys["/l/a/x"]
    await client.txn([], [e.op_put("/l/a/x", "new")])
    await e.read_decoded(client, PREFIXES, keep)
    server.keys["/l/a/x"] = replace(old)
    if is_bumped:
        server.revision = server.compacted = 10**9
    else:  # its revision has gone back, so an operator has had to accept it
        client.cluster.generation += 1
    assert (await e.read_decoded(client, PREFIXES, keep))[0] == [old]
