# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""``flotilla volume``: ls, inspect, move and rm. ``cp`` is in volume_copy.py, ``restore`` in volume_restore.py."""

from __future__ import annotations

import sys
import time
from collections.abc import Sequence
from contextlib import closing
from dataclasses import replace

from ...client import wait
from ...client.errors import CtlError
from ...client.session import err, out, tell
from ...common.machine_calls import RunVolumeTasks
from ...common.machine_requests import INSPECT, MachineRequest, VolumeReport, VolumeTask
from ...common.unit.progress import Goal
from ...common.volume_moves import MoveFailedError, choose, describe, follow
from ...common.volumes import MovePlan, MoveRequest, StandbyStatus, VolumeStatus, is_folder, size_text, time_text
from ...deploy.follow import await_network
from ..fleetctl import change
from ..fleetctl.commands import COMMANDS
from ..fleetctl.table import to_json
from .context import Context, confirm
from .replicas import quietly
from .show import print_records

GONE = "it is gone from its machine"


def chosen(context: Context, name: str, machine: str) -> VolumeStatus:
    """Return the volume that a name means, on the machine with this name or id if one is given. Raises CtlError."""
    try:
        return choose(context.cluster.volume_statuses(), name, machine, context.given_name)
    except LookupError as error:
        raise CtlError(str(error)) from None


def do(context: Context, machine: str, *tasks: VolumeTask) -> Sequence[VolumeReport]:
    """Have the machine with this id carry out tasks. Raises CtlError."""
    reports = context.cluster.ask(MachineRequest.of(RunVolumeTasks(tasks), machines=[machine]))
    if not reports or reports[0].failure:
        raise CtlError(f"{reports[0].name}: {reports[0].failure}" if reports else f"machine {machine} is not present")
    return reports[0].get(RunVolumeTasks)


def measured(context: Context, statuses: Sequence[VolumeStatus]) -> list[VolumeStatus]:
    """Return the volumes with their sizes of now, where their machines answer; else with the recorded ones."""
    tasks: dict[str, list[VolumeTask]] = {}
    for one in statuses:
        if one.present:
            tasks.setdefault(one.volume.machine, []).append(VolumeTask(INSPECT, one.volume.name))
    requests = (MachineRequest.of(RunVolumeTasks(tuple(some)), machines=[machine]) for machine, some in tasks.items())
    found = {
        (report.machine, one.name): one
        for report in context.cluster.ask(*requests)
        for one in report.get(RunVolumeTasks)
    }
    found_now = []
    for status in statuses:
        report, volume = found.get(status.volume.key), status.volume
        if report and volume.used and not report.exists:
            volume = replace(volume, error=GONE)
        found_now.append(
            replace(status, volume=replace(volume, size=report.size) if report and report.size else volume)
        )
    return found_now


def _state(context: Context, status: VolumeStatus) -> str:
    volume = status.volume
    if not status.present:
        return "machine away"
    if volume.target:
        return f"moving to {context.session.short_name(volume.target)}"
    if volume.kept_until:
        return f"old copy, kept until {time_text(volume.kept_until)}"
    return "in use" if status.units else "unused"


def ls_command(context: Context) -> int:
    name = context.given_name
    statuses = measured(
        context, [one for one in context.cluster.volume_statuses() if name in ("", one.volume.application)]
    )
    rows = [
        [
            one.volume.name,
            one.volume.application,
            one.host,
            size_text(one.volume.size),
            _state(context, one),
            one.at_risk,
        ]
        for one in statuses
    ]
    headings = ["NAME", "APPLICATION", "MACHINE", "SIZE", "STATE", "LOST WITH ITS MACHINE"]
    print_records(context, [describe(one) for one in statuses], [headings, *rows])
    for one in statuses:
        standby = one.standby or StandbyStatus()
        late = "its standby copy is too old for a failover" * standby.late
        for text in (
            filter(None, (one.volume.error, standby.error, late, one.volume.loss)) if not context.as_json else ()
        ):
            err(f"{one.volume.name} on {one.host}: {text}")
    return 0


def inspect_command(context: Context) -> int:
    given = context.arguments
    statuses = measured(context, [chosen(context, name, given.machine) for name in given.names])
    sys.stdout.write(to_json([describe(one) for one in statuses]))
    return 0


