# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Starts, stops and restarts the replicas of an application, for ``flotilla`` and Ansible. None makes a release."""

from __future__ import annotations

import time
from collections.abc import Callable, Collection, Sequence
from typing import NamedTuple

from ..client.applications import Cluster
from ..common.unit.file import requirements, runs_once
from ..common.unit.name import is_template
from ..common.unit.progress import Goal
from ..messages.errors import CtlError
from ..messages.releases import ClusterState, Release, StoredUnit
from ..messages.service_names import name_replica, name_replicas, require_application
from ..plan.ordering import group_by_level
from ..spec import order
from ..spec.deployment import Deployment
from ..spec.service import Service
from .follow import await_network, check_unlocked
from .reachability import await_addresses

#: Returns when units have reached these goals. Raises CtlError if one does not.
AwaitGoals = Callable[[Sequence[Goal]], None]


class RestartPlan(NamedTuple):
    """The units that are started, those that are restarted in turn, and those that restart with the latter."""

    stopped: Sequence[StoredUnit]
    running: Sequence[StoredUnit]
    guests: Sequence[StoredUnit]


def _read_services(release: Release) -> Sequence[Service]:
    deployment = Deployment.from_json(release.description)
    return deployment.services if deployment else ()


def _find_error(unit: StoredUnit) -> str:
    return next(filter(None, (one.error or one.last_error for one in unit.replicas)), unit.reason)


def _list_ended(unit: StoredUnit) -> list[str]:
    """Return the machines on which a launched replica has ended, and stays so until it is restarted."""
    return [
        one.machine for one in unit.replicas if one.has_ended and unit.state == "launched" and unit.claims.container
    ]


def restart_replica(cluster: Cluster, application: str, unit: str, machine: str, release: Release) -> None:
    """Restart a replica of a release on a machine, and return when it is up. Raises CtlError."""
    stop_seconds = max((one.drain_timeout + one.stop_timeout for one in _read_services(release)), default=0)
    if said := cluster.restart(unit, machine, release.timeout + stop_seconds + 60):
        state = cluster.state(application)
        why = next((_find_error(one) for one in state.own_units if one.name == unit), "") or said
        what = f"Replica {name_replica(application, unit)} did not come up on {state.machine_name(machine)}"
        raise CtlError(f"{what} after its restart (see 'flotilla logs'): {why}")


def poll_goals(cluster: Cluster, application: str, seconds: float, goals: Sequence[Goal]) -> None:
    """Wait as :data:`AwaitGoals` does, for so many seconds, over a transport that has no events."""
    machines, end = {goal.name: goal.machine for goal in goals}, time.monotonic() + seconds

    def is_up(unit: StoredUnit) -> bool:
        return unit.up or any((one.machine, one.active) == (machines[unit.name], "active") for one in unit.replicas)

    while down := [one for one in cluster.state(application).own_units if one.name in machines and not is_up(one)]:
        if time.monotonic() > end:
            why = _find_error(down[0]) or "see 'flotilla ps' and 'flotilla logs'"
            raise CtlError(
                f"{name_replicas(application, (one.name for one in down))} is not up after {seconds:g} s: {why}"
            )
        time.sleep(0.5)


