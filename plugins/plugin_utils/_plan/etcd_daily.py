# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""The snapshots of etcd that members save each day, and which of them the controller fetches."""

from __future__ import annotations

import os
import re
import typing as t

from .etcd_backup import EtcdBackupPlan, hide_copies, locate_copies
from .hosts import Cluster, Controller, Host, Values

SERVICE, TIMER = "flotilla-etcd-snapshot.service", "flotilla-etcd-snapshot.timer"
TIME_FORMAT = "%Y%m%dT%H%M%SZ"


def locate_dailies(values: Values) -> str:
    """Return their folder on a member. It is one of their own, so that they displace no snapshot that was asked for."""
    return f"{values['etcd_backup_directory']}/daily"


def describe_timer(host: Host, controller: Controller) -> dict[str, t.Any]:
    """Return the timer that saves them, as ``flotilla.cluster.host_service`` takes it."""
    program = f"{host.layout.library}/etcd-snapshot"
    known = {
        **host.values,
        "program": program,
        "python": host.layout.python,
        "database": f"{host.values['etcd_data_dir']}/member/snap/db",
        "folder": locate_dailies(host.values),
    }
    units = [
        {"path": f"/etc/systemd/system/{name}", "content": controller.render("etcd", f"{name}.j2", known)}
        for name in (SERVICE, TIMER)
    ]
    source = controller.render("etcd", "daily_snapshot.py", known)
    return {"name": TIMER, "files": [{"path": program, "content": source, "restart": False}, *units]}


def read_time(host: Host, name: str) -> str:
    """Return the time in the name of a snapshot of this cluster, in ``TIME_FORMAT``; "" for any other name."""
    match = re.fullmatch(rf"{re.escape(host.values['etcd_token'])}-(\d{{8}}T\d{{6}}Z)\.snapshot", name)
    return match[1] if match else ""


def find_newest_copy(host: Host, controller: Controller, folder: str) -> str:
    """Return the name of this cluster's newest snapshot in a folder of the controller; "" if there is none."""
    return max((name for name in controller.list_names(folder) if read_time(host, name)), default="") if folder else ""


def plan_etcd_daily(host: Host, cluster: Cluster, controller: Controller, here: str) -> EtcdBackupPlan:
    """Return the newest daily snapshot of the play's members if the controller is to fetch it, else an empty plan.

    :arg here: the folder in which the command was called
    """
    members = (cluster.hosts[name] for name in cluster.group(host.values["etcd_group"]) if name in cluster.playing)
    offered = {member.path("etcd_daily")["text"]: member for member in members}
    name = max((name for name in offered if read_time(host, name)), default="")
    if not name or cluster.check_mode:
        return EtcdBackupPlan([])
    folder = locate_copies(host, controller, here)
    if not folder or not controller.writable(f"{folder}/{name}") or name <= find_newest_copy(host, controller, folder):
        return EtcdBackupPlan([])
    path = os.path.join(locate_dailies(offered[name].values), name)
    return EtcdBackupPlan([], hide_copies(folder), offered[name].name, name, folder, path=path)
