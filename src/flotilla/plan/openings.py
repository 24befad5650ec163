# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Refuses a deployment that leaves open what looks closed: a guarded path, a password, a private file. Pure.

What the running release leaves open in the same way is a warning, as a refusal would close nothing. So is a port
that it has open past the host's firewall.
"""

from __future__ import annotations

import stat
from collections.abc import Collection, Hashable, Iterator, Mapping, Sequence
from typing import NamedTuple, TypeVar

from ..common.network import MachinePort, Route
from ..messages.releases import ClusterState
from ..spec.container import Port
from ..spec.deployment import Deployment
from ..spec.project_files import LINK
from ..spec.replica import classify_network
from ..spec.service import Service
from . import guards

Key = TypeVar("Key", bound=Hashable)


class Openings(NamedTuple):
    """What a deployment leaves open, a sentence each."""

    errors: list[str]
    warnings: list[str]


class Way(NamedTuple):
    """What decides which requests a route passes on, and to whom. The name of its proxy does not."""

    service: str
    address: str
    port: int
    host: str
    path: str
    strips_path: bool
    is_guarded: bool

    @classmethod
    def of(cls, route: Route) -> Way:
        options = route.options
        place = route.address, route.port, route.host, route.path
        return cls(route.announced, *place, options.strip_path, options.guards)


class RouteOpening(NamedTuple):
    """Names an opening in all releases: an entry that leads around a guard, or else has its passwords in clear text."""

    entry: Way
    around: Way | None = None


def _sort(found: Mapping[Key, str], running: Collection[Key]) -> Openings:
    return Openings(
        [*dict.fromkeys(text for key, text in found.items() if key not in running)],
        [f"{text} (accepted only because it is deployed so already)" for key, text in found.items() if key in running],
    )


def judge_routes(routes: Sequence[Route], state: ClusterState) -> Openings:
    """Return what an application would leave open with these routes."""
    others = [route for network in state.other_networks.values() for route in network.routes]

    def find(own: Sequence[Route]) -> dict[RouteOpening, str]:
        names = {
            RouteOpening(Way.of(entry), Way.of(guarded)): guards.explain_open_entry(entry, guarded)
            for entry, guarded in guards.find_open_names(own, others)
        }
        clear = filter(guards.has_clear_passwords, own)
        return names | {RouteOpening(Way.of(route)): guards.explain_clear_passwords(route) for route in clear}

    return _sort(find(routes), find(state.own_network.routes))


def _read_running(state: ClusterState) -> Deployment:
    return Deployment.from_json(state.release.description) or Deployment("")


def _list_outer_ports(service: Service) -> list[Port]:
    """Return the ports that the engine publishes to other hosts for a container in the cluster's network."""
    ports = (
        service.config.ports if classify_network(service.config, "network" in service.namespaces) == "bridge" else ()
    )
    return [port for port in ports if not port.address.startswith("127.") and port.address != "::1"]


def _to_machine_port(port: Port) -> MachinePort:
    return MachinePort(port.protocol, port.target, 0 if port.last_choice else port.host, port.address, port.count)


def _list_ports_past_firewall(service: Service, state: ClusterState) -> list[Port]:
    """Return the ports that the running release has open past the firewall. Closing them would cut clients off."""
    ports, stored = _list_outer_ports(service), state.own_network.service(service.name)
    if not (ports and stored and (running := _read_running(state).service(service.name))):
        return []
    kept = [
        port for port in _list_outer_ports(running) if port in ports and _to_machine_port(port) not in stored.firewalled
    ]
    # the rules know a connection by the container's port
    targets = {(port.protocol, target) for port in kept for target in _to_machine_port(port).targets}
    return [
        port for port in ports if any((port.protocol, target) in targets for target in _to_machine_port(port).targets)
    ]


def list_firewalled_ports(service: Service, state: ClusterState) -> tuple[MachinePort, ...]:
    """Return those of a service's ports on its own machine for which the host's firewall decides."""
    past = _list_ports_past_firewall(service, state)
    return tuple(_to_machine_port(port) for port in _list_outer_ports(service) if port not in past)


def warn_of_ports(deployment: Deployment, state: ClusterState) -> list[str]:
    """Return a warning for each service that has ports past the firewall."""
    return [
        f"service {service.name} stays open to everybody at {', '.join(map(str, ports))}, whatever the firewall"
        " says, as an earlier version has deployed it so: to have the firewall decide, deploy it once without them"
        for service in deployment.services
        if (ports := _list_ports_past_firewall(service, state))
    ]


def _explain_home(source: str) -> str:
    return (
        f"{source} has files that only their owner may read, and is copied from this computer into the cluster: write"
        " an absolute path for a folder of the machine, or a relative one if the copy is meant"
    )


def _list_private_sources(deployment: Deployment) -> Iterator[str]:
    for files in (files for service in deployment.services for files in service.project_files):
        entries = deployment.trees.get(files.tree, ()) if files.source.startswith("~") else ()
        if any(entry.kind != LINK and not entry.mode & (stat.S_IRGRP | stat.S_IROTH) for entry in entries):
            yield files.source


def judge_home_paths(deployment: Deployment, state: ClusterState) -> Openings:
    """Return which private files a ``~`` path would give away. The client asks this, before it sends any.

    A file that was written for a server means that server's home by ``~/.ssh``, and not the deployer's.
    """
    if not (sources := list(_list_private_sources(deployment))):
        return Openings([], [])
    running = _read_running(state)
    copied = {files.source for service in running.services for files in service.project_files if files.tree}
    return _sort({source: _explain_home(source) for source in sources}, copied)
