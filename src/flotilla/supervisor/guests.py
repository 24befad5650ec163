# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Keeps requests from failing where the container that listens is in another service's network, as behind a VPN client.

Routes lead to the owner of the network, which is up before its guests start. So the owner is drained when such a guest
stops, and counts as starting until the ports that were open before are open again.
"""

from __future__ import annotations

import asyncio
import os
from collections.abc import Callable, Iterable, Set
from contextlib import suppress
from dataclasses import replace
from pathlib import Path
from typing import NamedTuple

from ..common.network import READY, STARTING, AwaitedReplica
from . import host
from .containers import Containers, is_alive
from .inspection import JOINS_LABEL
from .network.leases import Lease
from .network.system import Job
from .network.view import View
from .readiness import list_ports, read_listeners

#: Seconds between two looks at a network whose ports are awaited: the kernel has no event for a new listener.
LOOK_SECONDS = 0.2


class SharedNetwork(NamedTuple):
    """A container's network that has guests, when one of its containers is about to stop.

    :ivar ports: the TCP ports of routes that are open in it
    :ivar closing: those of them that the stopping container has opened, if it is a guest
    """

    owner: Lease
    ports: frozenset[int]
    closing: frozenset[int]


def list_routed_ports(view: View, service: str) -> set[int]:
    """Return the TCP ports of a service to which routes lead. Those of a range are mostly open only for a moment."""
    routes = (one for network in view.applications.values() for one in network.routes if one.service == service)
    announced = view.services[service].announce if service in view.services else ()
    return {*announced, *(one.target for one in routes if (one.protocol, one.count) == ("tcp", 1))}


def _read_open_files(container: str) -> set[str]:
    """Return what the processes of a container have open, such as ``socket:[4711]``."""
    links, found = list[Path](), set[str]()
    for pid in (name for name in os.listdir(host.PROCESSES) if name.isdecimal() and is_alive(int(name), container)):
        with suppress(OSError):  # it has ended
            links += (host.PROCESSES / pid / "fd").iterdir()
    for link in links:
        with suppress(OSError):  # it has been closed
            found.add(os.readlink(link))
    return found


def _read_ports(owner: Lease, stopping: Lease) -> tuple[set[int], set[int]]:
    """Return the open TCP ports of a container's network, and those that a stopping guest in it has opened."""
    listeners = read_listeners(owner.pid, "tcp")
    files = set() if stopping.has_endpoint else _read_open_files(stopping.container)
    return {*listeners.values()}, {port for inode, port in listeners.items() if f"socket:[{inode}]" in files}


class Guests:
    """Follows the networks that this machine's containers share. ``job`` has to run."""

    def __init__(self, containers: Containers, view: Callable[[], View], changed: Callable[[], None]) -> None:
        self._containers, self._view, self._changed = containers, view, changed
        self.job = Job("look at the ports of shared networks", self._look)
        self._closed: Set[AwaitedReplica] = set()
        """Awaited replicas that are up here, and whose ports have not been seen open."""
        self._open: set[AwaitedReplica] = set()

    async def inspect(self, view: View, stopping: Lease) -> SharedNetwork | None:
        """Return the network of a container that is about to stop; None unless it is shared, and its owner healthy."""
        known = self._containers.known
        owners = {one.id: one.labels[JOINS_LABEL] for one in known.values() if one.pid and JOINS_LABEL in one.labels}
        container = stopping.container if stopping.has_endpoint else owners.get(stopping.container, "")
        owner = self._containers.find_lease(container) if container in owners.values() else None
        if not (owner and owner.state == READY):
            return None
        ports, closing = await asyncio.to_thread(_read_ports, owner, stopping)
        routed = frozenset(list_routed_ports(view, owner.service))
        return SharedNetwork(owner, routed & ports, routed & closing)

    def delay(self, view: View, awaited: Iterable[AwaitedReplica]) -> View:
        """Return a view in which this machine's replicas are starting while their awaited ports are closed."""
        own = view.endpoints.get(view.machine, ())
        # another machine awaits its own replica of a global service
        with_ports = {one for one in awaited if one.ports and not (one.is_global and one in view.awaited_replicas)}
        ready = {one.unit for one in own if one.state == READY}
        self._open &= with_ports
        self._closed = {one for one in with_ports - self._open if one.unit in ready}
        if not (units := {one.unit for one in self._closed}):
            return view
        self.job.kick()
        own = tuple(replace(one, state=STARTING) if one.unit in units and one.state == READY else one for one in own)
        return replace(view, endpoints={**view.endpoints, view.machine: own})

    async def _look(self) -> None:
        view = self._view()
        for replica in self._closed:
            # a release may have dropped a route meanwhile
            wanted = list_routed_ports(view, replica.service).intersection(replica.ports)
            pids = [one.pid for one in self._containers.leases.values() if one.unit == replica.unit and one.pid]
            if pids and wanted <= await list_ports(pids[0]):
                self._open.add(replica)
                self._changed()
        if self._closed - self._open:
            await asyncio.sleep(LOOK_SECONDS)
            self.job.kick()
