# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""An application with PostgreSQL, a migration, and a web server with uploads."""

import shlex
from typing import Any

from support.shop_with_data import Shop

IMAGE = "postgres:17-alpine"
DB = {
    "image": IMAGE,
    # images for tests lack the compiler that long queries use
    "command": ["postgres", "-c", "jit=off"],
    "environment": {"POSTGRES_USER": "shop", "POSTGRES_PASSWORD": "${DB_PASSWORD:-word-of-the-database}"},
    "volumes": ["data:/var/lib/postgresql/data"],
    "healthcheck": {"test": "pg_isready -U shop -h 127.0.0.1", "interval": "1s", "start_period": "120s"},
    "stop_signal": "SIGINT",
}
# It notes if it starts before the database, and if it stops before it.
SERVE = """nc db 5432 </dev/null || touch /tmp/early; httpd -p 80 -h /uploads
trap 'nc db 5432 </dev/null && echo first >/uploads/stopped; exit' TERM; sleep 100000 & wait"""
WEB = {
    "image": "flotilla/busybox:1",
    "command": ["sh", "-ec", SERVE],
    "volumes": ["more:/uploads"],
    "ports": ["8071:80"],
    "depends_on": {"migrate": {"condition": "service_completed_successfully"}},
}


def list_services(migration: str = "") -> dict[str, Any]:
    """Return the services of a compose file, with further SQL in the migration."""
    text = f"CREATE TABLE IF NOT EXISTS entries (id bigserial PRIMARY KEY, text text); {migration}"
    migrate = {
        "image": IMAGE,
        "command": ["psql", "-h", "db", "-U", "shop", "-c", text],
        "environment": {"PGPASSWORD": "${DB_PASSWORD:-word-of-the-database}"},
        "depends_on": {"db": {"condition": "service_healthy"}},
    }
    return {"db": DB, "migrate": migrate, "web": WEB}


def query(shop: Shop, text: str) -> str:
    return shop.sh("db", f"psql -qAt -U shop -c {shlex.quote(text)}")


def count_rows(shop: Shop) -> int:
    return int(query(shop, "SELECT count(*) FROM entries").split()[-1])


def fill(shop: Shop, megabytes: int) -> None:
    """Add rows of 1 kB that nobody can compress."""
    noise = "(SELECT string_agg(md5(random()::text || n || m), '') FROM generate_series(1, 30) m)"
    query(shop, f"INSERT INTO entries (text) SELECT {noise} FROM generate_series(1, {megabytes * 1000}) n")


def begin_writing(shop: Shop) -> None:
    """Insert rows until the database stops. The file /tmp/failed in its container tells that one was refused."""
    loop = "while psql -q -U shop -c \"INSERT INTO entries (text) VALUES ('x')\"; do sleep 0.1; done; touch /tmp/failed"
    shop.lab.on(shop.lab.active("shop-db@1.service")[0], f"docker exec --detach shop-db-1 sh -c {shlex.quote(loop)}")
