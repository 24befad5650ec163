# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""All units and files of a deployment: replicas, what runs beside them, and proxies.

Pure: descriptions and stored units in, units out. A unit remembers in its section C([X-Flotilla]) which deployment it
belongs to, so that a service that is described no more is found and removed. systemd passes over that section.
"""

from __future__ import annotations

import dataclasses
import re
import typing as t

from ...module_utils._common.unit.option import UnitOption
from ...module_utils._common.unit.records import FILES
from . import backup as _backup
from . import names as _names
from . import order as _order
from . import ports as _ports
from . import proxy as _proxy
from . import turns as _turns
from .description import SECTION, File, Service, beside, mark, render, serialize, sidekick_of
from .https import Proxy
from .turns import Unit

# behind the name of the service, as no path begins so: its secret variables
ENVIRONMENT = "-environment"
# of a variable that docker can read from a file, less than 64 KiB with its name
LINE_MAX = 65_000


def _announcer(service: Service, port: int) -> _proxy.Sections:
    """What announces a port of a replica.

    It stops before its replica does, so that others hear of the end before it comes, and is started with it again.
    While there is no container it waits for one.
    """
    unit, announced = service.unit("%i"), _names.title(service.name, service.announce, port)
    command = f"{_proxy.FLEETCTL} announce --container={service.container} --port={port} {announced} {unit}"
    return {
        "Unit": [
            ("Description", f"Announce {unit}"),
            ("PartOf", unit),
            ("After", f"{unit} docker.service fleet.service"),
            _proxy.FOR_EVER,
        ],
        "Service": [("ExecStart", command), ("Restart", "always"), ("RestartSec", "1")],
    }


def _sidekicks(service: Service) -> dict[str, _proxy.Sections]:
    """What runs beside each replica, by names with C(%i) for its number."""
    sidekicks = {sidekick_of(service, port): _announcer(service, port) for port in service.announce}
    if service.schedule:
        sidekicks[f"{service.name}.timer"] = {
            "Unit": [("Description", f"Times of {service.name}")],
            "Timer": [("OnCalendar", service.schedule), ("AccuracySec", "1s")],
        }
    return {**sidekicks, **_backup.sidekicks(service)}


def units_of(service: Service, group: str) -> list[Unit]:
    """The units of a service, as M(flotilla.cluster.fleet_unit) takes them."""
    contents = {service.unit("%i"): render(service, group)}
    for name, sections in _sidekicks(service).items():
        contents[name] = serialize({**sections, **beside(service), **mark(service.name, group)})
    copies = range(1, (1 if service.replicas is None else service.replicas) + 1)
    units: list[Unit] = []
    for name, content in contents.items():
        has_timer = name.endswith(".service") and f"{name.removesuffix('.service')}.timer" in contents
        state = "loaded" if has_timer else "launched"
        # The templates are there for people: "fleetctl start web@4" adds a replica.
        states = {"": state} if service.alone else {"": "inactive", **{str(number): state for number in copies}}
        units += [{"name": name.replace("%i", copy), "content": content, "state": states[copy]} for copy in states]
    return units


def is_line(value: str) -> bool:
    """Whether docker can read the value of a variable from a file."""
    return not re.search("[\\r\\n\\0]", value) and len(value.encode("utf-8", "surrogatepass")) <= LINE_MAX


def _files(service: Service) -> list[File]:
    """Its files, and the one from which C(docker run) reads its secret variables."""
    text = "".join(f"{key}={value}\n" for key, value in sorted(service.secret_environment.items()))
    return [*service.files, *([File(ENVIRONMENT, text, "0400")] if text else [])]


def files_of(services: t.Sequence[Service], group: str) -> list[dict[str, t.Any]]:
    """The files of services, as M(flotilla.cluster.fleet_file) takes them."""
    backups = [file for service in services if (file := _backup.file_of(service, group))]
    return backups + [
        {"name": file_name(service, file, group), "content": file.content, "mode": file.mode}
        for service in services
        for file in _files(service)
    ]


def file_name(service: Service, file: File, group: str) -> str:
    """The name of a file in the cluster, which says whose it is and where it is seen."""
    return f"{group}/{service.name}{re.sub('[^A-Za-z0-9_.-]', '.', file.path)}"


def paths_in(stored: t.Iterable[Unit], group: str) -> dict[str, str]:
    """The versions of the deployment's files that stored units name, as paths by the names of the files."""
    pattern = re.compile(rf"{FILES}/({re.escape(group)}/[^\s:@]+)@[0-9a-f]+")
    return {match[1]: match[0] for unit in stored for match in pattern.finditer(unit["content"])}


