# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The configuration of a machine's proxy, from the routes of all applications. Pure."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field

from ...common.network import Route, allowed_values
from .checks import is_route
from .view import View

DIRECTORY = "/run/flotilla-network"
ADMIN_SOCKET = f"{DIRECTORY}/haproxy.sock"
CHALLENGES = "{ path_beg /.well-known/acme-challenge/ }"
# what all browsers of the last years can; TLS 1.3 has no others
TLS = "strict-sni alpn h2,http/1.1 ssl-min-ver TLSv1.2 ciphers ECDHE+AESGCM:ECDHE+CHACHA20"
# Headers by which a proxy tells a service about the client, and which a client could forge. HAProxy has names in lower
# case. CGI and WSGI take "_" for "-".
FORWARDING_HEADERS = (
    "'^(forwarded|(x[-_])?(original[-_])?forwarded[-_].*|x[-_]forwarded|x[-_]url[-_]scheme|front[-_]end[-_]https"
    "|(x[-_])?((true|cluster)[-_])?client[-_]ip|(x[-_]real|cf[-_]connecting)[-_]ip)$'"
)
#: A failed check keeps new connections away, and ends none: the network may be gone for a moment only.
SERVER_OPTIONS = "check inter 1s fastinter 250ms downinter 250ms fall 2 rise 1"
_HEAD = (
    "global",
    "log stdout format raw local0 notice",
    "user haproxy",
    "group haproxy",
    # a reload hands the listening sockets over
    f"stats socket {ADMIN_SOCKET} mode 600 level admin expose-fd listeners",
    "defaults",
    "log global",
    # A machine without power answers nothing, so this holds up a request until another replica gets it. It leaves time
    # for a tunnel's handshake with a machine that is 300 ms away.
    "timeout connect 1s",
    "timeout client 60s",
    "timeout server 60s",
    "timeout http-request 10s",
    # what is no single request, such as a WebSocket, may rest for hours
    "timeout tunnel 24h",
    "option tcpka",
    "retries 3",
    "option redispatch 1",
    "backend no-host",
    "mode http",
    'http-request return status 404 content-type text/plain string "no service has this host name"',
)

Served = tuple[str, Route]
"""A route with the name of its application."""


@dataclass(frozen=True)
class Configuration:
    """What HAProxy is to run.

    :ivar lines: all but the servers; a change of these needs a reload
    :ivar backends: the lines of each backend, by its name
    :ivar servers: ``ADDRESS:PORT`` of each backend's servers, which change without a reload
    """

    lines: tuple[str, ...] = ()
    backends: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    servers: Mapping[str, frozenset[str]] = field(default_factory=dict)

    def text(self, version: str) -> str:
        """Return the file. A running HAProxy shows ``version`` as its description."""
        lines = [*self.lines[:1], f"description {version}", *self.lines[1:]]
        for name, own in self.backends.items():
            lines += [f"backend {name}", *own]
            lines += [f"server {server_name(one)} {one} {SERVER_OPTIONS}" for one in sorted(self.servers[name])]
        return "".join(f"{line}\n" for line in lines)


def server_name(place: str) -> str:
    """Return what HAProxy calls the server at ``ADDRESS:PORT``."""
    return re.sub(r"[][]", "", place)


def _place(address: str, port: int) -> str:
    return f"[{address}]:{port}" if ":" in address else f"{address}:{port}"


def select(view: View, refusal: Callable[[str, Route], str]) -> tuple[list[Served], dict[str, list[str]]]:
    """Return the routes that this machine serves, and by application why it leaves out others.

    :param refusal: returns why the machine cannot serve a route of an application, or ""
    """
    served: list[Served] = []
    errors: dict[str, list[str]] = {}
    for application, network in sorted(view.applications.items()):
        for route in network.routes:
            if any(view.metadata.get(key) not in values for key, values in allowed_values(route.metadata).items()):
                continue
            # a plan refuses these, unless two applications were deployed at the same moment
            taken = (
                f"cannot serve {wanted} for {application}, as {owner} has it: remove it from one of them"
                for owner, other in served
                if (wanted := route.conflict(other))
            )
            damaged = (
                "" if is_route(route) else f"has a damaged route for port {route.port}: deploy {application} again"
            )
            if error := damaged or next(taken, "") or refusal(application, route):
                errors.setdefault(application, []).append(error)
            else:
                served.append((application, route))
    return served, errors


