# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What services and replicas are called: in the cluster, and for people. Pure."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable, Sequence
from typing import TYPE_CHECKING

from ..common.unit.name import instance_of, is_template
from .errors import CtlError

if TYPE_CHECKING:  # they take long to load
    from ..common.unit.records import Unit
    from .releases import ClusterState, Replica, StoredUnit

_NAME_MAX = 48


def service_name(application: str, service: str) -> str:
    """Return what a compose service is called in the cluster; a name that is too long ends with a hash of it."""
    name = f"{application}-{service}".lower()
    if len(name) <= _NAME_MAX:
        return name
    import hashlib  # only here: it takes long to load

    return f"{name[: _NAME_MAX - 7]}-{hashlib.sha256(name.encode()).hexdigest()[:6]}"


def short_name(application: str, service: str) -> str:
    """Return a service's name as its compose file has it."""
    return service.removeprefix(f"{application.lower()}-")


def name_replica(application: str, unit: str) -> str:
    """Return what people call a unit's replica, as docker compose does: ``web-2``, or ``web`` if it has no number.

    A unit of no application keeps its name.
    """
    return short_name(application, unit).rpartition(".")[0].replace("@", "-") if application else unit


def name_replicas(application: str, units: Iterable[str]) -> str:
    """Return the names of the replicas with these units, between commas."""
    return ", ".join(dict.fromkeys(name_replica(application, one) for one in units))


def name_in_cluster(unit: Unit) -> str:
    """Return what a unit's replica is called beside other applications, as ``web-2 of shop``; "" if it is none."""
    from .releases import SECTION

    application = next((one.value for one in unit.options if (one.section, one.name) == (SECTION, "Group")), "")
    return application and f"{name_replica(application, unit.name)} of {application}"


def with_replica_names(text: str, application: str, units: Collection[str]) -> str:
    """Return a reason of the scheduler or of systemd with the names of replicas in place of those of these units."""
    return re.sub(
        r"[\w@.-]+\.service", lambda one: name_replica(application, one[0]) if one[0] in units else one[0], text
    )


def explain_missing(application: str) -> str:
    """Return the error for an application that the cluster does not have."""
    return f"the cluster has no application {application}: deploy it with 'flotilla up', or see 'flotilla ls'"


def explain_unknown(application: str, word: str, known: Iterable[str]) -> str:
    """Return the error for a service that an application does not have; ``known`` are those that it has."""
    hint = "one with profiles is deployed only with --profile"
    return f"{application} has no service {word}; its services are: {', '.join(known) or 'none'} ({hint})"


def require_application(state: ClusterState) -> ClusterState:
    """Return the state of an application that the cluster has. Raises CtlError for any other."""
    if not state.application.releases:
        raise CtlError(explain_missing(state.application.name))
    return state


def require_history(state: ClusterState) -> ClusterState:
    """Return the state of an application that the cluster has, or that ``down`` has removed. Raises CtlError."""
    return state if state.removed else require_application(state)


def choose_services(state: ClusterState, words: Sequence[str]) -> list[str]:
    """Return the cluster's names of the services that these words mean; without words, of all. Raises CtlError."""
    application, known = state.application.name, list(dict.fromkeys(unit.service for unit in state.own_units))
    names = [service_name(application, word) for word in words]
    names = [word if word in known and name not in known else name for word, name in zip(words, names, strict=True)]
    for word, name in zip(words, names, strict=True):
        if name not in known:
            raise CtlError(explain_unknown(application, word, (short_name(application, one) for one in known)))
    return list(dict.fromkeys(names)) or known


def list_placed(state: ClusterState, word: str, index: int = 0) -> list[tuple[StoredUnit, Replica]]:
    """Return a service's replicas that have a machine, those that run first. Raises CtlError if there is none.

    :param index: the number of the only one that is wanted, or 0
    """
    (service,) = choose_services(state, [word])
    units = (one for one in state.own_units if one.service == service and one.claims.container)
    chosen = (one for one in units if not is_template(one.name) and (not index or instance_of(one.name) == str(index)))
    if places := [(unit, replica) for unit in chosen for replica in unit.replicas]:
        return sorted(places, key=lambda place: place[1].active != "active")
    which = f"replica {index}" if index else "replica"
    raise CtlError(f"service {word} has no {which} on a machine: see 'flotilla ps'")