def _completed(service: Service, group: str, known: t.Mapping[str, str], paths: t.Mapping[str, str]) -> Service:
    """The service with what it gets from others: addresses of those that it uses, and where its files are."""
    names = [(file_name(service, file, group), file.path) for file in _files(service)]
    places = {path: paths.get(name, name) for name, path in names}
    variables = [places.pop(ENVIRONMENT)] if ENVIRONMENT in places else []
    backup = _backup.file_of(service, group)
    return dataclasses.replace(
        service,
        hosts=_names.hosts(service, known),
        volumes=[*service.volumes, *(f"{source}:{path}:ro" for path, source in places.items())],
        environment_files=[*service.environment_files, *variables],
        backup_file=paths.get(backup["name"], backup["name"]) if backup else "",
    )


def _proxy_units(owner: str, sections_of: t.Mapping[str, _proxy.Sections], group: str) -> list[Unit]:
    return [
        {"name": name, "content": serialize({**sections, **mark(owner, group)}), "state": "launched"}
        for name, sections in sections_of.items()
    ]


def wanted_units(
    services: t.Sequence[Service],
    group: str,
    proxies: t.Sequence[Proxy] = (),
    stored: t.Iterable[Unit] = (),
    paths: t.Mapping[str, str] | None = None,
) -> list[Unit]:
    """All units of services and proxies. ``paths`` says where machines have the files of :func:`files_of`, by name."""
    known = _names.addresses(services, group, stored)
    whole = [_completed(service, group, known, paths or {}) for service in services]
    # who waits for another service may need to reach it at once
    units = _proxy_units("names", _names.sections(services, group, known), group)
    launched: dict[str, list[str]] = {}
    for service in _order.in_order(_ports.kept_apart(whole)):
        after = [name for other in service.after for name in launched[other]]
        own = units_of(service, group)
        units += [{**unit, "after": after} if after else unit for unit in own]
        launched[service.name] = [unit["name"] for unit in own if unit["state"] == "launched"]
    # a service may have had the port until now
    return units + [
        unit for proxy in proxies for unit in _proxy_units(proxy.name, _proxy.sections(proxy, group), group)
    ]


def owner_of(unit: t.Mapping[str, t.Any]) -> str:
    """The deployment that a stored unit belongs to, "" for all other units."""
    if f"[{SECTION}]" not in unit["content"]:
        return ""
    values = [o.value for o in _turns.options_of(unit["content"]) if (o.section, o.name) == (SECTION, "Group")]
    return values[-1] if values else ""


def proxies_of_others(
    stored: t.Iterable[t.Mapping[str, t.Any]], group: str
) -> list[tuple[str, str, t.Sequence[UnitOption]]]:
    """Proxies of other deployments, as name, deployment and options."""
    return [
        (unit["name"], owner, _turns.options_of(unit["content"]))
        for unit in stored
        if f"[{_proxy.TEMPLATE_SECTION}]" in unit["content"] and (owner := owner_of(unit)) != group
    ]


def _held(stored: t.Iterable[t.Mapping[str, t.Any]], group: str) -> frozenset[str]:
    own = [_turns.options_of(unit["content"]) for unit in stored if owner_of(unit) == group]
    return _turns.held_by(*(option.value for options in own for option in options))


def ports_of(stored: t.Iterable[t.Mapping[str, t.Any]], group: str) -> set[int]:
    """Ports that a deployment has already, of its proxies or of containers."""
    return {int(thing.partition(" ")[2]) for thing in _held(stored, group) if thing.startswith("port ")}


def listeners_of_others(
    machines: t.Mapping[str, t.Sequence[str]], stored: t.Sequence[t.Mapping[str, t.Any]], group: str
) -> dict[int, dict[str, str]]:
    """As :func:`ports.listeners`, without what may be the deployment's own.

    A container in the network of its machine looks like any program there.
    """
    if not machines:
        return {}
    own, in_host = ports_of(stored, group), "host" in _held(stored, group)
    return {
        port: programs
        for port, programs in _ports.listeners(machines).items()
        if port not in own and (not in_host or any(one.startswith("container ") for one in programs.values()))
    }
