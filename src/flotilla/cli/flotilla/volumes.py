# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""``flotilla volume``: ls, inspect, move and rm. ``cp`` is in volume_copy.py."""

from __future__ import annotations

import sys
import time
from collections.abc import Sequence
from contextlib import closing
from functools import partial

from ...client import wait
from ...client.running_jobs import await_runs
from ...client.session import err, out, tell
from ...deploy.data_operations import Deadline
from ...deploy.volumes import choose, describe, follow_move
from ...messages.errors import CtlError
from ...messages.service_names import name_replicas
from ...messages.times import time_text
from ...messages.verdict import Verdict
from ...messages.volumes import (
    BACKUP,
    GLOBAL,
    RECORDED,
    STANDBY,
    UNMANAGED,
    MoveKind,
    MovePlan,
    MoveRequest,
    StandbyStatus,
    VolumeStatus,
    is_folder,
    size_text,
)
from ..fleetctl.table import to_json
from .context import Context, confirm
from .replicas import await_goals
from .show import format_minute, print_records


def chosen(context: Context, statuses: Sequence[VolumeStatus], name: str, machine: str) -> VolumeStatus:
    """Return the volume that a name means, on the machine with this name or id if one is given. Raises CtlError."""
    is_listed = not machine or any(machine == one.host or one.volume.machine.startswith(machine) for one in statuses)
    found = None if is_listed else context.session.find_machine(machine, may_be_gone=True)
    return choose(statuses, name, found.id if found else machine, context.given_name)


def take_inventory(context: Context) -> Sequence[VolumeStatus]:
    """Return all data as the machines have them now; of one that does not answer, as it last reported them."""
    listing = context.cluster.take_inventory()
    for failure in listing.failures:
        err(f"warning: a machine has not said what it has now: {failure}")
    return listing.volumes


def _choose_all(context: Context) -> list[VolumeStatus]:
    statuses, given = take_inventory(context), context.arguments
    return [chosen(context, statuses, name, given.machine) for name in given.names]


def _describe_state(context: Context, status: VolumeStatus) -> str:
    volume = status.volume
    if status.is_lost:
        return "lost" if status.present else "machine away"
    if volume.move and volume.move.kind is MoveKind.POOL:
        return "moving into the pool"
    if volume.move:
        return f"moving to {context.session.host(volume.move.target) or volume.move.target}"
    if volume.kept_until:
        return f"old copy, kept until {time_text(volume.kept_until)}"
    if status.kind == STANDBY and status.standby:
        return f"copy of {time_text(status.standby.time)}"
    if status.units:
        return "in use, global" if status.kind == GLOBAL else "in use"
    return "set aside" if volume.copy_of else "unmanaged" if status.kind == UNMANAGED else "unused"


def _describe_size(status: VolumeStatus) -> str:
    """A standby copy has the size of its volume's record, which may be gone."""
    return "unknown" if status.kind == STANDBY and not status.volume.size else size_text(status.volume.size)


def _describe_verdict(verdict: Verdict) -> str:
    if verdict.is_proved:
        return format_minute(verdict.time)
    return "starts, data not checked" if verdict.time and not verdict.has_failed else verdict.finding


def _describe_verifications(status: VolumeStatus) -> str:
    """Return when each copy of a volume was last proved, or else what is known of it."""
    having = {STANDBY: status.standby and status.standby.host, BACKUP: status.backup}
    results = {kind: "never" for kind in having if having[kind]}
    results |= {kind: _describe_verdict(verdict) for kind, verdict in status.verified.items()}
    return ", ".join(f"{kind} {results[kind]}" for kind in having if kind in results)


def ls_command(context: Context) -> int:
    statuses = take_inventory(context)
    # a volume of the same name on another machine concerns the application too
    names = {one.volume.name for one in statuses if context.given_name in ("", one.volume.application)}
    statuses = [one for one in statuses if one.volume.name in names]
    rows = [
        [
            *(one.volume.name, one.volume.application, one.host, _describe_size(one)),
            *(_describe_state(context, one), one.at_risk, _describe_verifications(one)),
        ]
        for one in statuses
    ]
    headings = ["NAME", "APPLICATION", "MACHINE", "SIZE", "STATE", "LOST WITH ITS MACHINE", "VERIFIED"]
    print_records(context, [describe(one) for one in statuses], [headings, *rows])
    notes: dict[tuple[str, str], list[str]] = {}
    for one in () if context.as_json else statuses:
        untried = (f"its {kind} is not verified, as {v.evidence}" for kind, v in one.verified.items() if not v.time)
        for text in filter(None, (*one.problems, *untried, one.volume.loss)):
            notes.setdefault((one.host, text), []).append(one.volume.name)
    for (host, text), concerned in notes.items():
        err(f"{', '.join(concerned)} on {host}: {text}")
    return 0


