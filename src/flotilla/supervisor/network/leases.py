# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The addresses of this machine's containers, and what is known of the container that has each one. Pure.

A replica that restarts gets its address again, so that other machines reach it without news from etcd. An address that
is free goes to another replica as late as possible, as they may not have heard that it is free.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping
from dataclasses import dataclass
from functools import lru_cache
from ipaddress import IPv4Address, IPv4Network

from ...common.network import JOINING, READY, STARTING, STOPPING, UNHEALTHY, Endpoint, MachinePort

#: Seconds for which an address is kept for a container that has not been made, as its image may be on the way.
PENDING_SECONDS = 3600.0


@dataclass(frozen=True)
class Lease:
    """One container's place in the network.

    :ivar key: its address; for a container that has none of its own, a word that begins with "host/" or "none/"
    :ivar since: when it was handed out, in seconds of the monotonic clock
    :ivar pending: whether its container has yet to be started
    :ivar container: the container's id, "" while there is none
    :ivar pid: of its first process while it runs, else 0
    :ivar paused: whether somebody has paused it, which makes it ``unhealthy`` too
    :ivar up: whether its unit has said that it is up
    :ivar leaving: whether it is about to be stopped
    :ivar owner: while it is, the container in whose network it listens, and which is drained in its place
    :ivar ports: at which it listened when it came up
    :ivar published: the ports that the engine has published for it
    """

    key: str
    service: str
    unit: str = ""
    since: float = 0.0
    pending: bool = False
    container: str = ""
    names: tuple[str, ...] = ()
    pid: int = 0
    unhealthy: bool = False
    up: bool = False
    leaving: bool = False
    paused: bool = False
    owner: str = ""
    ports: tuple[int, ...] = ()
    published: tuple[MachinePort, ...] = ()

    @property
    def has_endpoint(self) -> bool:
        """Whether connections can lead to it, which they cannot without a network, or in another container's."""
        return not self.key.startswith("none/")

    @property
    def has_address(self) -> bool:
        return "/" not in self.key

    @property
    def run(self) -> str:
        """Differs for each start of a container."""
        return f"{self.container[:12]}/{self.pid}"

    @property
    def is_draining(self) -> bool:
        """Whether it is a replica that is about to be stopped, and may still be answering requests."""
        return bool(self.unit) and self.state == STOPPING and self.up and not self.unhealthy

    @property
    def state(self) -> str:
        """As in an endpoint; "" if the lease stands for no container that runs or is about to."""
        if not self.pid:
            return JOINING if self.pending else ""
        if self.leaving:
            return STOPPING
        return STARTING if not self.up else UNHEALTHY if self.unhealthy else READY


@dataclass(frozen=True)
class Leases:
    """As they are kept for the next start of this process."""

    leases: tuple[Lease, ...] = ()


@lru_cache(1)
def _addresses(subnet: str) -> list[str]:
    """The first one is the machine's."""
    return [str(one) for one in IPv4Network(subnet).hosts()][1:]


def free_address(leases: Mapping[str, Lease], subnet: str, unit: str, now: float) -> str:
    """Return the address for a new container of a unit ("" for none). Raises OSError if all are taken."""
    addresses = _addresses(subnet)
    unused = [leases[one] for one in addresses if one in leases and not leases[one].container]
    if own := [lease for lease in unused if unit and lease.unit == unit]:
        return max(own, key=lambda lease: lease.since).key
    if never := next((one for one in addresses if one not in leases), ""):
        return never
    if free := [lease for lease in unused if not lease.pending or now - lease.since > PENDING_SECONDS]:
        return min(free, key=lambda lease: lease.since).key
    raise OSError(f"all {len(addresses)} addresses of this machine's subnet are taken: run fewer containers here")


def derive_mac(address: str) -> str:
    """Return the MAC address of whichever container has an address, as docker chose it before version 28.

    With a random one, neighbours send to the previous container until their ARP entry fails, for up to a minute.
    """
    return f"02:42:{IPv4Address(address).packed.hex(':')}"


def endpoints(leases: Collection[Lease], machine_address: str) -> tuple[Endpoint, ...]:
    """Return the endpoints of the containers that can have connections."""
    guests = {one.owner: one for one in leases if one.owner and one.state == STOPPING}
    return tuple(
        Endpoint(
            lease.key if lease.has_address else machine_address,
            lease.service,
            lease.unit,
            lease.names,
            listener.state,
            listener.run if listener.is_draining else "",
            lease.ports,
        )
        for lease in sorted(leases, key=lambda one: one.key)
        if lease.state and lease.has_endpoint
        for listener in [guests.get(lease.container, lease) if lease.state == READY else lease]
    )
