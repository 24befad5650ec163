# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Reads a project's compose files once, and translates them for what is known of the cluster."""

from __future__ import annotations

import contextlib
import os
import re
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass

from ..common.machine_calls import ListResources
from ..common.machine_requests import Image, MachineReport
from ..common.releases import ClusterState
from ..plan import ports
from ..plan.errors import Conflict
from ..plan.release import settled_services
from ..spec import proxy as proxy_spec
from ..spec.proxy import Proxy
from . import program, services
from .extension import OURS
from .install import ComposeError
from .report import Project, Report
from .source import Source

_UNSET = re.compile(r'The "(\w+)" variable is not set')
# what everybody has left from older days
_OBSOLETE = "`version` is obsolete"


@dataclass(frozen=True)
class ComposeProject:
    """Compose files as docker compose has read them, and as they are written.

    :ivar unset: names of the variables that the files use, and that have no value
    :ivar warnings: docker compose's own
    """

    project: Project
    source: Source
    unset: Sequence[str]
    warnings: Sequence[str]

    @property
    def name(self) -> str:
        return str(self.project.model["name"])

    def explain_conflict(self, conflict: Conflict) -> str:
        """Return the sentence for a conflict, behind the file and key that cause it if these files do."""
        named, names = self.project.named, self.project.model["services"]
        name = next((one for one in names if named(one) == conflict.service), "")
        with_sites = next((one for one in names if named(f"{one}-sites") == conflict.proxy), "")
        if with_sites:
            return Report(self.source).sentence(f"{OURS}.{name or with_sites}.listen", conflict.text)
        if name and conflict.proxy in ("", named("ports")):
            return Report(self.source).sentence(f"services.{name}.{conflict.key}".removesuffix("."), conflict.text)
        return conflict.text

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
        listeners = ports.foreign_listeners(state, reports or ())
        is_complete = reports and not state.missing and not any(report.unreachable for report in reports)
        others = [service for network in state.other_networks.values() for service in network.services]
        known = services.Known(
            images=images,
            settled=settled_services(state),
            taken={port for proxy in other_proxies for _address, port in proxy_spec.ports(proxy)},
            published=ports.published_by_others(state),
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
        )
        return services.read(self.project, self.source, known)


def _text_of(path: str) -> str:
    # docker compose reads the file next, and reports what is wrong with it
    with contextlib.suppress(OSError, ValueError), open(path, encoding="utf-8") as file:
        return file.read()
    return ""


def read_project(paths: Iterable[str], folder: str, name: str, variables: Mapping[str, str]) -> ComposeProject:
    """Have docker compose read files. Raises ComposeError, with a sentence in each of its arguments.

    :param paths: of files, or of folders with the usual ones; several are merged
    :param folder: where relative paths begin
    :param name: of the application; "" for the one that docker compose gives it
    :param variables: for the files, beside those of the environment and of ``.env``
    """
    whole = (os.path.abspath(os.path.join(folder, os.path.expanduser(path))) for path in paths)
    files = [file for path in whole for file in program.files_of(path, variables)]

    def shown(path: str) -> str:
        return min(os.path.relpath(path, folder), os.path.relpath(path), path, key=len)

    source = Source({path: _text_of(path) for path in files}, _text_of, shown)
    compose = program.Compose(files, name, variables)
    try:
        model, said = compose.model(repr(source.contents()))
    except ComposeError as error:
        is_key = "additional propert" in str(error).lower()
        raise ComposeError(str(error), *(services.unknown_keys(source, str(error)) if is_key else ())) from None
    entries = [entry for key in ("configs", "secrets") for entry in (model.get(key) or {}).values()]
    needed = {entry["environment"] for entry in entries if entry.get("environment")}
    commands = {text for service in model["services"] for text in source.commands(service).values()}
    values = compose.variables(needed, model["name"]) if needed else {}
    return ComposeProject(
        Project(model, compose.folder, values, compose.filled(commands, model["name"], source.env_files)),
        source,
        sorted({match[1] for text in said if (match := _UNSET.search(text))}),
        [text for text in said if _OBSOLETE not in text and not _UNSET.search(text)],
    )
