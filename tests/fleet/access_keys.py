# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Access keys for a cluster of fake machines, whose API listens with TLS."""

import functools
import http.client
import json
import ssl
from collections.abc import Iterator
from contextlib import closing, contextmanager
from dataclasses import dataclass
from typing import Any

import pytest
from api_pki import Pki
from shop import Shop

from flotilla.common import protocol
from flotilla.messages.access_keys import read_key


@functools.cache
def _trust(authority: str) -> ssl.SSLContext:
    return ssl.create_default_context(cadata=authority)


@dataclass
class Keys:
    """Makes keys as an administrator, and uses them."""

    shop: Shop

    def add(self, name: str, role: str, *applications: str, more: tuple[str, ...] = ()) -> str:
        said = self.shop.ok("access", "add", name, f"--role={role}", *(f"--app={one}" for one in applications), *more)
        return next(line for line in said.splitlines() if line.startswith("flotilla."))

    @contextmanager
    def using(self, key: str) -> Iterator[None]:
        """Have commands know this key, and nothing else of the cluster."""
        with pytest.MonkeyPatch.context() as patch:
            patch.delenv("FLEETCTL_ENDPOINT")
            patch.setenv("FLEETCTL_ACCESS_KEY", key)
            yield

    def connect(self, key: str) -> http.client.HTTPSConnection:
        known = read_key(key)
        return http.client.HTTPSConnection(known.addresses[0], timeout=30, context=_trust(known.authority))

    def open(
        self, connection: http.client.HTTPSConnection, key: str, method: str, path: str, body: object = None
    ) -> Any:
        headers = {"Content-Type": "application/json", protocol.HEADER: protocol.OURS.text}
        headers |= {"Authorization": f"Bearer {key}"} if key else {}
        connection.request(
            method,
            path if path == "/metrics" else f"/fleet/v1{path}",
            None if body is None else json.dumps(body),
            headers,
        )
        return connection.getresponse()

    def send(self, key: str, method: str, path: str, body: object = None) -> tuple[int, str]:
        """Return status and body of an answer; of a stream, what it sends until it is first quiet."""
        with closing(self.connect(key)) as connection:
            answer = self.open(connection, key, method, path, body)
            is_stream = answer.status == 200 and path.partition("?")[0] in ("/events", "/records")
            return answer.status, b"".join(iter(answer.readline, b"\n") if is_stream else [answer.read()]).decode()


@pytest.fixture
def keys(shop: Shop) -> Keys:
    shop.cluster.open_api(Pki(shop.folder).server_context(ssl.CERT_OPTIONAL))
    return Keys(shop)
