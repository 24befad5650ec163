# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Quadlets that belong together: what each machine needs beside them, and which of them go to one machine.

On one host, containers reach each other through a network, a volume or a pod that they share. So units that name the
same one run on the same machine. Instances of one template are copies, which a network or volume of their own does not
bind to each other.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator, Mapping
from dataclasses import dataclass, replace
from functools import lru_cache
from itertools import chain

from ..model import INACTIVE, Machine, Target, Unit
from ..unit.file import Requirements
from ..unit.name import expand, is_part, is_quadlet
from ..unit.option import UnitOption
from ..unit.quadlet import Options, references, service_of, with_parts
from .host import group_of, release_order

NOT_SHARED = (".image", ".build")
"""Each machine has its own copy of an image."""

FIRST_PODMAN = "4.4"
"""The first release with Quadlets."""
_SECTIONS = {"Pod": "5.0", "Build": "5.2"}
_NEW_KEYS = {
    "5.0": {"Container": "Entrypoint Pod StopTimeout"},
    "5.1": {"Container": "GroupAdd"},
    "5.2": {"Container": "LogOpt NetworkAlias StopSignal", "Kube": "LogOpt", "Pod": "NetworkAlias"},
    "5.3": {
        "Container": "AddHost CgroupsMode HealthLogDestination HealthMaxLogCount HealthMaxLogSize ServiceName"
        " StartWithPod",
        "Pod": "AddHost DNS DNSOption DNSSearch GIDMap IP IP6 ServiceName SubGIDMap SubUIDMap UIDMap UserNS",
        **dict.fromkeys(("Build", "Image", "Kube", "Network", "Volume"), "ServiceName"),
    },
    "5.4": {"Pod": "ShmSize"},
    "5.5": {
        "Container": "Memory ReloadCmd ReloadSignal Retry RetryDelay",
        "Pod": "HostName",
        "Network": "NetworkDeleteOnStop",
        **dict.fromkeys(("Build", "Image"), "Retry RetryDelay"),
    },
    "5.6": {"Image": "Policy", "Network": "InterfaceName", "Pod": "ExitPolicy Label"},
    "5.7": {"Build": "BuildArg IgnoreFile", "Container": "HttpProxy", "Pod": "StopTimeout"},
}
"""Keys by the release that brought them, as its generator lists them. Machines refuse what is missing here."""
_KEYS = {
    (section, key): release
    for release, sections in _NEW_KEYS.items()
    for section, keys in sections.items()
    for key in keys.split()
}


@dataclass(frozen=True)
class Quadlets:
    """Units by name with all that their machine has to know, and why some are ``incomplete``: those get no
    machine and no new content.
    """

    units: Mapping[str, Unit]
    incomplete: Mapping[str, str]
    grouped: frozenset[str] = frozenset()
    """Those that go to one machine with others."""


def resolve(units: Mapping[str, Unit], targets: Mapping[str, Target], machines: Mapping[str, Machine]) -> Quadlets:
    """All units as they are, but for Quadlets that are to run."""
    wanted = [unit for name, unit in units.items() if unit.desired != INACTIVE and is_quadlet(name)]
    if not wanted:
        return Quadlets(units, {})

    def content_of(name: str) -> Options | None:
        return units[name].options if name in units else None

    resolved, incomplete = {}, {}
    for unit in wanted:
        options, unknown = with_parts(unit.name, unit.options, content_of)
        has_data = any(name.endswith(".volume") for name in references(unit.name, unit.options))
        needs = replace(unit.needs, podman=oldest_podman(options), returns=has_data)
        resolved[unit.name] = replace(unit, options=options, shared=needs)
        if unknown:
            incomplete[unit.name] = f"needs {', '.join(unknown)}, which the cluster does not have: submit it, too"
    for name, others in _of_one_container(resolved.values()).items():
        needs = resolved[name].needs
        resolved[name] = replace(resolved[name], shared=replace(needs, conflicts=(*needs.conflicts, *others)))
    units = {**units, **resolved}
    shared = {name: _shared(unit) for name, unit in resolved.items() if not unit.is_global}
    for unit, other in _orders(units, resolved.values()):
        if unit.is_global:
            incomplete[unit.name] = f"depends on {other.name}, which one machine has: make that global, too"
        else:
            shared.setdefault(unit.name, {unit.name}).add(other.name)
            shared.setdefault(other.name, {other.name})
    groups = list(_groups(shared))
    for group in groups:
        units.update((unit.name, unit) for unit in _bound([units[name] for name in group], targets, machines))
    return Quadlets(units, incomplete, frozenset(chain.from_iterable(groups)))


