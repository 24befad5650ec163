# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""HAProxy's rules for the keys of a route that concern its clients and the connections to its service. Pure."""

from __future__ import annotations

import hashlib
from collections.abc import Iterator

from ...common.network import Route
from ...messages.connections import PROBE_HEADER, UNCOUNTED
from ...messages.route_syntax import parse_rate

#: The clients that a rate limit keeps count of; the one that was seen longest ago makes room.
_COUNTED_CLIENTS = "100k"
#: Fits a request that names its host by an address.
BY_ADDRESS = "{ var(txn.host) -m reg '^[0-9.]+$|:' }"
_FORWARDED_FOR = "req.hdr_ip(x-forwarded-for,-1)"


def derive_probe_token(secret: str) -> str:
    """Return the value of ``PROBE_HEADER`` by which the proxy tells the cluster's own probes from clients."""
    return hashlib.sha256(f"{secret}:probes".encode()).hexdigest()


def hide_probes(route: Route, secret: str) -> Iterator[str]:
    """Yield the rules that keep the cluster's own probes out of the figures and the access log."""
    if route.mode != "http" or not secret:
        return
    has_token = f"{{ req.fhdr({PROBE_HEADER}) -m str {derive_probe_token(secret)} }}"
    is_probe = "{ var(txn.is_probe) -m found }"
    yield f"http-request set-var(txn.is_probe) bool(1) if METH_OPTIONS {has_token}"
    yield f"http-request del-header {PROBE_HEADER}"  # a service may show it, or pass it on to another route
    yield f"http-request set-log-level silent if {is_probe}"
    yield f"http-after-response set-header {PROBE_HEADER} %[status] if {is_probe}"
    yield f"http-after-response set-status {UNCOUNTED} if {is_probe}"


def identify_client(route: Route) -> Iterator[str]:
    """Yield the ACL ``trusted`` of a backend, and the rules that put the client's address into ``txn.client``."""
    if route.mode != "http":
        return
    yield from (f"acl trusted src {one}" for one in route.trusted_proxies)
    if route.options.rate_limit or route.options.access_log:
        yield "http-request set-var(txn.client) src"
        if route.trusted_proxies:
            yield f"http-request set-var(txn.client) {_FORWARDED_FOR} if trusted"


def limit_rate(route: Route) -> Iterator[str]:
    """Yield the rules of ``rate_limit``. What is refused is not counted, so a client that retries is served in time."""
    if not (rate := parse_rate(route.options.rate_limit)):
        return
    (count, seconds), is_http = rate, route.mode == "http"
    rule, client = ("http-request", "var(txn.client)") if is_http else ("tcp-request content", "src")
    refusal = f'return status 429 content-type text/plain string "too many requests" hdr retry-after {seconds}'
    yield f"stick-table type ipv6 size {_COUNTED_CLIENTS} expire {2 * seconds}s store gpc0_rate({seconds}s)"
    yield f"{rule} track-sc0 {client},ipmask(32,64)"  # one subscriber has all addresses of a /64
    yield f"{rule} {refusal if is_http else 'reject'} if {{ sc0_gpc0_rate ge {count} }}"
    yield f"{rule} sc-inc-gpc0(0)"


def keep_sessions(application: str, route: Route, secret: str) -> Iterator[str]:
    """Yield the rules of ``sticky_sessions``.

    The cookie is a hash of a replica's address and a secret, so all machines and all routes of a service agree on it.
    """
    if route.options.sticky:
        service = f"{application}:{route.announced}"
        name, key = (hashlib.sha256(text.encode()).hexdigest() for text in (service, f"{secret}:{service}"))
        yield f"cookie flotilla-{name[:8]} insert indirect nocache httponly dynamic"
        yield f"dynamic-cookie-key {key}"


def prepare_connection(route: Route) -> Iterator[str]:
    """Yield the last rules of a backend, which ``backend_tls`` and ``send_proxy`` need."""
    options = route.options
    if options.backend_tls or options.send_proxy:
        # checks only connect: a service would log a handshake that names no host, or a header without a request
        yield from ("option tcp-check", "tcp-check connect")
    if options.backend_tls:
        yield f"http-request set-var(txn.sni) var(txn.host) unless {BY_ADDRESS}"
    if options.send_proxy and route.mode == "http" and route.trusted_proxies:
        yield f"http-request set-src {_FORWARDED_FOR} if trusted"


def list_server_options(route: Route) -> Iterator[str]:
    """Yield the options by which the servers of a route's backend are spoken to."""
    if route.options.grpc:
        yield "proto h2"
    if route.options.backend_tls:
        # The tunnel has authenticated the replica's machine, and a container's certificate is mostly its own work.
        yield f"ssl verify none sni var(txn.sni){' alpn h2' * route.options.grpc}"
    if route.options.send_proxy:
        yield "send-proxy-v2"
