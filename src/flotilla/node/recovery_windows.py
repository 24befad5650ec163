# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Keeps what gives any second of the last day: some of a standby's snapshots, as bases, and the logs that follow.

A base outlives its snapshot, and a failover or a restore too, so that another time can be tried. The logs stay for as
long as a base needs them (:func:`.received_logs.prune`). All functions raise CtlError and OSError.
"""

from __future__ import annotations

import contextlib
import json
import math
import shutil
import time
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import field, replace
from itertools import groupby, takewhile, zip_longest
from pathlib import Path
from typing import NamedTuple

from ..common import codec
from ..common.atomic_file import write_atomic
from ..common.lazy_dataclass import dataclass
from ..messages.errors import CtlError
from ..messages.recovery_windows import RecoveryWindow
from ..messages.times import time_text
from ..messages.volume_calls import SurveyWindows, WindowReport
from . import pool, received_logs
from .databases import postgres_wal
from .pool import Base

#: Seconds that the windows reach back, and the least between two bases: a recovery replays the log between them.
KEPT_SECONDS, BASE_SECONDS = 86400, 600
#: The bases and logs of all applications take at most one in so many bytes of the pool's disk.
SHARE = 10
#: How often a log is read, as its receiver may complete a segment or a record meanwhile.
READINGS = 3


@dataclass(frozen=True)
class Reach:
    """What is known of the end of a log.

    :ivar until: it has every acknowledged commit from before this time
    :ivar segments: by volume, the name of the last segment that it had by then
    :ivar is_final: whether nothing more arrives, unless the stream is resumed
    """

    until: float = 0.0
    segments: Mapping[str, str] = field(default_factory=dict)
    is_final: bool = False


class Stretch(NamedTuple):
    """A base, the time until which it is the newest one that its log continues, and the bytes that go with it."""

    base: Base
    until: float
    size: int


def _locate_log(base: Base) -> Path:
    return received_logs.locate(base.content.application, base.content.log)


def _read_reach(base: Base) -> Reach:
    try:
        return codec.decode(Reach, json.loads((_locate_log(base) / ".reach").read_bytes()))
    except (FileNotFoundError, ValueError):  # nothing is known yet, or a power cut has taken it
        return Reach()


def _list_stretches(bases: Sequence[Base]) -> Iterator[Stretch]:
    """Yield one for each of an application's bases."""
    segments = {log: received_logs.measure_segments(log) for log in set(map(_locate_log, bases))}
    for base, later in zip_longest(bases, bases[1:]):
        end = later.taken if later and later.content.log == base.content.log else math.inf
        size = sum(size for written, size in segments[_locate_log(base)] if base.taken < written <= end)
        until = end if end < math.inf else max(base.taken, _read_reach(base).until)
        yield Stretch(base, until, size + (later.changed if later else 0))


