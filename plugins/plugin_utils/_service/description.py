# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""A service as the user describes it, and the unit file of its replicas. Pure.

A new key is an entry in the role's C(argument_specs.yml), which says what each means, and a field and its use here.
Where a field is 0 or empty, the user has said nothing.
"""

from __future__ import annotations

import dataclasses
import json
import re
import typing as t

from ...module_utils._common.unit.records import SYSTEM_FOLDERS
from . import command_line as _command_line
from . import proxy as _proxy
from . import turns as _turns

SECTION = "X-Flotilla"
PROGRAM = "/usr/lib/flotilla/container"
#: in section X-Fleet of a unit: the machine on which its data were found, which a later run keeps
DATA = "DataOn"
LEAVING = 3600  # seconds in which a replica that is stopped may save what it has
# address:host:container/protocol, of which only the third is needed
PORT = re.compile(
    r"(?:(?:(?P<address>\[[0-9a-fA-F:]+\]|[0-9]+(?:\.[0-9]+){3}):)?(?P<host>[0-9]+):)?(?P<container>[0-9]+)(?:/(?P<protocol>tcp|udp|sctp))?"
)


@dataclasses.dataclass(frozen=True)
class File:
    path: str
    content: str = dataclasses.field(repr=False)
    mode: str = "0444"


@dataclasses.dataclass(frozen=True)
class Backup:
    target: str
    password: str = dataclasses.field(repr=False)
    environment: t.Mapping[str, object] = dataclasses.field(default_factory=dict, repr=False)
    times: str = ""
    before: str = ""
    copies: t.Mapping[str, object] = dataclasses.field(default_factory=dict)
    keep: int = 7
    restore: bool = False


@dataclasses.dataclass(frozen=True)
class Health:
    command: object = ""
    from_image: bool = False
    interval: int = 0
    timeout: int = 0
    retries: int = 0
    start_period: int = 0


@dataclasses.dataclass(frozen=True)
class Constraints:
    metadata: t.Sequence[str] = ()
    machine_id: str = ""
    machine_of: str = ""
    conflicts: t.Sequence[str] = ()
    spread_by: str = ""
    max_per_machine: int = 0
    sticky: bool | None = None
    single: bool = False


@dataclasses.dataclass(frozen=True)
class Resources:
    memory: str = ""
    cpus: float | None = None


@dataclasses.dataclass(frozen=True)
class Service:
    """An entry of C(service_list). The last fields are no keys: they are worked out.

    :ivar hosts: C(NAME:ADDRESS) of the services that it uses
    :ivar backup_file: where machines have the settings of its backup
    :ivar data_on: id of the machine that has its data
    :ivar begins_anew: whether it may begin without the data that it had
    """

    name: str
    image: str
    command: t.Sequence[str] = ()
    replicas: int | None = None
    is_global: bool = False
    ports: t.Sequence[str] = ()
    announce: t.Sequence[int] = ()
    uses: t.Sequence[str] = ()
    files: t.Sequence[File] = ()
    schedule: str | None = None
    environment: t.Mapping[str, object] = dataclasses.field(default_factory=dict)
    secret_environment: t.Mapping[str, object] = dataclasses.field(default_factory=dict, repr=False)
    environment_files: t.Sequence[str] = ()
    volumes: t.Sequence[str] = ()
    backup: Backup | None = None
    health: Health | None = None
    constraints: Constraints = Constraints()
    resources: Resources = Resources()
    after: t.Sequence[str] = ()
    once: bool = False
    parallel: int = 0
    pull: str = "missing"
    restart: str = ""
    start_timeout: int = 0
    stop_timeout: int = 10
    arguments: t.Sequence[str] = ()

    hosts: t.Sequence[str] = ()
    backup_file: str = ""
    data_on: str = ""
    begins_anew: bool = False

    @classmethod
    def of(cls, keys: t.Mapping[str, t.Any]) -> Service:
        """The service of a dictionary that fits the role's specification."""
        parts = {"backup": Backup, "health": Health, "constraints": Constraints, "resources": Resources}
        fields = {key: parts[key](**value) if key in parts else value for key, value in keys.items()}
        fields["files"] = [File(**file) for file in keys.get("files", ())]
        return cls(is_global=fields.pop("global", False), **fields)

    @property
    def ends(self) -> bool:
        """Whether its containers run to their end, and are well then."""
        return bool(self.schedule or self.once)

    @property
    def alone(self) -> bool:
        """Whether it is one unit and no replicas with numbers."""
        return self.is_global or self.ends

    @property
    def container(self) -> str:
        """The name of a replica's container, with C(%i) for its number."""
        return self.name if self.alone else f"{self.name}-%i"

    def unit(self, replica: str) -> str:
        """The unit of the replica with this number, or C(*) or C(%i)."""
        return f"{self.name}.service" if self.alone else f"{self.name}@{replica}.service"

    @property
    def published(self) -> list[re.Match[str]]:
        """Its C(ports) in the parts of M(PORT)."""
        return [match for text in self.ports if (match := PORT.fullmatch(text))]

    @property
    def host_ports(self) -> frozenset[tuple[str, str, str]]:
        """What it takes of its machine: address or "", port and protocol."""
        everywhere = (None, "0.0.0.0", "[::]")
        return frozenset(
            ("" if port["address"] in everywhere else port["address"], port["host"], port["protocol"] or "tcp")
            for port in self.published
            if port["host"]
        )

    @property
    def data_volumes(self) -> list[str]:
        """C(SOURCE:FOLDER) of each volume in which it keeps data."""
        return [
            f"{part[0]}:{part[1]}"
            for part in (volume.split(":") for volume in self.volumes)
            if len(part) > 1 and "ro" not in "".join(part[2:]).split(",") and not re.fullmatch(SYSTEM_FOLDERS, part[0])
        ]

    @property
    def sticks(self) -> bool:
        """Whether a replica stays with its data."""
        if self.constraints.sticky is not None:
            return self.constraints.sticky
        return bool(self.backup and not self.backup.restore and not self.is_global)


