# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""A standby is shown only while a failover would work, and machines are the truth about data.

They run on three hosts, of which the third has podman.
"""

import contextlib
import time
from collections.abc import Iterator
from typing import Any

from support.lab import Lab
from support.shop_with_data import IDLE, Shop
from support.wait import wait

from flotilla.common.layout import RUNTIME
from flotilla.node.inventory import LEAST_FREE

DB = {**IDLE, "volumes": ["data:/data"]}
UNIT = "shop-db@1.service"
POOL = "/var/lib/flotilla/pool"


def deploy(shop: Shop, interval: str = "1h", **services: Any) -> tuple[str, str]:
    """Return the hosts of the data and of their standby, which has the row "first"."""
    shop.deploy({"db": DB, **services})
    shop.in_volume(shop.host(), "echo first >rows")
    shop.describe({"db": DB, **services}, db={"standby": interval})
    shop.up()
    return shop.host(), shop.await_standby()


def read_rows(shop: Shop, host: str) -> list[str]:
    wait(f"the service on {host}", 180, lambda: shop.lab.active(UNIT) == [host], pause=0.5)
    return shop.lab.on(host, "docker exec shop-db-1 cat /data/rows").split()


def await_error(shop: Shop, text: str) -> dict[str, Any]:
    return wait(text, 60, lambda: text in (row := shop.records()["shop_data"])["error"] and row, pause=0.5)


def test_what_a_standby_lacks_is_shown_or_repaired_and_what_it_has_is_kept(shop: Shop, lab: Lab) -> None:
    lab.on_all("mkdir -p /srv/shop/media")
    shop.write({"Dockerfile": "FROM flotilla/busybox:1\nENV BUILT=1\n"})
    db = {**DB, "build": ".", "volumes": ["data:/data", "/srv/shop/media:/media:ro"], **shop.keep_to(*lab.hosts[1:])}
    del db["image"]
    first, standby = deploy(shop, db=db)
    listing = "docker image ls --quiet --filter=reference='*shop-db' --filter=reference='*/*shop-db' | sort -u"
    for host in lab.others(first):
        wait("the image", 60, lambda host=host: lab.on(host, listing))
        lab.on(host, f"docker rmi --force $({listing})")
    lab.on(standby, "docker run --rm --network=none -v shop_data:/d flotilla/busybox:1 sh -c 'echo foreign >/d/rows'")
    assert [(one["machine"], one["name"]) for one in shop.rows() if one["kind"] == "unmanaged"] == [
        (standby, "shop_data")
    ]
    for damage, text, repair in (
        ("rmdir /srv/shop/media", "lacks /srv/shop/media", "mkdir /srv/shop/media"),
        ("docker create --name=shop-db-1 flotilla/busybox:1 true", "the container shop-db-1", "docker rm shop-db-1"),
    ):
        lab.on(standby, damage)
        assert not await_error(shop, text)["standby"]
        lab.on(standby, repair)
    lab.on(standby, f"btrfs subvolume delete {POOL}/shop/snapshot-*/")
    assert shop.await_standby() == standby
    assert lab.on(standby, f"cat {POOL}/shop/snapshot-*/shop_data/rows") == "first\n"
    assert lab.on(standby, listing), "the image is back"
    shop.keep_to(first)
    assert not await_error(shop, "lacks metadata chosen=yes")["standby"]
    shop.keep_to(first, standby)
    shop.await_standby()
    lab.kill(first)
    assert read_rows(shop, standby) == ["first"]
    assert shop.in_volume(standby, "cat rows", *shop.await_aside()) == "foreign\n"


def test_the_copy_outlives_down_and_no_hint_removes_it(shop: Shop) -> None:
    first, standby = deploy(shop)
    assert "needs this copy" in shop.flotilla("volume", "rm", "--yes", "shop_data.standby", fails=True)
    assert "shop_data.standby" in shop.flotilla("down", "--volumes", fails=True), "it lists all that goes, and asks"
    shop.flotilla("down")
    shop.flotilla("volume", "cp", "shop_data.standby:", "copy")
    assert (shop.folder / "copy/rows").read_text() == "first\n"
    shop.in_volume(first, 'rm -r "$(pwd -P)"')
    assert shop.count_changes("restore", application="shop") == [1, 1, 0]
    shop.up()
    assert read_rows(shop, standby) == ["first"]

    shop.flotilla("down")
    earlier = shop.list_aside()
    shop.in_volume(standby, 'rm -r "$(pwd -P)"')
    assert "is kept" in shop.follow(shop.flotilla("volume", "ls"), "volume rm", "--yes")
    shop.up()
    assert shop.sh("db", "ls /data") == ""
    shop.flotilla("restore", "--yes", "--from", shop.await_aside(len(earlier) + 1)[-1])
    assert shop.sh("db", "cat /data/rows") == "first"


def test_volumes_are_found_after_etcd_has_gone_back(shop: Shop, lab: Lab) -> None:
    plain, later = (Shop(lab, shop.folder / name, name) for name in ("plain", "later"))
    plain.deploy({"db": DB})
    deploy(shop)
    lab.play("etcd_backup.yml", etcd_backup_fetch_to=str(shop.folder / "snapshots"))
    later.deploy({"db": DB})
    for one in (shop, plain, later):
        one.flotilla("volume", "move", "data")
        one.sh("db", "echo moved >/data/rows")
    (snapshot,) = (shop.folder / "snapshots").rglob("*.snapshot")
    lab.play(
        "etcd_restore.yml", etcd_restore_snapshot=str(snapshot), etcd_confirm="flotilla", fleet_accept_registry=True
    )
    assert "later_data" in later.volumes()
    later.up()
    assert [one.sh("db", "cat /data/rows") for one in (shop, plain, later)] == ["moved"] * 3
    assert lab.on(shop.await_standby(), f"cat $(ls -d {POOL}/shop/snapshot-*/ | tail -n 1)shop_data/rows") == "moved\n"


def test_a_disk_that_hangs_does_not_use_up_the_standby(shop: Shop, lab: Lab) -> None:
    first, standby = deploy(shop, "10s")
    lab.on(first, f"systemd-run --quiet --on-active=400 fsfreeze --unfreeze {POOL}; fsfreeze --freeze {POOL}")
    try:
        wait("the failover", 300, lambda: standby in lab.active(UNIT, standby), pause=1)
    finally:
        lab.on(first, f"fsfreeze --unfreeze {POOL}")
    assert read_rows(shop, standby) == ["first"]
    shop.await_aside()


@contextlib.contextmanager
def limit_pool(lab: Lab, host: str, megabytes: int) -> Iterator[None]:
    """Leave the pool of a host so much free space, of which 256 MB are its reserve."""
    lab.on(host, f"btrfs subvolume sync {POOL}; btrfs filesystem resize 1280m {POOL}; sync -f {POOL}")
    lab.on(host, f"fallocate -l $(($(df -m --output=avail {POOL} | tail -n 1) - {megabytes}))M {POOL}/filler")
    try:
        yield
    finally:
        lab.on(host, f"rm -f {POOL}/filler; btrfs filesystem resize max {POOL}")


def test_no_copy_or_clone_fills_its_machine_and_deleted_data_give_space_back(shop: Shop, lab: Lab) -> None:
    def measure_files() -> list[int]:
        return [int(lab.on(host, "du -m /var/lib/docker/flotilla-pool.img").split()[0]) for host in hosts]

    first, standby = hosts = deploy(shop, "10s", db={**DB, **shop.keep_to(*lab.hosts[:2])})
    with limit_pool(lab, first, 200):
        assert int(lab.on(first, f"df -m --output=avail {POOL}").split()[-1]) < 256
        assert "make room" in Shop(lab, shop.folder, "preview").up("--clone=shop", fails=True)
    with limit_pool(lab, standby, 700):
        shop.sh("db", "head -c 34m /dev/urandom >/data/kept; head -c 300m /dev/zero >/data/dump")
        wait("the copy", 90, lambda: min(measure_files()) > 330, pause=2)
        shop.sh("db", "head -c 600m /dev/zero >>/data/dump")
        await_error(shop, "make room")
        # the size of a copy is an estimate, so it may take some of the reserve; a failover still has room
        assert int(lab.on(standby, f"df -B1 --output=avail {POOL}").split()[-1]) >= LEAST_FREE
        shop.sh("db", "rm /data/dump")
    deleted = time.monotonic()

    def is_given_back() -> bool:
        lab.on_all(f"rm -f {RUNTIME}/pool-trimmed")  # as if two minutes had passed since the last look
        return max(measure_files()) <= 2 * 34

    wait("the space", 600, is_given_back, pause=5)
    print(f"pool files {time.monotonic() - deleted:.0f} s after the deletion: {measure_files()} MiB for 34 MiB of data")
