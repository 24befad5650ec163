# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What a compose file relies on that is otherwise here, and whose failure no deployment would notice."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping

from . import networks
from .mounts import Mounts
from .report import Model, Project, Report
from .templates import IN_VOLUMES, SUPPORTED, TEMPLATE

#: Keys of a service whose values its program, or a reader of the engine's socket, gets to see.
_SETTINGS = ("command", "dns", "entrypoint", "environment", "extra_hosts", "healthcheck", "labels")
_TRAEFIK_NETWORK = re.compile(r"--providers\.docker\.network=\S+")
_TRAEFIK_IMAGE = re.compile(r"(.*/)?traefik([:@].*)?")


def _texts(value: object) -> Iterator[str]:
    if isinstance(value, (dict, list)):
        for inner in value.values() if isinstance(value, dict) else value:
            yield from _texts(inner)
    elif value is not None:
        yield str(value)


def _settings(service: Model, mounts: Mounts) -> str:
    """Return all that a service is told, in its keys and in its files."""
    contents = (one.read().decode(errors="replace") for entries in mounts.brought.trees.values() for one in entries)
    text = "\n".join([*_texts([service.get(key) for key in _SETTINGS]), *contents])
    return re.sub(r'ipv[46]_address"?: *\S+', "", text)  # a mounted folder may hold the compose file itself


def _holds(text: str, word: str) -> bool:
    return word in text and bool(re.search(rf"(?<![\w.-]){re.escape(word)}(?![\w-]|\.\w)", text))


def _fixed_addresses(name: str, project: Project, mounted: Mapping[str, Mounts], report: Report) -> None:
    """Files give a container a fixed address so that its name keeps leading to it, which it does here anyway."""
    for network, given in (project.model["services"][name].get("networks") or {}).items():
        declared = (project.model.get("networks") or {}).get(network) or {}
        for key in ("ipv4_address", "ipv6_address"):
            if not (address := (given or {}).get(key)):
                continue
            path, hint = f"services.{name}.networks.{network}.{key}", "use the service's name in place of the address"
            settings = {other: _settings(one, mounted[other]) for other, one in project.model["services"].items()}
            if users := [other for other, text in settings.items() if _holds(text, address)]:
                report.refuse(path, f"unsupported in a cluster, and {', '.join(users)} would not reach it: {hint}")
            elif not (declared.get("ipam") or {}).get("config"):  # the network is not this file's, so others know it
                report.refuse(path, f"unsupported in a cluster: remove it, and {hint}")
            else:
                report.warn(path, f"ignored, so nothing answers at {address}: {hint}, which leads to a fixed one")


def _judge_swarm_keys(name: str, model: Model, report: Report) -> None:
    """Refuse those of Swarm's templates that are not filled in."""
    service = model["services"][name]
    volumes = [(model.get("volumes") or {}).get(one.get("source"), one) for one in service.get("volumes") or ()]
    for key, value in {**{key: service.get(key) for key in ("hostname", "environment")}, "volumes": volumes}.items():
        known = IN_VOLUMES if key == "volumes" else SUPPORTED
        for template in sorted({*TEMPLATE.findall("\n".join(_texts(value)))} - {*known}):
            hint = f"use one of .{', .'.join(known)}"
            report.refuse(f"services.{name}.{key}", f"Swarm's template .{template} is unsupported: {hint}")


def _judge_paths(name: str, service: Model, report: Report) -> None:
    """Refuse paths that machines would not find, and warn of the lost options of anonymous volumes."""
    for option in service.get("security_opt") or ():
        if match := re.fullmatch("seccomp[=:](?!unconfined$|builtin$|/)(.+)", option):
            hint = "put the profile on all machines, and give its absolute path"
            report.refuse(f"services.{name}.security_opt", f"{match[1]} is not copied to the machines: {hint}")
    for mount in service.get("volumes") or ():
        if mount["type"] == "bind" and re.match("[A-Za-z]:/", mount.get("source") or ""):
            hint = "give the volume a longer name"
            report.refuse(f"services.{name}.volumes", f"docker compose reads {mount['source']} as a drive: {hint}")
        has_options = mount.get("read_only") or (mount.get("volume") or {}).get("nocopy")
        if mount["type"] == "volume" and not mount.get("source") and has_options:
            sentence = f"read_only and nocopy are ignored for the anonymous volume at {mount['target']}: name it"
            report.warn(f"services.{name}.volumes", sentence)


def _judge_engine_networks(name: str, project: Project, mounts: Mounts, report: Report) -> None:
    """Warn if a program with the engine's socket is told the name of a network, as to start containers in it."""
    # traefik only chooses an address by it, and falls back to the one that a container has
    if _TRAEFIK_IMAGE.fullmatch(project.model["services"][name].get("image") or ""):
        return
    told = _TRAEFIK_NETWORK.sub("", _settings({**project.model["services"][name], "labels": None}, mounts))
    for key in project.model.get("networks") or ():
        network = networks.cluster_name(project, key)
        if _holds(told, network):
            sentence = f"the engine has no network {network}, so {name} cannot start containers in it"
            report.warn(f"networks.{key}", f"{sentence}: if it does, let them reach services by published ports")


def judge(project: Project, mounted: Mapping[str, Mounts], report: Report) -> None:
    """Refuse what cannot work, and tell what may not."""
    services = project.model["services"]
    for name, service in services.items():
        _fixed_addresses(name, project, mounted, report)
        if mounted[name].config.reads_socket:
            _judge_engine_networks(name, project, mounted[name], report)
        _judge_paths(name, service, report)
        _judge_swarm_keys(name, project.model, report)