def volumes_command(action: str, service: Service) -> str:
    """The command line that saves or restores the volumes of a replica."""
    words = [_proxy.FLEETCTL, "volumes", action, service.unit("%i"), service.container, *service.data_volumes]
    return _command_line.command(words)


def _unpublished(service: Service) -> list[int]:
    """Ports that are announced and not published yet: docker chooses one of the machine for each."""
    if any(text.startswith(("--network=host", "--net=host")) for text in service.arguments):
        return []
    published = {int(match["container"]) for match in service.published}
    return [port for port in service.announce if port not in published]


def _publish(service: Service) -> list[str]:
    """The values of C(--publish). A bare number is for the cluster alone: "container" gives it a port that is closed.

    So a number in C(ports) that is not announced, and can be meant only for others, gets its protocol.
    """
    own = [f"{port}/tcp" if port.isdigit() and int(port) not in service.announce else port for port in service.ports]
    return [*own, *map(str, _unpublished(service))]


def _health(health: Health | None) -> list[str]:
    if not health or not (command := health.command):
        return []
    if isinstance(command, list):
        command = json.dumps([str(word) for word in command], ensure_ascii=False)
    return [
        f"--health-cmd={command}",
        f"--health-interval={health.interval or 5}s",
        f"--health-timeout={health.timeout or 5}s",
        f"--health-retries={health.retries or 3}",
        *([f"--health-start-period={health.start_period}s"] if health.start_period else []),
    ]


def run_arguments(service: Service) -> list[str]:
    """What "docker run" gets: options, image, command."""
    resources = service.resources
    arguments = [f"--publish={port}" for port in _publish(service)]
    arguments += [f"--add-host={host}" for host in service.hosts]
    arguments += [f"--env={key}={value}" for key, value in sorted(service.environment.items())]
    arguments += [f"--env-file={path}" for path in service.environment_files]
    arguments += [f"--volume={volume}" for volume in service.volumes]
    arguments += [f"--memory={resources.memory}"] if resources.memory else []
    arguments += [f"--cpus={resources.cpus:g}"] if resources.cpus is not None else []
    arguments += [f"--pull={service.pull}"] if service.pull != "missing" else []
    # by the second one a container is known whose unit runs no more
    arguments += [*_health(service.health), f"--label=flotilla.service={service.name}", "--label=flotilla.unit=%n"]
    return [*arguments, *service.arguments, service.image, *service.command]


def _metadata(service: Service) -> list[tuple[str, str]]:
    return [("MachineMetadata", text) for text in service.constraints.metadata]


def _moves(service: Service) -> list[tuple[str, str]]:
    """A replica is up on its new machine before the old one stops it, unless it writes to a volume."""
    if service.ends or service.constraints.single:
        return []
    held = _turns.held_by(_command_line.command(run_arguments(service)))
    return [("StartFirst", "true")] if all(thing.startswith("port ") for thing in held) else []


