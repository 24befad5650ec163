# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The commands about the whole cluster: drain, undrain, notify and web."""

from __future__ import annotations

import re
from collections.abc import Sequence

from ...client.session import out
from ...common.unit.api import error_message
from ...messages.errors import CtlError, UsageError
from ...messages.overview import NO_ALARMS
from ...messages.what_if import Effect
from ..fleetctl import machines
from ..fleetctl.commands import COMMANDS
from .context import Context
from .show import fetch_overview

#: Seconds that the command and the heartbeat may take together.
_ALARM_SECONDS = 120.0
_VARIABLES = {"command": "fleet_notify_command", "heartbeat": "fleet_heartbeat_url"}


def _predict_drain_of_gone(context: Context, name: str) -> int:
    """Exit with 1 if a replica waits for the machine with this name, as the drain would."""
    out(f"{name} is gone, so nothing would move")
    names_it = re.compile(rf"machine {re.escape(name)}(?![\w.-])").search
    replicas = ((one.name, replica) for one in fetch_overview(context, []).applications for replica in one.replicas)
    waiting = [(application, one) for application, one in replicas if one.state == "waiting" and names_it(one.reason)]
    for application, replica in waiting:
        out(f"With {name} drained, {replica.name} of {application} would go on waiting ({replica.reason})")
    return int(bool(waiting))


def _predict_drain(context: Context, ids: Sequence[str]) -> int:
    """Exit with 1 if a service would be down."""
    query = [("drain", machine) for machine in ids]
    loss = fetch_overview(context, [*query, ("volumes", "keep" if context.arguments.keep_volumes else "move")]).drain
    if loss is None:
        raise CtlError("this fleetd cannot try a drain: run site.yml")
    sentences = loss.list_sentences() or ["all that runs would go on running"]
    out("\n".join(f"With {loss.machine} drained, {text}" for text in sentences))
    return int(any(cost.effect in (Effect.WAITS, Effect.NO_ROOM) for cost in loss.costs))


def drain_command(context: Context) -> int:
    context.set_flags(COMMANDS["drain"].flags, keep_volumes=context.arguments.keep_volumes)
    session, names = context.session, context.arguments.machines
    if not context.arguments.dry_run:
        return machines.drain(session, names)
    chosen = {machine.id: machine for machine in (session.machine(text, may_be_gone=True) for text in names)}
    statuses = [
        _predict_drain_of_gone(context, one.name) for one in chosen.values() if one.id not in session.machines()
    ]
    present = [machine for machine in chosen if machine in session.machines()]
    return max([*statuses, _predict_drain(context, present) if present else 0])


def undrain_command(context: Context) -> int:
    context.set_flags(COMMANDS["undrain"].flags)
    return machines.undrain(context.session, context.arguments.machines)


def notify_command(context: Context) -> int:
    if not context.arguments.test:
        raise UsageError("give --test; 'flotilla status' lists what needs attention")
    status, results = context.session.client.exchange_within("POST", "/test-alarm", None, _ALARM_SECONDS)
    if status >= 300:
        raise CtlError(error_message(results) or f"fleetd answered {status} without a reason")
    if not results:
        raise CtlError(NO_ALARMS)
    done = {"command": "has taken a test message", "heartbeat": "has answered"}
    for kind, variable in _VARIABLES.items():
        out(f"{variable}: {results[kind] or done[kind] if kind in results else 'not set'}")
    return int(any(results.values()))
