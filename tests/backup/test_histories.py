# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""A generated history on real hosts: no row is lost unsaid, and where a standby is shown, a kill is survived.

Each event happens once, in an order that ``TEST_SEED`` draws; the kill is last.
``tests/fleet/test_volume_histories.py`` has many more histories, with dictionaries for disks.
"""

import random

from support.backup_server import Server
from support.seed import SEED
from support.shop_with_data import IDLE, Shop
from support.wait import wait


class History:
    """``rows`` are those that the service has acknowledged, less those whose loss was said."""

    def __init__(self, shop: Shop, choices: random.Random) -> None:
        self.shop, self.lab, self.choices = shop, shop.lab, choices
        self.rows: list[str] = []
        self.write("first")
        shop.flotilla("backup")
        self.lab.play("etcd_backup.yml", etcd_backup_fetch_to=str(shop.folder / "snapshots"))

    def read(self) -> list[str]:
        (host,) = wait("the service", 180, lambda: self.lab.active("shop-db@1.service"), pause=1)
        return self.lab.on(host, "docker exec shop-db-1 cat /data/rows").split()

    def write(self, row: str) -> None:
        self.shop.sh("db", f"echo {row} >>/data/rows; sync /data/rows")
        self.rows.append(row)

    def await_aside(self) -> None:
        """Return when a volume that was set aside has all rows."""

        def read_all() -> list[list[str]]:
            kept = (one for one in self.shop.records().values() if ".aside-" in one["name"] and one["present"])
            return [self.shop.in_volume(one["machine"], "cat rows", one["name"]).split() for one in kept]

        wait("the replaced rows", 120, lambda: self.rows in read_all(), pause=3)

    def kill(self) -> None:
        standby = self.shop.await_standby(180)
        self.lab.kill(self.shop.host())
        wait("the failover", 180, lambda: self.lab.active("shop-db@1.service") == [standby], pause=1)
        rows = self.read()
        assert rows == self.rows[: max(len(rows), 1)]
        assert f"has started on {standby} with its standby copy of" in self.shop.flotilla("volume", "ls")
        self.lab.revive()
        self.await_aside()
        self.rows = rows

    def restore(self) -> None:
        assert "set aside" in self.shop.flotilla("restore", "--yes", "--from=backup")
        self.await_aside()
        self.rows = ["first"]

    def wipe_standby(self) -> None:
        host, snapshots = self.shop.await_standby(180), "/var/lib/flotilla/pool/shop/snapshot-*/"
        self.lab.on(host, f"btrfs subvolume delete {snapshots}")
        wait("a new copy", 60, lambda: self.lab.on(host, f"cat {snapshots}*/rows", check=False), pause=2)

    def prune(self) -> None:
        self.lab.on(self.choices.choice(self.lab.hosts), "docker system prune --force")

    def move(self) -> None:
        self.shop.flotilla("volume", "move", "data")

    def redeploy(self) -> None:
        self.shop.flotilla("down")
        assert "shop_data.standby" in self.shop.flotilla("volume", "ls")
        self.shop.up()

    def restore_etcd(self) -> None:
        (snapshot,) = (self.shop.folder / "snapshots").rglob("*.snapshot")
        self.lab.play(
            "etcd_restore.yml", etcd_restore_snapshot=str(snapshot), etcd_confirm="flotilla", fleet_accept_registry=True
        )


def test_a_generated_history(shop: Shop, server: Server) -> None:
    shop.describe({"db": {**IDLE, "volumes": ["data:/data"]}}, backup=server.settings, db={"standby": "1h"})
    shop.up()
    own = History(shop, random.Random(SEED))
    events = [own.restore, own.wipe_standby, own.prune, own.move, own.redeploy, own.restore_etcd]
    for event in (*own.choices.sample(events, len(events)), own.kill):
        print(event.__name__)
        own.write(event.__name__)
        event()
        assert own.read() == own.rows
        shop.await_standby(180)
