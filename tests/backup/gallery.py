# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""A web server for a container: each request stores a file, and then a row of PostgreSQL that names it."""

import contextlib
import http.server
import socket
import struct
from pathlib import Path


def execute(statement):
    """Run a statement on a server that trusts its clients. Raises OSError."""
    login, query = struct.pack("!I", 3 << 16) + b"user\0shop\0\0", statement.encode() + b"\0"
    with socket.create_connection(("db", 5544), 60) as connection, connection.makefile("rb") as answers:
        for kind, body in ((b"", login), (b"Q", query)):
            connection.sendall(kind + struct.pack("!I", len(body) + 4) + body)
            while (header := answers.read(5))[:1] != b"Z":
                if header[:1] in (b"", b"E"):
                    raise OSError(answers.read())
                answers.read(struct.unpack("!I", header[1:])[0] - 4)
            answers.read(1)
        with contextlib.suppress(OSError):  # the statement is done
            connection.sendall(b"X" + struct.pack("!I", 4))


class Handler(http.server.BaseHTTPRequestHandler):
    def do_PUT(self):
        name = int(self.path[1:])
        Path("/uploads", str(name)).write_bytes(self.rfile.read(int(self.headers["Content-Length"])))
        execute(f"INSERT INTO entries (text) VALUES ('{name}')")
        self.send_response(204)
        self.end_headers()

    def log_message(self, *_arguments):
        pass


if __name__ == "__main__":
    http.server.ThreadingHTTPServer(("", 80), Handler).serve_forever()
