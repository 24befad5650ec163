# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The unit file of a service's replicas."""

from __future__ import annotations

import dataclasses
import itertools
import json
from collections.abc import Sequence

from ...common.image_names import is_kept_name
from ...common.layout import USR
from ...common.network import ETCD_ENDPOINT
from ...common.unit.records import UNLIMITED_LINES
from ...spec.service import Health, PlacedFile, Service
from .. import claims
from ..claims import Claims
from ..data import saved_data, saved_mounts
from . import command_line as _command_line
from .stop_order import render_order
from .unit_file import FLEETCTL, NO_START_LIMIT, Sections, own_section, serialize

PROGRAM = f"{USR.library}/container"
FINAL_BACKUP_SECONDS = 3600  # in which a replica that is stopped may save its volumes
START_SECONDS = 300


def volumes_command(action: str, service: Service) -> str:
    """Return the command line that saves or restores the volumes of a replica."""
    mounts = (f"{one.source}{'/' * bool(one.subfolder)}{one.subfolder}:{one.target}" for one in saved_mounts(service))
    words = [FLEETCTL, "volumes", action, service.unit("%i"), service.container, *mounts]
    return _command_line.command(words)


def _publish(service: Service) -> list[str]:
    """The values of ``--publish``. A bare number that is announced is for the cluster alone, which needs none."""
    ports = (port for port in service.ports if not (port.isdigit() and int(port) in service.announce))
    return [f"{port}/tcp" if port.isdigit() else port for port in ports]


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


def _file_option(file: PlacedFile) -> str:
    """A mount, or an option of the program "container" for what one mount cannot give."""
    if file.writable:
        return f"--writable-file={':'.join([file.path, *file.parts])}"
    if len(file.parts) > 1:
        return f"--joined-file={':'.join([file.path, *file.parts])}"
    return f"--volume={file.parts[0]}:{file.path}:ro"


def run_arguments(service: Service) -> list[str]:
    """Return the arguments of ``docker run``: options, image, command."""
    resources = service.resources
    mode = claims.network_mode(service.arguments, "network" in service.namespaces)
    # an option of the program "container", which has to be the first
    arguments = [f"--join={service.name}" + ("" if mode == "bridge" else f":{mode}")]
    arguments += [f"--publish={port}" for port in _publish(service)]
    of_etcd = dict.fromkeys(("ETCD_ENDPOINTS", "ETCDCTL_ENDPOINTS") if service.etcd else (), ETCD_ENDPOINT)
    arguments += [f"--env={key}={value}" for key, value in sorted({**of_etcd, **service.environment}.items())]
    arguments += [f"--env-file={path}" for path in service.environment_files]
    arguments += [f"--volume={volume}" for volume in service.volumes]
    arguments += [_file_option(file) for file in service.placed_files]
    if service.namespace_owner:
        arguments += [f"--{kind}=container:{service.namespace_owner[1]}" for kind in sorted(service.namespaces)]
    arguments += [f"--memory={resources.memory}"] if resources.memory else []
    arguments += [f"--cpus={resources.cpus:g}"] if resources.cpus is not None else []
    # a digest needs no registry where the machine has it, and no registry has a tag of ours
    pull = "never" if is_kept_name(service.pinned_image) else service.pull
    arguments += [f"--pull={pull}"] if pull == "never" or (pull == "always" and not service.pinned_image) else []
    # by the second one a container is known whose unit runs no more
    arguments += [*_health(service.health), f"--label=flotilla.service={service.name}", "--label=flotilla.unit=%n"]
    # "docker ps" shows a pinned image without its tag
    arguments += [f"--label=flotilla.image={service.image}"] if service.pinned_image else []
    # an update waits for these as for published ones
    arguments += [f"--label=flotilla.announce={','.join(map(str, service.announce))}"] if service.announce else []
    # the cluster's resolver asks these servers
    pairs = itertools.pairwise(["", *service.arguments])
    own = [word for last, word in pairs if mode != "bridge" or "--dns" not in (last, word.partition("=")[0])]
    return [*arguments, *own, service.pinned_image or service.image, *service.command]


def one_off_arguments(service: Service) -> list[str]:
    """Return the arguments of ``docker run`` for a container beside a replica: no ports, and no label of its unit."""
    bare = dataclasses.replace(service, ports=(), announce=(), health=None)
    own = ("--publish=", "--label=flotilla.", "--label=com.docker.compose.")
    arguments = run_arguments(bare)
    options = arguments[: len(arguments) - len(bare.command) - 1]
    return [
        options[0],
        "--no-healthcheck",
        *(word for word in options[1:] if not word.startswith((*own, "--health-"))),
        *arguments[len(options) :],
    ]


def claims_of(service: Service) -> Claims:
    """Return what each replica of a service holds."""
    held = claims.of_container(run_arguments(service))
    return dataclasses.replace(held, container=service.container, image=service.image)


def start_timeout(service: Service) -> int:
    """Return the seconds after which systemd ends a start; never within the start period of the health check."""
    seconds, period = service.start_timeout or START_SECONDS, service.health.start_period if service.health else 0
    return seconds if seconds > period else seconds + period


def _readiness(service: Service) -> str:
    """Return the word that tells the program ``container`` when a replica is up."""
    if service.health:
        return "image-healthy" if service.health.from_image else "healthy"
    if service.ends:
        return "started"
    ports = service.wait_for_ports
    # its ports may be those of a container that joins its network, and that starts only once this one is up
    if ports is None and not service.joined_by:
        ports = [
            *(int(port["container"]) for port in service.published if port["protocol"] in (None, "tcp")),
            *service.announce,
        ]
    return f"up:{','.join(map(str, sorted(set(ports))))}" if ports else "up"


