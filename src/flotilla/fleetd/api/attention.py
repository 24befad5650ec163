# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Judges what needs attention in a cluster now. Pure.

``flotilla status``, ``status.yml`` and the page show this answer. The leader tells people of what lasts, as notices.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Sequence
from dataclasses import replace

from ...common.unit.file import runs_once
from ...messages.overview import ApplicationView, Problem, ReplicaView
from ...messages.releases import DEPLOYING, ROLLING_BACK
from ...store.model import LAUNCHED
from ..data.status import list_data_notices
from ..leader import notices as n
from ..leader.problems import list_certain
from ..leader.records import ClusterRecords
from ..releases.observe import stored_units, with_names
from ..releases.overview import list_replicas

#: The states of a replica that is down, and of one that is on its way. In all others it needs nobody.
_DOWN, _CHANGING = ("failed", "restarting", "waiting"), ("starting", "stopping", "outdated")


def _describe_notice(records: ClusterRecords, notice: n.Notice, is_wrong: bool) -> Problem:
    """A notice's subject begins with the name of its application or unit, or with the id of its machine."""
    name, _space, rest = notice.subject.partition(" ")
    problem = Problem(notice.text, notice.summary, is_wrong)
    if notice.kind == "release":
        return replace(problem, application=name)
    if notice.kind in ("unit", "job") and name in records.units:
        return replace(problem, application=records.units[name].application, unit=name, machine=rest.split(" ")[0])
    if notice.kind == "etcd" and rest == "silent":
        return replace(problem, state=rest)
    machine = records.presence.get(name)
    state = f"{rest} fault" if machine and rest in machine.faults else "gone" if rest == "gone" else ""
    if notice.kind != "machine" or not state:
        return problem
    # people know a machine by its name, while an alarm has to give its address too
    place = f"machine {n.missed(records.places.get('', {}), records).get(name)} "
    text, summary = (one.replace(place, f"machine {records.host_name(name)} ") for one in (notice.text, notice.summary))
    return Problem(text, summary, is_wrong, state, machine=name)


def _list_replica_problems(
    records: ClusterRecords, application: str, replicas: Iterable[ReplicaView], refused: Collection[tuple[str, str]]
) -> Iterator[tuple[str, Problem]]:
    """Yield each replica that is not well, with the key that its notice would have.

    :param refused: host name and unit of each state with an error
    """
    ids = {records.host_name(machine): machine for machine in records.presence}
    for one in replicas:
        is_wrong = one.state in _DOWN or (one.machine, one.unit) in refused
        is_at_work = not application and runs_once(records.units[one.unit].options)  # for systemd it is starting
        if is_wrong or (one.state in _CHANGING and not is_at_work):
            name = f"{one.name} of {application}" if application else f"unit {one.name}"
            summary = f"{name} is {one.state} on {one.machine}" if one.machine else f"{name} is {one.state}"
            text = f"{summary}: {with_names(records, one.reason)}" if one.reason else summary
            machine = ids.get(one.machine, "") if records.units[one.unit].is_global else ""
            problem = Problem(text, summary, is_wrong, one.state, application, one.unit, machine)
            yield f"unit {one.unit} {machine}".strip(), problem


def _list_ended_units(records: ClusterRecords) -> Iterator[tuple[str, Problem]]:
    """Yield each unit of no application that is to keep running and has ended, with the key of its notice."""
    for (machine, name), state in records.states.items():
        unit = records.units.get(name)
        has_ended = state.job == LAUNCHED and state.active == "inactive" and not state.error
        if has_ended and unit and unit.desired == LAUNCHED and not (unit.application or runs_once(unit.options)):
            text = f"unit {name} is inactive on {records.host_name(machine)}: 'fleetctl journal {name}' tells why"
            place = machine if unit.is_global else ""
            yield f"unit {name} {place}".strip(), Problem(text, text, True, "inactive", "", name, place)


def _may_last(records: ClusterRecords, notice: n.Notice) -> bool:
    """Whether a unit's notice may hold although the unit looks well: one that keeps crashing is up in between."""
    if (unit := records.units.get(notice.subject.partition(" ")[0])) is None:
        return False
    # machines count the crashes of applications' replicas only, and anew for each version
    states = (state for state in records.states.values() if state.name == unit.name)
    return not unit.application or any(state.crashes or state.error for state in states)


def list_problems(
    records: ClusterRecords, applications: Sequence[ApplicationView], notices: Iterable[n.Notice], now: float
) -> list[Problem]:
    """Return all that needs attention, each thing once; what is wrong comes before advice.

    :param applications: those whose replicas count, beside the units of no application
    :param notices: what people have been told of. They stay for a while after their problem was last seen
    """
    certain = list_certain(records, n.missed(records.places.get("", {}), records), records.etcd_members, now)
    found = {
        one.key: _describe_notice(records, one, not one.is_advice) for one in (*certain, *list_data_notices(records))
    }
    refused = {(records.host_name(one.machine), one.name) for one in records.states.values() if one.error}
    for application in (one for one in applications if not n.is_on_trial(records, one.name)):
        if application.releases and application.releases[0].state not in (DEPLOYING, ROLLING_BACK):
            found.update(_list_replica_problems(records, application.name, application.replicas, refused))
    found.update(_list_ended_units(records))
    plain = [one for one in stored_units(records, {""}) if not one.application]
    found.update(_list_replica_problems(records, "", list_replicas(records, plain), refused))
    seen_now = {*found, *(notice.key for notice in n.of_units(records))}
    for notice in notices:
        if notice.kind == "unit" and (notice.key in seen_now or _may_last(records, notice)):  # it has the fix
            state = found[notice.key].state if notice.key in found else ""
            found[notice.key] = replace(_describe_notice(records, notice, is_wrong=True), state=state)
        elif notice.key not in found:
            found[notice.key] = _describe_notice(records, notice, is_wrong=False)
    return sorted(found.values(), key=lambda one: not one.is_wrong)
