# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The agent of one machine.

Each unit has a worker of its own, so that one that hangs or fails holds up no other. What to do next is decided by the
pure :func:`~.local.next_step`; it never depends on what an error, an unreadable record or a missing answer might have
meant: a unit is stopped only because etcd was read and does not assign it any more.
"""

from __future__ import annotations

import asyncio
import logging
import time
from collections.abc import Coroutine, Iterable
from contextlib import nullcontext, suppress
from dataclasses import replace
from pathlib import Path
from typing import Any

from ... import etcd as e
from ...common.atomic_file import write_atomic
from ...common.layout import installed
from ...common.unit.file import parse_unit, requirements, serialize
from ...common.unit.name import is_quadlet
from ...common.unit.quadlet import pod_of
from ...runtime.state_files import StateFiles
from ...store.files import Cipher, FileError, FileStore
from ...store.keys import Keys
from ...store.model import INACTIVE, LAUNCHED, LOADED, Assignment, UnitState
from ...store.presence import Lease
from ..host import supervisor_client
from ..host.systemd import ActiveState, Ended, StopCanceledError, Systemd, SystemdError
from .assignments import Assignments
from .attempts import Attempts
from .failures import Failures
from .fencing import Fence
from .files import UnitFiles
from .holds import Holds, find_owner
from .installer import Installer
from .local import GivenUp, Local, LocalUnits, Step, Way, choose_way, make_local, next_step
from .quadlets import Quadlets
from .relocation import Relocation
from .starts import awaits, waits_for_pod, why_no_pod, why_not_started
from .states import AT_REST, NotUpError, Overtaken, Publisher, UnitStates
from .stops import Stops
from .volumes import VolumeGuard

log = logging.getLogger(__name__)

RETRY_FIRST = 1.0
RETRY_MOST = 30.0
HALT_FIRST = 5.0
"""Seconds after which a unit is started again that somebody else has stopped on this machine, or that did not start."""
HALT_MOST = 300.0
"""The time doubles up to this when that happens again and again, as with a unit that conflicts with it."""
TOLD_IN = 0.1  # seconds in which systemd signals a change after a start; without a signal it is asked


class Agent:
    """``jobs`` are to be run side by side; ``on_state``, ``on_job`` and ``on_reloaded`` take systemd's signals."""

    def __init__(
        self,
        machine_id: str,
        client: e.Etcd,
        keys: Keys,
        systemd: Systemd,
        units_directory: Path,
        state_files: StateFiles,
        grace: float,
        cipher: Cipher | None = None,
        quadlets: Quadlets | None = None,
    ) -> None:
        self.machine_id = machine_id
        self.systemd = systemd
        self.units_directory = units_directory
        self.relocation = Relocation(installed())
        self.draining = False
        self.errors: dict[str, str] = {}
        """What keeps units from being as they are wanted."""
        self._error_revisions: dict[str, int] = {}
        """The revision of each of these units that has met the error."""
        self.local = LocalUnits(units_directory, state_files)
        self.assignments = Assignments(client, keys, machine_id, self._on_assignment, self._kick_all)
        self.publisher = Publisher(self.assignments, self.state_of)
        self.states = UnitStates(systemd, self.local, self._on_new_state)
        self.failures = Failures(self.wanted, self._restart, self.publisher.changed)
        self.attempts = Attempts(self.assignments, self.local, self._kick, self.publisher.changed)
        self.states.on_transition += [self.failures.on_state, self.attempts.on_state]
        self.fence = Fence(state_files, self.publisher, self._on_fence)
        self.stops = Stops(self.local, self.states, self.publisher, self.fence, grace, self.wanted, self._kick)
        self.installer = Installer(systemd)
        self.holds = Holds(self.installer, units_directory, self._kick)
        self.volumes = VolumeGuard(self.assignments, client, keys, machine_id, units_directory.parent / "volumes")
        self.quadlets = quadlets or Quadlets(units_directory.parent / "services")
        store = FileStore(client, keys, cipher or Cipher())
        self.files = UnitFiles(store, units_directory.parent / "files", units_directory, self._reload_or_restart)
        self._starts: dict[str, asyncio.Task[None]] = {}
        """Start jobs that systemd has not ended yet."""
        self._blocked: dict[str, str] = {}
        """Units that systemd did not start, each with the unit whose failure was the reason, or ""."""
        self._halts: dict[str, tuple[float, float]] = {}
        """When each unit was last stopped by somebody else, and how many seconds later it was started again."""
        self._awaiting: set[str] = set()
        """Units whose start waits until another one is installed."""
        self._workers: dict[str, asyncio.Task[None]] = {}
        self._changed: dict[str, asyncio.Event] = {}
        """Set when a worker has to look at its unit again."""
        self._systemd_up = asyncio.Event()

    def jobs(self) -> list[Coroutine[Any, Any, None]]:
        parts = self.assignments, self.publisher, self.fence, self.files, self.stops.cuts, self.attempts
        return [part.run() for part in parts]

    def _on_new_state(self, name: str) -> None:
        if (local := self.local.get(name)) and local.has_ended and not self.states.is_at_rest(name):
            self.local.keep(name, replace(local, done=False, failed=False))  # somebody has started it
            self.attempts.begin_anew(name)
        self.publisher.changed(name)
        self.stops.wake()

    def _set_local(self, name: str, local: Local | None) -> None:
        if name.endswith(".pod"):
            for member, want in self.assignments.wanted.items():
                if pod_of(member, want.options) == name:
                    self._kick(member)
        if local is None:
            self.local.forget(name)
            self.states.forget(name)
            self.failures.forget(name)
            self.attempts.forget(name)
            self._halts.pop(name, None)
        else:
            if (before := self.local.get(name)) and before.hash != local.hash:
                self.states.last_reasons.pop(name, None)
            if name not in self.local:
                self._kick_awaiting(self.local.triggers)
            self.local.keep(name, local)
        self._on_new_state(name)

    def wanted(self, name: str) -> Assignment | None:
        """What is assigned; no more than "loaded" for a unit whose fence is up, and for a paused timer."""
        if self.draining:
            return None
        want = self.assignments.wanted.get(name)
        if want and name in self.local and (self.stops.is_fenced(name) or name in self.stops.paused_timers):
            return replace(want, desired=LOADED)
        return want

    # -- workers -----------------------------------------------------------------

    def systemd_is_up(self, up: bool) -> None:
        """Told by the owner of the D-Bus connection; without it nothing is done and nothing is concluded."""
        if up:
            self._systemd_up.set()
            self._kick_all()
        else:
            self._systemd_up.clear()

    def _on_assignment(self, name: str) -> None:
        if name in self.assignments.unusable:
            self.errors[name], self._error_revisions[name] = self.assignments.unusable[name], 0
            self.publisher.changed(name)
        else:
            self._kick_awaiting([name])

    def _on_fence(self, reason: str) -> None:
        self.stops.wake()
        fenced = [name for name, local in self.local.items() if local.fenced]
        names = [name for name in fenced if self.fence.stops(name) or not self.fence.is_up]
        if names:
            log.warning("%s: %s", reason, ", ".join(sorted(names)))
        for name in names:
            self.stops.enforce_fence(name)
            self._kick(name)

    def _kick_awaiting(self, more: Iterable[str] = ()) -> None:
        awaiting, self._awaiting = self._awaiting, set()
        for name in {*awaiting, *more}:
            self._kick(name)

    def _kick_all(self) -> None:
        for name in {*self.local, *self.errors, *self.assignments.wanted}:
            self._kick(name)

    def _kick(self, name: str) -> None:
        """See to it that somebody looks at this unit."""
        self.stops.wake()
        self._changed.setdefault(name, asyncio.Event()).set()
        worker = self._workers.get(name)
        if worker is None or worker.done():
            self._workers[name] = asyncio.create_task(self._work(name))

    async def _work(self, name: str) -> None:
        delay = RETRY_FIRST
        changed = self._changed[name]
        while changed.is_set():
            changed.clear()
            await self._systemd_up.wait()
            want = self.wanted(name)
            try:
                await self._converge(name)
            except Overtaken:
                continue
            except (SystemdError, OSError, e.EtcdError, FileError) as exc:
                self._complain(name, want, str(exc))
                delay = RETRY_MOST if isinstance(exc, NotUpError) else delay
            except Exception as exc:  # a worker that ended here would leave its unit as it is, and nobody would know
                log.exception("unit %s: unexpected error", name)
                text = f"fleetd has an internal error ({type(exc).__name__}): see journalctl -u fleet"
                self._complain(name, want, text)
                delay = RETRY_MOST
            else:
                self.stops.resume_timer(name)
                if name not in self._starts or name not in self._blocked:
                    self._content(name)
                continue
            try:
                async with asyncio.timeout(delay):
                    await changed.wait()
                delay = RETRY_FIRST
            except TimeoutError:
                delay = min(delay * 2, RETRY_MOST)
                changed.set()
        self._workers.pop(name, None)
        if name not in self.local and name not in self.assignments.wanted:
            self._changed.pop(name, None)

    def _complain(self, name: str, want: Assignment | None, text: str) -> None:
        revision = want.revision if want else 0
        if (self.errors.get(name), self._error_revisions.get(name)) != (text, revision):
            given_up = name in self.local and self.local[name].given_up
            log.warning("unit %s: %s%s", name, text, "" if given_up else "; trying again")
            self.errors[name], self._error_revisions[name] = text, revision
            self.publisher.changed(name)
            self._kick_awaiting()

    def _content(self, name: str) -> None:
        """There is nothing to complain of any more."""
        if name in self.assignments.unusable:
            return
        self._blocked.pop(name, None)
        self._error_revisions.pop(name, None)
        if self.errors.pop(name, None) is not None:
            log.info("unit %s: no longer in trouble", name)
            self.publisher.changed(name)

    async def _converge(self, name: str) -> None:
        await self.stops.fence_if_unknown(name)
        while name not in self.assignments.unusable:
            if self.wanted(name) is None and not self.assignments.known and not self.draining:
                return
            await self.holds.follow(name, self.wanted(name), self.local.get(name))
            want, have = self.wanted(name), self.local.get(name)
            have = self._check_given_up(name, want, have)
            way = choose_way(want, have, self.units_directory, self.states.get(name, AT_REST))
            step = self.attempts.amend(next_step(want, have, way), want, have)
            if step is Step.NOTHING:
                return
            if self._has_to_wait(step, want, have):
                return
            await self._check(step, want, have)
            if name not in self.errors:  # what fails is tried again and again
                log.info("unit %s: %s", name, step.value)
            if step in (Step.INSTALL, Step.START) and want is not None:
                with self.publisher.starting():
                    await (self._start(want, have) if have and step is Step.START else self._install(want, have))
            elif step is Step.UPDATE and want is not None and have is not None:
                async with self.publisher.report_update(want, self._kick) if way is Way.RELOAD else nullcontext():
                    await self._update(want, have, way)
            elif step is Step.STOP and have is not None:
                await self._stop(name, have, want)
            elif step is Step.REMOVE:
                await self._remove(name)

    def _check_given_up(self, name: str, want: Assignment | None, have: Local | None) -> Local | None:
        """NotUpError while an update is wanted that was given up; else what is held, which forgets that update."""
        if have is None or have.given_up is None:
            return have
        if have.given_up.holds_for(want) and have.job == LAUNCHED:
            raise NotUpError(have.given_up.text)
        self._set_local(name, replace(have, given_up=None))
        self._content(name)  # who waits for the next try would take it for that one's end
        return self.local[name]

    async def _check(self, step: Step, want: Assignment | None, have: Local | None) -> None:
        """Nothing is stopped for new content that podman refuses, and nothing starts without its data."""
        if want and (step in (Step.INSTALL, Step.START) or (step is Step.UPDATE and have and have.is_job)):
            await self.volumes.check(want, is_installed=step is Step.START)
        if want is not None and want.desired == LAUNCHED and not (have and have.is_copy_of(want)):
            await self.quadlets.make(want)

    def _has_to_wait(self, step: Step, want: Assignment | None, have: Local | None) -> bool:
        """Whether somebody comes back to the unit later."""
        if step is Step.START and want is not None and waits_for_pod(want, self.local, self.assignments.wanted):
            if why := why_no_pod(want, self.assignments.wanted, self.errors):
                raise NotUpError(why)
            return True
        if step is Step.START and want is not None:
            # a Quadlet is told by systemd what it lacks; a timer would only be refused
            failed = self.errors if is_quadlet(want.name) else ()
            coming = (
                one for name, one in self.assignments.wanted.items() if name not in self.local and name not in failed
            )
            if awaits(want, coming):
                self._awaiting.add(want.name)
                return True
        # Not registered, perhaps because another machine has this id: on_lease comes back to it.
        return step is Step.INSTALL and have is None and self.publisher.lease is None

    async def _install(self, want: Assignment, have: Local | None) -> None:
        service = next(iter(await self.quadlets.make(want)), want.name)
        other = self.local.unit_of(service)
        if other != want.name and other in self.local:
            raise NotUpError(f"systemd would call it {service}, as it does {other} on this machine: rename one of them")
        if have is None and (own := await self.installer.own_unit(service, self.units_directory.parent)):
            raise NotUpError(f"this machine has a unit of that name, {own}: stop and remove it, or take another name")
        stale = have is not None or await self.systemd.is_loaded(service)
        await self._write(want, reload=stale)
        self.files.release(want.name, serialize(want.options))
        self._set_local(want.name, make_local(want, await self.quadlets.make(want)))
        if want.desired == LOADED:
            await self.states.ask(want.name)

    async def _write(self, want: Assignment, reload: bool) -> None:
        """Hand the unit's file to systemd, which may hold an older one (``reload``)."""
        path, text = self.units_directory / want.name, serialize(want.options)
        await self.files.provide(want.name, text)
        self.relocation.write(want.name, want.options)
        write_atomic(path, text)
        enable = any(option.section == "Install" for option in want.options)
        changed = self.quadlets.write(await self.quadlets.make(want)) or {self.holds.provide_file(want): True}
        own, *parts = changed
        stale = [part for part in parts if changed[part] and await self.systemd.is_loaded(part.name)]
        install = self.installer.install
        await asyncio.gather(install(own, enable, reload), *(install(part, False, part in stale) for part in parts))

    async def _update(self, want: Assignment, have: Local, way: Way) -> None:
        """Bring new content to a unit that runs on meanwhile; where it does not come up, the old file comes back."""
        path = self.units_directory / want.name
        before = path.read_text(encoding="utf-8", errors="surrogateescape")
        service = self.local.service_of(want.name)
        status = await self.systemd.status(service) if way is Way.RELOAD else ""
        await self._write(want, reload=True)
        if way is Way.RELOAD and (await self.systemd.reload_unit(service)).result != "done":
            failure = await self.systemd.reload_failure(service)
            told = "it timed out" if failure == "timeout" else await self.systemd.status(service)
            await self._write(replace(want, options=tuple(parse_unit(before))), reload=True)
            self.files.release(want.name, before)
            if failure != "harmless":
                text = f"its new version did not come up: {told}; deploy again for another try"
                given_up = GivenUp(want.digest, want.revision, text)
                self._set_local(want.name, replace(self.local[want.name], given_up=given_up))
                raise NotUpError(text)
            why = f": {told}" if told != status else ""
            raise NotUpError(f"its new version did not come up, and the old one still runs{why}")
        self.files.release(want.name, serialize(want.options) + before * have.is_job)  # its run may yet read them
        new = make_local(want, await self.quadlets.make(want))
        now = self.local[want.name]
        self._set_local(want.name, replace(new, job=have.job, done=now.done, failed=now.failed, reloads=have.reloads))

    async def _start(self, want: Assignment, have: Local) -> None:
        name = want.name
        reloads = requirements(name, want.options).update_by == "reload"
        started = replace(have.with_end_of(want), job=LAUNCHED, stopped=False, revision=want.revision, reloads=reloads)
        if want.done or have.has_finished(want):
            self._set_local(name, replace(started, done=True))
            return
        await self.publisher.permit(name)
        if not await self.attempts.may_start(name):
            await self.systemd.reset_failed(name)
            await self.states.ask(name)  # a late signal of its stop would count as a start by hand
            self._set_local(name, replace(started, done=True, failed=True))
            self.attempts.note_end(name)
            return
        signals = self.states.signals.get(name, 0)
        try:
            job = await self.systemd.start(self.local.service_of(name))
        except SystemdError:
            self._blocked[name] = ""
            await self.states.ask(name)  # what systemd made of the file is worth telling
            raise
        self.attempts.note_start(name)
        asyncio.get_running_loop().call_later(TOLD_IN, self.states.ask_without_signal, name, signals)
        self._set_local(name, started)
        self._starts[name] = asyncio.create_task(self._await_start(name, started, job))

    async def _await_start(self, name: str, started: Local, job: asyncio.Future[Ended]) -> None:
        """See a start to its end, which for a one-shot unit is that of its process."""
        done, _pending = await asyncio.wait([job], timeout=TOLD_IN)
        if not done and self.local.get(name) == started and self.states.is_at_rest(name):
            self._set_local(name, replace(started, pending=True))
        try:
            ended = await asyncio.shield(job)
        except SystemdError:
            return
        finally:
            if self._starts.get(name) is asyncio.current_task():
                del self._starts[name]
        local = self.local.get(name)
        if local is None or replace(local, pending=False) != started:
            return  # it was replaced or started anew meanwhile
        if next_step(self.wanted(name), local) is not Step.NOTHING and not (local.is_job and ended.result == "done"):
            return  # it is being stopped
        # systemd leaves a timer, path or socket inactive, and not failed, if it does not have the unit that it starts
        lacks_service = ended.result == "failed" and name in self.local.triggers and self.states.is_inactive(name)
        if lacks_service or ended.result not in ("done", "failed", "condition"):
            self._not_started(name, ended)
            return
        if name in self._blocked:
            self._content(name)
        if self.states.is_at_rest(name):
            self.publisher.changed(name)  # it was told as not launched yet
        is_done = started.once and ended.result == "done"
        new = replace(started, done=is_done, pending=ended.result == "condition")
        if new != local:
            self._set_local(name, new)

    def _not_started(self, name: str, ended: Ended) -> None:
        """Nothing of the unit has run: it is tried again, at once when what it needs comes up.

        Another job may have come in between, as when a network that Quadlets share is made anew for one of them. That
        is worth telling only when it happens again.
        """
        delay = self._start_later(name)
        if ended.result != "canceled" or delay > HALT_FIRST:
            want = self.assignments.wanted.get(name)
            self._complain(name, want, why_not_started(name, ended, want.options if want else ()))
            self._blocked[name] = self.local.unit_of(ended.culprit)

    def _start_later(self, name: str) -> float:
        """Start a unit again after a while, the later the more often it comes to that; the seconds until then."""
        moment = time.monotonic()
        last, delay = self._halts.get(name, (0.0, 0.0))
        delay = min(2 * delay, HALT_MOST) if delay and moment - last < 2 * HALT_MOST else HALT_FIRST
        self._halts[name] = (moment, delay)
        self._set_local(name, replace(self.local[name], job=LOADED, pending=False))
        asyncio.get_running_loop().call_later(delay, self._kick, name)
        return delay

    async def _stop(self, name: str, have: Local, want: Assignment | None) -> None:
        service = self.local.service_of(name)
        if not await self.stops.await_turn(name):
            return
        await self.stops.stop(name)
        await self.stops.stop_job_of(name)
        if not have.is_copy_of(want):
            for part in self.local.alone(name, running=True):  # they are run again with the next version
                with suppress(StopCanceledError):  # a unit that has just come needs it
                    await self.systemd.stop(part)
            if have.services or have.application:  # how the old one ended would be told of the new one
                await self.systemd.reset_failed(service)
        self._blocked.pop(name, None)
        self._set_local(name, replace(have.stop(), stopped=not have.is_copy_of(want)))

    async def _remove(self, name: str) -> None:
        for service in (self.local.service_of(name), *self.local.alone(name)):
            await self.installer.disable(service)
            await self.systemd.reset_failed(service)
            self.quadlets.remove(service)
        self.quadlets.forget(name)
        (self.units_directory / name).unlink(missing_ok=True)
        if not self.draining:
            await supervisor_client.release(name)
        self.relocation.remove(name)
        self.volumes.forget(name)
        self.files.release(name)
        self._set_local(name, None)

    async def _restart(self, name: str) -> None:
        if why := await self.volumes.refusal(name):
            raise NotUpError(why)
        if name in self._workers or self.states.get(name, AT_REST).active != "active":
            raise NotUpError("it is being updated or stopped")
        await self.systemd.restart(self.local.service_of(name))

    async def _reload_or_restart(self, name: str) -> None:
        service, want = self.local.service_of(name), self.assignments.wanted.get(name)
        if want is not None and pod_of(name, want.options) and not self.states.is_at_rest(name):
            await self.systemd.stop(service)
            await self.systemd.start(service)
        else:
            await self.systemd.reload_or_restart(service)

    async def drain(self, deadline: float) -> bool:
        """Stop and remove everything; False when that is not done after ``deadline`` seconds."""
        self.draining = self.stops.shuts_down = True
        for name in list(self.local):
            self._kick(name)
        end = time.monotonic() + deadline
        while self.local and time.monotonic() < end:
            workers = [worker for worker in self._workers.values() if not worker.done()]
            if not workers:
                break
            await asyncio.wait(workers, timeout=end - time.monotonic(), return_when=asyncio.FIRST_COMPLETED)
        return not self.local

    # -- what systemd says ---------------------------------------------------------

    def on_state(self, name: str, state: ActiveState) -> None:
        """A signal of systemd; parts that it does not tell are ""."""
        name = self.local.unit_of(name)
        local = self.local.get(name)
        if local is not None:
            self.states.on_signal(name, state)
            self.stops.on_state(name)
            if local.pending and not self.states.is_at_rest(name):
                self._set_local(name, replace(local, pending=False))
        if state.active == "active":
            if name in self._halts:  # it is up before its time, as after a restart by hand in two steps
                self._kick(name)
            for blocked, culprit in self._blocked.items():
                if name in (blocked, culprit):
                    self._kick(blocked)

    def on_job(self, name: str, ended: Ended) -> None:
        """Somebody else's job of a unit is over. When one that shall run here was stopped by it, it is started again.

        What ended by itself stays as it is: whether it is started again is said in its Restart=.
        """
        name = self.local.unit_of(name)
        if ended.result == "canceled":  # as a shutdown does with a start by a timer
            self.stops.note_cut(name)
        local, want = self.local.get(name), self.assignments.wanted.get(name)
        if local is None or local.job != LAUNCHED or local.once or local.done or self.draining:
            return
        if want and want.done and local.is_copy_of(want) and self.states.is_at_rest(name):
            self._set_local(name, local.with_end_of(want))  # it had ended, and was stopped with its namespaces' owner
            return
        worker = self._workers.get(name)
        if name not in self.states or not self.states.is_at_rest(name) or (worker is not None and not worker.done()):
            return
        if ended.result in ("assert", "dependency"):
            self._not_started(name, ended)
        elif waits_for_pod(want, self.local, self.assignments.wanted):
            self._set_local(name, replace(local, job=LOADED))  # it was stopped with its pod, and is started with it
        elif ended.result == "done":
            how = f"as it is whenever {owner} stops" if (owner := find_owner(want)) else "and not by fleet"
            delay = self._start_later(name)
            log.warning("%s was stopped on this machine, %s; it is started again in %.0f s", name, how, delay)

    def on_reloaded(self) -> None:
        """systemd has loaded all units anew."""
        self.states.ask_after_reload()

    async def refresh(self) -> None:
        """Read the states of all local units anew, after a (re)connection."""
        await self.states.ask(*self.local)
        for name, local in list(self.local.items()):
            self.stops.enforce_fence(name)
            if local.job != LAUNCHED or local.done or self.states[name].active != "inactive":
                continue
            if local.pending:
                self._set_local(name, replace(local, job=LOADED, pending=False))
            elif local.once:
                # It ended while nobody looked; had it failed, systemd would say so.
                self._set_local(name, replace(local, done=True))

    # -- what etcd is told -----------------------------------------------------------

    async def on_lease(self, lease: Lease | None) -> None:
        """The machine is registered with this lease, or no more."""
        if lease is None:
            self.publisher.lease = None
            return
        await self.publisher.on_lease(lease, self.local.keys())
        for name in {*self.errors, *self.assignments.wanted}:
            self._kick(name)

    async def publish_now(self, name: str) -> None:
        """Complete a person's restart of a unit, and have etcd know its state. Raises EtcdError and SystemdError."""
        if name in self.local:
            await self.holds.start_anyway(name)
            await self.states.ask(name)
            await self.publisher.flush(name)

    async def mend(self, lease: Lease) -> None:
        """Write again what somebody else has overwritten or removed of this machine's states."""
        await self.publisher.mend(lease, {*self.local, *self.errors})

    def state_of(self, name: str) -> UnitState | None:
        """What others are told of a unit that is here, or that should be and cannot; None for any other."""
        local, want, error = self.local.get(name), self.assignments.wanted.get(name), self.errors.get(name, "")
        if local is not None:
            state = self.failures.add_to(self.states.describe(name, self.machine_id, want))
            state = replace(state, updating=name in self.publisher.updating, excused=self.attempts.is_excused(name))
            if name in self._blocked:
                # as upstream says of all that it has tried to start, and its clients wait for
                state = replace(state, job=LAUNCHED)
            elif (name in self._starts and self.states.is_at_rest(name)) or self.stops.has_failed_by_stop(name):
                state = replace(state, job=LOADED)
        elif want is not None and name in self.errors:
            state = UnitState(name, self.machine_id, want.hash, "error", "failed", "failed", INACTIVE)
        else:
            return None
        revision = self._error_revisions.get(name, 0)
        return replace(state, error=error, error_revision=revision, last_error="") if error else state
