# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The calls that a machine answers, each with its arguments, result and time-out; and their form in JSON.

To add one, write its class here, in :mod:`.data_calls`, :mod:`.database_calls` or :mod:`.volume_calls`, and its
function in ``node/machine_request.py``.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import field, replace
from types import MappingProxyType
from typing import Any, get_args

from ..common import codec
from ..common.lazy_dataclass import dataclass
from ..common.network import NO_REPORT, NetworkReport
from ..common.unit.faults import DISK, ENGINE, NETWORK
from . import data_calls, database_calls, volume_calls
from .connections import Attempt, Firewall, Result
from .machine_requests import (
    LOOK_SECONDS,
    QUICK_SECONDS,
    SLOW_SECONDS,
    Call,
    ForeignContainer,
    Image,
    ImageDelivery,
    ImageFetch,
    Listener,
    MachineReport,
    MachineReports,
    MachineRequest,
)
from .verdict import Verdict

_NOTHING: Mapping[str, Any] = MappingProxyType({})


@dataclass(frozen=True)
class Resources:
    """The result of :class:`ListResources`.

    :ivar missing_programs: the Debian packages that would bring them
    :ivar volumes: names of all but ``copies``, and those of the folders asked for that hold anything
    :ivar copies: names of the volumes with a project's files that the cluster has not recorded as data
    :ivar owners: for each volume that says so, the application that it was made for
    :ivar existing: those of the folders asked for that exist, also as files or empty
    :ivar system: those that are the machine's own: of a package, no folder, or behind a symbolic link
    """

    missing_programs: tuple[str, ...] = ()
    volumes: tuple[str, ...] = ()
    listeners: tuple[Listener, ...] = ()
    containers: tuple[ForeignContainer, ...] = ()
    copies: tuple[str, ...] = ()
    owners: Mapping[str, str] = field(default_factory=dict)
    existing: tuple[str, ...] = ()
    system: tuple[str, ...] = ()


@dataclass(frozen=True)
class InspectImages(Call[Mapping[str, Image]]):
    """Describe those of these images that the machine has, by name."""

    name = "inspect-images"
    seconds = QUICK_SECONDS
    empty = _NOTHING

    images: tuple[str, ...]

    @property
    def blocking_faults(self) -> tuple[str, ...]:
        # a deployment begins with this call, and leaves out the machines that refuse it
        return (ENGINE, DISK, NETWORK) if self.images else (ENGINE,)


@dataclass(frozen=True)
class PullImages(Call[None]):
    """Pull images from their registries, for the machine's own platform unless ``platforms`` has their names."""

    name = "pull-images"
    seconds = SLOW_SECONDS

    images: tuple[str, ...]
    platforms: Mapping[str, str] = field(default_factory=dict)


@dataclass(frozen=True)
class CheckPublicImages(Call[Mapping[str, Verdict]]):
    """Return whether each repository of ``others`` is public that ``images`` lead to, and that a login may open."""

    name = "check-public-images"
    seconds = LOOK_SECONDS
    empty = _NOTHING
    blocking_faults = ()

    images: tuple[str, ...]
    others: tuple[str, ...]


@dataclass(frozen=True)
class FetchImages(Call[int]):
    """Copy images from other machines, and return the number of bytes received."""

    name = "fetch-images"
    seconds = SLOW_SECONDS
    empty = 0

    images: tuple[ImageFetch, ...]


@dataclass(frozen=True)
class MeasureFetch(Call[int]):
    """Return how many bytes of an image have arrived, uncompressed; 0 unless the machine is fetching it."""

    name = "measure-fetch"
    seconds = QUICK_SECONDS
    empty = 0

    image: str


@dataclass(frozen=True)
class ProvideImages(Call[None]):
    """Get images from wherever they are: another machine, or else their registry."""

    name = "provide-images"
    seconds = SLOW_SECONDS

    images: tuple[str, ...]


