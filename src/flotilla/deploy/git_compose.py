# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Deploys the compose files of a checked-out commit, with the variables of role ``service`` that the job was given."""

from __future__ import annotations

import socket
from collections.abc import Mapping, Sequence
from pathlib import Path

from ..client.applications import Cluster
from ..client.session import tell
from ..common.lazy_dataclass import dataclass
from ..plan.reachability import list_advice
from ..plan.release import ReleasePlan
from ..spec import keys
from ..spec.keys import key
from ..spec.request import Policy
from .application import Application
from .apply import Options, apply
from .build import Builder
from .errors import RefusedError
from .follow import Observer
from .sources import Sources

_VARIABLES_HINT = (
    "in the repository's .env, or in service_compose_variables of git_variables and run from_git.yml again"
)


@dataclass(frozen=True, kw_only=True)
class JobVariables:
    """The role's specification describes them."""

    compose: str = key("")
    git_role: str = key("", default="deploy", choices=("deploy", "admin"))
    service_application: str = key("")
    service_compose_variables: Mapping[str, object] = key("", default_factory=dict)
    service_list: object = key("", default=())
    service_proxies: object = key("", default=())
    service_backup: Mapping[str, object] = key("", default_factory=dict)
    service_verify: Mapping[str, object] = key("", default_factory=dict)
    service_timeout: int = key("", default=Policy.timeout)
    service_monitor: int = key("", default=Policy.monitor)
    service_rollback: bool = key("", default=Policy.rollback)
    service_new_volumes: bool = key("", default=Policy.new_volumes)
    service_accept_losses: Sequence[str] = key("", default=())
    service_adopt: bool = key("", default=Policy.adopt)
    service_builds: bool = key("", default=True)
    service_pull: str = key("", default="", choices=("", "missing", "always", "never"))
    service_allow_downtime: bool = key("", default=True)


class _Journal(Observer):
    def note(self, text: str) -> None:
        tell(text)

    def planned(self, plan: ReleasePlan) -> None:
        for line in (
            *(f"warning: {text}" for text in plan.warnings),
            *(f"lose {loss.name}" for loss in plan.losses),
            *(f"{one.action} {one.service}" for one in plan.changes),
            *(f"{mount.action} {mount.service} {mount.detail}" for mount in plan.mounts),
        ):
            tell(line)


def _listed(value: object) -> Sequence[object]:
    return value if isinstance(value, (list, tuple)) else [value]


def deploy_compose(
    cluster: Cluster, variables: Mapping[str, object], folder: Path, commit: str, builder: Builder | None = None
) -> None:
    """Deploy, and return when the release's monitoring is over. Raises CtlError."""
    errors: list[str] = []
    given = keys.read(JobVariables, variables, errors)
    if given is None:
        raise RefusedError(f"git_variables: {error}" for error in errors)
    sources = Sources(
        given.service_application,
        given.compose.split(","),
        str(folder),
        given.service_compose_variables,
        _listed(given.service_list),
        _listed(given.service_proxies),
        _VARIABLES_HINT,
        {"backup": given.service_backup, "verify": given.service_verify},
    )
    options = Options(
        Policy(
            given.service_timeout,
            given.service_monitor,
            given.service_rollback,
            given.service_new_volumes,
            given.service_adopt,
            accept_losses=tuple(given.service_accept_losses),
        ),
        pull=given.service_pull,
        allow_downtime=given.service_allow_downtime,
        builder=builder if given.service_builds else None,
        author=f"git job on {socket.gethostname()}",
        commit=commit,
    )
    outcome = apply(Application.read(sources, cluster), cluster, options, _Journal())
    addresses = outcome.try_addresses(cluster, dry_run=False)
    warnings = (*list_advice(addresses), *outcome.list_doubts())
    for line in (*(one.message for one in addresses), *(f"warning: {text}" for text in warnings)):
        tell(line)
