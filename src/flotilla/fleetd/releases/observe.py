# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Reads the units of applications, and how they are doing, out of the registry's records. Pure."""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterable, Mapping
from dataclasses import replace
from typing import Any

from ...common.network import Peer
from ...common.unit import records as api_records
from ...common.unit.actions import Action, Failure, Observation, judge
from ...common.unit.file import Requirements
from ...common.unit.progress import DONE, ENDED, has_failed
from ...messages.releases import ClusterMachine, Replica, StoredUnit
from ...messages.service_names import name_replica
from ...store.model import INACTIVE, LAUNCHED, LOADED, Target, Unit, UnitState
from ..data.migrations import list_pending
from ..leader.exits import has_exited
from ..leader.records import ClusterRecords


class _Record(api_records.Unit):
    """A unit as the API shows it. The ``stored`` one has worked out its hash and its needs once for all readers."""

    stored: Unit

    @property
    def hash(self) -> str:
        return self.stored.hash

    @property
    def needs(self) -> Requirements:
        return self.stored.needs


def _record(records: ClusterRecords, unit: Unit) -> api_records.Unit:
    target = records.targets.get(unit.name) or Target()
    state = records.states.get((target.machine, unit.name))
    reason = target.reason_for(unit)
    record = _Record(unit.name, unit.options, unit.desired, state.job if state else INACTIVE, target.machine, reason)
    record.stored = unit
    return record


def _pick_error(state: UnitState, unit: Unit | None) -> str:
    """Return a state's error, or "" if it is about an earlier revision: a busy machine is late to try the new one."""
    return "" if unit and 0 < state.error_revision < unit.revision else state.error


def _is_unstarted(state: UnitState, unit: Unit) -> bool:
    """Whether a machine has yet to start a launched unit. A job that runs again has the same hash as its last run."""
    return state.job == LOADED or (unit.is_job and (state.done or state.error_revision) not in (0, unit.revision))


def observe(records: ClusterRecords, names: Collection[str]) -> Observation:
    """Return what the API would say of these units, and of all machines."""
    units = {name: _record(records, records.units[name]) for name in names if name in records.units}
    launched = {name for name, unit in units.items() if unit.desired_state == LAUNCHED}
    states = [
        api_records.UnitState(
            *(name, machine, state.hash, state.load, state.active, state.sub),
            error=_pick_error(state, records.units.get(name)),
            digest=state.digest,
            unstarted=name in launched and _is_unstarted(state, records.units[name]),
            updating=records.is_updating(state),
        )
        for (machine, name), state in records.states.items()
        if name in names
    ]
    machines = [
        api_records.Machine(one.id, one.ip, one.metadata, one.draining, name=one.name)
        for one in records.machines().values()
    ]
    return Observation(units, states, machines)


def ends_running_job(records: ClusterRecords, step: Iterable[Action]) -> bool:
    """Whether a step replaces or removes a job that runs, which its machine lets finish first."""
    jobs = {
        one.name: Unit(one.name, one.options).hash
        for one in step
        if one.before and Unit(one.name, one.before.options).is_job
    }
    return any(
        one.active == "activating" and jobs.get(one.name, one.hash) != one.hash for one in records.states.values()
    )


def meets_running_update(records: ClusterRecords, step: Iterable[Action]) -> bool:
    """Whether a machine is updating a unit of a step that is not stored yet. It finishes that update first."""
    names = {one.name for one in step}
    return any(one.name in names and records.is_updating(one) for one in records.states.values())


def list_failed(records: ClusterRecords, step: Iterable[Action]) -> list[tuple[str, str]]:
    """Return machine and name of each replica that a step leaves as it is, and that is down for good. No job is one."""
    kept = {one.name: Unit(one.name, one.options) for one in step if (one.kind, one.state) == ("none", LAUNCHED)}
    failed = (one for one in records.states.values() if (one.job, one.active) == (LAUNCHED, "failed"))
    pairs = ((one, kept[one.name]) for one in failed if one.name in kept)
    return [(one.machine, one.name) for one, unit in pairs if unit.hash == one.hash and not unit.is_job]


def describe_late_failure(application: str, unit: str, machine: str, what: str) -> Failure:
    """Return the failure of a replica that was up; ``what`` it did is a verb in the past."""
    text = f"Replica {name_replica(application, unit)} {what} on machine {machine} after it had come up"
    return Failure(text, unit, machine)


def list_exited(records: ClusterRecords, units: Iterable[Unit]) -> set[str]:
    """Return the names of those units whose replicas have all exited with 0, also on a machine that is lost."""
    states: dict[str, list[UnitState]] = {}
    for state in records.states.values():
        states.setdefault(state.name, []).append(state)
    return {
        one.name for one in units if has_exited(one, states.get(one.name, ()), records.targets.get(one.name, Target()))
    }


def find_exit(records: ClusterRecords, names: Collection[str]) -> Failure | None:
    """Return the failure of one of these replicas that has exited with 0, and stays so."""
    for one in records.states.values():
        if one.name in names and one.name in records.units and one.sub == "exited":
            return describe_late_failure(records.units[one.name].application, one.name, one.machine, "exited")
    return None


