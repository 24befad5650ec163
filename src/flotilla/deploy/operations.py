# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Releases that need no description of the application: rollback, scale, new secrets, and removal."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace

from ..client.applications import Cluster
from ..messages.errors import CtlError, RejectedError
from ..messages.losses import LossKind
from ..messages.machine_calls import ListResources
from ..messages.machine_requests import MachineRequest
from ..messages.releases import DEPLOYED, DEPLOYING, MONITORING, ROLLED_BACK, ClusterState
from ..messages.secrets import SecretChange, SecretList, is_utf8
from ..plan.release import ReleasePlan
from ..plan.rollback import warn_of_migrations
from ..spec.deployment import Deployment
from ..spec.request import ReleaseRequest, RollBack
from .apply import Options, Outcome
from .errors import RefusedError, ReleaseFailedError
from .follow import (
    Observer,
    accept_losses,
    await_network,
    await_standby,
    check_unlocked,
    fetch_plan,
    follow,
    local_author,
    submit,
    until_ended,
)
from .reachability import await_addresses


def _carry_out(
    cluster: Cluster, state: ClusterState, request: ReleaseRequest, options: Options, observer: Observer
) -> Outcome:
    check_unlocked(state.application)
    plan = fetch_plan(cluster, state.application.name, request)
    if plan.refusals:
        raise RefusedError(plan.refusals)
    request = accept_losses(request, plan, observer)
    observer.planned(plan)
    for text in plan.questions if options.dry_run else ():
        observer.warn(text)
    if plan.questions and not options.dry_run:
        observer.confirm(plan.questions)
        request = replace(request, roll_back=RollBack(plan.rollback_to, is_confirmed=True))
    has_work = (
        plan.changes
        or (request.apply_secrets and plan.release.secrets != state.release.secrets)
        or (plan.release.removes and state.application.releases)
        or (request.remove_history and state.removed)
        or state.application.needs_new_verdict
        or not all(one.up or plan.release.leaves_down(one) for one in state.own_units)
    )
    if options.dry_run or not has_work:
        return Outcome(state, plan)
    history, number = submit(cluster, state.application.name, request)
    status = follow(cluster, history, number, observer, options.wait)
    return Outcome(state, plan, status)


def remove(
    cluster: Cluster,
    state: ClusterState,
    options: Options,
    observer: Observer,
    volumes: Mapping[str, Sequence[str]] | None = None,
) -> Outcome:
    """Remove an application's units. Raises CtlError.

    :param volumes: by machine, those that the user has agreed to lose with the history and the certificates; None to
        keep all of that
    """
    request = replace(options.make_request(state), remove=True)
    if volumes is not None:
        going = {machine: tuple(names) for machine, names in volumes.items()}
        named = {f"{LossKind.DATA}:{name}" for names in going.values() for name in names}
        policy = replace(request.policy, accept_losses=(*sorted(named), LossKind.HISTORY, LossKind.CERTIFICATE))
        request = replace(request, remove_volumes=going, remove_history=True, policy=policy)
    return _carry_out(cluster, state, request, replace(options, wait=True), observer)


def scale(
    cluster: Cluster, state: ClusterState, counts: Mapping[str, int], options: Options, observer: Observer
) -> Outcome:
    """Make a release with other numbers of replicas, by the names of services. Raises CtlError."""
    return _carry_out(cluster, state, replace(options.make_request(state), scale=counts), options, observer)


def change_secrets(
    cluster: Cluster, application: str, change: SecretChange, options: Options, observer: Observer | None = None
) -> tuple[SecretList, Outcome | None]:
    """Set or remove secrets, and make a release if services use them. Raises CtlError.

    Returns the secrets, and the outcome of that release if one was due.
    """
    if names := [name for name, value in change.values.items() if not is_utf8(value)]:
        hint = "save the file that it comes from as UTF-8, or encode it with base64"
        raise RefusedError(f"the value of {name} is not UTF-8 text: {hint}" for name in names)
    state = cluster.state(application)
    check_unlocked(state.application)
    change, observer = replace(change, author=local_author()), observer or Observer()
    try:
        may_lose = state.last_release or change.remove
        losses = cluster.change_secrets(application, replace(change, dry_run=True)).losses if may_lose else ()
        if unaccepted := [loss for loss in losses if not options.policy.accepts(loss)]:
            observer.accept(unaccepted)
        change = replace(change, dry_run=options.dry_run, accept_losses=tuple(loss.name for loss in losses))
        after = cluster.change_secrets(application, change)
    except RejectedError as error:
        raise RefusedError([str(error)]) from None
    outdated = [one.name for one in after.secrets if one.is_outdated and one.name in change.set_names]
    if options.dry_run or not outdated:
        return after, None
    try:
        return after, _carry_out(
            cluster, state, replace(options.make_request(state), apply_secrets=True), options, observer
        )
    except (RefusedError, ReleaseFailedError) as error:
        kept = (
            "The new value is stored, and the next deployment uses it; services run with the earlier one. To store that"
            f" again: flotilla -p {application} secret set --previous {' '.join(outdated)}"
        )
        raise CtlError(f"{'; '.join(error.errors) if isinstance(error, RefusedError) else error}\n{kept}") from None


