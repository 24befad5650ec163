# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""``flotilla network``: each pair of machines, and whether a service's names answer.

Each machine pings the tunnel to each other one, and containers behind it; ``-`` means that none there answers pings.
"""

from __future__ import annotations

import sys
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import asdict, replace
from ipaddress import IPv4Network

from ...client.applications import Cluster
from ...client.session import err
from ...common.lazy_dataclass import dataclass
from ...common.network import BRIDGE, READY, RESOLVER_PORT, STARTING, UNHEALTHY, NetworkService, names_for
from ...deploy.reachability import connect, identify_firewalls
from ...messages.connections import ANSWERED, FAILED, REFUSED, UNRESOLVED, Attempt, Result
from ...messages.errors import UsageError
from ...messages.machine_calls import ListPorts, ReportNetwork
from ...messages.machine_requests import MachineReport, MachineRequest
from ...messages.releases import ClusterState
from ...messages.service_names import short_name
from ...plan.addresses import SAMPLE
from ...plan.network_faults import explain_unreached, find_unreached, list_suspects
from ..fleetctl.table import render, to_json
from .context import Context


@dataclass(frozen=True)
class Name:
    """What one name leads to.

    :ivar replicas: ``MACHINE:STATE`` of each container behind it
    :ivar port: the TCP port that is tried; 0 if none is known
    :ivar answers: whether all connections were made; None if none could be tried
    :ivar problem: why it does not answer or was not tried, with a hint; "" if it answers
    """

    name: str
    service: str = ""
    address: str = ""
    replicas: Sequence[str] = ()
    port: int = 0
    answers: bool | None = None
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


def _describe(client: NetworkService, name: str, service: NetworkService, reports: Sequence[MachineReport]) -> Name:
    """Return what the machines' records say of a name. It does not answer if they show why it cannot."""
    first = next((one.get(ReportNetwork).service_range for one in reports if one.get(ReportNetwork).service_range), "")
    endpoints = ((one.name, own) for one in reports for own in one.get(ReportNetwork).endpoints)
    replicas = [f"{machine}:{own.state}" for machine, own in endpoints if own.service == service.name]
    address = str(IPv4Network(first)[service.number]) if first and not service.dnsrr else ""
    problem = "; ".join(_obstacles(client.name, service, reports))
    return Name(name, service.name, address, replicas, answers=False if problem else None, problem=problem)


def _find_machines(service: str, reports: Sequence[MachineReport]) -> list[MachineReport]:
    """Return the reports of some machines on which a service has a container that runs."""
    states = (READY, STARTING, UNHEALTHY)
    return [
        one
        for one in reports
        if any(own.service == service and own.state in states for own in one.get(ReportNetwork).endpoints)
    ][:SAMPLE]


def _choose_ports(
    cluster: Cluster, services: Collection[NetworkService], reports: Sequence[MachineReport]
) -> dict[str, int]:
    """Return a TCP port of each service that has one: one at which it listens, and if it can be, that it announces."""
    machines = {one.machine for service in services for one in _find_machines(service.name, reports)[:1]}
    request = MachineRequest.of(ListPorts(tuple(sorted({one.name for one in services}))), machines=sorted(machines))
    listening = {
        name: ports for one in (cluster.ask(request) if machines else ()) for name, ports in one.get(ListPorts).items()
    }
    chosen = {}
    for service in services:
        # in the machine's own network most ports are those of other programs
        own = () if service.host_network else listening.get(service.name, ())
        if ports := [*(port for port in own if port in service.announce), *own, *service.announce]:
            chosen[service.name] = ports[0]
    return chosen


def _judge(name: Name, client: str, results: Sequence[tuple[str, Result]]) -> Name:
    """Return a name with what came of the connections to it, each with the machine that it was made on."""
    if not name.port:
        hint = f"have it listen at 0.0.0.0, or give {name.name}:PORT"
        return replace(name, problem=f"not tried, as no TCP port of {name.service} is known: {hint}")
    if not (made := [(machine, one) for machine, one in results if one.outcome != FAILED]):
        why = results[0][1].describe() if results else f"no machine that answers runs a container of {client}"
        return replace(name, problem=f"not tried, as {why}")
    if not (failed := [(machine, one) for machine, one in made if one.outcome != ANSWERED]):
        return replace(name, answers=True)
    machine, first = failed[0]
    hint = {
        REFUSED: f"have {name.service} listen at 0.0.0.0:{name.port}",
        UNRESOLVED: f"see 'journalctl -u flotilla-supervisor' there, and let {BRIDGE} reach port {RESOLVER_PORT}",
    }.get(first.outcome, "see 'flotilla network' for the path, and the firewalls of both machines")
    count = f"{len(failed)} of {len(made)} connections to port {name.port} failed"
    return replace(name, answers=False, problem=f"{count} ({first.describe()} on {machine}): {hint}")


