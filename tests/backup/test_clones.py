# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Clones of an application with PostgreSQL under writes, and verifications of its copies."""

import json
import re
import urllib.request

import pytest
from backup.ledger import WEB, begin_writing, count_rows, fill, list_services, query
from support.backup_server import Server
from support.lab import Lab
from support.shop_with_data import IDLE, Shop
from support.wait import wait


def fetch(lab: Lab, port: int, host: str = "any") -> str:
    request = urllib.request.Request(f"http://{lab.addresses[0]}:{port}/file", headers={"Host": host})
    with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request, timeout=10) as answer:
        return answer.read().decode().strip()


@pytest.mark.usefixtures("_with_postgresql")
def test_snapshots_under_load_give_a_clone_that_shares_nothing_and_copies_that_pass_their_checks(
    shop: Shop, lab: Lab, server: Server
) -> None:
    def write(migration: str = "") -> None:
        services = {**list_services(migration), "web": {**WEB, "container_name": "front"}, "nightly": IDLE}
        check = "psql -U shop -c 'SELECT 1 / count(*) FROM entries' -c 'DELETE FROM entries' -v ON_ERROR_STOP=1"
        file = {
            "services": services,
            "volumes": {"data": {"name": "pgdata"}, "more": {}},
            "networks": {"default": {"name": "inner"}},
            "x-flotilla": {
                "backup": server.settings,
                "verify": {"check": {"db": check}},
                "db": {"standby": "20s"},
                "nightly": {"schedule": "*-02-29"},
            },
        }
        shop.write({"compose.yaml": json.dumps(file)})

    preview = Shop(lab, shop.folder, "preview")
    write()
    shop.up()
    fill(shop, 5)
    shop.sh("web", "echo production >/uploads/file")
    begin_writing(shop)
    shop.flotilla("backup")

    write("ALTER TABLE entries ADD price int")
    assert "holds the data and passwords of shop" in preview.up("--monitor=0", "--clone=shop", "--host=preview.example")
    assert query(preview, "SELECT count(*) >= 5000, count(price) FROM entries; DROP TABLE entries") == "t|0"
    assert (fetch(lab, 80, "preview.example"), preview.sh("db", "hostname")) == ("production", "shop-db-1")
    preview.sh("web", "echo preview >/uploads/file")
    assert (fetch(lab, 80, "preview.example"), fetch(lab, 8071)) == ("preview", "production")
    assert "nightly" not in preview.flotilla("ps")
    places = f"'{shop.sh('db', 'hostname -i').split()[0]} 5432' '{lab.addresses[0]} 8071' '{lab.gateway} 8000'"
    reach = f"for one in {places}; do nc -w 3 $one </dev/null >/dev/null 2>&1 && echo open || echo closed; done"
    assert (shop.sh("web", reach).split(), preview.sh("web", reach).split()) == (["open"] * 3, ["closed"] * 3)
    preview.flotilla("down", "--yes")

    assert shop.flotilla("verify").count("its checks have passed") == 2
    row = shop.records()["pgdata"]
    assert (bool(row["standby_verified"]), bool(row["backup_verified"]), row["error"]) == (True, True, "")
    assert not re.search("preview|verify", "".join(lab.on_all("docker volume ls -q; docker ps --all").values()))
    assert (count_rows(shop) > 5000, "failed" in shop.sh("db", "ls /tmp")) == (True, False)
    assert "price" not in query(shop, "SELECT to_json(entries) FROM entries LIMIT 1")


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

    damage = """set -e; cd $(ls -d /var/lib/flotilla/pool/shop/snapshot-*/ | tail -n 1)
    btrfs property set -f -ts . ro false
    dd if=/dev/zero of=shop_data/rows bs=8 seek=1000 count=1 conv=notrunc; btrfs property set -f -ts . ro true"""
    lab.on(shop.await_standby(), damage)
    assert "shop_data differs between" in shop.flotilla("verify", fails=True)
    shop.await_aside()
    wait("a new copy", 90, lambda: shop.records()["shop_data"]["last_standby_copy"], pause=0.5)
    shop.flotilla("verify")

    lab.on(shop.await_standby(), "find /var/lib/docker -name program-of-shop -exec sh -c 'echo exit 1 >$0' {} \\;")
    assert "does not start" in shop.flotilla("verify", fails=True)
    assert not shop.records()["shop_data"]["standby"]
