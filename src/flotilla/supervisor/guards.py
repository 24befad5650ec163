# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Runs the guards that keep one service from taking the machine's disk, memory or processes."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable

from ..common.unit.faults import MEMORY
from .disk_guard import DiskGuard
from .factory import Factory
from .process_guards import MemoryGuard, TaskGuard
from .vitals import Vitals


async def guard_machine(
    factory: Factory, vitals: Vitals, changed: Callable[[], None], await_change: Callable[[], Awaitable[None]]
) -> None:
    """Guard disks, memory and processes for ever. ``changed`` is called when there is something else to tell."""
    culprits, list_containers = factory.culprits, factory.containers.known.values
    disks = DiskGuard(list_containers, culprits, await_change)
    vitals.count_lent = disks.count_lent
    await factory.containers.is_listed.wait()  # else all containers would count as new, and so as grown
    await asyncio.gather(
        culprits.run(changed),
        disks.run(factory.engine),
        MemoryGuard(list_containers, culprits, lambda: MEMORY in vitals.faults).run(),
        TaskGuard(list_containers, culprits).run(),
    )
