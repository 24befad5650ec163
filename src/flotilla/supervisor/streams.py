# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Answers the streams about replicas: exec, run, cp and port-forward (``messages/stream_calls.py``), and figures."""

from __future__ import annotations

import asyncio
import logging
import os
import signal
import socket
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator
from contextlib import closing, contextmanager, suppress
from functools import partial
from typing import NamedTuple

from ..messages import stream_calls as calls
from ..messages.figures import ReadFigures
from ..runtime.link import Channel, MachineCall, answer, discard_input, pass_input, run_beside, send_output, write_input
from ..spec.container import ContainerConfig
from ..spec.replica import OneOff, ReplicaSpec
from .containers import is_alive
from .engine import Attachment, RefusalError, split_frames
from .factory import Factory
from .figures import Meter
from .inspection import JOINS_LABEL, RUN_LABEL, Inspection
from .network import namespace

log = logging.getLogger(__name__)

#: Seconds for a connection to a port of a replica.
CONNECT_SECONDS = 5.0


class _Program(NamedTuple):
    """A command in a container. Its functions raise OSError."""

    resize: Callable[[calls.Size], Awaitable[None]]
    send_signal: Callable[[int], Awaitable[None]]
    wait: Callable[[], Awaitable[int]]


async def _send_frames(channel: Channel, reader: asyncio.StreamReader) -> None:
    """Send the output of a command without a terminal, which the engine gives in frames."""
    rest = b""
    while data := await reader.read(calls.CHUNK):
        frames, rest = split_frames(rest + data)
        for stream, content in frames:
            await channel.send(calls.OUTPUT if stream == 1 else calls.ERRORS, content)


async def _control(channel: Channel, writer: asyncio.StreamWriter, program: _Program, size: calls.Size | None) -> None:
    """Give a command its input, the sizes of its terminal and Ctrl-C, until the client is gone."""
    with suppress(OSError):  # it has ended already
        if size:
            await program.resize(size)
    is_open = True
    while True:
        kind, content = await channel.receive()
        # the engine would close the output of a terminal with its input
        if kind == calls.INPUT and is_open and (content or not size):
            await write_input(writer, content)
            is_open = bool(content)
        with suppress(OSError):
            if kind == calls.RESIZE and size:
                await program.resize(calls.decode_message(calls.Size, content))
            elif kind == calls.INTERRUPT:
                await program.send_signal(signal.SIGINT)


async def _attend(channel: Channel, attached: Attachment, program: _Program, size: calls.Size | None) -> int:
    """Connect a stream to a command, and return its exit status.

    If the client goes away, one with a terminal is hung up on. Any other may be a migration, and runs to its end.
    """

    async def pass_output() -> int:
        reader = attached.reader
        with suppress(ConnectionResetError):  # the engine closes like this if input is left unread
            await (send_output(channel, calls.OUTPUT, reader.read) if size else _send_frames(channel, reader))
        return await program.wait()

    try:
        return await run_beside(pass_output(), _control(channel, attached.writer, program, size))
    except BaseException:
        with suppress(OSError):  # it has ended already
            if size:
                await program.send_signal(signal.SIGHUP)
        raise


