# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Asks the cluster for a plan and a release, and follows that until it is up or has failed."""

from __future__ import annotations

import contextlib
import getpass
import json
import math
import os
import socket
import time
from collections.abc import Callable, Sequence
from dataclasses import replace

from ..client.applications import Cluster
from ..client.standbys import await_standbys, find_standbys
from ..common import codec
from ..messages.errors import CtlError, RejectedError, UnreachableError
from ..messages.losses import Loss
from ..messages.machine_calls import decode_results
from ..messages.releases import DEPLOYED, MONITORING, Application, ReleaseStatus
from ..messages.service_names import name_replicas
from ..plan.addresses import ADDRESS_SECONDS
from ..plan.network_faults import list_faults, list_suspects
from ..plan.release import ReleasePlan
from ..spec.request import REQUEST_MAX, ReleaseRequest
from .errors import RefusedError, ReleaseFailedError, VerdictError
from .reachability import identify_firewalls

#: Seconds for which the cluster may be unreachable while a release is followed, as when a leader has died.
PATIENCE = 60.0
#: Seconds for which units may be down after their volumes have got snapshots.
START_SECONDS = 300.0


class Observer:
    """Is told what a deployment does, to show it to a person. This one shows nothing."""

    wants_progress = False
    """Whether to call :meth:`progress` for each replica that comes up, and not only for each state of the release."""

    def note(self, text: str) -> None:
        """Something is begun that may take long, such as a pull."""

    def warn(self, text: str) -> None:
        """Something may not be as the user thinks."""
        self.note(f"warning: {text}")

    def confirm(self, questions: Sequence[str]) -> None:
        """Return if a person agrees to what these sentences say. Raises CtlError."""
        raise RefusedError([*questions, "Agree to that with --yes, or with force: true in a playbook"])

    def accept(self, losses: Sequence[Loss]) -> None:
        """Return if a person accepts these losses. Raises CtlError."""
        raise RefusedError(loss.explain_refusal() for loss in losses)

    def planned(self, plan: ReleasePlan) -> None:
        """The preflight has passed, and these changes are about to be made."""

    def progress(self, status: ReleaseStatus) -> None:
        """The release has come further."""


def local_author() -> str:
    """Return ``USER@HOST`` of this process, for the history."""
    try:
        user = os.environ.get("SUDO_USER") or getpass.getuser()
    except (KeyError, OSError):  # a container may run with an id that has no name
        user = str(os.getuid())
    return f"{user}@{socket.gethostname()}"


def check_unlocked(application: Application) -> None:
    """Raise RefusedError if a release is changing the application's units now."""
    if holder := application.lock_holder:
        raise RefusedError([holder.in_progress(application.name)])


def fetch_plan(cluster: Cluster, application: str, request: ReleaseRequest) -> ReleasePlan:
    """Return what the cluster would do for a request, or why it would refuse it. Raises CtlError."""
    body = codec.encode(request)
    if (size := len(json.dumps(body))) > REQUEST_MAX:
        limit = f"{size // 2**20} MiB when they are sent, and {REQUEST_MAX // 2**20} are allowed"
        raise RefusedError([f"the files of {application} take {limit}: put the large ones into an image or a volume"])
    plan = cluster.plan(application, body, ReleasePlan)
    return replace(plan, reports=tuple(map(decode_results, plan.reports)))


def accept_losses(request: ReleaseRequest, plan: ReleasePlan, observer: Observer) -> ReleaseRequest:
    """Return a request that accepts all losses of its plan, once a person has. Raises CtlError."""
    if losses := plan.list_unaccepted(request.policy):
        observer.accept(losses)
    names = (*request.policy.accept_losses, *(loss.name for loss in losses))
    return replace(request, policy=replace(request.policy, accept_losses=names))


def submit(cluster: Cluster, application: str, request: ReleaseRequest) -> tuple[Application, int]:
    """Have the cluster make a release. Returns the history and the release's number. Raises CtlError."""
    try:
        history = cluster.submit(application, codec.encode(request))
    except RejectedError as error:
        raise RefusedError([str(error)]) from None
    except UnreachableError as error:
        raise UnreachableError(
            f"{error}. The release may have been stored or not: run the same command again"
        ) from None
    return history, next(one.number for one in history.releases if one.token == request.token)


def _news(cluster: Cluster, history: Application, status: ReleaseStatus, with_progress: bool) -> Application:
    end = time.monotonic() + PATIENCE
    while True:
        try:
            return cluster.news(history, status, with_progress)
        except UnreachableError as error:
            if time.monotonic() > end:
                raise UnreachableError(
                    f"{error}. The cluster finishes release {status.number} or rolls it back by itself: see"
                    f" 'flotilla -p {history.name} history'"
                ) from None
        time.sleep(1)


def until_ended(
    cluster: Cluster, history: Application, number: int, observer: Observer, wait: bool
) -> ReleaseStatus | None:
    """Return a release's status once it has ended, or without ``wait`` is up; None if the application is gone."""
    while status := history.release(number):
        observer.progress(status)
        if status.has_failed or status.state == DEPLOYED or (status.state == MONITORING and not wait):
            return status
        history = _news(cluster, history, status, observer.wants_progress)
    if history.releases:
        raise CtlError(f"release {number} of {history.name} was replaced by a newer one: see 'flotilla history'")
    return None


def follow(cluster: Cluster, history: Application, number: int, observer: Observer, wait: bool) -> ReleaseStatus | None:
    """Follow a release as :func:`until_ended` does, and then until all machines lead to what runs.

    Raises ReleaseFailedError if it has failed, and VerdictError if it stays deployed but needs attention.
    """
    status = until_ended(cluster, history, number, observer, wait)
    if status and status.state != DEPLOYED:  # else the leader has waited for them
        with contextlib.suppress(CtlError):  # the release's state is what the user has to be told
            cluster.network(history.name)
    if status and status.has_failed:
        # at worst the cluster keeps a notice about what the user is told now
        with contextlib.suppress(CtlError):
            cluster.acknowledge(history.name, number)
        raise ReleaseFailedError(history.name, status)
    if status and status.needs_attention:
        raise VerdictError(history.name, status)
    return status


def await_network(cluster: Cluster, application: str) -> None:
    """Return when the names and routes of all machines lead to the replicas that are up now. Raises CtlError."""
    end = time.monotonic() + ADDRESS_SECONDS
    while True:
        state, reports = cluster.network(application)
        firewalls = identify_firewalls(cluster, list_suspects(reports))
        if not (faults := list_faults(application, state.own_network, state.machines, reports, firewalls)):
            return
        if time.monotonic() >= end:
            raise CtlError(f"The replicas are up, but {'; '.join(faults[:3])}")
        time.sleep(0.5)


def await_standby(cluster: Cluster, application: str, note: Callable[[str], None], seconds: float = math.inf) -> None:
    """Return when an application has the standby that it asks for, if any, and is up. Raises CtlError."""
    for warning in await_standbys(lambda: find_standbys(cluster.volume_statuses(), application), note, seconds):
        note(f"warning: {warning}")
    # they are restarted when their volumes enter the pool
    own = (one for one in cluster.volume_statuses() if one.volume.application == application and one.standby)
    units, end = {name for one in own if one.present for name in one.units}, time.monotonic() + START_SECONDS
    while down := [one.name for one in cluster.state(application).own_units if one.name in units and not one.up]:
        if time.monotonic() > end:
            hint = f"{name_replicas(application, down)} has not come up again: see 'flotilla ps'"
            raise CtlError(f"{application} has its standby copy, but {hint}")
        time.sleep(0.3)
    await_network(cluster, application)