class Replicas:
    """The replicas of one application. Methods take the cluster's names of services, and raise CtlError.

    :ivar warnings: about the addresses of what was started
    """

    def __init__(self, cluster: Cluster, state: ClusterState, await_goals: AwaitGoals) -> None:
        self._cluster, self._state, self._await_goals = cluster, require_application(state), await_goals
        self._name, self._services = state.application.name, _read_services(state.release)
        self.warnings: list[str] = []

    def _add_guests(self, named: Sequence[str]) -> list[str]:
        """Return these services, and those in their namespaces, which stop and start with them."""
        services = list(named)
        for service in order.in_order(self._services):
            services += [service.name] if service.joins in services and service.name not in services else []
        return services

    def _list_lasting(self, services: Collection[str], state: str) -> list[StoredUnit]:
        """Return the units of services that are in this desired state and run all the time, timers among them."""
        units = (unit for unit in self._state.own_units if unit.service in services and not is_template(unit.name))
        return [unit for unit in units if unit.state == state and not runs_once(unit.options)]

    def _group(self, units: Sequence[StoredUnit]) -> list[list[StoredUnit]]:
        return group_by_level(units, self._state.release.description)

    def _await(self, units: Sequence[StoredUnit], state: str, machine: str = "") -> None:
        stops = state == "loaded"
        self._await_goals(
            [
                Goal(one.name, state, stops=stops, machine=machine, replica=name_replica(self._name, one.name))
                for one in units
            ]
        )

    def _launch(self, units: Sequence[StoredUnit]) -> None:
        """Start units, each after those that it depends on; return once they are up and all machines lead to them."""
        for group in self._group(units):
            self._cluster.set_states([unit.name for unit in group], "launched")
            for unit in group:
                for machine in _list_ended(unit):
                    restart_replica(self._cluster, self._name, unit.name, machine, self._state.release)
            self._await(group, "launched")
            await_network(self._cluster, self._name)

    def _await_addresses(self, services: Collection[str]) -> None:
        units = {unit.name for unit in self._state.own_units if unit.service in services}
        self.warnings += await_addresses(self._cluster, self._name, units)

    def start(self, named: Sequence[str]) -> list[StoredUnit]:
        """Start services and those that they depend on, as docker compose does. Returns the units that were down."""
        if not any(self._list_lasting(named, state) for state in ("loaded", "launched")):
            raise CtlError(
                "nothing of that has a replica to start: see 'flotilla scale', or for a migration 'flotilla run'"
            )
        needed = (
            name for one in self._services if one.name in named for name in order.find_needed(one, self._services)
        )
        services = self._add_guests([*named, *needed])
        down = [unit for unit in self._list_lasting(services, "launched") if not unit.up or _list_ended(unit)]
        if units := [*self._list_lasting(services, "loaded"), *down]:
            self._launch(units)
        else:
            await_network(self._cluster, self._name)
        self._await_addresses(services)
        return units

    def stop(self, named: Sequence[str]) -> list[StoredUnit]:
        """Stop services, dependants first. Returns the units that were to run."""
        units, errors = self._list_lasting(self._add_guests(named), "launched"), []
        for group in reversed(self._group(units)):
            self._cluster.set_states([unit.name for unit in group], "loaded")
            try:
                # one that was never placed has nothing to stop
                self._await([unit for unit in group if unit.replicas or unit.last_machine], "loaded")
            except CtlError as error:  # a dependant on a machine that is away must not keep the others running
                errors.append(str(error))
        if errors:
            raise CtlError("\n".join(errors))
        return units

    def plan_restart(self, named: Sequence[str]) -> RestartPlan:
        """Return what a restart of services would do. It changes nothing."""
        check_unlocked(self._state.application)
        stopped, running = (self._list_lasting(self._add_guests(named), state) for state in ("loaded", "launched"))
        own = [
            one
            for group in self._group(running)
            for one in group
            if one.service in named and one.name.endswith(".service")
        ]
        if not stopped and not own:
            raise CtlError("nothing of that runs all the time: run a job with 'flotilla start'")
        chosen = [unit for unit in own if unit.claims.container] or ([] if stopped else own)
        return RestartPlan(stopped, chosen, [unit for unit in running if unit.service not in named])

    def _find_machines(self, name: str) -> list[str]:
        """Return where a unit is now: it may have moved while others restarted."""
        for unit in (one for one in self._cluster.state(self._name).own_units if one.name == name):
            machines = [one.machine for one in unit.replicas]
            if unit.last_machine in machines and not requirements(name, unit.options).is_global:
                return [unit.last_machine]  # during a move two machines have it
            if machines:
                return machines
        raise CtlError(f"Replica {name_replica(self._name, name)} has no machine: see 'flotilla ps'")

    def restart(self, plan: RestartPlan, on_restart: Callable[[StoredUnit], None] = lambda _unit: None) -> None:
        """Carry out a plan, and call a function for each replica that is up again."""
        self._launch(plan.stopped)
        for unit in plan.running:
            for machine in self._find_machines(unit.name):
                restart_replica(self._cluster, self._name, unit.name, machine, self._state.release)
                self._await([unit], "launched", machine)
                await_network(self._cluster, self._name)  # before the next one stops
            on_restart(unit)
        self._launch(plan.guests)
        self._await_addresses({unit.service for units in plan for unit in units})
