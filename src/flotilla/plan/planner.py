# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Answers a client's request with a plan: the entry point of this package, which fleetd calls. Pure.

Nothing in a request is taken on trust. :func:`validate_request` judges it by itself, and :func:`plan_request` against
the cluster.
"""

from __future__ import annotations

import dataclasses
from collections.abc import Iterator, Mapping
from dataclasses import replace

from ..common.unit.file import check_options, check_requirements
from ..common.unit.name import validate_unit_name
from ..messages.losses import find_name_errors
from ..messages.machine_requests import MachineRequest
from ..messages.origin import Origin
from ..messages.protection import RestorePlan
from ..messages.releases import ClusterState, Release
from ..spec import keys, secret_uses
from ..spec.deployment import Deployment
from ..spec.proxy import Proxy
from ..spec.request import Deploy, Policy, ReleaseRequest, RollBack
from ..spec.service import Service
from . import clones, guards, losses, network, openings, ownership, preflight, rollback, takeover, unchanged
from .errors import PlanError
from .release import Known, ReleasePlan, differs, plan_release, plan_removal, plan_rollback, plan_scale, plan_secrets
from .validation import IMAGE, MOST_REPLICAS, find_total_errors, validate

#: The fields of a service that a client sends, beside the keys of ``service_list``.
_OF_COMPOSE = ("compose_config", "project_files", "retries", "required_paths", "image_volumes")
_LONGEST_WAIT = 30 * 86400
_TEXT_MAX = 256


def _find_field_errors(given: Service | Proxy) -> Iterator[str]:
    """Yield what a dictionary of a user could not have said, and a typed description can."""
    yield from keys.find_choice_errors(given)
    for field in dataclasses.fields(given):
        if "key" not in field.metadata and field.name not in _OF_COMPOSE and getattr(given, field.name):
            yield f"{field.name} is set by the cluster: leave it out"


def _find_deploy_errors(application: str, deploy: Deploy, now: float) -> list[str]:
    deployment = deploy.deployment
    errors = [f"service {one.name}: {error}" for one in deployment.services for error in _find_field_errors(one)]
    errors += [f"proxy {one.name}: {error}" for one in deployment.proxies for error in _find_field_errors(one)]
    if deployment.name != application:
        errors.append(f"the description is of {deployment.name}, and was sent for {application}: use one name")
    names = [deploy.probe_image, *(pin.pinned for pin in deploy.images)]
    errors += [f"{name!r} is not the name of an image" for name in names if name and not IMAGE.fullmatch(name)]
    errors += clones.find_errors(application, deploy.clone) if deploy.clone else ()
    errors += [f"{deployment.name} has no service {name}" for name in deploy.only if not deployment.service(name)]
    return errors or secret_uses.find_misplaced(deployment) or validate(deployment, now)


def validate_request(application: str, request: ReleaseRequest, now: float) -> list[str]:
    """Return all errors of a request that need no look at the cluster, a sentence each.

    :param now: seconds since the epoch, at which certificates must be valid
    """
    errors = [] if request.token else ["token is empty: give a text that no other request has"]
    if sum(map(bool, (request.deploy, request.roll_back, request.scale, request.remove, request.apply_secrets))) != 1:
        errors.append("give exactly one of deploy, roll_back, scale, apply_secrets and remove")
    if (request.remove_volumes or request.remove_history) and not request.remove:
        errors.append("remove_volumes and remove_history are for the end of an application: give remove too")
    errors += find_name_errors(request.policy.accept_losses)
    errors += [
        f"{name} is {text[:40]!r}: give one line of at most {_TEXT_MAX} characters"
        for name, text in (("token", request.token), ("author", request.author), ("commit", request.commit))
        if not text.isprintable() or len(text) > _TEXT_MAX
    ]
    errors += [
        f"{name} is {seconds}: give 0 to {_LONGEST_WAIT} seconds"
        for name, seconds in (("timeout", request.policy.timeout), ("monitor", request.policy.monitor))
        if not 0 <= seconds <= _LONGEST_WAIT
    ]
    errors += [
        f"{count} replicas are too {'many' if count > 0 else 'few'}: give 0 to {MOST_REPLICAS}"
        for count in request.scale.values()
        if not 0 <= count <= MOST_REPLICAS
    ]
    return errors + (_find_deploy_errors(application, request.deploy, now) if request.deploy else [])


def _plan_clone(deployment: Deployment, deploy: Deploy, known: Known, policy: Policy) -> ReleasePlan:
    assert deploy.clone is not None
    state, seed = known.state, RestorePlan()
    if known.source:
        deployment, seed = clones.inherit_hostnames(deployment, known.source), clones.plan_seed(deployment, known)
        known = replace(known, state=replace(state, volumes=(*state.volumes, *(one.volume for one in seed.volumes))))
    plan = plan_release(deployment, {pin.reference: pin for pin in deploy.images}, known, policy)
    of_source = {service.pinned_image for service in (known.source.services if known.source else ())}
    plan = replace(plan, kept_images=tuple(pin.pinned for pin in plan.release.images if pin.pinned in of_source))
    return clones.complete_plan(plan, deploy.clone, seed, state)


def _choose_origin(deploy: Deploy, known: Known) -> Origin | None:
    """Return the origin of a new release, which is also that of the services that stay as they are."""
    earlier, checkout = known.state.release.origin, deploy.checkout
    if checkout and earlier and known.staying:
        return checkout.add_to(earlier)
    return checkout.origin if checkout else None


def _plan_deploy(deploy: Deploy, known: Known, policy: Policy) -> ReleasePlan:
    deployment, state, reports, taken = deploy.deployment, known.state, known.reports, None
    if errors := network.missing_network(state):
        raise PlanError(*errors)
    if reports is not None and deploy.taken_over:
        taken = takeover.find_finished_takeover(deployment.name, deploy.taken_over.machine, reports)
    elif reports is not None and not deploy.clone:
        taken = takeover.plan_takeover(deployment, state, reports, policy.adopt)
    deployment = takeover.keep_hostnames(deployment, state, reports if reports and taken else ())
    reports = takeover.predict_reports(taken, reports) if reports and taken else reports
    pins = {pin.reference: pin for pin in deploy.images}
    if deploy.clone:
        plan = _plan_clone(deployment, deploy, known, policy)
    else:
        plan = plan_release(deployment, pins, replace(known, reports=reports), policy)
    left_open = openings.judge_routes(plan.release.network.routes, state)
    of_machines = () if reports is None else preflight.errors(deployment, plan.release, state, reports)
    return replace(
        plan,
        errors=(*plan.errors, *left_open.errors, *of_machines),
        warnings=(*plan.warnings, *left_open.warnings, *openings.warn_of_ports(deployment, state)),
        release=replace(plan.release, takeover=deploy.taken_over, origin=_choose_origin(deploy, known)),
        versions=known.versions,
        new_files=known.new_files,
        reports=tuple(reports or ()),
        takeover=None if deploy.taken_over else taken,
    )


def _plan_roll_back(wanted: RollBack, known: Known) -> ReleasePlan:
    number = rollback.choose_target(known.state, wanted.number).number
    if number not in known.kept:
        raise PlanError(f"release {number} is no longer kept: choose another from 'flotilla history'")
    if known.kept[number].removes:  # it would take the volumes too, and nobody has been asked about today's data
        name = known.state.application.name
        raise PlanError(f"release {number} was to remove {name}: choose another, or run 'flotilla down'")
    questions = (*rollback.warn_of_migrations(known.state, number), *rollback.warn_of_secrets(known.old_secrets))
    variables = ", ".join(name for name in known.old_variables if name not in known.old_secrets)
    of_variables = [f"the variables {variables} get the values of release {number}"] if variables else []
    # the way back to a release that has run stays free
    opened_again = openings.judge_routes(known.kept[number].network.routes, known.state).errors
    return replace(
        plan_rollback(known.kept[number], known.state),
        rollback_to=number,
        questions=() if wanted.is_confirmed else questions,
        warnings=(*of_variables, *opened_again),
    )


def _read_description(state: ClusterState) -> Deployment:
    if deployment := Deployment.from_json(state.release.description):
        return deployment
    raise PlanError(f"{state.application.name} has no services on the cluster: deploy it first")


def _plan_scale(counts: Mapping[str, int], state: ClusterState) -> ReleasePlan:
    deployment = _read_description(state)
    proxies = {one.name for one in deployment.proxies}
    if errors := [
        f"{name} is a proxy, which has no replicas" if name in proxies else f"{deployment.name} has no service {name}"
        for name in counts
        if not deployment.service(name)
    ]:
        raise PlanError(*errors)
    counted = (replace(one, replicas=counts.get(one.name, one.replicas)) for one in deployment.services)
    if errors := find_total_errors(counted):
        raise PlanError(*errors)
    return plan_scale(counts, deployment, state)


def _find_unit_errors(release: Release) -> Iterator[str]:
    """Yield what ``PUT /units`` would refuse, as the leader stores these units without asking again."""
    for unit in {one.options: one for one in release.units if one.options}.values():
        try:
            validate_unit_name(unit.name)
            check_options(unit.options)
            check_requirements(unit.options)
        except ValueError as error:
            yield f"service {unit.service}: {error}"


def _find_coming_bypasses(request: ReleaseRequest, plan: ReleasePlan, known: Known) -> Iterator[str]:
    """Yield the further ways around a guard that a release opens together with the pending one of another application.

    Each set of routes is judged by itself: a guard that is only about to come closes nothing.
    """
    coming = list(ownership.list_coming_states(known.state, known.pending))
    if not (coming and (deployment := Deployment.from_json(plan.release.description))):
        return
    for name, state in coming:
        errors = guards.bypass_errors(deployment, state) if request.deploy or request.roll_back else []
        errors += openings.judge_routes(plan.release.network.routes, state).errors if request.deploy else []
        why = f"{name} has a release under way, which 'flotilla ls' shows"
        yield from (f"{error} ({why})" for error in errors if error not in plan.errors)


def _spare_units(release: Release, request: ReleaseRequest, known: Known) -> Release:
    stored = {unit.name: unit for unit in known.state.own_units}
    touched = {unit.name for unit in release.units if differs(unit, stored.get(unit.name))}
    deployed = {one.name for one in request.deploy.deployment.services} if request.deploy else set()
    return unchanged.spare_units(release, touched, deployed - {one.name for one in known.staying})


def plan_request(request: ReleaseRequest, known: Known) -> ReleasePlan:
    """Return the plan for a request that :func:`validate_request` has accepted.

    Raises VersionError if a later version has stored the application's description.
    """
    if request.remove:
        plan = plan_removal(request, known.state)
        return replace(plan, losses=losses.list_losses(request, known, plan))
    known = replace(known, state=ownership.reserve_networks(known.state, known.pending))
    try:
        if request.deploy:
            plan = _plan_deploy(request.deploy, known, request.policy)
        elif request.roll_back:
            plan = _plan_roll_back(request.roll_back, known)
        elif request.apply_secrets:
            plan = plan_secrets(_read_description(known.state), known, request.policy)
        else:
            plan = _plan_scale(request.scale, known.state)
    except PlanError as error:
        return ReleasePlan(errors=error.args)
    plan = replace(plan, release=_spare_units(plan.release, request, known))
    plan = replace(plan, losses=losses.list_losses(request, known, plan))
    conflicts = ownership.find_conflicts(plan.release, known.state, known.pending)
    errors = (*plan.errors, *_find_coming_bypasses(request, plan, known), *_find_unit_errors(plan.release))
    return replace(plan, conflicts=conflicts, errors=errors)


def choose_preflight(request: ReleaseRequest, plan: ReleasePlan, state: ClusterState) -> MachineRequest | None:
    """Return what to ask the machines, to plan again with their reports; None if this plan needs none."""
    deploy = request.deploy
    if deploy is None or not plan.release.description:
        return None
    return preflight.request_for(deploy.deployment, plan, state, deploy.probe_image)
