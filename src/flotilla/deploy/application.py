# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""An application as the user gives it: compose files and descriptions, which become a typed deployment."""

from __future__ import annotations

import os
import re
import time
from collections.abc import Collection, Mapping, Sequence
from dataclasses import replace
from typing import Any

from ..client.applications import Cluster
from ..common.unit.name import APPLICATION_NAME
from ..compose.config import Config
from ..compose.project import ComposeProject
from ..compose.source import find_name
from ..messages.machine_requests import Image, MachineReport
from ..messages.origin import Checkout, Origin
from ..messages.releases import ClusterState
from ..messages.secrets import show_placeholders
from ..messages.service_names import service_name
from ..plan.data import with_image_volumes
from ..plan.errors import Conflict
from ..plan.validation import name_errors, validate
from ..spec import keys
from ..spec.deployment import Deployment, read_descriptions
from ..spec.protection import SETTINGS
from ..spec.proxy import Proxy
from ..spec.secret_uses import find_misplaced
from ..spec.service import Service
from .checkout import commit_of, describe_checkout
from .errors import RefusedError
from .sources import Sources


def list_secret_names(cluster: Cluster, application: str, clone_of: str = "") -> list[str]:
    """Return the names of an application's secrets, and of those of the one that it is to be a clone of."""
    names = (name for name in (application, clone_of) if APPLICATION_NAME.fullmatch(name))  # others are refused later
    return sorted({one.name for name in names for one in cluster.list_secrets(name)})


