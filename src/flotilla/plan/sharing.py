# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Checks what applications share at the machines' proxy: host names, and ports behind a load balancer. Pure."""

from __future__ import annotations

import itertools
from collections.abc import Iterable, Iterator, Sequence
from ipaddress import ip_network

from ..common.network import Route, allowed_values
from ..messages.releases import ClusterState
from ..spec.deployment import Deployment
from ..spec.proxy import HTTP, SHARED
from .errors import Conflict


def is_within(network: str, other: str) -> bool:
    """Return whether all addresses of a network are in another one."""
    inner, outer = ip_network(network, strict=False), ip_network(other, strict=False)
    return inner.network_address in outer and inner.broadcast_address in outer


def _may_meet(one: Route, other: Route) -> bool:
    """Return whether one machine may serve both routes."""
    ours, theirs = allowed_values(one.metadata), allowed_values(other.metadata)
    return not any(ours[key].isdisjoint(theirs[key]) for key in ours.keys() & theirs.keys())


def _is_shared(host: str, application: str, routes: Iterable[Route]) -> bool:
    return any(one.host == host and application in one.shared_with for one in routes)


def _explain_host(route: Route, routes: Sequence[Route], other: str, state: ClusterState) -> str:
    """Return why a route cannot have a host name that another application has too; "" if it can.

    The application that comes later needs consent. Else the first could be locked out by the one that it has let in.
    """
    name, host, stored = state.application.name, route.host, state.own_network.routes
    if _is_shared(host, other, stored) and not _is_shared(host, other, routes):
        return f"the application {other} still has routes for {host}: remove these first, or keep it in shared_with"
    is_invited = any(_is_shared(host, name, network.routes) for network in state.other_networks.values())
    if is_invited or any(one.host == host and _may_meet(one, route) for one in stored):
        return ""
    return (
        f"the host name {host} belongs to the application {other}: use another one, or add shared_with: [{name}] to"
        f" its entry in {other}"
    )


def _list_untrusted(accepting: Iterable[Route], routes: Iterable[Route]) -> list[str]:
    """Return the senders of PROXY headers that some routes accept, and that none of these other routes trusts."""
    trusted = [text for one in routes for text in (*one.trusted_proxies, *one.options.accept_proxy)]
    senders = {text for one in accepting for text in one.options.accept_proxy}
    return sorted(text for text in senders if not any(is_within(text, network) for network in trusted))


def _explain_senders(route: Route, routes: Sequence[Route], other: str, theirs: Sequence[Route]) -> str:
    """Return why a route cannot share its port with another application for the sake of accept_proxy; "" if it can.

    The header comes before the host name, so whoever may send it names the clients of all applications at the port.
    """
    if route.mode != "http":
        return ""
    beside = [one for one in theirs if one.key[:2] == route.key[:2] and one.mode == "http" and _may_meet(one, route)]
    if beside and (senders := _list_untrusted([route], beside)):
        return (
            f"accept_proxy holds for all of port {route.port}, which the application {other} has too: first add"
            f" {', '.join(senders)} to its trusted_proxies"
        )
    if senders := _list_untrusted(beside, (one for one in routes if one.key[:2] == route.key[:2])):
        return (
            f"the application {other} accepts the PROXY protocol at port {route.port}, which holds for all hosts there:"
            f" add {', '.join(senders)} to accept_proxy or trusted_proxies, or use another port"
        )
    return ""


def find_conflicts(
    routes: Sequence[Route], other: str, theirs: Sequence[Route], state: ClusterState
) -> Iterator[Conflict]:
    """Yield what the routes of a release would share with those of another application, without the consent of both."""
    if any(one.conflict(two) and _may_meet(one, two) for one, two in itertools.product(routes, theirs)):
        return  # no consent would help, as ports.py says
    for route in routes:
        has_host = route.host and any(one.host == route.host and _may_meet(one, route) for one in theirs)
        of_host = _explain_host(route, routes, other, state) if has_host else ""
        if text := of_host or _explain_senders(route, routes, other, theirs):
            yield Conflict(text, route.service, "ports", route.proxy)


def find_certificate_errors(deployment: Deployment, state: ClusterState) -> list[str]:
    """Return an error for each host with ``tls: shared`` that no other application serves with HTTPS at that port."""
    routes = [one for network in state.other_networks.values() for one in network.routes]
    redirected = {one.host for one in routes if one.port == HTTP}  # by the application with the certificate
    served = {one.key[:3] for one in routes if one.tls and one.host in redirected}
    return [
        f"proxy {proxy.name}: listen holds tls: {SHARED} for {host}, which no other application serves with HTTPS at"
        f" port {port}: deploy that first, or give tls: true"
        for proxy in deployment.proxies
        for address, port, host in sorted(
            {(one.address, one.port, one.host) for one in proxy.listen if one.tls == SHARED}
        )
        if (address, port, host) not in served
    ]
