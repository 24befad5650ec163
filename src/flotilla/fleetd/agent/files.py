# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Keeps the files that units of this machine name: in memory below /run, where only root gets."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Awaitable, Callable, Iterable
from pathlib import Path
from weakref import WeakValueDictionary

from ... import etcd as e
from ...common.atomic_file import write_atomic
from ...store.files import File, FileError, FileStore, is_versioned, references
from ..host.systemd import SystemdError

log = logging.getLogger(__name__)


class UnitFiles:
    """``reload`` is called with the name of each unit one of whose files has another content now."""

    def __init__(
        self, store: FileStore, directory: Path, units: Path, reload: Callable[[str], Awaitable[None]]
    ) -> None:
        """``units`` is the folder of unit files, whose files an earlier fleetd has written."""
        self.store = store
        self.directory = directory
        self.reload = reload
        texts = {path.name: path.read_text("utf-8", "replace") for path in units.glob("*") if path.is_file()}
        self._named = {name: references(text) for name, text in texts.items()}
        self._reading: WeakValueDictionary[frozenset[str], asyncio.Lock] = WeakValueDictionary()
        self._follows = asyncio.Event()
        """Set while a unit names files whose content may change."""
        self._see()

    def _see(self) -> None:
        (self._follows.set if self._changing() else self._follows.clear)()

    def _changing(self) -> set[str]:
        return {name for names in self._named.values() for name in names if not is_versioned(name)}

    async def provide(self, unit: str, text: str) -> None:
        """Have the files there that the unit's text names, beside those that it has. Raises :class:`FileError`."""
        names = references(text)
        # so that what is written before a failure goes with the unit
        self._named[unit] = self._named.get(unit, frozenset()).union(filter(is_versioned, names))
        async with self._reading.setdefault(names, asyncio.Lock()):  # one read serves all replicas of a service
            missing = {name for name in names if not (self.directory / name).is_file()}
            for name in sorted(filter(is_versioned, missing)):  # one at a time, as together they may be large
                self._write(await self.store.read([name]))
            self._write(await self.store.read(name for name in missing if not is_versioned(name)))
        for name in names:
            if name.endswith("/"):
                self._make(self.directory / name)
        self._named[unit] = names | self._named.get(unit, frozenset())
        self._see()

    def release(self, unit: str, text: str = "") -> None:
        """The unit names no more files than those of the text: what no unit names is removed."""
        before = self._named.pop(unit, frozenset())
        if text:
            self._named[unit] = references(text)
        self._see()
        if before - self._named.get(unit, frozenset()):
            self._remove(before.difference(*self._named.values()))

    def _remove(self, names: Iterable[str]) -> None:
        for name in names:
            path = self.directory / name
            for file in path.iterdir() if path.is_dir() else (path,):
                file.unlink(missing_ok=True)

    def _make(self, group: Path) -> None:
        for folder in (self.directory, group):
            folder.mkdir(mode=0o700, exist_ok=True)

    def _write(self, files: Iterable[File]) -> set[str]:
        """The names of those that were not like this."""
        changed = set()
        for file in files:
            path = self.directory / file.name
            if path.is_file() and path.read_bytes() == file.content:
                continue
            self._make(path.parent)
            write_atomic(path, file.content, int(file.mode, 8))
            changed.add(file.name)
        return changed

    async def run(self) -> None:
        """Bring new content of files to the units that name them, for ever."""
        delay = 0.2
        while True:
            await self._follows.wait()
            try:
                revision = (await self.store.etcd.range(self.store.keys.leader)).revision
                await self.refresh()
                delay = 0.2
                async for batch in e.follow(self.store.etcd, self.store.keys.file(), revision + 1):
                    if batch:
                        await self.refresh()
            except (e.EtcdError, FileError, OSError, SystemdError) as exc:
                log.warning("cannot follow the files of units: %s", exc)
                delay = await e.backoff(delay)

    async def refresh(self) -> None:
        """Write what has changed, remove what has gone from a group, and have the units know."""
        names = self._changing()
        files = await self.store.read(names)
        changed = self._write(files)
        for group in [name for name in names if name.endswith("/")]:
            gone = {f"{group}{path.name}" for path in (self.directory / group).glob("*")} - {
                file.name for file in files
            }
            self._remove(gone)
            changed |= gone
        groups = {f"{name.partition('/')[0]}/" for name in changed}
        for unit, named in list(self._named.items()):
            if named & (changed | groups):
                log.info("unit %s reloads, as one of its files has changed", unit)
                await self.reload(unit)
