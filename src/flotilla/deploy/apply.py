# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Deploys an application: reads the cluster, plans a release, submits it, and follows it.

The command ``flotilla up``, the module ``deploy`` and the git job all call :func:`apply`, and differ only in the
transport of their :class:`~..client.applications.Cluster`.
"""

from __future__ import annotations

import contextlib
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass, field, replace

from ..client.applications import Cluster
from ..client.errors import CtlError
from ..common import releases
from ..common.machine_calls import CheckBackups, ListOutdatedUnits
from ..common.machine_requests import Image, MachineReport, MachineRequest
from ..common.releases import DEPLOYING, ClusterState, ImagePin, ReleaseStatus
from ..plan import network, preflight
from ..plan.release import Known, Policy, ReleasePlan, https_hosts, plan_release
from ..plan.render import backup, files
from ..spec.deployment import Deployment
from .application import Application
from .build import Builder
from .errors import RefusedError
from .follow import Observer, await_network, await_standby, check_unlocked, follow, local_author, submit
from .image_supply import ImageOptions, ImageSupply, make_inspection
from .takeover import Takeover, keep_hostnames, plan_takeover, taking_over


@dataclass(frozen=True)
class Options:
    """How to deploy.

    :ivar dry_run: whether to stop after the plan, with nothing pulled, built or stored
    :ivar wait: whether to return only when the release's monitoring is over
    :ivar pull: missing, always or never for all services; "" for what each says
    :ivar allow_downtime: whether it succeeds although a replica that was waiting for its machine still does
    :ivar probe_image: an image with ``nc`` that machines have
    :ivar builder: None if builds are switched off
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
    check: Callable[[ReleasePlan], Iterable[str]] = lambda _plan: ()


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


def apply(application: Application, cluster: Cluster, options: Options, observer: Observer) -> Outcome:
    """Make the cluster run an application, and return when it is up.

    Raises RefusedError if the preflight fails, ReleaseFailedError if the release does, and CtlError otherwise.
    """
    return _Run(application, cluster, options, observer).run()


