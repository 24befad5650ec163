# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""What playbook quadlets.yml has fleetctl do with a folder."""

from __future__ import annotations

import dataclasses
import os

from .hosts import Cluster, Controller, Host


@dataclasses.dataclass(frozen=True)
class QuadletsPlan:
    """``command`` has the words that come before the folder on the machine."""

    problems: list[str]
    command: list[str]


def plan_quadlets(
    _host: Host, cluster: Cluster, controller: Controller, folder: str, here: str, state: str, application: str
) -> QuadletsPlan:
    """Decide for the whole cluster.

    :arg here: where the folder's path begins
    :arg application: the name under which earlier runs have brought units that go now, "" to keep all
    """
    problems = []
    if not folder or not controller.exists(os.path.join(here, os.path.expanduser(folder), ".")):
        hint = "give one with -e quadlets=FOLDER, or -e \"quadlets='WITH BLANKS'\""
        problems.append(f"quadlets is '{folder}', which is no folder in {here}: {hint}")
    if state not in ("present", "absent"):
        problems.append(f"quadlets_state is '{state}': give present or absent")
    if cluster.check_mode:  # it would say that nothing changes
        problems.append(
            "--check cannot tell what a folder would change. 'fleetctl cat UNIT' shows what the cluster has"
        )
    start = ["start", "--replace", *([f"--prune={application}"] if application else [])]
    return QuadletsPlan(problems, ["fleetctl", *(["destroy"] if state == "absent" else start)])
