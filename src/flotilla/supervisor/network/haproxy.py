# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The configuration of a machine's proxy, from the routes of all applications. Pure."""

from __future__ import annotations

import hashlib
import re
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace

from ...common.network import NO_OPTIONS, RELAY_ADDRESS, Route, RouteOptions, access_log, has_metadata
from ...messages.connections import PROXY_STATUS
from ...spec.proxy import HTTP, HTTPS
from . import holding, route_rules, strictness
from .checks import is_route
from .view import View

DIRECTORY = "/run/flotilla-network"
ADMIN_SOCKET, MASTER_SOCKET = f"{DIRECTORY}/haproxy.sock", f"{DIRECTORY}/haproxy-master.sock"
CHALLENGES = "{ path_beg /.well-known/acme-challenge/ }"
# what all browsers of the last years can; TLS 1.3 has no others
TLS = "strict-sni alpn h2,http/1.1 ssl-min-ver TLSv1.2 ciphers ECDHE+AESGCM:ECDHE+CHACHA20"
# Headers by which a proxy tells a service about the client or the path that it asked for, and which a client could
# forge. HAProxy has names in lower case. CGI and WSGI take "_" for "-".
FORWARDING_HEADERS = (
    "'^(forwarded|(x[-_])?(original[-_])?forwarded[-_].*|x[-_]forwarded|x[-_]url[-_]scheme|front[-_]end[-_]https"
    "|x[-_](original|rewrite)[-_]ur[il]"
    "|(x[-_])?((true|cluster)[-_])?client[-_]ip|(x[-_]real|cf[-_]connecting)[-_]ip)$'"
)
#: A failed check keeps new connections away, and ends none: the network may be gone for a moment only.
_CHECK = "check inter 1s fastinter 250ms downinter 250ms fall 2 rise 1"
#: A check has ``inter`` for its connection. A request that is refused brings the next check forward.
_CHECK_SINGLE = (
    f"check inter {holding.SINGLE_SECONDS}s fastinter 250ms downinter 250ms fall 3 rise 1"
    " observe layer4 error-limit 1 on-error fastinter"
)
_CLOSED = RouteOptions(allow=("0.0.0.0/32",))
#: The request's host name in lower case, without a port or a dot at its end.
_HOST = "var(txn.host)"
_CLAIMS_HTTPS = "{ req.hdr(x-forwarded-proto,-1) -i https }"
#: Fits a request at port 80 that a trusted proxy has received by HTTPS.
_WAS_HTTPS = "{ var(txn.was_https) -m found }"
_HEALTHY = 'http-request return status 200 content-type text/plain string "the proxy is up"'
#: Seconds for which a client or a service may be silent, and for which a stream of gRPC may.
TIMEOUT, GRPC_TIMEOUT = 60, 86400
#: Seconds for which a load balancer's connection may be idle. It answers 502 if we close one as it sends a request,
#: so it has to close first: Google's does after 600 seconds.
BALANCER_TIMEOUT = 620
#: The bytes and the lines that the head of a request or of an answer may have. A request in flight holds several
#: buffers of this size, so the proxy's memory under load grows with it; an idle connection holds none.
HEAD_BYTES, HEAD_LINES = 32768, 250
# journald takes the priority and the identifier from the line. The query is left out, as it may hold a token.
_ACCESS_LOG = (
    "no log",
    "log /run/systemd/journal/dev-log format raw local0 notice notice",
    """log-format '<30>%[var(txn.log)]: %[var(txn.client)] "%HM %[var(txn.host)]%HPO" %ST %B %Ta ms %si'""",
)
_HEAD = (
    "global",
    "log stdout format raw local0 notice",
    # Nothing uses HAProxy's own HTTP client, for which each start and each check would read all CAs of the system.
    "httpclient.ssl.verify none",
    f"tune.bufsize {HEAD_BYTES + 4096}",  # with room for 8 bytes a line, and for the headers that we add
    f"tune.http.maxhdr {HEAD_LINES}",
    "user haproxy",
    "group haproxy",
    # a reload hands the listening sockets over
    f"stats socket {ADMIN_SOCKET} mode 600 level admin expose-fd listeners",
    "defaults",
    "log global",
    # A machine without power answers nothing, so this holds up a request until another replica gets it. It leaves time
    # for a tunnel's handshake with a machine that is 300 ms away.
    "timeout connect 1s",
    f"timeout client {TIMEOUT}s",
    f"timeout server {TIMEOUT}s",
    "timeout http-request 10s",
    f"timeout http-keep-alive {TIMEOUT}s",
    # what is no single request, such as a WebSocket, may rest for hours
    "timeout tunnel 24h",
    "option tcpka",
    "retries 3",
    "option redispatch 1",
    "backend no-host",
    "mode http",
    'http-request return status 404 content-type text/plain string "no service has this host name"'
    f" hdr {' '.join(PROXY_STATUS)}",
    "backend health-check",
    "mode http",
    _HEALTHY,
)

