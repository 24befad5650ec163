# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Finds services and proxies that want the same port of a machine, and keeps those apart that can move. Pure."""

from __future__ import annotations

import dataclasses
import itertools
import typing as t
from collections.abc import Iterable, Iterator, Sequence

from ..common.network import Route, allowed_values
from ..common.unit.claim import Claim, collision
from ..common.unit.file import requirements
from ..common.unit.glob import glob_match
from ..common.unit.name import is_template
from ..messages.machine_calls import ListResources
from ..messages.machine_requests import Listener, MachineReport
from ..messages.releases import ClusterState, Release, ReleaseUnit, StoredUnit
from ..spec.deployment import Deployment
from ..spec.proxy import Proxy
from ..spec.service import Service
from .claims import host_port
from .errors import Conflict
from .render import proxy as proxies


class PortUser(t.NamedTuple):
    """A service or proxy with the ports that it takes, and the machines that it may run on.

    :ivar who: how messages call it
    :ivar everywhere: whether it runs on all machines that fit
    :ivar route: if it is one of the machines' shared proxy, which may share its port with others
    :ivar unit: that of one of its replicas, if it is of a release
    """

    who: str
    ports: tuple[Claim, ...]
    metadata: dict[str, set[str]]
    machine_id: str = ""
    everywhere: bool = True
    route: Route | None = None
    unit: ReleaseUnit | StoredUnit | None = None

    def conflict(self, other: PortUser) -> str:
        """Return what both want and only one can have on a machine, or ""."""
        if self.route and other.route:
            return self.route.conflict(other.route)
        return f"port {port.first}" if (port := collision(self.ports, other.ports)) else ""

    def may_meet(self, other: PortUser) -> bool:
        """Whether both may be on one machine, which has one value for each key of metadata."""
        ids = sorted((self.machine_id, other.machine_id), key=len)
        return ids[1].startswith(ids[0]) and not any(
            self.metadata[key].isdisjoint(other.metadata[key]) for key in self.metadata.keys() & other.metadata.keys()
        )


def _of_service(service: Service) -> PortUser:
    ports = tuple(
        host_port(address.strip("[]"), int(port), 0, kind) for address, port, kind in sorted(service.host_ports)
    )
    limits = service.constraints
    return PortUser(
        f"service {service.name}", ports, allowed_values(limits.metadata), limits.machine_id, service.is_global
    )


def _claim(route: Route) -> Claim:
    return host_port(route.address, route.port, route.port + route.count - 1, route.protocol)


def _of_route(route: Route, who: str) -> PortUser:
    return PortUser(who, (_claim(route),), allowed_values(route.metadata), route=route)


def _of_proxy(proxy: Proxy) -> list[PortUser]:
    return [_of_route(route, f"proxy {proxy.name}") for route in proxies.routes(proxy, ())]


def _of_deployment(deployment: Deployment) -> list[PortUser]:
    return [*map(_of_service, deployment.services), *(user for one in deployment.proxies for user in _of_proxy(one))]


def _explain_clash(one: PortUser, other: PortUser) -> str:
    """Return the error for what both want on a machine that they may share; "" if there is nothing."""
    if not (wanted := one.conflict(other)) or not one.may_meet(other):
        return ""
    both = f"is wanted by {one.who} and by {other.who}"
    if not wanted.startswith("port"):
        redirects = all(user.route and user.route.redirect.startswith("https:") for user in (one, other))
        return f"{wanted} {both}: remove it from one of them{', or give its paths there tls: shared' * redirects}"
    hint = "give one of them another port, or machines of its own (metadata)"
    hint = (
        f"give each a host name in listen, or {hint}" if one.route and other.route and one.route.mode != "udp" else hint
    )
    return f"{wanted} of the machines {both}, which may have to share a machine: {hint}"


def _is_stuck(one: PortUser, other: PortUser) -> bool:
    """Return whether the scheduler cannot keep the two apart."""
    return bool(one.everywhere or other.everywhere or (one.machine_id and other.machine_id))


def clashes_within(deployment: Deployment) -> list[str]:
    """Return errors for ports that two want of which neither can move. :func:`keep_apart` handles the others."""
    pairs = itertools.combinations(_of_deployment(deployment), 2)
    return list(dict.fromkeys(error for pair in pairs if _is_stuck(*pair) and (error := _explain_clash(*pair))))


def _name_route(route: Route) -> str:
    """Return how messages call a route. Nobody has written the proxy that has a compose file's ports."""
    return f"service {route.service}" if route.is_forwarded else f"proxy {route.proxy}"


def _list_users(units: Iterable[ReleaseUnit | StoredUnit], routes: Iterable[Route], owner: str) -> list[PortUser]:
    """Return who wants ports in a release. ``owner`` is the name of its application, or "" for the planned one."""
    suffix = f" of the application {owner}" if owner else ""
    users = [_of_route(route, _name_route(route) + suffix) for route in routes]
    replicas = {(one.service, one.claims): one for one in units if one.claims.ports and not is_template(one.name)}
    for unit in replicas.values():
        needs = requirements(unit.name, unit.options)
        metadata = {key: set(values) for key, values in needs.metadata}
        who = f"service {unit.service}{suffix}"
        users.append(PortUser(who, unit.claims.ports, metadata, needs.machine_id, needs.is_global, unit=unit))
    return users


def _are_kept_apart(one: PortUser, other: PortUser) -> bool:
    """Return whether the ``conflicts`` of either of two services keep it off the machines of the other."""
    if not (one.unit and other.unit):
        return False
    return any(
        glob_match(glob, named.name)
        for naming, named in itertools.permutations((one.unit, other.unit))
        for glob in requirements(naming.name, naming.options).conflicts
    )


