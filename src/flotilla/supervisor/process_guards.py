# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Guards the machine's memory and its table of processes. It starts no process or thread, as there may be none left."""

from __future__ import annotations

import asyncio
import os
import signal
import time
from collections import Counter
from collections.abc import Callable, Collection, Iterable
from contextlib import suppress
from pathlib import Path

from . import host
from .culprits import Culprits, Sanction
from .figures import CGROUPS
from .growth import Growth
from .inspection import SERVICE_LABEL, Inspection

#: Returns the containers of this machine, running or not.
ListContainers = Callable[[], Collection[Inspection]]
#: The least and the most seconds between two looks.
LOOK_LEAST, LOOK_MOST = 0.1, 3.0
#: Bytes that a container can take of memory or of a disk in a second.
BYTES_A_SECOND = 1 << 30
_MEMORY, _TASKS = "memory", "tasks"


def _read(path: Path) -> str:
    try:
        return path.read_text("utf-8", "replace")
    except OSError:  # the process has ended, or the kernel does not count this
        return ""


def _read_numbers(path: Path) -> Counter[str]:
    lines = (line.split() for line in _read(path).splitlines())
    return Counter({words[0].rstrip(":"): int(words[1]) for words in lines if words[1:] and words[1].isdigit()})


def _find_cgroup(container: Inspection) -> Path | None:
    """Return a running container's control group of version 2. Its first process may have moved below that."""
    for line in _read(host.PROCESSES / f"{container.pid}/cgroup").splitlines():
        if line.startswith("0::/") and container.id in line:
            above, _id, below = line.removeprefix("0::/").partition(container.id)
            return CGROUPS / f"{above}{container.id}{below.partition('/')[0]}"
    return None


def _list_members(container: Inspection, file: str) -> list[int]:
    group = _find_cgroup(container)
    folders = [folder for folder, _folders, _files in os.walk(group)] if group else []
    return [int(word) for folder in folders for word in _read(Path(folder, file)).split() if word != "0"]


def list_processes(container: Inspection) -> list[int]:
    return _list_members(container, "cgroup.procs")


def kill(containers: Iterable[Inspection]) -> None:
    """End containers at once, without the engine. With the first process the kernel ends what is forked meanwhile."""
    for container in containers:
        for pid in list_processes(container):
            with suppress(ProcessLookupError):
                os.kill(pid, signal.SIGKILL)


def _measure_memory(container: Inspection) -> int:
    """Return the bytes of a container that the kernel cannot drop."""
    if (group := _find_cgroup(container)) and (counted := _read_numbers(group / "memory.stat")):
        return counted["anon"] + counted["shmem"] + int(_read(group / "memory.swap.current") or 0)
    # some kernels, as that of the Raspberry Pi, start without the controller
    processes = (_read_numbers(host.PROCESSES / f"{pid}/status") for pid in list_processes(container))
    return sum(status["RssAnon"] + status["VmSwap"] for status in processes) << 10


def _count_kills(container: Inspection) -> int | None:
    """Return how many of its processes the kernel has killed; None if it has ended, or the kernel does not count."""
    group = _find_cgroup(container)
    return _read_numbers(group / "memory.events").get("oom_kill") if group else None


def _set_score(container: Inspection, score: str) -> None:
    for pid in list_processes(container):
        with suppress(OSError):  # it has ended
            (host.PROCESSES / f"{pid}/oom_score_adj").write_text(score, "ascii")


