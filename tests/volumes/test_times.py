# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""PostgreSQL comes back as of a second: from the standby machine, and from the backup target alone."""

import json
import shlex
import subprocess
import time
from datetime import UTC, datetime

from support.road import images
from support.shop_with_data import IDLE, Shop
from support.wait import wait

SECONDS = 240


def query(project, statement):
    return project.sh("db", f"psql -U postgres -qAt -c {shlex.quote(statement)}")


def end_second():
    """Return the present second, once it is over. The hosts have this machine's clock."""
    second = int(time.time())
    time.sleep(second + 1.1 - time.time())
    return second


def list_copies(shop):
    """Return the kinds of the copies whose logs reach until now."""
    return {window["copy"] for window in shop.records()["shop_data"]["recovery_windows"] if not window["last"]}


def provide_database(lab):
    """Return a service of PostgreSQL, whose image the second host gets."""
    importing = ["docker", "import", *(f"--change={one}" for one in images.SERVERS["postgres:17"]), "-", "postgres:17"]
    with images.pack_servers().open("rb") as archive:
        subprocess.run([*lab.ssh(lab.hosts[1]), shlex.join(importing)], stdin=archive, check=True, timeout=SECONDS)
    db = {"image": "postgres:17", "environment": {"POSTGRES_HOST_AUTH_METHOD": "trust"}, "stop_signal": "SIGINT"}
    return {**db, "volumes": ["data:/var/lib/postgresql/data"]}


def test_with_a_backup_alone_a_second_after_a_restart_comes_back(shop, lab, server):
    shop.describe({"db": {**provide_database(lab), **shop.keep_to(lab.hosts[1])}}, backup=server.settings)
    shop.up()
    wait("the log", SECONDS, lambda: list_copies(shop) == {"backup"}, pause=2)
    shop.flotilla("restart", "db")
    wait("the database", SECONDS, lambda: query(shop, "SELECT 1"))
    query(shop, "CREATE TABLE orders AS SELECT generate_series(1, 10) n")
    restore = ("restore", f"--time=@{end_second()}")
    query(shop, "DROP TABLE orders")
    assert "and its log until" in shop.flotilla(*restore, "--yes"), "the target gets that second for it"
    assert wait("the restored rows", SECONDS, lambda: query(shop, "SELECT count(*) FROM orders")) == "10"


def test_a_second_comes_back_as_a_clone_in_place_and_from_the_target(shop, lab, server):
    chosen = shop.keep_to(*lab.hosts[1:])
    services = {
        "db": {**provide_database(lab), **chosen},
        "web": {**IDLE, "volumes": ["more:/more"], **chosen},
    }
    shop.describe(services, db={"standby": "1h"}, backup=server.settings)
    shop.up()
    wait("both logs", SECONDS, lambda: list_copies(shop) == {"standby", "backup"}, pause=2)
    shop.flotilla("backup")
    end_second()
    assert "shop_more, are from the backup of" in shop.flotilla("restore", "--dry-run", f"--time=@{end_second()}")
    shop.flotilla("restart", "db")  # its new log begins with a snapshot, which is then the later one
    wait("the promise", SECONDS, lambda: shop.records()["shop_data"]["loses_no_commit"], pause=1)
    query(shop, "CREATE TABLE orders AS SELECT generate_series(1, 10) n")
    shop.sh("web", "touch /more/late")
    ten = end_second()
    query(shop, "INSERT INTO orders SELECT generate_series(1, 5)")
    fifteen = end_second()
    query(shop, "DROP TABLE orders")
    count = "SELECT count(*) FROM orders"

    assert "to now" in shop.flotilla("restore", "--yes", "--time=@1000000000", fails=True)
    look = Shop(lab, shop.folder, "look")
    assert "and so shop_more, are from the snapshot of" in look.up("--monitor=0", "--clone=shop", f"--time=@{ten}")
    assert (wait("the clone", SECONDS, lambda: query(look, count)), look.sh("web", "ls /more")) == ("10", "")
    assert shop.records()["shop_data"]["loses_no_commit"]
    look.flotilla("down", "--yes")

    moment = datetime.fromtimestamp(ten, UTC).isoformat()
    assert shop.count_changes("restore", application="shop", time=moment) == [1, 1, 0]
    assert wait("the restored rows", SECONDS, lambda: query(shop, count)) == "10"
    look.up("--monitor=0", "--clone=shop", f"--from={shop.await_aside(2)[0]}")
    assert wait("the clone", SECONDS, lambda: query(look, "SELECT to_regclass('orders') IS NULL")) == "t"
    assert look.sh("web", "ls /more") == "late"
    look.flotilla("down", "--yes")

    def reaches_at_target():
        windows = json.loads(shop.flotilla("volume", "inspect", "shop_data"))[0]["recovery_windows"]
        ends = [one["last"] for one in windows if one["copy"] == "backup" and one["last"]]
        return any(datetime.fromisoformat(end).timestamp() >= fifteen for end in ends)

    wait("the end of the first log at the target", SECONDS, reaches_at_target, pause=5)
    lab.on_all("find /var/lib/flotilla/pool/shop -maxdepth 1 -name 'base-*.json' -delete 2>/dev/null || :")
    assert "and its log until" in shop.flotilla("restore", "--yes", f"--time=@{fifteen}")
    assert wait("the restored rows", SECONDS, lambda: query(shop, count)) == "15"
