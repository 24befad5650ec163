# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What the engine says of a container, in one form for docker and podman. Pure."""

from __future__ import annotations

import re
import signal
from collections.abc import Mapping
from dataclasses import dataclass, field
from datetime import datetime
from typing import Any, NamedTuple

from ..common.journal import UNIT_FIELD
from ..common.network import ENGINE_NETWORK, MachinePort

#: Labels of a container that has joined the network: the key of its lease, and its service.
LEASE_LABEL, SERVICE_LABEL = "flotilla.lease", "flotilla.network-service"
#: Labels of a replica's container: its unit, its name, and a digest of all that it was created from.
UNIT_LABEL, NAME_LABEL, DIGEST_LABEL = "flotilla.unit", "flotilla.name", "flotilla.digest"
#: The id of the container whose namespaces it shares.
JOINS_LABEL = "flotilla.joins"
#: Marks a container of ``flotilla run``, which the supervisor removes when it has ended.
RUN_LABEL = "flotilla.run"
#: A replica's service. docker writes it to the journal as ``journal.SERVICE_FIELD``.
REPLICA_SERVICE_LABEL = "flotilla.service"
#: All that say whose a container is. None of them comes from its spec or its image; an empty one counts as missing.
OWN_LABELS = (
    *(LEASE_LABEL, SERVICE_LABEL, UNIT_LABEL, NAME_LABEL, DIGEST_LABEL, JOINS_LABEL, RUN_LABEL),
    *(REPLICA_SERVICE_LABEL, UNIT_FIELD),
)


class Mounted(NamedTuple):
    """A folder of the machine in a container. ``volume`` is "" unless it is a named volume of the local driver."""

    source: str
    target: str
    volume: str = ""
    is_anonymous: bool = False
    is_writable: bool = True


@dataclass(frozen=True)
class Inspection:
    """A container.

    :ivar pid: of its first process while it runs, else 0
    :ivar started_at: a text that changes with each start
    :ivar health: starting, healthy or unhealthy; "" without a health check
    :ivar health_command: its health check as the arguments of a program; empty if it has none
    :ivar last_check: the exit status and the output of the last health check
    :ivar checked_at: the Unix time at which that check has ended; 0 before the first
    :ivar address: in the cluster's network, while it runs
    :ivar published: its ports on the machine, while it runs
    :ivar layer: the folder with the files that it has written, if the engine tells that
    """

    id: str
    name: str
    labels: Mapping[str, str] = field(default_factory=dict)
    pid: int = 0
    is_paused: bool = False
    exit_code: int = 0
    started_at: str = ""
    health: str = ""
    health_command: tuple[str, ...] = ()
    health_timeout: float = 30.0
    last_check: str = ""
    checked_at: float = 0.0
    hostname: str = ""
    address: str = ""
    has_terminal: bool = False
    log_driver: str = ""
    stop_signal: int = signal.SIGTERM
    stop_timeout: int = 10
    mounts: tuple[Mounted, ...] = ()
    layer: str = ""
    published: tuple[MachinePort, ...] = ()

    @property
    def unit(self) -> str:
        """The unit that the supervisor has made it for, or "". Labels alone may be those of a committed image."""
        name, unit = self.labels.get(NAME_LABEL), self.labels.get(UNIT_LABEL, "")
        is_named = name and self.name in (name, f"{name}.new", self.retired_name)
        return unit if is_named and re.fullmatch(r"\w[^/]*\.service", unit) else ""

    @property
    def has_run(self) -> bool:
        return bool(self.started_at) and not self.started_at.startswith("0001-")

    @property
    def retired_name(self) -> str:
        """Its name between an update that has replaced it, and its removal."""
        return f"{self.labels.get(NAME_LABEL)}.old-{self.id[:8]}"


def _parse_signal(given: object) -> int:
    name, _plus, offset = str(given or "").upper().removeprefix("SIG").partition("+")
    return int(name) if name.isdigit() else int(getattr(signal, f"SIG{name}", signal.SIGTERM)) + int(offset or 0)


def _parse_health_command(config: Mapping[str, Any]) -> tuple[str, ...]:
    kind, *words = (config.get("Healthcheck") or {}).get("Test") or [""]
    shell = config.get("Shell") or ["/bin/sh", "-c"] if kind == "CMD-SHELL" else []
    return (*shell, *words) if kind.startswith("CMD") else ()


def _parse_mount(mount: Mapping[str, Any]) -> Mounted:
    volume = mount["Name"] if mount.get("Driver") == "local" else ""
    is_anonymous = bool(re.fullmatch("[0-9a-f]{64}", volume))
    name = "" if is_anonymous else volume
    return Mounted(mount.get("Source", ""), mount["Destination"], name, is_anonymous, mount.get("RW", True))


def _parse_published(bindings: Mapping[str, Any]) -> tuple[MachinePort, ...]:
    return tuple(
        MachinePort(protocol, int(target), int(place["HostPort"]), place.get("HostIp") or "")
        for name, places in bindings.items()
        for target, protocol in [name.split("/")]
        for place in places or ()
        if place.get("HostPort")
    )


def parse_inspection(known: Any) -> Inspection:
    """Return the answer to ``GET /containers/ID/json``. Raises OSError for anything else."""
    try:
        return _parse(known)
    except (LookupError, TypeError, ValueError, AttributeError) as error:
        what = f"{type(error).__name__} {error}"
        raise OSError(f"the container engine's answer does not describe a container ({what})") from None


def _parse(known: Mapping[str, Any]) -> Inspection:
    state, config = known["State"], known["Config"]
    health, command = state.get("Health") or {}, _parse_health_command(config)
    last = (health.get("Log") or [{}])[-1]
    network = known.get("NetworkSettings") or {}
    attached = (network.get("Networks") or {}).get(ENGINE_NETWORK) or {}
    # podman calls a container that has got its stop signal "stopping", and not running
    is_alive = state.get("Running") or state.get("Paused") or state.get("Status") == "stopping"
    labels = (config.get("Labels") or {}).items()
    return Inspection(
        id=known["Id"],
        name=known["Name"].lstrip("/"),
        labels={key: value for key, value in labels if key.startswith(("flotilla", UNIT_FIELD)) and value},
        pid=int(state.get("Pid") or 0) if is_alive else 0,
        is_paused=bool(state.get("Paused")),
        exit_code=int(state.get("ExitCode") or 0),
        started_at=str(state.get("StartedAt") or ""),
        health=health["Status"] if health.get("Status") in ("healthy", "unhealthy") else "starting" * bool(command),
        health_command=command,
        health_timeout=((config.get("Healthcheck") or {}).get("Timeout") or 30e9) / 1e9,
        last_check=f"{last.get('ExitCode')}: {last.get('Output')}".strip() if last else "",
        checked_at=datetime.fromisoformat(last["End"]).timestamp() if last.get("End") else 0.0,
        hostname=config.get("Hostname") or "",
        address=attached.get("IPAddress") or "",
        has_terminal=bool(config.get("Tty")),
        log_driver=((known.get("HostConfig") or {}).get("LogConfig") or {}).get("Type") or "",
        stop_signal=_parse_signal(config.get("StopSignal")),
        stop_timeout=10 if config.get("StopTimeout") is None else int(config["StopTimeout"]),
        mounts=tuple(map(_parse_mount, known.get("Mounts") or ())),
        layer=((known.get("GraphDriver") or {}).get("Data") or {}).get("UpperDir") or "",
        published=_parse_published(network.get("Ports") or {}),
    )
