# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Counts its visits."""

from __future__ import annotations

import os
from contextlib import closing
from pathlib import Path

import bottle
import psycopg2
import redis

VERSION = "1"
PASSWORD = Path("/run/secrets/db").read_text()
app = bottle.Bottle()


@app.get("/")
def visit() -> dict[str, object]:
    # Connections end when a service moves to another machine, so each request makes its own.
    with closing(psycopg2.connect(password=PASSWORD)) as database, database.cursor() as cursor:
        cursor.execute("INSERT INTO visits DEFAULT VALUES RETURNING number")
        (visits,) = cursor.fetchone()
        database.commit()
    with redis.Redis.from_url(os.environ["REDIS_URL"]) as cache:
        cache.set("lately", 0, ex=60, nx=True)
        return {"version": VERSION, "visits": visits, "lately": cache.incr("lately")}
