# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Plans a release: from a deployment and what is known of the cluster to the units, in order, and their rollback.

It does no I/O and reads no clock; the same input gives the same plan.
"""

from __future__ import annotations

import dataclasses
import json
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import field, replace
from typing import TypeVar

from ..common import codec
from ..common.lazy_dataclass import dataclass
from ..common.network import DRAIN_SECONDS, ApplicationNetwork, Route
from ..common.unit.file import requirements, runs_once
from ..common.unit.name import expand
from ..common.unit.records import BUILT, FILES
from ..messages.image_names import is_kept_name
from ..messages.losses import Loss
from ..messages.machine_requests import MachineReport
from ..messages.protection import RestorePlan
from ..messages.releases import (
    CREATE,
    REMOVE,
    UPDATE,
    Change,
    Clone,
    ClusterState,
    ImagePin,
    Release,
    ReleaseUnit,
    StoredUnit,
    image_label,
)
from ..messages.takeover import Takeover
from ..messages.volumes import Volume
from ..spec import secret_uses
from ..spec.container import ContainerConfig, list_changes, map_texts
from ..spec.deployment import Deployment
from ..spec.request import Policy, ReleaseRequest
from ..spec.service import Service
from . import (
    backups,
    guards,
    network,
    ordering,
    paths,
    ports,
    project_files,
    replica_data,
    runs,
    schedules,
    sharing,
    standby,
    unchanged,
)
from .claims import compute_claims
from .data import find_metadata_errors
from .errors import Conflict, PlanError
from .mount_lines import list_mount_lines
from .ownership import Pending
from .render import files, replica, units
from .validation import find_container_name_errors
from .volumes import VolumePlanner

T = TypeVar("T")

# Fields of a service whose change is told by another word, or not at all.
_SHOWN_AS = {
    "pinned_image": "image",
    "environment_files": "environment",
    "is_global": "global",
    "affinity": "",
    "file_groups": "",
    "compose_config": "",
    "placed_files": "files",
    "project_files": "files",
    "unwritten_volumes": "volumes",
    "namespace_unit": "namespaces",
    "joined_by": "namespaces",
    "data": "",
    "separate_data": "",
    "shares_copies": "",
    "paths": "",
    "image_volumes": "",
    "required_paths": "volumes",
    "may_leave_data": "",
    "has_single_data": "",
    "standby_seconds": "standby",
    "retries": "restart",
    "time_zone": "time zone",
}


@dataclass(frozen=True)
class Known:
    """What has been read from the cluster for a plan.

    :ivar versions: the name of each file with its version, by its name without
    :ivar new_files: the names, without version, of the files whose content the cluster lacks
    :ivar pending: the releases of other applications that have not ended
    :ivar kept: the application's stored releases by their numbers; only for a rollback
    :ivar reports: what machines have said of their resources; None before they were asked
    :ivar source: for the first release of a clone, the description of its source
    :ivar copy: and all that the copy has from which it starts, each volume under its own name and machine
    :ivar is_copy_local: whether that is a backup which only the machine of the data can read
    :ivar secrets: as in a release, for the users of secrets that the request has
    :ivar renamed: for ``apply_secrets``, by user, the new name of each file that changes, by its name without version
    :ivar old_secrets: for a rollback, the names of the secrets that get earlier values
    :ivar old_variables: and those of the variables that do
    :ivar staying: the services that a deployment leaves as the current release has them
    :ivar before_failure: if the current release has failed and was not rolled back, the last one that was deployed
    """

    state: ClusterState
    versions: Mapping[str, str] = field(default_factory=dict)
    new_files: tuple[str, ...] = ()
    pending: Pending = field(default_factory=dict)
    kept: Mapping[int, Release] = field(default_factory=dict)
    reports: Sequence[MachineReport] | None = None
    source: Deployment | None = None
    copy: RestorePlan = field(default_factory=RestorePlan)
    is_copy_local: bool = False
    secrets: Mapping[str, Mapping[str, str]] = field(default_factory=dict)
    renamed: Mapping[str, Mapping[str, str]] = field(default_factory=dict)
    old_secrets: Sequence[str] = ()
    old_variables: Sequence[str] = ()
    staying: Sequence[Service] = ()
    before_failure: Release | None = None


@dataclass(frozen=True)
class ReleasePlan:
    """A release with what it changes, and why it is not stored if there are ``errors`` or ``conflicts``.

    :ivar volumes: records to make with it
    :ivar unknown_data: volumes and folders that it needs, and of which the cluster has no record
    :ivar asked_paths: paths of machines that it mounts, and that these have to be asked about
    :ivar mounts: what becomes of the files in each mount that is new or changed
    :ivar specs: the files with the specs that its units name
    :ivar rollback_to: the number of the release that it returns to, or 0
    :ivar versions: as in :class:`Known`, like ``new_files`` and ``reports``
    :ivar takeover: what the client has to do before it asks for the release
    :ivar clone: what the application is a clone of from then on
    :ivar kept_images: the pinned names of those of its images that machines keep already, for a new clone's source
    :ivar questions: what a person has to agree to before it is stored, a sentence each
    :ivar losses: all that it takes away; it is not stored unless the request accepts each
    """

    release: Release = field(default_factory=Release)
    changes: tuple[Change, ...] = ()
    errors: tuple[str, ...] = ()
    warnings: tuple[str, ...] = ()
    volumes: tuple[Volume, ...] = ()
    unknown_data: tuple[str, ...] = ()
    asked_paths: tuple[str, ...] = ()
    mounts: tuple[Change, ...] = ()
    specs: tuple[files.ClusterFile, ...] = ()
    conflicts: tuple[Conflict, ...] = ()
    rollback_to: int = 0
    versions: Mapping[str, str] = field(default_factory=dict)
    new_files: tuple[str, ...] = ()
    reports: tuple[MachineReport, ...] = ()
    takeover: Takeover | None = None
    clone: Clone | None = None
    kept_images: tuple[str, ...] = ()
    questions: tuple[str, ...] = ()
    losses: tuple[Loss, ...] = ()

    def list_unaccepted(self, policy: Policy) -> list[Loss]:
        """Return the losses for which it is refused."""
        return [loss for loss in self.losses if not policy.accepts(loss)]

    @property
    def refusals(self) -> list[str]:
        """Its conflicts and errors, a sentence each."""
        return [*(one.text for one in self.conflicts), *self.errors]

    @property
    def stopped_services(self) -> list[str]:
        """The services that it changes, and leaves as stopped as they were."""
        loaded = (one for one in self.release.units if one.state == "loaded" and one.claims.container)
        stopped = {one.service for one in loaded if not runs_once(one.options)}
        return [one.service for one in self.changes if one.service in stopped]


def differs(unit: ReleaseUnit, stored: StoredUnit | None) -> bool:
    """Whether storing or removing a unit changes what the cluster has."""
    if stored is None:
        return unit.state != "absent"
    return (unit.state, unit.options, unit.claims) != (stored.state, stored.options, stored.claims)


def _is_migration(unit: ReleaseUnit) -> bool:
    return unit.state == "launched" and runs_once(unit.options)


def _keep(unit: StoredUnit | ReleaseUnit) -> ReleaseUnit:
    """Return a unit as it is, for another release."""
    return ReleaseUnit(unit.name, unit.state, unit.options, service=unit.service, claims=unit.claims)


def _list_commands(unit: StoredUnit | ReleaseUnit) -> list[str]:
    return [option.value for option in unit.options if option.name == "ExecStart"]


def _restored(unit: StoredUnit | ReleaseUnit) -> ReleaseUnit:
    """Return a unit as a rollback brings it back. A migration does not run for that."""
    restored = _keep(unit)
    return replace(restored, state="loaded") if _is_migration(restored) else restored


def _parts(own: ApplicationNetwork) -> dict[str, object]:
    """Map the name of each service and proxy to what the network has of it."""
    routes: dict[str, list[Route]] = {}
    for route in own.routes:
        routes.setdefault(route.proxy, []).append(route)
    return {**{service.name: service for service in own.services}, **routes}


def _list_fenced(among: Iterable[StoredUnit | ReleaseUnit]) -> set[str]:
    return {unit.service for unit in among if ("X-Fleet", "OnPartition", "stop") in unit.options}


def _changes(release: Release, state: ClusterState) -> tuple[Change, ...]:
    """Return what a release does to each service, with the keys that change where both descriptions are known."""
    stored = {unit.name: unit for unit in state.own_units}
    had, has = _parts(release.undo_network), _parts(release.network)
    going = release.removed_units
    before = {*had, *(unit.service for unit in stored.values())}
    after = {*has, *(unit.service for unit in release.units if unit.name not in going)}
    changed = [unit.service for unit in release.units if differs(unit, stored.get(unit.name))]
    changed += [name for name in (*has, *had) if had.get(name) != has.get(name)]
    old, new = Deployment.from_json(state.release.description), Deployment.from_json(release.description)
    newly_fenced = _list_fenced(release.units) - _list_fenced(stored.values())
    changes = []
    for name in dict.fromkeys(changed):
        action = CREATE if name not in before else UPDATE if name in after else REMOVE
        pair = (old.service(name), new.service(name)) if old and new else (None, None)
        is_replaced = any(unit.service == name and unit.name in release.replaced for unit in release.units)
        pause = runs.decide(pair[1]).pause if pair[1] and is_replaced else ""
        keys = _changed_keys(*pair) or ("fence" if action == UPDATE and name in newly_fenced else "")
        changes.append(Change(name, action, "; ".join(filter(None, (keys, pause)))))
    return (*changes, *(backups.list_changes(old or Deployment(""), new) if new else ()))


def _drop_image_label(service: Service) -> Service:
    """Return a service with only the constraints that the user has written."""
    metadata = tuple(text for text in service.constraints.metadata if not text.startswith(BUILT))
    return replace(service, constraints=replace(service.constraints, metadata=metadata))


def _changed_keys(old: Service | None, new: Service | None) -> str:
    if old is None or new is None:
        return ""
    old, new = _drop_image_label(old), _drop_image_label(new)
    changed = (one.name for one in dataclasses.fields(Service) if getattr(old, one.name) != getattr(new, one.name))
    of_compose = list_changes(old.compose_config or ContainerConfig(), new.compose_config or ContainerConfig())
    return ", ".join(filter(None, dict.fromkeys(_SHOWN_AS.get(name, name) for name in (*changed, *of_compose))))


def _build_spec_files(services: Iterable[Service], application: str) -> tuple[files.ClusterFile, ...]:
    return tuple(replica.build_spec_file(replica.build_spec(one), application) for one in services)


def plan_units(base: Release, state: ClusterState, rollback: bool) -> ReleasePlan:
    """Plan the way from the stored units of an application to those of ``base``, and back.

    The other fields of ``base`` are kept, but for those that depend on what is stored now.
    """
    base = unchanged.keep_units(base, state)
    stored, wanted = {unit.name: unit for unit in state.own_units}, {unit.name: unit for unit in base.units}
    changed = [unit for unit in base.units if differs(unit, stored.get(unit.name))]
    new = [unit for unit in changed if unit.name not in stored]
    gone = [_restored(unit) for name, unit in sorted(stored.items()) if name not in wanted]
    # The first replica is the one that has failed. Were it well again first, fleet would go on with the others.
    back = [*(_restored(stored[unit.name]) for unit in reversed(changed) if unit.name in stored), *gone]
    replicas = [one for one in changed if one.state == "launched" and one.claims.container and not _is_migration(one)]
    running = {name: unit for name, unit in stored.items() if unit.state == "launched"}
    ordered = ordering.in_order(
        base.units, gone, {name: unit.claims for name, unit in stored.items()}, state.release.description
    )
    undo = ordering.in_order(back, new, {name: unit.claims for name, unit in wanted.items()}, base.description)
    replaced = tuple(
        one.name for one in replicas if one.name in running and _list_commands(one) != _list_commands(running[one.name])
    )
    had = state.own_network
    release = replace(
        base,
        units=ordered,
        undo_network=had,
        undoes_network=rollback and had != base.network,
        undo=undo if rollback else (),
        replaced=replaced,
        were_running=tuple(name for name in replaced if {one.sub for one in running[name].replicas} == {"running"}),
        created=tuple(one.name for one in replicas if one.name not in running),
        unplaced=tuple(name for name, unit in stored.items() if unit.unplaced and name in wanted),
        migrations=tuple(unit.name for unit in changed if _is_migration(unit)),
        seed=RestorePlan(),
        certificates=(),
        restarts=(),
        passwords={},
        upgrades=(),
        takeover=None,
        remove_files=(),
        remove_files_on_undo=(),
    )
    return ReleasePlan(release, _changes(release, state))


def _with_image(service: Service, pins: Mapping[str, ImagePin], application: str) -> Service:
    """Return the service with its pinned image."""
    pin = pins.get(service.image) or ImagePin(service.image)
    if pin.built_from:  # no machine can pull it, so its replicas go only to those that have it
        metadata = (*service.constraints.metadata, f"{image_label(application, pin.pinned)}=yes")
        return replace(service, pinned_image=pin.pinned, constraints=replace(service.constraints, metadata=metadata))
    return replace(service, pinned_image="" if "@" in service.image else pin.pinned)


def https_hosts(state: ClusterState) -> set[str]:
    """Return the host names that the application serves with a certificate now."""
    return {route.host for route in state.own_network.routes if route.tls and route.host}


def list_served_certificates(state: ClusterState) -> set[str]:
    """Return the names of the files with those certificates. New content is served at once, and has no way back."""
    return {files.certificate_name(state.application.name, host) for host in https_hosts(state)}


def _with_certificates(release: Release, deployment: Deployment, state: ClusterState) -> Release:
    """Return the release with the certificates to remove after it.

    Those are the user's own. What an authority has issued is kept until it expires, as it issues few.
    """
    wanted = {route.host for route in release.network.routes if route.tls and route.host}
    before, after = list_served_certificates(state), {files.certificate_name(deployment.name, one) for one in wanted}
    return replace(
        release,
        remove_files=tuple(sorted((before - after).intersection(state.release.files))),
        remove_files_on_undo=tuple(sorted((after - before).intersection(release.files))),
    )


def choose_monitor(policy: Policy, changed: Iterable[Service]) -> int:
    """Return the seconds for which a release of these services is watched."""
    return max((policy.monitor if one.monitor is None else one.monitor for one in changed), default=0)


def _with_watch(plan: ReleasePlan, services: Sequence[Service], state: ClusterState, policy: Policy) -> ReleasePlan:
    """Return a plan that watches what it changes, or else the replicas that keep failing, which are up for moments.

    Beside changes those are not watched: they must not have the release of another service rolled back.
    """
    watched, replaced = {change.service for change in plan.changes}, plan.release.replaced
    if not watched:
        failing = [unit for unit in state.own_units if any(one.keeps_failing for one in unit.replicas)]
        watched, replaced = {unit.service for unit in failing}, tuple(unit.name for unit in failing)
    monitor = choose_monitor(policy, [one for one in services if one.name in watched])
    return replace(plan, release=replace(plan.release, monitor=monitor, replaced=replaced))


def _choose_timeout(asked: int, services: Sequence[Service]) -> int:
    """Return the seconds in which a replica has to come up: more than asked if a service's start or drain needs it."""
    slow = (one for one in services if one.start_timeout or (one.health and one.health.start_period))
    longer = max([0, *(one.drain_timeout - DRAIN_SECONDS for one in services)])
    return max([asked, *map(replica.start_timeout, slow)]) + longer


