# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What a deployment asks of machines before it changes anything, and what they report (with :mod:`.codec`).

fleetd passes a request on to each machine, where ``fleetctl machine-request`` answers it.
"""

from __future__ import annotations

import hashlib
import json
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

from .network import NO_REPORT, NetworkReport

QUICK_SECONDS = 8
SLOW_SECONDS = 1800
_SETTINGS = ("Cmd", "Entrypoint", "Env", "ExposedPorts", "Healthcheck", "StopSignal", "User", "Volumes", "WorkingDir")


@dataclass(frozen=True)
class BackupCheck:
    """Backup settings to try before they are deployed.

    :ivar file: the name of the cluster's file with the settings; passwords never travel in a request
    :ivar anywhere: whether the replica may run on any machine, so that each must reach the target
    """

    unit: str
    container: str
    file: str
    anywhere: bool = False


@dataclass(frozen=True)
class ImageFetch:
    """An image to copy from another machine, unless it is there. ``sources`` are ids of machines that have it."""

    name: str
    sources: tuple[str, ...] = ()


@dataclass(frozen=True)
class ImageDelivery:
    """An image to send to a machine that waits for it at this address and port, for one connection.

    :ivar fingerprint: the SHA-256 of the certificate that the receiver must show, in hexadecimal
    :ivar token: by which the receiver knows the sender
    """

    name: str
    address: str
    port: int
    fingerprint: str
    token: str = field(repr=False)


@dataclass(frozen=True)
class MachineRequest:
    """What machines are to do and report.

    :ivar machines: ids of those to ask; empty for all that are present
    :ivar images: names of images to describe
    :ivar pull: names of images to pull first
    :ivar fetch: images to copy from other machines first
    :ivar deliver: images to send to other machines
    :ivar network: whether to apply what etcd holds of the network, and report on it; it is asked alone
    :ivar health: whether to list the units whose containers are unhealthy
    :ivar resources: whether to list programs, volumes, containers and listening ports
    :ivar hosts: host names to resolve
    :ivar probe_image: an image with ``nc``, with which to test that containers reach the resolver; "" for no test
    :ivar environment_of: an application whose replicas with outdated environment files are to be listed
    :ivar all_backups: whether to check the backups of replicas that are on other machines, too
    """

    machines: tuple[str, ...] = ()
    images: tuple[str, ...] = ()
    pull: tuple[str, ...] = ()
    fetch: tuple[ImageFetch, ...] = ()
    deliver: tuple[ImageDelivery, ...] = ()
    network: bool = False
    health: bool = False
    resources: bool = False
    hosts: tuple[str, ...] = ()
    probe_image: str = ""
    environment_of: str = ""
    backups: tuple[BackupCheck, ...] = ()
    all_backups: bool = False
    remove_volumes: tuple[str, ...] = ()

    @property
    def seconds(self) -> int:
        """How long a machine may take to answer."""
        if self.pull or self.fetch or self.deliver or self.backups or self.remove_volumes:
            return SLOW_SECONDS
        return 60 if self.resources or self.network or self.hosts or self.probe_image else QUICK_SECONDS


@dataclass(frozen=True)
class Image:
    """An image on a machine.

    :ivar digests: ``REPOSITORY@DIGEST`` for each repository that it came from
    :ivar created: in ISO 8601
    :ivar content: a hash of its layers and settings, which unlike the id does not depend on when it was made
    :ivar ports: that it exposes, such as ``80/tcp``
    :ivar volumes: folders for which the engine makes a volume
    """

    id: str
    digests: tuple[str, ...] = ()
    created: str = ""
    content: str = ""
    ports: tuple[str, ...] = ()
    volumes: tuple[str, ...] = ()
    architecture: str = ""

    @classmethod
    def from_inspection(cls, known: Mapping[str, Any]) -> Image:
        """Return the image that ``docker image inspect`` describes, or ``GET /images/NAME/json`` of docker's API."""
        config, digests = known.get("Config") or {}, known.get("RepoDigests") or []
        # podman lists the digest of this architecture's manifest too; Digest is the one that was pulled
        digests = sorted(digests, key=lambda digest: not digest.endswith(known.get("Digest") or "@"))
        content = [(known.get("RootFS") or {}).get("Layers"), *(config.get(key) or None for key in _SETTINGS)]
        return cls(
            f"sha256:{known['Id'].removeprefix('sha256:')}",
            tuple(digests),
            known.get("Created") or "",
            hashlib.sha256(json.dumps(content, sort_keys=True).encode()).hexdigest(),
            tuple(sorted(config.get("ExposedPorts") or ())),
            tuple(sorted(config.get("Volumes") or ())),
            known.get("Architecture") or "",
        )


@dataclass(frozen=True)
class Listener:
    """A TCP port that is taken, by a container of this name or else by this program."""

    port: int
    program: str = ""
    container: str = ""


@dataclass(frozen=True)
class ForeignContainer:
    """A container that no unit has made, and the named volumes that it writes to now."""

    name: str
    volumes: tuple[str, ...] = ()


@dataclass(frozen=True)
class MachineReport:
    """One machine's answer to a :class:`MachineRequest`.

    :ivar unreachable: why there is no answer; all that follows is empty then
    :ivar errors: what it could not do, a sentence each
    :ivar images: those that it has, by the names asked for
    :ivar fetched_bytes: how many it has received for the images that it was to fetch
    :ivar unhealthy: units whose containers fail their health checks
    :ivar blocks_containers: whether a firewall drops what containers send to the machine
    :ivar outdated: units that were started before one of their environment files changed
    """

    machine: str = ""
    name: str = ""
    unreachable: str = ""
    errors: tuple[str, ...] = ()
    images: Mapping[str, Image] = field(default_factory=dict)
    fetched_bytes: int = 0
    unhealthy: tuple[str, ...] = ()
    missing_programs: tuple[str, ...] = ()
    volumes: tuple[str, ...] = ()
    listeners: tuple[Listener, ...] = ()
    containers: tuple[ForeignContainer, ...] = ()
    unknown_hosts: tuple[str, ...] = ()
    blocks_containers: bool = False
    outdated: tuple[str, ...] = ()
    network: NetworkReport = NO_REPORT


@dataclass(frozen=True)
class MachineReports:
    reports: tuple[MachineReport, ...] = ()
