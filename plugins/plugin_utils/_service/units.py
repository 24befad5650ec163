# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""From the description of a service to the units that run it.

Pure: descriptions and stored units in, units out. A unit remembers in its section C([X-Flotilla]) which deployment it
belongs to, so that a service that is described no more is found and removed. systemd passes over that section.
"""

from __future__ import annotations

import json
import re
import typing as t

from ...module_utils._unit.option import UnitOption
from . import backup as _backup
from . import command_line as _command_line
from . import data as _data
from . import names as _names
from . import order as _order
from . import ports as _ports
from . import proxy as _proxy
from . import turns as _turns

Description = t.Mapping[str, t.Any]
Unit = dict[str, t.Any]

SECTION = "X-Flotilla"
PROGRAM = "/usr/lib/flotilla/container"
# behind the name of the service, as no path begins so: its secret variables
ENVIRONMENT = "-environment"
# of a variable that docker can read from a file, less than 64 KiB with its name
LINE_MAX = 65_000


def _health(service: Description) -> list[str]:
    health = service.get("health") or {}
    if not (command := health.get("command")):
        return []
    if isinstance(command, list):
        command = json.dumps([str(word) for word in command], ensure_ascii=False)
    return [
        f"--health-cmd={command}",
        f"--health-interval={health.get('interval') or 5}s",
        f"--health-timeout={health.get('timeout') or 5}s",
        f"--health-retries={health.get('retries') or 3}",
        *([f"--health-start-period={health['start_period']}s"] if health.get("start_period") else []),
    ]


def _unpublished(service: Description) -> list[str]:
    """Ports that are announced and not published yet: docker chooses one of the machine for each."""
    if any(str(text).startswith(("--network=host", "--net=host")) for text in service.get("arguments") or []):
        return []
    matches = [_ports.PORT.fullmatch(str(text)) for text in service.get("ports") or []]
    published = {int(match["container"]) for match in matches if match}
    return [str(port) for port in _names.ports_of(service) if port not in published]


def run_arguments(service: Description) -> list[str]:
    """What "docker run" gets: options, image, command."""
    resources = service.get("resources") or {}
    arguments = [f"--publish={port}" for port in [*(service.get("ports") or []), *_unpublished(service)]]
    arguments += [f"--add-host={host}" for host in service.get("hosts") or []]
    arguments += [f"--env={key}={value}" for key, value in sorted((service.get("environment") or {}).items())]
    arguments += [f"--env-file={path}" for path in service.get("environment_files") or []]
    arguments += [f"--volume={volume}" for volume in service.get("volumes") or []]
    arguments += [f"--memory={resources['memory']}"] if resources.get("memory") else []
    arguments += [f"--cpus={float(resources['cpus']):g}"] if resources.get("cpus") is not None else []
    arguments += [f"--pull={service['pull']}"] if service.get("pull", "missing") != "missing" else []
    # by the second one a container is known whose unit runs no more
    arguments += [*_health(service), f"--label=flotilla.service={service['name']}", "--label=flotilla.unit=%n"]
    arguments += service.get("arguments") or []
    return [*map(str, arguments), str(service["image"]), *map(str, service.get("command") or [])]


def _metadata(service: Description) -> list[tuple[str, str]]:
    return [("MachineMetadata", text) for text in (service.get("constraints") or {}).get("metadata") or []]


def _moves(service: Description) -> list[tuple[str, str]]:
    """A replica is up on its new machine before the old one stops it, unless it writes to a volume."""
    if _order.ends(service) or (service.get("constraints") or {}).get("single"):
        return []
    held = _turns.held_by(_command_line.command(run_arguments(service)))
    return [("StartFirst", "true")] if all(thing.startswith("port ") for thing in held) else []


def _fleet(service: Description) -> list[tuple[str, str]]:
    """The section for fleet."""
    constraints, resources = service.get("constraints") or {}, service.get("resources") or {}
    if service.get("global"):
        options = [("Global", "true")]
    else:
        options = [("MachineID", constraints["machine_id"])] if constraints.get("machine_id") else []
        options += [("MachineOf", constraints["machine_of"])] if constraints.get("machine_of") else []
    options += _metadata(service)
    conflicts = list(constraints.get("conflicts") or [])
    # Two replicas cannot have one port of a machine; one that is tied to a machine is the only one.
    if _ports.host_ports(service) and not _ports.alone(service) and not constraints.get("machine_id"):
        conflicts.append(_ports.units_named(service))
    options += [("Conflicts", pattern) for pattern in dict.fromkeys(conflicts)]
    if not service.get("global"):
        options += [("SpreadBy", constraints["spread_by"])] if constraints.get("spread_by") else []
        options += (
            [("MaxPerMachine", str(constraints["max_per_machine"]))] if constraints.get("max_per_machine") else []
        )
        sticky = constraints.get("sticky")
        if _backup.sticks(service) if sticky is None else sticky:
            options.append(("Sticky", "anew" if service.get("begins_anew") else "true"))
        options += [(_data.DATA, service["data"])] if service.get("data") else []
        options += [("OnPartition", "stop")] if constraints.get("single") else []
        options += _moves(service)
    options += [("MemoryReservation", str(resources["memory"]).upper().rstrip("B"))] if resources.get("memory") else []
    options += [("CPUReservation", f"{float(resources['cpus']):g}")] if resources.get("cpus") is not None else []
    options.append(("RollingUpdate", str(service.get("parallel") or 1)))
    return options if _order.ends(service) else [*options, ("UpdateBy", "reload")]


def _serialize(sections: _proxy.Sections) -> str:
    return "\n".join(
        f"[{section}]\n" + "".join(f"{option}={value}\n" for option, value in options)
        for section, options in sections.items()
    )


def _mark(name: str, group: str, *more: tuple[str, str]) -> _proxy.Sections:
    return {SECTION: [("Group", group), ("Service", name), *more]}


def _life(service: Description) -> list[tuple[str, str]]:
    """How long it may take, which end is a good one, and what comes after it.

    "docker stop" ends most programs with 143, and with 137 those that it has to kill. So ends one, too, that took more
    memory than it may have: that is no good end of what is not started again.
    """
    ends = _order.ends(service)
    restart = "no" if service.get("schedule") else str(service.get("restart") or ("no" if ends else "always"))
    if restart == "no":
        good = [("SuccessExitStatus", "143")]
    else:
        good = [("SuccessExitStatus", "143 137"), ("RestartForceExitStatus", "137")]
    if ends:
        return [*good, ("Restart", restart), ("TimeoutStartSec", "infinity")]
    # what ends by itself and is not started again has done what it is for
    stays = [("RemainAfterExit", "yes")] if restart != "always" else []
    return [
        *good,
        *stays,
        ("Restart", restart),
        ("RestartSec", "1"),
        ("TimeoutStartSec", str(service.get("start_timeout") or 300)),
    ]


def render(service: Description, group: str) -> str:
    """The unit file of each replica of a service."""
    name, grace = str(service["name"]), service.get("stop_timeout", 10)
    container = name if _ports.alone(service) else f"{name}-%i"
    copy = "" if _ports.alone(service) else ", copy %i"
    ready = "healthy" if service.get("health") else "started"
    command = _command_line.command([PROGRAM, container, ready, *run_arguments(service)])
    sidekicks = [("Wants", sidekick_of(service, "%i", port)) for port in _names.ports_of(service)]
    # the names of other services lead there, from before the container starts until it has stopped
    proxy = f"{group}-names.service"
    names = [("Wants", proxy), ("After", proxy)] if service.get("hosts") else []
    # two containers cannot have one port of the machine, and must not write to one volume
    alone = _turns.held_by(command) or (service.get("constraints") or {}).get("single")
    leaves = _backup.leaves(service)
    update = ("ExecReload", f"{PROGRAM} --update {'instead' if alone else 'beside'} {grace}")
    kind = [
        # a job has no time by which it must have ended
        ("Type", "oneshot" if _order.ends(service) else "notify"),
        ("NotifyAccess", "all"),
    ]
    return _serialize(
        {
            "Unit": [
                ("Description", f"Service {name}{copy}"),
                # who saves its data when it stops needs fleetd for that, also when the machine is switched off
                ("After", "docker.service fleet.service" if leaves else "docker.service"),
                ("Wants", "docker.service"),
                _proxy.FOR_EVER,
                *sidekicks,
                *names,
            ],
            "Service": [
                *kind,
                *_backup.prepares(service),
                ("ExecStart", command),
                *([] if _order.ends(service) else [update]),
                ("ExecStop", f"-/usr/bin/docker stop --time={grace} {container}"),
                *leaves,
                ("ExecStopPost", f"-{PROGRAM} --remove {container}"),
                *_life(service),
                ("TimeoutStopSec", str(grace + (_backup.LEAVING if leaves else 20))),
            ],
            "X-Fleet": _fleet(service),
            **_mark(name, group, *([("Backup", service["settings"])] if service.get("settings") else [])),
        }
    )


def _beside(service: Description, unit: str) -> _proxy.Sections:
    """Where what belongs to a unit of the service runs: with it, or with all of them."""
    if not service.get("global"):
        return {"X-Fleet": [("MachineOf", unit), *_moves(service)]}
    return {"X-Fleet": [("Global", "true"), *_metadata(service)]}


def sidekick_of(service: Description, copy: str, port: int) -> str:
    """The unit that announces a port of a replica."""
    name = f"{service['name']}-announce" + ("" if port == _names.ports_of(service)[0] else f"-{port}")
    return f"{name}.service" if service.get("global") else f"{name}@{copy}.service"


def render_sidekick(service: Description, group: str, port: int) -> str:
    """The unit file of what announces a port of a replica.

    It stops before its replica does, so that others hear of the end before it comes, and is started with it again.
    While there is no container it waits for one.
    """
    name, everywhere = str(service["name"]), bool(service.get("global"))
    unit = f"{name}.service" if everywhere else f"{name}@%i.service"
    container = name if everywhere else f"{name}-%i"
    announced = _names.title(name, _names.ports_of(service), port)
    command = f"{_proxy.FLEETCTL} announce --container={container} --port={port} {announced} {unit}"
    return _serialize(
        {
            "Unit": [
                ("Description", f"Announce {unit}"),
                ("PartOf", unit),
                ("After", f"{unit} docker.service fleet.service"),
                _proxy.FOR_EVER,
            ],
            "Service": [("ExecStart", command), ("Restart", "always"), ("RestartSec", "1")],
            **_beside(service, unit),
            **_mark(name, group),
        }
    )


def render_timer(service: Description, group: str) -> str:
    """The unit file of what starts a job, on the machine where the job is."""
    name = str(service["name"])
    return _serialize(
        {
            "Unit": [("Description", f"Times of {name}")],
            "Timer": [("OnCalendar", str(service["schedule"])), ("AccuracySec", "1s")],
            **_beside(service, f"{name}.service"),
            **_mark(name, group),
        }
    )


def _sidekicks(service: Description, group: str) -> list[tuple[str, str, str]]:
    """What runs beside each replica: names with C(%i) for its number, contents and states."""
    name, copy = str(service["name"]), "" if service.get("global") else "@%i"
    sidekicks = [
        (sidekick_of(service, "%i", port), render_sidekick(service, group, port), "launched")
        for port in _names.ports_of(service)
    ]
    for kind, sections in _backup.sidekicks(service).items():
        content = _serialize({**sections, **_beside(service, f"{name}{copy}.service"), **_mark(name, group)})
        sidekicks.append((f"{name}-backup{copy}.{kind}", content, "launched" if kind == "timer" else "loaded"))
    return sidekicks


def units_of(service: Description, group: str) -> list[Unit]:
    """The units of a service, as M(flotilla.cluster.fleet_unit) takes them."""
    name, content = str(service["name"]), render(service, group)
    if service.get("schedule"):
        return [
            {"name": f"{name}.service", "content": content, "state": "loaded"},
            {"name": f"{name}.timer", "content": render_timer(service, group), "state": "launched"},
        ]
    sidekicks = _sidekicks(service, group)
    if service.get("global") or service.get("once"):
        units = [{"name": f"{name}.service", "content": content, "state": "launched"}]
        return units + [{"name": one, "content": text, "state": state} for one, text, state in sidekicks]
    replicas = service.get("replicas")
    copies = range(1, (1 if replicas is None else replicas) + 1)
    # The templates are there for people: "fleetctl start web@4" adds a replica.
    units = [
        {"name": f"{name}@.service", "content": content, "state": "inactive"},
        *({"name": f"{name}@{i}.service", "content": content, "state": "launched"} for i in copies),
    ]
    for one, text, state in sidekicks:
        units.append({"name": one.replace("%i", ""), "content": text, "state": "inactive"})
        units += [{"name": one.replace("%i", str(i)), "content": text, "state": state} for i in copies]
    return units


def is_line(value: str) -> bool:
    """Whether docker can read the value of a variable from a file."""
    return not re.search("[\\r\\n\\0]", value) and len(value.encode("utf-8", "surrogatepass")) <= LINE_MAX


def _files(service: Description) -> list[Description]:
    """Its files, and the one from which C(docker run) reads its secret variables."""
    variables = service.get("secret_environment") or {}
    text = "".join(f"{key}={value}\n" for key, value in sorted(variables.items()))
    own = [{"path": ENVIRONMENT, "content": text, "mode": "0400"}] if variables else []
    return [*(service.get("files") or []), *own]


def files_of(services: t.Iterable[Description], group: str) -> list[dict[str, t.Any]]:
    """The files of services, as M(flotilla.cluster.fleet_file) takes them."""
    services = list(services)
    backups = [file for service in services if (file := _backup.file_of(service, group))]
    return backups + [
        {
            "name": file_name(service, file, group),
            "content": str(file["content"]),
            "mode": str(file.get("mode") or "0444"),
        }
        for service in services
        for file in _files(service)
    ]


def file_name(service: Description, file: Description, group: str) -> str:
    """The name of a file in the cluster, which says whose it is and where it is seen."""
    return f"{group}/{service['name']}{re.sub('[^A-Za-z0-9_.-]', '.', str(file['path']))}"


def _completed(service: Description, group: str, known: t.Mapping[str, str], paths: t.Mapping[str, str]) -> Description:
    """The service with what it gets from others: addresses of those that it uses, and where its files are."""
    names = [(file_name(service, file, group), file["path"]) for file in _files(service)]
    places = {path: paths.get(name, name) for name, path in names}
    variables = [places.pop(ENVIRONMENT)] if ENVIRONMENT in places else []
    whole = {
        **service,
        "hosts": _names.hosts(service, known),
        "volumes": [*(service.get("volumes") or []), *(f"{source}:{path}:ro" for path, source in places.items())],
        "environment_files": [*(service.get("environment_files") or []), *variables],
    }
    backup = _backup.file_of(service, group)
    return {**whole, "settings": paths.get(backup["name"], backup["name"])} if backup else whole


def _proxy_units(owner: str, sections_of: t.Mapping[str, _proxy.Sections], group: str) -> list[Unit]:
    return [
        {"name": name, "content": _serialize({**sections, **_mark(owner, group)}), "state": "launched"}
        for name, sections in sections_of.items()
    ]


def wanted_units(
    services: t.Sequence[Description],
    group: str,
    proxies: t.Sequence[Description] = (),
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
        after = [name for other in service.get("after") or [] for name in launched[other]]
        own = units_of(service, group)
        units += [{**unit, "after": after} if after else unit for unit in own]
        launched[str(service["name"])] = [unit["name"] for unit in own if unit["state"] == "launched"]
    # a service may have had the port until now
    return units + [
        unit for proxy in proxies for unit in _proxy_units(str(proxy["name"]), _proxy.sections(proxy, group), group)
    ]


def owner_of(unit: Description) -> str:
    """The deployment that a stored unit belongs to, "" for all other units."""
    if f"[{SECTION}]" not in unit["content"]:
        return ""
    values = [o.value for o in _turns.options_of(unit["content"]) if (o.section, o.name) == (SECTION, "Group")]
    return values[-1] if values else ""


def proxies_of_others(stored: t.Iterable[Description], group: str) -> list[tuple[str, str, t.Sequence[UnitOption]]]:
    """Proxies of other deployments, as name, deployment and options."""
    return [
        (unit["name"], owner, _turns.options_of(unit["content"]))
        for unit in stored
        if f"[{_proxy.TEMPLATE_SECTION}]" in unit["content"] and (owner := owner_of(unit)) != group
    ]
