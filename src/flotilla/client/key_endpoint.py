# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The way to a cluster with an access key: to the first of the key's machines that answers and reaches etcd."""

from __future__ import annotations

import json
import queue
import socket
import threading
from contextlib import suppress
from http.client import HTTPException

from ..common.unit.api import PREFIX, error_message
from ..messages.access_keys import AccessKey
from ..messages.errors import CtlError, ForbiddenError, UnreachableError, UsageError
from .api import Endpoint
from .connection import Connection, read_body

#: Seconds after which the next machine is tried beside one that has not answered yet, and that each one gets.
STAGGER_SECONDS, TRY_SECONDS = 0.3, 10.0


def add_key(endpoint: Endpoint, key: AccessKey) -> Endpoint:
    """Have an endpoint send a key, and trust its CA; returns it. Raises UsageError if others could read the key."""
    if endpoint.scheme == "http":
        raise UsageError(
            f"--endpoint is {endpoint.url}, where everybody on the way could read the access key: use https"
        )
    endpoint.headers["Authorization"], endpoint.authority = f"Bearer {key.text}", key.authority
    return endpoint


def try_machine(endpoint: Endpoint) -> socket.socket:
    """Return a connection on which a machine has accepted its endpoint's key. Raises CtlError."""
    opened = None
    try:
        opened = endpoint.open_socket(TRY_SECONDS)
        connection = Connection(lambda: opened, endpoint.host, endpoint.headers)
        response = connection.ask("GET", f"{PREFIX}/version")
        body = read_body(response)
        if response.status == 200:
            return opened
        connection.close()
        message = error_message(json.loads(body))
    except (OSError, HTTPException, ValueError) as error:
        if opened:
            opened.close()
        raise endpoint.explain(error, TRY_SECONDS) from None
    raise ForbiddenError(message) if response.status == 401 else UnreachableError(f"{endpoint.url}: {message}")


class KeyEndpoint(Endpoint):
    """All machines of a key. Each connection chooses anew, beginning with the one that has answered last."""

    def __init__(self, key: AccessKey) -> None:
        self.machines = [add_key(Endpoint(f"https://{one}"), key) for one in key.addresses]
        super().__init__(self.machines[0].url)
        add_key(self, key)

    def _race(self) -> tuple[Endpoint, socket.socket]:
        results: queue.SimpleQueue[tuple[Endpoint, socket.socket | CtlError]] = queue.SimpleQueue()
        winner = threading.Lock()

        def attempt(machine: Endpoint) -> None:
            try:
                opened = try_machine(machine)
            except CtlError as error:
                results.put((machine, error))
                return
            if winner.acquire(blocking=False):
                results.put((machine, opened))
            else:
                opened.close()

        waiting, errors = list(self.machines), list[str]()
        while len(errors) < len(self.machines):
            if waiting:
                threading.Thread(target=attempt, args=(waiting.pop(0),), daemon=True).start()
            with suppress(queue.Empty):  # the next one begins
                machine, result = results.get(timeout=STAGGER_SECONDS)
                if isinstance(result, ForbiddenError):
                    raise result
                if not isinstance(result, CtlError):
                    return machine, result
                errors.append(str(result))
        raise UnreachableError("\n- ".join(["No machine of the access key answers:", *errors]))

    def open_socket(self, timeout: float | None) -> socket.socket:
        """Return a new connection. Raises ForbiddenError for a key that is not valid, and UnreachableError."""
        machine, opened = self._race()
        self.url, self.machines = machine.url, [machine, *(one for one in self.machines if one is not machine)]
        opened.settimeout(timeout)
        return opened
