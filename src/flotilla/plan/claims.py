# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What a unit holds on its machine and in the cluster: ports, volumes, names. Pure.

Claims are computed from the typed description, and stored in the unit's section ``[X-Flotilla]``. systemd ignores that
section, and the agent rewrites it without a restart. Later deployments, of any application, read them from there.
"""

from __future__ import annotations

import dataclasses
import re
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any

from ..common.unit.claim import Claim, collision
from ..spec.container import ENGINE_SOCKETS
from ..spec.service import Service

# often mounted without ":ro", and nobody's data
_SHARED_PATHS = ENGINE_SOCKETS | {"/etc/localtime", "/etc/timezone"}
_ALL_ADDRESSES = ("", "*", "0.0.0.0", "::")


@dataclass(frozen=True)
class Claims:
    """What a unit holds. ``%i`` in a name stands for the number of the replica.

    :ivar container: the name of its container; "" if it runs none
    :ivar image: the name of that container's image, as the user wrote it
    :ivar ports: of its machine
    :ivar volumes: names of volumes and paths of the machine that it writes to
    :ivar read_volumes: those that it only reads
    :ivar volumes_from: containers to whose volumes it writes
    :ivar host_network: whether it may listen at any port of its machine
    """

    container: str = ""
    image: str = ""
    ports: tuple[Claim, ...] = ()
    volumes: tuple[str, ...] = ()
    read_volumes: tuple[str, ...] = ()
    volumes_from: tuple[str, ...] = ()
    host_network: bool = False

    @property
    def has_data(self) -> bool:
        """Whether a second container would write to the same volumes."""
        return bool(self.volumes or self.volumes_from)

    @property
    def is_exclusive(self) -> bool:
        """Whether two such containers cannot run side by side on one machine."""
        return self.has_data or bool(self.ports) or self.host_network

    def collides_with(self, other: Claims) -> bool:
        """Whether the two units cannot run on one machine at the same time."""
        shared = {*self.volumes} & {*other.volumes} or {*self.volumes_from} & {*other.volumes_from}
        if self.container and self.container == other.container:
            return True
        return bool(shared or collision(self.ports, other.ports) or (self.host_network and other.host_network))

    def without(self, other: Claims) -> Claims:
        """Return the container, ports, volumes and host network of these claims that the others do not have."""
        return Claims(
            container="" if self.container == other.container else self.container,
            ports=tuple(port for port in self.ports if port not in other.ports),
            volumes=tuple(name for name in self.volumes if name not in other.volumes),
            volumes_from=tuple(name for name in self.volumes_from if name not in other.volumes_from),
            host_network=self.host_network and not other.host_network,
        )


def host_port(address: str, first: int, last: int = 0, protocol: str = "tcp") -> Claim:
    """Return the claim on a port or a range of ports of a machine."""
    return Claim(protocol, "" if address in _ALL_ADDRESSES else address, first, last or first)


def compute_claims(service: Service) -> Claims:
    """Return what each replica of a service holds."""
    config = service.config
    mounts = dict.fromkeys((one.source, one.read_only) for one in config.volumes if one.source)
    borrowed = [text.partition(":") for text in config.volumes_from]
    return Claims(
        container=config.container_name or service.container,
        image=service.image,
        ports=tuple(
            host_port(one.address, one.host, one.host + one.count - 1, one.protocol)
            for one in config.ports
            if one.host and not one.last_choice
        ),
        volumes=tuple(source for source, read_only in mounts if not read_only and source not in _SHARED_PATHS),
        read_volumes=tuple(source for source, read_only in mounts if read_only and "/" not in source),
        volumes_from=tuple(container for container, _colon, mode in borrowed if "ro" not in mode.split(",")),
        host_network=config.network_mode == "host",
    )


_TEXTS = {"Container": "container", "Image": "image"}
_LISTS = {
    "Volume": "volumes",
    "ReadVolume": "read_volumes",
    "VolumesFrom": "volumes_from",
}


def to_options(claims: Claims) -> list[tuple[str, str]]:
    """Return the options that store claims in a unit file, as names and values."""
    options = [(name, value) for name, field in _TEXTS.items() if (value := getattr(claims, field))]
    options += [("Port", f"{port.kind} {port.value or '*'} {port.first} {port.last}") for port in claims.ports]
    options += [(name, value) for name, field in _LISTS.items() for value in getattr(claims, field)]
    options += [("HostNetwork", "true")] if claims.host_network else []
    # a path may have characters that a line of a unit file cannot
    return [
        (name, "".join(char if char.isprintable() and char != "\\" else "?" for char in value))
        for name, value in options
    ]


def from_options(options: Sequence[tuple[str, str]]) -> Claims:
    """Return the claims that :func:`to_options` has stored. Options that a person has damaged are left out."""

    def values(name: str, pattern: str = "(.*)") -> list[tuple[str, ...]]:
        return [
            match.groups() for option, value in options if option == name and (match := re.fullmatch(pattern, value))
        ]

    ports = values("Port", r"(\w+) (\S+) ([0-9]+) ([0-9]+)")
    claims = Claims(
        ports=tuple(host_port(address, int(first), int(last), protocol) for protocol, address, first, last in ports),
        host_network=bool(values("HostNetwork")),
    )
    fields: dict[str, Any] = {field: tuple(one[0] for one in values(name)) for name, field in _LISTS.items()}
    fields |= {field: dict(options).get(name, "") for name, field in _TEXTS.items()}
    return dataclasses.replace(claims, **fields)