class Application:
    """Sources that have been read from the disk. Raises RefusedError if docker compose rejects them.

    :param config: their compose files, if the caller has read them already
    """

    def __init__(self, sources: Sources, config: Config | None = None) -> None:
        self._sources = sources
        self._project = ComposeProject(config or sources.read_compose()) if sources.compose else None
        self.name = self._project.config.name if self._project else sources.name
        if errors := name_errors(self.name):
            raise RefusedError(errors)

    @classmethod
    def read(cls, sources: Sources, cluster: Cluster, clone_of: str = "") -> Application:
        """Read sources with the secrets that the cluster has for them. Raises CtlError."""
        if not sources.compose:
            return cls(sources)
        return cls(sources, sources.read_compose(list_secret_names(cluster, sources.read_name(), clone_of)))

    def commit(self) -> str:
        """Return the git commit that the sources are from, or ""."""
        return commit_of(self._project.config.folder if self._project else self._sources.folder)

    def describe_checkout(self, earlier: Origin | None) -> Checkout | None:
        """Return where the sources are from, given the origin of the current release; None without a compose file."""
        if self._project is None:
            return None
        config, sources = self._project.config, self._sources
        checkout = describe_checkout(config, sources.list_files(), earlier)
        of_folder = re.sub("[^a-z0-9_-]", "", os.path.basename(config.folder).lower()).lstrip("_-")
        return replace(
            checkout,
            origin=replace(checkout.origin, has_lists=bool(sources.services or sources.proxies)),
            is_named_by_folder=self.name == of_folder and not (sources.name or find_name(config.source.contents())),
            is_command=sources.is_command,
        )

    def add_inactive(self, running: Collection[str], cluster: Cluster, clone_of: str) -> tuple[Application, list[str]]:
        """Return it with the profiles of these services on too, and the services that this adds. Raises CtlError.

        Only the files have all that the routes of those services need, such as certificates.
        """
        if self._project is None:
            return self, []
        config = self._project.config
        active = config.model["services"]
        written = {name for services in config.source.values("services") for name in services} - active.keys()
        resting = (name for name in sorted(written) if service_name(self.name, name) in running)
        if not (more := [str(profile) for name in resting for profile in config.source.entries(name, "profiles")[:1]]):
            return self, []
        profiles = [*(profile for service in active.values() for profile in service.get("profiles") or ()), *more]
        sources = replace(self._sources, variables={**self._sources.variables, "COMPOSE_PROFILES": ",".join(profiles)})
        config = sources.read_compose(list_secret_names(cluster, self.name, clone_of))
        added = [service_name(self.name, name) for name in config.model["services"] if name not in active]
        return Application(sources, config), added

    def deployment(self, state: ClusterState, images: Mapping[str, Image]) -> tuple[Deployment, list[str]]:
        """Return the valid deployment, and warnings. Raises RefusedError.

        Its files and the names of its images do not depend on the arguments.

        :param images: those that machines have, by name
        """
        errors: list[str] = []
        services = read_descriptions(Service, self._sources.services, errors)
        proxies = read_descriptions(Proxy, self._sources.proxies, errors)
        deployment, warnings = Deployment(self.name, services, proxies), list[str]()
        if self._project and not errors:
            deployment, warnings = self._with_compose(self._project, deployment, state, images)
        given = ((name, one) for name, one in self._sources.settings.items() if one)
        settings: dict[str, Any] = {name: keys.read(SETTINGS[name], one, errors, f"{name}.") for name, one in given}
        deployment = replace(deployment, **settings)
        if errors := errors or find_misplaced(deployment) or validate(deployment, time.time()):
            raise RefusedError(errors)
        return with_image_volumes(deployment, images), warnings

    def explain_ignored(self) -> list[str]:
        """Return a warning if secrets of the cluster are used in place of values that the user has."""
        names = ", ".join(self._project.config.ignored) if self._project else ""
        hint = "remove the local value, or change the secret with 'flotilla secret set'"
        return [f"the cluster's secret is used for {names}, and the local value is not: {hint}"] if names else []

    def check_against(self, state: ClusterState, images: Mapping[str, Image], reports: Sequence[MachineReport]) -> None:
        """Raise RefusedError, with the keys of the compose files, for what the machines' reports speak against."""
        proxies = read_descriptions(Proxy, self._sources.proxies, [])
        if self._project and (errors := self._project.translate(state, images, reports, proxies).errors):
            raise RefusedError(errors)

    def explain_conflict(self, conflict: Conflict) -> str:
        """Return the sentence for a conflict, with file and key if a compose file has caused it."""
        return self._project.explain_conflict(conflict) if self._project else conflict.text

    def _with_compose(
        self,
        project: ComposeProject,
        others: Deployment,
        state: ClusterState,
        images: Mapping[str, Image],
    ) -> tuple[Deployment, list[str]]:
        imported = project.translate(state, images, None, others.proxies)
        places = (
            self._sources.variables_hint or f"in the environment or in {os.path.join(project.config.folder, '.env')}"
        )
        errors = [
            f"variable {name} has no value: set it {places}, or with 'flotilla secret set {name}'; write ${{{name}:-}}"
            " if it may be empty, and $$ for a dollar sign"
            for name in project.config.unset
        ]
        if errors := errors + imported.errors:
            raise RefusedError(errors)
        if not (imported.services or others.services or others.proxies):
            hint = "add one, set COMPOSE_PROFILES if all have profiles, or remove the application with 'flotilla down'"
            raise RefusedError([f"the files of {self.name} have no service: {hint}"])
        # x-flotilla may hold anything
        services = read_descriptions(Service, imported.services, errors)
        proxies = read_descriptions(Proxy, imported.proxies, errors)
        if errors:
            raise RefusedError(errors)
        services = [
            replace(
                one,
                project_files=tuple(imported.project_files.get(one.name, ())),
                required_paths=imported.required_paths.get(one.name, ()),
            )
            for one in services
        ]
        services = [replace(one, retries=imported.retries.get(one.name)) for one in services]
        deployment = Deployment(
            self.name,
            [*others.services, *(replace(one, compose_config=imported.configs.get(one.name)) for one in services)],
            [*others.proxies, *proxies],
            imported.builds,
            imported.external,
            imported.uncopied,
            imported.trees,
            checkout=project.find_first_checkout(state) if imported.trees else None,
            **imported.settings,
        )
        return deployment, [*map(show_placeholders, (*imported.warnings, *project.config.warnings))]
