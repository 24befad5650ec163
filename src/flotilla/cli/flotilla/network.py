# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""``flotilla network``: each pair of machines, and what a service's names lead to."""

from __future__ import annotations

import sys
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import asdict, dataclass
from ipaddress import IPv4Network

from ...client.session import err
from ...common.machine_calls import ReportNetwork
from ...common.machine_requests import MachineReport, MachineRequest
from ...common.network import READY, STARTING, NetworkService, names_for
from ...common.releases import ClusterState
from ..fleetctl.table import render, to_json
from .context import Context, short_name


@dataclass(frozen=True)
class Name:
    """What one name leads to.

    :ivar replicas: ``MACHINE:STATE`` of each container behind it
    :ivar problem: why it does not answer, with a hint; "" if it does
    """

    name: str
    service: str = ""
    address: str = ""
    replicas: Sequence[str] = ()
    problem: str = ""


def problems(reports: Sequence[MachineReport]) -> list[str]:
    """Return what is wrong with the network on these machines, a sentence each."""
    found = [f"{one.name} does not answer: {one.unreachable}" for one in reports if one.unreachable]
    for report in (one for one in reports if not one.unreachable):
        of_routes = (text for texts in report.get(ReportNetwork).route_errors.values() for text in texts)
        found += [f"{report.name} {text}" for text in (*report.get(ReportNetwork).problems(), *of_routes)]
    return found


def _obstacles(client: str, service: NetworkService, reports: Sequence[MachineReport]) -> Iterator[str]:
    def states(report: MachineReport, name: str) -> set[str]:
        return {one.state for one in report.get(ReportNetwork).endpoints if one.service == name and one.unit}

    hosting = {one.machine for one in reports if states(one, service.name) & {READY, STARTING}}
    if not hosting:
        seen = sorted({state for one in reports for state in states(one, service.name)})
        yield f"{service.name} has no healthy replica ({', '.join(seen) or 'none runs'}): see 'flotilla ps' and 'logs'"
    for report in (
        one for one in reports if states(one, client) or (one.machine in hosting and one.get(ReportNetwork).errors)
    ):
        links = (link.problem for link in report.get(ReportNetwork).links if link.machine in hosting and not link.mtu)
        yield from (f"{report.name} {text}" for text in (*report.get(ReportNetwork).errors, *links))


def _unknown(client: NetworkService, name: str, state: ClusterState) -> str:
    """Return why a name that the client does not resolve is none of its networks'."""
    if name in client.uses:
        return f"it stands for {client.uses[name]}, which no application has: deploy that"
    for application, network in sorted(state.networks.items(), key=lambda item: item[0] != state.application.name):
        for other in network.services:
            if name in (other.name, *(alias.lower() for names in other.networks.values() for alias in names)):
                ours, theirs = (", ".join(one.networks) or "no network" for one in (client, other))
                hint = f"put both into one network, or list {other.name} in uses"
                return f"{other.name} of {application} is in {theirs}, and {client.name} in {ours}: {hint}"
    return "no service has this name" + (", and it is internal" if client.internal else ", so it is looked up in DNS")


def names(client: NetworkService, only: str, state: ClusterState, reports: Sequence[MachineReport]) -> list[Name]:
    """Return what each name of a service leads to, or ``only`` this one."""
    known = names_for(client.name, state.networks)
    if only and only not in known:
        return [Name(only, problem=_unknown(client, only, state))]
    first = next((one.get(ReportNetwork).service_range for one in reports if one.get(ReportNetwork).service_range), "")
    qualified = tuple(f".{network.lower()}" for network in client.networks)
    return [
        Name(
            name,
            service.name,
            str(IPv4Network(first)[service.number]) if first else "",
            [
                f"{one.name}:{own.state}"
                for one in reports
                for own in one.get(ReportNetwork).endpoints
                if own.service == service.name
            ],
            "; ".join(_obstacles(client.name, service, reports)),
        )
        for name in ([only] if only else sorted(name for name in known if not name.endswith(qualified)))
        for service in known[name]
    ]


def _print(context: Context, record: object, rows: Sequence[Sequence[object]]) -> None:
    sys.stdout.write(
        to_json(record) if context.as_json else render([[str(cell or "-") for cell in row] for row in rows])
    )


def _show_machines(context: Context) -> int:
    reports = context.cluster.ask(MachineRequest.of(ReportNetwork()))
    links: list[Mapping[str, object]] = [
        {
            "from": one.name,
            "subnet": one.get(ReportNetwork).subnet,
            "to": link.name,
            "state": ("encrypted" if one.get(ReportNetwork).encrypted else "plain") if link.mtu else "down",
            "mtu": link.mtu,
            "milliseconds": link.milliseconds,
        }
        for one in reports
        for link in sorted(one.get(ReportNetwork).links, key=lambda link: link.name)
    ]
    alone: list[Sequence[object]] = [
        [one.name, one.get(ReportNetwork).subnet, "", "", "", ""] for one in reports if not one.get(ReportNetwork).links
    ]
    rows: list[Sequence[object]] = [
        ["FROM", "SUBNET", "TO", "STATE", "MTU", "MS"],
        *(list(link.values()) for link in links),
        *alone,
    ]
    found = problems(reports)
    _print(context, {"links": links, "problems": found}, rows)
    for text in () if context.as_json else found:
        err(text)
    return 1 if found else 0


def network_command(context: Context) -> int:
    given = context.arguments
    if not given.client:
        return _show_machines(context)
    (service,) = context.services([given.client])
    state, reports = context.cluster.network(context.name)
    client = state.own_network.service(service)
    if client is None:
        err(f"{short_name(context.name, service)} is not in the cluster's network: deploy it again")
        return 1
    found = names(client, (given.name or "").lower(), state, reports)
    rows = [
        [one.name, one.service, one.address, " ".join(one.replicas), "no" if one.problem else "yes"] for one in found
    ]
    _print(context, [asdict(one) for one in found], [["NAME", "SERVICE", "ADDRESS", "REPLICAS", "ANSWERS"], *rows])
    for one in () if context.as_json else (one for one in found if one.problem):
        err(f"{one.name}: {one.problem}")
    return 1 if given.name and any(one.problem for one in found) else 0
