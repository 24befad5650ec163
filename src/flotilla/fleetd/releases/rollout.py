# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The leader's job that finishes each release or rolls it back, whatever becomes of the client that submitted it.

All that it knows is in etcd, and every phase can begin anew: the next leader goes on where this one was lost.
"""

from __future__ import annotations

import asyncio
import logging
import time
from collections.abc import AsyncIterator, Collection, Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from functools import partial
from typing import Any, Protocol, cast

from ... import etcd as e
from ...common.network import ApplicationNetwork
from ...common.unit.actions import (
    JOURNAL_LINES,
    Action,
    Failure,
    StepWait,
    WantedUnit,
    plan_actions,
    program_lines,
    steps,
)
from ...common.unit.claim import Claims
from ...messages.machine_calls import ListOutdatedUnits, ReportNetwork
from ...messages.machine_requests import MachineReport, MachineRequest
from ...messages.releases import (
    DEPLOYED,
    DEPLOYING,
    FAILED,
    JOB_FINISH_SECONDS,
    MONITORING,
    ROLLED_BACK,
    ROLLING_BACK,
    Application,
    Release,
    ReleaseStatus,
    ReleaseUnit,
    ServiceProgress,
)
from ...messages.service_names import name_replica, with_replica_names
from ...plan.render.replica import START_SECONDS
from ...plan.secrets import Mask
from ...plan.steps import name_served
from ...runtime.link import Link, MachineCall
from ...runtime.tasks import cancel_and_wait
from ...spec.deployment import Deployment
from ...store.files import FileError
from ...store.model import LAUNCHED, JobState, RecordError, Target, Unit, encode_record, encode_target, encode_unit
from ..cluster.remote_exec import Answer, Request, ask_machine
from ..data.migrations import has_stopped_service, list_failed_migrations, list_pending
from ..data.users import RefusedError
from ..data.volume_store import VolumeStore
from ..data.work import Worker, WorkError, read_current
from ..leader.loop import LeaderLoop
from . import clones, history, removal, takeover, transition
from .database_steps import STAYS_UPGRADED, DatabaseSteps
from .judgement import Evidence, judge
from .migration_copy import keep_copy
from .observe import (
    ends_running_job,
    list_failed,
    meets_running_update,
    observe,
    with_names,
)
from .secrets import SecretStore
from .store import ReleaseStore
from .watch import GATHER, Watch, await_change

log = logging.getLogger(__name__)

PROGRESS_SECONDS = 0.25  # least time between two writes of progress
UNIT_SECONDS = 0.01  # least time between two judgements, for each unit that is waited for
WRITE_UNITS = 32  # in one transaction
STATE_SECONDS = 2.0  # in which the leader hears of a state that a machine has written
LOG_SECONDS = 5.0
LOG_LINE_MAX = 500


class SupersededError(Exception):
    """The release has another state now, because a person has cancelled it or submitted the next one."""


class Machines(Protocol):
    """The ways to ask a machine, as ``Registry`` has them."""

    def execute(self, machine: str, request: Request) -> AsyncIterator[Answer]: ...

    async def open_stream(self, machine: str, call: MachineCall) -> Link: ...


class Rollouts:
    """Runs one :class:`Phase` for each application that has an active release."""

    def __init__(self, leader: LeaderLoop, store: ReleaseStore, machines: Machines) -> None:
        self._leader = leader
        self._store = store
        self._machines = machines

    async def run(self) -> None:
        """Work until it is cancelled, which the leader does when it stops leading."""
        running: dict[str, tuple[Phase, asyncio.Task[None]]] = {}
        expiry = asyncio.create_task(removal.expire_histories(self._leader, self._store))
        try:
            while True:
                revision = self._leader.revision
                await self._reconcile(running)
                await self._leader.changed_since(revision)
                await asyncio.sleep(GATHER)
        finally:
            await cancel_and_wait(expiry, *(task for _phase, task in running.values()))

    async def _reconcile(self, running: dict[str, tuple[Phase, asyncio.Task[None]]]) -> None:
        applications = self._leader.records.applications
        for name in {*running, *applications}:
            active = applications[name].active if name in applications else None
            if name in running and not running[name][0].is_for(active):
                phase, task = running[name]
                if not phase.is_ending:
                    task.cancel()
                await asyncio.wait([task])
                del running[name]
            if active and name not in running:
                phase = Phase(self._leader, self._store, self._machines, applications[name], active)
                running[name] = phase, asyncio.create_task(phase.run())


class Phase:
    """One state of one release: deploying, monitoring or rolling back. It ends by storing the next state."""

    def __init__(
        self,
        leader: LeaderLoop,
        store: ReleaseStore,
        machines: Machines,
        application: Application,
        status: ReleaseStatus,
    ) -> None:
        self._execute, self._open_stream = machines.execute, machines.open_stream
        self._leader = leader
        self._store = store
        self._application = application
        self._status = status
        self._name = application.name
        self._worker = Worker(leader, store.etcd, partial(ask_machine, machines.execute))
        self._reported_at = 0.0
        self._mask = Mask()
        self._network: ApplicationNetwork | None = None
        """What this phase has stored last."""
        self.is_ending = False
        """Whether it stores the next state and cleans up, which must not be cancelled."""

    def is_for(self, status: ReleaseStatus | None) -> bool:
        """Whether this is the release and state that it works on."""
        return status is not None and (status.number, status.state) == (self._status.number, self._status.state)

    async def run(self) -> None:
        """Do the work of the phase, and begin it again for as long as etcd fails."""
        work = {DEPLOYING: self._deploy, MONITORING: self._monitor, ROLLING_BACK: self._roll_back}[self._status.state]
        delay = 0.2
        while True:
            try:
                try:
                    release = await self._store.release(self._name, self._status.number)
                    if release is None:
                        raise RecordError("its record is missing in etcd")
                except RecordError as error:
                    return await self._end(FAILED, message=f"the release cannot be read: {error}")
                with suppress(FileError):  # a rollback must go on; no container has what cannot be decrypted
                    self._mask = await SecretStore(self._store.files).read_mask(self._name)
                return await work(release)
            except SupersededError:
                return None
            except (e.EtcdError, RecordError) as error:
                log.warning("release %d of %s: %s", self._status.number, self._name, error)
                if not self.is_for(self._application.active):
                    return None  # only the cleanup has failed, and the next release repeats it
            except Exception:  # a bug must not leave the release lying without a word
                log.exception("release %d of %s", self._status.number, self._name)
            self.is_ending = False
            delay = await e.backoff(delay)

    def _make_watch(self, release: Release) -> Watch:
        return Watch(self._leader, self._ask, self._open_stream, self._application, self._status, release)

    def _make_database_steps(self, release: Release) -> DatabaseSteps:
        converge = partial(self._run_steps, release, done=set())
        return DatabaseSteps(self._worker, self._name, release, self._status, converge, self._update)

    async def _deploy(self, release: Release) -> None:
        if release.undo_network.routes and release.network.routes and self._status.answered is None:
            await self._update(answered=await self._make_watch(release).list_answering())
        if error := await self._seed(release):
            await self._end(ROLLING_BACK, message=f"The clone has not got its data: {error}")
        elif failure := (
            await self._make_database_steps(release).upgrade()
            or await self._converge(release, release.units, release.undo_network, release.network)
            or await self._restart_outdated(release)
            or await self._serve_certificates(release)
        ):
            await self._fail(release, failure)
        elif release.removes:
            await self._remove(release)
        elif release.monitor and (release.replaced or release.created):
            await self._end(MONITORING)
        else:
            await self._succeed(release, await self._make_watch(release).gather())

    async def _seed(self, release: Release) -> str:
        """Fill the volumes of a new clone, unless an earlier leader has gone on to its units. Returns why it failed."""
        try:
            if release.seed.volumes and not any(one.name in self._leader.records.units for one in release.units):
                await self._worker.fill(release.seed, self._status.token)
        except WorkError as error:
            return str(error)
        return ""

    async def _restart_outdated(self, release: Release) -> Failure | None:
        """Restart one replica at a time that is older than an environment file of it. An earlier leader may have."""
        if not release.restarts:
            return None
        places = sorted((name, machine) for machine, name in self._leader.records.states if name in release.restarts)
        reports = await self._ask({machine for _name, machine in places}, MachineRequest.of(ListOutdatedUnits()))
        services = (Deployment.from_json(release.description) or Deployment("")).services
        seconds = release.timeout + max((one.drain_timeout + one.stop_timeout for one in services), default=0)
        for name, machine in places:
            if reports[machine].failure or name in reports[machine].get(ListOutdatedUnits):
                step = self._actions([unit for unit in release.units if unit.name == name])
                failure = await self._start_again(machine, name, seconds)
                if failure := failure or await self._wait(release, step, (), {unit.name for unit in release.units}):
                    return failure
                # all machines lead to it before the next one stops
                await self._ask(self._leader.records.presence, MachineRequest.of(ReportNetwork()))
        return None

    async def _serve_certificates(self, release: Release) -> Failure | None:
        """Replace certificates. This comes last, as they have no versions: the one before is gone."""
        files = self._store.files
        try:
            served = [replace(file, name=name_served(file.name)) for file in await files.read(release.certificates)]
            writes = [e.op_put(files.keys.file(file.name), files.cipher.seal(file)) for file in served]
        except FileError as error:
            return Failure(f"A certificate cannot be replaced: {error}")
        for start in range(0, len(writes), WRITE_UNITS):
            await self._guarded(writes[start : start + WRITE_UNITS])
        return None

    async def _monitor(self, release: Release) -> None:
        watch = self._make_watch(release)
        failure = await watch.run()
        if watch.failures and not failure:
            # a replica that keeps failing rests for up to half a minute before each start, and may be resting now
            units = [unit for unit in release.units if unit.name in watch.failures and unit.state == LAUNCHED]
            failure = await self._wait(release, self._actions(units), watch.failures)
        if failure:
            return await self._fail(release, failure)
        return await self._succeed(release, await watch.gather())

    async def _roll_back(self, release: Release) -> None:
        release = await self._make_database_steps(release).prepare_rollback()
        records = self._leader.records
        unplaced = {name for name, unit in observe(records, records.units).units.items() if unit.has_no_place}
        unreached = {action.name for action in self._actions(release.undo) if action.kind == "none"}
        spared = tuple(unit.name for unit in release.undo if unit.has_limited_runs and unit.name in unreached)
        release = replace(release, unplaced=(*release.unplaced, *unplaced), spared=spared)
        if failure := await self._converge(release, release.undo, release.network, release.undo_network):
            text = self._prepare_text(failure.text, release)
            return await self._end(FAILED, message=f"{self._status.message}. The rollback failed too: {text}")
        if self._status.upgraded:
            return await self._end(FAILED, message=f"{self._status.message.rstrip('.')}. {STAYS_UPGRADED}")
        if release.seed.volumes:
            await self._worker.discard(release.seed)
            await clones.remove_data(self._worker, self._name)
        keys, message = self._store.keys, self._status.message
        if release.takeover and not release.takeover.is_final:
            message = f"{message}; {await takeover.undo(self._worker, release.takeover)}"
        removed = [keys.release(self._name, self._status.number), *map(keys.file, release.remove_files_on_undo)]
        await self._end(ROLLED_BACK, map(e.op_delete, removed), message=message)
        return await self._store.prune(self._name)

    async def _succeed(self, release: Release, evidence: Evidence) -> None:
        if release.takeover:
            left = await takeover.finish(self._worker, release.takeover)
            evidence = replace(evidence, doubts=(*evidence.doubts, *left))
        removals = (e.op_delete(self._store.keys.file(name)) for name in release.remove_files)
        verdict = judge(evidence, time.time())
        verdict = replace(verdict, evidence=self._prepare_text(verdict.evidence, release))
        unobserved = bool(evidence.unobserved) and not verdict.has_failed
        await self._end(DEPLOYED, removals, verdict=verdict, unobserved=unobserved, addresses=tuple(evidence.addresses))

    async def _remove_volumes(self, release: Release) -> list[str]:
        """Remove the volumes that go with an application, and return why some are left."""
        store, errors = VolumeStore(self._store.etcd, self._store.keys, self._worker.ask), []
        going = {(machine, name) for machine, names in release.remove_volumes.items() for name in names}

        async def remove(keys: Iterable[tuple[str, str]]) -> None:
            for machine, name in sorted(keys):
                await self._guarded([])  # no data go for a release that was cancelled, or by a former leader
                try:
                    await store.remove(machine, name)
                except (RefusedError, WorkError) as error:
                    errors.append(str(error))

        await remove(going)
        if going:
            await remove(removal.list_late_copies(await store.read_records(), self._name, going))
        return errors

    async def _remove(self, release: Release) -> None:
        """End an application whose units are gone."""
        if self._application.clone:
            await clones.remove_data(self._worker, self._name)
        if errors := await self._remove_volumes(release):
            text = f"Its services are gone, but volumes are left: {'; '.join(errors[:3])}; then run 'down -v' again"
            await self._end(FAILED, message=text)
            return
        self.is_ending = True
        keeps_history = not (release.remove_history or self._application.clone)
        last = await removal.clear(self._store, self._application, self._status, keeps_history, self._guarded)
        while not await self._store.write(replace(self._application, releases=()), last, [self._leader.guard]):
            await self._reread()
        log.info("application %s is removed", self._name)
        await self._store.forget_expired(self._leader.guard)

    def _prepare_text(self, text: str, release: Release) -> str:
        """Return a text as the history may keep it: with the names that people know, and without secrets."""
        units = {one.name for one in (*release.units, *release.undo)}
        return with_replica_names(with_names(self._leader.records, self._mask.apply(text)), self._name, units)

    async def _fail(self, release: Release, failure: Failure) -> None:
        text = self._prepare_text(failure.text, release)
        if failure.timed_out:
            text = f"No replica came up within {release.timeout} s: {text}"
        if release.takeover and not release.can_be_undone:
            text += "; " + release.takeover.describe_return("run 'flotilla down' before you start them")
        await self._end(ROLLING_BACK if release.can_be_undone else FAILED, message=text, logs=await self._logs(failure))

    async def _logs(self, failure: Failure) -> tuple[str, ...]:
        """Return the last lines that the failed unit wrote; after a rollback they may be hard to find."""
        if not failure.machine:
            return ()
        # not what earlier releases have written
        text, request = "", Request("journal", failure.unit, JOURNAL_LINES, "cat", since=self._status.created)
        # the release is rolled back whether or not the machine answers
        with suppress(e.EtcdError, TimeoutError):
            async with asyncio.timeout(LOG_SECONDS):
                async for answer in self._execute(failure.machine, request):
                    text += answer.text
        lines = ["".join(filter(str.isprintable, line[:LOG_LINE_MAX])) for line in self._mask.apply(text).splitlines()]
        if failure.is_running and all(failure.unit in line for line in lines):
            return ()  # systemd's lines say nothing about its answers
        return tuple(program_lines(failure.unit, [line for line in lines if line.strip()])[-JOURNAL_LINES:])

    # units

    def _actions(self, units: Sequence[ReleaseUnit]) -> list[Action]:
        wanted = [WantedUnit(unit.name, unit.state, unit.options, frozenset(unit.after)) for unit in units]
        return plan_actions(wanted, observe(self._leader.records, {unit.name for unit in units}).units)

    async def _converge(
        self, release: Release, units: Sequence[ReleaseUnit], before: ApplicationNetwork, after: ApplicationNetwork
    ) -> Failure | None:
        """Bring up the units that come, then switch the routes, then remove the units that go last."""
        end = max((number for number, unit in enumerate(units, 1) if unit.state != "absent"), default=0)
        done: set[str] = set()
        await self._store_network(transition.while_coming(before, after, self._status.state == ROLLING_BACK))
        if failure := await self._run_steps(release, units[:end], done):
            return failure
        await self._store_network(transition.while_going(before, after))
        if before.routes != after.routes and (failure := await self._unserved_route()):
            return failure
        if failure := await self._run_steps(release, units[end:], done):
            return failure
        await self._store_network(after)
        return None

    async def _run_steps(self, release: Release, units: Sequence[ReleaseUnit], done: set[str]) -> Failure | None:
        """Store the units step by step, each step when the one before is up. ``done`` gets their names."""
        claims = {unit.name: unit.claims for unit in units if unit.state != "absent"}
        actions, spared = self._actions(units), {*release.spared} - list_pending(self._leader.records, self._name)
        done.update(spared := spared.difference(release.passwords))
        for step in steps(one for one in actions if one.name not in spared):
            delay = max(release.timeout, START_SECONDS) * meets_running_update(self._leader.records, step)
            await self._store_units(release, step, claims)
            failed = list_failed(self._leader.records, step)
            results = await asyncio.gather(*(self._start_again(*key, release.timeout) for key in failed))
            if failure := next(filter(None, results), None):
                return failure
            failure = await self._wait(release, step, release.unplaced, done, delay)
            if failure := failure or await self._make_database_steps(release).follow(step):
                return failure
            done.update(action.name for action in step)
        return None

    async def _start_again(self, machine: str, name: str, seconds: float) -> Failure | None:
        """Restart a replica, such as one that systemd has given up, as ``docker compose up`` does."""
        before, request = self._leader.records.states.get((machine, name)), Request("restart", name)
        with suppress(e.EtcdError, TimeoutError):  # the wait that follows reports a replica that is still down
            async with asyncio.timeout(seconds):
                answers = [one async for one in self._execute(machine, request)]
            if answers[-1].code:
                why = " ".join(self._mask.apply("".join(one.text for one in answers)).split())[:LOG_LINE_MAX]
                text = f"Replica {name_replica(self._name, name)} failed on machine {machine}"
                return Failure(f"{text}, and does not start again: {why}", name, machine)
            async with asyncio.timeout(STATE_SECONDS):
                while self._leader.records.states.get((machine, name)) == before:
                    await self._leader.changed_since(self._leader.revision)
        return None

    async def _store_network(self, network: ApplicationNetwork) -> None:
        key = self._store.keys.network(self._name)
        if network != self._network:
            text = "" if network == ApplicationNetwork() else encode_record(network)
            # Each write has all machines compute their rules. That of a rollback also guards releases being stored.
            stored = await self._store.etcd.get(key) if self._status.state == DEPLOYING else None
            if not stored or stored.value != text.encode():
                await self._guarded([e.op_put(key, text) if text else e.op_delete(key)])
            self._network = network

    async def _unserved_route(self) -> Failure | None:
        """Wait until all proxies have the routes, and return why one does not serve them.

        A rollback goes on all the same: it brings back what was there, with whatever was wrong with that.
        """
        for machine, report in (
            await self._ask(self._leader.records.presence, MachineRequest.of(ReportNetwork()))
        ).items():
            if (errors := report.get(ReportNetwork).route_errors.get(self._name)) and self._status.state == DEPLOYING:
                return Failure(f"Machine {machine} {errors[0]}")
        return None

    async def _ask(self, machines: Iterable[str], request: MachineRequest) -> dict[str, MachineReport]:
        """Return the reports by machine. That of one which does not answer says so, and fails no release."""
        ids = sorted(machines)
        return dict(zip(ids, await asyncio.gather(*(self._worker.ask(one, request) for one in ids)), strict=True))

    def _list_lacking_migrations(self, release: Release) -> set[str]:
        """Return those that have failed, or that data lack after going back in time, if they can run now."""
        records = self._leader.records
        can_run = self._status.state == DEPLOYING and not has_stopped_service(records, self._name)
        failed = list_failed_migrations(records, self._name).difference(release.migrations)
        return list_pending(records, self._name) | failed if can_run else set()

    async def _store_units(self, release: Release, step: Sequence[Action], claims: Mapping[str, Claims]) -> None:
        # A machine that has given up an update tries it again when the unit has another revision.
        given_up = {state.name for state in self._leader.records.states.values() if state.given_up}
        # A unit that a person has destroyed and submitted again has lost its claims.
        stored = self._leader.records.units
        unclaimed = {name for name in claims if name in stored and stored[name].claims != claims[name]}
        again = given_up | unclaimed | self._list_lacking_migrations(release)
        changed = [one for one in step if one.kind != "none" or one.name in again]
        started = {action.name for action in changed}.intersection(release.migrations)
        if started and self._status.state == DEPLOYING:
            services = {unit.service for unit in release.units if unit.name in started}
            if not self._status.migrations:
                await self._update(way_back=await keep_copy(self._worker, self._application, self._status))
            await self._update(migrations=tuple(sorted(services.union(self._status.migrations))))
        exits = await self._inherit_exits(release, changed)
        for start in range(0, len(changed), WRITE_UNITS):
            batch = changed[start : start + WRITE_UNITS]
            targets = [exits[one.name] for one in batch if one.name in exits]
            operations = [*(self._operation(one, claims) for one in batch), *targets]
            revision = await self._guarded(operations, started.intersection(one.name for one in batch))
            # etcd makes no revision for the removal of a key that is gone already
            while self._leader.revision < revision and not self._is_stored(batch):
                await self._leader.changed_since(self._leader.revision)

    async def _inherit_exits(self, release: Release, actions: Sequence[Action]) -> dict[str, e.Json]:
        """Return by unit the writes that keep a new clone from running on its data what has exited in its source."""
        if not (release.seed.volumes and (clone := Deployment.from_json(release.description))):
            return {}
        _release, source = await read_current(self._worker.etcd, self._leader.records, release.seed.application)
        services = clones.list_exited_services(self._leader.records, source, clone)
        units = (Unit(one.name, one.options) for one in actions if one.state == LAUNCHED and not one.before)
        return {
            one.name: e.op_put(self._store.keys.target(one.name), encode_target(Target(exited=one.hash)))
            for one in units
            if one.mark("Service") in services
        }

    def _is_stored(self, actions: Iterable[Action]) -> bool:
        return all(action.state == "absent" and action.name not in self._leader.records.units for action in actions)

    def _operation(self, action: Action, claims: Mapping[str, Claims]) -> e.Json:
        key = self._store.keys.unit(action.name)
        if action.state == "absent":
            return e.op_delete(key)
        unit = Unit(action.name, action.options, cast(JobState, action.state), claims=claims[action.name])
        return e.op_put(key, encode_unit(unit))

    async def _wait(
        self,
        release: Release,
        step: Sequence[Action],
        unplaced: Collection[str],
        done: Collection[str] = (),
        delay: float = 0,
    ) -> Failure | None:
        """Wait for the units of a step, and report progress.

        :param done: the units of earlier steps
        :param delay: seconds that machines may need until they can begin with the step
        """
        wait = StepWait(
            step,
            release.timeout + delay + JOB_FINISH_SECONDS * ends_running_job(self._leader.records, step),
            time.monotonic(),
            unplaced,
            partial(name_replica, self._name),
        )
        wait.trust_order()
        while True:
            revision, begun = self._leader.revision, time.monotonic()
            failure = wait.update(observe(self._leader.records, {action.name for action in wait.pending}), begun)
            wake_at, spent = wait.wake_at, time.monotonic() - begun
            if (
                self._status.state == DEPLOYING
                and (progress := self._progress(release, wait, done)) != self._status.progress
            ):
                if wait.pending and begun < self._reported_at + PROGRESS_SECONDS:
                    wake_at = min(wake_at, self._reported_at + PROGRESS_SECONDS)
                else:
                    await self._update(progress=progress)
                    self._reported_at = begun
            if failure or not wait.pending:
                return failure
            await await_change(self._leader, wake_at, revision)
            # however large the release is, the leader and the containers that start keep most of the processor
            await asyncio.sleep(max(3 * spent, begun + min(len(wait.pending) * UNIT_SECONDS, 1.0) - time.monotonic()))

    def _progress(self, release: Release, wait: StepWait, done: Collection[str]) -> tuple[ServiceProgress, ...]:
        records, pending = self._leader.records, {action.name for action in wait.pending}
        services = {unit.name: unit.service for unit in release.units}
        machines: dict[str, set[str]] = {}
        for machine, name in records.states:
            if name in services and machine in records.presence:
                machines.setdefault(services[name], set()).add(records.presence[machine].name or machine[:8])
        progress = []
        for change in self._status.changes:
            own = [name for name, service in services.items() if service == change.service]
            waiting = [name for name in own if name in pending]
            is_done = not waiting and all(name in done or name in wait.progress for name in own)
            detail = self._prepare_text(wait.progress[waiting[0]].text, release)[:LOG_LINE_MAX] if waiting else ""
            progress.append(
                ServiceProgress(change.service, is_done, tuple(sorted(machines.get(change.service, ()))), detail)
            )
        return tuple(progress)

    # the application's record

    async def _reread(self) -> None:
        """Read the history after a write was refused. Raises SupersededError if this phase is over."""
        application = await self._store.application(self._name)
        if not self.is_for(application.active):
            raise SupersededError
        if application.revision == self._application.revision:
            await asyncio.sleep(1)  # another machine leads, and this one is about to hear of it
        self._application, self._status = application, cast(ReleaseStatus, application.active)

    async def _guarded(self, operations: Sequence[e.Json], migrations: Collection[str] = ()) -> int:
        """Write if this loop leads and this phase is not over; returns etcd's revision.

        :param migrations: units that would run again if etcd applied the write a second time
        """
        key, once = self._store.keys.application(self._name), [*map(self._store.keys.unit, migrations)]
        while True:
            guards = [self._leader.guard, e.if_mod(key, self._application.revision)]
            guards += [e.if_mod(unit, self._leader.records.mod(unit)) for unit in once]
            if (result := await self._store.etcd.txn(guards, operations)).succeeded:
                return result.revision
            await self._reread()

    async def _update(self, more: Sequence[e.Json] = (), **fields: Any) -> None:
        """Change fields of the release's status, with more operations in the same transaction."""
        while True:
            status = replace(self._status, **fields)
            changed = history.with_status(self._application, status)
            if stored := await self._store.write(changed, more, [self._leader.guard]):
                self._application = stored
                self._status = replace(status, state=self._status.state)
                return
            await self._reread()

    async def _end(self, state: str, more: Iterable[e.Json] = (), **fields: Any) -> None:
        self.is_ending = True
        await self._update(list(more), state=state, ended=int(time.time()), **fields)
        why = f": {self._status.message}" if self._status.message else ""
        log.info("release %d of %s is %s%s", self._status.number, self._name, state, why)
