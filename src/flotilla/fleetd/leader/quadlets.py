# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Quadlets that belong together: what each machine needs beside them, and which of them go to one machine.

On one host, containers reach each other through a network, a volume, a folder or a pod that they share. So units that
name the same one run on the same machine. Instances of one template are copies, which a network or volume of their own
does not bind to each other. No unit is taken from its data to make room for another one, or to join it.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator, Mapping
from dataclasses import dataclass, field, replace
from functools import lru_cache
from itertools import chain
from typing import Any

from ...common.unit.claim import collision
from ...common.unit.name import instance_of, is_part, is_quadlet
from ...common.unit.option import UnitOption
from ...common.unit.quadlet import Options, contents_of, implied_by, references, service_of, triggered
from ...common.unit.records import CANNOT
from ...common.unit.resources import Resource, bundle, data_of, providers_of, usage_of
from ...messages.volumes import outermost
from ...store.model import INACTIVE, Assignment, Machine, Target, Unit
from .host import group_of, release_order
from .scheduler_input import SchedulerInput
from .volumes import Homes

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
    followers: Mapping[str, list[str]] = field(default_factory=dict)
    """The first unit of each group, with the others, which go where it goes."""
    yielding: frozenset[str] = frozenset()
    """Those that leave their machine if they cannot stay beside the other units there."""


@dataclass(frozen=True)
class _Places:
    """Where units and their data are now."""

    targets: Mapping[str, Target]
    machines: Mapping[str, Machine]
    assigns: Mapping[tuple[str, str], Assignment]
    homes: Homes

    def usable(self, machine_id: str) -> str:
        """The same id; "" for a machine that is lost or being drained."""
        return machine_id if machine_id in self.machines and not self.machines[machine_id].draining else ""

    def machine(self, name: str) -> str:
        """The usable machine that has the unit, or ""."""
        return self.usable(self.targets[name].machine) if name in self.targets else ""

    def data(self, unit: Unit) -> str:
        """The machine that has the unit's data, or "" if it has none or leaves them."""
        if unit.needs.data:
            return self.homes.binding(unit).machine
        recorded = self.targets[unit.name].data if unit.name in self.targets else ""
        is_kept = (unit.needs.sticky or unit.needs.returns) and not unit.needs.begins_anew
        return self.usable((recorded if is_kept else "") or unit.needs.data_on)

    def pinned(self, unit: Unit) -> str:
        """The machine that the unit asks for by MachineID, or ""."""
        asked = unit.needs.machine_id
        return asked and next((one for one in self.machines if one.startswith(asked)), asked)

    def used(self, name: str) -> frozenset[Resource]:
        """What the unit uses with the content that its machine has now."""
        copy = self.assigns.get((self.machine(name), name))
        return usage_of(name, copy.options).shared if copy else frozenset()


def resolve(given: SchedulerInput, homes: Homes) -> Quadlets:
    """All units as they are, but for Quadlets that are to run."""
    units = given.units
    wanted = [unit for name, unit in units.items() if unit.desired != INACTIVE and is_quadlet(name)]
    if not wanted:
        return Quadlets(units, {})
    places = _Places(given.targets, given.machines, given.assigns, homes)
    resolved, incomplete = _with_parts(units, wanted)
    units = {**units, **resolved}
    singles = [unit for unit in resolved.values() if not unit.is_global]
    shared = {unit.name: _shared(unit, units) for unit in singles}
    for name, key in _shared_by_name(singles, places):
        shared[name].add(key)
    for unit, other in list(_orders(units, resolved.values())):
        if unit.is_global:
            incomplete[unit.name] = f"depends on {other.name}, which one machine has: make that global, too"
        else:
            shared.setdefault(unit.name, {unit.name}).add(other.name)
            shared.setdefault(other.name, {other.name})
            if _starts(unit, other):  # systemd refuses a timer that comes to a machine before its service
                units[unit.name] = _asking(units[unit.name], peers=(*unit.needs.peers, other.name))
    groups = []
    for names in _groups(shared):
        apart = _with_data_elsewhere([units[name] for name in names], places)
        incomplete.update(apart)
        groups.append([name for name in names if name not in apart])
    refused, yielding = _collisions(resolved.values(), groups, places)
    incomplete.update(refused)
    units.update((name, _asking(units[name], claims=())) for name in refused)
    followers = {}
    for group in groups:
        first = _first([units[name] for name in group], places, incomplete)
        followers[first] = [name for name in group if name != first]
        units.update((unit.name, unit) for unit in _bound([units[name] for name in group], first))
    grouped = frozenset(chain.from_iterable(groups))
    return Quadlets(units, incomplete, grouped, followers, yielding)


