# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The commands that only show: ps, ls and history."""

from __future__ import annotations

import sys
import time
from collections.abc import Mapping, Sequence
from dataclasses import asdict

from ...client.service_names import short_name
from ...client.session import out
from ...common.releases import ReleaseStatus, Replica, StoredUnit
from ...common.unit.name import is_template
from ...common.unit.progress import FAILED, LOOPING, REFUSED, STARTING, UP, standing
from ...common.volumes import time_text
from ..fleetctl.table import render, to_json
from .context import Context

_STATES = {UP: "running", STARTING: "starting", LOOPING: "restarting", FAILED: "failed", REFUSED: "failed"}


def print_records(context: Context, records: Sequence[Mapping[str, object]], rows: Sequence[Sequence[object]]) -> None:
    """Print records as JSON, or else the rows, of which the first has the headings."""
    sys.stdout.write(
        to_json(records) if context.as_json else render([[str(cell or "-") for cell in row] for row in rows])
    )


def _state(unit: StoredUnit, replica: Replica) -> str:
    is_due = not unit.up and len(unit.replicas) <= 1  # a global unit is not up while any of its replicas is not
    ended = "stopped" if unit.state != "launched" else "waiting" if is_due else "completed"
    if not replica.machine:
        return ended
    if replica.active == "deactivating" or replica.sub == "exited":
        return "exited" if replica.sub == "exited" else "stopping"
    if replica.outdated and replica.active in ("active", "reloading"):
        return "outdated"  # it does not run the image beside which it is listed
    if replica.last_error:  # a back-off is part of the next start
        return _STATES[LOOPING]
    return _STATES.get(standing(replica.active, replica.sub, replica.error), ended)


def ps_command(context: Context) -> int:
    state, services = context.state, context.services(context.arguments.services)
    records = [
        {
            "service": short_name(context.name, unit.service),
            "unit": unit.name,
            "machine": state.machine_name(replica.machine),
            "state": _state(unit, replica),
            "image": unit.claims.image,
            "reason": replica.error or replica.last_error or ("" if unit.up else unit.reason),
        }
        for unit in state.own_units
        if unit.service in services and not is_template(unit.name)
        # timers and proxies are of interest only when something is wrong with them
        if unit.claims.container or not unit.up
        for replica in sorted(unit.replicas, key=lambda one: state.machine_name(one.machine)) or [Replica("")]
    ]
    columns = [
        "service",
        "unit",
        "machine",
        "state",
        "image",
        *(["reason"] if any(one["reason"] for one in records) else []),
    ]
    print_records(
        context, records, [[name.upper() for name in columns], *([one[name] for name in columns] for one in records)]
    )
    return 0


def _when(status: ReleaseStatus) -> str:
    return time.strftime("%Y-%m-%d %H:%M", time.localtime(status.created))


def ls_command(context: Context) -> int:
    summaries = context.cluster.applications()
    records = [
        {
            "name": one.name,
            "release": one.latest.number,
            "state": one.latest.state,
            "created": one.latest.created,
            "units_up": one.up,
            "units": one.units,
            "clone_of": one.clone_of,
            "expires": one.expires,
        }
        for one in summaries
    ]
    rows = [
        [one.name, f"{one.up}/{one.units}", one.latest.number, one.latest.state, _when(one.latest)] for one in summaries
    ]
    rows.insert(0, ["NAME", "UNITS UP", "RELEASE", "STATE", "CREATED"])
    if any(one.clone_of for one in summaries):
        clones = (one.clone_of + f", until {time_text(one.expires)}" * bool(one.expires) for one in summaries)
        rows = [[*row, cell] for row, cell in zip(rows, ["CLONE OF", *clones], strict=True)]
    print_records(context, records, rows)
    return 0


def history_command(context: Context) -> int:
    history = context.state.application
    records = [
        {
            **{key: value for key, value in asdict(one).items() if key not in ("token", "progress", "seen")},
            "current": one == history.current,
        }
        for one in history.releases
    ]
    rows = [
        [
            f"{one.number}{' *' * (one == history.current)}",
            one.state,
            _when(one),
            one.author,
            one.commit[:8] + one.commit[40:],
            one.summary(history.name),
        ]
        for one in history.releases
    ]
    print_records(context, records, [["RELEASE", "STATE", "CREATED", "BY", "COMMIT", "CHANGES"], *rows])
    if (latest := history.latest) and latest.message and not context.as_json:
        out("\n  ".join([f"\nRelease {latest.number}: {latest.message}{latest.migrations_note}", *latest.logs]))
    return 0
