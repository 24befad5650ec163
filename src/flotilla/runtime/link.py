# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Messages of a stream over a socket, between two fleetds or from one to its supervisor."""

from __future__ import annotations

import asyncio
import logging
import struct
from collections.abc import Awaitable, Callable, Coroutine, Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Any, Protocol, TypeVar

from ..messages import stream_calls as calls
from .tasks import cancel_and_wait

log = logging.getLogger(__name__)
T = TypeVar("T")

_HEAD = struct.Struct("!BI")
#: Seconds for which the other side may go on sending after the end.
LINGER = 5.0


class GoneError(Exception):
    """The other side of a stream has closed it, or is silent. It is no OSError, which is told to that side."""


@dataclass(frozen=True)
class MachineCall:
    """The first message to a machine: a call, for one about a replica with its unit, and for ``run`` its spec."""

    name: str
    arguments: Mapping[str, object] = field(default_factory=dict)
    unit: str = ""
    spec: str = ""


class Channel(Protocol):
    """One end of a stream. Both methods raise GoneError."""

    async def send(self, kind: int, content: bytes = b"") -> None:
        """Send a message; waits while the other side is behind."""

    async def receive(self, seconds: float | None = None) -> tuple[int, bytes]:
        """Return the kind and the content of the next message, for which it waits so long."""


class Link:
    """A :class:`Channel` over a socket. Each message has a head with its kind and its length."""

    def __init__(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self._reader, self._writer = reader, writer
        self._sending = asyncio.Lock()

    def close(self) -> None:
        self._writer.transport.abort()

    async def send(self, kind: int, content: bytes = b"") -> None:
        async with self._sending:
            try:
                if self._writer.is_closing():
                    raise ConnectionResetError("the connection was closed")
                self._writer.write(_HEAD.pack(kind, len(content)) + content)
                await self._writer.drain()
            except OSError as error:
                raise GoneError(str(error)) from None

    async def receive(self, seconds: float | None = None) -> tuple[int, bytes]:
        try:
            async with asyncio.timeout(seconds):
                kind, size = _HEAD.unpack(await self._reader.readexactly(_HEAD.size))
                if size > calls.MESSAGE_MAX:
                    raise GoneError(f"it has sent a message of {size} bytes")
                return kind, await self._reader.readexactly(size)
        except TimeoutError:
            raise GoneError(f"it was silent for {seconds or 0:g} s") from None
        except (OSError, EOFError):
            raise GoneError("the connection has broken") from None


#: Sends a call to the machine with an id, and returns its stream. Raises OSError.
Open = Callable[[str, MachineCall], Awaitable[Link]]


async def run_beside(main: Coroutine[Any, Any, T], *others: Coroutine[Any, Any, object]) -> T:
    """Return the result of ``main``, while the others run beside it. The first error of any of them ends all."""
    first = asyncio.create_task(main)
    tasks: list[asyncio.Task[Any]] = [first, *map(asyncio.create_task, others)]
    try:
        pending = set(tasks)
        while not first.done():
            done, pending = await asyncio.wait(pending, return_when=asyncio.FIRST_COMPLETED)
            for task in done - {first} if not first.done() else ():
                task.result()
        return first.result()
    finally:
        await cancel_and_wait(*tasks)


async def discard_input(channel: Channel) -> None:
    """Read messages until that raises GoneError."""
    while True:
        await channel.receive()


async def _beat(channel: Channel) -> None:
    while True:
        await channel.send(calls.ALIVE)
        await asyncio.sleep(calls.HEARTBEAT)


async def _linger(channel: Channel) -> None:
    """Let the other side close first: a socket that is closed with unread input takes back what it has sent."""
    with suppress(GoneError):
        while True:
            await channel.receive(LINGER)


async def finish(channel: Channel, end: calls.End) -> None:
    """Send the last message, and return once the other side has closed the stream."""
    with suppress(GoneError):  # then nobody is left to tell
        await channel.send(calls.END, calls.encode_message(end))
        await _linger(channel)


async def answer(channel: Channel, work: Callable[[], Coroutine[Any, Any, int]]) -> None:
    """Do the work of a call with signs of life, and end the stream with its exit status, OSError or ValueError."""
    try:
        end = calls.End(await run_beside(work(), _beat(channel)))
    except GoneError:
        return
    except (OSError, ValueError) as error:
        end = calls.End(error=str(error) or "it has timed out")
    except Exception as error:  # the client would take it for a broken connection
        log.exception("unexpected error in a stream")
        end = calls.End(error=f"the machine has an internal error ({error!r}): its journal tells more")
    await finish(channel, end)


async def relay(client: Channel, machine: Channel, name: str) -> calls.End | None:
    """Pass messages both ways until the end, and return that; None if the client has gone before.

    ``name`` is what the client is told has gone, if ``machine`` does.
    """

    async def pass_input() -> None:
        while True:
            message = await client.receive()
            with suppress(GoneError):  # what the machine has sent before says why
                await machine.send(*message)

    async def pass_output() -> calls.End:
        while True:
            try:
                kind, content = await machine.receive(calls.SILENCE)
            except GoneError as error:
                return calls.End(error=f"{name} has stopped answering: {error}")
            if kind == calls.END:
                return calls.decode_message(calls.End, content)
            await client.send(kind, content)

    with suppress(GoneError):  # the client's doing
        await finish(client, end := await run_beside(pass_output(), pass_input()))
        return end
    return None


async def send_output(channel: Channel, kind: int, read: Callable[[int], Awaitable[bytes]]) -> None:
    """Send what a function reads, as messages of a kind, until it returns nothing."""
    while data := await read(calls.CHUNK):
        await channel.send(kind, data)


async def write_input(writer: asyncio.StreamWriter, data: bytes) -> None:
    """Write the content of an ``INPUT`` message. What a program that has closed its input does not take is dropped."""
    with suppress(OSError):
        if writer.is_closing():
            return
        if data:
            writer.write(data)
            await writer.drain()
        else:
            writer.write_eof()


async def pass_input(channel: Channel, writer: asyncio.StreamWriter) -> None:
    """Write all input of a stream, and go on to read its messages until that raises GoneError."""
    is_open = True
    while True:
        kind, content = await channel.receive()
        if kind == calls.INPUT and is_open:
            await write_input(writer, content)
            is_open = bool(content)
