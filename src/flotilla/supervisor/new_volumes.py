# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Has the new volumes of an application with a standby or backups lie in the pool.

To enter it later their services must stop, and a database that is stopped during its first start stays half made.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
import os
from collections import defaultdict
from collections.abc import AsyncIterator, Iterable

from .. import etcd as e
from ..common.layout import installed
from ..plan.render.files import name_backup_file
from ..spec.container import Mount
from ..spec.replica import ReplicaSpec
from . import host
from .engine import Engine
from .inspection import Mounted
from .network.registry import Registry

log = logging.getLogger(__name__)
READ_SECONDS = 5.0


def _describe(mount: Mount) -> str:
    """Return a mount as ``node pool-new-volumes`` takes it."""
    if mount.part:
        return mount.source
    return ":".join((mount.source, mount.target, *{"nocopy"}.intersection(mount.flags)))


def list_plain_volumes(spec: ReplicaSpec) -> list[Mount]:
    """Return the mounts of the named volumes that are folders of their own. Pure."""
    named = (one for one in spec.config.volumes if one.source and not one.source.startswith("/"))
    return [one for one in named if one.driver == "local" and not one.options]


def pass_on_owners(mounts: Iterable[Mounted]) -> None:
    """Give empty volumes in the pool the owner that the image has there: docker has given it to their links."""
    for mount in (one for one in mounts if one.volume):
        link = host.locate(os.path.dirname(mount.source)) / os.path.basename(mount.source)
        if link.is_symlink() and ((owner := link.lstat()).st_uid or owner.st_gid):
            os.chown(host.locate(mount.source), owner.st_uid, owner.st_gid)
            os.lchown(link, 0, 0)


class NewVolumes:
    """No spec says whether its application has a standby or backups, as adding them must replace no container."""

    def __init__(self, engine: Engine, registry: Registry) -> None:
        self._engine, self._registry = engine, registry
        self._locks = defaultdict[str, asyncio.Lock](asyncio.Lock)

    async def _has_backups(self, application: str) -> bool:
        prefix = self._registry.keys.file(name_backup_file(application))
        try:
            async with asyncio.timeout(READ_SECONDS):
                return bool((await self._registry.etcd().prefix(prefix, keys_only=True)).kvs)
        except (e.EtcdError, TimeoutError) as error:
            log.warning(
                "new volumes of %s stay outside the pool: %s", application, str(error) or "etcd does not answer"
            )
            return False

    async def _move(self, spec: ReplicaSpec, image: str, mounts: Iterable[Mount]) -> None:
        arguments = "--", spec.application, image, spec.config.user or "", *map(_describe, mounts)
        try:
            await host.run_outside(installed().node, "pool-new-volumes", *arguments)
        except OSError as error:  # they are of use where they are, and are copied later
            log.warning("new volumes of %s stay outside the pool: %s", spec.application, error)

    @contextlib.asynccontextmanager
    async def place(self, spec: ReplicaSpec, image: str, unit: str) -> AsyncIterator[None]:
        """Move the volumes that the block creates for a unit's spec into the pool. Raises OSError."""
        if not (spec.application and (mounts := list_plain_volumes(spec))):
            yield
            return
        # no other container may get them meanwhile
        async with self._locks[spec.application]:
            known = await self._engine.list_volumes()
            new = [one for one in mounts if one.source not in known]
            is_wanted = new and (host.read_needs(unit).standby or await self._has_backups(spec.application))
            yield
            if is_wanted:
                for mount in new:
                    await self._engine.provide_volume(mount)
                task = asyncio.ensure_future(self._move(spec, image, new))
                try:
                    await asyncio.shield(task)
                finally:  # a start that is cancelled keeps the lock until then
                    await asyncio.wait([task])