def _servers(view: View, route: Route) -> frozenset[str]:
    """The service's own replicas, and whatever else is announced under its name, such as units from before."""
    own = {_place(one.address, route.target) for one in view.ready(route.service)}
    units = {one.unit for one in view.ready(route.service)}
    announced = (one for one in view.announced if one.service == route.announced and one.unit not in units)
    return frozenset(
        own
        | {_place(one.address, one.port) for one in announced if not (route.service and view.is_container(one.address))}
    )


def _backend_name(application: str, route: Route) -> str:
    return f"{application}:{route.proxy}:{route.announced}:{route.mode}"


def _backend(route: Route) -> Iterator[str]:
    yield from (f"mode {route.mode}", "balance roundrobin")
    if route.mode != "http":
        return
    unless = f" unless {{ src {' '.join(route.trusted_proxies)} }}" if route.trusted_proxies else ""
    yield f"http-request del-header {FORWARDING_HEADERS} -m reg{unless}"
    yield "http-request set-header X-Forwarded-Proto https if { ssl_fc }"
    yield "option forwardfor"
    # What may have been done once already is not sent again, nor what the program has failed at, or still works on.
    yield "http-request disable-l7-retry unless { method GET HEAD OPTIONS }"
    yield "retry-on conn-failure empty-response junk-response 502 503"
    yield f'http-error status 503 content-type text/plain string "no replica of {route.announced} is up"'


def _challenges(route: Route) -> Route:
    return Route(route.proxy, route.port, announced=route.challenges)


def certificate_list(address: str, port: int) -> str:
    """Return the path of the file that names the certificate of each host at a port."""
    return f"{DIRECTORY}/certificates-{address}-{port}.list"


def _frontend(routes: Sequence[Served], has_ipv6: bool) -> Iterator[str]:
    first = routes[0][1]
    tls = f" ssl crt-list {certificate_list(first.address, first.port)} {TLS}" if first.tls else ""
    yield from (f"frontend port:{first.address}:{first.port}", f"mode {first.mode}")
    yield f"bind {_place(first.address, first.port)}{tls}"
    if has_ipv6 and not first.address:
        yield f"bind :::{first.port} v6only{tls}"
    asks = {route.host: f"{{ req.hdr(host),host_only -i {route.host} }}" for _application, route in routes}
    for _application, route in routes:
        if route.redirect:
            yield f"http-request redirect prefix {route.redirect} code 308 if {asks[route.host]} !{CHALLENGES}"
    for application, route in routes:
        if route.challenges:
            yield f"use_backend {_backend_name(application, _challenges(route))} if {asks[route.host]} {CHALLENGES}"
        if route.host and route.announced:
            yield f"use_backend {_backend_name(application, route)} if {asks[route.host]}"
    others = [_backend_name(application, route) for application, route in routes if not route.host]
    yield f"default_backend {others[0] if others else 'no-host'}"


def configuration(view: View, served: Sequence[Served], has_ipv6: bool) -> Configuration:
    """Return the configuration for routes that :func:`select` has chosen; an empty one for none."""
    ports: dict[tuple[str, int], list[Served]] = {}
    backends: dict[str, Route] = {}
    for application, route in served:
        ports.setdefault((route.address, route.port), []).append((application, route))
        backends |= {_backend_name(application, one): one for one in (route, _challenges(route)) if one.announced}
    frontends = [line for _port, routes in sorted(ports.items()) for line in _frontend(routes, has_ipv6)]
    return Configuration(
        (*_HEAD, *frontends) if served else (),
        {name: tuple(_backend(route)) for name, route in backends.items()},
        {name: _servers(view, route) for name, route in backends.items()},
    )
