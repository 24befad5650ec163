# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Asks the cluster for backups, restores and verifications, and follows them: for ``flotilla`` and Ansible."""

from __future__ import annotations

import math
import os
import time
from collections.abc import Callable, Iterable
from dataclasses import replace
from functools import partial
from typing import TypeVar

from ..client.applications import Cluster
from ..messages.errors import CtlError, UnreachableError
from ..messages.protection import RESTORE, VOLUME, Operation, OperationRequest, RestorePlan
from ..messages.times import time_text
from ..messages.volumes import BACKUP, STANDBY
from .follow import PATIENCE, await_network, await_standby

T = TypeVar("T")

GOES_ON = "The cluster finishes what it has begun, and starts what it has stopped: see 'flotilla volume ls'"


class Deadline:
    """The end of a module's option ``timeout``, after which the cluster goes on without the client; None for never."""

    def __init__(self, seconds: float | None = None) -> None:
        if seconds is not None and not 0 < seconds < math.inf:
            raise CtlError(f"timeout is {seconds:g}; give seconds greater than 0")
        self._end = time.monotonic() + (seconds or math.inf)

    @property
    def left(self) -> float:
        """Seconds until then."""
        return self._end - time.monotonic()

    def check(self, what: str) -> None:
        """Raise CtlError, with a sentence that begins so, if the time is over."""
        if time.monotonic() > self._end:
            raise CtlError(f"{what}; the cluster goes on with it: raise timeout")


def make_request(application: str, kind: str) -> OperationRequest:
    """Return a request with a new token."""
    return OperationRequest(application, kind, os.urandom(8).hex())


def make_restore_request(application: str, source: str, until: float, volumes: Iterable[str]) -> OperationRequest:
    """Return the request for a restore. Raises ValueError for a time with a source that is no backup.

    :param source: BACKUP, STANDBY, a name from ``volume ls``, or "" for the cluster's choice
    """
    origin = source if source in ("", BACKUP, STANDBY) else VOLUME
    if until and origin not in ("", BACKUP):
        raise ValueError("only backups have several times")
    request = replace(make_request(application, RESTORE), origin=origin, until=until, volumes=tuple(volumes))
    return replace(request, source=source) if origin == VOLUME else request


def fetch_restore_plan(cluster: Cluster, request: OperationRequest) -> RestorePlan:
    """Return what a restore or a copy would do. Raises CtlError."""
    return cluster.begin_operation(replace(request, dry_run=True)).plan


def read_patiently(read: Callable[[], T], deadline: Deadline, pending: str) -> T:
    """Return the answer to a request about work in progress. A fleetd may be away for a while, as when a leader dies.

    :param pending: what has not happened yet, for the error after the deadline
    """
    end = time.monotonic() + PATIENCE
    while True:
        deadline.check(pending)
        try:
            return read()
        except UnreachableError as error:
            if time.monotonic() > end:
                raise UnreachableError(f"{error}. {GOES_ON}") from None
        time.sleep(1)


def _follow(cluster: Cluster, operation: Operation, deadline: Deadline, tell: Callable[[str], None]) -> Operation:
    revision, told = 0, ""
    while not operation.ended:
        if operation.progress not in ("", told):
            tell(told := operation.progress)
        read = partial(cluster.read_protection, operation.application, revision)
        record = read_patiently(read, deadline, f"the {operation.kind} has not ended yet")
        interrupted = replace(operation, ended=1, error="a restore or a failover has interrupted it: try again")
        operation, revision = record.find(operation.token) or interrupted, record.revision
    return operation


def _tell_nothing(_text: str) -> None:
    pass


def run_operation(
    cluster: Cluster, request: OperationRequest, deadline: Deadline, tell: Callable[[str], None] = _tell_nothing
) -> Operation:
    """Have the cluster carry out an operation, after any that runs, and return it. Raises CtlError.

    :param tell: gets each step
    """
    while (operation := cluster.begin_operation(request)).token != request.token:
        tell(f"Waiting for the end of the operation {operation.kind}, which began at {time_text(operation.begun)}")
        _follow(cluster, operation, deadline, _tell_nothing)
    operation = _follow(cluster, operation, deadline, tell)
    try:
        if operation.error:
            raise CtlError(operation.error)
        if operation.application and operation.kind == RESTORE:  # no standby copy is of the new data
            await_standby(cluster, operation.application, tell, deadline.left)
        elif operation.application and operation.kind == BACKUP:  # it may have restarted services
            await_network(cluster, operation.application)
        # a verification without a check has done all that was asked, and its result says what that has not shown
        if operation.kind in (BACKUP, RESTORE) and operation.verdict and not operation.verdict.is_proved:
            raise CtlError(f"The {operation.kind} is not proved, as {operation.verdict.evidence}")
    except CtlError as error:
        raise CtlError("\n".join([*operation.result, str(error)])) from None
    return operation
