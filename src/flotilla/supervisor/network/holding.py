# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Has the proxy hold the HTTP requests for an awaited service, until a replica is up.

HAProxy waits for the answer to a DNS query, which this machine's resolver puts off. The request is still unread then,
so any method and any size of body can wait. The answer is a replica's address, because a process of HAProxy that a
reload has replaced keeps its waiting requests, and hears of no new server.
"""

from __future__ import annotations

import asyncio
import random
import re
from collections.abc import Awaitable, Callable, Iterator
from contextlib import suppress
from typing import NamedTuple

from ...common.network import AWAIT_SECONDS, RESOLVER_PORT, NetworkService, NetworkSettings
from .view import View

#: So many requests for a service wait on each machine; more get 503.
MOST_WAITING = 1000
#: They go on in the order of their arrival, so many at a time after so many seconds: all at once would fill the
#: replica's queue of connections, and so fail its check.
BATCH, BATCH_SECONDS = 20, 0.1
#: Seconds that a connection to a service's only replica may take, also that of a check. No other replica could take a
#: request, and the waiting ones may fill the way to this one.
SINGLE_SECONDS = 5
#: The server that is enabled while a backend's requests wait. It has no weight, and takes its address from a request.
SERVER = "awaited"
#: Counts the requests that wait for each service by its name in DNS, and the WebSockets of each server by its name.
TABLE = "streams"
#: The answer for a service that is down. After an error HAProxy would ask again.
NOBODY = "0.0.0.0"
#: Seconds after which HAProxy repeats a query.
REPEAT_SECONDS = 1
_DOMAIN = ".awaited.flotilla.internal"


def list_sections(settings: NetworkSettings) -> Iterator[str]:
    """Yield what the rules of all backends refer to."""
    yield from ("resolvers supervisor", f"nameserver supervisor {settings.resolver}:{RESOLVER_PORT}")
    yield from (f"timeout retry {REPEAT_SECONDS}s", f"resolve_retries {AWAIT_SECONDS // REPEAT_SECONDS}")
    yield "hold valid 100ms"
    yield from (f"backend {TABLE}", "stick-table type string len 64 size 10k expire 1s store conn_cur")


def list_rules(service: NetworkService) -> Iterator[str]:
    """Yield the last rules of a backend with mode http."""
    if service.is_single:
        yield f"timeout connect {SINGLE_SECONDS}s"
    is_enabled = f"{{ srv_is_up({SERVER}) }}"
    yield f"http-request set-var(txn.awaited) str({service.number}{_DOMAIN}) if {is_enabled}"
    yield "acl waits var(txn.awaited) -m found"
    yield f"http-request track-sc2 var(txn.awaited) table {TABLE} if waits"
    yield f"http-request deny deny_status 503 if waits {{ sc2_conn_cur gt {MOST_WAITING} }}"
    name = f"sc2_conn_cur,div({BATCH}),concat(.,txn.awaited)"
    yield f"http-request do-resolve(txn.replica,supervisor,ipv4) {name} if waits"
    yield f"acl is_down var(txn.replica) -m ip {NOBODY}"
    yield "http-request deny deny_status 503 if waits !{ var(txn.replica) -m found } or waits is_down"
    # the current process has its servers by now, and has disabled this one
    yield f"http-request set-dst var(txn.replica) if waits {is_enabled}"
    yield f"use-server {SERVER} if waits {is_enabled}"
    yield f"force-persist if {is_enabled}"  # else a retry would look for another server, and find none
    yield f"http-response track-sc2 srv_name table {TABLE} if {{ status 101 }}"


def describe_server(port: int, options: str, is_enabled: bool) -> str:
    """Return the line of ``SERVER`` in a backend whose servers have this port and these options."""
    return f"server {SERVER} 0.0.0.0:{port} {options} no-check weight 0{'' if is_enabled else ' disabled'}"


class Query(NamedTuple):
    """The name ``BATCH.NUMBER.awaited.flotilla.internal``. ``service`` is "" if none has that number."""

    service: str
    batch: int


class HeldQueries:
    """Answers the proxy's queries for awaited services.

    :param await_change: returns when the view has changed
    :param update_proxy: returns when the proxy has the servers of the view
    """

    def __init__(
        self,
        view: Callable[[], View],
        await_change: Callable[[], Awaitable[object]],
        update_proxy: Callable[[], Awaitable[object]],
    ) -> None:
        self._view, self._await_change, self._update_proxy = view, await_change, update_proxy

    def read(self, source: str, name: str) -> Query | None:
        """Return what a query for a name means; None unless it is one of the proxy."""
        view, match = self._view(), re.fullmatch(rf"([0-9]+)[.]([0-9]+){re.escape(_DOMAIN)}[.]", name)
        if not match or source != view.settings.resolver:
            return None
        service = next((one.name for one in view.services.values() if one.number == int(match[2])), "")
        return Query(service, int(match[1]))

    async def await_replica(self, query: Query) -> str | None:
        """Return the address of a healthy replica, or ``NOBODY``; None if the query is about to be repeated."""
        with suppress(TimeoutError):
            async with asyncio.timeout(REPEAT_SECONDS):
                while query.service in self._view().awaited:
                    await self._await_change()
                await self._update_proxy()
        if self._view().ready(query.service):
            await asyncio.sleep(query.batch * BATCH_SECONDS)
        if query.service in (view := self._view()).awaited:
            return None
        return random.choice([one.address for one in view.ready(query.service)] or [NOBODY])
