# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Runs in a container: a SQLite database in /data, which acknowledges each line once it has committed it.

The database is mapped into memory, as many are, and so changes without its file's size changing.
"""

from __future__ import annotations

import socketserver
import sqlite3


class Lines(socketserver.StreamRequestHandler):
    def handle(self) -> None:
        for line in self.rfile:
            if line.strip().isdigit():
                with DATABASE:
                    DATABASE.execute("INSERT OR IGNORE INTO rows VALUES (?)", [int(line)])
                self.wfile.write(line)
            else:
                (state,) = DATABASE.execute("PRAGMA integrity_check").fetchone()
                rows = (str(row[0]) for row in DATABASE.execute("SELECT id FROM rows"))
                self.wfile.write(f"{state} {' '.join(rows)}\n".encode())


if __name__ == "__main__":
    DATABASE = sqlite3.connect("/data/ledger.db")
    DATABASE.executescript(
        "PRAGMA journal_mode=WAL; PRAGMA mmap_size=100000000; CREATE TABLE IF NOT EXISTS rows (id INTEGER PRIMARY KEY)"
    )
    socketserver.TCPServer.allow_reuse_address = True
    socketserver.TCPServer(("", 7000), Lines).serve_forever()
