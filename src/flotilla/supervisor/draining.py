# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Puts off the stop of a replica until no machine sends it connections, and no proxy has a request there.

Its machine publishes it as draining. Each machine takes it out of its rules and its proxy, and then reports in etcd
whether it is busy or idle. The replica's machine could not tell by itself: an idle connection that a proxy keeps for
the next request looks like one with a slow request.
"""

from __future__ import annotations

import asyncio
import logging
import time
from collections.abc import Awaitable, Callable, Collection, Mapping
from dataclasses import replace
from typing import NamedTuple

from ..common.network import DRAIN_SECONDS, READY, DrainReport, Endpoint
from ..runtime.tasks import run_until_first, wait_at_most
from .containers import Containers
from .guests import Guests
from .network import proxy
from .network.awaited import AwaitedReplicas
from .network.leases import Lease
from .network.registry import Registry
from .network.system import Job
from .network.view import View

log = logging.getLogger(__name__)

#: Seconds for which a machine that has not reported is waited for, as its supervisor may hang.
SILENCE_SECONDS = 5.0
#: Seconds between two looks at HAProxy while it has requests at a draining replica: it has no event for their end.
LOOK_SECONDS = 0.1
#: Seconds for the last connections to a service's name or port, which no proxy sees, if other replicas take new ones.
LINGER = 0.5


def list_draining(view: View) -> dict[str, Endpoint]:
    """Return the draining containers of the machines that are present, by their words."""
    found = (one for machine in view.present for one in view.endpoints.get(machine, ()))
    return {one.draining: one for one in found if one.draining}


def is_busy(view: View, endpoint: Endpoint, servers: Collection[str]) -> bool:
    """Whether one of these servers, as ``ADDRESS:PORT``, is a container. It may share its machine's address."""
    if view.is_container(endpoint.address):
        return any(one.startswith(f"{endpoint.address}:") for one in servers)
    service = view.services.get(endpoint.service)
    return any(f"{endpoint.address}:{port}" in servers for port in (service.announce if service else ()))


def find_limit(view: View, reports: Mapping[str, DrainReport], lease: Lease) -> float:
    """Return for how many seconds in all a draining container of this machine is waited for, by what is known now."""
    listening = view.present.intersection(view.peers) - view.cut_off - view.silent
    if view.machine not in listening:  # nobody sends it anything
        return 0
    service, said = view.services.get(lease.service), [reports.get(one, DrainReport()) for one in listening]
    has_requests = any(lease.run in one.busy for one in said)
    is_unheard = any(lease.run not in (*one.busy, *one.idle) for one in said)
    return max(has_requests * (service.drain_timeout if service else DRAIN_SECONDS), is_unheard * SILENCE_SECONDS)


class Steps(NamedTuple):
    """The supervisor's own work.

    :ivar view: returns what is known now
    :ivar tell_others: returns when this machine's endpoints are in etcd, or after a moment
    :ivar jobs: those that bring the rules and the proxy in line with the view
    """

    view: Callable[[], View]
    tell_others: Callable[[], Awaitable[None]]
    jobs: tuple[Job, ...]


class Drains:
    """Drains this machine's replicas, and with ``job`` reports on those of all machines."""

    def __init__(
        self, registry: Registry, containers: Containers, awaited: AwaitedReplicas, guests: Guests, steps: Steps
    ) -> None:
        self._registry, self._containers, self._awaited, self._steps = registry, containers, awaited, steps
        self._guests = guests
        self.job = Job("report on the requests at replicas that stop", self._report)
        self._said = DrainReport()
        self._news = asyncio.Event()
        self._fenced: set[str] = set()
        """The runs of containers that must stop at once."""
        registry.on_report = self._wake

    def _wake(self) -> None:
        self._news.set()
        self._news.clear()

    def note_change(self) -> None:
        """Take note that the view has changed."""
        self._wake()
        self.job.kick()

    def fence(self, unit: str) -> None:
        """Have a unit's running containers stopped without waiting: another machine is about to start it."""
        running = (one for one in self._containers.leases.values() if one.pid)
        self._fenced = {one.run for one in running if one.unit == unit or one.run in self._fenced}
        self._wake()

    async def leave(self, container: str) -> None:
        """Return when a container may get its stop signal."""
        if lease := self._containers.find_lease(container):
            await run_until_first(self._await_fence(lease), self._drain(lease))
            self._containers.set_leaving(container)

    async def _await_fence(self, lease: Lease) -> None:
        while lease.run not in self._fenced:
            await self._news.wait()

    async def _hold_requests(self, stopping: Lease) -> Lease:
        """Have requests wait for a healthy replica that stops. Returns the container at whose address it answers."""
        shared = await self._guests.inspect(self._steps.view(), stopping)
        if stopping.has_endpoint:
            await self._awaited.add_if_wanted(stopping, shared.ports if shared else ())
        elif shared and shared.closing:
            ports = shared.ports if await self._awaited.find_if_wanted(stopping.unit) else shared.ports - shared.closing
            await self._awaited.add_if_wanted(shared.owner, ports, stopping.run)
            return shared.owner
        return stopping

    async def _drain(self, before: Lease) -> None:
        served = await self._hold_requests(before) if before.unit and before.state == READY else before
        self._containers.set_leaving(before.container, "" if served.key == before.key else served.container)
        if not (served.has_endpoint and self._is_draining(before)):
            return
        before = replace(before, service=served.service)
        await self._steps.tell_others()
        begun = time.monotonic()
        if self._registry.is_current.is_set():  # else no other machine hears of it
            await self._await_idle(before, begun)
        if before.state == READY and self._steps.view().ready(before.service):
            await asyncio.sleep(begun + LINGER - time.monotonic())

    def _is_draining(self, lease: Lease) -> bool:
        now = self._containers.find_lease(lease.container)
        return now is not None and now.run == lease.run and now.is_draining

    async def _await_idle(self, lease: Lease, begun: float) -> None:
        while self._is_draining(lease):  # it may end by itself, or become unhealthy
            if not (limit := find_limit(self._steps.view(), self._registry.list_reports(), lease)):
                return
            if (left := begun + limit - time.monotonic()) <= 0:
                log.warning("%s is stopped after %g s, and not all machines report it as idle", lease.unit, limit)
                return
            await wait_at_most(left, self._news.wait())  # the loop looks at the clock

    async def _report(self) -> None:
        if not self._registry.is_current.is_set():
            return
        draining = list_draining(view := self._steps.view())
        if not draining.keys() <= {*self._said.busy, *self._said.idle}:
            await asyncio.gather(*(job.done(self._containers.is_calm) for job in self._steps.jobs))
        doubtful = draining.keys() - self._said.idle
        servers = await proxy.list_busy_servers() if doubtful else set()
        busy = {word for word in doubtful if is_busy(view, draining[word], servers)}
        self._said = DrainReport(tuple(sorted(busy)), tuple(sorted(draining.keys() - busy)))
        await self._registry.report(self._said)
        if busy:
            await asyncio.sleep(LOOK_SECONDS)
            self.job.kick()
