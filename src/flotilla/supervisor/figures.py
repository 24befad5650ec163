# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Counts what each service takes and does on this machine, and keeps that for a day. It needs 7 KiB a service."""

from __future__ import annotations

import asyncio
import base64
import csv
import json
import logging
import time
from array import array
from collections import Counter, deque
from collections.abc import Callable, Iterable, Mapping
from contextlib import suppress
from pathlib import Path

from ..common.atomic_file import write_atomic
from ..messages.figures import ReadFigures, add_usages, pack_day
from ..messages.overview import SLOT_SECONDS, SLOTS, Answers, Figures, ServiceFigures, Usage
from . import host
from .network import proxy
from .network.leases import Lease

log = logging.getLogger(__name__)

SAMPLE_SECONDS = 5.0
#: Seconds for which samples of answers are kept, beside the points of the day.
RECENT_SECONDS = 3 * SLOT_SECONDS
CGROUPS = Path("/sys/fs/cgroup")
_WIDTH = len(Usage._fields)
#: Without hrsp_other, which has the responses to our own probes.
_STATUSES = ("hrsp_1xx", "hrsp_2xx", "hrsp_3xx", "hrsp_4xx", "hrsp_5xx")


def _read_key(path: Path, key: str) -> int:
    return int(dict(line.split() for line in path.read_text("ascii").splitlines())[key])


def read_cgroup(pid: int, container: str) -> tuple[float, int]:
    """Return a container's seconds of a processor and its bytes of memory, as ``docker stats`` counts them.

    Each is 0 if the kernel does not count it. Raises OSError if the container has ended.
    """
    lines = (line.split(":", 2) for line in (host.PROCESSES / f"{pid}/cgroup").read_text("utf-8").splitlines())
    # its first process may have moved into a group below the container's
    ours = ((names, path, path.find("/", path.index(container))) for _id, names, path in lines if container in path)
    groups = {name: path[1:] if end < 0 else path[1:end] for names, path, end in ours for name in names.split(",")}
    seconds, memory = 0.0, 0
    with suppress(OSError, KeyError):
        if "cpuacct" in groups and (path := CGROUPS / "cpuacct" / groups["cpuacct"]).exists():  # version 1
            seconds = int((path / "cpuacct.usage").read_bytes()) / 1e9
        else:
            seconds = _read_key(CGROUPS / groups[""] / "cpu.stat", "usage_usec") / 1e6
    with suppress(OSError, KeyError):
        if "memory" in groups and (path := CGROUPS / "memory" / groups["memory"]).exists():
            used, cache = (path / "memory.usage_in_bytes").read_bytes(), "total_inactive_file"
        else:
            used, cache = ((path := CGROUPS / groups[""]) / "memory.current").read_bytes(), "inactive_file"
        memory = max(int(used) - _read_key(path / "memory.stat", cache), 0)
    return seconds, memory


class Counts:
    """Turns HAProxy's counters into what has been added since the last look. Pure."""

    def __init__(self) -> None:
        self._process: str | None = None
        self._seen: dict[str, tuple[int, int]] = {}

    def take(self, process: str, table: str, services: Mapping[str, str]) -> dict[str, Usage]:
        """Return the new answers by service.

        :param process: differs after a reload, which begins to count anew
        :param table: of ``show stat`` for backends
        :param services: by the names of their backends
        """
        is_first, before = self._process is None, self._seen if process == self._process else {}
        self._process, self._seen, found = process, {}, dict[str, Usage]()
        for row in csv.DictReader(table.splitlines()):
            name = row.get("# pxname", "")
            if name in services and row["mode"] == "http":
                counts = self._seen[name] = sum(int(row[key] or 0) for key in _STATUSES), int(row["hrsp_5xx"] or 0)
                requests, errors = (now - then for now, then in zip(counts, before.get(name, (0, 0)), strict=True))
                if requests > 0 and not is_first:  # an earlier supervisor has counted those
                    # HAProxy has only the mean of the last 1,024
                    new = Usage(requests=requests, errors=errors, latency=requests * int(row["rtime"] or 0) / 1000)
                    found[services[name]] = add_usages([found.get(services[name], Usage()), new])
        return found