class _Run:
    """One deployment. If nothing has changed, the exchange with the cluster in ``__init__`` is the only one."""

    def __init__(self, application: Application, cluster: Cluster, options: Options, observer: Observer) -> None:
        self._application, self._cluster, self._options, self._observer = application, cluster, options, observer
        self._name = application.name
        self._draft, _warnings = application.deployment(ClusterState(releases.Application(self._name)), {})
        self._files = files.files_of(self._draft)
        self._reads_environment = any(service.environment_files for service in self._draft.services)
        inspect = make_inspection(self._draft)
        request = MachineRequest.of(inspect, *([ListOutdatedUnits(self._name)] if self._reads_environment else []))
        self._state, reports, self._stored_files = cluster.read(self._name, self._files, request)
        self._reports: Sequence[MachineReport] = reports
        self._outdated = [(unit, report.machine) for report in reports for unit in report.get(ListOutdatedUnits)]
        image_options = ImageOptions(options.dry_run, options.pull, options.builder)
        self._images = ImageSupply(self._draft, cluster, self._state, reports, image_options, observer.note)
        self._other_changes: list[str] = []
        self._takeover: Takeover | None = None

    def run(self) -> Outcome:
        holder = self._state.application.lock_holder
        if holder and (holder.state != DEPLOYING or self._options.dry_run):
            check_unlocked(self._state.application)
        if errors := network.missing_network(self._state):
            raise RefusedError(errors)
        resolved = self._images.resolve()
        self._other_changes += self._images.changes
        deployment, plan = self._plan(resolved)
        if holder:
            return self._join(holder, plan)
        if plan.changes and not self._options.dry_run:
            plan = replace(plan, warnings=(*plan.warnings, *self._images.keep(plan.release.images)))
        self._observer.planned(plan)
        new_files, certificates = self._changed_files()
        self._other_changes += [f"the certificate {file.name} is replaced" for file in certificates]
        if self._options.dry_run:
            self._other_changes += [f"{unit} is restarted for its environment file" for unit, _on in self._outdated]
            return Outcome(self._state, plan, None, self._other_changes)
        status = self._release(deployment, plan, new_files)
        # last, as a certificate has no versions: it is served at once, and the one before is gone
        self._cluster.store_files(self._name, certificates)
        self._restart_outdated(plan, status is not None)
        self._require_machines(plan, status is not None)
        if any(service.standby for service in deployment.services):
            await_standby(self._cluster, self._name, self._observer.note)
        return Outcome(self._state, plan, status, self._other_changes)

    # the plan

    def _plan(self, resolved: tuple[dict[str, ImagePin], dict[str, Image]]) -> tuple[Deployment, ReleasePlan]:
        """Plan, and again with the machines' resources if the release claims any. Raises RefusedError."""
        (pins, described), state, options = resolved, self._state, self._options
        known = Known(state, {name: stored.name for name, stored in self._stored_files.items()}, pins)
        deployment, warnings = self._application.deployment(state, described)
        plan, errors = plan_release(keep_hostnames(deployment, state), known, options.policy), list[str]()
        if request := preflight.request_for(deployment, plan, state, options.probe_image):
            reports = self._cluster.ask(request)
            self._takeover = plan_takeover(deployment, state, reports, options.policy.adopt)
            adopted = reports if self._takeover else ()
            if self._takeover:
                reports = self._takeover.after(reports)
                self._other_changes += self._takeover.lines()
            deployment, warnings = self._application.deployment(state, described, reports)
            deployment = keep_hostnames(deployment, state, adopted)
            plan = plan_release(deployment, replace(known, reports=reports), options.policy)
            errors = preflight.errors(deployment, plan.release, state, reports)
        if errors := [*plan.errors, *options.check(plan), *errors]:
            raise RefusedError(errors)
        silent = [
            f"{one.name} did not answer, and may lack images: {one.unreachable}"
            for one in self._reports
            if one.unreachable
        ]
        return deployment, replace(plan, warnings=(*warnings, *plan.warnings, *self._images.warnings, *silent))

    def _changed_files(self) -> tuple[list[files.ClusterFile], list[files.ClusterFile]]:
        """Return the files that the cluster lacks, and apart from them the certificates that replace others."""
        served = {files.certificate_name(self._name, host) for host in https_hosts(self._state)}
        changed = [file for file in self._files if self._stored_files[file.name].changed]
        return [file for file in changed if file.name not in served], [file for file in changed if file.name in served]

    # the release

    def _join(self, holder: ReleaseStatus, plan: ReleasePlan) -> Outcome:
        """Follow the release in progress if it is this very one, as after Ctrl-C; any other refuses this one."""
        theirs, ours = (
            {(one.name, one.state, one.content) for one in release.units if one.name not in removed}
            for release in (self._state.release, plan.release)
            for removed in [release.removed_units]
        )
        if theirs != ours or self._state.release.network != plan.release.network:
            check_unlocked(self._state.application)
        plan = replace(plan, changes=holder.changes)
        self._observer.planned(plan)
        status = follow(self._cluster, self._state.application, holder.number, self._observer, self._options.wait)
        return Outcome(self._state, plan, status)

    def _release(
        self, deployment: Deployment, plan: ReleasePlan, new_files: list[files.ClusterFile]
    ) -> ReleaseStatus | None:
        """Submit and follow the release, unless nothing changes and all units are up."""
        state, latest = self._state, self._state.application.latest
        if not plan.changes and not new_files and all(unit.up or unit.unplaced for unit in state.own_units):
            if latest and latest.has_failed and not latest.seen:
                self._cluster.acknowledge(self._name, latest.number)
            return None
        self._check_backups(deployment, new_files)
        origin = ReleaseStatus(
            author=self._options.author or local_author(), commit=self._options.commit or self._application.commit()
        )
        if self._takeover:
            self._observer.note(
                f"Stopping docker compose's containers on {self._takeover.host}, and copying their data"
            )
        with taking_over(self._cluster, self._takeover) if self._takeover else contextlib.nullcontext():
            history, number = submit(self._cluster, state, plan, origin, new_files)
            # the old containers can come back only until they are removed
            return follow(self._cluster, history, number, self._observer, self._options.wait or bool(self._takeover))

    def _check_backups(self, deployment: Deployment, new_files: Sequence[files.ClusterFile]) -> None:
        """Have machines open the repositories with settings that are new. Raises RefusedError."""
        settings = {
            service.name: file for service in deployment.services if (file := files.backup_file(self._name, service))
        }
        versions = {name: self._stored_files[file.name].name for name, file in settings.items()}
        new = [
            one
            for one in deployment.services
            if one.name in versions and versions[one.name] not in self._state.release.files
        ]
        checks = tuple(check for one in new for check in backup.checks(one, versions[one.name]))
        machines = tuple(report.machine for report in self._reports if not report.unreachable)
        if not checks or not machines:
            return
        self._observer.note("Checking the settings of backups")
        self._cluster.store_files(self._name, [file for file in new_files if file in settings.values()])
        # each machine checks the replicas that it runs, and the first one all others too
        requests = [MachineRequest.of(CheckBackups(checks, elsewhere=True), machines=machines[:1])]
        requests += [MachineRequest.of(CheckBackups(checks), machines=machines[1:])] if machines[1:] else []
        first, *others = self._cluster.ask(*requests)
        silent = (
            [f"{first.name} did not check the settings of backups: {first.unreachable}"] if first.unreachable else []
        )
        if errors := [*silent, *(error for report in (first, *others) for error in report.errors)]:
            raise RefusedError(errors)

    def _restart_outdated(self, plan: ReleasePlan, has_released: bool) -> None:
        """A container reads its environment files when it starts; a change would take effect at some later restart."""
        if self._outdated and has_released:
            reports = self._cluster.ask(MachineRequest.of(ListOutdatedUnits(self._name)))
            self._outdated = [(unit, report.machine) for report in reports for unit in report.get(ListOutdatedUnits)]
        for unit, machine in sorted(self._outdated):
            self._observer.note(f"Restarting {unit}, as an environment file has changed")
            self._cluster.restart(unit, machine, plan.release.timeout + 60)
            self._other_changes.append(f"{unit} is restarted for its environment file")
        if self._outdated:
            await_network(self._cluster, self._name)

    def _require_machines(self, plan: ReleasePlan, has_released: bool) -> None:
        """Raise CtlError if units that were waiting for a machine still are. All others have the new version."""
        if not plan.release.unplaced or self._options.allow_downtime:
            return
        state = self._cluster.state(self._name) if has_released else self._state
        down = [
            f"unit {one.name} has no machine to run on: {one.reason}"
            for one in state.own_units
            if one.unplaced and one.state == "launched"
        ]
        if down:
            raise CtlError(f"{'; '.join(down[:5])}; all other units are as wanted")
