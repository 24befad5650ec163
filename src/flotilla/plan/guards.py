# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Finds entries and ports by which clients get around the guard of a route (``allow``, ``basic_auth``). Pure."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from ipaddress import ip_address

from ..common.network import Route, RouteOptions, title
from ..messages.releases import ClusterState
from ..spec.deployment import Deployment
from ..spec.service import Service
from .render import proxy
from .sharing import is_within

_EVERYBODY = 'allow: [0.0.0.0/0, "::/0"]'


def _is_below(path: str, above: str) -> bool:
    return f"{path}/".startswith(f"{above}/")


def _is_local(route: Route) -> bool:
    return bool(route.address) and ip_address(route.address).is_loopback


def _is_another_site(entry: Route, guarded: Route) -> bool:
    """Return whether an entry gives the service a host name of its own, which the guard does not speak of."""
    if not entry.host or "*" in entry.host or entry.host == guarded.host or entry.options.strip_path:
        return False
    return not (guarded.path and guarded.takes_host(entry.host))


def _takes_over(other: Route, entry: Route, path: str) -> bool:
    """Return whether a guarded route gets an entry's requests for a path, on each machine that has the entry."""
    fits = other.options.guards and _is_below(path.lower(), other.path.lower())
    is_beside = other.key[:3] == entry.key[:3] and set(other.metadata) in (set(), set(entry.metadata))
    return is_beside and fits and other.precedence < entry.precedence


def _admits_more(entry: RouteOptions, guard: RouteOptions) -> bool:
    """Return whether an entry admits an address or a user that a guard turns away."""
    fits = bool(entry.allow) and all(any(is_within(one, other) for other in guard.allow) for one in entry.allow)
    is_known = bool(entry.basic_auth) and entry.basic_auth.keys() <= guard.basic_auth.keys()
    return bool((guard.allow and not fits) or (guard.basic_auth and not is_known))


def _is_weaker(entry: Route, guarded: Route) -> bool:
    """Return whether an entry has no guard, or a weaker one that was not written for the guarded path.

    Two guards for the same path, such as a password at one port and addresses at another, are both meant.
    """
    if not entry.options.guards:
        return True
    is_for_more = _path_at_service(guarded) not in ("", _path_at_service(entry))
    return is_for_more and not entry.options.admits_everybody and _admits_more(entry.options, guarded.options)


def _path_at_service(route: Route) -> str:
    return "" if route.options.strip_path else route.path


def _leads_around(entry: Route, guarded: Route, routes: Sequence[Route]) -> bool:
    """Return whether an entry passes on a request that the service cannot tell from a guarded one.

    An entry for a path below the guarded one is an exception that the user has made, and no way around.
    """
    is_in_range = entry.service == guarded.service != "" and not {*guarded.targets}.isdisjoint(entry.targets)
    if entry.protocol != guarded.protocol or not (entry.announced == guarded.announced or is_in_range):
        return False
    if _is_local(entry) or (_is_another_site(entry, guarded) and not guarded.path):
        return False
    inner = _path_at_service(guarded)
    if entry.options.strip_path:
        asked = entry.path + inner
    elif _is_below(inner.lower(), entry.path.lower()):
        asked = entry.path + inner[len(entry.path) :]
    else:
        return False
    return not any(_takes_over(other, entry, asked) for other in routes)


def _describe(route: Route) -> str:
    stripped = " with strip_path" * route.options.strip_path
    return f"{route.host or 'any host'}{route.path} at port {route.port}{stripped}"


def _open_ports(service: Service) -> Iterator[tuple[str, range]]:
    """Yield each entry that publishes TCP ports of a service's containers to other machines, with these ports."""
    for port in service.config.ports:
        if port.protocol == "tcp" and not port.address.startswith("127.") and port.address != "::1":
            yield str(port), range(port.target, port.target + port.count)


