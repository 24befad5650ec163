# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Decides how many containers of a service may run at once, and how often. Pure.

:func:`decide` is the one place for that. The renderer writes its record into the service's units, and updates, moves,
drains, failovers, backups and reboots go by those.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from ..common.lazy_dataclass import dataclass
from ..common.unit.claim import Claims
from ..spec.replica import BY_PORTS, START_FIRST, STOP_FIRST
from ..spec.service import Retries, Service
from .claims import compute_claims


@dataclass(frozen=True)
class Runs:
    """How many containers of one replica or job may run at once, and how often.

    :ivar update_order: on its machine: START_FIRST, STOP_FIRST or BY_PORTS
    :ivar pause: what a plan says if it stops before its update, or ""
    :ivar starts_first_when_moved: whether it is up on its new machine before the old one stops it
    :ivar is_fenced: whether a machine that is cut off stops it before another one may start it
    :ivar restart: after which ends it runs again: always, on-failure or no
    :ivar retries: the limit of that; None for none
    """

    update_order: str
    pause: str
    starts_first_when_moved: bool
    is_fenced: bool
    restart: str
    retries: Retries | None


def decide(service: Service) -> Runs:
    """Return the record of a service that the planner has completed."""
    held = compute_claims(service)
    order, is_fenced = _choose_order(service, held), _needs_fence(service)
    restart = "no" if service.schedule else service.restart or ("no" if service.ends else "always")
    return Runs(
        update_order=order,
        pause=_explain_pause(service, held, order),
        starts_first_when_moved=not is_fenced and _may_overlap_when_moved(service, held),
        is_fenced=is_fenced,
        restart=restart,
        retries=None if restart == "no" else service.retries,
    )


def _is_only_writer_on_server(service: Service) -> bool:
    """Whether a replica writes to a volume that all machines reach, and that is not meant for several writers."""
    return any(
        (service.replicas or 1) == 1 or "%i" in mount.source
        for mount in service.config.volumes
        if not (mount.is_on_machine or mount.read_only or mount.source in service.concurrent_volumes)
    )


def _needs_fence(service: Service) -> bool:
    """Whether a second container elsewhere would do harm. A fence also stops it while etcd has no quorum."""
    if service.is_global:
        return False
    is_movable_job = service.ends and not (service.sticks or service.constraints.machine_id)
    is_asked = service.constraints.single or service.has_single_data or service.standby_seconds
    return bool(is_asked or is_movable_job or _is_only_writer_on_server(service))


def _find_obstacle(service: Service, held: Claims) -> str:
    """Return why two containers of a replica can never run side by side, or ""."""
    obstacles = {
        "it has a port of its machine": held.ports or held.host_network,
        "it shares a namespace with another service": "network" in service.namespaces or service.joined_by,
        "it has constraints.single": service.constraints.single,
        "it has a fixed MAC address": service.config.mac_address,
        "it writes to the volumes of another container": held.volumes_from,
    }
    return next((text for text, applies in obstacles.items() if applies), "")


def _may_be_singleton(service: Service) -> bool:
    """Whether it is one replica that declares no port, as a scheduler or a bot is, of which two must not run."""
    has_ports = service.config.ports or service.config.expose or service.announce or service.wait_for_ports
    return not has_ports and (service.replicas or 1) == 1


def _choose_order(service: Service, held: Claims) -> str:
    """Return the order in which a replica is updated on its machine: START_FIRST, STOP_FIRST or BY_PORTS."""
    if service.update_order:
        return service.update_order
    if _find_obstacle(service, held) or held.volumes:
        return STOP_FIRST
    return BY_PORTS if _may_be_singleton(service) else START_FIRST


def _may_overlap_when_moved(service: Service, held: Claims) -> bool:
    if service.ends or service.constraints.single or service.namespaces or service.joined_by or service.data:
        return False
    if held.has_data or held.host_network:
        return False
    return service.update_order == START_FIRST if service.update_order else not _may_be_singleton(service)


def _name_key(service: Service) -> str:
    return "deploy.update_config.order" if service.compose_config else "update_order"


def _explain_pause(service: Service, held: Claims, order: str) -> str:
    if order != STOP_FIRST:
        return "stops first if it listens on no port" if order == BY_PORTS else ""
    if service.update_order:
        return "stops first"
    if obstacle := _find_obstacle(service, held):
        return f"stops first, as {obstacle}"
    return f"stops first, as it writes to {', '.join(held.volumes)}"


def find_errors(services: Iterable[Service]) -> Iterator[str]:
    """Yield why services that the planner has completed cannot be updated in the order that they ask for."""
    for service in services:
        held = compute_claims(service)
        written = held.volumes
        for name in (one for one in service.concurrent_volumes if one not in written):
            hint = f"give one of {', '.join(written)}" if written else "remove the key"
            yield f"service {service.name}: concurrent_volumes holds {name}, which it does not write to: {hint}"
        if service.update_order != START_FIRST:
            continue
        asked = f"service {service.name}: {_name_key(service)} is {START_FIRST}"
        if obstacle := _find_obstacle(service, held):
            yield f"{asked}, but {obstacle}: write {STOP_FIRST}"
        elif unsafe := [name for name in written if name not in service.concurrent_volumes]:
            key = "concurrent_volumes under x-flotilla" if service.compose_config else "concurrent_volumes"
            yield (
                f"{asked}, so two containers would write to {', '.join(unsafe)} at once: write {STOP_FIRST}, or if that"
                f" is safe (uploads, but no database), list it in {key}"
            )
