# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The records of ``/access`` and ``/audit``: who may do what, and who has done what."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import field
from fnmatch import fnmatchcase

from ..common.lazy_dataclass import dataclass

#: The roles. Each may do all that the ones before it may.
VIEW, DEPLOY, ADMIN = ROLES = ("view", "deploy", "admin")
#: The pattern of all applications.
ALL = "*"
#: The results of an entry of the audit log. They are those of the request: a release may fail later.
ACCEPTED, FAILED, REFUSED = "accepted", "failed", "refused"


@dataclass(frozen=True)
class Key:
    """An access key, without its secret.

    :ivar applications: names, or patterns such as ``pr-*``
    :ivar expires: in seconds since the epoch
    :ivar digest: the SHA-256 of its text, in hexadecimal digits; the API neither shows nor takes it
    """

    name: str
    role: str
    applications: tuple[str, ...]
    expires: int
    digest: str = field(default="", repr=False)


@dataclass(frozen=True)
class Limits:
    """What all containers of an application may take together; 0 is no limit.

    :ivar memory: in bytes
    :ivar applications: how many applications may match the pattern that has these limits
    """

    memory: int = 0
    cpus: float = 0.0
    replicas: int = 0
    applications: int = 0


@dataclass(frozen=True)
class AccessList:
    """All keys, and the grants and limits of applications by name or pattern.

    :ivar revision: that of the stored list, which a change has to name
    """

    keys: tuple[Key, ...] = ()
    grants: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    limits: Mapping[str, Limits] = field(default_factory=dict)
    revision: int = 0

    def find_key(self, name: str) -> Key | None:
        return next((one for one in self.keys if one.name == name), None)

    def list_grants(self, application: str) -> list[str]:
        """Return the grants of all patterns that match an application."""
        return [one for pattern, some in self.grants.items() if fnmatchcase(application, pattern) for one in some]

    def find_limits(self, application: str) -> dict[str, Limits]:
        """Return the limits of the patterns that match an application, by pattern."""
        return {pattern: one for pattern, one in self.limits.items() if fnmatchcase(application, pattern)}

    def list_wildcards(self, application: str) -> tuple[str, ...]:
        """Return the patterns by which keys with the role deploy have an application among any number of others."""
        patterns = {pattern for key in self.keys if key.role == DEPLOY for pattern in key.applications}
        return tuple(sorted(pattern for pattern in patterns - {application} if fnmatchcase(application, pattern)))

    def has_deployer(self, application: str) -> bool:
        """Return whether a key with the role deploy names an application."""
        return any(fnmatchcase(application, one) for key in self.keys if key.role == DEPLOY for one in key.applications)


@dataclass(frozen=True)
class AccessChange:
    """The answer to a new list.

    :ivar changes: a sentence for each difference to the list before
    :ivar warnings: what each new grant gives away
    :ivar issued: the texts of the new keys by name; the cluster does not keep them
    """

    changes: tuple[str, ...] = ()
    warnings: tuple[str, ...] = ()
    issued: Mapping[str, str] = field(default_factory=dict, repr=False)


@dataclass(frozen=True)
class AuditEntry:
    """A request that has changed something, has opened a stream, or was refused.

    :ivar time: in seconds since the epoch, by the clock of the machine that has answered
    :ivar who: as the server knows the client: a key's name, a certificate's, or ``USER@MACHINE``
    :ivar address: of a client that has come over TCP
    :ivar action: such as "release" or "exec"
    :ivar result: ACCEPTED, FAILED or REFUSED; ``error`` says why
    """

    time: float
    who: str
    action: str
    application: str = ""
    detail: str = ""
    result: str = ACCEPTED
    error: str = ""
    address: str = ""


@dataclass(frozen=True)
class AuditLog:
    """The oldest entry comes first."""

    entries: tuple[AuditEntry, ...] = ()
