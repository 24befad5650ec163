# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Deploys an application: supplies its images, sends its description, and follows the release that the cluster makes.

The command ``flotilla up``, the module ``deploy`` and the git job all call :func:`apply`, and differ only in the
transport of their :class:`~..client.applications.Cluster`.
"""

from __future__ import annotations

import contextlib
import os
from collections.abc import Callable, Iterable, Sequence
from dataclasses import field, replace
from typing import TYPE_CHECKING

from ..client.applications import Cluster
from ..common.lazy_dataclass import dataclass
from ..common.network import has_metadata
from ..messages import releases
from ..messages.connections import AddressReport
from ..messages.data_calls import ListBackups
from ..messages.errors import CtlError
from ..messages.machine_requests import Image, MachineReport, MachineRequest
from ..messages.origin import Origin
from ..messages.releases import DEPLOYING, MONITORING, Clone, ClusterState, ImagePin, ReleaseStatus
from ..messages.service_names import name_replica, service_name, short_name
from ..messages.times import time_text
from ..messages.verdict import Finding
from ..plan import network, openings
from ..plan.data import own_data, share_metadata
from ..plan.partial import add_dependencies
from ..plan.release import ReleasePlan
from ..plan.render import files
from ..spec.deployment import Deployment
from ..spec.request import Deploy, Policy, ReleaseRequest
from .application import Application
from .errors import RefusedError
from .follow import (
    Observer,
    accept_losses,
    await_standby,
    check_unlocked,
    fetch_plan,
    follow,
    local_author,
    submit,
)
from .image_supply import ImageOptions, ImageSupply, make_inspection
from .pieces import Pieces
from .reachability import await_addresses, list_untried, try_addresses
from .takeover import taking_over

if TYPE_CHECKING:  # it takes long to load, and most deployments build nothing
    from .build import Builder


@dataclass(frozen=True)
class Options:
    """How to deploy.

    :ivar dry_run: whether to stop after the plan, with nothing pulled, built or stored
    :ivar wait: whether to return with the verdict, and not as soon as the replicas are up
    :ivar pull: missing, always or never for all services; "" for what each says
    :ivar allow_downtime: whether it succeeds although a replica that was waiting for its machine still does
    :ivar probe_image: an image with ``nc`` that machines have
    :ivar builder: None if builds are switched off
    :ivar rebuild: whether to build images even if they are published, or their sources are unchanged
    :ivar clone: what the application is to be a clone of
    :ivar only: the services to deploy, as the user calls them; none for all
    :ivar with_dependencies: whether those that they depend on are deployed too
    :ivar check: returns more errors of a plan
    """

    policy: Policy = field(default_factory=Policy)
    dry_run: bool = False
    wait: bool = True
    pull: str = ""
    allow_downtime: bool = False
    probe_image: str = "flotilla/busybox:1"
    author: str = ""
    commit: str = ""
    builder: Builder | None = None
    rebuild: bool = False
    clone: Clone | None = None
    only: Sequence[str] = ()
    with_dependencies: bool = True
    check: Callable[[ReleasePlan], Iterable[str]] = lambda _plan: ()

    def make_request(self, state: ClusterState) -> ReleaseRequest:
        """Return a request with a new token, which does not say yet what to do with the application."""
        author = self.author or local_author()
        return ReleaseRequest(state.application.base, os.urandom(8).hex(), author, self.commit, self.policy)


@dataclass(frozen=True)
class Outcome:
    """What a deployment has done, or with ``dry_run`` would do.

    :ivar before: the cluster as it was
    :ivar status: of the release that was followed; None if there was none
    :ivar other_changes: what it did beside the release, a sentence each
    """

    before: ClusterState
    plan: ReleasePlan
    status: ReleaseStatus | None = None
    other_changes: Sequence[str] = ()

    @property
    def changed(self) -> bool:
        return bool(self.plan.changes or self.other_changes)

    def try_addresses(self, cluster: Cluster, dry_run: bool) -> list[AddressReport]:
        """Return what is known of each address of the application, once machines have tried it."""
        release = self.plan.release
        if self.status and self.status.addresses:
            return list(self.status.addresses)
        return list_untried(release, self.before) if dry_run else try_addresses(cluster, release, self.before)

    @property
    def running(self) -> ReleaseStatus | None:
        """The release that runs now; None if there is none."""
        if self.plan.release.removes:
            return None
        return self.status or self.before.application.current

    def describe_verdict(self) -> dict[str, str] | None:
        """Return the verdict on the release that runs, for programs; None while it is open."""
        return self.running.verdict.describe() if self.running and self.running.has_verdict else None

    def list_doubts(self) -> list[str]:
        """Return a warning if the release that was followed has an unknown verdict."""
        if self.status and self.status.finding == Finding.UNKNOWN:
            return [f"the verdict on release {self.status.number} is unknown: {self.status.verdict.evidence}"]
        return []

    def describe_clone(self) -> str:
        """Return what a user has to know of a clone; "" for any other application."""
        if (clone := self.plan.clone) is None:
            return ""
        name, seed, status = self.before.application.name, self.plan.release.seed, self.status
        text = f"{name} is a clone, and holds the data and passwords of {clone.source}"
        if seed.volumes:
            text += f", from {seed.title}."
        else:
            text += f". It keeps the data that it has; for fresh ones, first run 'flotilla -p {name} down'."
        end = status.created + clone.seconds if status else self.before.application.expires
        return f"{text} It is removed with its volumes at {time_text(end)}." if clone.seconds and end else text


def apply(application: Application, cluster: Cluster, options: Options, observer: Observer) -> Outcome:
    """Make the cluster run an application, and return when it is up.

    Raises RefusedError if the preflight fails, ReleaseFailedError or VerdictError if the release does, else CtlError.
    """
    return _Run(application, cluster, options, observer).run()


def choose_named(deployment: Deployment, words: Sequence[str], with_dependencies: bool = False) -> list[str]:
    """Return the cluster's names of a deployment's services that these words mean. Raises RefusedError."""
    names = {word: word if deployment.service(word) else service_name(deployment.name, word) for word in words}
    known = ", ".join(short_name(deployment.name, one.name) for one in deployment.services)
    if unknown := [word for word, name in names.items() if not deployment.service(name)]:
        raise RefusedError(f"the files have no service {word}; their services are: {known}" for word in unknown)
    return add_dependencies(names.values(), deployment.services) if with_dependencies else list(names.values())


def narrow(deployment: Deployment, only: Sequence[str]) -> Deployment:
    """Return a deployment with these services and their builds alone; without names, with all."""
    services = [one for one in deployment.services if one.name in only or not only]
    builds = [one for one in deployment.builds if any(service.image == one.image for service in services)]
    return replace(deployment, services=services, builds=builds)


def _has_other_sources(old: Origin | None, new: Origin | None) -> bool:
    """Return whether a release without changes is needed, by which the next deployment tells a forgotten file."""
    if old and new:
        return ({*old.files}, old.has_lists) != ({*new.files}, new.has_lists)
    return bool(new and len(new.files) + new.has_lists > 1)


class _Run:
    """One deployment. If nothing has changed, it reads the cluster and asks for a plan, and that is all."""

    def __init__(self, application: Application, cluster: Cluster, options: Options, observer: Observer) -> None:
        self._application, self._cluster, self._options, self._observer = application, cluster, options, observer
        self._name = application.name
        self._draft, _warnings = application.deployment(ClusterState(releases.Application(self._name)), {})
        self._only = choose_named(self._draft, options.only, options.with_dependencies)
        self._draft = narrow(self._draft, self._only)
        self._state, reports = cluster.read(self._name, MachineRequest.of(make_inspection(self._draft)))
        if options.clone:
            self._state = replace(self._state, application=replace(self._state.application, clone=options.clone))
        self._reports: Sequence[MachineReport] = reports
        image_options = ImageOptions(options.dry_run, options.pull, options.builder, options.rebuild)
        self._images = ImageSupply(self._draft, cluster, self._state, reports, image_options, observer.note)
        self._other_changes: list[str] = []
        self._pieces = Pieces(self._name)
        self._request = options.make_request(self._state)
        running = {unit.service for unit in self._state.own_units}
        staying = {name for name in running if not options.policy.removes_orphan(short_name(self._name, name))}
        clone = self._state.application.clone
        self._application, self._inactive = application.add_inactive(
            running if self._only else staying, cluster, clone.source if clone else ""
        )
        self._checkout = self._application.describe_checkout(self._state.release.origin)

    def run(self) -> Outcome:
        holder = self._state.application.lock_holder
        if holder and (holder.state != DEPLOYING or self._options.dry_run):
            check_unlocked(self._state.application)
        if errors := network.missing_network(self._state):
            raise RefusedError(errors)
        resolved = self._images.resolve()
        self._other_changes += self._images.changes
        deploy, plan = self._plan(*resolved)
        if holder:
            return self._join(holder, plan)
        self._request = accept_losses(self._request, plan, self._observer)
        if plan.changes and not self._options.dry_run:
            pins = (pin for pin in plan.release.images if pin.pinned not in plan.kept_images)
            plan = replace(plan, warnings=(*plan.warnings, *self._images.keep(pins)))
        for warning in self._application.explain_ignored():  # also if nothing changes
            self._observer.warn(warning)
        self._observer.planned(plan)
        self._note_exited(plan)
        if self._options.dry_run:
            return Outcome(self._state, plan, None, self._other_changes)
        status = self._release(deploy, plan)
        self._require_machines(plan, status is not None)
        if not plan.clone and any(service.standby for service in deploy.deployment.services):
            await_standby(self._cluster, self._name, self._observer.note)
            if status:  # its services may have restarted for the standby, after their verdict
                await_addresses(self._cluster, self._name)
        return Outcome(self._state, plan, status, self._other_changes)

    # the plan

    def _plan(self, pins: dict[str, ImagePin], described: dict[str, Image]) -> tuple[Deploy, ReleasePlan]:
        """Return what to ask of the cluster, and its plan for that. Raises RefusedError."""
        staying = {one.reference: Image("", ports=one.ports, volumes=one.volumes) for one in self._state.release.images}
        described = {**staying, **described} if self._only or self._inactive else described
        deployment, warnings = self._application.deployment(self._state, described)
        private = openings.judge_home_paths(deployment, self._state)
        if private.errors:
            raise RefusedError(private.errors)
        warnings = [*warnings, *private.warnings]
        # builds have paths and arguments that only this computer needs
        deployment = self._pieces.take_from(replace(deployment, builds=()))
        deploy = Deploy(deployment, tuple(pins.values()), self._options.probe_image)
        deploy = replace(deploy, clone=self._options.clone, only=tuple(self._only))
        deploy = replace(deploy, inactive=tuple(self._inactive), checkout=self._checkout)
        plan = fetch_plan(self._cluster, self._name, replace(self._request, deploy=deploy))
        if plan.reports:
            self._application.check_against(self._state, described, plan.reports)
        conflicts = map(self._application.explain_conflict, plan.conflicts)
        if errors := [*conflicts, *plan.errors, *self._options.check(plan)]:
            losses = plan.list_unaccepted(self._request.policy)
            raise RefusedError([*errors, *(loss.explain_refusal() for loss in losses)])
        self._other_changes += plan.takeover.lines() if plan.takeover else []
        silent = [
            f"{one.name} did not answer, and may lack images: {one.unreachable}"
            for one in self._reports
            if one.unreachable
        ]
        return deploy, replace(plan, warnings=(*warnings, *plan.warnings, *self._images.warnings, *silent))

    def _note_exited(self, plan: ReleasePlan) -> None:
        """Name the services that have ended well and are not run again, as a second deployment changes nothing."""
        exited = {unit.service for unit in self._state.own_units if unit.has_exited}
        for name in sorted(exited - {change.service for change in plan.changes}):
            hint = f"run it again with 'flotilla start {name}', or give it restart: always"
            self._observer.note(f"{name} has exited, and stays so: {hint}")

    # the release

    def _join(self, holder: ReleaseStatus, plan: ReleasePlan) -> Outcome:
        """Follow the release in progress if it is this very one, as after Ctrl-C; any other refuses this one."""
        theirs, ours = (
            {(one.name, one.state, one.options) for one in release.units if one.name not in removed}
            for release in (self._state.release, plan.release)
            for removed in [release.removed_units]
        )
        if theirs != ours or self._state.release.network != plan.release.network:
            check_unlocked(self._state.application)
        plan = replace(plan, changes=holder.changes)
        self._observer.planned(plan)
        status = follow(self._cluster, self._state.application, holder.number, self._observer, self._options.wait)
        return Outcome(self._state, plan, status)

    def _release(self, deploy: Deploy, plan: ReleasePlan) -> ReleaseStatus | None:
        """Ask for the release and follow it, unless nothing changes and all is well."""
        state, latest, takeover = self._state, self._state.application.latest, plan.takeover
        has_new_files = plan.new_files or plan.release.secrets != state.release.secrets
        is_settled = all(unit.up or unit.unplaced or plan.release.leaves_down(unit) for unit in state.own_units)
        is_well = is_settled and not state.application.needs_new_verdict
        has_other_sources = _has_other_sources(state.release.origin, plan.release.origin)
        if is_well and not (plan.changes or has_new_files or has_other_sources):
            if latest and latest.has_failed and not latest.seen:
                self._cluster.acknowledge(self._name, latest.number)
            active = state.application.active
            if active and active.state == MONITORING and self._options.wait:  # as after Ctrl-C
                return follow(self._cluster, state.application, active.number, self._observer, self._options.wait)
            return None
        self._check_backups(deploy.deployment, plan)
        self._pieces.send(self._cluster, plan.new_files, self._observer.note)
        if takeover:
            self._observer.note(f"Stopping docker compose's containers on {takeover.host}, and copying their data")
            deploy = replace(deploy, taken_over=takeover)
        request = replace(self._request, deploy=deploy, commit=self._request.commit or self._application.commit())
        with taking_over(self._cluster, takeover) if takeover else contextlib.nullcontext():
            history, number = submit(self._cluster, self._name, request)
        return follow(self._cluster, history, number, self._observer, self._options.wait)

    def _check_backups(self, deployment: Deployment, plan: ReleasePlan) -> None:
        """Have the machines of the data open a repository whose settings are new. Raises RefusedError."""
        if plan.clone or not deployment.backup:
            return
        file = files.build_backup_file(self._name, deployment.backup)
        if (settings := plan.versions[file.name]) in self._state.release.files:
            return
        self._observer.note("Checking the repository for backups")
        self._cluster.store_files(self._name, [file])
        call = ListBackups(settings, prepare=True)
        # one after the other, as the first may create it
        requests = (MachineRequest.of(call, machines=[one]) for one in self._find_machines_of_data(deployment, plan))
        reports = self._cluster.ask(*requests)
        if errors := [f"{report.name}: {report.failure}" for report in reports if report.failure]:
            raise RefusedError(errors)
        if any(backup.cluster for report in reports for backup in report.get(ListBackups).backups):
            with contextlib.suppress(CtlError):  # it is only for a warning, and the repository has just worked
                if sharing := self._cluster.list_backups(self._name, settings).describe_sharing():
                    self._observer.warn(sharing)

    def _find_machines_of_data(self, deployment: Deployment, plan: ReleasePlan) -> list[str]:
        """Return the ids of the machines that have the application's volumes, or else of one that may get them."""
        answering = {report.machine for report in self._reports if not report.unreachable}
        having = {one.machine for one in (*self._state.volumes, *plan.volumes) if one.name in plan.release.volumes}
        fitting = (
            machine.id
            for limits in (one.constraints for one in share_metadata(deployment.services) if own_data(one))
            for machine in self._state.machines
            if machine.id.startswith(limits.machine_id) and has_metadata(machine.metadata, limits.metadata)
        )
        return sorted(having & answering) or [one for one in fitting if one in answering][:1]

    def _require_machines(self, plan: ReleasePlan, has_released: bool) -> None:
        """Raise CtlError if units that were waiting for a machine still are. All others have the new version."""
        if not plan.release.unplaced or self._options.allow_downtime:
            return
        state = self._cluster.state(self._name) if has_released else self._state
        down = [
            f"{name_replica(self._name, one.name)} has no machine to run on: {one.reason}"
            for one in state.own_units
            if one.unplaced and one.state == "launched"
        ]
        if down:
            raise CtlError(f"{'; '.join(down[:5])}; all other replicas are as wanted")
