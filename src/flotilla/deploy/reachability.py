# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Has machines try connections for a client: to addresses of an application where no verdict has fresh results."""

from __future__ import annotations

import math
import time
from collections.abc import Collection, Iterable, Sequence
from contextlib import suppress
from dataclasses import replace

from ..client.applications import Cluster
from ..messages.connections import AddressReport, Attempt, Firewall, Result
from ..messages.errors import CtlError
from ..messages.machine_calls import Connect, IdentifyFirewall
from ..messages.machine_requests import MachineRequest
from ..messages.releases import ClusterState, Release
from ..plan.addresses import list_addresses, order_machines
from ..plan.reachability import AddressTrial, find_lost, format_key, list_advice, list_answered
from ..spec.deployment import Deployment
from ..spec.order import find_needed

#: Seconds that an address has to answer again, and between two tries. No watch has given its service time to warm up.
RETURN_SECONDS, PAUSE_SECONDS = 60.0, 2.0


def connect(cluster: Cluster, attempts: Sequence[Attempt]) -> dict[int, Result]:
    """Have machines make these attempts. Returns the results by index; a silent machine gives none. Raises CtlError."""
    request = MachineRequest.of(Connect(tuple(attempts)), machines=sorted({one.machine for one in attempts}))
    return {one.index: one for report in (cluster.ask(request) if attempts else ()) for one in report.get(Connect)}


def identify_firewalls(cluster: Cluster, machines: Iterable[str]) -> dict[str, Firewall]:
    """Return the firewall of each machine with one of these ids that tells."""
    with suppress(CtlError):  # the advice is less precise then
        if ids := sorted({*machines}):
            reports = cluster.ask(MachineRequest.of(IdentifyFirewall(), machines=ids))
            return {one.machine: one.get(IdentifyFirewall) for one in reports if not one.failure}
    return {}


def _try(cluster: Cluster, release: Release, state: ClusterState) -> AddressTrial:
    release = replace(release, undo_network=state.own_network)
    trial, results = AddressTrial(release, state.machines, state.application.base[0], state.own_units), {}
    with suppress(CtlError):  # the release is up all the same, and each report says that nothing was tried
        results = connect(cluster, trial.attempts)
    trial.record(results)
    return trial


def try_addresses(cluster: Cluster, release: Release, before: ClusterState) -> list[AddressReport]:
    """Return a report on each address of a release that is up."""
    trial = _try(cluster, release, before)
    return trial.conclude(identify_firewalls(cluster, trial.list_suspect_machines()))


def _list_unable(state: ClusterState) -> set[str]:
    """Return the services that depend on one that the user has stopped."""
    services = (Deployment.from_json(state.release.description) or Deployment("")).services
    running = {unit.service for unit in state.own_units if unit.state == "launched"}
    return {service.name for service in services if not running.issuperset(find_needed(service, services))}


def await_addresses(
    cluster: Cluster, application: str, units: Collection[str] | None = None, seconds: float = math.inf
) -> list[str]:
    """Return when the addresses of services that were started again answer, by the rule for a release.

    Raises CtlError for one that has answered before. Returns a warning for each other one that does not, as it may be
    closed on purpose, and for one whose service depends on a stopped one.

    :param units: the names of those that were started; None for all of the application
    :param seconds: what is left of the caller's time
    """
    end = time.monotonic() + min(seconds, RETURN_SECONDS)
    while True:
        state = cluster.state(application)
        started = [unit for unit in state.own_units if units is None or unit.name in units]
        trial = _try(cluster, state.release, state)
        tried = list(zip(trial.addresses, trial.conclude({}), strict=True))
        unable = _list_unable(state)
        able = [unit for unit in started if unit.service not in unable]
        lost = find_lost(able, tried, list_answered(state.application, trial.addresses))
        if not lost:
            keys = {format_key(address.route) for address in trial.addresses}
            return [report.message for report in find_lost(started, tried, keys)]
        if time.monotonic() >= end:
            advice = list_advice(trial.conclude(identify_firewalls(cluster, trial.list_suspect_machines())))
            texts = "; ".join(f"{report.message}, and did before" for report in lost[:3])
            raise CtlError("\n  ".join([f"The replicas of {application} are started, but {texts}", *advice]))
        time.sleep(PAUSE_SECONDS)


def await_addresses_after_move(cluster: Cluster, application: str, seconds: float = math.inf) -> list[str]:
    """Do as :func:`await_addresses` when what has moved is up: a replica that is down then has another reason."""
    up = {unit.name for unit in cluster.state(application).own_units if unit.up}
    return await_addresses(cluster, application, up, seconds)


def list_untried(release: Release, before: ClusterState) -> list[AddressReport]:
    """Return the addresses that a release would have, for a dry run."""
    addresses = list_addresses(release, order_machines(before.machines, 0), before.own_units)
    return [
        AddressReport(one.service, one.url, None, f"{one.service} would be published at {one.url}") for one in addresses
    ]