def _with_staying(base: Release, staying: Sequence[Service], state: ClusterState) -> Release:
    """Return a release with the units, images, files and secrets that these services have now."""
    names, now = {one.name for one in staying}, state.release
    stored = {unit.name: unit for unit in state.own_units if unit.service in names}
    paths = json.dumps([codec.encode(one) for one in staying])
    pins = [
        pin
        for pin in now.images
        if any((one.image, one.pinned_image) == (pin.reference, pin.pinned) for one in staying)
    ]
    labels = (image_label(state.application.name, pin.pinned) for pin in pins if is_kept_name(pin.pinned))
    return replace(
        base,
        units=(*map(_keep, stored.values()), *(unit for unit in base.units if unit.service not in names)),
        # of two pins of one name, the later one counts for the next deployment
        images=(*(pin for pin in pins if pin not in base.images), *base.images),
        files=(*base.files, *(one for one in now.files if one in paths or files.user_of_template(one) in names)),
        labels=tuple(dict.fromkeys((*base.labels, *labels))),
        secrets={**{user: versions for user, versions in now.secrets.items() if user in names}, **base.secrets},
    )


def plan_release(deployment: Deployment, pins: Mapping[str, ImagePin], known: Known, policy: Policy) -> ReleasePlan:
    """Plan the release of a deployment that :func:`.validation.validate` has accepted; ``pins`` are by name."""
    state = known.state
    deployment = project_files.mark_unwritten(deployment, state, known.reports or ())
    services, without_zone = schedules.with_zones(network.with_affinities(deployment, state), state)
    resolved = units.resolve(replace(deployment, services=ports.keep_apart(services)), known.versions)
    staying = {one.name: one for one in known.staying}
    resolved = replace(
        resolved,
        services=[staying.get(one.name) or _with_image(one, pins, deployment.name) for one in resolved.services],
    )
    current = Deployment.from_json(state.release.description) or Deployment("")
    of_paths = paths.plan_paths(resolved, current, state, known.reports or ())
    resolved = replace(resolved, services=[staying.get(one.name, one) for one in of_paths.services])
    specs = _build_spec_files(resolved.services, deployment.name)
    templates = [name for name in known.versions if files.user_of_template(name)]
    names = (*(file.name for file in (*files.files_of(deployment), *specs)), *templates, *files.list_pieces(deployment))
    images = {one.image for one in services if one.name not in staying}.intersection(pins)
    base = Release(
        units=tuple(units.units_of(resolved)),
        network=network.network_of(resolved, state),
        description=resolved.to_json(),
        images=tuple(pins[image] for image in sorted(images)),
        files=tuple(known.versions.get(name, name) for name in names),
        labels=tuple(image_label(deployment.name, pin.pinned) for pin in pins.values() if is_kept_name(pin.pinned)),
        volumes=tuple(sorted(_own_volumes(deployment))),
        timeout=_choose_timeout(policy.timeout, services),
        secrets=known.secrets,
    )
    base = _with_staying(base, known.staying, state) if staying else base
    plan = plan_units(base, state, policy.rollback)
    plan = _with_watch(plan, services, state, policy)
    unresolved, warnings = network.unresolved_backends(deployment, state)
    unreachable, unknown = network.unreachable_uses(deployment, state)
    warnings += [*unknown, *network.out_of_sight(resolved, state), *network.limits(resolved, state)]
    planner = VolumePlanner(resolved, state, known.reports)
    unknown_data, volumes = planner.unknown(), planner.plan()
    without_standby, of_standby = standby.judge(resolved.services, state, volumes.new)
    without_backup, of_backup = backups.judge(resolved, current)
    return replace(
        plan,
        release=_with_certificates(plan.release, deployment, state),
        errors=(
            *find_metadata_errors(deployment.services),
            *of_paths.errors,
            *replica_data.find_database_errors(resolved.services, current, base.images),
            *volumes.errors,
            *runs.find_errors(resolved.services),
            *without_zone,
            *without_standby,
            *without_backup,
            *unresolved,
            *unreachable,
            *guards.bypass_errors(deployment, state),
            *sharing.find_certificate_errors(deployment, state),
        ),
        warnings=(*volumes.warnings, *of_standby, *of_backup, *warnings),
        volumes=tuple(volumes.records),
        unknown_data=tuple(unknown_data),
        asked_paths=tuple(sorted(of_paths.asked)),
        mounts=list_mount_lines(resolved, current, state) if plan.changes else (),
        specs=specs,
    )


