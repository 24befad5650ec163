# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""What the command ``flotilla volume`` and the modules have in common: naming a volume, and following its move."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Any

from .errors import CtlError
from .verdict import format_iso_time
from .volumes import BACKUP, RECORDED, STANDBY, MovePlan, StandbyStatus, VolumeStatus, advise_on_loss


def matching(statuses: Sequence[VolumeStatus], name: str, machine: str, application: str = "") -> list[VolumeStatus]:
    """Return the volumes of a name; for an application also those that its compose file calls so.

    :param machine: the name of its host, or the beginning of its id; "" for any
    """
    here = [one for one in statuses if one.volume.machine.startswith(machine) or machine == one.host]
    exact = [one for one in here if one.volume.name == (name.rstrip("/") or name)]
    return exact or [one for one in here if application and one.volume.name == f"{application}_{name}"]


def choose(statuses: Sequence[VolumeStatus], name: str, machine: str, application: str = "") -> VolumeStatus:
    """Return the only one of :func:`matching`, or the only one with a record. Raises CtlError."""
    found = matching(statuses, name, machine, application)
    found = [one for one in found if one.kind == RECORDED] or found
    if not found:
        raise CtlError(f"{machine or 'the cluster'} has no volume {name}: see 'flotilla volume ls'")
    if found[1:]:
        raise CtlError(f"{' and '.join(one.host for one in found)} each have a {name}: say which machine is meant")
    return found[0]


def list_problems(status: VolumeStatus) -> list[str]:
    """Return what is wrong with a volume or its copies, a sentence each."""
    volume, standby = status.volume, status.standby or StandbyStatus()
    texts = [
        f"it is gone from its machine: {advise_on_loss(volume.name, volume.application)}" * volume.missing,
        volume.error,
        standby.error,
        standby.warning,
        "its standby copy is too old for a failover" * standby.late,
        status.backup_error,
        *(
            f"the verification of its {kind} has failed: {one.error}"
            for kind, one in status.verified.items()
            if one.error
        ),
    ]
    return list(filter(None, texts))


def describe(status: VolumeStatus) -> dict[str, Any]:
    """Return a volume as programs get it; the module ``volume_info`` documents the keys."""
    volume, standby = status.volume, status.standby or StandbyStatus()
    verified = {kind: one.time for kind, one in status.verified.items() if not one.error}
    return {
        "name": volume.name,
        "kind": status.kind,
        "application": volume.application,
        "machine": status.host,
        "machine_id": volume.machine,
        "present": status.present,
        "missing": volume.missing,
        "generation": volume.generation,
        "size": volume.size,
        "units": list(status.units),
        "last_backup": format_iso_time(status.backup),
        "backup_verified": format_iso_time(verified.get(BACKUP, 0)),
        "moving_to": volume.move.target if volume.move else "",
        "standby": standby.host if standby.ready else "",
        "last_standby_copy": format_iso_time(standby.time),
        "standby_verified": format_iso_time(verified.get(STANDBY, 0)),
        "error": "; ".join(list_problems(status)),
        "loss": volume.loss,
        "kept_until": format_iso_time(volume.kept_until),
        "copy_of": volume.copy_of,
    }


def follow(
    plan: MovePlan,
    read: Callable[[], Sequence[VolumeStatus]],
    pause: Callable[[], None],
    on_stop: Callable[[], None] = lambda: None,
) -> None:
    """Return when a move has brought its volumes to the target. Raises CtlError.

    :param pause: returns when there may be news
    :param on_stop: is called once, when the units are told to stop
    """
    first, has_stopped = plan.volumes[0], False
    while True:
        statuses = {one.volume.key: one for one in read() if one.kind == RECORDED}
        status = statuses.get(first.key)
        if status is None and (plan.target, first.name) in statuses:
            return
        if status is None or not (first.move and status.volume.is_in_move(first.move.token)):
            why = f"stays on {status.host}: {status.volume.error}" if status else "was removed meanwhile"
            raise CtlError(f"{first.name} {why}")
        if status.volume.is_stopped and not has_stopped:
            has_stopped = True
            on_stop()
        pause()
