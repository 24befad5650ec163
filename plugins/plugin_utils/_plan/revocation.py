# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Lists the secrets that a revoked machine could read, and that only their owner can replace."""

from __future__ import annotations

import dataclasses
import typing as t

from .hosts import Cluster, Controller, Host


@dataclasses.dataclass(frozen=True)
class RevocationPlan:
    """:ivar exposed: one line for each secret, without its value"""

    problems: list[str]
    exposed: list[str]


def _of_variables(host: Host) -> t.Iterator[str]:
    for registry in host.values["docker_registries"]:
        if registry.get("password"):
            yield f"the password for the registry {registry['name']} (docker_registries)"
    if host.values["docker_client_config"]:
        yield "credentials in docker_client_config"
    if host.values["fleet_notify_command"]:
        yield "addresses and tokens in fleet_notify_command"
    if host.values["fleet_heartbeat_url"]:
        yield "fleet_heartbeat_url"


def plan_revocation(host: Host, cluster: Cluster, controller: Controller, files: t.Sequence[str]) -> RevocationPlan:
    """List them for the whole cluster.

    :arg files: names of all files of units, with or without versions; every machine can decrypt each of them
    """
    exposed = [f"the file {name}" for name in sorted({name.partition("@")[0] for name in files})]
    exposed += dict.fromkeys(line for name in cluster.playing for line in _of_variables(cluster.hosts[name]))
    return RevocationPlan([], [*exposed, "any secret in the text of a unit file, or in a volume on that machine"])
