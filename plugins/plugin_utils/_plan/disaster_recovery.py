# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Whether enough is left of a cluster to rebuild it."""

from __future__ import annotations

import dataclasses
import os

from ...module_utils._host.credentials import FILES
from . import secrets
from .etcd_backup import locate_copies
from .etcd_daily import find_newest_copy
from .etcd_values import unconfirmed
from .hosts import Cluster, Controller, Host, on_controller


@dataclasses.dataclass(frozen=True)
class DisasterRecoveryPlan:
    """:ivar sha256: of the snapshot, by which a second run knows that it is restored"""

    problems: list[str]
    sha256: str = ""


def plan_disaster_recovery(host: Host, cluster: Cluster, controller: Controller, here: str) -> DisasterRecoveryPlan:
    """Decide before site.yml, which would make new secrets.

    :arg here: the folder in which the command was called
    """
    snapshot, problems = os.path.expanduser(on_controller(host.values["etcd_restore_snapshot"], here)), []
    if not os.path.isfile(snapshot):
        folder = locate_copies(host, controller, here)
        newest = find_newest_copy(host, controller, folder)
        hint = f"the newest one is {folder}/{newest}" if newest else "docs/disaster-recovery.md has the way without one"
        problems.append(f'etcd_restore_snapshot is "{snapshot}", which is no file: {hint}')
    if not secrets.stored(host, controller, FILES).current:
        problems.append(
            f"{secrets.directory(host.values)} lacks the cluster's secrets, without which no password of a service or"
            " backup can be read: bring that folder back, or see docs/secrets.md"
        )
    problems = problems or unconfirmed(host, f"this replaces the units of these machines by those of {snapshot}")
    return DisasterRecoveryPlan(problems, "" if problems else controller.sha256(snapshot))
