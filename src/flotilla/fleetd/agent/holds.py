# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Keeps systemd from starting a replica that has ended together with the owner of its namespaces.

The owner ``Wants`` its guests, so systemd starts them with it, whatever is assigned. For an ended guest systemd gets
a copy of its file with a condition that fails. A drop-in would not do: fleetd may not write to systemd's folders.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from pathlib import Path

from ...common.atomic_file import write_atomic
from ...common.unit.file import runs_once, serialize
from ...store.model import Assignment, Unit
from .installer import Installer
from .local import Local

_NEVER = "\n[Unit]\nConditionPathExists=!/\n"


def find_owner(want: Assignment | None) -> str:
    """Return the unit whose namespaces a replica shares, or "". Pure."""
    if want is None or runs_once(want.options) or not Unit(want.name, want.options).application:
        return ""
    return next((one.value for one in want.options if (one.section, one.name) == ("Unit", "PartOf")), "")


def _is_held(want: Assignment) -> bool:
    return want.done and bool(find_owner(want))


class Holds:
    """The held units of this machine. Methods raise OSError and SystemdError.

    :param units: the folder of the units' own files
    :param kick: has the agent look at a unit
    """

    def __init__(self, installer: Installer, units: Path, kick: Callable[[str], None]) -> None:
        self._installer, self._units, self._copies, self._kick = installer, units, units.parent / "held", kick
        self._loaded: set[str] = set()
        """Units whose copy systemd has read; an earlier fleetd may have ended before that."""
        self._starting: set[str] = set()
        """Units that a person is starting."""

    def provide_file(self, want: Assignment) -> Path:
        """Return the file that systemd is to load for a unit: its own, or a copy that is written now."""
        if not _is_held(want):
            return self._units / want.name
        self._copies.mkdir(mode=0o755, exist_ok=True)
        write_atomic(path := self._copies / want.name, serialize(want.options) + _NEVER)
        return path

    async def follow(self, name: str, want: Assignment | None, have: Local | None) -> None:
        """Hold an installed unit if it is a guest that has ended, and else let it go."""
        if want is None or not _is_held(want):
            await self._lift(name)
        elif have and have.is_copy_of(want) and name not in self._loaded | self._starting:
            await self._installer.install(self.provide_file(want), enable=False, reload=True)
            self._loaded.add(name)

    async def _lift(self, name: str) -> None:
        self._loaded.discard(name)
        if (self._copies / name).exists():
            if (self._units / name).exists():
                await self._installer.install(self._units / name, enable=False, reload=True)
            (self._copies / name).unlink(missing_ok=True)

    async def start_anyway(self, name: str) -> None:
        """Start a unit if it is held, and wait for that: systemd has skipped a person's restart of it."""
        if not (self._copies / name).exists():
            return
        self._starting.add(name)
        try:
            await self._lift(name)
            await asyncio.shield(await self._installer.systemd.start(name))
        finally:
            self._starting.discard(name)
            self._kick(name)  # it may have ended again before the leader has seen it run
