# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Backups of PostgreSQL and uploads fail no request, with and without snapshots."""

import json
from collections.abc import Collection

import pytest
from backup.load import UPLOAD_BYTES, deploy, query, uploading
from support.backup_server import Server
from support.lab import Lab
from support.shop_with_data import Shop
from support.wait import wait

pytestmark = pytest.mark.usefixtures("_with_postgresql")
# of the services; the receiver of a log comes with its backup
STARTS = "docker ps -qf label=flotilla.unit | xargs -r docker inspect --format '{{.Id}} {{.State.StartedAt}}' | sort"


def list_methods(shop: Shop) -> list[str]:
    listed = json.loads(shop.flotilla("backup", "ls", "--format=json"))
    assert {one["verdict"]["finding"] for one in listed} <= {"proved"}
    return [one["method"] for one in listed]


def restore(shop: Shop, saved: Collection[str]) -> None:
    """Delete all, restore it, and require these uploads, and a whole file for each row."""
    query(shop, "TRUNCATE entries")
    shop.sh("web", "find /uploads -type f -delete")
    shop.flotilla("restore", "--yes")
    files = shop.sh("web", f"find /uploads -size {UPLOAD_BYTES}c -printf '%f '").split()
    assert {*saved} <= {*query(shop, "SELECT text FROM entries")} <= {*files}


@pytest.mark.core
def test_a_default_backup_stops_nothing(shop: Shop, lab: Lab, server: Server) -> None:
    web_host, _other, db_host = lab.hosts
    deploy(shop, db_host, web_host, backup=server.settings)
    starts = lab.on_all(STARTS)
    shop.await_first_backup()
    with uploading(lab) as load:
        saved = [*load.confirmed]
        shop.flotilla("backup")
    print(f"the slowest of {len(load.confirmed)} requests has taken {load.slowest:.2f} s")
    assert (load.failures, lab.on_all(STARTS)) == ([], starts)
    restore(shop, saved)

    starts = lab.on_all(STARTS)
    wait("the backup that follows the new log", 180, lambda: len(list_methods(shop)) == 3, pause=2)
    shop.flotilla("backup")
    assert (list_methods(shop), lab.on_all(STARTS)) == (["snapshot"] * 4, starts), "restored volumes have snapshots"
    assert set(lab.on_all("cd /var/lib/flotilla; ls -d backup-copies/* pool/*/frozen 2>/dev/null || :").values()) == {
        ""
    }


def test_requests_wait_where_there_is_no_snapshot(shop: Shop, lab: Lab, server: Server) -> None:
    """The database's volume is older than its backups, and the uploads are in a folder of the machine."""
    given = shop, lab.hosts[0], lab.hosts[1], "/srv/shop/uploads"
    deploy(*given)
    with uploading(lab) as load:
        assert "will restart once" in deploy(*given, backup=server.settings)
        shop.await_first_backup()
        started, saved = query(shop, "SELECT pg_postmaster_start_time()"), [*load.confirmed]
        shop.flotilla("backup")
    print(f"the slowest of {len(load.confirmed)} requests has taken {load.slowest:.2f} s")
    assert (load.failures, list_methods(shop)) == ([], ["stop", "stop"])
    assert query(shop, "SELECT pg_postmaster_start_time()") == started, "its volume has entered the pool"
    restore(shop, saved)


def test_a_dump_finds_the_port_and_has_the_tablespaces(shop: Shop, lab: Lab, server: Server) -> None:
    deploy(shop, lab.hosts[0], lab.hosts[0], dump="postgres", backup=server.settings)
    shop.await_first_backup()
    shop.sh("db", "mkdir /var/lib/postgresql/space")
    query(shop, "CREATE TABLESPACE space LOCATION '/var/lib/postgresql/space'")
    query(shop, "ALTER TABLE entries SET TABLESPACE space")
    with uploading(lab) as load:
        saved = [*load.confirmed]
        shop.flotilla("backup")
    assert (load.failures, list_methods(shop)) == ([], ["live", "snapshot"])
    restore(shop, saved)