def _own_volumes(deployment: Deployment) -> set[str]:
    names_of_volumes = set[str]()
    for service in deployment.services:
        held = compute_claims(service)
        numbers = range(1, (service.replicas or 1) + 1)
        names_of_volumes |= {
            expand(name, service.unit(str(number)))
            for name in (*held.volumes, *held.read_volumes, *service.unwritten_volumes)
            for number in numbers
        }
    return {name for name in names_of_volumes if "/" not in name} - deployment.external


def plan_removal(request: ReleaseRequest, state: ClusterState) -> ReleasePlan:
    """Plan the end of an application. Its volumes, history and certificates stay, unless the request names them."""
    volumes = request.remove_volumes
    base = Release(timeout=request.policy.timeout, removes=True, remove_volumes=volumes)
    plan = plan_units(replace(base, remove_history=request.remove_history), state, rollback=False)
    # only a release with changes keeps the next one out, which might use the volumes
    return replace(plan, changes=(Change("volumes", REMOVE),)) if volumes and not plan.changes else plan


def plan_rollback(target: Release, state: ClusterState) -> ReleasePlan:
    """Plan the return to an earlier release: to its units as they were, with their digests and files."""
    stored = {unit.name: unit for unit in state.own_units}
    going = target.removed_units
    wanted = [
        replace(_restored(unit), after=unit.after) if differs(unit, stored.get(unit.name)) else unit
        for unit in target.units
        if unit.name not in going
    ]
    target = replace(target, network=network.numbered(target.network, state))
    plan = plan_units(
        replace(target, units=tuple(wanted), monitor=target.monitor or state.release.monitor), state, True
    )
    described = Deployment.from_json(target.description)
    bypasses = guards.bypass_errors(described, state) if described else []
    return replace(plan, errors=(*bypasses, *_data_errors(described, state)))


