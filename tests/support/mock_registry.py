# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A registry on loopback that answers clients without a login as Docker Hub does: with tokens for public images."""

import json
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, HTTPServer
from urllib.parse import parse_qs, urlsplit


class Handler(BaseHTTPRequestHandler):
    """The first part of a repository's path says how it answers: public, open, hidden, busy, or else as if private."""

    def do_GET(self):
        scope = parse_qs(urlsplit(self.path).query)["scope"][0]
        self.send_response(200)
        self.end_headers()
        self.wfile.write(json.dumps({"token": "all" if scope.startswith("repository:public/") else "none"}).encode())

    def do_HEAD(self):
        status = 200 if self.headers["Authorization"] == "Bearer all" else 401
        status = {"open": 200, "hidden": 404, "busy": 429}.get(self.path.split("/")[2], status)
        self.send_response(404 if status == 200 and self.path.endswith("/gone") else status)
        self.send_header("WWW-Authenticate", f'Bearer realm="http://{self.headers["Host"]}/token",service="mock"')
        self.end_headers()

    def log_message(self, *_arguments):
        pass


@contextmanager
def serve_registry() -> Iterator[str]:
    """Yield its host and port."""
    with HTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, args=(0.05,), daemon=True).start()
        try:
            yield f"127.0.0.1:{server.server_port}"
        finally:
            server.shutdown()
