# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Finds the passwords that have changed since a copy was made. Its data may hold the earlier ones, as a database does.

This is for what a restore cannot set: variables that are no secrets, and the secrets of standby copies, of data that
were set aside, and of older backups. Only names, times and the random versions of secrets decide.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterator
from fnmatch import fnmatchcase

from ...messages.protection import RestorePlan
from ...messages.releases import ROLLED_BACK, Application, Release
from ...plan.data import own_data
from ...plan.saved_secrets import PASSWORD, list_variables
from ...plan.secrets import Secrets
from ...spec import secret_uses
from ...spec.deployment import Deployment
from ..releases.secrets import SecretStore
from ..releases.store import ReleaseStore

_SECRET = re.compile("pass|pwd|secret|key", re.IGNORECASE)


def _list_versions(release: Release) -> dict[str, str]:
    """Return the version of each secret that the services of a release have."""
    users = (user for user in release.secrets if user not in (secret_uses.BACKUP, secret_uses.PROXY))
    return {name: version for user in users for name, version in release.secrets[user].items()}


def list_changed_secrets(known: Secrets, now: Release, then: Release | None, moment: int) -> dict[str, bool]:
    """Map each secret that has changed since a moment to whether the cluster's previous value is that of then.

    :param then: the release that ran at that moment; None if the cluster does not have it
    """
    used, previous = _list_versions(now), known.previous
    if then is not None:
        had = {name: version for name, version in _list_versions(then).items() if used.get(name, version) != version}
        return {name: name in previous and previous[name].version == version for name, version in had.items()}
    # before the first deployment nothing tells which are used, but a generated one cannot be the old one
    wanted = used if now.description else [name for name, secret in known.secrets.items() if secret.is_generated]
    changed = (name for name in wanted if name in known.secrets and known.secrets[name].time >= moment)
    return {name: name in previous and previous[name].time <= moment for name in changed}


def _explain(plan: RestorePlan, secrets: dict[str, bool], variables: list[str]) -> Iterator[str]:
    risk = "since these data were saved. If they hold the earlier value, as a database does, services cannot log in"
    command = f"flotilla -p {plan.application} secret set"
    for name, is_kept in sorted(secrets.items()):
        if is_kept:
            cure = f"run '{command} --previous {name}'"
        else:
            cure = f"give that value to '{command} {name}', or set the present one in the database"
        yield f"the secret {name} has been set {risk}: after the restore, {cure}"
    for name in variables:
        yield f"the variable {name} has changed {risk}: after the restore, deploy with that value"


async def _list_held(secrets: SecretStore, now: Release, plan: RestorePlan) -> set[str]:
    """Return the names of the secrets and variables of the services that write to a plan's volumes."""
    names, volumes = set[str](), {restored.volume.name for restored in plan.volumes}
    for service in (Deployment.from_json(now.description) or Deployment("")).services:
        if any(fnmatchcase(volume, name.replace("%i", "*")) for name in own_data(service) for volume in volumes):
            names.update(now.secrets.get(service.name, ()), await secrets.read_variables(service))
    return names


async def judge_secrets(
    store: ReleaseStore,
    history: Application,
    now: Release,
    plan: RestorePlan,
    saved: Collection[str],
    cured: Collection[str],
) -> tuple[list[str], list[str]]:
    """Return a sentence with the cure for each secret that a plan's data may not know. Raises FileError.

    With them come the names of the passwords of which a service that writes to these data has had another value.

    :param saved: the names of the secrets that the copy holds, which are left out
    :param cured: and of the passwords that the restore gives its databases
    """
    if not (plan.application and (moment := plan.second)):
        return [], []
    earlier = [status for status in history.releases if status.created < moment and status.state != ROLLED_BACK]
    then = await store.release(history.name, earlier[-1].number) if earlier else None
    secrets = SecretStore(store.files)
    changed = list_changed_secrets((await secrets.read(history.name))[0], now, then, moment)
    # a variable that is made of a secret would be named twice
    templates = await secrets.read_templates(now) if changed else {}
    services = (Deployment.from_json(now.description) or Deployment("")).services
    derived = {key for service in services for name in changed for key in list_variables(service, templates, name)}
    variables = await secrets.list_changed_variables(now, then) if then else []
    variables = [name for name in variables if _SECRET.search(name) and name not in derived]
    # what such a backup lacks was set since, or belongs to the repository
    changed = {name: is_kept for name, is_kept in changed.items() if name not in saved and (then or not saved)}
    changed = {name: is_kept for name, is_kept in changed.items() if name not in cured}
    # in a new cluster all secrets are newer than the data, also those that were given their old values
    certain = {*variables, *(name for name, is_kept in changed.items() if then or is_kept)}
    passwords = sorted(filter(PASSWORD.search, certain & await _list_held(secrets, now, plan))) if certain else []
    return list(_explain(plan, changed, variables)), passwords