def find_conflicts(
    release: Release, owner: str, units: Iterable[ReleaseUnit | StoredUnit], routes: Iterable[Route]
) -> Iterator[Conflict]:
    """Yield the ports and host names of a release that these units and routes of another application have."""
    theirs = _list_users(units, routes, owner)
    for one, other in itertools.product(_list_users(release.units, release.network.routes, ""), theirs):
        if (error := _explain_clash(one, other)) and not _are_kept_apart(one, other):
            if one.route:
                yield Conflict(error, one.route.service, "ports", one.route.proxy)
            elif one.unit:
                yield Conflict(error, one.unit.service, "ports")


def published_by_others(state: ClusterState, protocol: str = "tcp") -> dict[int, str]:
    """Map each port that a proxy of another application has to words such as "on all machines by service ..."."""
    owners: dict[int, str] = {}
    for application, network in state.other_networks.items():
        for route in (one for one in network.routes if one.protocol == protocol):
            who = f"service {route.service}" if route.service else route.proxy
            owners |= dict.fromkeys(route.ports, f"on all machines by {who} of the application {application}")
    return owners


def foreign_listeners(
    state: ClusterState, reports: Iterable[MachineReport], protocol: str = "tcp"
) -> dict[int, dict[str, str]]:
    """Map each port that something else than the application listens at to words for those listeners, by host name."""
    own = state.own_claims
    routes = state.own_network.routes
    ports = (*(port for held in own for port in held.ports), *map(_claim, routes))
    # a container in the network of its machine looks like any program there
    in_host_network = any(held.host_network for held in own)
    listeners: dict[int, dict[str, str]] = {}
    for report in reports:
        for one in (one for one in report.get(ListResources).listeners if one.protocol == protocol):
            if not collision((host_port("", one.port, 0, protocol),), ports) and (one.container or not in_host_network):
                listeners.setdefault(one.port, {})[report.name] = _describe_listener(one, report)
    return listeners


def _describe_listener(listener: Listener, report: MachineReport) -> str:
    if any(one.project and one.name == listener.container for one in report.get(ListResources).containers):
        return f'container {listener.container}, which "docker compose down" removes'
    return f"container {listener.container}" if listener.container else listener.program or "a program"


def holder(listeners: t.Mapping[str, str]) -> str:
    """Return words that say on which host and by what a port is taken, for the first of several hosts."""
    host, listener = min(listeners.items())
    return f"on {host} by {listener}"


def in_use(deployment: Deployment, state: ClusterState, reports: Sequence[MachineReport]) -> list[str]:
    """Return errors for ports that a program has where a unit may run; the scheduler does not know of those."""
    avoiding = {f"service {one.name}" for one in deployment.services if one.constraints.conflicts}
    hosts, errors = {*(report.name for report in reports), *state.missing}, list[str]()
    for protocol, suffix in (("tcp", ""), ("udp", "/udp")):
        listeners, of_proxies = foreign_listeners(state, reports, protocol), published_by_others(state, protocol)
        errors += [
            f"{user.who} needs port {port}{suffix}, which is taken {holder(listeners[port])}: free it, use another"
            " port, or keep it off that machine (metadata)"
            for user in _of_deployment(deployment)
            for claim in user.ports
            if claim.kind == protocol and not claim.value
            for port in sorted(listeners.keys() - of_proxies.keys())
            if claim.first <= port <= claim.last
            if not (user.metadata or user.machine_id or user.who in avoiding) or hosts <= listeners[port].keys()
        ]
    return list(dict.fromkeys(errors))


def find_absent_addresses(deployment: Deployment, state: ClusterState) -> Iterator[str]:
    """Yield errors for ports at an address that the machine which gets their service may not have."""
    machines = {one.address: one for one in state.machines} if len(state.machines) > 1 else {}
    floating = {one.floating.address for one in deployment.proxies if one.floating and one.floating.address}
    for service in deployment.services:
        limits = service.constraints
        is_placed = limits.machine_id or limits.machine_of or limits.metadata or service.namespaces
        for address, port in sorted({(address.strip("[]"), port) for address, port, _kind in service.host_ports}):
            what = f"service {service.name} has port {port} at {address}"
            if address in floating:
                yield f"{what}, which floats between machines: leave the address out, and the port answers there too"
            elif (own := machines.get(address)) and not (is_placed and own.id.startswith(limits.machine_id)):
                yield f"{what}, which only {own.name} has: leave that out, or give constraints.machine_id {own.id}"


def keep_apart(services: Sequence[Service]) -> list[Service]:
    """Return the services with ``conflicts`` that keep those off one machine which want the same port.

    Of two services one names the other, which fleet takes for both: not one that is tied to a machine, as a unit cannot
    ask for both.
    """
    conflicts: dict[str, list[str]] = {}
    users = sorted(((_of_service(one), one) for one in services if one.host_ports), key=lambda pair: pair[0].who)
    for (user, service), (other_user, other) in itertools.combinations(users, 2):
        if collision(user.ports, other_user.ports) and user.may_meet(other_user):
            naming, named = (service, other) if other_user.machine_id else (other, service)
            conflicts.setdefault(naming.name, []).append(named.unit("*"))

    def apart(service: Service) -> Service:
        patterns = [*service.constraints.conflicts, *conflicts.get(service.name, ())]
        return dataclasses.replace(service, constraints=dataclasses.replace(service.constraints, conflicts=patterns))

    return [apart(service) for service in services]
