# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Restores of a part of the data, with a migration that fails, and with machines that are lost meanwhile."""

from concurrent.futures import ThreadPoolExecutor

from support.backup_server import Server
from support.lab import Lab
from support.shop_with_data import DESCRIBED, IDLE, ODD_FILES, Shop
from support.wait import wait

DB = {**IDLE, "volumes": ["data:/data", "more:/more"]}


def test_services_with_a_standby_stop_once_for_the_restore_of_one_volume(shop: Shop, server: Server) -> None:
    shop.describe({"db": DB}, backup=server.settings, db={"standby": "1h"})
    shop.up()
    shop.sh("db", "echo old | tee /data/file /more/file")
    shop.flotilla("backup")
    shop.sh("db", "echo new | tee /data/file /more/file")
    shop.in_volume(host := shop.host(), ODD_FILES, "shop_more")
    before = shop.in_volume(host, DESCRIBED, "shop_more")
    shop.flotilla("restore", "--yes", "data")
    seen = shop.sh("db", look := "cat /data/file /more/file; cut -d' ' -f22 /proc/1/stat")
    shop.await_standby()
    assert (seen.split()[:2], shop.sh("db", look)) == (["old", "new"], seen)
    assert shop.in_volume(host, DESCRIBED, "shop_more") == before
    assert shop.in_volume(host, "cat file", shop.list_aside()[0]) == "new\n"


def deploy_migration(shop: Shop, server: Server, script: str, **more: object) -> None:
    """Make a backup, and then a file /data/new and a release with a migration. ``more`` are keys of the database."""
    shop.describe({"db": {**DB, **more}}, backup=server.settings)
    shop.up()
    shop.flotilla("backup")
    shop.sh("db", "touch /data/new")
    migrate = {**DB, "command": ["sh", "-ec", script], "depends_on": ["db"]}
    web = {**IDLE, "depends_on": {"migrate": {"condition": "service_completed_successfully"}}}
    shop.describe({"db": {**DB, **more}, "migrate": migrate, "web": web}, backup=server.settings)
    shop.up()


def test_a_restore_whose_migration_fails_says_how_to_go_back(shop: Shop, server: Server) -> None:
    deploy_migration(shop, server, "sleep 4; test -e /data/new")
    said = shop.flotilla("restore", "--yes", fails=True)
    assert "Replica migrate failed" in said
    shop.follow(said, "restore", "--yes")
    assert (shop.sh("db", "ls /data"), "up to date" in shop.up()) == ("new", True)


def test_a_migration_follows_a_restore_that_the_loss_of_its_machine_has_cut(
    shop: Shop, lab: Lab, server: Server
) -> None:
    slow = {"command": "sh -c 'rm -f /up; sleep 8; touch /up; sleep 100000'"}
    deploy_migration(
        shop,
        server,
        "touch /data/schema",
        **slow,
        healthcheck={"test": "test -e /up", "interval": "1s", "start_period": "1m"},
    )
    host = shop.host()
    with ThreadPoolExecutor() as pool:
        restore = pool.submit(shop.flotilla, "restore", "--yes", fails=True)
        lab.on(host, "until docker exec shop-db-1 test ! -e /data/new; do sleep 0.3; done", timeout=120)
        lab.kill(host)
        restore.result()
    assert "completed" not in shop.flotilla("ps", fails=None)
    lab.revive()
    wait("the migration", 120, lambda: shop.in_volume(host, "ls") == "schema\n", pause=2)
    wait("the services", 120, lambda: "up to date" in shop.flotilla("up", "--monitor=0", fails=None), pause=2)


def test_files_that_a_move_has_left_are_not_taken_for_those_that_a_restore_has_replaced(
    shop: Shop, lab: Lab, server: Server
) -> None:
    shop.describe({"db": {**IDLE, "volumes": ["/srv/shop/db:/data"]}}, backup=server.settings)
    shop.up()
    shop.sh("db", "echo stale >/data/file")
    second = lab.others(first := shop.host("/srv/shop/db"))[0]
    shop.flotilla("volume", "move", "/srv/shop/db", second)
    shop.flotilla("backup")
    shop.sh("db", "echo newest >/data/file; sync")
    lab.kill(second)
    wait("the loss of the machine", 60, lambda: not shop.volumes()["/srv/shop/db"]["present"], pause=1)
    shop.flotilla("restore", "--yes", f"--machine={first}")
    lab.revive()
    wait("both copies", 120, lambda: shop.list_aside("/srv/shop/db")[1:], pause=2)
    shop.flotilla("restore", "--yes", "--from", shop.list_aside("/srv/shop/db")[0])
    assert shop.sh("db", "cat /data/file") == "newest"