def _list_published(deployment: Deployment, route: Route) -> Iterator[tuple[str, str]]:
    """Yield service and entry of each port at which a route's containers are published past the proxy."""
    for service in deployment.services:
        behind = [one for one in service.announce if title(service.name, service.announce, one) == route.announced]
        behind += route.targets if route.service == service.name and route.protocol == "tcp" else ()
        yield from ((service.name, text) for text, ports in _open_ports(service) if any(one in ports for one in behind))


def _find_forgeries(deployment: Deployment, own: Sequence[Route], routes: Sequence[Route]) -> Iterator[str]:
    """Yield an error for each way by which a stranger's own PROXY header reaches a service that believes it."""
    for sending in (route for route in routes if route.options.send_proxy):
        ways = [f'"{text}" in ports' for _service, text in _list_published(deployment, sending)]
        ways += [
            f"port {entry.port} of proxy {entry.proxy}"
            for entry in routes
            if (entry.announced, entry.mode) == (sending.announced, "tcp") and (entry in own or sending in own)
            if not (entry.options.send_proxy or entry.options.allow or _is_local(entry))
        ]
        for way in ways:
            yield (
                f"service {sending.announced} believes PROXY headers (send_proxy), and everybody can send it one by"
                f" {way}: remove that, or make it an entry of listen with send_proxy"
            )


def _list_guarded(routes: Sequence[Route]) -> list[Route]:
    return [
        route for route in routes if route.announced and route.options.guards and not route.options.admits_everybody
    ]


def _find_open_entries(own: Sequence[Route], routes: Sequence[Route]) -> Iterator[tuple[Route, Route]]:
    """Yield each entry that leads around a guard, with the guarded route, if one of the two is among ``own``."""
    for guarded in _list_guarded(routes):
        around = (entry for entry in routes if _leads_around(entry, guarded, routes) and _is_weaker(entry, guarded))
        yield from ((entry, guarded) for entry in around if entry in own or guarded in own)


def explain_open_entry(entry: Route, guarded: Route) -> str:
    return (
        f"proxy {guarded.proxy} guards {guarded.announced} for {_describe(guarded)}, and proxy {entry.proxy} leaves"
        f" it open{' to more clients' if entry.options.guards else ''} for {_describe(entry)}: give it the same guard"
        f" there, or remove that entry or port; if it is meant to be open, say so in listen with {_EVERYBODY}"
    )


def find_open_names(own: Sequence[Route], others: Sequence[Route]) -> list[tuple[Route, Route]]:
    """Return each entry that opens a guarded path of its service under a further host name, with the guarded route."""
    return [pair for pair in _find_open_entries(own, [*own, *others]) if _is_another_site(*pair)]


def has_clear_passwords(route: Route) -> bool:
    """Return whether a route asks the internet for a password without TLS. A balancer may have TLS."""
    is_private = _is_local(route) or route.options.allow or route.trusted_proxies or route.options.accept_proxy
    return bool(route.options.basic_auth) and not (route.tls or is_private)


def explain_clear_passwords(route: Route) -> str:
    return (
        f"proxy {route.proxy} asks for the passwords of {_describe(route)} in clear text: write tls: true, or"
        " name in allow the networks that you trust with them"
    )


def bypass_errors(deployment: Deployment, state: ClusterState) -> list[str]:
    """Return an error for each way around a guard in which a valid deployment has a part.

    Those by another host name are left to :func:`find_open_names`.
    """
    own = [route for one in deployment.proxies for route in proxy.routes(one, deployment.services)]
    routes = [*own, *(route for network in state.other_networks.values() for route in network.routes)]
    errors = list(_find_forgeries(deployment, own, routes))
    for guarded in _list_guarded(routes):
        errors += [
            f"service {service} is guarded for {_describe(guarded)}, and open to everybody by"
            f' "{text}" in ports: remove that, or publish it at 127.0.0.1'
            for service, text in _list_published(deployment, guarded)
        ]
    errors += [explain_open_entry(*pair) for pair in _find_open_entries(own, routes) if not _is_another_site(*pair)]
    return list(dict.fromkeys(errors))