def _try_names(cluster: Cluster, client: str, found: Sequence[Name], reports: Sequence[MachineReport]) -> list[Name]:
    """Return the names after connections from the client's containers; as many as there are replicas to take turns."""
    sources = _find_machines(client, reports)
    planned = [
        (number, source.name, Attempt(source.machine, name.name, name.port, client=client))
        for number, name in enumerate(found)
        if name.port and not name.problem
        for source in sources
        for _replica in name.replicas[:SAMPLE]
    ]
    results: dict[int, list[tuple[str, Result]]] = {}
    for index, result in sorted(connect(cluster, [attempt for *_place, attempt in planned]).items()):
        number, machine, _attempt = planned[index]
        results.setdefault(number, []).append((machine, result))
    return [one if one.problem else _judge(one, client, results.get(number, ())) for number, one in enumerate(found)]


def _split_port(text: str) -> tuple[str, int]:
    name, colon, port = text.lower().partition(":")
    if colon and not (name and port.isascii() and port.isdecimal() and len(port) < 6 and 0 < int(port) < 65536):
        raise UsageError(f"the name is {text!r}: give NAME, or NAME:PORT with a port from 1 to 65535, such as db:5432")
    return name, int(port or 0)


def _check_names(
    cluster: Cluster, client: NetworkService, given: str, state: ClusterState, reports: Sequence[MachineReport]
) -> list[Name]:
    """Return what each name of a service leads to and whether that answers, or only the given NAME[:PORT]."""
    (only, port), known = _split_port(given), names_for(client.name, state.networks)
    if only and only not in known:
        return [Name(only, answers=False, problem=_unknown(client, only, state))]
    qualified = tuple(f".{network.lower()}" for network in client.networks)
    wanted = [only] if only else sorted(name for name in known if not name.endswith(qualified))
    pairs = [(name, service) for name in wanted for service in known[name]]
    ports = {} if port else _choose_ports(cluster, [service for _name, service in pairs], reports)
    found = [replace(_describe(client, name, one, reports), port=ports.get(one.name, port)) for name, one in pairs]
    return _try_names(cluster, client.name, found, reports)


def _format_cell(value: object) -> str:
    return ("yes" if value else "no") if isinstance(value, bool) else str(value or "-")


def _print(context: Context, record: object, rows: Sequence[Sequence[object]]) -> None:
    sys.stdout.write(to_json(record) if context.as_json else render([list(map(_format_cell, row)) for row in rows]))


def _show_machines(context: Context) -> int:
    reports = context.cluster.ask(MachineRequest.of(ReportNetwork()))
    unreached = find_unreached(reports)
    links: list[Mapping[str, object]] = [
        {
            "from": one.name,
            "subnet": one.get(ReportNetwork).subnet,
            "to": link.name,
            "state": ("encrypted" if one.get(ReportNetwork).encrypted else "plain") if link.mtu else "down",
            "mtu": link.mtu,
            "milliseconds": link.milliseconds,
            # containers that answer nobody say nothing about the path
            "containers": link.reaches_containers or (False if one.name in unreached.get(link.machine, ()) else None),
        }
        for one in reports
        for link in sorted(one.get(ReportNetwork).links, key=lambda link: link.name)
    ]
    alone: list[Sequence[object]] = [
        [one.name, one.get(ReportNetwork).subnet, "", "", "", "", ""]
        for one in reports
        if not one.get(ReportNetwork).links
    ]
    rows: list[Sequence[object]] = [
        ["FROM", "SUBNET", "TO", "STATE", "MTU", "MS", "CONTAINERS"],
        *(list(link.values()) for link in links),
        *alone,
    ]
    firewalls = identify_firewalls(context.cluster, list_suspects(reports))
    found = [*problems(reports), *explain_unreached(reports, unreached, firewalls)]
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
    found = _check_names(context.cluster, client, given.name or "", state, reports)
    rows = [[one.name, one.service, one.address, " ".join(one.replicas), one.port, one.answers] for one in found]
    _print(
        context, [asdict(one) for one in found], [["NAME", "SERVICE", "ADDRESS", "REPLICAS", "PORT", "ANSWERS"], *rows]
    )
    for one in () if context.as_json else (one for one in found if one.problem):
        err(f"{one.name}: {one.problem}")
    return 1 if given.name and not all(one.answers for one in found) else 0
