# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Restores of a part of the data, and with machines that are lost."""

from concurrent.futures import ThreadPoolExecutor

from support.backup_server import PASSWORD, Server
from support.lab import Lab, words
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


def test_data_return_on_another_machine_and_a_service_that_has_exited_never_runs_on_them(
    shop: Shop, lab: Lab, server: Server
) -> None:
    """The machine that gets the restored data still has the files that a move has left there."""
    folder, db = "/srv/shop/db", {**IDLE, "volumes": ["/srv/shop/db:/data"]}
    seed = {**db, "restart": "no", "depends_on": ["db"], "command": "sh -c 'sleep 3; echo seed >>/data/file'"}
    guest = {**seed, "network_mode": "service:db", "command": "sh -c 'sleep 3; echo guest >>/data/guest'"}
    shop.describe(services := {"db": db, "seed": seed, "guest": guest})
    shop.up()

    def read() -> list[str]:
        wait("the exit of both", 60, lambda: shop.flotilla("ps").count("exited") == 2, pause=1)
        return lab.on(shop.host(folder), "docker exec shop-db-1 cat /data/guest /data/file").split()

    assert read() == ["guest", "seed"]
    second = lab.others(first := shop.host(folder))[0]
    shop.flotilla("volume", "move", folder, second)
    said = words(lab.play("drain.yml", drain_hosts=second, more=["--check"]))
    assert said.index(f"{second} has these volumes without a backup: {folder}") < said.index("Move the machine's units")
    shop.describe(services, backup=server.settings)
    shop.up()
    shop.await_first_backup(folder)
    shop.sh("db", "echo saved >>/data/file")
    shop.flotilla("backup")
    assert read() == ["guest", "seed", "saved"]
    said = words(lab.play("drain.yml", drain_hosts=second, more=["--check"]))
    assert [text for text in ("has these volumes", "may have volumes") if text in said] == []

    shop.sh("db", "echo newest >>/data/file; sync /data/file")
    lab.kill(second)
    wait("the loss of the machine", 60, lambda: not shop.records()[folder]["present"], pause=0.5)
    shop.follow(shop.flotilla("backup", fails=True), "restore", "--yes", f"--machine={first}")
    assert (shop.host(folder), read()) == (first, ["guest", "seed", "saved"])
    shop.flotilla("start", "seed", "guest")
    assert read() == ["guest", "guest", "seed", "saved", "seed"]

    lab.revive()
    shop.flotilla("restore", "--yes", "--from", shop.await_aside(2)[0])
    assert (shop.host(folder), read()) == (second, ["guest", "seed", "saved", "newest"])
    places = "/etc /run/fleet/units /run/fleet/agent /run/systemd /var/lib/flotilla /var/lib/etcd /var/log"
    assert set(lab.on_all(f"grep -rlFf - {places} || :", stdin=PASSWORD).values()) == {""}
    assert PASSWORD not in "".join(lab.on_all("journalctl; fleetctl list-files; ps axww").values())