Served = tuple[str, Route]
"""A route with the name of its application."""


@dataclass(frozen=True)
class Configuration:
    """What HAProxy is to run.

    :ivar lines: all but the servers; a change of these needs a reload
    :ivar backends: the lines of each backend, by its name
    :ivar servers: ``ADDRESS:PORT`` of each backend's servers, which change without a reload
    :ivar pages: the text of each file that the lines name, by its path
    :ivar protocols: the options by which each backend's servers are spoken to
    :ivar sticky: the backends whose servers have cookies
    :ivar holding: the port of the replicas of each backend whose requests can wait
    :ivar held: those of these backends whose requests wait now, which changes without a reload
    :ivar single: those of these backends whose service has one replica
    """

    lines: tuple[str, ...] = ()
    backends: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    servers: Mapping[str, frozenset[str]] = field(default_factory=dict)
    pages: Mapping[str, str] = field(default_factory=dict)
    protocols: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    sticky: frozenset[str] = frozenset()
    holding: Mapping[str, int] = field(default_factory=dict)
    held: frozenset[str] = frozenset()
    single: frozenset[str] = frozenset()

    def server_options(self, backend: str) -> str:
        """Return the options of each server of a backend."""
        return " ".join((_CHECK_SINGLE if backend in self.single else _CHECK, *self.protocols[backend]))

    def text(self, version: str) -> str:
        """Return the file. A running HAProxy shows ``version`` as its description."""
        lines = [*self.lines[:1], f"description {version}", *self.lines[1:]]
        for name, own in self.backends.items():
            options = self.server_options(name)
            lines += [f"backend {name}", *own]
            lines += [f"server {server_name(one)} {one} {options}" for one in sorted(self.servers[name])]
            if name in self.holding:
                lines.append(holding.describe_server(self.holding[name], options, name in self.held))
        return "".join(f"{line}\n" for line in lines)


def server_name(place: str) -> str:
    """Return what HAProxy calls the server at ``ADDRESS:PORT``."""
    return re.sub(r"[][]", "", place)


def _bind(address: str, ports: str) -> str:
    """Return the line that listens at an address; "" stands for all of IPv4."""
    return f"bind [{address}]:{ports} v6only" if ":" in address else f"bind {address}:{ports}"


def _place(address: str, port: int) -> str:
    return f"[{address}]:{port}" if ":" in address else f"{address}:{port}"


class _Selection:
    """The routes that are served so far, kept so that a new one is compared with only a few of them."""

    def __init__(self) -> None:
        self.served: list[Served] = []
        self._by_port: dict[int, dict[object, dict[tuple[str, str], int]]] = {}
        """Indexes of ``served`` by port, or 0 for a range, then by how they listen, then by host name and path."""

    def add(self, application: str, route: Route) -> None:
        listeners = self._by_port.setdefault(route.port if route.count == 1 else 0, {})
        alike = listeners.setdefault((route.address, route.ports, route.mode, route.tls), {})
        alike[route.host, route.path] = len(self.served)
        self.served.append((application, route))

    def find_conflict(self, application: str, route: Route) -> str:
        """Return the error about the first served route that has what this one wants, or ""."""
        ports = (route.port, 0) if route.count == 1 else self._by_port
        indexes = set()
        for alike in (one for port in ports for one in self._by_port.get(port, {}).values()):
            # it conflicts with all of these, or at most with that of its own host name and path
            first = next(iter(alike.values()))
            indexes |= {first, alike.get((route.host, route.path), first)}
        for owner, other in (self.served[index] for index in sorted(indexes)):
            if wanted := route.conflict(other):
                return f"cannot serve {wanted} for {application}, as {owner} has it: remove it from one of them"
        return ""


