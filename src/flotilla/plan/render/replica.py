# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The spec of a service's replicas, and the unit file that names it."""

from __future__ import annotations

import dataclasses
import hashlib
import json
from collections.abc import Sequence

from ...common.layout import USR
from ...common.unit.records import FILES
from ...messages.image_names import is_kept_name
from ...spec.protection import parse_duration
from ...spec.replica import ReplicaSpec
from ...spec.service import TIME_LIMIT, Service
from ..runs import Runs, decide
from .files import ClusterFile
from .stop_order import render_order
from .unit_file import NO_START_LIMIT, ON_PARTITION, RETRIES, RETRY_WINDOW, Sections, own_section

PROGRAM = f"{USR.library}/replica"
START_SECONDS = 300


def _list_ready_ports(service: Service) -> list[int]:
    ports = service.wait_for_ports
    # its ports may be those of a container that joins its network, and that starts only once this one is up
    if ports is None and not service.joined_by:
        ports = [
            *(int(port["container"]) for port in service.published if port["protocol"] in (None, "tcp")),
            *service.announce,
        ]
    return [] if service.health or service.ends else sorted(set(ports or ()))


def _choose_hostname(service: Service) -> str | None:
    """Return a host name that is the same on any machine: programs such as RabbitMQ name their data after it."""
    config = service.config
    if config.hostname or config.uts or config.network_mode not in (None, "none") or "network" in service.namespaces:
        return config.hostname
    return service.container.replace("_", "-").replace(".", "-") + "-%l" * service.is_global


def build_spec(service: Service) -> ReplicaSpec:
    """Return the spec of a service that the planner has completed."""
    # "docker ps" shows a pinned image without its tag
    labels = {**service.config.labels, **({"flotilla.image": service.image} if service.pinned_image else {})}
    # a digest needs no registry where the machine has it, and no registry has a tag of ours
    pull = "missing" if service.pinned_image and service.pull == "always" else service.pull
    return ReplicaSpec(
        service=service.name,
        name=service.container,
        image=service.pinned_image or service.image,
        config=dataclasses.replace(service.config, labels=labels, hostname=_choose_hostname(service)),
        files=service.placed_files,
        project_files=service.project_files,
        hostnames={} if service.config.hostname else service.adopted_hostnames,
        pull="never" if is_kept_name(service.pinned_image) else pull,
        stop_timeout=service.stop_timeout,
        ready_ports=_list_ready_ports(service),
        needs_health_check=bool(service.health and service.health.from_image),
        is_job=service.ends,
        namespaces=sorted(service.namespaces),
        namespace_unit=service.namespace_unit,
        file_groups=service.file_groups,
    )


def build_spec_file(spec: ReplicaSpec, application: str) -> ClusterFile:
    """Return the file in which the cluster stores a spec. Its version is its digest, as it holds no secret."""
    text = spec.to_json()
    version = hashlib.sha256(text.encode()).hexdigest()[:16]
    return ClusterFile(f"{application}/{spec.service}-spec@{version}", text, "0400", versioned=False)


def start_timeout(service: Service) -> int:
    """Return the seconds after which systemd ends a start; never within the start period of the health check."""
    seconds, period = service.start_timeout or START_SECONDS, service.health.start_period if service.health else 0
    return seconds if seconds > period else seconds + period


def _metadata(service: Service) -> list[tuple[str, str]]:
    return [("MachineMetadata", text) for text in service.constraints.metadata]


def _moves(runs: Runs) -> list[tuple[str, str]]:
    """Return the options that say whether a unit may run on two machines at once."""
    if runs.is_fenced:
        return [(ON_PARTITION, "stop")]
    return [("StartFirst", "true")] if runs.starts_first_when_moved else []


def _retries(runs: Runs) -> list[tuple[str, str]]:
    limits = {RETRIES: runs.retries.most, RETRY_WINDOW: runs.retries.window} if runs.retries else {}
    return [(name, str(number)) for name, number in limits.items() if number]


def _data(service: Service) -> list[tuple[str, str]]:
    if not service.data:
        return [("Sticky", "true")] if service.sticks else []
    options = [("Data", name) for name in service.data]
    options += [("SeparateData", "true")] if service.separate_data else []
    options += [("StandbySec", str(service.standby_seconds))] if service.standby_seconds else []
    return [*options, ("Sticky", "false" if service.may_leave_data else "true")]


def _fleet(service: Service, runs: Runs) -> list[tuple[str, str]]:
    """Return the options of the section [X-Fleet]."""
    constraints, resources = service.constraints, service.resources
    if service.is_global:
        options = [("Global", "true")]
    else:
        options = [("MachineID", constraints.machine_id)] if constraints.machine_id else []
        options += [("MachineOf", constraints.machine_of)] if constraints.machine_of else []
    options += _metadata(service)
    options += [("MachineIn", machine) for machine in service.machines]
    conflicts = list(constraints.conflicts)
    # Two replicas cannot have one port of a machine; one that is tied to a machine is the only one.
    if service.host_ports and not service.alone and not constraints.machine_id:
        conflicts.append(service.unit("*"))
    options += [("Conflicts", pattern) for pattern in dict.fromkeys(conflicts)]
    if not service.is_global:
        options += [("SpreadBy", constraints.spread_by)] if constraints.spread_by else []
        options += [("Affinity", service.affinity)] if service.affinity and (service.replicas or 1) == 1 else []
        options += [("Affinity", service.unit(""))] if service.shares_copies else []
        options += [("MaxPerMachine", str(constraints.max_per_machine))] if constraints.max_per_machine else []
        options += _data(service)
        options += _moves(runs)
    options += [("MemoryReservation", resources.memory.upper().rstrip("B"))] if resources.memory else []
    options += [("CPUReservation", f"{resources.cpus:g}")] if resources.cpus is not None else []
    options.append(("RollingUpdate", str(service.parallel or 1)))
    # a restart reaches the units in its namespaces, which end with its container
    return options if service.ends or service.joined_by else [*options, ("UpdateBy", "reload")]


