# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Translates a project's compose files for what is known of the cluster."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace

from ..messages.machine_calls import ListResources
from ..messages.machine_requests import Image, MachineReport
from ..messages.releases import ClusterState
from ..plan import ports
from ..plan.errors import Conflict
from ..plan.release import settled_services
from ..spec import proxy as proxy_spec
from ..spec.deployment import Deployment
from ..spec.project_files import Entry
from ..spec.proxy import Proxy
from . import services
from .config import Config
from .extension import OURS
from .report import Project, Report
from .trees import Checkouts, describe_folder


class ComposeProject:
    """Compose files, with the mounted files and build contexts that have been read for them."""

    def __init__(self, config: Config) -> None:
        self.config = config
        self._project = Project(config.model, config.folder, config.variables, config.filled)

    def explain_conflict(self, conflict: Conflict) -> str:
        """Return the sentence for a conflict, behind the file and key that cause it if these files do."""
        named, names = self._project.named, self._project.model["services"]
        name = next((one for one in names if named(one) == conflict.service), "")
        with_sites = next((one for one in names if named(f"{one}-sites") == conflict.proxy), "")
        report = Report(self.config.source)
        if with_sites:
            return report.sentence(f"{OURS}.{name or with_sites}.listen", conflict.text)
        if name and conflict.proxy in ("", named("ports")):
            return report.sentence(f"services.{name}.{conflict.key}".removesuffix("."), conflict.text)
        return conflict.text

    def find_first_checkout(self, state: ClusterState) -> Entry:
        """Return the owner and the mode of the folder from which the application's files were first deployed."""
        before = Deployment.from_json(state.release.description)
        return before.checkout if before and before.checkout else describe_folder(self.config.folder)

    def translate(
        self,
        state: ClusterState,
        images: Mapping[str, Image],
        reports: Sequence[MachineReport] | None,
        other_proxies: Sequence[Proxy],
    ) -> services.Imported:
        """Return the descriptions of its services and of the proxy for their ports.

        :param images: those that machines have, by name
        :param reports: what machines have said of their resources; None before they were asked
        :param other_proxies: of the same application, which may listen in place of its own
        """
        is_clone = state.application.clone is not None  # the cluster takes its ports away
        listeners = {} if is_clone else ports.foreign_listeners(state, reports or ())
        is_complete = reports and not state.missing and not any(report.unreachable for report in reports)
        others = [service for network in state.other_networks.values() for service in network.services]
        known = services.Known(
            images=images,
            settled=settled_services(state),
            taken={port for proxy in other_proxies for _address, port in proxy_spec.ports(proxy)},
            published={} if is_clone else ports.published_by_others(state),
            listening={port: ports.holder(found) for port, found in listeners.items()},
            served={entry.service for proxy in other_proxies for entry in proxy.listen},
            mounted={name for held in state.own_claims for name in (*held.volumes, *held.read_volumes)}
            | {one.name for one in state.volumes if one.application == state.application.name},
            volumes={name for report in reports or () for name in report.get(ListResources).volumes}
            if is_complete
            else None,
            networks={
                name: service.socket_unit
                for service in sorted(others, key=lambda one: one.socket_unit)
                for name in service.networks
            },
            running=Deployment.from_json(state.release.description),
        )
        checkouts = Checkouts(describe_folder(self.config.folder), self.find_first_checkout(state))
        return services.read(replace(self._project, checkouts=checkouts), self.config.source, known)
