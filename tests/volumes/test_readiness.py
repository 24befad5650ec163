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

from flotilla.node.inventory import LEAST_FREE

DB = {**IDLE, "volumes": ["data:/data"]}
UNIT = "shop-db@1.service"
POOL = "/var/lib/flotilla/pool"


def deploy(shop: Shop, interval: str = "1h", **services: Any) -> tuple[str, str]:
    """Return the hosts of the data and of their standby, which has the row "first"."""
    shop.deploy({"db": DB, **services})
    shop.sh("db", "echo first >/data/rows")
    shop.describe({"db": DB, **services}, db={"standby": interval})
    shop.up()
    return shop.host(), shop.await_standby()


def read_rows(shop: Shop, host: str) -> list[str]:
    wait(f"the service on {host}", 180, lambda: shop.lab.active(UNIT) == [host], pause=1)
    return shop.lab.on(host, "docker exec shop-db-1 cat /data/rows").split()


def await_error(shop: Shop, text: str) -> dict[str, Any]:
    return wait(text, 60, lambda: text in (row := shop.volumes()["shop_data"])["error"] and row, pause=3)


def pair_with(lab: Lab, *hosts: str) -> dict[str, Any]:
    """Return the keys that keep a service on these hosts."""
    for host in lab.hosts:
        lab.fleetctl(f"metadata --no-block {host} pair={'yes' if host in hosts else 'no'}")
    return {"deploy": {"placement": {"constraints": ["node.labels.pair == yes"]}}}


def test_a_failover_finds_its_image_and_its_name_free_and_keeps_what_was_there(shop: Shop, lab: Lab) -> None:
    shop.write({"Dockerfile": "FROM flotilla/busybox:1\nENV BUILT=1\n"})
    first, standby = deploy(shop, db={**{key: DB[key] for key in DB.keys() - {"image"}}, "build": "."})
    listing = "docker image ls --quiet --filter=reference='*shop-db' --filter=reference='*/*shop-db' | sort -u"
    for host in lab.others(first):
        wait("the image", 60, lambda host=host: lab.on(host, listing))
        lab.on(host, f"docker rmi --force $({listing})")
    lab.on(standby, "docker run --rm --network=none -v shop_data:/d flotilla/busybox:1 sh -c 'echo foreign >/d/rows'")
    assert [(one["machine"], one["name"]) for one in shop.rows() if one["kind"] == "unmanaged"] == [
        (standby, "shop_data")
    ]
    wait("the image's return", 60, lambda: lab.on(standby, listing), pause=2)
    assert shop.await_standby() == standby
    lab.kill(first)
    assert read_rows(shop, standby) == ["first"]
    assert shop.in_volume(standby, "cat rows", *shop.list_aside()) == "foreign\n"
    assert not await_error(shop, "would have no quorum")["standby"]


def test_what_a_standby_lacks_is_shown_within_a_minute_or_repaired(shop: Shop, lab: Lab) -> None:
    lab.on_all("mkdir -p /srv/shop/media")
    first, standby = deploy(
        shop, db={**DB, "volumes": ["data:/data", "/srv/shop/media:/media:ro"], **pair_with(lab, *lab.hosts[1:])}
    )
    for damage, text, repair in (
        ("rmdir /srv/shop/media", "lacks /srv/shop/media", "mkdir /srv/shop/media"),
        ("docker create --name=shop-db-1 flotilla/busybox:1 true", "the container shop-db-1", "docker rm shop-db-1"),
    ):
        lab.on(standby, damage)
        assert not await_error(shop, text)["standby"]
        lab.on(standby, repair)
    shop.await_standby()
    pair_with(lab, first)
    assert not await_error(shop, "lacks metadata pair=yes")["standby"]
    pair_with(lab, first, standby)
    lab.on(standby, f"btrfs subvolume delete {POOL}/shop/snapshot-*/")
    wait("a new copy", 60, lambda: lab.on(standby, f"cat {POOL}/shop/snapshot-*/shop_data/rows") == "first\n", pause=2)
    shop.await_standby()
    lab.kill(first)
    assert read_rows(shop, standby) == ["first"]


def test_a_migration_that_the_copy_lacks_runs_again(shop: Shop, lab: Lab) -> None:
    def list_services(version: int) -> dict[str, Any]:
        web = {**IDLE, "depends_on": {"migrate": {"condition": "service_completed_successfully"}}}
        return {
            "db": {**DB, **limits},
            "migrate": {**DB, "command": f"sh -c 'echo {version} >>/data/rows'"},
            "web": web,
        }

    limits = pair_with(lab, *lab.hosts[:2])
    first, standby = deploy(shop, **list_services(1))
    shop.describe(list_services(2), db={"standby": "1h"})
    shop.up()
    shop.flotilla("volume", "cp", "shop_data.standby:", "copy")
    had = (shop.folder / "copy/rows").read_text().split()
    assert had[-1] == "2", "a copy follows each release"
    lab.on(first, f"chattr +i {POOL}/shop")  # no snapshot can be made
    try:
        shop.describe(list_services(3), db={"standby": "1h"})
        assert "its standby copy fails" in shop.up(fails=True)
        lab.kill(first)
        wait("the migration", 180, lambda: read_rows(shop, standby) == [*had, "3"], pause=2)
    finally:
        lab.revive()
        lab.on(first, f"chattr -i {POOL}/shop")
    shop.up()
    assert read_rows(shop, standby) == [*had, "3"]