def _asking(unit: Unit, **needs: Any) -> Unit:
    """The unit with other values for these fields of its requirements."""
    return replace(unit, shared=replace(unit.needs, **needs))


def _starts(trigger: Unit, unit: Unit) -> bool:
    """Whether a timer, path or socket starts the unit, and the unit does not ask to follow it instead."""
    names = (unit.name, service_of(unit.name, unit.options))
    return triggered(trigger.name, trigger.options) in names and trigger.name not in unit.needs.peers


def _with_parts(units: Mapping[str, Unit], wanted: Collection[Unit]) -> tuple[dict[str, Unit], dict[str, str]]:
    """Each wanted Quadlet with its parts and what it needs of a machine, and the reasons of the incomplete ones."""
    contents = {name: unit.options for name, unit in units.items() if is_quadlet(name)}
    providers = providers_of(contents)
    resolved, incomplete = {}, {}
    for unit in wanted:
        options, unknown = bundle(unit.name, contents, providers)
        data = () if unit.is_global else outermost((*unit.needs.data, *data_of(unit.name, options)))
        needs = replace(
            unit.needs,
            podman=oldest_podman(options),
            data=data,
            separate_data=bool(instance_of(unit.name)),
            # the leader cannot read the YAML of a kube, which may have volumes
            returns=bool(data) or unit.name.endswith(".kube"),
            claims=usage_of(unit.name, options).claims,
        )
        resolved[unit.name] = replace(unit, options=options, shared=needs)
        if unknown:
            incomplete[unit.name] = f"needs {', '.join(unknown)}, which the cluster does not have: submit it, too"
    return resolved, incomplete


def _shared_by_name(units: Collection[Unit], places: _Places) -> Iterator[tuple[str, str]]:
    """Units, each with a key that it has in common with the other users of a volume, a network or a path.

    A name means another volume on each machine. Units that use it on different machines already, or are tied to
    different machines, have one each and get different keys: bringing them together would take one from its data.
    """
    usages = {unit.name: usage_of(unit.name, unit.options) for unit in units}
    written = {one for usage in usages.values() for resource in usage.data for one in _with_parents(resource)}
    mounted = {resource for usage in usages.values() for resource in usage.shared}

    def linking(resources: Iterable[Resource]) -> set[Resource]:
        """A path links units if one of them writes to it or below it."""
        candidates = mounted.intersection(chain.from_iterable(map(_with_parents, resources)))
        return {one for one in candidates if one.kind != "path" or one in written}

    homes: dict[Resource, dict[str, str]] = defaultdict(dict)
    for unit in units:
        resources = linking(usages[unit.name].shared)
        in_use = linking(places.used(unit.name)) if resources else set()
        for resource in resources:
            homes[resource][unit.name] = places.pinned(unit) or (
                places.machine(unit.name) if resource in in_use else ""
            )
    for resource, users in homes.items():
        if len(set(map(group_of, users))) > 1:
            first = min(filter(None, users.values()), default="")
            yield from ((name, f"{resource} on {home or first}") for name, home in users.items())


def _with_parents(resource: Resource) -> Iterator[Resource]:
    """A path with the folders above it; any other resource alone."""
    yield resource
    path = resource.name if resource.kind == "path" else ""
    while path := path.rpartition("/")[0]:
        yield Resource("path", path)


def _with_data_elsewhere(group: list[Unit], places: _Places) -> dict[str, str]:
    """The reasons of the units that cannot join their group, as they would leave their data behind.

    The group stays with the data of the unit that has run unchanged for longest.
    """
    torn = {unit.name: error for unit in group if unit.needs.data and (error := places.homes.binding(unit).error)}
    owners = [unit for unit in group if places.data(unit)]
    if not owners:
        return torn
    first = min(owners, key=lambda unit: (not places.machine(unit.name), unit.revision, unit.name))
    home = places.data(first)
    others = set(map(places.data, owners)) - {home}
    return torn | {
        unit.name: f"{CANNOT}run beside {first.name}, whose data are on machine {home}, without leaving the data on"
        f" machine {own}: give them different volumes and networks, or use 'flotilla volume move'"
        for unit in group
        if (own := places.data(unit) or places.machine(unit.name)) in others
    }


