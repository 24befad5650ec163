# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Gives a restored PostgreSQL its service's password at its first start, by a restore, a release or ``start``."""

from __future__ import annotations

from collections.abc import Collection, Hashable, Iterator
from dataclasses import replace
from fnmatch import fnmatchcase
from functools import partial

from ...messages.database_calls import SetPassword
from ...messages.protection import RESTORE, Protection
from ...messages.releases import Release
from ...messages.service_names import name_replica
from ...messages.volumes import covers
from ...plan.data import own_data
from ...plan.databases import may_be_server
from ...spec.deployment import Deployment
from ...spec.service import Service
from ...store.files import name_secrets_file
from ...store.model import LAUNCHED, Unit
from ..leader.records import ClusterRecords
from .commit_logs import Work
from .window_upkeep import change_protection
from .work import Worker, WorkError, read_current

RETRY_SECONDS = 30.0


def list_servers(release: Release, volume: str) -> Iterator[Service]:
    """Yield the services that may be the PostgreSQL of a volume."""
    for service in (Deployment.from_json(release.description) or Deployment("")).services:
        patterns = (name.replace("%i", "*") for name in own_data(service))
        if may_be_server(service, release.images) and any(fnmatchcase(volume, pattern) for pattern in patterns):
            yield service


def list_waiting(records: ClusterRecords, application: str) -> Iterator[tuple[str, Unit]]:
    """Yield each volume whose data have yet to get their password, with each unit that is to run on it."""
    for volume in records.get_protection(application).passwords:
        for unit in records.units.values():
            is_running = unit.application == application and unit.desired == LAUNCHED and unit.claims.container
            if is_running and not unit.is_job and any(covers(volume, name) for name in unit.claims.volumes):
                yield volume, unit


def _without(volume: str, record: Protection) -> Protection:
    return replace(record, passwords={name: own for name, own in record.passwords.items() if name != volume})


async def set_passwords(worker: Worker, application: str, release: Release, started: Collection[str]) -> None:
    """Give the restored databases among units that are up the passwords of their services. Raises WorkError."""
    records = worker.leader.records
    waiting = [(volume, unit) for volume, unit in list_waiting(records, application) if unit.name in started]
    for volume, secrets in records.get_protection(application).passwords.items():
        users = {name for name, own in release.secrets.items() if own.keys() & secrets}
        servers = users.intersection(server.name for server in list_servers(release, volume))
        units = {unit.name for own, unit in waiting if own == volume and unit.mark("Service") in servers}
        for machine, name in (places := sorted(key for key in records.assigns if key[1] in units)):
            try:
                await worker.call(machine, SetPassword(name, name_secrets_file(application), secrets))
            except WorkError as error:
                replica = name_replica(application, name)
                raise WorkError(f"the database {replica} does not take its present password: {error}") from None
        if places or (not servers and any(own == volume for own, _unit in waiting)):
            await change_protection(worker, application, partial(_without, volume))


async def _set_for_running(worker: Worker, application: str, started: Collection[str]) -> None:
    release, _deployment = await read_current(worker.etcd, worker.leader.records, application)
    await set_passwords(worker, application, release, started)


def list_work(worker: Worker) -> Iterator[tuple[Hashable, Hashable, float, Work]]:
    """Yield each piece of work as the upkeep takes it. A restore and a release do their own, before clients start."""
    records = worker.leader.records
    for name, record in records.protections.items():
        history = records.applications.get(name) if record.passwords else None
        if history and not (history.lock_holder or (record.operation and record.operation.kind == RESTORE)):
            active = {unit for (_machine, unit), state in records.states.items() if state.active == "active"}
            if started := frozenset(unit.name for _volume, unit in list_waiting(records, name) if unit.name in active):
                work = partial(_set_for_running, worker, name, started)
                yield ("passwords", name), ("passwords", started), RETRY_SECONDS, work