class FailureDetector:
    """Finds the failures of replicas between one reading of their states and the next.

    A machine does not write each state that a unit goes through, so a short crash may show only in ``crashes``. The
    crashes in the states that it is made with were tries to come up, and do not count; what is down in them does.
    """

    def __init__(self, states: Iterable[UnitState]) -> None:
        self._crashes = {(state.machine, state.name): state.crashes for state in states}
        self._down: set[tuple[str, str]] = set()

    def detect(self, states: Iterable[UnitState]) -> list[tuple[UnitState, int]]:
        """Return the state of each replica that has failed since the last call, with how often it has."""
        found, was_down, self._down = [], self._down, set()
        for state in sorted(states, key=lambda one: (one.machine, one.name)):
            key = state.machine, state.name
            count = state.crashes - self._crashes.get(key, 0)  # below 0 after a restart of the machine's fleetd
            self._crashes[key] = state.crashes
            if has_failed(state.active, state.sub) or state.unhealthy:
                self._down.add(key)
                count = max(count, int(key not in was_down))
            if count > 0:
                found.append((state, count))
        return found


def with_names(records: ClusterRecords, text: str) -> str:
    """Return a sentence with host names in place of machine ids."""
    for machine_id, place in records.places.get("", {}).items():
        text = text.replace(machine_id, place.partition("/")[0])
    for machine in records.presence.values():
        text = text.replace(machine.id, machine.name or machine.id[:8])
    return text


def _replica(state: UnitState, wanted_hash: str) -> Replica:
    is_outdated = state.hash != wanted_hash or state.updating
    return Replica(
        state.machine, state.active, state.sub, state.error, is_outdated, state.last_error, state.keeps_failing
    )


def _describe(records: ClusterRecords, unit: Unit, replicas: tuple[Replica, ...], **standing: Any) -> StoredUnit:
    target, options = records.targets.get(unit.name), unit.options if unit.application else ()
    return StoredUnit(
        *(unit.name, unit.desired, options, unit.application, unit.service),
        replicas=replicas,
        last_machine=target.last_machine if target else "",
        claims=unit.claims,
        **standing,
    )


def stored_units(records: ClusterRecords, applications: Collection[str]) -> tuple[StoredUnit, ...]:
    """Return the units of these applications by name, with how they are doing."""
    seen = observe(records, {name for name, unit in records.units.items() if unit.application in applications})
    states: dict[str, list[api_records.UnitState]] = {}
    for state in seen.states:
        states.setdefault(state.name, []).append(state)
    units, pending = [], list_pending(records, *applications)
    for name, record in sorted(seen.units.items()):
        unit, own = records.units[name], states.get(name, [])
        step = judge(Action(name, "none", unit.desired, unit.options, record), replace(seen, states=own))
        replicas = tuple(_replica(records.states[one.machine_id, name], record.hash) for one in own)
        is_up = step.kind in (DONE, ENDED) and name not in pending
        reason = with_names(records, record.reason) if record.reason else ""
        units.append(_describe(records, unit, replicas, up=is_up, unplaced=record.has_no_place, reason=reason))
    return tuple(units)


def list_all_units(records: ClusterRecords, application: str) -> tuple[StoredUnit, ...]:
    """Return all units by name. Those of other applications have only their machine, as a plan may have to be there."""
    units = {unit.name: unit for unit in stored_units(records, {application})}
    places = {machine: (Replica(machine),) for machine in {one.machine for one in records.targets.values()} if machine}
    for name in records.units.keys() - units.keys():
        target = records.targets.get(name)
        units[name] = _describe(records, records.units[name], places.get(target.machine, ()) if target else ())
    return tuple(units[name] for name in sorted(units))


def count_other_units(records: ClusterRecords, application: str) -> Counter[str]:
    """Return by machine how many units that are not an application's are there, or have their data there."""
    units = records.units
    others = (one for name, one in records.targets.items() if name in units and units[name].application != application)
    return Counter(machine for one in others for machine in dict.fromkeys((one.machine, one.last_machine)))


def count_units(units: Collection[StoredUnit]) -> tuple[int, int]:
    """Return how many units are up, and of how many. Templates and jobs that wait for a timer do not count."""
    launched = [unit for unit in units if unit.state == LAUNCHED]
    stopped = [unit for unit in units if unit.state == LOADED and unit.is_stopped]
    return sum(unit.up and not unit.has_exited for unit in launched), len(launched) + len(stopped)


def cluster_machines(records: ClusterRecords, peers: Mapping[str, Peer]) -> tuple[ClusterMachine, ...]:
    """Return the machines that are present, by name."""
    machines = sorted(records.machines().values(), key=lambda one: (one.name, one.id))
    subnets = {machine: peer.subnet for machine, peer in peers.items()}
    return tuple(
        ClusterMachine(
            one.id,
            one.name or one.id[:8],
            one.ip,
            one.metadata,
            one.draining,
            subnets.get(one.id, ""),
            tuple(one.faults),
            one.time_zone,
        )
        for one in machines
    )
