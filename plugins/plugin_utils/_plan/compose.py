# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Which services compose files ask for."""

from __future__ import annotations

import contextlib
import dataclasses
import os
import re
import typing as t

from .._compose import program, services
from .._compose.builds import Build, outdated
from .._compose.report import Project
from .._compose.source import Source
from .._service import data as _data
from .._service import https as _https
from .._service import ports as _service_ports
from .._service import problems as _service_problems
from .._service import units as _service_units
from .._service.description import Service
from .hosts import Cluster, Controller, Host

_UNSET = re.compile(r'The "(\w+)" variable is not set')
# what everybody has left from older days
_OBSOLETE = "the attribute `version` is obsolete"
_LOOPBACK = re.compile(r"127\.|::1$")


@dataclasses.dataclass(frozen=True)
class Plan:
    """What the files ask for.

    :ivar name: of the deployment
    :ivar services: as C(service_list) takes them
    :ivar proxies: as C(service_proxies) takes them
    :ivar builds: images to build
    :ivar unknown: images whose ports and volumes have to be known for a full answer
    :ivar look: whether machines have to be asked for their ports, volumes and firewall
    :ivar sites: host names to ask them for as well, so that the deployment need not ask again
    :ivar outdated: metadata that take away the keys of other images of the deployment, by the ids of machines
    """

    problems: list[str]
    warnings: list[str] = dataclasses.field(default_factory=list)
    name: str = ""
    services: list[dict[str, t.Any]] = dataclasses.field(default_factory=list)
    proxies: list[dict[str, t.Any]] = dataclasses.field(default_factory=list)
    builds: list[Build] = dataclasses.field(default_factory=list)
    unknown: list[str] = dataclasses.field(default_factory=list)
    look: bool = False
    sites: list[str] = dataclasses.field(default_factory=list)
    outdated: dict[str, dict[str, str]] = dataclasses.field(default_factory=dict)


def _service_of(unit: t.Mapping[str, t.Any]) -> str:
    return str(re.split(r"@|\.service$", unit["name"])[0])


def _settled(stored: t.Iterable[t.Mapping[str, t.Any]]) -> set[str]:
    """Services whose units are not where another one is."""
    return {_service_of(unit) for unit in stored if "\nMachineOf=" not in unit["content"]}


def _published(stored: t.Sequence[t.Mapping[str, t.Any]], name: str) -> dict[int, str]:
    """The same of ports that other deployments publish."""
    return {
        port: f"on all machines by {who}"
        for proxy in _service_units.proxies_of_others(stored, name)
        for port, who in _service_ports.answering(*proxy).items()
    }


def _chosen(service: Service) -> set[int]:
    """Ports that others reach, for which the service has no port of its machine: docker chooses one."""
    return set(service.announce) - {int(match["container"]) for match in service.published if match["host"]}


def _private(project: Project, described: t.Iterable[Service]) -> list[str]:
    """Return the services that the files do not publish, but that get a port on their machine for other machines."""
    public = {
        project.named(name): {
            entry.get("target") for entry in service.get("ports") or () if not _LOOPBACK.match(entry.get("host_ip", ""))
        }
        for name, service in project.model["services"].items()
    }
    return [one.name for one in described if _chosen(one) - public.get(one.name, set())]


def _unguarded(names: t.Sequence[str], host: Host, machines: t.Mapping[str, t.Sequence[str]]) -> list[str]:
    """Return an error if private services need the firewall, and a machine's answer to machine.sh says it has none."""
    hosts = [name for name, lines in machines.items() if "firewall inactive" in lines]
    if not (names and hosts and host.values["firewall_enabled"]):
        return []
    return [
        f"{', '.join(names)} would be open to the network, as flotilla-firewall.service does not run on"
        f" {', '.join(hosts)}: run site.yml first, or set firewall_enabled: false if the machines' network is closed"
    ]


def _open(names: t.Sequence[str], host: Host) -> list[str]:
    """Return a warning if there are private services and the user has switched the firewall off."""
    if not names or host.values["firewall_enabled"]:
        return []
    return [
        f"{', '.join(names)} can be reached by anyone who reaches the machines, also without ports or with ports at"
        " 127.0.0.1: docker publishes each at a port of its choice, for the other machines. Unless their network is"
        " closed, remove firewall_enabled from the inventory and run site.yml"
    ]


def _shown(path: str, folder: str) -> str:
    """A path as the user would write it, in the folder of the playbook or in the one where it was called."""
    return min(os.path.relpath(path, folder), os.path.relpath(path), path, key=len)


def _source(paths: t.Iterable[str], folder: str, controller: Controller) -> Source:
    """The files as they are written; docker compose tells of those that cannot be read."""

    def text_of(path: str) -> str:
        # docker compose reads the file next, and reports what is wrong with it
        with contextlib.suppress(OSError, ValueError):
            return controller.text(path)
        return ""

    return Source({path: text_of(path) for path in paths}, text_of, lambda path: _shown(path, folder))