def _metadata(service: Service) -> list[tuple[str, str]]:
    return [("MachineMetadata", text) for text in service.constraints.metadata]


def _moves(service: Service) -> list[tuple[str, str]]:
    """A replica is up on its new machine before the old one stops it, unless it writes to a volume."""
    if service.ends or service.constraints.single or service.namespaces or service.joined_by or service.data:
        return []
    held = claims_of(service)
    return [] if held.has_data or held.host_network else [("StartFirst", "true")]


def _data(service: Service) -> list[tuple[str, str]]:
    if not service.data:
        return [("Sticky", "true")] if service.sticks else []
    options = [("Data", name) for name in service.data]
    options += [("SeparateData", "true")] if service.separate_data else []
    options += [("StandbySec", str(service.standby_seconds))] if service.standby_seconds else []
    return [*options, ("Sticky", "false" if service.may_leave_data else "true")]


def _fleet(service: Service) -> list[tuple[str, str]]:
    """Return the options of the section [X-Fleet]."""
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
        options += [("Affinity", service.affinity)] if service.affinity and (service.replicas or 1) == 1 else []
        options += [("MaxPerMachine", str(constraints.max_per_machine))] if constraints.max_per_machine else []
        options += _data(service)
        options += [("OnPartition", "stop")] if constraints.single or service.standby_seconds else []
        options += _moves(service)
    options += [("MemoryReservation", resources.memory.upper().rstrip("B"))] if resources.memory else []
    options += [("CPUReservation", f"{resources.cpus:g}")] if resources.cpus is not None else []
    options.append(("RollingUpdate", str(service.parallel or 1)))
    # a restart reaches the units in its namespaces, which end with its container
    return options if service.ends or service.joined_by else [*options, ("UpdateBy", "reload")]


def _life(service: Service) -> list[tuple[str, str]]:
    """Return the options for the start's timeout, for exit codes that count as success, and for restarts.

    "docker stop" ends most programs with 143, and with 137 those that it has to kill. So ends one, too, that took more
    memory than it may have: that is no good end of what is not started again.
    """
    restart = "no" if service.schedule else service.restart or ("no" if service.ends else "always")
    if restart == "no":
        good = [("SuccessExitStatus", "143")]
    elif restart == "on-failure" and not service.ends:
        good = []  # with RemainAfterExit systemd restarts after no successful end, despite RestartForceExitStatus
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
        ("TimeoutStartSec", str(start_timeout(service))),
    ]


def render(service: Service, application: str, needed: Sequence[str] = ()) -> str:
    """Return the text of the unit file of a service's replicas, which stop before the ``needed`` services."""
    name, container, grace = service.name, service.container, service.stop_timeout
    copy = "" if service.alone else ", copy %i"
    command = _command_line.command([PROGRAM, container, _readiness(service), *run_arguments(service)])
    owner = [(name, unit) for unit in service.namespace_owner[:1] for name in ("PartOf", "After")]
    # two containers cannot have one port of the machine, and must not write to one volume
    held = claims_of(service)
    alone = held.is_exclusive or service.constraints.single or "network" in service.namespaces
    # restores what is missing, or asked for by hand
    prepares = [("ExecStartPre", volumes_command("prepare", service))] if service.backup else []
    # The final backup, for the next machine. Unlike ExecStop, this also runs for a container that never became healthy.
    leaves = [("ExecStopPost", volumes_command("leave", service))] if service.backup and service.backup.restore else []
    update = ("ExecReload", f"{PROGRAM} --update {'instead' if alone else 'beside'} {grace}")
    marks = [("Backup", service.backup_file)] if service.backup_file else []
    marks += [("Saves", name) for name in saved_data(service)]
    # what a standby machine has to have
    marks += [("Pinned", service.pinned_image or service.image)] if service.standby_seconds else []
    marks += [] if service.restart_unhealthy else [("RestartUnhealthy", "false")]
    marks += [("Job", "true")] if service.ends else []
    marks += [("Needs", " ".join(needed))] if needed else []
    marks += [("BeforeMove", json.dumps(service.before_move))] if service.before_move else []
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
                ("After", "flotilla-supervisor.service"),
                ("Wants", "docker.service"),
                NO_START_LIMIT,
                *owner,
                *render_order(service, needed),
                *(("Wants", unit) for unit in service.joined_by),
            ],
            "Service": [
                *kind,
                *prepares,
                ("ExecStart", command),
                *([] if service.ends or service.joined_by else [update]),
                # "-": the container may have ended by itself
                ("ExecStop", f"-{PROGRAM} --stop {container} {grace}"),
                # "-": the next start removes what is left, and the final backup refuses a container that still runs
                ("ExecStopPost", f"-{PROGRAM} --remove {container}"),
                *leaves,
                *_life(service),
                # journald would drop what comes after a burst, which is where the reason for a crash stands
                ("LogRateLimitBurst", str(UNLIMITED_LINES)),
                ("TimeoutStopSec", str(grace + (FINAL_BACKUP_SECONDS if leaves else 20))),
            ],
            "X-Fleet": _fleet(service),
            **own_section(application, name, held, *marks),
        }
    )


def beside(service: Service) -> Sections:
    """Return the section that places a sidekick on the machine of its replica."""
    if not service.is_global:
        fence = [option for option in _fleet(service) if option[0] == "OnPartition"] if service.schedule else []
        return {"X-Fleet": [("MachineOf", service.unit("%i")), *_moves(service), *fence]}
    return {"X-Fleet": [("Global", "true"), *_metadata(service)]}