def select(view: View, refusal: Callable[[str, Route], str]) -> tuple[list[Served], dict[str, list[str]]]:
    """Return the routes that this machine serves, and by application why it leaves out others.

    :param refusal: returns why the machine cannot serve a route of an application, or ""
    """
    selection = _Selection()
    errors: dict[str, list[str]] = {}
    for application, network in sorted(view.applications.items()):
        for route in network.routes:
            if not has_metadata(view.metadata, route.metadata):
                continue
            damaged = (
                "" if is_route(route) else f"has a damaged route for port {route.port}: deploy {application} again"
            )
            # a plan refuses a conflict, unless two applications were deployed at the same moment
            if error := damaged or selection.find_conflict(application, route) or refusal(application, route):
                errors.setdefault(application, []).append(error)
                closed = replace(route, trusted_proxies=(), options=_CLOSED)
                # else a shorter path would take its requests, without its guard
                can_close = route.options.guards and is_route(closed) and not refusal(application, closed)
                if can_close and not selection.find_conflict(application, closed):
                    selection.add(application, closed)
            else:
                selection.add(application, route)
    return selection.served, errors


def _servers(view: View, route: Route) -> frozenset[str]:
    """The service's own replicas, and whatever else is announced under its name, such as a user's own units."""
    route = view.resolve(route)
    own = {_place(one.address, route.choose_target(one)) for one in view.ready(route.service)}
    units = {one.unit for one in view.containers(route.service)}
    announced = (one for one in view.announced_by_name.get(route.announced, ()) if one.unit not in units)
    return frozenset(
        own
        | {_place(one.address, one.port) for one in announced if not (route.service and view.is_container(one.address))}
    )


def _digest(*values: object) -> str:
    return hashlib.sha256(repr(values).encode(errors="replace")).hexdigest()[:12]


def _backend_name(application: str, route: Route) -> str:
    """Routes to one service share a backend, unless they have rules of their own."""
    has_rules = bool(route.path or route.redirect or route.options != NO_OPTIONS)
    own = f":{_digest(route.path, route.redirect, route.options)}" * has_rules
    return f"{application}:{route.proxy}:{route.announced}:{'grpc' if route.options.grpc else route.mode}{own}"


def map_backends(served: Iterable[Served]) -> dict[str, str]:
    """Map the name of each backend that passes HTTP requests on to the service that gets them."""
    passing = (one for one in served if _passes_requests(one[1]))
    return {_backend_name(application, route): route.service or route.announced for application, route in passing}


def _users(route: Route) -> str:
    return f"users-{_digest(sorted(route.options.basic_auth.items()))}"


def _page(route: Route) -> str:
    return f"{DIRECTORY}/page-{_digest(route.options.maintenance)}.html"


def _timeout(route: Route) -> int:
    return route.options.timeout or (GRPC_TIMEOUT if route.options.grpc else TIMEOUT)


def _guards(route: Route) -> Iterator[str]:
    """Yield the rules that turn clients away. Behind a trusted proxy the client is the last one that this names."""
    options, is_http = route.options, route.mode == "http"
    yield from (f"acl allowed src {one}" for one in options.allow)
    if options.allow and is_http and route.trusted_proxies:
        yield from (f"acl forwarded req.hdr_ip(x-forwarded-for,-1) {one}" for one in options.allow)
        yield "http-request deny unless !trusted allowed or trusted forwarded"
    elif options.allow:
        yield f"{'http-request deny' if is_http else 'tcp-request content reject'} unless allowed"
    yield from route_rules.limit_rate(route)  # before the password, so that it limits guesses too
    if options.basic_auth:
        yield f"http-request auth realm restricted unless {{ http_auth({_users(route)}) }}"


def _answer(route: Route) -> Iterator[str]:
    """Yield the rule by which the proxy answers itself, if it does. HAProxy warns of any rule behind that."""
    if route.options.maintenance:
        page = f'content-type "text/html; charset=utf-8" file {_page(route)}'
        yield f"http-request return status 503 {page} hdr retry-after 60 hdr cache-control no-store"
    elif route.redirect:
        yield f"http-request redirect prefix {re.sub(r'[*][^:]*', f'%[{_HOST}]', route.redirect)} code 308"


def _passes_requests(route: Route) -> bool:
    return route.mode == "http" and not (route.redirect or route.options.maintenance)


