# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Lists what a release may need of this machine, or collide with."""

from __future__ import annotations

import asyncio
import re
import shutil
from collections.abc import Sequence
from pathlib import Path

from ..messages.machine_calls import Resources
from ..messages.machine_requests import Listener
from ..messages.volumes import UNRECORDED
from ..node.foreign_containers import describe_foreign, is_foreign
from .engine import Engine, Json
from .network.system import run

#: Programs that proxies, backups and standby copies need, by the Debian packages that have them.
PROGRAMS = {
    "haproxy": "haproxy",
    "lego": "lego",
    "restic": "restic",
    "btrfs-progs": "btrfs",
    "keepalived": "keepalived",
}


def _find_listeners(protocol: str, sockets: str, containers: Sequence[Json]) -> list[Listener]:
    """Return who has each port, from the output of ``ss`` and the engine's descriptions of containers."""
    by_port = {}
    for columns in map(str.split, sockets.splitlines()):
        port, program = int(columns[3].rpartition(":")[2]), re.search('"([^"]*)"', " ".join(columns[5:]))
        by_port[port] = Listener(port, program[1] if program else "", "", protocol)
    for known in (one for one in containers if one["State"]["Running"]):
        for inner, bindings in ((known.get("NetworkSettings") or {}).get("Ports") or {}).items():
            ports = [int(one["HostPort"]) for one in bindings or () if inner.endswith(protocol) and one["HostPort"]]
            by_port |= {port: Listener(port, "", known["Name"].lstrip("/"), protocol) for port in ports}
    return [by_port[port] for port in sorted(by_port)]


def _may_collide(listed: Json) -> bool:
    return is_foreign(listed.get("Labels")) or any(port.get("PublicPort") for port in listed.get("Ports") or ())


async def list_resources(engine: Engine) -> Resources:
    """Return the machine's resources, without folders. Raises OSError: an empty list would be taken for the truth."""
    containers, volumes = await engine.describe_containers(_may_collide), await engine.list_volumes()
    copies = await asyncio.to_thread(lambda: {path.name for path in Path(UNRECORDED).glob("[!.]*")})
    sockets = {protocol: await run("ss", "-Hlnp", f"--{protocol}") for protocol in ("tcp", "udp")}
    return Resources(
        missing_programs=tuple(package for package, program in PROGRAMS.items() if not shutil.which(program)),
        volumes=tuple(sorted({*volumes} - copies)),
        copies=tuple(sorted(copies)),
        owners={name: owner for name, owner in volumes.items() if owner},
        listeners=tuple(one for kind, text in sockets.items() for one in _find_listeners(kind, text, containers)),
        containers=tuple(describe_foreign(containers)),
    )
