# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What a restore does for PostgreSQL, whose data have a major version and a password that may not fit its service."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from fnmatch import fnmatchcase

from ...messages.database_calls import ReadMajors
from ...messages.machine_requests import MachineRequest
from ...messages.protection import RestorePlan
from ...messages.releases import Release
from ...messages.service_names import short_name
from ...plan.saved_secrets import SavedSecrets, list_variables
from ...spec import secret_uses
from ...store.model import LAUNCHED, Unit
from ..data.passwords import list_servers
from ..data.work import Worker, WorkError
from ..releases.secrets import SecretStore


async def check_versions(worker: Worker, release: Release, plan: RestorePlan, units: Sequence[Unit]) -> None:
    """Raise WorkError for staged data that a running server could not open. What is not known stops no restore."""
    running = {unit.mark("Service") for unit in units if unit.desired == LAUNCHED}
    for restored in plan.volumes:
        volume, machine = restored.volume.name, restored.volume.machine
        servers = {one.pinned_image or one.image: one for one in list_servers(release, volume) if one.name in running}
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
    """Return by volume the secrets of each server's password, if its restored data may have another one.

    That of a backup comes back with it, unless a log goes on from there. Raises FileError.
    """
    servers = [(one.volume.name, server) for one in plan.volumes for server in list_servers(release, one.volume.name)]
    if not (plan.second and any(server.name in release.secrets for _volume, server in servers)):
        return {}
    known, templates, found = (await store.read(plan.application))[0], await store.read_templates(release), {}
    newer = {name for name, secret in known.secrets.items() if secret.time >= plan.second} - {*plan.secrets}
    for volume, server in (one for one in servers if one[1].name in templates):
        template, path = templates[server.name], (await store.read_variables(server)).get("POSTGRES_PASSWORD_FILE")
        files = (file for own in template.services for file in own.project_files if file.target == path)
        in_file = replace(template, services=[], trees={file.tree: template.trees[file.tree] for file in files})
        used = release.secrets.get(server.name, ())
        secrets = {one for one in used if "POSTGRES_PASSWORD" in list_variables(server, templates, one)}
        secrets |= secret_uses.list_used(in_file)
        if secrets and (plan.until or secrets & newer):
            found[volume] = tuple(sorted(secrets))
    return found


def list_saved_passwords(saved: SavedSecrets, plan: RestorePlan) -> dict[str, tuple[str, ...]]:
    """Return the same for an application that is not deployed, by what its backup says of its databases."""
    found = dict[str, tuple[str, ...]]()
    for name, entry in sorted(saved.secrets.items()) if plan.until else ():
        for volume in (restored.volume.name for restored in plan.volumes if entry.is_of_database):
            if any(fnmatchcase(volume, pattern.replace("%i", "*")) for pattern in entry.volumes):
                found[volume] = (*found.get(volume, ()), name)
    return found
