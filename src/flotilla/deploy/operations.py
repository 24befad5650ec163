# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Releases that need no description of the application: rollback, scale, and removal."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace

from ..client.applications import Cluster
from ..common.machine_calls import ListResources
from ..common.machine_requests import MachineRequest
from ..common.releases import DEPLOYED, DEPLOYING, MONITORING, ROLLED_BACK, ClusterState, ReleaseStatus
from ..plan.release import ReleasePlan, plan_removal, plan_rollback, plan_scale
from ..plan.stored import all_claims
from ..plan.validation import MOST_REPLICAS
from ..spec.deployment import Deployment
from .apply import Options, Outcome
from .errors import RefusedError, ReleaseFailedError
from .follow import Observer, await_network, await_standby, check_unlocked, follow, local_author, submit, until_ended


def _carry_out(
    cluster: Cluster, state: ClusterState, plan: ReleasePlan, options: Options, observer: Observer, rollback_to: int = 0
) -> Outcome:
    check_unlocked(state.application)
    if plan.errors:
        raise RefusedError(plan.errors)
    observer.planned(plan)
    has_work = (
        plan.changes
        or (plan.release.removes and state.application.releases)
        or not all(one.up for one in state.own_units)
    )
    if options.dry_run or not has_work:
        return Outcome(state, plan)
    origin = ReleaseStatus(author=options.author or local_author(), rollback_to=rollback_to)
    return Outcome(state, plan, follow(cluster, *submit(cluster, state, plan, origin), observer, options.wait))


def remove(cluster: Cluster, state: ClusterState, options: Options, observer: Observer) -> Outcome:
    """Remove an application's units, files and history; its volumes stay. Raises CtlError."""
    return _carry_out(cluster, state, plan_removal(state, options.policy), replace(options, wait=True), observer)


def scale(
    cluster: Cluster, state: ClusterState, counts: Mapping[str, int], options: Options, observer: Observer
) -> Outcome:
    """Make a release with other numbers of replicas, by the names of services. Raises CtlError."""
    deployment = described(state)
    errors = [f"{name} is a proxy, which has no replicas" for name in counts if not deployment.service(name)]
    errors += [
        f"{count} replicas are too many: give 0 to {MOST_REPLICAS}"
        for count in counts.values()
        if count > MOST_REPLICAS
    ]
    if errors:
        raise RefusedError(errors)
    return _carry_out(cluster, state, plan_scale(counts, deployment, state), options, observer)


def described(state: ClusterState) -> Deployment:
    """Return the description in an application's current release. Raises RefusedError if it has none."""
    if deployment := Deployment.from_json(state.release.description):
        return deployment
    hint = "deploy it first; volumes that a failed release has left can be removed with 'flotilla volume rm'"
    raise RefusedError([f"{state.application.name} has no services on the cluster: {hint}"])


def _target(state: ClusterState, number: int) -> ReleaseStatus:
    """Return the release to roll back to: that of this number, or for 0 the last good one before the current."""
    history, current = state.application, state.application.current
    if number:
        target = history.release(number)
        if target is None or target.state == ROLLED_BACK:
            why = "was rolled back itself" if target else f"is not among the kept releases of {history.name}"
            raise RefusedError([f"release {number} {why}: choose another from 'flotilla history'"])
        return target
    # one without changes has the units of the release before it
    last = next((one for one in reversed(history.releases) if one.changes and one.state != ROLLED_BACK), current)
    earlier = [
        one for one in history.releases if last and one.number < last.number and one.state in (DEPLOYED, MONITORING)
    ]
    if not earlier:
        raise RefusedError([f"{history.name} has no earlier release that came up: deploy the version that you want"])
    return earlier[-1]


def _check_migrations(state: ClusterState, after: int) -> None:
    """Refuse to run a version on data that a later release has migrated; also one that was rolled back has."""
    later = [one for one in state.application.releases if one.number > after and one.migrations]
    if later:
        names = ", ".join(later[-1].migrations)
        hint = "restore the data first, or give --force if the older version works with them"
        raise RefusedError(
            [f"release {later[-1].number} has run the migration {names}, which a rollback does not undo: {hint}"]
        )


def roll_back(
    cluster: Cluster, state: ClusterState, number: int, force: bool, options: Options, observer: Observer
) -> Outcome:
    """Return to an earlier release with a new one, or cancel the release that is being deployed. Raises CtlError.

    :param number: of the release to return to; 0 for the one before
    :param force: whether to do so although a migration has run since
    """
    holder = state.application.lock_holder
    if holder and holder.state == DEPLOYING and not number and not options.dry_run:
        if not force:
            _check_migrations(state, holder.number - 1)
        history = cluster.cancel(
            state.application.name, holder.number, f"{options.author or local_author()} has cancelled it"
        )
        status = until_ended(cluster, history, holder.number, observer, wait=False)
        if status and status.state in (DEPLOYED, MONITORING):
            raise RefusedError([f"release {holder.number} has come up meanwhile: run this again to roll it back"])
        if status and status.state != ROLLED_BACK:
            raise ReleaseFailedError(state.application.name, status)
        await_network(cluster, state.application.name)
        return Outcome(state, ReleasePlan(), status)
    check_unlocked(state.application)
    target = _target(state, number)
    if not force:
        _check_migrations(state, target.number)
    plan = plan_rollback(cluster.release(state.application.name, target.number), state)
    outcome = _carry_out(cluster, state, plan, options, observer, target.number)
    deployment = Deployment.from_json(plan.release.description)
    if deployment and any(one.standby for one in deployment.services) and not options.dry_run:
        await_standby(cluster, state.application.name, observer.note)
    return outcome


def volumes_of(cluster: Cluster, state: ClusterState) -> dict[str, list[str]]:
    """Map the id of each machine to the application's volumes on it, without those that other applications use.

    Raises RefusedError if a machine cannot tell: its data would stay, and come back with a later deployment.
    """
    shared = {name for held in all_claims(state.other_units) for name in (*held.volumes, *held.read_volumes)}
    shared |= described(state).external
    reports = cluster.ask(MachineRequest.of(ListResources())) if state.release.volumes else []
    if reports and (silent := [*state.missing, *(report.name for report in reports if report.unreachable)]):
        raise RefusedError(
            [f"{', '.join(silent)} did not answer, and may have volumes: try again then, or leave out -v"]
        )
    # also those of earlier releases, and records whose volume is gone
    recorded = [one for one in state.volumes if one.application == state.application.name and "/" not in one.name]
    found = {
        report.machine: sorted(
            (
                {*report.get(ListResources).volumes} & {*state.release.volumes}
                | {v.name for v in recorded if v.machine == report.machine}
            )
            - shared
        )
        for report in reports
    }
    return {machine: names for machine, names in found.items() if names}
