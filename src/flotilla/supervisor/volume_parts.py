# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Mounts one file or folder of a volume at a path of the machine that no container can change."""

from __future__ import annotations

import asyncio
import os
import stat
from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path
from urllib.parse import quote, unquote

from ..messages.machine_calls import EngineVersion
from ..node import subfolders
from ..spec import engines
from ..spec.container import Mount
from ..spec.replica import ReplicaSpec
from . import host

#: Where a container has the whole volume of a single file, if its engine cannot mount that file alone.
WHOLE_VOLUMES = "/dev/.flotilla"
# First goes the mount of a volume that has been removed since, if there is one. A file is mounted only on a file.
_MOUNT = """umount --no-canonicalize --lazy "$1" 2>/dev/null
if [ -f "$0" ] && [ -d "$1" ]; then rmdir "$1" && touch "$1"; fi
if [ -d "$0" ] && [ -f "$1" ]; then rm "$1" && mkdir "$1"; fi
mount --no-canonicalize --bind "$0" "$1"
"""


def name_file_volumes(spec: ReplicaSpec, mounts: Sequence[Mount], engine: EngineVersion) -> list[Mount]:
    """Return a container's mounts so that the engine knows the volumes of its single files to be in use.

    It does not know that of a path of the machine, and "docker volume prune" would remove them.
    """
    names = [one.volume for one in spec.project_files if one.volume and one.file]
    if not engines.mounts_subpaths(engine):
        return [*mounts, *(Mount(name, f"{WHOLE_VOLUMES}/{name}", read_only=True, flags=("nocopy",)) for name in names)]
    files = {one.target: one for one in spec.config.volumes if one.source in names}
    return [files.get(one.target, one) for one in mounts]


def provide_mount_point(mount: Mount) -> str:
    """Make the path at which the machine has a mount's part of its volume, and return it. Raises OSError."""
    os.makedirs(subfolders.MOUNTS, mode=0o700, exist_ok=True)
    path = Path(subfolders.MOUNTS, mount.source, "files" if mount.file else "folders", quote(mount.part, safe=""))
    if not path.exists():
        (path.parent if mount.file else path).mkdir(parents=True, exist_ok=True)
        path.touch()
    return str(path)


def list_mounted(volume: str) -> set[str]:
    """Return the parts of a volume that containers have mounted since the boot."""
    return {unquote(path.name) for path in Path(subfolders.MOUNTS, volume).glob("*/*")}


def _open_part(mount: Mount, root: str) -> int:
    # A clone has a volume in place of a folder of the machine, and the planner cannot see which paths in it are files.
    if not mount.file and (host.locate(root) / mount.subfolder).is_file():
        mount = replace(mount, subfolder=os.path.dirname(mount.subfolder), file=os.path.basename(mount.subfolder))
    folder = subfolders.open_below(str(host.locate(root)), mount.subfolder or ".")
    if not mount.file:
        return folder
    try:
        descriptor = os.open(os.path.basename(mount.file), os.O_PATH | os.O_NOFOLLOW, dir_fd=folder)
    except FileNotFoundError:
        raise OSError(f"the volume {mount.source} lacks {mount.part}: edit that file, and deploy it again") from None
    finally:
        os.close(folder)
    if not stat.S_ISREG(os.fstat(descriptor).st_mode):
        os.close(descriptor)
        raise OSError(f"{mount.part} is no file in the volume {mount.source}, and no link is followed there: remove it")
    return descriptor


async def mount_part(mount: Mount, root: str) -> None:
    """Mount a part of the volume at ``root`` on its :func:`provide_mount_point`, unless it is there. Raises OSError."""
    path, descriptor = provide_mount_point(mount), await asyncio.to_thread(_open_part, mount, root)
    try:
        if not os.path.samestat(os.fstat(descriptor), host.locate(path).stat()):
            await host.run_outside("sh", "-c", _MOUNT, f"/proc/{os.getpid()}/fd/{descriptor}", path)
    finally:
        os.close(descriptor)