def _collisions(
    units: Iterable[Unit], groups: Iterable[list[str]], places: _Places
) -> tuple[dict[str, str], frozenset[str]]:
    """Settle who gets a port or name that two units need which are on one machine, or have to be.

    The one that had it first keeps it. Returns the reasons of the others that cannot go elsewhere, and those that can.
    """
    group_key = {name: group[0] for group in groups for name in group}

    def machines_of(unit: Unit) -> list[str]:
        candidates = places.machines if unit.is_global else [places.machine(unit.name)]
        return [machine for machine in candidates if (machine, unit.name) in places.assigns]

    def is_new(unit: Unit) -> bool:
        copy = next((places.assigns[machine, unit.name] for machine in machines_of(unit)), None)
        return copy is None or usage_of(unit.name, copy.options).claims != unit.needs.claims

    holders: dict[str, list[Unit]] = defaultdict(list)
    refused, yielding = {}, set()
    for unit in sorted(units, key=lambda unit: (is_new(unit), unit.revision, unit.name)):
        keys = [*filter(None, [group_key.get(unit.name)]), *machines_of(unit)]
        pairs = ((other, collision(unit.needs.claims, other.needs.claims)) for key in keys for other in holders[key])
        other, claim = next((pair for pair in pairs if pair[1]), (None, None))
        if other is None:
            for key in keys:
                holders[key].append(unit)
        elif unit.name in group_key or unit.needs.returns or unit.is_global or other.is_global:
            refused[unit.name] = f"{CANNOT}have {claim}, which {other.name} has on the same machine: change one of them"
        else:
            yielding.add(unit.name)
    return refused, frozenset(yielding)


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


def _shared(unit: Unit, units: Mapping[str, Unit]) -> set[str]:
    """The Quadlets that a unit shares with others: itself, and those that it or its parts name.

    A volume or network that it names by podman's name is left to :func:`_shared_by_name`. Each machine has its own
    copy of a global unit.
    """
    implied = implied_by(unit.name, unit.options)
    names = {*references(unit.name, unit.options), *contents_of(unit.name, unit.options)}
    return {
        name
        for name in names
        if not name.endswith(NOT_SHARED)
        and not (name in implied if is_part(name) else name in units and units[name].is_global)
    }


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


def _first(group: list[Unit], places: _Places, incomplete: Collection[str]) -> str:
    """The unit that the others of its group follow.

    It is where the group's data are, and it runs, so that a unit that joins the group moves none. It follows no other
    of them, or each would wait for the other.
    """
    names = {unit.name for unit in group}
    homes = set(map(places.data, group)) - {""}

    def rank(unit: Unit) -> tuple[bool, bool, bool, bool, bool, str]:
        follows, machine = not names.isdisjoint(unit.needs.peers), places.machine(unit.name)
        is_stuck = unit.name in incomplete and not machine
        is_elsewhere = (machine or places.data(unit)) not in homes
        return follows, is_stuck, is_elsewhere, not machine, not unit.needs.returns, unit.name

    return min(group, key=rank).name


def _bound(group: list[Unit], first: str) -> Iterator[Unit]:
    """The units of a group, each asking for what all of them ask for, and to be where the first of them is."""
    all_needs = [unit.needs for unit in group]
    common = {
        "machine_id": next((needs.machine_id for needs in all_needs if needs.machine_id), ""),
        "metadata": tuple(dict.fromkeys(chain.from_iterable(needs.metadata for needs in all_needs))),
        "podman": max((needs.podman for needs in all_needs), key=release_order),
        "sticky": any(needs.sticky for needs in all_needs),
        "data": outermost(chain.from_iterable(needs.data for needs in all_needs)),
        "separate_data": False,
        "may_leave_data": all(needs.may_leave_data for needs in all_needs if needs.data),
    }
    for unit in group:
        yield _asking(unit, **common, peers=unit.needs.peers if unit.name == first else (*unit.needs.peers, first))
