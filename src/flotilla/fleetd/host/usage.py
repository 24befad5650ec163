# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What units take of their machine, and how they fared there, as systemd counts it.

docker's containers have control groups of their own beside those of the units that run them.
"""

from __future__ import annotations

import asyncio
import json
import re
import time
from collections.abc import Iterable, Mapping, Sequence
from contextlib import closing, suppress
from typing import Any

from ...common.unit.name import instance_of, prefix_of

Json = dict[str, Any]

MACHINE = "-.slice"
"""The unit that stands for the whole machine."""
DOCKER = "/run/docker.sock"
DOCKER_SECONDS = 2.0
_PROPERTIES = {
    "CPUUsageNSec": "cpu",  # nanoseconds since it was started
    "MemoryCurrent": "memory",  # bytes
    "NRestarts": "restarts",
    "ExecMainStatus": "status",
    "ActiveEnterTimestampMonotonic": "since",  # microseconds since the boot here, seconds since the epoch in answers
}
_UNKNOWN = 2**64 - 1


def parse(text: str, booted: float) -> dict[str, Json]:
    """Figures by unit, of what ``systemctl show`` prints; what is 0 or not known is left out.

    :param booted: when the machine was, in seconds since the epoch
    """
    units = {}
    for block in text.split("\n\n"):
        fields = dict(line.partition("=")[::2] for line in block.strip().splitlines())
        figures: Json = {}
        for name, short in _PROPERTIES.items():
            value = fields.get(name, "")
            if value.isdecimal() and int(value) not in (0, _UNKNOWN):
                figures[short] = int(value)
        if "since" in figures:
            figures["since"] = round(booted + figures["since"] / 1e6)
        if fields.get("Result", "success") != "success":
            figures["result"] = fields["Result"]
        if "Id" in fields:
            units[fields["Id"]] = figures
    return units


def _folded(name: str) -> str:
    return re.sub(r"[\W_]+", "-", name).strip("-")


def containers_of(containers: Iterable[Mapping[str, Any]], units: Iterable[str]) -> dict[str, str]:
    """Units by the control groups of their containers: known by a label, or by a name like web-1 for web@1.service."""
    names = {key: unit for unit in units for key in (unit, _folded(f"{prefix_of(unit)}-{instance_of(unit)}"))}
    groups = {}
    for container in containers:
        called = [(container.get("Labels") or {}).get("flotilla.unit", ""), *map(_folded, container.get("Names") or ())]
        owner = next((names[name] for name in called if name in names), "")
        if owner:
            groups.update({f"{engine}-{container['Id']}.scope": owner for engine in ("docker", "libpod")})
    return groups


def add_containers(units: Mapping[str, Json], groups: Mapping[str, str]) -> dict[str, Json]:
    """The figures of units with those of their containers."""
    whole = {name: dict(figures) for name, figures in units.items() if name not in groups}
    for group, unit in groups.items():
        for key in ("cpu", "memory"):
            if value := units.get(group, {}).get(key):
                whole.setdefault(unit, {})[key] = whole.get(unit, {}).get(key, 0) + value
    return whole


async def _containers() -> Sequence[Json]:
    """What docker runs; nothing when there is none, or when it does not answer."""
    with suppress(OSError, ValueError, TimeoutError):
        async with asyncio.timeout(DOCKER_SECONDS):
            reader, writer = await asyncio.open_unix_connection(DOCKER)
            with closing(writer):
                writer.write(b"GET /containers/json HTTP/1.0\r\nHost: docker\r\n\r\n")
                answer = json.loads((await reader.read()).partition(b"\r\n\r\n")[2])
        return answer if isinstance(answer, list) else []
    return []


async def read(units: Mapping[str, str]) -> str:
    """Figures of the machine and these units of it, as JSON; ``at`` is the moment in nanoseconds.

    :param units: by what systemd calls them
    """
    groups = containers_of(await _containers(), units.values())
    words = ["systemctl", "show", f"--property=Id,Result,{','.join(_PROPERTIES)}", "--"]
    process = await asyncio.create_subprocess_exec(
        *words, MACHINE, *units, *groups, stdout=asyncio.subprocess.PIPE, stdin=asyncio.subprocess.DEVNULL
    )
    at = time.monotonic_ns()
    text = (await process.communicate())[0].decode("utf-8", "replace")
    figures = {units.get(service, service): told for service, told in parse(text, time.time() - at / 1e9).items()}
    return json.dumps({"at": at, "units": add_containers(figures, groups)}, separators=(",", ":"))