def _needs_exact_path(route: Route, guarded: Sequence[Route]) -> bool:
    """Return whether a route may only take requests that spell its path as it does.

    Another spelling would not be stripped. Below another guard's path, a service might take it for one of that guard's.
    """
    above = (one for one in guarded if one.port == route.port and route.path.lower().startswith(f"{one.path.lower()}/"))
    return route.options.strip_path or any(one.takes_host(route.host) for one in above)


def _backend(application: str, route: Route, is_exact: bool, secret: str) -> Iterator[str]:
    yield from (f"mode {route.mode}", "balance roundrobin")
    if route.options.timeout or route.options.grpc:
        yield f"timeout {'server' if route.mode == 'http' else 'tunnel'} {_timeout(route)}s"
    if route.options.access_log:
        yield f"http-request set-var(txn.log) str({access_log(application)})"
        yield "http-request set-log-level notice"
    yield from route_rules.hide_probes(route, secret)
    yield from route_rules.identify_client(route)
    yield from _guards(route)
    if route.mode != "http":
        return
    yield from strictness.STAY_BELOW if route.path else ()
    if is_exact:
        yield f"http-request deny deny_status 400 unless {{ path -m reg '^{route.path.replace('.', '[.]')}(/|$)' }}"
    if route.options.strip_path:
        yield rf"http-request replace-path '^{route.path.replace('.', '[.]')}(/+|$)(.*)' '/\2'"
    unless = " unless trusted" if route.trusted_proxies else ""
    yield f"http-request del-header {FORWARDING_HEADERS} -m reg{unless}"
    if route.options.strip_path:
        yield f"http-request set-header X-Forwarded-Prefix {route.path}"
    yield "http-request set-header X-Forwarded-Proto https if { ssl_fc } !{ req.hdr(x-forwarded-proto) -m found }"
    yield "option forwardfor"
    # Only a request that changes nothing is sent again, and only if the service has not answered at all.
    yield "http-request disable-l7-retry unless { method GET HEAD OPTIONS }"
    yield "retry-on conn-failure empty-response"
    yield f'http-error status 503 content-type text/plain string "no replica of {route.announced} is up"'


def _challenges(route: Route) -> Route:
    return Route(route.proxy, route.port, announced=route.challenges)


def certificate_list(address: str, port: int) -> str:
    """Return the path of the file that names the certificate of each host at a port."""
    return f"{DIRECTORY}/certificates-{address}-{port}.list"


def _is_host(route: Route) -> str:
    if route.host.startswith("*"):
        return f"{_HOST} -m reg ^[^.]+{route.host[1:].replace('.', '[.]')}$"
    return f"{_HOST} -m str {route.host}"


def _for_host(route: Route) -> str:
    return f"{{ {_is_host(route)} }}" if route.host else ""


def _for_path(route: Route) -> str:
    """A service may take /ADMIN, /admin;x and /admin%3Fx for /admin, so a route that guards a path has those too."""
    pattern = f"^{route.path.replace('.', '[.]')}([/;{'?# ' * route.options.guards}]|$)"
    return f"{{ var(txn.path){' -i' * route.options.guards} -m reg '{pattern}' }}" if route.path else ""


def _refuse_unclear(routes: Sequence[Route], secure: Sequence[Route], guarded: Collection[str]) -> Iterator[str]:
    """Yield the rules that refuse what could be read in two ways, for the hosts at which a guard needs that."""
    by_host = {route.host: route for route in sorted((*routes, *secure), key=lambda one: one.precedence, reverse=True)}
    ports = [strictness.group_by_host(some) for some in (routes, secure)]
    levels = [
        (_for_host(route), max(strictness.judge_host(host, port, guarded) for port in ports))
        for host, route in by_host.items()
    ]
    yield from strictness.ONE_TARGET
    yield from strictness.list_rules(levels, any(route.path for route in (*routes, *secure)))


def _admit_balancers(routes: Sequence[Route]) -> Iterator[str]:
    """Yield the rules that read the PROXY headers of a port's load balancers, and define the ACL ``balancer``."""
    senders = sorted({one for route in routes for one in route.options.accept_proxy})
    yield from (f"acl sends_header src {one}" for one in senders)
    if senders:
        yield "tcp-request connection expect-proxy layer4 if sends_header"
    if balancers := _list_balancers(routes):
        yield from (f"acl balancer src {one}" for one in balancers)
        yield f"{_HEALTHY} if balancer !{{ req.fhdr(host) -m found }}"  # a health check by HTTP/1.0


