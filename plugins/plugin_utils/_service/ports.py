# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Ports of the machines that services and proxies take, of which each machine has one: who may not be where another is.

Pure, as all that makes units of descriptions.
"""

from __future__ import annotations

import dataclasses
import itertools
import re
import typing as t

from ...module_utils._common.unit.option import UnitOption
from . import https as _https
from .description import Service
from .https import Proxy

_BOUND = re.compile(r"(?:@ipv6 )?bind (?P<address>\S*):(?P<port>[0-9]+)\b")
_ANY = ("*", "::", "0.0.0.0")
_BEHIND = re.compile(r"default_backend (?P<service>\S+)-(?P<port>[0-9]+)")


class _Ports(t.NamedTuple):
    """What somebody takes of the machines it runs on."""

    who: str
    ports: frozenset[tuple[str, str, str]]  # address or "", port, protocol
    metadata: dict[str, set[str]]
    machine_id: str
    everywhere: bool

    def meets(self, other: _Ports) -> bool:
        """Whether both may be on one machine, which has one value for each key."""
        ids = sorted((self.machine_id, other.machine_id), key=len)
        return ids[1].startswith(ids[0]) and not any(
            self.metadata[key].isdisjoint(other.metadata[key]) for key in self.metadata.keys() & other.metadata.keys()
        )

    def shared(self, other: _Ports) -> str:
        """A port that only one of them can have on a machine, "" when there is none."""
        for address, port, protocol in sorted(self.ports):
            for its_address, its_port, its_protocol in other.ports:
                apart = address and its_address and address != its_address
                if (port, protocol) == (its_port, its_protocol) and not apart:
                    return port
        return ""


def _by_key(texts: t.Iterable[str]) -> dict[str, set[str]]:
    values_of: dict[str, set[str]] = {}
    for text in texts:
        key, _equals, value = text.partition("=")
        values_of.setdefault(key, set()).add(value)
    return values_of


def _ports_of(service: Service) -> _Ports:
    metadata, machine_id = _by_key(service.constraints.metadata), service.constraints.machine_id
    return _Ports(f"service {service.name}", service.host_ports, metadata, machine_id, service.is_global)


def _ports_of_proxy(proxy: Proxy) -> _Ports:
    listened = {("" if address in _ANY else address, str(port), "tcp") for address, port in _https.ports(proxy)}
    return _Ports(f"proxy {proxy.name}", frozenset(listened), _by_key(proxy.metadata), "", True)


def _ports_of_unit(name: str, deployment: str, options: t.Sequence[UnitOption]) -> _Ports:
    """The same for a proxy that fleet has, by the lines of its configuration."""
    matches = [match for option in options if option.name == "Line" and (match := _BOUND.match(option.value))]
    ports = {("" if match["address"] in _ANY else match["address"], match["port"]) for match in matches}
    metadata = _by_key(option.value for option in options if option.name == "MachineMetadata")
    who = f"{name} of the deployment {deployment}"
    return _Ports(who, frozenset((*port, "tcp") for port in ports), metadata, "", True)


def answering(name: str, deployment: str, options: t.Sequence[UnitOption]) -> dict[int, str]:
    """Who has the ports of a proxy that fleet has: the service behind each, or the proxy where several are."""
    lines = [option.value for option in options if option.name == "Line"]
    bound = {int(match["port"]) for line in lines if (match := _BOUND.match(line))}
    services = {int(match["port"]): match["service"] for line in lines if (match := _BEHIND.fullmatch(line))}
    return {
        port: f"{f'service {services[port]}' if port in services else name} of the deployment {deployment}"
        for port in bound
    }


def clashes(services: t.Sequence[Service], proxies: t.Sequence[Proxy]) -> list[str]:
    """Ports that two want of whom none can go to another machine. All others are kept apart (:func:`kept_apart`)."""
    return _clashes(itertools.combinations([*map(_ports_of, services), *map(_ports_of_proxy, proxies)], 2))


def taken(
    services: t.Sequence[Service],
    proxies: t.Sequence[Proxy],
    others: t.Iterable[tuple[str, str, t.Sequence[UnitOption]]],
) -> list[str]:
    """Ports that proxies of other deployments have: ``others`` are their units as name, deployment and options.

    Nobody else would say so: two HAProxy take one port without an error, and each connection gets to either of them.
    """
    here = [*map(_ports_of, services), *map(_ports_of_proxy, proxies)]
    return _clashes(itertools.product(here, [_ports_of_unit(*other) for other in others]))


def listeners(machines: t.Mapping[str, t.Sequence[str]]) -> dict[int, dict[str, str]]:
    """The program that listens on a TCP port, by port and host, from the lines of C(machine.sh) by host."""
    programs: dict[int, dict[str, str]] = {}
    for host, lines in machines.items():
        for port, _blank, program in (line.partition(" ") for line in lines if re.match("[0-9]+ ", line)):
            programs.setdefault(int(port), {})[host] = program
    return programs


def holder(programs: t.Mapping[str, str]) -> str:
    """Where and by what a port is taken, for the first of several hosts."""
    host, program = min(programs.items())
    made = ', which "docker compose down" removes if docker compose has made it'
    return f"on {host} by {program}{made if program.startswith('container ') else ''}"


def needed(services: t.Sequence[Service], proxies: t.Sequence[Proxy]) -> list[tuple[str, int, bool]]:
    """Who needs which TCP port on all addresses, and whether it may run on any machine."""
    takers = [(_ports_of(one), one.constraints.conflicts) for one in services]
    takers += [(_ports_of_proxy(one), []) for one in proxies]
    return [
        (taker.who, int(port), not (taker.metadata or taker.machine_id or conflicts))
        for taker, conflicts in takers
        for address, port, protocol in sorted(taker.ports)
        if not address and protocol == "tcp"
    ]


def _clashes(pairs: t.Iterable[tuple[_Ports, _Ports]]) -> list[str]:
    return [
        f"port {port} of the machines is wanted by {one.who} and by {other.who}, which may have to share a machine:"
        " give one of them another port, or machines of its own (metadata)"
        for one, other in pairs
        if (one.everywhere or other.everywhere or (one.machine_id and other.machine_id))
        and (port := one.shared(other))
        and one.meets(other)
    ]


def kept_apart(services: t.Sequence[Service]) -> list[Service]:
    """The services, of which those that want one port of a machine share none.

    Of two services one names the other, which fleet takes for both: not one that is tied to a machine, as a unit cannot
    ask for both.
    """
    conflicts: dict[str, list[str]] = {}
    takers = sorted(
        ((_ports_of(service), service) for service in services if service.host_ports), key=lambda x: x[0].who
    )
    for (ports, service), (other_ports, other) in itertools.combinations(takers, 2):
        if ports.shared(other_ports) and ports.meets(other_ports):
            says, named = (service, other) if other_ports.machine_id else (other, service)
            conflicts.setdefault(says.name, []).append(named.unit("*"))

    def apart(service: Service) -> Service:
        patterns = [*service.constraints.conflicts, *conflicts.get(service.name, ())]
        return dataclasses.replace(service, constraints=dataclasses.replace(service.constraints, conflicts=patterns))

    return [apart(service) for service in services]
