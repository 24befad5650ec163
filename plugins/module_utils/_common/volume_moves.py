# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""What the command ``flotilla volume`` and the modules have in common: naming a volume, and following its move."""

from __future__ import annotations

import time
from collections.abc import Callable, Sequence
from typing import Any

from .volumes import MovePlan, StandbyStatus, VolumeStatus


class MoveFailedError(Exception):
    """Why a volume has stayed on its machine."""


def matching(statuses: Sequence[VolumeStatus], name: str, machine: str, application: str = "") -> list[VolumeStatus]:
    """Return the volumes of a name; for an application also those that its compose file calls so.

    :param machine: the name of its host, or the beginning of its id; "" for any
    """
    here = [one for one in statuses if one.volume.machine.startswith(machine) or machine == one.host]
    exact = [one for one in here if one.volume.name == (name.rstrip("/") or name)]
    return exact or [one for one in here if application and one.volume.name == f"{application}_{name}"]


def choose(statuses: Sequence[VolumeStatus], name: str, machine: str, application: str = "") -> VolumeStatus:
    """Return the only one of :func:`matching`. Raises LookupError, with a sentence."""
    found = matching(statuses, name, machine, application)
    if not found:
        raise LookupError(f"{machine or 'the cluster'} has no volume {name}: see 'flotilla volume ls'")
    if found[1:]:
        raise LookupError(f"{' and '.join(one.host for one in found)} each have a {name}: say which machine is meant")
    return found[0]


def _iso_time(seconds: float) -> str:
    return time.strftime("%Y-%m-%dT%H:%M:%S+00:00", time.gmtime(seconds))


def describe(status: VolumeStatus) -> dict[str, Any]:
    """Return a volume as programs get it; the module ``volume_info`` documents the keys."""
    volume, standby = status.volume, status.standby or StandbyStatus()
    return {
        "name": volume.name,
        "application": volume.application,
        "machine": status.host,
        "machine_id": volume.machine,
        "present": status.present,
        "generation": volume.generation,
        "size": volume.size,
        "units": list(status.units),
        "last_backup": status.backup,
        "moving_to": volume.target,
        "standby": standby.host,
        "last_standby_copy": _iso_time(standby.time) if standby.host else "",
        "error": volume.error or standby.error,
        "loss": volume.loss,
        "kept_until": _iso_time(volume.kept_until) if volume.kept_until else "",
    }


def follow(
    plan: MovePlan,
    read: Callable[[], Sequence[VolumeStatus]],
    pause: Callable[[], None],
    on_stop: Callable[[], None] = lambda: None,
) -> None:
    """Return when a move has brought its volumes to the target. Raises :class:`MoveFailedError`.

    :param pause: returns when there may be news
    :param on_stop: is called once, when the units are told to stop
    """
    first, has_stopped = plan.volumes[0], False
    while True:
        statuses = {one.volume.key: one for one in read()}
        status = statuses.get(first.key)
        if status is None and (plan.target, first.name) in statuses:
            return
        if status is None or status.volume.token != first.token:
            why = f"stays on {status.host}: {status.volume.error}" if status else "was removed meanwhile"
            raise MoveFailedError(f"{first.name} {why}")
        if status.volume.stopped and not has_stopped:
            has_stopped = True
            on_stop()
        pause()
