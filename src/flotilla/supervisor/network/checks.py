# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Tells sound records from damaged ones, whose values must not get into commands, rules or the proxy's file. Pure.

One line that ``ip``, ``wg`` or ``nft`` refuses would keep all others from being applied.
"""

from __future__ import annotations

import logging
import re
from collections.abc import Mapping
from dataclasses import replace
from functools import lru_cache
from ipaddress import IPv4Network

from ...common.network import SERVICE_NUMBERS, ApplicationNetwork, Endpoint, MachinePort, NetworkSettings, Peer, Route
from ...messages.route_syntax import CHEAP_HASH, PASSWORD_HASH, PATH, URL, USER, is_network, parse_rate
from ...spec.proxy import PORTS_MAX

log = logging.getLogger(__name__)

_PORTS = range(1, 65536)
_NAME = re.compile(r"\w[\w.-]*", re.ASCII)
_KEY = re.compile(r"[A-Za-z0-9+/]{42}[AEIMQUYcgkosw048]=")  # 32 bytes in base64


@lru_cache(8192)
def is_address(text: str) -> bool:
    return "/" not in text and is_network(text)


@lru_cache(8192)
def is_within(text: str, network: str) -> bool:
    """Whether a text is an IPv4 address or network in this one."""
    return ":" not in text and is_network(text) and IPv4Network(text).subnet_of(IPv4Network(network))


@lru_cache(8192)
def _left_out(what: str) -> bool:
    """Say it once; returns False."""
    log.warning("%r is damaged: it is left out", what)
    return False


@lru_cache(8192)
def is_peer(peer: Peer, settings: NetworkSettings) -> bool:
    """Whether a machine has one of the subnets, an address with a port, and a key or none."""
    return (
        is_within(peer.subnet, settings.container_range)
        and peer.subnet.endswith(f"/{settings.subnet_size}")
        and is_address(peer.address)
        and peer.port in _PORTS
        and bool(not peer.public_key or _KEY.fullmatch(peer.public_key))
    ) or _left_out(str(peer))


def endpoints(found: tuple[Endpoint, ...], peer: Peer) -> tuple[Endpoint, ...]:
    """Return those of a machine's endpoints that are in its subnet or at its own address."""
    return tuple(
        one
        for one in found
        if is_address(one.address) and (one.address == peer.address or is_within(one.address, peer.subnet))
    )


def applications(found: Mapping[str, ApplicationNetwork]) -> dict[str, ApplicationNetwork]:
    """Return the applications that have a plain name, each without the services that have no address."""
    return {
        name: replace(
            network,
            services=tuple(
                one for one in network.services if one.number in SERVICE_NUMBERS or _left_out(f"service {one.name}")
            ),
        )
        for name, network in found.items()
        if _NAME.fullmatch(name) or _left_out(f"application {name}")
    }


def is_machine_port(port: MachinePort) -> bool:
    """Whether nftables takes its protocol and the container's ports."""
    return port.protocol in ("tcp", "udp", "sctp") and 0 < port.target < port.target + port.count <= _PORTS.stop


@lru_cache(8192)
def is_route(route: Route) -> bool:
    """Whether each value is one word to HAProxy, and each port is one."""
    options, host = route.options, route.host.replace("*.", "a.", 1 if route.host.startswith("*") else 0)
    return (
        all(_NAME.fullmatch(name) for name in (route.proxy, route.announced, host, route.challenges) if name)
        and route.port in _PORTS
        and 0 < route.count <= min(PORTS_MAX, _PORTS.stop - max(route.port, route.target, route.other_target))
        and (not route.service or route.target in _PORTS)
        and (not route.address or is_address(route.address))
        and route.mode in ("http", "tcp", "udp")
        and (route.mode != "http" if route.is_forwarded else (route.protocol, route.count) == ("tcp", 1))
        and bool(not route.redirect or URL.fullmatch(route.redirect))
        and bool(not route.path or PATH.fullmatch(route.path))
        and all(map(is_network, (*route.trusted_proxies, *options.allow, *options.accept_proxy)))
        and bool(not options.rate_limit or parse_rate(options.rate_limit))
        and all(USER.fullmatch(user) and PASSWORD_HASH.fullmatch(text) for user, text in options.basic_auth.items())
        and all(map(CHEAP_HASH.match, options.basic_auth.values()))
    )
