# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What a verification asks a machine before it starts a clone: a function for each call."""

from __future__ import annotations

import re
from pathlib import Path

from ..messages.data_calls import FindOlderFiles, MeasureMemory, MemoryReport
from .owners import has_files
from .storage import Storage, inspect_containers

PROC, CGROUPS = Path("/proc"), Path("/sys/fs/cgroup")


def find_older_files(call: FindOlderFiles) -> tuple[str, ...]:
    """Raises CtlError and OSError."""
    # of a single file or of a driver's mount no copy has anything
    present = (
        storage
        for storage in map(Storage, call.volumes)
        if storage.path and (storage.bound or (storage.is_plain and storage.path.is_dir()))
    )
    return tuple(storage.name for storage in present if has_files(storage.find_files(), call.before))


def _measure_container(pid: int) -> int:
    """Return the bytes of a container's memory that the kernel cannot drop; 0 if it has ended, or is not counted."""
    try:
        group = CGROUPS / (PROC / str(pid) / "cgroup").read_text().rpartition("0::/")[2].strip()
        # podman runs the processes in a group below that of the container
        counted = group if (group / "memory.stat").exists() else group.parent
        return sum(map(int, re.findall(r"(?m)^(?:anon|shmem) (\d+)$", (counted / "memory.stat").read_text())))
    except (FileNotFoundError, ProcessLookupError):
        return 0


def measure_memory(call: MeasureMemory) -> MemoryReport:
    """Raises CtlError and OSError."""
    used = {}
    for container in inspect_containers("--filter=label=flotilla.unit"):
        if (unit := container["Config"]["Labels"]["flotilla.unit"]) in call.units:
            used[unit] = _measure_container(container["State"]["Pid"])
    (available,) = re.findall(r"(?m)^MemAvailable: +(\d+) kB", (PROC / "meminfo").read_text())
    return MemoryReport(int(available) * 1024, used)
