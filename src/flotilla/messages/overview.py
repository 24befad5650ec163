# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What people are shown of applications: the answers to ``GET /overview`` and ``/applications/NAME/figures``."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import field
from typing import NamedTuple

from ..common.lazy_dataclass import dataclass
from .verdict import Verdict
from .what_if import MachineLoss, WhatIf

#: How a run of a job stands. One that is cut was stopped, or its machine was lost, or nobody knows whether it began.
RUNNING, SUCCEEDED, FAILED, TIMED_OUT, CUT = "running", "succeeded", "failed", "timed out", "cut"

#: Seconds of one point of a day's figures, and how many a day has.
SLOT_SECONDS, SLOTS = 300, 288


@dataclass(frozen=True)
class JobRun:
    """A run of a job. Times are in seconds since the epoch, and ``status`` is the exit status of one that failed."""

    result: str
    began: int
    ended: int = 0
    status: int = 0
    machine: str = ""


@dataclass(frozen=True)
class ReplicaView:
    """A replica, a migration or a job.

    :ivar name: such as ``web-2``
    :ivar unit: what fleetctl calls it
    :ivar machine: its name; "" if it has none
    :ivar schedule: of a job, like ``last_run`` and ``next_run``, which is 0 if there is none
    """

    name: str
    service: str
    unit: str
    state: str
    machine: str = ""
    image: str = ""
    reason: str = ""
    schedule: str = ""
    last_run: JobRun | None = None
    next_run: int = 0


@dataclass(frozen=True)
class AddressView:
    """Where a service is published. ``target`` is the first port of its containers, and ``count`` how many follow."""

    service: str
    url: str
    host: str
    port: int
    target: int
    protocol: str = "tcp"
    count: int = 1


@dataclass(frozen=True)
class ReleaseView:
    """A line of the history. ``created`` is in seconds since the epoch; ``verdict`` is that in one word."""

    number: int
    state: str
    created: int = 0
    author: str = ""
    commit: str = ""
    summary: str = ""
    message: str = ""
    is_current: bool = False
    verdict: str = "open"
    evidence: str = ""
    needs_attention: bool = False


@dataclass(frozen=True)
class ApplicationView:
    """An application.

    :ivar releases: the newest first
    :ivar backup: when its newest backup was made, like ``standby`` in seconds since the epoch; 0 if none is known
    :ivar standby_verdict: whether a failover would work now; None if it asks for no standby
    :ivar verified: what verifications have shown, as in a ``VolumeStatus``
    :ivar has_data: whether it has volumes
    """

    name: str
    releases: tuple[ReleaseView, ...] = ()
    replicas: tuple[ReplicaView, ...] = ()
    addresses: tuple[AddressView, ...] = ()
    backup: int = 0
    standby: int = 0
    has_data: bool = False
    clone_of: str = ""
    standby_verdict: Verdict | None = None
    verified: Mapping[str, Verdict] = field(default_factory=dict)


@dataclass(frozen=True)
class MachineView:
    """A machine. ``state`` is ready, draining, drained (nothing is left on it), faulty or gone."""

    id: str
    name: str
    address: str
    state: str
    replicas: int = 0


@dataclass(frozen=True)
class Problem:
    """Something that needs attention.

    :ivar text: one sentence, with the fix
    :ivar summary: what viewers get in its place, as a program's output may hold a password
    :ivar is_wrong: whether something is down or unprotected now; else it is advice, on its way, or just over
    :ivar state: of the machine, member of etcd or replica that it is about, such as "gone"; else ""
    :ivar machine: an id; for a unit only if that runs on all machines
    """

    text: str
    summary: str = ""
    is_wrong: bool = False
    state: str = ""
    application: str = ""
    unit: str = ""
    machine: str = ""


@dataclass(frozen=True)
class Overview:
    """All applications with the cluster's ``problems``, or the one that was asked for.

    ``etcd`` says of each member whether it answers. ``lacks_alarms``: there is neither a command nor a heartbeat.
    ``what_if`` and ``drain`` are there only if the query has asked for them.
    """

    applications: tuple[ApplicationView, ...] = ()
    machines: tuple[MachineView, ...] = ()
    etcd: Mapping[str, bool] = field(default_factory=dict)
    problems: tuple[Problem, ...] = ()
    lacks_alarms: bool = False
    what_if: WhatIf | None = None
    drain: MachineLoss | None = None


NO_ALARMS = "Nobody would be told of a failure: set fleet_notify_command or fleet_heartbeat_url, and run site.yml"


class Usage(NamedTuple):
    """What a service's replicas have taken and done in a period. All can be added over machines.

    :ivar cpu: processors that they have kept busy on average
    :ivar memory: bytes on average, without the cache of files; 0 where the kernel does not count them
    :ivar requests: that the proxy has answered over HTTP, and ``errors`` those with a status from 500
    :ivar latency: the seconds until the beginning of each answer, added up
    """

    cpu: float = 0.0
    memory: float = 0.0
    restarts: float = 0.0
    requests: float = 0.0
    errors: float = 0.0
    latency: float = 0.0


class Day(NamedTuple):
    """Up to ``SLOTS`` points of :class:`Usage` in a row. They are packed: as objects they take 20 times the memory.

    :ivar first: the time at which the first begins, divided by ``SLOT_SECONDS``
    :ivar packed: their fields as little-endian floats of 32 bits, in base64
    """

    first: int = 0
    packed: str = ""


class Answers(NamedTuple):
    """The answers of a few seconds or minutes, which ended ``age`` seconds ago."""

    age: float
    requests: int
    errors: int


@dataclass(frozen=True)
class ServiceFigures:
    """Those of one service, on one machine or on all.

    :ivar now: ``cpu`` and ``memory`` of the last seconds, ``restarts`` of the last day, the others of the last minute
    :ivar total: since the machine's supervisor has begun to count; ``cpu`` in seconds
    :ivar answers: the recent ones in samples of seconds, the earlier ones of the day in points
    """

    now: Usage = Usage()
    total: Usage = Usage()
    day: Day = Day()
    answers: tuple[Answers, ...] = ()


@dataclass(frozen=True)
class Figures:
    """``silent`` has a sentence for each machine whose figures are missing."""

    services: Mapping[str, ServiceFigures] = field(default_factory=dict)
    silent: tuple[str, ...] = ()
