# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Observes a release that has come up: its replicas, their answers and its addresses."""

from __future__ import annotations

import asyncio
import time
from collections import Counter
from collections.abc import Awaitable, Callable, Collection, Iterable
from contextlib import suppress
from dataclasses import replace

from ...common.unit.actions import Failure
from ...messages.connections import Firewall
from ...messages.figures import ReadFigures
from ...messages.machine_calls import Connect, IdentifyFirewall, ListPorts, ListUnhealthyUnits, ReportNetwork
from ...messages.machine_requests import MachineReport, MachineRequest
from ...messages.releases import Application, Release, ReleaseStatus, StoredUnit
from ...messages.service_names import name_replica, short_name
from ...plan import network_faults
from ...plan.addresses import ADDRESS_SECONDS
from ...plan.reachability import AddressTrial, find_lost, format_key
from ...runtime.link import Link, MachineCall
from ...runtime.tasks import cancel_and_wait
from ...store.model import LAUNCHED
from ..leader.loop import LeaderLoop
from ..streams.figures import gather_figures
from . import error_rates, judgement
from .judgement import Evidence
from .observe import FailureDetector, cluster_machines, describe_late_failure, find_exit, stored_units

#: Failures of a replica that has no earlier version, after which the release is rolled back while it is monitored.
NEW_REPLICA_FAILURES = 5
GATHER = 0.02  # seconds in which changes that come together are judged together
ANSWERS_SECONDS = 3.0  # between two looks at the answers of a release that is monitored
ASK_SECONDS = 1.0  # between two questions to machines about replicas that have yet to show something

AskMachines = Callable[[Iterable[str], MachineRequest], Awaitable[dict[str, MachineReport]]]


async def await_change(leader: LeaderLoop, until: float, revision: int = 0) -> None:
    """Wait for a change in the registry after a revision (0: that of now), or until a time (monotonic)."""
    with suppress(TimeoutError):  # the caller looks at the clock
        async with asyncio.timeout(until - time.monotonic()):
            await leader.changed_since(revision or leader.revision)
    await asyncio.sleep(GATHER)


