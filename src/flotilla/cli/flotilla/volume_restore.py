# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""``flotilla volume restore``: from backups, in place or on another machine, or from a standby copy."""

from __future__ import annotations

from contextlib import closing
from dataclasses import replace
from datetime import datetime

from ...client import wait
from ...client.errors import CtlError, UnreachableError, UsageError
from ...client.restores import judge_restore
from ...client.session import err, out
from ...common.backups import parse_moment
from ...common.machine_requests import COPY_SECONDS, RESTORE, VolumeTask
from ...common.volume_moves import MoveFailedError, follow
from ...common.volumes import BACKUP, STANDBY, MovePlan, MoveRequest, VolumeStatus, time_text
from .context import Context, confirm
from .volumes import GONE, await_units, chosen, do, measured


def _moment(text: str) -> str:
    try:
        return parse_moment(text).isoformat() if text else ""
    except ValueError:
        raise UsageError(f"--time is {text!r}: give one such as 2026-12-20T10:00, or with its zone +01:00") from None


def _refuse_other_writers(context: Context, status: VolumeStatus) -> None:
    if refusal := judge_restore(context.session, status.saved_by, status.volume.machine):
        raise CtlError(refusal)


def _in_place(context: Context, status: VolumeStatus, moment: str) -> None:
    name, machine = status.volume.name, status.volume.machine
    units = context.session.client.units_named(set(status.units))
    _refuse_other_writers(context, status)
    task = VolumeTask(RESTORE, name, source=moment, units=(status.saved_by,))
    (found,) = do(context, machine, task)
    err(f"The volumes of {status.saved_by} get the data of {found.text}. What they have is saved as one more backup.")
    confirm(context, "Restore?")
    _refuse_other_writers(context, status)  # the question may have been open for long
    do(context, machine, replace(task, final=True))
    if units[status.saved_by].desired_state != "launched":
        out(f"{name} is restored when {status.saved_by} starts: run 'flotilla start'.")
        return
    context.cluster.restart(status.saved_by, machine, COPY_SECONDS)
    # else one that was made later would be the newest, and come back with another machine
    context.cluster.restart(status.saved_by.replace("@", "-backup@"), machine, COPY_SECONDS)
    out(f"{name} has the data of {found.text}.")


def _elsewhere(context: Context, status: VolumeStatus, origin: str, moment: str) -> MovePlan:
    """Have another machine take a volume's group over, and return before its units are up."""
    request = MoveRequest(status.volume.name, status.volume.machine, dry_run=True, origin=origin, until=moment)
    plan = context.cluster.move_volume(request)
    names, copy = ", ".join(one.name for one in plan.volumes), status.standby
    source = f"the standby copy of {time_text(copy.time)}" if copy and origin == STANDBY else "their backups"
    known = f"the newest is of {status.backup}" if status.backup else "the cluster knows of none, so there may be none"
    newest = f" ({known})" * (origin == BACKUP)
    err(f"{names} will be on {plan.host}, with the data of {source}{newest}. {status.host} keeps what it has.")
    confirm(context, "Restore?")
    plan = context.cluster.move_volume(replace(request, target=plan.target, dry_run=False))
    try:
        with closing(wait.Events(context.session.client)) as events:
            follow(plan, context.cluster.volume_statuses, lambda: events.pause({"volume"}, 5.0))
    except MoveFailedError as error:
        raise CtlError(str(error)) from None
    return plan


def _has_newer_copy(context: Context, status: VolumeStatus) -> bool:
    """Whether a standby copy that is newer than the last backup could be started from now."""
    saved = datetime.fromisoformat(status.backup).timestamp() if status.backup else 0.0
    if not status.standby or status.standby.time <= saved:
        return False
    try:
        context.cluster.move_volume(
            MoveRequest(status.volume.name, status.volume.machine, dry_run=True, origin=STANDBY)
        )
    except UnreachableError:
        raise
    except CtlError:  # its machine is away too
        return False
    return True


def _restore(context: Context, status: VolumeStatus, moment: str) -> list[str]:
    """Return the units that have yet to come up for it."""
    name = status.volume.name
    if context.arguments.standby or (context.arguments.lost and not moment and _has_newer_copy(context, status)):
        return list(_elsewhere(context, status, STANDBY, "").units)
    if context.arguments.lost and status.may_be_left and not (status.present or moment):
        return list(status.units)  # the leader has yet to give them another machine
    if status.standby and status.standby.host:
        err(f"{name} has a standby copy of {time_text(status.standby.time)}: --standby starts from that.")
    if not status.saved_by:
        hint = f"bring data with 'flotilla volume cp', or give them up with 'flotilla volume rm {name}'"
        raise CtlError(f"no service that uses {name} has backups of it: {hint}")
    if status.present:
        _in_place(context, status, moment)
        return []
    # the others start once this one has restored their volumes
    plan = _elsewhere(context, status, BACKUP, moment)
    return [one.saved_by for one in context.cluster.volume_statuses() if one.saved_by in plan.units]


def _lost(context: Context) -> list[VolumeStatus]:
    own = [
        one
        for one in context.cluster.volume_statuses()
        if one.units and context.given_name in ("", one.volume.application)
    ]
    return [one for one in measured(context, own) if not one.present or one.volume.error == GONE]


def restore_command(context: Context) -> int:
    given, units, errors = context.arguments, list[str](), list[str]()
    moment = _moment(given.time)
    if moment and given.standby:
        raise UsageError("a standby copy has one time only: leave out --time or --standby")
    if given.name:
        units += _restore(context, chosen(context, given.name, given.machine), moment)
    tried = set[tuple[str, str]]()
    # one may bring others along, so they are listed anew each time
    while given.lost and (status := next((one for one in _lost(context) if one.volume.key not in tried), None)):
        tried.add(status.volume.key)
        try:
            units += _restore(context, status, moment)
        except CtlError as error:
            errors.append(str(error))
    failed = await_units(context, units) if units else 0
    if errors:
        raise CtlError("\n".join(errors))
    if units and not failed:
        out(f"Restored: {', '.join(sorted(set(units)))}")
    return failed
