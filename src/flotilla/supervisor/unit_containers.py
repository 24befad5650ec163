# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The containers of one unit on this machine, and the record by which the next supervisor goes on with them."""

from __future__ import annotations

import asyncio
import json
import logging
import time
from collections.abc import Callable, Coroutine, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from typing import Any

from ..common import codec
from ..common.atomic_file import write_atomic
from ..messages.volumes import covers, is_folder
from ..node import required_volumes
from ..spec.replica import ReplicaSpec
from . import host, logs
from .calls import Call
from .containers import is_alive
from .factory import Factory
from .inspection import Inspection

log = logging.getLogger(__name__)
#: Seconds for which the last output of a container is waited for, and how often while its copy makes progress.
OUTPUT_SECONDS, OUTPUT_ROUNDS = 3.0, 4


@dataclass(frozen=True)
class PendingUpdate:
    """An update that has neither succeeded nor been taken back.

    :ivar container: the id of the new container
    :ivar deadline: by the monotonic clock
    :ivar old_ports: on which the old container has listened
    """

    call: str
    container: str
    stops_first: bool
    deadline: float
    old_ports: Sequence[int] = ()


@dataclass(frozen=True)
class Record:
    """How far the supervisor has got with one start of a unit.

    :ivar call: the id of the call of the unit's main process
    :ivar started_before: the container's ``started_at`` before this start
    :ivar pid: of the container's first process, once it is up
    :ivar env_files: the machine's files with variables that the container has
    :ivar resolved_at: when these were read, in seconds since the epoch
    :ivar spec: the path of the container's spec
    """

    call: str = ""
    container: str = ""
    started_before: str = ""
    pid: int = 0
    env_files: Sequence[str] = ()
    resolved_at: float = 0.0
    update: PendingUpdate | None = None
    spec: str = ""