class Streams:
    """The streams of one machine."""

    def __init__(self, factory: Factory, meter: Meter) -> None:
        self._meter = meter
        self._factory, self._engine, self._containers = factory, factory.engine, factory.containers
        self._mark = os.urandom(6).hex()
        """The value of ``RUN_LABEL`` for the containers of this process."""
        self._removals: set[asyncio.Task[None]] = set()

    async def serve(self, channel: Channel, wanted: MachineCall) -> None:
        """Answer a call up to the end of its stream."""
        await answer(channel, partial(self._work, channel, wanted))

    async def _work(self, channel: Channel, wanted: MachineCall) -> int:
        call = calls.decode_call(wanted.name, wanted.arguments, {**calls.CALLS, ReadFigures.name: ReadFigures})
        if isinstance(call, ReadFigures):
            await channel.send(calls.OUTPUT, calls.encode_message(self._meter.describe(call)))
            return 0
        if isinstance(call, calls.Run):
            return await self._run(channel, call, wanted.unit, ReplicaSpec.from_json(wanted.spec))
        container = await self._find(wanted.unit, must_run=isinstance(call, (calls.Exec, calls.Forward)))
        match call:
            case calls.Exec(command):
                return await self._exec(channel, container, command)
            case calls.Forward(port):
                return await self._forward(channel, container, port)
            case calls.IsFolder(path):
                return int(not await self._engine.is_folder(container.id, path))
            case calls.ReadArchive(path):
                with _naming(path):
                    async with self._engine.read_archive(container.id, path) as read:
                        await run_beside(send_output(channel, calls.OUTPUT, read), discard_input(channel))
            case calls.WriteArchive(path):
                with _naming(path):
                    await self._engine.write_archive(container.id, path, _read_input(channel))
        return 0

    async def _find(self, unit: str, must_run: bool) -> Inspection:
        """Return a unit's container; during an update the one that has its name. Raises OSError."""
        await self._containers.await_listing()
        found = min(self._containers.list_of(unit), key=lambda one: (not one.pid, len(one.name)), default=None)
        if found is None or (must_run and not found.pid):
            raise OSError("the replica's container does not run: see 'flotilla ps', or use 'flotilla run'")
        return found

    async def _exec(self, channel: Channel, container: Inspection, command: calls.Command) -> int:
        engine = self._engine
        name = await engine.create_exec(container.id, command)

        async def send_signal(number: int) -> None:
            if is_alive(pid := await engine.find_exec_process(name), container.id):
                os.kill(pid, number)

        program = _Program(partial(engine.resize, f"/exec/{name}"), send_signal, partial(engine.await_exec, name))
        with closing(await engine.start_exec(name, bool(command.terminal))) as attached:
            return await _attend(channel, attached, program, command.terminal)

    async def _run(self, channel: Channel, call: calls.Run, unit: str, spec: ReplicaSpec) -> int:
        command, engine = call.command, self._engine
        changes = ContainerConfig(
            command=command.words,
            entrypoint=None if call.entrypoint is None else [call.entrypoint] * bool(call.entrypoint),
            environment=command.environment,
            user=command.user or None,
            working_dir=command.workdir or None,
            tty=bool(command.terminal),
            labels={RUN_LABEL: self._mark},
        )
        name = await self._factory.create_one_off(OneOff(unit, spec, changes))
        program = _Program(
            partial(engine.resize, f"/containers/{name}"), partial(engine.kill, name), partial(engine.wait, name)
        )
        try:
            with closing(await engine.attach(name)) as attached:
                await engine.start(name)
                status = await _attend(channel, attached, program, command.terminal)
        except BaseException:
            self._remove_later(name)
            raise
        await asyncio.shield(self._remove_later(name))
        return status

    def _remove_later(self, container: str) -> asyncio.Task[None]:
        async def remove() -> None:
            try:
                known = await self._containers.refresh(container)
                if known and known.pid:
                    await self._engine.wait(container)
                self._containers.end_joining(container)
                await self._engine.remove(container)
            except OSError as error:  # the next supervisor tries again
                log.warning("cannot remove the container %s of 'flotilla run': %s", container[:12], error)

        self._removals.add(task := asyncio.create_task(remove()))
        task.add_done_callback(self._removals.discard)
        return task

    async def run(self) -> None:
        """Remove the containers of ``run`` that an earlier supervisor has left, each when it ends. Never returns."""
        await self._containers.is_listed.wait()
        for one in self._containers.known.values():
            if one.labels.get(RUN_LABEL, self._mark) != self._mark and not one.unit:
                self._remove_later(one.id)
        await asyncio.Event().wait()

    async def _forward(self, channel: Channel, container: Inspection, port: int) -> int:
        if not 0 < port < 2**16:
            raise ValueError(f"the port is {port}: give one from 1 to 65535")
        owner = self._containers.known.get(container.labels.get(JOINS_LABEL, ""), container)
        reader, writer = await _connect(container, port, container.address or owner.address)
        with closing(writer):
            await run_beside(send_output(channel, calls.OUTPUT, reader.read), pass_input(channel, writer))
        return 0


@contextmanager
def _naming(path: str) -> Iterator[None]:
    """Add a path to the engine's errors, as podman's do not have it."""
    try:
        yield
    except RefusalError as error:
        raise OSError(f"{path}: {error}") from None


async def _read_input(channel: Channel) -> AsyncIterator[bytes]:
    while (message := await channel.receive()) != (calls.INPUT, b""):
        if message[0] == calls.INPUT:
            yield message[1]


async def _connect(container: Inspection, port: int, own: str) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
    """Return a connection from within a container to its port: at loopback, or else at its own address."""
    reason = ""
    for address in filter(None, ("127.0.0.1", own, "::1")):
        family, opened = socket.AF_INET6 if ":" in address else socket.AF_INET, None
        try:
            opened = await namespace.open_socket(f"/proc/{container.pid}/ns/net", family, socket.SOCK_STREAM)
            opened.setblocking(False)
            async with asyncio.timeout(CONNECT_SECONDS):
                await asyncio.get_running_loop().sock_connect(opened, (address, port))
            connection, opened = await asyncio.open_connection(sock=opened), None
            return connection
        except OSError as error:
            reason = reason or (os.strerror(error.errno) if error.errno else "timed out")
        finally:
            if opened:
                opened.close()
    raise OSError(f"port {port} of {container.name} does not answer: {reason.lower()}")
