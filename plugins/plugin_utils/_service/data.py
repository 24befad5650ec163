# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Services that come for the first time go to the machine that has their data, as from docker compose. Pure.

fleet itself remembers where it ran what keeps data.
"""

from __future__ import annotations

import dataclasses
import re
import typing as t

from . import turns as _turns
from .description import DATA, Service

# A volume with options of its driver stands among the arguments. What lies on another server is no machine's.
_LOCAL = re.compile(r"--mount=type=volume,source=([^,]+),.*volume-driver=local(?!.*volume-opt=type=(?:nfs|cifs))")


def said(gathered: t.Mapping[str, t.Mapping[str, t.Any]], machines: t.Iterable[str]) -> dict[str, list[str]]:
    """The lines of C(machine.sh) by hosts, from what these have registered; {} until one has answered.

    :arg machines: hosts that count also when --limit leaves them out: they have no lines, like those that do not answer
    """
    lines = {host: list(own.get("__service_machine", {}).get("stdout_lines", ())) for host, own in gathered.items()}
    return {**{host: [] for host in machines}, **lines} if any(lines.values()) else {}


def _named(services: t.Iterable[Service]) -> set[str]:
    """Volumes of services that have a name and are no folders."""
    names = set[str]()
    for one in services:
        names.update(volume.partition(":")[0].replace("%i", "1") for volume in one.volumes)
        names.update(match[1] for text in one.arguments if (match := _LOCAL.match(text)))
    return {name for name in names if "/" not in name}


def _before(service: Service, stored: t.Mapping[str, str]) -> str | None:
    """The content of a unit of the service, None when it comes for the first time, or again."""
    return stored.get(f"{service.name}@1.service", stored.get(f"{service.name}.service"))


def doubts(services: t.Iterable[Service], stored: t.Mapping[str, str]) -> list[str]:
    """Sentences about services that come for the first time, and whose data would stay behind when they move."""
    return [
        f"service {service.name} leaves its data ({', '.join(sorted(volumes))}) behind when its machine is lost: set"
        " constraints.sticky to true to have it wait there, to false if they may go, or backup to have them restored"
        for service in services
        if not (service.backup or service.is_global or _before(service, stored))
        and service.constraints.sticky is None
        and not (service.constraints.machine_id or service.constraints.machine_of)
        and (volumes := _named([service]))
    ]


def _volumes(service: Service, services: t.Iterable[Service]) -> set[str]:
    """Names of volumes that decide where the only replica of a service goes, and what runs beside it."""
    constraints = service.constraints
    if constraints.sticky is False or service.is_global or (service.replicas or 1) > 1:
        return set()
    if constraints.machine_id or constraints.machine_of:
        return set()
    unit = service.unit("1")
    return _named([service, *(one for one in services if one.constraints.machine_of == unit)])


def _machine_with(volumes: set[str], machines: t.Mapping[str, t.Sequence[str]]) -> tuple[str, str]:
    """The id of the machine that has them, "" for none or one that is silent, and what is wrong with that, or ""."""
    having = {host: lines[0] for host, lines in machines.items() if lines and not volumes.isdisjoint(lines[1:])}
    silent = sorted(host for host, lines in machines.items() if not lines)
    if len(having) > 1:
        cure = "remove volumes that you do not need with docker volume rm, or set constraints.machine_id"
        return "", f"has data on several machines already, {' and '.join(having)}: {cure}"
    if silent and not having:
        cure = "run this with all machines, or with -e service_new_volumes=true to begin without data"
        names = ", ".join(sorted(volumes))
        return "", f"may have data ({names}) on {', '.join(silent)}, which did not answer: {cure}"
    return next(iter(having.values()), ""), ""


def at_home(
    services: t.Sequence[Service],
    stored: t.Mapping[str, str],
    machines: t.Mapping[str, t.Sequence[str]] | None,
    new_volumes: bool = False,
) -> tuple[list[Service], list[str], list[str]]:
    """Services with the machines that have their data; problems; and volumes of which has to be known who has them.

    :arg stored: contents of units by their names; with one of a service comes what an earlier run has found
    :arg machines: what C(machine.sh) of role service says, by the names of hosts, nothing of those that do not answer;
        None as long as nobody has asked
    :arg new_volumes: whether services may begin without data where it is not clear who has them
    """
    placed, problems, unknown = list[Service](), list[str](), set[str]()
    for service in services:
        volumes, before, machine = _volumes(service, services), _before(service, stored), ""
        if volumes and before is not None:
            machine = next((option.value for option in _turns.options_of(before) if option.name == DATA), "")
        elif volumes and machines is None:
            unknown |= volumes
        elif volumes:
            machine, problem = _machine_with(volumes, machines or {})
            if problem and new_volumes:
                # else fleet would wait for the machine where it ran before
                service = dataclasses.replace(service, begins_anew=True)
            elif problem and service.sticks:
                problems.append(f"service {service.name} {problem}")
        placed.append(dataclasses.replace(service, data_on=machine))
    return placed, problems, sorted(unknown)
