# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Backups and restores of a whole application with PostgreSQL under load. BACKUP_MB says how large that is."""

import json
import os
import time
from pathlib import Path

import pytest
from backup.ledger import begin_writing, count_rows, fill, list_services, query
from support.backup_server import PASSWORD, Server
from support.lab import Lab, unchanged, words
from support.shop_with_data import Shop
from support.wait import wait

SIZE = int(os.environ.get("BACKUP_MB", "50"))

pytestmark = pytest.mark.usefixtures("_with_postgresql")


def list_backups(shop: Shop) -> list[dict[str, str]]:
    return json.loads(shop.flotilla("backup", "ls", "--format=json"))


@pytest.mark.parametrize(
    ("method", "keys"), [("live", {"dump": "postgres"}), ("stop", {}), ("snapshot", {"standby": "1h"})]
)
def test_all_data_return_to_one_time_and_what_they_replace_can_be_had_back(
    shop: Shop, server: Server, method: str, keys: dict[str, str]
) -> None:
    shop.describe(list_services(), backup=server.settings, db=keys)
    assert ("will stop for each backup" in shop.up()) == (method == "stop")
    fill(shop, SIZE)
    shop.sh("web", "echo good >/uploads/file")
    assert not shop.volumes()["shop_data"]["last_backup"]
    begin_writing(shop)
    saved, started = count_rows(shop), query(shop, "SELECT pg_postmaster_start_time()")
    shop.follow(shop.flotilla("restore", "--yes", "--from=backup", fails=True), "backup")
    assert (query(shop, "SELECT pg_postmaster_start_time()") != started) == (method == "stop")

    shop.describe(list_services("ALTER TABLE entries ADD IF NOT EXISTS price int"), backup=server.settings, db=keys)
    shop.up()
    query(shop, "TRUNCATE entries")
    shop.sh("web", "echo bad >/uploads/file; rm -f /uploads/stopped")
    shop.flotilla("backup")
    first, second = list_backups(shop)
    assert (first["method"], first["volumes"]) == (method, ["shop_data", "shop_more"])
    assert [one["last_backup"] for one in shop.volumes().values()] == [second["time"]] * 2

    assert "shop-migrate will run again" in shop.flotilla("restore", "--yes", f"--time={first['time']}")
    assert (count_rows(shop) >= saved, shop.sh("web", "cat /uploads/file")) == (True, "good")
    assert query(shop, "SELECT count(price) FROM entries") == "0", "the new code has its schema"
    assert "early" not in shop.sh("web", "ls /tmp")

    shop.flotilla("restore", "--yes", "--from", *shop.list_aside())
    assert (count_rows(shop) < saved, shop.sh("web", "cd /uploads; cat file stopped").split()) == (
        True,
        ["bad", "first"],
    )
    assert (len(list_backups(shop)), len(shop.list_aside())) == (2, 2)
    assert "up to date" in shop.up()


def test_it_is_restored_elsewhere_when_its_machine_is_lost(shop: Shop, lab: Lab, server: Server) -> None:
    shop.describe(list_services(), backup=server.settings, db={"dump": "postgres"})
    shop.up()
    fill(shop, SIZE)
    lost = shop.host()
    said = words(lab.play("drain.yml", drain_hosts=lost, more=["--check"]))
    assert said.index(f"{lost} has these volumes without a backup: shop_data") < said.index("Move the machine's units")
    shop.flotilla("backup")
    said = words(lab.play("drain.yml", drain_hosts=lost, more=["--check"]))
    assert [text for text in ("has these volumes", "may have volumes") if text in said] == []
    fill(shop, 1)
    lab.kill(lost)
    wait("the loss of the machine", 60, lambda: not shop.volumes()["shop_data"]["present"], pause=1)
    said, begun = shop.flotilla("backup", fails=True), time.monotonic()
    shop.follow(said, "restore", "--yes")
    print(f"{SIZE} MB: restored on another machine in {time.monotonic() - begun:.1f} s")
    assert (shop.host() != lost, count_rows(shop)) == (True, SIZE * 1000)

    lab.revive()
    wait("the old data", 120, lambda: shop.list_aside() and shop.list_aside("shop_more"), pause=2)
    shop.flotilla("restore", "--yes", "--from", *shop.list_aside())
    assert (shop.host(), count_rows(shop)) == (lost, (SIZE + 1) * 1000)
    places = "/etc /run/fleet/units /run/fleet/agent /run/systemd /var/lib/flotilla /var/lib/etcd /var/log"
    assert set(lab.on_all(f"grep -rlFf - {places} || :", stdin=PASSWORD).values()) == {""}
    assert PASSWORD not in "".join(lab.on_all("journalctl; fleetctl list-files; ps axww").values())


def test_role_and_modules(shop: Shop, lab: Lab, server: Server) -> None:
    playbook = Path(__file__).with_name("ledger.yml")
    lab.play(playbook, backup=server.settings)
    assert unchanged(lab.play(playbook, backup=server.settings))
    query(shop, "CREATE TABLE entries AS SELECT 1")
    assert shop.count_changes("backup", application="shop", verify=True) == [1, 1, 0]
    assert shop.volumes()["ledger"]["backup_verified"]
    query(shop, "DELETE FROM entries")
    assert shop.count_changes("restore", application="shop", time=list_backups(shop)[0]["time"]) == [1, 1, 0]
    assert count_rows(shop) == 1
