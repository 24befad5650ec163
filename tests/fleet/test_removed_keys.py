# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A removed access key stays removed when etcd is restored."""

import asyncio
from contextlib import asynccontextmanager

from fakes import connect
from support.wait import wait_async

from flotilla.fleetd.access.removed_keys import KnownKeys, keep_keys_removed
from flotilla.fleetd.access.store import AccessStore
from flotilla.messages.access import AccessList, Key
from flotilla.runtime.state_files import StateFiles
from flotilla.runtime.tasks import cancel_and_wait
from flotilla.store.keys import Keys

LEAKED, GOOD, NEW = (Key(name, "view", (), 2**40, f"digest of {name}") for name in ("leaked", "good", "new"))


async def test_a_machine_removes_a_key_again_also_after_a_reboot(endpoints, tmp_path) -> None:
    client, files = connect(endpoints, 2.0), StateFiles(tmp_path)
    store = AccessStore(client, Keys())

    async def put(*keys: Key) -> None:
        assert await store.write(AccessList(keys, {"shop": ("port=80",)}, revision=(await store.read()).revision))

    @asynccontextmanager
    async def running():
        task = asyncio.create_task(keep_keys_removed(client, Keys(), files))
        yield
        await cancel_and_wait(task)

    await put(LEAKED, GOOD)
    async with running():
        await wait_async("the keys", 5, lambda: files.read("keys").get("valid"))
        await put(GOOD)
        await wait_async("the removal", 5, lambda: files.read("keys").get("removed"))
    await put(LEAKED, GOOD)
    async with running():
        await asyncio.sleep(1)
        access = await store.read()
    assert (access.keys, access.grants) == ((GOOD,), {"shop": ("port=80",)})
    await client.close()


def test_a_key_that_an_older_snapshot_lacks_returns_with_a_newer_one() -> None:
    known = KnownKeys().learn(1, AccessList((GOOD, NEW))).learn(2, AccessList((GOOD,)))
    assert known.learn(3, AccessList((GOOD, NEW))) == KnownKeys(3, (GOOD.digest, NEW.digest))
