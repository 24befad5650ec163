# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Makes what people are shown of applications out of the registry's records. Pure."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import replace

from ...common.unit.name import is_template, name_timer
from ...common.unit.progress import FAILED, LOOPING, REFUSED, STARTING, UP, standing
from ...messages.overview import AddressView, ApplicationView, MachineView, ReleaseView, ReplicaView
from ...messages.releases import Application, Replica, StoredUnit
from ...messages.service_names import name_replica, short_name, with_replica_names
from ...plan.addresses import Address
from ..data.users import Users
from ..leader.job_notices import find_record, is_scheduled
from ..leader.notices import missed
from ..leader.records import ClusterRecords
from .observe import with_names

_STATES = {UP: "running", STARTING: "starting", LOOPING: "restarting", FAILED: "failed", REFUSED: "failed"}


def _judge(records: ClusterRecords, unit: StoredUnit, replica: Replica) -> str:
    # a global unit is not up while any of its replicas is not
    is_due = unit.state == "launched" and not unit.up and len(unit.replicas) <= 1
    ended = "stopped" if unit.is_stopped else "waiting" if is_due else "completed"
    if not replica.machine:
        return ended
    if replica.active == "deactivating" or replica.sub == "exited":
        return "exited" if replica.sub == "exited" else "stopping"
    if replica.outdated and replica.active in ("active", "reloading"):
        return "outdated"  # it does not run the image beside which it is listed
    # a back-off is part of the next start
    is_starting = replica.active == "activating" and not replica.error
    if is_starting and (replica.last_error or records.states[replica.machine, unit.name].crashes):
        return _STATES[LOOPING]
    return _STATES.get(standing(replica.active, replica.sub, replica.error), ended)


def _describe_job(view: ReplicaView, records: ClusterRecords, machine: str) -> ReplicaView:
    record, timer = find_record(records, records.units[view.unit], machine), records.units[name_timer(view.unit)]
    is_on = is_scheduled(records, view.unit)
    is_never_due = is_on and record.timer == timer.revision and not record.due
    waits = "scheduled" if machine and not is_never_due else "waiting"
    return replace(
        view,
        state="running" if record.is_running else waits if is_on else "stopped",
        reason=view.reason or "its schedule has no next time" * is_never_due,
        schedule=next((one.value for one in timer.options if one.name == "OnCalendar"), ""),
        last_run=record.last and replace(record.last, machine=records.host_name(record.last.machine)),
        next_run=record.due if is_on and record.timer == timer.revision else 0,
    )


def list_replicas(records: ClusterRecords, units: Sequence[StoredUnit]) -> Iterator[ReplicaView]:
    """Yield the replicas of an application's units. What has no container is shown only if it is not up."""
    names = {one.name for one in units}
    for unit in (one for one in units if not is_template(one.name) and (one.claims.container or not one.up)):
        for replica in sorted(unit.replicas, key=lambda one: records.host_name(one.machine)) or [Replica("")]:
            reason = replica.error or replica.last_error or ("" if unit.up else unit.reason)
            view = ReplicaView(
                name_replica(unit.application, unit.name),
                short_name(unit.application, unit.service),
                unit.name,
                _judge(records, unit, replica),
                replica.machine and records.host_name(replica.machine),
                unit.claims.image,
                with_replica_names(with_names(records, reason), unit.application, names),
            )
            is_job = unit.claims.container and name_timer(unit.name) in records.units
            yield _describe_job(view, records, replica.machine) if is_job else view


def _describe_address(application: str, one: Address) -> AddressView:
    route, service = one.route, short_name(application, one.service)
    return AddressView(service, one.url, one.host, route.port, route.target, route.protocol, route.count)


def describe_application(
    records: ClusterRecords,
    history: Application,
    units: Sequence[StoredUnit],
    addresses: Sequence[Address],
    has_data: bool,
) -> ApplicationView:
    """Return an application with these units and addresses. The times of its copies are those of copies that exist."""
    name, backup = history.name, records.get_protection(history.name).backup
    copies = [one.time for one in records.snapshots.values() if one.application == name and one.is_copy]
    releases = (
        ReleaseView(
            *(one.number, one.state, one.created, one.author, one.commit, one.summary(name), one.message),
            is_current=one == history.current,
            verdict=one.finding,
            evidence=one.verdict.evidence,
            needs_attention=one.needs_attention,
        )
        for one in reversed(history.releases)
    )
    return ApplicationView(
        name,
        tuple(releases),
        tuple(list_replicas(records, units)),
        tuple(_describe_address(name, one) for one in addresses),
        int(backup.time) if backup else 0,
        int(max(copies, default=0)),
        has_data,
        history.clone.source if history.clone else "",
    )


def _list_busy(records: ClusterRecords) -> set[str]:
    """Return the ids of the machines that have units, or data that a drain has yet to take from them."""
    busy = {one.machine for one in records.states.values()}
    # between the stop of a replica and the end of its volume's move, no unit shows that something is left
    busy |= {one.machine for one in records.volumes.values() if one.move or one.fails_drain}
    if vacated := set(filter(records.is_vacated, records.presence.keys() - busy)):
        users = Users(records)
        busy |= vacated & {own.copy.machine for own in users.protected.values() if own.copy}
        busy |= {machine for machine in vacated if any(users.plan_drain(machine))}
    return busy


def list_machines(records: ClusterRecords) -> list[MachineView]:
    """Return the machines that are present or missed, by name."""
    running = (one for one in records.states.values() if one.active == "active" and one.name in records.units)
    counts, present = (
        Counter(one.machine for one in running if records.units[one.name].claims.container),
        records.machines(),
    )
    machines, busy = [], _list_busy(records)
    for machine, place in missed(records.places.get("", {}), records).items():
        one = present.get(machine)
        drain = "draining" if machine in busy else "drained"
        state = "gone" if one is None else "faulty" if one.faults else drain if one.draining else "ready"
        machines.append(
            MachineView(machine, records.host_name(machine), place.rpartition("/")[2], state, counts[machine])
        )
    return sorted(machines, key=lambda one: (one.name, one.id))
