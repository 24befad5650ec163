# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Answers the calls by which ``flotilla up`` and ``flotilla network`` learn what is there, and what is in the way."""

from __future__ import annotations

import asyncio
from collections.abc import Collection
from dataclasses import replace

from ..common.network import READY
from ..messages.connections import FAILED, Attempt, Result
from ..messages.image_names import kept_name
from ..messages.machine_calls import (
    Connect,
    FetchImages,
    IdentifyFirewall,
    InspectImages,
    ListPorts,
    ListResources,
    ProbeFirewall,
)
from ..messages.machine_requests import MachineReport, MachineRequest
from .engine import Engine
from .network import attempts, firewall, kernel
from .network.leases import Lease
from .network.view import View
from .readiness import list_ports
from .resources import list_resources


def _find_container(leases: Collection[Lease], service: str) -> Lease | None:
    """Return a running container of a service, a healthy one if there is any."""
    running = (one for one in leases if one.service == service and one.pid)
    return min(running, key=lambda one: one.state != READY, default=None)


async def _make(attempt: Attempt, index: int, view: View, leases: Collection[Lease]) -> Result:
    if not attempt.client:
        return await attempts.make(attempt, index)
    if (lease := _find_container(leases, attempt.client)) is None:
        return Result(index, FAILED, error=f"no container of {attempt.client} runs")
    if lease.has_address:
        return await attempts.make(attempt, index, f"/proc/{lease.pid}/ns/net", view.settings.resolver)
    # in the machine's own network a container has the services' addresses in /etc/hosts
    if not (services := view.names(attempt.client).get(attempt.address)):
        return Result(index, FAILED, error=f"{attempt.client} has no name {attempt.address}")
    return await attempts.make(replace(attempt, address=view.address_of(services[0].name)), index)


async def _list_ports(services: Collection[str], leases: Collection[Lease]) -> dict[str, tuple[int, ...]]:
    found = {name: lease for name in services if (lease := _find_container(leases, name))}
    return {name: tuple(sorted(await list_ports(lease.pid))) for name, lease in found.items()}


async def answer(request: MachineRequest, view: View, leases: Collection[Lease], engine: Engine) -> MachineReport:
    """Return this machine's report. Raises OSError, and ValueError for calls that need the program ``node``."""
    match request.calls:
        case [Connect(wanted)]:
            own = (_make(one, index, view, leases) for index, one in enumerate(wanted) if one.machine == view.machine)
            return MachineReport().with_result(Connect, tuple(await asyncio.gather(*own)))
        case [ListPorts(services)]:
            return MachineReport().with_result(ListPorts, await _list_ports(services, leases))
        case [InspectImages(names)]:
            return MachineReport().with_result(InspectImages, await engine.inspect_images(names))
        case [FetchImages(fetches), InspectImages(names)]:
            found = await engine.inspect_images(names)
            if all(kept_name(one.name) in found for one in fetches):  # so there is nothing to fetch or to tag
                return MachineReport().with_result(FetchImages, 0).with_result(InspectImages, found)
        case [ListResources(folders=())]:
            return MachineReport().with_result(ListResources, await list_resources(engine))
        case [ListResources(folders=()), ProbeFirewall()] if not await kernel.has_foreign_firewall():
            report = MachineReport().with_result(ListResources, await list_resources(engine))
            return report.with_result(ProbeFirewall, False)
        case [IdentifyFirewall()]:
            return MachineReport().with_result(IdentifyFirewall, await firewall.identify())
    raise ValueError(f"the supervisor does not answer the calls {', '.join(call.name for call in request.calls)}")