class UnitContainers:
    """Starts and stops the containers of a unit, so that its script can always end them by itself."""

    def __init__(self, unit: str, factory: Factory) -> None:
        self.unit, self.factory = unit, factory
        self.folder = host.STATE / "replicas" / unit
        self.record = Record()
        self._draining: set[str] = set()
        self._tasks: dict[tuple[str, str], asyncio.Task[None]] = {}
        (self.folder / "running").mkdir(parents=True, exist_ok=True)
        with suppress(FileNotFoundError, ValueError):  # the unit has not run since the boot
            self.record = codec.decode(Record, json.loads((self.folder / "record").read_bytes()))

    def save(self, **changes: Any) -> None:
        """Change the record. Raises OSError."""
        record = replace(self.record, **changes)
        write_atomic(self.folder / "record", json.dumps(codec.encode(record)), 0o600)
        self.record = record

    def list_all(self) -> list[Inspection]:
        return self.factory.containers.list_of(self.unit)

    def find(self, container: str) -> Inspection | None:
        return self.factory.containers.known.get(container)

    def require(self, container: str) -> Inspection:
        """Return a container by its id. Raises OSError if it is gone."""
        if not (known := self.find(container)):
            raise OSError("its container was removed")
        return known

    def spawn(self, verb: str, container: str, work: Callable[[], Coroutine[Any, Any, None]]) -> asyncio.Task[None]:
        """Do something to a container in the background, unless that is being done already; returns the task."""

        def forget(task: asyncio.Task[None]) -> None:
            del self._tasks[verb, container]
            if not task.cancelled() and (error := task.exception()):
                log.warning("cannot %s the container of %s: %s", verb, self.unit, error)

        if (verb, container) not in self._tasks:
            self._tasks[verb, container] = asyncio.create_task(work())
            self._tasks[verb, container].add_done_callback(forget)
        return self._tasks[verb, container]

    def is_busy(self, verb: str, container: str) -> bool:
        return (verb, container) in self._tasks

    @property
    def is_draining(self) -> bool:
        """Whether a container is to be stopped, and has not got its stop signal yet."""
        return bool(self._draining)

    async def await_task(self, verb: str, container: str, seconds: float | None = None) -> None:
        """Return when what :meth:`spawn` has begun is over, however it has ended, or after so many seconds."""
        if self.is_busy(verb, container):
            await asyncio.wait([self._tasks[verb, container]], timeout=seconds)

    async def deliver_files(self, spec: ReplicaSpec, call: Call, may_go_back: bool) -> None:
        """Bring the project's files into the volumes of a container that is about to start. Raises OSError."""
        for text in await self.factory.files.deliver(spec, may_go_back):
            call.say(text)

    async def start(self, container: Inspection, main: Call) -> Inspection:
        """Start a container while the unit's main process waits, and return it as it is then. Raises OSError."""
        if refusal := self.factory.culprits.find_refusal(container):
            raise OSError(refusal)
        async with self.factory.take_turn():
            # In this order: a unit that is stopped either finds this file, or gets no container.
            (self.folder / "running" / container.id).touch()
            if not main.keep_waiting():
                raise OSError("its unit was stopped")
            if logs.needs_copy(container):
                logs.note_position(self.folder / f"log-{container.id}", time.time())
            # the engine goes on with a start that nobody waits for
            await asyncio.shield(self.spawn("start", container.id, lambda: self._start(container)))
        return self.adopt(container.id)

    async def _start(self, container: Inspection) -> None:
        try:
            await self.factory.start(container)
            if not (self.folder / "running" / container.id).exists():  # a fence has come meanwhile
                await self.factory.engine.stop(container.id, 0)
            await self.factory.containers.refresh(container.id)
        finally:
            self.factory.containers.end_joining(container.id)

    def adopt(self, container_id: str) -> Inspection:
        """Begin to look after a container that has been started, and return it. Raises OSError if it is gone."""
        container = self.require(container_id)
        with suppress(OSError):  # a container that runs must not end for a full /run
            if container.pid:
                (self.folder / "running" / container.id).write_text(f"{container.pid} {container.stop_signal:d}\n")
            for mount in (one for one in container.mounts if one.volume):
                required_volumes.require(self.unit, mount.volume, mount.source)
            for folder in filter(is_folder, host.read_needs(self.unit).data):
                if any(covers(folder, mount.source) for mount in container.mounts):  # others are of its neighbours
                    required_volumes.require(self.unit, folder, str(host.locate(folder)))
        self._copy_output(container)
        return container

    def _copy_output(self, container: Inspection) -> None:
        if (position := self.folder / f"log-{container.id}").exists():
            copy = logs.LogCopy(self.factory.engine, container, position, self.factory.log_budgets)
            self.spawn("copy the output of", container.id, copy.run)

    async def note_end(self, container: str) -> None:
        """Wait for the last output of a container that has ended, and relieve the script of it."""
        position = self.folder / f"log-{container}"
        for _round in range(OUTPUT_ROUNDS):
            before = logs.read_position(position)
            await self.await_task("copy the output of", container, OUTPUT_SECONDS)
            if logs.read_position(position) == before:
                break
        if copy := self._tasks.get(("copy the output of", container)):
            copy.cancel()
        for path in (self.folder / "running" / container, position):
            path.unlink(missing_ok=True)

    async def stop(self, container: str) -> None:
        """Give a container its stop signal and its grace, once it is drained. Raises OSError."""
        await asyncio.shield(self.spawn("stop", container, lambda: self._stop(container)))

    async def _stop(self, container: str) -> None:
        await self.await_task("start", container)
        if known := self.find(container):
            self._copy_output(known)  # an earlier supervisor may have begun with that
        if known and known.pid:
            self._draining.add(container)
            try:
                await self.factory.network.leave(container)
            finally:
                self._draining.discard(container)
        if (known := await self.factory.containers.refresh(container)) and known.pid:
            await self.factory.engine.stop(container, known.stop_timeout)
            await self.factory.containers.refresh(container)
            if is_alive(known.pid, container):
                raise OSError(f"the container engine has not stopped {known.name}")
        await self.note_end(container)

    async def stop_all(self) -> None:
        """Stop all containers of the unit. Raises OSError."""
        started = {path.name for path in (self.folder / "running").iterdir()}
        await asyncio.gather(*map(self.stop, started | {one.id for one in self.list_all() if one.pid}))
