# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Computes what a replica holds on its machine: ports, volumes, and its container's name. Pure.

Each unit's record in etcd has its claims beside its options. Later plans, of any application, find them there.
"""

from __future__ import annotations

from ..common.network import ALL_ADDRESSES
from ..common.unit.claim import Claim, Claims
from ..spec.container import ENGINE_SOCKETS
from ..spec.service import Service

# often mounted without ":ro", and nobody's data
_SHARED_PATHS = ENGINE_SOCKETS | {"/etc/localtime", "/etc/timezone"}


def host_port(address: str, first: int, last: int = 0, protocol: str = "tcp") -> Claim:
    """Return the claim on a port or a range of ports of a machine."""
    return Claim(protocol, "" if address in (*ALL_ADDRESSES, "*") else address, first, last or first)


def compute_claims(service: Service) -> Claims:
    """Return what each replica of a service holds."""
    config = service.config
    mounts = dict.fromkeys(
        (one.source, one.read_only) for one in config.volumes if one.source not in ("", *service.unwritten_volumes)
    )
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
