# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Who may do what with the API: three roles, and the certificates that have them.

The Unix socket is for admins: its file mode decides who gets that far. Over TCP the client's certificate decides, by
its organization (O): ``fleet:viewer``, ``fleet:operator`` or ``fleet:admin``. A certificate without one of these may do
nothing, so that an authority which signs other things too gives nobody power over units by accident.
A viewer reads only what :mod:`.viewer` lists.
"""

from __future__ import annotations

import asyncio
import enum
import socket
import struct
from typing import Any, NamedTuple

from ...common.unit.name import quote
from . import viewer

ORGANIZATION = "fleet:"


class Role(enum.IntEnum):
    """Each role may do what the ones before it may."""

    NOBODY = 0
    VIEWER = 1
    OPERATOR = 2
    ADMIN = 3


class Client(NamedTuple):
    """Who is at the other end of a connection; ``name`` is for the log."""

    role: Role
    local: bool
    """Whether it came over the machine's own socket."""
    name: str
    plain: bool = False
    """Whether it came over TCP without TLS, where nobody can be known."""


def client_of(transport: asyncio.BaseTransport) -> Client:
    """To be asked when the connection is made: of a client that has gone asyncio tells nothing any more."""
    sock = transport.get_extra_info("socket")
    if sock is not None and sock.family == socket.AF_UNIX:
        credentials = sock.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, struct.calcsize("3i"))
        pid, uid, gid = struct.unpack("3i", credentials)
        return Client(Role.ADMIN, True, f"uid={uid} gid={gid} pid={pid}")
    certificate = transport.get_extra_info("peercert")
    name = f"address={(transport.get_extra_info('peername') or ['unknown'])[0]}"
    if certificate:
        subject = ",".join(f"{key}={value}" for part in certificate.get("subject", ()) for key, value in part)
        name = f"subject={quote(subject)} {name}"
    return Client(role_of(certificate), False, name, plain=not certificate)


NO_TLS = (
    "access to fleet's API is root access to every machine, so TCP requires TLS: use the Unix socket "
    "(from elsewhere with fleetctl --tunnel HOST), or set listen in fleet.conf (fleet_listen of role fleet) and "
    "connect with a certificate"
)

_READS = ("GET", "HEAD", "OPTIONS")
_OPERATORS_RESOURCES = (
    *("unit", "restart", "files", "plan", "releases", "release", "machine-requests"),
    *("volume", "inventory", "operations", "secrets", "test-alarm"),
)
"""What operators may change: units, applications, their files and volumes. Machines and moves are for admins."""


def role_of(certificate: dict[str, Any] | None) -> Role:
    """The highest role that a certificate, as ``ssl.SSLSocket.getpeercert`` gives it, has."""
    role = Role.NOBODY
    subject = (certificate or {}).get("subject", ())
    for organization in [value for part in subject for key, value in part if key == "organizationName"]:
        name = organization.removeprefix(ORGANIZATION).upper()
        if organization.startswith(ORGANIZATION) and name in ("VIEWER", "OPERATOR", "ADMIN"):
            role = max(role, Role[name])
    return role


def needed(method: str, resource: str) -> Role:
    """The role that a request needs."""
    if method in _READS:
        return Role.VIEWER if resource in viewer.RESOURCES else Role.OPERATOR
    return Role.OPERATOR if resource in _OPERATORS_RESOURCES else Role.ADMIN