def described(state: ClusterState) -> Deployment:
    """Return the description in an application's current release. Raises RefusedError if it has none."""
    if deployment := Deployment.from_json(state.release.description):
        return deployment
    hint = "deploy it first; volumes that a failed release has left can be removed with 'flotilla volume rm'"
    raise RefusedError([f"{state.application.name} has no services on the cluster: {hint}"])


def roll_back(cluster: Cluster, state: ClusterState, number: int, options: Options, observer: Observer) -> Outcome:
    """Return to an earlier release with a new one, or cancel the release that is being deployed. Raises CtlError.

    :param number: of the release to return to; 0 for the one before
    """
    holder = state.application.lock_holder
    if holder and holder.state == DEPLOYING and not number and not options.dry_run:
        if questions := warn_of_migrations(state, holder.number - 1):
            observer.confirm(questions)
        history = cluster.cancel(state.application.name, holder.number, options.author or local_author())
        status = until_ended(cluster, history, holder.number, observer, wait=False)
        if status and status.state in (DEPLOYED, MONITORING):
            raise RefusedError([f"release {holder.number} has come up meanwhile: run this again to roll it back"])
        if status and status.state != ROLLED_BACK:
            raise ReleaseFailedError(state.application.name, status)
        await_network(cluster, state.application.name)
        for text in await_addresses(cluster, state.application.name):
            observer.warn(text)
        return Outcome(state, ReleasePlan(), status)
    request = replace(options.make_request(state), roll_back=RollBack(number))
    outcome = _carry_out(cluster, state, request, options, observer)
    deployment = Deployment.from_json(outcome.plan.release.description)
    if deployment and any(one.standby for one in deployment.services) and not options.dry_run:
        await_standby(cluster, state.application.name, observer.note)
        if outcome.status:  # its services may have restarted for the standby, after their verdict
            await_addresses(cluster, state.application.name)
    return outcome


def volumes_of(cluster: Cluster, state: ClusterState) -> dict[str, list[str]]:
    """Map the id of each machine to the application's volumes and copies on it, but for those that others use.

    Raises RefusedError if a machine cannot tell: its data would stay, and come back with a later deployment.
    """
    others = cluster.list_other_units(state.application.name)
    shared = {name for unit in others for name in (*unit.claims.volumes, *unit.claims.read_volumes)}
    # also those of earlier releases, and records whose volume is gone
    own = [one.volume for one in cluster.volume_statuses() if one.volume.application == state.application.name]
    keys = {one.key for one in own if "/" not in one.name}
    if not state.application.clone:
        # there is no description after a first release that was rolled back, or a removal that has left volumes
        shared |= (Deployment.from_json(state.earlier.description) or Deployment("")).external
        shared.update((state.removed or state.application).external)
        keys.update((machine, name) for machine, names in state.release.remove_volumes.items() for name in names)
        keys |= _find_on_machines(cluster, state) if state.earlier.volumes else set()
    found: dict[str, list[str]] = {}
    for machine, name in sorted(key for key in keys if key[1] not in shared):
        found.setdefault(machine, []).append(name)
    return found


def _find_on_machines(cluster: Cluster, state: ClusterState) -> set[tuple[str, str]]:
    """Return machine and name of each volume of the last release, with or without a record."""
    reports = cluster.ask(MachineRequest.of(ListResources()))
    if reports and (silent := [*state.missing, *(report.name for report in reports if report.unreachable)]):
        raise RefusedError(
            [f"{', '.join(silent)} did not answer, and may have volumes: try again then, or leave out -v"]
        )
    # after a ``down`` another application may have taken one over
    others = {one.name for one in state.volumes if one.application not in ("", state.application.name)}
    own = {*state.earlier.volumes} - (others if state.last_release else set())
    having = {one.machine: {*one.get(ListResources).volumes, *one.get(ListResources).copies} for one in reports}
    return {(machine, name) for machine, names in having.items() for name in names & own}