@dataclass(frozen=True)
class DeliverImage(Call[None]):
    """Send an image to a machine that waits for it."""

    name = "deliver-image"
    seconds = SLOW_SECONDS

    delivery: ImageDelivery


@dataclass(frozen=True)
class ReportNetwork(Call[NetworkReport]):
    """Apply what etcd holds of the network, and report on it."""

    name = "report-network"
    seconds = LOOK_SECONDS
    empty = NO_REPORT
    by_fleetd = True
    blocking_faults = ()


@dataclass(frozen=True)
class Connect(Call[tuple[Result, ...]]):
    """Make those of these attempts that are the machine's own, all at once."""

    name = "connect"
    seconds = QUICK_SECONDS
    empty = ()
    by_fleetd = True
    blocking_faults = ()

    attempts: tuple[Attempt, ...]


@dataclass(frozen=True)
class ListPorts(Call[Mapping[str, tuple[int, ...]]]):
    """Return the TCP ports at which a container of each of these services listens, other than on loopback."""

    name = "list-ports"
    seconds = QUICK_SECONDS
    empty = _NOTHING
    by_fleetd = True
    blocking_faults = ()

    services: tuple[str, ...]


@dataclass(frozen=True)
class IdentifyFirewall(Call[Firewall]):
    """Return which firewall the host has of its own."""

    name = "identify-firewall"
    seconds = QUICK_SECONDS
    empty = Firewall()
    by_fleetd = True
    blocking_faults = ()


@dataclass(frozen=True)
class ListUnhealthyUnits(Call[tuple[str, ...]]):
    """List the units whose containers fail their health checks. A silent supervisor is an error."""

    name = "list-unhealthy-units"
    seconds = LOOK_SECONDS
    empty = ()
    by_fleetd = True


@dataclass(frozen=True)
class ListOutdatedUnits(Call[tuple[str, ...]]):
    """List the units that were started before one of their environment files changed."""

    name = "list-outdated-units"
    seconds = QUICK_SECONDS
    empty = ()


@dataclass(frozen=True)
class ListResources(Call[Resources]):
    """List what a release may need or collide with, and which of these folders hold anything."""

    name = "list-resources"
    seconds = LOOK_SECONDS
    empty = Resources()

    folders: tuple[str, ...] = ()


@dataclass(frozen=True)
class FindDatabases(Call[Mapping[str, Mapping[str, str]]]):
    """Return for each of these volumes and folders the kinds of the databases in it, by their relative paths."""

    name = "find-databases"
    seconds = LOOK_SECONDS
    empty = _NOTHING

    names: tuple[str, ...]


@dataclass(frozen=True)
class EngineVersion:
    """The result of :class:`IdentifyEngine`, such as "podman" and "4.3.1"."""

    name: str = ""
    version: str = ""


@dataclass(frozen=True)
class IdentifyEngine(Call[EngineVersion]):
    """Return which container engine the machine has."""

    name = "identify-engine"
    seconds = LOOK_SECONDS
    empty = EngineVersion()


@dataclass(frozen=True)
class FindUnknownHosts(Call[tuple[str, ...]]):
    """Return those of these host names that have no address in DNS."""

    name = "find-unknown-hosts"
    seconds = LOOK_SECONDS
    empty = ()

    hosts: tuple[str, ...]


@dataclass(frozen=True)
class ProbeFirewall(Call[bool]):
    """Return whether a firewall drops what containers send to their machine. The image must have ``nc``."""

    name = "probe-firewall"
    seconds = LOOK_SECONDS
    empty = False

    image: str


@dataclass(frozen=True)
class CheckFloatingAddresses(Call[Mapping[str, str]]):
    """Return the reason for each of these IPv4 addresses that cannot be the machine's floating address."""

    name = "check-floating-addresses"
    seconds = QUICK_SECONDS
    empty = _NOTHING

    addresses: tuple[str, ...]


