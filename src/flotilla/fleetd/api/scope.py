# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What a client whose role is for some applications gets of the cluster, and what it may ask of machines. Pure."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable, Iterator, Mapping
from dataclasses import replace
from typing import Any

from ...common.network import ApplicationNetwork, NetworkService
from ...common.unit.records import BUILT
from ...messages import machine_calls as calls
from ...messages.connections import Attempt
from ...messages.data_calls import ListBackups
from ...messages.image_names import find_builder, is_kept_name
from ...messages.machine_requests import Call, MachineReport
from ...messages.releases import ClusterState, Release
from ...plan.access.grants import is_granted
from ...plan.access.needs import is_private_image
from ...plan.addresses import list_addresses
from ...plan.render.files import name_backup_file
from .access import Client


def find_label_owner(key: str) -> str:
    """Return the application whose built image a key of a machine's metadata stands for; "" for any other key."""
    match = re.fullmatch(rf"{re.escape(BUILT)}(.+)\.[0-9a-f]{{8}}", key)
    return match[1] if match else ""


def confine_metadata(metadata: Mapping[str, str], client: Client) -> dict[str, str]:
    """Return a machine's metadata without the labels of the images of other applications."""
    return {
        key: value for key, value in metadata.items() if not key.startswith(BUILT) or client.sees(find_label_owner(key))
    }


def _confine_network(
    network: ApplicationNetwork, own: ApplicationNetwork, grants: Collection[str]
) -> ApplicationNetwork:
    """Return of another application the names of the services that one is or may be connected with."""
    joined = {name for one in own.services for name in one.networks}
    services = []
    for one in network.services:
        shared = {n: names for n, names in one.networks.items() if n in joined or is_granted(f"network={n}", grants)}
        if shared or is_granted(f"service={one.name}", grants):
            services.append(
                NetworkService(one.name, one.number, shared, announce=one.announce, socket_unit=one.socket_unit)
            )
    return ApplicationNetwork(tuple(services))


def confine_state(state: ClusterState, client: Client, grants: Collection[str]) -> ClusterState:
    """Return a state with the machines and its own application. Of others it has what that is granted."""
    others = {name: _confine_network(one, state.own_network, grants) for name, one in state.other_networks.items()}
    networks = {name: others.get(name, one) for name, one in state.networks.items()}
    networks = {name: one for name, one in networks.items() if one.services or name not in others}
    services = {one.name for network in networks.values() for one in network.services}
    return replace(
        state,
        units=state.own_units,
        machines=tuple(
            replace(one, metadata=confine_metadata(one.metadata, client), omitted_units=0) for one in state.machines
        ),
        announced=tuple(one for one in state.announced if one in services),
        networks=networks,
        volumes=tuple(one for one in state.volumes if one.application == state.application.name),
    )


class MachineScope:
    """Judges the calls of a deployer, and filters their results.

    :param releases: the current ones of its applications, as far as the calls need them
    """

    def __init__(self, client: Client, state: ClusterState, releases: Iterable[Release] = ()) -> None:
        self._client, self._state, self._releases = client, state, list(releases)
        own = (network for name, network in state.networks.items() if client.sees(name))
        self._services = {one.name for network in own for one in network.services}

    def _may_name(self, image: str) -> bool:
        """Our tags with the hash of an image's content are known only to those who have that image."""
        if builder := find_builder(image):
            return self._client.sees(builder)
        return is_kept_name(image) or not is_private_image(image)

    def _may_connect(self, attempt: Attempt) -> bool:
        """A container may try what it can reach itself, and a machine the addresses of the client's applications."""
        if attempt.client:
            return attempt.client in self._services
        machines = {"127.0.0.1", *(one.address for one in self._state.machines)}
        for address in (one for release in self._releases for one in list_addresses(release, self._state.machines)):
            route = address.route
            hosts = (
                [route.host.replace("*", "flotilla")] if route.host else ["", attempt.address, f"[{attempt.address}]"]
            )
            is_route = (attempt.port, attempt.path, attempt.protocol) == (route.port, route.path, address.scheme)
            if is_route and attempt.host in hosts and attempt.address in {*machines, address.bound, address.floating}:
                return True
        return False

    def list_refused(self, call: Call[Any]) -> Iterator[str]:
        """Yield what a call asks for that only an administrator may. A call that is not listed here is such."""
        match call:
            case calls.InspectImages(images):
                yield from (f"the image {one}" for one in images if not self._may_name(one))
            case calls.PullImages(images):
                yield from (f"the image {one}" for one in images if is_private_image(one))
            case calls.FetchImages(images):
                yield from (f"the image {one.name}" for one in images if not self._may_name(one.name))
            case calls.Connect(attempts):
                yield from (f"port {one.port} of {one.address}" for one in attempts if not self._may_connect(one))
            case calls.ListResources(folders):
                yield from (f"the folder {one}" for one in folders)
            case ListBackups(settings):
                name = settings.partition("/")[0]
                is_own = self._client.sees(name) and settings.partition("@")[0] == name_backup_file(name)
                yield from [f"the file {settings}"] * (not is_own)
            case calls.MeasureFetch() | calls.ReportNetwork() | calls.IdentifyFirewall():
                pass
            case calls.ListPorts():
                pass
            case _:
                yield "machines"

    def _list_reachable(self) -> set[str]:
        """Return the names of the client's services, and of those that they may connect to."""
        services = [one for network in self._state.networks.values() for one in network.services]
        own = [one for one in services if one.name in self._services]
        joined, used = {name for one in own for name in one.networks}, {n for one in own for n in one.uses.values()}
        return self._services | {one.name for one in services if one.name in used or joined & one.networks.keys()}

    def confine_report(self, report: MachineReport, volumes: Collection[str] = ()) -> MachineReport:
        """Return a report without what is of other applications. ``volumes`` are more that the client may know of."""
        state, sees, reachable = self._state, self._client.sees, self._list_reachable()
        known = {*volumes, *(one.name for one in state.volumes if sees(one.application))}
        known.update(name for release in self._releases for name in release.volumes)
        found, network = report.get(calls.ListResources), report.get(calls.ReportNetwork)
        confined = {
            calls.ListPorts.name: {name: one for name, one in report.get(calls.ListPorts).items() if name in reachable},
            calls.ListResources.name: calls.Resources(
                found.missing_programs,
                tuple(one for one in found.volumes if one in known),
                copies=tuple(one for one in found.copies if one in known),
            ),
            calls.ReportNetwork.name: replace(
                network,
                route_errors={name: errors for name, errors in network.route_errors.items() if sees(name)},
                endpoints=tuple(one for one in network.endpoints if one.service in reachable),
            ),
        }
        return replace(report, results={name: confined.get(name, one) for name, one in report.results.items()})
