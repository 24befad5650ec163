# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""What brings the stored units to the descriptions of a deployment, and what would bring them back. Pure."""

from __future__ import annotations

import dataclasses
import re
import typing as t

from ...module_utils._common.unit import file as _unit_file
from ...module_utils._common.unit.records import FILES
from . import data as _data
from . import https as _https
from . import names as _names
from . import ports as _ports
from . import problems as _problems
from . import proxy as _proxy
from . import turns as _turns
from . import units as _units
from .description import PROGRAM, Service
from .https import Proxy
from .turns import Unit


@dataclasses.dataclass(frozen=True)
class Changes:
    """What a deployment takes.

    :ivar units: for M(flotilla.cluster.fleet_unit); C(back) are those that change or go, as they are now
    :ivar files: for M(flotilla.cluster.fleet_file)
    :ivar certificates: names of files that are C(new) or C(replaced), and of C(old) ones that are not served any more
    :ivar file_groups: groups of files that the deployment has already, each with a slash behind it
    :ivar volumes: those of which has to be known which machine has them
    :ivar packages: what machines need beside docker
    :ivar containers: names and volumes of containers that come for the first time
    :ivar names: address and port that containers have to reach, when they are the first to find others by name
    :ivar sites: host names that are to get a certificate from an authority for the first time
    :ivar doubts: what may not be meant, in sentences
    :ivar answers: where services answer behind proxies, in sentences
    """

    problems: list[str]
    units: list[Unit] = dataclasses.field(default_factory=list)
    back: list[Unit] = dataclasses.field(default_factory=list)
    files: list[dict[str, t.Any]] = dataclasses.field(default_factory=list)
    certificates: dict[str, list[str]] = dataclasses.field(default_factory=dict)
    file_groups: list[str] = dataclasses.field(default_factory=list)
    volumes: list[str] = dataclasses.field(default_factory=list)
    packages: list[str] = dataclasses.field(default_factory=list)
    containers: list[str] = dataclasses.field(default_factory=list)
    names: list[str] = dataclasses.field(default_factory=list)
    sites: list[str] = dataclasses.field(default_factory=list)
    doubts: list[str] = dataclasses.field(default_factory=list)
    answers: list[str] = dataclasses.field(default_factory=list)


def _differs(unit: Unit, stored: Unit) -> bool:
    content, before = unit["content"], stored["content"]
    same = content == before or _turns.options_of(content) == _turns.options_of(before)
    return not same or stored["desired_state"] != unit["state"]


def _packages(services: t.Sequence[Service], proxies: t.Sequence[Proxy], by_name: bool) -> list[str]:
    packages = ["restic"] if any(service.backup for service in services) else []
    packages += ["haproxy"] if proxies else []
    packages += ["lego"] if any(map(_https.obtained, proxies)) else []
    return sorted({*packages, "haproxy", "iproute2", "nftables"}) if by_name else packages


def _as_before(unit: Unit) -> Unit:
    """How a stored unit comes back. What has run once, such as a migration, does not run for that."""
    has_run = unit["desired_state"] == "launched" and _unit_file.runs_once(_turns.options_of(unit["content"]))
    return {"name": unit["name"], "content": unit["content"], "state": "loaded" if has_run else unit["desired_state"]}


def _needed_alone(units: t.Iterable[Unit]) -> list[str]:
    """Names of the containers of units, and volumes to which they write. Folders are often shared."""
    needed = set()
    for unit in units:
        commands = [option.value for option in _turns.options_of(unit["content"]) if option.name == "ExecStart"]
        if unit["state"] != "inactive" and any(command.startswith(PROGRAM) for command in commands):
            needed.add(unit["name"].removesuffix(".service").replace("@", "-"))
            needed |= {thing for thing in _turns.held_by(*commands) - {"host"} if not re.search("[ /]", thing)}
    return sorted(needed)


def _taken(units: t.Iterable[Unit], group: str) -> list[str]:
    """Sentences about those of the stored units that belong to somebody else."""
    return [
        f"unit {unit['name']} is there already and belongs to {f'the deployment {owner}' if owner else 'nobody'}"
        ": give the service another name, or destroy the unit first"
        for unit in units
        if (owner := _units.owner_of(unit)) != group
    ]


def decide(
    services: t.Sequence[Service],
    stored: t.Sequence[Unit],
    group: str,
    proxies: t.Sequence[Proxy],
    now: float,
    paths: t.Mapping[str, str] | None = None,
    machine: str = "",
    machines: t.Mapping[str, t.Sequence[str]] | None = None,
    new_volumes: bool = False,
) -> Changes:
    """Compare the descriptions with the units that fleet has stored.

    :arg paths: where machines have the files of services, by their names
    :arg machine: address of one of the machines, for C(answers)
    :arg machines: as for :func:`data.at_home`, like C(new_volumes)
    """
    if problems := _problems.problems(services, group, proxies, now):
        return Changes(problems)
    known = {unit["name"]: unit for unit in stored}
    there = {name: unit["content"] for name, unit in known.items()}
    services, problems, volumes = _data.at_home(services, there, machines, new_volumes)
    wanted = _units.wanted_units(services, group, proxies, stored, paths)
    contents = {unit["name"]: unit["content"] for unit in wanted}
    new = {name: content for name, content in contents.items() if name not in known}
    gone = {name: there[name] for name in sorted(known.keys() - contents) if _units.owner_of(known[name]) == group}
    changed = [unit["name"] for unit in wanted if unit["name"] in known and _differs(unit, known[unit["name"]])]
    others = (unit["content"] for unit in stored if " announce " in unit["content"] and _units.owner_of(unit) != group)
    unheard, doubts = _names.unheard(services, proxies, others)
    return Changes(
        problems=[
            *_taken((known[name] for name in sorted(known.keys() & contents)), group),
            *problems,
            *unheard,
            *_ports.taken(services, proxies, _units.proxies_of_others(stored, group)),
        ],
        units=_turns.in_turn(wanted, gone, there),
        # The first replica is the one that has failed. Were it well again first, fleet would go on with the others.
        back=_turns.in_turn([_as_before(known[name]) for name in [*reversed(changed), *gone]], new, contents),
        files=[*_units.files_of(services, group), *_https.files(proxies, group)],
        certificates=_https.changes(proxies, stored, group),
        file_groups=[
            name
            for name in (f"{group}/", f"{_https.group_of(group)}/")
            if any(f"{FILES}/{name}" in content for content in there.values())
        ],
        volumes=volumes,
        packages=_packages(services, proxies, f"{group}-names.service" in contents),
        containers=_needed_alone(unit for unit in wanted if unit["name"] in new),
        names=_names.PLACE if f"{group}-names.service" in new else [],
        sites=_https.new_sites(proxies, stored, group),
        doubts=_data.doubts(services, there) + doubts,
        answers=_proxy.answers(proxies, machine),
    )