def _data_errors(target: Deployment | None, state: ClusterState) -> list[str]:
    """Return why the services of an earlier release would not find their data."""
    if target and any(service.data or service.project_files for service in target.services):
        return VolumePlanner(target, state, None).plan().errors
    return []


def plan_scale(counts: Mapping[str, int], deployment: Deployment, state: ClusterState) -> ReleasePlan:
    """Plan other numbers of replicas for services of the current release, whose description is ``deployment``."""
    counted = [replace(one, replicas=counts.get(one.name, one.replicas)) for one in deployment.services]
    scaled = [one for one in replica_data.settle(counted, deployment, state) if one.name in counts]
    if alone := [one.name for one in scaled if one.alone]:
        raise PlanError(*(f"service {name} is global or a job, and has no number of replicas" for name in alone))
    errors = [error for one in scaled for error in replica_data.find_scale_errors(one, deployment.name)]
    errors += replica_data.find_database_errors(scaled, deployment, state.release.images)
    errors += [f"service {one.name}: {error}" for one in scaled for error in find_container_name_errors(one)]
    wanted = [_keep(unit) for unit in state.own_units if unit.service not in counts]
    wanted += [unit for one in scaled for unit in units.service_units(one, deployment.name, deployment.services)]
    services = [next((one for one in scaled if one.name == old.name), old) for old in deployment.services]
    mounts = list_mount_lines(replace(deployment, services=services), deployment, state)
    deployment = replace(deployment, services=services)
    volumes = tuple(sorted({*state.release.volumes, *_own_volumes(deployment)}))
    base = replace(state.release, units=tuple(wanted), description=deployment.to_json(), volumes=volumes, monitor=0)
    plan = plan_units(base, state, rollback=True)
    return replace(plan, errors=tuple(errors), specs=_build_spec_files(scaled, deployment.name), mounts=mounts)


