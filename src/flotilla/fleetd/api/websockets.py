# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""``GET /streams``: finds the machine of a client's call (``messages/stream_calls.py``), and passes the stream on."""

from __future__ import annotations

import asyncio
import logging
from contextlib import closing, suppress
from dataclasses import replace

from aiohttp import WSMsgType, hdrs, web

from ...common import codec, protocol
from ...common.unit.name import APPLICATION_NAME, quote
from ...etcd import EtcdError
from ...messages import stream_calls as calls
from ...messages.errors import CtlError
from ...messages.image_names import find_builder
from ...messages.service_names import list_placed, require_application
from ...plan.access.authorization import require_grants
from ...plan.access.builds import list_build_needs
from ...plan.errors import DeniedError
from ...plan.render.replica import build_spec
from ...runtime.link import GoneError, MachineCall, finish, relay
from ...spec.deployment import Deployment
from ...store.model import RecordError
from .access import Role
from .answers import ApiError
from .applications import Applications
from .bodies import check_volume
from .connections import CONNECTION
from .guard import get_client, require_access, require_admin
from .handlers import BODY_TIMEOUT
from .registry import Registry

audit = logging.getLogger("flotilla.audit")

#: The command that the audit log names for each call, if that is not the call's own name.
_COMMANDS = {
    **dict.fromkeys((calls.IsFolder.name, calls.ReadArchive.name, calls.WriteArchive.name), "cp"),
    **dict.fromkeys((calls.ExportVolume.name, calls.ImportVolume.name), "volume cp"),
    calls.Forward.name: "port-forward",
    calls.BuildImage.name: "build",
}


class _Client:
    """A WebSocket as a ``Channel``."""

    def __init__(self, socket: web.WebSocketResponse) -> None:
        self._socket, self._gone = socket, CONNECTION.get().gone

    async def send(self, kind: int, content: bytes = b"") -> None:
        try:
            if self._gone.is_set():
                raise ConnectionResetError
            await self._socket.send_bytes(bytes([kind]) + content)
        except OSError:
            raise GoneError from None

    async def receive(self, seconds: float | None = None) -> tuple[int, bytes]:
        with suppress(OSError):  # so is a timeout
            async with asyncio.timeout(seconds):
                message = await self._socket.receive()
            if message.type is WSMsgType.BINARY and message.data:
                return message.data[0], message.data[1:]
        raise GoneError


def _describe(call: calls.StreamCall, target: calls.Target) -> str:
    """Return what the audit log says of a call. Of a command it has the program alone, as the rest may be secret."""
    words = call.command.words[:1] if isinstance(call, (calls.Exec, calls.Run)) else ()
    own = (str(getattr(call, name, "")) for name in ("path", "port", "tag", "volume"))
    return " ".join(filter(None, (target.service, *words, *own)))


