# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Clones of an application with PostgreSQL under writes, and verifications of its copies."""

import json
import urllib.request

import pytest
from backup.ledger import WEB, begin_writing, count_rows, fill, list_services, query
from support.backup_server import Server
from support.lab import Lab
from support.shop_with_data import IDLE, Shop
from support.wait import wait

pytestmark = pytest.mark.usefixtures("_with_postgresql")


def fetch(lab: Lab, port: int, host: str = "any") -> str:
    request = urllib.request.Request(f"http://{lab.addresses[0]}:{port}/file", headers={"Host": host})
    with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request, timeout=10) as answer:
        return answer.read().decode().strip()


@pytest.mark.parametrize("keys", [{"standby": "1h"}, {"dump": "postgres"}], ids=["snapshot", "backup"])
def test_a_clone_rehearses_a_migration_and_shares_nothing(
    shop: Shop, lab: Lab, server: Server, keys: dict[str, str]
) -> None:
    def write(migration: str = "") -> None:
        services = {**list_services(migration), "web": {**WEB, "container_name": "front"}, "nightly": IDLE}
        file = {
            "services": services,
            "volumes": {"data": {"name": "pgdata"}, "more": {}},
            "networks": {"default": {"name": "inner"}},
            "x-flotilla": {"backup": server.settings, "db": keys, "nightly": {"schedule": "*-02-29"}},
        }
        shop.write({"compose.yaml": json.dumps(file)})

    preview, clone = Shop(lab, shop.folder, "preview"), ("--monitor=0", "--clone=shop", "--host=preview.example")
    write()
    shop.up()
    fill(shop, 5)
    shop.sh("web", "echo production >/uploads/file")
    begin_writing(shop)
    if "dump" in keys:
        shop.follow(preview.up(*clone, fails=True), "backup")
    write("SELECT 1 / (count(*) < 5)::int FROM entries")
    assert ("division by zero" in preview.up(*clone, fails=True), preview.rows()) == (True, [])

    write("ALTER TABLE entries ADD price int")
    assert "holds the data and passwords of shop" in preview.up(*clone)
    assert (count_rows(preview) >= 5000, query(preview, "SELECT count(price) FROM entries")) == (True, "0")
    assert (fetch(lab, 80, "preview.example"), preview.sh("db", "hostname")) == ("production", "shop-db-1")
    query(preview, "DROP TABLE entries")
    preview.sh("web", "echo preview >/uploads/file")
    assert "up to date" in preview.up(), "it stays a clone"
    assert (fetch(lab, 80, "preview.example"), fetch(lab, 8071)) == ("preview", "production")
    assert "nightly" not in preview.flotilla("ps")
    source = shop.sh("db", "hostname -i").split()[0]
    for place in (f"{source} 5432", f"{lab.addresses[0]} 8071", f"{lab.gateway} 8000"):
        reach = f"nc -w 3 {place} </dev/null >/dev/null 2>&1 && echo open || echo closed"
        assert (shop.sh("web", reach), preview.sh("web", reach)) == ("open", "closed"), place
    assert "is in use" in shop.up("--clone=preview", fails=True)

    preview.up(*clone, "--for=20s")
    wait("the end of the clone", 120, lambda: "preview" not in shop.flotilla("ls"), pause=3)
    assert "preview" not in "".join(lab.on_all("docker volume ls -q; docker ps --all").values())
    assert (count_rows(shop) > 5000, "failed" in shop.sh("db", "ls /tmp")) == (True, False)
    assert "price" not in query(shop, "SELECT to_json(entries) FROM entries LIMIT 1")


@pytest.mark.parametrize("number", [0, 2], ids=["docker", "podman"])
def test_a_clone_has_its_own_folder_of_the_machine_and_file_in_it(
    shop: Shop, lab: Lab, server: Server, number: int
) -> None:
    lab.on(host := lab.hosts[number], "mkdir -p /srv/shop; echo production >/srv/shop/settings")
    db = {**IDLE, "volumes": ["/srv/shop:/data", "/srv/shop/settings:/etc/settings"]}
    shop.describe({"db": db}, backup=server.settings, db={"constraints": {"machine_id": lab.machine_id(host)}})
    shop.up()
    shop.flotilla("backup")
    (preview := Shop(lab, shop.folder, "preview")).up("--monitor=0", "--clone=shop")
    assert preview.sh("db", "echo preview >>/etc/settings; cat /data/settings").split() == ["production", "preview"]
    preview.flotilla("down", "--yes")
    assert shop.sh("db", "cat /etc/settings") == "production"


def test_verify_runs_the_check_on_both_copies(shop: Shop, server: Server) -> None:
    check = {"db": "psql -U shop -c 'SELECT 1 / count(*) FROM entries' -c 'DELETE FROM entries' -v ON_ERROR_STOP=1"}
    shop.describe(list_services(), backup=server.settings, verify={"check": check}, db={"standby": "20s"})
    shop.up()
    shop.follow(shop.flotilla("verify", "backup", fails=True), "backup")
    fill(shop, 1)
    assert "division by zero" in shop.flotilla("verify", "backup", fails=True)
    assert "standby never, backup failed" in shop.flotilla("volume", "ls")
    shop.flotilla("backup")
    assert shop.flotilla("verify").count("its checks have passed") == 2
    row = shop.volumes()["shop_data"]
    assert (bool(row["standby_verified"]), bool(row["backup_verified"]), row["error"]) == (True, True, "")
    assert (count_rows(shop), "verify" in "".join(shop.lab.on_all("docker volume ls -q").values())) == (1000, False)


def test_verify_finds_a_damaged_pool_and_a_damaged_image(shop: Shop, lab: Lab) -> None:
    lab.on(lab.hosts[2], "docker volume create shop_data")  # so the standby has docker
    shop.write(
        {"Dockerfile": "FROM flotilla/busybox:1\nCOPY program-of-shop /\n", "program-of-shop": "exec sleep 100000"}
    )
    db = {"build": ".", "command": "sh /program-of-shop", "volumes": ["data:/data"], "stop_signal": "SIGKILL"}
    shop.deploy({"db": db})
    shop.sh("db", "head -c 1000000 /dev/urandom >/data/rows")
    shop.describe({"db": db}, db={"standby": "1h"})
    shop.up()
    shop.flotilla("verify")

    damage = """set -e; cd $(ls -d /var/lib/flotilla/pool/shop/snapshot-*/ | tail -n 1)
    btrfs property set -f -ts . ro false
    dd if=/dev/zero of=shop_data/rows bs=8 seek=1000 count=1 conv=notrunc; btrfs property set -f -ts . ro true"""
    lab.on(shop.await_standby(), damage)
    assert "shop_data differs between" in shop.flotilla("verify", fails=True)
    wait("a new copy", 90, lambda: shop.list_aside() and shop.volumes()["shop_data"]["last_standby_copy"], pause=2)
    shop.flotilla("verify")

    lab.on(shop.await_standby(), "find /var/lib/docker -name program-of-shop -exec sh -c 'echo exit 1 >$0' {} \\;")
    assert "does not start" in shop.flotilla("verify", fails=True)
    assert not shop.volumes()["shop_data"]["standby"]
