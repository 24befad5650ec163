# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Says what the loss or the drain of a machine would cost, by what a simulation of it leaves. Pure."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from functools import cached_property

from ...common.network import ApplicationNetwork, Route, has_metadata
from ...common.unit.file import Requirements, requirements, runs_once
from ...common.unit.records import BUILT
from ...messages.releases import ReleaseUnit
from ...messages.service_names import short_name
from ...messages.volumes import RECORDED, Volume, VolumeStatus
from ...messages.what_if import Cost, Effect, MachineLoss, WhatIf
from ...store.model import LAUNCHED, Machine, Target, Unit
from ..data.standby_verdict import judge_quorum
from ..data.status import Statuses
from ..leader.notices import is_on_trial
from ..leader.records import ClusterRecords
from .observe import with_names
from .simulation import RecordsCopy, Simulation

#: The plan of a release tries so many machines that their number times that of the units stays below this.
_PLAN_WORK = 5000
_NAMED_MACHINES = 5

#: An application and one of its services, or "" and a unit.
Service = tuple[str, str]


def _find_service(unit: Unit) -> Service:
    service = unit.application and unit.mark("Service")
    return unit.application, short_name(unit.application, service) if service else unit.name


def _name_service(application: str, service: str) -> str:
    return f"{service} of {application}" if application else f"unit {service}"


def _is_meant_to_run(unit: Unit, target: Target) -> bool:
    """A migration is over soon, and a job is there for as long as its timer is."""
    has_ended = target.exited or target.failed_with
    return unit.desired == LAUNCHED and not (runs_once(unit.options) or has_ended)


def _is_tied(records: ClusterRecords, name: str, machines: Collection[str]) -> bool:
    """Whether a unit can run on no other machine than one of these, however much room that has."""
    pinned = records.units[name].needs.machine_id
    is_pinned = bool(pinned) and any(machine.startswith(pinned) for machine in machines)
    return is_pinned or records.targets.get(name, Target()).machine in machines


def _list_serving(route: Route, machines: Collection[Machine]) -> list[str]:
    """Return the ids of the machines at which clients reach a route."""
    owners = [one for one in machines if route.address and one.ip == route.address]
    return [one.id for one in owners or machines if has_metadata(one.metadata, route.metadata)]


def _describe_risk(statuses: Sequence[VolumeStatus]) -> str:
    """Return what a service would lose of its data, and of which volumes if that differs."""
    risks: dict[str, list[str]] = {}
    for status in statuses:
        risks.setdefault(status.at_risk, []).append(status.volume.name)
    if len(risks) < 2:
        return "".join(risks)
    return ", and ".join(f"{risk} in {', '.join(names)}" for risk, names in risks.items())


def _is_unused(status: VolumeStatus) -> bool:
    """Whether data are kept for a service that is removed or scaled to 0. Copies are no such data."""
    volume = status.volume
    is_spare = volume.kept_until or volume.copy_of or volume.disposable or volume.missing
    return status.kind == RECORDED and not (status.units or is_spare)


