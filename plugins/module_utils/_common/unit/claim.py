# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Ports, addresses, names and volumes that only one unit of a machine can have."""

from __future__ import annotations

from typing import NamedTuple

from ..lazy_dataclass import dataclass


class Claim(NamedTuple):
    """What only one unit of a machine can have: a ``name`` of a container or pod, an ``address``, or ports.

    For ports ``kind`` is the protocol, and ``value`` the machine's address, "" for all of them.
    """

    kind: str
    value: str
    first: int = 0
    last: int = 0

    def collides_with(self, other: Claim) -> bool:
        same = self.value == other.value or not (self.value and other.value)
        return self.kind == other.kind and same and self.first <= other.last and other.first <= self.last

    def __str__(self) -> str:
        if not self.first:
            return f"{self.kind} {self.value}"
        return f"port {self.first}{f'-{self.last}' if self.last != self.first else ''}/{self.kind}"


def collision(ours: tuple[Claim, ...], theirs: tuple[Claim, ...]) -> Claim | None:
    """The first of our claims that collides with one of theirs."""
    return next((claim for claim in ours for other in theirs if claim.collides_with(other)), None)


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


#: Of a unit that runs no container of an application.
NO_CLAIMS = Claims()
