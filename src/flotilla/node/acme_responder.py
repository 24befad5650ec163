# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Answers the HTTP challenges of an ACME authority, in a process of its own that has no privileges.

As a program it needs the standard library alone. It gets the folder with the answers and the number of a listening
socket, and ends when its standard input does.
"""

from __future__ import annotations

import contextlib
import os
import re
import socket
import subprocess
import sys
import threading
from collections.abc import Iterator
from http import HTTPStatus
from http.server import BaseHTTPRequestHandler
from pathlib import Path
from socketserver import ThreadingTCPServer

CHALLENGES = ".well-known/acme-challenge"
NOBODY = 65534
_REQUEST = re.compile(rf"/{re.escape(CHALLENGES)}/([\w-]{{1,128}})", re.ASCII)


class _Handler(BaseHTTPRequestHandler):
    timeout = 10

    def do_GET(self) -> None:  # pylint: disable=invalid-name
        """Send the answer for a token. No other path names a file."""
        match = _REQUEST.fullmatch(self.path)
        try:
            answer = Path(match[1]).read_bytes() if match else b""
        except OSError:
            answer = b""
        self.send_response_only(HTTPStatus.OK if answer else HTTPStatus.NOT_FOUND)
        self.send_header("Content-Length", str(len(answer)))
        self.end_headers()
        self.wfile.write(answer)

    def log_message(self, format: str, *args: object) -> None:
        """Log nothing, as the proxies check this server all the time."""


@contextlib.contextmanager
def answer_challenges(address: str, folder: Path) -> Iterator[int]:
    """Serve the tokens in a folder at an IPv4 address while the block runs, and yield the port. Raises OSError."""
    folder.mkdir(parents=True, exist_ok=True)
    folder.chmod(0o755)
    with socket.create_server((address, 0)) as listener:
        command = [sys.executable, "-I", "-S", __file__, str(folder), str(listener.fileno())]
        with subprocess.Popen(command, stdin=subprocess.PIPE, pass_fds=[listener.fileno()]):
            yield listener.getsockname()[1]


def _serve(folder: str, descriptor: int) -> None:
    os.chdir(folder)  # the folders above it are closed to all but root
    if os.getuid() == 0:
        os.setgroups([])
        os.setgid(NOBODY)
        os.setuid(NOBODY)
    server = ThreadingTCPServer(("", 0), _Handler, bind_and_activate=False)
    server.socket.close()
    server.socket, server.daemon_threads = socket.socket(fileno=descriptor), True
    threading.Thread(target=server.serve_forever, daemon=True).start()
    sys.stdin.read()


if __name__ == "__main__":
    _serve(sys.argv[1], int(sys.argv[2]))
