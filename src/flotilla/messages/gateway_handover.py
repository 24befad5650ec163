# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""What the supervisor hands to the gateway, which can read none of the machine's keys and passwords itself."""

from __future__ import annotations

from ..common.lazy_dataclass import dataclass

#: A JSON object with the application of each local container that has ``etcd``, by its address. Everybody may read it.
USERS_FILE = "etcd-users.json"
#: Only root reads these, and systemd gives the gateway copies: an :class:`Access`, and a certificate with its key.
ACCESS_FILE, CERTIFICATE_FILE = "etcd-access.json", "etcd-client.pem"


@dataclass(frozen=True)
class Access:
    """How the gateway reaches etcd, as the arguments of its client.

    :ivar authorities: certificates in PEM that sign those of etcd's members; "" for the system's
    :ivar probe: a key that the user may read
    """

    servers: tuple[str, ...]
    authorities: str
    timeout: float
    username: str
    password: str
    probe: str
