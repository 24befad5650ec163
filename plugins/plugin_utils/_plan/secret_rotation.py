# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Decides the steps by which rotate_secrets.yml replaces the secrets that machines share, on the controller's disk."""

from __future__ import annotations

import dataclasses
import typing as t

from ...module_utils._host.credentials import FILES
from . import fleet, member, secrets
from .hosts import Cluster, Controller, Host, Write, Writing
from .rotation import partial_problems
from .secrets import API, ENGINE, ROOT, Stored


@dataclasses.dataclass(frozen=True)
class SecretRotationPlan(Writing):
    """One step of a rotation. A run may be killed after any of its writes without losing a value.

    :ivar root_password: the new password of etcd's user root, "" unless this step replaces it
    :ivar upkeep: the user whose password follows from root's, and the files in which members may have it
    """

    root_password: str = ""
    upkeep: dict[str, t.Any] = dataclasses.field(default_factory=dict)


def retired(own: Stored, values: t.Iterable[str]) -> list[Write]:
    """Return the write that adds values to the old ones of a secret; [] if it has them all."""
    old = list(dict.fromkeys(value for value in (*own.old, *values) if value))
    return [Write(f"{own.path}.old", "".join(f"{value}\n" for value in old))] if old != own.old else []


def _replaced(own: Stored, value: str) -> list[Write]:
    return [*retired(own, [own.current]), Write(own.path, f"{value}\n")]


def _prepare(host: Host, controller: Controller) -> list[Write]:
    key = secrets.stored(host, controller, FILES)
    # The next key of an interrupted rotation has been on machines, of which one may be stolen by now.
    return [*retired(key, [key.upcoming]), Write(f"{key.path}.next", f"{controller.new_secret()}\n")]


def _switch(host: Host, controller: Controller) -> list[Write]:
    key = secrets.stored(host, controller, FILES)
    writes = [*_replaced(key, key.upcoming), Write(f"{key.path}.next", None)] if key.upcoming else []
    passwords = [secrets.stored(host, controller, name) for name in (API, ENGINE)]
    return writes + [write for own in passwords if own.current for write in _replaced(own, controller.new_secret())]


def plan_secret_rotation(host: Host, cluster: Cluster, controller: Controller, step: str) -> SecretRotationPlan:
    """Decide one step for the whole cluster.

    :arg step: ``prepare`` makes the next key of files, with which machines can decrypt after the next site.yml;
        ``switch`` makes it the current one, and replaces the passwords of the API and the engine;
        ``root`` replaces the password of etcd's user root
    """
    if step == "root":
        password, api = controller.new_secret(), secrets.stored(host, controller, API).current
        files = [fleet.UPKEEP, member.UPKEEP] if api else []
        upkeep = {"user": secrets.describe_upkeep_user(password, api), "files": files}
        return SecretRotationPlan([], _replaced(secrets.stored(host, controller, ROOT), password), password, upkeep)
    problems = list(partial_problems(host, cluster, "a host that is left out would lose its access"))
    # what later steps write, before the first one has changed any machine
    problems += controller.unkept(secrets.stored(host, controller, name).path for name in (FILES, ROOT, API, ENGINE))
    return SecretRotationPlan(problems, _prepare(host, controller) if step == "prepare" else _switch(host, controller))
