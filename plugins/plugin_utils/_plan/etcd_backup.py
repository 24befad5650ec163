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
    :ivar path: of the snapshot on the host
    """

    writes: t.Sequence[Hide] = ()
    host: str = ""
    name: str = ""
    fetch_to: str = ""
    report: str = ""
    path: str = ""


def locate_copies(host: Host, controller: Controller, here: str) -> str:
    """Return the controller's folder for snapshots; "" for none, as by default in a checkout that keeps no file.

    :arg here: the folder in which the command was called
    """
    if (given := host.values["etcd_backup_fetch_to"]) is not None:
        return on_controller(given, here)
    folder = controller.locate(os.path.join(host.values["pki_directory"], "snapshots"))
    return folder if controller.takes_note(f"{folder}/.gitignore") else ""


def hide_copies(folder: str) -> list[Hide]:
    """Return what keeps the snapshots in that folder from git, as they hold secrets."""
    return [Hide(folder, ("/*.snapshot", "/.*.part", "/.gitignore"))] if folder else []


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
    name, fetch_to = f"{occasion}-{time}.snapshot", locate_copies(host, controller, here)
    path = os.path.join(host.values["etcd_backup_directory"], name)
    copy = f"and {os.path.join(fetch_to, name)} on the controller"
    if not fetch_to:
        copy = "and nowhere else: set etcd_backup_fetch_to for a copy on the controller"
    report = f"The snapshot {'would be' if cluster.check_mode else 'is'} {path} on {reached[0]}, {copy}."
    return EtcdBackupPlan([], hide_copies(fetch_to), reached[0], name, fetch_to, report, path)
