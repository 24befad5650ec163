# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""flotilla-etcd-gateway.service: serves the socket that systemd passes, as a user without privileges."""

from __future__ import annotations

import asyncio
import json
import logging
import os
import socket
import ssl
import sys
import time
from contextlib import suppress
from pathlib import Path

from ... import etcd as e
from ...common import codec
from ...common.atomic_file import write_atomic
from ...messages.gateway_handover import ACCESS_FILE, CERTIFICATE_FILE, USERS_FILE, Access
from ...runtime.sd_notify import notify
from .gateway import ANSWER_BYTES
from .server import Server

log = logging.getLogger(__name__)

_PASSED_FD = 3
#: The RuntimeDirectory of its unit.
RUNTIME = "/run/flotilla-etcd-gateway"
#: Seconds for which an application is named after a refusal, and between two looks for such.
NAMED_SECONDS, LOOK_SECONDS = 3600.0, 5.0


class Upstream:
    """The way to etcd, from the files in a folder. Raises OSError or ValueError if they are missing or damaged."""

    def __init__(self, credentials: Path) -> None:
        self._access = access = codec.decode(Access, json.loads((credentials / ACCESS_FILE).read_bytes()))
        self._tls = None
        if any(url.startswith("https:") for url in access.servers):
            self._tls = ssl.create_default_context(cadata=access.authorities or None)
            if (credentials / CERTIFICATE_FILE).read_bytes().strip():
                self._tls.load_cert_chain(credentials / CERTIFICATE_FILE)
        self._client = self._connect()
        self._closing: set[asyncio.Task[None]] = set()

    def _connect(self) -> e.Etcd:
        access = self._access
        client = e.Etcd(access.servers, self._tls, access.timeout, access.username, access.password)
        client.probe = access.probe
        client.cluster.most_connections = 0  # those of each application are bounded
        client.cluster.most_answer_bytes = ANSWER_BYTES
        return client

    def get_client(self) -> e.Etcd:
        """Return the client; a new one after etcd was restored or replaced, which ends the old one's watches."""
        if self._client.cluster.doubt:
            self._closing.add(task := asyncio.create_task(self._client.close()))
            task.add_done_callback(self._closing.discard)
            self._client = self._connect()
        return self._client


def find_application(users: Path, address: str) -> str:
    """Return the application of the container with this address, by the file of now; "" if it has no ``etcd``."""
    try:
        return str(json.loads(users.read_bytes()).get(address, ""))
    except (OSError, ValueError) as error:
        log.warning("cannot tell whose container %s is: %s", address, error)
        return ""


async def name_refused(server: Server, path: Path) -> None:
    """Keep a warning for each application that writes too much in a file, of which fleetd makes notices."""
    told: list[str] = []
    while True:
        if (names := server.list_refused(time.monotonic() - NAMED_SECONDS)) != told:
            hint = "writes more to etcd than it may, and the excess is refused: have it write less, or delete its keys"
            with suppress(OSError):  # a full /run must not end the leases
                write_atomic(path, "".join(f"the application {name} {hint}\n" for name in names), 0o600)
                told = names
        await asyncio.sleep(LOOK_SECONDS)


async def _serve(listener: socket.socket, users: Path, credentials: Path) -> None:
    get_client = Upstream(credentials).get_client
    server = Server(lambda address: find_application(users, address), get_client)
    tasks = {*map(asyncio.create_task, (name_refused(server, Path(RUNTIME, "warning")), e.probe_watches(get_client)))}
    listener.setblocking(False)
    notify("READY=1")
    while True:
        try:
            connection, (address, _port) = await asyncio.get_running_loop().sock_accept(listener)
        except OSError as error:
            log.warning("cannot accept a connection: %s", error)
            await asyncio.sleep(1)
            continue
        tasks.add(task := asyncio.create_task(server.serve(connection, address)))
        task.add_done_callback(tasks.discard)
        await asyncio.sleep(0)  # a flood of connections must leave time for those that are open


def main() -> int:
    """Run the gateway until it is killed; the one argument is the folder with USERS_FILE. Returns 1 if it cannot."""
    logging.basicConfig(level=logging.INFO, format="%(levelname)s: %(message)s", stream=sys.stderr)
    logging.getLogger("aiohttp.server").setLevel(logging.CRITICAL)  # it writes a traceback for each bad request
    try:
        users, credentials = Path(sys.argv[1], USERS_FILE), Path(os.environ["CREDENTIALS_DIRECTORY"])
        asyncio.run(_serve(socket.socket(fileno=_PASSED_FD), users, credentials))
    except LookupError:
        print("etcd-gateway: only flotilla-etcd-gateway.service can run this program", file=sys.stderr)
    except (OSError, ValueError) as error:
        print(f"etcd-gateway: {error}", file=sys.stderr)
    return 1