class Watch:
    """Gathers the evidence on one release. It writes nothing.

    :param ask: returns the reports of machines by their ids
    """

    def __init__(
        self,
        leader: LeaderLoop,
        ask: AskMachines,
        open_stream: Callable[[str, MachineCall], Awaitable[Link]],
        application: Application,
        status: ReleaseStatus,
        release: Release,
    ) -> None:
        self._leader, self._ask, self._open_stream = leader, ask, open_stream
        self._application, self._status, self._release = application, status, release
        self._name = application.name
        self._allowed = dict.fromkeys(release.created, NEW_REPLICA_FAILURES) | dict.fromkeys(release.replaced, 1)
        self._evidence = Evidence()
        self.failures = Counter[str]()
        """How often each replica has failed, without failing the release."""

    def _list_units(self) -> list[StoredUnit]:
        return list(stored_units(self._leader.records, {self._name}))

    # the network and the addresses

    async def _try(self, trial: AddressTrial) -> None:
        asked = MachineRequest.of(Connect(tuple(trial.attempts)))
        reports = await self._ask({attempt.machine for attempt in trial.attempts}, asked)
        trial.record({result.index: result for report in reports.values() for result in report.get(Connect)})

    def _plan_trial(self, release: Release) -> AddressTrial:
        machines = cluster_machines(self._leader.records, {})
        return AddressTrial(release, machines, self._status.number - 1, self._list_units())

    async def list_answering(self) -> tuple[str, ...]:
        """Return the keys of the addresses that answer before the release has changed anything."""
        await self._try(trial := self._plan_trial(replace(self._release, network=self._release.undo_network)))
        tried = zip(trial.addresses, trial.conclude({}), strict=True)
        return tuple(format_key(address.route) for address, report in tried if report.answers)

    async def _identify_firewalls(self, machines: Iterable[str]) -> dict[str, Firewall]:
        reports = await self._ask(machines, MachineRequest.of(IdentifyFirewall()))
        return {machine: report.get(IdentifyFirewall) for machine, report in reports.items() if not report.failure}

    async def _list_network_faults(self) -> list[str]:
        """Return why machines do not lead to the replicas. They answer once they have applied what etcd holds."""
        machines = cluster_machines(self._leader.records, {})
        answers = await self._ask([machine.id for machine in machines], MachineRequest.of(ReportNetwork()))
        reports = [replace(answers[machine.id], machine=machine.id, name=machine.name) for machine in machines]
        firewalls = await self._identify_firewalls(network_faults.list_suspects(reports))
        return network_faults.list_faults(self._name, self._release.network, machines, reports, firewalls)

    async def gather(self) -> Evidence:
        """Return all evidence, with that of :meth:`run` if that has ended."""
        end = time.monotonic() + ADDRESS_SECONDS
        while True:
            faults = await self._list_network_faults()
            await self._try(trial := self._plan_trial(self._release))
            tried = list(zip(trial.addresses, trial.conclude({}), strict=True))
            lost = find_lost(self._list_units(), tried, self._status.answered or ())
            if not (faults or lost) or time.monotonic() >= end:
                break
            await asyncio.sleep(ANSWERS_SECONDS)
        addresses = trial.conclude(await self._identify_firewalls(trial.list_suspect_machines()))
        unplaced = [
            f"{name_replica(self._name, unit.name)} has no machine to run on: {unit.reason}"
            for unit in self._list_units()
            if unit.unplaced and unit.state == LAUNCHED
        ]
        doubts = (*unplaced, *self._evidence.doubts)
        return replace(self._evidence, doubts=doubts, faults=faults, addresses=addresses, lost=lost)

    # replicas

    async def run(self) -> Failure | None:
        """Watch the changed replicas until none has failed for ``release.monitor`` seconds, and each was seen well.

        A watch that ends early does so once they listen at what they expose, unless one has ever failed.
        """
        answers = asyncio.create_task(self._watch_answers())
        try:
            return await self._watch_replicas(answers)
        finally:
            await cancel_and_wait(answers)

    async def _watch_answers(self) -> Failure:
        """Return when a replaced service answers with clearly more errors than before."""
        release = self._release
        replaced = {unit.service for unit in release.units if unit.name in release.replaced}
        routed = {route.service for route in release.network.routes if route.mode == "http"}
        if not (call := ReadFigures(tuple(sorted(replaced & routed)), with_answers=True)).services:
            await asyncio.Event().wait()
        up_since = self._status.ended or time.time()
        while True:
            await asyncio.sleep(ANSWERS_SECONDS)  # the proxies only count
            machines = {machine: one.name for machine, one in self._leader.records.presence.items()}
            figures, now = await gather_figures(self._open_stream, machines, call), time.time()
            for service, own in figures.services.items():
                old = error_rates.list_old_answers(own.answers, self._application, self._status, now)
                if rise := error_rates.find_rise([one for one in own.answers if now - one.age > up_since], old):
                    before = f"{rise[1]} before" if rise[1].requests else "there were none before"
                    text = f"Service {short_name(self._name, service)} answered {rise[0]} with a status from 500"
                    unit = next(
                        one.name for one in release.units if one.service == service and one.name in release.replaced
                    )
                    machine = next((at for at, name in self._leader.records.states if name == unit), "")
                    return Failure(f"{text} ({before})", unit, machine, is_running=True)

    def _count_failures(self, detector: FailureDetector) -> Failure | None:
        """Add to ``failures``, and return one that fails the release."""
        records = self._leader.records
        launched = {name for name in self._allowed if name in records.units and records.units[name].desired == LAUNCHED}
        for state, count in detector.detect(state for state in records.states.values() if state.name in launched):
            self.failures[state.name] += count
            if self.failures[state.name] >= self._allowed[state.name] or state.active == "failed" or state.unhealthy:
                what = "turned unhealthy" if state.unhealthy else "failed"
                return describe_late_failure(self._name, state.name, state.machine, what)
        return find_exit(records, launched & {*self._release.were_running})

    async def _watch_replicas(self, answers: asyncio.Task[Failure]) -> Failure | None:
        release, detector = self._release, FailureDetector(self._leader.records.states.values())
        end, seconds, counted = time.monotonic() + release.monitor, release.monitor, 0
        unconfirmed = dict.fromkeys(self._allowed, "")
        while True:
            if failure := self._count_failures(detector) or (answers.result() if answers.done() else None):
                return failure
            if self.failures.total() > counted:
                end, seconds, counted = time.monotonic() + release.monitor, release.monitor, self.failures.total()
                unconfirmed = dict.fromkeys(self._allowed, "")
            if time.monotonic() < end and self._may_end_early():
                if await self._list_not_listening():
                    await asyncio.sleep(ASK_SECONDS)
                else:
                    end, seconds = time.monotonic(), 0
            elif time.monotonic() < end:
                await await_change(self._leader, min(end, time.monotonic() + ANSWERS_SECONDS / 4))
            elif isinstance(found := await self._confirm(unconfirmed), Failure):
                return found
            elif found and time.monotonic() < end + release.timeout:
                unconfirmed = found
                await asyncio.sleep(ASK_SECONDS)
            else:
                unobserved = list(dict.fromkeys(found.values()))
                self._evidence = Evidence(seconds, unobserved, await self._list_not_listening())
                return None

    def _may_end_early(self) -> bool:
        states = (state for state in self._leader.records.states.values() if state.name in self._allowed)
        return self._status.ends_early and not self.failures and not any(state.crashes for state in states)

    def _list_machines(self, names: Collection[str]) -> set[str]:
        return {machine for machine, name in self._leader.records.states if name in names}

    async def _list_not_listening(self) -> list[str]:
        exposed = judgement.list_exposed_ports(self._release)
        machines = self._list_machines({unit.name for unit in self._release.units if unit.service in exposed})
        reports = await self._ask(machines, MachineRequest.of(ListPorts(tuple(exposed))))
        return judgement.list_not_listening(exposed, [report.get(ListPorts) for report in reports.values()])

    async def _confirm(self, names: Collection[str]) -> Failure | dict[str, str]:
        """Ask the machines of these replicas for their health. Returns by name why one is not known to be well."""
        reports = await self._ask(self._list_machines(names), MachineRequest.of(ListUnhealthyUnits()))
        for machine, report in reports.items():
            # its unit runs on all the same
            if name := next((name for name in report.get(ListUnhealthyUnits) if name in names), ""):
                return describe_late_failure(self._name, name, machine, "turned unhealthy")
        unconfirmed = {}
        for unit in self._list_units():
            if unit.name not in names or unit.state != LAUNCHED:
                continue
            # the rollout waits for one that has failed, and for none that had no machine before
            is_excused = unit.name in self.failures or (unit.unplaced and unit.name in self._release.unplaced)
            if not (unit.up or is_excused):
                why = f" ({unit.reason})" if unit.reason else ""
                unconfirmed[unit.name] = f"Replica {name_replica(self._name, unit.name)} is not up{why}"
            for replica in unit.replicas:
                if why := reports.get(replica.machine, MachineReport(unreachable="it has just got it")).failure:
                    unconfirmed[unit.name] = (
                        f"Machine {replica.machine} has not told the health of its replicas ({why})"
                    )
        return unconfirmed