def _fleet(service: Service) -> list[tuple[str, str]]:
    """The section for fleet."""
    constraints, resources = service.constraints, service.resources
    if service.is_global:
        options = [("Global", "true")]
    else:
        options = [("MachineID", constraints.machine_id)] if constraints.machine_id else []
        options += [("MachineOf", constraints.machine_of)] if constraints.machine_of else []
    options += _metadata(service)
    conflicts = list(constraints.conflicts)
    # Two replicas cannot have one port of a machine; one that is tied to a machine is the only one.
    if service.host_ports and not service.alone and not constraints.machine_id:
        conflicts.append(service.unit("*"))
    options += [("Conflicts", pattern) for pattern in dict.fromkeys(conflicts)]
    if not service.is_global:
        options += [("SpreadBy", constraints.spread_by)] if constraints.spread_by else []
        options += [("MaxPerMachine", str(constraints.max_per_machine))] if constraints.max_per_machine else []
        if service.sticks:
            options.append(("Sticky", "anew" if service.begins_anew else "true"))
        options += [(DATA, service.data_on)] if service.data_on else []
        options += [("OnPartition", "stop")] if constraints.single else []
        options += _moves(service)
    options += [("MemoryReservation", resources.memory.upper().rstrip("B"))] if resources.memory else []
    options += [("CPUReservation", f"{resources.cpus:g}")] if resources.cpus is not None else []
    options.append(("RollingUpdate", str(service.parallel or 1)))
    return options if service.ends else [*options, ("UpdateBy", "reload")]


def serialize(sections: _proxy.Sections) -> str:
    """The text of a unit file."""
    return "\n".join(
        f"[{section}]\n" + "".join(f"{option}={value}\n" for option, value in options)
        for section, options in sections.items()
    )


def mark(name: str, group: str, *more: tuple[str, str]) -> _proxy.Sections:
    """The section that says whose a unit is."""
    return {SECTION: [("Group", group), ("Service", name), *more]}


def _life(service: Service) -> list[tuple[str, str]]:
    """How long it may take, which end is a good one, and what comes after it.

    "docker stop" ends most programs with 143, and with 137 those that it has to kill. So ends one, too, that took more
    memory than it may have: that is no good end of what is not started again.
    """
    restart = "no" if service.schedule else service.restart or ("no" if service.ends else "always")
    if restart == "no":
        good = [("SuccessExitStatus", "143")]
    else:
        good = [("SuccessExitStatus", "143 137"), ("RestartForceExitStatus", "137")]
    if service.ends:
        return [*good, ("Restart", restart), ("TimeoutStartSec", "infinity")]
    # what ends by itself and is not started again has done what it is for
    stays = [("RemainAfterExit", "yes")] if restart != "always" else []
    return [
        *good,
        *stays,
        ("Restart", restart),
        ("RestartSec", "1"),
        ("TimeoutStartSec", str(service.start_timeout or 300)),
    ]


def render(service: Service, group: str) -> str:
    """The unit file of each replica of a service."""
    name, container, grace = service.name, service.container, service.stop_timeout
    copy = "" if service.alone else ", copy %i"
    ready = ("image-healthy" if service.health.from_image else "healthy") if service.health else "started"
    command = _command_line.command([PROGRAM, container, ready, *run_arguments(service)])
    sidekicks = [("Wants", sidekick_of(service, port)) for port in service.announce]
    # the names of other services lead there, from before the container starts until it has stopped
    proxy = f"{group}-names.service"
    names = [("Wants", proxy), ("After", proxy)] if service.hosts else []
    # two containers cannot have one port of the machine, and must not write to one volume
    alone = _turns.held_by(command) or service.constraints.single
    # restores what is missing, or asked for by hand
    prepares = [("ExecStartPre", volumes_command("prepare", service))] if service.backup else []
    # The final backup, for the next machine. Unlike ExecStop, this also runs for a container that never became healthy.
    leaves = [("ExecStopPost", volumes_command("leave", service))] if service.backup and service.backup.restore else []
    update = ("ExecReload", f"{PROGRAM} --update {'instead' if alone else 'beside'} {grace}")
    kind = [
        # a job has no time by which it must have ended
        ("Type", "oneshot" if service.ends else "notify"),
        ("NotifyAccess", "all"),
    ]
    return serialize(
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
                *prepares,
                ("ExecStart", command),
                *([] if service.ends else [update]),
                # "-": the container may have ended by itself
                ("ExecStop", f"-/usr/bin/docker stop --time={grace} {container}"),
                # "-": the next start removes what is left, and the final backup refuses a container that still runs
                ("ExecStopPost", f"-{PROGRAM} --remove {container}"),
                *leaves,
                *_life(service),
                ("TimeoutStopSec", str(grace + (LEAVING if leaves else 20))),
            ],
            "X-Fleet": _fleet(service),
            **mark(name, group, *([("Backup", service.backup_file)] if service.backup_file else [])),
        }
    )


def beside(service: Service) -> _proxy.Sections:
    """Where what belongs to a unit of the service runs: with it, or with all of them."""
    if not service.is_global:
        return {"X-Fleet": [("MachineOf", service.unit("%i")), *_moves(service)]}
    return {"X-Fleet": [("Global", "true"), *_metadata(service)]}


def sidekick_of(service: Service, port: int) -> str:
    """The unit that announces a port of a replica."""
    name = f"{service.name}-announce" + ("" if port == service.announce[0] else f"-{port}")
    return f"{name}.service" if service.is_global else f"{name}@%i.service"