class MemoryGuard:
    """Has the kernel kill who has grown, should memory run out. By itself it would kill the largest: the database.

    :param is_exhausted: says whether the machine has stalled for lack of memory, which the kernel can bear for hours
    """

    def __init__(self, list_containers: ListContainers, culprits: Culprits, is_exhausted: Callable[[], bool]) -> None:
        self._list_containers, self._culprits, self._is_exhausted = list_containers, culprits, is_exhausted
        self._growth = Growth[tuple[str, int]]((_read_numbers(host.PROCESSES / "meminfo")["MemTotal"] << 10) / 8)
        self._marked: list[tuple[Inspection, str]] = []
        """The containers that the kernel kills first, with the scores that they had."""
        self._own_kills: dict[str, int | None] = {}
        self._kills, self._is_first = 0, True

    def _mark(self, containers: Iterable[Inspection]) -> None:
        for container, score in self._marked:
            _set_score(container, score)
        scores = ((container, _read(host.PROCESSES / f"{container.pid}/oom_score_adj")) for container in containers)
        # a negative one is the user's wish that it be spared
        self._marked = [(container, score) for container, score in scores if not score.startswith("-")]
        for container, _score in self._marked:
            _set_score(container, "1000")
        self._kills = _read_numbers(host.PROCESSES / "vmstat")["oom_kill"]
        self._own_kills = {container.id: _count_kills(container) for container, _score in self._marked}

    def _was_hit(self, container: Inspection) -> bool:
        """Return whether a kill by the kernel can have been in it. Another container may have met its mem_limit."""
        return (kills := _count_kills(container)) is None or kills != self._own_kills[container.id]

    def look(self) -> float:
        """Look once, and return the seconds until the next look."""
        growth, sizes = self._growth, _read_numbers(host.PROCESSES / "meminfo")
        growth.see(free := (sizes["MemAvailable"] + sizes["SwapFree"]) << 10)
        if marked := [container for container, _score in self._marked]:
            if is_exhausted := self._is_exhausted() and free < growth.margin:
                kill(marked)
            if is_exhausted or _read_numbers(host.PROCESSES / "vmstat")["oom_kill"] > self._kills:
                deed = "has used up the memory, and was killed: give it a mem_limit"
                killed = marked if is_exhausted else [*filter(self._was_hit, marked)]
                self._culprits.blame(killed, _MEMORY, deed, Sanction.KILLED)
                self._mark(() if is_exhausted else marked)
            if growth.spare > 0:
                self._mark(())
        running = {(container.id, container.pid): container for container in self._list_containers() if container.pid}
        growth.keep(running)
        is_due = growth.begin_survey() or growth.is_short or self._is_first
        for run, container in running.items():
            if not (self._is_first or growth.knows(run)):
                growth.note(run, 0)
            if is_due:
                growth.note(run, _measure_memory(container))
        self._is_first = False
        if growth.is_short:
            self._mark([running[run] for run in growth.find_culprits()])
            growth.begin_anew(free)
        return (free - growth.floor) / BYTES_A_SECOND

    async def run(self) -> None:
        try:
            while True:
                await asyncio.sleep(min(max(self.look(), LOOK_LEAST), LOOK_MOST))
        finally:
            self._mark(())  # the next supervisor would not know of the marks


class TaskGuard:
    """Kills the service with the most processes and threads when containers have half of all that there can be.

    The engine or systemd limits each container, but not their sum. One that meets its own limit is only named.
    """

    def __init__(self, list_containers: ListContainers, culprits: Culprits) -> None:
        self._list_containers, self._culprits = list_containers, culprits
        self._refused: dict[str, int] = {}
        """By the ids of containers, the forks that the kernel has refused them."""
        self._next_count = 0.0

    def _name_limited(self, running: Collection[Inspection]) -> None:
        groups = ((container, _find_cgroup(container)) for container in running)
        before = self._refused
        self._refused = {
            container.id: _read_numbers(group / "pids.events")["max"] for container, group in groups if group
        }
        limited = [
            container for container in running if self._refused.get(container.id, 0) > before.get(container.id, 0)
        ]
        deed = "starts more processes than it may have: mend it, or raise its pids_limit"
        self._culprits.blame(limited, "pids", deed, Sanction.NAMED)

    def look(self) -> None:
        self._culprits.pardon(_TASKS)
        running = [container for container in self._list_containers() if container.pid]
        if time.monotonic() >= self._next_count:
            self._next_count = time.monotonic() + 10 * LOOK_MOST
            self._name_limited(running)
        most = min(int(_read(host.PROCESSES / "sys/kernel" / name)) for name in ("pid_max", "threads-max")) / 2
        if int(_read(host.PROCESSES / "loadavg").split()[3].partition("/")[2]) <= most:
            return
        counts = Counter[str | None]()
        for container in running:
            counts[container.labels.get(SERVICE_LABEL)] += len(_list_members(container, "cgroup.threads"))
        if counts.total() > most:
            service = counts.most_common(1)[0][0]
            own = [container for container in running if container.labels.get(SERVICE_LABEL) == service]
            deed = "has started too many processes for this machine, and was killed: give it a pids_limit"
            self._culprits.blame(own, _TASKS, deed, Sanction.BARRED)
            kill(own)

    async def run(self) -> None:
        while True:
            self.look()
            await asyncio.sleep(1.0)
