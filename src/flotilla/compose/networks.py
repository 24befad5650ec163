# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The networks of a compose file, and the names that its services have in them. Nothing is guessed."""

from __future__ import annotations

from collections.abc import Collection

from .container import Description
from .report import Model, Project, Report
from .templates import TEMPLATE

#: Drivers that put containers into the machine's own network segment.
_OF_A_SEGMENT = ("macvlan", "ipvlan", "host")


def _declared(project: Project, key: str) -> Model:
    return (project.model.get("networks") or {}).get(key) or {}


def cluster_name(project: Project, key: str) -> str:
    """Return the name that docker compose gives to a network, by which other applications can join it."""
    return str(_declared(project, key).get("name") or f"{project.model['name']}_{key}")


def describe(name: str, project: Project) -> Description:
    """Return the keys ``networks``, ``internal`` and ``uses`` of a service."""
    service = project.model["services"][name]
    links = [link.partition(":") for link in service.get("links") or ()]
    uses = [f"{alias or other}={project.named(other)}" for other, _colon, alias in links]
    if service.get("network_mode") == "bridge":  # docker's default bridge has no names
        return {"networks": {f"{project.named(name)}_alone": []}, "uses": uses}
    if service.get("network_mode"):
        return {}
    joined: Model = service.get("networks") or {"default": None}
    # each container has a localhost of its own, and a host name with a template is that of one replica
    own = [one for one in (name, service.get("container_name"), service.get("hostname")) if one and one != "localhost"]
    own = [one for one in own if not TEMPLATE.search(one)]
    return {
        "networks": {
            cluster_name(project, key): list(dict.fromkeys([*own, *((given or {}).get("aliases") or ())]))
            for key, given in joined.items()
        },
        "internal": all(_declared(project, key).get("internal") for key in joined),
        "uses": uses,
    }


def judge(project: Project, existing: Collection[str], report: Report) -> None:
    """Refuse or tell what a network cannot be here. ``existing`` are the networks of other applications."""
    used = {key for service in project.model["services"].values() for key in service.get("networks") or ()}
    for key in sorted(used):
        network, path = _declared(project, key), f"networks.{key}"
        if network.get("driver") in _OF_A_SEGMENT:
            hint = "publish ports, or use network_mode host"
            report.refuse(f"{path}.driver", f"{network['driver']} is unsupported in a cluster: {hint}")
        elif network.get("driver") not in (None, "bridge", "overlay"):
            report.warn(f"{path}.driver", f"{network['driver']} is ignored, as the cluster has its own: remove it")
        if network.get("external") and cluster_name(project, key) not in existing:
            hint = "it connects those that the cluster runs, and no other containers"
            report.warn(f"{path}.external", f"no other application is in {cluster_name(project, key)} yet: {hint}")
        if any(entry.get("subnet") for entry in (network.get("ipam") or {}).get("config") or ()):
            hint = "where a setting names this subnet, such as trusted proxies, give network_container_range"
            report.warn(f"{path}.ipam", f"ignored, as containers have addresses of the cluster: {hint}")
        if network.get("enable_ipv6"):
            report.warn(f"{path}.enable_ipv6", "ignored: containers have IPv4 only, and published ports have both")
