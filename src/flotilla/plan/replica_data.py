# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Decides whether the replicas of a service share their data. Pure.

They do, on one machine, as under docker compose. They have them apart if their description keeps them on several
machines, or if they are apart already: bringing them together would leave data behind. The files of a database
are not shared, as two servers would corrupt them.
"""

from __future__ import annotations

import posixpath
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from itertools import islice
from pathlib import PurePosixPath

from ..messages.machine_calls import FindDatabases, ListResources
from ..messages.machine_requests import MachineReport, MachineRequest
from ..messages.releases import ClusterState, ImagePin, Release
from ..messages.volumes import VolumeIndex, overlaps
from ..spec.container import Mount
from ..spec.deployment import Deployment
from ..spec.run_options import parse_port
from ..spec.service import Service
from . import data
from .render.replica import build_spec

#: Those of SQL Server, Oracle, etcd, MySQL, PostgreSQL, RabbitMQ, CouchDB, Redis, Neo4j, Cassandra, Elasticsearch and
#: MongoDB, which their forks have too. A ``VOLUME`` would not tell: WordPress has one for its uploads.
_DATABASE_PORTS = frozenset((1433, 1521, 2379, 3306, 5432, 5672, 5984, 6379, 7687, 9042, 9200, 27017))


def keeps_containers(service: Service, old: Service | None) -> bool:
    """Return whether a completed service has the containers that it has in the current release."""
    return old is not None and build_spec(service).to_json() == build_spec(old).to_json()


def _is_apart(service: Service, old: Service | None, state: ClusterState, reports: Sequence[MachineReport]) -> bool:
    """Return whether a service's replicas have, or have had, data of one name on several machines."""
    names = {name for name in data.own_data(service) if "%i" not in name}
    if old and names.intersection(mount.source for mount in data.list_disk_mounts(old)):
        if old.separate_data:
            return True
        if (old.replicas or 1) > 1:
            return not (old.shares_copies or names.intersection(old.data))
    index = VolumeIndex(state.volumes)
    for name in names:
        records = index.named(name)
        recorded = {volume.machine for volume in records if volume.application == state.application.name}
        found = {report.machine for report in reports if name in report.get(ListResources).volumes}
        if len(recorded if records else found) > 1:
            return True
    return False


def _shares_copies(service: Service, old: Service | None) -> bool:
    """Return whether replicas are to be on one machine for the project's files that they may write to."""
    if old and (old.replicas or 1) > 1 and not old.shares_copies and keeps_containers(service, old):
        return False  # they run apart, and nothing of them changes
    is_free = service.data or service.constraints.sticky is False or data.count_machines(service) > 1
    return bool(service.unwritten_volumes) and (service.replicas or 1) > 1 and not is_free


def settle(
    services: Sequence[Service], before: Deployment, state: ClusterState, reports: Sequence[MachineReport] = ()
) -> list[Service]:
    """Return completed services with their ``data``, ``separate_data`` and ``shares_copies``."""
    marked = [
        replace(service, separate_data=True)
        if (service.replicas or 1) > 1 and _is_apart(service, before.service(service.name), state, reports)
        else service
        for service in services
    ]
    return [
        replace(service, shares_copies=_shares_copies(service, before.service(service.name)))
        for service in data.with_data(marked)
    ]


def _list_shared(service: Service) -> list[Mount]:
    """Return the mounts through which several replicas of a settled service write to the same folder."""
    if (service.replicas or 1) < 2 or service.separate_data or not (service.data or service.shares_copies):
        return []
    files = {files.volume for files in service.project_files if files.file}
    written = (mount for mount in data.local_mounts(service) if not mount.read_only)
    return [mount for mount in written if "%i" not in mount.source and mount.source not in files]


def _explain_database(service: Service, mount: Mount, pin: ImagePin | None) -> str:
    """Return why a mount is taken for that of a database, or ""."""
    dumped = service.dump if isinstance(service.dump, Mapping) else None
    if service.dump and (dumped is None or any(overlaps(folder, mount.target) for folder in dumped)):
        return "it has a dump"
    of_image = (port for port in _DATABASE_PORTS if pin and f"{port}/tcp" in pin.ports)
    spans = (*map(parse_port, service.config.expose), *service.config.ports)
    of_spans = (span.target for span in spans if span.protocol == "tcp")
    ports = _DATABASE_PORTS.intersection((*of_image, *of_spans, *service.announce, *(service.wait_for_ports or ())))
    return f"it has port {min(ports)}" if ports else ""


