# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Runs in containers: an HTTP server at port 8000 that says what it was asked, and keeps rows in SQLite.

With the variable DB it passes requests for rows on to that service. It is unhealthy while /tmp/sick exists.
It listens after START_SECONDS, and fails then with the variable CRASH or the file /data/crash.
"""

import json
import os
import sqlite3
import threading
import time
import urllib.request
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

PROCESS, LOCK = os.urandom(4).hex(), threading.Lock()


def rows(path: str) -> dict[str, object]:
    """/rows/NUMBER inserts a row, and /rows/ lists all."""
    if service := os.environ.get("DB"):
        with urllib.request.urlopen(f"http://{service}:8000{path}", timeout=3) as response:
            return dict(json.load(response))
    with LOCK, sqlite3.connect("/data/rows.db") as database:
        # by default the last commit is undone after a crash, as the removal of its journal is not synced
        database.execute("PRAGMA synchronous = EXTRA")
        database.execute("CREATE TABLE IF NOT EXISTS rows (id INTEGER PRIMARY KEY)")
        if number := path.removeprefix("/rows/"):
            database.execute("INSERT OR IGNORE INTO rows VALUES (?)", [int(number)])
            return {"writer": PROCESS}
        return {"rows": [number for (number,) in database.execute("SELECT id FROM rows")]}


class Handler(BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        self.rfile.read(int(self.headers["Content-Length"]))
        self.do_GET()

    def do_GET(self) -> None:
        if self.path.startswith("/slow/"):
            time.sleep(int(self.path.removeprefix("/slow/")))
        said = {"name": os.environ["NAME"], "machine": os.environ.get("MACHINE"), "path": self.path}
        body = json.dumps(rows(self.path) if self.path.startswith("/rows/") else said).encode()
        self.send_response(200)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_words: object) -> None:
        """The proxy's access log is to be the only one."""


class Server(ThreadingHTTPServer):
    request_queue_size = 1024

    def handle_error(self, *_request: object) -> None:
        """The proxy's health checks end with a reset."""


if __name__ == "__main__":
    time.sleep(float(os.environ.get("START_SECONDS", "0")))
    if os.environ.get("CRASH") or os.path.exists("/data/crash"):
        raise SystemExit(3)
    Handler.protocol_version = os.environ.get("PROTOCOL", "HTTP/1.0")
    Server(("", 8000), Handler).serve_forever()
