# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Checks that a release takes no name, port, host name or volume of another application. Pure.

An application owns what it has now. Until a release of it has ended, it also owns what that release is about to make,
and what its rollback would bring back.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import replace

from ..common.lazy_dataclass import dataclass
from ..common.network import NO_NETWORK, ApplicationNetwork, Route, derive_lease_tag
from ..common.unit.name import expand
from ..messages.releases import SECTION, ClusterState, Release, ReleaseUnit, StoredUnit, certificates_group
from . import ports, sharing
from .errors import Conflict

#: The releases of other applications that have not ended, by application.
Pending = Mapping[str, Sequence[Release]]


@dataclass(frozen=True)
class _Owned:
    """What an application has, or a release of it. Hand-written units belong to the application ""."""

    application: str
    units: Sequence[ReleaseUnit | StoredUnit]
    routes: Sequence[Route]
    volumes: Collection[str]


def _list_stored(state: ClusterState, wanted: Collection[str]) -> Iterator[_Owned]:
    """Yield what each of the other applications has; of its volumes at least the ``wanted`` ones."""
    units: dict[str, list[StoredUnit]] = {name: [] for name in state.other_networks}
    for unit in state.other_units:
        units.setdefault(unit.application, []).append(unit)
    recorded, owned = {one.name for one in state.volumes}, dict[str, set[str]]()
    for volume in state.volumes:
        owned.setdefault(volume.application, set()).add(volume.name)
    unrecorded = {*wanted} - recorded
    for name, own in units.items():
        volumes = owned.get(name, set()) if name and own else set()
        # the volumes of global services have no records, nor those of replicas that have not run yet
        volumes |= unrecorded and unrecorded.intersection(_list_mounted(own))
        yield _Owned(name, own, state.networks.get(name, NO_NETWORK).routes, volumes)


def _list_pending(pending: Pending) -> Iterator[_Owned]:
    for name, releases in pending.items():
        for one in releases:
            units = [unit for unit in (*one.units, *one.undo) if unit.state != "absent"]
            earlier = one.undo_network.routes if one.can_be_undone else ()
            yield _Owned(name, units, (*one.network.routes, *earlier), one.volumes)


def reserve_networks(state: ClusterState, pending: Pending) -> ClusterState:
    """Return the state with the services that pending releases may bring, whose addresses no other may get."""
    networks = dict(state.networks)
    for name, releases in pending.items():
        stored = networks.get(name, NO_NETWORK)
        coming = (service for one in releases for service in (*one.undo_network.services, *one.network.services))
        services = {service.name: service for service in (*coming, *stored.services)}
        networks[name] = ApplicationNetwork(tuple(services.values()), stored.routes)
    return replace(state, networks=networks)


def list_coming_states(state: ClusterState, pending: Pending) -> Iterator[tuple[str, ClusterState]]:
    """Yield each state with other routes that a pending release or its rollback may bring, after its application."""
    for name, releases in pending.items():
        stored = state.networks.get(name, NO_NETWORK)
        networks = [one.network for one in releases] + [one.undo_network for one in releases if one.can_be_undone]
        for routes in (network.routes for network in networks if network.routes != stored.routes):
            yield name, replace(state, networks={**state.networks, name: replace(stored, routes=routes)})


def _find_name_conflicts(release: Release, other: _Owned) -> Iterator[Conflict]:
    names, services = {unit.name for unit in other.units}, {unit.service for unit in other.units}
    owner = f"the application {other.application}" if other.application else "nobody"
    for unit in (one for one in release.units if one.state != "absent"):
        if other.application and unit.service in services:
            yield Conflict(f"{owner} has a service {unit.service} already: give this one another name", unit.service)
        elif unit.name in names:
            hint = "give the service another name, or destroy the unit first"
            yield Conflict(f"unit {unit.name} is there already and belongs to {owner}: {hint}", unit.service)


def _list_unwritten(unit: ReleaseUnit | StoredUnit) -> list[str]:
    """Return a unit's volumes with project files. They are in no claim, as any machine can make them."""
    marks = (one.value for one in unit.options if one.name == "DataIfWritten" and one.section == SECTION)
    return next(marks, "").split()


def _list_mounted(units: Sequence[ReleaseUnit | StoredUnit]) -> dict[str, str]:
    """Map each volume that these units mount to the name of a service that does."""
    return {
        expand(name, unit.name): unit.service
        for unit in units
        for name in (*unit.claims.volumes, *unit.claims.read_volumes, *_list_unwritten(unit))
    }


def _list_new_volumes(release: Release, state: ClusterState) -> dict[str, str]:
    """Map each volume that a release takes for its application, which has not had it, to a service that mounts it."""
    had = {*_list_mounted(state.own_units), *(v.name for v in state.volumes if v.application == state.application.name)}
    new = {*release.volumes} - had
    return {name: service for name, service in _list_mounted(release.units).items() if name in new}


def _compare(
    state: ClusterState, release: Release, new_volumes: Mapping[str, str], other: _Owned
) -> Iterator[Conflict]:
    shorter, longer = sorted((state.application.name, other.application), key=len)
    if longer == certificates_group(shorter):
        text = f"the applications {shorter} and {longer} would share their files: give this one another name"
        yield Conflict(text, "")
    if derive_lease_tag(shorter) == derive_lease_tag(longer) and any(one.etcd for one in release.network.services):
        text = f"the applications {shorter} and {longer} would share their leases in etcd: give this one another name"
        yield Conflict(text, "")
    yield from _find_name_conflicts(release, other)
    yield from ports.find_conflicts(release, other.application, other.units, other.routes)
    yield from sharing.find_conflicts(release.network.routes, other.application, other.routes, state)
    for name in sorted(new_volumes.keys() & other.volumes):
        text = (
            f"service {new_volumes[name]} names the volume {name}, which belongs to the application"
            f" {other.application}: give it another name, or declare it as external (external: true, external_volumes)"
            " to share it"
        )
        yield Conflict(text, new_volumes[name], "volumes")


def find_conflicts(release: Release, state: ClusterState, pending: Pending) -> tuple[Conflict, ...]:
    """Return all that a release of the state's application wants, and others own."""
    volumes = _list_new_volumes(release, state)
    found = {one: one for other in _list_stored(state, volumes) for one in _compare(state, release, volumes, other)}
    for other in _list_pending(pending):
        why = f"; {other.application} keeps it at least until its release has ended, which 'flotilla ls' shows"
        for one in _compare(state, release, volumes, other):
            found.setdefault(one, replace(one, text=one.text + why))
    return tuple(found.values())
