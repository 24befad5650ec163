# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Who a client is, and which requests its role allows.

The Unix socket is for admins: its file mode decides who gets that far. Over TCP a client has an access key, or a
certificate with the organization (O) ``fleet:view`` or ``fleet:admin``. Any other certificate may do nothing, so that
an authority which signs other things too gives nobody power over units by accident.
"""

from __future__ import annotations

import asyncio
import enum
import pwd
import socket
import struct
from fnmatch import fnmatchcase
from typing import Any, NamedTuple

from ...common.unit.name import quote
from ...messages.access import ALL

ORGANIZATION = "fleet:"


class Role(enum.IntEnum):
    """Each role may do what the ones before it may."""

    NOBODY = 0
    VIEW = 1
    DEPLOY = 2
    ADMIN = 3


class Client(NamedTuple):
    """Who has sent a request.

    :ivar local: whether it came over the machine's own socket
    :ivar name: for the history and the audit log; "" for one that the cluster does not know
    :ivar origin: for the journal: its process, or its certificate and address
    :ivar plain: whether it came over TCP without TLS, where nobody can be known
    :ivar applications: the names and patterns of those that its role is for
    """

    role: Role
    local: bool
    name: str
    origin: str = ""
    address: str = ""
    plain: bool = False
    applications: tuple[str, ...] = (ALL,)

    @property
    def sees_all(self) -> bool:
        """Whether it sees the whole cluster, also the units of no application. A deployer never does."""
        return self.role is not Role.DEPLOY and ALL in self.applications

    def sees(self, application: str) -> bool:
        """Return whether its role is for an application; "" stands for the units and volumes of none."""
        return self.sees_all or (bool(application) and any(fnmatchcase(application, one) for one in self.applications))

    def sign(self, claimed: str) -> str:
        """Return the author of a change. People share the users of a machine, so what such a one says is added."""
        return f"{self.name} ({claimed})"[:256] if self.local and claimed not in ("", self.name) else self.name


def _name_user(uid: int) -> str:
    try:
        return f"{pwd.getpwuid(uid).pw_name}@{socket.gethostname()}"
    except KeyError:
        return f"{uid}@{socket.gethostname()}"


def client_of(transport: asyncio.BaseTransport) -> Client:
    """Return the other end of a connection, when that is made: of a client that has gone asyncio tells nothing."""
    sock = transport.get_extra_info("socket")
    if sock is not None and sock.family == socket.AF_UNIX:
        credentials = sock.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, struct.calcsize("3i"))
        pid, uid, gid = struct.unpack("3i", credentials)
        return Client(Role.ADMIN, True, _name_user(uid), f"uid={uid} gid={gid} pid={pid}")
    address = (transport.get_extra_info("peername") or ["unknown"])[0]
    if not (certificate := transport.get_extra_info("peercert")):
        is_plain = transport.get_extra_info("ssl_object") is None
        return Client(Role.NOBODY, False, "", f"address={address}", address, is_plain)
    parts = [pair for part in certificate.get("subject", ()) for pair in part]
    subject = ",".join(f"{key}={value}" for key, value in parts)
    name = f"certificate {dict(parts).get('commonName', subject)}"
    return Client(role_of(certificate), False, name, f"subject={quote(subject)} address={address}", address)


NO_TLS = (
    "access to fleet's API is root access to every machine, so TCP requires TLS: use the Unix socket "
    "(from elsewhere with fleetctl --tunnel HOST), or set listen in fleet.conf (fleet_listen of role fleet) and "
    "connect with a certificate"
)
NO_CREDENTIALS = (
    "give an access key from 'flotilla access add' (--access-key), or a certificate with the organization (O) "
    f"{ORGANIZATION}view or {ORGANIZATION}admin"
)


def role_of(certificate: dict[str, Any] | None) -> Role:
    """Return the highest role of a certificate, as ``ssl.SSLSocket.getpeercert`` gives it."""
    subject = (certificate or {}).get("subject", ())
    organizations = {value for part in subject for key, value in part if key == "organizationName"}
    roles = (one for one in (Role.ADMIN, Role.VIEW) if f"{ORGANIZATION}{one.name.lower()}" in organizations)
    return next(roles, Role.NOBODY)


class Scope(enum.Enum):
    """What a request is about, and so how it is kept to a client's applications."""

    CLUSTER = "all of the cluster: the client has to be for all applications"
    NAMED = "the application in its path"
    FILTERED = "whatever its handler finds to be the client's"


class Rule(NamedTuple):
    """The least role that may make a request."""

    role: Role = Role.ADMIN
    scope: Scope = Scope.CLUSTER


def _list_rules(role: Role, scope: Scope, method: str, resources: str) -> dict[tuple[str, str], Rule]:
    return {(method, one): Rule(role, scope) for one in resources.split()}


#: By method, and the name that ``app.py`` gives to a resource. Any other request is for admins.
RULES = {
    **_list_rules(Role.VIEW, Scope.CLUSTER, "GET", "announcements metrics records usage"),
    **_list_rules(Role.VIEW, Scope.NAMED, "GET", "application figures logs releases"),
    **_list_rules(Role.VIEW, Scope.FILTERED, "GET", "applications discovery events machines notices overview"),
    **_list_rules(Role.VIEW, Scope.FILTERED, "GET", "state states unit units version volume"),
    **_list_rules(Role.DEPLOY, Scope.NAMED, "GET", "release"),
    **_list_rules(Role.DEPLOY, Scope.NAMED, "POST", "plan releases"),
    **_list_rules(Role.DEPLOY, Scope.NAMED, "PATCH", "release secrets"),
    **_list_rules(Role.DEPLOY, Scope.NAMED, "PUT", "application-files pieces"),
    **_list_rules(Role.DEPLOY, Scope.FILTERED, "GET", "backups operations secrets streams"),
    **_list_rules(Role.DEPLOY, Scope.FILTERED, "POST", "inventory machine-requests operations restart"),
    **_list_rules(Role.DEPLOY, Scope.FILTERED, "PUT", "unit"),
    **_list_rules(Role.DEPLOY, Scope.FILTERED, "PATCH", "machines"),
    **_list_rules(Role.DEPLOY, Scope.FILTERED, "DELETE", "volume"),
}


def find_rule(method: str, resource: str) -> Rule:
    """Return who may make a request."""
    return RULES.get((method, resource), Rule())


def explain_role(client: Client, what: str, role: Role = Role.ADMIN) -> str:
    """Return the refusal of something that needs a higher role."""
    needed = role.name.lower()
    return (
        f"{what} needs the role {needed}, and {client.name} has {client.role.name.lower()}: ask an administrator to do"
        f" it, or for a key with that role ('flotilla access add NAME --role {needed}')"
    )


def explain_scope(client: Client, what: str) -> str:
    """Return the refusal of something that is not of a client's applications."""
    return (
        f"{client.name} has access only to {', '.join(client.applications)}, and not to {what}: use that name with -p,"
        " or ask an administrator for another key ('flotilla access add')"
    )
