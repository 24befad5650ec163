# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""PostgreSQL at another port than its usual one, a web server with uploads, and clients of both."""

import contextlib
import http.client
import itertools
import os
import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from backup.ledger import DB
from support import peers
from support.lab import Lab
from support.shop_with_data import Shop

UPLOAD_BYTES = 20_000
_NAMES = itertools.count(1)


def deploy(shop: Shop, db_host: str, web_host: str, uploads: str = "more", dump: str = "", **ours: Any) -> str:
    """Run ``flotilla up``. The database is not root, so it needs a volume that it owns."""
    db = {
        **DB,
        "user": "postgres",
        "command": [*DB["command"], "-p", "5544"],
        "environment": {
            "POSTGRES_USER": "shop",
            "POSTGRES_HOST_AUTH_METHOD": "trust",
            "PGDATA": "/var/lib/postgresql/main",
        },
        "volumes": ["data:/var/lib/postgresql"],
        "healthcheck": {**DB["healthcheck"], "test": "pg_isready -U shop -h 127.0.0.1 -p 5544"},
    }
    program = Path(__file__).with_name("gallery.py").read_text()
    web = peers.peer("", command=["python3", "-ISc", program], volumes=[f"{uploads}:/uploads"], depends_on=["db"])
    on = {
        name: {"constraints": {"machine_id": shop.lab.machine_id(host)}}
        for name, host in (("db", db_host), ("web", web_host))
    }
    of_db = {**on["db"], **({"dump": dump} if dump else {})}
    of_web = {**on["web"], "listen": [{"host": "gallery.example", "target": 80}]}
    shop.describe({"db": db, "web": web}, db=of_db, web=of_web, **ours)
    said = shop.up()
    query(shop, "CREATE TABLE IF NOT EXISTS entries (text text)")
    return said


def query(shop: Shop, text: str) -> list[str]:
    return shop.flotilla("exec", "-T", "db", "psql", "-qAt", "-U", "shop", "-p", "5544", "-c", text).split()


@dataclass
class Load:
    """The names of the uploads that were confirmed, the requests that failed, and the seconds of the slowest."""

    confirmed: list[str] = field(default_factory=list)
    failures: list[str] = field(default_factory=list)
    slowest: float = 0.0

    def upload(self, address: str) -> None:
        name, begun = str(next(_NAMES)), time.monotonic()
        try:
            with contextlib.closing(http.client.HTTPConnection(address, timeout=150)) as connection:
                connection.request("PUT", f"/{name}", os.urandom(UPLOAD_BYTES), {"Host": "gallery.example"})
                status = connection.getresponse().status
        except (OSError, http.client.HTTPException) as error:
            status = repr(error)
        if status == 204:
            self.confirmed.append(name)
        else:
            self.failures.append(f"{address}: {status}")
        self.slowest = max(self.slowest, time.monotonic() - begun)


@contextlib.contextmanager
def uploading(lab: Lab) -> Iterator[Load]:
    """Upload through each host, up to ten times a second, from before the block until after it."""
    load, ended = Load(), threading.Event()

    def repeat(address: str) -> None:
        while not ended.wait(0.1):
            load.upload(address)
        load.upload(address)

    for address in lab.addresses:
        load.upload(address)
    load.slowest = 0.0  # the first requests load the programs
    with ThreadPoolExecutor(len(lab.addresses)) as pool:
        clients = [pool.submit(repeat, address) for address in lab.addresses]
        try:
            yield load
        finally:
            ended.set()
    for client in clients:
        client.result()
