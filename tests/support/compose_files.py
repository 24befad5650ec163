# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Compose files as the real docker compose reads them, and our plan for them."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any

from flotilla.common import codec
from flotilla.compose.project import ComposeProject
from flotilla.deploy.sources import Sources
from flotilla.messages.machine_requests import Image
from flotilla.spec.container import ContainerConfig
from flotilla.spec.deployment import Build, read_descriptions
from flotilla.spec.proxy import Proxy
from support.planning import Planned, StillCluster, Unit, plan_sources

Described = dict[str, dict[str, Any]]


def without_defaults(service: Mapping[str, Any], configs: Mapping[str, ContainerConfig]) -> dict[str, Any]:
    """A description with its ``config``, and without what all have: docker compose's labels, and networks."""
    config = codec.decode(ContainerConfig, codec.encode(configs[service["name"]]))  # all lists are tuples then
    labels = {key: value for key, value in config.labels.items() if not key.startswith("com.docker.compose.")}
    rest = {**service, "config": replace(config, labels=labels)}
    return {key: value for key, value in rest.items() if key != "networks" and value != ContainerConfig()}


@dataclass
class Plan:
    """What a deployment of compose files has planned, and the descriptions that it has made of them."""

    planned: Planned
    name: str = ""
    services: list[dict[str, Any]] = field(default_factory=list)
    proxies: list[dict[str, Any]] = field(default_factory=list)
    builds: list[Build] = field(default_factory=list)
    configs: dict[str, ContainerConfig] = field(default_factory=dict)

    def describe(self, name: str) -> dict[str, Any]:
        """Return a service, by its name in the files, :func:`without_defaults`."""
        assert self.errors == []
        (service,) = (one for one in self.services if one["name"] == f"{self.name}-{name}")
        return without_defaults(service, self.configs)

    @property
    def errors(self) -> list[str]:
        return self.planned.errors

    @property
    def warnings(self) -> list[str]:
        return self.planned.warnings


class Files:
    """A folder of compose files."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder / "shop"
        self.folder.mkdir()

    def read(self, *texts: str, **more: Any) -> Plan:
        """The plan for files with these texts."""
        paths = []
        for number, text in enumerate(texts):
            paths.append(f"shop/{number}.yaml")
            (self.folder / f"{number}.yaml").write_text(text)
        return self.plan(paths, **more)

    def plan(
        self,
        paths: list[str] | str,
        name: str = "",
        variables: Mapping[str, str] | None = None,
        proxies: Sequence[Any] = (),
        stored: Sequence[Unit] = (),
        images: Mapping[str, Image] | None = None,
        **cluster: Any,
    ) -> Plan:
        """The plan for files that are there; ``cluster`` are further fields of the StillCluster."""
        paths, parent = [paths] if isinstance(paths, str) else paths, str(self.folder.parent)
        still = StillCluster(stored, images=images or {}, **cluster)
        planned = plan_sources(Sources(name, paths, parent, variables or {}, proxies=proxies), still)
        if planned.errors:
            return Plan(planned)
        config = planned.config
        imported = ComposeProject(config).translate(
            still.state(config.name), still.images, None, read_descriptions(Proxy, proxies, [])
        )
        return Plan(planned, config.name, imported.services, imported.proxies, imported.builds, imported.configs)

    def described(self, *texts: str, **more: Any) -> Described:
        """The services, by their names in the files."""
        plan = self.read(*texts, **more)
        assert plan.errors == []
        return {service["name"].removeprefix("shop-"): service for service in plan.services}
