# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Backups and restores of a whole application with PostgreSQL under load. BACKUP_MB says how large that is."""

import json
import os
from pathlib import Path

import pytest
from backup.ledger import begin_writing, count_rows, fill, list_services, query
from support.backup_server import Server
from support.lab import Lab, unchanged
from support.shop_with_data import Shop

SIZE = int(os.environ.get("BACKUP_MB", "10"))

pytestmark = pytest.mark.usefixtures("_with_postgresql")


def list_backups(shop: Shop) -> list[dict[str, str]]:
    return json.loads(shop.flotilla("backup", "ls", "--format=json"))


@pytest.mark.core
def test_all_data_return_to_one_time_and_what_they_replace_can_be_had_back(shop: Shop, server: Server) -> None:
    keys = {"backup": server.settings, "db": {"dump": "postgres"}}
    shop.describe(list_services(), **keys)
    shop.up()
    shop.await_first_backup()
    fill(shop, SIZE)
    shop.sh("web", "echo good >/uploads/file")
    begin_writing(shop)
    saved, started = count_rows(shop), query(shop, "SELECT pg_postmaster_start_time()")
    shop.flotilla("backup")
    assert query(shop, "SELECT pg_postmaster_start_time()") == started
    _first, backup = list_backups(shop)
    assert (backup["method"], backup["volumes"]) == ("live", ["shop_data", "shop_more"])
    assert [one["last_backup"] for one in shop.records().values()] == [backup["time"]] * 2

    shop.describe(list_services("ALTER TABLE entries ADD IF NOT EXISTS price int"), **keys)
    shop.up()
    query(shop, "TRUNCATE entries")
    shop.sh("web", "echo bad >/uploads/file; rm -f /uploads/stopped")
    assert "shop-migrate will run again" in shop.flotilla("restore", "--yes")
    assert (count_rows(shop) >= saved, shop.sh("web", "cat /uploads/file; ls /tmp")) == (True, "good")
    assert query(shop, "SELECT count(price) FROM entries") == "0", "the new code has its schema"

    shop.flotilla("restore", "--yes", "--from", *shop.list_aside())
    assert count_rows(shop) < saved
    assert shop.sh("web", "cd /uploads; cat file stopped").split() == ["bad", "first"]
    assert "up to date" in shop.up()


def test_role_and_modules(shop: Shop, lab: Lab, server: Server) -> None:
    playbook = Path(__file__).with_name("ledger.yml")
    lab.play(playbook, backup=server.settings)
    assert unchanged(lab.play(playbook, backup=server.settings))
    shop.await_first_backup("ledger")
    query(shop, "CREATE TABLE entries AS SELECT 1")
    shop.flotilla("backup")
    assert shop.count_changes("backup", application="shop", verify=True) == [1, 1, 0]
    assert shop.records()["ledger"]["backup_verified"]
    query(shop, "DELETE FROM entries")
    assert shop.count_changes("restore", application="shop", time=list_backups(shop)[-1]["time"]) == [1, 1, 0]
    assert count_rows(shop) == 1