def inspect_command(context: Context) -> int:
    sys.stdout.write(to_json([describe(one) for one in _choose_all(context)]))
    return 0


def _tell_plan(plan: MovePlan, status: VolumeStatus) -> None:
    for one in plan.volumes:
        tell(f"move  {one.name}  {size_text(one.size)}  {status.host} -> {plan.host}")
    if plan.awaits_backup:
        tell("The move waits for the end of a backup that has begun.")
    users = name_replicas(status.volume.application, plan.units)
    if plan.units and plan.by_snapshots:
        tell(f"{users} will stop for the last snapshot: for 2 to 4 s beside the restart.")
    elif plan.units:
        tell(
            f"{users} will run during the first copy, and stop for the last one: for about 2 s beside"
            f" the restart, and up to {plan.longest_pause} s if all files keep changing."
        )


def move_command(context: Context) -> int:
    given = context.arguments
    status = chosen(context, context.cluster.volume_statuses(), given.name, given.machine)
    name, source = status.volume.name, status.volume.machine
    if status.kind != RECORDED:
        raise CtlError(f"{name} is no volume by which services are placed, and does not move: use 'flotilla volume cp'")
    if given.cancel:
        context.cluster.cancel_move(source, name)
        out(f"{name} stays on {status.host}." if status.volume.move else f"{name} is not moving.")
        return 0
    target = context.session.machine(given.to).id if given.to else ""
    if target == source and not status.volume.move:
        out(f"{name} is on {status.host} already.")
        return 0
    if not (given.dry_run or status.volume.move):
        await_runs(context.cluster, [source], tell, status.volume.application)
    context.cluster.take_inventory(source)  # for the sizes
    plan = context.cluster.move_volume(MoveRequest(name, source, target, given.dry_run))
    _tell_plan(plan, status)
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
            await_news = partial(events.pause, {"volume"}, 5.0)
            await_up = partial(await_goals, context)
            for text in follow_move(context.cluster, plan, Deadline(), await_up, await_news, on_stop):
                err(f"warning: {text}")
    except KeyboardInterrupt:
        err(f"\nThe cluster goes on with the move. To end it: flotilla volume move --cancel {name}")
        raise
    pause = f", after a pause of {time.monotonic() - stopped_at[0]:.1f} s" if stopped_at and plan.units else ""
    out(f"{name} is on {plan.host}{pause}.")
    for folder in filter(is_folder, (one.name for one in plan.volumes)):
        out(f"{status.host} keeps its files in {folder}, which the cluster no longer uses.")
    if not plan.by_snapshots and not all(is_folder(one.name) for one in plan.volumes):
        out(f"{status.host} keeps the old copy for a day, unless it needs the room: see 'flotilla volume ls'.")
    return 0


def _describe_loss(status: VolumeStatus) -> str:
    """Return what the removal of a row of ``volume ls`` loses."""
    volume, standby = status.volume, status.standby or StandbyStatus()
    said = f"{volume.name} on {status.host} ({_describe_size(status)})"
    if status.kind == STANDBY:
        return f"{said}: the standby copy of {time_text(standby.time)} is deleted"
    if not status.present or (is_folder(volume.name) and not volume.copy_of):
        parts = ["its data stay on that machine's disk, and no service waits for them"]
    else:
        parts = ["what is left of it is deleted" if volume.missing else "its data are deleted"]
    if standby.host:
        parts.append(f"its standby copy on {standby.host} {'is kept' if status.is_lost else 'goes too'}")
    parts.append(
        f"the backup of {time_text(status.backup)} stays" if status.backup else "the cluster knows of no backup"
    )
    if status.units:
        effect = "will start without them" if status.is_lost else "uses it, so this is refused unless it is empty"
        parts.append(f"{name_replicas(status.volume.application, status.units)} {effect}")
    return f"{said}: {'; '.join(parts)}"


def rm_command(context: Context) -> int:
    statuses = _choose_all(context)
    for status in statuses:
        err(_describe_loss(status))
    confirm(context, "Remove?")
    for status in statuses:
        context.cluster.remove_volume(*status.volume.key)
        out(f"{status.volume.name} is removed.")
    return 0