class Forecast:
    """Tries losses of machines on one state of the records, which it does not change."""

    def __init__(self, records: ClusterRecords, networks: Mapping[str, ApplicationNetwork] | None = None) -> None:
        self._records = records = RecordsCopy(records)
        self._copies = Counter(name for machine, name in records.assigns if machine in records.presence)
        self._running = {
            name: _find_service(unit)
            for name, unit in records.units.items()
            if name in self._copies and _is_meant_to_run(unit, records.targets.get(name, Target()))
        }
        self._replicas = Counter(own for name, own in self._running.items() if records.units[name].claims.container)
        self._dependants: dict[Service, set[str]] = {}
        for name, (application, dependant) in self._running.items():
            for needed in records.units[name].mark("Needs").split():
                self._dependants.setdefault((application, short_name(application, needed)), set()).add(dependant)
        self._routes: dict[frozenset[str], list[tuple[str, Route]]] = {}
        """The routes with their applications, by the machines that serve them."""
        for application, network in sorted((networks or {}).items()):
            serving: dict[object, set[str]] = {}
            for route in network.routes:
                serving.setdefault(route.key, set()).update(_list_serving(route, records.presence.values()))
            for route in network.routes:
                self._routes.setdefault(frozenset(serving[route.key]), []).append((application, route))
        self._unused: dict[str, list[Cost]] = {}
        self._data: dict[str, dict[Service, list[VolumeStatus]]] = {}
        for status in Statuses(records).list_all() if records.volumes or records.found else ():
            for service in {_find_service(records.units[name]) for name in status.units}:
                self._data.setdefault(status.volume.machine, {}).setdefault(service, []).append(status)
            if _is_unused(status):
                volume = status.volume
                text = f"the unused volume {volume.name} would be away, and without its disk lose {status.at_risk}"
                cost = Cost(volume.application, volume.name, Effect.LOSES, text)
                self._unused.setdefault(volume.machine, []).append(cost)

    @cached_property
    def _reduced(self) -> RecordsCopy:
        reduced = RecordsCopy(self._records)
        reduced.set_bystanders_aside()
        return reduced

    def _list_lone_routes(self, machines: Collection[str], away: Collection[str], who: str) -> Iterator[Cost]:
        """Yield the costs of the routes that need these machines. A viewer may not read their hosts.

        :param away: other machines, which do not count
        """
        ports: dict[tuple[str, str], set[str]] = {}
        for serving, routes in self._routes.items():
            if not serving.isdisjoint(machines) and serving <= {*machines, *away}:
                for application, route in routes:
                    ports.setdefault((application, route.proxy), set()).add(route.ports_text)
        for (application, proxy), own in sorted(ports.items()):
            text = f"{who} would serve the routes of {application} at port {', '.join(sorted(own))}"
            yield Cost(application, short_name(application, proxy), Effect.WAITS, text)

    def _list_stalls(self, machine: str, has_quorum: bool) -> Iterator[Cost]:
        """Yield a cost for each log that a machine receives. Commits go on only once etcd says that it has ended."""
        effect, length = (Effect.STALLS, "for some seconds") if has_quorum else (Effect.WAITS, "until etcd is back")
        for application, log in sorted(self._records.commit_logs.items()):
            if log.is_open and log.machine == machine and log.source in self._records.presence:
                volumes = ", ".join(log.volumes)
                yield Cost(application, volumes, effect, f"commits in {volumes} would stall {length}")

    def predict_death(self, machine: str) -> MachineLoss:
        """Return what it would cost if a present machine died now."""
        records, simulation = self._records, Simulation(self._reduced)
        simulation.records.bring_back(machine, records)
        if no_quorum := judge_quorum(records, machine):
            held = (name for holder, name in records.assigns if holder == machine and name in self._running)
            down = {name: (Effect.WAITS, "") for name in held if self._copies[name] == 1}
        else:
            simulation.kill(machine)
            down = self._list_down(simulation, [machine])
        costs = (
            *self._list_costs(down, self._data.get(machine, {}), simulation.failed_over),
            *self._list_stalls(machine, not no_quorum),
            *self._list_lone_routes([machine], (), "no machine"),
            *self._unused.get(machine, ()),
        )
        return MachineLoss(records.host_name(machine), costs, no_quorum)

    def predict_drain(self, machines: Sequence[str], moves_volumes: bool) -> MachineLoss:
        """Return what a drain of present machines would cost. It loses only data that services may leave."""
        records, simulation = self._records, Simulation(self._records)
        simulation.drain(machines, moves_volumes)
        down = self._list_down(simulation, machines)
        data = (item for machine in machines for item in self._data.get(machine, {}).items())
        left = {service: own for service, own in data if all(status.may_be_left for status in own)}
        # a drained machine goes on serving, but is drained in order to be switched off
        routes = self._list_lone_routes(machines, records.draining, "only drained machines")
        costs = (*self._list_costs(down, left, ()), *self._list_pauses(simulation, machines, down), *routes)
        return MachineLoss(", ".join(map(records.host_name, machines)), costs)

    def _list_pauses(self, simulation: Simulation, machines: Collection[str], down: Collection[str]) -> Iterator[Cost]:
        """Yield a cost for each service that runs, and has to stop for the last copy of its data."""
        statuses = (one for machine in machines for own in self._data.get(machine, {}).values() for one in own)
        units = {name for one in statuses if one.volume.key not in simulation.records.volumes for name in one.units}
        paused = {self._running[name] for name in units.difference(down) & self._running.keys()}
        for application, service in sorted(paused):
            text = f"{_name_service(application, service)} would pause while its data move"
            yield Cost(application, service, Effect.STALLS, text)

    def _list_down(self, simulation: Simulation, machines: Collection[str]) -> dict[str, tuple[Effect, str]]:
        """Return the units that run now and then would not, each with what it does instead, and why."""
        down = {}
        for name in simulation.affected & self._running.keys():
            if not simulation.has_place(name):
                is_tied = any(_is_tied(simulation.records, one, machines) for one in self._add_peers(name))
                reason = with_names(self._records, simulation.records.targets.get(name, Target()).reason)
                # why a drain leaves a volume behind is at the end of the reason
                down[name] = (Effect.WAITS, reason.partition("; ")[2]) if is_tied else (Effect.NO_ROOM, reason)
        return down

    def _add_peers(self, name: str) -> list[str]:
        """Return a unit's name, those of the units beside which it has to run, and so on."""
        units, found = self._records.units, [name]
        for one in found:
            found += [peer for peer in units[one].needs.peers if peer in units and peer not in found]
        return found

    def _list_costs(
        self, down: dict[str, tuple[Effect, str]], data: dict[Service, list[VolumeStatus]], failed_over: Collection[str]
    ) -> Iterator[Cost]:
        stopped: dict[Service, list[str]] = {}
        for name in sorted(down):
            stopped.setdefault(self._running[name], []).append(name)
        for key in sorted(stopped.keys() | data.keys()):
            (application, service), statuses = key, data.get(key, [])
            if is_on_trial(self._records, application):
                continue
            title = _name_service(application, service)
            risk = _describe_risk(statuses)
            if names := stopped.get(key):
                effect, reason = down[names[0]]
                count = sum(bool(self._records.units[name].claims.container) for name in names)
                is_partial = 0 < count < self._replicas[key]
                title += f" ({count} of {self._replicas[key]} replicas)" if is_partial else ""
                text = "would wait for the machine" if effect is Effect.WAITS else "would find no room"
                text += f", and without its disk lose {risk}" if risk else ""
                if key in self._dependants and not is_partial:
                    text += f"; it is needed by {', '.join(sorted(self._dependants[key]))}"
                yield Cost(application, service, effect, f"{title} {text}", reason)
            elif application in failed_over and all(status.standby for status in statuses):
                is_proved = all(status.standby and status.standby.verdict.is_proved for status in statuses)
                effect = Effect.FAILS_OVER if is_proved else Effect.LOSES
                yield Cost(application, service, effect, f"{title} would fail over, and lose {risk}")
            else:
                left = ", ".join(status.volume.name for status in statuses)
                yield Cost(application, service, Effect.LOSES, f"{title} would be without this machine's {left}")


