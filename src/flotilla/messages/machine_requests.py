# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Requests to machines, their reports, and the records that several calls share.

A request carries named calls, which :mod:`.machine_calls` lists. fleetd passes it on to each machine, and one process
there answers all of its calls.
"""

from __future__ import annotations

import hashlib
import json
from collections.abc import Iterable, Mapping
from dataclasses import field, replace
from typing import Any, ClassVar, Generic, TypeVar, cast

from ..common.lazy_dataclass import dataclass
from ..common.unit.faults import ENGINE

R = TypeVar("R")
R_co = TypeVar("R_co", covariant=True)

QUICK_SECONDS = 8
LOOK_SECONDS = 60
SLOW_SECONDS = 1800
COPY_SECONDS = 2 * 86400
_SETTINGS = (
    *("Cmd", "Entrypoint", "Env", "ExposedPorts", "Healthcheck", "Labels"),
    *("StopSignal", "User", "Volumes", "WorkingDir"),
)


@dataclass(frozen=True)
class ImageFetch:
    """An image to copy from another machine, unless it is there.

    :ivar name: a tag, or what a release has pinned; the machine then has it under :func:`.image_names.kept_name`
    :ivar sources: ids of machines that have it; without any, it is only looked for among the machine's own images
    """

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
class Image:
    """An image on a machine.

    :ivar id: the engine's; docker's two image stores give one image different ids
    :ivar digests: ``REPOSITORY@DIGEST`` for each repository that it came from
    :ivar invents_digests: whether the engine also lists digests for an image that no registry has
    :ivar created: in ISO 8601
    :ivar content: a hash of its layers and settings, which depends neither on the store nor on when it was made
    :ivar ports: that it exposes, such as ``80/tcp``
    :ivar volumes: folders for which the engine makes a volume
    :ivar size: in bytes, as the engine counts it
    """

    id: str
    digests: tuple[str, ...] = ()
    created: str = ""
    content: str = ""
    ports: tuple[str, ...] = ()
    volumes: tuple[str, ...] = ()
    architecture: str = ""
    invents_digests: bool = False
    size: int = 0

    @classmethod
    def from_inspection(cls, known: Mapping[str, Any]) -> Image:
        """Return the image that ``docker image inspect`` describes, or ``GET /images/NAME/json`` of docker's API."""
        config, digests = known.get("Config") or {}, known.get("RepoDigests") or []
        config = {"Healthcheck": known.get("Healthcheck"), **config}  # podman's command shows it beside the others
        # podman lists the digests of an index and of this architecture's manifest; Digest may be either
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
            # Only podman has the first field, and only in containerd's store is a digest the id.
            "Digest" in known or any(digest.endswith(f"@{known['Id']}") for digest in digests),
            known.get("Size") or 0,
        )


@dataclass(frozen=True)
class Listener:
    """A port that is taken, by a container of this name or else by this program."""

    port: int
    program: str = ""
    container: str = ""
    protocol: str = "tcp"


@dataclass(frozen=True)
class ForeignContainer:
    """A container that no unit has made.

    :ivar volumes: the named ones that it writes to now
    :ivar project: the name of the project for which docker compose has made it, or ""
    :ivar service: its name in that project
    :ivar mounts: the volume or path at each of its folders
    :ivar number: among the containers of its service
    """

    name: str
    volumes: tuple[str, ...] = ()
    project: str = ""
    service: str = ""
    running: bool = False
    mounts: Mapping[str, str] = field(default_factory=dict)
    number: str = "1"
    hostname: str = ""


class Call(Generic[R_co]):
    """One thing that a machine does or tells. Its fields are its arguments, and ``Call[R]`` returns an ``R``.

    :cvar name: what it is called in JSON
    :cvar empty: stands for the result of a machine that has given none
    :cvar by_fleetd: whether fleetd answers it without starting a process; such a call travels alone
    """

    name: ClassVar[str]
    empty: ClassVar[object] = None
    by_fleetd: ClassVar[bool] = False

    @property
    def seconds(self) -> int:
        """How long a machine may take."""
        raise NotImplementedError

    @property
    def blocking_faults(self) -> tuple[str, ...]:
        """The kinds of faults with which a machine refuses at once, as the call would hang or fail."""
        return (ENGINE,)

    @property
    def files(self) -> tuple[str, ...]:
        """The names of the cluster's files that the machine decrypts for it: passwords never travel in a request."""
        return ()


@dataclass(frozen=True)
class MachineRequest:
    """Calls that travel together, at most one of each name. A machine answers them in their order.

    :ivar machines: ids of those to ask; empty for all that are present
    """

    calls: tuple[Call[Any], ...]
    machines: tuple[str, ...] = ()

    @classmethod
    def of(cls, *calls: Call[Any], machines: Iterable[str] = ()) -> MachineRequest:
        """Return the request with these calls."""
        return cls(calls, tuple(machines))

    def find(self, kind: type[R]) -> R | None:
        """Return its call of this class, if it has one."""
        return next((call for call in self.calls if isinstance(call, kind)), None)

    @property
    def seconds(self) -> int:
        """How long a machine may take to answer: the time-out of the slowest call."""
        return max((call.seconds for call in self.calls), default=QUICK_SECONDS)


@dataclass(frozen=True)
class MachineReport:
    """One machine's answer to a :class:`MachineRequest`.

    :ivar unreachable: why there is no answer; there are no results then
    :ivar errors: what it could not do, a sentence each
    :ivar results: by the names of the calls
    """

    machine: str = ""
    name: str = ""
    unreachable: str = ""
    errors: tuple[str, ...] = ()
    results: Mapping[str, object] = field(default_factory=dict)

    def get(self, kind: type[Call[R]]) -> R:
        """Return the result of a call; an empty one if it was not made, or if ``failure`` says why there is none."""
        return cast("R", self.results.get(kind.name, kind.empty))

    def with_result(self, kind: type[Call[R]], result: R) -> MachineReport:
        """Return a copy that has this result for a call."""
        return replace(self, results={**self.results, kind.name: result})

    @property
    def failure(self) -> str:
        """Why it has not done all that was asked, or ""."""
        return "; ".join(self.errors) or self.unreachable


@dataclass(frozen=True)
class MachineReports:
    reports: tuple[MachineReport, ...] = ()