def _mounted(stored: t.Iterable[t.Mapping[str, t.Any]], name: str) -> set[str]:
    """Volumes that the deployment has already."""
    own = [unit["content"] for unit in stored if _service_units.owner_of(unit) == name]
    return {volume for content in own for volume in re.findall(r"--volume=([^\s:]+):", content)}


def plan(
    host: Host,
    cluster: Cluster,
    controller: Controller,
    files: list[str] | str,
    folder: str,
    name: str = "",
    variables: t.Mapping[str, t.Any] | None = None,
    images: t.Mapping[str, services.Image] | None = None,
    gathered: t.Mapping[str, t.Mapping[str, t.Any]] | None = None,
    stored: t.Sequence[t.Mapping[str, t.Any]] = (),
    proxies: t.Sequence[t.Mapping[str, t.Any]] = (),
    may_build: bool = True,
    present: t.Sequence[t.Mapping[str, t.Any]] = (),
    removes: bool = False,
) -> Plan:
    """Read compose files.

    :arg files: paths of files, or of folders with the usual ones; several are merged
    :arg folder: where relative paths begin
    :arg name: of the deployment, "" for what docker compose makes of the files
    :arg variables: for the files, beside those of the environment and of C(.env)
    :arg images: what images say of themselves, by their names
    :arg gathered: what hosts have registered of C(machine.sh) of role service, None before they are asked
    :arg stored: units that fleet has
    :arg proxies: other proxies of the deployment
    :arg may_build: whether all machines that need an image can be reached to bring it there
    :arg present: machines that fleet has
    :arg removes: whether the deployment is to be removed
    """
    _none, fronts, wrong = _service_problems.read([], proxies)
    if wrong:
        return Plan(wrong)
    given = {key: str(value) for key, value in (variables or {}).items()}
    source = Source({})
    try:
        paths = [
            one
            for path in ([files] if isinstance(files, str) else files)
            for one in program.files_of(os.path.normpath(os.path.join(folder, os.path.expanduser(path))))
        ]
        source = _source(paths, folder, controller)
        compose = program.Compose(paths, name, given)
        model, said = compose.model()
        entries = [entry for key in ("configs", "secrets") for entry in (model.get(key) or {}).values()]
        needed = {entry["environment"] for entry in entries if entry.get("environment")}
        known = compose.variables(needed, model["name"]) if needed else {}
    except program.ComposeError as error:
        is_key = "additional propert" in str(error).lower()
        return Plan([str(error), *(services.unknown_keys(source, str(error)) if is_key else [])])
    commands = {text for service in model["services"] for text in source.commands(service).values()}
    taken = {port for proxy in fronts for _address, port in _https.ports(proxy)}
    own, machines = (
        _service_units.ports_of(stored, model["name"]),
        _data.said(gathered or {}, cluster.group(host.values["fleet_group"])),
    )
    listeners = _service_units.listeners_of_others(machines, stored, model["name"])
    listening = {port: _service_ports.holder(programs) for port, programs in listeners.items()}
    project = Project(model, compose.folder, known, compose.filled(commands, model["name"], source.env_files))
    imported = services.read(
        project,
        source,
        services.Known(
            images or {},
            _settled(stored),
            taken,
            {**listening, **_published(stored, model["name"])},
            {entry.service for proxy in fronts for entry in proxy.listen},
            _mounted(stored, model["name"]),
            set().union(*machines.values()) if machines and all(machines.values()) else None,
            may_build,
        ),
    )
    unset = sorted({match[1] for text in said if (match := _UNSET.search(text))})
    places = f"in the environment, in {os.path.join(compose.folder, '.env')} or in service_compose_variables"
    if not may_build:  # for a deployment from git, on a machine
        places = "in the repository's .env, or in service_compose_variables of git_variables and run from_git.yml again"
    problems = [
        f"variable {variable} has no value: set it {places}; write ${{{variable}:-}} if it may be empty, and $$ for a"
        " dollar sign"
        for variable in unset
    ]
    problems += imported.problems
    if imported.builds and not may_build:
        built = ", ".join(sorted({re.sub(r":[^:/]*$", "", build.name) for build in imported.builds}))
        problems.append(
            f"{built} would be built, and reach one machine only: push the image to a registry, and give image with"
            " its name there in place of build"
        )
    # x-flotilla may hold anything
    described, own_fronts, wrong = _service_problems.read(imported.services, imported.proxies)
    problems = problems or wrong
    problems = problems or _service_problems.problems(described, model["name"], fronts + own_fronts, controller.now)
    private = [] if removes or problems else _private(project, described)
    problems = problems or _unguarded(private, host, machines)
    new_private = set(private) - {_service_of(unit) for unit in stored}
    to_build = [] if removes else imported.builds
    new_ports = {entry.port for proxy in own_fronts for entry in proxy.listen} - own
    return Plan(
        problems,
        [
            *imported.warnings,
            *_open(private, host),
            *(text for text in said if _OBSOLETE not in text and not _UNSET.search(text)),
        ],
        model["name"],
        imported.services,
        imported.proxies,
        to_build,
        [] if removes else imported.unknown,
        not removes and bool(new_ports or imported.volumes or new_private),
        _https.new_sites(fronts, stored, model["name"]),
        outdated(to_build, model["name"], present),
    )