def predict_deaths(records: ClusterRecords, networks: Mapping[str, ApplicationNetwork]) -> Iterator[MachineLoss]:
    """Yield what the death of each present machine would cost, by name."""
    forecast = Forecast(records, networks)
    return map(forecast.predict_death, sorted(records.presence, key=records.host_name))


def confine(loss: MachineLoss, sees: Callable[[str], bool]) -> MachineLoss:
    """Return what a client may know that sees only some applications."""
    own = (cost for cost in loss.costs if cost.application and sees(cost.application))
    return replace(loss, costs=tuple(replace(cost, reason="") for cost in own))


def summarise(losses: Sequence[MachineLoss], is_confined: bool = False) -> WhatIf:
    """Return the losses with the line that says whether any one machine may die."""
    scope = ", as far as your applications go" if is_confined else ""
    if names := [loss.machine for loss in losses if not loss.is_bearable]:
        more = f" and {len(names) - _NAMED_MACHINES} more" if len(names) > _NAMED_MACHINES else ""
        summary = f"Not every machine may die{scope}: not {', '.join(names[:_NAMED_MACHINES])}{more}."
    else:
        cost = "at the cost of a failover" if any(loss.costs for loss in losses) else "at no cost"
        summary = f"Any one machine may die{scope}, {cost}."
    return WhatIf(summary, not names, tuple(losses))


def _without_images(needs: Requirements) -> Requirements:
    return replace(needs, metadata=tuple(item for item in needs.metadata if not item[0].startswith(BUILT)))


def changes_placement(records: ClusterRecords, units: Iterable[ReleaseUnit]) -> bool:
    """Return whether a release asks anything new of machines. Most only change an image or a setting."""
    for unit in (unit for unit in units if unit.state != "absent"):
        stored = records.units.get(unit.name)
        if stored is None or _without_images(stored.needs) != _without_images(requirements(unit.name, unit.options)):
            return True
    return False


def find_new_costs(
    records: ClusterRecords, units: Sequence[ReleaseUnit], volumes: Iterable[Volume]
) -> Iterator[MachineLoss]:
    """Yield what the death of each machine would cost after a release, and does not now.

    That a new service depends on its data is no change for the worse. In a large cluster only some machines are
    tried, first those with most units of the release.
    """
    if len(records.presence) < 2:
        return
    simulation, names = Simulation(records), {unit.name for unit in units}
    simulation.release(units, volumes)
    held = Counter(machine for machine, name in simulation.records.assigns if name in names)
    machines = sorted(records.presence, key=lambda machine: (-held[machine], records.host_name(machine)))
    known = {_find_service(unit) for unit in records.units.values()}
    before, after = None, Forecast(simulation.records)
    for machine in machines[: max(1, _PLAN_WORK // (len(simulation.records.units) + 1))]:
        loss = after.predict_death(machine)
        harms = (cost for cost in loss.costs if not (cost.effect.is_bearable or loss.no_quorum))
        costs = [cost for cost in harms if cost.effect is Effect.NO_ROOM or (cost.application, cost.service) in known]
        if costs:
            before = before or Forecast(records)
            old = before.predict_death(machine).costs
            borne = {(cost.application, cost.service) for cost in old if not cost.effect.is_bearable}
            costs = [cost for cost in costs if (cost.application, cost.service) not in borne]
        yield replace(loss, costs=tuple(costs))


def list_warnings(losses: Iterable[MachineLoss]) -> list[str]:
    """Return a sentence of a plan for each new cost."""
    machines: dict[str, list[str]] = {}
    for loss in losses:
        for cost in loss.costs:
            machines.setdefault(cost.text, []).append(loss.machine)
    return [f"after this release, if {' or '.join(sorted(names))} dies, {text}" for text, names in machines.items()]
