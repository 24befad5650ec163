# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""An application's secrets in etcd: one encrypted file, which no release and no removal takes with it."""

from __future__ import annotations

import json
from collections.abc import Iterable, Mapping
from dataclasses import replace

from ... import etcd as e
from ...common import codec
from ...common.unit.records import FILES
from ...messages.releases import Release
from ...messages.secrets import SecretInfo
from ...messages.service_names import short_name
from ...plan.render.files import ENVIRONMENT, ClusterFile, files_of, user_of_template
from ...plan.secrets import Mask, Secrets, list_outdated
from ...spec import secret_uses
from ...spec.deployment import Deployment
from ...spec.replica import SECRET_PREFIX, reveal_secrets
from ...spec.service import Service
from ...store.files import File, FileStore, check, name_secrets_file


def to_stored(file: ClusterFile) -> File:
    return File(file.name, file.content.encode("utf-8", "surrogateescape"), file.mode)


class SecretStore:
    """Every call may raise EtcdError and FileError."""

    def __init__(self, files: FileStore) -> None:
        self._files = files

    async def read(self, application: str) -> tuple[Secrets, int]:
        """Return an application's secrets, and the revision of their file; 0 if there is none."""
        name = name_secrets_file(application)
        if (kv := await self._files.etcd.get(self._files.keys.file(name))) is None:
            return Secrets(), 0
        return codec.decode(Secrets, json.loads(self._files.cipher.open(name, kv.value).content)), kv.mod

    async def read_mask(self, application: str) -> Mask:
        """Return what hides the present and the previous values of an application's secrets."""
        known = (await self.read(application))[0]
        return Mask((name, one.value) for name, one in (*known.previous.items(), *known.secrets.items()))

    async def write(self, application: str, secrets: Secrets, revision: int) -> bool:
        """Store them unless their file has changed since a revision; returns whether they are stored."""
        file = File(name_secrets_file(application), json.dumps(codec.encode(secrets)).encode(), "0400")
        check(file.name, file.mode, len(file.content))
        key = self._files.keys.file(file.name)
        operation = e.op_put(key, self._files.cipher.seal(file)) if secrets.secrets else e.op_delete(key)
        return (await self._files.etcd.txn([e.if_mod(key, revision)], [operation])).succeeded

    async def inherit(self, clone: str, source: str, names: Iterable[str], dry_run: bool) -> Secrets:
        """Return a clone's secrets, with those of these names that only its source has: its data need them."""
        theirs, wanted = (await self.read(source))[0].secrets, set(names)
        while True:
            own, revision = await self.read(clone)
            both = replace(
                own, secrets={**{name: one for name, one in theirs.items() if name in wanted}, **own.secrets}
            )
            if dry_run or both == own or await self.write(clone, both, revision):
                return both

    async def read_templates(self, release: Release) -> dict[str, Deployment]:
        """Return the templates of a release by their users."""
        files = await self._files.read(name for name in release.files if user_of_template(name))
        return {user_of_template(one.name): codec.decode(Deployment, json.loads(one.content)) for one in files}

    async def name_files(self, template: Deployment, values: Mapping[str, str]) -> dict[str, ClusterFile]:
        """Return the files that a template gives with these values, by their names with versions."""
        files = files_of(secret_uses.fill(template, values))
        return {(await self._files.put(to_stored(one), dry_run=True))[0]: one for one in files if one.versioned}

    async def describe(self, application: str, known: Secrets, release: Release) -> tuple[SecretInfo, ...]:
        """Return what may be told of secrets, with who uses them in a release."""
        users: dict[str, list[str]] = {}
        for user, template in (await self.read_templates(release)).items():
            for name in secret_uses.list_used(template):
                users.setdefault(name, []).append(short_name(application, user).lower())
        outdated = list_outdated(known, release)
        return tuple(
            SecretInfo(name, one.time, one.author, tuple(users.get(name, ())), name in outdated)
            for name, one in known.secrets.items()
        )

    async def read_variables(self, service: Service, pending: Mapping[str, str] | None = None) -> dict[str, str]:
        """Return the variables of a release's service with their values. ``pending`` has files that are not stored."""
        names = [path.removeprefix(f"{FILES}/") for path in service.environment_files if f"{ENVIRONMENT}@" in path]
        texts = {name: pending[name] for name in names if pending and name in pending}
        files = await self._files.read([name for name in names if name not in texts])
        texts |= {file.name: file.content.decode(errors="replace") for file in files}
        lines = (line for text in texts.values() for line in text.split("\n"))
        stored = dict(line.split("=", 1) for line in lines if "=" in line)
        plain = {name: value for name, value in stored.items() if not name.startswith(SECRET_PREFIX)}
        return plain | {name: reveal_secrets(str(value), stored) for name, value in service.environment.items()}

    async def list_changed_variables(self, current: Release, target: Release) -> list[str]:
        """Return the names of the variables that would get other values by a return to a release."""
        now, then = (Deployment.from_json(one.description) or Deployment("") for one in (current, target))
        variables: set[str] = set()
        for service in then.services:
            if (running := now.service(service.name)) and running != service:
                had, has = await self.read_variables(service), await self.read_variables(running)
                variables |= {name for name in had.keys() & has.keys() if had[name] != has[name]}
        return sorted(variables)
