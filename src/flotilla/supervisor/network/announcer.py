# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Announces this machine's healthy replicas through fleetd, for ``fleetctl follow`` and other applications' routes."""

from __future__ import annotations

import asyncio
from contextlib import suppress
from urllib.parse import urlencode

from ...common.network import READY, title
from .view import View

RETRY = 0.2  # seconds between two attempts to reach fleetd, which may be restarting


def queries(view: View) -> set[str]:
    """Return the query of ``POST /announcements`` for each port that is to be announced."""
    return {
        urlencode({"service": title(one.service, ports, port), "unit": one.unit, "address": one.address, "port": port})
        for one in view.endpoints.get(view.machine, ())
        if one.state == READY and one.unit and one.service in view.services
        for ports in [view.services[one.service].announce]
        for port in ports
    }


class Announcer:
    """An announcement lasts as long as its connection to fleetd's socket."""

    def __init__(self, socket: str) -> None:
        self._socket = socket
        self._held: dict[str, asyncio.Task[None]] = {}

    def set(self, wanted: set[str]) -> None:
        """Announce these queries, and no others."""
        for query in wanted - self._held.keys():
            self._held[query] = asyncio.create_task(self._hold(query))
        for query in self._held.keys() - wanted:
            # later, so that the container that takes over has its key first
            asyncio.get_running_loop().call_later(RETRY / 4, self._held.pop(query).cancel)

    async def _hold(self, query: str) -> None:
        while True:
            # fleetd is not there, or has ended
            with suppress(OSError):
                reader, writer = await asyncio.open_unix_connection(self._socket)
                try:
                    writer.write(f"POST /fleet/v1/announcements?{query} HTTP/1.0\r\n\r\n".encode())
                    while await reader.read(4096):
                        pass
                finally:
                    writer.close()
            await asyncio.sleep(RETRY)
