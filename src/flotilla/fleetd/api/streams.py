# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Answers that go on while the client listens: events, announcements, journals."""

from __future__ import annotations

import asyncio
import json
import logging
from collections.abc import AsyncGenerator, AsyncIterator, Iterable
from contextlib import aclosing, asynccontextmanager, suppress
from dataclasses import asdict
from typing import Any, TypeVar, cast

from aiohttp import hdrs, web

from ...common.unit.name import quote
from ...etcd import EtcdError, WatchEvent
from ...runtime.tasks import cancel_and_wait, run_until_first
from ...store.model import RecordError
from ...store.services import Announcement, ServiceRegistry, check
from ..cluster.remote_exec import Answer
from . import viewer
from .access import Role
from .answers import ApiError
from .connections import CONNECTION
from .records import KINDS, records_line
from .registry import Event, Registry

log = logging.getLogger(__name__)
T = TypeVar("T")

HEARTBEAT = 15.0  # seconds between two lines on a stream
PIECE_MAX = 64 * 1024  # bytes beyond which lines are not held back for one answer
WRITE_TIMEOUT = 30.0  # seconds a stream waits for a client to take what it is sent
EVENTS_BEHIND = 10_000  # events a client may be behind before its stream is ended


def _stream(content_type: str = "application/x-ndjson") -> web.StreamResponse:
    return web.StreamResponse(headers={hdrs.CONTENT_TYPE: content_type, hdrs.CACHE_CONTROL: "no-store"})


async def _send(response: web.StreamResponse, data: bytes) -> None:
    if (connection := CONNECTION.get()).client.role is Role.VIEW:
        data = viewer.restrict(connection.resource, data)
    if data:
        async with asyncio.timeout(WRITE_TIMEOUT):
            await response.write(data)


def _line(record: object) -> bytes:
    return json.dumps(record, sort_keys=True, separators=(",", ":"), ensure_ascii=False).encode() + b"\n"


class EventHub:
    """One stream of the registry for all clients that listen, open only while there is one."""

    def __init__(self, registry: Registry) -> None:
        self._registry = registry
        self._queues: set[asyncio.Queue[Event | None]] = set()
        self._task: asyncio.Task[None] | None = None

    @asynccontextmanager
    async def listen(self) -> AsyncIterator[asyncio.Queue[Event | None]]:
        """A queue of the changes from now on; None: the stream is lost, or the reader too slow."""
        queue: asyncio.Queue[Event | None] = asyncio.Queue(EVENTS_BEHIND)
        self._queues.add(queue)
        if self._task is None:
            self._task = asyncio.create_task(self._distribute(), name="fleet-api-events")
        try:
            yield queue
        finally:
            self._queues.discard(queue)
            if not self._queues and self._task is not None:
                self._task.cancel()
                self._task = None

    async def _distribute(self) -> None:
        try:
            async for event in self._registry.events():
                for queue in list(self._queues):
                    try:
                        queue.put_nowait(event)
                    except asyncio.QueueFull:
                        self._end(queue)
        except EtcdError as exc:
            log.warning("event streams end, as the registry's stream is lost: %s", exc)
        except Exception:
            log.exception("event streams end")
        # Not cancelled, so there are listeners: the registry's stream ended.
        self._task = None
        self.close()

    def _end(self, queue: asyncio.Queue[Event | None]) -> None:
        self._queues.discard(queue)
        while not queue.empty():
            queue.get_nowait()
        queue.put_nowait(None)

    def close(self) -> None:
        """End every client's stream."""
        for queue in list(self._queues):
            self._end(queue)


class _EventFilter:
    """Tells which events a client gets: if its role is for some applications, those of machines and of their units."""

    def __init__(self, registry: Registry) -> None:
        self._registry, self._client = registry, CONNECTION.get().client
        self._is_visible: dict[str, bool] = {}

    async def admits(self, event: Event) -> bool:
        if self._client.sees_all or not event.name:
            return True
        if event.name not in self._is_visible or (event.kind == "unit" and not event.deleted):
            view = await self._registry.unit_view(event.name)
            self._is_visible[event.name] = view is not None and self._client.sees(view.unit.application)
        return self._is_visible[event.name]


