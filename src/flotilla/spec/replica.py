# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What a machine's supervisor needs to run the replicas of a service.

The cluster stores it as a file whose name has its digest, and units only name that file. It holds no secret.
"""

from __future__ import annotations

import json
import re
from collections.abc import Mapping, Sequence
from dataclasses import field, replace

from ..common import codec
from ..common.lazy_dataclass import dataclass
from ..common.unit.records import FILES
from .container import ContainerConfig
from .project_files import ProjectFiles

#: The orders of an update. With the last, the supervisor starts first if the old container listens on a port.
START_FIRST, STOP_FIRST, BY_PORTS = "start-first", "stop-first", "by-ports"
#: The letters that may follow a percent sign in a spec's texts. They mean what they do in systemd.unit(5).
SPECIFIERS = "inNpHlm"
#: Begins the name of a secret variable whose value, a JSON string, replaces ``@NAME@`` in a spec's texts.
SECRET_PREFIX = "FLOTILLA_ARGUMENT_"


@dataclass(frozen=True)
class PlacedFile:
    """A file of a container, with the paths at which machines have its content, in one or more parts."""

    path: str
    parts: Sequence[str]


@codec.exact
@dataclass(frozen=True, kw_only=True)
class ReplicaSpec:
    """A changed spec replaces a service's containers, so it holds nothing of placement or of their number.

    :ivar name: of the replica, such as ``shop-web-%i``; that of its container too, unless ``config`` has one
    :ivar hostnames: by the numbers of replicas, those that differ from the one in ``config``
    :ivar pull: missing, always or never
    :ivar stop_timeout: seconds between the stop signal and SIGKILL
    :ivar ready_ports: without a health check it is up when it listens on one of these, or without any has run a moment
    :ivar needs_health_check: whether an image without one is an error
    :ivar is_job: whether it runs to completion; each run gets a new container
    :ivar namespaces: those that it shares with the container of the unit ``namespace_unit``: network, pid, ipc
    :ivar file_groups: the groups of the cluster's files that it may get beside that of its application
    :ivar application: its reader sets that, by where the spec is stored
    """

    service: str
    name: str
    image: str
    config: ContainerConfig = field(default_factory=ContainerConfig)
    files: Sequence[PlacedFile] = ()
    project_files: Sequence[ProjectFiles] = ()
    hostnames: Mapping[str, str] = field(default_factory=dict)
    pull: str = "missing"
    stop_timeout: int = 10
    ready_ports: Sequence[int] = ()
    needs_health_check: bool = False
    is_job: bool = False
    namespaces: Sequence[str] = ()
    namespace_unit: str = ""
    file_groups: Sequence[str] = ()
    application: str = ""

    @property
    def network_mode(self) -> str:
        """See :func:`classify_network`."""
        return classify_network(self.config, "network" in self.namespaces)

    @property
    def paths(self) -> list[str]:
        """The paths on its machine that it reads or mounts."""
        paths = [*self.config.env_file, *(one.source for one in self.config.volumes)]
        paths += [part for file in self.files for part in file.parts]
        paths += [part for files in self.project_files for part in files.parts]
        return [path for path in dict.fromkeys(paths) if path.startswith("/")]

    @property
    def cluster_files(self) -> list[str]:
        """The paths of the cluster's files that it needs on its machine."""
        return [path for path in self.paths if path.startswith(f"{FILES}/")]

    def belonging_to(self, application: str) -> ReplicaSpec:
        """Return the spec as one of an application, whose files it may get."""
        return replace(self, application=application)

    def find_owner(self, volume: str) -> str:
        """Return its application if a volume is named after that, else ""."""
        return self.application if volume.startswith(f"{self.application}_") else ""

    def to_json(self) -> str:
        return json.dumps(codec.encode(self), sort_keys=True)

    @classmethod
    def from_json(cls, text: str) -> ReplicaSpec:
        """Return what :meth:`to_json` wrote. Raises ValueError, also for keys of a later version."""
        return codec.decode(cls, json.loads(text))


@codec.exact
@dataclass(frozen=True)
class OneOff:
    """A container for one command, like those of the replica with this unit, but with ``changes``."""

    unit: str
    spec: ReplicaSpec
    changes: ContainerConfig = field(default_factory=ContainerConfig)


def classify_network(config: ContainerConfig, is_guest: bool) -> str:
    """Return "bridge" for a container with an address of its own, "host" in its machine's network, else "none".

    :param is_guest: whether it is in the network of another container
    """
    if is_guest:
        return "none"
    return {None: "bridge", "host": "host"}.get(config.network_mode, "none")


def reveal_secrets(text: str, variables: Mapping[str, object]) -> str:
    """Return a text with the value of each placeholder that these variables have one for."""

    def find_value(match: re.Match[str]) -> str:
        return str(json.loads(str(variables[match[1]]))) if match[1] in variables else match[0]

    return re.sub(rf"@({SECRET_PREFIX}\d+)@", find_value, text)
