# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A member of etcd that has stalled applies a write after the next member has."""

import asyncio

from memory_etcd import MemoryEtcd

from flotilla.etcd.messages import b64

UNIT = "shop-migrate.service"


def test_a_migration_runs_once(shop, monkeypatch):
    key, txn, repeats = b64(shop.cluster.store.keys.unit(UNIT)), MemoryEtcd.txn, []

    def count_runs():
        return sum(machine.systemd.starts[UNIT] for machine in shop.cluster.machines)

    async def apply_again(self, compares, success, *more):
        result = await txn(self, compares, success, *more)
        if result.succeeded and any(one.get("requestPut", {}).get("key") == key for one in success):
            while not count_runs():  # noqa: ASYNC110 (systemd is played, and tells nobody)
                await asyncio.sleep(0.01)
            repeats.append((await txn(self, compares, success, *more)).succeeded)
        return result

    monkeypatch.setattr(MemoryEtcd, "txn", apply_again)
    shop.up(1, "migrate: {image: 'migrate:1', deploy: {mode: replicated-job}}")
    assert (count_runs(), repeats) == (1, [False])
