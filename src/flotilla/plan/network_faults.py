# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Says from the machines' reports why their names and routes do not lead to an application's replicas. Pure."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping, Sequence

from ..common.network import BRIDGE, MESH, ApplicationNetwork
from ..common.unit.faults import NETWORK
from ..messages.connections import Firewall
from ..messages.machine_calls import ReportNetwork
from ..messages.machine_requests import MachineReport
from ..messages.releases import ClusterMachine

_NAMED = 5  # machines in one sentence


def network_errors(application: str, network: ApplicationNetwork, reports: Sequence[MachineReport]) -> Iterator[str]:
    """Yield why machines do not lead to an application's replicas. One that does not answer is no fault of it."""
    hosting = _find_hosting(network, reports)
    for report in reports:
        own = report.get(ReportNetwork)
        if network.routes or report.machine in hosting:
            links = (link.problem for link in own.links if not link.mtu and link.machine in hosting)
            yield from (
                f"{report.name} {text}" for text in (*own.errors, *own.route_errors.get(application, ()), *links)
            )


def find_unreached(reports: Sequence[MachineReport]) -> dict[str, list[str]]:
    """Map the id of each machine whose containers answer only itself to the names of the machines that they do not."""
    answering = {one.machine for one in reports if one.get(ReportNetwork).reaches_containers}
    found: dict[str, list[str]] = {}
    for report in reports:
        for link in report.get(ReportNetwork).links:
            if link.reaches_containers is False and link.machine in answering:
                found.setdefault(link.machine, []).append(report.name)
    return found


def list_suspects(reports: Sequence[MachineReport]) -> list[str]:
    """Return the ids of the machines whose firewalls :func:`explain_unreached` would name."""
    return list(find_unreached(reports))[:_NAMED]


def explain_unreached(
    reports: Sequence[MachineReport], machines: Collection[str], firewalls: Mapping[str, Firewall]
) -> list[str]:
    """Return a sentence for each machine with one of these ids whose tunnels answer, but not its containers."""
    unreached = {machine: names for machine, names in find_unreached(reports).items() if machine in machines}
    sentences = []
    for report in (one for one in reports if one.machine in unreached):
        names, firewall = unreached[report.machine], firewalls.get(report.machine, Firewall()).name
        sources = ", ".join(names) if len(names) <= _NAMED else f"{len(names)} machines"
        sentences.append(
            f"the containers of {report.name} do not answer {sources}, although its tunnels do: have"
            f" {firewall or 'its firewall'} forward all packets from {MESH} and {BRIDGE}, and look at 'ip rule' there"
        )
    return sentences


def _find_hosting(network: ApplicationNetwork, reports: Sequence[MachineReport]) -> set[str]:
    """Return the ids of the machines that have containers of these services."""
    services = {service.name for service in network.services}
    return {one.machine for one in reports if any(own.service in services for own in one.get(ReportNetwork).endpoints)}


def list_faults(
    application: str,
    network: ApplicationNetwork,
    machines: Sequence[ClusterMachine],
    reports: Sequence[MachineReport],
    firewalls: Mapping[str, Firewall],
) -> list[str]:
    """Return all reasons, a sentence each. A few machines that are known to be cut off count like dead ones."""
    cut_off = {machine.id for machine in machines if NETWORK in machine.faults}
    reports = [report for report in reports if report.machine not in cut_off or 2 * len(cut_off) > len(machines)]
    faults, hosting = list(network_errors(application, network, reports)), _find_hosting(network, reports)
    if network.routes or len(hosting) > 1:  # else no other machine needs them
        faults += explain_unreached(reports, hosting, firewalls)
    return faults