def _list_newly_shared(services: Iterable[Service], before: Deployment) -> Iterator[tuple[Service, Mount]]:
    """Yield the mounts that replicas would begin to share, unless the user has called that safe."""
    for service in services:
        allowed = {*map(posixpath.normpath, service.concurrent_volumes)}
        old = before.service(service.name)
        if old and (old.replicas or 1) > 1 and not old.separate_data:  # they run with these already
            allowed |= {mount.source for mount in data.list_disk_mounts(old) if not mount.read_only}
        yield from ((service, mount) for mount in _list_shared(service) if mount.source not in allowed)


def _explain_refusal(service: Service, mount: Mount, reason: str) -> str:
    slot = "{{.Task.Slot}}" if service.compose_config else "%i"
    return (
        f"service {service.name} is a database, as {reason}, and {service.replicas} replicas would corrupt"
        f" {mount.source} at {mount.target}: run one replica, or give each its own volume with {slot} in"
        " the name; if no database is in it, mount it read-only or list it in concurrent_volumes"
    )


def find_database_errors(services: Iterable[Service], before: Deployment, pins: Iterable[ImagePin]) -> Iterator[str]:
    """Yield an error for each settled service whose description shows that its replicas would share a database."""
    images = {pin.reference: pin for pin in pins}
    for service, mount in _list_newly_shared(services, before):
        if reason := _explain_database(service, mount, images.get(service.image)):
            yield _explain_refusal(service, mount, reason)


class SharedFiles:
    """Judges what the replicas of a release would begin to share by the files that machines have there."""

    def __init__(self, release: Release, state: ClusterState) -> None:
        self._state, self._pins = state, {pin.reference: pin for pin in release.images}
        self._services = (Deployment.from_json(release.description) or Deployment("")).services
        before = Deployment.from_json(state.release.description) or Deployment("")
        self._shared = list(_list_newly_shared(self._services, before))

    def make_request(self) -> MachineRequest | None:
        """Return what to ask the machines; None if nothing would begin to be shared."""
        names = tuple(sorted({mount.source for _service, mount in self._shared}))
        return MachineRequest.of(FindDatabases(names)) if names else None

    def _is_anothers(self, folder: PurePosixPath, service: Service, mount: Mount) -> bool:
        """Return whether a database that a service sees is run by another: one that is known for it, or is nearer."""
        depth = len(PurePosixPath(mount.source, mount.part).parts)
        return any(
            len(place.parts) > depth or _explain_database(other, theirs, self._pins.get(other.image))
            for other in self._services
            for theirs in data.local_mounts(other)
            if other.name != service.name and not theirs.read_only
            if folder.is_relative_to(place := PurePosixPath(theirs.source, theirs.part))
        )

    def _judge(self, service: Service, mount: Mount, reports: Sequence[MachineReport]) -> Iterator[str]:
        homes = [volume for volume in self._state.volumes if overlaps(volume.name, mount.source)]
        answers = {report.machine: report.get(FindDatabases) for report in reports if not report.failure}
        for volume in (volume for volume in homes if volume.used and volume.machine not in answers):
            yield (
                f"the replicas of service {service.name} would share {mount.source}, and"
                f" {self._state.machine_name(volume.machine)} has not told whether a database is in it: try again when"
                " it is well (see 'flotilla status'), or list it in concurrent_volumes"
            )
        top = PurePosixPath(mount.source, mount.part)
        for machine in sorted({volume.machine for volume in homes} or answers):
            for path, kind in answers.get(machine, {}).get(mount.source, {}).items():
                folder = PurePosixPath(mount.source, path)
                if folder.is_relative_to(top) and not self._is_anothers(folder, service, mount):
                    seen = PurePosixPath(mount.target, folder.relative_to(top))
                    yield _explain_refusal(service, mount, f"it has the files of {kind} in {seen}")

    def find_errors(self, reports: Sequence[MachineReport]) -> tuple[str, ...]:
        """Return an error for each mount that holds a database, or may."""
        return tuple(error for pair in self._shared for error in islice(self._judge(*pair, reports), 1))


def find_scale_errors(service: Service, application: str) -> list[str]:
    """Return an error if more replicas would share a volume of which docker compose gives each its own."""
    anonymous = [
        mount.target
        for mount in data.data_mounts(service)
        if mount.source == data.name_anonymous_volume(application, service.name, mount.target)
    ]
    if not anonymous or (service.replicas or 0) < 2 or service.separate_data:
        return []
    return [
        f"service {service.name} has data in the anonymous volume at {anonymous[0]}, which is for one replica: mount a"
        " volume there by its name, and set the replicas in its description"
    ]
