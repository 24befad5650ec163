# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Which cluster of etcd is made of a snapshot."""

from __future__ import annotations

import dataclasses
import typing as t

from . import secrets
from .etcd_start import Member
from .etcd_values import unconfirmed
from .hosts import Cluster, Controller, Host, on_controller


@dataclasses.dataclass(frozen=True)
class EtcdRestorePlan:
    """The new cluster, as ``flotilla.cluster.etcd_snapshot`` takes it.

    :ivar token: a name that no cluster had, so that no member of the old one can join
    :ivar snapshot: its file on the controller
    :ivar root_password: of etcd's user root, which the snapshot may know by an earlier one; "" without users
    :ivar users: fleet's users whose passwords a rotation replaces, as ``flotilla.cluster.etcd_auth`` takes them
    """

    problems: list[str]
    initial_cluster: dict[str, str]
    token: str
    snapshot: str
    root_password: str
    users: list[dict[str, str]]


def plan_etcd_restore(
    host: Host, cluster: Cluster, controller: Controller, members: t.Sequence[Member], time: str, here: str
) -> EtcdRestorePlan:
    """All hosts of the group become its members.

    :arg members: those that the inventory names, from ``cluster_plan``
    :arg time: the present one, as it stands in names
    :arg here: the folder in which the command was called
    """
    snapshot, token = on_controller(host.values["etcd_restore_snapshot"], here), host.values["etcd_token"]
    problems = [] if snapshot else ["etcd_restore_snapshot is not set: give the path of a snapshot on the controller"]
    loss = (
        f"this replaces all data of the etcd cluster {token} by those of {snapshot}, and units of fleet that are not in"
        " there stop"
    )
    peers = {member["name"]: member["peer_url"] for member in members}
    root = secrets.stored(host, controller, secrets.ROOT).current if host.values["etcd_username"] is None else ""
    passwords = {name: secrets.stored(host, controller, name).current for name in (secrets.API, secrets.ENGINE)}
    users: list[dict[str, t.Any]] = [
        {"name": name, "password": value, "update_password": "always"} for name, value in passwords.items() if value
    ]
    if root and passwords[secrets.API]:
        users.append(secrets.describe_upkeep_user(root, passwords[secrets.API]))
    return EtcdRestorePlan(problems or unconfirmed(host, loss), peers, f"{token}-{time}", snapshot, root, users)