class WebSockets:
    """The handler."""

    def __init__(self, registry: Registry, applications: Applications) -> None:
        self._registry, self._applications = registry, applications

    async def get(self, request: web.Request) -> web.StreamResponse:
        if hdrs.ORIGIN in request.headers:  # any site could use a certificate that the browser has
            raise ApiError(403, "streams are not for browsers: send no Origin")
        socket = web.WebSocketResponse(compress=False, max_msg_size=calls.MESSAGE_MAX, timeout=1)
        if not socket.can_prepare(request).ok:
            raise ApiError(400, "this is a WebSocket: ask for an upgrade")
        with suppress(GoneError, ConnectionError):  # the client's doing
            await socket.prepare(request)
            await self._serve(_Client(socket), protocol.Version.parse(request.headers.get(protocol.HEADER, "")))
        return socket

    async def _serve(self, client: _Client, version: protocol.Version) -> None:
        _kind, content = await client.receive(BODY_TIMEOUT)
        try:
            if problem := protocol.judge_client(version, protocol.OURS):
                raise CtlError(problem)
            wanted = calls.decode_message(calls.StreamRequest, content)
            machine, name, call = await self._find(wanted, calls.decode_call(wanted.name, wanted.arguments))
            await self._applications.guard.record_stream()
        except codec.UnknownKeyError as error:
            return await finish(client, calls.End(error=protocol.explain_sent_key(error.key, version)))
        except (ValueError, CtlError, ApiError, DeniedError, EtcdError, RecordError) as error:
            if isinstance(error, DeniedError) or (isinstance(error, ApiError) and error.status == 403):
                await self._applications.guard.record_stream(str(error))
            return await finish(client, calls.End(error=str(error)))
        # without its arguments, which may hold a password
        who = get_client().origin
        audit.info("STREAM %s unit=%s machine=%s by %s", call.name, quote(call.unit), machine, who)
        try:
            link = await self._registry.open_stream(machine, call)
        except OSError as error:
            return await finish(client, calls.End(error=f"{name} does not answer: {error}"))
        with closing(link):
            end = await relay(client, link, name)
        if end and (call.name, end.status) == (calls.BuildImage.name, calls.BuildImage.REFUSED):
            await self._applications.guard.record_stream("its Dockerfile needs a grant")
        return None

    async def _find(self, wanted: calls.StreamRequest, call: calls.StreamCall) -> tuple[str, str, MachineCall]:
        """Return the id and the name of a call's machine, and what that is sent."""
        target, entry = wanted.target, CONNECTION.get().entry
        entry.action, entry.detail = _COMMANDS.get(call.name, call.name), _describe(call, target)
        if isinstance(call, calls.ReplicaCall):
            require_access(target.application)
            return await self._find_replica(wanted, needs_spec=isinstance(call, calls.Run))
        if isinstance(call, calls.BuildImage):
            call = await self._authorize_build(call)
        else:
            require_admin(f"the stream {call.name}")
        if isinstance(call, (calls.ExportVolume, calls.ImportVolume)):
            check_volume(target.machine, call.volume)
        for one in await self._registry.machines():
            if one.id == target.machine:
                return one.id, one.name or one.id[:8], MachineCall(wanted.name, codec.encode(call))
        raise CtlError(f"machine {quote(target.machine)} is not present: see 'flotilla status'")

    async def _authorize_build(self, call: calls.BuildImage) -> calls.BuildImage:
        """Return a build with what its machine has to keep it to, which is nothing for that of an administrator."""
        require_access(name := find_builder(call.tag))
        if get_client().role is Role.ADMIN:
            return replace(call, grants=None, foreign_images=())
        grants = (await self._applications.guard.access.read()).list_grants(name)
        require_grants(name, list_build_needs(call, name), grants)
        foreign = await (await self._applications.read_image_access()).list_foreign()
        return replace(call, grants=tuple(grants), foreign_images=tuple(foreign))

    async def _find_replica(self, wanted: calls.StreamRequest, needs_spec: bool) -> tuple[str, str, MachineCall]:
        target, spec = wanted.target, ""
        if not APPLICATION_NAME.fullmatch(target.application):
            raise CtlError(f"{quote(target.application)} is not a name of an application: see 'flotilla ls'")
        state = require_application(await self._applications.store.state(target.application))
        await self._applications.require_within_grants(state)
        places = [
            one for one in list_placed(state, target.service, target.index) if target.machine in ("", one[1].machine)
        ]
        if not places:
            raise CtlError(f"service {target.service} has no replica on {state.machine_name(target.machine)}")
        unit, replica = places[0]
        if needs_spec:
            deployment = Deployment.from_json(state.release.description)
            if not (service := deployment and deployment.service(unit.service)):
                raise CtlError(f"service {target.service} is not in the current release: run 'flotilla up' first")
            spec = build_spec(service).belonging_to(target.application).to_json()
        call = MachineCall(wanted.name, wanted.arguments, unit.name, spec)
        return replica.machine, state.machine_name(replica.machine), call
