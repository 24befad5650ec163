# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""fleetd makes room in a real etcd that has users, on every minor version."""

import asyncio
import json
import ssl
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path

import pytest
from support import debian
from support.etcd_builds import VERSIONS, build
from support.secure_etcd import SecureCluster

from flotilla import etcd as e
from flotilla.fleetd.maintenance import health
from flotilla.fleetd.maintenance.defragmentation import Defragmenter, Step
from flotilla.fleetd.maintenance.reboot import LOCK
from flotilla.store.model import Machine
from flotilla.store.presence import Lease

pytestmark = pytest.mark.etcd
MINORS = ["3.4", *(pytest.param(minor, marks=pytest.mark.slow) for minor in VERSIONS)]
QUOTA, VALUE = 16 * 2**20, "x" * 2**18


class Hosts:
    """Members, each with what fleetd runs beside it, and a client whose user is not root."""

    def __init__(self, cluster: SecureCluster, folder: Path) -> None:
        self.cluster = cluster
        self.tls = ssl.create_default_context(cafile=cluster.authority.cert)
        # the gateway refuses a common name
        pair = cluster.authority.issue("nameless", "clientAuth", "/O=test")
        self.tls.load_cert_chain(pair.cert, pair.key)
        self.client = e.Etcd(cluster.urls, self.tls, 10.0, "plain", "secret")
        self.defragmenters = []
        for member in cluster.members:
            access = folder / f"{member.name}.json"
            access.write_text(json.dumps({"url": member.url, "username": "upkeep", "password": "secret"}))
            self.defragmenters.append(Defragmenter(access, self.tls, Machine("a" * 32, "127.0.0.1")))

    def enable_users(self) -> None:
        everything = {"permType": "READWRITE", "key": "AA==", "range_end": "AA=="}
        for role in ("root", "plain"):
            self.cluster.post("/v3/auth/role/add", {"name": role})
        self.cluster.post("/v3/auth/role/grant", {"name": "plain", "perm": everything})
        for user, role in {"root": "root", "upkeep": "root", "plain": "plain"}.items():
            self.cluster.post("/v3/auth/user/add", {"name": user, "password": "secret"})
            self.cluster.post("/v3/auth/user/grant", {"user": user, "role": role})
        self.cluster.post("/v3/auth/enable", {})

    async def write(self, keys: list[str]) -> bool:
        """Return whether etcd has taken them all."""
        try:
            for key in keys:
                await self.client.txn([], [e.op_put(key, VALUE)])
        except e.EtcdError as error:
            if "space" not in str(error):
                raise
            return False
        return True

    async def list_statuses(self) -> list[e.Status]:
        found = []
        for url in self.cluster.urls:
            client = e.Etcd([url], self.tls, 10.0, "plain", "secret")
            found.append(await client.status())
            await client.close()
        return found

    async def settle(self) -> list[Step]:
        """Let all hosts look until they have rested three times, and return the other steps."""
        steps, idle = [], 0
        while idle < 3:
            taken = [step for host in self.defragmenters if (step := await host.go_on()) is not Step.REST]
            steps, idle = steps + taken, 0 if taken else idle + 1
            assert len(steps) < 10, steps
            await asyncio.sleep(0.2)
        return steps


@asynccontextmanager
async def running(minor: str, size: int, folder: Path) -> AsyncIterator[Hosts]:
    program = debian.program("etcd", "etcd-server") if minor == "3.4" else build(minor).folder / "etcd"
    cluster = SecureCluster(program, folder, size, flags=("--quota-backend-bytes", str(QUOTA)))
    hosts = Hosts(cluster, folder)
    try:
        cluster.start()
        hosts.enable_users()
        yield hosts
    finally:
        await hosts.client.close()
        cluster.stop()


@pytest.mark.parametrize("size", [3, 1])
@pytest.mark.parametrize("minor", MINORS)
async def test_a_full_etcd_takes_writes_again_and_no_lease_lapses(minor: str, size: int, tmp_path: Path) -> None:
    async with running(minor, size, tmp_path) as hosts:
        lease, steps = await Lease.grant(hosts.client, 5), []

        async def fill_and_settle() -> None:
            assert await hosts.settle() == []
            assert not await hosts.write(["/history"] * 400)
            steps.extend(await hosts.settle())

        async def watch_fence() -> None:
            while lease.left > 0:  # noqa: ASYNC110 time itself is what is watched
                await asyncio.sleep(0.05)
            pytest.fail("the lease has lapsed")

        await lease.hold(fill_and_settle(), watch_fence())
        # the order varies, as members report what a compaction has freed some commits later
        assert (steps.count(Step.DEFRAGMENT), Step.HAND_ON in steps, steps[-1]) == (size, size > 1, Step.DISARM), steps
        assert (await hosts.client.get("/history")).value == VALUE.encode()
        assert await hosts.write(["/new"])
        assert all(status.size < QUOTA / 4 for status in await hosts.list_statuses())
        assert await health.clock_warnings(hosts.client, hosts.cluster.urls) == []
        assert (await hosts.client.get_page(hosts.cluster.urls[0], "/version"))[1].endswith("GMT")


async def test_nothing_is_done_during_a_reboot_or_while_a_member_is_down(tmp_path: Path) -> None:
    async with running("3.4", 3, tmp_path) as hosts:
        assert await hosts.write(["/history"] * 24)
        written = await hosts.client.txn([], [e.op_put(LOCK, "another")])
        await hosts.client.call("/v3/kv/compaction", {"revision": str(written.revision), "physical": True})
        assert await hosts.settle() == []

        statuses = await hosts.list_statuses()
        follower = hosts.cluster.members[[status.member == status.leader for status in statuses].index(False)]
        await hosts.client.txn([], [e.op_delete(LOCK)])
        follower.kill()
        assert await hosts.settle() == []

        follower.start()
        hosts.cluster.wait_for(follower)
        assert (await hosts.settle()).count(Step.DEFRAGMENT) == 3
        assert await hosts.client.get(LOCK) is None


async def test_deleting_keys_is_all_that_a_person_has_to_do(tmp_path: Path) -> None:
    async with running("3.4", 1, tmp_path) as hosts:
        assert not await hosts.write([f"/kept/{number}" for number in range(400)])
        await hosts.client.txn([], [e.op_delete("/kept/", e.prefix_end("/kept/"))])
        await hosts.settle()
        assert await hosts.write(["/new"] * 20)
