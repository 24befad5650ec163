# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""The handlers of ``/volumes`` and ``/volume-moves``. A volume is named by ``machine`` and ``name`` in the query."""

from __future__ import annotations

from collections.abc import Awaitable
from typing import TypeVar

from aiohttp import web

from ...common.unit.name import quote
from ...common.volumes import BACKUP, STANDBY, MoveRequest, Volume, VolumeList
from ..volumes.users import RefusedError
from .answers import ApiError
from .bodies import check_volume, record_answer, record_body
from .connections import CONNECTION
from .registry import Registry

T = TypeVar("T")


def _named(machine: str, name: str) -> tuple[str, str]:
    CONNECTION.get().what = f"volume={quote(name)} machine={quote(machine)}"
    check_volume(machine, name)
    return machine, name


def _queried(request: web.Request) -> tuple[str, str]:
    return _named(request.query.get("machine", ""), request.query.get("name", ""))


async def _unless_refused(work: Awaitable[T]) -> T:
    try:
        return await work
    except RefusedError as error:
        raise ApiError(409, str(error)) from None


class Volumes:
    def __init__(self, registry: Registry) -> None:
        self._registry = registry

    async def list(self, _request: web.Request) -> web.Response:
        return record_answer(VolumeList(tuple(await self._registry.volumes.statuses())))

    async def put(self, request: web.Request) -> web.Response:
        """Make the record of data that a client has brought to a machine."""
        volume = await record_body(request, Volume)
        _named(volume.machine, volume.name)
        await self._registry.volumes.record(volume)
        return web.Response(status=204)

    async def delete(self, request: web.Request) -> web.Response:
        await _unless_refused(self._registry.volumes.remove(*_queried(request)))
        return web.Response(status=204)

    async def post_move(self, request: web.Request) -> web.Response:
        wanted = await record_body(request, MoveRequest)
        _named(wanted.machine, wanted.name)
        if wanted.origin not in ("", STANDBY, BACKUP):
            raise ApiError(400, f"origin is {quote(wanted.origin)}: give {STANDBY} or {BACKUP}, or leave it out")
        return record_answer(await _unless_refused(self._registry.volumes.move(wanted)))

    async def delete_move(self, request: web.Request) -> web.Response:
        await _unless_refused(self._registry.volumes.cancel(*_queried(request)))
        return web.Response(status=204)
