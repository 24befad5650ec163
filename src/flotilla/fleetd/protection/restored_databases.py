# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What a restore does for PostgreSQL, whose data have a major version and a password that may not fit its service."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from fnmatch import fnmatchcase

from ...messages.database_calls import ReadMajors, SetPassword
from ...messages.machine_requests import MachineRequest
from ...messages.protection import RestorePlan
from ...messages.releases import Release
from ...messages.service_names import name_replica, short_name
from ...plan.data import own_data
from ...plan.databases import may_be_server
from ...plan.saved_secrets import list_variables
from ...spec import secret_uses
from ...spec.deployment import Deployment
from ...spec.service import Service
from ...store.files import name_secrets_file
from ...store.model import LAUNCHED, Unit
from ..data.work import Worker, WorkError
from ..releases.secrets import SecretStore


def _list_servers(release: Release, volume: str) -> Iterator[Service]:
    """Yield the services that may be the PostgreSQL of a volume."""
    for service in (Deployment.from_json(release.description) or Deployment("")).services:
        patterns = (name.replace("%i", "*") for name in own_data(service))
        if may_be_server(service, release.images) and any(fnmatchcase(volume, pattern) for pattern in patterns):
            yield service


async def check_versions(worker: Worker, release: Release, plan: RestorePlan, units: Sequence[Unit]) -> None:
    """Raise WorkError for staged data that a running server could not open. What is not known stops no restore."""
    running = {unit.mark("Service") for unit in units if unit.desired == LAUNCHED}
    for restored in plan.volumes:
        volume, machine = restored.volume.name, restored.volume.machine
        servers = {one.pinned_image or one.image: one for one in _list_servers(release, volume) if one.name in running}
        if not servers:
            continue
        call = ReadMajors(tuple(servers), (), plan.select(machine))
        majors = (await worker.ask(machine, MachineRequest.of(call))).get(ReadMajors)
        versions = {*majors.data.get(volume, {}).values()}
        readable = {image.major for image in majors.images.values()}
        if versions and majors.images.keys() == servers.keys() and versions.isdisjoint(readable):
            image, application = min(servers), restored.volume.application
            raise WorkError(
                f"{volume} would get data of PostgreSQL {max(versions)}, which version {majors.images[image].major} of"
                f" {short_name(application, servers[image].name)} cannot open: run 'flotilla -p {application} stop',"
                f" restore again, and then deploy version {max(versions)} or roll back to it"
            )


async def find_passwords(store: SecretStore, release: Release, plan: RestorePlan) -> dict[str, tuple[str, ...]]:
    """Return by service the secrets of each server's password, if its restored data may have another one.

    That of a backup comes back with it, unless a log goes on from there. Raises FileError.
    """
    servers = {one.name: one for restored in plan.volumes for one in _list_servers(release, restored.volume.name)}
    if not (plan.second and servers.keys() & release.secrets.keys()):
        return {}
    known, templates, found = (await store.read(plan.application))[0], await store.read_templates(release), {}
    newer = {name for name, secret in known.secrets.items() if secret.time >= plan.second} - {*plan.secrets}
    for name in servers.keys() & templates.keys():
        server, template = servers[name], templates[name]
        path = (await store.read_variables(server)).get("POSTGRES_PASSWORD_FILE")
        files = (file for own in template.services for file in own.project_files if file.target == path)
        in_file = replace(template, services=[], trees={file.tree: template.trees[file.tree] for file in files})
        used = release.secrets.get(name, ())
        secrets = {one for one in used if "POSTGRES_PASSWORD" in list_variables(server, templates, one)}
        secrets |= secret_uses.list_used(in_file)
        if secrets and (plan.until or secrets & newer):
            found[name] = tuple(sorted(secrets))
    return found


async def set_passwords(worker: Worker, passwords: Mapping[str, tuple[str, ...]], started: Sequence[str]) -> None:
    """Give the servers among units that are up the passwords that their services have. Raises WorkError."""
    records = worker.leader.records
    for machine, name in sorted(key for key in records.assigns if key[1] in started and key[1] in records.units):
        unit = records.units[name]
        if unit.claims.container and (secrets := passwords.get(unit.mark("Service"))):
            try:
                await worker.call(machine, SetPassword(name, name_secrets_file(unit.application), secrets))
            except WorkError as error:
                replica = name_replica(unit.application, name)
                raise WorkError(f"the database {replica} does not take its present password: {error}") from None
