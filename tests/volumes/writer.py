# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Runs on a test host: inserts rows through its port 5432 until a file exists, and prints what was acknowledged."""

import itertools
import json
import os
import select
import sys
import time

import psycopg2
from psycopg2 import extensions


def wait(connection) -> None:
    """Give up after three seconds: a proxy may hold a connection to a machine that has died."""
    while (state := connection.poll()) != extensions.POLL_OK:
        sides = ([connection], []) if state == extensions.POLL_READ else ([], [connection])
        if not any(select.select(*sides, [], 3)):
            raise psycopg2.OperationalError("no answer")


def connect():
    connection = psycopg2.connect(host="127.0.0.1", user="postgres", password="secret")
    connection.autocommit = True
    return connection.cursor()


def main(end: str) -> None:
    """Prints "open" after the first row. The file ends it once a row has been written after it."""
    extensions.set_wait_callback(wait)
    cursor, acknowledged, failed = None, {}, 0
    for row in itertools.count(time.time_ns()):
        is_last = os.path.exists(end)
        try:
            cursor = cursor or connect()
            cursor.execute("INSERT INTO ledger VALUES (%s)", [row])
        except psycopg2.Error:
            cursor, failed = None, failed + 1
        else:
            if not acknowledged:
                print("open", flush=True)
            acknowledged[row] = time.monotonic()
            if is_last:
                break
        time.sleep(0.05)
    extensions.set_wait_callback(None)
    cursor.execute("SELECT id FROM ledger")
    lost = [acknowledged[row] for row in set(acknowledged) - {row for (row,) in cursor}]
    gap = max(later - earlier for earlier, later in itertools.pairwise(acknowledged.values()))
    span = max(lost) - min(lost) if lost else 0
    print(
        json.dumps(
            {
                "rows": len(acknowledged),
                "failed": failed,
                "lost": len(lost),
                "lost_seconds": round(span, 1),
                "gap": round(gap, 1),
            }
        )
    )


if __name__ == "__main__":
    main(sys.argv[1])
