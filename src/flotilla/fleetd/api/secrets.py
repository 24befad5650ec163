# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What the API does for the secrets of applications. No answer has a value, but for the encrypted export."""

from __future__ import annotations

import asyncio
import hashlib
import hmac
import json
import os
import secrets as random
import shlex
import string
import time
from collections.abc import Mapping
from dataclasses import replace
from fnmatch import fnmatchcase

from aiohttp import web

from ...common.unit.name import quote
from ...messages.data_calls import ListBackups
from ...messages.losses import Loss
from ...messages.machine_requests import MachineRequest
from ...messages.releases import ClusterState, Release
from ...messages.secrets import NAMES_MAX, SecretChange, SecretExport, SecretList
from ...plan.access.grants import is_granted
from ...plan.errors import PlanError
from ...plan.losses import list_losses_of_secrets
from ...plan.secret_values import accept_values
from ...plan.secrets import Secrets, apply_change, keep_previous
from ...spec import secret_uses
from ...spec.deployment import Deployment
from ..releases.secrets import SecretStore, to_stored
from .access import explain_scope
from .answers import ApiError
from .applications import Applications, read_name, translate_errors
from .bodies import record_answer, record_body
from .connections import CONNECTION
from .guard import get_client

#: Characters of a generated value. They are letters and digits, which need no quoting anywhere.
GENERATED_LENGTH = 64
PASSPHRASE_LEAST = 12


def _generate() -> str:
    return "".join(random.choice(string.ascii_letters + string.digits) for _index in range(GENERATED_LENGTH))


def _may_meet(one: str, other: str) -> bool:
    """Return whether one name or pattern of applications is within the other."""
    return fnmatchcase(one, other) or fnmatchcase(other, one)


def seal_vault(values: Mapping[str, str], passphrase: str) -> str:
    """Return variables as a file of Ansible Vault 1.1, which fleetd writes itself as it has no Ansible."""
    from cryptography.hazmat.primitives.ciphers import Cipher, algorithms, modes

    # JSON's escapes for characters beyond 16 bits are not YAML's
    escaped = {name: value.encode("unicode_escape").decode().replace('"', '\\"') for name, value in values.items()}
    text = "".join(f'{json.dumps(name)}: !unsafe "{value}"\n' for name, value in escaped.items()).encode()
    salt, padding = os.urandom(32), 16 - len(text) % 16
    keys = hashlib.pbkdf2_hmac("sha256", passphrase.encode(), salt, 10_000, 80)
    sealed = (
        Cipher(algorithms.AES(keys[:32]), modes.CTR(keys[64:])).encryptor().update(text + bytes([padding]) * padding)
    )
    body = "\n".join((salt.hex(), hmac.new(keys[32:64], sealed, "sha256").hexdigest(), sealed.hex())).encode().hex()
    return "".join(["$ANSIBLE_VAULT;1.1;AES256\n", *(f"{body[at : at + 80]}\n" for at in range(0, len(body), 80))])


