# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Runs the module flotilla.cluster.backup, whose file has its documentation."""

from __future__ import annotations

import time
import typing as t

from ..plugin_utils._application import ClusterAction, Values

# isort: split
from ...src.flotilla.client.applications import Cluster
from ...src.flotilla.deploy.data_operations import Deadline, make_request, run_operation
from ...src.flotilla.messages.errors import CtlError
from ...src.flotilla.messages.protection import VERIFY
from ...src.flotilla.messages.times import format_iso_time
from ...src.flotilla.messages.verdict import Verdict
from ...src.flotilla.messages.volumes import BACKUP


class ActionModule(ClusterAction):
    """The action that DOCUMENTATION of the module describes."""

    def act(self, cluster: Cluster, asked: Values) -> dict[str, t.Any]:
        name, deadline, is_dry = asked["application"], Deadline(asked["timeout"]), self._task.check_mode
        if not asked["max_age"] >= 0:
            raise CtlError(f"max_age is {asked['max_age']:g}; give 0 seconds or more")
        before, record = cluster.list_backups(name).backups, cluster.read_protection(name)
        newest = record.backup.time if record.backup and record.backup.time in {one.time for one in before} else 0
        is_doubted = record.backup and any(one.doubt for one in record.backup.volumes)
        kinds = [BACKUP] if not newest or is_doubted or newest < time.time() - asked["max_age"] else []
        last = record.ended.get(VERIFY[BACKUP])
        verdict = last.verdict if last and last.verdict and not kinds and last.verdict.time >= newest else Verdict()
        kinds += [VERIFY[BACKUP]] if asked["verify"] and (verdict.has_failed or not verdict.time) else []
        ended = {kind: run_operation(cluster, make_request(name, kind), deadline) for kind in kinds if not is_dry}
        if verification := ended.get(VERIFY[BACKUP]):
            verdict = verification.verdict or Verdict()
        is_unchecked = asked["verify"] and verdict.time and not (verdict.is_proved or verdict.has_failed)
        after = cluster.list_backups(name).backups if BACKUP in kinds and not is_dry else before
        made = (time.time() if is_dry else after[-1].time) if BACKUP in kinds else newest
        diff = {"before": {"newest": format_iso_time(newest)}, "after": {"newest": format_iso_time(made)}}
        return {
            "changed": bool(kinds),
            "backups": [one.describe() for one in after],
            "verification": verdict.describe(),
            "warnings": [f"the backup of {name} starts, data not checked: {verdict.evidence}"] if is_unchecked else [],
            "diff": diff,
        }