def _list_balancers(routes: Sequence[Route]) -> list[str]:
    http = (route for route in routes if route.mode == "http")
    return sorted({one for route in http for one in (*route.trusted_proxies, *route.options.accept_proxy)})


def _list_secure(first: Route, ports: Mapping[tuple[str, int], Sequence[Served]]) -> Sequence[Served]:
    """Return the routes of port 443 if this is one of port 80, and a trusted proxy may have ended their TLS.

    It takes all of them: without one that trusts nobody, another route would get its requests without its guard.
    """
    secure = ports.get((first.address, HTTPS), ()) if (first.port, first.mode) == (HTTP, "http") else ()
    return secure if any(one.tls and one.host and one.trusted_proxies for _application, one in secure) else ()


def _mark_https(routes: Sequence[Route], secure: Sequence[Route]) -> Iterator[str]:
    """Yield the rules that find the requests for a host with ``tls`` which its trusted proxy has received by HTTPS."""
    trusting = {(one.host, one.trusted_proxies): one for one in secure if one.host and one.trusted_proxies}
    for route in trusting.values():
        acl = f"trusted-{_digest(route.host, route.trusted_proxies)}"
        yield from (f"acl {acl} src {one}" for one in route.trusted_proxies)
        # a name has its own routes, and its own trust, also below a wildcard
        others = routes if route.host.startswith("*") else ()
        names = sorted({one.host for one in others if one.host != route.host and route.takes_host(one.host)})
        yield from (f"acl {acl}-not {_HOST} -m str {name}" for name in names)
        asked = f"{_for_host(route)}{f' !{acl}-not' * bool(names)}"
        yield f"http-request set-var(txn.was_https) bool(1) if {asked} {acl} {_CLAIMS_HTTPS}"


def _choose_backend(served: Sequence[Served], *conditions: str) -> Iterator[str]:
    for application, route in sorted(served, key=lambda one: one[1].precedence):
        if condition := " ".join(filter(None, (*conditions, _for_host(route), _for_path(route)))):
            yield f"use_backend {_backend_name(application, route)} if {condition}"


def _frontend(
    served: Sequence[Served], secure: Sequence[Served], guarded: Collection[str], has_ipv6: bool
) -> Iterator[str]:
    """Yield the frontend of a port's routes. ``secure`` are those of :func:`_list_secure`, ``guarded`` are services."""
    routes, tls_routes = [route for _application, route in served], [route for _application, route in secure]
    first = routes[0]
    tls = f" ssl crt-list {certificate_list(first.address, first.port)} {TLS}" if first.tls else ""
    yield from (f"frontend port:{first.address}:{first.port}", f"mode {first.mode}")
    yield _bind(first.address, str(first.port)) + tls
    if has_ipv6 and not first.address:
        yield _bind("::", str(first.port)) + tls
    longest = max(map(_timeout, (*routes, *tls_routes)))
    if first.mode == "http" and any(route.trusted_proxies for route in (*routes, *tls_routes)):
        yield f"timeout http-keep-alive {BALANCER_TIMEOUT}s"
        longest = max(longest, BALANCER_TIMEOUT)  # which ends an idle connection too
    if longest > TIMEOUT:
        yield f"timeout client {longest}s"
    yield from _ACCESS_LOG if any(one.options.access_log for one in (*routes, *tls_routes)) else ()
    yield from _admit_balancers(routes)
    yield from _refuse_unclear(routes, tls_routes, guarded) if first.mode == "http" else ()
    yield from _mark_https(routes, tls_routes)
    for application, route in (one for one in served if one[1].challenges):
        yield f"use_backend {_backend_name(application, _challenges(route))} if {_for_host(route)} {CHALLENGES}"
    if secure:
        yield from _choose_backend(secure, _WAS_HTTPS)
        yield f"use_backend no-host if {_WAS_HTTPS}"  # and not the redirect, which would lead here again
    yield from _choose_backend(served)
    others = [_backend_name(application, route) for application, route in served if not (route.host or route.path)]
    if _list_balancers(routes) and not others:
        yield f"use_backend health-check if balancer {route_rules.BY_ADDRESS}"
    yield f"default_backend {others[0] if others else 'no-host'}"


