# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""The handlers of ``/volumes``, ``/volume-moves``, ``/inventory``, ``/backups`` and ``/operations``.

A volume is named by ``machine`` and ``name`` in the query.
"""

from __future__ import annotations

import re

from aiohttp import web

from ...common.unit.name import APPLICATION_NAME, quote
from ...messages.protection import LOG, RESTORE, UPLOAD, VERIFY, VOLUME, OperationRequest
from ...messages.volumes import BACKUP, STANDBY, MoveRequest, Volume, VolumeList, VolumeStatus
from ...plan.render.files import name_backup_file
from ...store.files import FileStore
from ..protection.requests import Requests
from .answers import ApiError
from .applications import WAIT_SECONDS, read_number, require_volume_owner
from .bodies import check_volume, record_answer, record_body
from .connections import CONNECTION
from .guard import get_client, require_access, require_admin
from .registry import Registry


def _named(machine: str, name: str) -> tuple[str, str]:
    CONNECTION.get().what = f"volume={quote(name)} machine={quote(machine)}"
    check_volume(machine, name)
    return machine, name


def _queried(request: web.Request) -> tuple[str, str]:
    return _named(request.query.get("machine", ""), request.query.get("name", ""))


def _check_application(name: str, settings: str = "") -> None:
    if not APPLICATION_NAME.fullmatch(name):
        raise ApiError(400, f'{quote(name)} is not a name of an application: use letters, digits, ".", "_" and "-"')
    if settings and settings.partition("@")[0] != name_backup_file(name):
        raise ApiError(400, f"settings is {quote(settings)}: give {name_backup_file(name)}, or leave it out")


def _check_operation(wanted: OperationRequest) -> None:
    """Raise ApiError for a request that makes no sense by itself."""
    if wanted.kind not in (kinds := (BACKUP, RESTORE, *VERIFY.values())):
        raise ApiError(400, f"kind is {quote(wanted.kind)}: give one of {', '.join(kinds)}")
    if not re.fullmatch("[0-9a-f]{16}", wanted.token):
        raise ApiError(400, f"token is {quote(wanted.token)}: give 16 random hexadecimal digits")
    if wanted.origin not in (origins := (VOLUME, UPLOAD) if wanted.destination else (BACKUP, STANDBY, LOG, VOLUME, "")):
        raise ApiError(400, f"origin is {quote(wanted.origin)}: give one of {', '.join(filter(None, origins))}")
    for key, seconds in {"until": wanted.until, "log_until": wanted.log_until}.items():
        if not 0 <= seconds < 2**37:
            raise ApiError(400, f"{key} is {seconds}: give seconds since the epoch")
    for name in filter(None, (wanted.source, wanted.destination)):
        check_volume(wanted.machine or "0" * 32, name)
    if not wanted.destination:
        _check_application(wanted.application, wanted.settings)


class Volumes:
    def __init__(self, registry: Registry, files: FileStore | None) -> None:
        self._registry, self._files = registry, files

    @property
    def _requests(self) -> Requests:
        return Requests(self._registry.etcd, self._registry.keys, self._registry.ask, self._files)

    async def list(self, _request: web.Request) -> web.Response:
        return record_answer(VolumeList(await self._list_statuses()))

    async def _list_statuses(self) -> tuple[VolumeStatus, ...]:
        return tuple(
            one for one in await self._registry.volumes.statuses() if get_client().sees(one.volume.application)
        )

    async def put(self, request: web.Request) -> web.Response:
        """Make the record of data that a client has brought to a machine."""
        volume = await record_body(request, Volume)
        _named(volume.machine, volume.name)
        await self._registry.volumes.record(volume)
        return web.Response(status=204)

    async def delete(self, request: web.Request) -> web.Response:
        entry, (machine, name) = CONNECTION.get().entry, _queried(request)
        entry.action, entry.detail = "volume rm", f"{name} on machine {machine[:8]}"
        entry.application = await require_volume_owner(self._registry, machine, name)
        await self._registry.volumes.remove(machine, name)
        return web.Response(status=204)

    async def post_move(self, request: web.Request) -> web.Response:
        wanted = await record_body(request, MoveRequest)
        _named(wanted.machine, wanted.name)
        return record_answer(await self._registry.volumes.move(wanted))

    async def delete_move(self, request: web.Request) -> web.Response:
        await self._registry.volumes.cancel(*_queried(request))
        return web.Response(status=204)

    async def post_inventory(self, request: web.Request) -> web.Response:
        """Answer as :meth:`list` does, after all machines, or the query's ``machine``, have said what they have."""
        store, CONNECTION.get().entry.is_change = self._registry.volumes, False
        again = await store.take_inventory([*filter(None, [request.query.get("machine")])], measure=True)
        return record_answer(VolumeList(await self._list_statuses(), tuple(filter(None, again.values()))))

    async def list_backups(self, request: web.Request) -> web.Response:
        name, settings = request.query.get("application", ""), request.query.get("settings", "")
        _check_application(name, settings)
        require_access(name)
        return record_answer(await self._requests.list_backups(name, settings))

    async def get_protection(self, request: web.Request) -> web.Response:
        """Answer with an application's record, once its revision is not the query's ``revision``."""
        revision = read_number(request.query.get("revision", "0"), "revision")
        require_access(name := request.query.get("application", ""))
        return record_answer(await self._requests.wait(name, revision, WAIT_SECONDS))

    async def post_operation(self, request: web.Request) -> web.Response:
        wanted = await record_body(request, OperationRequest)
        subject = (
            f"volume={quote(wanted.destination)}" if wanted.destination else f"application={quote(wanted.application)}"
        )
        CONNECTION.get().what = f"{subject} operation={quote(wanted.kind)} dry_run={wanted.dry_run}"
        _check_operation(wanted)
        require_access(wanted.application)
        entry = CONNECTION.get().entry
        entry.action, entry.detail, entry.is_change = wanted.kind, wanted.destination, not wanted.dry_run
        if wanted.kind == RESTORE or wanted.destination:  # whoever can write to a repository decides where its data go
            require_admin("a restore, and a copy into a volume,")
        return record_answer(await self._requests.submit(wanted))