def test_the_copy_outlives_down_and_no_hint_removes_it(shop: Shop, lab: Lab) -> None:
    first, standby = deploy(shop)
    assert "needs this copy" in shop.flotilla("volume", "rm", "--yes", "shop_data.standby", fails=True)
    assert "shop_data.standby" in shop.flotilla("down", "--volumes", fails=True), "it lists all that goes, and asks"
    shop.flotilla("down")
    lab.kill(first)
    wait("the loss of the machine", 60, lambda: not shop.volumes()["shop_data"]["present"], pause=1)
    shop.follow(shop.up(fails=True), "restore", "--yes")
    shop.up()
    assert read_rows(shop, standby) == ["first"]
    lab.revive()
    shop.flotilla("volume", "rm", "--yes", *wait("the old data", 120, shop.list_aside, pause=2))

    shop.flotilla("down")
    shop.in_volume(standby, 'rm -r "$(pwd -P)"')
    assert "is kept" in shop.follow(shop.flotilla("volume", "ls"), "volume rm", "--yes")
    shop.up()
    assert shop.sh("db", "ls /data") == ""
    shop.flotilla("restore", "--yes", "--from", *wait("the last copy", 90, shop.list_aside, pause=2))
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
    lab.play("etcd_restore.yml", etcd_restore_snapshot=str(snapshot), etcd_confirm="flotilla")
    assert "later_data" in later.volumes()
    later.up()
    assert [one.sh("db", "cat /data/rows") for one in (shop, plain, later)] == ["moved"] * 3
    standby = shop.await_standby()
    lab.kill(shop.host())
    assert read_rows(shop, standby) == ["moved"]


def test_a_disk_that_hangs_does_not_use_up_the_standby(shop: Shop, lab: Lab) -> None:
    first, standby = deploy(shop, "10s")
    lab.on(first, f"systemd-run --quiet --on-active=400 fsfreeze --unfreeze {POOL}; fsfreeze --freeze {POOL}")
    try:
        wait("the failover", 300, lambda: lab.on(standby, "docker ps --quiet --filter=name=shop-db-1"), pause=3)
    finally:
        lab.on(first, f"fsfreeze --unfreeze {POOL}")
    assert read_rows(shop, standby) == ["first"]
    wait("the old data", 180, shop.list_aside, pause=3)


@contextlib.contextmanager
def limit_pool(lab: Lab, host: str, megabytes: int) -> Iterator[None]:
    """Leave the pool of a host so much free space, of which 256 MB are its reserve."""
    lab.on(host, f"btrfs subvolume sync {POOL}; btrfs filesystem resize 1280m {POOL}; sync -f {POOL}")
    lab.on(host, f"fallocate -l $(($(df -m --output=avail {POOL} | tail -n 1) - {megabytes}))M {POOL}/filler")
    try:
        yield
    finally:
        lab.on(host, f"rm -f {POOL}/filler; btrfs filesystem resize max {POOL}")


def test_a_copy_does_not_fill_its_machine_and_deleted_data_give_space_back(shop: Shop, lab: Lab) -> None:
    def measure_files() -> list[int]:
        return [int(lab.on(host, "du -m /var/lib/docker/flotilla-pool.img").split()[0]) for host in hosts]

    _first, standby = hosts = deploy(shop, "10s", db={**DB, **pair_with(lab, *lab.hosts[:2])})
    with limit_pool(lab, standby, 700):
        shop.sh("db", "head -c 34m /dev/urandom >/data/kept; head -c 300m /dev/zero >/data/dump")
        wait("the copy", 90, lambda: min(measure_files()) > 330, pause=2)
        shop.sh("db", "head -c 600m /dev/zero >>/data/dump")
        await_error(shop, "make room")
        # the size of a copy is an estimate, so it may take some of the reserve; a failover still has room
        assert int(lab.on(standby, f"df -B1 --output=avail {POOL}").split()[-1]) >= LEAST_FREE
        shop.sh("db", "rm /data/dump")
    deleted = time.monotonic()
    wait("the space", 600, lambda: max(measure_files()) <= 2 * 34, pause=10)
    print(f"pool files {time.monotonic() - deleted:.0f} s after the deletion: {measure_files()} MiB for 34 MiB of data")


def test_a_clone_is_refused_in_a_full_pool(shop: Shop, lab: Lab) -> None:
    first, _standby = deploy(shop)
    with limit_pool(lab, first, 200):
        assert int(lab.on(first, f"df -m --output=avail {POOL}").split()[-1]) < 256
        assert "make room" in Shop(lab, shop.folder, "preview").up("--clone=shop", fails=True)
    assert read_rows(shop, first) == ["first"]


def test_the_module_restores_lost_data_of_an_application_that_is_down(shop: Shop) -> None:
    first, standby = deploy(shop)
    shop.flotilla("down")
    shop.in_volume(first, 'rm -r "$(pwd -P)"')
    assert shop.count_changes("restore", application="shop") == [1, 1, 0]
    shop.up()
    assert read_rows(shop, standby) == ["first"]