async def _next_lines(queue: asyncio.Queue[Event | None], chosen: _EventFilter) -> bytes:
    """What to send next: all events that wait, or an empty line; b"" when there will be no more."""
    try:
        async with asyncio.timeout(HEARTBEAT):
            event = await queue.get()
    except TimeoutError:
        return b"\n"
    lines = b""
    while event is not None:
        lines += _line(asdict(event)) if await chosen.admits(event) else b""
        if queue.empty():
            return lines or b"\n"
        event = queue.get_nowait()
    if lines:
        queue.put_nowait(None)  # told again when these lines are sent
    return lines


def announcements_line(announced: Iterable[Announcement], services: set[str]) -> bytes:
    """Announcements of these services (none: all) as one line of JSON."""
    return _line({"announcements": [asdict(item) for item in announced if not services or item.service in services]})


async def _first_of(seconds: float, *events: asyncio.Event) -> None:
    """Wait until one of the events is set, or so long."""
    await run_until_first(*(event.wait() for event in events), seconds=seconds)


class Streams:
    """The handlers of events, records and announcements."""

    def __init__(self, registry: Registry, services: ServiceRegistry | None) -> None:
        self._registry = registry
        self.hub = EventHub(registry)
        self._services = services
        self._followers: set[asyncio.Event] = set()
        """What ends the streams of records."""

    async def close(self, _app: web.Application) -> None:
        """End all streams."""
        self.hub.close()
        for gone in self._followers:
            gone.set()
        if self._services is not None:
            self._services.closing.set()

    @property
    def services(self) -> ServiceRegistry:
        if self._services is None:
            raise ApiError(503, "this fleetd keeps no announcements")
        return self._services

    async def get_events(self, request: web.Request) -> web.StreamResponse:
        """One JSON object a line for each change; an empty line at the start, and when quiet."""
        response = _stream()
        async with self.hub.listen() as queue:
            await response.prepare(request)
            line, chosen = b"\n", _EventFilter(self._registry)
            with suppress(ConnectionError, asyncio.TimeoutError, EtcdError, RecordError):  # the client connects again
                while line:
                    await _send(response, line)
                    line = await _next_lines(queue, chosen)
        return response

    async def get_records(self, request: web.Request) -> web.StreamResponse:
        """All that is shown of the cluster in lines with JSON arrays, then an empty line, and then what changes."""
        keys, response, gone = self._registry.keys, _stream(), CONNECTION.get().gone
        parts = cast(AsyncGenerator[tuple[WatchEvent, ...], None], self._registry.follow(*KINDS))
        async with aclosing(parts):
            part = await anext(parts)  # that etcd does not answer can still be told as an error
            await response.prepare(request)
            self._followers.add(gone)
            try:
                await _send(response, records_line(keys, part))
                async with aclosing(_while_connected(parts, ())) as more:
                    async for part in more:
                        await _send(response, records_line(keys, part))
            except (ConnectionError, TimeoutError, EtcdError) as exc:
                log.debug("a stream of records ends: %s", exc)
            finally:
                self._followers.discard(gone)
        return response

    async def get_announcements(self, request: web.Request) -> web.StreamResponse:
        """What is announced of the services named, or of all; with ``watch`` a line with all of it for each change."""
        services, names = self.services, set(request.query.getall("service", ()))
        if request.query.get("watch", "") not in ("1", "true"):
            return web.Response(body=announcements_line(await services.read(), names), content_type="application/json")
        response = _stream()
        gone = CONNECTION.get().gone
        sent = b""
        async with services.listen() as changed:
            await response.prepare(request)
            with suppress(ConnectionError, asyncio.TimeoutError):
                while not (gone.is_set() or services.closing.is_set()):
                    line = b"" if services.announced is None else announcements_line(services.announced, names)
                    changed.clear()
                    # An empty line is a sign of life.
                    await _send(response, b"\n" if line == sent else line)
                    sent = line
                    await _first_of(HEARTBEAT, changed, gone, services.closing)
        return response

    async def post_announcement(self, request: web.Request) -> web.StreamResponse:
        """Announce for as long as the client stays connected; a line tells when etcd has it."""
        services, query = self.services, request.query
        service, unit, address = query.get("service", ""), query.get("unit", ""), query.get("address", services.address)
        CONNECTION.get().what = f"service={quote(service)} unit={quote(unit)} address={quote(address)}"
        CONNECTION.get().entry.is_change = False
        if not CONNECTION.get().client.local:
            raise ApiError(403, "a machine announces what runs on it: use its own socket")
        port = check(service, unit, address, query.get("port", ""))
        CONNECTION.get().what += f" port={port}"
        response = _stream()
        gone = CONNECTION.get().gone
        async with services.announce(service, unit, address, port) as written:
            await response.prepare(request)
            announced = False
            with suppress(ConnectionError, asyncio.TimeoutError):
                while not (gone.is_set() or services.closing.is_set()):
                    is_new = written.is_set() and not announced
                    announced = written.is_set()
                    await _send(response, b'{"announced":true}\n' if is_new else b"\n")
                    await _first_of(HEARTBEAT, gone, services.closing, *([] if announced else [written]))
        return response


