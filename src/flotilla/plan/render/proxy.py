# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""From the description of a proxy to routes of the machines' shared HAProxy, and to the units that it needs. Pure."""

from __future__ import annotations

import ipaddress
import re
import typing as t
from dataclasses import replace

from ...common.network import CERTIFICATES, Route, RouteOptions, title
from ...common.releases import certificates_group
from ...spec import proxy as _https
from ...spec.proxy import Listen, Proxy
from ...spec.service import Service
from .unit_file import NO_START_LIMIT, NODE, Sections

_IN_BACKENDS = re.compile(r"[a-z0-9][a-z0-9_.-]{0,63}")


def acme_of(proxy: Proxy) -> str:
    """Return the name of the unit that obtains a proxy's certificates, which it is also announced under."""
    return f"{proxy.name}-acme"


def _bind(address: str) -> str:
    return f"[{address}]" if ":" in address else address


def _mode(entry: Listen) -> str:
    return "tcp" if entry.mode == "tcp" else "http"


def _options(entry: Listen) -> RouteOptions:
    return RouteOptions(
        entry.strip_path,
        entry.timeout,
        entry.mode == "grpc",
        tuple(str(ipaddress.ip_network(one)) for one in entry.allow),  # HAProxy reads some masks otherwise
        dict(entry.basic_auth),
        entry.maintenance,
        entry.access_log,
    )


def routes(proxy: Proxy, services: t.Sequence[Service]) -> list[Route]:
    """Return the routes of a valid proxy. ``services`` are those of its deployment."""
    own = {title(one.name, one.announce, port): (one.name, port) for one in services for port in one.announce}
    shared = Route(proxy.name, 0, metadata=tuple(proxy.metadata), trusted_proxies=tuple(proxy.trusted_proxies))
    found = {}
    for (address, port), entries in _https.ports(proxy).items():
        for entry in entries:
            service, target = own.get(entry.service, ("", 0))
            route = replace(shared, address=address, port=port, host=entry.host, path=entry.path, mode=_mode(entry))
            route = replace(route, redirect=entry.redirect, options=_options(entry))
            found[route.key] = replace(
                route, announced=entry.service, service=service, target=target, tls=any(one.tls for one in entries)
            )
    # Who asks for a host that has HTTPS is sent there, but for the authority, and unless it is served at port 80, too.
    for entry in (entry for entry in proxy.listen if entry.tls):
        url = f"https://{entry.host}" + ("" if entry.port == _https.HTTPS else f":{entry.port}")
        plain = replace(shared, address=entry.address, port=_https.HTTP, host=entry.host, redirect=url)
        challenges = acme_of(proxy) if entry.host in _https.challenged(proxy) else ""
        found[plain.key] = replace(found.get(plain.key, plain), challenges=challenges)
    return list(found.values())


def errors_of(proxy: Proxy, now: float) -> list[str]:
    """Return the errors in the description of a proxy, without its name."""
    errors = [] if proxy.listen else ["listen is empty: give an entry, such as {service: web, port: 8000}"]
    for text in proxy.trusted_proxies:
        try:
            ipaddress.ip_network(text)
        except ValueError:
            errors.append(f'trusted_proxies holds "{text}": give addresses and networks, such as 192.0.2.0/24')
    return [*errors, *_listen_errors(proxy), *_https.errors(proxy, now)]


def _listen_errors(proxy: Proxy) -> list[str]:
    errors = []
    for entry in proxy.listen:
        if entry.service and not _IN_BACKENDS.fullmatch(entry.service):
            errors.append(f'listen holds service "{entry.service}", which is no name of a service')
        address, port = entry.address, entry.port
        try:
            address and ipaddress.ip_address(address)
        except ValueError:
            errors.append(f'listen holds address "{address}", which is no IP address')
        if not 0 < port < 65536:
            errors.append(f"listen holds port {port}: allowed are 1 to 65535")
    ports, is_secure = _https.ports(proxy), any(entry.tls for entry in proxy.listen)
    for (address, port), entries in ports.items():
        others = [entry for entry in entries if not (entry.host or entry.path)]
        if len(others) > 1 or (address and ("", port) in ports):
            errors.append(f"listen holds port {port} more than once: keep one, or give each a host")
        elif len({*map(_mode, entries)} | ({"http"} if port == _https.HTTP and is_secure else set())) > 1:
            errors.append(f"listen holds port {port} with mode http and tcp: give them ports of their own")
    return errors


def addresses(proxies: t.Iterable[Proxy], machine: str) -> list[str]:
    """Return a sentence for each port and host name, which says where a service answers on all machines.

    :arg machine: address of one of the machines
    """
    return [
        # without the port of the container, which is part of the name where a service announces several
        f"{re.sub(r'[.][0-9]+$', '', entry.service)} answers at {_place(entry, floating or machine, bool(floating))}"
        for proxy in proxies
        for floating in [proxy.floating.address if proxy.floating else ""]
        for entry in proxy.listen
        if entry.service and (not proxy.metadata or entry.host or floating)
    ]


def _place(entry: Listen, machine: str, is_floating: bool) -> str:
    scheme = "" if entry.mode == "tcp" else "https://" if entry.tls else "http://"
    host, address, port = entry.host, entry.address, entry.port
    if host:
        is_usual = port == (_https.HTTPS if entry.tls else _https.HTTP)
        return f"{scheme}{host}{'' if is_usual else f':{port}'}{entry.path}"
    if not address:
        return f"{scheme}{_bind(machine)}:{port}{entry.path}{'' if is_floating else ', as on all machines'}"
    alone = ", on each machine for itself" if ipaddress.ip_address(address).is_loopback else ""
    return f"{scheme}{_bind(address)}:{port}{entry.path}{alone}"


def sections(proxy: Proxy, group: str) -> dict[str, Sections]:
    """Return the sections of a proxy's units, by unit name."""
    return {f"{acme_of(proxy)}.service": _acme(proxy, group)} if _https.obtained(proxy) else {}


def _acme(proxy: Proxy, group: str) -> Sections:
    """The one unit of the cluster that obtains certificates and renews them."""
    unit = acme_of(proxy)
    acme = proxy.acme
    flags = {"email": acme.email, "directory": acme.directory_url, "authority": acme.ca_file, "dns": acme.dns_provider}
    flags |= {"dns-environment": proxy.secret_files.get("acme", ""), "dns-resolvers": ",".join(acme.dns_resolvers)}
    flags |= {"lego-url": acme.lego_url, "lego-sha256": acme.lego_sha256}
    words = [f"--{flag}={value}" for flag, value in flags.items() if value]
    folder = f"{CERTIFICATES}/{certificates_group(group)}"
    return {
        "Unit": [
            ("Description", f"Certificates of proxy {proxy.name}"),
            ("Wants", "network-online.target"),
            ("After", "network-online.target fleet.service flotilla-supervisor.service"),
            NO_START_LIMIT,
        ],
        "Service": [
            ("Type", "notify"),
            (
                "ExecStart",
                " \\\n".join([f"{NODE} acme --idle-in-shell", *words, f"{unit} {folder}", *_https.obtained(proxy)]),
            ),
            # the account at the authority
            ("RuntimeDirectory", f"flotilla-{unit}"),
            ("RuntimeDirectoryMode", "0700"),
            ("RuntimeDirectoryPreserve", "restart"),
            ("TimeoutStartSec", "infinity"),
            ("Restart", "always"),
            # authorities allow few failed tries an hour
            ("RestartSec", "15min"),
        ],
        "X-Fleet": [*(("MachineMetadata", text) for text in proxy.metadata), ("OnPartition", "stop")],
    }
