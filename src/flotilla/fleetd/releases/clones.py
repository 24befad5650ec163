# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Finds the copy that a clone begins with, and removes all that a clone has had."""

from __future__ import annotations

import logging
from collections.abc import Iterator

from ... import etcd as e
from ...common.network import APPLICATION_KEYS
from ...messages.protection import SNAPSHOT, RestoredVolume, RestorePlan, SavedVolume
from ...messages.releases import Release
from ...messages.volumes import BACKUP, STANDBY, Volume, is_folder
from ...plan.errors import PlanError
from ...plan.isolation import name_service
from ...plan.saved_secrets import PASSWORD
from ...plan.secrets import Secrets
from ...spec import secret_uses
from ...spec.deployment import Deployment
from ...spec.service import Service
from ...store.model import INACTIVE
from ..data.users import Protected, RefusedError, Users
from ..data.volume_store import VolumeStore
from ..data.work import Worker
from ..leader.conflicts import Activity, judge
from ..leader.records import ClusterRecords
from .observe import list_exited

log = logging.getLogger(__name__)


def _describe_snapshot(origin: str, own: Protected, machine: str, time: float) -> RestorePlan:
    sources = (SavedVolume(one.name, machine, one.id, one.size) for one in own.volumes if one.used)
    volumes = tuple(RestoredVolume(Volume(one.name, machine), one, in_pool=True) for one in sources)
    return RestorePlan(origin, own.application, volumes, time)


def list_copies(records: ClusterRecords, source: Deployment) -> dict[str, RestorePlan]:
    """Return by origin the copies of an application that a clone could begin with now, the best first. Pure."""
    name, users, copies = source.name, Users(records), {}
    own, record = users.protected.get(name), records.get_protection(name)
    backup = None if record.has_new_target else record.backup
    if own and (here := records.snapshots.get((own.machine, name))) and here.is_of(own.volumes):
        is_busy = (
            any(one.missing for one in own.volumes) or judge(records, Activity.CLONE, [name], own.volumes).obstacle
        )
        if not (is_busy or records.is_gone(own.machine) or own.machine in records.draining):
            copies[SNAPSHOT] = _describe_snapshot(SNAPSHOT, own, own.machine, 0)
    if own and own.copy and not records.is_gone(own.copy.machine):
        copies[STANDBY] = _describe_snapshot(STANDBY, own, own.copy.machine, own.copy.time)
    if backup and source.backup and any(map(backup.has, users.list_data(name))):
        volumes = tuple(RestoredVolume(Volume(one.name, one.machine), one) for one in backup.volumes)
        copies[BACKUP] = RestorePlan(BACKUP, name, volumes, backup.time, source.backup_settings)
    return copies


def choose_copy(records: ClusterRecords, source: Deployment) -> RestorePlan:
    """Return the best of :func:`list_copies`; an empty one for an application without data. Raises PlanError."""
    name = source.name
    if not source.services:
        raise PlanError(f"the cluster has no application {name} to clone: see 'flotilla ls'")
    if copies := list_copies(records, source):
        return next(iter(copies.values()))
    if Users(records).list_data(name):
        hint = f"run 'flotilla -p {name} backup'" if source.backup else "deploy it with standby or backup"
        raise PlanError(f"{name} has neither snapshots nor a backup, from which a clone gets its data: {hint}")
    return RestorePlan(application=name)


def warn_of_passwords(clone: str, copy: RestorePlan, secrets: Secrets, release: Release) -> Iterator[str]:
    """Yield a sentence for each password of a clone's source that is newer than a copy. Pure."""
    used = {name for user, names in release.secrets.items() if user != secret_uses.BACKUP for name in names}
    changed = (name for name, secret in secrets.secrets.items() if name in used and 0 < copy.second <= secret.time)
    for name in sorted(filter(PASSWORD.search, changed)):
        yield (
            f"the secret {name} has been set since these data were saved: if services cannot log in, give its earlier"
            f" value to 'flotilla -p {clone} secret set {name}'"
        )


def _describe_run(service: Service) -> object:
    """Return what decides the work of a service, and is the same in a clone."""
    config = service.config
    return (
        service.pinned_image or service.image,
        service.command,
        config.entrypoint,
        config.command,
        service.environment,
    )


def list_exited_services(records: ClusterRecords, source: Deployment, clone: Deployment) -> set[str]:
    """Return the services of a new clone that have exited with 0 in its source: its data have had them. Pure."""
    units = [one for one in records.units.values() if one.application == source.name and one.claims.container]
    exited, found = list_exited(records, units), set()
    for service in source.services:
        own = {one.name for one in units if one.mark("Service") == service.name and one.desired != INACTIVE}
        twin = clone.service(name_service(service.name, source.name, clone.name))
        if own and own <= exited and twin and _describe_run(twin) == _describe_run(service):
            found.add(twin.name)
    return found


async def remove_data(leader: Worker, clone: str) -> None:
    """Remove the volumes and the keys in etcd of a clone whose units are gone. Raises EtcdError.

    A volume that cannot be removed stays in ``volume ls``. So does one that may be of a later application with the
    clone's name, as a restore of etcd has brought the clone back.
    """
    store, prefix = VolumeStore(leader.etcd, leader.leader.keys, leader.ask), f"{APPLICATION_KEYS}{clone}/"
    machines = {one.machine for one in leader.leader.records.volumes.values() if one.application == clone}
    failures = await store.take_inventory(machines) if machines else {}
    for volume in [one for one in (await store.read_records(["volume"])).volumes.values() if one.application == clone]:
        try:
            if volume.disposable or not (is_folder(volume.name) or volume.recovered or failures.get(volume.machine)):
                await store.remove(*volume.key)
        except RefusedError as error:
            log.warning("the clone %s leaves %s behind: %s", clone, volume.name, error)
    await leader.etcd.txn([], [e.op_delete(prefix, e.prefix_end(prefix))])
