# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Names and describes volumes, and follows their moves: for ``flotilla volume`` and Ansible."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Any

from ..client.applications import Cluster
from ..client.wait import Waiter
from ..common.unit.progress import Goal
from ..common.unit.records import with_names
from ..messages.errors import CtlError
from ..messages.service_names import name_in_cluster
from ..messages.times import format_iso_time
from ..messages.volumes import BACKUP, RECORDED, STANDBY, MovePlan, StandbyStatus, VolumeStatus
from .data_operations import Deadline, read_patiently
from .follow import await_network
from .reachability import await_addresses_after_move
from .replicas import AwaitGoals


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


def list_lost(own: Sequence[VolumeStatus]) -> set[tuple[str, str]]:
    """Return the keys of an application's lost volumes that services wait for; if it is down, of all but copies."""
    is_down = not any(one.units for one in own)
    lost = (row for row in own if row.kind == RECORDED and row.is_lost)
    return {row.volume.key for row in lost if row.is_awaited or (is_down and not row.volume.copy_of)}


def describe(status: VolumeStatus) -> dict[str, Any]:
    """Return a volume as programs get it; the module ``volume_info`` documents the keys."""
    volume, standby = status.volume, status.standby or StandbyStatus()
    verified = {kind: verdict.time for kind, verdict in status.verified.items() if verdict.is_proved}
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
        "standby": standby.host if standby.verdict.is_proved else "",
        "standby_verdict": standby.verdict.describe(),
        "loses_no_commit": standby.verdict.is_proved and volume.name in standby.lossless,
        "recovery_windows": [window.describe() for window in status.windows],
        "last_standby_copy": format_iso_time(standby.time),
        "standby_verified": format_iso_time(verified.get(STANDBY, 0)),
        "verifications": {kind: verdict.describe() for kind, verdict in status.verified.items()},
        "error": "; ".join(status.problems),
        "loss": volume.loss,
        "kept_until": format_iso_time(volume.kept_until),
        "copy_of": volume.copy_of,
    }


def poll_units(cluster: Cluster, deadline: Deadline, goals: Sequence[Goal]) -> None:
    """Wait as :data:`AwaitGoals` does, for any units, over a transport that has no events."""
    outcomes = Waiter(cluster.fleet, 0, lambda *_: None, deadline.check).wait([*goals])
    if errors := [outcome.text for outcome in outcomes if not outcome.ok]:
        raise CtlError(with_names("\n".join(errors), cluster.fleet.machines()))


def _await_arrival(
    cluster: Cluster, plan: MovePlan, deadline: Deadline, pause: Callable[[], None], on_stop: Callable[[], None]
) -> None:
    first, has_stopped = plan.volumes[0], False
    while True:
        rows = read_patiently(cluster.volume_statuses, deadline, f"{first.name} is not on {plan.host} yet")
        statuses = {row.volume.key: row for row in rows if row.kind == RECORDED}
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


def follow_move(
    cluster: Cluster,
    plan: MovePlan,
    deadline: Deadline,
    await_goals: AwaitGoals,
    pause: Callable[[], None],
    on_stop: Callable[[], None] = lambda: None,
) -> list[str]:
    """Return warnings when a move's volumes are on the target, and its units are up and answer. Raises CtlError.

    :param pause: returns when there may be news of volumes
    :param on_stop: is called once, when the units are told to stop
    """
    _await_arrival(cluster, plan, deadline, pause, on_stop)
    units = [unit for unit in cluster.fleet.units_named(set(plan.units)).values() if unit.desired_state != "inactive"]
    try:
        await_goals(
            [Goal(unit.name, unit.desired_state, replica=name_in_cluster(unit), only_moves=True) for unit in units]
        )
    except CtlError as error:
        raise CtlError(
            f"{error}\n{plan.volumes[0].name} is on {plan.host} now, but not all of its replicas are up."
        ) from None
    warnings, has_started = [], any(unit.desired_state == "launched" for unit in units)
    for application in sorted({volume.application for volume in plan.volumes} - {""}) if units else ():
        await_network(cluster, application)
        warnings += await_addresses_after_move(cluster, application, seconds=deadline.left) if has_started else []
    return warnings