@dataclass(frozen=True)
class CheckLego(Call[Mapping[str, str]]):
    """Return the reason for each DNS provider that lego lacks, and under "lego" why its version will not do."""

    name = "check-lego"
    seconds = LOOK_SECONDS
    empty = _NOTHING

    dns_providers: tuple[str, ...] = ()


@dataclass(frozen=True)
class StopContainers(Call[None]):
    """Stop containers that no unit has made, and rename them, as a replica may need the name."""

    name = "stop-containers"
    seconds = SLOW_SECONDS

    containers: tuple[str, ...]


@dataclass(frozen=True)
class RestoreContainers(Call[None]):
    """Give stopped containers their names back, and start those that are in ``start``."""

    name = "restore-containers"
    seconds = SLOW_SECONDS

    containers: tuple[str, ...]
    start: tuple[str, ...] = ()


@dataclass(frozen=True)
class RemoveContainers(Call[None]):
    """Remove stopped containers that no unit has made, without their volumes."""

    name = "remove-containers"
    seconds = SLOW_SECONDS

    containers: tuple[str, ...]


@dataclass(frozen=True)
class RemoveVolume(Call[None]):
    """Remove a volume with its data, if it is there. A folder stays, unless it was set aside."""

    name = "remove-volume"
    seconds = SLOW_SECONDS

    volume: str


CALLS: Mapping[str, type[Call[Any]]] = {
    kind.name: kind
    for kind in Call.__subclasses__()
    if kind.__module__ in (__name__, data_calls.__name__, database_calls.__name__, volume_calls.__name__)
}


@dataclass(frozen=True)
class NamedCall:
    """A call as it is in JSON."""

    name: str
    arguments: Mapping[str, object] = field(default_factory=dict)


@dataclass(frozen=True)
class RequestBody:
    """A request as it is in JSON."""

    calls: tuple[NamedCall, ...]
    machines: tuple[str, ...] = ()


def encode_request(request: MachineRequest) -> dict[str, Any]:
    """Return a request as a JSON object."""
    named = tuple(NamedCall(call.name, codec.encode(call)) for call in request.calls)
    return codec.encode(RequestBody(named, request.machines))


def decode_request(data: object) -> MachineRequest:
    """Return the request in a JSON value. Raises ValueError; ``codec.UnknownKeyError`` for an unknown call or key."""
    body = codec.decode(RequestBody, data, is_exact=True)
    names = [call.name for call in body.calls]
    for name in names:
        if name not in CALLS:
            raise codec.UnknownKeyError(f"the call {name!r}")
        if names.count(name) > 1:
            raise ValueError(f"the request has the call {name!r} more than once: send each in a request of its own")
        if CALLS[name].by_fleetd and len(names) > 1:
            raise ValueError(f"the call {name!r} cannot travel with others: send it in a request of its own")
    calls = tuple(codec.decode(CALLS[call.name], call.arguments, is_exact=True) for call in body.calls)
    return MachineRequest(calls, body.machines)


def decode_results(report: MachineReport) -> MachineReport:
    """Return a report from JSON with each result in the type of its call. Raises ValueError."""
    results = {}
    for name in report.results.keys() & CALLS.keys():
        (result_type,) = get_args(vars(CALLS[name])["__orig_bases__"][-1])  # the R of Call[R]
        try:
            results[name] = codec.decode(result_type, report.results[name])
        except ValueError as error:
            raise ValueError(f"the result of the call {name!r} cannot be read: {error}") from None
    return replace(report, results=results)


def decode_report(data: object) -> MachineReport:
    """Return the report in a JSON value, with each result in the type of its call. Raises ValueError."""
    return decode_results(codec.decode(MachineReport, data))


def decode_reports(data: object) -> tuple[MachineReport, ...]:
    """Return the reports in the answer to ``POST /machine-requests``. Raises ValueError."""
    return tuple(map(decode_results, codec.decode(MachineReports, data).reports))