class Series:
    """The figures of one service. Times of ``recent`` are monotonic. Pure."""

    def __init__(self) -> None:
        self.points, self.slot = array("f", bytes(4 * _WIDTH * SLOTS)), 0
        self.recent: deque[tuple[float, int, int, float]] = deque()
        self.last = self.total = Usage()

    def advance(self, slot: int) -> None:
        """Make a slot the newest, and empty those that it replaces. A clock that goes back adds to the newest."""
        if slot < self.slot - 12:  # it was set back by more than an hour, so the points have the wrong times
            self.slot = 0
        for one in range(max(self.slot + 1, slot - SLOTS + 1), slot + 1):
            self.points[one % SLOTS * _WIDTH : (one % SLOTS + 1) * _WIDTH] = array("f", Usage())
        self.slot = max(self.slot, slot)

    def add(self, sample: Usage, seconds: float, moment: float) -> None:
        """Add what was measured over so many seconds up to a moment."""
        share = seconds / SLOT_SECONDS
        for index, value in enumerate(sample._replace(cpu=sample.cpu * share, memory=sample.memory * share)):
            self.points[self.slot % SLOTS * _WIDTH + index] += value
        self.last, self.total = sample, add_usages([self.total, sample._replace(cpu=sample.cpu * seconds, memory=0)])
        if sample.requests:
            self.recent.append((moment, int(sample.requests), int(sample.errors), sample.latency))
        while self.recent and self.recent[0][0] < moment - RECENT_SECONDS:
            self.recent.popleft()

    def list_points(self) -> dict[int, Usage]:
        starts = ((slot, slot % SLOTS * _WIDTH) for slot in range(self.slot - SLOTS + 1, self.slot + 1))
        return {slot: Usage(*values) for slot, at in starts if any(values := self.points[at : at + _WIDTH])}

    def describe(self, moment: float, now: float, with_day: bool, with_answers: bool) -> ServiceFigures:
        """Return the figures at a monotonic moment, which is ``now`` in seconds since the epoch."""
        minute = add_usages(Usage(0, 0, 0, *sample) for at, *sample in self.recent if at > moment - 60)
        restarts = sum(self.points[Usage._fields.index("restarts") :: _WIDTH])
        points = self.list_points() if with_day or with_answers else {}
        ages = ((now - (slot + 1) * SLOT_SECONDS, one) for slot, one in points.items() if one.requests)
        answers = [Answers(age, int(one.requests), int(one.errors)) for age, one in ages if age > RECENT_SECONDS]
        answers += [Answers(moment - at, requests, errors) for at, requests, errors, _latency in self.recent]
        # the newest point is a mean over seconds of which some have yet to come
        passed = max(now / SLOT_SECONDS - self.slot, SAMPLE_SECONDS / SLOT_SECONDS)
        if self.slot in points and passed < 1:
            newest = points[self.slot]
            points[self.slot] = newest._replace(cpu=newest.cpu / passed, memory=newest.memory / passed)
        return ServiceFigures(
            minute._replace(cpu=self.last.cpu, memory=self.last.memory, restarts=restarts),
            self.total,
            pack_day(points if with_day else {}),
            tuple(answers) if with_answers else (),
        )


class Meter:
    """Samples this machine's containers and its proxy.

    :param path: of the file that keeps the day for the next supervisor
    :param backends: returns the services behind the proxy's backends, by the names of those
    """

    def __init__(
        self, path: Path, leases: Callable[[], Iterable[Lease]], backends: Callable[[], Mapping[str, str]]
    ) -> None:
        self._path, self._leases, self._backends = path, leases, backends
        self._series: dict[str, Series] = {}
        self._counts, self._restarts = Counts(), Counter[str]()
        self._seconds: dict[str, float] = {}
        """Of a processor, by each run of a container, at the last sample."""
        with suppress(OSError, ValueError, TypeError):  # a machine begins without figures
            for name, (slot, data) in json.loads(path.read_bytes()).items():
                if len(points := array("f", base64.b64decode(data))) == _WIDTH * SLOTS:
                    self._series[name] = series = Series()
                    series.points, series.slot = points, int(slot)

    def count_restart(self, service: str) -> None:
        self._restarts[service] += 1

    def save(self) -> None:
        """Keep the day for the next supervisor, and forget the services that have had nothing in it."""
        self._series = {name: one for name, one in self._series.items() if any(one.points)}
        kept = {name: (one.slot, base64.b64encode(one.points).decode()) for name, one in self._series.items()}
        try:
            if kept or self._path.exists():
                write_atomic(self._path, json.dumps(kept), 0o600)
        except OSError as error:
            log.warning("cannot keep the figures of services: %s", error)

    def _measure_containers(self, seconds: float, is_first: bool) -> dict[str, list[Usage]]:
        found, before, self._seconds = dict[str, list[Usage]](), self._seconds, {}
        for lease in (one for one in self._leases() if one.pid and one.service):
            with suppress(OSError, ValueError):  # it has ended just now
                used, memory = read_cgroup(lease.pid, lease.container)
                self._seconds[lease.run] = used
                cpu = max(used - before.get(lease.run, used if is_first else 0), 0) / seconds
                found.setdefault(lease.service, []).append(Usage(cpu, memory))
        return found

    async def _count_answers(self) -> dict[str, Usage]:
        if not (backends := self._backends()):
            return self._counts.take("", "", {})
        try:
            async with asyncio.timeout(SAMPLE_SECONDS):
                info, _gap, table = (await proxy.ask("show info; show stat -1 2 -1")).partition("\n\n")
        except OSError:  # it is being reloaded; what it counts meanwhile is in the next sample
            return {}
        process = next((line for line in info.splitlines() if line.startswith("Pid: ")), "")
        return self._counts.take(process, table, backends) if process and table else {}

    async def run(self) -> None:
        """Take samples for ever. The kernel and HAProxy only count, and tell of no change."""
        last, saved, is_first = time.monotonic() - SAMPLE_SECONDS, int(time.time() // SLOT_SECONDS), True
        while True:
            answers = await self._count_answers()
            moment, slot = time.monotonic(), int(time.time() // SLOT_SECONDS)
            containers = self._measure_containers(moment - last, is_first)
            for name in {*self._series, *containers, *answers, *self._restarts}:
                restarts = Usage(restarts=self._restarts.pop(name, 0))
                series = self._series.get(name) or self._series.setdefault(name, Series())
                series.advance(slot)
                sample = add_usages([*containers.get(name, ()), answers.get(name, Usage()), restarts])
                series.add(sample, moment - last, moment)
            if slot != saved:
                self.save()
            last, saved, is_first = moment, slot, False
            await asyncio.sleep(SAMPLE_SECONDS)

    def describe(self, call: ReadFigures) -> Figures:
        """Return the figures that a call asks for."""
        moment, now = time.monotonic(), time.time()
        chosen = ((name, one) for name, one in self._series.items() if name in call.services or not call.services)
        return Figures({name: one.describe(moment, now, call.with_day, call.with_answers) for name, one in chosen})
