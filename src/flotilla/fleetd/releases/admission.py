# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Makes a release of a client's request: validates it, reads the cluster, plans, and stores in one transaction.

Any fleetd does this for its own clients. All decisions are those of the package ``plan``, which runs in a thread, so
that a large application does not delay the machine's lease.
"""

from __future__ import annotations

import asyncio
import functools
import time
from collections.abc import Awaitable, Callable, Iterable, Mapping, Sequence
from dataclasses import replace
from itertools import chain
from typing import NamedTuple

from ...common import protocol
from ...messages.access import AccessList
from ...messages.image_names import find_builder, format_kept_name, is_kept_name, kept_name
from ...messages.machine_calls import InspectImages, ListOutdatedUnits, ListResources
from ...messages.machine_requests import MachineReport, MachineRequest
from ...messages.protection import LOG, RestorePlan
from ...messages.releases import ACTIVE, DEPLOYED, FAILED, Application, Clone, ClusterState, ImagePin, ReleaseStatus
from ...messages.times import time_text
from ...messages.volumes import BACKUP
from ...plan import backups, clones, ownership, partial, planner, rollback, schedules, secrets, steps
from ...plan.access.authorization import Permit, require_grants
from ...plan.access.needs import Need
from ...plan.errors import DeniedError, PlanError
from ...plan.release import Known, ReleasePlan, list_served_certificates
from ...plan.render.files import ClusterFile, files_of, list_pieces
from ...plan.replica_data import SharedFiles
from ...plan.secrets import Secrets
from ...spec import secret_uses
from ...spec.deployment import Deployment
from ...spec.request import Deploy, ReleaseRequest
from ...store.model import Unit
from ..host import calendar
from ..leader.conflicts import Activity, Clearance, judge_release
from ..leader.records import ClusterRecords
from . import pieces, space, what_if
from .clones import choose_copy, warn_of_passwords
from .database_plans import add_database_steps
from .forecasts import Forecaster, ForecastError
from .secrets import SecretStore, to_stored
from .store import ClusterView, ConflictError, MixedVersionsError, ReleaseStore

#: Seconds for which the machines' reports for a plan also serve the release that follows it.
REPORT_SECONDS = 10.0
#: How often a release is planned, while what it depends on keeps changing.
ATTEMPTS = 20

AskMachines = Callable[[MachineRequest], Awaitable[Sequence[MachineReport]]]
#: Returns the copy that a clone names, and whether only one machine can read it. Raises PlanError.
FindCopy = Callable[[Clone], Awaitable[tuple[RestorePlan, bool]]]


class Rights(NamedTuple):
    """What decides whether a request is allowed.

    :ivar read_held: for a deployer, what returns the grants of a state's application, or raises DeniedError
    """

    access: AccessList = AccessList()
    read_held: Callable[[ClusterState], Awaitable[Sequence[str]]] | None = None

    async def apply_to(self, request: ReleaseRequest, state: ClusterState) -> Permit:
        """Return what a request may have. A deployer may remove an application whatever that has."""
        held = await self.read_held(state) if self.read_held and not request.remove else None
        return Permit(state, self.access, held)


#: Those of the leader's own requests.
UNRESTRICTED = Rights()


class Prepared(NamedTuple):
    """A request with the values of its secrets, the files that it needs, and what is known so far."""

    request: ReleaseRequest
    files: Sequence[ClusterFile]
    known: Known


class Draft(NamedTuple):
    """What the planner has made of a request, and of what was known."""

    request: ReleaseRequest
    known: Known
    plan: ReleasePlan

    def holds(self, state: ClusterState, pending: ownership.Pending) -> bool:
        """Return whether the planner makes the same of a newer state, with the same reports of the machines."""
        new = planner.plan_request(self.request, replace(self.known, state=state, pending=pending))
        return not new.refusals and (new.release, new.volumes) == (self.plan.release, self.plan.volumes)


class Admission:
    """Answers requests for plans and releases.

    Both may raise DeniedError, ConflictError, FileError, VersionError and EtcdError.
    """

    def __init__(
        self,
        store: ReleaseStore,
        ask_machines: AskMachines,
        find_copy: FindCopy | None = None,
        follows_data: bool = False,
    ) -> None:
        """:param find_copy: None for the leader's own requests, of which none names a copy
        :param follows_data: whether its releases only give services the passwords that their data have
        """
        self._store, self._find_copy, self._follows_data = store, find_copy, follows_data
        self._secrets = SecretStore(store.files)
        self._ask_machines = ask_machines
        self._forecaster = Forecaster()
        self._reports: dict[tuple[str, str, MachineRequest], Sequence[MachineReport]] = {}
        self._copies: dict[tuple[str, str, Clone], tuple[RestorePlan, bool]] = {}

    async def plan(self, name: str, request: ReleaseRequest, rights: Rights = UNRESTRICTED) -> ReleasePlan:
        """Return what a request would do to an application, or why it would be refused. Nothing is changed."""
        try:
            await _validate(name, request)
            view = await self._read_snapshot(name, request)
            request = await _isolate(request, view)
            permit = await rights.apply_to(request, view.state)
            plan, _draft = await self._plan(await self._prepare(request, view, permit), view, None, permit)
        except PlanError as error:
            return ReleasePlan(errors=error.args)
        if plan.changes and (dropped := await self._find_dropped(request, plan, view.state)):
            plan = replace(plan, warnings=(*plan.warnings, space.explain_dropped(name, dropped)))
        if not request.remove and (obstacle := _judge_plan(view, Activity.PLAN, plan).obstacle):
            plan = replace(plan, errors=(obstacle, *plan.errors))
        if not (plan.changes or plan.refusals):  # the client goes on to judge by what it has read whether all is up
            _check_base(view.state.application, request)
        if plan.takeover:  # the client is about to stop containers for it
            _check_versions(view.records)
        if not plan.refusals and what_if.changes_placement(view.records, plan.release.units):
            plan = replace(plan, warnings=(*plan.warnings, *await self._warn_of_costs(name, plan, rights)))
        return await _add_next_runs(plan)

    async def _warn_of_costs(self, name: str, plan: ReleasePlan, rights: Rights) -> list[str]:
        """Return a sentence for each cost that a release adds to the death of a machine."""
        records, units = await self._store.read_records(), plan.release.units
        try:
            losses = await self._forecaster.compute(lambda: what_if.find_new_costs(records, units, plan.volumes))
        except ForecastError as error:
            return [f"what the death of a machine would cost after this release is not known: {error}"]
        shown = [what_if.confine(loss, {name}.__contains__) for loss in losses] if rights.read_held else losses
        return what_if.list_warnings(shown)

    async def plan_seed(self, name: str, request: ReleaseRequest, copy: RestorePlan) -> RestorePlan:
        """Return where the leader's own request for a new clone would bring the data of a copy. Raises PlanError."""
        view = await self._read_snapshot(name, request)
        request = await _isolate(request, view)
        permit = await UNRESTRICTED.apply_to(request, view.state)
        plan, _draft = await self._plan(await self._prepare(request, view, permit), view, copy, permit)
        return plan.release.seed

    async def release(self, name: str, request: ReleaseRequest, rights: Rights = UNRESTRICTED) -> Application:
        """Plan a request, store its release, and return the new history. Raises PlanError if it is refused.

        A request that is repeated makes no second release.
        """
        await _validate(name, request)
        return await self.store_release(name, request, rights=rights)

    async def store_release(
        self, name: str, request: ReleaseRequest, copy: RestorePlan | None = None, rights: Rights = UNRESTRICTED
    ) -> Application:
        """Do the same for a request that is valid, as the leader's own are. A new clone begins with ``copy``."""
        for _attempt in range(ATTEMPTS):
            view = await self._read_snapshot(name, request)
            if any(one.token == request.token for one in view.state.application.releases):
                return view.state.application
            if history := await self._try_release(await _isolate(request, view), view, copy, rights):
                return history
        raise PlanError(f"the cluster has changed during {ATTEMPTS} attempts to store this release: deploy again")

    async def _read_snapshot(self, name: str, request: ReleaseRequest) -> ClusterView:
        of_global_data = ("assign", "found") if request.deploy and request.deploy.clone else ()
        return await self._store.read_snapshot(name, *of_global_data)

    async def _try_release(
        self, request: ReleaseRequest, view: ClusterView, copy: RestorePlan | None, rights: Rights
    ) -> Application | None:
        """Return the new history, or None if the cluster has changed since the snapshot."""
        _check_versions(view.records)
        application = view.state.application
        activity = Activity.DOWN if request.remove else Activity.RELEASE
        if obstacle := judge_release(view.records, activity, application.name).obstacle:
            raise ConflictError(obstacle)
        _check_base(application, request)
        permit = await rights.apply_to(request, view.state)
        plan, draft = await self._plan(prepared := await self._prepare(request, view, permit), view, copy, permit)
        if (clearance := _judge_plan(view, activity, plan)).obstacle:
            raise ConflictError(clearance.obstacle)
        unaccepted = [loss.explain_refusal() for loss in plan.list_unaccepted(request.policy)]
        if plan.refusals or unaccepted or plan.questions:
            raise PlanError(*plan.refusals, *unaccepted, *plan.questions)
        if plan.takeover:
            raise PlanError(f"docker compose still has its containers on {plan.takeover.host}: deploy again")
        if deploy := prepared.request.deploy:
            staying = {service.name for service in prepared.known.staying}
            services = [service for service in deploy.deployment.services if service.name not in staying]
            deployment = replace(deploy.deployment, services=services)
            await pieces.check_trees(self._store.files, deployment, plan.versions, plan.new_files)
        if request.deploy and request.deploy.clone:
            await self._read_secrets(application.name, request.deploy, prepared.known.secrets, dry_run=False)
        new = {*plan.new_files} - list_served_certificates(view.state)
        staged = steps.stage_certificates(prepared.files, replace(prepared.known, new_files=plan.new_files))
        for file in (*(one for one in prepared.files if one.name in new), *staged, *plan.specs):
            await self._put(file, dry_run=False)
        status = ReleaseStatus(
            token=request.token,
            author=request.author,
            commit=request.commit,
            rollback_to=plan.rollback_to,
            changes=plan.changes,
            ends_early=request.policy.ends_early,
        )
        wildcards = rights.access.list_wildcards(application.name)
        dropped = await self._find_dropped(request, plan, view.state)
        recheck = functools.partial(self._recheck, draft, permit)
        return await self._store.add_release(
            view, plan.release, status, plan.volumes, plan.clone, clearance.guards, wildcards, dropped, recheck
        )

    async def _recheck(self, draft: Draft, permit: Permit, revision: int) -> int:
        """Return etcd's revision if what others have got since an earlier one changes nothing of a plan, else 0."""
        view, request = await self._store.read_snapshot(permit.state.application.name), draft.request
        permit, staying = replace(permit, state=view.state), [service.name for service in draft.known.staying]
        try:  # a name that was free may be another application's now
            if request.deploy:
                await asyncio.to_thread(permit.admit, request.deploy.deployment, request, staying)
                if request.deploy.clone:
                    clones.require_own_networks(request.deploy.deployment, request.deploy.clone, view.state)
            elif request.roll_back or request.scale:
                await asyncio.to_thread(permit.check_release, draft.plan.release)
        except (DeniedError, PlanError):
            return 0
        pending = {**draft.known.pending, **await self._read_pending(view, revision)}
        return view.revision if await asyncio.to_thread(draft.holds, view.state, pending) else 0

    async def _read_pending(self, view: ClusterView, revision: int = 0) -> ownership.Pending:
        """Return the releases that have not ended, of the other applications that have changed after a revision."""
        others = (one for one in view.records.applications.values() if one.name != view.state.application.name)
        active = [one for one in others if one.revision > revision and one.active]
        return {one.name: [*(await self._store.read_releases(one, ACTIVE)).values()] for one in active}

    async def _find_dropped(self, request: ReleaseRequest, plan: ReleasePlan, state: ClusterState) -> list[int]:
        """Return the releases that leave the history to make room for the pieces of a new one."""
        named = list_pieces(replace(request.deploy.deployment, name=state.application.name)) if request.deploy else {}
        sizes = {plan.versions[name]: piece.size for name, piece in named.items() if name in plan.versions}
        return await space.find_dropped(self._store, state.removed or state.application, plan.release, sizes)

    async def _require_room(self, prepared: Prepared, known: Known, permit: Permit) -> None:
        """Raise PlanError unless the cluster has room for the new files of a request."""
        deploy, name, new = prepared.request.deploy, known.state.application.name, set(known.new_files)
        sizes = [piece.size for file, piece in list_pieces(deploy.deployment).items() if file in new] if deploy else []
        size = sum(sizes) + sum(len(file.content) for file in prepared.files if file.name in new)
        if refusal := await space.judge_release(self._store.files, name, size, bool(sizes), permit.held is None):
            raise PlanError(refusal)

    async def _read_secrets(
        self, name: str, deploy: Deploy, used: Mapping[str, Iterable[str]], dry_run: bool = True
    ) -> Secrets:
        """Return an application's secrets; for a clone also those of its source that are among ``used``, by user."""
        if deploy.clone:
            return await self._secrets.inherit(name, deploy.clone.source, chain(*used.values()), dry_run)
        return (await self._secrets.read(name))[0]

    async def _prepare(self, request: ReleaseRequest, view: ClusterView, permit: Permit) -> Prepared:
        """Return a request with the values of its secrets, its files, and what it takes of stored ones."""
        known = Known(view.state)
        if request.deploy:
            return await self._prepare_deploy(request, request.deploy, known, permit)
        if request.apply_secrets:
            return await self._prepare_secrets(request, known)
        return Prepared(request, [], known)

    async def _prepare_deploy(self, request: ReleaseRequest, deploy: Deploy, known: Known, permit: Permit) -> Prepared:
        deployment, name = deploy.deployment, known.state.application.name
        if deploy.only or deploy.inactive:
            old = Deployment.from_json(known.state.release.description) or Deployment(name)
            deployment, staying = await asyncio.to_thread(partial.keep_others, deploy, old, request.policy)
            known = replace(known, staying=staying)
        deployment = await asyncio.to_thread(permit.admit, deployment, request, [one.name for one in known.staying])
        if permit.held is not None:
            await self._require_own_builds(deploy, known.state, permit.held)
        if templates := await asyncio.to_thread(secret_uses.extract_templates, deployment):
            used = {user: secret_uses.list_used(one) for user, one in templates.items()}
            values = await self._read_secrets(name, deploy, used)
            if errors := list(secrets.find_use_errors(templates, values)):
                raise PlanError(*errors)
            deployment = await asyncio.to_thread(secret_uses.fill, deployment, values.values)
            known = replace(known, secrets=secrets.record_versions(templates, values))
        files = [*await asyncio.to_thread(files_of, deployment), *secrets.build_template_files(templates)]
        return Prepared(replace(request, deploy=replace(deploy, deployment=deployment)), files, known)

    async def _require_own_builds(self, deploy: Deploy, state: ClusterState, held: Sequence[str]) -> None:
        """Raise DeniedError for an image that another application has built, unless this one has built the same."""
        name, had = state.application.name, {kept_name(one.pinned) for one in state.release.images}
        pins = (*deploy.images, *(ImagePin(one.image, one.image) for one in deploy.deployment.services))
        kept = (replace(one, pinned=kept_name(one.pinned)) for one in pins)  # by which a machine finds a digest too
        if not (new := [one for one in kept if is_kept_name(one.pinned) and one.pinned not in had]):
            return
        built = (one for one in await self._store.list_pins() if one.built_from)
        theirs = {one.pinned.rpartition(":")[2] for one in built if find_builder(one.built_from) != name}
        for pin in (one for one in new if one.pinned.rpartition(":")[2] in theirs):
            is_own = find_builder(pin.built_from) == name
            reports = await self._ask_machines(MachineRequest.of(InspectImages((pin.built_from,)))) if is_own else ()
            results = (image.content for one in reports for image in one.get(InspectImages).values())
            if pin.pinned not in (format_kept_name(pin.pinned, content) for content in results):
                require_grants(name, [Need(f"image={pin.pinned}", f"the image {pin.reference}")], held)

    async def _prepare_secrets(self, request: ReleaseRequest, known: Known) -> Prepared:
        templates = await self._secrets.read_templates(known.state.release)
        values = (await self._secrets.read(known.state.application.name))[0]
        if errors := list(secrets.find_use_errors(templates, values)):
            raise PlanError(*errors)
        named = {user: await self._secrets.name_files(one, values.values) for user, one in templates.items()}
        renamed = {user: {file.name: name for name, file in files.items()} for user, files in named.items()}
        known = replace(known, renamed=renamed, secrets=secrets.record_versions(templates, values))
        return Prepared(request, [file for files in named.values() for file in files.values()], known)

    async def _plan(
        self, prepared: Prepared, view: ClusterView, copy: RestorePlan | None, permit: Permit
    ) -> tuple[ReleasePlan, Draft]:
        """Plan, and again with the machines' reports if the release needs anything new of them."""
        request, known = prepared.request, await self._read_known(prepared, view)
        await self._require_room(prepared, known, permit)
        if request.deploy and request.deploy.clone and not known.state.own_units:
            known = await self._read_source(known, request.deploy.clone, request.token, view.records, copy)
        plan = await asyncio.to_thread(planner.plan_request, request, known)
        if request.roll_back or request.scale:
            await asyncio.to_thread(permit.check_release, plan.release)
        question = planner.choose_preflight(request, plan, known.state)
        if request.deploy and permit.held is not None and {*plan.release.volumes} - {*known.state.release.volumes}:
            question = question or MachineRequest.of(ListResources())
        informed = known
        if question:
            reports = await self._ask(known.state.application.name, request, question)
            assert request.deploy is not None
            await asyncio.to_thread(permit.check_volumes, request.deploy.deployment, reports)
            informed = replace(known, reports=reports)
            plan = await asyncio.to_thread(planner.plan_request, request, informed)
        draft = Draft(request, informed, plan)
        if plan.changes and (request.deploy or request.scale) and not plan.refusals:
            plan = replace(plan, errors=await self._judge_shared_files(request, plan, known.state))
        if plan.changes and not (plan.refusals or self._follows_data):
            ask = functools.partial(self._ask, known.state.application.name, request)
            plan = await add_database_steps(plan, request, known, prepared.files, self._secrets, ask)
        return plan if plan.refusals else await self._add_steps(plan, prepared, known), draft

    async def _judge_shared_files(
        self, request: ReleaseRequest, plan: ReleasePlan, state: ClusterState
    ) -> tuple[str, ...]:
        shared = await asyncio.to_thread(SharedFiles, plan.release, state)
        question = shared.make_request()
        return shared.find_errors(await self._ask(state.application.name, request, question)) if question else ()

    async def _add_steps(self, plan: ReleasePlan, prepared: Prepared, known: Known) -> ReleasePlan:
        staged = [(await self._put(file, dry_run=True))[0] for file in steps.stage_certificates(prepared.files, known)]
        plan, request = steps.add_certificates(plan, staged), prepared.request
        services = request.deploy.deployment.services if request.deploy else ()
        reading = {one.name for one in services if one.environment_files} - {one.name for one in known.staying}
        units = (unit for unit in known.state.own_units if unit.service in reading)
        if not (machines := sorted({replica.machine for unit in units for replica in unit.replicas})):
            return plan
        question = MachineRequest.of(ListOutdatedUnits(), machines=machines)
        reports = await self._ask(known.state.application.name, request, question)
        outdated = {name for report in reports for name in report.get(ListOutdatedUnits)}
        return steps.add_restarts(plan, outdated, known, request.policy)

    async def _read_source(
        self, known: Known, clone: Clone, token: str, records: ClusterRecords, copy: RestorePlan | None
    ) -> Known:
        """Return what is known, with the source of a new clone and its copy."""
        name = clone.source
        _history, release = await self._store.read_current(records, name)
        source, backup = (
            Deployment.from_json(release.description) or Deployment(name),
            records.get_protection(name).backup,
        )
        is_local = bool(backup and backup.local_to)
        if clone.names_data:
            copy, is_local = await self._find_named_copy(known.state.application.name, token, clone)
            values = (await self._secrets.read(name))[0]
            warnings = warn_of_passwords(known.state.application.name, copy, values, release)
            copy = replace(copy, lines=(*copy.lines, *warnings))
        return replace(known, source=source, copy=copy or choose_copy(records, source), is_copy_local=is_local)

    async def _find_named_copy(self, name: str, token: str, clone: Clone) -> tuple[RestorePlan, bool]:
        """Return what ``FindCopy`` does; for a release what machines have just found for its plan."""
        assert self._find_copy is not None
        if found := self._copies.get(key := (name, token, clone)):
            return found
        found = await self._find_copy(clone)
        if found[0].origin in (LOG, BACKUP):  # the others are in the records, and a standby copy is soon replaced
            self._copies[key] = found
            asyncio.get_running_loop().call_later(REPORT_SECONDS, self._copies.pop, key, None)
        return found

    async def _read_known(self, prepared: Prepared, view: ClusterView) -> Known:
        own = view.state.application
        stored = [(file.name, *await self._put(file, dry_run=True)) for file in prepared.files]
        if deploy := prepared.request.deploy:
            stored += await pieces.find_versions(self._store.files, deploy.deployment, view.state.release.files)
        known = replace(
            prepared.known,
            versions={name: versioned for name, versioned, _is_new in stored},
            new_files=tuple(name for name, _versioned, is_new in stored if is_new),
            pending=await self._read_pending(view),
        )
        if own.current and own.current.state == FAILED:
            good = [status.number for status in own.releases if status.state == DEPLOYED]
            known = replace(known, before_failure=await self._store.release(own.name, good[-1]) if good else None)
        return await self._read_earlier(known, wanted.number) if (wanted := prepared.request.roll_back) else known

    async def _read_earlier(self, known: Known, number: int) -> Known:
        """Return what is known, with what a rollback needs."""
        state = known.state
        kept = await self._store.read_releases(state.removed or state.application, (*ACTIVE, DEPLOYED, FAILED))
        known = replace(known, kept=kept)
        if (target := known.kept.get(rollback.choose_target(state, number).number)) is None:
            return known
        present = (await self._secrets.read(state.application.name))[0]
        old = set(secrets.list_outdated(present, target)) - set(secrets.list_outdated(present, state.release))
        variables = await self._secrets.list_changed_variables(state.release, target)
        return replace(known, old_secrets=sorted(old), old_variables=variables)

    async def _put(self, file: ClusterFile, dry_run: bool) -> tuple[str, bool]:
        """Return the file's name with its version, and whether the cluster has lacked it."""
        return await self._store.files.put(to_stored(file), file.versioned, dry_run, prune=False)

    async def _ask(self, name: str, request: ReleaseRequest, question: MachineRequest) -> Sequence[MachineReport]:
        """Return the machines' reports; those of the request's plan if they are fresh, as asking takes long."""
        key = name, request.token, question
        if key not in self._reports or (request.deploy and request.deploy.taken_over):
            self._reports[key] = await self._ask_machines(question)
            asyncio.get_running_loop().call_later(REPORT_SECONDS, self._reports.pop, key, None)
        return self._reports[key]