def _orders(units: Mapping[str, Unit], quadlets: Collection[Unit]) -> Iterator[tuple[Unit, Unit]]:
    """Units that are to run, each with one that it depends on and that is not global; one of the two is a Quadlet."""
    names = {name for unit in quadlets for name in (unit.name, service_of(unit.name, unit.options))}
    named = names.union(*(unit.dependencies for unit in quadlets))
    # of thousands of units few may have to do with a Quadlet
    wanted = [
        unit
        for unit in units.values()
        if unit.desired != INACTIVE and (unit.name in named or not names.isdisjoint(unit.dependencies))
    ]
    known = {
        name: unit for unit in wanted if not unit.is_global for name in (unit.name, service_of(unit.name, unit.options))
    }
    for unit in wanted:
        for other in (known[word] for word in sorted(unit.dependencies) if word in known):
            if is_quadlet(unit.name) or is_quadlet(other.name):
                yield unit, other


@lru_cache(4096)
def oldest_podman(options: Options) -> str:
    """The oldest release of podman that knows all keys of a Quadlet and its parts."""
    return max((_release_of(option) for option in options), key=release_order, default=FIRST_PODMAN)


def _release_of(option: UnitOption) -> str:
    section = option.section.rpartition(":")[2]
    return _KEYS.get((section, option.name)) or _SECTIONS.get(section, FIRST_PODMAN)


def _of_one_container(units: Iterable[Unit]) -> dict[str, tuple[str, ...]]:
    """Units that give their container the same name, each with the others: on one machine they would end each other."""
    users: dict[str, list[str]] = defaultdict(list)
    for unit in units:
        for option in unit.options:
            if (option.section, option.name) == ("Container", "ContainerName"):
                users[expand(option.value, unit.name)].append(unit.name)
    return {name: tuple(other for other in names if other != name) for names in users.values() for name in names}


def _shared(unit: Unit) -> set[str]:
    """The Quadlets that a unit shares with others: itself, and those that it or its parts name."""
    names = references(unit.name, unit.options)
    parts = {option.section.rpartition(":")[0] for option in unit.options} - {""}
    return {name for name in {unit.name, *names, *parts} if not name.endswith(NOT_SHARED)}


def _groups(shared: Mapping[str, set[str]]) -> Iterator[list[str]]:
    """Units that go to one machine, by what each shares with others; those that go alone are left out."""
    users: dict[str, list[str]] = defaultdict(list)
    for unit, names in shared.items():
        for name in names:
            users[name].append(unit)
    neighbours: dict[str, set[str]] = defaultdict(set)
    for name, sharing in users.items():
        if is_part(name) and len({group_of(unit) for unit in sharing}) == 1:
            continue
        for unit in sharing:
            neighbours[unit].update(sharing)
    while neighbours:
        waiting, group = [min(neighbours)], set[str]()
        while waiting:
            name = waiting.pop()
            if name not in group:
                group.add(name)
                waiting += neighbours.pop(name, ())
        if len(group) > 1:
            yield sorted(group)


def _bound(group: list[Unit], targets: Mapping[str, Target], machines: Mapping[str, Machine]) -> Iterator[Unit]:
    """The units of a group, each asking for what all of them ask for, and to be where the first of them is.

    The first is one that has a machine, or data on one, so that a unit that joins the group moves none. It follows no
    other of them, or each would wait for the other.
    """
    names = {unit.name for unit in group}

    def rank(unit: Unit) -> tuple[bool, bool, bool, str]:
        target = targets.get(unit.name, Target())
        follows = not names.isdisjoint(unit.needs.peers)
        return follows, (target.machine or target.data) not in machines, not unit.needs.returns, unit.name

    first = min(group, key=rank)
    all_needs = [unit.needs for unit in group]
    common = {
        "machine_id": next((needs.machine_id for needs in all_needs if needs.machine_id), ""),
        "metadata": tuple(dict.fromkeys(chain.from_iterable(needs.metadata for needs in all_needs))),
        "podman": max((needs.podman for needs in all_needs), key=release_order),
        "sticky": any(needs.sticky for needs in all_needs),
    }
    for unit in group:
        peers = unit.needs.peers if unit is first else (*unit.needs.peers, first.name)
        yield replace(unit, shared=_with(unit.needs, common, peers))


def _with(needs: Requirements, common: Mapping[str, object], peers: tuple[str, ...]) -> Requirements:
    return replace(needs, **common, peers=peers)  # type: ignore[arg-type]
