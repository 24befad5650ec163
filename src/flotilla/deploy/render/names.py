# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Names under which containers reach services, on whichever machine those are.

Pure. Each service that others use has an address of its own, the same on all machines, which containers get with its
name. Each machine takes connections to these addresses for its own, and a proxy there passes them on to where the
service is announced. So there is no overlay network, and two databases may have the same port.
"""

from __future__ import annotations

import re
import typing as t
import zlib

from ...common.reserved_ports import NAMES_PORT as PORT
from ..spec.proxy import Proxy
from ..spec.service import Service
from . import proxy as _proxy
from .unit_file import Sections

# 198.18.0.0/15 is for tests of networks (RFC 2544), so that nobody is reached there: 512 blocks, one a deployment
_BLOCKS = 512
_USE = re.compile(
    r"(?:(?P<name>[A-Za-z0-9][A-Za-z0-9_.-]{0,62})=)?(?P<service>[a-z0-9][a-z0-9_.-]{0,47})(?::(?P<port>[0-9]{1,5}))?"
)


class Use(t.NamedTuple):
    """What a service asks for: the name in its containers, the service meant, and of another deployment the port."""

    name: str
    service: str
    port: int


def use_of(text: str) -> Use | None:
    """Parse an entry of ``uses``, ``[NAME=]SERVICE[:PORT]``; returns None for any other text."""
    match = _USE.fullmatch(text)
    if not match or int(match["port"] or 1) > 65535:
        return None
    return Use(match["name"] or match["service"], match["service"], int(match["port"] or 0))


def _uses(*services: Service) -> list[Use]:
    return [use for service in services for text in service.uses if (use := use_of(text))]


def title(service: str, ports: t.Sequence[int], port: int) -> str:
    """Return the name under which a port is announced: ``SERVICE`` for the first one, else ``SERVICE.PORT``."""
    return service if port == ports[0] else f"{service}.{port}"


def errors(services: t.Sequence[Service]) -> list[str]:
    """Return the errors in the services' ``uses``."""
    here = {service.name: service.announce for service in services}
    errors = []
    for service in services:
        for text in service.uses:
            use, who = use_of(text), f"service {service.name}: uses holds"
            if use is None:
                errors.append(f'{who} "{text}": give [NAME=]SERVICE, or SERVICE:PORT for one of another deployment')
            elif use.service in here and not here[use.service]:
                errors.append(f'{who} "{text}", which announces no port: give {use.service} announce, such as 5432')
            elif use.service not in here and not use.port:
                errors.append(f'{who} "{text}", which is not in this deployment: give its port, as {text}:5432')
    return errors


def unresolved_backends(
    services: t.Sequence[Service], proxies: t.Iterable[Proxy], announced: t.Iterable[str]
) -> tuple[list[str], list[str]]:
    """Return errors and warnings about services that proxies listen for, and that nothing announces.

    :param announced: the names under which units of other applications are announced
    """
    here = {one.name: [title(one.name, one.announce, port) for port in one.announce] for one in services}
    known = set(announced)
    known.update(*here.values())
    asked = {(proxy.name, entry.service) for proxy in proxies for entry in proxy.listen}
    errors, warnings = [], []
    for proxy, name in sorted(pair for pair in asked if pair[1] not in known):
        titles = here.get(name, here.get(re.sub(r"\.[0-9]+$", "", name)))
        who = f'proxy {proxy}: listen holds service "{name}"'
        if titles:
            errors.append(f"{who}, which is not announced: give {' or '.join(titles)}")
        elif titles is not None:
            errors.append(f"{who}, which announces no port: give it announce, or expose in a compose file")
        else:  # another deployment may bring it later
            hint = f"deploy it, or give one of {', '.join(here)}" if here else "deploy it, or correct the name"
            warnings.append(
                f'proxy {proxy} answers with an error for service "{name}", which no unit announces: {hint}'
            )
    return errors, warnings


