# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""From the description of a proxy to routes of the machines' shared HAProxy, and to the units that it needs. Pure."""

from __future__ import annotations

import ipaddress
import re
import typing as t
from dataclasses import asdict, replace

from ...common.network import CERTIFICATES, Route, RouteOptions, title
from ...messages.releases import certificates_group
from ...spec import proxy as _https
from ...spec.proxy import Listen, Proxy
from ...spec.service import Service
from .unit_file import NO_START_LIMIT, NODE, Sections

_IN_BACKENDS = re.compile(r"[a-z0-9][a-z0-9_.-]{0,63}")


def acme_of(proxy: Proxy) -> str:
    """Return the name of the unit that obtains a proxy's certificates, which it is also announced under."""
    return f"{proxy.name}-acme"


def _mode(entry: Listen) -> str:
    return "http" if entry.is_http else entry.mode


def _normalize_networks(texts: t.Iterable[str]) -> tuple[str, ...]:
    """Return networks with the length of their prefix, as HAProxy reads some masks otherwise."""
    return tuple(str(ipaddress.ip_network(one)) for one in texts)


def _options(entry: Listen) -> RouteOptions:
    return RouteOptions(
        entry.strip_path,
        entry.timeout,
        entry.mode == "grpc",
        _normalize_networks(entry.allow),
        dict(entry.basic_auth),
        entry.maintenance,
        entry.access_log,
        sticky=entry.sticky_sessions,
        rate_limit=entry.rate_limit,
        backend_tls=entry.backend_tls,
        send_proxy=entry.send_proxy,
        accept_proxy=_normalize_networks(entry.accept_proxy),
    )


def _name_port(entry: Listen, announced: t.Mapping[str, tuple[str, int]]) -> str:
    """Return the name under which the port of an entry is announced, or would be."""
    names = (name for name, place in announced.items() if place == (entry.service, entry.target))
    return next(names, f"{entry.service}.{entry.target}") if entry.target else entry.service


def _can_be_forwarded(route: Route, services: t.Sequence[Service]) -> bool:
    """Return whether a route leads to containers with addresses of their own, and asks for nothing but ``allow``."""
    is_plain = route.mode != "http" and route.options == RouteOptions(allow=route.options.allow)
    return is_plain and any(one.name == route.service and one.config.network_mode != "host" for one in services)


def routes(proxy: Proxy, services: t.Sequence[Service]) -> list[Route]:
    """Return the routes of a valid proxy. ``services`` are those of its deployment."""
    own = {title(one.name, one.announce, port): (one.name, port) for one in services for port in one.announce}
    shared = Route(proxy.name, 0, metadata=tuple(proxy.metadata), trusted_proxies=tuple(proxy.trusted_proxies))
    found = {}
    of_udp = [((one.address, one.port), [one]) for one in proxy.listen if one.mode == "udp"]
    for (address, port), entries in (*_https.ports(proxy).items(), *of_udp):
        for entry in entries:
            service, target = (entry.service, entry.target) if entry.target else own.get(entry.service, ("", 0))
            route = replace(shared, address=address, port=port, host=entry.host, path=entry.path, mode=_mode(entry))
            route = replace(route, redirect=entry.redirect, options=_options(entry), count=entry.count)
            route = replace(route, announced=_name_port(entry, own), service=service, target=target)
            route = replace(route, shared_with=tuple(entry.shared_with))
            found[route.key] = replace(
                route, tls=any(one.tls for one in entries), is_forwarded=_can_be_forwarded(route, services)
            )
    # Who asks for a host that has HTTPS is sent there, but for the authority, and unless it is served at port 80, too.
    for entry in (entry for entry in proxy.listen if entry.owns_tls):
        url = f"https://{entry.host}" + ("" if entry.port == _https.HTTPS else f":{entry.port}")
        plain = replace(shared, address=entry.address, port=_https.HTTP, host=entry.host, redirect=url)
        plain = replace(plain, options=RouteOptions(accept_proxy=_normalize_networks(entry.accept_proxy)))
        challenges = acme_of(proxy) if entry.host in _https.challenged(proxy) else ""
        found[plain.key] = replace(found.get(plain.key, plain), challenges=challenges)
    return list(found.values())


def _advise_on_forwarding(route: Route) -> str:
    """Return what has to change for the kernel to forward a route."""
    if route.mode == "http":
        return "give mode tcp or udp"
    if options := sorted(key for key, value in asdict(route.options).items() if value and key != "allow"):
        return f"remove {' and '.join(options)}"
    return "give the target of a service of this deployment that is not in its machine's network"


def forwarding_errors(proxy: Proxy, services: t.Sequence[Service]) -> t.Iterator[str]:
    """Yield the errors in a valid proxy's entries that need a service of its deployment, or the kernel."""
    names = {one.name for one in services}
    for entry in (one for one in proxy.listen if one.target and one.service not in names):
        yield f'listen holds target for "{entry.service}", which is no service of this deployment: leave target out'
    for route in routes(proxy, services):
        if (route.mode == "udp" or route.count > 1) and not route.is_forwarded:
            what = f"{'mode udp' if route.mode == 'udp' else 'count'} for port {route.port}"
            yield f"listen holds {what}, which only the kernel forwards: {_advise_on_forwarding(route)}"
    of_udp = [(one.address, one.port) for one in proxy.listen if one.mode == "udp"]
    for _address, port in sorted({place for place in of_udp if of_udp.count(place) > 1}):
        yield f"listen holds port {port} with mode udp more than once: keep one"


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
        elif not 0 < entry.count <= 65536 - max(port, entry.target) or entry.target < 0:
            given = f"port {port} with target {entry.target} and count {entry.count}"
            errors.append(f"listen holds {given}: allowed are the ports 1 to 65535")
    ports, is_secure = _https.ports(proxy), any(entry.owns_tls for entry in proxy.listen)
    for (address, port), entries in ports.items():
        others = [entry for entry in entries if not (entry.host or entry.path)]
        if len(others) > 1 or (address and ("", port) in ports):
            errors.append(f"listen holds port {port} more than once: keep one, or give each a host")
        elif len({*map(_mode, entries)} | ({"http"} if port == _https.HTTP and is_secure else set())) > 1:
            errors.append(f"listen holds port {port} with mode http and tcp: give them ports of their own")
    return errors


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
