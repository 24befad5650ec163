# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Guards the disks that containers share with etcd and the machine: stops who fills one, and frees a reserve then.

Quotas would need another setup for each file system, and would limit a database that may well use most of a disk.
"""

from __future__ import annotations

import asyncio
import logging
import os
import re
import shutil
import stat
import time
from collections.abc import Awaitable, Callable, Collection, Iterator, Sequence
from contextlib import suppress
from pathlib import Path, PurePath
from typing import NamedTuple

from ..messages.volumes import POOL_FOLDER
from ..runtime.tasks import wait_at_most
from . import host
from .culprits import Culprits, Sanction
from .engine import Engine
from .growth import Growth
from .inspection import Inspection
from .network.system import run
from .process_guards import BYTES_A_SECOND, LOOK_LEAST, LOOK_MOST, ListContainers, kill, list_processes

log = logging.getLogger(__name__)

STATE = "/var/lib/flotilla"
#: The folder of a disk's reserve. Its files keep inodes as well as bytes.
RESERVE, RESERVE_FILES = "flotilla-reserve", 256
#: Bytes of the reserve, and the bytes and inodes that containers have to leave free. Of a small disk it is an eighth.
MARGIN_BYTES, MARGIN_INODES = 256 << 20, 10_000
#: Seconds after its end for which a container can be blamed. Later, others write to its volumes, as a restore does.
ENDED_SECONDS = 10.0
_INODES_A_SECOND = 50_000
_MEASURE_SECONDS, _MEASURED_AT_ONCE = 600, 8


class Mount(NamedTuple):
    """``device`` is that of the file system, which all subvolumes of btrfs share, unlike their ``st_dev``."""

    point: str
    device: str
    source: str
    options: str


def read_mounts(pid: int) -> list[Mount]:
    """Return the mounts of a process; none if it has ended."""
    try:
        lines = (host.PROCESSES / f"{pid}/mountinfo").read_text("utf-8", "replace").splitlines()
    except OSError:
        return []
    rows = (line.split(" ") for line in lines)
    return [Mount(row[4].replace(r"\040", " "), row[2], *row[-2:]) for row in rows]


def find_device(path: str, mounts: Sequence[Mount], engine_root: str) -> str:
    """Return the device that a write to a path fills. Pure."""
    above = [mount for mount in reversed(mounts) if PurePath(path).is_relative_to(mount.point)]
    mount = max(above, key=lambda mount: len(mount.point))
    is_in_file = mount.point == POOL_FOLDER and mount.source.startswith("/dev/loop")
    return find_device(engine_root, mounts, engine_root) if is_in_file else mount.device


class Place(NamedTuple):
    """A folder that containers can write to. ``layer_of`` is the id of the container whose own files it has."""

    path: str
    layer_of: str = ""


def list_places(container: Inspection, device: str, engine_root: str) -> list[Place]:
    """Return where a container can write to a device. It may block for as long as a disk does."""
    mounts = read_mounts(1)
    # with containerd's store of images the engine does not tell the layer
    options = "".join(mount.options for mount in read_mounts(container.pid) if mount.point == "/")
    layers = [container.layer] if container.layer else re.findall("upperdir=([^,]+)", options)
    places = [Place(layer, container.id) for layer in layers]
    places += [Place(mount.source) for mount in container.mounts if mount.is_writable and mount.source.startswith("/")]
    # a file server that hangs is never asked; a volume in the pool is a link from the engine's disk
    near = {device, find_device(engine_root, mounts, engine_root)}
    places = [place for place in places if find_device(place.path, mounts, engine_root) in near]
    resolved = (place._replace(path=os.path.realpath(place.path)) for place in places)
    return [
        place
        for place in resolved
        # who has all volumes, as a tool for administration does, is not who fills them
        if find_device(place.path, mounts, engine_root) == device
        and not PurePath(engine_root, "volumes").is_relative_to(place.path)
    ]


def _measure_unlinked(container: Inspection) -> int:
    """Return the bytes of the files that a container has removed and still has open, as after a rotation of logs."""
    sizes = {}
    for pid in list_processes(container):
        with suppress(OSError):  # it has ended
            for link in (host.PROCESSES / f"{pid}/fd").iterdir():
                with suppress(OSError):  # it was closed
                    if re.fullmatch(r"/(?!memfd:|dev/).* \(deleted\)", os.readlink(link)):
                        status = link.stat()
                        sizes[status.st_dev, status.st_ino] = status.st_blocks if stat.S_ISREG(status.st_mode) else 0
    return 512 * sum(sizes.values())


class Reserve:
    """Files that keep room on a disk until it is needed. Its methods block."""

    def __init__(self, folder: Path, size: int) -> None:
        self._folder, self.file_bytes = folder / RESERVE, size // RESERVE_FILES

    def _list_files(self) -> Iterator[Path]:
        return self._folder.glob("*")

    def count(self) -> int:
        return len(os.listdir(self._folder)) if self._folder.exists() else 0

    def fill(self, room: float) -> None:
        """Make missing files, of so many bytes at most."""
        missing = sorted({self._folder / str(number) for number in range(RESERVE_FILES)} - {*self._list_files()})
        for path in missing[: int(room // self.file_bytes)]:
            self._folder.mkdir(0o700, exist_ok=True)
            with path.open("wb") as file:
                try:
                    os.posix_fallocate(file.fileno(), 0, self.file_bytes)
                except OSError:
                    path.unlink()
                    raise

    def release_half(self) -> int:
        """Free half of what is left, so that the next writer cannot take all of it either; return the bytes."""
        files = list(self._list_files())[::2]
        for path in files:
            path.unlink()
        return len(files) * self.file_bytes


class _Gauge:
    """The bytes or the inodes of a disk. Each place is measured by itself, as a large one takes minutes."""

    def __init__(self, margin: float, speed: float, option: str) -> None:
        self.growth, self.speed, self._option = Growth[Place](margin), speed, option
        self.measuring: dict[Place, asyncio.Task[None]] = {}
        self.was_short = False
        self.asked: set[Place] = set()
        self._wanted: set[Place] = set()
        self._turns = asyncio.Semaphore(_MEASURED_AT_ONCE)

    def measure(self, place: Place, container: Inspection) -> None:
        """Have a place measured by a run of du that begins after now."""
        self._wanted.add(place)
        if place not in self.measuring:
            self.measuring[place] = asyncio.create_task(self._measure(place, container))

    async def _measure(self, place: Place, container: Inspection) -> None:
        # du fails for each file that is removed meanwhile, and still has the sum of the others
        words = "sh", "-c", 'du -sx "$@" 2>/dev/null; :', "du", self._option, "--", host.ROOT + place.path
        try:
            while place in self._wanted:
                async with self._turns:
                    self._wanted.remove(place)
                    told = await run(*words, seconds=_MEASURE_SECONDS)
                if not told:  # as 0, all that it has would count as growth the next time
                    continue
                size = int(told.partition("\t")[0])
                if place.layer_of and self._option != "--inodes":
                    size += await asyncio.to_thread(_measure_unlinked, container)
                self.growth.note(place, size)
        except OSError as error:
            log.warning("cannot measure %s: %s", place.path, error)
        finally:
            del self.measuring[place]


class Disk:
    """Guards the disk of one folder. Raises OSError if there is no such folder."""

    def __init__(self, folder: str, engine_root: str, culprits: Culprits) -> None:
        self._folder, self._engine_root, self._culprits = folder, os.path.realpath(engine_root), culprits
        self.device = find_device(folder := os.path.realpath(folder), read_mounts(1), self._engine_root)
        self._path = host.ROOT + folder
        usage = os.statvfs(self._path)
        margin = min(MARGIN_BYTES, usage.f_blocks * usage.f_frsize // 8)
        self._reserve = Reserve(Path(self._path), margin)
        self._bytes = _Gauge(margin, BYTES_A_SECOND, "--block-size=1")
        self._inodes = _Gauge(min(MARGIN_INODES, usage.f_files // 8), _INODES_A_SECOND, "--inodes")
        self._gauges = [self._bytes, self._inodes] if usage.f_files else [self._bytes]  # btrfs counts no inodes
        self._places: dict[str, tuple[int, list[Place]]] = {}
        """By the ids of containers, the process that each had when they were listed."""
        self._runs: dict[str, tuple[str, float]] = {}
        """By the ids of containers, their latest start, and when they last were known to run."""
        self._roots_bytes, self._has_tried_again, self._is_first = 0, False, True
        self.lent = 0
        """Bytes of the reserve that were freed though no container was to blame. The disk is full without them."""

    async def _read_free(self) -> list[tuple[int, int]]:
        """Return for each gauge what is free, and what ext4 keeps for root, who runs most containers."""
        usage = await asyncio.to_thread(os.statvfs, self._path)
        if usage.f_bavail:
            self._roots_bytes = (usage.f_bfree - usage.f_bavail) * usage.f_frsize
        free = usage.f_bavail * usage.f_frsize or min(usage.f_bfree * usage.f_frsize - self._roots_bytes, 0)
        return [(free, self._roots_bytes), (usage.f_favail, 0)][: len(self._gauges)]

    async def _find_writers(self, containers: Collection[Inspection]) -> dict[Place, list[Inspection]]:
        writers, known, self._places = dict[Place, list[Inspection]](), self._places, {}
        for container in containers:
            pid, places = known.get(container.id, (-1, []))
            if pid < 0 or container.pid not in (0, pid):
                places = await asyncio.to_thread(list_places, container, self.device, self._engine_root)
            self._places[container.id] = container.pid, places
            for place in places:
                writers.setdefault(place, []).append(container)
        return writers

    def _note_runs(self, containers: Collection[Inspection]) -> None:
        before, self._runs = self._runs, {}
        for container in containers:
            known = before.get(container.id)
            is_idle = known and not container.pid and known[0] == container.started_at
            self._runs[container.id] = before[container.id] if is_idle else (container.started_at, time.monotonic())

    def _survey(self, gauge: _Gauge, writers: dict[Place, list[Inspection]]) -> None:
        growth = gauge.growth
        growth.keep(writers)
        is_due = growth.begin_survey() or growth.is_short != gauge.was_short
        gauge.was_short = growth.is_short
        for place, containers in writers.items():
            is_new = place not in gauge.asked
            if is_new and place.layer_of and not self._is_first:
                growth.note(place, 0)  # it was made just now
            if is_new or is_due:
                gauge.measure(place, containers[0])
        gauge.asked = set(writers)

    async def _judge(self, gauge: _Gauge, writers: dict[Place, list[Inspection]]) -> None:
        places = gauge.growth.find_culprits()
        if not places and gauge.measuring:
            return  # the writer would take what is freed
        # a folder grows with those in it
        places = [place for place in places if not any(other.path.startswith(f"{place.path}/") for other in places)]
        suspects = (container for place in places for container in writers[place])
        since = time.monotonic() - ENDED_SECONDS
        guilty = [container for container in suspects if container.pid or self._runs[container.id][1] > since]
        deed = (
            f"has filled the disk of {self._folder}{' with files' if gauge is self._inodes else ''}, and was stopped:"
            " make room there, and it starts again; or remove it with 'flotilla down'"
        )
        self._culprits.blame(guilty, self._folder, deed, Sanction.BARRED)
        kill(guilty)
        released = await asyncio.to_thread(self._reserve.release_half)
        self.lent = 0 if guilty else self.lent + released
        for other, free in zip(self._gauges, await self._read_free(), strict=True):
            other.growth.begin_anew(*free)

    async def _recover(self) -> None:
        count = await asyncio.to_thread(self._reserve.count)
        has_room = all(gauge.growth.spare >= 0 for gauge in self._gauges)
        if has_room and count < RESERVE_FILES:
            self.lent = 0
            await asyncio.to_thread(self._reserve.fill, self._bytes.growth.spare)
        if has_room and count == RESERVE_FILES:
            self._has_tried_again = False
            self._culprits.pardon(self._folder)
        elif not self._has_tried_again and self._bytes.growth.has_ordinary_room:
            # a database removes its temporary files when it starts
            self._has_tried_again = self._culprits.pardon(self._folder)

    async def look(self, list_containers: ListContainers) -> float:
        """Look once, and return the seconds in which the disk could run short. Raises OSError."""
        self._note_runs(containers := [*list_containers()])
        writers = await self._find_writers(containers)
        for gauge, free in zip(self._gauges, await self._read_free(), strict=True):
            gauge.growth.see(*free)
            self._survey(gauge, writers)
        self._is_first = False
        if short := next((gauge for gauge in self._gauges if gauge.growth.is_short), None):
            await self._judge(short, writers)
        else:
            await self._recover()
        return min((gauge.growth.free - gauge.growth.floor) / gauge.speed for gauge in self._gauges)


class DiskGuard:
    """Guards the disks of the machine's state and of the engine, which mostly are one.

    :param await_change: returns when there may be a new container, whose volumes are best measured before it starts
    """

    def __init__(
        self, list_containers: ListContainers, culprits: Culprits, await_change: Callable[[], Awaitable[None]]
    ) -> None:
        self._list_containers, self._culprits, self._await_change = list_containers, culprits, await_change
        self._disks: dict[str, Disk] = {}

    def count_lent(self, folder: str) -> int:
        """Return the free bytes at a folder that do not count as room."""
        return self._disks[folder].lent if folder in self._disks else 0

    async def _watch(self, disk: Disk) -> None:
        while True:
            seconds = LOOK_MOST
            with suppress(OSError):  # a disk that fails is a fault, and vitals.py tells of it
                seconds = min(await disk.look(self._list_containers), LOOK_MOST)
            await asyncio.sleep(LOOK_LEAST)
            await wait_at_most(seconds - LOOK_LEAST, self._await_change())

    async def run(self, engine: Engine) -> None:
        """Look for ever, once the engine has answered."""
        while not (root := await engine.root()):
            await asyncio.sleep(LOOK_MOST)
        by_device: dict[str, Disk] = {}
        for folder in (STATE, root):
            with suppress(OSError):  # a folder that is missing or fails has nothing to guard
                disk = await asyncio.to_thread(Disk, folder, root, self._culprits)
                self._disks[folder] = by_device.setdefault(disk.device, disk)
        await asyncio.gather(*map(self._watch, by_device.values()), asyncio.Event().wait())


async def remove_reserves(engine: Engine) -> None:
    for folder in filter(None, (STATE, await engine.root())):
        with suppress(FileNotFoundError):  # the disk has no reserve of its own
            shutil.rmtree(Path(folder, RESERVE))
