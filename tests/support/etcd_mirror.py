# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A mirror of etcd's releases on loopback."""

import functools
import http.server
import os
import shutil
import ssl
import threading
from pathlib import Path
from typing import Any

from ansible_collections.flotilla.cluster.plugins.module_utils._common.etcd_versions import DEFAULT, archive_name

from support.etcd import free_port
from support.secure_etcd import Authority


class Mirror:
    """Archives of releases behind TLS, with an authority that SSL_CERT_FILE has the controller trust."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        authority = Authority(folder / "pki", "authority")
        pair = authority.issue("mirror", "serverAuth")
        self.trust = authority.cert
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(pair.cert, pair.key)
        self.asked: list[str] = []
        handler = functools.partial(self._handler(), directory=str(folder / "files"))
        port = free_port()
        self._server = http.server.ThreadingHTTPServer(("127.0.0.1", port), handler)
        self._server.socket = context.wrap_socket(self._server.socket, server_side=True)
        self.url = f"https://127.0.0.1:{port}"
        threading.Thread(target=self._server.serve_forever, daemon=True).start()

    def _handler(self) -> type[http.server.SimpleHTTPRequestHandler]:
        asked = self.asked

        class Handler(http.server.SimpleHTTPRequestHandler):
            def log_request(self, *_arguments: Any) -> None:
                asked.append(self.command)

        return Handler

    def offer(self, archive: Path) -> None:
        """The archive stands where upstream's for this machine would."""
        folder = self.folder / "files" / f"v{DEFAULT}"
        folder.mkdir(parents=True)
        shutil.copy(archive, folder / archive_name(DEFAULT, os.uname().machine))

    def stop(self) -> None:
        self._server.shutdown()
        self._server.server_close()
