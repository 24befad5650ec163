# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Waits until this machine's proxies send requests to the replicas that a deployment has brought up.

A replica is announced a moment after it is up, and each proxy reloads a moment after that.
"""

from __future__ import annotations

import csv
import os
import time
from collections.abc import Callable, Iterator, Sequence

from ..client.api import unix_socket
from ..common.machine_requests import Route
from .follow import Json, fields_of

SECONDS = 30.0
PAUSE = 0.05  # HAProxy has no way to tell that it has reloaded


def servers(path: str) -> dict[str, set[str]]:
    """Map each backend of the HAProxy at an admin socket to its servers, as ADDRESS:PORT. Raises OSError.

    The format is that of ``show stat``, in section 9.1 of HAProxy's management guide.
    """
    with unix_socket(path, 5) as connection, connection.makefile(encoding="utf-8", errors="replace") as answer:
        connection.sendall(b"show stat -1 4 -1\n")  # of all proxies, the servers alone
        found: dict[str, set[str]] = {}
        for row in csv.DictReader(answer):
            found.setdefault(row.get("# pxname") or "", set()).add(row.get("addr") or "")
        return found


def _errors(routes: Sequence[Route], announced: Sequence[Json]) -> Iterator[str]:
    try:
        # a machine that is drained, or that the proxy is not meant for, has no socket
        running = {path: servers(path) for path in {route.socket for route in routes} if os.path.exists(path)}
    except OSError as error:
        yield f"has a proxy that does not answer ({error}): see 'flotilla logs'"
        return
    for route in (route for route in routes if route.socket in running):
        replicas = [replica for replica in announced if replica["service"] == route.service]
        places = {fields_of(replica)["endpoint"] for replica in replicas}
        if not any(route.unit in ("", replica["unit"]) for replica in replicas):
            yield f"has no replica of {route.service} to send requests to: see 'flotilla ps' and 'flotilla logs'"
        elif places != running[route.socket].get(route.backend):
            yield f"has a proxy that has not taken up the replicas of {route.service}: see 'flotilla logs'"


def await_routes(routes: Sequence[Route], announcements: Callable[[], Sequence[Json]]) -> list[str]:
    """Return [] once each route has the announced replicas, at least one; after ``SECONDS``, what is wrong."""
    end, pause = time.monotonic() + SECONDS, PAUSE
    while (errors := list(_errors(routes, announcements()))) and time.monotonic() < end:
        time.sleep(pause := min(pause * 1.2, 1.0))
    return errors