def plan_secrets(deployment: Deployment, known: Known, policy: Policy) -> ReleasePlan:
    """Plan the current release, whose description is ``deployment``, with the files of ``known.renamed``."""
    state, stored = known.state, {unit.name: unit for unit in known.state.own_units}

    def rename(part: T, user: str) -> T:
        paths = {f"{FILES}/{name}": f"{FILES}/{new}" for name, new in known.renamed.get(user, {}).items()}
        return map_texts(part, lambda text: paths.get(text.partition("@")[0], text))

    deployment = replace(
        deployment,
        services=[rename(one, one.name) for one in deployment.services],
        proxies=rename(deployment.proxies, secret_uses.PROXY),
        backup_file=rename(deployment.backup_file, secret_uses.BACKUP),
    )
    specs, description = _build_spec_files(deployment.services, deployment.name), deployment.to_json()
    new = (name for names in known.renamed.values() for name in names.values())
    # certificates have no versions, and no description names them or the templates
    had = (one for one in state.release.files if "@" not in one or one in description or files.user_of_template(one))
    base = replace(
        state.release,
        # what was stopped stays so
        units=tuple(
            replace(one, state=stored[one.name].state) for one in units.units_of(deployment) if one.name in stored
        ),
        description=description,
        files=tuple(dict.fromkeys((*had, *new, *(one.name for one in specs)))),
        secrets=known.secrets,
    )
    plan = plan_units(base, state, policy.rollback)
    changed = [one for one in deployment.services if one.name in {change.service for change in plan.changes}]
    release = replace(plan.release, monitor=choose_monitor(policy, changed))
    return replace(plan, release=release, specs=specs, new_files=known.new_files)


def settled_services(state: ClusterState) -> set[str]:
    """Return the application's services that run already, and whose machine does not follow from another's."""
    return {
        unit.service
        for unit in state.own_units
        if unit.claims.container and not requirements(unit.name, unit.options).peers
    }
