# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Which host saves a snapshot of etcd, and under which name."""

from __future__ import annotations

import dataclasses
import os
import typing as t

from .hosts import Cluster, Controller, Hide, Host, Values, Writing, on_controller


@dataclasses.dataclass(frozen=True)
class EtcdBackupPlan(Writing):
    """The host that saves a snapshot, and the name of its file.

    :ivar fetch_to: the folder on the controller that gets a copy, "" for none
    :ivar report: where the snapshot is afterwards, in words
    """

    writes: t.Sequence[Hide] = ()
    host: str = ""
    name: str = ""
    fetch_to: str = ""
    report: str = ""


def plan_etcd_backup(
    host: Host, cluster: Cluster, controller: Controller, gathered: Values, time: str, here: str, before: str = ""
) -> EtcdBackupPlan:
    """The first host that can be reached will do: a backup counts most while another one is down.

    :arg time: the present one, as it stands in names
    :arg here: the folder in which the command was called
    :arg before: the version that members are about to get
    """
    if wrong := [text for text in host.errors.get("etcd", ()) if text.startswith("etcd_backup_")]:
        return EtcdBackupPlan(wrong)
    reached = [name for name in cluster.playing if not gathered[name]["__etcd_reached"].get("unreachable")]
    if not reached:
        return EtcdBackupPlan([f"none of {', '.join(cluster.playing)} can be reached: see above for why"])
    occasion = f"before-{before}" if before else host.values["etcd_token"]
    name, fetch_to = f"{occasion}-{time}.snapshot", on_controller(host.values["etcd_backup_fetch_to"], here)
    saved = f"{os.path.join(host.values['etcd_backup_directory'], name)} on {reached[0]}"
    copy = f"and {os.path.join(fetch_to, name)} on the controller"
    if not fetch_to:
        copy = "and nowhere else: set etcd_backup_fetch_to for a copy on the controller"
    report = f"The snapshot {'would be' if cluster.check_mode else 'is'} {saved}, {copy}."
    # A snapshot holds secrets, and the folder may be in a repository.
    hidden = [Hide(fetch_to, ("/*.snapshot", "/.*.part", "/.gitignore"))] if fetch_to else []
    return EtcdBackupPlan([], hidden, reached[0], name, fetch_to, report)