def _tell_plan(plan: MovePlan, status: VolumeStatus) -> None:
    for one in plan.volumes:
        tell(f"move  {one.name}  {size_text(one.size)}  {status.host} -> {plan.host}")
    if plan.units and plan.by_snapshots:
        tell(f"{', '.join(plan.units)} will stop for the last snapshot: for 2 to 4 s beside the restart.")
    elif plan.units:
        tell(
            f"{', '.join(plan.units)} will run during the first copy, and stop for the last one: for about 2 s beside"
            f" the restart, and up to {plan.longest_pause} s if all files keep changing."
        )


def await_units(context: Context, names: Sequence[str]) -> int:
    """Return 0 once the units that are to run are up, and all machines lead to them."""
    context.set_flags(COMMANDS["start"].flags)
    units = context.session.client.units_named(set(names))
    goals = [Goal(name, unit.desired_state) for name, unit in units.items() if unit.desired_state != "inactive"]
    return quietly(lambda: change.finish(context.session, goals, "start"))


def move_command(context: Context) -> int:
    given = context.arguments
    (status,) = measured(context, [chosen(context, given.name, given.machine)])
    name, source = status.volume.name, status.volume.machine
    if given.cancel:
        context.cluster.cancel_move(source, name)
        out(f"{name} stays on {status.host}." if status.volume.target else f"{name} is not moving.")
        return 0
    target = context.session.machine(given.to).id if given.to else ""
    if target == source and not status.volume.target:
        out(f"{name} is on {status.host} already.")
        return 0
    plan = context.cluster.move_volume(MoveRequest(name, source, target, given.dry_run))
    together = [
        one for one in context.cluster.volume_statuses() if one.volume.key in {other.key for other in plan.volumes}
    ]
    sizes = {one.volume.key: one.volume.size for one in measured(context, together)} if together[1:] else {}
    sizes[status.volume.key] = status.volume.size
    _tell_plan(replace(plan, volumes=tuple(replace(v, size=sizes.get(v.key, v.size)) for v in plan.volumes)), status)
    if given.dry_run:
        out("Dry run: nothing was changed.")
        return 0
    return _follow_move(context, plan, status)


def _follow_move(context: Context, plan: MovePlan, status: VolumeStatus) -> int:
    name, stopped_at = status.volume.name, list[float]()

    def on_stop() -> None:
        stopped_at.append(time.monotonic())
        tell("The first copy is made. Stopping, and copying the rest" if plan.units else "Checking the copy")

    try:
        with closing(wait.Events(context.session.client)) as events:
            follow(plan, context.cluster.volume_statuses, lambda: events.pause({"volume"}, 5.0), on_stop)
    except KeyboardInterrupt:
        err(f"\nThe cluster goes on with the move. To end it: flotilla volume move --cancel {name}")
        raise
    except MoveFailedError as error:
        raise CtlError(str(error)) from None
    if failed := await_units(context, plan.units):
        err(f"{name} is on {plan.host} now, but not all of its units are up.")
        return failed
    if status.volume.application and plan.units:
        await_network(context.cluster, status.volume.application)
    pause = f", after a pause of {time.monotonic() - stopped_at[0]:.1f} s" if stopped_at and plan.units else ""
    out(f"{name} is on {plan.host}{pause}.")
    for folder in filter(is_folder, (one.name for one in plan.volumes)):
        out(f"{status.host} keeps its files in {folder}, which the cluster no longer uses.")
    if not plan.by_snapshots and not all(is_folder(one.name) for one in plan.volumes):
        out(f"{status.host} keeps the old copy for a day, unless it needs the room: see 'flotilla volume ls'.")
    return 0


def _loss(status: VolumeStatus) -> str:
    """Return what the removal of a volume loses."""
    volume, said = status.volume, f"{status.volume.name} on {status.host} ({size_text(status.volume.size)})"
    anew = f"; {', '.join(status.units)} will start without them" if status.units else ""
    if status.standby and status.standby.host:
        anew += f"; its standby copy goes too, which 'flotilla volume restore --standby {volume.name}' would start from"
    if not status.present or is_folder(volume.name):
        return f"{said}: the cluster forgets its data, which stay on that machine's disk{anew}"
    backup = f"a backup of {status.backup[:10]} stays" if status.backup else "the cluster knows of no backup"
    return f"{said}: its data are deleted, and {backup}{anew}"


def rm_command(context: Context) -> int:
    given = context.arguments
    statuses = measured(context, [chosen(context, name, given.machine) for name in given.names])
    for status in statuses:
        err(_loss(status))
    confirm(context, "Remove?")
    for status in statuses:
        context.cluster.remove_volume(*status.volume.key)
        out(f"{status.volume.name} is removed.")
    return 0