def _relay(view: View, route: Route, has_ipv6: bool) -> Iterator[str]:
    """Yield the section that holds a forwarded port, and serves the clients that the kernel does not forward.

    These have IPv6, or are on this machine. The kernel chooses the replica, and delays a connection while it waits.
    """
    ports = f"{route.port}-{route.ports[-1]}"
    yield from (f"listen relay:{route.address}:{route.port}", "mode tcp", "retries 0", "timeout connect 2m")
    yield _bind(route.address, ports)
    yield from [_bind("::", ports)] if has_ipv6 and not route.address else ()
    yield from _guards(route)
    service = f"{view.address_of(route.service)}:{route.target - route.port:+d}"
    yield from ("use-server local if { src 127.0.0.0/8 ::1 }", f"server local {service} weight 0")
    yield f"server others {service} source {RELAY_ADDRESS}"


def _user_lists(routes: Iterable[Route]) -> Iterator[str]:
    for name, users in sorted(
        {_users(one): one.options.basic_auth for one in routes if one.options.basic_auth}.items()
    ):
        yield f"userlist {name}"
        yield from (f"user {user} password '{hashed}'" for user, hashed in sorted(users.items()))


def _with_holding(made: Configuration, view: View, backends: Mapping[str, Served]) -> Configuration:
    """Return a configuration in which HTTP requests wait for the services of applications."""
    resolved = ((name, view.resolve(route)) for name, (_application, route) in backends.items())
    routes = {name: one for name, one in resolved if _passes_requests(one) and one.service in view.services}
    rules = {
        name: (*made.backends[name], *holding.list_rules(view.services[one.service])) for name, one in routes.items()
    }
    return replace(
        made,
        lines=(*made.lines, *holding.list_sections(view.settings)) if routes else made.lines,
        backends={**made.backends, **rules},
        holding={name: one.target for name, one in routes.items()},
        held=frozenset(name for name, one in routes.items() if one.service in view.awaited and not made.servers[name]),
        single=frozenset(name for name, one in routes.items() if view.services[one.service].is_single),
    )


def configuration(view: View, served: Sequence[Served], has_ipv6: bool, secret: str = "") -> Configuration:
    """Return the configuration for routes that :func:`select` has chosen; an empty one for none.

    :param secret: which all machines have, for the cookies of sticky routes and for probes
    """
    ports: dict[tuple[str, int], list[Served]] = {}
    backends: dict[str, Served] = {}
    forwarded = [route for _application, route in served if route.is_forwarded and route.service in view.services]
    relays = [line for route in forwarded for line in _relay(view, route, has_ipv6)]
    served = [one for one in served if not one[1].is_forwarded]
    for application, route in served:
        ports.setdefault((route.address, route.port), []).append((application, route))
        own = (route, _challenges(route)) if route.challenges else (route,)
        backends |= {_backend_name(application, one): (application, one) for one in own}
    routes = [route for _application, route in served]
    # also the guards that only other machines have: a way around them may lead through this one
    everywhere = (route for network in view.applications.values() for route in network.routes)
    guarded_services = strictness.list_guarded((*routes, *everywhere))
    frontends = [
        line
        for _port, some in sorted(ports.items())
        for line in _frontend(some, _list_secure(some[0][1], ports), guarded_services, has_ipv6)
    ]
    guarded = [route for route in routes if route.options.guards]
    exact = {_backend_name(*one) for one in served if one[1].path and _needs_exact_path(one[1], guarded)}
    made = Configuration(
        (*_HEAD, *_user_lists(routes), *frontends, *relays) if served or relays else (),
        {
            name: (
                *_backend(*one, name in exact, secret),
                *route_rules.keep_sessions(*one, secret),
                *route_rules.prepare_connection(one[1]),
                *_answer(one[1]),
            )
            for name, one in backends.items()
        },
        {name: _servers(view, route) for name, (_application, route) in backends.items()},
        {_page(one): one.options.maintenance for one in routes if one.options.maintenance},
        {name: tuple(route_rules.list_server_options(route)) for name, (_application, route) in backends.items()},
        frozenset(name for name, (_application, route) in backends.items() if route.options.sticky),
    )
    return _with_holding(made, view, backends)