def _life(service: Service, restart: str) -> list[tuple[str, str]]:
    """Return the options for the start's timeout, for exit codes that count as success, and for restarts.

    "docker stop" ends most programs with 143, and with 137 those that it has to kill. So ends one, too, that took more
    memory than it may have: that is no good end of what is not started again.
    """
    if restart == "no":
        good = [("SuccessExitStatus", "143")]
    elif restart == "on-failure" and not service.ends:
        good = []  # with RemainAfterExit systemd restarts after no successful end, despite RestartForceExitStatus
    else:
        good = [("SuccessExitStatus", "143 137"), ("RestartForceExitStatus", "137")]
    if service.ends:
        limit = parse_duration(service.time_limit or TIME_LIMIT) if service.schedule else "infinity"
        return [*good, ("Restart", restart), ("TimeoutStartSec", str(limit))]
    # what ends by itself and is not started again has done what it is for
    stays = [("RemainAfterExit", "yes")] if restart != "always" else []
    return [
        *good,
        *stays,
        ("Restart", restart),
        ("RestartSec", "1"),
        ("TimeoutStartSec", str(start_timeout(service))),
    ]


def render(service: Service, application: str, needed: Sequence[str] = ()) -> Sections:
    """Return the sections of the unit file of a service's replicas, which stop before the ``needed`` services."""
    name, grace, spec = service.name, service.stop_timeout, build_spec(service)
    copy = "" if service.alone else ", copy %i"
    spec_path = f"{FILES}/{build_spec_file(spec, application).name}"
    owner = [(option, service.namespace_unit) for option in ("PartOf", "After") if service.namespace_unit]
    runs = decide(service)
    update = ("ExecReload", f"{PROGRAM} update %n {spec_path} {runs.update_order} {start_timeout(service)}")
    marks = []
    if service.unwritten_volumes and not service.is_global and service.constraints.sticky is not False:
        marks.append(("DataIfWritten", " ".join(service.unwritten_volumes)))
        marks += [("SharedIfWritten", "true")] if service.shares_copies else []
    # what the leader brings to all machines, as no registry has it
    marks += [("Pinned", service.pinned_image)] if is_kept_name(service.pinned_image) else []
    marks += [] if service.restart_unhealthy else [("RestartUnhealthy", "false")]
    marks += [("Job", "true")] if service.ends else []
    marks += _retries(runs)
    marks += [("Needs", " ".join(needed))] if needed else []
    marks += [] if service.synchronous else [("Synchronous", "false")]
    marks += [("BeforeMove", json.dumps(service.before_move))] if service.before_move else []
    marks += [("File", path) for path in spec.cluster_files]  # fleetd brings a machine the files that a unit names
    kind = [
        ("Type", "oneshot" if service.ends else "notify"),
        ("NotifyAccess", "all"),
    ]
    return {
        "Unit": [
            ("Description", f"Service {name}{copy}"),
            ("After", "docker.service"),
            ("After", "flotilla-supervisor.service"),
            ("Wants", "docker.service"),
            NO_START_LIMIT,
            *owner,
            *render_order(service, needed),
            *(("Wants", unit) for unit in service.joined_by),
        ],
        "Service": [
            *kind,
            *([("ExecCondition", f"{USR.node} begin-run %n")] if service.schedule else []),
            ("ExecStart", f"{PROGRAM} run %n {spec_path}"),
            *([] if service.ends or service.joined_by else [update]),
            # Not ExecStop, which systemd skips while a unit is activating, as a running job is.
            # "-": a fence kills this command, and the next one must then end the container
            ("ExecStopPost", f"-{PROGRAM} stop %n {grace}"),
            ("ExecStopPost", f"{PROGRAM} kill %n"),
            # without its note a run counts as cut, which is a notice
            *([("ExecStopPost", f"-{PROGRAM} note-end %n")] if service.schedule else []),
            *_life(service, runs.restart),
            ("TimeoutStopSec", str(grace + 30)),
        ],
        "X-Fleet": _fleet(service, runs),
        **own_section(application, name, ("Image", service.image), *marks),
    }


def beside(service: Service) -> Sections:
    """Return the section that places a sidekick on the machine of its replica."""
    if not service.is_global:
        return {"X-Fleet": [("MachineOf", service.unit("%i")), *_moves(decide(service))]}
    among = (("MachineIn", machine) for machine in service.machines)
    return {"X-Fleet": [("Global", "true"), *_metadata(service), *among]}
