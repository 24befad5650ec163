# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Whether enough is left of a cluster to rebuild it."""

from __future__ import annotations

import dataclasses
import os

from ...module_utils._host.credentials import FILES
from . import secrets
from .etcd_values import unconfirmed
from .hosts import Cluster, Controller, Host, on_controller


@dataclasses.dataclass(frozen=True)
class DisasterRecoveryPlan:
    problems: list[str]


def plan_disaster_recovery(host: Host, cluster: Cluster, controller: Controller, here: str) -> DisasterRecoveryPlan:
    """Decide before site.yml, which would make new secrets.

    :arg here: the folder in which the command was called
    """
    snapshot, problems = on_controller(host.values["etcd_restore_snapshot"], here), []
    if not os.path.isfile(snapshot):
        problems.append(
            f'etcd_restore_snapshot is "{snapshot}", which is no file: give one that etcd_backup.yml has fetched'
        )
    if not secrets.stored(host, controller, FILES).current:
        problems.append(
            f"{secrets.directory(host.values)} lacks the cluster's secrets, without which no password of a service or"
            " backup can be read: bring that folder back, or see docs/secrets.md"
        )
    return DisasterRecoveryPlan(
        problems or unconfirmed(host, f"this replaces the units of these machines by those of {snapshot}")
    )