class SecretHandlers:
    """The handlers of ``/applications/NAME/secrets`` and ``secret-export``."""

    def __init__(self, applications: Applications) -> None:
        self._applications = applications

    @property
    def _store(self) -> SecretStore:
        return SecretStore(self._applications.store.files)

    async def get(self, request: web.Request) -> web.Response:
        name, releases = read_name(request), self._applications.store
        if not get_client().sees(name):
            await self._require_clone_grant(name)
        with translate_errors():
            if not (known := (await self._store.read(name))[0]).secrets:  # each deployment asks
                return record_answer(SecretList())
            current = (await releases.application(name)).current
            release = (current and await releases.release(name, current.number)) or Release()
            return record_answer(SecretList(await self._store.describe(name, known, release)))

    async def _require_clone_grant(self, source: str) -> None:
        """Raise ApiError unless the client may clone an application, for which it needs the names of its secrets."""
        client, access = get_client(), await self._applications.guard.access.read()
        own = (some for name, some in access.grants.items() if any(_may_meet(name, one) for one in client.applications))
        if not any(is_granted(f"clone={source}", some) for some in own):
            CONNECTION.get().entry.application = source
            command = shlex.join(["flotilla", "access", "grant", client.applications[0], f"clone={source}"])
            raise ApiError(403, f"{explain_scope(client, source)}; a clone of it needs: {command}")

    async def patch(self, request: web.Request) -> web.Response:
        name, change = read_name(request), await record_body(request, SecretChange)
        if not change.author.isprintable() or len(change.author) > 256:
            raise ApiError(400, "author is not one line of at most 256 characters")
        if (count := len(change.set_names) + len(change.remove)) > NAMES_MAX:
            raise ApiError(400, f"{count} secrets are named: give at most {NAMES_MAX} at a time")
        state, entry = await self._applications.store.state(name), CONNECTION.get().entry
        change = replace(change, author=get_client().sign(change.author))
        entry.action, entry.is_change = "secret", not change.dry_run
        await self._applications.require_within_grants(state)
        with translate_errors():
            while True:
                known, revision = await self._store.read(name)
                after = await self._decide(state, known, change)
                changed = sorted(
                    one for one in {*known.secrets, *after.secrets} if known.values.get(one) != after.values.get(one)
                )
                losses = await self._list_losses(state, known, after)
                refused = [loss.explain_refusal() for loss in losses if not loss.is_among(change.accept_losses)]
                if refused and not change.dry_run:
                    raise PlanError(*refused)
                if change.dry_run or after == known or await self._store.write(name, after, revision):
                    break
            entry.detail = ", ".join(f"{'set' if one in after.values else 'rm'} {one}" for one in changed)
            CONNECTION.get().what += f" secrets={quote(','.join(changed))} dry_run={change.dry_run}"
            described = await self._store.describe(name, after, state.release)
            return record_answer(SecretList(described, tuple(changed), losses))

    async def _list_losses(self, state: ClusterState, known: Secrets, after: Secrets) -> tuple[Loss, ...]:
        """Return the losses of a change. The backups' password is one only after ``down``: before, it is tried."""
        last = state.last_release or Release()
        in_use = last.secrets.get(secret_uses.BACKUP, {})
        changed = {name: one for name, one in known.secrets.items() if one.value != after.values.get(name)}
        replaced = [name for name, one in changed.items() if one.version == in_use.get(name)]
        template = (await self._store.read_templates(last)).get(secret_uses.BACKUP)
        return list_losses_of_secrets(template, replaced, sorted(known.secrets.keys() - after.secrets.keys()))

    async def _decide(self, state: ClusterState, known: Secrets, change: SecretChange) -> Secrets:
        """Return the secrets after a change. Raises PlanError."""
        users = {
            one.name: one.users for one in await self._store.describe(state.application.name, known, state.release)
        }
        deployment = Deployment.from_json(state.release.description) if change.generate else None
        variables = [await self._store.read_variables(one) for one in (deployment.services if deployment else ())]
        used = {name: some for name, some in users.items() if some}
        change = replace(change, values=accept_values(change.values, known.values))
        after = apply_change(known, change, used, set().union(*variables), int(time.time()), _generate)
        of_backup = state.release.secrets.get(secret_uses.BACKUP, {})
        if not change.dry_run and any(known.values.get(name) != after.values.get(name) for name in of_backup):
            await self._check_repository(state, after)
        return keep_previous(known, after, state.release)

    async def _check_repository(self, state: ClusterState, after: Secrets) -> None:
        """Raise PlanError unless new values open the backups, to which the old ones may be the only key."""
        template = (await self._store.read_templates(state.release))[secret_uses.BACKUP]
        ((settings, file),) = (await self._store.name_files(template, after.values)).items()
        await self._applications.store.files.put(to_stored(file), prune=False)
        having = {one.machine for one in state.volumes if one.name in state.release.volumes}
        machine = min(state.machines, key=lambda one: one.id not in having)
        (report,) = await self._applications.ask_machines(
            MachineRequest.of(ListBackups(settings), machines=[machine.id])
        )
        if report.failure:
            hint = "for a new password, first add it to the repository with 'restic key add'"
            raise PlanError(f"the new value does not open the backups on {report.name} ({report.failure}): {hint}")

    async def post_export(self, request: web.Request) -> web.Response:
        name, passphrase = read_name(request), (await record_body(request, SecretExport)).passphrase
        CONNECTION.get().entry.action, CONNECTION.get().entry.application = "secret export", name
        if len(passphrase) < PASSPHRASE_LEAST:
            raise ApiError(400, f"the passphrase has {len(passphrase)} characters: give at least {PASSPHRASE_LEAST}")
        with translate_errors():
            if not (values := (await self._store.read(name))[0].values):
                raise ApiError(404, f"the cluster has no secrets of {name}: see 'flotilla ls'")
        return record_answer(SecretExport(vault=await asyncio.to_thread(seal_vault, values, passphrase)))