async def _validate(name: str, request: ReleaseRequest) -> None:
    """Raise PlanError for what is wrong with a client's request by itself."""
    errors = await asyncio.to_thread(planner.validate_request, name, request, time.time())
    for key, text in backups.list_calendars(request.deploy.deployment).items() if request.deploy and not errors else ():
        if not await calendar.find_next(text, int(time.time()) // 86400 * 86400):
            errors.append(backups.explain_calendar_error(key, text))
    for job in request.deploy.deployment.services if request.deploy and not errors else ():
        # from the day before: a job may be due once, today, in any zone
        if job.schedule and not await calendar.find_next(job.schedule, (int(time.time()) // 86400 - 1) * 86400):
            hint = "write one such as daily or '*-*-* 03:30:00 Europe/Berlin'"
            errors.append(f"service {job.name}: schedule {job.schedule!r} is no calendar event, or is over: {hint}")
    if errors:
        raise PlanError(*errors)


async def _add_next_runs(plan: ReleasePlan) -> ReleasePlan:
    """Return a plan that tells when each job that it changes runs next."""
    deployment = Deployment.from_json(plan.release.description) if plan.changes else None
    changed, details = {change.service for change in plan.changes}, {}
    for job in (one for one in (deployment.services if deployment else ()) if one.schedule and one.name in changed):
        if zone := schedules.find_zone(job):
            moment = await calendar.find_next(schedules.write_event(job), time.time())
            details[job.name] = f"next run {time_text(moment)}, by the clock of {zone}" if moment else "no next run"
    return steps.add_details(plan, details)


async def _isolate(request: ReleaseRequest, view: ClusterView) -> ReleaseRequest:
    """Return the request of a clone without all that it must not share, and any other as it is. Raises PlanError."""
    if request.deploy is None or not (request.deploy.clone or view.state.application.clone):
        return request
    return replace(request, deploy=await asyncio.to_thread(clones.prepare, request.deploy, view.state, time.time()))


def _judge_plan(view: ClusterView, activity: Activity, plan: ReleasePlan) -> Clearance:
    """Return whether a release may begin, also for the data that it is about to use."""
    units = (Unit(unit.name, unit.options) for unit in plan.release.units) if view.records.volumes else ()
    return judge_release(view.records, activity, view.state.application.name, units)


def _check_versions(records: ClusterRecords) -> None:
    for machine in records.presence.values():
        version = protocol.Version(machine.version, machine.protocol)
        if problem := protocol.judge_machine(machine.name or machine.id, version):
            raise MixedVersionsError(problem)


def _check_base(application: Application, request: ReleaseRequest) -> None:
    if request.base != application.base:
        raise ConflictError(f"{application.name} was deployed or rolled back while this was planned: deploy again")