def free_block(application: str, taken: t.Collection[str]) -> str:
    """Return the first three numbers of a block of addresses that is not among those of other applications."""
    start = zlib.crc32(application.encode())
    blocks = [
        f"198.{18 + number // 256}.{number % 256}" for step in range(_BLOCKS) for number in [(start + step) % _BLOCKS]
    ]
    return next((block for block in blocks if block not in taken), blocks[0])


def addresses(services: t.Sequence[Service], block: str) -> dict[str, str]:
    """Map each service that is used to its address. One more service leaves those of the others as they are."""
    uses, numbers = {use.service for use in _uses(*services)}, dict[int, str]()
    for name in sorted(uses):
        start = zlib.crc32(name.encode())
        numbers[next(n for step in range(253) for n in [2 + (start + step) % 253] if n not in numbers)] = name
    return {name: f"{block}.{number}" for number, name in numbers.items()}


def hosts(service: Service, known: t.Mapping[str, str]) -> list[str]:
    """Return ``NAME:ADDRESS`` for each name that the containers of a service resolve."""
    return [f"{use.name}:{known[use.service]}" for use in _uses(service)]


def _targets(services: t.Sequence[Service]) -> list[tuple[str, int, str]]:
    """Each service and port that is used, with the name under which it is announced."""
    here = {service.name: service.announce for service in services}
    targets = set()
    for use in _uses(*services):
        ports = here.get(use.service) or [use.port]
        targets |= {(use.service, port, title(use.service, ports, port)) for port in ports}
    return sorted(targets)


def _configuration(services: t.Sequence[Service], known: t.Mapping[str, str], directory: str) -> list[str]:
    """Connections of databases rest for hours, and live on in the HAProxy of before a reload; not in many of those."""
    block = next(iter(known.values())).rpartition(".")[0]
    targets = _targets(services)
    lines = _proxy.head(directory)
    lines.insert(1, "mworker-max-reloads 200")
    lines += ["frontend names", "mode tcp", f"bind {block}.1:{PORT}", "timeout client 24h", "option clitcpka"]
    # where a connection was meant to go before the machine took it for its own
    lines += [
        f"use_backend {name}-{port} if {{ dst {known[name]} }} {{ dst_port {port} }}" for name, port, _title in targets
    ]
    for name, port, announced in targets:
        lines += [f"backend {name}-{port}", "mode tcp", "balance roundrobin", "timeout server 24h", "option srvtcpka"]
        lines.append(f"@each {announced} server $name $endpoint")
    return lines


def sections(services: t.Sequence[Service], group: str, known: t.Mapping[str, str]) -> dict[str, Sections]:
    """Return the sections of the units of the proxy for names, by unit; none if no service uses another."""
    if not known:
        return {}
    name = f"{group}-names"
    block = next(iter(known.values())).rpartition(".")[0]
    units = _proxy.sections(
        Proxy(name=name, template="\n".join(_configuration(services, known, _proxy.directory(name)))), group
    )
    table = f"ip flotilla-{block.replace('.', '-')}"
    chain = f"type nat hook %s priority -110; ip daddr {block}.0/24 ip protocol tcp dnat to {block}.1:{PORT};"
    rules = f"table {table} {{ chain in {{ {chain % 'prerouting'} }}; chain out {{ {chain % 'output'} }}; }}"
    own = [
        # while this is down, what is meant for a service must not leave the machine: this route stays behind the next
        ("ExecStartPre", f"/usr/sbin/ip route replace unreachable {block}.0/24"),
        ("ExecStartPre", f"/usr/sbin/ip route replace local {block}.0/24 dev lo"),
        ("ExecStartPre", f'/usr/sbin/nft "add table {table}; delete table {table}; {rules}"'),
        # "-": a start that failed may not have added them
        ("ExecStopPost", f'-/usr/sbin/nft "delete table {table}"'),
        ("ExecStopPost", f"-/usr/sbin/ip route delete local {block}.0/24 dev lo"),
    ]
    units[f"{name}.service"]["Service"] += own
    return units
