# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Prepares the project's files for each start, and watches for the first write of a container to them."""

from __future__ import annotations

import asyncio
import json
import logging
import os
import time
from collections import defaultdict
from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace
from pathlib import Path
from typing import TypeVar

from ..common.atomic_file import write_atomic
from ..messages.volumes import MARKER, UNRECORDED
from ..runtime.docker_api import is_podman
from ..spec.container import Mount
from ..spec.project_files import ProjectFiles
from ..spec.replica import ReplicaSpec
from . import file_copies, host, volume_parts
from .containers import Containers
from .engine import Engine
from .project_files.volume import ProjectVolume

log = logging.getLogger(__name__)
T = TypeVar("T")
#: The least seconds between two looks for writes, and how many times as long as a look the pause is at least.
WATCH_SECONDS, WATCH_REST = 1.0, 100


def _open_volume(root: str) -> ProjectVolume:
    return ProjectVolume(host.locate(root), host.locate(os.path.dirname(root)))


def _list_mount_points(spec: ReplicaSpec, volume: str) -> Iterator[str]:
    """Yield the paths in a volume at which a container has other mounts."""
    targets = [*(one.target for one in spec.config.mounts), *(one.target for one in spec.project_files)]
    for outer in (one for one in spec.config.volumes if one.source == volume):
        inner = (one for one in targets if one.startswith(f"{outer.target}/"))
        yield from (os.path.join(outer.subfolder, os.path.relpath(one, outer.target)) for one in inner)


async def _run_to_end(work: Callable[..., T], *arguments: object) -> T:
    """Run a function in a thread. If the caller is cancelled, it keeps its locks until the thread has ended."""
    task = asyncio.ensure_future(asyncio.to_thread(work, *arguments))
    try:
        return await asyncio.shield(task)
    finally:
        await asyncio.wait([task])


class FileManager:
    """The project files of all replicas on this machine. All methods but :meth:`watch` raise OSError.

    :ivar written: the volumes that containers have written to and the cluster has yet to record, with their application
    """

    def __init__(self, engine: Engine, containers: Containers) -> None:
        self._engine, self._containers = engine, containers
        self._locks = defaultdict[str, asyncio.Lock](asyncio.Lock)
        """By volume; under "" that of the read-only copies."""
        self._watched: dict[str, ProjectVolume] = {}
        self.written: dict[str, str] = {}

    async def _provide_volume(self, name: str, spec: ReplicaSpec) -> str:
        # podman would give it to the container's user (findings/podman-volume-first-mount-owner.sh)
        mount = Mount(name, "", options=("o=uid=0,gid=0",) * is_podman())
        return await self._engine.provide_volume(mount, spec.find_owner(name))

    async def provide_mounts(self, spec: ReplicaSpec) -> list[Mount]:
        """Make what has to exist before a container is created, and return the mounts that its ``config`` lacks."""
        mounts = []
        for files in spec.project_files:
            async with self._locks[files.volume]:
                if files.volume:
                    await self._provide_volume(files.volume, spec)
                else:
                    # podman would take noexec over from /run
                    mounts.append(
                        replace(await _run_to_end(file_copies.provide_copy, files), flags=("exec",) * is_podman())
                    )
        return mounts

    async def check_update(self, spec: ReplicaSpec) -> bool:
        """Return whether the old container has written to files that two may not share. A conflict is an error."""
        is_exclusive = False
        wanted = [one for one in spec.project_files if one.volume]
        known = await self._engine.list_volumes() if wanted else {}  # a new one is made with its container
        for files in (one for one in wanted if one.volume in known):
            async with self._locks[files.volume]:
                volume = _open_volume(await self._provide_volume(files.volume, spec))
                await _run_to_end(volume.check, files)
                is_exclusive |= not (files.is_data or files.is_concurrent) and await _run_to_end(volume.is_written)
        return is_exclusive

    async def deliver(self, spec: ReplicaSpec, may_go_back: bool) -> Sequence[str]:
        """Fill the volumes of a container that is about to start, and mount their parts; returns lines for its log.

        :param may_go_back: see :meth:`ProjectVolume.deliver`
        """
        said = []
        for files in (one for one in spec.project_files if one.volume):
            async with self._locks[files.volume]:
                root = await self._provide_volume(files.volume, spec)
                self._note_copy(files, root)
                paths = [*_list_mount_points(spec, files.volume)], volume_parts.list_mounted(files.volume)
                said += await _run_to_end(_open_volume(root).deliver, files, *paths, may_go_back)
        for mount in (one for one in spec.config.volumes if one.part):
            async with self._locks[mount.source]:
                await volume_parts.mount_part(mount, await self._engine.provide_volume(mount))
        return said

    def _note_copy(self, files: ProjectFiles, root: str) -> None:
        """Have a volume watched from now on, also after a reboot, unless it is data anyway."""
        note = host.locate(UNRECORDED) / files.volume
        if files.is_data or _is_recorded(root):
            note.unlink(missing_ok=True)
        else:
            note.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
            write_atomic(note, json.dumps([root, files.application]), 0o600)

    async def _look_at(self, note: Path) -> str:
        """Return a watched volume's application if it was written to. An unused, unwritten volume is removed."""
        (root, application), name = json.loads(note.read_bytes()), note.name
        if host.locate(root).exists() and not _is_recorded(root):
            # first, as a container may write until it is gone
            is_used = any(mount.volume == name for one in self._containers.known.values() for mount in one.mounts)
            if await _run_to_end(self._watched.setdefault(name, _open_volume(root)).is_written):
                return str(application)
            if is_used or not self._containers.is_listed.is_set():
                return ""
            await self._engine.remove_volume(name)
        note.unlink()
        return ""

    async def look(self) -> None:
        """Bring ``written`` up to date, and remove the copies that nothing needs."""
        notes, written = sorted(host.locate(UNRECORDED).glob("[!.]*")), {}
        self._watched = {one.name: self._watched[one.name] for one in notes if one.name in self._watched}
        for note in notes:
            try:
                async with self._locks[note.name]:
                    written[note.name] = await self._look_at(note)
            except (OSError, ValueError) as error:  # the volume stays, and is looked at again
                log.warning("cannot look for writes to the volume %s: %s", note.name, error)
        self.written = {name: application for name, application in written.items() if application}
        await self.remove_unused_copies()

    async def remove_unused_copies(self) -> None:
        """Remove the read-only copies that no unit names and no running container has."""
        async with self._locks[""]:
            if self._containers.is_listed.is_set():
                running = (one for one in self._containers.known.values() if one.pid)
                file_copies.remove_unused_copies({mount.source for one in running for mount in one.mounts})

    async def watch(self, on_change: Callable[[], None]) -> None:
        """Call :meth:`look` for ever, and ``on_change`` when ``written`` has changed."""
        while True:
            before, begun = self.written, time.process_time()
            try:
                await self.look()
            except OSError as error:  # they are tried again
                log.warning("cannot remove unused files of a project: %s", error)
            if self.written != before:
                on_change()
            await asyncio.sleep(min(max(WATCH_SECONDS, WATCH_REST * (time.process_time() - begun)), 10 * WATCH_SECONDS))


def _is_recorded(root: str) -> bool:
    """Whether a volume is data that only the cluster removes: it has a marker, or lies in the pool."""
    beside = host.locate(os.path.dirname(root))
    return (beside / MARKER).exists() or (beside / os.path.basename(root)).is_symlink()