def compute_budget(total: int, room: int, used: int) -> int:
    """Return the bytes that logs may take on a disk; -1 if its reserve is in use. As many stay free as are kept. Pure.

    :param total: the bytes of the disk
    :param room: those that are free beside its reserve
    """
    return min(total // SHARE, (room + used) // 2) if room > 0 else -1


def choose_expired(applications: Collection[Sequence[Stretch]], now: float, total: int, room: int) -> list[Base]:
    """Return the bases that are too old, or beyond the budget: the oldest of whichever application takes most. Pure."""

    def measure(stretches: Sequence[Stretch]) -> int:
        return sum(one.size for one in stretches)

    budget = compute_budget(total, room, sum(map(measure, applications)))
    old = [list(takewhile(lambda one: one.until < now - KEPT_SECONDS, own)) for own in applications]
    expired = [one.base for own in old for one in own]
    kept = [list(own[len(gone) :]) for own, gone in zip(applications, old, strict=True)]
    while any(kept) and sum(map(measure, kept)) > budget:
        expired.append(max(filter(None, kept), key=measure).pop(0).base)
    return expired


def _expire() -> None:
    """Remove the bases of all applications that have to go, and their part of the logs. The pool has to be locked."""
    if not (bases := pool.read_bases()):
        return
    stretches = [list(_list_stretches([*own])) for _name, own in groupby(bases, lambda one: one.content.application)]
    expired = choose_expired(stretches, time.time(), shutil.disk_usage(pool.POOL).total, pool.measure_room(pool.POOL))
    pool.delete_bases(kept=[base for base in bases if base not in expired])
    for application in {base.content.application for base in expired}:
        received_logs.prune(application)
    if expired:
        pool.trim()


def keep(snapshot: pool.Snapshot, taken: float) -> None:
    """Make a base of a snapshot that has arrived, if a log continues it and the last one is not as good.

    :param taken: a time by the clock of the databases at which the snapshot had been made
    """
    base, content = Base(snapshot.content, snapshot.folders, taken), snapshot.content
    if not (content.log and taken and _locate_log(base).exists()):
        return
    with pool.lock(pool.POOL):
        for last in pool.read_bases(content.application)[-1:]:
            # a base from after a migration spares a restore its repetition
            is_same = (last.content.log, last.content.migrations) == (content.log, content.migrations)
            if is_same and 0 <= taken - last.taken < BASE_SECONDS:
                return
            base = replace(base, changed=sum(change[2] for change in pool.list_changes(last.path, snapshot.path)))
        pool.take_snapshot(snapshot.path, base.path.name)
        base.write()
        _expire()


def remove(application: str) -> None:
    """Remove all bases of an application."""
    with pool.lock(pool.POOL):
        pool.delete_bases(received_logs.check_name(application))


def _find_last_commit(log: Path, start: int, data: Path) -> float:
    last = 0.0
    with contextlib.suppress(CtlError):  # the window ends before the damage
        for commit in postgres_wal.read_commits(log, start, data):
            last = commit.time
    return last


def _update_reach(newest: Base, synchronous: int, now: float) -> Reach:
    """Return how far the log of a base reaches, and note that. The other arguments are as in ``SurveyWindows``."""
    known, logs = _read_reach(newest), list(received_logs.list_logs(newest, newest.path))
    running = [
        received_logs.is_received(newest.content.application, newest.content.log, log.name) for log, *_rest in logs
    ]
    if not logs or (known.is_final and not any(running)):
        return known
    if not any(running):
        until = min(_find_last_commit(log, origin.start, data) for log, origin, data in logs)
    elif all(running) and newest.content.log == synchronous:
        until = now
    else:
        return known
    segments = {
        log.name: max(postgres_wal.name_last_segment(log), known.segments.get(log.name, "")) for log, *_rest in logs
    }
    reach = Reach(max(until, known.until), segments, is_final=not any(running))
    with pool.lock(folder := _locate_log(newest)):  # a plan may rest on what a later call has noted meanwhile
        noted = replace(reach, until=max(reach.until, _read_reach(newest).until))
        write_atomic(folder / ".reach", json.dumps(codec.encode(noted)))
    return reach


def survey(call: SurveyWindows) -> WindowReport:
    if not pool.read_bases(received_logs.check_name(call.application)):
        return WindowReport()
    with pool.lock(pool.POOL):
        _expire()
        bases = pool.read_bases(call.application)
    # the others are of earlier data, which had the same names
    bases = [base for base in bases if {*base.content.ids.values()} & {"", *call.ids}]
    report = WindowReport()
    for number, group in groupby(bases, lambda one: one.content.log):
        own = list(group)
        reach = _update_reach(own[-1], call.synchronous, call.now)
        window = RecoveryWindow(int(own[0].taken), int(reach.until) - 1, tuple(sorted(reach.segments)))
        if window.first <= call.second <= window.last:
            base = next(one for one in reversed(own) if int(one.taken) <= call.second)
            report = replace(report, base=base.content, volumes=window.volumes)
        if number == call.synchronous and reach.until >= call.now:
            report = replace(report, windows=(*report.windows, replace(window, last=0)))
        elif window.first <= window.last:
            report = replace(report, windows=(*report.windows, window))
    return report


def find_base(application: str, name: str) -> Base:
    """Return the base that was made of the snapshot with this name."""
    if found := [base for base in pool.read_bases(application) if base.content.name == name]:
        return found[0]
    raise CtlError(f"no longer keeps that time of {application}: see 'flotilla volume inspect'")


def add_commits(log: Path, start: int, data: Path, second: int, readings: int = READINGS) -> None:
    """Give a data directory a log until the end of a second.

    It ends with the last commit of then, and not before the next: DROP DATABASE takes effect before its own.
    """
    try:
        earlier = takewhile(lambda commit: commit.time < second + 1, postgres_wal.read_commits(log, start, data))
        if end := max((commit.end for commit in earlier), default=0):
            postgres_wal.add_log(log, start, data, end)
            postgres_wal.require_recovery(data)
    except (CtlError, FileNotFoundError):
        if readings == 1:
            raise
        add_commits(log, start, data, second, readings - 1)


def roll_forward(base: Base, copy: Path, second: int) -> None:
    """Give a writable copy of a base the commits until the end of a second. The receivers may go on meanwhile."""
    reach, logs = _read_reach(base), {one[0].name: one for one in received_logs.list_logs(base, copy)}
    said = f"cannot bring {base.content.application} to {time_text(second)}"
    if not base.taken < second + 1 <= reach.until:
        raise CtlError(f"{said}, which its log does not reach: see 'flotilla volume inspect'")
    stretches = _list_stretches(pool.read_bases(base.content.application))
    pool.require_room(copy, sum(one.size for one in stretches if one.base == base))
    try:
        for volume, segment in reach.segments.items():
            if volume not in logs or postgres_wal.name_last_segment(logs[volume][0]) < segment:
                raise CtlError(f"the log of {volume} has lost its end")
            log, origin, data = logs[volume]
            add_commits(log, origin.start, data, second)
    except (CtlError, FileNotFoundError) as error:
        raise CtlError(f"{said}, as {error}: give another time, or take a backup") from None
