# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Has machines try connections for a client: to addresses of an application where no verdict has fresh results."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from contextlib import suppress
from dataclasses import replace

from ..client.applications import Cluster
from ..messages.connections import AddressReport, Attempt, Firewall, Result
from ..messages.errors import CtlError
from ..messages.machine_calls import Connect, IdentifyFirewall
from ..messages.machine_requests import MachineRequest
from ..messages.releases import ClusterState, Release
from ..plan.addresses import list_addresses, order_machines
from ..plan.reachability import AddressTrial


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


def try_addresses(cluster: Cluster, release: Release, before: ClusterState) -> list[AddressReport]:
    """Return a report on each address of a release that is up."""
    release = replace(release, undo_network=before.own_network)
    trial, results = AddressTrial(release, before.machines, before.application.base[0]), {}
    with suppress(CtlError):  # the release is up all the same, and each report says that nothing was tried
        results = connect(cluster, trial.attempts)
    trial.record(results)
    return trial.conclude(identify_firewalls(cluster, trial.list_suspect_machines()))


def list_untried(release: Release, before: ClusterState) -> list[AddressReport]:
    """Return the addresses that a release would have, for a dry run."""
    addresses = list_addresses(release, order_machines(before.machines, 0))
    return [
        AddressReport(one.service, one.url, None, f"{one.service} would be published at {one.url}") for one in addresses
    ]
