# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Makes, verifies and restores an application's backups, for the modules backup and restore."""

from __future__ import annotations

import time
import typing as t
from contextlib import closing
from dataclasses import replace
from datetime import datetime
from urllib.parse import urlencode

from .._common import protection
from .._common.protection import (
    RESTORE,
    VERIFY,
    VOLUME,
    BackupList,
    Operation,
    OperationRequest,
    Protection,
    RestorePlan,
)
from .._common.volumes import (
    BACKUP,
    STANDBY,
    Verification,
    VolumeList,
    VolumeStatus,
    format_iso_time,
    list_lost,
)
from .._http import check_seconds
from .._http_errors import ClusterError, OptionError, printable
from .client import fleet_client
from .volumes import Params, fetch


class _Application:
    """One run of a module. All methods raise ClusterError."""

    def __init__(self, params: Params) -> None:
        check_seconds("timeout", params["timeout"])
        self.name, self._end = params["application"], time.monotonic() + params["timeout"]
        self.client = fleet_client({**params, "request_timeout": params["timeout"]})

    def close(self) -> None:
        self.client.close()

    def list_backups(self) -> t.Sequence[protection.Backup]:
        return fetch(self.client, BackupList, "GET", f"/backups?{urlencode({'application': self.name})}").backups

    def read(self, name: str, revision: int = 0) -> Protection:
        if time.monotonic() > self._end:
            raise ClusterError(f"the operation on {name} has not ended yet; the cluster goes on with it: raise timeout")
        return fetch(
            self.client, Protection, "GET", f"/operations?{urlencode({'application': name, 'revision': revision})}"
        )

    def begin(self, request: OperationRequest) -> Operation:
        return fetch(self.client, Operation, "POST", "/operations", request)

    def carry_out(self, request: OperationRequest) -> None:
        try:
            protection.carry_out(request, self.begin, self.read)
        except protection.OperationFailedError as error:
            raise ClusterError(printable(str(error), 2000)) from None


def back_up(params: Params, check_mode: bool) -> dict[str, t.Any]:
    """Return the result of the module backup."""
    check_seconds("max_age", params["max_age"] or 1)
    with closing(_Application(params)) as application:
        before, record = application.list_backups(), application.read(application.name)
        newest = record.backup.time if record.backup and record.backup.time in {one.time for one in before} else 0
        kinds = [BACKUP] if not newest or newest < time.time() - params["max_age"] else []
        verified = record.verified.get(BACKUP, Verification())
        kinds += [VERIFY[BACKUP]] if params["verify"] and (kinds or verified.error or verified.time < newest) else []
        for kind in () if check_mode else kinds:
            application.carry_out(protection.make_request(application.name, kind))
        after = application.list_backups() if BACKUP in kinds and not check_mode else before
    made = (time.time() if check_mode else after[-1].time) if BACKUP in kinds else newest
    diff = {"before": {"newest": format_iso_time(newest)}, "after": {"newest": format_iso_time(made)}}
    return {"changed": bool(kinds), "backups": [one.describe() for one in after], "diff": diff}


def _parse_time(text: str) -> float:
    try:
        return max(datetime.fromisoformat(text.replace("Z", "+00:00")).timestamp(), 1)
    except (ValueError, OverflowError):
        raise OptionError(f"time is {text!r}: give one in ISO 8601, such as 2026-12-20T10:00:00+01:00") from None


def _repairs(plan: RestorePlan, own: t.Sequence[VolumeStatus]) -> bool:
    """Whether a plan is for data that are missing. A lost volume that nothing needs any more replaces no sound ones."""
    replaced = {(one.replaces, one.volume.name) for one in plan.volumes}
    return not own or any(one.is_awaited for one in own) or bool(replaced & list_lost(own))


def _is_restored(plan: RestorePlan, statuses: t.Sequence[VolumeStatus]) -> bool:
    """Whether all volumes of a plan have last been restored from its copy."""
    wanted = {(one.volume.id, one.volume.restored) for one in plan.volumes if not one.is_global}
    return bool(wanted) and wanted <= {(one.volume.id, one.volume.restored) for one in statuses}


def restore(params: Params, check_mode: bool) -> dict[str, t.Any]:
    """Return the result of the module restore."""
    until, source = _parse_time(params["time"]) if params["time"] else 0, params["source"]
    origin = source if source in ("", BACKUP, STANDBY) else VOLUME
    if until and origin not in ("", BACKUP):
        raise OptionError(f"only backups have several times: leave out time, or source {source}")
    is_chosen = bool(until) or origin == VOLUME
    unchanged = {"changed": False, "volumes": [], "time": ""}
    with closing(_Application(params)) as application:
        statuses = fetch(application.client, VolumeList, "POST", "/inventory").volumes
        own = [one for one in statuses if one.volume.application == application.name and not one.volume.copy_of]
        if own and not (is_chosen or list_lost(own)):
            return unchanged
        request = replace(protection.make_request(application.name, RESTORE), dry_run=True, origin=origin, until=until)
        request = replace(request, source=source * (origin == VOLUME), volumes=tuple(params["volumes"]))
        plan = application.begin(request).plan
        if not (_repairs(plan, own) or (is_chosen and not _is_restored(plan, statuses))):
            return unchanged
        if not check_mode:
            application.carry_out(request.pin(plan))
    volumes = sorted({one.volume.name for one in plan.volumes})
    return {
        "changed": True,
        "volumes": volumes,
        "time": format_iso_time(plan.time),
        "diff": {"prepared": "\n".join(plan.lines)},
    }