async def stream_text(request: web.Request, answers: AsyncIterator[Answer], text: str = "") -> web.StreamResponse:
    """Pass on what a machine says until there is no more or the client is gone; ``text`` is what it has said so far."""
    async with aclosing(cast(AsyncGenerator[Answer, None], answers)):
        # The machine answers at once, if only with nothing: what is wrong can still be told as an error.
        text = text or (await anext(answers, Answer(""))).text

        async def encode() -> AsyncGenerator[bytes, None]:
            yield text.encode()
            async for answer in answers:
                yield answer.text.encode()

        return await _pass_on(request, _stream("text/plain; charset=utf-8"), encode(), None)


async def stream_lines(request: web.Request, lines: AsyncGenerator[bytes, None]) -> web.StreamResponse:
    """Send lines of JSON until there are no more or the client is gone, and an empty one when it is quiet."""
    return await _pass_on(request, _stream(), lines, b"\n")


async def send_lines(request: web.Request, lines: AsyncGenerator[bytes, None]) -> web.StreamResponse:
    """Answer as :func:`stream_lines` does, but in one piece if there are few lines and they end soon.

    In an ssh tunnel a second piece waits until the first is acknowledged, which takes up to 40 ms.
    """
    async with aclosing(lines), aclosing(_while_connected(lines, b"\n")) as parts:
        head = b""
        async for part in parts:
            head += part
            if part == b"\n" or len(head) > PIECE_MAX:
                return await _pass_on(request, _stream(), _prepend(head, parts), None)
        return web.Response(body=head, headers=_stream().headers)


async def _prepend(head: bytes, parts: AsyncIterator[bytes]) -> AsyncGenerator[bytes, None]:
    yield head
    async for part in parts:
        yield part


async def _pass_on(
    request: web.Request, response: web.StreamResponse, parts: AsyncGenerator[bytes, None], when_quiet: bytes | None
) -> web.StreamResponse:
    """Send parts as fast as the client takes them: one that reads slowly holds up only what makes them."""
    await response.prepare(request)
    async with aclosing(parts), aclosing(_while_connected(parts, when_quiet)) as more:
        try:
            async for part in more:
                if part:
                    await response.write(part)
        except (ConnectionError, EtcdError):
            CONNECTION.get().abort()  # so that nobody takes what has come for the whole
    return response


async def _while_connected(answers: AsyncIterator[T], when_quiet: T | None = None) -> AsyncGenerator[T, None]:
    """The answers, until there are no more or the client is gone: a quiet journal would be followed for ever."""
    gone = asyncio.ensure_future(CONNECTION.get().gone.wait())
    waiting: set[asyncio.Future[Any]] = {gone}
    try:
        while True:
            answer = asyncio.ensure_future(anext(answers, None))
            waiting = {gone, answer}
            while not (await asyncio.wait(waiting, timeout=HEARTBEAT, return_when=asyncio.FIRST_COMPLETED))[0]:
                if when_quiet is not None:
                    yield when_quiet
            if gone.done() or (piece := answer.result()) is None:
                return
            yield piece
    finally:
        await cancel_and_wait(*waiting)
