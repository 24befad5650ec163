# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Observes a release that has come up: its replicas, their answers and its addresses."""

from __future__ import annotations

import asyncio
import math
import time
from collections import Counter
from collections.abc import Awaitable, Callable, Collection, Iterable
from contextlib import suppress
from dataclasses import replace

from ...common.unit.actions import Failure
from ...messages.figures import ReadFigures
from ...messages.machine_calls import Connect, IdentifyFirewall, ListPorts, ListUnhealthyUnits, ReportNetwork
from ...messages.machine_requests import MachineReport, MachineRequest
from ...messages.releases import Application, Release, ReleaseStatus, StoredUnit
from ...messages.service_names import name_replica, short_name
from ...plan.addresses import SAMPLE
from ...plan.reachability import AddressTrial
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
#: Seconds for which an address that answered before a release is tried again, as a cold start may fail requests.
ADDRESS_SECONDS = 10.0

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
        return [unit for unit in stored_units(self._leader.records, {self._name}) if unit.application == self._name]

    # addresses

    async def _try(self, trial: AddressTrial) -> None:
        asked = MachineRequest.of(Connect(tuple(trial.attempts)))
        reports = await self._ask({attempt.machine for attempt in trial.attempts}, asked)
        trial.record({result.index: result for report in reports.values() for result in report.get(Connect)})

    def _plan_trial(self, release: Release) -> AddressTrial:
        return AddressTrial(release, cluster_machines(self._leader.records, {}), self._status.number - 1)

    async def list_answering(self) -> tuple[str, ...]:
        """Return the keys of the addresses that answer before the release has changed anything."""
        await self._try(trial := self._plan_trial(replace(self._release, network=self._release.undo_network)))
        tried = zip(trial.addresses, trial.conclude({}), strict=True)
        return tuple(judgement.format_key(address.route) for address, report in tried if report.answers)

    async def _add_addresses(self, evidence: Evidence, seconds: float) -> Evidence:
        """Return evidence with a trial of the addresses. One that is lost is tried again for so many seconds."""
        if not (trial := self._plan_trial(self._release)).addresses:
            return evidence
        involved = {attempt.machine for attempt in trial.attempts}
        involved.update(machine.id for address in trial.addresses for machine in address.machines[:SAMPLE])
        await self._ask(involved, MachineRequest.of(ReportNetwork()))  # they answer when they lead to what runs
        end = time.monotonic() + seconds
        while True:
            await self._try(trial)
            tried = list(zip(trial.addresses, trial.conclude({}), strict=True))
            lost = judgement.find_lost(self._list_units(), tried, self._status.answered or ())
            if not lost or time.monotonic() >= end:
                break
            await asyncio.sleep(ANSWERS_SECONDS)
        reports = await self._ask(trial.list_suspect_machines(), MachineRequest.of(IdentifyFirewall()))
        firewalls = {machine: report.get(IdentifyFirewall) for machine, report in reports.items() if not report.failure}
        return replace(evidence, addresses=trial.conclude(firewalls), lost=lost)

    async def gather(self, seconds: float = ADDRESS_SECONDS) -> Evidence:
        """Return all evidence, with that of :meth:`run` if that has ended."""
        unplaced = [
            f"{name_replica(self._name, unit.name)} has no machine to run on: {unit.reason}"
            for unit in self._list_units()
            if unit.unplaced and unit.state == LAUNCHED
        ]
        evidence = replace(self._evidence, doubts=(*unplaced, *self._evidence.doubts))
        return await self._add_addresses(evidence, seconds)

    # replicas

    async def run(self, on_early_evidence: Callable[[Evidence], Awaitable[None]]) -> Failure | None:
        """Watch the changed replicas until none has failed for ``release.monitor`` seconds, and each was seen well.

        :param on_early_evidence: is called before that if the release replaces nothing, and nothing speaks against it
        """
        answers = asyncio.create_task(self._watch_answers())
        try:
            return await self._watch_replicas(answers, on_early_evidence)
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

    async def _watch_replicas(
        self, answers: asyncio.Task[Failure], on_early_evidence: Callable[[Evidence], Awaitable[None]]
    ) -> Failure | None:
        release, detector = self._release, FailureDetector(self._leader.records.states.values())
        end, counted = time.monotonic() + release.monitor, 0
        early_at = math.inf if release.replaced or release.takeover else 0.0
        unconfirmed = dict.fromkeys(self._allowed, "")
        while True:
            if failure := self._count_failures(detector) or (answers.result() if answers.done() else None):
                return failure
            if self.failures.total() > counted:
                end, counted, early_at = time.monotonic() + release.monitor, self.failures.total(), math.inf
                unconfirmed = dict.fromkeys(self._allowed, "")
            if early_at <= time.monotonic() < end:
                is_settled = await self._judge_early(on_early_evidence)
                early_at = math.inf if is_settled else time.monotonic() + ASK_SECONDS
            elif time.monotonic() < end:
                await await_change(self._leader, min(end, time.monotonic() + ANSWERS_SECONDS / 4))
            elif isinstance(found := await self._confirm(unconfirmed), Failure):
                return found
            elif found and time.monotonic() < end + release.timeout:
                unconfirmed = found
                await asyncio.sleep(ASK_SECONDS)
            else:
                unobserved = list(dict.fromkeys(found.values()))
                self._evidence = Evidence(release.monitor, unobserved, await self._list_not_listening())
                return None

    async def _judge_early(self, on_early_evidence: Callable[[Evidence], Awaitable[None]]) -> bool:
        """Hand over the evidence on new replicas unless it needs the whole watch. Returns False to be called again."""
        if any(state.crashes for state in self._leader.records.states.values() if state.name in self._allowed):
            return True
        if await self._list_not_listening():
            return False
        if not (evidence := await self.gather(0)).lost:
            await on_early_evidence(evidence)
        return True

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
